//! Measured binlog retention, and binlogs that are purged before the pipeline has read them.

use std::time::Instant;

use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Flavor, Server};
use millstream_tests::wait;

use super::catching_up::stall_in_a_replay;
use super::fallbacks::assert_needs_resync;
use super::two_tables::{Recovery as _, on_mariadb, on_mysql, own_server, two_tables};

/// Retries, because a server keeps a file that a dump reads or that crash recovery needs.
pub(super) fn purge_older_files(server: &Server) {
    wait::until("the purge", || {
        server.sql(&format!("PURGE BINARY LOGS TO '{}'", server.position().0));
        server.sql("SHOW BINARY LOGS").len() == 1
    });
}

fn rebuilds_only_if_configured(flavor: Flavor) {
    let Some(server) = own_server(flavor) else { return };
    let Some(mut rig) = two_tables(&server) else { return };
    server.sql("SET GLOBAL binlog_expire_logs_seconds = 864000");
    let retention = |rig: &Rig| rig.status()["log_retention_seconds"].as_u64();
    rig.go_live();
    rig.until("the configured retention", || retention(&rig) == Some(864_000));
    rig.kill();
    if !flavor.is_mariadb() {
        let (gtids, before) = ("11111111-1111-1111-1111-111111111111:1-5", rig.source.clone());
        server.sql(&format!("SET GLOBAL gtid_purged = '+{gtids}'"));
        rig.source += "\non_purged = \"rebuild\"";
        rig.expect("run", 3, "millstream accept");
        rig.expect(&format!("accept {gtids}"), 0, "");
        rig.run_well();
        rig.source = before;
    }
    let rotated = Instant::now();
    rig.source_sql("DELETE FROM a WHERE id = 1; ALTER TABLE b ADD w INT DEFAULT 7; FLUSH BINARY LOGS");
    purge_older_files(&server);
    rig.expect("run", 3, "purged");

    rig.source += "\non_purged = \"rebuild\"";
    rig.expect("check", 0, "");
    if flavor.is_mariadb() {
        // Two names of one server stand for two hosts.
        let port = format!(":{}", server.port());
        rig.source_url = rig.source_url.replace(&port, &format!("{port},localhost{port}"));
    }
    rig.launch();
    rig.write(&["a", "b"]);
    rig.expect("wait --timeout 100s up_$db.*", 0, "");
    rig.assert_upsert_equal(&server.endpoint(), rig.database, &["a", "b"]);
    assert_eq!(rig.query("SELECT _ms_op, id FROM log_$db.a"), ["r 1", "r 2"]);
    rig.until("the age of the oldest file", || {
        retention(&rig).is_some_and(|age| age <= rotated.elapsed().as_secs() + 1)
    });
    for table in ["a", "b"] {
        assert_needs_resync(&rig, table, "no longer has those binlogs");
    }
    rig.assert_exact_after_wait(&["a", "b"]);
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
fn a_history_reports_a_second_gap_that_comes_before_its_table_is_read_again() {
    let Some(rig) = on_mariadb() else { return };
    let server = rig.server.leased();
    rig.run_well();
    let skip_binlog = || {
        rig.source_sql("FLUSH BINARY LOGS");
        purge_older_files(server);
        rig.expect("resync --all --rebuild", 0, "");
    };

    rig.source_sql("DELETE FROM a WHERE id = 1");
    skip_binlog();
    let mut blocker = rig.server.session().unwrap();
    blocker.sql(&rig.expand("LOCK TABLES $db.a WRITE")).unwrap();
    rig.launch();
    rig.kill();

    blocker.sql(&rig.expand("DELETE FROM $db.a WHERE id = 2; UNLOCK TABLES")).unwrap();
    skip_binlog();
    let (last_file, ..) = server.position();
    rig.run_well();
    let status = rig.status();
    let is_of_a = |reason: &&str| reason.contains(&rig.expand("$db.a "));
    let reasons = status["gaps"].as_array().unwrap().iter().filter_map(|gap| gap["reason"].as_str());
    let reasons = Vec::from_iter(reasons.filter(is_of_a));
    assert!(matches!(reasons[..], [reason] if reason.contains(&format!("to {last_file}:"))), "{reasons:?}");
}

#[test(quick)]
fn purged_resume_point_stops_no_other_table_on_mariadb_10_11() {
    let Some(rig) = on_mariadb() else { return };
    rig.go_live();
    rig.quarantine(&["a"]);
    rig.source_sql("FLUSH BINARY LOGS");
    rig.write(&["a", "b"]);
    rig.catch_up(&["b"]);
    purge_older_files(rig.server.leased());
    rig.retry();
    assert_needs_resync(&rig, "a", "no longer has those binlogs");
    rig.assert_exact_after_wait(&["a", "b"]);
}

#[test]
fn purge_during_a_replay_stops_no_other_table() {
    let Some(mut rig) = on_mysql() else { return };
    stall_in_a_replay(&mut rig);
    rig.kill();
    rig.source_sql("FLUSH BINARY LOGS");
    purge_older_files(rig.server.leased());
    rig.write(&["a", "b"]);
    rig.launch();
    rig.assert_exact_after_wait(&["b"]);
    assert_needs_resync(&rig, "a", "no longer has those binlogs");
    rig.assert_exact_after_wait(&["a"]);
}

#[test]
fn purge_behind_a_late_target_stops_only_that_one() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.run_well();
    rig.tail = "[[table]]\nmatch = '*.a'\ninterval = '30m'".to_owned();
    rig.go_live();
    rig.write(&["a", "b"]);
    rig.catch_up(&["b"]);
    rig.write(&["a"]);
    rig.source_sql("FLUSH BINARY LOGS");
    rig.write(&["b"]);
    rig.catch_up(&["b"]);
    rig.write(&["b"]);
    rig.catch_up(&["b"]);
    rig.kill();
    purge_older_files(rig.server.leased());
    rig.launch();
    rig.advice("a", "no longer has those binlogs");
    rig.write(&["b"]);
    rig.catch_up(&["b"]);
    assert!(rig.differences("b").is_empty() && !rig.engine_log().contains("rebuild done"));
}
