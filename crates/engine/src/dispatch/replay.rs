//! Limits a binlog replay to the tables whose targets resume after a quarantine. All other tables have already
//! processed these transactions.

use super::{Dispatcher, Mapped};
use crate::checkpoint::resume::ReplayHead;
use crate::delivery::TableMode;
use crate::schema::ident::QualifiedName;
use crate::topology::TableEvent;

impl Dispatcher {
    /// The position at which the replay ends (the head). It stays set until every resumed target has committed up to
    /// it.
    pub(crate) fn replay_head(&self) -> Option<&ReplayHead> {
        self.replay_head.as_deref()
    }

    pub(crate) fn set_replay_head(&mut self, head: Option<ReplayHead>) {
        self.replay_head = head.map(Box::new);
    }

    /// Whether the stream has yet to reach the end of the replay.
    pub(crate) fn is_replaying(&self) -> bool {
        self.replay_head().is_some_and(|head| !self.merge.judged().is_superset(&head.offset))
    }

    /// Whether the open transaction is part of the replay.
    #[inline]
    pub(super) fn is_replayed(&self) -> bool {
        self.replay_head().is_some_and(|head| {
            self.cursor.transaction.as_ref().is_some_and(|open| head.offset.contains(&open.origin.txn))
        })
    }

    /// Whether the open transaction is being replayed and this table has no resumed target.
    pub(super) fn is_replayed_for_others(&self, table: usize) -> bool {
        let is_resumed = |head: &ReplayHead| self.numbers_of(table).into_iter().any(|no| head.targets.contains(&no));
        self.is_replayed() && !self.replay_head().is_some_and(is_resumed)
    }

    /// Whether every target of the table with this ID already has the rows of the open transaction.
    pub(super) fn has_rows_of(&self, table_id: u64) -> bool {
        matches!(self.cursor.maps.get(&table_id), Some(Mapped::Captured { table, .. }) if self.has_passed(*table))
    }

    /// Records that a table's quarantined upsert targets miss the upcoming repair of foreign key cascades. Cascaded
    /// changes are not in the binlog, so a replay cannot restore them.
    pub(crate) fn note_cascade_round(&mut self, table: &QualifiedName) {
        let stops = self.topology.find(table).into_iter().flat_map(|table| self.topology.resumable_of(table));
        let is_upsert =
            |no| self.topology.destination(no).is_ok_and(|destination| destination.mode == TableMode::Upsert);
        let missed = stops.filter(|stop| !stop.missed_cascades && is_upsert(stop.target));
        self.events.extend(missed.map(|stop| TableEvent::CascadesMissed(stop.target)));
    }
}
