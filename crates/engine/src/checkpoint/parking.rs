//! What the state keeps of tables that are behind the stream.

use serde::{Deserialize, Serialize};

use crate::name::QualifiedName;
use crate::offset::{SourceOffset, TxnId, XaCheckpoint};

/// Marks a table whose targets store their own positions, and do not decide where the stream restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Parking {
    /// Where to read from. It is anchored at or before every position to which recovery can return a target.
    pub(crate) xa: XaCheckpoint,
    pub(crate) cause: String,
    /// The source time up to which the table is current, in Unix seconds.
    pub(crate) as_of: u64,
    /// Set for a new table that has never caught up: the transaction that gave it its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) named_by: Option<TxnId>,
}

/// A DROP or RENAME that the main cursor has passed, and that is not applied to its table yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Departed {
    /// The table's last name, if it was renamed.
    pub(crate) name: Option<QualifiedName>,
    pub(crate) is_dropped: bool,
    /// The last of these statements, and its transaction.
    pub(crate) statement: String,
    pub(crate) txn: Option<TxnId>,
    /// Whether the table has changes that no catch-up will read.
    pub(crate) has_unread_changes: bool,
    /// Whether another table with its old name has changes.
    pub(crate) is_name_reused: bool,
}

/// Where the stream can restart without the tables that Doris has kept waiting. A start parks these tables.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Floor {
    /// The end of the checkpoint that this belongs to. It is void once that checkpoint is replaced.
    pub(crate) end: SourceOffset,
    pub(crate) offset: SourceOffset,
    pub(crate) xa: XaCheckpoint,
    /// The source time of the oldest waiting table, in Unix seconds.
    pub(crate) as_of: u64,
}
