//! CSV fields.
//!
//! Doris splits the input at separators before any other parsing, so a value that contains a separator cannot be
//! represented. The order of the fields avoids three more behaviours of Doris:
//!
//! * It removes a byte order mark at the start of a load. The first field is always a letter or digit that the encoder
//!   adds.
//! * It removes a carriage return at the end of a row. The last field is always a number.
//! * It skips empty rows. No row is empty.

use super::Fault;

/// The field separator.
pub(crate) const COLUMN: u8 = 1;
/// The row terminator.
pub(crate) const LINE: u8 = 2;
/// The representation of NULL.
pub(crate) const NULL: &[u8] = b"\\N";

/// The minimum of `key` over all bytes. It is branch-free so that the compiler can vectorize it.
#[inline]
fn least(text: &[u8], key: impl Fn(u8) -> u8) -> u8 {
    let Some(last) = text.last_chunk::<16>() else { return text.iter().fold(u8::MAX, |least, b| least.min(key(*b))) };
    let mut lanes = last.map(&key);
    for chunk in text.as_chunks::<16>().0 {
        lanes.iter_mut().zip(chunk).for_each(|(lane, b)| *lane = (*lane).min(key(*b)));
    }
    lanes.into_iter().fold(u8::MAX, u8::min)
}

/// The fast check for most values: whether `text` is ASCII and is safe to write unchanged as a field.
#[inline]
pub(crate) fn is_plain(text: &[u8]) -> bool {
    // Flipping the top bit makes non-ASCII bytes sort below the separators.
    least(text, |b| b ^ 0x80) > (LINE ^ 0x80) && text != NULL
}

/// Checks that CSV can represent `text`.
#[inline]
pub(crate) fn check(text: &[u8]) -> Result<(), Fault> {
    let separates = least(text, |b| b.wrapping_sub(COLUMN)) <= LINE - COLUMN;
    if separates || text == NULL { Err(Fault::NotCsv) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_value_is_checked_at_every_offset() {
        for (length, byte) in (1..50).flat_map(|length| [0, 1, 2, 3, 0x7f, 0x80, 0x82, 0xf4].map(|byte| (length, byte)))
        {
            for at in 0..length {
                let mut text = vec![b'x'; length];
                text[at] = byte;
                assert_eq!(check(&text).is_err(), matches!(byte, COLUMN | LINE), "{text:?}");
                assert_eq!(is_plain(&text), matches!(byte, 3..0x80), "{text:?}");
            }
        }
    }

    #[test]
    fn text_equal_to_the_null_marker_is_rejected() {
        for (text, carried) in [("\\N", false), ("\\Nx", true), (" \\N", true), ("null", true), ("", true)] {
            assert_eq!((is_plain(text.as_bytes()), check(text.as_bytes()).is_ok()), (carried, carried), "{text}");
        }
    }
}
