//! The stored intention to remove from Doris the rows of a source table that was dropped or renamed.

use super::new_table::ShadowRows;
use crate::name::QualifiedName;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Removal {
    pub(crate) source: QualifiedName,
    /// The upsert target.
    pub(crate) table: QualifiedName,
    pub(crate) shard: Option<String>,
    /// The label of the last load, which must be visible first.
    pub(crate) last: Option<String>,
    /// The deletion time that `keep_deleted` writes to the rows.
    pub(crate) mark: String,
    pub(crate) kept_up_to: Option<i64>,
    /// Whether all rows of a renamed shard must be kept, because the source may remove them before they are read again.
    #[serde(default)]
    pub(crate) keeps_all: bool,
    pub(crate) cause: RemovalCause,
    /// Whether `schema.drops` removes the rows. If not, they are loaded again under the table's new name.
    pub(crate) empties: bool,
    /// The new table name and shard name of a renamed shard. The rows that must be kept are copied there.
    pub(crate) heir: Option<(QualifiedName, String)>,
    /// The table that gets those rows otherwise.
    pub(crate) dated: String,
    /// The highest sequence number that is copied.
    pub(crate) copied: Option<i64>,
    /// Set if the source no longer has the rows, and Doris keeps them: the sequence number of the drop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) dropped_at: Option<i64>,
    /// Whether the target has missed changes, so that the source may have deleted some of those rows before.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) has_gap: bool,
    /// Until this Unix time, another table may take the place of the dropped one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) delayed_until: Option<u64>,
    /// Whether the shard's claim may be released, because another pipeline has waited for it.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) is_offered: bool,
    /// Set for a work table that the original may take first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) shadow: Option<Box<ShadowRows>>,
}

impl Removal {
    /// Drops the work table of a shadow table.
    pub(crate) fn of_work_table(source: &QualifiedName, table: &QualifiedName, shadow: Option<ShadowRows>) -> Self {
        Self {
            source: source.clone(),
            table: table.clone(),
            shard: None,
            last: None,
            mark: String::new(),
            kept_up_to: None,
            keeps_all: false,
            cause: RemovalCause::Dropped,
            empties: false,
            heir: None,
            dated: String::new(),
            copied: None,
            dropped_at: None,
            has_gap: false,
            delayed_until: None,
            is_offered: false,
            shadow: shadow.map(Box::new),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RemovalCause {
    Dropped,
    Renamed,
    /// The binlog does not show what happened. With `has_new_tables`, the table may have been renamed to one of them.
    Unknown {
        has_new_tables: bool,
    },
}
