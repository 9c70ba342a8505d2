//! Evaluates a checked expression on one row. Texts are built in one buffer that the caller reuses, so a row causes no
//! allocation.

use core::cmp::Ordering;
use core::fmt;
use core::ops::Range;
use std::sync::Arc;

use aws_lc_rs::hmac;
use md5::{Digest as _, Md5};
use millstream_binlog::value::{Decimal, write_double, write_float, write_inet4, write_inet6, write_uuid};
use millstream_binlog::{Charset, Column, ColumnType, ColumnValue, DateTime};
use millstream_doris_sink::{InvalidDate, Zone};
use sha2::Sha256;

use super::calendar::{self, DAY, SECOND};
use super::check::{Node, Op};
use super::json::{self, Path};
use super::number::{Number, power};
use super::strings::{self, count};
use super::syntax::{CastType, Func};
use super::types::Type;

/// The longest text that a function may produce, which is also MySQL's limit for a value.
const MAX_TEXT: usize = 1 << 30;

/// The secret key of `hash()`.
#[derive(Clone)]
pub(crate) struct HashKey(Arc<hmac::Key>);

impl HashKey {
    pub(crate) fn new(secret: &[u8]) -> Self {
        Self(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, secret)))
    }

    /// Identifies the key without revealing it. The message is not UTF-8, so no value has this hash.
    pub(crate) fn fingerprint(&self) -> String {
        hmac::sign(&self.0, b"\xfffingerprint").as_ref().iter().take(8).map(|byte| format!("{byte:02x}")).collect()
    }
}

impl PartialEq for HashKey {
    fn eq(&self, other: &Self) -> bool {
        self.fingerprint() == other.fingerprint()
    }
}

impl Eq for HashKey {}

impl fmt::Debug for HashKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HashKey(***)")
    }
}

/// The settings that expressions depend on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Settings {
    pub(crate) invalid_date: InvalidDate,
    pub(crate) hash_key: Option<HashKey>,
    pub(crate) zone: Zone,
}

impl Settings {
    /// The date and time in the target's time zone, for microseconds since 1970 UTC.
    pub(crate) fn civil(&self, micros: u64) -> Option<DateTime> {
        if let Ok(Value::Moment(moment)) = self.local(micros.into()) { calendar::civil(moment) } else { None }
    }

    /// Converts microseconds since 1970 UTC to the target's time zone.
    fn local(&self, micros: i128) -> Result<Value, Fault> {
        let utc = calendar::checked(micros).ok_or(Fault::DateRange)?;
        let offset = i64::from(self.zone.offset(utc.div_euclid(SECOND))).saturating_mul(SECOND);
        calendar::checked(utc.saturating_add(offset).into()).map(Value::Moment).ok_or(Fault::DateRange)
    }
}

/// Why an expression has no value for a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The row image lacks a column that the expression reads.
    Absent,
    Overflow,
    Lossy,
    DateRange,
    InvalidDate,
    NotJson,
    TooLong,
    Malformed,
    NoHashKey,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Absent => "the binlog lacks columns of the row; set binlog_row_image = FULL for every session",
            Self::Overflow => "a number overflows its type; correct the row, or guard the expression with if()",
            Self::Lossy => "CAST would lose part of the value, or the value overflows the type; use a wider type",
            Self::DateRange => {
                "a date is outside the years 0 to 9999; correct the row, or guard the expression with if()"
            }
            Self::InvalidDate => {
                "a date is zero or invalid; set sink.on_invalid_date to \"null\" or \"epoch\", or correct the row"
            }
            Self::NotJson => "json_value() got text that is not valid JSON",
            Self::TooLong => "a text would be longer than 1 GiB",
            Self::Malformed => "a value is not valid for its column's type or character set",
            Self::NoHashKey => "hash() needs sink.hash_key or sink.hash_key_file",
        })
    }
}

/// A range of [`Context::text`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Span(usize, usize);

impl Span {
    pub(super) fn of(self, text: &[u8]) -> &[u8] {
        text.get(self.0..self.1).unwrap_or_default()
    }

    const fn range(self) -> Range<usize> {
        self.0..self.1
    }

    const fn part(self, range: Range<usize>) -> Self {
        Self(self.0.saturating_add(range.start), self.0.saturating_add(range.end))
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Value {
    Null,
    Number(Number),
    Float(f64),
    /// Microseconds since 1970-01-01 00:00:00 in the target's time zone.
    Moment(i64),
    Text(Span),
}

impl Value {
    fn truth(value: Option<bool>) -> Self {
        value.map_or(Self::Null, |value| Self::Number(Number::whole(value.into())))
    }
}

/// One row under evaluation.
pub(crate) struct Context<'c, 'v> {
    /// The values by ordinal; `None` where the row image lacks the column.
    pub(crate) row: &'c [Option<ColumnValue<'v>>],
    /// The result of `change_time()`, in microseconds since 1970 UTC.
    pub(crate) change_time: u64,
    pub(crate) settings: &'c Settings,
    /// Holds the texts of results. The caller clears it between rows.
    pub(crate) text: &'c mut Vec<u8>,
}

type Evaluated = Result<Value, Fault>;

impl Context<'_, '_> {
    /// The span of the bytes that `write` appends.
    pub(super) fn append(&mut self, write: impl FnOnce(&mut Vec<u8>)) -> Span {
        let start = self.text.len();
        write(self.text);
        Span(start, self.text.len())
    }

    fn try_append(&mut self, write: impl FnOnce(&mut Vec<u8>) -> bool) -> Result<Span, Fault> {
        let mut is_valid = false;
        let span = self.append(|out| is_valid = write(out));
        if is_valid { Ok(span) } else { Err(Fault::Malformed) }
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn eval(&mut self, node: &Node) -> Evaluated {
        match &node.op {
            Op::Null => Ok(Value::Null),
            Op::Number(number) => Ok(Value::Number(*number)),
            Op::Moment(moment) => Ok(Value::Moment(*moment)),
            Op::Text(text) => Ok(self.literal(text)),
            Op::Column(ordinal, column) => match self.column(*ordinal)? {
                ColumnValue::Int(n) => Ok(Value::Number(Number::whole(n.into()))),
                ColumnValue::UInt(n) => Ok(Value::Number(Number::whole(n.into()))),
                value => self.read(value, column),
            },
            Op::JsonValue(document, path) => self.json_value(document, path),
            Op::Call(func, args) => self.call(*func, args),
        }
    }

    fn literal(&mut self, text: &str) -> Value {
        Value::Text(self.append(|out| out.extend_from_slice(text.as_bytes())))
    }

    pub(super) fn test(&mut self, node: &Node) -> Result<Option<bool>, Fault> {
        Ok(if let Value::Number(number) = self.eval(node)? { Some(number.digits != 0) } else { None })
    }

    /// The functions that decide themselves which arguments to evaluate, and what NULL means.
    #[inline(never)]
    fn call(&mut self, func: Func, args: &[Node]) -> Evaluated {
        match (func, args) {
            (Func::And | Func::Or, _) => {
                let decisive = func == Func::Or;
                let mut result = Some(!decisive);
                for arg in args {
                    match self.test(arg)? {
                        Some(value) if value == decisive => return Ok(Value::truth(Some(decisive))),
                        Some(_) => {}
                        None => result = None,
                    }
                }
                Ok(Value::truth(result))
            }
            (Func::Not, [arg]) => Ok(Value::truth(self.test(arg)?.map(|value| !value))),
            (Func::IsNull, [arg]) => Ok(Value::truth(Some(matches!(self.eval(arg)?, Value::Null)))),
            (Func::Eq | Func::Ne | Func::Lt | Func::Le | Func::Gt | Func::Ge | Func::NullSafeEq, [a, b]) => {
                let (a, b) = (self.eval(a)?, self.eval(b)?);
                let order = self.compare(a, b);
                Ok(Value::truth(match func {
                    Func::Eq => order.map(Ordering::is_eq),
                    Func::Ne => order.map(Ordering::is_ne),
                    Func::Lt => order.map(Ordering::is_lt),
                    Func::Le => order.map(Ordering::is_le),
                    Func::Gt => order.map(Ordering::is_gt),
                    Func::Ge => order.map(Ordering::is_ge),
                    _ => Some(order.map_or(matches!((a, b), (Value::Null, Value::Null)), Ordering::is_eq)),
                }))
            }
            (Func::In, [value, list @ ..]) => {
                let (value, mut found) = (self.eval(value)?, Some(false));
                for item in list {
                    let item = self.eval(item)?;
                    match self.compare(value, item) {
                        Some(Ordering::Equal) => return Ok(Value::truth(Some(true))),
                        Some(_) => {}
                        None => found = None,
                    }
                }
                Ok(Value::truth(found))
            }
            (Func::Case, [branches @ .., otherwise]) => {
                for [condition, result] in branches.as_chunks().0 {
                    if self.test(condition)? == Some(true) {
                        return self.eval(result);
                    }
                }
                self.eval(otherwise)
            }
            (Func::Coalesce, _) => {
                let mut values = args.iter().map(|arg| self.eval(arg));
                values.find(|value| !matches!(value, Ok(Value::Null))).unwrap_or(Ok(Value::Null))
            }
            (Func::Concat, _) => self.concat(args),
            (Func::ChangeTime, _) => self.settings.local(self.change_time.into()),
            _ => {
                let mut values = [Value::Null; 3];
                for (value, arg) in values.iter_mut().zip(args) {
                    *value = self.eval(arg)?;
                    if matches!(value, Value::Null) {
                        return Ok(Value::Null);
                    }
                }
                self.strict(func, values, args.first().ok_or(Fault::Malformed)?)
            }
        }
    }

    /// The functions whose result is NULL if an argument is. `first` is the first argument.
    fn strict(&mut self, func: Func, values: [Value; 3], first: &Node) -> Evaluated {
        use Value::{Moment, Number as N, Text};
        let number = |result: Option<Number>| result.map(N).ok_or(Fault::Overflow);
        let part = |span: Span, range| Ok(Text(span.part(range)));
        match (func, values) {
            (Func::Add, [N(a), N(b), _]) => number(a.aligned(b, i128::checked_add)),
            (Func::Sub, [N(a), N(b), _]) => number(a.aligned(b, i128::checked_sub)),
            (Func::Mul, [N(a), N(b), _]) => number(a.times(b)),
            (Func::Div | Func::Mod, [_, N(Number { digits: 0, .. }), _]) => Ok(Value::Null),
            (Func::Div, [N(a), N(b), _]) => number(a.aligned(b, i128::checked_div).map(|n| Number::whole(n.digits))),
            (Func::Mod, [N(a), N(b), _]) => number(a.aligned(b, i128::checked_rem)),
            (Func::Neg, [N(a), ..]) => number(Number::whole(0).aligned(a, i128::checked_sub)),
            (Func::Shift(seconds), [Moment(at), N(n), _]) => {
                let micros = n.digits.saturating_mul(seconds.into()).saturating_mul(SECOND.into());
                calendar::checked(micros.saturating_add(at.into())).map(Moment).ok_or(Fault::DateRange)
            }
            (Func::Date, [Moment(at), ..]) => Ok(Moment(at.saturating_sub(at.rem_euclid(DAY)))),
            (Func::FromUnixtime, [N(seconds), ..]) => self.settings.local(seconds.at_scale(6).ok_or(Fault::DateRange)?),
            (Func::Cast(to), [value, ..]) => self.cast(value, first, to),
            (Func::Like, [Text(text), Text(pattern), _]) => {
                Ok(Value::truth(Some(strings::like(text.of(self.text), pattern.of(self.text)))))
            }
            (Func::Lower | Func::Upper, [Text(span), ..]) => {
                let text = self.text.get_mut(span.range()).unwrap_or_default();
                if func == Func::Lower {
                    text.make_ascii_lowercase()
                } else {
                    text.make_ascii_uppercase()
                }
                Ok(Text(span))
            }
            (Func::Trim, [Text(span), ..]) => part(span, strings::trimmed(span.of(self.text))),
            (Func::Left, [Text(span), N(n), _]) => {
                part(span, strings::substring(span.of(self.text), 1, count(n.digits)))
            }
            (Func::Right, [Text(span), N(n), _]) => {
                let text = span.of(self.text);
                part(
                    span,
                    strings::prefix(text, strings::char_length(text).saturating_sub(count(n.digits)))..text.len(),
                )
            }
            (Func::Substring, [Text(span), N(position), length]) => {
                let length = if let N(length) = length { count(length.digits) } else { usize::MAX };
                part(span, strings::substring(span.of(self.text), position.digits, length))
            }
            (Func::CharLength, [Text(span), ..]) => {
                number(i128::try_from(strings::char_length(span.of(self.text))).ok().map(Number::whole))
            }
            (Func::Replace, [Text(text), Text(from), Text(to)]) => self.replace(text, from, to),
            (Func::Mask, [Text(span), N(head), N(tail)]) => Ok(self.mask(span, count(head.digits), count(tail.digits))),
            (Func::Hash | Func::Md5 | Func::Sha256, [value, ..]) => self.digest(func, value, first),
            _ => Err(Fault::Malformed),
        }
    }

    fn compare(&mut self, a: Value, b: Value) -> Option<Ordering> {
        match (a, b) {
            (Value::Number(a), Value::Number(b)) => Some(a.compare(b)),
            (Value::Text(a), Value::Text(b)) => Some(a.of(self.text).cmp(b.of(self.text))),
            (Value::Moment(a), Value::Moment(b)) => Some(a.cmp(&b)),
            (Value::Float(a), Value::Float(b)) => a.partial_cmp(&b),
            (Value::Float(a), Value::Number(b)) => a.partial_cmp(&b.to_float(self.text)),
            (Value::Number(a), Value::Float(b)) => a.to_float(self.text).partial_cmp(&b),
            _ => None,
        }
    }

    fn concat(&mut self, args: &[Node]) -> Evaluated {
        let start = self.text.len();
        for arg in args {
            let end = self.text.len();
            let Value::Text(span) = self.eval(arg)? else { return Ok(Value::Null) };
            // Moves the argument's text directly behind the earlier ones.
            self.text.copy_within(span.range(), end);
            self.text.truncate(end.saturating_add(span.range().len()));
            if self.text.len().saturating_sub(start) > MAX_TEXT {
                return Err(Fault::TooLong);
            }
        }
        Ok(Value::Text(Span(start, self.text.len())))
    }

    fn replace(&mut self, mut rest: Span, from: Span, to: Span) -> Evaluated {
        if from.range().is_empty() {
            return Ok(Value::Text(rest));
        }
        let matches = memchr::memmem::find_iter(rest.of(self.text), from.of(self.text)).count();
        if matches.saturating_mul(to.range().len()) > MAX_TEXT {
            return Err(Fault::TooLong);
        }
        Ok(Value::Text(self.append(|out| {
            while let Some(at) = memchr::memmem::find(rest.of(out), from.of(out)) {
                out.extend_from_within(rest.part(0..at).range());
                out.extend_from_within(to.range());
                rest.0 = rest.0.saturating_add(at).saturating_add(from.range().len());
            }
            out.extend_from_within(rest.range());
        })))
    }

    fn mask(&mut self, span: Span, head: usize, tail: usize) -> Value {
        let text = span.of(self.text);
        let chars = strings::char_length(text);
        let (head, tail) = if chars > head.saturating_add(tail) { (head, tail) } else { (0, 0) };
        let prefix = |count| if chars == text.len() { count } else { strings::prefix(text, count) };
        let (first, last) = (span.part(0..prefix(head)), span.part(prefix(chars.saturating_sub(tail))..text.len()));
        Value::Text(self.append(|out| {
            out.extend_from_within(first.range());
            out.resize(out.len().saturating_add(chars.saturating_sub(head).saturating_sub(tail)), b'*');
            out.extend_from_within(last.range());
        }))
    }

    fn digest(&mut self, func: Func, value: Value, of: &Node) -> Evaluated {
        let input = match value {
            // md5() and sha256() take the bytes themselves, as the source's functions do.
            Value::Text(span) if func != Func::Hash => span,
            _ => self.text_of(value, of)?,
        };
        let hex = |digest: &[u8], this: &mut Self| {
            Ok(Value::Text(this.append(|out| digest.iter().for_each(|byte| strings::push_hex(out, *byte)))))
        };
        match func {
            Func::Md5 => hex(&Md5::digest(input.of(self.text)), self),
            Func::Sha256 => hex(&Sha256::digest(input.of(self.text)), self),
            _ => {
                let key = self.settings.hash_key.as_ref().ok_or(Fault::NoHashKey)?;
                hex(hmac::sign(&key.0, input.of(self.text)).as_ref(), self)
            }
        }
    }

    /// The text of the value of `node`, as a load would contain it.
    fn text_of(&mut self, value: Value, node: &Node) -> Result<Span, Fault> {
        let civil = |moment| calendar::civil(moment).ok_or(Fault::DateRange);
        let is_single = matches!(&node.op, Op::Column(_, column) if column.ty == ColumnType::Float);
        Ok(match (value, node.ty) {
            (Value::Text(span), Type::Bytes) => self.append(|out| {
                span.range().for_each(|at| strings::push_hex(out, out.get(at).copied().unwrap_or_default()));
            }),
            (Value::Text(span), _) => span,
            (Value::Number(number), Type::Number { scale, .. }) => {
                let digits = number.at_scale(scale).ok_or(Fault::Overflow)?;
                self.append(|out| Number { digits, scale }.write_to(out))
            }
            (Value::Number(number), _) => self.append(|out| write_double(number.to_float(out), out)),
            #[allow(clippy::cast_possible_truncation, reason = "the value was read from a FLOAT")]
            (Value::Float(float), _) if is_single => self.append(|out| write_float(float as f32, out)),
            (Value::Float(float), _) => self.append(|out| write_double(float, out)),
            (Value::Moment(moment), Type::DateTime { fsp }) => {
                let at = civil(moment)?;
                self.append(|out| at.write_to(fsp, out))
            }
            (Value::Moment(moment), _) => {
                let at = civil(moment)?;
                self.append(|out| at.date.write_to(out))
            }
            (Value::Null, _) => return Err(Fault::Malformed),
        })
    }

    fn cast(&mut self, value: Value, from: &Node, to: CastType) -> Evaluated {
        let signed = |bits: u8| (0, -1_i128 << bits, !(-1_i128 << bits));
        let (scale, least, greatest) = match to {
            CastType::Double => return Ok(value),
            CastType::String => return self.text_of(value, from).map(Value::Text),
            CastType::VarChar(bytes) => {
                let span = self.text_of(value, from)?;
                return if span.range().len() <= count(bytes.into()) {
                    Ok(Value::Text(span))
                } else {
                    Err(Fault::Lossy)
                };
            }
            CastType::Date => return self.cast_moment(value, Some(DAY.into())),
            CastType::DateTime(fsp) => return self.cast_moment(value, power(6_u8.saturating_sub(fsp))),
            CastType::Boolean => (0, 0, 1),
            CastType::TinyInt => signed(7),
            CastType::SmallInt => signed(15),
            CastType::Int => signed(31),
            CastType::BigInt => signed(63),
            CastType::LargeInt => (0, i64::MIN.into(), u64::MAX.into()),
            CastType::Decimal(precision, scale) => {
                let greatest = power(precision).unwrap_or(i128::MAX).saturating_sub(1);
                (scale, greatest.saturating_neg(), greatest)
            }
        };
        let number = match value {
            Value::Number(number) => Some(number),
            Value::Text(span) => match span.of(self.text).trim_ascii() {
                word @ (b"true" | b"false") if to == CastType::Boolean => Some(Number::whole((word == b"true").into())),
                digits => Number::parse(digits),
            },
            _ => None,
        };
        let digits = number.and_then(|n| n.at_scale(scale)).filter(|digits| (least..=greatest).contains(digits));
        Ok(Value::Number(Number { digits: digits.ok_or(Fault::Lossy)?, scale }))
    }

    /// `unit` is the precision of the new type, in microseconds.
    fn cast_moment(&self, value: Value, unit: Option<i128>) -> Evaluated {
        let moment = match value {
            Value::Moment(moment) => Some(moment),
            Value::Text(span) => calendar::parse(span.of(self.text)).map(|(moment, _)| moment),
            _ => None,
        };
        let is_exact = |moment: &i64| unit.and_then(|unit| i128::from(*moment).checked_rem(unit)) == Some(0);
        moment.filter(is_exact).map(Value::Moment).ok_or(Fault::Lossy)
    }

    #[inline(never)]
    fn json_value(&mut self, document: &Node, path: &Path) -> Evaluated {
        let Value::Text(document) = self.eval(document)? else { return Ok(Value::Null) };
        if !json::is_valid(document.of(self.text)) {
            return Err(Fault::NotJson);
        }
        let Some(span) = path.find(document.of(self.text)).map(|range| document.part(range)) else {
            return Ok(Value::Null);
        };
        Ok(match span.of(self.text) {
            b"null" => Value::Null,
            [b'"', plain @ .., b'"'] if !plain.contains(&b'\\') => {
                Value::Text(span.part(1..plain.len().saturating_add(1)))
            }
            escaped @ [b'"', ..] => {
                let text: String = serde_json::from_slice(escaped).map_err(|_| Fault::NotJson)?;
                Value::Text(self.append(|out| out.extend_from_slice(text.as_bytes())))
            }
            _ => Value::Text(span),
        })
    }

    /// Converts a column's value. The binlog and a SELECT represent some types differently, but give the same result.
    fn read(&mut self, value: ColumnValue<'_>, column: &Column) -> Evaluated {
        use ColumnValue as V;
        let whole = |n: i128| Ok(Value::Number(Number::whole(n)));
        let decimal = |text: &[u8]| Number::parse(text).map(Value::Number).ok_or(Fault::Overflow);
        let span = match (value, &column.ty) {
            (V::Null, _) => return Ok(Value::Null),
            (V::Int(n), _) => return whole(n.into()),
            (V::UInt(n) | V::Bit(n), _) => return whole(n.into()),
            (V::Year(year), _) => return whole(year.into()),
            (V::Float(float), _) => return Ok(Value::Float(float.into())),
            (V::Double(float), _) => return Ok(Value::Float(float)),
            (V::DecimalText(text), _) => return decimal(text),
            (V::Decimal { bytes, precision, scale }, _) => {
                return decimal(
                    self.try_append(|out| Decimal::write_packed(bytes, precision, scale, out))?.of(self.text),
                );
            }
            (V::Date(date), _) => return self.dated(calendar::moment(calendar::midnight(date))),
            (V::DateTime(at), _) => return self.dated(calendar::moment(at)),
            (V::Timestamp(at), _) if at.is_zero() => return self.dated(None),
            (V::Timestamp(at), _) => {
                let micros = i128::from(at.seconds).saturating_mul(SECOND.into()).saturating_add(at.micros.into());
                return self.settings.local(micros);
            }
            (V::Text { bytes, charset }, _) if charset.has_ascii() && bytes.is_ascii() => {
                self.append(|out| out.extend_from_slice(bytes))
            }
            (V::Text { bytes, charset }, _) => self.try_append(|out| charset.decode(bytes, out).is_ok())?,
            (V::JsonText(text), _) => self.try_append(|out| Charset::Utf8mb4.decode(text, out).is_ok())?,
            (V::Json(document), _) => self.try_append(|out| document.write_to(out).is_ok())?,
            (V::Bytes(bytes) | V::Geometry(bytes) | V::Vector(bytes), ty) => {
                let width = if let ColumnType::Binary { bytes } = ty { count((*bytes).into()) } else { 0 };
                let padding = core::iter::repeat_n(0, width.saturating_sub(bytes.len()));
                self.append(|out| out.extend(bytes.iter().copied().chain(padding)))
            }
            (V::Enum(0), _) => self.append(|_| ()),
            (V::Enum(number), ColumnType::Enum { labels, .. }) => {
                let label = labels.get(usize::from(number).saturating_sub(1)).ok_or(Fault::Malformed)?;
                self.append(|out| out.extend_from_slice(label.as_bytes()))
            }
            (V::Set(bits), ColumnType::Set { labels, .. }) => self.try_append(|out| {
                let members = (0..u64::BITS).zip(labels.iter()).filter(|(bit, _)| bits.wrapping_shr(*bit) & 1 == 1);
                let mut found = 0_u32;
                for (_, label) in members {
                    out.extend((found > 0).then_some(b','));
                    out.extend_from_slice(label.as_bytes());
                    found = found.saturating_add(1);
                }
                found == bits.count_ones()
            })?,
            (V::Time(time), ColumnType::Time { fsp } | ColumnType::OldTime { fsp }) => {
                self.append(|out| time.write_to(*fsp, out))
            }
            (V::Uuid(uuid), _) => self.append(|out| write_uuid(uuid, out)),
            (V::Inet4(address), _) => self.append(|out| write_inet4(address, out)),
            (V::Inet6(address), _) => self.append(|out| write_inet6(address, out)),
            (V::Compressed { value, charset }, _) => {
                let mut bytes = Vec::new();
                value.inflate(MAX_TEXT, &mut bytes).map_err(|_| Fault::Malformed)?;
                let value =
                    if charset == Charset::Binary { V::Bytes(&bytes) } else { V::Text { bytes: &bytes, charset } };
                return self.read(value, column);
            }
            (V::Enum(_) | V::Set(_) | V::Time(_) | V::JsonDiffs(_), _) => return Err(Fault::Malformed),
        };
        Ok(Value::Text(span))
    }

    const fn dated(&self, moment: Option<i64>) -> Evaluated {
        match (moment, self.settings.invalid_date) {
            (Some(moment), _) => Ok(Value::Moment(moment)),
            (None, InvalidDate::Fail) => Err(Fault::InvalidDate),
            (None, InvalidDate::Null) => Ok(Value::Null),
            (None, InvalidDate::Epoch) => Ok(Value::Moment(0)),
        }
    }
}

impl<'v> Context<'_, 'v> {
    fn column(&self, ordinal: usize) -> Result<ColumnValue<'v>, Fault> {
        self.row.get(ordinal).copied().flatten().ok_or(Fault::Absent)
    }
}
