//! Stores which columns were loaded in clear text before a mask or an exclusion was added.

use serde::{Deserialize, Serialize};

use crate::delivery::TableMode;

/// A target that has clear text in a hidden column. The entry stays until neither the target nor its dated tables have
/// any.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Exposure {
    pub(crate) source: (String, String),
    pub(crate) sink: (String, String),
    pub(crate) mode: TableMode,
    pub(crate) shard: Option<String>,
    pub(crate) column: String,
    /// The highest sequence number of such a row.
    pub(crate) up_to: i64,
    /// The tables in which the last search found such values, each with the SQL statement that removes them.
    pub(crate) found: Vec<(String, String)>,
}
