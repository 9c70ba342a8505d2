//! The sweep: removes the rows of an upsert table whose sequence numbers show that a new snapshot did not write them.
//!
//! It inserts delete markers that carry a sequence number, so a repeated or delayed statement never removes a newer
//! row. `DELETE` is not safe here: Doris ignores the sequence column for it, so it would remove newer rows too.

use super::Removal;
use crate::classify::FatalCause;
use crate::client::RowSet;
use crate::client::catalog::name;
use crate::client::sql::literal;
use crate::client::sql::queries::row_count;
use crate::client::sql::write::{Affects, Write};
use crate::error::{Kind, SinkError};
use crate::load_clock::{self, LOADED_AT};
use crate::table::{DELETE_SIGN, FoundTable, SEQUENCE_COL, quote_name};
use crate::verify::{Layout, SinkKey};

/// The most rows that one statement removes.
const ROWS_PER_STATEMENT: u64 = 1_000_000;

const RANGE_RETRIES: u8 = 6;

/// What a sweep does with a stale row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StaleRows<'a> {
    /// Deletes it.
    Delete,
    /// Deletes the row only if the named column is NULL.
    DeleteUnmarked(&'a str),
    /// Keeps it, and sets `column` to `value` if it is NULL.
    Mark {
        /// The column that holds the time of the deletion.
        column: &'a str,
        /// The time, as Doris reads a DATETIME.
        value: &'a str,
    },
}

/// The table and `WHERE` clause that select the stale rows, and the statement that removes some of them.
fn statements(
    table: &str,
    found: &FoundTable,
    up_to: i64,
    only: Option<&str>,
    stale: StaleRows<'_>,
    hint: &str,
) -> [String; 2] {
    let sequence = quote_name(SEQUENCE_COL);
    let mut rows = format!("{table} WHERE {sequence} <= {up_to}");
    rows.extend(only.map(|condition| format!(" AND {condition}")));
    if let StaleRows::DeleteUnmarked(column) | StaleRows::Mark { column, .. } = stale {
        rows.push_str(&format!(" AND {} IS NULL", quote_name(column)));
    }
    let copied = found.table.columns.iter().filter(|c| match stale {
        StaleRows::Mark { column, .. } => !c.name.eq_ignore_ascii_case(column),
        // Doris checks NOT NULL for a delete marker too.
        _ => c.key || !c.nullable && !found.filled.contains(&c.name),
    });
    // A marked row has changed, and so counts as loaded now.
    let read =
        |name: &str| if name == LOADED_AT { literal(&load_clock::text(load_clock::now())) } else { quote_name(name) };
    let values = Vec::from_iter(copied.clone().map(|column| read(&column.name))).join(", ");
    let copied = copied.map(|column| quote_name(&column.name)).collect::<Vec<_>>().join(", ");
    let (column, value) = match stale {
        StaleRows::Mark { column, value } => (quote_name(column), literal(value)),
        _ => (quote_name(DELETE_SIGN), "1".to_owned()),
    };
    [
        rows.clone(),
        format!(
            "INSERT INTO {table} ({copied}, {column}, {sequence}) SELECT {hint}{values}, {value}, {up_to} FROM \
             {rows} LIMIT {ROWS_PER_STATEMENT}"
        ),
    ]
}

impl Removal<'_> {
    /// Removes those `rows` of an upsert table whose sequence numbers are at most `up_to`, and returns how many there
    /// were. Every load with such numbers must be visible. The call is safe to repeat, and never affects a newer row.
    ///
    /// # Errors
    /// Returns an `is_retryable` error if the SQL port is unreachable or the removal is not visible yet, and a permanent
    /// error if the table does not exist or Doris rejects a statement.
    pub async fn sweep(self, rows: RowSet<'_>, up_to: i64, stale: StaleRows<'_>) -> Result<u64, SinkError> {
        let table = (rows.database, rows.table);
        let found = self.swept_table(table).await?;
        if rows.has_condition() {
            // The work must not grow with the rest of the table.
            return self.sweep_where(table, &found, up_to, rows.filter().as_deref(), stale).await;
        }

        let mut after = Vec::new();
        let mut total = 0_u64;
        let mut failures = 0_u8;
        loop {
            let next = async {
                let range = self.client.sql().key_range(rows, &found.table.columns, &after, ROWS_PER_STATEMENT).await?;
                let filter = rows.within(range.condition.as_deref()).filter();
                Ok::<_, SinkError>((self.sweep_where(table, &found, up_to, filter.as_deref(), stale).await?, range.end))
            };
            match next.await {
                Ok((removed, None)) => return Ok(total.saturating_add(removed)),
                Ok((removed, Some(end))) => {
                    total = total.saturating_add(removed);
                    after = end;
                    failures = 0;
                }
                // Retry this key range here, because a retry by the caller would restart from the first range.
                Err(error) if error.is_retryable() && !after.is_empty() && failures < RANGE_RETRIES => {
                    failures = failures.saturating_add(1);
                    tokio::time::sleep(self.client.options.retry_cap).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Like [`sweep`](Self::sweep), for the rows with one key.
    ///
    /// # Errors
    /// As for [`sweep`](Self::sweep).
    pub async fn sweep_key(
        self,
        table: (&str, &str),
        (layout, key): (&Layout, &SinkKey),
        up_to: i64,
        stale: StaleRows<'_>,
    ) -> Result<u64, SinkError> {
        self.sweep_where(table, &self.swept_table(table).await?, up_to, Some(&layout.is_key(key)), stale).await
    }

    async fn swept_table(self, (database, table): (&str, &str)) -> Result<FoundTable, SinkError> {
        self.client.catalog().find_table(database, table).await?.ok_or_else(|| {
            let what = format!("removing stale rows from {database}.{table}");
            let text = "the table does not exist".to_owned();
            SinkError::new(Kind::Refused { what, cause: FatalCause::UnknownTable, text })
        })
    }

    async fn sweep_where(
        self,
        (database, table): (&str, &str),
        found: &FoundTable,
        up_to: i64,
        only: Option<&str>,
        stale: StaleRows<'_>,
    ) -> Result<u64, SinkError> {
        let what = format!("removing stale rows from {database}.{table}");
        let mut session = self.client.sql().writing_session(&what).await?;
        let hint = self.client.sql().fresh_hint(&what, &mut session).await?;
        let [selected, insert] = statements(&name(database, table), found, up_to, only, stale, &hint);
        let count = format!("SELECT COUNT(*) FROM {selected}");
        let failed = |error| self.client.port.refused(&count, &what, error);
        let mut first = None;
        let mut before = None;
        loop {
            let left = row_count(&what, &session.query_all(&count).await.map_err(failed)?)?;
            let total = *first.get_or_insert(left);
            if left == 0 {
                session.close().await;
                return Ok(total);
            }
            if before.replace(left).is_some_and(|before| left >= before) {
                let text = format!("{left} of them are still visible");
                return Err(SinkError::new(Kind::GaveUp { what, text }));
            }
            for _ in 0..left.div_ceil(ROWS_PER_STATEMENT) {
                self.client.fence_holds().await?;
                let affects = Affects::Selected(&selected);
                let wait = Some(self.client.options.give_up);
                self.client
                    .sql()
                    .write_rows(&mut session, Write { what: &what, database, sql: &insert, affects, wait })
                    .await?;
            }
            session.execute("SYNC").await.map_err(failed)?;
        }
    }
}
