//! What rebuilds leave to be cleaned up in Doris: temporary tables, and changes that are in two tables.

use serde::{Deserialize, Serialize};

use crate::name::QualifiedName;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Leftover {
    pub(crate) table: QualifiedName,
    /// `None` if another table has all of its rows, or if the user has asked to empty the target.
    pub(crate) rescue: Option<Rescue>,
}

/// How a leftover table is kept if it has rows that exist nowhere else.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Rescue {
    pub(crate) source: QualifiedName,
    pub(crate) dated: String,
    /// Whether the source can supply all rows again, apart from marked rows and the changes in a history.
    pub(crate) is_reproducible: bool,
    /// The table that got the same changes, and the first sequence number of those. No rescue is needed while it is intact.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) original: Option<(String, Option<i64>)>,
}

impl Leftover {
    pub(crate) const fn expendable(table: QualifiedName) -> Self {
        Self { table, rescue: None }
    }
}

/// The changes that a history and its dated table have both received during a rebuild.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Overlap {
    pub(crate) history: String,
    /// Their lowest possible sequence number.
    pub(crate) from: i64,
}
