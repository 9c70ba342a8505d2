//! Transitions for the shards of a merged table. Other shards have rows in that table, so it is never rebuilt.
//!
//! | Where another target is | A shard is |
//! |---|---|
//! | rebuilt | refilled and then [swept](super::sweep), so readers miss no row |
//! | rebuilt by a full table scan | emptied first, since those rows are numbered below a sweep's limit |
//! | rebuilt, and its history kept under another name | refilled, and its old rows are moved to a dated table |

use super::DestinationState;
use super::cause::RebuildCause;
use super::state::Destination;
use super::{Context, FailureScope, MUST_ASK, TargetFailure, Topology};
use crate::checkpoint::{Step, Sweep, Trigger};
use crate::config::Reread;
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::reason::StopReason;

/// How the rows of a shard are replaced.
#[derive(Clone, Copy)]
pub(super) struct ShardRefill {
    /// Whether the source table is read by a full table scan.
    pub(super) is_scanned: bool,
    /// The sequence number that the next change will have.
    pub(super) next_sequence: i64,
    /// See [`Sweep::missed_deletes`].
    pub(super) missed_deletes: bool,
    /// See [`Sweep::has_gap`].
    pub(super) has_gap: bool,
}

impl Destination {
    /// Starts to replace all rows of a shard.
    pub(super) fn refill_shard(&mut self, refill: ShardRefill, cause: RebuildCause) {
        let ShardRefill { is_scanned, next_sequence, missed_deletes, has_gap } = refill;
        let reshaped = true;
        self.interrupted = false;
        self.add_sweep(Sweep { missed_deletes, has_gap, reshaped, ..Sweep::before(next_sequence) });

        self.alter(vec![if is_scanned { Step::Reset } else { Step::Adopt }], cause.trigger);
        if let DestinationState::Altering(change) = &mut self.state {
            change.requested = cause.requested;
        }
    }

    /// Starts to replace the rows that a new shard already has in its merged table.
    pub(super) fn take_shard_over(&mut self, is_scanned: bool, next_sequence: i64) {
        let refill = ShardRefill { is_scanned, next_sequence, missed_deletes: true, has_gap: true };
        self.refill_shard(refill, RebuildCause::automatic(Trigger::other("sink.on_existing = replace")));
    }

    /// Whether the target's existing rows are being replaced by a new snapshot.
    pub(crate) fn is_replaced(&self) -> bool {
        self.rebuild.is_some() || self.shard.is_some() && (self.sweep.is_some() || self.is_reset())
    }

    /// Whether this is a shard whose refill is scheduled but has not loaded any rows yet.
    pub(crate) fn awaits_refill(&self) -> bool {
        let begins_refill = |steps: &[Step]| matches!(steps, [first @ .., Step::Adopt | Step::Reset] if first.iter().all(Step::is_rescue));
        self.is_replaced() && self.altering().is_some_and(|change| begins_refill(&change.steps))
    }
}

impl Topology {
    /// The shards of a merged table.
    pub(crate) fn shards_of(&self, table: &QualifiedName) -> impl Iterator<Item = (TargetNo, &Destination)> {
        self.tables.shards(&table.to_string()).filter_map(|no| Some((*no, self.destination(*no).ok()?)))
    }

    /// Quarantines the shards of a merged table that have lost rows or values in Doris.
    pub(super) fn damaged(&mut self, members: Vec<(TargetNo, String)>, context: &Context<'_>) -> Result<(), RunError> {
        for (no, text) in members {
            let table = self.destination(no).map(|shard| shard.name.clone());
            let all = table.iter().flat_map(|table| self.shards_of(table)).map(|(member, _)| member);
            for member in Vec::from_iter(all.filter(|member| self.resumable(*member).is_some())) {
                self.cannot_resume(member, "its merged table has lost rows or values in Doris")?;
            }

            // The shard may have been detached or resynced in the meantime.
            if self.destination(no).is_ok_and(|shard| !shard.awaits_refill()) {
                let failure = TargetFailure { why: StopReason::TargetChanged, text, cause: FailureScope::Rejection };
                self.failed(no, &failure, context)?;
            }
        }
        Ok(())
    }

    /// Refills a shard whose rows in Doris have wrong values in a new or changed column, because the merged table has a
    /// different default or type.
    pub(super) fn needs_refill(
        &mut self,
        no: TargetNo,
        trigger: Trigger,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        let name = self.source_of(no)?.clone();
        let statement = trigger.as_str();
        if self.is_restated(no)? {
            self.doubt_target(no, crate::checkpoint::DoubtCause::Statement)?;
            return self.step_ended(no, super::Outcome::Done, context);
        }
        if (context.policy)(&name).reread == Reread::Ask {
            self.wait_for_resync(no, statement, MUST_ASK, context)?;
            return self.recover_if_unserved(&name, context);
        }

        tracing::info!(table = %name, statement, "reading the table, because Doris cannot derive its rows");
        self.rebuild_now(no, trigger, context)
    }
}
