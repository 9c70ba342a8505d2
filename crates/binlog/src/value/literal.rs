//! Writes a value as an SQL literal.

use super::column_text::MAX_INFLATED;
use super::digits::{push_signed, push_unsigned};
use super::{ColumnValue, TextForm, json_literal, write_double, write_float, write_hex};
use crate::error::Error;
use crate::sql::quote::{write_hex_literal, write_quoted};
use crate::table::{Charset, Column, ColumnType};

/// Without an exponent, a number is a DECIMAL for the server, which limits its digits.
const MAX_PLAIN_NUMBER: usize = 24;

impl Column {
    /// Appends SQL on one line that stores this value in this column again, in a [`SESSION`](crate::sql::SESSION).
    ///
    /// * ENUM and SET are numbers, because labels can be ambiguous. The invalid ENUM value 0 needs `INSERT IGNORE`.
    /// * Text is quoted if the server converts that to the same bytes, and is hexadecimal otherwise.
    /// * A JSON document is an expression if its text would lose the type of a value, such as a DECIMAL or a DATE.
    ///
    /// This trusts the column. [`Field::literal`](crate::reader::Field::literal) also checks that no fact is missing.
    ///
    /// # Errors
    /// Fails for a damaged value, a partial JSON update, and a value inside JSON that no expression yields. Nothing is
    /// appended then.
    pub fn write_literal(&self, value: ColumnValue<'_>, out: &mut Vec<u8>) -> Result<(), Error> {
        let start = out.len();
        self.append_literal(value, out).map_err(|why| {
            out.truncate(start);
            Error::invalid(format!("the value of column {} has no SQL literal: {why}", self.name))
        })
    }

    fn append_literal(&self, value: ColumnValue<'_>, out: &mut Vec<u8>) -> Result<(), String> {
        match value {
            ColumnValue::Null => out.extend_from_slice(b"NULL"),
            ColumnValue::Int(n) => push_signed(out, n),
            ColumnValue::UInt(n) | ColumnValue::Bit(n) | ColumnValue::Set(n) => push_unsigned(out, n),
            ColumnValue::Enum(n) | ColumnValue::Year(n) => push_unsigned(out, n.into()),
            ColumnValue::Float(n) => float(n, out),
            ColumnValue::Double(n) => double(n, out),
            ColumnValue::Text { bytes, charset } => self.string(bytes, charset, out),
            ColumnValue::JsonText(text) => self.string(text, Charset::Utf8mb4, out),
            ColumnValue::Bytes(bytes) | ColumnValue::Geometry(bytes) | ColumnValue::Vector(bytes) => {
                self.string(bytes, Charset::Binary, out);
            }
            ColumnValue::Compressed { value, charset } => {
                let mut bytes = Vec::new();
                value.inflate(MAX_INFLATED, &mut bytes).map_err(|e| e.to_string())?;
                self.string(&bytes, charset, out);
            }
            ColumnValue::Json(json) => json_literal::write(json, out)?,
            ColumnValue::JsonDiffs(_) => return Err("it is a partial JSON update".to_owned()),
            ColumnValue::Decimal { .. } | ColumnValue::DecimalText(_) => {
                if let TextForm::Invalid(why) = self.write_text(value, out) {
                    return Err(format!("invalid {why}"));
                }
            }
            ColumnValue::Date(_)
            | ColumnValue::Time(_)
            | ColumnValue::DateTime(_)
            | ColumnValue::Timestamp(_)
            | ColumnValue::Uuid(_)
            | ColumnValue::Inet4(_)
            | ColumnValue::Inet6(_) => {
                out.push(b'\'');
                self.write_text(value, out);
                out.push(b'\'');
            }
        }
        Ok(())
    }

    fn string(&self, bytes: &[u8], charset: Charset, out: &mut Vec<u8>) {
        if charset != Charset::Binary {
            return text(bytes, charset, out);
        }

        let width = if let ColumnType::Binary { bytes } = self.ty { usize::try_from(bytes).unwrap_or(0) } else { 0 };
        if bytes.is_empty() && width == 0 {
            return write_hex_literal(bytes, charset, out);
        }
        out.extend_from_slice(b"0x");
        write_hex(bytes, out);
        out.extend(core::iter::repeat_n(b'0', width.saturating_sub(bytes.len()).saturating_mul(2)));
    }
}

pub(super) fn text(bytes: &[u8], charset: Charset, out: &mut Vec<u8>) {
    let mut decoded = Vec::new();
    let is_japanese_backslash = matches!(charset, Charset::Sjis | Charset::Ujis) && bytes.contains(&b'\\');
    let utf8 = if is_japanese_backslash {
        None
    } else if matches!(charset, Charset::Utf8mb4 | Charset::Utf8mb3) || charset.has_ascii() && bytes.is_ascii() {
        Some(bytes)
    } else if has_unique_codes(charset) && charset.decode(bytes, &mut decoded).is_ok() {
        Some(&*decoded)
    } else {
        None
    };

    let is_quoted = utf8.and_then(|utf8| simdutf8::basic::from_utf8(utf8).ok()).is_some_and(|it| write_quoted(it, out));
    if !is_quoted {
        write_hex_literal(bytes, charset, out);
    }
}

/// Whether every server converts each character back to the code from which this crate has decoded it.
const fn has_unique_codes(charset: Charset) -> bool {
    use Charset::{Latin1, Latin2, Ucs2, Utf16, Utf16le, Utf32};
    matches!(charset, Latin1 | Latin2 | Ucs2 | Utf16 | Utf16le | Utf32)
}

/// The server reads a DOUBLE, checks its range, and then rounds it.
fn float(value: f32, out: &mut Vec<u8>) {
    let start = out.len();
    write_float(value, out);

    let read = str::from_utf8(out.split_off(start).as_slice()).ok().and_then(|text| text.parse::<f64>().ok());
    #[allow(clippy::cast_possible_truncation, reason = "the server rounds in the same way")]
    let is_same = |read: &f64| read.abs() <= f64::from(f32::MAX) && (*read as f32).to_bits() == value.to_bits();
    double(read.filter(is_same).unwrap_or_else(|| value.into()), out);
}

fn double(value: f64, out: &mut Vec<u8>) {
    let start = out.len();
    write_double(value, out);

    let text = out.get(start..).unwrap_or_default();
    if text == b"-0" || text.len() > MAX_PLAIN_NUMBER && !text.contains(&b'e') {
        out.extend_from_slice(b"e0");
    }
}
