//! One huge row, written a piece at a time: as a whole its line could be several times as large as the row.

use millstream_binlog::ColumnValue;
use millstream_binlog::value::{push_signed, push_unsigned};

use super::auto::put_placeholders;
use super::escape::push_escaped;
use super::json::{ColumnPlan, RowPlan, write_meta_csv};
use super::value::{Kind, ValuePlan};
use super::{EncodeError, Fault, RowEncoder, RowMeta, ToJson, csv};
use crate::table::Mode;
use crate::verify::{LineHasher, LoadSums};

/// Bytes of a value that are written at a time. A multiple of three, for base64.
const PIECE: usize = 3 << 10;

/// What a [`Batch`](crate::Batch) would know of a row that was [written in pieces](RowEncoder::encode_in_pieces).
#[derive(Debug)]
#[non_exhaustive]
pub struct PiecedRow {
    /// As [`BatchRow::key`](crate::BatchRow::key).
    pub key: Vec<u8>,
    /// As [`Batch::needs_json`](crate::Batch::needs_json).
    pub to_json: Option<ToJson>,
    #[doc(hidden)]
    pub sums: Option<LoadSums>,
}

/// The first piece of a value, and the rest. No piece of a text is so short that it could be taken for `\N`.
fn split<'a>(value: ColumnValue<'a>, plan: &ValuePlan) -> Option<(ColumnValue<'a>, ColumnValue<'a>)> {
    let at = |bytes: &'a [u8], at| bytes.split_at_checked(at).filter(|(_, rest)| rest.len() > 2);
    match (value, &plan.kind) {
        (ColumnValue::Bytes(bytes), Kind::Binary { pad: 0 }) => {
            at(bytes, PIECE).map(|(a, b)| (ColumnValue::Bytes(a), ColumnValue::Bytes(b)))
        }
        (ColumnValue::Geometry(bytes), _) => {
            at(bytes, PIECE).map(|(a, b)| (ColumnValue::Geometry(a), ColumnValue::Geometry(b)))
        }
        (ColumnValue::Text { bytes, charset }, _) => {
            let begins_a_letter = |byte: &u8| match charset.max_char_bytes() {
                1 => true,
                _ if charset.is_utf8() => byte & 0xc0 != 0x80,
                // No other set has these inside of a letter.
                _ => charset.has_ascii() && *byte < b'0',
            };
            let (a, b) = at(bytes, PIECE.saturating_add(bytes.get(PIECE..)?.iter().position(begins_a_letter)?))?;
            Some((ColumnValue::Text { bytes: a, charset }, ColumnValue::Text { bytes: b, charset }))
        }
        _ => None,
    }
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
        let (mut rest, mut text, mut scratch, mut length) = (Some(value), Vec::new(), Vec::new(), 0_usize);
        let was_split = split(value, &column.value).is_some();
        while let Some(value) = rest {
            let piece;
            (piece, rest) = split(value, &column.value).map_or((value, None), |(piece, rest)| (piece, Some(rest)));
            text.clear();
            let written = column.value.write_csv(&mut text, &mut scratch, piece);
            self.hash(if column.hashed { &text } else { &[] });
            let is_null = written.is_ok() && text == csv::NULL;
            if quote.is_empty() && !self.plan.csv && !is_null && column.value.is_quoted() {
                quote = b"\"";
                self.line.extend_from_slice(quote);
            }
            match written {
                Err(Fault::NotCsv) if self.plan.to_json.is_some() => {
                    put_placeholders(&mut text);
                    self.to_json.clone_from(&self.plan.to_json);
                }
                Err(Fault::NotCsv) if !self.plan.csv => {}
                written => written?,
            }
            length = length.saturating_add(text.len());
            self.text(if is_null && !self.plan.csv { b"null" } else { &text }, whole);
        }
        self.line.extend_from_slice(quote);
        if was_split { column.value.fits(length) } else { Ok(()) }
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
    /// Hands the line that a [`Batch`](crate::Batch) would hold of a whole row to `write`, a few KiB at a time.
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
        for (place, ordinal) in plan.csv_order().enumerate() {
            let (Some(column), Some((_, value))) =
                (plan.columns.get(ordinal), values.get(ordinal).filter(|(at, _)| *at == ordinal))
            else {
                return Err((ordinal, Fault::Absent));
            };
            let (is_key, follows) =
                (plan.mode == Mode::Upsert && plan.key.contains(&ordinal), place > 0 || plan.mode == Mode::Append);
            // A key of JSON begins behind its comma.
            let start = out.line.len().saturating_add(usize::from(!plan.csv && follows && key.is_empty()));
            if plan.csv {
                out.line.push(csv::COLUMN)
            } else {
                column.label.push_behind(&mut out.line, follows)
            }
            out.column(column, *value, is_key).map_err(|fault| (ordinal, fault))?;
            key.extend_from_slice(out.line.get(start..).filter(|_| is_key).unwrap_or_default());
        }
        let mut sequence = vec![csv::COLUMN];
        push_signed(&mut sequence, meta.seq);
        out.hash(&sequence);
        plan.end_line(meta, &mut out.line);
        (out.write)(&out.line);
        let sums = out.hasher.map(|hasher| LoadSums { rows: 1, hashes: hasher.finish().into() });
        Ok(PiecedRow { key, to_json: out.to_json, sums })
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
