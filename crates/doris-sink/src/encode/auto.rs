//! The automatic format. Rows are buffered as CSV. If a load has a row that CSV cannot represent, the load is converted
//! to JSON when it is sealed.
//!
//! Until then, such a row contains *placeholders*: bytes that never occur in UTF-8 and that stand for what CSV cannot
//! represent. All buffered rows of a target therefore have the same format, so equal keys have equal bytes and no load
//! has to be flushed early.

use core::ops::Range;
use std::sync::Arc;

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, u8x32};

use super::csv::{COLUMN, LINE, NULL};
use super::escape::push_escaped;
use super::label::Label;

/// The placeholder for a column that is missing from a partial row.
pub(super) const ABSENT: u8 = 0xfc;
pub(super) const FOR_COLUMN: u8 = 0xfd;
const FOR_LINE: u8 = 0xfe;
/// The placeholder for the backslash in the literal text `\N`.
const FOR_BACKSLASH: u8 = 0xff;

/// The bytes that a conversion examines at once.
const BLOCK: usize = 32;

/// Replaces the bytes that CSV cannot represent with placeholders.
#[cold]
pub(super) fn put_placeholders(text: &mut [u8]) {
    if let [backslash @ b'\\', b'N'] = text {
        *backslash = FOR_BACKSLASH;
    }
    for byte in text {
        match *byte {
            COLUMN => *byte = FOR_COLUMN,
            LINE => *byte = FOR_LINE,
            _ => {}
        }
    }
}

pub(crate) fn has_placeholders(line: &[u8]) -> bool {
    line.iter().fold(0, |most, byte| (*byte).max(most)) >= ABSENT
}

/// Appends the line `new`, taking its missing fields from `old`. Returns the offset in `out` of the separator that is
/// at `key_at` in `old`.
pub(crate) fn merged(old: &[u8], key_at: usize, new: &[u8], out: &mut Vec<u8>) -> usize {
    let mut at = 0_usize;
    let mut key_now = key_at;
    for (old, new) in old.split(|b| *b == COLUMN).zip(new.split(|b| *b == COLUMN)) {
        out.extend_from_slice(if new == [ABSENT] { old } else { new });
        at = at.saturating_add(old.len());
        if at == key_at {
            key_now = out.len();
        }
        at = at.saturating_add(1);
        out.push(COLUMN);
    }
    // The last field includes the line terminator, so remove the extra separator.
    out.pop();
    key_now
}

/// Converts a target's buffered CSV rows to JSON lines. Every non-NULL value becomes a string, which Doris casts in the
/// same way as a CSV field. The load's `columns` header does not change.
#[derive(Clone, Debug)]
pub struct ToJson(Arc<[Label]>);

impl ToJson {
    pub(super) fn new<'n>(fields: impl IntoIterator<Item = &'n str>) -> Self {
        Self(fields.into_iter().map(Label::new).collect())
    }

    /// Converts the complete lines in `rows` and appends them to `out`. Returns the incomplete last line, if any.
    pub fn convert<'r>(&self, rows: &'r [u8], out: &mut Vec<u8>) -> &'r [u8] {
        let (lines, rest) = rows.split_at(rows.iter().rposition(|b| *b == LINE).map_or(0, |end| end.saturating_add(1)));
        self.converting().push(lines, out);
        rest
    }

    /// Starts a streaming conversion. Unlike [`convert`](Self::convert), it accepts the rows in chunks of any size.
    #[must_use]
    pub fn converting(&self) -> Converting<'_> {
        Converting { labels: &self.0, field: 0, follows: false, head: Vec::new(), in_string: false }
    }
}

/// A streaming conversion, created by [`ToJson::converting`].
#[derive(Debug)]
pub struct Converting<'t> {
    labels: &'t [Label],
    field: usize,
    /// Whether a field of this line has already been written.
    follows: bool,
    /// The field's first bytes, buffered until it is known to be neither NULL nor absent.
    head: Vec<u8>,
    in_string: bool,
}

impl Converting<'_> {
    /// Converts the next bytes of the rows.
    pub fn push(&mut self, piece: &[u8], out: &mut Vec<u8>) {
        dispatch!(Level::new(), simd => self.convert(simd, piece, out));
    }

    #[inline(always)]
    fn convert<S: Simd>(&mut self, simd: S, piece: &[u8], out: &mut Vec<u8>) {
        let mut done = 0;
        for start in (0..piece.len()).step_by(BLOCK) {
            let lanes = u8x32::load_array(simd, block(piece, start));
            let special = lanes.simd_lt(b' ') | lanes.simd_eq(b'"') | lanes.simd_eq(b'\\') | lanes.simd_ge(ABSENT);

            let mut places = special.to_bitmask();
            while places != 0 {
                let at = start.wrapping_add(places.trailing_zeros() as usize);
                places &= places.wrapping_sub(1);
                self.plain(piece, done..at, out);
                self.special(piece.get(at).copied().unwrap_or_default(), out);
                done = at.wrapping_add(1);
            }
        }
        self.plain(piece, done..piece.len(), out);
    }

    /// Converts bytes that JSON leaves as they are.
    #[inline(always)]
    fn plain(&mut self, piece: &[u8], range: Range<usize>, out: &mut Vec<u8>) {
        let text = piece.get(range.clone()).unwrap_or_default();
        if text.is_empty() {
            return;
        }
        if !self.in_string && self.head == b"\\" && text == b"N" {
            return self.head.push(b'N');
        }

        self.begin_string(out);
        if text.len() > BLOCK {
            return out.extend_from_slice(text);
        }
        // A copy of a fixed size needs no function call.
        let end = out.len().wrapping_add(text.len());
        out.extend_from_slice(&block(piece, range.start));
        out.truncate(end);
    }

    /// Converts a separator, a placeholder or a byte that JSON escapes.
    #[inline(always)]
    fn special(&mut self, byte: u8, out: &mut Vec<u8>) {
        match byte {
            COLUMN | LINE => self.end_field(byte, out),
            b'"' if self.in_string => out.extend_from_slice(b"\\\""),
            b'\\' | ABSENT if !self.in_string && self.head.is_empty() => self.head.push(byte),
            _ => {
                self.begin_string(out);
                push_resolved(&[byte], out);
            }
        }
    }

    #[inline(always)]
    fn label(&mut self, out: &mut Vec<u8>) {
        let follows = core::mem::replace(&mut self.follows, true);
        if !follows {
            out.push(b'{');
        }
        if let Some(label) = self.labels.get(self.field) {
            label.push_separated(out, follows);
        }
    }

    #[inline(always)]
    fn begin_string(&mut self, out: &mut Vec<u8>) {
        if !core::mem::replace(&mut self.in_string, true) {
            self.label(out);
            out.push(b'"');
            if !self.head.is_empty() {
                push_resolved(&self.head, out);
                self.head.clear();
            }
        }
    }

    #[inline(always)]
    fn end_field(&mut self, end: u8, out: &mut Vec<u8>) {
        if self.in_string {
            out.push(b'"');
        } else if self.head == NULL {
            self.label(out);
            out.extend_from_slice(b"null");
        } else if self.head != [ABSENT] {
            self.begin_string(out);
            out.push(b'"');
        }
        self.head.clear();
        self.field = self.field.saturating_add(1);
        self.in_string = false;
        if end == LINE {
            out.extend_from_slice(b"}\n");
            self.field = 0;
            self.follows = false;
        }
    }
}

/// The bytes at `start`, padded with spaces.
#[inline(always)]
fn block(text: &[u8], start: usize) -> [u8; BLOCK] {
    let rest = text.get(start..).unwrap_or_default();
    rest.first_chunk().copied().unwrap_or_else(|| padded(rest))
}

#[cold]
fn padded(text: &[u8]) -> [u8; BLOCK] {
    core::array::from_fn(|at| text.get(at).copied().unwrap_or(b' '))
}

/// Appends the contents of a JSON string, replacing placeholders with the original characters.
pub(super) fn push_resolved(field: &[u8], out: &mut Vec<u8>) {
    for run in field.split_inclusive(|b| *b > ABSENT) {
        let (text, escape) = match run {
            [text @ .., FOR_COLUMN] => (text, "\\u0001"),
            [text @ .., FOR_LINE] => (text, "\\u0002"),
            [text @ .., FOR_BACKSLASH] => (text, "\\\\"),
            text => (text, ""),
        };
        push_escaped(out, text);
        out.extend_from_slice(escape.as_bytes());
    }
}
