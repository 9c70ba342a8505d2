//! Lets epochs continue without tables whose loads take longer than the flush interval, and without mirrors whose
//! lookups are slow.

use std::collections::{BTreeMap, BTreeSet};

use crate::delivery::TargetNo;
use crate::pipeline::driver::Core;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::doris::DorisSink;

/// The slow Doris tables that the next barrier does not change, so that it need not wait for them.
pub(in crate::pipeline::driver) fn unaffected_by_barrier(run: &Core<'_>) -> BTreeSet<TargetNo> {
    let Some(doris) = run.sink.doris() else { return BTreeSet::new() };
    let mut slow = doris.flights.slow_lanes();
    slow.extend(doris.slow_mirrors());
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
pub(in crate::pipeline::driver) fn postpone_slow_loads(run: &mut Core<'_>) {
    let dispatcher = &run.dispatcher;
    let Some(doris) = run.sink.doris() else { return };
    let delivery = dispatcher.delivery();
    let topology = dispatcher.topology();
    let loads = doris.flights.slow_loads();
    let mirrors = doris.busy_slow_mirrors();
    if loads.is_empty() && mirrors.is_empty() || delivery.is_idle() {
        return;
    }

    let mut slow = doris.flights.slow_lanes();
    slow.extend(&mirrors);
    let uncommitted = delivery.first_uncommitted();
    let is_delayed = |t: &AttachedTarget| {
        let has_rows = !t.account.balances(0) || uncommitted.contains_key(&t.no);
        has_rows && !slow.contains(&t.lane()) && !t.gate.holds_loads() && !run.commits.stuck.contains_key(&t.no)
    };

    let left_out = run.wants_barrier().then(|| unaffected_by_barrier(run));
    // Even an idle table gets no new watermark until the epoch ends, and a purge can take hours.
    let is_behind_lookups = !mirrors.is_empty() && dispatcher.targets().any(|t| !slow.contains(&t.lane()));
    if left_out.is_none() && !is_behind_lookups && !dispatcher.outputs().active().any(|(_, t)| is_delayed(t)) {
        return;
    }

    // A rebuild ends when one epoch flushes its new and its old table.
    let ends_rebuild = |t: &AttachedTarget| {
        t.filled_in.saturating_add(1) == delivery.filling()
            && (topology.is_feed(t.no) || topology.destination(t.no).is_ok_and(|it| it.follower().is_some()))
    };
    let mirrors = mirrors.into_iter().filter_map(|no| dispatcher.target_by_number(no));
    let targets = loads.into_iter().filter_map(|load| dispatcher.target_of(load)).chain(mirrors);
    let targets = targets.filter(|t| !ends_rebuild(t));
    let targets = targets.filter(|t| left_out.as_ref().is_none_or(|lanes| lanes.contains(&t.lane())));
    let one_of_each = BTreeMap::from_iter(targets.map(|t| (t.lane(), t.no)));
    postpone(run, one_of_each.into_values());
}

/// Lets a stop end without the mirrors whose lookups are slow. A purge can take hours, and the next start continues it.
pub(in crate::pipeline::driver) fn postpone_slow_mirrors(run: &mut Core<'_>) {
    let mirrors = run.sink.doris().map(DorisSink::busy_slow_mirrors).unwrap_or_default();
    postpone(run, mirrors);
}

fn postpone(run: &mut Core<'_>, targets: impl IntoIterator<Item = TargetNo>) {
    for no in targets {
        if run.dispatcher.postpone_loads(no).is_some() {
            run.commits.awaits_commits = false;
        }
    }
}

/// Counts the lookups, notes the mirrors that wait long for them, and closes idle connections. Runs at every tick.
pub(in crate::pipeline::driver) fn observe_lookups(run: &mut Core<'_>) {
    let Some(doris) = run.sink.doris() else { return };
    for mirror in doris.take_answered_lookups() {
        run.session.lookups = run.session.lookups.saturating_add(1);
        // An earlier outage is over, although the load may need many more lookups before it commits.
        run.commits.refused.remove(&mirror);
    }
    run.commits.looking_up = doris.mirrors_behind_lookups();
    doris.close_idle_lookups();
}

impl Core<'_> {
    /// The names of the mirrors that fall behind because their lookups take long.
    pub(in crate::pipeline::driver) fn mirrors_looking_up(&self) -> Vec<String> {
        let mirrors = self.commits.looking_up.iter().filter_map(|no| self.dispatcher.target_by_number(*no));
        mirrors.map(AttachedTarget::name).collect()
    }
}
