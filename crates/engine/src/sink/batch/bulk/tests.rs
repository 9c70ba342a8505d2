//! Tests of the bulk load rules, and a model that runs them against a Doris whose loads take time.
#![allow(clippy::arithmetic_side_effects, reason = "an overflow in a test is a failure")]

use super::*;

const LANE: TargetNo = TargetNo(1);
const MIB: usize = 1 << 20;

fn bulk(bytes: usize) -> Bulk {
    Bulk::new(bytes, bytes / 16, Delivery::ExactlyOnce)
}

const fn id(epoch: u64) -> LoadId {
    LoadId { epoch, target: LANE, part: 0 }
}

#[test]
fn snapshots_and_fast_backlogs_start_bulk_loads() {
    let mut live = bulk(800);
    assert!(!live.count(LANE, 1000, false));
    live.observe(0, 61.0);
    assert!(!live.count(LANE, 99, false));
    live.observe(61_000, 30.0);
    assert!(!live.count(LANE, 99, false));
    assert!(live.count(LANE, 1, false));
    assert!(bulk(800).count(LANE, 100, true));
    assert!(!bulk(0).count(LANE, 100, true));
}

#[test]
fn a_burst_starts_bulk_loads_only_for_a_table_that_waits_for_doris() {
    for (stage, starts) in
        [(Stage::Uploading, true), (Stage::Saved, true), (Stage::Accepted, false), (Stage::Stuck, false)]
    {
        let mut bulk = bulk(256 * MIB);
        bulk.sealed(id(1), bulk.load(LANE, 16 * MIB), false);
        bulk.update(0, |_| Some(stage), false);
        assert_eq!([LANE, TargetNo(2)].map(|lane| bulk.count(lane, 16 * MIB, false)), [starts, false]);
    }
}

#[test]
fn rows_wait_until_they_are_old_or_the_snapshot_ends() {
    let mut bulk = bulk(800);
    bulk.start(LANE, false);
    for (second, bytes, is_in_snapshot, is_late, is_due) in [
        (59, 99, true, false, Some(false)),
        (60, 1, true, true, Some(false)),
        (60, 1, true, false, Some(true)),
        (61, 100, false, true, Some(false)),
        (62, 100, false, true, Some(true)),
        (64, 99, false, true, Some(true)),
        (66, 99, false, true, Some(false)),
        (68, 99, false, false, None),
    ] {
        bulk.observe(second * 1000, 0.0);
        assert_eq!(
            bulk.is_due(LANE, Collected { bytes, is_in_snapshot, is_late, is_urgent: false }),
            is_due,
            "{second}"
        );
    }
}

#[derive(Debug, Default)]
struct Outcome {
    loads: u64,
    seconds: u64,
    peak_disk: usize,
}

/// Reads a backlog of `total` bytes at 200 MiB/s. Each of 12 slots sends `speed` bytes a second, and the loads commit
/// in order. The source may give an estimate of the total.
fn replay(total: usize, estimate: Option<usize>, speed: usize, disk: usize) -> Outcome {
    let mut bulk = bulk(256 * MIB);
    let mut outcome = Outcome::default();
    let mut unread = total;
    let mut collected = 0;
    // The size and the unsent bytes of each uncommitted load.
    let mut loads: BTreeMap<LoadId, (usize, usize)> = BTreeMap::new();
    bulk.pending.concurrency = 12;
    bulk.start(LANE, false);
    for now in (0..3_600_000).step_by(10) {
        for (_, unsent) in loads.values_mut().filter(|(_, unsent)| *unsent > 0).take(12) {
            *unsent = unsent.saturating_sub(speed / 100);
        }
        while let Some(first) = loads.first_entry().filter(|first| first.get().1 == 0) {
            first.remove();
        }
        let used = collected + loads.values().filter(|load| load.1 > 0).map(|load| load.0).sum::<usize>();
        let stage = |id| loads.get(&id).map(|load| if load.1 > 0 { Stage::Uploading } else { Stage::Accepted });
        bulk.observe(now, 3600.0);
        bulk.update(collected, stage, false);
        bulk.observe_unread(estimate.map(|estimate| estimate.saturating_sub(total - unread) as u64 * 3));
        bulk.pending.set_free_space(disk - used, 0);
        outcome.peak_disk = outcome.peak_disk.max(used);
        let read = if bulk.pressure.pauses_stream { 0 } else { unread.min(2 * MIB) };
        unread -= read;
        collected += read;
        let is_full =
            bulk.take_full(&[(LANE, Collected { bytes: collected, ..Collected::default() })].into()) == [LANE];
        if is_full || unread == 0 && collected > 0 {
            outcome.loads += 1;
            bulk.sealed(id(now), Load { is_bulk: true, is_on_disk: true, ..bulk.load(LANE, collected) }, false);
            loads.insert(id(now), (collected, collected));
            collected = 0;
        }
        if unread == 0 && loads.is_empty() {
            return Outcome { seconds: now / 1000, ..outcome };
        }
    }
    panic!("the backlog does not end: {outcome:?}");
}

#[test]
fn loads_fill_the_slots_and_stay_few_within_the_disk() {
    // With every slot always busy, a GiB takes 8.5 s at 10 MiB/s.
    for (gib, speed, disk, loads, seconds) in [
        (1, 10, 100_000, 28, 17),
        (10, 10, 100_000, 66, 110),
        (10, 1000, 100_000, 66, 52),
        (10, 10, 1024, 300, 95),
        (1, 10, 128, 64, 35),
    ] {
        let outcome = replay(gib << 30, None, speed * MIB, disk * MIB);
        assert!(outcome.loads <= loads && outcome.seconds <= seconds, "{gib} GiB, {disk} MiB free: {outcome:?}");
        assert!(outcome.peak_disk <= ((disk / 2).min(24 * 256) + 2) * MIB, "{outcome:?}");
    }
}

#[test]
fn slots_finish_together_at_a_known_end_and_a_wrong_end_costs_few_loads() {
    let replay =
        |gib: usize, estimate: Option<usize>| replay(gib << 30, estimate.map(|gib| gib << 30), 10 * MIB, 100_000 * MIB);
    let [unknown, known] = [None, Some(5)].map(|estimate| replay(5, estimate));
    assert!(known.seconds + 10 <= unknown.seconds && known.loads <= 60, "{unknown:?} {known:?}");

    let unknown = replay(50, None);
    for wrong in [replay(50, Some(10)), replay(50, Some(200))] {
        assert!(wrong.loads <= unknown.loads + 50 && wrong.seconds <= unknown.seconds + 15, "{unknown:?} {wrong:?}");
    }
}
