//! Operations that depend on loaded rows wait until those rows are visible.

use millstream_tests::doris::{Fault, Knob, Op, SimOptions};
use millstream_tests::rig::Rig;
use millstream_tests::server;

use super::{default_cluster, fixture};

fn grouped(database: &str, mode: &str, tables: &[&str]) -> Option<Rig> {
    let sink = format!("delivery = \"at-least-once\"\ngroup_commit = \"{mode}\"");
    let rig = fixture(database, tables, &sink, SimOptions { group_commit_interval_ms: 1500, ..default_cluster() })?;
    rig.run_well();
    rig.sim().advance(std::time::Duration::from_secs(2));
    Some(rig)
}

fn has_open_group(rig: &Rig) -> bool {
    let listed = rig.sim().sql(&format!("SHOW TRANSACTION FROM {} WHERE LABEL LIKE 'group_commit%'", rig.up));
    listed.unwrap_or_default().iter().any(|row| row[3].as_deref() == Some("PREPARE"))
}

#[test]
fn sweeps_and_rebuilds_keep_a_table_complete_with_async_group_commit() {
    let Some(rig) = grouped("async_sweep", "async", &["swept", "rebuilt"]) else { return };
    let mut engine = rig.start();
    rig.succeeds(&["resync", "--sweep", "async_sweep.swept"]);
    rig.source_sql_with_scan("ALTER TABLE rebuilt MODIFY id BIGINT");
    engine.wait_for_log("both", millstream_tests::rig::PATIENCE, |log| {
        assert_eq!(["swept", "rebuilt"].map(|table| rig.row_count(&rig.up, table)), [2, 2]);
        log.contains("resync done") && log.contains("rebuild done")
    });
    rig.succeeds(&["verify"]);
    assert!(rig.sim().requests().iter().any(|request| request.header("group_commit") == Some("async_mode")));
}

#[test]
fn a_truncate_and_a_partial_update_wait_for_an_async_group() {
    let Some(rig) = grouped(server::database(), "async", &["t", "shard_1", "shard_2"]) else { return };
    rig.source_sql("INSERT INTO shard_1 VALUES (3, 3, 3); INSERT INTO t VALUES (3, 3, 3); TRUNCATE shard_1");
    rig.source_sql("SET binlog_row_image = MINIMAL; UPDATE t SET v = 0 WHERE id = 3");
    rig.ends_equal(&["t"]);
    assert!(!has_open_group(&rig));
    assert_eq!(rig.row_count(&rig.up, "merged"), 2);
}

#[test]
fn rows_of_an_aborted_sync_group_are_sent_again() {
    let Some(rig) = grouped(server::database(), "sync", &["t"]) else { return };
    let mut engine = rig.start();
    rig.source_sql("UPDATE t SET v = 0");
    engine.wait_until("the group", || has_open_group(&rig) || rig.differences("t").is_empty());
    rig.sim().restart_fe();
    rig.stop_when_equal(engine, &["t"]);
}

#[test]
fn a_stale_version_cache_leaves_no_rows_of_a_truncated_shard() {
    let Some(rig) = fixture("cached", &["shard_1", "shard_2"], "", default_cluster()) else { return };
    rig.run_well();
    rig.sim().set(Knob::always(Fault::StaleVersionCache).table("merged"));
    assert_eq!(rig.row_count(&rig.up, "merged"), 4);
    rig.source_sql("INSERT INTO shard_1 VALUES (3, 3, 3); TRUNCATE shard_1");
    rig.run_well();
    assert_eq!(rig.sim().rows(&rig.up, "merged").len(), 2);
}

#[test]
fn a_table_is_live_only_when_its_snapshot_is_visible() {
    let Some(rig) = fixture(server::database(), &["t"], "", default_cluster()) else { return };
    let sim = rig.sim();
    sim.set(Knob::always(Fault::NotMaster { op: Op::Commit, text: None }).times(3));
    sim.hold_publish();
    let mut engine = rig.start();
    engine.wait_until("a rejected commit", || sim.knobs_fired() > 0);
    assert_eq!(rig.table_status("t")["state"], "snapshot");
    rig.home.wait_for_counter(&engine, "loads", 1);
    assert_eq!(rig.table_status("t")["state"], "snapshot");
    sim.release_publish();
    engine.wait_until("a live table", || rig.table_status("t")["state"] == "live");
    assert_eq!(rig.differences("t"), [""; 0]);
}
