//! Byte strings in an order-preserving, self-delimiting form.

/// Encodes a NO PAD string. A zero byte becomes `00 FF`, and the terminator `00 00` sorts before any further content.
pub(crate) fn encode_raw(bytes: &[u8], out: &mut Vec<u8>) {
    let mut rest = bytes;
    while has_zero(rest) {
        let (head, tail) = rest.split_at(rest.iter().take_while(|b| **b != 0).count());
        out.extend_from_slice(head);
        out.extend_from_slice(&[0, 0xff]);
        rest = tail.get(1..).unwrap_or_default();
    }
    out.extend_from_slice(rest);
    out.extend_from_slice(&[0, 0]);
}

/// Whether any byte is zero, which is rare. Checks eight bytes at a time, since most texts are short.
#[inline]
fn has_zero(bytes: &[u8]) -> bool {
    const LOWEST: u64 = u64::from_le_bytes([1; 8]);
    let (words, rest) = bytes.as_chunks();
    let in_word = |word: &[u8; 8]| {
        let word = u64::from_le_bytes(*word);
        word.wrapping_sub(LOWEST) & !word & (LOWEST << 7) != 0
    };
    words.iter().any(in_word) || rest.contains(&0)
}

/// Reads what [`encode_raw`] wrote; gives the value and what follows it.
pub(crate) fn decode_raw(mut bytes: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let mut value = Vec::new();
    loop {
        match bytes {
            [0, 0, rest @ ..] => return Some((value, rest)),
            [0, 0xff, rest @ ..] => {
                value.push(0);
                bytes = rest;
            }
            [0, ..] | [] => return None,
            [b, rest @ ..] => {
                value.push(*b);
                bytes = rest;
            }
        }
    }
}

/// Markers for whether the rest of the string sorts below, equal to or above infinite space padding.
const BELOW: u8 = 1;
const END: u8 = 2;
const ABOVE: u8 = 3;

/// The segment size: 8 bytes, rounded up to a multiple of the space's width.
fn segment(space: &[u8]) -> usize {
    let whole = 8_usize.div_ceil(space.len().max(1));
    space.len().max(1).saturating_mul(whole)
}

/// Compares `bytes` with infinite space padding; `None` if they are a prefix of it.
fn against_spaces(bytes: &[u8], space: &[u8]) -> Option<core::cmp::Ordering> {
    bytes.iter().zip(space.iter().cycle()).map(|(b, s)| b.cmp(s)).find(|order| order.is_ne())
}

/// Strips trailing spaces.
fn trimmed<'b>(mut bytes: &'b [u8], space: &[u8]) -> &'b [u8] {
    while let Some(head) = bytes.strip_suffix(space).filter(|_| !space.is_empty()) {
        bytes = head;
    }
    bytes
}

/// Encodes a PAD SPACE string, or its weights, so that it sorts as if padded with spaces.
///
/// The output has segments of about 8 bytes, the last one padded. A marker after each says how the rest compares to
/// spaces. The length of `bytes` must be a multiple of the width of `space`.
pub(crate) fn encode_padded(bytes: &[u8], space: &[u8], out: &mut Vec<u8>) {
    let width = segment(space);
    let mut rest = trimmed(bytes, space);
    loop {
        let (head, tail) = rest.split_at(rest.len().min(width));
        out.extend_from_slice(head);
        out.extend(space.iter().cycle().take(width.saturating_sub(head.len())));
        // Trailing spaces were trimmed, so a non-empty tail always differs from the padding.
        match against_spaces(tail, space) {
            None => {
                out.push(END);
                return;
            }
            Some(order) => out.push(if order.is_lt() { BELOW } else { ABOVE }),
        }
        rest = tail;
    }
}

/// Reads what [`encode_padded`] wrote, without spaces at the end.
pub(crate) fn decode_padded<'b>(mut bytes: &'b [u8], space: &[u8]) -> Option<(Vec<u8>, &'b [u8])> {
    let width = segment(space);
    let mut value = Vec::new();
    loop {
        let (segment, rest) = bytes.split_at_checked(width)?;
        let (marker, rest) = rest.split_first()?;
        value.extend_from_slice(segment);
        bytes = rest;
        match *marker {
            BELOW | ABOVE => {}
            END => {
                let end = trimmed(&value, space).len();
                value.truncate(end);
                return Some((value, bytes));
            }
            _ => return None,
        }
    }
}

#[cfg(test)]
#[allow(clippy::arithmetic_side_effects, reason = "an overflow in a test is a failure")]
mod tests {
    use core::cmp::Ordering;

    use proptest::prelude::*;

    use super::*;

    fn padded(bytes: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        encode_padded(bytes, b" ", &mut out);
        out
    }

    fn raw(bytes: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        encode_raw(bytes, &mut out);
        out
    }

    /// Compares as the server does: pads the shorter string with spaces, then compares bytes.
    fn pad_space(a: &[u8], b: &[u8]) -> Ordering {
        let n = a.len().max(b.len());
        let fill = |s: &[u8]| s.iter().copied().chain(core::iter::repeat(b' ')).take(n).collect::<Vec<u8>>();
        fill(a).cmp(&fill(b))
    }

    /// Generates strings from a few bytes below and above the space, so that runs of spaces and ties are common.
    fn strings() -> impl Strategy<Value = Vec<u8>> {
        prop::collection::vec(prop::sample::select(vec![0, 1, 9, 31, 32, 32, 32, 33, 97, 255]), 0..28)
    }

    proptest! {
        #[test]
        fn padded_encoding_sorts_like_pad_space(a in strings(), b in strings()) {
            prop_assert_eq!(padded(&a).cmp(&padded(&b)), pad_space(&a, &b));
        }

        #[test]
        fn padded_encoding_round_trips_without_trailing_spaces(a in strings(), tail in strings()) {
            let mut bytes = padded(&a);
            bytes.extend_from_slice(&tail);
            let (value, rest) = decode_padded(&bytes, b" ").unwrap();
            let end = a.iter().rposition(|b| *b != b' ').map_or(0, |at| at + 1);
            prop_assert_eq!((value.as_slice(), rest), (&a[..end], tail.as_slice()));
        }

        #[test]
        fn raw_encoding_preserves_order_and_round_trips(a in strings(), b in strings(), tail in strings()) {
            prop_assert_eq!(raw(&a).cmp(&raw(&b)), a.cmp(&b));
            let mut bytes = raw(&a);
            bytes.extend_from_slice(&tail);
            let (value, rest) = decode_raw(&bytes).unwrap();
            prop_assert_eq!((value, rest), (a, tail.as_slice()));
        }

        #[test]
        fn weights_of_any_width_order_as_if_padded(
            a in prop::collection::vec(0..4_u8, 0..12), b in prop::collection::vec(0..4_u8, 0..12), width in 1..5_usize,
        ) {
            // Weights have `width` bytes, and the second lowest is that of a space.
            let weights = |s: &[u8]| s.iter().flat_map(|n| (1..width).map(|_| 9).chain([*n])).collect::<Vec<u8>>();
            let space = weights(&[1]);
            let wa = weights(&a);
            let wb = weights(&b);
            let n = wa.len().max(wb.len());
            let fill = |s: &[u8]| s.iter().chain(space.iter().cycle()).take(n.max(s.len())).copied().collect::<Vec<u8>>();
            let encoded = |s: &[u8]| {
                let mut out = Vec::new();
                encode_padded(s, &space, &mut out);
                out
            };
            let mut ea = encoded(&wa);
            let eb = encoded(&wb);
            prop_assert_eq!(ea.cmp(&eb), fill(&wa).cmp(&fill(&wb)));
            ea.push(7);
            let (value, rest) = decode_padded(&ea, &space).unwrap();
            prop_assert_eq!((value.as_slice(), rest), (trimmed(&wa, &space), &[7][..]));
        }

        #[test]
        fn odd_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..40)) {
            let _ = decode_raw(&bytes);
            let _ = decode_padded(&bytes, b" ");
        }
    }

    #[test]
    fn a_tab_sorts_before_the_end() {
        assert!(padded(b"a\t") < padded(b"a"));
        assert!(padded(b"12345678\t") < padded(b"12345678"));
        assert!(padded(b"12345678x") > padded(b"12345678"));
        assert_eq!(padded(b"a   "), padded(b"a"));
    }
}
