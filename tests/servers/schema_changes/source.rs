//! Schema changes combined with XA and failover, two-phase ALTERs, and unlogged ALTERs.

use millstream_tests::rig::{Rig, assert_says, plain, rigs};
use millstream_tests::server::{self, Flavor, REPL_PASSWORD, Server, ServerOptions};

const SWAP: &str = "ALTER TABLE t RENAME COLUMN v TO w, RENAME COLUMN w TO v";

fn own_server() -> Option<Server> {
    server::or_skip(Server::start(ServerOptions::new().full_row_metadata(false)))
}

#[test]
fn a_restart_reads_from_an_old_xa_prepare_across_alters() {
    let Some(server) = server::lease_with(ServerOptions::new().full_row_metadata(false)) else { return };
    let Some(rig) = Rig::create(server, "sc_xa", &plain(&["t", "x"])) else { return };
    rig.run_well();
    server.prepare_xa("XA START 'a'; INSERT INTO sc_xa.x VALUES (3, 3, 3); XA END 'a'; XA PREPARE 'a'");
    rig.source_sql(&format!(
        "INSERT INTO t VALUES (3, 30, 300); {SWAP}; INSERT INTO t VALUES (4, 40, 400); ALTER TABLE t ADD z INT"
    ));
    rig.run_well();
    rig.source_sql("XA COMMIT 'a'; INSERT INTO t VALUES (5, 50, 500, 5)");
    rig.ends_equal(&["t", "x"]);
    assert_eq!([rig.history("t"), rig.history("x")], ["r1 r2 c3 c4 c5", "r1 r2 c3"]);
}

#[test(long)]
fn a_failover_to_a_server_that_is_behind_the_statement() {
    let (Some(first), Some(second)) = (own_server(), own_server()) else { return };
    let Some(mut rig) = Rig::create(&first, server::database(), &plain(&["t"])) else { return };
    rig.source_url = format!("{},127.0.0.1:{}", first.url("repl"), second.port());
    let executed = || first.value("SELECT @@GLOBAL.gtid_executed");
    second.sql(&format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {}, SOURCE_USER = 'repl', SOURCE_PASSWORD = '{REPL_PASSWORD}',
         SOURCE_AUTO_POSITION = 1, GET_SOURCE_PUBLIC_KEY = 1; START REPLICA; DO WAIT_FOR_EXECUTED_GTID_SET('{}', 60); STOP REPLICA SQL_THREAD",
        first.port(),
        executed()
    ));
    rig.run_well();
    rig.source_sql(SWAP);
    rig.run_well();
    let all = executed();
    // The first server becomes unreachable for the engine, but still serves its replica.
    let closed = millstream_tests::proxy::Proxy::to_port(first.port()).unwrap();
    closed.refuse();
    rig.source_url = rig.source_url.replace(&format!(":{},", first.port()), &format!(":{},", closed.port()));
    let mut engine = rig.spawn();
    engine.logs("the source is now a different server");
    second.sql(&format!("START REPLICA; DO WAIT_FOR_EXECUTED_GTID_SET('{all}', 60); STOP REPLICA; RESET REPLICA ALL"));
    rig.server = (&second).into();
    rig.source_sql("INSERT INTO t VALUES (3, 30, 300)");
    rig.stop_when_equal(engine, &["t"]);
    assert!(rig.history("t") == "r1 r2 c3" && rig.history_ends_true("t"));
}

#[test]
fn an_alter_in_two_phases_counts_at_its_commit() {
    let Some(server) = server::lease_of(Flavor::Mariadb118) else { return };
    let Some(rig) = Rig::create(server, "sc_phases", &(plain(&["t"]) + "UPDATE t SET v = 1")) else { return };
    rig.run_well();
    let failed = server.try_sql("SET binlog_alter_two_phase = ON; ALTER TABLE sc_phases.t DROP w, ADD UNIQUE (v)");
    assert_says(&failed.unwrap_err().to_string(), &["Duplicate"]);
    rig.source_sql("INSERT INTO t VALUES (3, 30, 300)");
    let (file, offset) = server.position();
    rig.source_sql(&format!(
        "SET binlog_alter_two_phase = ON; {SWAP}, ALGORITHM=COPY; INSERT INTO t VALUES (4, 40, 400)"
    ));
    let events = server.sql(&format!("SHOW BINLOG EVENTS IN '{file}' FROM {offset}"));
    let start =
        events.iter().find(|event| event[5].contains("sc_phases") && event[5].contains("RENAME COLUMN")).unwrap();
    rig.succeeds(&["run", "--until", &format!("{file}:{}", start[4])]);
    rig.ends_equal(&["t"]);
    assert!(rig.history("t") == "r1 r2 c3 c4" && rig.history_ends_true("t"));
}

/// Deletes after the unlogged ALTER cannot be decoded, so only a rebuild is exact. The append target is reported as
/// stopped at that position.
#[test]
fn an_alter_that_is_not_logged_is_a_rebuild() {
    for rig in rigs("sc_gap", &plain(&["t"])) {
        rig.run_well();
        rig.source_sql(
            "SET sql_log_bin = 0; ALTER TABLE t ADD z INT DEFAULT 3; SET sql_log_bin = 1; DELETE FROM t WHERE id = 1",
        );
        let log = rig.run().stderr;
        assert!(rig.differences("t").is_empty(), "{log}");
        assert_says(&rig.status_text(), &["log_sc_gap.t", "its history would have a gap"]);
        rig.succeeds(&["resync", "--truncate", "sc_gap.t"]);
        rig.ends_equal(&["t"]);
        assert_eq!(rig.history("t"), "r2");
    }
}
