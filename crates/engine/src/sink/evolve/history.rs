//! Decides how a history is corrected when a DDL statement changes the source's rows without row events. Does no I/O.
//!
//! | The statement | The history |
//! |---|---|
//! | adds a column with a constant | gets the column with that default |
//! | drops a partition whose rows Doris can select | gets a delete for each of its current rows there |
//! | changes rows in another way | is *restated*: it gets a truncate marker and a snapshot |

use super::plan::{Change, Plan, Read};
use crate::checkpoint::Step;
use crate::config::Reread;
use crate::schema::ddl::Rows;

impl Change<'_> {
    /// Whether the current rows of a history differ from the source after the steps of its `plan`.
    pub(crate) fn outdates_history(&self, plan: &Plan) -> bool {
        let had_key = !self.before.key.is_empty();
        let has_key = !self.evolution.schema.key.is_empty();
        // Earlier updates have no delete that would cancel their old rows.
        if plan.lacks_values.is_some() || had_key && !has_key {
            return true;
        }

        let has_marker = plan.steps.iter().any(|step| matches!(step, Step::Mark(_)));
        let has_deletes = plan.steps.iter().any(|step| matches!(step, Step::AppendDeletes { .. }));
        match self.evolution.rows.unconverted() {
            Rows::Same => false,
            Rows::Emptied => !has_marker,
            Rows::Dropped => !has_marker && !has_deletes,
            // A first key changes no row, and each earlier update has its delete.
            Rows::Other => had_key || !has_key || self.evolution.may_lose_rows,
            Rows::Changed | Rows::Converted { .. } | Rows::Exchanged => true,
        }
    }

    /// Whether a history may be restated without a command.
    pub(crate) fn may_restate(&self) -> bool {
        self.policy.marks_truncates && self.policy.reread != Reread::Ask
    }

    pub(crate) fn restated(&self, mut plan: Plan) -> Plan {
        plan.steps.retain(|step| !matches!(step, Step::AppendDeletes { .. } | Step::Mark(_)));
        plan.steps.push(Step::Mark(self.marker.clone()));

        let done = "gets a truncate marker and a snapshot";
        Plan { read: Read::Refill, gets_every_change: true, fits: false, done, ..plan }
    }
}
