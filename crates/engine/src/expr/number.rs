//! Exact decimal arithmetic in 128 bits. An operation that would overflow returns `None`.

use core::cmp::Ordering;
use core::fmt;

/// The most digits that a number may have, as in Doris.
pub(super) const MAX_DIGITS: u8 = 38;

/// MySQL's maximum precision and scale for a DECIMAL.
pub(super) const MAX_WIDE_DIGITS: u8 = 65;
pub(super) const MAX_SCALE: u8 = 30;

/// The value `digits / 10^scale`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Number {
    pub(super) digits: i128,
    pub(super) scale: u8,
}

pub(super) fn power(exponent: u8) -> Option<i128> {
    10_i128.checked_pow(exponent.into())
}

/// The digits that `/` adds after the point: MySQL's default `div_precision_increment`.
pub(super) const DIVISION_DIGITS: u8 = 4;
/// The maximum scale of an intermediate result.
pub(super) const MAX_INNER_SCALE: u8 = 72;

/// The scale at which an intermediate quotient is truncated. MySQL divides in groups of nine digits.
pub(super) fn quotient_scale(dividend: u8, divisor: u8) -> u8 {
    let grouped = |scale: u8| scale.div_ceil(9).saturating_mul(9);
    let wanted = dividend.saturating_add(divisor).saturating_add(DIVISION_DIGITS);
    grouped(dividend).saturating_add(grouped(divisor)).max(grouped(wanted)).min(MAX_INNER_SCALE)
}

impl Number {
    pub(super) const fn whole(digits: i128) -> Self {
        Self { digits, scale: 0 }
    }

    /// Parses digits with an optional sign and an optional point.
    pub(super) fn parse(text: &[u8]) -> Option<Self> {
        let (negative, text) = match text {
            [sign @ (b'-' | b'+'), rest @ ..] => (*sign == b'-', rest),
            _ => (false, text),
        };
        let mut digits = 0_i128;
        let mut scale = None::<u8>;
        for byte in text {
            if *byte == b'.' && scale.is_none() {
                scale = Some(0);
                continue;
            }
            digits = digits.checked_mul(10)?.checked_add(char::from(*byte).to_digit(10)?.into())?;
            scale = scale.map(|scale| scale.saturating_add(1));
        }
        let scale = scale.unwrap_or(0);
        let fits = text.iter().any(u8::is_ascii_digit) && scale <= MAX_DIGITS && digits < power(MAX_DIGITS)?;
        fits.then_some(Self { digits: if negative { digits.checked_neg()? } else { digits }, scale })
    }

    /// The digits of the same value at another scale, unless that needs rounding.
    #[inline]
    pub(super) fn at_scale(self, scale: u8) -> Option<i128> {
        match scale.checked_sub(self.scale) {
            Some(0) => Some(self.digits),
            Some(more) => self.digits.checked_mul(power(more)?),
            None => {
                let unit = power(self.scale.saturating_sub(scale))?;
                (self.digits.checked_rem(unit)? == 0).then_some(self.digits.checked_div(unit)?)
            }
        }
    }

    /// Applies `op` to the digits of both numbers at their common scale.
    pub(super) fn aligned(self, other: Self, op: fn(i128, i128) -> Option<i128>) -> Option<Self> {
        let scale = self.scale.max(other.scale);
        Some(Self { digits: op(self.at_scale(scale)?, other.at_scale(scale)?)?, scale })
    }

    /// Rounds to `scale` decimal places, with halves away from zero.
    pub(super) fn rounded(self, scale: u8) -> Option<Self> {
        let digits = self.at_scale(scale.max(self.scale))?;
        let unit = power(self.scale.saturating_sub(scale))?;
        let carry = digits.checked_rem(unit)?.checked_mul(2)?.checked_div(unit)?;
        Some(Self { digits: digits.checked_div(unit)?.checked_add(carry)?, scale })
    }

    pub(super) fn over(self, other: Self) -> Option<Self> {
        let scale = Some(quotient_scale(self.scale, other.scale)).filter(|scale| *scale <= MAX_DIGITS)?;
        Some(Self { digits: self.at_scale(scale.checked_add(other.scale)?)?.checked_div(other.digits)?, scale })
    }

    pub(super) fn times(self, other: Self) -> Option<Self> {
        Some(Self {
            digits: self.digits.checked_mul(other.digits)?,
            scale: self.scale.checked_add(other.scale).filter(|scale| *scale <= MAX_DIGITS)?,
        })
    }

    #[inline]
    pub(super) fn compare(self, other: Self) -> Ordering {
        if self.scale == other.scale {
            return self.digits.cmp(&other.digits);
        }
        let scale = self.scale.max(other.scale);
        match (self.at_scale(scale), other.at_scale(scale)) {
            (Some(a), Some(b)) => a.cmp(&b),
            // The number that overflows when rescaled has the larger magnitude, so its sign decides.
            (None, _) => self.digits.cmp(&0),
            (_, None) => 0.cmp(&other.digits),
        }
    }

    /// The nearest double. `scratch` is left as it was.
    pub(super) fn to_float(self, scratch: &mut Vec<u8>) -> f64 {
        let start = scratch.len();
        self.write_to(scratch);
        let float = str::from_utf8(scratch.get(start..).unwrap_or_default()).ok().and_then(|text| text.parse().ok());
        scratch.truncate(start);
        float.unwrap_or(f64::NAN)
    }

    pub(super) fn write_to(self, out: &mut Vec<u8>) {
        let mut buffer = itoa::Buffer::new();
        let scale = usize::from(self.scale);
        let size = self.digits.unsigned_abs();
        // Formatting 128 bits takes much longer.
        let digits = match u64::try_from(size) {
            Ok(size) => buffer.format(size),
            Err(_) => buffer.format(size),
        }
        .as_bytes();
        out.extend((self.digits < 0).then_some(b'-'));
        out.extend(core::iter::repeat_n(b'0', scale.saturating_add(1).saturating_sub(digits.len())));
        out.extend_from_slice(digits);
        if scale > 0 {
            out.insert(out.len().saturating_sub(scale), b'.');
        }
    }
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = Vec::new();
        self.write_to(&mut text);
        f.write_str(&String::from_utf8_lossy(&text))
    }
}
