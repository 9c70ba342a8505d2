//! Rows that exist only in Doris survive a takeover, a DROP, a RENAME and a recovery.

use millstream_tests::rig::{Rig, assert_says};

use super::fixture;

const KEEP_DELETED: &str = "[[table]]\nmatch = '*.t*'\nkeep_deleted = 'true'";

fn upserts(tables: &[&str], settings: &str) -> Option<Rig> {
    let mut rig = fixture(tables)?;
    (rig.appends, rig.sink) = (false, settings.replace("UP", &rig.up));
    Some(rig)
}

fn ids(rig: &Rig, table: &str, condition: &str) -> String {
    let (_, rows) = rig.sql(&format!("SELECT id FROM {}.{table} WHERE {condition} ORDER BY id", rig.up)).unwrap();
    Vec::from_iter(rows.into_iter().flatten().flatten()).join(" ")
}

#[test]
fn a_takeover_keeps_the_partitions_and_the_archive() {
    let Some(rig) = upserts(&["t"], &format!("on_existing = 'replace'\n{KEEP_DELETED}")) else { return };
    rig.source_sql("ALTER TABLE t ADD d DATE NOT NULL DEFAULT '2026-01-01'");
    for statement in [
        "CREATE DATABASE IF NOT EXISTS UP",
        "CREATE TABLE UP.t (id INT NOT NULL, d DATE NOT NULL, v INT) UNIQUE KEY(id, d)
         AUTO PARTITION BY RANGE (date_trunc(d, 'month')) () DISTRIBUTED BY HASH(id) BUCKETS 1
         PROPERTIES ('replication_num' = '1')",
        "INSERT INTO UP.t (id, d, v) VALUES (9, '2020-01-01', 9)",
    ] {
        rig.sql(&statement.replace("UP", &rig.up)).unwrap();
    }
    rig.run_well();
    rig.source_sql("UPDATE t SET d = '2026-05-01' WHERE id = 1");
    rig.run_well();
    assert_eq!(ids(&rig, "t", "id > 0"), "1 2");
    assert_eq!(ids(&rig, &rig.old_tables(&rig.up, "t")[0], "id > 0"), "9");
    assert_says(&format!("{:?}", rig.sql(&format!("SHOW CREATE TABLE {}.t", rig.up))), &["PARTITION BY"]);
}

#[test]
fn a_followed_drop_marks_the_rows_and_a_new_table_keeps_them() {
    let Some(rig) = upserts(&["t", "u"], &format!("{KEEP_DELETED}\ndrops = 'follow'")) else { return };
    rig.run_well();
    rig.source_sql("DELETE FROM t WHERE id = 1; DROP TABLE t");
    rig.run_well();
    assert_eq!(ids(&rig, "t", "_ms_deleted_at IS NOT NULL"), "1 2");
    rig.source_sql("CREATE TABLE t LIKE u; INSERT INTO t (id) VALUES (2), (3)");
    rig.run_well();
    assert_eq!([ids(&rig, "t", "_ms_deleted_at IS NOT NULL"), ids(&rig, "t", "_ms_deleted_at IS NULL")], ["1", "2 3"]);
}

#[test]
fn a_delete_in_a_skipped_binlog_is_marked() {
    let merged = "[[route]]\nmatch = '*.t_0'\nto = 'UP.merged'\nshard = '{table}'\nlast = true";
    let Some(rig) = upserts(&["t", "t_0"], &format!("{KEEP_DELETED}\n{merged}")) else { return };
    rig.run_well();
    rig.source_sql("DELETE FROM t WHERE id = 1; DELETE FROM t_0 WHERE id = 1");
    rig.purge_binlogs();
    rig.succeeds(&["resync", "--all", "--rebuild"]);
    rig.run_well();
    for table in ["t", "merged"] {
        assert_eq!(["NOT NULL", "NULL"].map(|it| ids(&rig, table, &format!("_ms_deleted_at IS {it}"))), ["1", "2"]);
    }
}

#[test]
fn marked_rows_are_not_carried_past_a_mask_that_was_added_in_quarantine() {
    let Some(mut rig) = upserts(&["t", "u"], KEEP_DELETED) else { return };
    rig.source_sql("ALTER TABLE t ADD phone VARCHAR(9) DEFAULT 'secret'");
    rig.run_well();
    rig.source_sql("DELETE FROM t WHERE id = 1");
    rig.run_well();
    rig.source_sql("SET binlog_row_image = MINIMAL; UPDATE t SET id = 9");
    assert_eq!(rig.run().exit.code, 1);
    rig.sink += "\ncolumns.phone = 'mask(phone, 1, 1)'";
    let resync = rig.command_with(&rig.config(), &["resync", &format!("{}.t", rig.database)]);
    assert!(resync.exit.success(), "{resync:?}");
    rig.run();
    assert_eq!(ids(&rig, "t", "phone = 'secret'"), "");
    assert_eq!(ids(&rig, &rig.old_tables(&rig.up, "t")[0], "_ms_deleted_at IS NOT NULL"), "1");
}

const MERGED: &str = "[[route]]\nmatch = '*.t_*'\nto = 'UP.merged'\nshard = '{table}'\nlast = true";
/// Row 1 is in partition `a`.
const PARTITIONS: &str =
    "PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (2), PARTITION b VALUES LESS THAN MAXVALUE)";

#[test]
fn a_renamed_shard_keeps_the_rows_of_a_dropped_partition() {
    let Some(rig) = upserts(&["t_0"], MERGED) else { return };
    rig.source_sql(&format!("ALTER TABLE t_0 {PARTITIONS}"));
    rig.run_well();
    rig.source_sql("ALTER TABLE t_0 DROP PARTITION a; RENAME TABLE t_0 TO t_1; RENAME TABLE t_1 TO t_2");
    rig.run_well();
    assert_eq!([ids(&rig, "merged", "id > 0"), ids(&rig, "merged", "_ms_shard = 't_2'")], ["2", "2"]);
    assert_eq!(ids(&rig, "merged_ms_dropped", "id > 0"), "1");
}

#[test]
fn after_a_quarantine_the_rows_of_a_dropped_partition_are_in_the_dropped_table() {
    let Some(rig) = upserts(&["t", "t_0", "u"], MERGED) else { return };
    let both = |statements: &str| ["t", "t_0"].map(|table| rig.source_sql(&statements.replace("{}", table)));
    both(&format!("ALTER TABLE {{}} {PARTITIONS}"));
    rig.run_well();
    both("SET binlog_format = STATEMENT; UPDATE {} SET id = 3 WHERE id = 2; ALTER TABLE {} DROP PARTITION a");
    assert_eq!(rig.run().exit.code, 1);
    for table in ["t", "t_0"] {
        assert_eq!(rig.follow_advice(table), [format!("resync {}.{table}", rig.database)]);
    }
    rig.run_well();
    for table in ["t", "merged"] {
        assert_eq!([ids(&rig, table, "id > 0"), ids(&rig, &format!("{table}_ms_dropped"), "id > 0")], ["3", "1 2"]);
    }
}

#[test]
fn a_dropped_partition_survives_a_wider_key_and_a_truncate() {
    let Some(rig) = upserts(&["t", "t_0", "u"], MERGED) else { return };
    let both = |statements: &str| {
        for table in ["t", "t_0"] {
            rig.source_sql(&statements.replace("{}", table));
        }
    };
    both(&format!("ALTER TABLE {{}} {PARTITIONS}"));
    rig.run_well();
    both("ALTER TABLE {} DROP PARTITION a");
    rig.run_well();
    both(
        "SET sql_mode = ''; INSERT INTO {} (id) VALUES (3); ALTER TABLE {} MODIFY id BIGINT, MODIFY v DECIMAL(20,2);
         DELETE FROM {} WHERE id = 3",
    );
    assert_says(&rig.succeeds(&["run", "--until", "current", "--verify"]).stdout, &["equal: 1 row"]);
    assert_eq!(["t", "merged"].map(|table| ids(&rig, table, "id > 0")), ["2", "2"]);
    both("TRUNCATE {}");
    rig.run_well();
    for table in ["t", "merged"] {
        assert_eq!([ids(&rig, table, "id > 0"), ids(&rig, &format!("{table}_ms_dropped"), "id > 0")], ["", "1"]);
    }
}

#[test]
fn keep_deleted_marks_the_rows_of_a_dropped_partition() {
    let Some(rig) = upserts(&["t"], KEEP_DELETED) else { return };
    rig.source_sql(&format!("ALTER TABLE t {PARTITIONS}"));
    rig.run_well();
    rig.source_sql("ALTER TABLE t DROP PARTITION a");
    rig.run_well();
    assert_eq!(["NOT NULL", "NULL"].map(|it| ids(&rig, "t", &format!("_ms_deleted_at IS {it}"))), ["1", "2"]);
}

const BY_MONTH: &str = "[[table]]\nmatch = '*.t'\npartition = { by = 'd', every = 'month' }";

#[test]
fn a_key_that_returns_in_another_partition_replaces_its_kept_row() {
    let Some(rig) = upserts(&["t"], BY_MONTH) else { return };
    rig.source_sql(&format!("ALTER TABLE t ADD d DATE NOT NULL DEFAULT '2026-01-01' {PARTITIONS}"));
    rig.run_well();
    rig.source_sql("ALTER TABLE t TRUNCATE PARTITION a; INSERT INTO t (id, d) VALUES (1, '2026-05-01')");
    rig.ends_equal(&["t"]);
    assert_eq!(ids(&rig, "t", "id > 0"), "1 2");
}

#[test]
fn a_history_survives_changes_of_its_layout_columns_and_shows_truncates() {
    let Some(mut rig) = fixture(&["t"]) else { return };
    rig.sink = format!("{BY_MONTH}\ndistribute = ['id']\ntruncate_markers = true");
    rig.source_sql("ALTER TABLE t ADD d DATE NOT NULL DEFAULT '2026-01-01'");
    rig.run_well();
    rig.source_sql_with_scan(
        "ALTER TABLE t MODIFY d DATETIME(3) NOT NULL; DELETE FROM t WHERE id = 1; ALTER TABLE t RENAME COLUMN d TO e;
         ALTER TABLE t MODIFY id BIGINT; TRUNCATE t; INSERT INTO t (id, e) VALUES (5000000000, '2026-02-02 02:02:02.5')",
    );
    rig.succeeds(&["run", "--until", "current", "--verify"]);
    assert_eq!(rig.history("t"), "r1 r2 t d1 t c5000000000 r5000000000");
    assert!(rig.history_ends_true("t") && rig.old_tables(&rig.log, "t").is_empty());
    assert_says(&format!("{:?}", rig.sql(&format!("SHOW CREATE TABLE {}.t", rig.log))), &["date_trunc(`e`"]);

    rig.succeeds(&["resync", "--rebuild", &format!("{}.t", rig.database)]);
    rig.run_well();
    assert_eq!(
        [rig.history("t"), rig.history(&rig.old_tables(&rig.log, "t")[0])],
        ["r5000000000", "r1 r2 t d1 t c5000000000 r5000000000"]
    );
}

#[test]
fn rotated_shards_keep_their_marked_rows() {
    let Some(rig) = upserts(&["t_0", "t_1"], &format!("{KEEP_DELETED}\n{MERGED}")) else { return };
    rig.run_well();
    rig.source_sql("DELETE FROM t_0 WHERE id = 1; DELETE FROM t_1 WHERE id = 2; RENAME TABLE t_0 TO t_2, t_1 TO t_0");
    rig.succeeds(&["run", "--until", "current", "--verify"]);
    let conditions = ["_ms_shard = 't_0'", "_ms_shard = 't_1'", "_ms_shard = 't_2'", "_ms_deleted_at IS NOT NULL"];
    assert_eq!(conditions.map(|condition| ids(&rig, "merged", condition)), ["1", "", "1 2", "1"]);
    assert_eq!(ids(&rig, &rig.old_tables(&rig.up, "merged")[0], "_ms_shard = 't_1'"), "1 2");
}

#[test]
fn append_target_orders_a_recreated_tables_scan_after_the_old_changes() {
    let Some(mut rig) = fixture(&["t"]) else { return };
    rig.sink = "[[table]]\nmatch = '*.t'\nallow_read_lock = true".to_owned();
    rig.source_sql(&format!("GRANT LOCK TABLES ON {}.* TO repl@'%'", rig.database));
    rig.run_well();
    rig.source_sql("DELETE FROM t WHERE id = 1; DROP TABLE t");
    rig.create_for_snapshot("t", "CREATE TABLE t (id INT PRIMARY KEY) ENGINE = MyISAM; INSERT INTO t VALUES (1)");
    rig.run_well();
    assert_eq!(rig.history("t"), "r1 r2 d1 t r1");
}
