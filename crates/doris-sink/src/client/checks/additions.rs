//! Reports how replication affects the rollups, views and row policies that users have added to targets.

use std::collections::{BTreeMap, BTreeSet};

use super::Checks;
use crate::error::SinkError;

impl Checks<'_> {
    /// The database and the name of each table with a row policy. The list is empty if the account may not see them.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable.
    pub async fn tables_with_row_policies(self) -> Result<BTreeSet<(String, String)>, SinkError> {
        let all = match self.client.port.query("listing row policies", "SHOW ROW POLICY").await {
            Err(error) if !error.is_retryable() => return Ok(BTreeSet::new()),
            result => result?,
        };
        let table = |row| Some((all.text(row, "DbName")?.to_owned(), all.text(row, "TableName")?.to_owned()));
        Ok((0..all.len()).filter_map(table).collect())
    }

    /// Warnings for these tables, which are grouped by database. What the account may not list is omitted: row policies
    /// need ADMIN_PRIV.
    pub async fn warnings_about_additions(self, tables: &BTreeMap<&str, Vec<&str>>) -> Vec<String> {
        let restricted = self.tables_with_row_policies().await.unwrap_or_default();
        let mut warnings = Vec::new();
        for (&database, tables) in tables {
            for &table in tables {
                if restricted.contains(&(database.to_owned(), table.to_owned())) {
                    warnings.push(format!(
                        "{database}.{table} has a row policy, which does not cover the copies that millstream makes \
                         (ms_new_*, ms_stage_*, *_until_*, *_ms_dropped). Grant restricted users SELECT_PRIV on single \
                         tables, not on the database. Dropped data is copied only once you set schema.drops"
                    ));
                }
                // A table that does not answer must not block the other checks.
                let rollups = tokio::time::timeout(
                    core::time::Duration::from_secs(5),
                    self.client.catalog().has_rollups(database, table),
                );
                if matches!(rollups.await, Ok(Ok(true))) {
                    warnings.push(format!(
                        "{database}.{table} has rollups or synchronous materialized views. A rebuild, a layout copy or \
                         a TRUNCATE removes them, and Doris may reject column changes, partial updates and deletes. \
                         Prefer an asynchronous materialized view"
                    ));
                }
            }
        }
        warnings
    }
}
