//! Operations that depend on loaded rows wait until those rows are visible.

use millstream_tests::doris::{Fault, Knob, Op, SimOptions};
use millstream_tests::server;

use super::{default_cluster, fixture, table_status};
use crate::schema_changes::bed::Bed;

fn grouped(database: &str, mode: &str, tables: &[&str]) -> Option<Bed<'static>> {
    let sink = format!("delivery = \"at-least-once\"\ngroup_commit = \"{mode}\"");
    let bed = fixture(database, tables, &sink, SimOptions { group_commit_interval_ms: 1500, ..default_cluster() })?;
    bed.rig.run_well();
    bed.rig.sim().advance(std::time::Duration::from_secs(2));
    Some(bed)
}

fn has_open_group(bed: &Bed<'_>) -> bool {
    let listed = bed.rig.sim().sql(&format!("SHOW TRANSACTION FROM {} WHERE LABEL LIKE 'group_commit%'", bed.up));
    listed.unwrap_or_default().iter().any(|row| row[3].as_deref() == Some("PREPARE"))
}

#[test]
fn sweeps_and_rebuilds_keep_a_table_complete_with_async_group_commit() {
    let Some(bed) = grouped("async_sweep", "async", &["swept", "rebuilt"]) else { return };
    let mut engine = bed.start();
    bed.command(&["resync", "--sweep", "async_sweep.swept"]);
    bed.sql("ALTER TABLE rebuilt MODIFY id BIGINT");
    engine.wait_for_log("both", millstream_tests::rig::PATIENCE, |log| {
        assert_eq!(["swept", "rebuilt"].map(|table| bed.rig.row_count(&bed.up, table)), [2, 2]);
        log.contains("sweep done") && log.contains("rebuild done")
    });
    bed.command(&["verify"]);
    assert!(bed.rig.sim().requests().iter().any(|request| request.header("group_commit") == Some("async_mode")));
}

#[test]
fn a_truncate_and_a_partial_update_wait_for_an_async_group() {
    let Some(bed) = grouped(server::database(), "async", &["t", "shard_1", "shard_2"]) else { return };
    bed.sql("INSERT INTO shard_1 VALUES (3, 3, 3); INSERT INTO t VALUES (3, 3, 3); TRUNCATE shard_1");
    bed.sql("SET binlog_row_image = MINIMAL; UPDATE t SET v = 0 WHERE id = 3");
    bed.ends_equal(&["t"]);
    assert!(!has_open_group(&bed));
    assert_eq!(bed.rig.row_count(&bed.up, "merged"), 2);
}

#[test]
fn rows_of_an_aborted_sync_group_are_sent_again() {
    let Some(bed) = grouped(server::database(), "sync", &["t"]) else { return };
    let mut engine = bed.start();
    bed.sql("UPDATE t SET v = 0");
    engine.wait_until("the group", || has_open_group(&bed) || bed.differences("t").is_empty());
    bed.rig.sim().restart_fe();
    bed.stop_when_equal(engine, &["t"]);
}

#[test]
fn a_stale_version_cache_leaves_no_rows_of_a_truncated_shard() {
    let Some(bed) = fixture("cached", &["shard_1", "shard_2"], "", default_cluster()) else { return };
    bed.rig.run_well();
    bed.rig.sim().set(Knob::always(Fault::StaleVersionCache).table("merged"));
    assert_eq!(bed.rig.row_count(&bed.up, "merged"), 4);
    bed.sql("INSERT INTO shard_1 VALUES (3, 3, 3); TRUNCATE shard_1");
    bed.rig.run_well();
    assert_eq!(bed.rig.sim().rows(&bed.up, "merged").len(), 2);
}

#[test]
fn a_table_is_live_only_when_its_snapshot_is_visible() {
    let Some(bed) = fixture(server::database(), &["t"], "", default_cluster()) else { return };
    let sim = bed.rig.sim();
    sim.set(Knob::always(Fault::NotMaster { op: Op::Commit, text: None }).times(3));
    sim.hold_publish();
    let mut engine = bed.start();
    engine.wait_until("a rejected commit", || sim.knobs_fired() > 0);
    assert_eq!(table_status(&bed, "t")["state"], "snapshot");
    bed.rig.home.wait_for_counter(&engine, "loads", 1);
    assert_eq!(table_status(&bed, "t")["state"], "snapshot");
    sim.release_publish();
    engine.wait_until("a live table", || table_status(&bed, "t")["state"] == "live");
    assert_eq!(bed.differences("t"), [""; 0]);
}
