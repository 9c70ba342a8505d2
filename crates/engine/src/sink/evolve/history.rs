//! Decides how a history is corrected when a DDL statement changes the source's rows without row events. Does no I/O.
//!
//! | The statement | The history |
//! |---|---|
//! | adds a column with a constant | gets the column with that default |
//! | drops a partition whose rows Doris can select | gets a delete for each of its current rows there |
//! | changes rows in another way | is *restated*: it gets a truncate marker and a snapshot |

use super::plan::{Change, Plan, Read, TargetBefore};
use crate::checkpoint::{FaultCause, Step};
use crate::config::Reread;
use crate::schema::ddl::Rows;

impl Change<'_> {
    /// What the rows that a history already has will lack after the steps of its `plan`.
    pub(crate) fn history_fault(&self, plan: &Plan) -> Option<FaultCause> {
        if let Some(column) = &plan.lacks_values {
            return Some(FaultCause::MissingValues(column.clone()));
        }

        let had_key = !self.before.key.is_empty();
        if had_key && self.evolution.schema.key.is_empty() {
            return Some(FaultCause::LostKey);
        }

        let has_marker = plan.steps.iter().any(|step| matches!(step, Step::Mark(_)));
        let has_deletes = plan.steps.iter().any(|step| matches!(step, Step::AppendDeletes { .. }));
        // A first key changes no row, and each earlier update has its delete.
        let has_first_key = !had_key && !self.evolution.schema.key.is_empty() && !self.evolution.may_lose_rows;
        match self.evolution.rows.unconverted() {
            Rows::Emptied if !has_marker => Some(FaultCause::MissingMarker),
            Rows::Dropped if !has_marker && !has_deletes => Some(FaultCause::DroppedPartition),
            Rows::Other if has_first_key => None,
            Rows::Changed | Rows::Converted { .. } | Rows::Exchanged | Rows::Other => Some(FaultCause::Statement),
            Rows::Same | Rows::Emptied | Rows::Dropped => None,
        }
    }

    /// Whether a history may be restated without a command. A shard cannot order a full table scan after its marker.
    pub(crate) fn may_restate(&self, target: &TargetBefore<'_>) -> bool {
        let is_shard = target.shapes.is_some_and(|[_, new]| new.table.is_merged());
        self.policy.marks_truncates && self.policy.reread != Reread::Ask && !(is_shard && self.needs_full_scan)
    }

    pub(crate) fn restated(&self, mut plan: Plan) -> Plan {
        plan.steps.retain(|step| !matches!(step, Step::AppendDeletes { .. } | Step::Mark(_)));
        plan.steps.push(Step::Mark(self.marker.clone()));
        // This step begins a new era, so that the rows of the scan follow the marker.
        plan.steps.extend(self.needs_full_scan.then_some(Step::Adopt));

        let done = "gets a truncate marker and a snapshot";
        Plan { read: Read::Refill, gets_every_change: !self.needs_full_scan, fits: false, done, ..plan }
    }
}
