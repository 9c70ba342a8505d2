//! Stores why the query for a history's current rows may not return the rows of the source.

use serde::{Deserialize, Serialize};

use crate::config::{Drops, SchemaPolicy};
use crate::schema::ident::QualifiedName;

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
    target: QualifiedName,
    cause: FaultCause,
    severity: Severity,
    /// Whether the new table of a running rebuild has the fault too.
    is_in_new_table: bool,
}

/// The faults of one source table's histories. Each history has at most one of each kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct HistoryFaults(Vec<Fault>);

impl HistoryFaults {
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn of<'f>(&'f self, target: &'f QualifiedName) -> impl Iterator<Item = &'f FaultCause> {
        self.0.iter().filter(move |fault| fault.target == *target).map(|fault| &fault.cause)
    }

    /// The most serious fault of a history, unless all are ignored.
    pub(crate) fn worst(&self, target: &QualifiedName) -> Option<(&FaultCause, Severity)> {
        let reported = self.0.iter().filter(|fault| fault.target == *target && fault.severity != Severity::Ignored);
        reported.max_by_key(|fault| fault.severity).map(|fault| (&fault.cause, fault.severity))
    }

    /// Sets the severity of each fault from the table's settings. Call it after `add`, and when they may have changed.
    pub(crate) fn judge(&mut self, policy: SchemaPolicy, is_stand_in: impl Fn(&QualifiedName) -> bool) {
        for fault in &mut self.0 {
            let is_known = match fault.cause {
                FaultCause::MissingValues(_) | FaultCause::MissingMarker => true,
                // Otherwise an upsert target would keep these rows too.
                FaultCause::DroppedPartition => policy.drops == Drops::Follow,
                FaultCause::Statement | FaultCause::Cascade | FaultCause::LostKey | FaultCause::Settings => false,
            };

            let is_stand_in = is_stand_in(&fault.target);
            fault.severity = if is_stand_in && is_known {
                Severity::Problem
            } else if is_stand_in || policy.marks_truncates {
                Severity::Warning
            } else {
                Severity::Ignored
            };
        }
    }

    pub(crate) fn add(&mut self, target: &QualifiedName, cause: FaultCause, is_in_new_table: bool) {
        let kind = core::mem::discriminant(&cause);
        let is_same = |fault: &&mut Fault| fault.target == *target && core::mem::discriminant(&fault.cause) == kind;

        match self.0.iter_mut().find(is_same) {
            Some(known) => known.is_in_new_table |= is_in_new_table,
            None => self.0.push(Fault { target: target.clone(), cause, severity: Severity::Warning, is_in_new_table }),
        }
    }

    /// The history's current rows start again: it was emptied, or got a truncate marker.
    pub(crate) fn clear(&mut self, target: &QualifiedName) {
        self.0.retain(|fault| fault.target != *target);
    }

    /// A rebuild has created a new, empty table.
    pub(crate) fn new_table_created(&mut self, target: &QualifiedName) {
        for fault in self.0.iter_mut().filter(|fault| fault.target == *target) {
            fault.is_in_new_table = false;
        }
    }

    /// The new table of a rebuild has replaced the history.
    pub(crate) fn replaced(&mut self, target: &QualifiedName) {
        self.0.retain(|fault| fault.target != *target || fault.is_in_new_table);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rebuild_removes_only_the_faults_that_its_new_table_lacks() {
        let history = QualifiedName::new("d", "t");
        let other = QualifiedName::new("d", "u");
        let mut faults = HistoryFaults::default();
        faults.add(&other, FaultCause::Statement, false);
        faults.add(&history, FaultCause::Cascade, true);

        faults.new_table_created(&history);
        faults.add(&history, FaultCause::MissingValues("a".to_owned()), true);
        faults.add(&history, FaultCause::MissingValues("b".to_owned()), false);
        faults.replaced(&history);

        assert_eq!(Vec::from_iter(faults.of(&history)), [&FaultCause::MissingValues("a".to_owned())]);
        assert_eq!(Vec::from_iter(faults.of(&other)), [&FaultCause::Statement]);
    }
}
