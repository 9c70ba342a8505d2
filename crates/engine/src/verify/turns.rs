//! Lets a pass continue with its other targets while the current one is blocked.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use crate::dispatch::Dispatcher;
use crate::dispatch::verify::{LANES, Lane, QUEUES};
use crate::verify::receipt::FORMER;
use crate::verify::report::{Stage, TargetReport};
use crate::verify::state::{Shared, Slot};

/// A target gives way if it is blocked at two looks, which are this far apart.
const INTERVAL: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Turns {
    looked: Option<Instant>,
    /// For each lane, its current target if that was blocked at the last look.
    blocked: [Option<String>; LANES],
}

/// The source tables that are parked, are being changed in Doris, or have loads that Doris does not take.
fn blocked_tables(dispatcher: &Dispatcher) -> BTreeSet<String> {
    let topology = dispatcher.topology();
    let late = dispatcher.delivery().late_lanes();
    let delayed = dispatcher.targets().filter(|target| late.contains(&target.lane())).map(|target| target.no);
    let targets = topology.changing().map(|(no, _)| no).chain(delayed);

    let sources = targets.filter_map(|no| topology.source_of(no).ok());
    sources.chain(topology.parked().map(|(name, _)| name)).map(ToString::to_string).collect()
}

impl Turns {
    /// Moves the blocked targets to the end of their passes, if that is due. Returns the lanes whose tasks must then be
    /// restarted.
    pub(super) fn give_way(&mut self, shared: &Shared, dispatcher: &Dispatcher) -> Vec<Lane> {
        if self.looked.is_some_and(|looked| looked.elapsed() < INTERVAL) {
            return Vec::new();
        }
        self.looked = Some(Instant::now());

        let blocked = blocked_tables(dispatcher);
        let is_blocked = |report: &TargetReport| blocked.contains(&report.table) || report.table == FORMER;
        let is_ready = |report: &TargetReport| report.outcome.stage == Stage::Open && !is_blocked(report);

        let mut state = shared.lock();
        let mut lanes = Vec::new();
        for slot in [Slot::Once].into_iter().chain((0..QUEUES).map(Slot::Queue)) {
            let Some(sweep) = state.slot(slot) else { continue };
            let current = sweep.current().filter(|report| is_blocked(report)).map(TargetReport::name);
            let earlier = core::mem::replace(slot.lane().of(&mut self.blocked), current.clone());

            if current.is_some() && current == earlier && sweep.unfinished().iter().any(is_ready) {
                sweep.postpone(is_blocked);
                // The running task must not write its results to the new target.
                state.retire_task(slot.lane());
                lanes.push(slot.lane());
            }
        }
        lanes
    }
}
