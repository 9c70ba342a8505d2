//! XA transactions on real servers: rows appear at XA COMMIT, once, and never at XA PREPARE.

mod servers;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::engine::Engine;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Server};

fn server() -> Option<&'static Server> {
    let server = server::lease()?;
    server.sql("GRANT XA_RECOVER_ADMIN ON *.* TO repl@'%'");
    Some(server)
}

/// A database with `t (id, v)` of ten rows and an empty `other`.
fn tables(server: &Server, database: &str) {
    server.sql(&format!(
        "CREATE DATABASE {database}; USE {database}; CREATE TABLE t (id INT PRIMARY KEY, v INT NOT NULL);
         INSERT INTO t VALUES (1,1),(2,2),(3,3),(4,4),(5,5),(6,6),(7,7),(8,8),(9,9),(10,10);
         CREATE TABLE other (id INT PRIMARY KEY, v INT NOT NULL)"
    ));
}

fn prepare(server: &Server, xid: &str, statements: &str) {
    server.prepare_xa(&format!("XA START {xid}; {statements}; XA END {xid}; XA PREPARE {xid}"));
}

/// Commits or rolls back a prepared transaction. It retries, because MariaDB finds the XID only after the preparing
/// session has fully ended.
#[track_caller]
fn decide(server: &Server, word: &str, xid: &str) {
    let deadline = Instant::now() + PATIENCE;
    while let Err(e) = server.try_sql(&format!("XA {word} {xid}")) {
        assert!(e.to_string().contains("XAER_NOTA") && Instant::now() < deadline, "{word} {xid}: {e}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// The GTID of the newest transaction.
fn last_gtid(server: &Server) -> String {
    let set = server.value("SELECT REPLACE(@@GLOBAL.gtid_executed, '\\n', '')");
    let (uuid, numbers) = set.rsplit(',').next().unwrap().split_once(':').unwrap();
    format!("{uuid}:{}", numbers.rsplit(['-', ':']).next().unwrap())
}

/// Inserts a row into `other`, and waits until the target has it.
#[track_caller]
fn pass(rig: &Rig, server: &Server, engine: &mut Engine, database: &str, id: u32) {
    // The tables of an epoch become visible one by one. A row from a later epoch proves that the earlier epoch is fully
    // visible.
    for id in [id, 1000 + id] {
        server.sql(&format!("INSERT INTO {database}.other VALUES ({id}, 0)"));
        engine.wait_until("a row that came later", || {
            rig.rows(&format!("up_{database}"), "other").iter().any(|row| row[0].as_deref() == Some(&*id.to_string()))
        });
    }
}

/// The `v` of a row of `t` in the upsert target.
fn value(rig: &Rig, database: &str, id: &str) -> Option<String> {
    let rows = rig.rows(&format!("up_{database}"), "t");
    rows.iter().find(|row| row[0].as_deref() == Some(id)).and_then(|row| row[1].clone())
}

#[track_caller]
fn ended(engine: &mut Engine) {
    engine.sigterm().unwrap();
    let exit = engine.wait(PATIENCE).unwrap().expect("an end");
    assert!(exit.success(), "{exit:?}\n{}", engine.stderr());
}

fn kept_files(rig: &Rig) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(rig.home.path().join("state")).unwrap();
    entries.map(|e| e.unwrap().path()).filter(|path| path.extension().is_some_and(|end| end == "rows")).collect()
}

fn report(stdout: &str) -> serde_json::Value {
    serde_json::from_str(stdout.lines().last().unwrap()).unwrap()
}

/// Conformance: E11
#[test]
fn rows_appear_at_the_commit_and_never_at_the_prepare() {
    let Some(server) = server() else { return };
    tables(server, "xa1");
    let rig = Rig::new(server, &["xa1.*"]);
    rig.run_well();
    let mut engine = rig.spawn();
    prepare(
        server,
        "'xa1', 'b', 7",
        "USE xa1; UPDATE t SET v = 100 WHERE id < 3; DELETE FROM t WHERE id = 3; INSERT INTO t VALUES (11, 11)",
    );
    prepare(server, "'xa1-gone'", "UPDATE xa1.t SET v = 200 WHERE id = 5");
    prepare(server, "'xa1-other'", "INSERT INTO mysql.help_keyword VALUES (65000, 'xa1')");
    server.sql("XA START 'one'; UPDATE xa1.t SET v = 300 WHERE id = 6; XA END 'one'; XA COMMIT 'one' ONE PHASE");
    let one = last_gtid(server);
    pass(&rig, server, &mut engine, "xa1", 1);
    assert_eq!(["1", "5", "6"].map(|id| value(&rig, "xa1", id).unwrap()), ["1", "5", "300"]);
    server.sql("XA COMMIT 'xa1', 'b', 7");
    let commit = last_gtid(server);
    server.sql("XA ROLLBACK 'xa1-gone'; XA ROLLBACK 'xa1-other'");
    pass(&rig, server, &mut engine, "xa1", 2);
    assert_eq!(["1", "5", "11"].map(|id| value(&rig, "xa1", id).unwrap()), ["100", "5", "11"]);
    ended(&mut engine);
    rig.run_well();
    rig.assert_exact(&server.endpoint(), "xa1", &["t", "other"]);

    // Every row has the GTID of the committing transaction.
    let (names, log) = rig.table("log_xa1", "t").unwrap();
    let at = |name: &str| names.iter().position(|n| n == name).unwrap();
    let (gtid, row) = (at("_ms_gtid"), at("_ms_row"));
    let mut of: Vec<(String, String)> =
        log.iter().filter_map(|r| Some((r[gtid].clone()?, r[row].clone().unwrap()))).collect();
    of.sort();
    let want = [(&commit, "0"), (&commit, "1"), (&commit, "2"), (&commit, "3"), (&one, "0")];
    let mut want: Vec<(String, String)> = want.iter().map(|(g, r)| ((*g).clone(), (*r).to_owned())).collect();
    want.sort();
    assert_eq!(of, want);
}

#[test(quick)]
fn an_engine_killed_between_prepare_and_commit_delivers_the_rows_once() {
    let Some(server) = server() else { return };
    tables(server, "xa2");
    let rig = Rig::new(server, &["xa2.*"]);
    rig.run_well();
    let mut engine = rig.spawn();
    prepare(server, "'xa2-a'", "UPDATE xa2.t SET v = v + 100 WHERE id <= 5; INSERT INTO xa2.other VALUES (900, 1)");
    prepare(server, "'xa2-b'", "INSERT INTO xa2.t VALUES (50, 50)");
    prepare(server, "'xa2-c'", "INSERT INTO xa2.t VALUES (60, 60)");
    // Make the checkpoint advance past the prepares.
    pass(&rig, server, &mut engine, "xa2", 1);
    engine.kill9().unwrap();
    // Commit while the engine is stopped, in another binlog file.
    server.sql("FLUSH BINARY LOGS; XA COMMIT 'xa2-a'");
    let mut engine = rig.spawn();
    engine.wait_until("the rows", || value(&rig, "xa2", "1").as_deref() == Some("101"));
    pass(&rig, server, &mut engine, "xa2", 2);
    engine.kill9().unwrap();
    let mut engine = rig.spawn();
    // Commit and roll back while the engine runs.
    pass(&rig, server, &mut engine, "xa2", 3);
    server.sql("XA COMMIT 'xa2-b'");
    engine.wait_until("the row", || value(&rig, "xa2", "50").is_some());
    server.sql("XA ROLLBACK 'xa2-c'");
    pass(&rig, server, &mut engine, "xa2", 4);
    engine.kill9().unwrap();
    rig.run_well();
    rig.assert_exact(&server.endpoint(), "xa2", &["t", "other"]);
    // The binlogs with the prepares are no longer needed.
    assert!(rig.run_well().stderr.contains("running"));
}

#[test]
fn snapshot_waits_for_transactions_prepared_before_the_start() {
    let Some(server) = server() else { return };
    tables(server, "xa3");
    prepare(server, "'xa3-commit'", "UPDATE xa3.t SET v = 100 WHERE id = 1");
    prepare(server, "'xa3-back'", "UPDATE xa3.t SET v = 200 WHERE id = 2");
    server.sql("SET sql_log_bin = 0; XA START 'xa3-no'; UPDATE xa3.t SET v = 0 WHERE id = 9; XA END 'xa3-no'; XA PREPARE 'xa3-no'");
    let rig = Rig::new(server, &["xa3.*"]);
    let mut engine = rig.spawn();
    engine.logs("were prepared before this pipeline started");
    server.sql("XA COMMIT 'xa3-commit'");
    prepare(server, "'xa3-later'", "UPDATE xa3.t SET v = 300 WHERE id = 3");
    // The engine knows only the XIDs of transactions prepared before its first run, and still waits for them after a
    // restart.
    engine.kill9().unwrap();
    assert_eq!(rig.row_count("up_xa3", "t"), 0);
    let mut engine = rig.spawn();
    engine.logs("were prepared before this pipeline started");
    server.sql("XA ROLLBACK 'xa3-back'; XA ROLLBACK 'xa3-no'");
    engine.logs("every table is live");
    engine.wait_until("its rows", || value(&rig, "xa3", "3").is_some());
    assert_eq!(value(&rig, "xa3", "3").as_deref(), Some("3"));
    server.sql("XA COMMIT 'xa3-later'");
    engine.wait_until("the row", || value(&rig, "xa3", "3").as_deref() == Some("300"));
    ended(&mut engine);
    rig.run_well();
    rig.assert_exact(&server.endpoint(), "xa3", &["t", "other"]);
}

/// One target is delayed, so the restart reads the XA COMMIT again, after the other targets were copied.
#[test]
fn a_restart_passes_the_commit_of_a_transaction_prepared_before_the_start() {
    let Some(server) = server() else { return };
    tables(server, "xa_replayed");
    let Some(mut rig) = Rig::simulated(server, &["xa_replayed.*"]) else { return };
    // The first epoch must contain both the commit and the snapshot.
    rig.flush = "{ interval = '5s' }".to_owned();
    rig.sim().set(Knob::always(Fault::TabletError { err: -235, above_rows: 0 }).table("log_xa_replayed.t"));
    prepare(server, "'xa-replayed'", "UPDATE xa_replayed.t SET v = 100 WHERE id = 1");
    let mut engine = rig.spawn();
    engine.logs("were prepared before this pipeline started");
    decide(server, "COMMIT", "'xa-replayed'");
    engine.wait_until("the row", || value(&rig, "xa_replayed", "1").as_deref() == Some("100"));
    engine.kill9().unwrap();
    rig.sim().clear_knobs();
    rig.run_well();
    rig.assert_exact(&server.endpoint(), "xa_replayed", &["t", "other"]);
}

#[test]
fn commit_of_an_unknown_xid_stops_the_run_without_the_recover_privilege() {
    let Some(server) = server() else { return };
    tables(server, "xa4");
    server.sql(
        "CREATE USER xa4@'%' IDENTIFIED BY 'xa4'; GRANT REPLICATION SLAVE, REPLICATION CLIENT, SELECT ON *.* TO xa4@'%'",
    );
    let mut rig = Rig::new(server, &["xa4.*"]);
    rig.source_url = format!("mysql://xa4:xa4@127.0.0.1:{}", server.port());
    prepare(server, "'xa4'", "UPDATE xa4.t SET v = 100 WHERE id = 1");
    let first = rig.run_well();
    let right = "GRANT XA_RECOVER_ADMIN ON *.* TO";
    assert!(first.stderr.contains(right), "{}", first.stderr);
    let check = rig.command(&["check"]);
    assert!(check.stdout.contains(right) || check.stderr.contains(right), "{}{}", check.stdout, check.stderr);
    server.sql("INSERT INTO xa4.other VALUES (1, 1); XA COMMIT 'xa4'");
    let output = rig.run();
    assert_eq!(output.exit.code, 3, "{}", output.stderr);
    for words in ["XA COMMIT X'786134',X'',1", "XA PREPARE was not seen", "xa4.", right] {
        assert!(output.stderr.contains(words), "{words}: {}", output.stderr);
    }
    assert_eq!(rig.row_count("up_xa4", "other"), 1, "what came before it is delivered");

    // With snapshots disabled, waiting for a transaction that is already prepared would not recover its rows, so
    // startup fails.
    let mut rig = Rig::new(server, &["xa4.*"]);
    rig.snapshot = "mode = \"never\"".to_owned();
    prepare(server, "'xa4-never'", "UPDATE xa4.t SET v = 200 WHERE id = 2");
    let output = rig.run();
    assert_eq!(output.exit.code, 2, "{}", output.stderr);
    assert!(output.stderr.contains("such as X'7861342d6e65766572',X'',1"), "{}", output.stderr);
    server.sql("XA ROLLBACK 'xa4-never'");
}

#[test]
fn resync_does_not_hide_a_transaction_that_the_first_snapshot_could_not_list() {
    let Some(server) = server() else { return };
    tables(server, "xa_late");
    server.sql(
        "CREATE USER late IDENTIFIED BY 'late'; GRANT REPLICATION SLAVE, REPLICATION CLIENT, SELECT ON *.* TO late",
    );
    let mut rig = Rig::new(server, &["xa_late.t"]);
    rig.appends = false;
    rig.source_url = format!("mysql://late:late@127.0.0.1:{}", server.port());
    prepare(server, "'late'", "DELETE FROM xa_late.t WHERE id = 1");
    rig.run_well();
    server.sql("GRANT XA_RECOVER_ADMIN ON *.* TO late");
    rig.succeeds(&["resync", "xa_late.t"]);
    let mut engine = rig.spawn();
    engine.logs("the snapshot waits for XA transactions");
    let warning = "an earlier snapshot did not wait for the prepared XA transaction";
    engine.logs(warning);
    engine.wait_until("the warning in status", || rig.control(&["status"]).stdout.contains(warning));
    decide(server, "COMMIT", "'late'");
    let output = engine.finish(PATIENCE);
    assert!(output.exit.code == 3 && output.stderr.contains("XA PREPARE was not seen"), "{output:?}");

    // The advised rebuild starts a new stream, which can wait for the transactions before it.
    prepare(server, "'later'", "DELETE FROM xa_late.t WHERE id = 2");
    rig.succeeds(&["resync", "--all", "--rebuild"]);
    let mut engine = rig.spawn();
    engine.logs("continuing from the current binlog position");
    engine.logs("the snapshot waits for XA transactions");
    engine.wait_until("the cause in status", || {
        rig.control(&["status"]).stdout.contains("snapshots wait until the prepared XA transaction X'6c61746572'")
    });
    assert!(!rig.control(&["status"]).stdout.contains(warning));
    decide(server, "COMMIT", "'later'");
    engine.wait_until("the rebuild", || rig.row_count("up_xa_late", "t") == 8);
    rig.assert_upsert_equal(&server.endpoint(), "xa_late", &["t"]);
}

#[test]
fn restart_needs_the_binlog_of_the_oldest_prepare_and_old_prepares_are_reported() {
    let Some(server) = server() else { return };
    tables(server, "xa5");
    let rig = Rig::new(server, &["xa5.*"]);
    rig.run_well();
    server.sql("FLUSH BINARY LOGS");
    prepare(server, "'xa5'", "SET timestamp = UNIX_TIMESTAMP() - 7200; UPDATE xa5.t SET v = 100 WHERE id = 1");
    let mut engine = rig.spawn();
    engine.wait_for_log("the report", PATIENCE, |log| {
        log.contains("an XA transaction is still prepared") && log.contains("X'786135',X'',1")
    });
    pass(&rig, server, &mut engine, "xa5", 1);
    ended(&mut engine);
    server.sql("FLUSH BINARY LOGS; INSERT INTO xa5.other VALUES (2, 2)");
    let file = server.position().0;
    server.sql(&format!("PURGE BINARY LOGS TO '{file}'"));
    let output = rig.run();
    assert_eq!(output.exit.code, 3, "{}", output.stderr);
    let missing = "has purged binlogs with rows of XA transactions that were still prepared (missing transactions: ";
    assert!(output.stderr.contains(missing), "{}", output.stderr);
    server.sql("XA ROLLBACK 'xa5'");
}

#[test]
fn chunks_are_read_while_transactions_are_prepared_and_text_keys_are_weighed() {
    let Some(server) = server() else { return };
    prepared_while_chunks_are_read(server, "xa6", "utf8mb4_0900_ai_ci", 60);
}

/// Runs random XA transactions during the snapshot of two tables, with some always prepared, and kills the engine
/// midway.
fn prepared_while_chunks_are_read(server: &Server, database: &str, collation: &str, transactions: u32) {
    let rows: Vec<String> = (1..=2000).map(|id| format!("({id}, {id})")).collect();
    server.sql(&format!(
        "CREATE DATABASE {database}; USE {database};
         CREATE TABLE t (id INT PRIMARY KEY, v INT NOT NULL);
         CREATE TABLE other (id INT PRIMARY KEY, v INT NOT NULL);
         CREATE TABLE words (k VARCHAR(40) CHARACTER SET utf8mb4 COLLATE {collation} PRIMARY KEY, v INT NOT NULL);
         INSERT INTO t VALUES {};
         INSERT INTO words SELECT CONCAT(IF(id % 2, 'Ä', 'a'), id), id FROM t",
        rows.join(",")
    ));
    let mut rig = Rig::new(server, &[&format!("{database}.*")]);
    rig.snapshot = "chunk_rows = 40\nworkers = 2".to_owned();
    // Start the engine first, because it would wait for transactions prepared before its start.
    let mut engine = rig.spawn();
    engine.logs("running");
    let mut rng = fastrand::Rng::with_seed(6);
    let mut undecided = Vec::new();
    for n in 0..transactions {
        let (low, fresh) = ((n * 37) % 60 * 30 + 1, 10_000 + n);
        let xid = format!("'{database}-{n}'");
        server.prepare_xa(&format!(
            "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED; USE {database}; XA START {xid};
             UPDATE t SET v = v + 1 WHERE id BETWEEN {low} AND {low} + 3; DELETE FROM t WHERE id = {low} + 4;
             INSERT INTO t VALUES ({fresh}, 0); UPDATE words SET v = v + 1, k = CONCAT(k, 'x') WHERE k IN ('a{low}', 'a{}');
             INSERT INTO words VALUES ('ä-{fresh}', {fresh}); XA END {xid}; XA PREPARE {xid}",
            low + 1
        ));
        undecided.push(xid);
        while undecided.len() > rng.usize(0..4) {
            let xid = undecided.swap_remove(rng.usize(0..undecided.len()));
            let word = if rng.u8(0..3) == 0 { "ROLLBACK" } else { "COMMIT" };
            decide(server, word, &xid);
        }
        if n == transactions / 2 {
            engine.kill9().unwrap();
            engine = rig.spawn();
        }
    }
    for xid in undecided {
        decide(server, "COMMIT", &xid);
    }
    pass(&rig, server, &mut engine, database, 1);
    engine.kill9().unwrap();
    rig.run_well();
    rig.assert_exact(&server.endpoint(), database, &["t", "words", "other"]);
}

#[test]
fn a_prepared_transaction_larger_than_its_share_of_memory_goes_to_a_file() {
    let Some(server) = server() else { return };
    server.sql(
        "CREATE DATABASE xa7; USE xa7; CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(2000));
         CREATE TABLE other (id INT PRIMARY KEY, v INT NOT NULL); INSERT INTO t VALUES (0, 'x')",
    );
    let mut rig = Rig::new(server, &["xa7.*"]);
    rig.top = "memory = \"32MiB\"".to_owned();
    rig.flush = "{ interval = \"200ms\", bytes = \"1MiB\" }".to_owned();
    rig.run_well();
    let mut engine = rig.spawn();
    prepare(
        server,
        "'xa7'",
        "SET cte_max_recursion_depth = 10000; INSERT INTO xa7.t WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n \
         WHERE i < 4000) SELECT i, REPEAT('y', 1500) FROM n",
    );
    pass(&rig, server, &mut engine, "xa7", 1);
    assert_eq!(kept_files(&rig).len(), 1);
    engine.kill9().unwrap();
    assert_eq!(kept_files(&rig).len(), 1);
    let mut engine = rig.spawn();
    pass(&rig, server, &mut engine, "xa7", 2);
    assert_eq!(kept_files(&rig).len(), 1, "the old one is gone");
    server.sql("XA COMMIT 'xa7'");
    engine.wait_until("the rows", || rig.row_count("up_xa7", "t") == 4001);
    // The rows were sent in several loads, and no spill file remains.
    pass(&rig, server, &mut engine, "xa7", 3);
    assert_eq!(kept_files(&rig), Vec::<PathBuf>::new());
    ended(&mut engine);
    rig.run_well();
    rig.assert_exact(&server.endpoint(), "xa7", &["t", "other"]);
}

#[test]
fn a_table_that_is_added_waits_for_transactions_that_were_prepared_before_it() {
    let Some(server) = server() else { return };
    tables(server, "xa8");
    server
        .sql("CREATE TABLE xa8.late (id INT PRIMARY KEY, v INT NOT NULL); INSERT INTO xa8.late VALUES (1, 1), (2, 2)");
    let mut rig = Rig::new(server, &["xa8.t", "xa8.other"]);
    rig.run_well();
    prepare(server, "'xa8-late'", "UPDATE xa8.late SET v = 100 WHERE id = 1");
    prepare(server, "'xa8-both'", "UPDATE xa8.late SET v = 200 WHERE id = 2; UPDATE xa8.t SET v = 200 WHERE id = 2");
    server.sql("INSERT INTO xa8.other VALUES (1, 1)");
    let output = rig.run_well();
    assert!(report(&output.stdout)["skipped"]["xa_prepare"].as_u64() >= Some(2), "{}", output.stdout);
    rig.tables.push("xa8.late".to_owned());
    let mut engine = rig.spawn();
    pass(&rig, server, &mut engine, "xa8", 2);
    assert_eq!(rig.row_count("up_xa8", "late"), 0, "one may have rows of it that nobody kept");
    server.sql("XA COMMIT 'xa8-late'");
    pass(&rig, server, &mut engine, "xa8", 3);
    assert_eq!(rig.row_count("up_xa8", "late"), 0, "the other was prepared before the table was captured, too");
    server.sql("XA COMMIT 'xa8-both'");
    engine.wait_until("the snapshot", || rig.row_count("up_xa8", "late") == 2);
    engine.wait_until("the row", || value(&rig, "xa8", "2").as_deref() == Some("200"));
    ended(&mut engine);
    rig.run_well();
    rig.assert_exact(&server.endpoint(), "xa8", &["t", "other", "late"]);
}
