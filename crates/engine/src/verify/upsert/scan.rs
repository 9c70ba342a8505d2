//! Reads a key range of the source in chunks.

use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::internal::verify::{SinkKey, SinkRange};
use millstream_wire::Row;
use tokio::sync::mpsc;

use crate::key::KeyRange;
use crate::merge::Covered;
use crate::verify::context::Context;
use crate::verify::link::Halt;
use crate::verify::proof::{Chunk, Reach};
use crate::verify::report::count;
use crate::verify::source::Piece;
use crate::verify::upsert::expected::ExpectedRows;
use crate::verify::upsert::keys;
use crate::verify::upsert::rows::Rows;
use crate::verify::watch::{HighWatermark, Processed};

/// The number of attempts to read a chunk, each with fewer rows, before the current cells are abandoned.
const TRIES: u32 = 5;
/// The row after a chunk is read only if memory allows chunks of this many rows.
const LOOK_AHEAD_FROM: u64 = 10;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    New,
    Reading,
    Read,
}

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
    stage: Stage,
    pub(super) expected: ExpectedRows,
}

/// A chunk's rows, its upper bound (`None` for the last chunk) and its high watermark.
type Read = (Vec<Row>, Option<Reach>, Option<HighWatermark>);

impl Scan {
    /// Starts a scan. A bound that the source's types cannot represent is dropped, and the ledger ignores the extra
    /// rows.
    pub(super) fn begin(&mut self, rows: &mut Rows, range: &SinkRange, ordered: bool, again: bool) {
        let mut bound = |key: &Option<SinkKey>| keys::bound(&rows.table, &mut rows.layout, key.as_ref()?);
        let end = range.hi.clone().map_or(Reach::End, |hi| Reach::UpTo(hi.0));
        let range = KeyRange { lo: bound(&range.lo), hi: bound(&range.hi) };
        *self = Self { range, end, ordered, again, row_bytes: self.row_bytes, ..Self::default() };
    }

    /// Checks once that a finished scan has skipped no rows. The stream must have passed its last high watermark.
    pub(super) fn check(&mut self) -> Result<(), String> {
        if self.stage == Stage::Read { core::mem::take(&mut self.expected).check() } else { Ok(()) }
    }

    /// Reads the next rows as the source has them.
    pub(super) async fn read(
        &mut self,
        context: &Context,
        rows: &mut Rows,
        processed: &Processed,
    ) -> Result<Read, Halt> {
        let setup = &context.link.setup;
        let fitting = (context.link.room() / 5).checked_div(self.row_bytes).map_or(u64::MAX, count);
        let most = context.at_once(setup.config.snapshot.chunk_rows.min(fitting));
        Ok(if rows.table.is_whole() {
            let begin = || context.source.full_scan(Arc::clone(rows.scanned()), most, processed.clone());
            let piece = self.pieces.get_or_insert_with(begin).recv().await;
            let (read, hw) = piece.ok_or_else(|| Halt::Away("the full table scan ended unexpectedly".to_owned()))??;
            (read, hw.is_none().then_some(Reach::Start), hw)
        } else {
            // A row can leave a range without a delete.
            let is_checked = !self.again && rows.range.is_none();
            if self.stage == Stage::New
                && is_checked
                && let Some((key, row)) = context.source.last_row(&rows.table, &self.range, processed).await?
            {
                self.expected.add(key, rows.key(&row));
            }
            self.chunk(context, rows, most, is_checked && fitting >= LOOK_AHEAD_FROM, processed).await?
        })
    }

    pub(super) async fn next(
        &mut self,
        context: &mut Context,
        rows: &mut Rows,
        processed: &Processed,
    ) -> Result<(Chunk, Option<HighWatermark>), Halt> {
        let (read, reach, hw) = self.read(context, rows, processed).await?;
        let number = count(read.len());
        let widest = read.iter().map(|row| row.packet().len()).max();
        rows.layout.take_bad_values();
        let (selected, filtered) = rows.hashed(&read);
        let bad_values = rows.layout.take_bad_values();
        let rows = selected;
        let last = reach.is_none();
        self.stage = if last { Stage::Read } else { Stage::Reading };
        context.progress.with(|outcome, cursor| {
            outcome.bad_values = outcome.bad_values.saturating_add(if self.again { 0 } else { bad_values });
            outcome.filtered = outcome.filtered.saturating_add(if self.again { 0 } else { count(filtered) });
            cursor.read = cursor.read.saturating_add(count(rows.len()));
            cursor.expected = cursor.expected.saturating_add(if self.again { count(rows.len()) } else { 0 });
            cursor.widest = cursor.widest.max(widest.unwrap_or(0));
        });
        drop(read);
        context.throttle(number).await;
        Ok((Chunk { rows, reach: reach.unwrap_or_else(|| self.end.clone()), last }, hw))
    }

    async fn chunk(
        &mut self,
        context: &Context,
        rows: &mut Rows,
        most: u64,
        looks_ahead: bool,
        processed: &Processed,
    ) -> Result<Read, Halt> {
        let mut tries = 0;
        let (read, next, hw) = loop {
            match context
                .source
                .chunk(rows.scanned(), &self.range, (most >> tries).max(1), looks_ahead, processed)
                .await
            {
                Err(Halt::Away(_)) if tries < TRIES => tokio::time::sleep(Duration::from_millis(50 << tries)).await,
                read => break read?,
            }
            tries = tries.saturating_add(1);
        };
        let fetched = read.rows.len().saturating_add(next.is_some().into());
        self.row_bytes = read.bytes.checked_div(fetched).unwrap_or(self.row_bytes);
        self.expected.read(&read.rows);
        if let Some((key, row)) = next {
            self.expected.add(key, rows.key(&row));
        }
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
