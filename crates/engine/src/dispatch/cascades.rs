//! Passes the rows of parent tables to the tracker of foreign key cascades.

use millstream_binlog::event::RowsEvent;

use crate::cascades::Cascades;
use crate::dispatch::{Dispatcher, Mapped};
use crate::error::RunError;
use crate::source::unwanted;

impl Dispatcher {
    pub(crate) const fn cascades(&self) -> &Cascades {
        &self.cascades
    }

    pub(crate) const fn cascades_mut(&mut self) -> &mut Cascades {
        &mut self.cascades
    }

    /// The index of a table that gets rows, by the name that [`Cascades`] uses for it.
    pub(crate) fn find_table(&self, database: &str, table: &str) -> Option<usize> {
        self.names.find(database, table)
    }

    #[inline]
    pub(super) fn note_cascades(&mut self, rows: &RowsEvent<'_>) -> Result<(), RunError> {
        self.cascades.count(Some(rows));
        if self.cascades.is_parent(rows.table_id) { self.parent_rows(rows) } else { Ok(()) }
    }

    fn parent_rows(&mut self, rows: &RowsEvent<'_>) -> Result<(), RunError> {
        let captured = match self.maps.get(&rows.table_id) {
            Some(Mapped::Captured { table, schema, .. }) => {
                Some((&**schema, self.tables.get(*table).and_then(|t| t.row_end)))
            }
            _ => None,
        };
        self.cascades.parent_rows(rows, captured).map_err(|e| self.broken(e))
    }

    /// The reader has kept only the head of a large event.
    pub(super) fn note_skipped(&mut self, head: &[u8]) -> Result<(), RunError> {
        let Some(table_id) = unwanted::table_id(head) else { return Ok(()) };
        self.cascades.count(None);
        if self.cascades.is_parent(table_id) {
            // The next attempt knows this parent before it opens the stream.
            return Err(RunError::away(
                "a new foreign key needs rows that the binlog reader has skipped; reading them again",
            ));
        }
        Ok(())
    }
}
