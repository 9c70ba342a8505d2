//! Schema changes combined with XA and failover, two-phase ALTERs, and unlogged ALTERs.

use millstream_tests::rig::PATIENCE;
use millstream_tests::server::{self, Flavor, REPL_PASSWORD, Server, ServerOptions};

use crate::schema_changes::bed::{Bed, assert_says, beds, is_long, plain};

const SWAP: &str = "ALTER TABLE t RENAME COLUMN v TO w, RENAME COLUMN w TO v";

fn own_server() -> Option<Server> {
    server::or_skip(Server::start(ServerOptions::new().full_row_metadata(false)))
}

/// Uses a dedicated server, because the snapshots of other tests would wait for the prepared XA transaction.
#[test]
fn a_restart_reads_from_an_old_xa_prepare_across_alters() {
    let Some(server) = own_server() else { return };
    let Some(bed) = Bed::new(&server, "sc_xa", &plain(&["t", "x"])) else { return };
    bed.rig.run_well();
    server.prepare_xa("XA START 'a'; INSERT INTO sc_xa.x VALUES (3, 3, 3); XA END 'a'; XA PREPARE 'a'");
    bed.sql(&format!(
        "INSERT INTO t VALUES (3, 30, 300); {SWAP}; INSERT INTO t VALUES (4, 40, 400); ALTER TABLE t ADD z INT"
    ));
    bed.rig.run_well();
    bed.sql("XA COMMIT 'a'; INSERT INTO t VALUES (5, 50, 500, 5)");
    bed.ends_equal(&["t", "x"]);
    assert_eq!([bed.history("t"), bed.history("x")], ["r1 r2 c3 c4 c5", "r1 r2 c3"]);
}

#[test]
fn a_failover_to_a_server_that_is_behind_the_statement() {
    if !is_long() {
        return millstream_test_runner::skip("starts two more servers: run `.ci/long schema`");
    }
    let (Some(first), Some(second)) = (own_server(), own_server()) else { return };
    let Some(mut bed) = Bed::new(&first, server::database(), &plain(&["t"])) else { return };
    bed.rig.source_url = format!("{},127.0.0.1:{}", first.url("repl"), second.port());
    let executed = || first.value("SELECT @@GLOBAL.gtid_executed");
    second.sql(&format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {}, SOURCE_USER = 'repl', SOURCE_PASSWORD = '{REPL_PASSWORD}',
         SOURCE_AUTO_POSITION = 1, GET_SOURCE_PUBLIC_KEY = 1; START REPLICA; DO WAIT_FOR_EXECUTED_GTID_SET('{}', 60); STOP REPLICA SQL_THREAD",
        first.port(),
        executed()
    ));
    bed.rig.run_well();
    bed.sql(SWAP);
    bed.rig.run_well();
    let all = executed();
    // The first server becomes unreachable for the engine, but still serves its replica.
    let closed = millstream_tests::proxy::Proxy::to_port(first.port()).unwrap();
    closed.refuse();
    bed.rig.source_url = bed.rig.source_url.replace(&format!(":{},", first.port()), &format!(":{},", closed.port()));
    let mut engine = bed.rig.spawn();
    engine.wait_for_log("the other server", PATIENCE, |log| log.contains("the source is now a different server"));
    second.sql(&format!("START REPLICA; DO WAIT_FOR_EXECUTED_GTID_SET('{all}', 60); STOP REPLICA; RESET REPLICA ALL"));
    bed.server = &second;
    bed.sql("INSERT INTO t VALUES (3, 30, 300)");
    bed.stop_when_equal(engine, &["t"]);
    assert!(bed.history("t") == "r1 r2 c3" && bed.history_ends_true("t"));
}

#[test]
fn an_alter_in_two_phases_counts_at_its_commit() {
    let Some(server) = server::lease_of(Flavor::Mariadb118) else { return };
    let Some(bed) = Bed::new(server, "sc_phases", &(plain(&["t"]) + "UPDATE t SET v = 1")) else { return };
    bed.rig.run_well();
    let failed = server.try_sql("SET binlog_alter_two_phase = ON; ALTER TABLE sc_phases.t DROP w, ADD UNIQUE (v)");
    assert_says(&failed.unwrap_err().to_string(), &["Duplicate"]);
    bed.sql("INSERT INTO t VALUES (3, 30, 300)");
    let (file, offset) = server.position();
    bed.sql(&format!("SET binlog_alter_two_phase = ON; {SWAP}, ALGORITHM=COPY; INSERT INTO t VALUES (4, 40, 400)"));
    let events = server.sql(&format!("SHOW BINLOG EVENTS IN '{file}' FROM {offset}"));
    let start =
        events.iter().find(|event| event[5].contains("sc_phases") && event[5].contains("RENAME COLUMN")).unwrap();
    bed.command(&["run", "--until", &format!("{file}:{}", start[4])]);
    bed.ends_equal(&["t"]);
    assert!(bed.history("t") == "r1 r2 c3 c4" && bed.history_ends_true("t"));
}

/// Deletes after the unlogged ALTER cannot be decoded, so only a rebuild is exact. The append target is reported as
/// stopped at that position.
#[test]
fn an_alter_that_is_not_logged_is_a_rebuild() {
    for bed in beds("sc_gap", &plain(&["t"])) {
        bed.rig.run_well();
        bed.sql(
            "SET sql_log_bin = 0; ALTER TABLE t ADD z INT DEFAULT 3; SET sql_log_bin = 1; DELETE FROM t WHERE id = 1",
        );
        let log = bed.rig.run().stderr;
        assert!(bed.differences("t").is_empty(), "{log}");
        assert_says(&bed.status(), &["log_sc_gap.t", "its history would have a gap"]);
        bed.command(&["resync", "--truncate", "sc_gap.t"]);
        bed.ends_equal(&["t"]);
        assert_eq!(bed.history("t"), "r2");
    }
}
