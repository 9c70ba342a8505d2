//! Values together with their columns.

use core::fmt;

use crate::error::Error;
use crate::row::Row;
use crate::table::metadata::Described;
use crate::table::{Column, Missing, TableSchema};
use crate::value::{ColumnValue, TextForm};

/// A row before or after a change. It has all columns only with `binlog_row_image=FULL`.
#[derive(Clone, Copy, Debug)]
pub struct Image<'a> {
    pub(super) row: Row<'a, 'a>,
    pub(super) table: &'a Described,
}

impl<'a> Image<'a> {
    /// The fields in column order, without MariaDB's hidden hash columns.
    #[inline]
    pub fn fields(&self) -> impl Iterator<Item = Field<'a>> + use<'a> {
        let table = self.table;
        self.row.values().filter_map(move |(ordinal, value)| {
            let column = table.schema.columns.get(ordinal).filter(|_| ordinal < table.visible)?;
            Some(Field { table, ordinal, column, value })
        })
    }

    /// The field with this column name, ignoring ASCII case. `None` if the image lacks it or the names are unknown.
    #[must_use]
    pub fn field(&self, name: &str) -> Option<Field<'a>> {
        self.fields().find(|field| field.name().is_some_and(|own| own.eq_ignore_ascii_case(name)))
    }

    /// The row for the lower-level API, which does not check for missing facts.
    #[must_use]
    pub const fn row(&self) -> Row<'a, 'a> {
        self.row
    }
}

/// Formats the fields, separated by spaces.
impl fmt::Display for Image<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fields().enumerate().try_for_each(|(i, field)| write!(f, "{}{field}", if i > 0 { " " } else { "" }))
    }
}

/// A value and its column.
#[derive(Clone, Copy, Debug)]
pub struct Field<'a> {
    table: &'a Described,
    ordinal: usize,
    column: &'a Column,
    value: ColumnValue<'a>,
}

impl<'a> Field<'a> {
    /// The column's index in [`TableSchema::columns`].
    #[must_use]
    pub const fn ordinal(&self) -> usize {
        self.ordinal
    }

    /// The column's name, or `None` if it is unknown.
    #[must_use]
    pub fn name(&self) -> Option<&'a str> {
        self.table.has_names.then_some(&self.column.name)
    }

    /// The column. Facts that are [missing](super::Table::missing) have placeholders.
    #[must_use]
    pub const fn column(&self) -> &'a Column {
        self.column
    }

    /// Like [`Table::is_generated`](super::Table::is_generated).
    #[inline]
    #[must_use]
    pub fn is_generated(&self) -> Option<bool> {
        *self.table.generated.get(self.ordinal)?
    }

    /// SQL that stores the value in its column again. See [`Column::write_literal`].
    ///
    /// # Errors
    /// Fails if the value depends on a [missing fact](Error::missing), or has no literal.
    pub fn literal(&self) -> Result<String, Error> {
        let mut literal = Vec::new();
        self.column.write_literal(self.value()?, &mut literal)?;
        String::from_utf8(literal).map_err(|e| self.invalid(&e))
    }

    /// The value as it is stored, without a copy: ENUM and SET are numbers, text is in the column's character set, and
    /// BINARY lacks its trailing zero bytes. [`text`](Self::text) converts all of these.
    ///
    /// # Errors
    /// Fails if the value depends on a [missing fact](Error::missing).
    #[inline]
    pub fn value(&self) -> Result<ColumnValue<'a>, Error> {
        match (self.value, self.missing()) {
            (ColumnValue::JsonDiffs(_), _) => Err(self.lacks(Missing::Document)),
            (ColumnValue::Null | ColumnValue::Int(0..), _) | (_, None | Some(Missing::Label)) => Ok(self.value),
            (_, Some(fact)) => Err(self.lacks(fact)),
        }
    }

    /// The value as `SELECT` shows it in a UTF-8 session in UTC, or `None` for NULL. The differences are:
    ///
    /// * Binary strings, spatial values and vectors are `0x` and lower-case hex digits, and BIT is a decimal number.
    /// * FLOAT has all the digits that identify it. ZEROFILL and the `D` of FLOAT(M,D) and DOUBLE(M,D) are not applied.
    /// * JSON is printed as by MySQL 8.
    ///
    /// # Errors
    /// Fails if the text depends on a [missing fact](Error::missing), or if the value is not valid for its column.
    pub fn text(&self) -> Result<Option<String>, Error> {
        let mut text = Vec::new();
        let form = self.column.write_text(self.value()?, &mut text);
        let text = String::from_utf8(text).map_err(|e| self.invalid(&e))?;
        match form {
            TextForm::Null => Ok(None),
            TextForm::Invalid(why) => Err(self.invalid(&why)),
            _ if self.missing() == Some(Missing::Label) && (form != TextForm::Text || text.contains('?')) => {
                Err(self.lacks(Missing::Label))
            }
            TextForm::Hex => Ok(Some(format!("0x{text}"))),
            _ if self.value == ColumnValue::Year(0) => Ok(Some(self.value.to_string())),
            _ => Ok(Some(text)),
        }
    }

    #[inline]
    fn missing(&self) -> Option<Missing> {
        *self.table.missing.get(self.ordinal)?
    }

    fn place(&self) -> String {
        let TableSchema { database, table, .. } = &self.table.schema;
        format!("table {database}.{table}, column {}", self.column.name)
    }

    #[cold]
    fn lacks(&self, fact: Missing) -> Error {
        Error::lacking(self.place(), fact)
    }

    fn invalid(&self, why: &dyn fmt::Display) -> Error {
        Error::invalid(format!("{}: invalid value: {why}", self.place()))
    }
}

/// Formats the field for people, without quoting: `name=Zoë`, `note=NULL` or `@1=<unknown signedness>`.
impl fmt::Display for Field<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}=", self.column.name)?;
        match self.text().map_err(|error| error.missing()) {
            Ok(text) => f.write_str(text.as_deref().unwrap_or("NULL")),
            Err(Some(fact)) => write!(f, "<{fact}>"),
            Err(None) => write!(f, "<invalid: {}>", self.value),
        }
    }
}
