//! Measured binlog retention, and binlogs that are purged before the pipeline has read them.

use std::time::Instant;

use millstream_tests::server::{self, Flavor, Server};
use millstream_tests::wait;

use super::fallbacks::assert_needs_resync;
use super::pipeline::{Pipeline, own_server};
use super::slices::stall_in_a_replay;

/// Retries, because a server keeps a file that a dump reads or that crash recovery needs.
fn purge_older_files(server: &Server) {
    wait::until("the purge", || {
        server.sql(&format!("PURGE BINARY LOGS TO '{}'", server.position().0));
        server.sql("SHOW BINARY LOGS").len() == 1
    });
}

fn rebuilds_only_if_configured(flavor: Flavor) {
    let Some(server) = own_server(flavor) else { return };
    let Some(mut p) = Pipeline::on(&server) else { return };
    server.sql("SET GLOBAL binlog_expire_logs_seconds = 864000");
    let retention = |p: &Pipeline<'_>| p.status()["log_retention_seconds"].as_u64();
    p.go_live();
    p.until("the configured retention", || retention(&p) == Some(864_000));
    p.kill();
    let rotated = Instant::now();
    p.sql("DELETE FROM a WHERE id = 1; ALTER TABLE b ADD w INT DEFAULT 7; FLUSH BINARY LOGS");
    purge_older_files(&server);
    p.expect("run", 3, "purged");

    p.rig.source += "\non_purged = \"rebuild\"";
    p.expect("check", 0, "");
    p.start();
    p.write(&["a", "b"]);
    p.expect("wait --timeout 100s up_$db.*", 0, "");
    p.rig.assert_upsert_equal(&server.endpoint(), p.database, &["a", "b"]);
    assert_eq!(p.query("SELECT _ms_op, id FROM log_$db.a"), ["r 1", "r 2"]);
    p.until("the age of the oldest file", || retention(&p).is_some_and(|age| age <= rotated.elapsed().as_secs() + 1));
    for table in ["a", "b"] {
        assert_needs_resync(&p, table, "no longer has those binlogs");
    }
    p.assert_exact(&["a", "b"]);
}

#[test]
fn purge_shortens_the_retention_and_on_purged_rebuilds_upsert_targets() {
    rebuilds_only_if_configured(server::mysql());
}

#[test]
fn purge_shortens_the_retention_and_on_purged_rebuilds_upsert_targets_on_mariadb_10_11() {
    rebuilds_only_if_configured(Flavor::Mariadb1011);
}

#[test]
fn purged_resume_point_stops_no_other_table_on_mariadb_10_11() {
    let Some(server) = own_server(Flavor::Mariadb1011) else { return };
    let Some(p) = Pipeline::on(&server) else { return };
    p.go_live();
    p.quarantine(&["a"]);
    p.sql("FLUSH BINARY LOGS");
    p.write(&["a", "b"]);
    p.catch_up(&["b"]);
    purge_older_files(&server);
    p.retry();
    assert_needs_resync(&p, "a", "no longer has those binlogs");
    p.assert_exact(&["a", "b"]);
}

#[test]
fn purge_during_a_replay_stops_no_other_table() {
    let Some(mut p) = server::lease().and_then(Pipeline::on) else { return };
    stall_in_a_replay(&mut p);
    p.kill();
    p.sql("FLUSH BINARY LOGS");
    purge_older_files(p.server);
    p.write(&["a", "b"]);
    p.start();
    p.assert_exact(&["b"]);
    assert_needs_resync(&p, "a", "no longer has those binlogs");
    p.assert_exact(&["a"]);
}
