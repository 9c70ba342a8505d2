//! Collects the targets that are found unusable at startup. The topology decides about them as it does in the main
//! loop, before the last checkpoint is recovered.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::checkpoint::{Backend, Store, StoredState, TableWrite};
use crate::config::SchemaPolicy;
use crate::delivery::{TargetNo, TargetOffset, TargetState};
use crate::error::RunError;
use crate::reason::StopReason;
use crate::topology::{Cause, Context, Failure, TableAction, TableEvent, Topology};

pub(crate) fn unix_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

pub(crate) struct FailedTargets {
    topology: Topology,
    /// What Doris is known to have of each target, and where those stand that have no position of their own.
    committed: BTreeMap<TargetNo, TargetState>,
    stream: TargetOffset,
    /// The first sequence number of this run.
    sequence: i64,
    writes: Vec<TableWrite>,
}

impl FailedTargets {
    pub(crate) fn new(topology: Topology, state: &StoredState) -> Self {
        let mut committed: BTreeMap<_, _> = state.targets.iter().map(|t| (t.target, t.state.clone())).collect();
        // A checkpoint is written before its commits.
        for record in state.record.iter().filter(|record| !record.committed) {
            for change in &record.targets {
                let ahead = change.previous.ahead.clone().unwrap_or_else(|| record.previous.clone());
                committed.insert(change.target, TargetState { ahead: Some(ahead), ..change.previous.clone() });
            }
        }
        Self {
            topology,
            committed,
            stream: state.stream.clone(),
            sequence: crate::checkpoint::first_number(state.era),
            writes: Vec::new(),
        }
    }

    /// The last checkpoint is recovered, and targets stand here.
    pub(crate) fn recovered(&mut self, states: &BTreeMap<TargetNo, TargetState>) {
        self.committed.extend(states.clone());
    }

    /// Whether a target is quarantined, or none any more.
    pub(crate) fn is_out(&self, target: TargetNo) -> bool {
        !self.topology.gate(target).takes_rows()
    }

    /// Quarantines a target, unless the run is to stop for it.
    pub(crate) fn add(&mut self, target: TargetNo, why: StopReason, reason: &str) -> Result<(), RunError> {
        self.add_for(target, Failure { why, text: reason.to_owned(), cause: Cause::Destination })
    }

    /// The same for a cause that need not be inside Doris.
    pub(crate) fn add_for(&mut self, target: TargetNo, failure: Failure) -> Result<(), RunError> {
        self.apply(TableEvent::Failed(target, failure))
    }

    /// The transitions so far, for a caller that stores them itself.
    pub(crate) fn into_writes(self) -> Vec<TableWrite> {
        self.writes
    }

    /// Applies an event, and collects its writes.
    pub(crate) fn apply(&mut self, event: TableEvent) -> Result<(), RunError> {
        let committed = &|no| {
            let state = self.committed.get(&no).cloned().unwrap_or_default();
            TargetState { ahead: Some(state.ahead.unwrap_or_else(|| self.stream.clone())), ..state }
        };
        let context =
            Context { now: unix_seconds(), sequence: self.sequence, committed, policy: &|_| SchemaPolicy::default() };
        // Nothing is attached yet, and the loop finds leftover tables in the state.
        for action in self.topology.apply(event, &context)? {
            if let TableAction::Persist(write) = action {
                self.writes.push(write);
            }
        }
        Ok(())
    }

    /// Makes the quarantines durable.
    pub(crate) fn persist<B: Backend>(self, store: &mut Store<B>, era: u32) -> Result<(), RunError> {
        Ok(self.writes.iter().try_for_each(|write| store.write_table(era, write))?)
    }
}
