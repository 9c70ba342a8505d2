//! A table that was replaced in Doris is compared, and all commands give the same verdict on a gap.

use millstream_tests::rig::{PATIENCE, Rig, assert_says};

use super::parking::{TOO_MANY_VERSIONS, alter_twice, assert_b_continues, end_jobs};
use super::restores::close_gap;
use super::two_tables::{Recovery as _, on_mariadb};

const PARTITIONED: &str = "ALTER TABLE a PARTITION BY RANGE (id) \
    (PARTITION p0 VALUES LESS THAN (2), PARTITION p1 VALUES LESS THAN MAXVALUE)";

/// Copies the table `a` of a Doris database to `backup`, with one `edit` of its definition.
fn copy(rig: &Rig, database: &str, edit: [&str; 2]) {
    let (_, rows) = rig.sql(&format!("SHOW CREATE TABLE {database}.a")).unwrap();
    let (_, definition) = rows[0][1].as_ref().unwrap().split_once('(').unwrap();
    rig.query(&format!("CREATE TABLE {database}.backup ({}", definition.replace(edit[0], edit[1])));

    let (_, columns) = rig.sql(&format!("DESC {database}.a")).unwrap();
    let mut columns = Vec::from_iter(columns.into_iter().map(|mut column| column.remove(0).unwrap()));
    columns.extend((database == rig.up).then(|| "__DORIS_SEQUENCE_COL__".to_owned()));
    let columns = columns.join(", ");
    rig.query(&format!("INSERT INTO {database}.backup ({columns}) SELECT {columns} FROM {database}.a"));
}

const SAME: [&str; 2] = ["", ""];

fn swap_in_copy(rig: &Rig, database: &str) {
    rig.query(&format!("ALTER TABLE {database}.a REPLACE WITH TABLE backup PROPERTIES('swap' = 'false')"));
}

#[test]
fn bounded_run_accepts_complete_copies_and_fails_for_a_stale_one() {
    let Some(rig) = on_mariadb() else { return };
    rig.run_well();
    rig.source_sql("INSERT INTO a (id) VALUES (3), (4); DELETE FROM a WHERE id = 4");
    rig.run_well();
    for database in [&rig.up, &rig.log] {
        copy(&rig, database, SAME);
        swap_in_copy(&rig, database);
    }
    let log = rig.run_well().stderr;
    assert!(log.matches("so it has no gap").count() == 2 && !log.contains("ERROR"), "{log}");

    // This copy gets the last change, but not the delete before it.
    copy(&rig, &rig.up, SAME);
    rig.source_sql("DELETE FROM a WHERE id = 1; UPDATE a SET n = 5 WHERE id = 2");
    rig.run_well();
    let columns = "id, n, v, __DORIS_SEQUENCE_COL__";
    rig.query(&format!("INSERT INTO up_$db.backup ({columns}) SELECT {columns} FROM up_$db.a"));
    swap_in_copy(&rig, &rig.up);
    for _ in 0..2 {
        rig.expect("run --until current", 1, "the run ended with a gap: up_$db.a");
    }
    assert_eq!(rig.query("SELECT id FROM up_$db.a"), ["1", "2", "3"], "nothing is repaired without a command");

    rig.follow(&rig.expect("status --exit-code", 3, "lacks changes"), "resync");
    rig.ends_equal(&["a"]);
}

#[test]
fn only_a_complete_and_equal_comparison_of_an_upsert_target_closes_a_gap() {
    let Some(rig) = on_mariadb() else { return };
    rig.go_live();
    copy(&rig, &rig.log, SAME);
    rig.query("TRUNCATE TABLE up_$db.a");
    rig.query("TRUNCATE TABLE log_$db.a");
    rig.assert_blocked("up_$db.a", "it has a gap");
    rig.assert_blocked("log_$db.a", "it has a gap");

    rig.expect("verify --repair up_$db.a", 3, "repaired");
    rig.expect("verify --sample 50% up_$db.a", 3, "it still has a gap");
    rig.expect("verify up_$db.a", 0, "equal");
    rig.expect("wait up_$db.a", 0, "");

    rig.query("INSERT INTO log_$db.a SELECT * FROM log_$db.backup");
    assert_says(&rig.expect("verify log_$db.a", 3, "history intact"), &["it still has a gap", "--rebuild"]);
    close_gap(&rig, "a", "log_$db.a");
}

#[test]
fn a_replaced_partition_is_compared_in_spite_of_a_retention() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.source_sql(
        "CREATE TABLE dated (id INT PRIMARY KEY, day DATE NOT NULL);
         INSERT INTO dated VALUES (1, '2100-01-01'), (2, '2100-02-01'), (3, '2100-02-02')",
    );
    rig.tail = "[[table]]\nmatch = '$db.dated'\npartition = { by = 'day', every = 'month' }
                properties = { 'partition.retention_count' = '3' }"
        .to_owned();
    rig.run_well();
    rig.run_well();

    let (_, partitions) = rig.sql(&rig.expand("SHOW PARTITIONS FROM up_$db.dated")).unwrap();
    let later = partitions.iter().filter_map(|row| row[1].clone()).max().unwrap();
    rig.sql(&rig.expand("DELETE FROM up_$db.dated WHERE id = 3")).unwrap();
    rig.sim().replace_partition(&rig.up, "dated", &later);

    rig.expect("run --until current", 1, "the run ended with a gap: up_$db.dated");
    rig.follow(&rig.expect("status --exit-code", 3, "lacks changes"), "resync");
    rig.run_well();
    assert_eq!(rig.query("SELECT id FROM up_$db.dated"), ["1", "2", "3"]);
}

#[test]
fn a_replaced_partition_is_found_among_many_newer_ones() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.source_sql(
        "CREATE TABLE dated (id INT PRIMARY KEY, day DATE NOT NULL);
         INSERT INTO dated SELECT seq, '2100-01-01' + INTERVAL seq MONTH FROM seq_1_to_20",
    );
    rig.tail = "[[table]]\nmatch = '$db.dated'\npartition = { by = 'day', every = 'month' }".to_owned();
    rig.run_well();
    rig.run_well();

    let (_, partitions) = rig.sql(&rig.expand("SHOW PARTITIONS FROM up_$db.dated")).unwrap();
    let mut names = Vec::from_iter(partitions.iter().filter_map(|row| row[1].clone()));
    names.sort();
    rig.sql(&rig.expand("DELETE FROM up_$db.dated WHERE id = 2")).unwrap();
    rig.sim().replace_partition(&rig.up, "dated", &names[1]);

    rig.expect("run --until current", 1, "the run ended with a gap: up_$db.dated");
    rig.follow(&rig.expect("status --exit-code", 3, "lacks changes"), "resync");
    rig.run_well();
    assert_eq!(rig.row_count(&rig.up, "dated"), 20);
}

#[test]
fn gap_in_a_target_with_dropped_rows_needs_the_advised_resync() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.source_sql(PARTITIONED);
    rig.go_live();
    copy(&rig, &rig.up, SAME);
    rig.source_sql("DELETE FROM a WHERE id = 2; ALTER TABLE a DROP PARTITION p0");
    rig.catch_up(&[]);
    swap_in_copy(&rig, &rig.up);

    rig.assert_blocked("$db.a", "it has a gap");
    close_gap(&rig, "a", "resync");
    assert!(rig.query("SELECT id FROM up_$db.a_ms_dropped").contains(&"1".to_owned()));
    rig.assert_tables_equal(&["a"]);
}

#[test]
fn rebuild_does_not_copy_the_deleted_rows_of_a_restored_table() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.source_sql(PARTITIONED);
    rig.go_live();
    copy(&rig, &rig.up, SAME);
    rig.source_sql("DELETE FROM a WHERE id = 2; ALTER TABLE a DROP PARTITION p0");
    rig.catch_up(&[]);
    swap_in_copy(&rig, &rig.up);

    rig.expect("resync --rebuild $db.a", 0, "");
    rig.logs("rebuild done");
    rig.assert_exact_after_wait(&["a"]);
    assert_eq!(rig.query("SELECT id FROM up_$db.a_ms_dropped"), ["1"]);
}

#[test]
fn running_pipeline_quarantines_a_copy_with_another_definition() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.go_live();
    copy(&rig, &rig.up, ["`n` int", "`n` tinyint"]);
    swap_in_copy(&rig, &rig.up);

    rig.assert_blocked("$db.a", "it is quarantined");
    assert_says(&rig.quarantined("a", 1).to_string(), &["was changed in Doris", "`n`"]);
    rig.follow(&rig.advice("a", "resync"), "resync");
    rig.source_sql("UPDATE a SET n = 1000");
    rig.assert_exact_after_wait(&["a", "b"]);
}

#[test]
fn wait_asks_about_each_of_many_tables() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.source_sql(&String::from_iter((10..80).map(|n| format!("CREATE TABLE t{n} LIKE a;"))));
    rig.source_sql("INSERT INTO t79 (id) VALUES (1)");
    rig.go_live();
    // The table that was asked last has its next turn last.
    rig.catch_up(&["t79"]);

    rig.query("TRUNCATE TABLE up_$db.t79");
    let mut wait = rig.spawn_command("wait");
    rig.until("the gap", || wait.try_wait().unwrap().is_some() || rig.status()["gaps"].is_array());
    assert!(wait.try_wait().unwrap().is_none(), "{}", wait.stderr());
}

#[test]
fn new_target_does_not_count_as_verified() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.expect("run --until current --verify", 0, "equal");
    let is_verified = |rig: &Rig, table| rig.table_status(table)["verified"]["proved_since"].is_string();
    assert!(is_verified(&rig, "a"), "{}", rig.status());

    rig.routes = "[[route]]\nmatch = '*.a'\nto = 'up_{db}.other'\nlast = true\n\
                  [[route]]\nmatch = '*.b'\nto = 'up_{db}.second'\n"
        .to_owned();
    rig.run_well();
    assert!(!is_verified(&rig, "a") && !is_verified(&rig, "b"), "{}", rig.status());
    rig.expect("run --until current --verify", 0, "equal");
    assert!(is_verified(&rig, "a") && is_verified(&rig, "b"), "{}", rig.status());
}

#[test]
fn last_line_counts_only_committed_rows() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.top = "shutdown_timeout = '8s'".to_owned();
    rig.expect("run --until current", 0, "Done: 4 snapshot rows and 0 changes loaded into 2 tables.");

    let mut engine = rig.spawn_command("run");
    rig.source_sql("UPDATE b SET n = 1");
    rig.expect("wait", 0, "");
    rig.fault("$db.a", TOO_MANY_VERSIONS);
    rig.source_sql("UPDATE a SET n = 1");
    engine.logs("committing without this table");
    engine.signal("TERM").unwrap();
    engine.finish(PATIENCE).expect(0, &["Ended with at least 0 snapshot rows and 2 changes loaded"]);
}

#[test]
fn parked_table_does_not_hold_the_verification_of_others() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.go_live();
    alter_twice(&rig, "a");

    let verify = rig.spawn_command("verify");
    rig.until("the result of b", || rig.table_status("b")["verified"]["proved_since"].is_string());
    end_jobs(&rig);
    verify.finish(PATIENCE).expect(0, &[".a -> ", ".b -> "]);
}

#[test]
fn rebuild_ends_although_doris_rejects_the_loads_of_the_old_table() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.go_live();
    rig.expect("pause snapshots", 0, "");
    rig.expect("resync --rebuild $db.a", 0, "");
    rig.logs("resync started");
    rig.fault("$db.a", TOO_MANY_VERSIONS);
    rig.write(&["a"]);
    rig.logs("Doris does not take loads");

    rig.expect("resume", 0, "");
    rig.logs("rebuild done");
    rig.clear_faults();
    rig.assert_exact_after_wait(&["a"]);
}

#[test]
fn a_swapped_parked_table_misses_no_marked_row() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.tail = "[[table]]\nmatch = '*.a'\nkeep_deleted = 'true'".to_owned();
    rig.go_live();
    alter_twice(&rig, "a");
    rig.source_sql("CREATE DATABASE $db_aside; CREATE TABLE $db_aside.n LIKE a");
    rig.source_sql("RENAME TABLE a TO $db_aside.o, $db_aside.n TO a");
    rig.write(&["a"]);
    assert_b_continues(&rig);

    end_jobs(&rig);
    rig.catch_up(&[]);
    // Each of the three writes has inserted and deleted a row with a negative key.
    assert_eq!(rig.query("SELECT id FROM up_$db.a WHERE id < 0 AND _ms_deleted_at IS NOT NULL").len(), 3);
}

#[test]
fn a_plain_target_does_not_share_the_gap_of_one_with_marked_rows() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.tail = "[[route]]\nmatch = '*.a'\nto = 'up_$db.kept'\nkeep_deleted = 'true'".to_owned();
    rig.go_live();
    alter_twice(&rig, "a");
    // The binlog does not show the first rows of this table.
    rig.source_sql("DROP TABLE a; SET binlog_format = STATEMENT; CREATE TABLE a (PRIMARY KEY (id)) SELECT * FROM b");
    rig.write(&["a"]);
    assert_b_continues(&rig);

    end_jobs(&rig);
    rig.until("both rebuilds", || rig.engine_log().matches("rebuild done").count() == 2);
    close_gap(&rig, "a", &rig.expand("up_$db.kept (from $db.a) lacks"));
    rig.assert_tables_equal(&["a"]);
}
