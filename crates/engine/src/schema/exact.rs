//! Reads the ENUM and SET labels and the defaults that `information_schema` does not show exactly.
//!
//! `information_schema` is in utf8mb3, so it shows `?` for every 4-byte character. It also rounds a FLOAT default to six
//! digits and mangles binary ones. The queries here need only the SELECT privilege, and no rows in the table.

use std::sync::Arc;

use millstream_binlog::{Charset, Column, ColumnType, TableSchema};
use millstream_wire::{Connection, Error, Flavor, ResultSet};

use crate::schema::charset::as_shown;
use crate::schema::default::ColumnDefault;
use crate::schema::hidden::has_column_name;
use crate::schema::ident::quoted;
use crate::schema::lock_wait;

/// Whether a statement gave up waiting for a lock on its table.
pub(crate) fn is_locked(error: &Error) -> bool {
    error.server_error().is_some_and(|e| matches!(e.code, 1205 | 1213))
}

/// The labels of an ENUM or SET.
pub(crate) fn labels(ty: &ColumnType) -> Option<&Arc<[String]>> {
    if let ColumnType::Enum { labels, .. } | ColumnType::Set { labels, .. } = ty { Some(labels) } else { None }
}

/// Whether a `?` in `text` may stand for another character of this column.
fn may_hide_characters(column: &Column, text: &str) -> bool {
    text.contains('?') && (column.charset.max_char_bytes() == 4 || column.charset == Charset::Binary)
}

/// The table that is being read.
struct Table<'c> {
    connection: &'c mut Connection,
    /// The quoted table name.
    name: String,
}

/// Corrects the labels and defaults of a table. Returns the columns whose labels cannot be determined. With
/// `texts_only`, only values that contain `?` are corrected.
///
/// # Errors
/// The connection breaks, or the table [is locked](is_locked).
pub(crate) async fn correct(
    connection: &mut Connection,
    schema: &mut TableSchema,
    defaults: &mut [ColumnDefault],
    excluded: &[String],
    texts_only: bool,
) -> Result<Vec<String>, Error> {
    let mariadb = connection.version().is_mariadb();
    let mut table = Table { connection, name: format!("{}.{}", quoted(&schema.database), quoted(&schema.table)) };
    let mut unknown = Vec::new();
    for (column, default) in
        schema.columns.iter_mut().zip(defaults).filter(|(c, _)| !has_column_name(&c.name, excluded))
    {
        match table.labels(column).await? {
            Some(exact) => column.ty = exact,
            None => unknown.push(column.name.clone()),
        }
        let ColumnDefault::Text(shown) = &*default else { continue };
        let is_inexact = match column.ty {
            ColumnType::Float => shown != "0",
            ColumnType::Binary { .. } | ColumnType::VarBinary { .. } => !shown.starts_with("0x"),
            // MariaDB escapes some characters.
            _ => mariadb && shown.contains('\\'),
        };
        if may_hide_characters(column, shown) || is_inexact && !texts_only {
            *default = table.default(column).await?.map_or(ColumnDefault::Unknown, ColumnDefault::Text);
        }
    }
    Ok(unknown)
}

/// An expression as UTF-8 bytes, whatever the session's result character set is.
fn utf8(expression: &str) -> String {
    format!("CAST(CONVERT({expression} USING utf8mb4) AS BINARY)")
}

/// Finds label `number` in a query result. The label must match the catalog's version, `shown`, because the table may
/// have been altered in the meantime.
fn find_label(rows: &ResultSet, number: u64, shown: &str, is_set: bool) -> Option<String> {
    let row = (0..rows.len()).find(|row| rows.text(*row, "n") == Some(&number.to_string()))?;
    let text = rows.text(row, "label")?;
    // A SET value may contain other members too. They are listed in definition order.
    let before = rows.text(row, "skip").and_then(|skip| skip.parse().ok()).unwrap_or(0);
    let label = if is_set { text.split(',').nth(before)? } else { text };
    (as_shown(label) == as_shown(shown)).then(|| label.to_owned())
}

impl Table<'_> {
    /// Runs a query without waiting long for a table lock. `None` if the server rejects it.
    async fn query(&mut self, statement: &str) -> Result<Option<ResultSet>, Error> {
        match lock_wait::query(self.connection, statement).await {
            Err(e) if is_locked(&e) || e.is_retryable() || !e.is_connection_usable() => Err(e),
            rows => Ok(rows.ok()),
        }
    }

    async fn default(&mut self, column: &Column) -> Result<Option<String>, Error> {
        let default = format!("DEFAULT(d.{})", quoted(&column.name));
        let value = match column.ty {
            ColumnType::Float => format!("{default} + 0e0"),
            _ if column.charset == Charset::Binary => format!("CAST({default} AS BINARY)"),
            _ => utf8(&default),
        };
        // LIMIT makes the server materialize the row. Without that, the default of a NOT NULL column reads as NULL.
        let row =
            format!("SELECT t.{} FROM (SELECT 1) one LEFT JOIN {} t ON FALSE LIMIT 1", quoted(&column.name), self.name);
        let rows = self.query(&format!("SELECT {value} FROM ({row}) d")).await?;
        Ok(rows.as_ref().and_then(ResultSet::scalar).map(str::to_owned))
    }

    /// The column's type with its exact labels. `None` if a label cannot be determined.
    async fn labels(&mut self, column: &Column) -> Result<Option<ColumnType>, Error> {
        let mut ty = column.ty.clone();
        let is_set = matches!(ty, ColumnType::Set { .. });
        let (ColumnType::Enum { labels, .. } | ColumnType::Set { labels, .. }) = &mut ty else { return Ok(Some(ty)) };
        let mut exact = labels.to_vec();
        let numbered = exact.iter_mut().zip(0_u32..).filter(|(label, _)| may_hide_characters(column, label));
        let number = |at: u32| if is_set { 1_u64.unbounded_shl(at) } else { u64::from(at).saturating_add(1) };
        let mut doubtful: Vec<(&mut String, u64)> = numbered.map(|(label, at)| (label, number(at))).collect();
        let version = self.connection.version();
        let has_cte = version.is_mariadb() || version.is_at_least(Flavor::MySql, (8, 0, 1));
        for some in doubtful.chunks_mut(200) {
            let numbers: Vec<u64> = some.iter().map(|(_, number)| *number).collect();
            let defined = if has_cte { self.query(&self.by_definition(column, &numbers)).await? } else { None };
            for (label, number) in some {
                let mut found = defined.as_ref().and_then(|rows| find_label(rows, *number, label, is_set));
                if found.is_none() {
                    let used = self.query(&self.by_rows(column, *number)).await?;
                    found = used.and_then(|rows| find_label(&rows, *number, label, is_set));
                }
                let Some(found) = found else { return Ok(None) };
                **label = found;
            }
        }
        *labels = exact.into();
        Ok(Some(ty))
    }

    /// Builds a query that reads labels without needing rows. A recursive CTE takes its column types from its
    /// non-recursive part, so a number that is stored in it becomes a label. MySQL 8 keeps the ENUM type only if a NULL
    /// comes before it.
    fn by_definition(&self, column: &Column, numbers: &[u64]) -> String {
        let numbers: Vec<String> = numbers.iter().map(|n| format!("SELECT CAST({n} AS UNSIGNED) AS n")).collect();
        format!(
            "WITH RECURSIVE c (step, l) AS (SELECT 0, NULL UNION ALL SELECT 0, {} FROM {} WHERE FALSE UNION ALL \
             SELECT 1, v.n FROM c JOIN ({}) v WHERE c.step = 0) \
             SELECT CAST(l AS UNSIGNED) AS n, {} AS label FROM c WHERE step = 1",
            quoted(&column.name),
            self.name,
            numbers.join(" UNION ALL "),
            utf8("l")
        )
    }

    /// Finds a row that uses the label. This is the only way on MySQL 5, which has no CTE.
    fn by_rows(&self, column: &Column, n: u64) -> String {
        let name = quoted(&column.name);
        let (skip, condition) = match column.ty {
            ColumnType::Set { .. } => (format!("BIT_COUNT({name} & ({n} - 1))"), format!("{name} & {n}")),
            _ => ("0".to_owned(), format!("{name} = {n}")),
        };
        format!(
            "SELECT /*+ MAX_EXECUTION_TIME(10000) */ {n} AS n, {skip} AS skip, {} AS label FROM {} WHERE {condition} LIMIT 1",
            utf8(&name),
            self.name
        )
    }
}
