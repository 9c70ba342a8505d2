//! Full query queues, unreadable claims and too many versions.

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::rig::{PATIENCE, report};

use super::{default_cluster, fixture};

#[test]
fn a_full_queue_and_too_many_versions_are_problems_until_they_end() {
    let Some(rig) = fixture("busy", &["swept", "hot"], "", default_cluster()) else { return };
    rig.run_well();
    let (mut engine, sim) = (rig.start(), rig.sim());
    sim.set(Knob::always(Fault::QueryQueueFull));
    rig.source_sql("SET sql_log_bin = 0; DELETE FROM swept WHERE id = 1");
    rig.succeeds(&["resync", "--sweep", "busy.swept"]);
    engine.wait_until("the sweep", || rig.table_status("swept").to_string().contains("queue is full"));
    sim.set(Knob::always(Fault::TabletError { err: -235, above_rows: 0 }).table("hot"));
    rig.source_sql("UPDATE hot SET v = 0");
    rig.await_delay(&mut engine, "swept", "query waiting queue is full");
    rig.await_delay(&mut engine, "hot", "-235");
    let log = engine.stderr();
    assert!(!log.contains("accepts loads"), "{log}");

    sim.clear_knobs();
    engine.wait_for_log("the recovery", PATIENCE, |log| log.contains("accepts loads") && log.contains("resync done"));
    // A delay ends with the watermark, which follows the first accepted load.
    rig.succeeds(&["wait"]);
    rig.succeeds(&["status", "--exit-code"]);
    assert_eq!(report(&rig.stop_when_equal(engine, &["swept", "hot"]))["snapshot_rows"], 1);
}

#[test]
fn no_rows_are_removed_while_the_claims_cannot_be_read() {
    let tables = ["a", "b", "shard_1", "shard_2"];
    let Some(rig) = fixture("unread", &tables, "[schema]\ndrops = \"follow\"", default_cluster()) else { return };
    rig.run_well();
    let (mut engine, sim) = (rig.start(), rig.sim());
    for (statement, target) in
        [("TRUNCATE a", "a"), ("TRUNCATE shard_1", "merged"), ("DROP TABLE b", "b"), ("DROP TABLE shard_2", "merged")]
    {
        let (rows, fired) = (|| sim.rows(&rig.up, target).len(), sim.knobs_fired());
        let before = rows();
        let fault = Fault::StatementFails { message: "query timeout".to_owned() };
        sim.set(Knob::always(fault).table("`ms_claims` WHERE `target` ="));
        rig.source_sql(statement);
        engine.wait_until("a second attempt", || sim.knobs_fired() >= fired + 2 || rows() < before);
        assert_eq!(rows(), before, "{statement}");
        sim.clear_knobs();
        engine.wait_until(statement, || rows() == before - 2);
    }
}
