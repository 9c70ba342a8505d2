//! What the state keeps of tables that are behind the stream.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::offset::{SourceOffset, XaCheckpoint};
use crate::schema::ident::QualifiedName;

/// Marks a table whose targets store their own positions, and do not decide where the stream restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Parking {
    /// Where to read from. It is anchored at or before every position to which recovery can return a target.
    pub(crate) xa: XaCheckpoint,
    pub(crate) cause: String,
    /// The source time up to which the table is current, in Unix seconds.
    pub(crate) as_of: u64,
    /// The names that the source has given the table since.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) successors: BTreeSet<QualifiedName>,
}

/// Where the stream can restart without the tables that Doris has kept waiting. A start parks these tables.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Floor {
    /// The end of the checkpoint that this belongs to. Earlier releases write checkpoints without replacing it.
    pub(crate) end: SourceOffset,
    pub(crate) offset: SourceOffset,
    pub(crate) xa: XaCheckpoint,
    /// The source time of the oldest waiting table, in Unix seconds.
    pub(crate) as_of: u64,
}
