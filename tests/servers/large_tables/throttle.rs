//! Protection of the source: throttled reads, and snapshots without row locks.

use std::thread;

use millstream_tests::doris::SimOptions;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Flavor, Server, ServerOptions, or_skip};
use millstream_tests::{paths, wait};

use super::big_table::{BigTable as _, assert_contains, big_table, big_table_on, big_table_on_mysql_8_4, insert};

const THROTTLED: &str = "snapshot.throttle_query returned 1";

/// Throttles reads while the table `busy` has a row.
fn add_throttle(rig: &mut Rig) {
    rig.source_sql("CREATE TABLE busy (id INT PRIMARY KEY)");
    rig.snapshot = format!("throttle_query = 'SELECT COUNT(*) FROM {}.busy'", rig.database);
    rig.appends = false;
}

#[test]
fn the_throttle_query_pauses_a_rebuild_but_not_the_binlog() {
    let Some(mut rig) = big_table(50) else { return };
    add_throttle(&mut rig);
    rig.run_counting_rows();
    rig.source_sql("INSERT INTO busy VALUES (1)");
    assert_contains(&rig.succeeds(&["check"]).text(), THROTTLED);
    rig.source_sql("SET sql_log_bin = 0; UPDATE big SET n = 1");
    rig.succeeds(&["resync", "--rebuild", &rig.big()]);
    let mut engine = rig.spawn();
    rig.wait_for_status(&mut engine, THROTTLED);
    rig.assert_small_table_flows(&mut engine);
    assert_eq!(rig.snapshot_rows(), 0);
    rig.source_sql("DELETE FROM busy");
    rig.wait_until_equal(&mut engine, "big");
    engine.wait_until("no throttling in the status", || !rig.status_text().contains("throttled"));
}

#[test]
fn a_snapshot_explains_the_limit_on_prepared_statements_and_keeps_none() {
    let Some(rig) = big_table(50) else { return };
    rig.source_sql("SET GLOBAL max_prepared_stmt_count = 0");
    let mut engine = rig.spawn();
    rig.wait_for_status(&mut engine, "limited by the source: table reads fail");
    assert_contains(&rig.status_text(), "raise max_prepared_stmt_count");
    let count = |name: &str| {
        rig.source_sql(&format!("SHOW GLOBAL STATUS LIKE 'Com_stmt_{name}'"))[0][1].parse::<u64>().unwrap()
    };
    let (executed, closed) = (count("execute"), count("close"));
    rig.source_sql("SET GLOBAL max_prepared_stmt_count = DEFAULT");
    rig.wait_until_equal(&mut engine, "big");
    engine.wait_until("a close for each statement", || count("close") - closed >= count("execute") - executed);
}

/// A paused scan would keep its metadata lock. An ALTER would wait for it, and all other queries for the ALTER.
#[test]
fn a_full_scan_waits_for_the_throttle_only_before_it_starts() {
    let Some(mut rig) = big_table(500) else { return };
    add_throttle(&mut rig);
    rig.snapshot += "\nrows_per_second = 10";
    rig.source_sql(&format!(
        "ALTER TABLE big DROP PRIMARY KEY, ADD PRIMARY KEY (pad(9), id); INSERT INTO busy VALUES (1); GRANT LOCK TABLES ON {}.* TO repl", rig.database
    ));
    rig.tables = vec![rig.big()];
    let mut engine = rig.spawn();
    rig.wait_for_status(&mut engine, THROTTLED);
    assert_eq!(rig.snapshot_rows(), 0);
    rig.source_sql("DELETE FROM busy");
    engine.wait_until("the start of the scan", || rig.snapshot_rows() > 0);
    rig.source_sql("INSERT INTO busy VALUES (1)");
    rig.wait_for_status(&mut engine, THROTTLED);
    rig.succeeds(&["set", "rows_per_second=0"]);
    engine.wait_until("the end of the scan", || rig.sim().row_count(&rig.up, "big") == 500);
}

#[test]
fn the_throttle_query_pauses_verify() {
    let Some(mut rig) = big_table(50) else { return };
    add_throttle(&mut rig);
    rig.run_counting_rows();
    rig.source_sql("INSERT INTO busy VALUES (1)");
    let mut engine = rig.spawn();
    rig.assert_small_table_flows(&mut engine);
    let mut verify = rig.home.spawn(Some(&rig.config()), &["verify", &rig.big()]).unwrap();
    rig.wait_for_status(&mut engine, THROTTLED);
    rig.source_sql("UPDATE big SET n = 1");
    rig.wait_until_equal(&mut engine, "big");
    assert!(verify.try_wait().unwrap().is_none());
    rig.source_sql("DELETE FROM busy");
    let output = verify.finish(PATIENCE);
    assert!(output.exit.success(), "{output:?}");
}

#[test]
fn a_throttled_cascade_survives_a_kill_on_mysql_8_4() {
    let Some(mut rig) = big_table_on_mysql_8_4(50) else { return };
    add_throttle(&mut rig);
    rig.source_sql(
        "CREATE TABLE parent (id INT PRIMARY KEY); INSERT INTO parent VALUES (0); \
         ALTER TABLE big ADD FOREIGN KEY (n) REFERENCES parent (id) ON DELETE CASCADE",
    );
    rig.run_counting_rows();
    rig.source_sql("INSERT INTO busy VALUES (1); DELETE FROM parent");
    let mut engine = rig.spawn();
    rig.wait_for_status(&mut engine, THROTTLED);
    rig.assert_small_table_flows(&mut engine);
    assert_eq!(rig.sim().row_count(&rig.up, "big"), 50);
    engine.kill9().unwrap();
    rig.source_sql("DELETE FROM busy");
    rig.run_counting_rows();
    rig.assert_both_exact();
}

#[test(quick)]
fn a_snapshot_waits_while_too_many_threads_run() {
    let Some(server) = server::lease() else { return };
    let Some(mut rig) = big_table_on(server, SimOptions::default(), 50) else { return };
    rig.snapshot = "max_threads_running = 8".to_owned();
    thread::scope(|scope| {
        let mut holder = server.session().unwrap();
        holder.sql("DO GET_LOCK('busy', 0)").unwrap();
        for _ in 0..8 {
            scope.spawn(|| server.sql("DO GET_LOCK('busy', 600), RELEASE_LOCK('busy')"));
        }
        let waiting = "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User lock'";
        wait::until("8 waiting sessions", || server.value(waiting) == "8");
        let mut engine = rig.spawn();
        rig.wait_for_status(&mut engine, "above snapshot.max_threads_running = 8");
        assert_eq!(rig.snapshot_rows(), 0);
        drop(holder);
        rig.wait_until_equal(&mut engine, "big");
    });
}

#[test]
fn invalid_throttles_fail_the_first_start_but_never_stop_the_binlog() {
    let Some(mut rig) = big_table(5) else { return };
    for (setting, message) in [
        ("max_threads_running = -1", "snapshot.max_threads_running"),
        ("throttle_query = 1", "snapshot.throttle_query"),
        ("throttle_query = 'SELEC 1'", "snapshot.throttle_query failed"),
        ("throttle_query = 'SELECT NOW()'", "must return a number"),
    ] {
        rig.snapshot = setting.to_owned();
        rig.fails(&["run", "--until", "current"], message);
    }
    rig.snapshot = "throttle_query = 'SELECT NULL'".to_owned();
    rig.run_counting_rows();
    rig.snapshot = "throttle_query = 'SELEC 1'".to_owned();
    rig.succeeds(&["resync", "--rebuild", &rig.big()]);
    let mut engine = rig.spawn();
    rig.wait_for_status(&mut engine, "snapshot.throttle_query failed");
    rig.assert_small_table_flows(&mut engine);
    assert_eq!(rig.snapshot_rows(), 0);
}

#[test]
fn the_grants_in_the_readme_avoid_row_locks_on_a_default_mysql_8_4() {
    let options = ServerOptions::new().flavor(Flavor::Mysql84).gtid_mode(false).full_row_metadata(false);
    let Some(server) = or_skip(Server::start(options.flag("--performance-schema=ON"))) else { return };
    let Some(mut rig) = big_table_on(&server, SimOptions::default(), 50) else { return };
    let readme = std::fs::read_to_string(paths::repo_root().join("README.md")).unwrap();
    let grants = readme.split_once("-- MySQL\n").unwrap().1.split_once("-- Doris").unwrap().0;
    server.sql(&grants.trim().replace("shop.", &format!("{}.", rig.database)));
    rig.source_url = format!("mysql://millstream:a%20password@127.0.0.1:{}", server.port());
    assert_contains(&rig.succeeds(&["check"]).text(), "non-locking reads");

    // A locking read would wait for this transaction.
    let mut writer = server.session().unwrap();
    writer.sql(&format!("BEGIN; UPDATE {} SET n = 1", rig.big())).unwrap();
    assert_eq!(rig.run_counting_rows(), 50);
    writer.sql("COMMIT").unwrap();
    rig.run_counting_rows();
    rig.assert_both_exact();

    server.sql("REVOKE BACKUP_ADMIN ON *.* FROM millstream");
    assert_contains(&rig.succeeds(&["check"]).text(), "GRANT BACKUP_ADMIN");
}

#[test]
fn check_gives_up_on_a_blocked_throttle_query_and_leaves_none_running() {
    let Some(mut rig) = big_table(1) else { return };
    rig.source_sql(&format!("CREATE DATABASE other_{0}; CREATE TABLE other_{0}.busy (id INT)", rig.database));
    rig.snapshot = format!("throttle_query = 'SELECT COUNT(*) FROM other_{}.busy'", rig.database);
    let mut blocker = rig.server.session().unwrap();
    blocker.sql(&format!("LOCK TABLES other_{}.busy WRITE", rig.database)).unwrap();
    let output = rig.command(&["check"]);
    assert_eq!(output.exit.code, 2, "{output:?}");
    assert_contains(&(output.stdout + &output.stderr), "snapshot.throttle_query");
    let running = format!(
        "SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'repl' AND info LIKE '%{}.busy%'",
        rig.database
    );
    wait::until("the end of the query", || rig.server.value(&running) == "0");
}

#[test]
fn rows_deleted_during_a_paused_rebuild_are_kept_with_their_last_values() {
    let Some(mut rig) = big_table(5) else { return };
    add_throttle(&mut rig);
    rig.configure("keep_deleted = 'id <> 2'");
    rig.run_counting_rows();
    rig.source_sql("INSERT INTO busy VALUES (1)");
    rig.succeeds(&["resync", "--rebuild", &rig.big()]);
    let mut engine = rig.spawn();
    rig.wait_for_status(&mut engine, THROTTLED);
    rig.source_sql(&format!(
        "{}; UPDATE big SET n = 7; DELETE FROM big WHERE id IN (1, 2, 9); DELETE FROM busy",
        insert("big", 9..10)
    ));
    engine.logs("rebuild done");
    let marked = rig
        .sim()
        .sql(&format!("SELECT id, n FROM {}.big WHERE _ms_deleted_at IS NOT NULL ORDER BY id", rig.up))
        .unwrap();
    assert_eq!(Vec::from_iter(marked.iter().flatten().flatten()), ["1", "7", "9", "7"]);
}
