//! The cost of many tables, slow tables and large rows of uncaptured tables, measured by counts instead of timings.

use std::time::Instant;

use millstream_tests::doris::{Fault, Knob, Op};
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::report;
use millstream_tests::server;

use super::{Traffic as _, assert_ended, behind_proxies, is_durable};

#[test]
fn table_with_a_long_interval_delays_no_other_and_survives_a_kill() {
    let Some(mut rig) = behind_proxies("ops_interval") else { return };
    rig.sink = "[[table]]\nmatch = \"*.a\"\ninterval = \"20m\"".to_owned();
    rig.run_well();
    let mut engine = rig.live();
    let gtid = rig.insert(2);
    rig.source_sql("INSERT INTO b VALUES (2, 'x')");
    rig.wait_for_rows(&mut engine, "up_ops_interval", "b", 2);
    let status = rig.status_when(&engine, |s| s["tables"][0]["lag_seconds"].as_f64() > Some(2.0));
    assert!(!is_durable(&status, &gtid) && rig.row_count("up_ops_interval", "a") == 1, "{status:#}");
    engine.kill9().unwrap();
    rig.run_well();
    rig.assert_tables_exact(&["a", "b"]);
}

#[test]
fn large_event_of_an_uncaptured_table_is_not_buffered() {
    if !millstream_tests::paths::has_proc() {
        return;
    }
    let Some(rig) = behind_proxies(server::database()) else { return };
    let before = rig.run_well().peak_rss;
    rig.source_sql(
        "CREATE DATABASE ops_other; CREATE TABLE ops_other.t (n INT PRIMARY KEY, v LONGBLOB); \
         INSERT INTO ops_other.t VALUES (1, REPEAT('x', 24 << 20)); \
         XA START 'large'; UPDATE a SET v = 'y'; UPDATE ops_other.t SET n = 2; UPDATE b SET v = 'y'; XA END 'large'; XA PREPARE 'large'; \
         XA COMMIT 'large'; SET binlog_transaction_compression = ON; \
         BEGIN; UPDATE a SET v = 'z'; UPDATE ops_other.t SET n = 3; UPDATE b SET v = 'z'; COMMIT",
    );
    let peak = rig.run_well().peak_rss;
    assert!(peak < before + (20 << 20), "{before} bytes without an event of 48 MiB, {peak} with it");
    rig.assert_tables_exact(&["a", "b"]);
}

/// Huge rows are spilled to disk, and the spill file must not grow without bound.
#[test]
fn huge_rows_make_the_stream_wait_for_doris() {
    let Some(mut rig) = behind_proxies(server::database()) else { return };
    // Use a single target. With a second one, the stream would continue until that target is blocked too.
    rig.appends = false;
    rig.source_sql("DROP TABLE b; ALTER TABLE a ADD (p LONGTEXT, q LONGTEXT, r LONGTEXT, s LONGTEXT, t LONGTEXT)");
    rig.top = "memory = \"32MiB\"".to_owned();
    let engine = rig.live();
    rig.sim().set(Knob::always(Fault::NotMaster { op: Op::Load, text: None }));
    for id in 2..8 {
        rig.source_sql(&format!("INSERT INTO a SET id = {id}, p = REPEAT('x', 900000), q = p, r = p, s = p, t = p"));
    }
    let status = rig.status_when(&engine, |s| s["doris"]["state"] == "away");
    assert!(status["counters"]["changes"].as_u64() < Some(6), "{status:#}");
    rig.sim().clear_faults();
    rig.caught_up(&engine, &rig.insert(8));
    rig.assert_tables_equal(&["a"]);
}

#[test]
fn new_tables_share_checkpoints() {
    let Some(mut rig) = behind_proxies(server::database()) else { return };
    (rig.appends, rig.flush) = (false, "{ interval = \"1m\" }".to_owned());
    rig.run_well();
    rig.source_sql(
        &(0..200).map(|n| format!("CREATE TABLE t{n} LIKE a; INSERT INTO t{n} VALUES (1, 'x');")).collect::<String>(),
    );
    let start = Instant::now();
    let epochs = report(&rig.run_well())["epochs"].as_u64().unwrap();
    // A slower machine only allows more.
    let seconds = start.elapsed().as_secs();
    assert!(epochs <= 10 + 2 * seconds, "{epochs} epochs in {seconds} s");
    rig.assert_tables_equal(&["t0", "t199"]);
}

#[test]
fn many_tables_share_connections_and_a_restart_describes_only_those_that_changed() {
    let Some(mut rig) = behind_proxies("ops_many") else { return };
    rig.source_sql(
        &(0..60).map(|n| format!("CREATE TABLE t{n} LIKE a; INSERT INTO t{n} VALUES (1, 'x');")).collect::<String>(),
    );
    let backend = Proxy::start(rig.sim().be_addrs()[0]).unwrap();
    rig.sink = format!("be = [\"http://127.0.0.1:{}\"]", backend.port());
    rig.run_well();
    assert!(backend.stats().accepted < 62, "124 loads and as many commits: {:?}", backend.stats());

    rig.sql("ALTER TABLE up_ops_many.t7 DROP COLUMN v").unwrap();
    let asked = || rig.server.value("SELECT COUNT(*) FROM mysql.general_log WHERE user_host LIKE 'ops_many%'");
    rig.source_sql("CREATE USER ops_many IDENTIFIED BY 'p'; GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO ops_many");
    rig.source_sql("SET GLOBAL log_output = 'TABLE', general_log = ON");
    let config = rig.config().replace(&rig.source_url, &format!("mysql://ops_many:p@127.0.0.1:{}", rig.server.port()));
    let output = rig.command_with(&config, &["run", "--until", "current"]);
    rig.source_sql("SET GLOBAL general_log = OFF");
    assert_ended(&output, 1, "up_ops_many.t7 was changed in Doris");
    assert!(output.stderr.contains("unchanged=123"), "{}", output.stderr);
    assert!((10..90).contains(&asked().parse::<u32>().unwrap()), "{} statements for 62 tables", asked());
}
