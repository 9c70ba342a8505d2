//! Tracks whether the query for a history's current rows returns the rows of the source.
//!
//! A *stand-in* is a history that `sink.keyless` chose in place of an upsert target. Its readers expect the source's rows,
//! so it is rebuilt when its table is replaced, and a known difference is a problem instead of a warning.

use super::{Destination, Policy, Topology};
use crate::checkpoint::{FaultCause, HistoryFaults};
use crate::error::RunError;
use crate::schema::ident::QualifiedName;

impl Topology {
    /// Whether a history in the Doris table `sink` is a stand-in.
    pub(super) fn has_stand_in(&self, source: &QualifiedName, sink: &QualifiedName) -> bool {
        let Policy { tables, routes, case, .. } = &self.policy;
        routes.as_ref().is_some_and(|routes| tables.has_stand_in(routes, source.parts(), sink.parts(), *case))
    }

    pub(super) fn judge_histories(&self, name: &QualifiedName, faults: &mut HistoryFaults) {
        faults.judge(self.schema_policy(name), |sink| self.has_stand_in(name, sink));
    }

    /// The histories of a table for which a cascade has not been recorded yet.
    pub(crate) fn histories_without_cascade(&self, name: &QualifiedName) -> Vec<&Destination> {
        let Ok(source) = self.source(name) else { return Vec::new() };
        let is_recorded = |history: &Destination| {
            history.rebuild.is_none()
                && source.notes.history_faults.of(&history.name).any(|cause| *cause == FaultCause::Cascade)
        };

        let destinations = self.targets_of(source).map(|(_, destination)| destination);
        destinations.filter(|it| it.mode.is_history() && !is_recorded(it)).collect()
    }

    pub(super) fn histories_missed_cascade(&mut self, name: &QualifiedName) -> Result<(), RunError> {
        let Ok(source) = self.source(name) else { return Ok(()) };
        let mut faults = source.notes.history_faults.clone();
        for history in self.histories_without_cascade(name) {
            faults.add(&history.name, FaultCause::Cascade, history.rebuild.is_some());
        }
        self.judge_histories(name, &mut faults);

        if faults == source.notes.history_faults {
            return Ok(());
        }
        self.change_notes(name, |notes| notes.history_faults = faults)
    }
}
