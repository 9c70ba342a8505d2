//! Removes rows with `TRUNCATE` and `DELETE`.

use super::Removal;
use crate::client::Shard;
use crate::client::catalog::name;
use crate::client::load::transaction::range;
use crate::error::{Kind, SinkError};

impl Removal<'_> {
    /// Truncates a table.
    ///
    /// # Errors
    /// Fails if the SQL statement fails.
    pub async fn truncate(self, database: &str, table: &str) -> Result<(), SinkError> {
        let sql = format!("TRUNCATE TABLE {}", name(database, table));
        let what = &format!("emptying {database}.{table}");
        self.bypassing_bin(&sql, |sql| async move { self.client.port.query(what, &sql).await.map(drop) }).await
    }

    /// Deletes the rows in the inclusive sequence number range `seq` from a staging table.
    ///
    /// # Errors
    /// Fails if the SQL statement fails.
    pub async fn empty_staging(self, database: &str, staging: &str, seq: (i64, i64)) -> Result<(), SinkError> {
        let selected = format!("{} WHERE {}", name(database, staging), range(seq));
        self.client.sql().delete_rows(&format!("emptying {database}.{staging}"), database, &selected).await
    }

    /// Deletes the rows of a table that meet all `terms`. Doris allows only comparisons of a column with constants.
    ///
    /// # Errors
    /// Fails if the SQL statement fails.
    pub async fn delete_where(self, database: &str, table: &str, terms: &[String]) -> Result<(), SinkError> {
        let selected = format!("{} WHERE {}", name(database, table), terms.join(" AND "));
        self.client.sql().delete_rows(&format!("erasing rows of {database}.{table}"), database, &selected).await
    }

    /// Deletes a shard's rows in an inclusive range of sequence numbers from an append target, and returns their count.
    ///
    /// All loads in that range must already be visible, and no later row may use a sequence number in it. The call is
    /// then safe to repeat.
    ///
    /// # Errors
    /// Returns an `is_retryable` error if the SQL port is unreachable or the removal is not visible yet, and a
    /// permanent error if Doris rejects a statement.
    pub async fn delete_shard_history(self, shard: Shard<'_>, numbers: (i64, i64)) -> Result<u64, SinkError> {
        let rows = self.client.sql().count_shard_history(shard, numbers).await?;
        if rows == 0 {
            return Ok(0);
        }
        let what = format!("removing the rows of a shard from {}.{}", shard.database, shard.table);
        self.client.sql().delete_rows(&what, shard.database, &shard.history(numbers)).await?;
        match self.client.sql().count_shard_history(shard, numbers).await? {
            0 => Ok(rows),
            left => Err(SinkError::new(Kind::GaveUp { what, text: format!("{left} of them are still visible") })),
        }
    }
}
