//! Errors for unsupported keys and invalid key values.

use core::fmt;

use millstream_binlog::TableSchema;

/// The error for a table whose key cannot be used to assign changes to chunks. It names the column and the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsupportedKey(Box<(String, Option<String>, &'static str)>);

impl UnsupportedKey {
    pub(crate) fn new(table: &TableSchema, column: &str, reason: &'static str) -> Self {
        Self(Box::new((format!("{}.{}", table.database, table.table), Some(column.to_owned()), reason)))
    }

    pub(crate) fn none(table: &TableSchema) -> Self {
        Self(Box::new((
            format!("{}.{}", table.database, table.table),
            None,
            "has no primary key and no unique key on NOT NULL columns",
        )))
    }

    pub(crate) fn prefix(table: &TableSchema, column: &str) -> Self {
        let is_year = table.columns.iter().any(|it| it.name == column && it.ty == millstream_binlog::ColumnType::Year);
        Self::new(table, column, if is_year { "is a YEAR(2)" } else { "is indexed only by a prefix" })
    }

    /// The table, `db.table`.
    #[must_use]
    pub fn table(&self) -> &str {
        &self.0.0
    }

    /// The unsupported column, or `None` if the table has no key.
    #[must_use]
    pub fn column(&self) -> Option<&str> {
        self.0.1.as_deref()
    }
}

impl fmt::Display for UnsupportedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (table, column, reason) = &*self.0;
        match column {
            Some(column) => write!(f, "{table}: key column {column} {reason}; give the table a different primary key")?,
            None => write!(f, "{table} {reason}; add one")?,
        }
        write!(
            f,
            ", or set sink.keyless = \"mirror\", or keep it as a history ([[table]] with mode = \"append\"), or \
             exclude it with \"!{table}\" in source.tables"
        )
    }
}

impl core::error::Error for UnsupportedKey {}

/// A key value that cannot be encoded, or bytes that are not a key of this table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyError(Box<(String, &'static str)>);

impl KeyError {
    #[cold]
    pub(crate) fn new(column: &str, reason: &'static str) -> Self {
        Self(Box::new((column.to_owned(), reason)))
    }

    /// The key column. Empty if the error concerns the whole key.
    #[must_use]
    pub fn column(&self) -> &str {
        &self.0.0
    }
}

impl fmt::Display for KeyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (column, reason) = &*self.0;
        if column.is_empty() { write!(f, "the key {reason}") } else { write!(f, "key column {column} {reason}") }
    }
}

impl core::error::Error for KeyError {}
