//! Tracks the targets that get new changes, but lack earlier ones. Only a requested resync reads them again.

use super::Topology;
use super::event::{Context, FailureScope, TargetFailure};
use crate::checkpoint::GapCause;
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::reason::StopReason;

impl Topology {
    pub(super) fn went_back(&mut self, no: TargetNo, context: &Context<'_>) -> Result<(), RunError> {
        let Ok(destination) = self.destination(no) else { return Ok(()) };
        let name = self.source_of(no)?.clone();
        let table = destination.name.clone();

        if destination.rebuild.is_some() {
            let text = format!("the new table of {table} was restored, replaced or truncated in Doris");
            let failure = TargetFailure { why: StopReason::TargetChanged, text, cause: FailureScope::Decision };
            return self.failed(no, &failure, context);
        }

        tracing::error!(
            %table,
            source = %name,
            "this target was restored, replaced or truncated in Doris, and lacks changes. `millstream status` shows how to repair it"
        );
        self.change_notes(&name, |notes| notes.add_gap(table, GapCause::WentBack, context.sequence))
    }

    /// Returns a target's `last` sequence number, if a copy of its table that has this change is up to date.
    pub(crate) fn last_change(&self, no: TargetNo, last: Option<i64>) -> Option<i64> {
        let destination = self.destination(no).ok()?;
        let source = self.source(self.source_of(no).ok()?).ok()?;
        let is_emptied = source.notes.emptied_at.iter().any(|(target, at)| *target == no && Some(*at) > last);
        last.filter(|_| destination.shard.is_none() && !destination.is_changing() && !is_emptied)
    }

    /// Has an upsert target compared with the source.
    pub(super) fn doubted(&mut self, no: TargetNo) -> Result<(), RunError> {
        let Ok(name) = self.source_of(no).cloned() else { return Ok(()) };
        self.change_notes(&name, crate::checkpoint::TableNotes::request_check)
    }
}
