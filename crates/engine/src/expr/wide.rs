//! Decimals of any length: the slow path for values that do not fit in 128 bits.
#![allow(
    clippy::arithmetic_side_effects,
    reason = "big integers do not overflow, scales are small, and divisors are checked"
)]

use core::cmp::Ordering;

use num_bigint::{BigInt, Sign};

use super::number::{MAX_INNER_SCALE, Number, quotient_scale};
use super::syntax::Func;

/// The limit on the number of parsed digits and on the exponent. No result needs this many digits.
const MAX_PARSED: u8 = 200;

/// The value `digits / 10^scale`.
pub(super) struct Wide {
    digits: BigInt,
    scale: i32,
}

fn power(exponent: i32) -> BigInt {
    BigInt::from(10).pow(exponent.max(0).unsigned_abs())
}

/// Divides `a` by `b`, rounding halves away from zero.
fn rounded_quotient(a: &BigInt, b: &BigInt) -> BigInt {
    a / b + a % b * 2 / b
}

impl From<Number> for Wide {
    fn from(number: Number) -> Self {
        Self { digits: number.digits.into(), scale: number.scale.into() }
    }
}

impl Wide {
    /// Parses digits with an optional sign, point and exponent.
    pub(super) fn parse(text: &[u8]) -> Option<Self> {
        let text = str::from_utf8(text).ok()?;
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let [whole, fraction] = [whole.trim_start_matches(['+', '-', '0']), fraction]
            .map(|part| part.get(..MAX_PARSED.into()).unwrap_or(part));
        let size: BigInt = format!("0{whole}{fraction}").parse().ok()?;
        let exponent = exponent.parse().unwrap_or_else(|_| if exponent.starts_with('-') { i32::MIN } else { i32::MAX });
        let exponent = exponent.clamp(-i32::from(MAX_PARSED), MAX_PARSED.into());
        Some(Self {
            digits: if text.starts_with('-') { -size } else { size },
            scale: i32::try_from(fraction.len()).ok()? - exponent,
        })
    }

    fn at_scale(&self, scale: i32) -> BigInt {
        rounded_quotient(&(&self.digits * power(scale - self.scale)), &power(self.scale - scale))
    }

    pub(super) fn rounded(&self, scale: i32) -> Self {
        Self { digits: self.at_scale(scale), scale }
    }

    pub(super) fn compare(&self, other: &Self) -> Ordering {
        let scale = self.scale.max(other.scale);
        self.at_scale(scale).cmp(&other.at_scale(scale))
    }

    /// The result of an arithmetic operator. `None` for a division by zero.
    pub(super) fn apply(&self, func: Func, other: &Self) -> Option<Self> {
        let common = self.scale.max(other.scale);
        let a = self.at_scale(common);
        let b = other.at_scale(common);
        let exact = match func {
            Func::Add => Self { digits: a + b, scale: common },
            Func::Sub => Self { digits: a - b, scale: common },
            Func::Mul => Self { digits: &self.digits * &other.digits, scale: self.scale + other.scale },
            _ if b.sign() == Sign::NoSign => return None,
            Func::Div => Self { digits: a / b, scale: 0 },
            Func::Mod => Self { digits: a % b, scale: common },
            _ => {
                let [s, t] = [self.scale, other.scale].map(|scale| u8::try_from(scale).unwrap_or(0));
                let scale = quotient_scale(s, t).into();
                Self { digits: a * power(scale) / b, scale }
            }
        };
        Some(exact.rounded(exact.scale.min(MAX_INNER_SCALE.into())))
    }

    pub(super) fn write_to(&self, out: &mut Vec<u8>) {
        let scale = usize::try_from(self.scale).unwrap_or(0);
        let digits = self.at_scale(self.scale.max(0));
        out.extend((digits.sign() == Sign::Minus).then_some(b'-'));
        out.extend(format!("{:01$}", digits.magnitude(), scale + 1).bytes());
        if scale > 0 {
            out.insert(out.len() - scale, b'.');
        }
    }
}
