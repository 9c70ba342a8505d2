//! Tracks the tables that are behind the main stream. They keep their steps, rebuilds and sweeps.
//!
//! | Rule | Without it |
//! |---|---|
//! | A table is stored as parked before a checkpoint leaves it behind | a restart rewinds all tables, and misses XA rows |
//! | It stays so until it has committed up to where it rejoined | the same |
//! | A resync waits until then, unless it truncates | a history misses changes |
//! | A table that will take its place in Doris waits too | rows show twice, or kept rows are lost |
//! | When it is dropped, the catalog is asked for its name | a table that was created again goes unnoticed |

use super::Topology;
use crate::checkpoint::TableWrite;
use crate::checkpoint::parking::Parking;
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::name::QualifiedName;

impl Topology {
    pub(crate) fn parking(&self, name: &QualifiedName) -> Option<&Parking> {
        self.sources.get(name)?.notes.parked.as_deref()
    }

    pub(crate) fn parked(&self) -> impl Iterator<Item = (&QualifiedName, &Parking)> {
        self.parked.iter().filter_map(|name| Some((name, self.parking(name)?)))
    }

    /// What the status of a stopped pipeline says of a parked table.
    pub(crate) fn describe_parking(&self, name: &QualifiedName) -> Option<String> {
        let Parking { cause, as_of, .. } = self.parking(name)?;
        Some(format!(
            "it has to catch up, because {cause}. It does so after the next start, and needs the binlogs since {}",
            super::names::utc(*as_of)
        ))
    }

    /// Stores or removes the parking records of these tables in one write.
    pub(super) fn set_parking(&mut self, tables: Vec<(QualifiedName, Option<Parking>)>) -> Result<(), RunError> {
        let mut updates = Vec::new();
        for (name, parking) in tables {
            // A table that has caught up has applied its statements.
            if parking.is_none() && !self.is_idle(&name) {
                self.source_mut(&name)?.notes.departed = None;
            }
            self.source_mut(&name)?.notes.parked = parking.map(Box::new);
            self.forget_applied_drops(&name)?;
            updates.push(self.build_update(&name, [])?);
        }

        if !updates.is_empty() {
            self.persist(TableWrite::Updates(updates));
        }
        Ok(())
    }

    /// Forgets that a table is parked, because none of its targets will catch up. Returns whether it was.
    pub(super) fn abandon_parking(&mut self, name: &QualifiedName) -> Result<bool, RunError> {
        Ok(self.source_mut(name)?.notes.parked.take().is_some())
    }

    pub(super) fn reindex_parking(&mut self, name: &QualifiedName) {
        if self.parking(name).is_some() {
            self.parked.insert(name.clone());
        } else {
            self.parked.remove(name);
        }
    }

    /// Whether the next barrier may change a target, so that its loads must be committed first.
    pub(crate) fn awaits_barrier(&self, no: TargetNo) -> bool {
        self.source_of(no).is_ok_and(|name| self.pending.contains(name))
            || self.destination(no).is_ok_and(|destination| self.aliased.contains(&destination.name))
    }

    /// Whether a table may have uncommitted changes at a barrier.
    pub(crate) fn misses_barriers(&self, name: &QualifiedName) -> bool {
        self.parked.contains(name) || self.stuck.contains(name)
    }
}
