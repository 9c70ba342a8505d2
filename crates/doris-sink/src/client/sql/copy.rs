//! Copies rows between two tables inside Doris, in bounded ranges of their sequence numbers.
//!
//! The copies keep their sequence numbers, so in an upsert table they never overwrite a newer row.

use super::Sql;
use super::fresh::Rows;
use super::literal;
use super::queries::number;
use super::write::{Affects, Write};

use crate::client::catalog::name;
use crate::client::is_shard;
use crate::error::SinkError;
use crate::load_clock::{self, LOADED_AT};
use crate::table::{APPEND_SEQ, ExistingColumn, Mode, SEQUENCE_COL, quote_name};

/// Selects rows of a target table by shard, sequence number, key range and SQL condition.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct RowSet<'a> {
    /// The database of the table.
    pub database: &'a str,
    /// The target table.
    pub table: &'a str,
    /// Its mode, which determines the column with the sequence numbers.
    pub mode: Mode,
    /// The shard of a merged table; `None` for all rows.
    pub shard: Option<&'a str>,
    /// The exclusive lower bound of the sequence numbers.
    pub after: Option<i64>,
    /// The inclusive upper bound of the sequence numbers.
    pub up_to: Option<i64>,
    condition: Option<&'a str>,
    range: Option<&'a str>,
}

/// The value to write to a column of the destination table when rows are copied.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Copied<'a> {
    /// The value of this column of the original table.
    Column(&'a str),
    /// The value of the column with the same name in the original table, or this text if that value is NULL.
    OrElse(&'a str),
    /// This text in every row.
    Text(&'a str),
    /// The time at which a row counts as loaded now.
    LoadTime,
    /// The result of this SQL expression.
    Computed(&'a str),
}

impl<'a> RowSet<'a> {
    /// All rows of a table, or of one of its shards.
    #[must_use]
    pub const fn new((database, table): (&'a str, &'a str), mode: Mode, shard: Option<&'a str>) -> Self {
        Self { database, table, mode, shard, after: None, up_to: None, condition: None, range: None }
    }

    /// Restricts the set to rows with a sequence number above `after`.
    #[must_use]
    pub fn after(self, after: Option<i64>) -> Self {
        Self { after: self.after.max(after), ..self }
    }

    /// Restricts the set to rows with a sequence number of at most `up_to`.
    #[must_use]
    pub fn up_to(self, up_to: Option<i64>) -> Self {
        Self { up_to: self.up_to.into_iter().chain(up_to).min(), ..self }
    }

    /// Restricts the set to rows that meet an SQL condition.
    #[must_use]
    pub const fn matching(self, condition: &'a str) -> Self {
        Self { condition: Some(condition), ..self }
    }

    /// Restricts the set to rows in a [key range](crate::client::KeyRange).
    #[must_use]
    pub const fn within(self, range: Option<&'a str>) -> Self {
        Self { range, ..self }
    }

    /// The quoted name of the column with the sequence numbers.
    #[must_use]
    pub fn sequence(self) -> String {
        quote_name(if self.mode.holds_current_rows() { SEQUENCE_COL } else { APPEND_SEQ })
    }

    pub(crate) const fn has_condition(self) -> bool {
        self.condition.is_some()
    }

    /// The SQL condition that selects these rows, without the `up_to` bound on sequence numbers.
    pub(crate) fn filter(self) -> Option<String> {
        let after = self.after.map(|after| format!("{} > {after}", self.sequence()));
        let terms = [
            self.shard.map(is_shard),
            self.range.map(str::to_owned),
            after,
            self.condition.map(|condition| format!("({condition})")),
        ];
        terms.into_iter().flatten().reduce(|all, term| format!("{all} AND {term}"))
    }

    /// The table name and `WHERE` clause that select these rows, for use after `FROM`.
    #[must_use]
    pub fn sql(self) -> String {
        let table = name(self.database, self.table);
        let sequence = self.sequence();
        // Rows that were written before the pipeline existed may have a NULL sequence number.
        let up_to = self.up_to.map(|up_to| match self.after {
            None if self.mode.holds_current_rows() => format!("({sequence} <= {up_to} OR {sequence} IS NULL)"),
            _ => format!("{sequence} <= {up_to}"),
        });
        let terms = Vec::from_iter(self.filter().into_iter().chain(up_to));
        if terms.is_empty() { table } else { format!("{table} WHERE {}", terms.join(" AND ")) }
    }
}

impl Sql<'_> {
    /// Whether any of these rows exists.
    pub async fn has_any(self, rows: RowSet<'_>) -> Result<bool, SinkError> {
        self.exists(&format!("checking for rows in {}.{}", rows.database, rows.table), &rows.sql()).await
    }

    /// The number of rows, and a checksum of their values in these columns.
    pub async fn checksum(self, rows: RowSet<'_>, columns: &[String]) -> Result<[Option<String>; 2], SinkError> {
        let texts =
            Vec::from_iter(columns.iter().map(|name| format!("CAST({} AS STRING)", quote_name(name)))).join(", ");
        let sql =
            format!("SELECT COUNT(*) AS n, SUM(murmur_hash3_32(CONCAT_WS('\x01', {texts}))) AS s FROM {}", rows.sql());
        let sums = self.client.port.read("comparing the keys of two tables", Rows::Live, &sql).await?;
        Ok(["n", "s"].map(|name| sums.text(0, name).map(str::to_owned)))
    }

    /// The shards to which these rows of a merged table belong.
    pub async fn shards_of(self, rows: RowSet<'_>) -> Result<Vec<String>, SinkError> {
        let sql = format!("SELECT `_ms_shard` FROM {} GROUP BY `_ms_shard`", rows.sql());
        let all = self.client.port.read("listing shards", Rows::Live, &sql).await?;
        Ok((0..all.len()).filter_map(|row| all.text(row, "_ms_shard")).map(str::to_owned).collect())
    }

    /// The number of `rows` for each value of a text column.
    pub async fn count_by(self, rows: RowSet<'_>, column: &str) -> Result<Vec<(String, u64)>, SinkError> {
        let column = quote_name(column);
        let sql = format!("SELECT {column} AS v, COUNT(*) AS n FROM {} GROUP BY {column}", rows.sql());
        let all = self.client.port.read("counting rows", Rows::Live, &sql).await?;
        let group = |row| Some((all.text(row, "v")?.to_owned(), all.text(row, "n")?.parse().ok()?));
        Ok((0..all.len()).filter_map(group).collect())
    }

    /// Those `rows` of a history that follow its last truncate marker.
    pub async fn since_truncation(self, rows: RowSet<'_>) -> Result<RowSet<'_>, SinkError> {
        let what = format!("checking for rows in {}.{}", rows.database, rows.table);
        let sql = format!("SELECT MAX({}) FROM {}", rows.sequence(), rows.matching("`_ms_op` = 't'").sql());
        Ok(rows.after(number(&what, &self.client.port.read(&what, Rows::Live, &sql).await?)?))
    }

    /// Whether one of the `rows` of a history meets a `condition`, and none of the later ones has its `key`.
    pub async fn has_current(self, rows: RowSet<'_>, key: &[String], condition: &str) -> Result<bool, SinkError> {
        let what = format!("checking for rows in {}.{}", rows.database, rows.table);
        let sequence = rows.sequence();
        let key = Vec::from_iter(key.iter().map(|name| quote_name(name))).join(", ");
        let columns = format!("MAX({sequence}) AS l, MAX(IF({condition}, {sequence}, 0)) AS m");
        self.exists(&what, &format!("(SELECT {columns} FROM {} GROUP BY {key}) t WHERE l = m", rows.sql())).await
    }

    /// The distinct values of `rows` in some text columns.
    pub async fn distinct<const N: usize>(
        self,
        rows: RowSet<'_>,
        columns: [&str; N],
    ) -> Result<Vec<[String; N]>, SinkError> {
        let list = columns.map(quote_name).join(", ");
        let sql = format!("SELECT {list} FROM {} GROUP BY {list}", rows.sql());
        let all = self.client.port.read("listing values", Rows::Live, &sql).await?;
        Ok((0..all.len()).map(|row| columns.map(|name| all.text(row, name).unwrap_or_default().to_owned())).collect())
    }

    /// The result of an SQL `expression` for any one of the `rows`.
    pub async fn sample(self, rows: RowSet<'_>, expression: &str) -> Result<Option<String>, SinkError> {
        let sql = format!("SELECT {expression} FROM {} LIMIT 1", rows.sql());
        Ok(self.client.port.read("reading a value", Rows::Live, &sql).await?.scalar().map(str::to_owned))
    }

    /// The number of these rows.
    pub async fn count_all(self, rows: RowSet<'_>) -> Result<u64, SinkError> {
        self.counted("counting copied rows", &format!("SELECT COUNT(*) FROM {}", rows.sql())).await
    }

    /// Copies one batch of `rows` into the table `to`: the `limit` rows with the lowest sequence numbers, including
    /// ties.
    ///
    /// Returns the highest sequence number copied, or `None` if this was the last batch. The call is safe to repeat.
    pub async fn copy_rows(
        self,
        rows: RowSet<'_>,
        (to, columns): (&str, &[(&str, Copied<'_>)]),
        limit: u64,
    ) -> Result<Option<i64>, SinkError> {
        let (last, is_empty) = self.batch(rows, limit).await?;
        if !is_empty {
            self.copy_all(rows.up_to(last), (to, columns)).await?;
        }
        Ok(last)
    }

    /// The highest sequence number among the first `limit` of `rows`. `None` if there are fewer.
    pub async fn last_of_batch(self, rows: RowSet<'_>, limit: u64) -> Result<Option<i64>, SinkError> {
        Ok(self.batch(rows, limit).await?.0)
    }

    /// The same, and whether there are no rows.
    async fn batch(self, rows: RowSet<'_>, limit: u64) -> Result<(Option<i64>, bool), SinkError> {
        let what = format!("copying rows of {}.{}", rows.database, rows.table);
        let sequence = rows.sequence();
        let first = format!("SELECT {sequence} AS n FROM {} ORDER BY {sequence} LIMIT {limit}", rows.sql());
        let found = self
            .client
            .port
            .read(&what, Rows::Live, &format!("SELECT MAX(n) AS m, COUNT(*) AS c FROM ({first}) t"))
            .await?;

        let is_full = found.text(0, "c") == Some(&*limit.to_string());
        let last = found.text(0, "m").and_then(|last| last.parse().ok()).filter(|_| is_full);
        Ok((last, found.text(0, "c") == Some("0")))
    }

    /// Copies `rows` into the table `to` with one statement. The call is safe to repeat.
    pub async fn copy_all(
        self,
        rows: RowSet<'_>,
        (to, columns): (&str, &[(&str, Copied<'_>)]),
    ) -> Result<(), SinkError> {
        self.copy_into(rows, (rows.database, to), columns).await
    }

    /// The same, for a table in any database. `columns` may give the copies another sequence number.
    pub async fn copy_into(
        self,
        rows: RowSet<'_>,
        (database, to): (&str, &str),
        columns: &[(&str, Copied<'_>)],
    ) -> Result<(), SinkError> {
        let what = format!("copying rows of {}.{}", rows.database, rows.table);
        let sequence = rows.sequence();
        let keeps_names = columns.iter().all(|(name, value)| !matches!(value, Copied::Column(from) if from != name));
        let copies = RowSet { database, table: to, condition: None, range: rows.range.filter(|_| keeps_names), ..rows };
        let keeps_sequence = columns.iter().all(|(name, _)| *name != SEQUENCE_COL);
        let value = |(column, value): &(&str, Copied<'_>)| match value {
            Copied::Column(from) => quote_name(from),
            Copied::OrElse(text) => format!("COALESCE({}, {})", quote_name(column), literal(text)),
            Copied::Text(text) => literal(text),
            Copied::LoadTime => literal(&load_clock::text(load_clock::now())),
            Copied::Computed(sql) => (*sql).to_owned(),
        };
        let hidden = (rows.mode.holds_current_rows() && keeps_sequence).then_some(sequence);
        let names =
            Vec::from_iter(columns.iter().map(|(column, _)| quote_name(column)).chain(hidden.clone())).join(", ");
        let values = Vec::from_iter(columns.iter().map(value).chain(hidden)).join(", ");
        self.insert(&what, copies, (&names, &values), Some(&rows.sql())).await
    }

    /// Appends a delete for each `key` whose last row among the `rows` of a history is none, or without a key for each row. The deletes get that row's
    /// values, and this sequence number and time. They have no binlog position. A repeated call adds nothing.
    pub async fn append_deletes(
        self,
        rows: RowSet<'_>,
        key: &[String],
        columns: &[ExistingColumn],
        (sequence, time): (i64, &str),
    ) -> Result<(), SinkError> {
        let value = |column: &ExistingColumn| match &*column.name {
            APPEND_SEQ => Some(sequence.to_string()),
            "_ms_op" => Some(literal("d")),
            "_ms_ts" => Some(literal(time)),
            LOADED_AT => Some(literal(&load_clock::text(load_clock::now()))),
            "_ms_gtid" | "_ms_file" | "_ms_pos" | "_ms_row" => None,
            name => Some(quote_name(name)),
        };
        let (names, values): (Vec<_>, Vec<_>) =
            columns.iter().filter_map(|column| Some((quote_name(&column.name), value(column)?))).unzip();

        let number = rows.sequence();
        let key = Vec::from_iter(key.iter().map(|name| quote_name(name))).join(", ");
        let last = format!("SELECT MAX({number}) FROM {} GROUP BY {key}", rows.sql());
        let is_last = if key.is_empty() { String::new() } else { format!(" AND {number} IN ({last})") };
        let from = format!("{} AND `_ms_op` <> 'd'{is_last}", rows.sql());

        let what = format!("adding deletes to {}.{}", rows.database, rows.table);
        let deletes = RowSet { condition: None, after: sequence.checked_sub(1), up_to: Some(sequence), ..rows };
        self.insert(&what, deletes, (&names.join(", "), &values.join(", ")), Some(&from)).await
    }

    /// Inserts `values` as one row into an append table, unless the table already has a row that matches `row`.
    pub async fn append_once(self, row: RowSet<'_>, values: &[(String, String)]) -> Result<(), SinkError> {
        let (names, values): (Vec<_>, Vec<_>) =
            values.iter().map(|(name, value)| (quote_name(name), literal(value))).unzip();
        let what = format!("adding a row to {}.{}", row.database, row.table);
        self.insert(&what, row, (&names.join(", "), &values.join(", ")), None).await
    }

    /// Writes `rows`: one for each row of `from`, or else a single one. An append table gets them only once.
    async fn insert(
        self,
        what: &str,
        rows: RowSet<'_>,
        (names, values): (&str, &str),
        from: Option<&str>,
    ) -> Result<(), SinkError> {
        let database = rows.database;
        let mut into = name(rows.database, rows.table);
        if rows.mode.is_history() {
            let label = self.next_label(what, database, &rows.sql()).await?;
            if self.has_any(rows).await? {
                return Ok(());
            }
            into = format!("{into} WITH LABEL {label}");
        }
        let mut session = self.writing_session(what).await?;
        let (source, affects) = match from {
            Some(from) => {
                let hint = self.fresh_hint(what, &mut session).await?;
                (format!("SELECT {hint}{values} FROM {from}"), Affects::Selected(from))
            }
            None => (format!("VALUES ({values})"), Affects::Exactly(1)),
        };
        let sql = &format!("INSERT INTO {into} ({names}) {source}");
        let wait = Some(self.client.options.give_up);
        self.client.fence_holds().await?;
        self.write_rows(&mut session, Write { what, database, sql, affects, wait }).await?;
        session.close().await;
        Ok(())
    }
}
