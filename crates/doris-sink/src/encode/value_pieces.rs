//! Encodes one value as text, in chunks.

use millstream_binlog::{Charset, ColumnValue};

use super::escape::push_escaped;
use super::value::{Kind, ValuePlan};
use super::{Fault, PIECE, csv, json_limits};

/// The minimum size of a chunk, so that none can be mistaken for `\N` in any character set.
const MIN_PIECE: usize = 9;

/// A chunk of a CSV field.
pub(super) enum Piece<'t> {
    Null,
    Plain(&'t [u8]),
    /// A chunk that CSV cannot represent.
    NeedsJson(&'t mut [u8]),
}

/// A character boundary at or just after [`PIECE`]. For invalid text, the offset is arbitrary.
fn next_split_point(bytes: &[u8], charset: Charset, scratch: &mut Vec<u8>) -> usize {
    let begins_a_letter = |at: &usize| match bytes.split_at_checked(*at) {
        Some((_, [next, ..])) if charset.is_utf8() => next & 0xc0 != 0x80,
        // In other multi-byte character sets, a single byte does not show where a character starts.
        Some((before, _)) if charset.max_char_bytes() > 1 => {
            scratch.clear();
            charset.decode(before, scratch).is_ok()
        }
        _ => true,
    };
    (PIECE..).take(4).find(begins_a_letter).unwrap_or(PIECE)
}

impl ValuePlan {
    /// The first piece of a value, and the rest.
    fn split<'a>(&self, value: ColumnValue<'a>, scratch: &mut Vec<u8>) -> Option<[ColumnValue<'a>; 2]> {
        let cut = |bytes: &'a [u8], at| {
            bytes.split_at_checked(at).filter(|(_, rest)| rest.len() >= MIN_PIECE).map(<[_; 2]>::from)
        };
        let mut text = |bytes, charset| cut(bytes, next_split_point(bytes, charset, scratch));
        Some(match (value, &self.kind) {
            (ColumnValue::Bytes(bytes), Kind::Binary { pad: 0 }) => cut(bytes, PIECE)?.map(ColumnValue::Bytes),
            (ColumnValue::Bytes(bytes), Kind::Utf8 { padded: false }) => {
                text(bytes, Charset::Utf8mb4)?.map(ColumnValue::Bytes)
            }
            (ColumnValue::Geometry(bytes), Kind::Geometry) => cut(bytes, PIECE)?.map(ColumnValue::Geometry),
            (ColumnValue::JsonText(bytes), _) => text(bytes, Charset::Utf8mb4)?.map(ColumnValue::JsonText),
            (ColumnValue::Text { bytes, charset }, _) => {
                text(bytes, charset)?.map(|bytes| ColumnValue::Text { bytes, charset })
            }
            _ => return None,
        })
    }

    /// Passes the output of [`write_csv`](Self::write_csv) to `take`, in one or more chunks.
    pub(super) fn pieces(
        &self,
        value: ColumnValue<'_>,
        take: &mut dyn FnMut(Piece<'_>) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        if let Some(stored_as) = self.parsed_as {
            // The limits apply to the whole document, not to its pieces.
            json_limits::check(value, stored_as)?;
            let mut unchecked = self.clone();
            unchecked.parsed_as = None;
            return unchecked.pieces(value, take);
        }
        let mut length = 0_usize;
        match (value, &self.kind) {
            (ColumnValue::Compressed { value, charset }, _) => {
                let mut opened = Vec::new();
                return self.pieces(self.inflate(value, charset, &mut opened)?, take);
            }
            (ColumnValue::Json(document), Kind::Json) => {
                let mut taken = Ok(());
                let written = document.write_in_pieces(PIECE, &mut |text| {
                    length = length.saturating_add(text.len());
                    // JSON text escapes control characters, so it is always safe for CSV.
                    taken = taken.and_then(|()| take(Piece::Plain(text)));
                });
                written.map_err(|_| Fault::Malformed).and(taken)?;
            }
            _ => {
                let mut next = Some(value);
                let mut text = Vec::new();
                let mut scratch = Vec::new();
                while let Some(value) = next {
                    let piece;
                    (piece, next) = self.split(value, &mut scratch).map_or((value, None), |[a, b]| (a, Some(b)));
                    text.clear();
                    take(match self.write_csv(&mut text, &mut scratch, piece) {
                        Ok(()) if text == csv::NULL => Piece::Null,
                        Ok(()) => Piece::Plain(&text),
                        Err(Fault::NotCsv) => Piece::NeedsJson(&mut text),
                        Err(fault) => return Err(fault),
                    })?;
                    if next.is_none() && length == 0 {
                        // The value was not split, so its length is already checked.
                        return Ok(());
                    }
                    length = length.saturating_add(text.len());
                }
            }
        }
        self.fits(length)
    }

    /// Like [`write`](Self::write), but flushes `out` to `write` before each chunk of text.
    pub(crate) fn write_in_pieces(
        &self,
        out: &mut Vec<u8>,
        value: ColumnValue<'_>,
        write: &mut dyn FnMut(&[u8]),
    ) -> Result<(), Fault> {
        use ColumnValue as V;
        if !matches!(
            value,
            V::Text { .. } | V::Bytes(_) | V::Geometry(_) | V::Json(_) | V::JsonText(_) | V::Compressed { .. }
        ) {
            return self.write(out, &mut Vec::new(), value);
        }
        out.push(b'"');
        self.pieces(value, &mut |piece| {
            let text = match piece {
                Piece::Null => return Err(Fault::Mismatch),
                Piece::Plain(text) => text,
                Piece::NeedsJson(text) => text,
            };
            for part in text.chunks(PIECE) {
                write(out);
                out.clear();
                push_escaped(out, part);
            }
            Ok(())
        })?;
        out.push(b'"');
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use millstream_binlog::{Column, ColumnType};

    use super::*;
    use crate::encode::{EncodeOptions, Quoting};

    #[test]
    fn text_is_split_at_character_boundaries_in_every_charset() {
        // Each case has one ASCII character, and characters of each encoded length, some with bytes in the ASCII range.
        let sets: [(Charset, &[u8], &[u8]); 8] = [
            (Charset::Utf8mb4, b"a", "é€🎈".as_bytes()),
            (Charset::Utf16, b"\0a", b"\xd8\x3c\xdf\x88\x20\xac"),
            (Charset::Utf16le, b"a\0", b"\x3c\xd8\x88\xdf"),
            (Charset::Ucs2, b"\0a", b"\x20\xac"),
            (Charset::Utf32, b"\0\0\0a", b"\0\x01\xf3\x88"),
            (Charset::Sjis, b"a", b"\x95\x5c\xb1"),
            (Charset::Ujis, b"a", b"\x8f\xb0\xa1\xa4\xa2"),
            (Charset::Gb18030, b"a", b"\x81\x30\x81\x30\xd6\xd0"),
        ];
        for ((charset, ascii, letters), shift) in sets.into_iter().flat_map(|set| (0..9).map(move |shift| (set, shift)))
        {
            let ty = ColumnType::Text { length_bytes: 4 };
            let column = Column { name: "c".into(), ty, nullable: true, charset, collation: 0 };
            let plan = ValuePlan::new(&column, None, true, Quoting::Wide, &EncodeOptions::default());
            let mut bytes = [ascii.repeat(shift), letters.repeat(10_000)].concat();
            let value = ColumnValue::Text { bytes: &bytes, charset };
            let mut whole = Vec::new();
            let mut rest = Vec::new();
            let mut pieces = Vec::new();
            plan.write(&mut whole, &mut Vec::new(), value).unwrap();
            plan.write_in_pieces(&mut rest, value, &mut |piece| pieces.push(piece.to_vec())).unwrap();
            assert!([pieces.concat(), rest].concat() == whole, "{charset} {shift}");
            let [first, _] = plan.split(value, &mut Vec::new()).unwrap();
            assert!(matches!(first, ColumnValue::Text { bytes, .. } if bytes.len() < PIECE + 4), "{charset} {shift}");

            bytes.truncate(bytes.len() - if charset == Charset::Sjis { 2 } else { 1 });
            let cut = plan.pieces(ColumnValue::Text { bytes: &bytes, charset }, &mut |_| Ok(()));
            assert_eq!(cut, Err(Fault::BadText), "{charset} {shift}");
        }
    }
}
