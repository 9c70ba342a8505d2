//! Typed access to a row's values.

use core::fmt;

use super::{ColumnDefinition, FromValue, Row, Value};
use crate::error::{Error, Kind};

/// Selects a column for [`Row::get`], by zero-based index or by name.
///
/// A name selects the first column that matches it, ignoring ASCII case.
pub trait ColumnIndex: fmt::Debug {
    /// Returns the index of the column in `columns`, or `None` if there is no such column.
    fn index_in(&self, columns: &[ColumnDefinition]) -> Option<usize>;
}

impl ColumnIndex for usize {
    fn index_in(&self, columns: &[ColumnDefinition]) -> Option<usize> {
        (*self < columns.len()).then_some(*self)
    }
}

impl ColumnIndex for &str {
    fn index_in(&self, columns: &[ColumnDefinition]) -> Option<usize> {
        columns.iter().position(|column| column.name.eq_ignore_ascii_case(self))
    }
}

impl Row {
    /// Returns a column's value as a `T`: `row.get::<u64>(0)` or `row.get::<Option<&str>>("name")`.
    ///
    /// [`FromValue`] lists the types. Each call also decodes the preceding values, so [`values`](Self::values) is
    /// faster for reading all of a wide row.
    ///
    /// # Errors
    /// Fails if the column does not exist, `T` cannot represent the value, or the row is malformed. The error names the
    /// column but does not contain the value.
    pub fn get<'a, T: FromValue<'a>>(&'a self, column: impl ColumnIndex) -> Result<T, Error> {
        if let Some(wanted) = column.index_in(self.columns()) {
            for (index, (definition, value)) in self.columns().iter().zip(self.values()).enumerate() {
                let value = value?;
                if index == wanted {
                    return T::from_value(value, definition).ok_or_else(|| conversion_error::<T>(value, definition));
                }
            }
        }
        let names: Vec<_> = self.columns().iter().map(|column| column.name.as_str()).collect();
        Err(Error::new(Kind::Column(format!("the row has no column {column:?}; its columns are {names:?}"))))
    }
}

#[cold]
fn conversion_error<T>(value: Value<'_>, column: &ColumnDefinition) -> Error {
    let name = &column.name;
    let target = core::any::type_name::<T>();
    Error::new(Kind::Column(match value {
        Value::Null => format!("column {name:?} is NULL: read it as Option<{target}>"),
        _ => format!("the value of column {name:?} ({:?}) cannot be represented as {target}", column.column_type),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::response::{ColumnType, RowFormat};

    const TEXT: &[u8] = b"\x03300\xfb\x03Ann";

    fn row(packet: &'static [u8], format: RowFormat) -> Row {
        let id = ColumnDefinition { column_type: ColumnType::SHORT, ..ColumnDefinition::text("id") };
        Row::new(packet.into(), [id, ColumnDefinition::text("note"), ColumnDefinition::text("name")].into(), format)
    }

    #[test]
    fn text_and_binary_rows_are_read_by_index_and_name() {
        for row in [row(TEXT, RowFormat::Text), row(b"\x00\x08\x2c\x01\x03Ann", RowFormat::Binary)] {
            assert_eq!(row.get::<u32>(0).unwrap(), 300);
            assert_eq!(row.get::<Option<String>>("note").unwrap(), None);
            assert_eq!(row.get::<&str>("NAME").unwrap(), "Ann");
        }
    }

    #[test]
    fn errors_name_the_column_but_not_the_value() {
        let row = row(TEXT, RowFormat::Text);
        for (result, message) in [
            (row.get::<u8>(0), r#"the value of column "id" (SHORT) cannot be represented as u8"#),
            (row.get(1), r#"column "note" is NULL: read it as Option<u8>"#),
            (row.get(3), r#"the row has no column 3; its columns are ["id", "note", "name"]"#),
            (row.get("x"), r#"the row has no column "x"; its columns are ["id", "note", "name"]"#),
        ] {
            let error = result.unwrap_err();
            assert_eq!(error.to_string(), message);
            assert!(error.is_connection_usable() && !error.is_retryable());
        }
    }

    #[test]
    fn a_truncated_row_is_reported_as_malformed() {
        for length in 0..TEXT.len() {
            let error = row(&TEXT[..length], RowFormat::Text).get::<String>("name").unwrap_err();
            assert!(error.to_string().contains("malformed"), "{error}");
        }
    }
}
