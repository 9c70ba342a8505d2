//! Rows that exist only in Doris survive a takeover, a DROP, a RENAME and a recovery.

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
    bed.sql("DELETE FROM t WHERE id = 1");
    bed.rig.run_well();
    bed.sql("SET binlog_row_image = MINIMAL; UPDATE t SET id = 9");
    assert_eq!(bed.rig.run().exit.code, 1);
    bed.rig.sink += "\ncolumns.phone = 'mask(phone, 1, 1)'";
    let resync = command(&bed, &bed.rig.config(), &["resync", &format!("{}.t", bed.database)]);
    assert!(resync.exit.success(), "{resync:?}");
    bed.rig.run();
    assert_eq!(ids(&bed, "t", "phone = 'secret'"), "");
    assert_eq!(ids(&bed, &bed.old_tables(&bed.up, "t")[0], "_ms_deleted_at IS NOT NULL"), "1");
}

const MERGED: &str = "[[route]]\nmatch = '*.t_*'\nto = 'UP.merged'\nshard = '{table}'\nlast = true";
/// Row 1 is in partition `a`.
const PARTITIONS: &str =
    "PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (2), PARTITION b VALUES LESS THAN MAXVALUE)";

#[test]
fn a_renamed_shard_keeps_the_rows_of_a_dropped_partition() {
    let Some(bed) = upserts(&["t_0"], MERGED) else { return };
    bed.sql(&format!("ALTER TABLE t_0 {PARTITIONS}"));
    bed.rig.run_well();
    bed.sql("ALTER TABLE t_0 DROP PARTITION a; RENAME TABLE t_0 TO t_1; RENAME TABLE t_1 TO t_2");
    bed.rig.run_well();
    assert_eq!([ids(&bed, "merged", "id > 0"), ids(&bed, "merged", "_ms_shard = 't_2'")], ["1 2", "1 2"]);
}

#[test]
fn a_dropped_partition_survives_a_quarantine_a_wider_key_and_a_truncate() {
    let Some(bed) = upserts(&["t", "t_0", "u"], MERGED) else { return };
    let both = |statements: &str| {
        for table in ["t", "t_0"] {
            bed.sql(&statements.replace("{}", table));
        }
    };
    both(&format!("ALTER TABLE {{}} {PARTITIONS}"));
    bed.rig.run_well();
    both("SET binlog_format = STATEMENT; UPDATE {} SET v = 0; ALTER TABLE {} DROP PARTITION a");
    assert_eq!(bed.rig.run().exit.code, 1);
    for table in ["t", "t_0"] {
        assert_eq!(bed.follow_advice(table), [format!("resync {}.{table}", bed.database)]);
    }
    bed.rig.run_well();
    both(
        "INSERT INTO {} (id) VALUES (3); ALTER TABLE {} MODIFY id BIGINT, MODIFY v DECIMAL(20,2); DELETE FROM {} WHERE id = 3",
    );
    assert_says(&bed.command(&["run", "--until", "current", "--verify"]), &["equal except for 1 row only in Doris"]);
    assert_eq!(["t", "merged"].map(|table| ids(&bed, table, "id > 0")), ["1 2", "1 2"]);
    both("TRUNCATE {}");
    bed.rig.run_well();
    for table in ["t", "merged"] {
        assert_eq!([ids(&bed, table, "id > 0"), ids(&bed, &bed.old_tables(&bed.up, table)[0], "id > 0")], ["", "1"]);
    }
}

#[test]
fn keep_deleted_marks_the_rows_of_a_dropped_partition() {
    let Some(bed) = upserts(&["t"], KEEP_DELETED) else { return };
    bed.sql(&format!("ALTER TABLE t {PARTITIONS}"));
    bed.rig.run_well();
    bed.sql("ALTER TABLE t DROP PARTITION a");
    bed.rig.run_well();
    assert_eq!(["NOT NULL", "NULL"].map(|it| ids(&bed, "t", &format!("_ms_deleted_at IS {it}"))), ["1", "2"]);
}

const BY_MONTH: &str = "[[table]]\nmatch = '*.t'\npartition = { by = 'd', every = 'month' }";

#[test]
fn a_key_that_returns_in_another_partition_replaces_its_kept_row() {
    let Some(bed) = upserts(&["t"], BY_MONTH) else { return };
    bed.sql(&format!("ALTER TABLE t ADD d DATE NOT NULL DEFAULT '2026-01-01' {PARTITIONS}"));
    bed.rig.run_well();
    bed.sql("ALTER TABLE t TRUNCATE PARTITION a; INSERT INTO t (id, d) VALUES (1, '2026-05-01')");
    bed.ends_equal(&["t"]);
    assert_eq!(ids(&bed, "t", "id > 0"), "1 2");
}

#[test]
fn a_history_survives_changes_of_its_layout_columns_and_shows_truncates() {
    let Some(mut bed) = fixture(&["t"]) else { return };
    bed.rig.sink = format!("{BY_MONTH}\ndistribute = ['id']\ntruncate_markers = true");
    bed.sql("ALTER TABLE t ADD d DATE NOT NULL DEFAULT '2026-01-01'");
    bed.rig.run_well();
    bed.sql(
        "ALTER TABLE t MODIFY d DATETIME(3) NOT NULL; DELETE FROM t WHERE id = 1; ALTER TABLE t RENAME COLUMN d TO e;
         ALTER TABLE t MODIFY id BIGINT; TRUNCATE t; INSERT INTO t (id, e) VALUES (5000000000, '2026-02-02 02:02:02.5')",
    );
    bed.command(&["run", "--until", "current", "--verify"]);
    assert_eq!(bed.history("t"), "r1 r2 d1 t c5000000000");
    assert!(bed.history_ends_true("t") && bed.old_tables(&bed.log, "t").is_empty());
    assert_says(&format!("{:?}", bed.rig.sql(&format!("SHOW CREATE TABLE {}.t", bed.log))), &["date_trunc(`e`"]);

    bed.command(&["resync", "--rebuild", &format!("{}.t", bed.database)]);
    bed.rig.run_well();
    assert_eq!(
        [bed.history("t"), bed.history(&bed.old_tables(&bed.log, "t")[0])],
        ["r5000000000", "r1 r2 d1 t c5000000000"]
    );
}

#[test]
fn rotated_shards_keep_their_marked_rows() {
    let Some(bed) = upserts(&["t_0", "t_1"], &format!("{KEEP_DELETED}\n{MERGED}")) else { return };
    bed.rig.run_well();
    bed.sql("DELETE FROM t_0 WHERE id = 1; DELETE FROM t_1 WHERE id = 2; RENAME TABLE t_0 TO t_2, t_1 TO t_0");
    bed.command(&["run", "--until", "current", "--verify"]);
    let conditions = ["_ms_shard = 't_0'", "_ms_shard = 't_1'", "_ms_shard = 't_2'", "_ms_deleted_at IS NOT NULL"];
    assert_eq!(conditions.map(|condition| ids(&bed, "merged", condition)), ["1", "", "1 2", "1"]);
    assert_eq!(ids(&bed, &bed.old_tables(&bed.up, "merged")[0], "_ms_shard = 't_1'"), "2");
}

#[test]
fn append_target_orders_a_recreated_tables_scan_after_the_old_changes() {
    let Some(mut bed) = fixture(&["t"]) else { return };
    bed.rig.sink = "[[table]]\nmatch = '*.t'\nallow_read_lock = true".to_owned();
    bed.sql(&format!("GRANT LOCK TABLES ON {}.* TO repl@'%'", bed.database));
    bed.rig.run_well();
    bed.sql("DELETE FROM t WHERE id = 1; DROP TABLE t; CREATE TABLE t (id INT PRIMARY KEY) ENGINE = MyISAM; INSERT INTO t VALUES (1)");
    bed.rig.run_well();
    assert_eq!(bed.history("t"), "r1 r2 d1 r1");
}
