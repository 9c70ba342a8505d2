//! Formats a source value as the text that Doris prints for its column (docs/reference/types.md).

use base64::Engine as _;
use millstream_binlog::value::{Decimal, write_uuid};
use millstream_binlog::{Charset, ColumnType, ColumnValue, Date, DateTime};

use super::Dialect;
use crate::encode::{Conversion, Zone, unpadded, uuid, wide_decimal, wkt};
use crate::types::DorisType;

const EPOCH: Date = Date { year: 1970, month: 1, day: 1 };
/// MySQL's maximum size of a value.
const MAX_INFLATED: usize = 1 << 30;

/// How the values of one column are printed.
#[derive(Clone, Debug)]
pub(super) struct Printer {
    pub(super) source: ColumnType,
    /// Its type in Doris, which may be wider than needed.
    pub(super) stored: DorisType,
    pub(super) base64: bool,
    /// Whether invalid dates are stored as 1970-01-01 instead of NULL.
    pub(super) epoch: bool,
    pub(super) conversion: Option<Conversion>,
    pub(super) zone: Zone,
}

impl Printer {
    /// Replaces `out` with the value's text. Returns `None` for NULL and for a value that cannot be loaded.
    pub(super) fn print(&self, value: ColumnValue<'_>, dialect: &Dialect, out: &mut Vec<u8>) -> Option<()> {
        out.clear();
        let mut push = |text: &str| out.extend_from_slice(text.as_bytes());
        match value {
            ColumnValue::Null | ColumnValue::JsonDiffs(_) => return None,
            ColumnValue::Int(n) => push(itoa::Buffer::new().format(n)),
            ColumnValue::UInt(n) | ColumnValue::Bit(n) => push(itoa::Buffer::new().format(n)),
            ColumnValue::Year(n) => push(itoa::Buffer::new().format(n)),
            // A DOUBLE column holds the parsed text of the FLOAT, not its widened value.
            ColumnValue::Float(n) if self.stored == DorisType::Double => {
                dialect.write_double(crate::encode::float_text(&mut zmij::Buffer::new(), n).parse().ok()?, out)?;
            }
            ColumnValue::Float(n) => dialect.write_float(n, out)?,
            ColumnValue::Double(n) => dialect.write_double(n, out)?,
            ColumnValue::Decimal { bytes, precision, scale } => Decimal::new(bytes, precision, scale)?.write_to(out),
            ColumnValue::DecimalText(text) => out.extend_from_slice(text),
            ColumnValue::Text { bytes, charset } if charset.is_utf8() => out.extend_from_slice(bytes),
            ColumnValue::Text { bytes, charset } => charset.decode(bytes, out).ok()?,
            ColumnValue::JsonText(text) => out.extend_from_slice(text),
            ColumnValue::Json(document) => document.write_to(out).ok()?,
            ColumnValue::Geometry(bytes) if self.conversion == Some(Conversion::Wkt) => wkt::push(out, bytes).ok()?,
            ColumnValue::Bytes(bytes) | ColumnValue::Geometry(bytes) => self.binary(bytes, out)?,
            ColumnValue::Enum(0) => {}
            ColumnValue::Enum(n) => push(self.labels().get(usize::from(n).checked_sub(1)?)?),
            ColumnValue::Set(bits) => {
                let chosen = self.labels().iter().zip(0..64).filter(|(_, bit)| bits >> bit & 1 == 1);
                let labels = chosen.map(|(label, _)| label.as_str()).skip_while(|label| label.is_empty());
                push(&Vec::from_iter(labels).join(","));
            }
            ColumnValue::Date(date) => self.moment(midnight(date), out)?,
            ColumnValue::DateTime(at) => self.moment(at, out)?,
            ColumnValue::Timestamp(at) if self.conversion == Some(Conversion::Fold) => {
                out.push(self.zone.fold_digit(at))
            }
            ColumnValue::Timestamp(at) if at.is_zero() => self.moment(midnight(Date { day: 0, ..EPOCH }), out)?,
            ColumnValue::Timestamp(at) => self.moment(self.zone.local(at)?, out)?,
            ColumnValue::Time(time) => match self.source {
                ColumnType::Time { fsp } | ColumnType::OldTime { fsp } => time.write_to(fsp, out),
                _ => return None,
            },
            ColumnValue::Vector(bytes) => push(&vector(bytes)),
            ColumnValue::Uuid(_) | ColumnValue::Inet4(_) | ColumnValue::Inet6(_) => push(&value.to_string()),
            ColumnValue::Compressed { value, charset } => {
                let mut bytes = Vec::new();
                value.inflate(MAX_INFLATED, &mut bytes).ok()?;
                if charset == Charset::Binary { self.binary(&bytes, out)? } else { charset.decode(&bytes, out).ok()? }
            }
        }
        if let (Some(Conversion::WideDecimal), &ColumnType::Decimal { precision, scale }) =
            (self.conversion, &self.source)
        {
            let exact = core::mem::take(out);
            wide_decimal::push(out, &exact, wide_decimal::stored_scale(precision, scale)).ok()?;
        }
        if let DorisType::Decimal { scale, .. } = self.stored {
            out.drain(..out.len().saturating_sub(plain_decimal(out).len()));
            pad_fraction(out, scale.into());
        }
        Some(())
    }

    fn labels(&self) -> &[String] {
        match &self.source {
            ColumnType::Enum { labels, .. } | ColumnType::Set { labels, .. } => labels,
            _ => &[],
        }
    }

    /// The text that a key value would have without a conversion or a time zone. `text` is what Doris prints.
    /// `is_later` selects the second instant of a repeated local time.
    pub(super) fn unconverted(&self, text: &str, is_later: bool) -> Option<String> {
        let mut out = Vec::new();
        match self.conversion {
            Some(Conversion::Text) => Self { conversion: None, ..self.clone() }.binary(text.as_bytes(), &mut out)?,
            Some(Conversion::Uuid) => return Some(text.replace('-', "")),
            // This is the substitute for a zero date, so no time zone applies.
            _ if self.epoch && text.starts_with("1970-01-01 00:00:00") => return Some(text.to_owned()),
            _ if matches!(self.source, ColumnType::Timestamp { .. } | ColumnType::OldTimestamp { .. }) => {
                return self.zone.utc_text(text, is_later);
            }
            _ => return Some(text.to_owned()),
        }
        String::from_utf8(out).ok()
    }

    fn binary(&self, bytes: &[u8], out: &mut Vec<u8>) -> Option<()> {
        if self.conversion == Some(Conversion::Uuid) {
            return uuid(bytes).map(|uuid| write_uuid(uuid, out));
        }
        if self.conversion == Some(Conversion::Text) {
            let text = if matches!(self.source, ColumnType::Binary { .. }) { unpadded(bytes) } else { bytes };
            out.extend_from_slice(str::from_utf8(text).ok()?.as_bytes());
            return Some(());
        }
        let length =
            if let ColumnType::Binary { bytes } = self.source { bytes.try_into().unwrap_or(0) } else { 0_usize };
        let padded = bytes.iter().copied().chain(core::iter::repeat_n(0, length.saturating_sub(bytes.len())));
        if self.base64 {
            *out = base64::engine::general_purpose::STANDARD.encode(padded.collect::<Vec<u8>>()).into_bytes();
        } else {
            let digit = |n: u8| n.wrapping_add(if n < 10 { b'0' } else { b'a' - 10 });
            out.extend(padded.flat_map(|b| [digit(b >> 4), digit(b & 15)]));
        }
        Some(())
    }

    fn moment(&self, at: DateTime, out: &mut Vec<u8>) -> Option<()> {
        let at = if exists(at.date) { at } else { self.epoch.then_some(midnight(EPOCH))? };
        match self.stored {
            DorisType::DateTime { fsp } => at.write_to(fsp, out),
            _ => at.date.write_to(out),
        }
        Some(())
    }
}

const fn midnight(date: Date) -> DateTime {
    DateTime { date, hour: 0, minute: 0, second: 0, micros: 0 }
}

fn exists(Date { year, month, day }: Date) -> bool {
    let is_leap = year > 0 && year.is_multiple_of(if year.is_multiple_of(100) { 400 } else { 4 });
    let days = [0, 31, if is_leap { 29 } else { 28 }, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    days.get(usize::from(month)).is_some_and(|last| (1..=*last).contains(&day))
}

/// Normalizes DECIMAL text to the form that Doris stores, by removing the sign from the negative zero that old servers
/// can produce.
#[must_use]
pub fn plain_decimal(text: &[u8]) -> &[u8] {
    text.strip_prefix(b"-").filter(|digits| digits.iter().all(|b| matches!(b, b'0' | b'.'))).unwrap_or(text)
}

fn pad_fraction(number: &mut Vec<u8>, scale: usize) {
    let digits = number.iter().rev().position(|b| *b == b'.').unwrap_or_else(|| {
        number.extend((scale > 0).then_some(b'.'));
        0
    });
    number.extend(core::iter::repeat_n(b'0', scale.saturating_sub(digits)));
}

fn vector(bytes: &[u8]) -> String {
    let print = |float: &[u8; 4]| zmij::Buffer::new().format(f32::from_le_bytes(*float)).replace('+', "");
    format!("[{}]", bytes.as_chunks::<4>().0.iter().map(print).collect::<Vec<_>>().join(","))
}
