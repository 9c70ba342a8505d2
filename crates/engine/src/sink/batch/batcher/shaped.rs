//! The entry points for rows. They apply the target's shape before a row can reach a batch or a file.

use std::sync::Arc;

use millstream_binlog::ColumnValue;
use millstream_doris_sink::{Op, RowMeta};

use super::{Batcher, describe_origin};
use crate::delivery::TxnId;
use crate::error::RunError;
use crate::expr::Fault;
use crate::reason::StopReason;
use crate::sink::batch::attached_target::Writer;
use crate::sink::batch::encoder_job::Shaping;
use crate::sink::index::TargetIndex;
use crate::sink::mapping::shaper::{ShapeError, ShapedRow, SourceChange};
use crate::topology::{FailureScope, TargetFailure};

/// Options for writing a change to a target that has a shape.
#[derive(Clone, Copy)]
pub(crate) struct Handling<'h> {
    /// The size in bytes of the change's larger row image.
    pub(crate) bytes: usize,
    /// See [`SourceChange::moved`].
    pub(crate) moved: bool,
    /// Whether a resulting change of this kind waits for the end of a full table scan.
    pub(crate) waits: &'h dyn Fn(Op) -> bool,
}

impl Batcher {
    /// Whether a target's shape can filter or transform the source's changes.
    #[inline]
    pub(crate) fn is_shaped(&self, target: TargetIndex) -> bool {
        self.targets.get(target).is_some_and(|t| t.mapping.for_shaper().is_some())
    }

    /// Writes one change, whose images have this many `bytes`, to one target. Only the images that the target needs are decoded.
    #[inline]
    pub(crate) fn emit_sized<'a, R>(
        &mut self,
        target: TargetIndex,
        meta: &RowMeta<'_>,
        bytes: usize,
        before: impl Fn() -> Option<R>,
        after: impl Fn() -> Option<R>,
    ) -> Result<(), RunError>
    where
        R: Iterator<Item = (usize, ColumnValue<'a>)> + Clone,
    {
        if self.is_shaped(target) {
            let handling = Handling { bytes, moved: false, waits: &|_| false };
            return self.emit_shaped(target, meta, handling, [before(), after()]);
        }
        self.emit_any_size(target, meta, bytes, before, after)
    }

    /// As [`emit_sized`](Self::emit_sized), but the change waits for the end of a full table scan.
    pub(crate) fn defer<'a, R>(
        &mut self,
        target: TargetIndex,
        meta: &RowMeta<'_>,
        bytes: usize,
        before: impl Fn() -> Option<R>,
        after: impl Fn() -> Option<R>,
    ) -> Result<(), RunError>
    where
        R: Iterator<Item = (usize, ColumnValue<'a>)> + Clone,
    {
        if self.is_shaped(target) {
            let handling = Handling { bytes, moved: false, waits: &|_| true };
            return self.emit_shaped(target, meta, handling, [before(), after()]);
        }
        self.hold_back(target, meta, bytes, before, after)
    }

    /// Applies the shape to a change and writes the resulting rows, for a target that [is shaped](Self::is_shaped).
    #[inline(never)]
    pub(crate) fn emit_shaped<'a>(
        &mut self,
        target: TargetIndex,
        meta: &RowMeta<'_>,
        Handling { bytes, moved, waits }: Handling<'_>,
        images: [Option<impl Iterator<Item = (usize, ColumnValue<'a>)>>; 2],
    ) -> Result<(), RunError> {
        let Some(t) = self.targets.get(target).filter(|t| t.gate.takes_rows()) else { return Ok(()) };
        let Some(shape) = t.mapping.for_shaper().map(Arc::clone) else { return Ok(()) };
        let is_jsonl = matches!(t.writer, Writer::Jsonl { .. });
        let change = SourceChange { moved, both_images: is_jsonl, ..SourceChange::of(meta) };

        let mut shaper = core::mem::take(&mut self.shaper);
        let mut rows = 0_u8;
        let mut written = Ok(());
        let shaped = shaper.change(&shape, change, images, &mut |op, before, after| {
            rows = rows.saturating_add(1);
            if written.is_ok() {
                written = self.write_shaped(target, RowMeta { op, ..*meta }, rows, bytes, waits(op), [before, after]);
            }
        });
        self.shaper = shaper;

        match shaped {
            Ok(()) if rows == 0 => self.count_filtered(target, 1),
            Ok(()) => {}
            Err(e) if is_jsonl => return Err(reason(&e).stopped(e.describe(self.log_values, &describe_origin(meta)))),
            Err(e) => self.fail_for_shape_error(target, &e, &describe_origin(meta), None),
        }
        written
    }

    /// Writes one result of shaping a source change. An update can produce two: a delete and an insert.
    fn write_shaped(
        &mut self,
        target: TargetIndex,
        mut meta: RowMeta<'_>,
        number: u8,
        bytes: usize,
        waits: bool,
        [before, after]: [Option<&ShapedRow<'_>>; 2],
    ) -> Result<(), RunError> {
        if number > 1 {
            // The old and the new key may be equal in Doris, so the insert needs a higher sequence number than the
            // delete.
            meta.seq = self.next_seq()?;
            self.accept(target, 1);
        }

        let before = || before.map(|row| row.iter().copied());
        let after = || after.map(|row| row.iter().copied());
        if waits {
            self.hold_back(target, &meta, bytes, before, after)
        } else {
            self.emit_any_size(target, &meta, bytes, before, after)
        }
    }

    /// Writes a repair: a row that is already shaped, or a source row if the target has no shape.
    pub(crate) fn emit_unshaped(
        &mut self,
        target: TargetIndex,
        meta: &RowMeta<'_>,
        bytes: usize,
        row: &ShapedRow<'_>,
    ) -> Result<(), RunError> {
        self.emit_any_size(target, meta, bytes, || None, || Some(row.iter().copied()))
    }

    /// Records the row counts and any error from shaping rows in an encoder job.
    pub(super) fn shaped_in_job(&mut self, target: TargetIndex, Shaping { filtered, added, failed, .. }: Shaping) {
        self.accept(target, added);
        self.count_filtered(target, filtered);
        if let Some((txn, e)) = failed {
            self.fail_for_shape_error(target, &e, &format!("a row of transaction {txn}"), Some(txn));
        }
    }

    pub(super) fn count_filtered(&mut self, target: TargetIndex, rows: u64) {
        self.rows_filtered = self.rows_filtered.saturating_add(rows);
        if let Some(t) = self.targets.get_mut(target) {
            t.account.filter(rows);
        }
    }

    pub(super) fn fail_for_shape_error(
        &mut self,
        target: TargetIndex,
        e: &ShapeError,
        place: &str,
        txn: Option<TxnId>,
    ) {
        let failure =
            TargetFailure { why: reason(e), text: e.describe(self.log_values, place), cause: FailureScope::Source };
        self.fail(target, failure, txn);
    }
}

fn reason(e: &ShapeError) -> StopReason {
    if e.fault == Fault::Absent { StopReason::PartialRows } else { StopReason::ValueRefused }
}
