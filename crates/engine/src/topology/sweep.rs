//! Transitions for the sweep, which removes an upsert target's stale rows while the table stays complete for readers.
//!
//! A refill writes every row of the source with a new sequence number. Once that is committed, each row that still has
//! a number from before the refill is stale.
//!
//! | Rule | Without it |
//! |---|---|
//! | The sweep is stored by the write that starts the refill, and removed after its step | a crash leaves stale rows |
//! | It waits until the refill is complete and committed | rows are missing meanwhile |
//! | `resync --sweep` starts after the stream has passed the request | an older change gives a stale row a new number |
//! | A full table scan rebuilds the target instead | its rows, which are numbered below all changes, are removed |
//! | Its permit spares the rows that a target keeps on purpose | they are lost |

use millstream_binlog::Position;

use super::{CaptureState, Destination, DestinationState, TableAction, TargetPlan, Topology};
use crate::checkpoint::{Step, Sweep, Trigger};
use crate::delivery::{TargetNo, TargetState};
use crate::error::RunError;
use crate::notice::NoticeKind;

const STATEMENT: &str = "the removal of its stale rows";

/// The end of the binlog after the latest request that [waits for it](Topology::awaits_log_end). Not
/// stored, because a restart queries it again.
#[derive(Clone, Debug, Default)]
pub(super) struct Fence {
    ticket: u64,
    end: Option<Position>,
}

impl Fence {
    pub(super) fn renew(&mut self) -> TableAction {
        *self = Self { ticket: self.ticket.wrapping_add(1), end: None };
        TableAction::FindLogEnd { ticket: self.ticket }
    }

    pub(super) fn found(&mut self, ticket: u64, end: Position) {
        if ticket == self.ticket {
            self.end = Some(end);
        }
    }

    pub(super) fn is_passed(&self, here: Option<&Position>) -> bool {
        self.ticket == 0 || self.end.as_ref().zip(here).is_some_and(|(end, here)| here >= end)
    }
}

impl Destination {
    /// Schedules the sweep for a refill that is starting, and merges it with any pending sweep.
    pub(super) fn add_sweep(&mut self, sweep: Sweep) {
        let reshaped = sweep.reshaped || self.sweep.is_some_and(|earlier| earlier.reshaped);
        let missed_deletes = sweep.missed_deletes || self.sweep.is_some_and(|earlier| earlier.missed_deletes);
        let has_gap = sweep.has_gap || self.sweep.is_some_and(|earlier| earlier.has_gap);
        self.sweep = Some(Sweep { reshaped, missed_deletes, has_gap, ..sweep });
    }
}

impl Topology {
    /// Whether a target must be rebuilt instead of refilled and swept: it uses a full table scan, or is already being
    /// rebuilt. A rebuild's new table has no readers, so starting again is simpler than sweeping it.
    pub(super) fn cannot_be_swept(&self, no: TargetNo) -> Result<bool, RunError> {
        let source = self.source(self.source_of(no)?)?;
        let is_scanned = matches!(source.state, CaptureState::Captured { needs_full_scan: true, .. });
        Ok(is_scanned || self.destination(no)?.rebuild.is_some())
    }

    /// Returns `plan`, or a plan to rebuild the target if it needs a sweep but cannot be swept.
    pub(super) fn sweep_or_rebuild(&self, no: TargetNo, plan: TargetPlan) -> Result<TargetPlan, RunError> {
        if plan.sweep.or(self.destination(no)?.sweep).is_none() || !self.cannot_be_swept(no)? {
            return Ok(plan);
        }

        let state = TargetState { ahead: plan.state.ahead, ..TargetState::default() };
        let steps = [Step::Create].into_iter().chain(plan.steps.into_iter().filter(Step::is_rescue)).collect();
        Ok(TargetPlan { steps, reread: true, sweep: None, state, ..plan })
    }

    /// Starts the sweep, once the refill is committed.
    pub(super) fn begin_sweep(&mut self, no: TargetNo) -> Result<(), RunError> {
        self.destination_mut(no)?.alter(vec![Step::Sweep], Trigger::other(STATEMENT));
        self.store_and_advance(no)
    }

    pub(super) fn end_sweep(&mut self, no: TargetNo, now: u64) -> Result<(), RunError> {
        self.end_retry(no, now)?;
        let destination = self.destination_mut(no)?;
        destination.state = DestinationState::Open;
        destination.sweep = None;

        let text = format!("the resync of {} is complete", destination.name);
        let name = self.source_of(no)?.clone();
        self.announce(NoticeKind::Rebuild, &name, text);
        self.store_and_advance(no)
    }
}
