//! The cost of many tables, slow tables and large rows of uncaptured tables, measured by counts instead of timings.

use millstream_tests::doris::{Fault, Knob, Op};
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::PATIENCE;
use millstream_tests::server;

use crate::operations::{Shop, assert_ended, is_durable};

#[test]
fn table_with_a_long_interval_delays_no_other_and_survives_a_kill() {
    let Some(mut shop) = Shop::open("ops_interval") else { return };
    shop.rig.sink = "[[table]]\nmatch = \"*.a\"\ninterval = \"20m\"".to_owned();
    shop.rig.run_well();
    let mut engine = shop.live();
    let gtid = shop.insert(2);
    shop.sql("INSERT INTO b VALUES (2, 'x')");
    shop.rig.wait_for_rows(&mut engine, "up_ops_interval", "b", 2);
    let status = shop.status_when(&engine, |s| s["tables"][0]["lag_seconds"].as_f64() > Some(2.0));
    assert!(!is_durable(&status, &gtid) && shop.rig.row_count("up_ops_interval", "a") == 1, "{status:#}");
    engine.kill9().unwrap();
    shop.rig.run_well();
    shop.assert_exact();
}

#[test]
fn large_event_of_an_uncaptured_table_is_not_buffered() {
    if !millstream_tests::paths::has_proc() {
        return;
    }
    let Some(shop) = Shop::open(server::database()) else { return };
    let before = shop.rig.run_well().peak_rss;
    shop.sql(
        "CREATE DATABASE ops_other; CREATE TABLE ops_other.t (n INT PRIMARY KEY, v LONGBLOB); \
         INSERT INTO ops_other.t VALUES (1, REPEAT('x', 24 << 20)); \
         XA START 'large'; UPDATE a SET v = 'y'; UPDATE ops_other.t SET n = 2; UPDATE b SET v = 'y'; XA END 'large'; XA PREPARE 'large'; \
         XA COMMIT 'large'; SET binlog_transaction_compression = ON; \
         BEGIN; UPDATE a SET v = 'z'; UPDATE ops_other.t SET n = 3; UPDATE b SET v = 'z'; COMMIT",
    );
    let peak = shop.rig.run_well().peak_rss;
    assert!(peak < before + (20 << 20), "{before} bytes without an event of 48 MiB, {peak} with it");
    shop.assert_exact();
}

/// Huge rows are spilled to disk, and the spill file must not grow without bound.
#[test]
fn huge_rows_make_the_stream_wait_for_doris() {
    let Some(mut shop) = Shop::open(server::database()) else { return };
    // Use a single target. With a second one, the stream would continue until that target is blocked too.
    shop.rig.appends = false;
    shop.sql("DROP TABLE b; ALTER TABLE a ADD (p LONGTEXT, q LONGTEXT, r LONGTEXT, s LONGTEXT, t LONGTEXT)");
    shop.rig.top = "memory = \"32MiB\"".to_owned();
    let engine = shop.live();
    shop.rig.sim().set(Knob::always(Fault::NotMaster { op: Op::Load, text: None }));
    for id in 2..8 {
        shop.sql(&format!("INSERT INTO a SET id = {id}, p = REPEAT('x', 900000), q = p, r = p, s = p, t = p"));
    }
    let status = shop.status_when(&engine, |s| s["doris"]["state"] == "away");
    assert!(status["counters"]["changes"].as_u64() < Some(6), "{status:#}");
    shop.rig.sim().clear_faults();
    shop.caught_up(&engine, &shop.insert(8));
    shop.rig.assert_upsert_equal(&shop.server.endpoint(), shop.database, &["a"]);
}

#[test]
fn many_tables_share_connections_and_a_restart_describes_only_those_that_changed() {
    let Some(mut shop) = Shop::open("ops_many") else { return };
    shop.sql(
        &(0..60).map(|n| format!("CREATE TABLE t{n} LIKE a; INSERT INTO t{n} VALUES (1, 'x');")).collect::<String>(),
    );
    let backend = Proxy::start(shop.rig.sim().be_addrs()[0]).unwrap();
    shop.rig.sink = format!("be = [\"http://127.0.0.1:{}\"]", backend.port());
    shop.rig.run_well();
    assert!(backend.stats().accepted < 62, "124 loads and as many commits: {:?}", backend.stats());

    shop.rig.sql("ALTER TABLE up_ops_many.t7 DROP COLUMN v").unwrap();
    let asked = || shop.server.value("SELECT COUNT(*) FROM mysql.general_log WHERE user_host LIKE 'ops_many%'");
    shop.sql("CREATE USER ops_many IDENTIFIED BY 'p'; GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO ops_many");
    shop.sql("SET GLOBAL log_output = 'TABLE', general_log = ON");
    let config = shop
        .rig
        .config()
        .replace(&shop.rig.source_url, &format!("mysql://ops_many:p@127.0.0.1:{}", shop.server.port()));
    let output = shop.rig.home.finish(Some(&config), &["run", "--until", "current"], PATIENCE);
    shop.sql("SET GLOBAL general_log = OFF");
    assert_ended(&output, 1, "up_ops_many.t7 was changed in Doris");
    assert!(output.stderr.contains("unchanged=123"), "{}", output.stderr);
    assert!((10..90).contains(&asked().parse::<u32>().unwrap()), "{} statements for 62 tables", asked());
}
