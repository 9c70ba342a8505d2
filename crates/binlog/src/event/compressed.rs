use core::fmt;

use super::{Query, RowsEvent, RowsKind};
use crate::error::{Error, Place};
use crate::inflate::Inflater;

/// MariaDB's QUERY_COMPRESSED (165): a [`Query`] with compressed SQL text (`log_bin_compress`).
#[derive(Clone, Copy)]
pub struct CompressedQuery<'a> {
    /// The query, with `sql` still compressed.
    packed: Query<'a>,
    place: Place,
}

impl<'a> CompressedQuery<'a> {
    pub(crate) const fn new(packed: Query<'a>, place: Place) -> Self {
        Self { packed, place }
    }

    /// Decompresses the statement.
    ///
    /// # Errors
    /// Fails if the data does not decompress to its declared size, or exceeds the inflater's limit.
    pub fn open<'b>(&self, inflater: &'b mut Inflater) -> Result<Query<'b>, Error>
    where
        'a: 'b,
    {
        let sql = inflater.open(self.packed.sql, self.place)?;
        Ok(Query { sql, ..self.packed })
    }
}

impl fmt::Debug for CompressedQuery<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CompressedQuery({} bytes)", self.packed.sql.len())
    }
}

/// MariaDB's compressed row events (166-168 for version 1, 169-171 for version 2): a [`RowsEvent`] with compressed row
/// images (`log_bin_compress`).
#[derive(Clone, Copy)]
pub struct CompressedRows<'a> {
    packed: RowsEvent<'a>,
    place: Place,
}

impl<'a> CompressedRows<'a> {
    pub(crate) const fn new(packed: RowsEvent<'a>, place: Place) -> Self {
        Self { packed, place }
    }

    /// The kind of row change.
    #[must_use]
    pub const fn kind(&self) -> RowsKind {
        self.packed.kind
    }

    /// The table id. Use it to skip unwanted tables without decompressing their rows.
    #[must_use]
    pub const fn table_id(&self) -> u64 {
        self.packed.table_id
    }

    /// Whether this is the statement's last row event.
    #[must_use]
    pub const fn is_statement_end(&self) -> bool {
        self.packed.is_statement_end()
    }

    /// The compressed size of the row images in bytes.
    #[must_use]
    pub const fn compressed_len(&self) -> usize {
        self.packed.data().len()
    }

    /// Decompresses the row event.
    ///
    /// # Errors
    /// Fails if the data does not decompress to its declared size, or exceeds the inflater's limit.
    pub fn open<'b>(&self, inflater: &'b mut Inflater) -> Result<RowsEvent<'b>, Error>
    where
        'a: 'b,
    {
        let data = inflater.open(self.packed.data(), self.place)?;
        Ok(self.packed.with_data(data))
    }
}

impl fmt::Debug for CompressedRows<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.packed.kind;
        let id = self.packed.table_id;
        write!(f, "CompressedRows({kind:?} in table {id}, {} bytes)", self.compressed_len())
    }
}
