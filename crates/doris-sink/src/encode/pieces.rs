//! One huge row, written a piece at a time: as a whole its line could be several times as large as the row.

use millstream_binlog::ColumnValue;
use millstream_binlog::value::{push_signed, push_unsigned};

use super::auto::{ABSENT, put_placeholders};
use super::escape::push_escaped;
use super::json::{ColumnPlan, RowPlan, write_meta_csv};
use super::value_pieces::{PIECE, Piece};
use super::{EncodeError, Extent, Fault, Op, RowEncoder, RowMeta, ToJson, csv};
use crate::table::Mode;
use crate::verify::{LineHasher, LoadSums, plain_decimal};

/// What a [`Batch`](crate::Batch) would know of a row that was [written in pieces](RowEncoder::encode_in_pieces).
#[derive(Debug)]
#[non_exhaustive]
pub struct PiecedRow {
    /// As [`BatchRow::key`](crate::BatchRow::key).
    pub key: Vec<u8>,
    /// As [`Batch::needs_json`](crate::Batch::needs_json).
    pub to_json: Option<ToJson>,
    /// As [`RowEncoder::encode_present`] gives it.
    pub extent: Extent,
    #[doc(hidden)]
    pub sums: Option<LoadSums>,
}

struct Writer<'w> {
    plan: &'w RowPlan,
    write: &'w mut dyn FnMut(&[u8]),
    /// What is not handed to it yet.
    line: Vec<u8>,
    hasher: Option<LineHasher>,
    to_json: Option<ToJson>,
}

impl Writer<'_> {
    fn hash(&mut self, text: &[u8]) {
        self.hasher.iter_mut().for_each(|hasher| hasher.write(text));
    }

    /// Appends a value. Unless it is `whole`, the line is handed over as it grows.
    fn column(&mut self, column: &ColumnPlan, value: ColumnValue<'_>, whole: bool) -> Result<(), Fault> {
        let mut quote = &b""[..];
        self.hash(if column.hashed { &[csv::COLUMN] } else { &[] });
        // It is hashed as Doris will have it.
        let value = match value {
            ColumnValue::DecimalText(text) if self.hasher.is_some() => ColumnValue::DecimalText(plain_decimal(text)),
            value => value,
        };
        column.value.pieces(value, &mut |piece| {
            let text: &[u8] = match &piece {
                Piece::Null => csv::NULL,
                Piece::Plain(text) => text,
                Piece::Awkward(text) => text,
            };
            self.hash(if column.hashed { text } else { &[] });
            if quote.is_empty() && !self.plan.csv && !matches!(piece, Piece::Null) && column.value.is_quoted() {
                quote = b"\"";
                self.line.extend_from_slice(quote);
            }
            let text: &[u8] = match piece {
                Piece::Null if self.plan.csv => csv::NULL,
                Piece::Null => b"null",
                Piece::Plain(text) => text,
                Piece::Awkward(text) if self.plan.csv => {
                    self.need_json(Fault::NotCsv)?;
                    put_placeholders(text);
                    text
                }
                Piece::Awkward(text) => text,
            };
            self.text(text, whole);
            Ok(())
        })?;
        self.line.extend_from_slice(quote);
        Ok(())
    }

    /// Notes that a line of CSV gets a placeholder; `fault` if it may have none.
    fn need_json(&mut self, fault: Fault) -> Result<(), Fault> {
        self.to_json = Some(self.plan.to_json.clone().ok_or(fault)?);
        Ok(())
    }

    /// Leaves a column out.
    fn absent(&mut self) -> Result<(), Fault> {
        if self.plan.csv {
            self.need_json(Fault::Absent)?;
            self.line.extend_from_slice(&[csv::COLUMN, ABSENT]);
        }
        Ok(())
    }

    fn text(&mut self, text: &[u8], whole: bool) {
        for part in text.chunks(PIECE) {
            if !whole {
                (self.write)(&self.line);
                self.line.clear();
            }
            if self.plan.csv { self.line.extend_from_slice(part) } else { push_escaped(&mut self.line, part) }
        }
    }
}

impl RowEncoder {
    /// Hands the line that a [`Batch`](crate::Batch) would hold of a row to `write`, a few KiB at a time. Unless it is a delete, a
    /// row may lack columns where [`encode_present`](Self::encode_present) takes it.
    ///
    /// # Errors
    /// As [`encode`](Self::encode). What was written is to be thrown away.
    pub fn encode_in_pieces(
        &mut self,
        values: &[(usize, ColumnValue<'_>)],
        meta: &RowMeta<'_>,
        write: &mut dyn FnMut(&[u8]),
    ) -> Result<PiecedRow, EncodeError> {
        self.pieces(values, meta, write)
            .map_err(|(ordinal, fault)| self.plan.error(ordinal, values.iter().copied(), fault))
    }

    fn pieces(
        &mut self,
        values: &[(usize, ColumnValue<'_>)],
        meta: &RowMeta<'_>,
        write: &mut dyn FnMut(&[u8]),
    ) -> Result<PiecedRow, (usize, Fault)> {
        let (mut line, mut to_json, mut key) = (Vec::new(), None, Vec::new());
        self.waiting(&mut to_json, |encoder| encoder.begin_line(meta, &mut line))?;
        let plan = &*self.plan;
        let mut out = Writer { plan, write, line, hasher: (plan.mode == Mode::Append).then(LineHasher::new), to_json };
        out.hash(&hashed_head(plan, meta));
        let (mut follows, mut present, mut lacks) = (plan.mode == Mode::Append, Vec::new(), false);
        let may_lack = plan.mode == Mode::Upsert && meta.op != Op::Delete;
        for (ordinal, column) in plan.csv_order().filter_map(|ordinal| Some((ordinal, plan.columns.get(ordinal)?))) {
            let is_key = plan.mode == Mode::Upsert && plan.key.contains(&ordinal);
            let found = values.binary_search_by_key(&ordinal, |(at, _)| *at).ok().and_then(|at| values.get(at));
            let Some((_, value)) = found else {
                let left_out = if may_lack && !is_key { out.absent() } else { Err(Fault::Absent) };
                left_out.map_err(|fault| (ordinal, fault))?;
                lacks = true;
                continue;
            };
            present.extend((!is_key).then_some(ordinal));
            // A key of JSON begins behind its comma.
            let start = out.line.len().saturating_add(usize::from(!plan.csv && follows && key.is_empty()));
            if plan.csv {
                out.line.push(csv::COLUMN)
            } else {
                column.label.push_behind(&mut out.line, follows)
            }
            follows = true;
            out.column(column, *value, is_key).map_err(|fault| (ordinal, fault))?;
            key.extend_from_slice(out.line.get(start..).filter(|_| is_key).unwrap_or_default());
        }
        let mut sequence = vec![csv::COLUMN];
        push_signed(&mut sequence, meta.seq);
        out.hash(&sequence);
        plan.end_line(meta, &mut out.line);
        (out.write)(&out.line);
        let sums = out.hasher.map(|hasher| LoadSums { rows: 1, hashes: hasher.finish().into() });
        let extent = if lacks { Extent::Some(present.into()) } else { Extent::Whole };
        Ok(PiecedRow { key, to_json: out.to_json, extent, sums })
    }
}

/// The change's own fields before its columns, as they are hashed.
fn hashed_head(plan: &RowPlan, meta: &RowMeta<'_>) -> Vec<u8> {
    let mut head = meta.op.letter().to_string().into_bytes();
    for (which, _) in &plan.origin_labels {
        head.push(csv::COLUMN);
        // What CSV cannot carry is written all the same.
        write_meta_csv(&mut head, *which, meta).ok();
    }
    head.push(csv::COLUMN);
    push_unsigned(&mut head, meta.row.into());
    head
}
