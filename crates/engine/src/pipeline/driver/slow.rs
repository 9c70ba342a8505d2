//! Lets epochs continue without tables whose loads take longer than the flush interval.

use std::collections::{BTreeMap, BTreeSet};

use super::Core;
use crate::delivery::TargetNo;
use crate::sink::batch::attached_target::AttachedTarget;

/// The slow Doris tables that the next barrier does not change, so that it need not wait for them.
pub(super) fn unaffected_by_barrier(run: &Core<'_>) -> BTreeSet<TargetNo> {
    let mut slow = run.sink.doris().map(|doris| doris.flights.slow_lanes()).unwrap_or_default();
    if slow.is_empty() {
        return slow;
    }

    let topology = run.dispatcher.topology();
    for target in run.dispatcher.targets() {
        if slow.contains(&target.lane()) && topology.awaits_barrier(target.no) {
            slow.remove(&target.lane());
        }
    }
    slow
}

/// Postpones the slow tables of the closed epoch, if another table or a barrier waits for it. Runs at every tick.
pub(super) fn postpone_slow_loads(run: &mut Core<'_>) {
    let dispatcher = &run.dispatcher;
    let Some(doris) = run.sink.doris() else { return };
    let delivery = dispatcher.delivery();
    let topology = dispatcher.topology();
    let loads = doris.flights.slow_loads();
    if loads.is_empty() || delivery.is_idle() {
        return;
    }

    let slow = doris.flights.slow_lanes();
    let uncommitted = delivery.first_uncommitted();
    let is_delayed = |t: &AttachedTarget| {
        let has_rows = !t.account.balances(0) || uncommitted.contains_key(&t.no);
        has_rows && !slow.contains(&t.lane()) && !t.gate.holds_loads() && !run.commits.stuck.contains_key(&t.no)
    };

    let left_out = run.wants_barrier().then(|| unaffected_by_barrier(run));
    if left_out.is_none() && !dispatcher.outputs().active().any(|(_, t)| is_delayed(t)) {
        return;
    }

    // A rebuild ends when one epoch flushes its new and its old table.
    let ends_rebuild = |t: &AttachedTarget| {
        t.filled_in.saturating_add(1) == delivery.filling()
            && (topology.is_feed(t.no) || topology.destination(t.no).is_ok_and(|it| it.feed().is_some()))
    };
    let targets = loads.into_iter().filter_map(|load| dispatcher.target_of(load)).filter(|t| !ends_rebuild(t));
    let targets = targets.filter(|t| left_out.as_ref().is_none_or(|lanes| lanes.contains(&t.lane())));
    for no in BTreeMap::from_iter(targets.map(|t| (t.lane(), t.no))).into_values() {
        if run.dispatcher.postpone_loads(no).is_some() {
            run.commits.awaits_commits = false;
        }
    }
}
