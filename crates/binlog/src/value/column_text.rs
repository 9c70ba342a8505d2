//! Formats a value with the facts of its column: padding, labels and fractional digits.

use super::digits::{push_signed, push_unsigned};
use super::{ColumnValue, Decimal, write_double, write_float, write_inet4, write_inet6, write_uuid};
use crate::table::{Charset, Column, ColumnType};

/// The maximum size of a compressed column value after decompression.
pub(super) const MAX_INFLATED: usize = 1 << 30;

/// What [`Column::write_text`] has written.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TextForm {
    /// Nothing: SQL NULL.
    Null,
    /// A number that every JSON parser can represent exactly.
    Number,
    /// A number that some JSON parsers would round, such as a BIGINT.
    WideNumber,
    /// Text.
    Text,
    /// Bytes as lower-case hex.
    Hex,
    /// A value that is invalid for its type, written as lower-case hex. The string says why it is invalid.
    Invalid(String),
}

/// Appends `bytes` as lower-case hex.
pub(crate) fn write_hex(bytes: &[u8], out: &mut Vec<u8>) {
    const DIGITS: [u8; 16] = *b"0123456789abcdef";
    let digit = |n: u8| DIGITS.get(usize::from(n)).copied().unwrap_or(b'0');
    for b in bytes {
        out.extend_from_slice(&[digit(b >> 4), digit(b & 15)]);
    }
}

fn display(value: impl core::fmt::Display, out: &mut Vec<u8>) {
    use std::io::Write as _;
    // Writing to a Vec cannot fail.
    let _written = write!(out, "{value}");
}

impl Column {
    /// Appends a value of this column as unquoted UTF-8 text. Times have the column's fractional digits, TIMESTAMP is in
    /// UTC, and BINARY has its full length. ENUM and SET are labels, or numbers if the column has no labels.
    ///
    /// This trusts the column. [`Field::text`](crate::reader::Field::text) also checks that no fact is missing.
    pub fn write_text(&self, value: ColumnValue<'_>, out: &mut Vec<u8>) -> TextForm {
        write(self, value, out)
    }
}

fn write(column: &Column, value: ColumnValue<'_>, out: &mut Vec<u8>) -> TextForm {
    let start = out.len();
    let integer = if matches!(column.ty, ColumnType::BigInt { .. }) { TextForm::WideNumber } else { TextForm::Number };
    let failed = match value {
        ColumnValue::Null => return TextForm::Null,
        ColumnValue::Int(n) => {
            push_signed(out, n);
            return integer;
        }
        ColumnValue::UInt(n) => {
            push_unsigned(out, n);
            return integer;
        }
        ColumnValue::Float(f) => {
            write_float(f, out);
            return TextForm::Number;
        }
        ColumnValue::Double(f) => {
            write_double(f, out);
            return TextForm::Number;
        }
        ColumnValue::Year(year) => {
            display(year, out);
            return TextForm::Number;
        }
        ColumnValue::Bit(bits) => {
            display(bits, out);
            return TextForm::WideNumber;
        }
        ColumnValue::Decimal { bytes, precision, scale } => match Decimal::new(bytes, precision, scale) {
            Some(decimal) => {
                decimal.write_to(out);
                return TextForm::WideNumber;
            }
            None => Some(("DECIMAL".to_owned(), bytes)),
        },
        ColumnValue::DecimalText(digits) => {
            out.extend_from_slice(digits);
            return TextForm::WideNumber;
        }
        ColumnValue::JsonText(text) => {
            out.extend_from_slice(text);
            None
        }
        ColumnValue::Text { bytes, charset } => charset.decode(bytes, out).err().map(|e| (e.to_string(), bytes)),
        ColumnValue::JsonDiffs(diffs) => diffs.write_to(out).err().map(|e| (e.to_string(), diffs.bytes)),
        ColumnValue::Json(json) => json.write_to(out).err().map(|e| (e.to_string(), json.bytes)),
        ColumnValue::Bytes(bytes) => {
            write_hex(bytes, out);
            // The binlog omits the trailing zero bytes of BINARY(n), so restore them.
            if let ColumnType::Binary { bytes: width } = column.ty {
                let missing = usize::try_from(width).unwrap_or(0).saturating_sub(bytes.len());
                out.extend(std::iter::repeat_n(b'0', missing.saturating_mul(2)));
            }
            return TextForm::Hex;
        }
        ColumnValue::Geometry(bytes) | ColumnValue::Vector(bytes) => {
            write_hex(bytes, out);
            return TextForm::Hex;
        }
        ColumnValue::Compressed { value, charset } => {
            let mut opened = Vec::new();
            match value.inflate(MAX_INFLATED, &mut opened) {
                Err(e) => Some((e.to_string(), &[][..])),
                Ok(()) if charset == Charset::Binary => {
                    write_hex(&opened, out);
                    return TextForm::Hex;
                }
                Ok(()) => charset.decode(&opened, out).err().map(|e| (e.to_string(), &[][..])),
            }
        }
        ColumnValue::Uuid(uuid) => {
            write_uuid(uuid, out);
            None
        }
        ColumnValue::Inet4(address) => {
            write_inet4(address, out);
            None
        }
        ColumnValue::Inet6(address) => {
            write_inet6(address, out);
            None
        }
        ColumnValue::Enum(number) => match &column.ty {
            ColumnType::Enum { labels, .. } if !labels.is_empty() => match label(labels, number) {
                Some(label) => {
                    out.extend_from_slice(label.as_bytes());
                    None
                }
                None => Some((format!("ENUM number {number}"), &[][..])),
            },
            _ => {
                display(number, out);
                return TextForm::Number;
            }
        },
        ColumnValue::Set(bits) => match &column.ty {
            ColumnType::Set { labels, .. } if !labels.is_empty() => {
                let members = labels.iter().zip(0u32..64).filter(|(_, i)| (bits >> i) & 1 == 1);
                for (label, _) in members {
                    // Like the server, write no comma after a leading empty label.
                    if out.len() > start {
                        out.push(b',');
                    }
                    out.extend_from_slice(label.as_bytes());
                }
                let has_unlabeled = (0u32..64).skip(labels.len()).any(|i| (bits >> i) & 1 == 1);
                has_unlabeled.then(|| (format!("SET number {bits}"), &[][..]))
            }
            _ => {
                display(bits, out);
                return TextForm::WideNumber;
            }
        },
        ColumnValue::Date(date) => {
            date.write_to(out);
            None
        }
        ColumnValue::Time(time) => {
            time.write_to(fsp(column), out);
            None
        }
        ColumnValue::DateTime(time) => {
            time.write_to(fsp(column), out);
            None
        }
        ColumnValue::Timestamp(time) => {
            time.write_to(fsp(column), out);
            None
        }
    };

    match failed {
        None => TextForm::Text,
        Some((reason, bytes)) => {
            out.truncate(start);
            write_hex(bytes, out);
            TextForm::Invalid(reason)
        }
    }
}

/// Returns an ENUM's label by its number, counted from 1. Number 0 is MySQL's error value, the empty string.
fn label(labels: &[String], number: u16) -> Option<&str> {
    match number.checked_sub(1) {
        None => Some(""),
        Some(i) => labels.get(usize::from(i)).map(String::as_str),
    }
}

const fn fsp(column: &Column) -> u8 {
    match column.ty {
        ColumnType::Time { fsp }
        | ColumnType::DateTime { fsp }
        | ColumnType::Timestamp { fsp }
        | ColumnType::OldTime { fsp }
        | ColumnType::OldDateTime { fsp }
        | ColumnType::OldTimestamp { fsp } => fsp,
        _ => 0,
    }
}
