//! Lets a quarantined history resume although its table was altered meanwhile.
//!
//! A table has one schema, so its targets take turns. The others are paused with the present schema, the table returns to
//! that of the history, and the history catches up through the statements. Then the others resume.
//!
//! | Rule | Without it |
//! |---|---|
//! | A stop gets the schema before the first statement that it misses | its rows cannot be decoded |
//! | One write pauses the running targets and changes the schema | a restart loads rows into the wrong columns |
//! | A paused target waits until the running ones have caught up or stopped | they take turns without progress |

use std::sync::Arc;

use super::{Context, DestinationState, FailureScope, TableAction, TargetFailure, Topology};
use crate::checkpoint::resume::SchemaVersion;
use crate::checkpoint::{Quarantine, TableUpdate, TableWrite};
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::reason::StopReason;

impl Topology {
    /// Whether a quarantined target of this table resumes also after a schema change.
    pub(crate) fn outlasts_schema_change(&self, name: &QualifiedName) -> bool {
        self.resumable_of(name).any(|stop| stop.schema.is_some() || self.is_history(stop.target))
    }

    pub(super) fn is_history(&self, no: TargetNo) -> bool {
        self.destination(no).is_ok_and(|it| it.mode.is_history())
    }

    pub(super) fn schema_ends(&mut self, version: &SchemaVersion) -> Result<(), RunError> {
        let name = QualifiedName::of(&version.table.schema);
        let histories = Vec::from_iter(self.resumable_of(&name).map(|it| it.target).filter(|no| self.is_history(*no)));
        self.change_notes(&name, |notes| {
            for stop in notes.stops_mut().filter(|stop| histories.contains(&stop.target)) {
                stop.schema.get_or_insert_with(|| Box::new(version.clone()));
            }
        })
    }

    /// Whether a target can resume only with another schema than its table has.
    pub(crate) fn needs_turn(&self, no: TargetNo) -> bool {
        let notes = self.source_of(no).and_then(|name| self.source(name)).map(|source| &source.notes);
        let own = self.resumable(no).and_then(|stop| stop.schema.as_deref());
        own.zip(notes.ok()).is_some_and(|(own, notes)| !notes.is_at(own))
    }

    /// Whether a paused target waits for another one that is catching up.
    pub(crate) fn awaits_turn(&self, no: TargetNo) -> bool {
        let is_catching_up = |name| self.parking(name).is_some() && !self.is_idle(name);
        self.resumable(no).is_some_and(|stop| stop.is_paused)
            && self.needs_turn(no)
            && self.source_of(no).is_ok_and(is_catching_up)
    }

    /// Whether the running targets of a table could resume after a pause.
    pub(crate) fn may_pause(&self, name: &QualifiedName) -> bool {
        let mut targets = self.source(name).into_iter().flat_map(|source| self.targets_of(source));
        targets.all(|(no, it)| it.is_quarantined() || self.is_open(no))
    }

    pub(super) fn take_turn(
        &mut self,
        no: TargetNo,
        present: &SchemaVersion,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        let Some(own) = self.resumable(no).and_then(|stop| stop.schema.clone()) else { return Ok(()) };
        let name = self.source_of(no)?.clone();
        let text = format!("it is paused while {} catches up with a schema change", self.destination(no)?.name);
        let failure = TargetFailure { why: StopReason::LoadRefused, text, cause: FailureScope::Rejection };

        let running = self.targets_of(self.source(&name)?).filter(|(_, it)| !it.is_quarantined());
        let running = Vec::from_iter(running.map(|(no, _)| no));
        for &other in &running {
            self.note_stop(other, &failure, context)?;
            let at = (context.committed)(other).ahead.unwrap_or_default();
            let why = Quarantine { at, reason: failure.text.clone(), since: context.now };
            self.destination_mut(other)?.state = DestinationState::Quarantined(why);

            let is_inside_doris = true;
            self.schedule_retry(other, is_inside_doris, context.now)?;
            tracing::info!(table = %self.destination(other)?.name, "{}", failure.text);
        }
        self.abandon_parking(&name)?;

        let notes = &mut self.source_mut(&name)?.notes;
        notes.froze(present.table.column_names());
        for stop in notes.stops_mut().filter(|stop| stop.resuming.is_possible()) {
            stop.is_paused |= running.contains(&stop.target);
            stop.schema.get_or_insert_with(|| Box::new(present.clone()));
        }

        let table = (*own.table).clone();
        notes.return_to(*own);
        self.set_schema(Arc::new(table.schema.clone()), Some(table.needs_full_scan))?;

        let update = self.build_update(&name, running.iter().map(|no| (*no, Some((context.committed)(*no)))))?;
        self.persist(TableWrite::Rewound(Box::new(TableUpdate { table: Some(table), ..update })));
        self.actions.extend(running.into_iter().map(TableAction::Detach));
        Ok(())
    }
}
