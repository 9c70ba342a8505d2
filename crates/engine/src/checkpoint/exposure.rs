//! Stores which columns were loaded in clear text before a mask or an exclusion was added.

use serde::{Deserialize, Serialize};

use crate::delivery::TableMode;

/// A target that still holds clear text in a masked or excluded column. The entry is kept until the clear text is
/// removed from both the target and its dated backup tables.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Exposure {
    pub(crate) source: (String, String),
    pub(crate) sink: (String, String),
    pub(crate) mode: TableMode,
    pub(crate) shard: Option<String>,
    pub(crate) column: String,
    /// The highest sequence number that a row with clear text can have.
    pub(crate) up_to: i64,
    /// The tables in which the last search found clear text, each with the SQL statement that removes the clear text.
    pub(crate) found: Vec<(String, String)>,
}
