//! Faults on the connection that fetches collation weights while an event waits: disconnects, hangs, a different server
//! and a rejected login. Also tests stored chunk bounds whose weights have changed.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use millstream_engine::pipeline::RunErrorKind;
use millstream_engine::testing::checkpoint::{Backend as _, FileBackend};
use millstream_engine::testing::failpoint::{Action, Point};
use millstream_tests::proxy::Direction;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Server, ServerOptions};
use millstream_tests::wait;

use crate::support::script::{GateId, Run};

/// A table whose key order depends on collation weights from the server. The engine connects through a proxy.
fn collated_table(database: &'static str) -> Option<Rig> {
    let server = server::lease()?;
    server.sql(&format!(
        "SET GLOBAL log_output = 'TABLE', general_log = ON;
         CREATE DATABASE {database};
         CREATE TABLE {database}.t (k VARCHAR(40) COLLATE utf8mb4_0900_ai_ci PRIMARY KEY, v INT NOT NULL);
         INSERT INTO {database}.t WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 200) \
         SELECT CONCAT(IF(n % 2, 'Key ', 'k\u{e9}y '), LPAD(n, 4, '0')), n FROM r"
    ));
    let mut rig = Rig::new(server, &[&format!("{database}.*")]);
    rig.add_source_proxy();
    rig.snapshot = "chunk_rows = 20\nworkers = 1".to_owned();
    rig.flush = "{ interval = \"50ms\" }".to_owned();
    Some(rig)
}

/// Pauses a chunk after its SELECT, and changes rows below, in and above it until a binlog event waits for
/// collation weights. Returns the gates of the request and of the chunk.
fn wait_for_weights(rig: &Rig, run: &Run, round: u32) -> (GateId, GateId) {
    let chunk = run.script.gate(|seen| seen.point == Point::AfterSelect && seen.range.lo.is_some());
    run.script.reached(chunk);
    let weights = weights(run);
    let keys: Vec<String> = (0..20).map(|n| format!("('KEY {:04}x{round}', {})", n * 10, 1000 + round)).collect();
    rig.server.sql(&format!(
        "USE {}; INSERT INTO t VALUES {}; UPDATE t SET k = CONCAT(k, ' moved'), v = v + 1 WHERE v % 50 = {round};
         DELETE FROM t WHERE v % 50 = {}",
        rig.database,
        keys.join(", "),
        round + 10,
    ));
    run.script.reached(weights);
    (weights, chunk)
}

/// Like [`wait_for_weights`], for a request that must log in.
fn wait_for_login(rig: &Rig, run: &Run) -> (GateId, GateId) {
    let (weights, chunk) = wait_for_weights(rig, run, 1);
    (empty_the_pool(rig, run, weights), chunk)
}

/// The query for the table's partitions runs beside the chunks, and may leave a second connection in the pool. Closes
/// that, and lets the request that waits at `gate` use it up. Returns the gate of its next attempt.
fn empty_the_pool(rig: &Rig, run: &Run, gate: GateId) -> GateId {
    let threads = |statement: &str| {
        let query = format!("SELECT thread_id FROM mysql.general_log WHERE argument LIKE '{statement}'");
        rig.server.sql(&query).concat()
    };
    let pool = || BTreeSet::from_iter(threads("SET SESSION lock_wait_timeout = 3"));
    wait::until("the query for partitions", || {
        threads("SELECT TABLE_SCHEMA%PARTITIONS%").iter().any(|thread| pool().contains(thread))
    });

    // A query whose connection is killed would otherwise open another one.
    rig.source_proxy().refuse();
    let pool = pool();
    let of_chunk = threads("SELECT %`v`%FORCE INDEX%").into_iter().rfind(|thread| pool.contains(thread)).unwrap();
    let open = rig.server.sql("SELECT id FROM information_schema.PROCESSLIST").concat();
    for thread in open.iter().filter(|thread| pool.contains(*thread) && **thread != of_chunk) {
        rig.server.sql(&format!("KILL {thread}"));
    }

    let next = weights(run);
    run.script.open(gate, Action::GoOn);
    run.script.reached(next);
    rig.source_proxy().pass().unwrap();
    next
}

fn exact(rig: &Rig) {
    rig.source_proxy().pass().unwrap();
    Run::start(rig).finish().unwrap();
    rig.assert_tables_exact(&["t"]);
}

/// Pauses the run at its next request for collation weights.
fn weights(run: &Run) -> GateId {
    run.script.gate(|seen| seen.point == Point::BeforeWeights)
}

#[test]
fn weights_request_survives_a_disconnect_at_any_stage() {
    let Some(rig) = collated_table(server::database()) else { return };
    let run = Run::start(&rig);
    let (mut at, chunk) = wait_for_login(&rig, &run);
    // Cut during the greeting, the login, the session setup and the reply.
    for bytes in [1, 80, 150, 300, 600, 900] {
        let cuts = rig.source_proxy().stats().cut;
        rig.source_proxy().cut_each_after(Direction::ToClient, bytes);
        let again = weights(&run);
        run.script.open(at, Action::GoOn);
        run.script.reached(again);
        // There may be several cuts, because the connection that queries table sizes uses the proxy too.
        assert!(rig.source_proxy().stats().cut > cuts, "cut after {bytes} bytes");
        at = again;
    }
    rig.source_proxy().pass().unwrap();
    run.script.open(at, Action::GoOn);
    run.script.open(chunk, Action::GoOn);
    let report = run.finish().unwrap();
    assert_eq!((report.restarts, report.balances()), (0, true), "{report:?}");
    exact(&rig);
}

#[test]
fn weights_reply_after_a_stream_disconnect_is_harmless() {
    let Some(rig) = collated_table(server::database()) else { return };
    let run = Run::start(&rig);
    let (at, chunk) = wait_for_login(&rig, &run);
    // The weights connection hangs in its login. Then all connections are cut, which discards the waiting event.
    let accepted = rig.source_proxy().stats().accepted;
    rig.source_proxy().freeze();
    run.script.open(at, Action::GoOn);
    assert!(rig.source_proxy().wait_for(PATIENCE, |stats| stats.accepted > accepted));
    rig.source_proxy().cut_now();
    rig.source_proxy().thaw();
    run.script.open(chunk, Action::GoOn);
    // This time the request is pending when the stream disconnects, so its reply is for a discarded event.
    let (at, chunk) = wait_for_weights(&rig, &run, 2);
    let cut = rig.source_proxy().stats().cut;
    rig.source_proxy().cut_now();
    assert!(rig.source_proxy().stats().cut > cut);
    run.script.open(at, Action::GoOn);
    run.script.open(chunk, Action::GoOn);
    assert!(run.finish().unwrap().balances());
    exact(&rig);
}

#[test]
fn weights_from_another_server_are_not_used() {
    let Some(rig) = collated_table(server::database()) else { return };
    let Some(other) = server::or_skip(Server::start(ServerOptions::new())) else { return };
    let run = Run::start(&rig);
    let (at, chunk) = wait_for_login(&rig, &run);
    let accepted = rig.source_proxy().stats().accepted;
    rig.source_proxy().freeze();
    rig.source_proxy().retarget(SocketAddr::from(([127, 0, 0, 1], other.port())));
    run.script.open(at, Action::GoOn);
    assert!(rig.source_proxy().wait_for(PATIENCE, |stats| stats.accepted > accepted));
    rig.source_proxy().retarget(SocketAddr::from(([127, 0, 0, 1], rig.server.port())));
    rig.source_proxy().thaw();
    run.script.open(chunk, Action::GoOn);
    let report = run.finish().unwrap();
    assert_eq!(report.restarts, 1, "{report:?}");
    exact(&rig);
}

#[test]
fn rejected_weights_login_is_retried_and_loses_nothing() {
    let Some(mut rig) = collated_table("weigh_lock") else { return };
    rig.server.sql(
        "CREATE USER weigh_lock IDENTIFIED BY 'w'; GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO weigh_lock",
    );
    rig.source_url = format!("mysql://weigh_lock:w@127.0.0.1:{}", rig.source_proxy().port());
    let run = Run::start(&rig);
    let (at, chunk) = wait_for_login(&rig, &run);
    let denied = || rig.server.sql("SHOW GLOBAL STATUS LIKE 'Locked_connects'");
    let before = denied();
    rig.server.sql("ALTER USER weigh_lock ACCOUNT LOCK");
    run.script.open(at, Action::GoOn);
    wait::until("a denied login", || denied() != before);
    rig.server.sql("ALTER USER weigh_lock ACCOUNT UNLOCK");
    run.script.open(chunk, Action::GoOn);
    assert!(run.finish().unwrap().balances());
    exact(&rig);
}

#[test]
fn changed_weights_of_stored_bounds_stop_the_run() {
    let Some(rig) = collated_table("weigh_bounds") else { return };
    let run = Run::start(&rig);
    // Crash after an epoch with some chunks is durable.
    let fifth = run.script.gate({
        let left = std::sync::Mutex::new(4);
        move |seen| {
            let mut left = left.lock().unwrap();
            *left -= i32::from(seen.point == Point::BeforeLowWatermark);
            *left < 0
        }
    });
    run.script.reached(fifth);
    let marked = run.script.gate(|seen| seen.point == Point::AfterMark);
    run.script.reached(marked);
    run.script.open(marked, Action::Die);
    run.finish().unwrap_err();
    // The server's collation cannot be changed, so change the stored weights instead.
    let mut store = FileBackend::open(&rig.home.path().join("state")).unwrap();
    let before: Vec<(String, String)> =
        store.read().unwrap().into_iter().filter(|(key, _)| key.starts_with("target/")).collect();
    let heavier = |text: &str| {
        const FIRST: &str = "\"done\":[[null,\"";
        let (before, order) = text.split_once(FIRST).expect("a range that is done from the start");
        let mut digits = order.chars();
        let heavier = if digits.next() == Some('f') { 'e' } else { 'f' };
        format!("{before}{FIRST}{heavier}{}", digits.as_str())
    };
    let changed: Vec<(String, String)> = before.iter().map(|(key, text)| (key.clone(), heavier(text))).collect();
    assert!(before.len() == 2 && before.iter().zip(&changed).all(|(a, b)| a != b), "{before:?}");
    store.write(&changed).unwrap();
    drop(store);
    let error = Run::start(&rig).finish().unwrap_err();
    assert_eq!(error.kind(), RunErrorKind::Stopped);
    let text = error.to_string();
    assert!(text.contains("weigh_bounds.t") && text.contains("sorts the key"), "{text}");
    // With the original state restored, the bounds are accepted.
    FileBackend::open(&rig.home.path().join("state")).unwrap().write(&before).unwrap();
    exact(&rig);
}
