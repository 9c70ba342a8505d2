//! Evaluates arithmetic on integers, decimals and floating-point numbers.

use millstream_binlog::value::write_double;

use super::number::{Number, power};
use super::syntax::Func;
use super::types::Type;
use super::value::{Context, Evaluated, Fault, Span, Value};
use super::wide::Wide;

/// The maximum text length of an intermediate decimal. MySQL's own limit is lower.
const MAX_LENGTH: usize = 160;

/// Rounds as MySQL rounds a DOUBLE: halves go to the even digit.
fn round_float(float: f64, places: i32) -> f64 {
    let unit = 10_f64.powf(places.unsigned_abs().into());
    let rounded =
        if places < 0 { (float / unit).round_ties_even() * unit } else { (float * unit).round_ties_even() / unit };
    if rounded.is_finite() { rounded } else { float }
}

impl Context<'_, '_> {
    /// Parses the text at `span` as a decimal number.
    pub(super) fn decimal(&self, span: Span) -> Value {
        Number::parse(span.of(self.text)).map_or(Value::Wide(span), Value::Number)
    }

    /// The nearest double, if the value is a number.
    #[inline(never)]
    pub(super) fn float(&mut self, value: Value) -> Option<f64> {
        match value {
            Value::Float(float) => Some(float),
            Value::Number(number) => Some(number.to_float(self.text)),
            Value::Wide(span) => str::from_utf8(span.of(self.text)).ok()?.parse().ok(),
            _ => None,
        }
    }

    /// Turns a floating-point number into the decimal that it prints as.
    fn exact(&mut self, value: Value) -> Value {
        let Value::Float(float) = value else { return value };
        let span = self.append(|out| write_double(float, out));
        self.decimal(span)
    }

    pub(super) fn wide(&mut self, value: Value) -> Option<Wide> {
        match self.exact(value) {
            Value::Number(number) => Some(number.into()),
            Value::Wide(span) => Wide::parse(span.of(self.text)),
            _ => None,
        }
    }

    fn narrowed(&mut self, wide: &Wide) -> Value {
        let span = self.append(|out| wide.write_to(out));
        self.decimal(span)
    }

    /// The number as a decimal with exactly `scale` digits after the point.
    pub(super) fn rescaled(&mut self, value: Value, scale: u8) -> Evaluated {
        let short = match self.exact(value) {
            Value::Number(number) if number.scale == scale => Some(number),
            Value::Number(number) => number.rounded(scale),
            _ => None,
        };
        if let Some(number) = short {
            return Ok(Value::Number(number));
        }
        let wide = self.wide(value).ok_or(Fault::Malformed)?;
        Ok(self.narrowed(&wide.rounded(scale.into())))
    }

    /// Whether a [rescaled](Self::rescaled) decimal has at most `precision` digits.
    pub(super) fn fits(&self, value: Value, precision: u8) -> bool {
        match value {
            Value::Number(number) => power(precision).is_none_or(|limit| number.digits.saturating_abs() < limit),
            Value::Wide(span) => span.of(self.text).iter().filter(|b| b.is_ascii_digit()).count() <= precision.into(),
            _ => false,
        }
    }

    /// The nearest integer, saturating.
    pub(super) fn integer(&mut self, value: Value) -> i128 {
        #[allow(clippy::cast_possible_truncation, reason = "the conversion saturates")]
        if let Value::Float(float) = value {
            return float.round_ties_even() as i128;
        }
        match self.rescaled(value, 0) {
            Ok(Value::Number(number)) => number.digits,
            _ if self.float(value) < Some(0.0) => i128::MIN,
            _ => i128::MAX,
        }
    }

    /// The nearest integer as 64 bits, in two's complement if it is negative.
    pub(super) fn bits(&mut self, value: Value) -> u64 {
        let n = self.integer(value).max(i64::MIN.into());
        i64::try_from(n).map(i64::cast_unsigned).or_else(|_| u64::try_from(n)).unwrap_or(u64::MAX)
    }

    #[inline(never)]
    pub(super) fn arithmetic(&mut self, func: Func, a: Value, b: Value, ty: Type) -> Evaluated {
        if ty == Type::Float {
            return self.float_arithmetic(func, a, b);
        }
        if let (Value::Number(a), Value::Number(b)) = (a, b) {
            let result = match func {
                Func::Add => a.aligned(b, i128::checked_add),
                Func::Sub => a.aligned(b, i128::checked_sub),
                Func::Mul => a.times(b),
                _ if b.digits == 0 => return Ok(Value::Null),
                Func::Div => a.aligned(b, i128::checked_div).map(|n| Number::whole(n.digits)),
                Func::Mod => a.aligned(b, i128::checked_rem),
                _ => a.over(b),
            };
            if let Some(result) = result {
                return Ok(Value::Number(result));
            }
        }
        let (a, b) = self.wide(a).zip(self.wide(b)).ok_or(Fault::Malformed)?;
        match a.apply(func, &b).map_or(Value::Null, |result| self.narrowed(&result)) {
            Value::Wide(span) if span.range().len() > MAX_LENGTH => Err(Fault::Overflow),
            value => Ok(value),
        }
    }

    fn float_arithmetic(&mut self, func: Func, a: Value, b: Value) -> Evaluated {
        let (a, b) = self.float(a).zip(self.float(b)).ok_or(Fault::Malformed)?;
        let result = match func {
            Func::Add => a + b,
            Func::Sub => a - b,
            Func::Mul => a * b,
            _ if b == 0.0 => return Ok(Value::Null),
            Func::Mod => a % b,
            _ => a / b,
        };
        if result.is_finite() { Ok(Value::Float(result)) } else { Err(Fault::Overflow) }
    }

    #[inline(never)]
    pub(super) fn round(&mut self, value: Value, places: i128, ty: Type) -> Evaluated {
        let places = i32::try_from(places.clamp(-308, 308)).unwrap_or(0);
        match ty {
            Type::Number { scale, .. } if places >= 0 => self.rescaled(value, scale),
            Type::Number { .. } => {
                let wide = self.wide(value).ok_or(Fault::Malformed)?;
                Ok(self.narrowed(&wide.rounded(places)))
            }
            _ => Ok(Value::Float(round_float(self.float(value).ok_or(Fault::Malformed)?, places))),
        }
    }
}
