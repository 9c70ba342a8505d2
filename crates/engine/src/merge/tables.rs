//! A map from IDs to tables.

use crate::merge::{GroupId, Table};

/// Tables sorted by id. Ids are sequential, so a table's index is usually its id minus the first id.
pub(crate) struct Tables(Vec<(GroupId, Table)>);

impl Tables {
    pub(crate) const fn new() -> Self {
        Self(Vec::new())
    }

    /// Returns the table's index, or its insertion point.
    #[inline]
    fn find(&self, id: GroupId) -> Result<usize, usize> {
        let first = self.0.first().map_or(0, |(first, _)| first.0);
        let likely = usize::try_from(id.0.wrapping_sub(first)).unwrap_or(usize::MAX);
        match self.0.get(likely) {
            Some((at, _)) if *at == id => Ok(likely),
            _ => self.0.binary_search_by_key(&id, |(at, _)| *at),
        }
    }

    #[inline]
    pub(crate) fn get(&self, id: GroupId) -> Option<&Table> {
        self.0.get(self.find(id).ok()?).map(|(_, table)| table)
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, id: GroupId) -> Option<&mut Table> {
        let at = self.find(id).ok()?;
        self.0.get_mut(at).map(|(_, table)| table)
    }

    /// Adds a table, replacing any with the same id.
    pub(crate) fn insert(&mut self, id: GroupId, table: Table) {
        self.remove(id);
        if let Err(at) = self.find(id) {
            self.0.insert(at, (id, table));
        }
    }

    pub(crate) fn remove(&mut self, id: GroupId) -> Option<Table> {
        self.find(id).ok().map(|at| self.0.remove(at).1)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (GroupId, &Table)> {
        self.0.iter().map(|(id, table)| (*id, table))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::merge::{RangeSet, RangeState};

    #[test]
    fn tables_are_found_whatever_their_ids() {
        let table = |ahead| Table {
            ranges: RangeSet::whole(RangeState::Unread),
            keep_emitting: ahead,
            ahead: None,
            whole: None,
        };
        let mut tables = Tables::new();
        for id in [5, 4, 6, 9, u32::MAX, 0, 7, 5] {
            assert!(tables.get(GroupId(8)).is_none());
            tables.insert(GroupId(id), table(id == 7));
            assert!(tables.get_mut(GroupId(id)).is_some_and(|t| t.keep_emitting == (id == 7)));
        }
        assert!(tables.remove(GroupId(6)).is_some() && tables.remove(GroupId(6)).is_none());
        assert_eq!(tables.iter().map(|(id, _)| id.0).collect::<Vec<_>>(), [0, 4, 5, 7, 9, u32::MAX]);
        assert!([0, 4, 5, 7, 9, u32::MAX].iter().all(|id| tables.get(GroupId(*id)).is_some()));
    }
}
