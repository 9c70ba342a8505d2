//! Reads a table's definition from `information_schema`, for the facts that the binlog lacks.
//!
//! | `binlog_row_metadata` | The binlog lacks |
//! |---|---|
//! | `FULL` | on MariaDB: which BINARY columns are UUID, INET4 or INET6, and the precision of old-format times |
//! | `MINIMAL` (MySQL's default) | also column names, ENUM and SET labels, and the primary key |
//! | `NO_LOG` (MariaDB's default), MySQL 5.7 and older | also signedness and character sets |
//!
//! It never says which columns are generated.
//!
//! # What a catalog cannot know
//!
//! **The catalog describes the table as it is now, not as it was when the event was written.** A different number of
//! columns, type, size or nullability is detected. A change of only those facts that the binlog lacks is not. If two
//! INT columns have since changed places, older rows get their names swapped. The same goes for renamed columns,
//! reordered labels, and a changed signedness or character set.
//!
//! Set `binlog_row_metadata=FULL` if tables can be altered while your reader is stopped or behind. Without it,
//! [stored descriptions](crate::reader#table-descriptions) protect the tables that the reader has already seen. For the
//! others, a [`Lookahead`](crate::reader::Lookahead) rejects a catalog that is ahead of the rows.
//!
//! The catalog also shows `?` for each 4-byte character of a label, so a label that may contain one is
//! [`Missing`](crate::reader::Missing). It omits the columns on which the account has no privilege.

mod column;

pub use column::{ColumnRow, column};

use std::collections::BTreeMap;

use crate::error::Error;
use crate::table::{Charset, Column, ColumnType, TableSchema};

/// Returns the query whose result [`schema`] reads. It runs on MySQL 5.6 and later, and on MariaDB, in any SQL mode.
#[must_use]
pub fn query(database: &str, table: &str) -> String {
    let hex = |name: &str| String::from_iter(name.bytes().map(|b| format!("{b:02x}")));
    let database = hex(database);
    let table = hex(table);
    let of_table = format!("TABLE_SCHEMA = _utf8 X'{database}' AND TABLE_NAME = _utf8 X'{table}'");
    let from = |view: &str| format!("FROM information_schema.{view} WHERE {of_table}");
    let columns = from("COLUMNS c");
    let indexes = from("STATISTICS s");
    let tables = from("TABLES");

    // The two sums describe the hidden columns of MariaDB, which alone runs the comments.
    format!(
        "SELECT COLUMN_NAME, IS_NULLABLE, DATA_TYPE, COLUMN_TYPE, CHARACTER_OCTET_LENGTH, NUMERIC_PRECISION, \
         NUMERIC_SCALE, DATETIME_PRECISION, CHARACTER_SET_NAME, \
         (SELECT MIN(SEQ_IN_INDEX) {indexes} AND INDEX_NAME = 'PRIMARY' AND HEX(s.COLUMN_NAME) = HEX(c.COLUMN_NAME)), \
         0 /*M!100304 + (SELECT COUNT(*) {tables} AND TABLE_TYPE = 'SYSTEM VERSIONED') \
         - (SELECT COUNT(*) {columns} AND GENERATION_EXPRESSION = 'ROW START') */, \
         0 /*M!100403 + (SELECT COUNT(DISTINCT INDEX_NAME) {indexes} AND INDEX_TYPE = 'HASH' AND NON_UNIQUE = 0) \
         * (SELECT COUNT(*) {tables} AND ENGINE <> 'MEMORY') */, \
         EXTRA \
         {columns} ORDER BY ORDINAL_POSITION"
    )
}

/// Builds a schema from the result of [`query`]. Each value is UTF-8 text, or `None` for NULL.
///
/// Like a row image, the schema ends with MariaDB's hidden columns: `row_start` and `row_end` of a system-versioned
/// table, and a `DB_ROW_HASH_n` for each long unique key. Text columns have a character set, but collation 0.
///
/// # Errors
/// Fails if there are no rows, if they are not from that query, or if a type is not supported.
pub fn schema<V: AsRef<[u8]>>(database: &str, table: &str, rows: &[Vec<Option<V>>]) -> Result<TableSchema, Error> {
    Ok(read(database, table, rows)?.0)
}

/// Like [`schema`], and also tells by name whether a column is generated.
pub(crate) fn read<V: AsRef<[u8]>>(
    database: &str,
    table: &str,
    rows: &[Vec<Option<V>>],
) -> Result<(TableSchema, BTreeMap<String, bool>), Error> {
    let failed = |why: &str| Error::other(format!("cannot read the catalog of {database}.{table}: {why}"));
    if rows.is_empty() {
        return Err(failed("the table no longer exists, or the account lacks the SELECT privilege on it"));
    }

    let mut columns = Vec::new();
    let mut key = Vec::new();
    let mut generated = BTreeMap::new();
    let mut hidden = (false, 0);
    for row in rows {
        let texts = row.iter().map(|value| value.as_ref().map(|value| text(value.as_ref())));
        let texts = Vec::from_iter(texts);
        let texts = Vec::from_iter(texts.iter().map(Option::as_deref));
        let [
            Some(name),
            nullable,
            Some(data_type),
            Some(column_type),
            octets,
            precision,
            scale,
            fsp,
            charset,
            key_part,
            versioned,
            hash_count,
            ref extra @ ..,
        ] = *texts
        else {
            return Err(failed("the rows are not the result of `catalog::query`"));
        };

        let number = |text: Option<&str>| text?.parse::<u64>().ok();
        let nullable = nullable == Some("YES");
        let row = ColumnRow {
            name,
            nullable,
            data_type,
            column_type,
            octets: number(octets),
            precision: number(precision),
            scale: number(scale),
            fsp: number(fsp),
            charset,
            ..ColumnRow::default()
        };
        if let Some(part) = number(key_part) {
            key.push((part, columns.len()));
        }
        // A stored description can lack this value.
        if let [Some(extra)] = extra {
            let is_generated = extra.split([' ', ',']).any(|word| matches!(word, "VIRTUAL" | "STORED" | "PERSISTENT"));
            generated.insert(name.to_owned(), is_generated);
        }
        columns.push(column::column_with(&row, Some("?")).map_err(|why| failed(&why))?);
        hidden = (versioned == Some("1"), hash_count.and_then(|count| count.parse::<u8>().ok()).unwrap_or(0));
    }

    let (is_versioned, hash_count) = hidden;
    let mut push = |name: String, ty, nullable| {
        generated.insert(name.clone(), true);
        columns.push(Column { name, ty, nullable, charset: Charset::Binary, collation: column::BINARY })
    };
    if is_versioned {
        for name in ["row_start", "row_end"] {
            push(name.to_owned(), ColumnType::Timestamp { fsp: 6 }, false);
        }
    }
    for number in 1..=hash_count {
        push(format!("{}{number}", Column::HASH_PREFIX), ColumnType::BigInt { unsigned: true }, true);
    }

    key.sort_unstable();
    let key = key.into_iter().map(|(_, ordinal)| ordinal).collect();
    Ok((TableSchema { database: database.to_owned(), table: table.to_owned(), columns, key }, generated))
}

/// Some servers send binary labels unchanged. Their invalid bytes become `?`, as on the other servers.
fn text(bytes: &[u8]) -> String {
    bytes.utf8_chunks().flat_map(|chunk| [chunk.valid(), if chunk.invalid().is_empty() { "" } else { "?" }]).collect()
}
