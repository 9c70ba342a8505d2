//! Integers, decimals and floats.

use super::window::Window;
use crate::encode::wide_decimal::PRECISION;

const BILLION: u64 = 1_000_000_000;

/// Two lookup tables for numbers below 1,000: zero-padded to three digits, and unpadded with the length in the last
/// byte.
#[allow(clippy::indexing_slicing, reason = "the compiler would see a wrong one")]
static DIGITS: [[[u8; 4]; 1024]; 2] = {
    let mut all = [[[0; 4]; 1024]; 2];
    let mut n = 0;
    while n < 1000 {
        let [a, b, c] = [b'0' + (n / 100) as u8, b'0' + (n / 10 % 10) as u8, b'0' + (n % 10) as u8];
        all[0][n] = [a, b, c, 0];
        all[1][n] = match n {
            0..10 => [c, 0, 0, 1],
            10..100 => [b, c, 0, 2],
            _ => [a, b, c, 3],
        };
        n += 1;
    }
    all
};

#[inline(always)]
fn three(out: &mut Window, at: usize, n: u32) -> usize {
    out.put(at, DIGITS[0].get(n as usize % 1024).copied().unwrap_or_default()) - 1
}

#[inline(always)]
fn up_to_three(out: &mut Window, at: usize, n: u32) -> usize {
    let digits = DIGITS[1].get(n as usize % 1024).unwrap_or(&[0; 4]);
    out.put(at, *digits);
    at + usize::from(digits[3])
}

#[inline(always)]
pub(super) fn six(out: &mut Window, at: usize, n: u32) -> usize {
    let at = three(out, at, n / 1000);
    three(out, at, n % 1000)
}

#[inline(always)]
fn nine(out: &mut Window, at: usize, n: u32) -> usize {
    let at = three(out, at, n / 1_000_000);
    six(out, at, n % 1_000_000)
}

#[inline(always)]
fn up_to_nine(out: &mut Window, at: usize, n: u32) -> usize {
    if n < 1000 {
        up_to_three(out, at, n)
    } else if n < 1_000_000 {
        let at = up_to_three(out, at, n / 1000);
        three(out, at, n % 1000)
    } else {
        let at = up_to_three(out, at, n / 1_000_000);
        six(out, at, n % 1_000_000)
    }
}

#[inline(always)]
pub(super) fn unsigned(out: &mut Window, at: usize, n: u64) -> usize {
    if n < BILLION { up_to_nine(out, at, n as u32) } else { large(out, at, n) }
}

fn large(out: &mut Window, at: usize, n: u64) -> usize {
    let at = match n / BILLION {
        high @ ..BILLION => up_to_nine(out, at, high as u32),
        high => {
            let at = up_to_three(out, at, (high / BILLION) as u32);
            nine(out, at, (high % BILLION) as u32)
        }
    };
    nine(out, at, (n % BILLION) as u32)
}

/// Writes a minus sign if `negative`. It is branch-free, because the sign is unpredictable.
#[inline(always)]
pub(super) fn sign(out: &mut Window, at: usize, negative: bool) -> usize {
    out.put(at, *b"-");
    at + usize::from(negative)
}

#[inline(always)]
pub(super) fn signed(out: &mut Window, at: usize, n: i64) -> usize {
    let at = sign(out, at, n < 0);
    unsigned(out, at, n.unsigned_abs())
}

/// Writes a DOUBLE in the range that both columns and JSON documents print without an exponent.
pub(super) fn double(out: &mut Window, at: usize, n: f64) -> Option<usize> {
    let size = n.abs();
    // The fast path for up to three decimal places, as in prices. Decimals of up to 15 digits map to distinct DOUBLEs,
    // so this is the shortest representation.
    if size < 1e12 {
        let thousandths = (size * 1e3 + 0.5) as i64;
        if thousandths as f64 / 1e3 == size {
            let whole = thousandths.cast_unsigned() / 1000;
            let fraction = (thousandths.cast_unsigned() % 1000) as u32;
            let at = sign(out, at, n.is_sign_negative());
            let at = unsigned(out, at, whole);
            let at = out.put(at, *b".");
            let zeros = usize::from(fraction.is_multiple_of(10)) + usize::from(fraction.is_multiple_of(100));
            return Some(three(out, at, fraction) - zeros);
        }
    }
    (1e-4..1e15).contains(&size).then(|| out.put_slice(at, zmij::Buffer::new().format_finite(n).as_bytes()))?
}

/// Writes a FLOAT with a magnitude below 1e9, whose text never contains a `+`.
pub(super) fn float(out: &mut Window, at: usize, n: f32) -> Option<usize> {
    (n.abs() < 1e9).then(|| out.put_slice(at, crate::encode::float_text(&mut zmij::Buffer::new(), n).as_bytes()))?
}

/// The groups of digits of a packed DECIMAL that has digits before its point.
#[derive(Clone, Copy, Debug)]
pub(super) struct DecimalShape {
    /// The first group has 1 to 9 digits.
    first_bytes: u8,
    first_limit: u32,
    /// Further groups of nine digits, before and after the point.
    whole: u8,
    fraction: u8,
    /// The last group has 0 to 8 digits, and is scaled up to nine.
    last_digits: u8,
    last_bytes: u8,
    last_factor: u32,
    pub(super) bytes: u8,
}

impl DecimalShape {
    pub(super) fn new(precision: u8, scale: u8) -> Option<Self> {
        let more = precision.checked_sub(scale)?.checked_sub(1).filter(|_| precision <= 65)?;
        let first_digits = more % 9 + 1;
        let whole = more / 9;
        let fraction = scale / 9;
        let last_digits = scale % 9;
        let [first_bytes, last_bytes] = [first_digits, last_digits].map(|digits| digits.div_ceil(2).min(4));
        let [first_limit, last_factor] = [first_digits, 9 - last_digits].map(|digits| 10_u32.pow(digits.into()));
        let bytes = first_bytes + 4 * (whole + fraction) + last_bytes;
        Some(Self { first_bytes, first_limit, whole, fraction, last_digits, last_bytes, last_factor, bytes })
    }

    #[inline(always)]
    pub(super) fn write(&self, image: &Window, from: usize, out: &mut Window, at: usize) -> Option<usize> {
        let negative = image.byte(from) < 0x80;
        let group = |from| u32::from_be_bytes(image.get(from)) ^ u32::from(negative).wrapping_neg();
        // Track the largest group, to check at the end whether all groups are valid and whether all are zero.
        let mut greatest = (group(from) ^ 1 << 31) >> (32 - 8 * self.first_bytes);
        if greatest >= self.first_limit {
            return None;
        }
        let mut from = from + usize::from(self.first_bytes);
        let point = from + 4 * usize::from(self.whole);
        while greatest == 0 && from < point {
            greatest = group(from);
            from += 4;
        }
        let mut at = sign(out, at, negative);
        at = up_to_nine(out, at, greatest);
        while from < point {
            greatest = greatest.max(group(from));
            at = nine(out, at, group(from));
            from += 4;
        }
        if self.fraction | self.last_digits != 0 {
            at = out.put(at, *b".");
        }
        for _ in 0..self.fraction {
            greatest = greatest.max(group(from));
            at = nine(out, at, group(from));
            from += 4;
        }
        if self.last_digits > 0 {
            let last = (group(from) >> (32 - 8 * self.last_bytes)).checked_mul(self.last_factor)?;
            if self.last_digits <= 3 {
                three(out, at, last / 1_000_000)
            } else {
                nine(out, at, last)
            };
            greatest = greatest.max(last);
            at += usize::from(self.last_digits);
        }
        (u64::from(greatest) < BILLION && greatest >= u32::from(negative)).then_some(at)
    }
}

/// Fits the text of a wide DECIMAL into Doris' precision.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rounding {
    /// The digits after the point in the source, and in Doris.
    scale: u8,
    stored: u8,
}

impl Rounding {
    pub(super) fn new(scale: u8, stored: u8) -> Option<Self> {
        (stored <= scale && (stored > 0 || scale == 0)).then_some(Self { scale, stored })
    }

    /// Writes a packed DECIMAL, rounded. Inlined, it would slow down the loop over all other columns.
    #[inline(never)]
    pub(super) fn write(
        self,
        shape: &DecimalShape,
        image: &Window,
        from: usize,
        out: &mut Window,
        at: usize,
    ) -> Option<usize> {
        let end = shape.write(image, from, out, at)?;
        self.apply(out, at, end)
    }

    /// Rounds the number at `start..end` in place, and returns its new end. Returns `None` if it is too large, if a carry
    /// reaches the point, or if it may become a negative zero.
    #[inline(always)]
    pub(super) fn apply(self, out: &mut Window, start: usize, end: usize) -> Option<usize> {
        let is_negative = out.byte(start) == b'-';
        let first = start + usize::from(is_negative);
        let point = end.checked_sub(usize::from(self.scale) + usize::from(self.scale > 0))?;
        let whole_digits = point.checked_sub(first)?;
        if !(1..=usize::from(PRECISION.checked_sub(self.stored)?)).contains(&whole_digits) {
            return None;
        }
        if self.scale > 0 && out.byte(point) != b'.' {
            return None;
        }

        let kept = end - usize::from(self.scale - self.stored);
        if is_negative && out.slice(first..kept)?.iter().all(|byte| *byte <= b'0') {
            return None;
        }

        if kept < end && out.byte(kept) >= b'5' {
            let mut last = kept - 1;
            while out.byte(last) == b'9' {
                out.put(last, *b"0");
                last -= 1;
            }
            let digit = Some(out.byte(last)).filter(u8::is_ascii_digit)?;
            out.put(last, [digit + 1]);
        }
        Some(kept)
    }
}
