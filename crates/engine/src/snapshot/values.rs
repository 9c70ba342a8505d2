//! Converts binary-protocol result rows to the values that the binlog would contain.

use millstream_binlog::{Column, ColumnValue, TableSchema};
use millstream_doris_sink::internal::selected;
use millstream_wire::internal::parse_binary_value;
use millstream_wire::response::ColumnDefinition;
use millstream_wire::{Row, Value};

/// A value that does not match its column's type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mismatch {
    /// Ordinal of the column.
    pub ordinal: usize,
    /// What is wrong with its value.
    pub what: &'static str,
}

/// Returns the values of a row from [`TableSql::chunk`](crate::snapshot::sql::TableSql::chunk) in ordinal order, and
/// ignores any values after the table's columns. The session must be prepared by
/// [`session_setup`](crate::snapshot::reader::session_setup), so that text is in the column's character set and times
/// are in UTC.
#[inline]
pub fn select_values<'r>(
    schema: &'r TableSchema,
    row: &'r Row,
) -> impl Iterator<Item = Result<ColumnValue<'r>, Mismatch>> + Clone + 'r {
    SelectValues { columns: schema.columns.iter().enumerate(), values: row.values() }
}

/// Appends those of [`select_values`] that are `wanted`, with their ordinals. It stops where `wanted` ends.
#[inline]
pub(crate) fn decode<'r>(
    schema: &'r TableSchema,
    row: &'r Row,
    wanted: impl Iterator<Item = bool>,
    values: &mut Vec<(usize, ColumnValue<'r>)>,
) -> Result<(), Mismatch> {
    let mut selected = select_values(schema, row);
    for (ordinal, is_wanted) in wanted.take(schema.columns.len()).enumerate() {
        // With a call of its own, the second branch only checks the value, and does not build it.
        if is_wanted {
            values.extend(selected.next().transpose()?.map(|value| (ordinal, value)));
        } else if let Some(Err(mismatch)) = selected.next() {
            return Err(mismatch);
        }
    }
    Ok(())
}

/// Not a closure, so that `next` can be forced inline: a call for each value costs more than parsing the value.
#[derive(Clone)]
struct SelectValues<'r, V> {
    columns: core::iter::Enumerate<core::slice::Iter<'r, Column>>,
    values: V,
}

impl<'r, E, V: Iterator<Item = Result<Value<'r>, E>>> Iterator for SelectValues<'r, V> {
    type Item = Result<ColumnValue<'r>, Mismatch>;

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        // Any values after the last column are the key's collation weights.
        let (ordinal, column) = self.columns.next()?;
        let value = match self.values.next() {
            Some(Ok(value)) => convert(column, value).ok_or("the value does not match the column type"),
            Some(Err(_)) => Err("the value cannot be parsed"),
            None => Err("the column is missing from the row"),
        };
        Some(value.map_err(|what| Mismatch { ordinal, what }))
    }
}

/// Converts one value to its column's type. Returns `None` if it does not match the type.
#[inline(always)]
#[must_use]
pub fn convert<'r>(column: &Column, value: Value<'r>) -> Option<ColumnValue<'r>> {
    selected::convert(column, value)
}

/// Whether the types of a binary result show that its values match the table's columns. For some columns, such as a UUID,
/// only the values show that.
pub(super) fn has_matching_types(schema: &TableSchema, result: &[ColumnDefinition]) -> bool {
    // Every type has a value that consists of zero bytes.
    let matches =
        |(column, result)| parse_binary_value(&[0; 8], result).is_ok_and(|(zero, _)| convert(column, zero).is_some());

    result.len() >= schema.columns.len() && schema.columns.iter().zip(result).all(matches)
}
