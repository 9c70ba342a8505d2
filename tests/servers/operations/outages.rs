//! `status` and the log report the start and the end of outages, delays and pauses.

use millstream_tests::doris::{Fault, Knob, Op};
use millstream_tests::server;

use crate::operations::{Shop, assert_ended, is_durable, lag, logged};

#[test]
fn rejected_or_unpublished_loads_count_as_lag() {
    let Some(shop) = Shop::open("ops_refused") else { return };
    let mut engine = shop.live();
    shop.rig.sim().set(Knob::always(Fault::NotMaster { op: Op::Load, text: None }));
    let gtid = shop.insert(2);
    let status = shop.status_when(&engine, |s| s["doris"]["state"] == "away" && s["backlog_bytes"].as_u64() > Some(0));
    assert!(!is_durable(&status, &gtid) && lag(&status) > 2.0 && status["state"] == "waiting", "{status:#}");
    logged(&mut engine, "Doris is unavailable");

    // The load is committed, but Doris does not make it visible yet.
    shop.rig.sim().hold_publish();
    shop.rig.sim().clear_faults();
    let committed = shop.status_when(&engine, |s| is_durable(s, &gtid));
    assert!(lag(&committed) > lag(&status), "{committed:#}");
    shop.rig.sim().release_publish();
    let status = shop.caught_up(&engine, &gtid);
    assert!(status["backlog_bytes"] == 0 && status["last_commit"].is_string(), "{status:#}");
    assert!(status["tables"][0]["changes"] == 1 && status["tables"][0]["last_change"].is_string(), "{status:#}");
    logged(&mut engine, "Doris is available again");
    shop.assert_exact();

    // Only one table's commit fails, after the checkpoint was written.
    shop.rig.sim().set(Knob::always(Fault::NotMaster { op: Op::Commit, text: None }).table("up_ops_refused.a"));
    let gtid = shop.insert(3);
    let status = shop.status_when(&engine, |s| s["tables"][0]["lag_seconds"].is_number());
    assert!(!is_durable(&status, &gtid) && status["tables"][1]["lag_seconds"].is_null(), "{status:#}");
    engine.kill9().unwrap();
    let stored = shop.status();
    assert!(stored["state"] == "stopped" && !is_durable(&stored, &gtid), "{stored:#}");
}

#[test]
fn startup_waits_for_servers_and_outages_are_reported() {
    let Some(mut shop) = Shop::open(server::database()) else { return };
    shop.rig.top = "connect_timeout = \"1s\"".to_owned();
    shop.source.refuse();
    shop.front.refuse();
    assert_ended(&shop.rig.run(), 1, "gave up after connect_timeout");
    assert!(!shop.rig.home.path().join("state").exists());

    let mut engine = shop.rig.spawn();
    let both_away = |s: &serde_json::Value| s["source"]["state"] == "away" && s["doris"]["state"] == "away";
    shop.status_when(&engine, both_away);
    assert!(shop.command(&["status"]).stdout.contains("waiting for the source and Doris"));
    shop.source.pass().unwrap();
    shop.front.pass().unwrap();
    shop.caught_up(&engine, "");
    logged(&mut engine, "the source is available again");

    shop.source.freeze();
    shop.front.freeze();
    assert!(lag(&shop.status_when(&engine, both_away)) > 2.0, "a source that says nothing may have anything");
    shop.source.thaw();
    shop.front.thaw();
    shop.caught_up(&engine, &shop.insert(2));
    shop.assert_exact();
}

#[test]
fn snapshots_show_their_progress_and_wait_while_they_are_paused() {
    let Some(mut shop) = Shop::open(server::database()) else { return };
    // Fix the row estimate, which InnoDB otherwise samples from a few random pages.
    shop.sql("ALTER TABLE b STATS_AUTO_RECALC = 0");
    shop.fill(20);
    shop.sql(
        "UPDATE mysql.innodb_table_stats SET n_rows = 21000 WHERE database_name = DATABASE() AND table_name = 'b'; FLUSH TABLE b",
    );
    shop.rig.snapshot = "chunk_rows = 50\nrows_per_second = 200".to_owned();
    let mut engine = shop.rig.spawn();
    let status = shop.status_when(&engine, |s| {
        s["snapshot"]["seconds_left"].is_number() && s["snapshot"]["percent"].as_u64() > Some(1)
    });
    // The estimate set for `b`, plus one row if `a` was still being read.
    assert!((21_000..=21_001).contains(&status["snapshot"]["estimated_rows"].as_u64().unwrap()), "{status:#}");
    engine.sigterm().unwrap();
    assert_ended(&engine.finish(crate::operations::PATIENCE), 0, "stopping");

    shop.rig.snapshot = "rows_per_second = 1".to_owned();
    let engine = shop.rig.spawn();
    let resumed = shop.status_when(&engine, |s| s["snapshot"]["percent"].is_number());
    assert!(resumed["snapshot"]["percent"].as_u64() >= Some(1), "a restart does not count from nothing: {resumed:#}");
    assert_ended(&shop.command(&["pause", "snapshots"]), 0, "");
    assert_ended(&shop.command(&["set", "rows_per_second=0"]), 0, "");
    let gtid = shop.insert(2);
    shop.status_when(&engine, |s| is_durable(s, &gtid));

    assert_ended(&shop.command(&["pause"]), 0, "");
    let gtid = shop.insert(3);
    let status = shop.status_when(&engine, |s| lag(s) > 3.0);
    assert!(status["state"] == "paused" && !is_durable(&status, &gtid), "{status:#}");
    assert!(status["counters"]["snapshot_rows"].as_u64() < Some(200), "{status:#}");
    assert_ended(&shop.command(&["resume"]), 0, "");
    shop.caught_up(&engine, &gtid);
    shop.assert_exact();
}
