//! Rows that only Doris has survive a takeover, a DROP, a RENAME and a recovery.

use super::{command, fixture};
use crate::schema_changes::bed::{Bed, assert_says, plain};

const KEEP_DELETED: &str = "[[table]]\nmatch = '*.t*'\nkeep_deleted = 'true'";

fn upserts(tables: &[&str], settings: &str) -> Option<Bed<'static>> {
    let mut bed = fixture(tables)?;
    (bed.rig.appends, bed.rig.sink) = (false, settings.replace("UP", &bed.up));
    Some(bed)
}

fn ids(bed: &Bed<'_>, table: &str, condition: &str) -> String {
    let (_, rows) = bed.rig.sql(&format!("SELECT id FROM {}.{table} WHERE {condition} ORDER BY id", bed.up)).unwrap();
    Vec::from_iter(rows.into_iter().flatten().flatten()).join(" ")
}

#[test]
fn a_takeover_keeps_the_partitions_and_the_archive() {
    let Some(bed) = upserts(&["t"], &format!("on_existing = 'replace'\n{KEEP_DELETED}")) else { return };
    bed.sql("ALTER TABLE t ADD d DATE NOT NULL DEFAULT '2026-01-01'");
    for statement in [
        "CREATE DATABASE IF NOT EXISTS UP",
        "CREATE TABLE UP.t (id INT NOT NULL, d DATE NOT NULL, v INT) UNIQUE KEY(id, d)
         AUTO PARTITION BY RANGE (date_trunc(d, 'month')) () DISTRIBUTED BY HASH(id) BUCKETS 1
         PROPERTIES ('replication_num' = '1')",
        "INSERT INTO UP.t (id, d, v) VALUES (9, '2020-01-01', 9)",
    ] {
        bed.rig.sql(&statement.replace("UP", &bed.up)).unwrap();
    }
    bed.rig.run_well();
    bed.sql("UPDATE t SET d = '2026-05-01' WHERE id = 1");
    bed.rig.run_well();
    assert_eq!(ids(&bed, "t", "id > 0"), "1 2");
    assert_eq!(ids(&bed, &bed.old_tables(&bed.up, "t")[0], "id > 0"), "9");
    assert_says(&format!("{:?}", bed.rig.sql(&format!("SHOW CREATE TABLE {}.t", bed.up))), &["PARTITION BY"]);
}

#[test]
fn a_followed_drop_marks_the_rows_and_a_new_table_keeps_them() {
    let Some(bed) = upserts(&["t", "u"], &format!("{KEEP_DELETED}\ndrops = 'follow'")) else { return };
    bed.rig.run_well();
    bed.sql("DELETE FROM t WHERE id = 1; DROP TABLE t");
    bed.rig.run_well();
    assert_eq!(ids(&bed, "t", "_ms_deleted_at IS NOT NULL"), "1 2");
    bed.sql(&format!("{}; UPDATE t SET id = 3 WHERE id = 1", plain(&["t"]).trim().trim_end_matches(';')));
    bed.rig.run_well();
    assert_eq!([ids(&bed, "t", "_ms_deleted_at IS NOT NULL"), ids(&bed, "t", "_ms_deleted_at IS NULL")], ["1", "2 3"]);
}

#[test]
fn a_delete_in_a_skipped_binlog_is_marked() {
    let merged = "[[route]]\nmatch = '*.t_0'\nto = 'UP.merged'\nshard = '{table}'\nlast = true";
    let Some(bed) = upserts(&["t", "t_0"], &format!("{KEEP_DELETED}\n{merged}")) else { return };
    bed.rig.run_well();
    bed.sql("DELETE FROM t WHERE id = 1; DELETE FROM t_0 WHERE id = 1");
    bed.command(&["resync", "--all", "--rebuild"]);
    bed.rig.run_well();
    for table in ["t", "merged"] {
        assert_eq!(["NOT NULL", "NULL"].map(|it| ids(&bed, table, &format!("_ms_deleted_at IS {it}"))), ["1", "2"]);
    }
}

#[test]
fn marked_rows_are_not_carried_past_a_mask_that_was_added_in_quarantine() {
    let Some(mut bed) = upserts(&["t", "u"], KEEP_DELETED) else { return };
    bed.sql("ALTER TABLE t ADD phone VARCHAR(9) DEFAULT 'secret'");
    bed.rig.run_well();
    bed.sql("DELETE FROM t WHERE id = 1; SET binlog_row_image = MINIMAL; UPDATE t SET id = 9");
    assert_eq!(bed.rig.run().exit.code, 1);
    bed.rig.sink += "\ncolumns.phone = 'mask(phone, 1, 1)'";
    let resync = command(&bed, &bed.rig.config(), &["resync", &format!("{}.t", bed.database)]);
    assert!(resync.exit.success(), "{resync:?}");
    assert_eq!(bed.rig.run().exit.code, 1);
    assert_says(&bed.status(), &["--truncate"]);
}

#[test]
fn a_renamed_shard_keeps_the_rows_of_a_dropped_partition() {
    let merged = "[[route]]\nmatch = '*.t_*'\nto = 'UP.t'\nshard = '{table}'\nlast = true";
    let Some(bed) = upserts(&["t_0"], merged) else { return };
    bed.sql("ALTER TABLE t_0 PARTITION BY LIST (id) (PARTITION a VALUES IN (1), PARTITION b VALUES IN (2))");
    bed.rig.run_well();
    bed.sql("ALTER TABLE t_0 DROP PARTITION a; RENAME TABLE t_0 TO t_1");
    assert_says(&bed.rig.run_well().stderr, &["keeps its rows under its old name"]);
    assert_eq!([ids(&bed, "t", "id = 1"), ids(&bed, "t", "_ms_shard = 't_1'")], ["1", "2"]);
}
