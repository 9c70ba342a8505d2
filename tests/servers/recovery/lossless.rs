//! Recoveries lose no row and lift no mask, whatever happened before them.

use millstream_tests::rig::Rig;

use super::two_tables::{REJECTED, Recovery as _, on_mariadb};

/// Row 1 is in partition `p`.
const PARTITIONS: &str =
    "PARTITION BY RANGE (id) (PARTITION p VALUES LESS THAN (2), PARTITION q VALUES LESS THAN MAXVALUE)";

fn upserts(settings: &str) -> Option<Rig> {
    let mut rig = on_mariadb()?;
    (rig.appends, rig.tail) = (false, settings.to_owned());
    Some(rig)
}

fn dated(rig: &Rig, table: &str, columns: &str) -> Vec<String> {
    rig.old_tables(&rig.up, table)
        .iter()
        .flat_map(|old| rig.query(&format!("SELECT {columns} FROM up_$db.{old}")))
        .collect()
}

#[test]
fn a_second_statement_during_a_rebuild_neither_loses_nor_revives_rows() {
    let Some(rig) = upserts("[[table]]\nmatch = '*.a'\nkeep_deleted = 'true'") else { return };
    rig.source_sql(&format!("ALTER TABLE b {PARTITIONS}"));
    rig.go_live();
    rig.expect("pause snapshots", 0, "");
    rig.source_sql_with_scan("ALTER TABLE b MODIFY id BIGINT; DELETE FROM b WHERE id = 2; INSERT INTO b (id) VALUES (0); ALTER TABLE b DROP PARTITION p");
    rig.source_sql_with_scan(
        "ALTER TABLE a MODIFY id BIGINT; INSERT INTO a (id) VALUES (7); DELETE FROM a WHERE id = 7",
    );
    rig.source_sql_with_scan("ALTER TABLE a MODIFY id BIGINT UNSIGNED");
    rig.until("the second rebuild", || {
        rig.sim().tables(&rig.up).iter().filter(|it| it.starts_with("ms_new_")).count() == 3
    });
    rig.expect("resume", 0, "");
    rig.catch_up(&[]);
    assert_eq!(rig.query("SELECT id FROM up_$db.b"), [""; 0]);
    assert_eq!(rig.query("SELECT id FROM up_$db.b_ms_dropped"), ["0", "1"]);
    rig.until("the abandoned table", || dated(&rig, "a", "id") == ["7"]);
    rig.expect("status", 0, "a_until_");
}

#[test]
fn a_lost_state_keeps_partitions_columns_and_masks() {
    let Some(rig) = upserts("[[table]]\nmatch = '*.*'\ncolumns.v = 'mask(v, 1, 1)'") else { return };
    rig.create_tables(&["c"]);
    rig.source_sql(&format!("ALTER TABLE a {PARTITIONS}; UPDATE a SET v = 'secret'; UPDATE c SET v = 'secret'"));
    rig.run_well();
    rig.source_sql("ALTER TABLE a DROP PARTITION p; ALTER TABLE a DROP n, RENAME COLUMN v TO w");
    rig.run_well();
    std::fs::remove_dir_all(rig.home.path().join("state")).unwrap();
    rig.source_sql("ALTER TABLE c RENAME COLUMN v TO unseen");
    rig.expect("run --until current --on-existing replace", 0, "");
    assert_eq!(rig.query("SELECT * FROM up_$db.a"), ["2 s****t"]);
    assert!(rig.row_count(&rig.up, "c") == 2 && !rig.query("SELECT * FROM up_$db.c").concat().contains("secret"));
    assert_eq!(dated(&rig, "a", "id, n"), ["2 0"]);
    assert_eq!(rig.query("SELECT id, n, w FROM up_$db.a_ms_dropped"), ["1 0 s****t"]);
    assert!(!rig.status_text().contains("clear text"));
}

#[test]
fn after_a_lost_state_an_uncaptured_copy_inherits_its_mask() {
    let Some(mut rig) = upserts("[[table]]\nmatch = '*.a'\ncolumns.v = 'mask(v, 1, 1)'") else { return };
    rig.tables.push("!$db.copy".to_owned());
    rig.run_well();
    rig.source_sql(
        "CREATE TABLE copy LIKE a; INSERT INTO copy VALUES (1, 0, 'secret'); ALTER TABLE copy RENAME COLUMN v TO w",
    );
    rig.run_well();
    std::fs::remove_dir_all(rig.home.path().join("state")).unwrap();
    rig.expect("run --until current --on-existing replace", 0, "");
    rig.source_sql("RENAME TABLE copy TO c");
    rig.run_well();
    assert_eq!(rig.query("SELECT w FROM up_$db.c"), ["s****t"]);
}

#[test]
fn a_new_mask_names_former_targets_and_recorded_keys() {
    let Some(mut rig) = upserts("") else { return };
    rig.source_sql("CREATE TABLE c (tel VARCHAR(9) PRIMARY KEY, d DATE, id INT NOT NULL UNIQUE); SET sql_mode = ''; INSERT INTO c VALUES ('secret', '2026-00-01', 1)");
    rig.sink = "hash_key = '0123456789abcdef0123456789abcdef'".to_owned();
    rig.routes = "[[route]]\nmatch = '*.c'\nto = 'up_$db.former'\n".to_owned();
    rig.run().expect(1, &["has NULL in column d"]);
    rig.routes.clear();
    rig.source_sql("UPDATE c SET d = NULL; ALTER TABLE c RENAME COLUMN tel TO phone");
    rig.run_well();
    rig.tail = "[[table]]\nmatch = '*.c'\nkey = ['id']\ncolumns.phone = 'hash(phone)'".to_owned();
    rig.run_well();
    rig.expect("status", 0, ".former has column phone");
    rig.expect("status", 0, ".ms_errors has column phone");
}

#[test]
fn without_snapshots_a_created_table_gets_its_rows_and_a_selected_one_does_not() {
    let Some(mut rig) = upserts("") else { return };
    rig.snapshot = "mode = 'never'".to_owned();
    rig.tables.push("!$db.b".to_owned());
    rig.run_well();
    rig.tables.pop();
    rig.create_tables(&["while_stopped"]);
    rig.go_live();
    rig.create_tables(&["while_running"]);
    rig.catch_up(&[]);
    assert_eq!(["a", "b", "while_stopped", "while_running"].map(|table| rig.row_count(&rig.up, table)), [0, 0, 2, 2]);
}

#[test]
fn a_target_that_the_source_has_emptied_resumes() {
    let Some(rig) = upserts("") else { return };
    rig.go_live();
    for statement in ["DELETE FROM a", "TRUNCATE a"] {
        rig.source_sql(statement);
        rig.catch_up(&[]);
        rig.fault("$db.a", REJECTED);
        rig.write(&["a"]);
        rig.quarantined("a", 1);
        rig.clear_faults();
        rig.retry();
        rig.catch_up(&[]);
        assert!(rig.differences("a").is_empty() && !rig.engine_log().contains("rebuild done"));
    }
}

#[test]
fn a_key_turns_a_history_into_a_mirror_only_on_its_first_day() {
    let Some(mut rig) = upserts("") else { return };
    rig.sink = "keyless = 'append'".to_owned();
    rig.source_sql(
        &rig.expand(
            "GRANT LOCK TABLES ON $db.* TO repl; ALTER TABLE a DROP PRIMARY KEY; ALTER TABLE b DROP PRIMARY KEY",
        ),
    );
    rig.run_well();
    rig.source_sql(
        "ALTER TABLE a ADD PRIMARY KEY (id); ALTER TABLE a MODIFY id INT AUTO_INCREMENT; DELETE FROM a WHERE id = 1",
    );
    rig.source_sql("SET timestamp = UNIX_TIMESTAMP() + 90000; ALTER TABLE b ADD PRIMARY KEY (id)");
    rig.ends_equal(&["a"]);
    assert!(rig.columns("a") == "id n v" && dated(&rig, "a", "_ms_op, id").contains(&"r 1".to_owned()));
    assert!(rig.columns("b").contains("_ms_op"));
    rig.follow(rig.table_status("b")["reason"].as_str().unwrap(), "resync");
    rig.ends_equal(&["b"]);
    assert!(rig.columns("b") == "id n v" && !rig.status_text().contains("stays a history"));
}

#[test]
fn a_unique_index_on_not_null_columns_is_a_late_key() {
    let Some(mut rig) = upserts("") else { return };
    rig.sink = "keyless = 'append'".to_owned();
    rig.create_tables(&["c", "nullable", "dropped"]);
    rig.source_sql(&rig.expand("GRANT LOCK TABLES ON $db.* TO repl"));
    rig.source_sql(
        &["a", "b", "c", "nullable", "dropped"].map(|it| format!("ALTER TABLE {it} DROP PRIMARY KEY")).join(";"),
    );
    rig.run_well();
    rig.source_sql(
        "ALTER TABLE a ADD UNIQUE (id); CREATE UNIQUE INDEX u ON b (id); ALTER TABLE c DROP v, ADD UNIQUE (id);
         ALTER TABLE nullable ADD UNIQUE (id, n); ALTER TABLE dropped ADD UNIQUE (id); DELETE FROM dropped;
         DROP TABLE dropped; DELETE FROM a WHERE id = 1",
    );
    rig.run_well();
    assert_eq!(["a", "b", "c"].map(|table| rig.columns(table)), ["id n v", "id n v", "id n"]);
    assert_eq!(rig.query("SELECT id FROM up_$db.a"), ["2"]);
    assert!(rig.columns("nullable").contains("_ms_op") && rig.row_count(&rig.up, "dropped") == 4);
}

#[test]
fn a_renamed_shard_keeps_the_rows_that_are_dropped_before_it_is_read_again() {
    let Some(mut rig) = upserts("[schema]\nreread = 'ask'") else { return };
    rig.shard = "{table}".to_owned();
    rig.create_tables(&["t_1", "t_2", "t_3", "t_4"]);
    rig.source_sql(&format!("ALTER TABLE t_2 {PARTITIONS}"));
    rig.run_well();
    rig.source_sql(
        "RENAME TABLE t_1 TO t_5; DROP TABLE t_5; RENAME TABLE t_2 TO t_6; ALTER TABLE t_6 DROP PARTITION p;
         RENAME TABLE t_3 TO t_7; DELETE FROM t_7 WHERE id = 1; RENAME TABLE t_4 TO t_1; DROP TABLE t_1",
    );
    rig.run_well();
    assert_eq!(rig.query("SELECT _ms_shard, id FROM up_$db.t"), ["t_6 2", "t_7 2"]);
    let mut kept = dated(&rig, "t", "_ms_shard, id");
    kept.extend(rig.query("SELECT _ms_shard, id FROM up_$db.t_ms_dropped"));
    kept.sort();
    assert_eq!(kept, ["t_4 1", "t_4 2", "t_5 1", "t_5 2", "t_6 1"]);
}

#[test]
fn a_renamed_shard_is_saved_with_its_changes_whatever_precedes_its_drop() {
    let cases = [
        ("ALTER TABLE t_5 ADD w INT", "t_5", &["t_5 1 7", "t_5 2 8", "t_5 3 8"][..]),
        ("TRUNCATE t_5", "t_5", &["t_5 3 8"]),
        ("ALTER TABLE t_5 DROP PARTITION p", "t_5", &["t_5 1 7", "t_5 2 8", "t_5 3 8"]),
        ("RENAME TABLE t_5 TO t_6", "t_6", &["t_6 1 7", "t_6 2 8", "t_6 3 8"]),
        ("ALTER TABLE t_5 ADD w INT; RENAME TABLE t_5 TO t_6", "t_6", &["t_6 1 7", "t_6 2 8", "t_6 3 8"]),
    ];
    for (statement, name, saved) in cases {
        let Some(mut rig) = upserts("") else { return };
        rig.shard = "{table}".to_owned();
        rig.create_tables(&["t_1", "t_2"]);
        rig.source_sql(&format!("ALTER TABLE t_1 {PARTITIONS}"));
        rig.run_well();

        rig.source_sql(&format!(
            "RENAME TABLE t_1 TO t_5; UPDATE t_5 SET n = 7; {statement};
             INSERT INTO {name} (id) VALUES (3); UPDATE {name} SET n = 8 WHERE id > 1; DROP TABLE {name}"
        ));
        rig.run_well();
        assert_eq!(rig.query("SELECT _ms_shard, id FROM up_$db.t"), ["t_2 1", "t_2 2"], "{statement}");
        assert_eq!(rig.query("SELECT _ms_shard, id, n FROM up_$db.t_ms_dropped"), saved, "{statement}");
        assert_eq!(dated(&rig, "t", "id"), [""; 0], "{statement}");
    }
}

#[test]
fn a_renamed_shard_that_cannot_catch_up_loses_no_row() {
    let cases: [(&str, &[&str], &[&str]); 5] = [
        ("DROP TABLE t_5", &[], &["1", "2"]),
        ("RENAME TABLE t_5 TO t_6", &["t_6 1", "t_6 2"], &[]),
        ("ALTER TABLE t_5 ADD w INT, RENAME TO t_6", &["t_6 1", "t_6 2"], &[]),
        ("RENAME TABLE t_5 TO t_6; DROP TABLE t_6", &[], &["1", "2"]),
        // The scan replaces all rows, so a dated table gets them first.
        ("ALTER TABLE t_5 DROP PARTITION p", &["t_5 2"], &["1", "2"]),
    ];
    for (statements, live, saved) in cases {
        let Some(mut rig) = upserts("") else { return };
        rig.shard = "{table}".to_owned();
        // A prefix key needs a full table scan.
        rig.source_sql(&format!(
            "CREATE TABLE t_1 (id INT, v TEXT, PRIMARY KEY (id, v(3))) {PARTITIONS};
             INSERT INTO t_1 VALUES (1, ''), (2, ''); GRANT LOCK TABLES ON $db.* TO repl"
        ));
        rig.run_well();

        rig.source_sql(&format!("RENAME TABLE t_1 TO t_5; {statements}"));
        rig.run_well();
        let mut kept = dated(&rig, "t", "id");
        if rig.sim().tables(&rig.up).contains(&"t_ms_dropped".to_owned()) {
            kept.extend(rig.query("SELECT id FROM up_$db.t_ms_dropped"));
        }
        assert_eq!(rig.query("SELECT _ms_shard, id FROM up_$db.t"), live, "{statements}");
        assert_eq!(kept, saved, "{statements}");
    }
}

#[test]
fn the_unread_changes_of_a_renamed_shard_are_reported_at_its_drop() {
    let cases = [
        "DELETE FROM t_5 WHERE id = 1; DROP TABLE t_5",
        "DELETE FROM t_5 WHERE id = 1; RENAME TABLE t_5 TO t_6; DROP TABLE t_6",
        "RENAME TABLE t_5 TO t_6; DELETE FROM t_6 WHERE id = 1; DROP TABLE t_6",
        "ALTER TABLE t_5 ADD w INT, RENAME TO t_6; DELETE FROM t_6 WHERE id = 1; DROP TABLE t_6",
    ];
    for statements in cases {
        let Some(mut rig) = upserts("") else { return };
        rig.shard = "{table}".to_owned();
        // A prefix key needs a full table scan, so the shard cannot catch up.
        rig.source_sql(
            "CREATE TABLE t_1 (id INT, v TEXT, PRIMARY KEY (id, v(3)));
             INSERT INTO t_1 VALUES (1, ''), (2, ''); GRANT LOCK TABLES ON $db.* TO repl",
        );
        rig.run_well();

        rig.source_sql(&format!("RENAME TABLE t_1 TO t_5; {statements}"));
        rig.launch();
        rig.catch_up(&["a"]);
        rig.until(statements, || rig.status_text().contains("were not read"));
        rig.follow(&rig.expect("status --exit-code", 3, "were not read"), "resync");

        rig.until("the move", || rig.row_count(&rig.up, "t") == 0);
        assert_eq!(rig.query("SELECT id, _ms_may_be_deleted FROM up_$db.t_ms_dropped"), ["1 1", "2 1"], "{statements}");
    }
}
