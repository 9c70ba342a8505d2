//! Stores what the health check last saw of each Doris table's partitions and columns.
//!
//! The write that lets the pipeline itself replace a table also removes its entry, so no crash causes a false alarm.
//! The columns have a key of their own, from which the write before a schema change removes those that it changes.

use serde::{Deserialize, Serialize};

use super::change::named;
use super::{Backend, Store, StoreError, encode};
use crate::name::QualifiedName;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Versions {
    /// The name, ID and version of a few partitions.
    pub(crate) partitions: Vec<(String, u64, u64)>,
    /// Only for a table with more partitions than those.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) all: Option<PartitionSums>,
    /// The sequence number of the table's last change at that time, if it is known. It shows whether a table that
    /// was empty has been loaded since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) last: Option<i64>,
    /// The columns that the pipeline loads, in their order in Doris.
    #[serde(skip)]
    pub(crate) columns: Vec<SeenColumn>,
}

/// The name of a column in lower case, and its ID if Doris tells it.
pub(crate) type SeenColumn = (String, Option<u32>);

/// Describes any number of partitions in a fixed size.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PartitionSums {
    /// The ID of the partition that a retention drops first.
    pub(crate) oldest: u64,
    /// The greatest name.
    pub(crate) up_to: String,
    /// The sum of the names' hashes.
    pub(crate) names: u64,
    pub(crate) ids: u64,
    pub(crate) versions: u64,
}

fn key(table: &QualifiedName) -> String {
    named("remark/versions/", &table.database, &table.table)
}

pub(super) fn columns_key(table: &QualifiedName) -> String {
    named("remark/columns/", &table.database, &table.table)
}

pub(super) fn keys(table: &QualifiedName) -> [String; 2] {
    [key(table), columns_key(table)]
}

impl<B: Backend + ?Sized> Store<B> {
    pub(crate) fn versions(&self, table: &QualifiedName) -> Result<Option<Versions>, StoreError> {
        let Some(versions) = self.decoded(&key(table))? else { return Ok(None) };
        Ok(Some(Versions { columns: self.seen_columns(table)?, ..versions }))
    }

    pub(super) fn seen_columns(&self, table: &QualifiedName) -> Result<Vec<SeenColumn>, StoreError> {
        Ok(self.decoded(&columns_key(table))?.unwrap_or_default())
    }

    /// Replaces or removes entries, in one write.
    pub(crate) fn set_versions(&mut self, tables: &[(QualifiedName, Option<Versions>)]) -> Result<(), StoreError> {
        let mut values = Vec::new();
        let mut removed = Vec::new();
        for (table, versions) in tables {
            match versions {
                Some(versions) => values.push(encode(&key(table), versions)?),
                None => removed.push(key(table)),
            }
            match versions.as_ref().map(|versions| &versions.columns).filter(|columns| !columns.is_empty()) {
                Some(columns) if *columns == self.seen_columns(table)? => {}
                Some(columns) => values.push(encode(&columns_key(table), columns)?),
                None => removed.push(columns_key(table)),
            }
        }
        if tables.is_empty() { Ok(()) } else { self.stage(&values, &removed) }
    }
}
