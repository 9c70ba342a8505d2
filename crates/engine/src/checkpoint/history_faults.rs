//! Stores why the query for a history's current rows may not return the rows of the source.

use serde::{Deserialize, Serialize};

use crate::config::{Drops, SchemaPolicy};

/// A change of the source's rows that a history does not show.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FaultCause {
    /// Earlier rows have NULL in this column, although the source has values there.
    MissingValues(String),
    /// A statement may have changed or removed rows without row events.
    Statement,
    DroppedPartition,
    /// The table was truncated or replaced, and the history got no truncate marker.
    MissingMarker,
    /// A parent row has changed, so a foreign key cascade may have changed rows.
    Cascade,
    /// The table has lost its key. Earlier updates have no delete that would cancel their old rows.
    LostKey,
    /// Earlier rows were written with another filter or other expressions.
    Settings,
}

/// How `status` reports a fault. It is stored, because the status of a stopped pipeline comes from its state alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Severity {
    /// Without truncate markers, a history that the user asked for is only a log of changes.
    Ignored,
    Warning,
    /// The history is a stand-in, and its rows are known to differ.
    Problem,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Fault {
    cause: FaultCause,
    severity: Severity,
    /// Whether the new table of a running rebuild has the fault too.
    is_in_new_table: bool,
}

/// The faults of one history. It has at most one of each kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HistoryFaults(Vec<Fault>);

impl HistoryFaults {
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn has(&self, cause: &FaultCause) -> bool {
        self.0.iter().any(|fault| fault.cause == *cause)
    }

    /// The most serious fault, unless all are ignored.
    pub(crate) fn worst(&self) -> Option<(&FaultCause, Severity)> {
        let reported = self.0.iter().filter(|fault| fault.severity != Severity::Ignored);
        reported.max_by_key(|fault| fault.severity).map(|fault| (&fault.cause, fault.severity))
    }

    /// Sets the severity of each fault from the table's settings.
    pub(super) fn judge(&mut self, policy: SchemaPolicy, is_stand_in: bool) {
        for fault in &mut self.0 {
            let is_known = match fault.cause {
                FaultCause::MissingValues(_) | FaultCause::MissingMarker => true,
                // Otherwise the user wants these rows in Doris, and a resync would not be the remedy.
                FaultCause::DroppedPartition => policy.drops == Drops::Follow,
                FaultCause::Statement | FaultCause::Cascade | FaultCause::LostKey | FaultCause::Settings => false,
            };

            fault.severity = if is_stand_in && is_known {
                Severity::Problem
            } else if is_stand_in || policy.marks_truncates {
                Severity::Warning
            } else {
                Severity::Ignored
            };
        }
    }

    pub(crate) fn add(&mut self, cause: FaultCause, is_in_new_table: bool) {
        let kind = core::mem::discriminant(&cause);
        match self.0.iter_mut().find(|fault| core::mem::discriminant(&fault.cause) == kind) {
            Some(known) => known.is_in_new_table |= is_in_new_table,
            None => self.0.push(Fault { cause, severity: Severity::Warning, is_in_new_table }),
        }
    }

    /// The history's current rows start again: it was emptied, or got a truncate marker.
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// A rebuild has created a new, empty table.
    pub(crate) fn new_table_created(&mut self) {
        for fault in &mut self.0 {
            fault.is_in_new_table = false;
        }
    }

    /// The new table of a rebuild has replaced the history.
    pub(crate) fn replaced(&mut self) {
        self.0.retain(|fault| fault.is_in_new_table);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rebuild_removes_only_the_faults_that_its_new_table_lacks() {
        let mut faults = HistoryFaults::default();
        faults.add(FaultCause::Cascade, true);

        faults.new_table_created();
        faults.add(FaultCause::MissingValues("a".to_owned()), true);
        faults.add(FaultCause::MissingValues("b".to_owned()), false);
        faults.replaced();

        let causes = Vec::from_iter(faults.0.iter().map(|fault| &fault.cause));
        assert_eq!(causes, [&FaultCause::MissingValues("a".to_owned())]);
    }
}
