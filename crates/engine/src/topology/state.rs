//! The states of source tables and destinations. Only this module's parent and siblings can change them.

use std::sync::Arc;

use millstream_binlog::{Position, TableSchema};

use super::Policy;
use super::event::Description;
use crate::checkpoint::Sweep;
use crate::checkpoint::{Altering, DetachedTable, Quarantine, Rebuild, Step, TableNotes, TargetUpdate};
use crate::delivery::{TableMode, TargetNo, TargetState};
use crate::mutants::Broken;
use crate::schema::ident::QualifiedName;

/// A table that `source.tables` matches.
#[derive(Clone, Debug)]
pub(crate) struct SourceTable {
    pub(crate) state: CaptureState,
    /// Empty unless it is captured.
    pub(super) targets: Vec<TargetNo>,
    /// The table's notes while it is captured.
    pub(crate) notes: TableNotes,
    /// Its former targets and notes, while it is not captured.
    pub(crate) renewal: Option<Box<DetachedTable>>,
    /// Why it could not be captured the last time. It stays while the table is described again.
    pub(crate) refusal: Option<String>,
}

impl SourceTable {
    pub(super) fn new(state: CaptureState) -> Self {
        Self { state, targets: Vec::new(), notes: TableNotes::default(), renewal: None, refusal: None }
    }

    /// Its notes, also while it is not captured.
    pub(crate) fn past(&self) -> &TableNotes {
        self.renewal.as_ref().map_or(&self.notes, |renewal| &renewal.notes)
    }

    /// Its routes to Doris tables that another pipeline must release first.
    pub(crate) fn awaited(&self) -> &[(QualifiedName, TableMode)] {
        if let CaptureState::Refused { awaited } = &self.state { awaited } else { &[] }
    }

    pub(crate) const fn is_captured(&self) -> bool {
        matches!(self.state, CaptureState::Captured { .. })
    }
}

/// Only `Captured` and the reason of `Refused` are stored. A start describes every other table again.
#[derive(Clone, Debug)]
pub(crate) enum CaptureState {
    /// The catalog is being read. An answer with another ticket is out of date.
    Describing { ticket: u64 },
    /// It is added at the first barrier after its fence, unless a statement about it comes first.
    Described(Box<Description>),
    /// It is not in the catalog. If the binlog does not drop it up to this position, a privilege is missing.
    Invisible { until: Position },
    /// Its new destinations are being created, during a barrier.
    Creating { description: Box<Description>, barrier: Box<super::Barrier> },
    /// It cannot be captured. A statement about it, a resync request or a start describes it again. So does the
    /// release of the `awaited` Doris tables, which another pipeline owns.
    Refused { awaited: Vec<(QualifiedName, TableMode)> },
    /// Its rows go to the targets that are not quarantined. If there is none, statements are not applied and `schema` may be out of
    /// date.
    Captured { schema: Arc<TableSchema>, whole: bool },
}

impl CaptureState {
    pub(super) const REFUSED: Self = Self::Refused { awaited: Vec::new() };
}

/// A destination has one target, and is numbered like it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DestinationId(u32);

impl DestinationId {
    pub(super) const fn of(target: TargetNo) -> Self {
        Self(target.0)
    }
}

/// The route from one source table into one destination. It keeps its number when its table is replaced or resynced.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) source: QualifiedName,
    pub(super) destination: DestinationId,
}

/// A table in Doris, or one shard of a merged table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Destination {
    /// The table that readers see.
    pub(crate) name: QualifiedName,
    /// Its name in that table, if that is a merged one.
    pub(crate) shard: Option<Arc<str>>,
    pub(crate) mode: TableMode,
    pub(crate) state: DestinationState,
    /// Set while loads go into a new table that will replace it.
    pub(crate) rebuild: Option<Rebuild>,
    /// Set from the start of a refill until its stale rows are removed.
    pub(crate) sweep: Option<Sweep>,
    /// Its full table scan was interrupted: it is emptied and read again at the next barrier. Not stored, since a start sees that the scan
    /// is not complete.
    pub(crate) interrupted: bool,
    /// It is quarantined, and is rebuilt at the next barrier. Not stored, since a start sees that the time has come.
    pub(super) retry_due: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DestinationState {
    Open,
    /// Statements run in Doris, one at a time. It gets no load until the last one is done.
    Altering(Altering),
    /// Its rebuild, or the refill before a sweep, has all rows, and the last loads are being committed. Stored as `Open`.
    Draining,
    /// It gets no rows until it is resynced or retried.
    Quarantined(Quarantine),
}

impl Destination {
    /// `notes` are those of its source table.
    pub(super) fn new(name: QualifiedName, mode: TableMode, notes: &TableNotes) -> Self {
        Self {
            shard: notes.shard((&name.database, &name.table)).map(Arc::from),
            name,
            mode,
            state: DestinationState::Open,
            rebuild: None,
            sweep: None,
            interrupted: false,
            retry_due: false,
        }
    }

    /// The table that loads go into.
    pub(crate) fn loads_into(&self) -> &str {
        self.rebuild.as_ref().map_or(&self.name.table, |rebuild| &rebuild.table)
    }

    pub(crate) const fn altering(&self) -> Option<&Altering> {
        if let DestinationState::Altering(change) = &self.state { Some(change) } else { None }
    }

    pub(crate) const fn quarantine(&self) -> Option<&Quarantine> {
        if let DestinationState::Quarantined(why) = &self.state { Some(why) } else { None }
    }

    pub(crate) const fn is_quarantined(&self) -> bool {
        self.quarantine().is_some()
    }

    /// Whether its loads wait for a statement in Doris.
    pub(crate) const fn is_held(&self) -> bool {
        matches!(self.state, DestinationState::Altering(_) | DestinationState::Draining)
    }

    /// Whether it is still to be emptied.
    pub(crate) fn is_reset(&self) -> bool {
        self.altering().is_some_and(|change| change.steps.contains(&Step::Reset))
    }

    /// Whether its table is created or emptied before it gets its next row.
    pub(super) fn begins_empty(&self) -> bool {
        let empties = |step: &Step| matches!(step, Step::Create | Step::Reset | Step::Clear);
        self.altering().is_some_and(|change| change.steps.iter().any(empties))
    }

    pub(crate) const fn is_changing(&self) -> bool {
        self.is_held() || self.has_last_step()
    }

    /// Whether a swap or a sweep follows when its snapshot is complete.
    pub(crate) const fn has_last_step(&self) -> bool {
        self.rebuild.is_some() || self.sweep.is_some()
    }

    pub(super) fn is_atomic(&self, policy: &Policy) -> bool {
        policy.atomic.as_deref() == Some(&*self.name.database)
    }

    /// Gives up its rebuild and its rewrite, and returns the tables that are left over.
    pub(super) fn abandon_rebuild(&mut self) -> Vec<QualifiedName> {
        let rebuilt = self.rebuild.take().map(|rebuild| QualifiedName::new(&self.name.database, &rebuild.table));
        rebuilt.into_iter().chain(self.rewritten_table()).collect()
    }

    pub(super) fn stored(&self, no: TargetNo, state: Option<TargetState>) -> TargetUpdate {
        TargetUpdate {
            no,
            name: self.name.clone(),
            mode: self.mode,
            state,
            quarantine: self.quarantine().cloned(),
            altering: self.altering().cloned(),
            rebuild: self.rebuild.clone(),
            sweep: self.sweep,
            last: None,
        }
    }
}

/// Whether a target's rows are loaded, held or dropped: a copy of its destination's state for the row path. Only the topology opens or
/// holds a gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Gate {
    takes_rows: bool,
    holds_loads: bool,
}

impl Gate {
    pub(crate) const CLOSED: Self = Self { takes_rows: false, holds_loads: false };
    #[cfg(test)]
    pub(crate) const OPEN: Self = Self { takes_rows: true, holds_loads: false };

    pub(super) fn of(destination: &Destination, policy: &Policy) -> Self {
        // For the atomic database the stream pauses instead.
        let holds_loads =
            destination.is_held() && !destination.is_atomic(policy) && policy.rules.hold(Broken::SchemaHolds);
        Self { takes_rows: !destination.is_quarantined(), holds_loads }
    }

    pub(crate) const fn takes_rows(self) -> bool {
        self.takes_rows
    }

    /// Whether its rows wait, because its table is being changed.
    pub(crate) const fn holds_loads(self) -> bool {
        self.holds_loads
    }
}
