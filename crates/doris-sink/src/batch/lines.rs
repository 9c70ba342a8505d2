use millstream_binlog::ColumnValue;

use super::{Line, hash};
use crate::encode::{EncodeError, Op, RowEncoder, RowMeta, ToJson};

/// Whole rows of one target that are encoded apart from its batch, by another thread for example: [`Batch::append`] takes them.
///
/// [`Batch::append`]: super::Batch::append
#[derive(Debug, Default)]
pub struct Lines {
    pub(super) buf: Vec<u8>,
    pub(super) lines: Vec<Line>,
    pub(super) creates: bool,
    pub(super) to_json: Option<ToJson>,
}

impl Lines {
    /// Makes room for so many more rows, whose images have about so many bytes.
    pub fn make_room(&mut self, encoder: &RowEncoder, rows: usize, bytes: usize) {
        self.buf.reserve(encoder.room(rows, bytes));
        self.lines.reserve(rows);
    }

    /// Encodes one row behind the others.
    ///
    /// # Errors
    /// As [`RowEncoder::encode`]; nothing is added then.
    pub fn push<'a>(
        &mut self,
        encoder: &mut RowEncoder,
        values: impl IntoIterator<Item = (usize, ColumnValue<'a>), IntoIter: Clone>,
        meta: &RowMeta<'_>,
    ) -> Result<(), EncodeError> {
        let start = self.buf.len();
        let key = encoder.waiting(&mut self.to_json, |encoder| encoder.encode(values, meta, &mut self.buf))?;
        self.creates |= matches!(meta.op, Op::Create | Op::Read);
        self.lines.push(Line {
            start,
            end: self.buf.len(),
            key_start: key.start,
            key_end: key.end,
            seq: meta.seq,
            page: 0,
            shape: 0,
            hash: hash(self.buf.get(key.range()).unwrap_or_default()),
            live: true,
            deleted: meta.op == Op::Delete,
        });
        Ok(())
    }
}
