//! Writes the statement for one row change. It finds its row by all values, so it cannot overwrite a later change.

use millstream_binlog::internal::{push_short, write_quoted};
use millstream_binlog::reader::{Change, Field, Missing, Table};
use millstream_binlog::sql::{hex_literal, quote_name};
use millstream_binlog::value::write_double;
use millstream_binlog::{Charset, ColumnType, ColumnValue};

use super::Direction;
use crate::cli::binlog::readings::is_identical;

/// The maximum length of a key in the server's error, in bytes.
const SHOWN_KEY: usize = 100;
const PARTIAL: &str = "the binlog has only some columns of the row, because binlog_row_image is not FULL";

#[derive(Default)]
pub(super) struct Statements {
    /// `database.table`, quoted.
    table: String,
    /// The quoted name of each column.
    names: Vec<String>,
    key: Vec<usize>,
    sql: Vec<u8>,
    /// The end of the error for a row that is not found.
    shown_key: Vec<u8>,
}

/// The fields of a full row image.
type Image<'r, 'a> = &'r [Field<'a>];

/// A change whose images are decoded.
pub(super) struct Decoded<'a> {
    table: &'a Table,
    pub(super) before: Option<Vec<Field<'a>>>,
    pub(super) after: Option<Vec<Field<'a>>>,
}

impl<'a> Decoded<'a> {
    pub(super) fn new(change: &Change<'a>) -> Result<Self, &'static str> {
        if change.before.iter().chain(&change.after).any(|image| !image.row().is_full()) {
            return Err(PARTIAL);
        }

        let [before, after] = [change.before, change.after].map(|image| {
            let mut fields = Vec::with_capacity(image?.row().schema().columns.len());
            // This is faster than `extend`, which asks for one field at a time.
            image?.fields().for_each(|field| fields.push(field));
            Some(fields)
        });
        Ok(Self { table: change.table, before, after })
    }
}

fn stored<'r, 'a>(image: Image<'r, 'a>) -> impl Iterator<Item = &'r Field<'a>> {
    image.iter().filter(|field| field.is_generated() != Some(true))
}

impl Statements {
    /// Prepares for the rows of a table.
    pub(super) fn begin(&mut self, table: &Table) -> Result<(), millstream_binlog::Error> {
        let schema = table.schema()?;
        self.table = format!("{}.{}", quote_name(table.database()), quote_name(table.name()));
        self.names = schema.columns.iter().map(|column| quote_name(&column.name)).collect();
        self.key.clone_from(&schema.key);
        Ok(())
    }

    /// The statement with its line break, or why it cannot be exact.
    pub(super) fn of(&mut self, change: &Decoded<'_>, direction: Direction) -> Result<&[u8], String> {
        let (from, to) = match direction {
            Direction::Replay => (change.before.as_deref(), change.after.as_deref()),
            Direction::Undo => (change.after.as_deref(), change.before.as_deref()),
        };

        self.sql.clear();
        self.shown_key.clear();
        // Strict mode rejects the invalid ENUM value.
        let ignore = if to.is_some_and(has_invalid_label) { "IGNORE " } else { "" };

        match (from, to) {
            (None, Some(to)) => self.insert(ignore, to)?,
            (Some(from), Some(to)) if is_same(from, to) => return Ok(&[]),
            (Some(from), Some(to)) => self.update(ignore, from, to)?,
            (Some(from), None) => {
                self.sql.extend_from_slice(b"DELETE FROM ");
                self.sql.extend_from_slice(self.table.as_bytes());
                self.find(from)?;
            }
            (None, None) => return Ok(&[]),
        }

        self.expect_one_row(change.table);
        self.sql.extend_from_slice(b";\n");
        Ok(&self.sql)
    }

    #[inline]
    fn push(&mut self, parts: &[&str]) {
        parts.iter().for_each(|part| push_short(&mut self.sql, part.as_bytes()));
    }

    #[inline(always)]
    fn name(&mut self, before: &str, field: &Field<'_>, after: &str) {
        let name = self.names.get(field.ordinal()).map_or("", String::as_str);
        push_short(&mut self.sql, before.as_bytes());
        push_short(&mut self.sql, name.as_bytes());
        push_short(&mut self.sql, after.as_bytes());
    }

    fn literal(&mut self, field: &Field<'_>) -> Result<(), String> {
        field.column().write_literal(value(field)?, &mut self.sql).map_err(|e| e.to_string())
    }

    fn insert(&mut self, ignore: &str, row: Image<'_, '_>) -> Result<(), String> {
        self.push(&["INSERT ", ignore, "INTO "]);
        self.sql.extend_from_slice(self.table.as_bytes());

        let mut separator = " SET ";
        for field in stored(row) {
            self.name(core::mem::replace(&mut separator, ", "), field, " = ");
            self.literal(field)?;
        }
        if separator == " SET " {
            self.push(&[" VALUES ()"]);
        }
        Ok(())
    }

    fn update(&mut self, ignore: &str, from: Image<'_, '_>, to: Image<'_, '_>) -> Result<(), String> {
        self.push(&["UPDATE ", ignore]);
        self.sql.extend_from_slice(self.table.as_bytes());

        let mut separator = " SET ";
        for (old, new) in stored(from).zip(stored(to)) {
            // ON UPDATE CURRENT_TIMESTAMP would change a time that is not assigned.
            if is_time(&new.column().ty) || !is_identical(value(old)?, value(new)?) {
                self.name(core::mem::replace(&mut separator, ", "), new, " = ");
                self.literal(new)?;
            }
        }
        self.find(from)
    }

    /// Appends the condition that selects one row with exactly these values.
    fn find(&mut self, row: Image<'_, '_>) -> Result<(), String> {
        let mut separator = " WHERE ";
        for field in row {
            let is_key = self.key.contains(&field.ordinal());
            if field.is_generated() == Some(true) && !is_key {
                continue;
            }

            self.push(&[core::mem::replace(&mut separator, " AND ")]);
            self.compare(field, is_key)?;
            if is_key {
                [" ", &field.column().name, "="]
                    .iter()
                    .for_each(|part| self.shown_key.extend_from_slice(part.as_bytes()));
                field.column().write_text(value(field)?, &mut self.shown_key);
            }
        }
        self.push(&[" LIMIT 1"]);
        Ok(())
    }

    fn compare(&mut self, field: &Field<'_>, is_key: bool) -> Result<(), String> {
        let column = field.column();
        match value(field)? {
            ColumnValue::Null => self.name("", field, " IS NULL"),
            ColumnValue::Float(n) => self.compare_double(field, n.into()),
            ColumnValue::Double(n) => self.compare_double(field, n),
            ColumnValue::Json(_) => {
                self.name("CAST(", field, " AS BINARY) = CAST(CAST(");
                self.literal(field)?;
                self.push(&[" AS JSON) AS BINARY)"]);
            }
            ColumnValue::Set(_) => {
                self.name("CAST(", field, " AS UNSIGNED) = ");
                self.literal(field)?;
            }
            ColumnValue::Geometry(_) | ColumnValue::Vector(_) => self.compare_bytes(field)?,
            ColumnValue::Bytes(_) if matches!(column.ty, ColumnType::VarVector { .. }) => self.compare_bytes(field)?,
            ColumnValue::Text { .. } | ColumnValue::Compressed { .. } => {
                // The collation ignores differences, but an index needs it.
                let is_short = matches!(column.ty, ColumnType::Char { .. } | ColumnType::VarChar { .. });
                if is_key || self.key.is_empty() && is_short {
                    self.name("", field, " = ");
                    self.literal(field)?;
                    self.push(&[" AND "]);
                }
                self.compare_bytes(field)?;
            }
            _ => {
                self.name("", field, " = ");
                self.literal(field)?;
            }
        }
        Ok(())
    }

    fn compare_bytes(&mut self, field: &Field<'_>) -> Result<(), String> {
        self.name("CAST(", field, " AS BINARY) = ");
        let charset = field.column().charset;
        if charset.is_utf8() || charset == Charset::Binary {
            return self.literal(field);
        }

        self.push(&["CAST(CONVERT("]);
        self.literal(field)?;
        self.push(&[" USING ", charset.name(), ") AS BINARY)"]);
        Ok(())
    }

    /// With an exponent, the number is compared as a DOUBLE.
    fn compare_double(&mut self, field: &Field<'_>, value: f64) {
        self.name("", field, " = ");
        let start = self.sql.len();
        write_double(value, &mut self.sql);
        if !self.sql.iter().skip(start).any(|b| *b == b'e') {
            self.push(&["e0"]);
        }
    }

    fn expect_one_row(&mut self, table: &Table) {
        self.shown_key.truncate(SHOWN_KEY);
        let key = String::from_utf8_lossy(&self.shown_key);
        let message = ["this row has changed since: ", table.database(), ".", table.name(), &key].concat();

        self.sql.extend_from_slice(b"; ");
        assertion("ROW_COUNT() = 1", &message, &mut self.sql);
    }
}

/// Appends a statement that fails with the message unless the condition holds. SIGNAL needs a routine for that. It also
/// sets `@ms_error`, for a client that continues after errors.
pub(super) fn assertion(condition: &str, message: &str, out: &mut Vec<u8>) {
    ["SET foreign_key_checks = IF(", condition, ", 'OFF', @ms_error := "]
        .iter()
        .for_each(|part| out.extend_from_slice(part.as_bytes()));
    if !write_quoted(message, out) {
        out.extend_from_slice(hex_literal(message.as_bytes(), Charset::Utf8mb4).as_bytes());
    }
    out.push(b')');
}

#[inline]
fn value<'a>(field: &Field<'a>) -> Result<ColumnValue<'a>, String> {
    field.value().map_err(|error| match error.missing() {
        Some(Missing::Document) => PARTIAL.to_owned(),
        Some(fact) => format!("column {} has an {fact}. A server can tell it: see --names-from", field.column().name),
        None => error.to_string(),
    })
}

/// Whether only generated columns differ.
fn is_same(from: Image<'_, '_>, to: Image<'_, '_>) -> bool {
    stored(from)
        .zip(stored(to))
        .all(|(old, new)| matches!((old.value(), new.value()), (Ok(old), Ok(new)) if is_identical(old, new)))
}

fn has_invalid_label(row: Image<'_, '_>) -> bool {
    let mut labels = stored(row).filter(|field| matches!(field.column().ty, ColumnType::Enum { .. }));
    labels.any(|field| matches!(field.value(), Ok(ColumnValue::Enum(0))))
}

const fn is_time(ty: &ColumnType) -> bool {
    use ColumnType::{DateTime, OldDateTime, OldTimestamp, Timestamp};
    matches!(ty, Timestamp { .. } | DateTime { .. } | OldTimestamp { .. } | OldDateTime { .. })
}
