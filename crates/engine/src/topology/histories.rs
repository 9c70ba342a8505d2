//! Tracks whether the query for a history's current rows returns the rows of the source.
//!
//! A *stand-in* is a history that `sink.keyless` chose in place of an upsert target. Its readers expect the source's rows,
//! so it is rebuilt when its table is replaced, and a known difference is a problem instead of a warning.

use millstream_doris_sink::Mode;

use super::resumption::marker_before;
use super::{CaptureState, Context, Destination, Outcome, Policy, SourceTable, Topology};
use crate::checkpoint::{Altering, DetachedTable, FaultCause, Step, TableNotes, Trigger};
use crate::config::{Keyless, Reread};
use crate::delivery::{TargetNo, TargetState};
use crate::error::RunError;
use crate::name::QualifiedName;

impl Topology {
    /// Whether a history in the Doris table `sink` is a stand-in.
    pub(super) fn has_stand_in(&self, source: &QualifiedName, sink: &QualifiedName) -> bool {
        let Policy { tables, routes, case, .. } = &self.policy;
        routes.as_ref().is_some_and(|routes| tables.has_stand_in(routes, source, sink, *case))
    }

    /// Whether the Doris table `sink` is a [fallback history](crate::config::fallback).
    pub(crate) fn has_fallback(&self, source: &QualifiedName, sink: &QualifiedName) -> bool {
        let Policy { routes, case, .. } = &self.policy;
        routes.as_ref().is_some_and(|routes| routes.has_fallback(source, sink, *case))
    }

    /// The histories of a table without a key whose settings rule out the mirrors that `sink.keyless` asks for.
    pub(crate) fn unmirrored(&self, name: &QualifiedName, source: &SourceTable) -> Vec<QualifiedName> {
        let is_keyless = matches!(&source.state, CaptureState::Captured { schema, .. } if schema.key.is_empty());
        if !is_keyless || self.policy.tables.capture().keyless != Keyless::Mirror || source.notes.could_be_mirror {
            return Vec::new();
        }

        let histories = self.targets_of(source).map(|(_, it)| it).filter(|it| it.mode.is_history());
        histories.filter(|it| self.has_stand_in(name, &it.name)).map(|it| it.name.clone()).collect()
    }

    /// Whether a stand-in can give way to an upsert target without a command. That of a fallback history has another name,
    /// so the table is captured again, and its other histories would miss changes.
    pub(crate) fn may_replace_stand_in(&self, name: &QualifiedName, sink: &QualifiedName) -> bool {
        let mut targets = self.source(name).into_iter().flat_map(|source| self.targets_of(source));
        !self.has_fallback(name, sink)
            || targets.all(|(_, it)| !it.mode.is_history() || self.has_fallback(name, &it.name))
    }

    /// Records the fallback histories that end because their table is captured again with these `routes`.
    pub(super) fn end_fallbacks(
        &self,
        renewal: &DetachedTable,
        routes: &[(QualifiedName, Mode)],
        notes: &mut TableNotes,
    ) {
        let name = renewal.name.clone();
        for sink in renewal.targets.iter().filter(|sink| self.has_fallback(&name, sink)) {
            if routes.iter().all(|(route, _)| route != sink) {
                notes.target_mut(sink).history_faults.clear();
                notes.target_mut(sink).former_modes.insert(Mode::Append);
                notes.keep_old_table(&sink.database, Some(sink.table.to_string()));
            }
        }
    }

    /// Whether a target whose step needs a refill is a history that continues.
    pub(super) fn is_restated(&self, no: TargetNo) -> Result<bool, RunError> {
        let destination = self.destination(no)?;
        let step = destination.altering().and_then(Altering::step);
        Ok(destination.mode.is_history() && matches!(step, Some(Step::Add { .. } | Step::AppendDeletes { .. })))
    }

    /// Whether a history of this table can get a marker and a snapshot at any time.
    pub(super) fn may_restate(&self, name: &QualifiedName) -> bool {
        let policy = self.schema_policy(name);
        let Policy { tables, case, skips_snapshots, .. } = &self.policy;
        let has_all_rows = !skips_snapshots && tables.filter(&name.database, &name.table, *case).is_none();
        policy.marks_truncates
            && policy.reread != Reread::Ask
            && has_all_rows
            && self.source(name).is_ok_and(|it| !it.is_scanned())
    }

    /// Gives a history a truncate marker and a snapshot, instead of its remaining steps.
    pub(super) fn restate(&mut self, no: TargetNo, trigger: Trigger, context: &Context<'_>) -> Result<(), RunError> {
        let name = self.source_of(no)?.clone();
        let marker = marker_before(context.sequence, context.now);
        self.destination_mut(no)?.alter(vec![Step::Adopt, Step::Mark(marker)], trigger);

        let state = TargetState { ahead: (context.committed)(no).ahead, done: Vec::new(), may_hold_more: true };
        self.store_update(self.build_update(&name, [(no, Some(state.clone()))])?);
        self.restart_snapshots(vec![(no, state)]);
        Ok(())
    }

    /// Records what a history lacks after its present step, and continues with the next one.
    pub(super) fn continue_with_fault(&mut self, no: TargetNo, context: &Context<'_>) -> Result<(), RunError> {
        let name = self.source_of(no)?.clone();
        let destination = self.destination(no)?;
        let cause = match destination.altering().and_then(Altering::step) {
            Some(Step::Add { name, .. }) => FaultCause::MissingValues(name.clone()),
            _ => FaultCause::DroppedPartition,
        };

        let mut notes = self.source(&name)?.notes.clone();
        notes.target_mut(&destination.name).history_faults.add(cause, destination.rebuild.is_some());
        self.judge_histories(&name, &mut notes);
        self.source_mut(&name)?.notes = notes;
        self.step_ended(no, Outcome::Done, context)
    }

    pub(super) fn judge_histories(&self, name: &QualifiedName, notes: &mut TableNotes) {
        notes.judge_histories(self.schema_policy(name), |sink| self.has_stand_in(name, sink));
    }

    /// The histories of a table for which a cascade has not been recorded yet, except those that are `served`.
    pub(crate) fn histories_without_cascade(&self, name: &QualifiedName, served: &[TargetNo]) -> Vec<&Destination> {
        let Ok(source) = self.source(name) else { return Vec::new() };
        let is_recorded = |history: &Destination| {
            history.rebuild.is_none() && source.notes.target(&history.name).history_faults.has(&FaultCause::Cascade)
        };

        let destinations = self.targets_of(source).filter(|(no, _)| !served.contains(no)).map(|(_, it)| it);
        destinations.filter(|it| it.mode.is_history() && !is_recorded(it)).collect()
    }

    pub(super) fn histories_missed_cascade(
        &mut self,
        name: &QualifiedName,
        served: &[TargetNo],
    ) -> Result<(), RunError> {
        let Ok(source) = self.source(name) else { return Ok(()) };
        let histories = self.histories_without_cascade(name, served);
        if histories.is_empty() {
            return Ok(());
        }

        let mut changed = source.notes.clone();
        for history in histories {
            changed.target_mut(&history.name).history_faults.add(FaultCause::Cascade, history.rebuild.is_some());
        }
        self.judge_histories(name, &mut changed);

        if changed.targets == source.notes.targets {
            return Ok(());
        }
        self.change_notes(name, |notes| notes.targets = changed.targets)
    }
}
