//! The row changes of one event.

use core::fmt;

use super::field::Image;
use super::table::Table;
use crate::error::Error;
use crate::event::{CompressedRows, Inflater, RowsEvent, RowsKind};
use crate::row::{CompleteError, RowChange, Rows};
use crate::table::metadata::Described;

#[derive(Debug)]
pub(super) enum Encoded<'a> {
    Plain(RowsEvent<'a>),
    Compressed(CompressedRows<'a>, &'a mut Inflater),
}

/// The rows of one event. They are not decompressed or decoded until you ask for the [changes](Self::changes).
#[derive(Debug)]
pub struct TableRows<'a> {
    pub(super) table: &'a Table,
    pub(super) encoded: Encoded<'a>,
}

impl<'a> TableRows<'a> {
    /// The table that was changed.
    #[must_use]
    pub const fn table(&self) -> &'a Table {
        self.table
    }

    /// Whether these are the last rows of their statement.
    #[must_use]
    pub const fn is_statement_end(&self) -> bool {
        match &self.encoded {
            Encoded::Plain(rows) => rows.is_statement_end(),
            Encoded::Compressed(rows, _) => rows.is_statement_end(),
        }
    }

    /// Starts decoding the rows.
    ///
    /// # Errors
    /// Same as [`Table::schema`] and [`into_event`](Self::into_event).
    pub fn changes(self) -> Result<Changes<'a>, Error> {
        let table = self.table;
        let described = table.described()?;
        let event = self.into_event()?;
        let may_cascade = event.may_cascade();
        Ok(Changes { table, described, rows: event.rows(&described.schema), may_cascade, completed: Vec::new() })
    }

    /// Returns the uncompressed event, for the lower-level API.
    ///
    /// # Errors
    /// Fails if the rows cannot be decompressed, or exceed the maximum event size.
    pub fn into_event(self) -> Result<RowsEvent<'a>, Error> {
        match self.encoded {
            Encoded::Plain(rows) => Ok(rows),
            Encoded::Compressed(rows, inflater) => rows.open(inflater),
        }
    }
}

/// A cursor over the row changes of one event.
#[derive(Debug)]
pub struct Changes<'a> {
    table: &'a Table,
    described: &'a Described,
    rows: Rows<'a, 'a>,
    may_cascade: bool,
    /// The last after image that had partial JSON updates.
    completed: Vec<u8>,
}

impl Changes<'_> {
    /// Like [`RowsEvent::may_cascade`].
    #[must_use]
    pub const fn may_cascade(&self) -> bool {
        self.may_cascade
    }

    /// Returns the next change. Partial JSON updates become whole documents if the before image has the originals.
    ///
    /// # Errors
    /// Fails if the row is malformed, or if a partial update does not apply to its document.
    #[allow(clippy::should_implement_trait, reason = "lends a buffer, which Iterator cannot")]
    pub fn next(&mut self) -> Result<Option<Change<'_>>, Error> {
        let (kind, before, after) = match self.rows.next().transpose()? {
            None => return Ok(None),
            Some(RowChange::Insert(row)) => (RowsKind::Write, None, Some(row)),
            Some(RowChange::Delete(row)) => (RowsKind::Delete, Some(row), None),
            Some(RowChange::Update { before, after }) => {
                let after = match after.complete(&before, &mut self.completed) {
                    Ok(whole) => whole,
                    Err(CompleteError::Absent { .. }) => after,
                    Err(e) => return Err(Error::invalid(format!("table {}: {e}", self.table))),
                };
                (RowsKind::Update, Some(before), Some(after))
            }
        };

        let image = |row| Image { row, table: self.described };
        Ok(Some(Change { table: self.table, kind, before: before.map(image), after: after.map(image) }))
    }
}

/// The change of one row.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Change<'a> {
    /// The row's table.
    pub table: &'a Table,
    /// Insert, update or delete.
    pub kind: RowsKind,
    /// The row before an update or delete.
    pub before: Option<Image<'a>>,
    /// The row after an insert or update.
    pub after: Option<Image<'a>>,
}

/// Formats the change for people: `update shop.orders: id=1 total=5.00 -> id=1 total=6.00`.
impl fmt::Display for Change<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = match self.kind {
            RowsKind::Write => "insert",
            RowsKind::Update => "update",
            RowsKind::Delete => "delete",
        };
        write!(f, "{verb} {}", self.table)?;
        let mut images = self.before.iter().chain(&self.after).zip([":", " ->"]);
        images.try_for_each(|(image, separator)| write!(f, "{separator} {image}"))
    }
}
