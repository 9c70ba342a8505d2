//! Converts one row to one CSV line.

use core::ops::Range;
use std::sync::Arc;

use fearless_simd::Simd;
use millstream_binlog::{ColumnValue, TableSchema};

use super::field::{Field, MAX_IMAGE};
use super::input::Input;
use super::window::{SIZE, Window};
use super::{number, temporal};
use crate::encode::csv::{self, COLUMN, LINE};
use crate::encode::json::RowPlan;
use crate::encode::{KeySpan, Op, RowMeta};
use crate::table::Meta;
use crate::verify::LineSums;

/// The per-thread buffers for encoding a line.
pub(super) struct Buffers {
    image: Window,
    line: Window,
    /// The start offset of each *part* of the line, and the end of the last. Part 0 is the prefix before the columns.
    /// Then come the source columns with their leading separators, the sequence number, and the computed columns.
    starts: Vec<usize>,
    /// The output buffer for values that fall back to the general encoder.
    value: Vec<u8>,
    scratch: Vec<u8>,
}

impl Buffers {
    pub(super) fn new() -> Box<Self> {
        Box::new(Self {
            image: Window::new(),
            line: Window::new(),
            starts: Vec::new(),
            value: Vec::new(),
            scratch: Vec::new(),
        })
    }

    #[inline(always)]
    fn place(&self, parts: &Range<usize>) -> Option<Range<usize>> {
        Some(*self.starts.get(parts.start)?..*self.starts.get(parts.end)?)
    }

    #[inline(always)]
    fn copy(&self, runs: &[Range<usize>], out: &mut Vec<u8>) {
        for text in runs.iter().map_while(|run| self.line.slice(self.place(run)?)) {
            out.extend_from_slice(text);
        }
    }

    /// Like [`copy`](Self::copy), but faster if most ranges are short.
    #[inline(always)]
    fn copy_short(&self, runs: &[Range<usize>], out: &mut Vec<u8>) {
        const SHORT: usize = 32;
        for place in runs.iter().map_while(|run| self.place(run)) {
            let start = out.len();
            let length = place.end.wrapping_sub(place.start);
            // A copy of a fixed size needs no function call.
            if length <= SHORT && out.capacity() - start >= SHORT {
                out.extend_from_slice(&self.line.get::<SHORT>(place.start));
                out.truncate(start + length);
            } else {
                out.extend_from_slice(self.line.slice(place).unwrap_or_default());
            }
        }
    }
}

/// Which parts of a line are sent, as ranges of consecutive parts in output order.
#[derive(Debug)]
enum Sent {
    /// The parts of the key lie in the first range. `key` is empty for an append target.
    KeyFirst { runs: Vec<Range<usize>>, key: Range<usize> },
    /// The ranges before the key, those of the key, and those after it.
    AroundKey([Vec<Range<usize>>; 3]),
}

#[derive(Debug)]
struct Step {
    field: Field,
    /// The column's position in the NULL bitmap.
    null_byte: u16,
    null_bit: u8,
    /// Whether the target has this column and allows NULL in it.
    takes_null: bool,
    ordinal: u16,
    /// The column's ordinal in the target's schema.
    shown: Option<u16>,
}

/// How the images of one table become lines of one target.
#[derive(Debug)]
pub(super) struct LinePlan {
    schema: Arc<TableSchema>,
    input: Arc<Input>,
    rows: Arc<RowPlan>,
    steps: Vec<Step>,
    /// The offset of a row's first value.
    first_value: usize,
    /// Whether a row has further values after those of the table's columns.
    has_more_values: bool,
    /// The target's columns in output order, each as (ordinal, index into `Buffers::starts`).
    columns: Vec<(usize, usize)>,
    sent: Sent,
    /// The ranges of consecutive parts to hash.
    hashed: Vec<Range<usize>>,
    /// The ordinals of the target's columns that are not in the image, ascending.
    pub(super) computed: Vec<usize>,
}

/// Groups consecutive part indexes into ranges.
fn runs(parts: &[usize]) -> Vec<Range<usize>> {
    parts.chunk_by(|a, b| a + 1 == *b).filter_map(|run| Some(*run.first()?..run.last()? + 1)).collect()
}

impl LinePlan {
    /// `shown` maps each column of `schema` to its ordinal in the target. Returns `None` unless these are ascending.
    pub(super) fn new(
        schema: &Arc<TableSchema>,
        input: &Arc<Input>,
        rows: &Arc<RowPlan>,
        shown: impl Fn(usize) -> Option<usize>,
    ) -> Option<Self> {
        let mut steps = Vec::new();
        let mut part_of = vec![0; rows.columns.len()];
        let mut last = None;
        for ordinal in 0..u16::try_from(schema.columns.len()).ok()? {
            let null_byte = (input.null_bit(ordinal.into()) / 8) as u16;
            let null_bit = 1 << (input.null_bit(ordinal.into()) % 8);
            let mut step = Step { field: Field::Other, null_byte, null_bit, takes_null: false, ordinal, shown: None };
            if let Some(shown) = shown(ordinal.into()) {
                let plan = &rows.columns.get(shown).filter(|_| last.replace(shown) < Some(shown))?.value;
                step.field = input.field(schema, ordinal.into(), plan).unwrap_or(Field::Other);
                step.takes_null = plan.nullable;
                step.shown = Some(shown as u16);
                *part_of.get_mut(shown)? = usize::from(ordinal) + 1;
            }
            steps.push(step);
        }
        let mut computed = Vec::new();
        for (shown, part) in part_of.iter_mut().enumerate().filter(|(_, part)| **part == 0) {
            *part = steps.len() + 2 + computed.len();
            computed.push(shown);
        }
        let parts = |columns: &mut dyn Iterator<Item = usize>| {
            columns.map(|n| part_of.get(n).copied()).collect::<Option<Vec<_>>>()
        };
        let framed = |parts: Vec<usize>| [vec![0], parts, vec![steps.len() + 1]].concat();
        let sent = framed(parts(&mut rows.csv_order())?);
        let hashed =
            framed(parts(&mut rows.csv_order().filter(|n| rows.columns.get(*n).is_some_and(|plan| plan.hashed)))?);
        let key_parts = parts(&mut rows.key.iter().copied().filter(|_| rows.mode.has_unique_key()))?;
        let position = |part: Option<&usize>| sent.iter().position(|other| Some(other) == part);
        let key = position(key_parts.first()).zip(position(key_parts.last()));
        let key = key.map_or(0..0, |(first, last)| first..last + 1);
        let columns = rows.csv_order().zip(sent.iter().copied().skip(1)).collect();
        let sent = if runs(sent.get(..key.end)?).len() <= 1 {
            Sent::KeyFirst { runs: runs(&sent), key }
        } else {
            Sent::AroundKey([sent.get(..key.start)?, sent.get(key.clone())?, sent.get(key.end..)?].map(runs))
        };

        let values = Some(input.values(schema)).filter(|values| *values >= steps.len())?;
        Some(Self {
            schema: Arc::clone(schema),
            input: Arc::clone(input),
            rows: Arc::clone(rows),
            first_value: input.null_bit(values).div_ceil(8),
            has_more_values: values > steps.len(),
            steps,
            columns,
            sent,
            hashed: runs(&hashed),
            computed,
        })
    }

    /// Writes the prefix that all lines of an event share, after the operation byte. Returns its end offset.
    pub(super) fn begin(&self, buffers: &mut Buffers, meta: &RowMeta<'_>) -> Option<usize> {
        buffers.starts.resize(self.steps.len() + 3, 0);
        let out = &mut buffers.line;
        let mut at = 1;
        if let Some(shard) = &self.rows.rules.shard {
            at = out.put(at, [COLUMN]);
            at = out.put_slice(at, shard.as_bytes())?;
        }
        if self.rows.mode.holds_current_rows() {
            return Some(at);
        }
        for (which, _) in &self.rows.origin_labels {
            at = out.put(at, [COLUMN]);
            at = match (which, meta.gtid, meta.file, meta.ts_micros) {
                (Meta::Gtid, Some(text), ..) | (Meta::File, _, text, _) => {
                    csv::is_plain(text.as_bytes()).then_some(())?;
                    out.put_slice(at, text.as_bytes()).filter(|end| *end < MAX_IMAGE)?
                }
                (Meta::Pos, ..) => number::unsigned(out, at, meta.pos),
                (Meta::Ts, .., Some(micros)) => {
                    let at = temporal::local(out, at, u32::try_from(micros / 1_000_000).ok()?, &self.rows.rules.zone)?;
                    let at = out.put(at, *b".");
                    number::six(out, at, (micros % 1_000_000) as u32)
                }
                _ => out.put(at, *b"\\N"),
            };
        }
        Some(out.put(at, [COLUMN]))
    }

    /// Writes the parts of a line after the prefix from [`begin`](Self::begin). After `None`, the prefix is invalid
    /// too.
    #[inline(always)]
    pub(super) fn write<S: Simd>(
        &self,
        simd: S,
        buffers: &mut Buffers,
        mut at: usize,
        bytes: &[u8],
        meta: &RowMeta<'_>,
    ) -> Option<()> {
        if bytes.len() > MAX_IMAGE {
            return None;
        }
        let Buffers { image, line: out, starts, value, scratch } = buffers;
        image.put_slice(0, bytes)?;
        if self.rows.mode.holds_current_rows() {
            out.put(0, [b'0' + u8::from(meta.op == Op::Delete)]);
        } else {
            out.put(0, [meta.op.letter() as u8]);
            at = number::unsigned(out, at, meta.row.into());
        }
        let [_, columns @ .., sequence, end] = starts.as_mut_slice() else { return None };
        let mut from = self.first_value;
        let mut unchecked = usize::MAX;
        for (step, start) in self.steps.iter().zip(columns) {
            *start = at;
            at = out.put(at, [COLUMN]);
            if image.byte(step.null_byte.into()) & step.null_bit == 0 {
                (from, at) = match step.field.write(simd, image, from, out, at, &mut unchecked) {
                    Some(behind) => behind,
                    None => (self.general(step, bytes, from, value, scratch)?, out.put_slice(at, value)?),
                };
            } else if step.takes_null {
                at = out.put(at, *b"\\N");
            } else if step.shown.is_some() {
                return None;
            }
        }
        *sequence = at;
        at = out.put(at, [COLUMN]);
        *end = number::unsigned(out, at, meta.seq.try_into().ok()?);
        // Separators and quotes are ASCII, so the line is UTF-8 if and only if each of its texts is.
        let is_text = unchecked == usize::MAX || simdutf8::basic::from_utf8(out.slice(unchecked..at)?).is_ok();
        let is_read = from == bytes.len() || self.has_more_values && from < bytes.len();
        // Buffer offsets wrap around at `SIZE`. If the line ends in the first half, even a partly written and then
        // discarded value cannot have wrapped around.
        (is_text && is_read && *end < SIZE / 2).then_some(())
    }

    /// Adds the computed columns to the parts that [`write`](Self::write) wrote.
    pub(super) fn complete(&self, buffers: &mut Buffers, values: &[(usize, ColumnValue<'_>)]) -> Option<()> {
        let Buffers { line: out, starts, value: text, scratch, .. } = buffers;
        let mut at = starts.last().copied().filter(|_| values.len() == self.computed.len())?;
        for (shown, (_, value)) in self.computed.iter().zip(values) {
            self.write_value(*shown, *value, text, scratch)?;
            at = out.put(at, [COLUMN]);
            at = out.put_slice(at, text).filter(|end| *end < SIZE)?;
            starts.push(at);
        }
        Some(())
    }

    /// Encodes a value into `text` with the general encoder. Returns the value's end offset in the image.
    #[cold]
    fn general(
        &self,
        step: &Step,
        image: &[u8],
        from: usize,
        text: &mut Vec<u8>,
        scratch: &mut Vec<u8>,
    ) -> Option<usize> {
        let (value, rest) = self.input.read(&self.schema, step.ordinal.into(), image.get(from..)?)?;
        match step.shown {
            Some(shown) => self.write_value(shown.into(), value, text, scratch)?,
            None => text.clear(),
        }
        Some(image.len() - rest.len())
    }

    /// Overwrites `text` with `value`, encoded as a CSV field for the target column with the ordinal `shown`.
    fn write_value(
        &self,
        shown: usize,
        value: ColumnValue<'_>,
        text: &mut Vec<u8>,
        scratch: &mut Vec<u8>,
    ) -> Option<()> {
        text.clear();
        let written = self.rows.columns.get(shown)?.value.write_csv(text, scratch, value);
        // A compressed or computed value can be arbitrarily large. Free oversized buffers and leave the fast path.
        if text.capacity().max(scratch.capacity()) > SIZE {
            (*text, *scratch) = Default::default();
            return None;
        }
        written.ok()
    }

    /// Appends the encoded line in `buffers` to `out`.
    #[inline(always)]
    pub(super) fn send(&self, buffers: &Buffers, out: &mut Vec<u8>) -> KeySpan {
        let span = match &self.sent {
            Sent::KeyFirst { runs, key } => {
                let start = out.len();
                let key = buffers.place(key).unwrap_or_default();
                buffers.copy(runs, out);
                KeySpan { start: start + key.start, end: start + key.end }
            }
            Sent::AroundKey([before, key, after]) => {
                buffers.copy_short(before, out);
                let start = out.len();
                buffers.copy_short(key, out);
                let end = out.len();
                buffers.copy_short(after, out);
                KeySpan { start, end }
            }
        };
        out.push(LINE);
        span
    }

    /// The columns of the line that was written, with their ordinals.
    #[inline]
    pub(super) fn fields<'d>(&self, buffers: &'d Buffers) -> impl Iterator<Item = (usize, &'d [u8])> {
        let field = |part: usize| buffers.line.slice(buffers.place(&(part..part + 1))?)?.get(1..);
        self.columns.iter().map(move |(ordinal, part)| (*ordinal, field(*part).unwrap_or_default()))
    }

    /// Adds the hash of the line in `buffers` to an append target's checksum, for `verify`.
    #[inline(always)]
    pub(super) fn hash(&self, buffers: &Buffers, sums: &mut LineSums) {
        sums.add(|text| buffers.copy(&self.hashed, text));
    }
}
