//! Converts values between types, as MySQL's CAST does.

use core::iter::repeat_n;
use std::io::Write as _;

use millstream_binlog::value::{write_double, write_float};

use super::node::Node;
use super::number::Number;
use super::strings::{self, count};
use super::syntax::{CastType, Func};
use super::types::Type;
use super::value::{Context, Evaluated, Fault, Span, Value};
use super::{calendar, dates};

/// The length of the number that `text` starts with. With `whole`, the number ends before a point or an exponent.
fn number_length(text: &[u8], whole: bool) -> usize {
    fn after<'t>(text: &'t [u8], any: &[u8]) -> Option<&'t [u8]> {
        text.split_first().filter(|(first, _)| any.contains(first)).map(|(_, rest)| rest)
    }
    fn after_digits(text: &[u8]) -> &[u8] {
        text.get(text.iter().take_while(|b| b.is_ascii_digit()).count()..).unwrap_or_default()
    }
    let mut rest = after_digits(after(text, b"+-").unwrap_or(text));
    if !whole {
        rest = after(rest, b".").map_or(rest, after_digits);
    }
    if !text.iter().take(text.len().saturating_sub(rest.len())).any(u8::is_ascii_digit) {
        return 0;
    }
    if let Some(exponent) = after(rest, b"eE").filter(|_| !whole).map(|signed| after(signed, b"+-").unwrap_or(signed))
        && exponent.first().is_some_and(u8::is_ascii_digit)
    {
        rest = after_digits(exponent);
    }
    text.len().saturating_sub(rest.len())
}

impl Context<'_, '_> {
    /// Formats `value`, the result of `node`, as text. Binary data is written in hex.
    pub(super) fn text_of(&mut self, value: Value, node: &Node) -> Result<Span, Fault> {
        let span = match (value, node.ty) {
            (Value::Text(span), Type::Bytes) => self.append(|out| {
                span.range().for_each(|at| out.extend(strings::hex(out.get(at).copied().unwrap_or_default())));
            }),
            (Value::Text(span), _) => span,
            (Value::Number(number), Type::Number { scale, .. }) if number.scale == scale => {
                self.append(|out| number.write_to(out))
            }
            (_, Type::Number { scale, .. }) => {
                self.rescaled(value, scale).and_then(|value| self.decimal_text(value))?
            }
            (_, Type::Float) => self.float_text(value, node)?,
            (_, ty) => {
                let at = value.civil().ok_or(Fault::DateRange)?;
                self.append(
                    |out| if let Type::DateTime { fsp } = ty { at.write_to(fsp, out) } else { at.date.write_to(out) },
                )
            }
        };
        let Some(width) = node.declared.zerofill else { return Ok(span) };
        Ok(self.append(|out| {
            out.extend(repeat_n(b'0', usize::from(width).saturating_sub(span.range().len())));
            out.extend_from_within(span.range());
        }))
    }

    pub(super) fn decimal_text(&mut self, value: Value) -> Result<Span, Fault> {
        match value {
            Value::Number(number) => Ok(self.append(|out| number.write_to(out))),
            Value::Wide(span) => Ok(span),
            _ => Err(Fault::Malformed),
        }
    }

    #[inline(never)]
    pub(super) fn float_text(&mut self, value: Value, node: &Node) -> Result<Span, Fault> {
        let float = self.float(value).ok_or(Fault::Malformed)?;
        match node.declared.decimals {
            Some(decimals) => self.try_append(|out| write!(out, "{float:.*}", decimals.into()).is_ok()),
            #[allow(clippy::cast_possible_truncation, reason = "the value was read from a FLOAT")]
            None if node.column().is_some() && node.is_single() => {
                Ok(self.append(|out| write_float(float as f32, out)))
            }
            None => Ok(self.append(|out| write_double(float, out))),
        }
    }

    /// Casts a value. With `strict`, non-numeric text and out-of-range numbers are errors, whereas MySQL substitutes a
    /// value.
    #[inline(never)]
    pub(super) fn cast(&mut self, value: Value, from: &Node, to: CastType, strict: bool) -> Evaluated {
        match to {
            CastType::String => self.text_of(value, from).map(Value::Text),
            CastType::VarChar(chars) => {
                let span = self.text_of(value, from)?;
                Ok(Value::Text(span.part(0..strings::prefix(span.of(self.text), count(chars.into())))))
            }
            CastType::Date => Ok(dates::part(Func::Date, self.parsed_date(value))),
            CastType::DateTime(fsp) => Ok(match self.parsed_date(value) {
                Value::Moment(moment) => calendar::rounded(moment, fsp).map_or(Value::Null, Value::Moment),
                other => other,
            }),
            _ => {
                let number = if let Value::Text(span) = value { self.parsed_number(span, to, strict)? } else { value };
                self.cast_number(number, from, to, strict)
            }
        }
    }

    fn parsed_date(&self, value: Value) -> Value {
        let Value::Text(span) = value else { return value };
        calendar::parse_relaxed(span.of(self.text)).map_or(Value::Null, Value::Moment)
    }

    fn parsed_number(&self, span: Span, to: CastType, strict: bool) -> Evaluated {
        let start = span.of(self.text).iter().take_while(|b| b.is_ascii_whitespace()).count();
        let text = span.of(self.text).trim_ascii();
        if to == CastType::Boolean && matches!(text, b"true" | b"false") {
            return Ok(Value::whole(text == b"true"));
        }
        if strict && (text.is_empty() || number_length(text, false) < text.len()) {
            return Err(Fault::Lossy);
        }
        Ok(match number_length(text, !matches!(to, CastType::Decimal(..) | CastType::Double | CastType::Boolean)) {
            0 => Value::whole(0),
            length => self.decimal(span.part(start..start.saturating_add(length))),
        })
    }

    fn cast_number(&mut self, value: Value, from: &Node, to: CastType, strict: bool) -> Evaluated {
        let signed = |bits: u8| -1_i128 << bits..=!(-1_i128 << bits);
        let range = match to {
            CastType::Double => {
                return Ok(self
                    .float(value)
                    .map_or(Value::Null, |float| Value::Float(float.clamp(f64::MIN, f64::MAX))));
            }
            CastType::Boolean => return Ok(Value::truth(self.float(value).map(|float| float != 0.0))),
            CastType::Decimal(precision, scale) => return self.cast_decimal(value, precision, scale, strict),
            CastType::TinyInt => signed(7),
            CastType::SmallInt => signed(15),
            CastType::Int => signed(31),
            CastType::LargeInt => i64::MIN.into()..=u64::MAX.into(),
            CastType::Unsigned => 0..=u64::MAX.into(),
            _ => signed(63),
        };
        let n = self.integer(value);
        // MySQL reinterprets the bits of integers and of text, and clamps other numbers.
        let is_clamped = matches!(from.ty, Type::Float | Type::Number { scale: 1.., .. }) || from.is_decimal();
        match to {
            _ if range.contains(&n) => Ok(Value::Number(Number::whole(n))),
            _ if strict => Err(Fault::Lossy),
            CastType::Signed if is_clamped => Ok(Value::whole(n.clamp(*range.start(), *range.end()))),
            CastType::Signed => Ok(Value::whole(self.bits(value).cast_signed())),
            CastType::Unsigned => Ok(Value::whole(self.bits(value))),
            _ => Err(Fault::Lossy),
        }
    }

    fn cast_decimal(&mut self, value: Value, precision: u8, scale: u8, strict: bool) -> Evaluated {
        let value = self.rescaled(value, scale)?;
        if self.fits(value, precision) {
            return Ok(value);
        }
        if strict {
            return Err(Fault::Lossy);
        }
        let sign = (self.float(value) < Some(0.0)).then_some(b'-');
        let greatest = self.append(|out| {
            out.extend(sign.into_iter().chain(repeat_n(b'9', precision.saturating_sub(scale).into())));
            out.extend((scale > 0).then_some(b'.').into_iter().chain(repeat_n(b'9', scale.into())));
        });
        Ok(self.decimal(greatest))
    }
}
