//! The queue of removals: rows that dropped or renamed tables have left in Doris.
//!
//! | Rule | Without it |
//! |---|---|
//! | A removal is stored before its table is released | a crash leaves the rows permanently |
//! | A start cancels a removal whose rows have a writer | a crash between these writes, or a new route, loses rows |
//! | The removals of one Doris table run in order | kept rows miss the second of two renames |
//! | No successor is added meanwhile | the removal deletes its rows |
//! | The Doris table is not copied meanwhile | the copy brings the rows back |
//! | The removal of a dropped table's whole target is delayed, and a successor cancels it | a nightly reload leaves a table each night |
//! | The removal of a shard is delayed while another pipeline waits for it | the rows of a table that moves are missing |

use super::{Description, TableAction, Topology};
use crate::checkpoint::{DetachedTable, Removal, RemovalCause, TableWrite};
use crate::name::QualifiedName;

pub(crate) const BEING_REMOVED: &str = "it was dropped or renamed, and its rows are still to be removed from Doris";

impl Topology {
    pub(crate) fn removals(&self) -> impl Iterator<Item = (u32, &Removal)> {
        self.removals.iter().map(|(id, removal)| (*id, removal))
    }

    /// The first removal in the queue of a Doris table.
    pub(crate) fn removal_in(&self, table: &QualifiedName) -> Option<u32> {
        self.removals()
            .find(|(_, it)| *it.table.database == *table.database && *it.table.table == *table.table)
            .map(|(id, _)| id)
    }

    /// Whether a table may join this Doris table only after a removal.
    pub(super) fn awaits_removal(
        &self,
        table: &QualifiedName,
        joining: &Description,
        renewal: Option<&DetachedTable>,
    ) -> bool {
        let shard = joining.notes.shard(&QualifiedName::new(&table.database, &table.table));
        // A new name may be that of a renamed shard, whose rows would show twice.
        let is_new = renewal.is_none_or(|it| it.gone || !it.altered || it.is_heir());
        self.removals.values().filter(|it| it.table == *table).any(|it| {
            it.shard.as_deref().zip(shard).is_none_or(|(removed, own)| removed == own)
                || is_new && it.cause != RemovalCause::Dropped
        })
    }

    pub(super) fn queue_removal(&mut self, removal: Removal) {
        // A restart can read the statement again.
        let last = self.removals.values().rfind(|it| it.table == removal.table);
        if last.is_some_and(|it| (&it.shard, it.cause, &it.heir) == (&removal.shard, removal.cause, &removal.heir)) {
            return;
        }

        let last_id = self.removals.keys().chain(self.delayed_removals.keys()).max();
        let id = last_id.map_or(0, |id| id.saturating_add(1));
        if removal.delayed_until.is_some() {
            self.cancel_delayed_removal(&removal.table, removal.shard.as_deref());
        }
        self.store_removal(id, removal);
    }

    /// Cancels the delayed removals of rows that get a writer.
    pub(super) fn cancel_delayed_removal(&mut self, table: &QualifiedName, shard: Option<&str>) {
        let overlaps = |it: &Removal| it.table == *table && it.shard.as_deref().zip(shard).is_none_or(|(a, b)| a == b);
        let cancelled = Vec::from_iter(self.delayed_removals.extract_if(.., |_, removal| overlaps(removal)));
        for (id, _) in cancelled {
            self.persist(TableWrite::Removal(id, None));
        }
    }

    /// A delayed removal whose time has come. It still waits while a table may be about to take the place.
    pub(crate) fn due_removal(&self, now: u64) -> Option<u32> {
        let is_wanted = |it: &Removal| {
            self.sources.contains_key(&it.source)
                || self.joining().any(|table| table.routes.iter().any(|(route, _)| *route == it.table))
        };
        let mut due = self.delayed_removals.iter().filter(|(_, it)| it.delayed_until <= Some(now));
        due.find(|(_, it)| !is_wanted(it)).map(|(id, _)| *id)
    }

    pub(super) fn removal_due(&mut self, id: u32) {
        let Some(removal) = self.delayed_removals.remove(&id) else { return };
        if self.is_written(&removal.table, removal.shard.as_deref()) {
            return self.persist(TableWrite::Removal(id, None));
        }
        self.store_removal(id, Removal { delayed_until: None, ..removal });
    }

    fn store_removal(&mut self, id: u32, removal: Removal) {
        self.persist(TableWrite::Removal(id, Some(Box::new(removal.clone()))));
        if removal.delayed_until.is_some() {
            self.removals.remove(&id);
            self.delayed_removals.insert(id, removal);
        } else {
            self.removals.insert(id, removal);
            self.actions.push(TableAction::Remove(id));
        }
    }

    pub(super) fn removal_advanced(&mut self, id: u32, rest: Option<Box<Removal>>) {
        if let Some(rest) = rest {
            return self.store_removal(id, *rest);
        }

        self.removals.remove(&id);
        self.persist(TableWrite::Removal(id, None));
    }

    pub(super) fn resume_removals(&mut self) {
        let is_taken = |it: &&Removal| self.is_written(&it.table, it.shard.as_deref());
        for Removal { table, shard, .. } in Vec::from_iter(self.delayed_removals.values().filter(is_taken).cloned()) {
            self.cancel_delayed_removal(&table, shard.as_deref());
        }

        for (id, removal) in self.removals.clone() {
            let writer = self.tables.clash(&removal.table.to_string(), removal.shard.as_deref());
            if writer.is_some_and(|no| !self.destination(*no).is_ok_and(super::Destination::is_unprepared)) {
                tracing::info!(table = %removal.table, shard = removal.shard, "the pending removal of rows is cancelled, because a table loads them again");
                self.removal_advanced(id, None);
            } else {
                self.actions.push(TableAction::Remove(id));
            }
        }
    }
}
