//! Protection of the source: throttled reads, and snapshots without row locks.

use std::thread;

use millstream_tests::doris::SimOptions;
use millstream_tests::rig::PATIENCE;
use millstream_tests::server::{self, Flavor, Server, ServerOptions, or_skip};
use millstream_tests::{paths, wait};

use super::pipeline::{Pipeline, assert_contains, insert};

const THROTTLED: &str = "snapshot.throttle_query returned 1";

/// Throttles reads while the table `busy` has a row.
fn add_throttle(p: &mut Pipeline<'_>) {
    p.sql("CREATE TABLE busy (id INT PRIMARY KEY)");
    p.rig.snapshot = format!("throttle_query = 'SELECT COUNT(*) FROM {}.busy'", p.db);
    p.rig.appends = false;
}

#[test]
fn the_throttle_query_pauses_a_rebuild_but_not_the_binlog() {
    let Some(mut p) = Pipeline::new(50) else { return };
    add_throttle(&mut p);
    p.run();
    p.sql("INSERT INTO busy VALUES (1)");
    assert_contains(&p.succeeds(&["check"]), THROTTLED);
    p.sql("SET sql_log_bin = 0; UPDATE big SET n = 1");
    p.succeeds(&["resync", "--rebuild", &p.big()]);
    let mut engine = p.spawn();
    p.wait_for_status(&mut engine, THROTTLED);
    p.assert_small_table_flows(&mut engine);
    assert_eq!(p.snapshot_rows(), 0);
    p.sql("DELETE FROM busy");
    p.wait_until_equal(&mut engine, "big");
    engine.wait_until("no throttling in the status", || !p.command(&["status"]).stdout.contains("throttled"));
}

/// A paused scan would keep its metadata lock. An ALTER would wait for it, and all other queries for the ALTER.
#[test]
fn a_full_scan_waits_for_the_throttle_only_before_it_starts() {
    let Some(mut p) = Pipeline::new(500) else { return };
    add_throttle(&mut p);
    p.rig.snapshot += "\nrows_per_second = 10";
    p.sql(&format!(
        "ALTER TABLE big DROP PRIMARY KEY, ADD PRIMARY KEY (pad(9), id); INSERT INTO busy VALUES (1); GRANT LOCK TABLES ON {}.* TO repl", p.db
    ));
    p.rig.tables = vec![p.big()];
    let mut engine = p.spawn();
    p.wait_for_status(&mut engine, THROTTLED);
    assert_eq!(p.snapshot_rows(), 0);
    p.sql("DELETE FROM busy");
    engine.wait_until("the start of the scan", || p.snapshot_rows() > 0);
    p.sql("INSERT INTO busy VALUES (1)");
    p.wait_for_status(&mut engine, THROTTLED);
    p.succeeds(&["set", "rows_per_second=0"]);
    engine.wait_until("the end of the scan", || p.sim().row_count(&p.up, "big") == 500);
}

#[test]
fn the_throttle_query_pauses_verify() {
    let Some(mut p) = Pipeline::new(50) else { return };
    add_throttle(&mut p);
    p.run();
    p.sql("INSERT INTO busy VALUES (1)");
    let mut engine = p.spawn();
    p.assert_small_table_flows(&mut engine);
    let mut verify = p.rig.home.spawn(Some(&p.config()), &["verify", &p.big()]).unwrap();
    p.wait_for_status(&mut engine, THROTTLED);
    p.sql("UPDATE big SET n = 1");
    p.wait_until_equal(&mut engine, "big");
    assert!(verify.try_wait().unwrap().is_none());
    p.sql("DELETE FROM busy");
    let output = verify.finish(PATIENCE);
    assert!(output.exit.success(), "{output:?}");
}

#[test]
fn a_throttled_cascade_survives_a_kill_on_mysql_8_4() {
    let Some(mut p) = Pipeline::on_mysql_8_4(50) else { return };
    add_throttle(&mut p);
    p.sql(
        "CREATE TABLE parent (id INT PRIMARY KEY); INSERT INTO parent VALUES (0); \
         ALTER TABLE big ADD FOREIGN KEY (n) REFERENCES parent (id) ON DELETE CASCADE",
    );
    p.run();
    p.sql("INSERT INTO busy VALUES (1); DELETE FROM parent");
    let mut engine = p.spawn();
    p.wait_for_status(&mut engine, THROTTLED);
    p.assert_small_table_flows(&mut engine);
    assert_eq!(p.sim().row_count(&p.up, "big"), 50);
    engine.kill9().unwrap();
    p.sql("DELETE FROM busy");
    p.run();
    p.assert_exact();
}

#[test]
fn a_snapshot_waits_while_too_many_threads_run() {
    let Some(server) = server::lease() else { return };
    let Some(mut p) = Pipeline::on(server, SimOptions::default(), 50) else { return };
    p.rig.snapshot = "max_threads_running = 8".to_owned();
    thread::scope(|scope| {
        let mut holder = server.session().unwrap();
        holder.sql("DO GET_LOCK('busy', 0)").unwrap();
        for _ in 0..8 {
            scope.spawn(|| server.sql("DO GET_LOCK('busy', 600), RELEASE_LOCK('busy')"));
        }
        let waiting = "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User lock'";
        wait::until("8 waiting sessions", || server.value(waiting) == "8");
        let mut engine = p.spawn();
        p.wait_for_status(&mut engine, "above snapshot.max_threads_running = 8");
        assert_eq!(p.snapshot_rows(), 0);
        drop(holder);
        p.wait_until_equal(&mut engine, "big");
    });
}

#[test]
fn invalid_throttles_fail_the_first_start_but_never_stop_the_binlog() {
    let Some(mut p) = Pipeline::new(5) else { return };
    for (setting, message) in [
        ("max_threads_running = -1", "snapshot.max_threads_running"),
        ("throttle_query = 1", "snapshot.throttle_query"),
        ("throttle_query = 'SELEC 1'", "snapshot.throttle_query failed"),
        ("throttle_query = 'SELECT NOW()'", "must return a number"),
    ] {
        p.rig.snapshot = setting.to_owned();
        p.fails(&["run", "--until", "current"], message);
    }
    p.rig.snapshot = "throttle_query = 'SELECT NULL'".to_owned();
    p.run();
    p.rig.snapshot = "throttle_query = 'SELEC 1'".to_owned();
    p.succeeds(&["resync", "--rebuild", &p.big()]);
    let mut engine = p.spawn();
    p.wait_for_status(&mut engine, "snapshot.throttle_query failed");
    p.assert_small_table_flows(&mut engine);
    assert_eq!(p.snapshot_rows(), 0);
}

#[test]
fn the_grants_in_the_readme_avoid_row_locks_on_a_default_mysql_8_4() {
    let options = ServerOptions::new().flavor(Flavor::Mysql84).gtid_mode(false).full_row_metadata(false);
    let Some(server) = or_skip(Server::start(options.flag("--performance-schema=ON"))) else { return };
    let Some(mut p) = Pipeline::on(&server, SimOptions::default(), 50) else { return };
    let readme = std::fs::read_to_string(paths::repo_root().join("README.md")).unwrap();
    let grants = readme.split_once("-- MySQL\n").unwrap().1.split_once("-- Doris").unwrap().0;
    server.sql(&grants.trim().replace("shop.", &format!("{}.", p.db)));
    p.rig.source_url = format!("mysql://millstream:a%20password@127.0.0.1:{}", server.port());
    assert_contains(&p.succeeds(&["check"]), "non-locking reads");

    // A locking read would wait for this transaction.
    let mut writer = server.session().unwrap();
    writer.sql(&format!("BEGIN; UPDATE {} SET n = 1", p.big())).unwrap();
    assert_eq!(p.run(), 50);
    writer.sql("COMMIT").unwrap();
    p.run();
    p.assert_exact();

    server.sql("REVOKE BACKUP_ADMIN ON *.* FROM millstream");
    assert_contains(&p.succeeds(&["check"]), "GRANT BACKUP_ADMIN");
}

#[test]
fn check_gives_up_on_a_blocked_throttle_query_and_leaves_none_running() {
    let Some(mut p) = Pipeline::new(1) else { return };
    p.sql(&format!("CREATE DATABASE other_{0}; CREATE TABLE other_{0}.busy (id INT)", p.db));
    p.rig.snapshot = format!("throttle_query = 'SELECT COUNT(*) FROM other_{}.busy'", p.db);
    let mut blocker = p.server.session().unwrap();
    blocker.sql(&format!("LOCK TABLES other_{}.busy WRITE", p.db)).unwrap();
    let output = p.command(&["check"]);
    assert_eq!(output.exit.code, 2, "{output:?}");
    assert_contains(&(output.stdout + &output.stderr), "snapshot.throttle_query");
    let running = format!(
        "SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'repl' AND info LIKE '%{}.busy%'",
        p.db
    );
    wait::until("the end of the query", || p.server.value(&running) == "0");
}

#[test]
fn rows_deleted_during_a_paused_rebuild_are_kept_with_their_last_values() {
    let Some(mut p) = Pipeline::new(5) else { return };
    add_throttle(&mut p);
    p.configure("keep_deleted = 'id <> 2'");
    p.run();
    p.sql("INSERT INTO busy VALUES (1)");
    p.succeeds(&["resync", "--rebuild", &p.big()]);
    let mut engine = p.spawn();
    p.wait_for_status(&mut engine, THROTTLED);
    p.sql(&format!(
        "{}; UPDATE big SET n = 7; DELETE FROM big WHERE id IN (1, 2, 9); DELETE FROM busy",
        insert("big", 9..10)
    ));
    engine.wait_for_log("the rebuild", PATIENCE, |log| log.contains("rebuild done"));
    let marked =
        p.sim().sql(&format!("SELECT id, n FROM {}.big WHERE _ms_deleted_at IS NOT NULL ORDER BY id", p.up)).unwrap();
    assert_eq!(Vec::from_iter(marked.iter().flatten().flatten()), ["1", "7", "9", "7"]);
}
