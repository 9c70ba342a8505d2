use bytes::Bytes;
use millstream_wire::codec::{Bitmap, ParseError, ParseErrorKind, Reader};

use crate::error::{Error, Place};
use crate::header::EventType;
use crate::row::{ImageShape, Row, RowChange, Rows, shared};
use crate::table::{ColumnType, TableSchema};
use crate::value::{ColumnValue, PLAIN_DOUBLE};

/// The kind of row change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "the protocol has these three")]
pub enum RowsKind {
    /// INSERT: after images.
    Write,
    /// UPDATE: pairs of before and after images.
    Update,
    /// DELETE: before images.
    Delete,
}

/// A row event of version 1 or 2 (`Rows_event`). This includes partial updates, which contain JSON diffs
/// (`binlog_row_value_options=PARTIAL_JSON`).
///
/// ```text
/// u48 table id (u32 in old logs) | u16 flags | v2: u16 extra length (with itself), extra | lenenc columns
/// present bitmap | UPDATE: present bitmap of the after image | images to the end
/// ```
#[derive(Clone, Copy, Debug)]
pub struct RowsEvent<'a> {
    /// The kind of row change.
    pub kind: RowsKind,
    /// The table id. See [`TableMap`](super::TableMap).
    pub table_id: u64,
    /// Bit flags. See the associated constants.
    pub flags: u16,
    /// NDB or partition data of version 2: see [`extra_parts`](Self::extra_parts).
    pub extra: &'a [u8],
    /// The number of columns in the table.
    pub columns: usize,
    /// The bitmap of columns present in the row images. An UPDATE has two: before image and after image.
    present: &'a [u8],
    partial: bool,
    data: &'a [u8],
    place: Place,
}

impl<'a> RowsEvent<'a> {
    /// Flag: this is the last row event of its statement. The preceding table maps expire after it.
    pub const STATEMENT_END: u16 = 1;
    /// Flag: the session had `foreign_key_checks = 0`, so no cascade ran.
    const NO_FOREIGN_KEY_CHECKS: u16 = 0x2;
    /// Flag of MySQL 9.6 and later: the cascaded changes are in the binlog.
    const CASCADES_ARE_LOGGED: u16 = 0x10;

    /// Whether a foreign key could have changed rows of another table, without events for them.
    #[must_use]
    pub fn may_cascade(&self) -> bool {
        self.kind != RowsKind::Write && self.flags & (Self::NO_FOREIGN_KEY_CHECKS | Self::CASCADES_ARE_LOGGED) == 0
    }

    #[inline(always)]
    pub(crate) fn parse(ty: EventType, table_id_len: u8, mut r: Reader<'a>, place: Place) -> Result<Self, ParseError> {
        let (kind, v2) = match ty {
            EventType::WRITE_ROWS => (RowsKind::Write, true),
            EventType::UPDATE_ROWS | EventType::PARTIAL_UPDATE_ROWS => (RowsKind::Update, true),
            EventType::DELETE_ROWS => (RowsKind::Delete, true),
            EventType::WRITE_ROWS_COMPRESSED => (RowsKind::Write, true),
            EventType::UPDATE_ROWS_COMPRESSED => (RowsKind::Update, true),
            EventType::DELETE_ROWS_COMPRESSED => (RowsKind::Delete, true),
            EventType::UPDATE_ROWS_V1 | EventType::UPDATE_ROWS_COMPRESSED_V1 => (RowsKind::Update, false),
            EventType::DELETE_ROWS_V1 | EventType::DELETE_ROWS_COMPRESSED_V1 => (RowsKind::Delete, false),
            _ => (RowsKind::Write, false),
        };

        let table_id = if table_id_len == 4 { u64::from(r.u32_le("table_id")?) } else { r.u48_le("table_id")? };
        let flags = r.u16_le("rows flags")?;
        let extra = if v2 {
            let n = r.u16_le("extra length")?;
            match n.checked_sub(2) {
                Some(n) => r.bytes(usize::from(n), "extra data")?,
                None => return Err(r.error("extra length", ParseErrorKind::BadLength)),
            }
        } else {
            &[]
        };

        let columns = r.lenenc("column count")?;
        // 4096 is the server's column limit. Reading the bitmaps then checks the count against the event's length.
        let columns = usize::try_from(columns).ok().filter(|n| (1..=4096).contains(n));
        let columns = columns.ok_or_else(|| r.error("column count", ParseErrorKind::Limit))?;
        let bitmaps = if kind == RowsKind::Update { 2 } else { 1 };
        let present = r.bytes(Bitmap::byte_len(columns).wrapping_mul(bitmaps), "present columns")?;

        let partial = ty == EventType::PARTIAL_UPDATE_ROWS;
        Ok(Self { kind, table_id, flags, extra, columns, present, partial, data: r.rest(), place })
    }

    /// Iterates over the row changes. `schema` must come from the TABLE_MAP with this event's table id. If its column
    /// count differs from the event's, the first item is an error.
    #[must_use]
    pub fn rows<'t>(&self, schema: &'t TableSchema) -> Rows<'a, 't> {
        let (before, after) = self.shapes();
        let rows = Rows::new(self.kind, self.columns, before, after, self.data, schema, self.place);
        if self.partial { rows.with_differences() } else { rows }
    }

    /// Whether after images can contain JSON diffs instead of full documents (PARTIAL_UPDATE_ROWS). Check each row with
    /// [`Row::is_partial`](crate::Row::is_partial).
    #[must_use]
    pub const fn is_partial(&self) -> bool {
        self.partial
    }

    /// Whether this is the statement's last row event.
    #[must_use]
    pub const fn is_statement_end(&self) -> bool {
        self.flags & Self::STATEMENT_END != 0
    }

    /// Whether every image carries every column (`binlog_row_image=FULL`).
    #[must_use]
    pub fn is_full_image(&self) -> bool {
        let (before, after) = self.present.split_at_checked(Bitmap::byte_len(self.columns)).unwrap_or_default();
        Bitmap::new(before).is_full(self.columns) && (after.is_empty() || Bitmap::new(after).is_full(self.columns))
    }

    /// The columns of the before and after images. Both are the same if the event has only one image.
    #[inline]
    fn shapes(&self) -> (ImageShape<'a>, ImageShape<'a>) {
        let (before, after) = self.present.split_at_checked(Bitmap::byte_len(self.columns)).unwrap_or_default();
        let before = ImageShape::new(Bitmap::new(before), self.columns);
        (before, if after.is_empty() { before } else { ImageShape::new(Bitmap::new(after), self.columns) })
    }

    /// Returns a copy of the row images in which whole-number doubles in JSON documents are marked to print as in MySQL
    /// 5.7: `1`, where later versions print `1.0`. Read the copy with [`with_data`](Self::with_data). Returns `None` if
    /// there are no such doubles.
    ///
    /// # Errors
    /// Same as [`rows`](Self::rows).
    pub fn with_plain_doubles(&self, schema: &TableSchema) -> Result<Option<Vec<u8>>, Error> {
        let mut marked: Option<Vec<u8>> = None;
        if !schema.columns.iter().any(|column| matches!(column.ty, ColumnType::Json)) {
            return Ok(marked);
        }

        for change in self.rows(schema) {
            let (row, after) = match change? {
                RowChange::Insert(row) | RowChange::Delete(row) => (row, None),
                RowChange::Update { before, after } => (before, Some(after)),
            };

            for (_, value) in row.values().chain(after.iter().flat_map(Row::values)) {
                let ColumnValue::Json(document) = value else { continue };
                let start = document.bytes.as_ptr().addr().saturating_sub(self.data.as_ptr().addr());
                document.whole_doubles(&mut |at| {
                    let images = marked.get_or_insert_with(|| self.data.to_vec());
                    images.get_mut(start.saturating_add(at)).into_iter().for_each(|ty| *ty = PLAIN_DOUBLE);
                });
            }
        }
        Ok(marked)
    }

    /// Returns this event with different row images, such as decompressed or marked ones. Offsets in errors are
    /// computed as if the new images were part of the event.
    #[must_use]
    pub fn with_data<'b>(&self, data: &'b [u8]) -> RowsEvent<'b>
    where
        'a: 'b,
    {
        let length = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
        let end = self.place.end.saturating_sub(length(self.data.len())).saturating_add(length(data.len()));
        RowsEvent { data, place: Place { end, ..self.place }, ..*self }
    }

    /// Returns the row images as reference-counted bytes, so that another thread can read them with
    /// [`Row::of_image`](crate::Row::of_image). The bytes are copied unless `packet` is the buffer that the event was
    /// decoded from.
    #[must_use]
    pub fn share(&self, packet: &Bytes) -> Bytes {
        shared(packet, self.data)
    }

    /// The raw row images.
    #[must_use]
    pub const fn data(&self) -> &'a [u8] {
        self.data
    }
}
