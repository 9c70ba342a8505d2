//! Reads a key range of the source in chunks.

use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::verify::{RowText, SinkKey, SinkRange};
use millstream_wire::Row;
use tokio::sync::mpsc;

use crate::key::KeyRange;
use crate::merge::Covered;
use crate::verify::context::Context;
use crate::verify::link::Halt;
use crate::verify::proof::{Chunk, Reach};
use crate::verify::report::count;
use crate::verify::source::Piece;
use crate::verify::upsert::keys;
use crate::verify::upsert::rows::Rows;
use crate::verify::watch::{HighWatermark, Judged};

/// The number of attempts to read a chunk, each with fewer rows, before the current cells are abandoned.
const TRIES: u32 = 5;

#[derive(Default)]
pub(super) struct Scan {
    /// The key range that remains to be read.
    range: KeyRange,
    /// How far the table will have been read at the end of the scan.
    end: Reach,
    ordered: bool,
    again: bool,
    /// The batches of a full table scan.
    pieces: Option<mpsc::Receiver<Piece>>,
    /// The average row size in the last chunk, in bytes.
    row_bytes: usize,
    /// The number of rows in the last chunk, including those outside the target's filter.
    pub(super) last_read: u64,
}

/// A chunk's rows, its upper bound (`None` for the last chunk) and its high watermark.
type Read = (Vec<Row>, Option<Reach>, Option<HighWatermark>);

impl Scan {
    /// Starts a scan and returns the range that it reads. A bound that the source's types cannot represent is dropped,
    /// and the ledger ignores the extra rows.
    pub(super) fn begin(&mut self, rows: &mut Rows, range: &SinkRange, ordered: bool, again: bool) -> SinkRange {
        let mut bound = |key: &Option<SinkKey>| keys::bound(&rows.table, &mut rows.layout, key.as_ref()?);
        let end = range.hi.clone().map_or(Reach::End, |hi| Reach::UpTo(hi.0));
        let (lo, hi) = (bound(&range.lo), bound(&range.hi));
        let read = SinkRange {
            lo: lo.as_ref().and_then(|_| range.lo.clone()),
            hi: hi.as_ref().and_then(|_| range.hi.clone()),
        };
        *self = Self {
            range: KeyRange { lo, hi },
            end,
            ordered,
            again,
            pieces: None,
            row_bytes: self.row_bytes,
            last_read: 0,
        };
        read
    }

    /// The key range that remains to be read.
    pub(super) const fn range(&self) -> &KeyRange {
        &self.range
    }

    pub(super) async fn next(
        &mut self,
        context: &mut Context,
        rows: &mut Rows,
        judged: &Judged,
    ) -> Result<(Chunk, Option<HighWatermark>), Halt> {
        let setup = &context.link.setup;
        let fitting = (context.link.room() / 5).checked_div(self.row_bytes).map_or(u64::MAX, count);
        let most = context.at_once(setup.config.snapshot.chunk_rows.min(fitting));
        let (read, reach, hw) = if rows.table.is_whole() {
            let begin = || context.source.full_scan(Arc::clone(&rows.table), most, judged.clone());
            let piece = self.pieces.get_or_insert_with(begin).recv().await;
            let (read, hw) = piece.ok_or_else(|| Halt::Away("the full table scan ended unexpectedly".to_owned()))??;
            (read, hw.is_none().then_some(Reach::Start), hw)
        } else {
            self.chunk(context, rows, most, judged).await?
        };
        let (number, widest) = (count(read.len()), read.iter().map(|row| row.packet().len()).max());
        rows.layout.take_bad_values();
        let (rows, bad_values, last) =
            (rows.selected(&read, RowText::hash), rows.layout.take_bad_values(), reach.is_none());
        self.last_read = number;
        context.progress.with(|outcome, cursor| {
            outcome.bad_values = outcome.bad_values.saturating_add(if self.again { 0 } else { bad_values });
            cursor.read = cursor.read.saturating_add(count(rows.len()));
            cursor.expected = cursor.expected.saturating_add(if self.again { count(rows.len()) } else { 0 });
            cursor.widest = cursor.widest.max(widest.unwrap_or(0));
        });
        drop(read);
        context.throttle(number).await;
        Ok((Chunk { rows, reach: reach.unwrap_or_else(|| self.end.clone()), last }, hw))
    }

    async fn chunk(&mut self, context: &Context, rows: &mut Rows, most: u64, judged: &Judged) -> Result<Read, Halt> {
        let mut tries = 0;
        let (read, hw) = loop {
            match context.source.chunk(&rows.table, &self.range, (most >> tries).max(1), judged).await {
                Err(Halt::Away(_)) if tries < TRIES => tokio::time::sleep(Duration::from_millis(50 << tries)).await,
                read => break read?,
            }
            tries = tries.saturating_add(1);
        };
        self.row_bytes = read.bytes.checked_div(read.rows.len()).unwrap_or(self.row_bytes);
        let reach = match (read.covered, read.rows.last()) {
            (Covered::UpTo(bound), Some((_, last))) => {
                let order =
                    if self.ordered { rows.key(last).0 } else { rows.table.sql.order().sort_key(&bound).into_owned() };
                self.range.lo = Some(bound);
                Some(Reach::UpTo(order))
            }
            _ => None,
        };
        Ok((read.rows.into_iter().map(|(_, row)| row).collect(), reach, Some(hw)))
    }
}
