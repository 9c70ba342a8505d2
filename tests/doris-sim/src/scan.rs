//! Reads a table's visible rows without copying them, for comparisons of whole tables.

use super::table::{Data, Schema};
use super::{DorisSim, row};
use std::sync::Arc;

/// The visible rows of a table as they were at one moment.
#[derive(Debug)]
pub struct Visible {
    schema: Arc<Schema>,
    data: Data,
}

/// One row: its values as canonical texts, in table order, hidden columns last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row<'a>(pub(crate) &'a [u8]);

impl DorisSim {
    /// A snapshot of a table's visible rows. While it is held, the next load has to copy the table.
    pub fn visible(&self, db: &str, table: &str) -> Option<Visible> {
        self.visible_together(db, &[table]).remove(0)
    }

    /// A consistent snapshot of several tables of a database.
    pub fn visible_together(&self, db: &str, tables: &[&str]) -> Vec<Option<Visible>> {
        let world = self.shared.world();
        let one = |table: &&str| world.snapshot(db, table).map(|(schema, data, _)| Visible { schema, data });
        tables.iter().map(one).collect()
    }
}

impl Visible {
    /// The table's definition.
    pub fn schema(&self) -> &Schema {
        &self.schema
    }

    /// The rows in key order (UNIQUE tables), or in the order in which they became visible (DUPLICATE tables).
    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        self.data.iter(false).map(|(row, _)| Row(row))
    }
}

impl<'a> Row<'a> {
    /// The values; `None` is NULL.
    pub fn values(self) -> impl Iterator<Item = Option<&'a [u8]>> + Clone {
        row::Values(self.0)
    }

    /// The row without its first `count` values.
    #[must_use]
    pub fn skip(self, count: usize) -> Self {
        let mut values = row::Values(self.0);
        for _ in 0..count {
            values.next();
        }
        Row(values.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skip_drops_leading_values() {
        let mut bytes = Vec::new();
        for value in [Some(&b"1"[..]), None, Some(b"c")] {
            row::put_value(&mut bytes, value);
        }
        let values = |row: Row<'_>| row.values().map(|v| v.map(<[u8]>::to_vec)).collect::<Vec<_>>();
        assert_eq!(values(Row(&bytes).skip(2)), [Some(b"c".to_vec())]);
        assert_eq!(values(Row(&bytes).skip(4)), []);
    }
}
