//! Ends the [doubts](super::doubts) of histories, during which the query for their current rows may be wrong.
//!
//! A history shares the ID of a doubt with an upsert target for as long as that target's comparison can correct it.
//! Otherwise it is *restated*: it gets a truncate marker and a snapshot.

use super::event::Correction;
use super::resumption::marker_before;
use super::{Barrier, Context, DestinationState, Policy, Topology};
use crate::checkpoint::{Altering, Doubt, DoubtCause, Step, TableUpdate, Trigger};
use crate::config::Reread;
use crate::delivery::{TargetNo, TargetState};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::notice::NoticeKind;

impl Topology {
    pub(crate) fn doubted_histories(&self) -> impl Iterator<Item = (TargetNo, Doubt)> {
        let targets = self.doubted.iter().filter_map(|name| self.sources.get(name)).flat_map(|it| self.targets_of(it));
        targets.filter(|(_, it)| it.mode.is_history()).filter_map(|(no, _)| Some((no, self.doubt_of(no)?)))
    }

    pub(crate) fn doubt_of(&self, no: TargetNo) -> Option<Doubt> {
        self.target_notes(no).ok()?.comparison.doubt
    }

    /// Whether a history has a doubt that the comparison of an upsert target would end.
    fn shares_doubt(&self, no: TargetNo) -> bool {
        let Some((doubt, name)) = self.doubt_of(no).zip(self.source_of(no).ok()) else { return false };
        self.upserts_of(name).iter().any(|(upsert, ..)| self.doubt_of(*upsert).is_some_and(|it| it.id == doubt.id))
    }

    /// Whether the user has asked for a history without truncate markers, which no query turns into the current rows.
    pub(crate) fn is_plain_log(&self, no: TargetNo) -> bool {
        let Ok((name, history)) = self.source_of(no).and_then(|name| Ok((name, self.destination(no)?))) else {
            return false;
        };
        !self.schema_policy(name).marks_truncates && !self.has_stand_in(name, &history.name)
    }

    /// Whether a target takes rows, and has no work left in Doris.
    pub(crate) fn is_open(&self, no: TargetNo) -> bool {
        self.destination(no).is_ok_and(|it| it.state == DestinationState::Open && !it.is_changing() && !it.interrupted)
    }

    /// Whether a history can be restated without a command.
    pub(crate) fn may_restate(&self, no: TargetNo) -> bool {
        let Ok(name) = self.source_of(no) else { return false };
        let policy = self.schema_policy(name);
        let Policy { tables, case, skips_snapshots, .. } = &self.policy;
        let has_all_rows = !skips_snapshots && tables.filter(&name.database, &name.table, *case).is_none();
        policy.marks_truncates && policy.reread != Reread::Ask && has_all_rows
    }

    /// Why a history will be restated, if it has a doubt that no upsert target shares.
    pub(crate) fn restatement_cause(&self, no: TargetNo) -> Option<DoubtCause> {
        let cause = self.doubt_of(no)?.cause;
        let is_history = self.destination(no).is_ok_and(|it| it.mode.is_history());
        (is_history && !cause.recurs() && !self.shares_doubt(no) && self.may_restate(no)).then_some(cause)
    }

    /// Whether a target whose step needs a refill is a history that continues.
    pub(super) fn is_restated(&self, no: TargetNo) -> Result<bool, RunError> {
        let destination = self.destination(no)?;
        let step = destination.altering().and_then(Altering::step);
        Ok(destination.mode.is_history() && matches!(step, Some(Step::Add { .. } | Step::AppendDeletes { .. })))
    }

    /// The histories of a table that are not yet known to need a snapshot, except those that are `served`.
    pub(crate) fn unaware_histories(&self, name: &QualifiedName, served: &[TargetNo]) -> Vec<TargetNo> {
        let targets = self.source(name).into_iter().flat_map(|source| self.targets_of(source));
        let is_unaware = |no: &TargetNo| {
            !served.contains(no) && !self.is_plain_log(*no) && (self.doubt_of(*no).is_none() || self.shares_doubt(*no))
        };
        targets.filter(|(_, it)| it.mode.is_history()).map(|(no, _)| no).filter(is_unaware).collect()
    }

    pub(super) fn doubt_histories(
        &mut self,
        name: &QualifiedName,
        served: &[TargetNo],
        cause: DoubtCause,
    ) -> Result<(), RunError> {
        self.unaware_histories(name, served).into_iter().try_for_each(|no| self.doubt_target(no, cause))
    }

    pub(super) fn repair_lost(&mut self, history: TargetNo) -> Result<(), RunError> {
        if self.destination(history).is_err() || self.is_plain_log(history) {
            return Ok(());
        }
        self.doubt_target(history, DoubtCause::LostRepair)
    }

    /// Whether [`Self::history_reviewed`] would change anything.
    pub(crate) fn is_news(&self, no: TargetNo, correction: Correction) -> bool {
        let Some(doubt) = self.doubt_of(no) else { return false };
        match correction {
            Correction::ByComparison { has_failed } => doubt.has_failed != has_failed,
            Correction::Needless => true,
            _ => {
                self.shares_doubt(no)
                    || doubt.has_failed != (correction == Correction::OnRequest)
                    || self.restating.contains(&no) != (correction == Correction::BySnapshot)
            }
        }
    }

    pub(super) fn history_reviewed(&mut self, no: TargetNo, correction: Correction) -> Result<(), RunError> {
        let Some(doubt) = self.doubt_of(no) else { return Ok(()) };
        if !self.is_news(no, correction) {
            return Ok(());
        }

        let name = self.source_of(no)?.clone();
        let table = self.destination(no)?.name.clone();

        if correction == Correction::BySnapshot {
            self.restating.insert(no);
        } else {
            self.restating.remove(&no);
        }

        let id = if self.shares_doubt(no) { fastrand::u64(..) } else { doubt.id };
        self.change_notes(&name, |notes| {
            let comparison = &mut notes.target_mut(&table).comparison;
            match correction {
                Correction::ByComparison { has_failed } => comparison.doubt = Some(Doubt { has_failed, ..doubt }),
                Correction::Needless => comparison.dismiss_doubt(),
                _ => comparison.doubt = Some(Doubt { id, has_failed: correction == Correction::OnRequest, ..doubt }),
            }
        })
    }

    pub(super) fn awaits_restatement(&self, no: TargetNo) -> bool {
        self.restating.contains(&no) && self.doubt_of(no).is_some() && self.is_open(no)
    }

    /// The stream must be paused, with all loads committed.
    pub(super) fn restate_histories(
        &mut self,
        name: &QualifiedName,
        barrier: &Barrier,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        let marker = marker_before(barrier.sequence.change, context.now);

        let mut restated = Vec::new();
        for no in self.source(name)?.targets.clone() {
            let Some(doubt) = self.doubt_of(no) else { continue };
            if !self.awaits_restatement(no) {
                continue;
            }

            let cause = doubt.cause.text();
            let destination = self.destination_mut(no)?;
            destination.alter(vec![Step::Mark(marker.clone())], Trigger::other(cause));

            let text = format!("{} gets a truncate marker and a snapshot after {cause}", destination.name);
            tracing::info!(table = %name, "{text}");
            self.announce(NoticeKind::Rebuild, name, text);

            let ahead = (context.committed)(no).ahead;
            restated.push((no, TargetState { ahead, done: Vec::new(), may_hold_more: true }));
        }

        self.store_update(self.build_update(name, restated.iter().map(|(no, state)| (*no, Some(state.clone()))))?);
        self.restart_snapshots(restated);
        Ok(())
    }

    /// Adds a marker to a history, so that the changes which its full table scan has seen do not count twice.
    pub(super) fn scan_reached(&mut self, no: TargetNo, sequence: i64, context: &Context<'_>) -> Result<(), RunError> {
        if !self.destination(no)?.mode.is_history() || !self.schema_policy(self.source_of(no)?).marks_truncates {
            return Ok(());
        }

        let marker = marker_before(sequence.saturating_add(1), context.now);
        self.destination_mut(no)?
            .alter(vec![Step::MarkScan(marker)], Trigger::other("the truncate marker of a full table scan"));
        self.store_and_advance(no)
    }

    /// Ends the doubts of the histories whose current rows begin again with this update.
    pub(super) fn end_doubts_of_restarted(&mut self, update: &mut TableUpdate) {
        let Some(source) = self.sources.get_mut(&update.name) else { return };
        let restarts = |step: &Step| matches!(step, Step::Mark(_) | Step::Create | Step::Reset | Step::Clear);

        for target in update.targets.iter().filter(|it| it.mode.is_history() && source.targets.contains(&it.no)) {
            let Some(state) = &target.state else { continue };
            let mut steps = target.altering.iter().flat_map(|change| change.steps.iter().skip(change.next));
            if steps.any(restarts) || target.sweep.is_some() && state.done.is_empty() {
                self.restating.remove(&target.no);
                for notes in [&mut source.notes, &mut update.notes] {
                    if notes.target(&target.name).comparison.doubt.is_some() {
                        notes.target_mut(&target.name).comparison.forget_doubt();
                    }
                }
            }
        }
    }
}
