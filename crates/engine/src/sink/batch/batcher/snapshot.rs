//! Decodes, shapes and encodes the rows of a snapshot chunk on the helper threads.
//!
//! The chunk is complete in its batch when the call returns, so positions and memory are accounted as for single rows.

use core::ops::Range;
use std::collections::VecDeque;
use std::sync::Arc;

use millstream_binlog::{ColumnValue, Position, TableSchema};
use millstream_doris_sink::internal::{ImageEncoder, Lines};
use millstream_doris_sink::{EncodeError, Op, RowEncoder, RowMeta};
use millstream_wire::Row;
use millstream_wire::response::RowFormat;

use super::large::LARGE_ROW;
use super::{Batcher, describe_origin, encoder_exited};
use crate::counter::decrease;
use crate::error::RunError;
use crate::reason::StopReason;
use crate::sink::batch::account::count;
use crate::sink::batch::attached_target::{AttachedTarget, Writer};
use crate::sink::batch::encoder_job::ShapePlan;
use crate::sink::batch::job_queue::Thread;
use crate::sink::batch::job_queue::Work;
use crate::sink::index::TargetIndex;
use crate::sink::mapping::RowMapping;
use crate::sink::mapping::shaper::{ShapeError, Shaper, SourceChange, now};
use crate::snapshot::values::{Mismatch, decode};
use crate::topology::{FailureScope, TargetFailure};

/// The size of the source rows in a job. The first job is smaller: it runs at once, and shows how much memory the others
/// need.
const JOB_BYTES: usize = 128 << 10;
const FIRST_JOB_BYTES: usize = 8 << 10;
/// The number of targets whose encoders are kept for their next chunks.
const KEPT_ENCODERS: usize = 64;

/// The full rows of a chunk, or some of a full table scan. The selected ones come from one result.
pub(crate) trait SnapshotRows: Send + Sync {
    /// The size of each row in bytes.
    fn sizes(&self) -> &[usize];
    fn schema(&self) -> &Arc<TableSchema>;
    /// How many rows of the scan precede these. `None` for a chunk, whose rows have distinct keys.
    fn scanned_before(&self) -> Option<u64>;
    /// The row as the chunk's SELECT has returned it, unless the binlog has changed it.
    fn selected(&self, row: usize) -> Option<&Row>;
    fn decode<'r>(&'r self, row: usize, values: &mut Vec<(usize, ColumnValue<'r>)>) -> Result<(), Mismatch>;
}

/// The fast encoder for the rows of a SELECT.
#[derive(Clone)]
struct ResultEncoder {
    encoder: ImageEncoder,
    shape: Option<Arc<ShapePlan>>,
}

/// The encoders of the targets that have had the latest chunks, newest last.
#[derive(Default)]
pub(super) struct ResultEncoders(VecDeque<ResultEncoder>);

impl ResultEncoders {
    /// The encoder for the selected rows of a chunk.
    fn of(&mut self, rows: &dyn SnapshotRows, encoder: &RowEncoder, mapping: &RowMapping) -> Option<&ResultEncoder> {
        let first = (0..rows.sizes().len()).find_map(|row| rows.selected(row))?;
        if first.format() != RowFormat::Binary {
            return None;
        }

        let fits = |known: &ImageEncoder| known.is_of(encoder, rows.schema()) && known.reads_result(first.columns());
        let known = self.0.iter().rposition(|known| fits(&known.encoder)).and_then(|at| self.0.remove(at));
        let new = || ResultEncoder {
            encoder: ImageEncoder::for_result(encoder, rows.schema(), first.columns(), mapping.ordinals()),
            shape: mapping.for_shaper().map(|shape| ShapePlan::new(shape, rows.schema(), encoder)),
        };
        if self.0.len() >= KEPT_ENCODERS {
            self.0.pop_front();
        }
        self.0.push_back(known.unwrap_or_else(new));
        self.0.back()
    }
}

/// The metadata of the first row.
#[derive(Clone)]
struct First {
    at: Position,
    seq: i64,
    row: u64,
    time: u64,
}

impl First {
    fn meta(&self, row: usize) -> RowMeta<'_> {
        let row = u32::try_from(row).unwrap_or(u32::MAX);
        RowMeta {
            seq: self.seq.saturating_add(row.into()),
            op: Op::Read,
            gtid: None,
            file: &self.at.file,
            pos: self.at.offset,
            row: u32::try_from(self.row).unwrap_or(u32::MAX).saturating_add(row),
            ts_micros: Some(self.time),
        }
    }
}

struct Input {
    rows: Arc<dyn SnapshotRows>,
    mapping: RowMapping,
    first: First,
}

enum Failed {
    Decode(Mismatch),
    Shape(Box<ShapeError>),
    Encode(EncodeError),
}

pub(super) struct Job {
    /// Taken by the job, so that a helper frees the rows.
    input: Option<Arc<Input>>,
    rows: Range<usize>,
    encoder: RowEncoder,
    /// The encoder for the rows that come from the SELECT.
    result_encoder: Option<ResultEncoder>,
    lines: Lines,
    /// The number of rows that the filter has rejected.
    result: Result<u64, Failed>,
}

impl Job {
    fn encode(&mut self, Input { rows, mapping, first }: &Input) -> Result<u64, Failed> {
        // The encoder clones a row's iterator several times, which is cheap for a slice.
        let mut values = Vec::new();
        let mut shaper = Shaper::default();
        let mut filtered = 0_u64;

        while let Some(row) = self.rows.next() {
            let meta = first.meta(row);
            values.clear();

            match (&mut self.result_encoder, rows.selected(row)) {
                (Some(ResultEncoder { encoder, shape: None }), Some(selected)) => {
                    let following = core::iter::from_fn(|| {
                        let next = rows.selected(self.rows.start)?;
                        self.rows.next().map(|_| next)
                    });
                    let packets = core::iter::once(selected).chain(following).map(|row| (Op::Read, &**row.packet()));
                    self.lines.push_images(encoder, packets, &meta).map_err(Failed::Encode)?;
                    continue;
                }
                (Some(ResultEncoder { encoder, shape: Some(shape) }), Some(selected)) => {
                    decode(rows.schema(), selected, shape.reads.iter().copied(), &mut values)
                        .map_err(Failed::Decode)?;

                    let mut pushed = None;
                    let shaped = shape.compute(&mut shaper, &meta, &values, |computed| {
                        pushed = Some(self.lines.push_computed(encoder, selected.packet(), computed, &meta));
                    });
                    shaped.map_err(Failed::Shape)?;
                    filtered = filtered.saturating_add(pushed.is_none().into());
                    pushed.transpose().map_err(Failed::Encode)?;
                    continue;
                }
                _ => rows.decode(row, &mut values).map_err(Failed::Decode)?,
            }

            let mut push = |op, values: &[(usize, ColumnValue<'_>)]| {
                self.lines.push(&mut self.encoder, mapping.apply(values.iter().copied()), &RowMeta { op, ..meta })
            };
            let Some(shape) = mapping.for_shaper() else {
                push(Op::Read, &values).map_err(Failed::Encode)?;
                continue;
            };

            let images = [None, Some(values.iter().copied())];
            let mut pushed = None;
            let shaped = shaper.change(shape, SourceChange::of(&meta), images, &mut |op, before, after| {
                pushed = after.or(before).map(|row| push(op, row));
            });
            shaped.map_err(Failed::Shape)?;
            match pushed {
                Some(result) => result.map_err(Failed::Encode)?,
                None => filtered = filtered.saturating_add(1),
            }
        }
        Ok(filtered)
    }
}

impl Work for Job {
    fn work(&mut self, _: Thread) {
        if let Some(input) = self.input.take() {
            self.lines.prefetch();
            self.result = self.encode(&input);
            self.lines.read_keys();
        }
    }
}

/// Splits rows of these sizes into jobs, each with its size.
fn split(sizes: &[usize]) -> Vec<(Range<usize>, usize)> {
    let mut jobs = Vec::new();
    let mut start = 0;
    let mut bytes = 0_usize;

    for (end, size) in (1..).zip(sizes) {
        bytes = bytes.saturating_add(*size);
        let limit = if start == 0 { FIRST_JOB_BYTES } else { JOB_BYTES };
        if end == sizes.len() || bytes >= limit {
            jobs.push((start..end, bytes));
            start = end;
            bytes = 0;
        }
    }
    jobs
}

impl Batcher {
    /// Writes a chunk, or rows of a full table scan, to one target.
    pub(crate) fn emit_chunk(
        &mut self,
        target: TargetIndex,
        rows: Arc<dyn SnapshotRows>,
        at: &Position,
        first_seq: i64,
    ) -> Result<(), RunError> {
        self.join_encoders()?;
        self.accept(target, count(rows.sizes().len()));

        let is_scan = rows.scanned_before().is_some();
        let first = First { at: at.clone(), seq: first_seq, row: rows.scanned_before().unwrap_or(0), time: now() };
        let is_ordinary =
            self.takes_encoded_lines(target) && rows.sizes().iter().max().is_some_and(|size| *size < LARGE_ROW);
        let Some(AttachedTarget { writer: Writer::Doris { encoder, .. }, mapping, .. }) =
            self.targets.get(target).filter(|t| is_ordinary && t.gate.takes_rows())
        else {
            return self.emit_each_row(target, &*rows, &first);
        };

        let parts = split(rows.sizes());
        let schema = Arc::clone(rows.schema());
        let result_encoder = self.result_encoders.of(&*rows, encoder, mapping);
        let mut first_job = None::<(Job, usize)>;
        let input = Arc::new(Input { rows, mapping: mapping.clone(), first: first.clone() });
        for (input, (rows, bytes)) in core::iter::repeat_n(Some(input), parts.len()).zip(parts) {
            let mut job = Job {
                input,
                rows,
                encoder: encoder.clone(),
                result_encoder: result_encoder.cloned(),
                lines: Lines::default(),
                result: Ok(0),
            };
            let Some((sample, sampled)) = &first_job else {
                job.work(Thread::Main);
                first_job = Some((job, bytes));
                continue;
            };

            // Allocate here, for the reason given at `encoder_job::Job::allocate`.
            let expected = bytes.saturating_mul(sample.lines.bytes()).checked_div(*sampled).unwrap_or(0);
            self.spill_file.spare.reserve(&mut job.lines, job.rows.len(), expected.saturating_add(expected / 8));
            self.snapshot_jobs.submit(job);
        }

        while let Some(job) = first_job.take().map(|(job, _)| job).or_else(|| self.snapshot_jobs.take()) {
            match job.result {
                Ok(filtered) => self.append_snapshot_rows(target, job.lines, filtered, is_scan),
                Err(Failed::Decode(mismatch)) => self.fail_for_mismatch(target, &schema, mismatch),
                Err(Failed::Shape(e)) => self.fail_for_shape_error(target, &e, &describe_origin(&first.meta(0)), None),
                Err(Failed::Encode(e)) => self.fail_for_refused_row(target, &e, &describe_origin(&first.meta(0)), None),
            }
        }
        if self.snapshot_jobs.pending() == 0 { Ok(()) } else { Err(encoder_exited()) }
    }

    fn emit_each_row(&mut self, target: TargetIndex, rows: &dyn SnapshotRows, first: &First) -> Result<(), RunError> {
        let is_deferred = rows.scanned_before().is_some() && self.defers_scan_rows(target);
        let mut values = Vec::new();
        for (row, size) in rows.sizes().iter().enumerate() {
            values.clear();
            if let Err(mismatch) = rows.decode(row, &mut values) {
                self.fail_for_mismatch(target, rows.schema(), mismatch);
                break;
            }

            let after = || Some(values.iter().copied());
            if is_deferred {
                self.defer(target, &first.meta(row), *size, || None, after)?;
            } else {
                self.emit_sized(target, &first.meta(row), *size, || None, after)?;
            }
        }
        Ok(())
    }

    fn fail_for_mismatch(&mut self, target: TargetIndex, schema: &TableSchema, Mismatch { ordinal, what }: Mismatch) {
        let column = schema.columns.get(ordinal).map_or("", |column| column.name.as_str());
        let text = format!("column `{column}` of a selected row of {}.{}: {what}", schema.database, schema.table);
        self.fail(target, TargetFailure { why: StopReason::ValueRefused, text, cause: FailureScope::Source }, None);
    }

    fn append_snapshot_rows(&mut self, target: TargetIndex, lines: Lines, filtered: u64, may_repeat_keys: bool) {
        self.count_filtered(target, filtered);
        let Some(AttachedTarget { writer: Writer::Doris { batch, .. }, .. }) =
            self.targets.get_mut(target).filter(|t| t.gate.takes_rows())
        else {
            return;
        };

        self.emitted |= lines.bytes() > 0;
        let held = batch.memory();
        if may_repeat_keys {
            batch.append(lines);
        } else {
            batch.append_snapshot(lines);
        }
        decrease(&mut self.batches, held);
        self.batches = self.batches.saturating_add(batch.memory());
    }
}
