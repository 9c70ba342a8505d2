//! `status` and the log report the start and the end of outages, delays and pauses.

use millstream_tests::doris::{Fault, Knob, Op};
use millstream_tests::rig::PATIENCE;
use millstream_tests::server;

use super::{Traffic as _, assert_ended, behind_proxies, is_durable, lag};

#[test]
fn rejected_or_unpublished_loads_count_as_lag() {
    let Some(rig) = behind_proxies("ops_refused") else { return };
    let mut engine = rig.live();
    rig.sim().set(Knob::always(Fault::NotMaster { op: Op::Load, text: None }));
    let gtid = rig.insert(2);
    let status = rig.status_when(&engine, |s| s["doris"]["state"] == "away" && s["backlog_bytes"].as_u64() > Some(0));
    assert!(!is_durable(&status, &gtid) && lag(&status) > 2.0 && status["state"] == "waiting", "{status:#}");
    engine.logs("Doris is unavailable");

    // The load is committed, but Doris does not make it visible yet.
    rig.sim().hold_publish();
    rig.sim().clear_faults();
    let committed = rig.status_when(&engine, |s| is_durable(s, &gtid));
    assert!(lag(&committed) > lag(&status), "{committed:#}");
    rig.sim().release_publish();
    let status = rig.caught_up(&engine, &gtid);
    assert!(status["backlog_bytes"] == 0 && status["last_commit"].is_string(), "{status:#}");
    assert!(status["tables"][0]["changes"] == 1 && status["tables"][0]["last_change"].is_string(), "{status:#}");
    engine.logs("Doris is available again");
    rig.assert_tables_exact(&["a", "b"]);

    // Only one table's commit fails, after the checkpoint was written.
    rig.sim().set(Knob::always(Fault::NotMaster { op: Op::Commit, text: None }).table("up_ops_refused.a"));
    let gtid = rig.insert(3);
    let status = rig.status_when(&engine, |s| s["tables"][0]["lag_seconds"].is_number());
    assert!(!is_durable(&status, &gtid) && status["tables"][1]["lag_seconds"].is_null(), "{status:#}");
    engine.kill9().unwrap();
    let stored = rig.status();
    assert!(stored["state"] == "stopped" && !is_durable(&stored, &gtid), "{stored:#}");
}

#[test]
fn startup_waits_for_servers_and_outages_are_reported() {
    let Some(mut rig) = behind_proxies(server::database()) else { return };
    rig.top = "connect_timeout = \"1s\"".to_owned();
    rig.source_proxy().refuse();
    rig.fe_proxy().refuse();
    assert_ended(&rig.run(), 1, "gave up after connect_timeout");
    assert!(!rig.home.path().join("state").exists());

    let mut engine = rig.spawn();
    let both_away = |s: &serde_json::Value| s["source"]["state"] == "away" && s["doris"]["state"] == "away";
    rig.status_when(&engine, both_away);
    assert!(rig.status_text().contains("waiting for the source and Doris"));
    rig.source_proxy().pass().unwrap();
    rig.fe_proxy().pass().unwrap();
    rig.caught_up(&engine, "");
    engine.logs("the source is available again");

    rig.source_proxy().freeze();
    rig.fe_proxy().freeze();
    assert!(lag(&rig.status_when(&engine, both_away)) > 2.0, "a source that says nothing may have anything");
    rig.source_proxy().thaw();
    rig.fe_proxy().thaw();
    rig.caught_up(&engine, &rig.insert(2));
    rig.assert_tables_exact(&["a", "b"]);
}

#[test]
fn a_suspended_process_does_not_blame_the_source() {
    let Some(rig) = behind_proxies(server::database()) else { return };
    let mut engine = rig.live();
    rig.caught_up(&engine, "");
    rig.source_proxy().freeze();
    engine.signal("STOP").unwrap();
    // Longer than the silence that counts as an outage.
    std::thread::sleep(std::time::Duration::from_secs(8));
    engine.signal("CONT").unwrap();
    assert_eq!(rig.status()["source"]["state"], "connected");
    rig.status_when(&engine, |s| s["source"]["state"] == "away");
    rig.source_proxy().thaw();
    rig.caught_up(&engine, &rig.insert(2));
}

#[test]
fn snapshots_show_their_progress_and_wait_while_they_are_paused() {
    let Some(mut rig) = behind_proxies(server::database()) else { return };
    // Fix the row estimate, which InnoDB otherwise samples from a few random pages.
    rig.source_sql("ALTER TABLE b STATS_AUTO_RECALC = 0");
    rig.fill(20);
    rig.source_sql(
        "UPDATE mysql.innodb_table_stats SET n_rows = 21000 WHERE database_name = DATABASE() AND table_name = 'b'; FLUSH TABLE b",
    );
    rig.snapshot = "chunk_rows = 50\nrows_per_second = 200".to_owned();
    let mut engine = rig.spawn();
    let status = rig.status_when(&engine, |s| {
        s["snapshot"]["seconds_left"].is_number() && s["snapshot"]["percent"].as_u64() > Some(1)
    });
    // The estimate set for `b`, plus one row if `a` was still being read.
    assert!((21_000..=21_001).contains(&status["snapshot"]["estimated_rows"].as_u64().unwrap()), "{status:#}");
    engine.sigterm().unwrap();
    assert_ended(&engine.finish(PATIENCE), 0, "stopping");

    rig.snapshot = "rows_per_second = 1".to_owned();
    let engine = rig.spawn();
    let resumed = rig.status_when(&engine, |s| s["snapshot"]["percent"].is_number());
    assert!(resumed["snapshot"]["percent"].as_u64() >= Some(1), "a restart does not count from nothing: {resumed:#}");
    assert_ended(&rig.command(&["pause", "snapshots"]), 0, "");
    assert_ended(&rig.command(&["set", "rows_per_second=0"]), 0, "");
    let gtid = rig.insert(2);
    rig.status_when(&engine, |s| is_durable(s, &gtid));

    assert_ended(&rig.command(&["pause"]), 0, "");
    let gtid = rig.insert(3);
    let status = rig.status_when(&engine, |s| lag(s) > 3.0);
    assert!(status["state"] == "paused" && !is_durable(&status, &gtid), "{status:#}");
    assert!(status["counters"]["snapshot_rows"].as_u64() < Some(200), "{status:#}");
    assert_ended(&rig.command(&["resume"]), 0, "");
    rig.caught_up(&engine, &gtid);
    rig.assert_tables_exact(&["a", "b"]);
}
