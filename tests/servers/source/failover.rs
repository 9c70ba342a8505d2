//! Failover between the hosts in `source.url`: the engine resumes from a real replica, but only if it has all
//! replicated transactions.

use std::sync::atomic::AtomicU64;

use millstream_tests::engine;
use millstream_tests::rig::Rig;
use millstream_tests::server::{self, REPL_PASSWORD, Server, ServerOptions};
use millstream_tests::workload::Workload;

/// Starts a server that does not sync its commits, for speed.
fn start() -> Option<Server> {
    server::or_skip(Server::start(ServerOptions::new()))
}

/// Makes `replica` follow `source`, by GTID.
fn follow(replica: &Server, source: &Server) {
    replica.sql(&format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {}, SOURCE_USER = 'repl', \
         SOURCE_PASSWORD = '{REPL_PASSWORD}', SOURCE_AUTO_POSITION = 1, GET_SOURCE_PUBLIC_KEY = 1; START REPLICA",
        source.port()
    ));
}

fn executed(server: &Server) -> String {
    server.value("SELECT @@GLOBAL.gtid_executed").replace('\n', "")
}

/// Waits until `replica` has everything that `set` names.
fn caught_up(replica: &Server, set: &str) {
    let answer = replica.value(&format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{set}', 60)"));
    assert_eq!(answer, "0", "the replica did not get {set}");
}

/// Promotes a replica to a standalone server.
fn promote(replica: &Server) {
    replica.sql("STOP REPLICA; RESET REPLICA ALL");
}

/// A `source.url` with both servers.
fn both(one: &Server, other: &Server) -> String {
    format!("{},127.0.0.1:{}", one.url("repl"), other.port())
}

#[test(quick)]
fn failover_resumes_from_a_promoted_replica_and_rejects_one_that_lost_transactions() {
    let (Some(first), Some(second)) = (start(), start()) else { return };
    // Build the binary before the writers start.
    engine::binary();
    let mut workload = Workload::new("fo", 51, 2);
    workload.create(&first.endpoint()).unwrap();
    workload.load(&first.endpoint(), 3000, &AtomicU64::new(0)).unwrap();
    follow(&second, &first);
    let Some(mut rig) = Rig::simulated(&first, &["fo.*"]) else { return };
    rig.source_url = both(&first, &second);
    rig.snapshot = "chunk_rows = 50\nworkers = 2".to_owned();
    rig.flush = "{ interval = \"100ms\" }".to_owned();

    // Fail over during the snapshot.
    let writers = workload.start(&first.endpoint(), Some(300.0));
    let mut engine = rig.spawn();
    engine.wait_until("a row", || rig.row_count("log_fo", "orders") > 100);
    let (mut workload, _) = writers.stop();
    caught_up(&second, &executed(&first));
    first.kill().unwrap();
    promote(&second);
    workload.run(&second.endpoint(), 100).unwrap();
    let writers = workload.start(&second.endpoint(), Some(300.0));
    engine.logs("the source is now a different server");
    engine.logs("every table is live");
    let (mut workload, _) = writers.stop();
    engine.stop();
    rig.run_well();
    rig.assert_exact(&second.endpoint(), "fo", &Workload::TABLES);

    // The first server returns as a replica, but misses the last transactions of the second. None of its later changes
    // may be replicated.
    first.start_again().unwrap();
    follow(&first, &second);
    caught_up(&first, &executed(&second));
    promote(&first);
    rig.source_url = both(&second, &first);
    let before = executed(&first);
    workload.run(&second.endpoint(), 5).unwrap();
    let lost = first.value(&format!("SELECT GTID_SUBTRACT('{}', '{before}')", executed(&second)));
    rig.run_well();
    second.kill().unwrap();
    let rows = |rig: &Rig| Workload::TABLES.map(|table| rig.row_count("log_fo", table));
    let known = rows(&rig);
    one_more(&first, 1_000_000);
    let output = rig.run();
    assert_eq!(output.exit.code, 3, "{}", output.stderr);
    for part in
        [lost.as_str(), "lacks transactions that were already replicated", &format!("127.0.0.1:{}", first.port())]
    {
        assert!(output.stderr.contains(part), "{part:?} is not in\n{}", output.stderr);
    }
    assert_eq!(rows(&rig), known, "nothing was written");
    // Apply the suggested fix: resync from this server.
    rig.begin_anew();
    rig.run_well();
    rig.assert_exact(&first.endpoint(), "fo", &Workload::TABLES);

    // Fail back to the second server, which has all transactions but has purged their binlogs.
    let processed = executed(&first);
    second.start_again().unwrap();
    follow(&second, &first);
    one_more(&first, 2_000_000);
    caught_up(&second, &executed(&first));
    first.kill().unwrap();
    promote(&second);
    second.sql("FLUSH BINARY LOGS");
    second.sql(&format!("PURGE BINARY LOGS TO '{}'", second.position().0));
    let missing = second.value(&format!("SELECT GTID_SUBTRACT(@@GLOBAL.gtid_purged, '{processed}')")).replace('\n', "");
    assert!(missing.contains(&lost) && missing.len() > lost.len(), "{missing}");
    let known = rows(&rig);
    let output = rig.run();
    assert_eq!(output.exit.code, 3, "{}", output.stderr);
    for part in [&*format!("(missing transactions: {missing})"), "millstream resync -c millstream.toml --all --rebuild"]
    {
        assert!(output.stderr.contains(part), "{part:?} is not in\n{}", output.stderr);
    }
    assert_eq!(rows(&rig), known, "nothing was written");
    rig.begin_anew();
    rig.run_well();
    rig.assert_exact(&second.endpoint(), "fo", &Workload::TABLES);
}

/// Inserts a copy of the first row of `fo.orders`, with its ID increased by `above`.
fn one_more(server: &Server, above: u32) {
    server.sql(&format!(
        "INSERT INTO fo.orders SELECT id + {above}, version, customer, amount, weight, price, status, flags, note, created, \
         updated, doc FROM fo.orders ORDER BY id LIMIT 1"
    ));
}
