use core::fmt;

use super::digits::{push_padded, push_unsigned};

/// A DECIMAL in MySQL's packed format: 9 digits per 4 bytes, big endian, with the first bit flipped and all bits
/// inverted for negative numbers. For values of the same column, byte order equals numeric order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decimal<'a> {
    /// The packed bytes.
    pub bytes: &'a [u8],
    /// Total number of digits.
    pub precision: u8,
    /// Digits after the point.
    pub scale: u8,
}

/// The text is not a decimal number that fits the column's precision and scale.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DecimalTextError;

impl fmt::Display for DecimalTextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not a decimal number within the column's precision and scale")
    }
}

impl core::error::Error for DecimalTextError {}

/// Bytes of a group of 0 to 9 digits (`dig2bytes` of `strings/decimal.cc`).
const GROUP_BYTES: [u8; 10] = [0, 1, 1, 2, 2, 3, 3, 4, 4, 4];

const POWERS: [u32; 10] = [1, 10, 100, 1000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000, 1_000_000_000];

/// The exclusive upper bound and the size in bytes of a group with this many digits.
#[inline(always)]
fn group(digits: u8) -> (u32, usize) {
    let i = usize::from(digits);
    (POWERS.get(i).copied().unwrap_or(1), usize::from(GROUP_BYTES.get(i).copied().unwrap_or(0)))
}

/// The packed size of an integer or fractional part, by digit count: 4 bytes per full group, plus the partial group.
#[allow(clippy::indexing_slicing, clippy::cast_possible_truncation, reason = "the compiler would see a wrong one")]
const PART_BYTES: [u8; 256] = {
    let mut bytes = [0; 256];
    let mut digits = 0;
    while digits < bytes.len() {
        bytes[digits] = (digits / 9 * 4) as u8 + GROUP_BYTES[digits % 9];
        digits += 1;
    }
    bytes
};

/// Bytes of a packed DECIMAL(precision, scale).
#[inline(always)]
pub(crate) fn packed_len(precision: u8, scale: u8) -> usize {
    let part = |digits: u8| PART_BYTES.get(usize::from(digits)).map_or(0, |bytes| usize::from(*bytes));
    part(precision.saturating_sub(scale)).wrapping_add(part(scale))
}

/// Calls `f` with the digit count of each group until it returns false. The partial group comes first in the integer
/// part, and last in the fraction.
#[inline(always)]
fn for_sizes(precision: u8, scale: u8, mut f: impl FnMut(u8) -> bool) -> bool {
    let whole = precision.saturating_sub(scale);
    let first = whole % 9;
    let last = scale % 9;
    let full = (whole / 9).wrapping_add(scale / 9);
    let groups = full.wrapping_add(u8::from(first > 0)).wrapping_add(u8::from(last > 0));

    // A single call site lets the compiler keep the state of `f` in registers.
    for group in 1..groups.wrapping_add(1) {
        let digits = match group {
            1 if first > 0 => first,
            _ if group == groups && last > 0 => last,
            _ => 9,
        };
        if !f(digits) {
            return false;
        }
    }
    true
}

/// The digit groups of packed bytes that are not read yet.
struct Groups<'a> {
    rest: &'a [u8],
    /// All ones for a negative number.
    invert: u32,
    /// The XOR mask for the next group. For the first group, it also flips the sign bit.
    flip: u32,
}

impl<'a> Groups<'a> {
    #[inline(always)]
    fn of(bytes: &'a [u8]) -> Self {
        let invert = if bytes.first().is_some_and(|b| b & 0x80 != 0) { 0 } else { u32::MAX };
        Self { rest: bytes, invert, flip: invert ^ (1 << 31) }
    }

    /// Reads the next group of 1 to 9 digits. `None` if it is truncated or out of range.
    #[inline(always)]
    fn next(&mut self, digits: u8) -> Option<u32> {
        let flip = core::mem::replace(&mut self.flip, self.invert);
        let value;
        (value, self.rest) = match (digits, self.rest) {
            (7.., [a, b, c, d, rest @ ..]) => (u32::from_be_bytes([*a, *b, *c, *d]) ^ flip, rest),
            (5 | 6, [a, b, c, rest @ ..]) => (u32::from_be_bytes([0, *a, *b, *c]) ^ (flip >> 8), rest),
            (3 | 4, [a, b, rest @ ..]) => (u32::from_be_bytes([0, 0, *a, *b]) ^ (flip >> 16), rest),
            (..3, [a, rest @ ..]) => (u32::from(*a) ^ (flip >> 24), rest),
            _ => return None,
        };
        (value < group(digits).0).then_some(value)
    }
}

/// Whether a DECIMAL of this size can be decoded. The limits of a MySQL column (65, 30) do not apply: MariaDB allows a
/// scale of 38, and a computed number inside JSON has up to 81 digits.
pub(crate) const fn is_valid_size(precision: u8, scale: u8) -> bool {
    precision > 0 && scale <= precision
}

/// Whether all digit groups are in range.
#[inline(always)]
pub(crate) fn is_valid(bytes: &[u8], precision: u8, scale: u8) -> bool {
    let mut groups = Groups::of(bytes);
    let whole = precision.saturating_sub(scale);
    let first = whole % 9;
    let full = (whole / 9).wrapping_add(scale / 9);
    let last = scale % 9;
    (first == 0 || groups.next(first).is_some())
        && (0..full).all(|_| groups.next(9).is_some())
        && (last == 0 || groups.next(last).is_some())
}

impl<'a> Decimal<'a> {
    /// A view over packed bytes; `None` unless they are exactly one valid DECIMAL(precision, scale).
    #[must_use]
    pub fn new(bytes: &'a [u8], precision: u8, scale: u8) -> Option<Self> {
        Self::of_length(bytes, precision, scale).filter(|_| is_valid(bytes, precision, scale))
    }

    /// Like `new`, but does not validate the digits.
    fn of_length(bytes: &'a [u8], precision: u8, scale: u8) -> Option<Self> {
        (is_valid_size(precision, scale) && bytes.len() == packed_len(precision, scale)).then_some(Self {
            bytes,
            precision,
            scale,
        })
    }

    /// Combines [`new`](Self::new) and [`write_to`](Self::write_to) in one pass, at half the cost. Returns `false` and
    /// appends nothing if the bytes are invalid.
    #[must_use]
    pub fn write_packed(bytes: &'a [u8], precision: u8, scale: u8, out: &mut Vec<u8>) -> bool {
        Self::of_length(bytes, precision, scale).is_some_and(|decimal| decimal.write_valid(out))
    }

    /// Appends the number as the server prints it. There is at least one digit before the point and no other leading
    /// zero, and exactly `scale` digits follow the point. Zero has no sign.
    pub fn write_to(&self, out: &mut Vec<u8>) {
        self.write_valid(out);
    }

    /// Appends the number. Returns false and appends nothing if it is invalid.
    fn write_valid(&self, out: &mut Vec<u8>) -> bool {
        let start = out.len();
        let negative = self.bytes.first().is_some_and(|b| b & 0x80 == 0);
        if negative {
            out.push(b'-');
        }
        let Some(nonzero) = self.write_digits(out) else {
            out.truncate(start);
            return false;
        };
        if negative && !nonzero {
            out.remove(start);
        }
        true
    }

    /// Appends the digits and the decimal point. Returns whether any digit is nonzero, or `None` for an invalid group.
    #[inline(always)]
    fn write_digits(&self, out: &mut Vec<u8>) -> Option<bool> {
        let mut groups = Groups::of(self.bytes);
        let whole = self.precision.saturating_sub(self.scale);
        let first = whole % 9;
        let mut full = 0..whole / 9;
        let last = self.scale % 9;

        let mut any = if first > 0 { groups.next(first)? } else { 0 };
        while any == 0 && full.next().is_some() {
            any = groups.next(9)?;
        }
        push_unsigned(out, any.into());
        for _ in full {
            push_padded(out, groups.next(9)?, 9);
        }

        if self.scale > 0 {
            out.push(b'.');
        }
        for _ in 0..self.scale / 9 {
            let value = groups.next(9)?;
            any |= value;
            push_padded(out, value, 9);
        }
        if last > 0 {
            let value = groups.next(last)?;
            any |= value;
            push_padded(out, value, last);
        }
        Some(any != 0)
    }

    /// Packs plain text (`-12.50`, `.5`, `+3`) as DECIMAL(precision, scale) at the end of `out`. Digits beyond the scale
    /// must be zeros: nothing is rounded. On an error nothing is appended.
    pub fn pack(text: &[u8], precision: u8, scale: u8, out: &mut Vec<u8>) -> Result<(), DecimalTextError> {
        let (negative, digits) = match text {
            [b'-', rest @ ..] => (true, rest),
            [b'+', rest @ ..] => (false, rest),
            rest => (false, rest),
        };
        let mut parts = digits.splitn(2, |b| *b == b'.');
        let whole = parts.next().unwrap_or_default();
        let fraction = parts.next().unwrap_or_default();

        let zeros = whole.iter().take_while(|b| **b == b'0').count();
        let whole_digits = whole.get(zeros..).unwrap_or_default();
        let room = usize::from(precision.saturating_sub(scale));
        let kept = fraction.len().min(usize::from(scale));
        let (fraction, cut) = fraction.split_at_checked(kept).unwrap_or_default();
        let is_number = whole.iter().chain(fraction).all(u8::is_ascii_digit) && cut.iter().all(|b| *b == b'0');
        if !is_number || (whole.is_empty() && fraction.is_empty()) || whole_digits.len() > room || precision == 0 {
            return Err(DecimalTextError);
        }

        let pad = |n: usize| core::iter::repeat_n(b'0', n);
        let mut all = pad(room.saturating_sub(whole_digits.len()))
            .chain(whole_digits.iter().copied())
            .chain(fraction.iter().copied())
            .chain(pad(usize::from(scale).saturating_sub(fraction.len())));
        let is_zero = whole_digits.is_empty() && fraction.iter().all(|b| *b == b'0');
        let invert = if negative && !is_zero { 0xff } else { 0 };

        let start = out.len();
        for_sizes(precision, scale, |digits| {
            let value = all
                .by_ref()
                .take(usize::from(digits))
                .fold(0u32, |v, d| v.wrapping_mul(10).wrapping_add(u32::from(d & 0xf)));
            let bytes = value.to_be_bytes();
            let skip = bytes.len().saturating_sub(group(digits).1);
            out.extend(bytes.iter().skip(skip).map(|b| b ^ invert));
            true
        });

        if let Some(first) = out.get_mut(start) {
            *first ^= 0x80;
        }
        Ok(())
    }
}

impl fmt::Display for Decimal<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = Vec::new();
        self.write_to(&mut text);
        f.write_str(core::str::from_utf8(&text).unwrap_or_default())
    }
}

#[cfg(test)]
#[allow(clippy::arithmetic_side_effects, reason = "small numbers")]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn text(bytes: &[u8], precision: u8, scale: u8) -> String {
        Decimal::new(bytes, precision, scale).unwrap().to_string()
    }

    #[test]
    fn known_packings() {
        // The example of strings/decimal.cc: 1234567890.1234 and its negative.
        let positive = [0x81, 0x0d, 0xfb, 0x38, 0xd2, 0x04, 0xd2];
        let negative = [0x7e, 0xf2, 0x04, 0xc7, 0x2d, 0xfb, 0x2d];
        assert_eq!(text(&positive, 14, 4), "1234567890.1234");
        assert_eq!(text(&negative, 14, 4), "-1234567890.1234");
        assert_eq!(text(&[0x80], 1, 0), "0");
        assert_eq!(text(&[0x76], 1, 0), "-9");
        assert_eq!(text(&[0x89], 1, 1), "0.9");
        assert_eq!(text(&[0x80, 0, 0, 0], 9, 0), "0");
        // A negative zero prints without its sign.
        assert_eq!(text(&[0x7f, 0xff], 3, 0), "0");
        assert!(Decimal::new(&[0x8a], 1, 0).is_none(), "a digit over 9");
        assert!(Decimal::new(&[0x80, 0], 1, 0).is_none(), "a byte too many");
        for wrong in [&[0x8a][..], &[0x80, 0]] {
            let mut out = b"before".to_vec();
            assert!(!Decimal::write_packed(wrong, 1, 0, &mut out) && out == b"before");
        }
    }

    #[test]
    fn pack_refuses_what_does_not_fit() {
        let pack = |t: &str, p, s| {
            let mut out = vec![7];
            let r = Decimal::pack(t.as_bytes(), p, s, &mut out);
            assert!(r.is_ok() || out == [7]);
            r
        };
        for (t, p, s) in
            [("100", 2, 0), ("1.23", 3, 1), ("", 3, 1), (".", 3, 1), ("1e2", 5, 0), ("--1", 5, 0), ("1.2.3", 9, 4)]
        {
            assert_eq!(pack(t, p, s), Err(DecimalTextError), "{t}");
        }
        for (t, p, s) in [("0010", 2, 0), ("1.230", 3, 2), (".5", 1, 1), ("5.", 1, 0), ("+7", 1, 0), ("-0", 1, 0)] {
            assert_eq!(pack(t, p, s), Ok(()), "{t}");
        }
    }

    proptest! {
        #[test]
        fn text_round_trips_and_bytes_order_as_numbers(
            a in -999_999_999_999_999_999i128..999_999_999_999_999_999,
            b in -999_999_999_999_999_999i128..999_999_999_999_999_999,
            scale in 0u8..18,
        ) {
            let pack = |n: i128| {
                let digits = format!("{:0>1$}", n.unsigned_abs(), usize::from(scale) + 1);
                let (whole, fraction) = digits.split_at(digits.len() - usize::from(scale));
                let mut t = String::from(if n < 0 { "-" } else { "" }) + whole;
                if scale > 0 {
                    t = t + "." + fraction;
                }
                let mut out = Vec::new();
                Decimal::pack(t.as_bytes(), 18 + scale.min(12), scale, &mut out).unwrap();
                prop_assert_eq!(&text(&out, 18 + scale.min(12), scale), &t);
                Ok(out)
            };
            prop_assert_eq!(pack(a)?.cmp(&pack(b)?), a.cmp(&b));
        }
    }
}
