//! Decides whether a DDL statement changes the source's rows in a way that a history does not show. Does no I/O.

use millstream_binlog::ColumnValue;

use super::columns::{Shape, changes, in_old_rows};
use super::plan::Change;
use crate::checkpoint::{FaultCause, Step};
use crate::schema::ddl::Rows;

impl Change<'_> {
    /// What the rows that a history already has will lack after this change. `steps` are those of its plan.
    pub(crate) fn history_fault(&self, shapes: [Shape<'_>; 2], steps: &[Step]) -> Option<FaultCause> {
        if let Some(column) = self.column_with_missing_values(shapes, steps.iter().any(Step::is_cast)) {
            return Some(FaultCause::MissingValues(column));
        }

        if self.evolution.schema.key.is_empty() && !self.before.key.is_empty() {
            return Some(FaultCause::LostKey);
        }

        let has_marker = steps.iter().any(|step| matches!(step, Step::Mark(_)));
        let has_same_key = self.before.key == self.evolution.schema.key;
        match self.evolution.rows.unconverted() {
            Rows::Emptied if !has_marker => Some(FaultCause::MissingMarker),
            Rows::Dropped => Some(FaultCause::DroppedPartition),
            Rows::Changed | Rows::Converted { .. } => Some(FaultCause::Statement),
            // A new key alone changes no row.
            Rows::Other if has_same_key => Some(FaultCause::Statement),
            // `history_lacks_rows` covers an exchanged partition.
            Rows::Same | Rows::Emptied | Rows::Exchanged | Rows::Other => None,
        }
    }

    /// A history gets each new or converted column without a default, so its earlier rows have NULL there.
    fn column_with_missing_values(&self, shapes: [Shape<'_>; 2], can_copy: bool) -> Option<String> {
        let [_, new] = shapes;
        for step in changes(shapes, self.evolution, None, &self.options, can_copy).steps {
            let Step::Add { name, .. } = step else { continue };
            let is_added = |at: &usize| new.of(*at).is_some_and(|column| column.name == name);
            let ordinal = (0..self.evolution.was.len()).find(is_added);
            let Some(column) = new.table.columns.iter().find(|column| column.name == name) else { continue };

            let is_converted = ordinal.and_then(|at| *self.evolution.was.get(at)?).is_some();
            let is_required =
                ordinal.and_then(|at| self.evolution.schema.columns.get(at)).is_some_and(|it| !it.nullable);
            let has_default = match ordinal {
                Some(at) => {
                    self.evolution.in_old_rows(at).is_some_and(|value| value != ColumnValue::Null)
                        && in_old_rows(self.evolution, ordinal, new, column, &self.options) != Some(None)
                }
                None => matches!(in_old_rows(self.evolution, None, new, column, &self.options), Some(Some(_))),
            };
            if is_converted || is_required || has_default {
                return Some(name);
            }
        }
        None
    }
}
