//! Indexes the tables that need attention, so that no operation has to visit all tables.

use std::collections::BTreeSet;

use crate::delivery::TargetOffset;
use crate::merge::{GroupId, Merge};

/// Sets derived from the tables' states.
#[derive(Debug)]
pub(super) struct Index {
    pub(super) not_live: BTreeSet<GroupId>,
    /// Tables that may still drop binlog changes because a finished chunk already contains them.
    pub(super) marked: BTreeSet<GroupId>,
    /// Tables with a full table scan in progress.
    pub(super) whole: BTreeSet<GroupId>,
    /// Tables that were delivered beyond the stream's position before a restart, grouped by how far. There are few
    /// distinct positions.
    pub(super) ahead: Vec<(TargetOffset, BTreeSet<GroupId>)>,
}

impl Index {
    pub(super) const fn new() -> Self {
        Self { not_live: BTreeSet::new(), marked: BTreeSet::new(), whole: BTreeSet::new(), ahead: Vec::new() }
    }

    /// Sets or clears the position, beyond the stream's, up to which a table was already delivered.
    pub(super) fn set_ahead(&mut self, table: GroupId, place: Option<&TargetOffset>) {
        self.ahead.retain_mut(|(_, tables)| !(tables.remove(&table) && tables.is_empty()));
        let Some(place) = place else { return };
        match self.ahead.iter_mut().find(|(at, _)| at == place) {
            Some((_, tables)) => drop(tables.insert(table)),
            None => self.ahead.push((place.clone(), BTreeSet::from([table]))),
        }
    }
}

impl<R> Merge<R> {
    /// Updates the index after a table was added or removed, or its Done ranges changed.
    pub(super) fn reindex(&mut self, id: GroupId) {
        let table = self.tables.get(id);
        for (set, is_in) in [
            (&mut self.index.not_live, table.is_some_and(|t| !t.ranges.is_live())),
            (&mut self.index.marked, table.is_some_and(|t| t.ranges.watermarks() > 0)),
            (&mut self.index.whole, table.is_some_and(|t| t.whole.is_some())),
        ] {
            if is_in {
                set.insert(id)
            } else {
                set.remove(&id)
            };
        }
    }

    /// The tables with an incomplete snapshot, ordered by id.
    pub(crate) fn not_live(&self) -> impl ExactSizeIterator<Item = GroupId> + '_ {
        self.index.not_live.iter().copied()
    }

    /// Whether every change of a table is emitted, regardless of its key.
    #[inline]
    pub(crate) fn is_plain(&self, table: GroupId) -> bool {
        let look = || {
            self.tables
                .get(table)
                .is_some_and(|t| t.ahead.is_none() && t.ranges.is_live() && t.ranges.watermarks() == 0)
        };
        // Check the index first: with thousands of tables, a table lookup costs several cache misses.
        let all_are = self.index.not_live.is_empty() && self.index.marked.is_empty() && self.index.ahead.is_empty();
        #[cfg(any(debug_assertions, feature = "mutants"))]
        assert!(!all_are || look(), "the index is out of date");
        all_are || look()
    }
}
