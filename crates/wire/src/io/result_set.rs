use std::collections::BTreeMap;

use crate::error::Error;
use crate::response::Row;

/// A small result set held in memory. Each value is the text that the server sent, or `None` for NULL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResultSet {
    columns: Vec<String>,
    rows: Vec<Vec<Option<Vec<u8>>>>,
}

impl ResultSet {
    pub(super) const fn new(columns: Vec<String>) -> Self {
        Self { columns, rows: Vec::new() }
    }

    /// Groups the rows by the key that `key` returns for each row index. Rows keep their order within a group.
    #[must_use]
    pub fn group_by<K: Ord>(self, key: impl Fn(&Self, usize) -> K) -> BTreeMap<K, Self> {
        let keys: Vec<K> = (0..self.len()).map(|row| key(&self, row)).collect();
        let mut groups = BTreeMap::new();
        for (key, row) in keys.into_iter().zip(self.rows) {
            groups.entry(key).or_insert_with(|| Self::new(self.columns.clone())).rows.push(row);
        }
        groups
    }

    pub(super) fn push(&mut self, row: &Row) -> Result<(), Error> {
        self.rows.push(row.texts().map(|text| text.map(|text| text.map(<[u8]>::to_vec))).collect::<Result<_, _>>()?);
        Ok(())
    }

    /// Names of the columns.
    #[must_use]
    pub fn columns(&self) -> &[String] {
        &self.columns
    }

    /// The rows, values in the order of the columns.
    #[must_use]
    pub fn rows(&self) -> &[Vec<Option<Vec<u8>>>] {
        &self.rows
    }

    /// How many rows there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Whether there are no rows.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// The index of the column with this name. Ignores ASCII case, because servers differ in how they capitalize names.
    #[must_use]
    pub fn column(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|c| c.eq_ignore_ascii_case(name))
    }

    /// The value at a row index and column name. `None` if it is NULL, or if the row or column does not exist.
    #[must_use]
    pub fn value(&self, row: usize, column: &str) -> Option<&[u8]> {
        self.rows.get(row)?.get(self.column(column)?)?.as_deref()
    }

    /// Like `value`, but as a string. Also `None` if the value is not valid UTF-8.
    #[must_use]
    pub fn text(&self, row: usize, column: &str) -> Option<&str> {
        core::str::from_utf8(self.value(row, column)?).ok()
    }

    /// The first column of the first row as text, for `SELECT something`.
    #[must_use]
    pub fn scalar(&self) -> Option<&str> {
        core::str::from_utf8(self.rows.first()?.first()?.as_deref()?).ok()
    }
}
