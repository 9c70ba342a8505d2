//! What a table's notes say about the rows and columns that the source drops.

use millstream_doris_sink::Mode;
use serde::{Deserialize, Serialize};

use super::{DAY, TableNotes};
use crate::checkpoint::Marker;
use crate::config::{Drops, SchemaPolicy};
use crate::name::QualifiedName;
use crate::schema::shape::DELETED_AT;

/// An upsert target may have rows of dropped partitions, and no condition selects them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DroppedRows {
    pub(crate) marker: Marker,
    /// Whether the target may still apply the statements. If not, its next sweep or swap finds the rows by their keys.
    pub(crate) is_pending: bool,
    /// If the old table of a rebuild is frozen at the statement: the columns that tell a row from a new one with its key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) compared: Vec<String>,
    /// Whether such new rows can have arrived without row events.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) is_exchanged: bool,
}

impl TableNotes {
    /// What becomes of the data that the source drops. `None` while the targets keep it unmarked, because an earlier
    /// release has begun that and the user has not chosen since.
    pub(crate) const fn drops(&self, policy: SchemaPolicy) -> Option<Drops> {
        if self.awaits_choice && !policy.names_drops { None } else { Some(policy.drops) }
    }

    /// Records a statement that removes rows from the upsert target `sink`, which has yet to apply it.
    pub(crate) fn expect_drop(&mut self, sink: &QualifiedName, marker: &Marker) {
        let new =
            || DroppedRows { marker: marker.clone(), is_pending: true, compared: Vec::new(), is_exchanged: false };
        self.target_mut(sink).dropped.get_or_insert_with(new);
    }

    /// Records that only a comparison of keys can find the dropped rows of `sink`.
    pub(crate) fn miss_drop(&mut self, sink: &QualifiedName, marker: &Marker) {
        self.expect_drop(sink, marker);
        self.give_up_drops(sink);
    }

    /// Records that the rows of a missed drop also differ from their successors in these `columns`.
    pub(crate) fn compare_dropped_rows(&mut self, sink: &QualifiedName, columns: Vec<String>) {
        if let Some(dropped) = &mut self.target_mut(sink).dropped {
            dropped.compared = columns;
        }
    }

    /// Records that a missed drop has replaced the rows of a partition.
    pub(crate) fn miss_exchange(&mut self, sink: &QualifiedName) {
        if let Some(dropped) = &mut self.target_mut(sink).dropped {
            dropped.is_exchanged = true;
        }
    }

    /// Records that `sink` will not apply the statements that it expects.
    pub(crate) fn give_up_drops(&mut self, sink: &QualifiedName) {
        if let Some(dropped) = &mut self.target_mut(sink).dropped {
            dropped.is_pending = false;
        }
    }

    /// The columns that `sink` still has, and whose values belong in a dated table.
    pub(crate) fn dropped_columns(&self, sink: &QualifiedName) -> Vec<String> {
        self.target(sink).kept.of(Mode::Upsert).iter().filter(|name| *name != DELETED_AT).cloned().collect()
    }

    /// Whether the binlog has shown that the table was created less than a day before `now`.
    pub(crate) fn is_scratch(&self, now: u64) -> bool {
        self.created_at.is_some_and(|at| now.saturating_sub(at) < DAY)
    }
}
