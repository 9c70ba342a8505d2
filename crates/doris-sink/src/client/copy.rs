//! Copies rows between two upsert tables inside Doris.
//!
//! The rows keep their sequence numbers, so they lose against every newer row, and a statement can be repeated.

use super::DorisClient;
use super::catalog::name;
use super::sql::literal;
use crate::classify::{StatementRefusal, classify_statement};
use crate::error::SinkError;
use crate::table::{SEQUENCE_COL, quote_name};

impl DorisClient {
    /// Copies the next rows of `from` into `to`, which must have all of its columns, and sets `column` to `value` where it is
    /// NULL. These are the `limit` rows with the lowest sequence numbers above `after`, and others with the same numbers.
    /// Returns the highest number copied, or `None` if no row is left.
    ///
    /// # Errors
    /// As for [`sweep`](Self::sweep).
    #[doc(hidden)]
    pub async fn copy_as_deleted(
        &self,
        database: &str,
        (from, to): (&str, &str),
        (after, limit): (Option<i64>, u64),
        (column, value): (&str, &str),
    ) -> Result<Option<i64>, SinkError> {
        let what = format!("copying the deleted rows of {database}.{from}");
        let Some(table) = self.describe_table(database, from).await? else { return Ok(None) };
        let sequence = quote_name(SEQUENCE_COL);
        let rows = format!("FROM {} WHERE {sequence} > {}", name(database, from), after.unwrap_or(-1));
        let query = format!("SELECT MAX(n) FROM (SELECT {sequence} AS n {rows} ORDER BY {sequence} LIMIT {limit}) t");
        let mut session = self.inserting_session(&what).await?;
        let answer = session.query_all(&query).await.map_err(|error| self.sql.refused(&query, &what, error))?;
        let last = Self::number(&what, &answer)?;
        if let Some(last) = last {
            let others = table.columns.iter().filter(|other| !other.name.eq_ignore_ascii_case(column));
            let others = Vec::from_iter(others.map(|other| quote_name(&other.name))).join(", ");
            let (to, column, value) = (name(database, to), quote_name(column), literal(value));
            let insert = format!(
                "INSERT INTO {to} ({others}, {column}, {sequence}) SELECT {others}, COALESCE({column}, {value}), \
                 {sequence} {rows} AND {sequence} <= {last}"
            );
            self.fence_holds().await?;
            if let Err(error) = session.execute(&insert).await
                && !matches!(
                    error.server_error().map(|e| classify_statement(&e.message)),
                    Some(StatementRefusal::VisibleLater)
                )
            {
                return Err(self.statement_failed(what, error));
            }
        }
        session.close().await;
        Ok(last)
    }
}
