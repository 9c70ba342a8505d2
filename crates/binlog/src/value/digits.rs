//! Fast integer formatting. Digits are written directly to the output eight bytes at a time, and the excess is
//! truncated. Formatting into a temporary buffer and copying costs twice as much.

const EIGHT_DIGITS: u32 = 100_000_000;
const ZEROS: u64 = 0x3030_3030_3030_3030;

/// Computes the eight digits of a number below 10^8 in parallel (SWAR), in lanes of 32, 16 and then 8 bits. The first
/// digit is the lowest byte.
#[inline(always)]
const fn eight_digits(value: u32) -> u64 {
    let low = value % 10_000;
    let high = value / 10_000;
    let halves = (high as u64) | ((low as u64) << 32);
    // Divide by 100 and by 10 with a multiply and a shift. This is exact below 10^4 and 100, respectively.
    let hundreds = (halves.wrapping_mul(10_486) >> 20) & 0x7f_0000_007f;
    let quarters = hundreds | (halves.wrapping_sub(hundreds.wrapping_mul(100)) << 16);
    let tens = (quarters.wrapping_mul(103) >> 10) & 0x000f_000f_000f_000f;
    tens | (quarters.wrapping_sub(tens.wrapping_mul(10)) << 8)
}

/// Appends the eight digits without the first `skipped`, which must be at most 7.
#[inline(always)]
fn push_last(out: &mut Vec<u8>, digits: u64, skipped: u8) {
    out.extend_from_slice(&(digits | ZEROS).wrapping_shr(u32::from(skipped) << 3).to_le_bytes());
    out.truncate(out.len().wrapping_sub(usize::from(skipped)));
}

/// Appends `value`, zero-padded to `digits` (1 to 9). The value must fit.
#[inline(always)]
pub(super) fn push_padded(out: &mut Vec<u8>, value: u32, digits: u8) {
    if digits == 9 {
        let mut nine = [b'0' | (value / EIGHT_DIGITS).to_le_bytes()[0]; 9];
        nine[1..].copy_from_slice(&(eight_digits(value % EIGHT_DIGITS) | ZEROS).to_le_bytes());
        out.extend_from_slice(&nine);
    } else {
        push_last(out, eight_digits(value), 8_u8.wrapping_sub(digits));
    }
}

/// Appends a number in decimal.
#[inline]
pub fn push_unsigned(out: &mut Vec<u8>, value: u64) {
    match u32::try_from(value) {
        Ok(0..10) => out.push(b'0' | value.to_le_bytes()[0]),
        Ok(small @ ..EIGHT_DIGITS) => push_small(out, small),
        _ => push_large(out, value),
    }
}

/// Appends a number in decimal, with a minus sign if it is negative.
#[inline]
pub fn push_signed(out: &mut Vec<u8>, value: i64) {
    if value < 0 {
        out.push(b'-');
    }
    push_unsigned(out, value.unsigned_abs());
}

/// Appends a number from 1 to 10^8 - 1.
#[inline(always)]
fn push_small(out: &mut Vec<u8>, value: u32) {
    let digits = eight_digits(value);
    push_last(out, digits, (digits.trailing_zeros() / 8).to_le_bytes()[0]);
}

/// Appends a number of at least 10^8.
fn push_large(out: &mut Vec<u8>, value: u64) {
    let eight = |value: u64| u32::try_from(value % 100_000_000).unwrap_or_default();
    match value / 100_000_000 {
        high @ ..100_000_000 => push_small(out, eight(high)),
        high => push_large(out, high),
    }
    push_last(out, eight_digits(eight(value)), 0);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(write: impl FnOnce(&mut Vec<u8>)) -> String {
        let mut out = b"x".to_vec();
        write(&mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn eight_digits_matches_decimal_formatting() {
        let step = if cfg!(debug_assertions) { 997 } else { 1 };
        for n in (0..100_000_000).step_by(step).chain([99_999_999]) {
            assert_eq!((eight_digits(n) | ZEROS).to_le_bytes(), format!("{n:08}").as_bytes(), "{n}");
        }
    }

    #[test]
    fn integers_of_every_length_match_std_formatting() {
        let edges = (0..20).map(|n| 10_u64.pow(n)).chain((0..64).map(|n| 1 << n)).flat_map(|n| [n - 1, n, n + 1, !n]);
        let spread = (0..100_000_u64).map(|n| n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (n % 64));
        for n in edges.chain(spread).chain((0..10_000).map(|n| n * 10_001)).chain([u64::MAX]) {
            assert_eq!(text(|out| push_unsigned(out, n)), format!("x{n}"));
            assert_eq!(text(|out| push_signed(out, n.cast_signed())), format!("x{}", n.cast_signed()));
            for digits in 1..=9_u8 {
                let group = u32::try_from(n % 10_u64.pow(digits.into())).unwrap();
                assert_eq!(text(|out| push_padded(out, group, digits)), format!("x{group:00$}", usize::from(digits)));
            }
        }
    }
}
