//! Lets a pass continue with its other targets while the current one is blocked.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use crate::dispatch::Dispatcher;
use crate::verify::report::{Stage, TargetReport};
use crate::verify::state::{Shared, Slot};

/// A target gives way if it is blocked at two looks, which are this far apart.
const INTERVAL: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Turns {
    looked: Option<Instant>,
    /// The current target, if it was blocked at the last look.
    blocked: Option<String>,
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
    /// Moves the blocked targets to the end of the running pass, if that is due. The task must then be restarted.
    pub(super) fn give_way(&mut self, shared: &Shared, dispatcher: &Dispatcher) -> bool {
        if self.looked.is_some_and(|looked| looked.elapsed() < INTERVAL) {
            return false;
        }
        self.looked = Some(Instant::now());

        let blocked = blocked_tables(dispatcher);
        let earlier = self.blocked.take();
        let mut state = shared.lock();
        let slot = if state.running().is_some() { Slot::Once } else { Slot::Continuous };
        let Some(sweep) = state.slot(slot) else { return false };

        self.blocked = sweep.current().filter(|report| blocked.contains(&report.table)).map(TargetReport::name);
        if self.blocked.is_none() || self.blocked != earlier {
            return false;
        }

        let is_ready = |report: &TargetReport| report.outcome.stage == Stage::Open && !blocked.contains(&report.table);
        if !sweep.targets.iter().skip(sweep.at).any(is_ready) {
            return false;
        }
        sweep.postpone(|report| blocked.contains(&report.table));
        // The running task must not write its results to the new target.
        state.task = state.task.wrapping_add(1);
        true
    }
}
