//! Changes of the source that must not cost a snapshot: new GTIDs, a harmless purge and an upgrade.

use millstream_tests::wait;

use super::*;

#[test]
fn gtids_that_are_turned_on_later_are_used() {
    let Some(server) = server::or_skip(Server::start(options(server::mysql()).gtid_mode(false))) else { return };
    server.sql(TABLE);
    let [Some(stopped), Some(mut running)] = [(); 2].map(|()| Rig::simulated(&server, &["d.*"])) else { return };
    running.name = "running".to_owned();
    stopped.run_well();
    running.go_live();
    // The last transaction that both pipelines have read has no GTID.
    server.sql("UPDATE d.t SET v = 2");
    stopped.run_well();
    running.catch_up(&[]);
    server.sql(
        "SET GLOBAL enforce_gtid_consistency = ON; SET GLOBAL gtid_mode = OFF_PERMISSIVE;
         SET GLOBAL gtid_mode = ON_PERMISSIVE; UPDATE d.t SET v = 3; SET GLOBAL gtid_mode = ON; UPDATE d.t SET v = 4",
    );
    running.logs("switching from binlog positions to GTIDs");
    stopped.expect("check", 0, "tracked by binlog position (no failover yet");
    server.sql("UPDATE d.t SET v = 5");
    stopped.run_well();
    running.catch_up(&[]);
    for rig in [&stopped, &running] {
        rig.expect("check", 0, "tracked by GTID; chunks: non-locking");
        assert_eq!(rig.query("SELECT _ms_op, v FROM log_d.t"), ["r 1", "u 2", "u 3", "u 4", "u 5"]);
    }
}

#[test]
fn a_purge_stops_the_pipeline_only_if_it_lost_a_transaction_on_mariadb_10_11() {
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    server.sql(TABLE);
    let Some(rig) = Rig::simulated(server, &["d.*"]) else { return };
    let purge = || {
        server.end_dumps();
        server.sql("FLUSH BINARY LOGS");
        let purge = format!("PURGE BINARY LOGS TO '{}'; SHOW BINARY LOGS", server.position().0);
        wait::until("the purge", || server.sql(&purge).len() == 1);
    };
    rig.run_well();
    for statement in ["DO 0", "UPDATE d.t SET v = 2"] {
        purge();
        server.sql(statement);
        rig.run_well();
    }
    assert_eq!(rig.query("SELECT _ms_op, v FROM log_d.t"), ["r 1", "u 2"]);
    server.sql("SET server_id = 77; UPDATE d.t SET v = 3");
    purge();
    stops_with(&rig.run(), 3, &["E0103"]);
}

#[test]
fn verify_accepts_json_numbers_as_an_older_server_printed_them() {
    let Some(server) = server::lease_of(server::mysql()) else { return };
    let table = "CREATE TABLE t (id INT PRIMARY KEY, j JSON, s TEXT); INSERT INTO t VALUES (1, '[1]', '[1]')";
    let Some(mut rig) = Rig::create(server, "d", table) else { return };
    rig.appends = false;
    rig.run_well();
    for (change, code) in [("j = '[1.5]'", 3), ("j = '[1.0]'", 0), ("s = '[1.0]'", 3)] {
        rig.source_sql(&format!("SET sql_log_bin = 0; UPDATE t SET {change}"));
        rig.expect("run --until current --verify", code, "");
    }
}
