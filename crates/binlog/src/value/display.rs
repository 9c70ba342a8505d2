use core::fmt;

use super::{
    ColumnValue, Date, DateTime, Decimal, Time, Timestamp, write_double, write_float, write_inet4, write_inet6,
    write_uuid,
};
use crate::table::Charset;

/// The maximum uncompressed size of a COMPRESSED value. The server cannot send a larger value either.
const MAX_UNCOMPRESSED: usize = 1 << 30;

/// Formats the value without its column. Text is converted to UTF-8, TIMESTAMP is shown in UTC, and NULL is `NULL`.
/// Binary data, and values that are invalid for their type, are shown as `0x` followed by hex digits. ENUM and SET are
/// numbers, and a fraction of a second has 0, 3 or 6 digits. For labels, the column's digits and the padding of BINARY,
/// use [`Column::write_text`](crate::Column::write_text).
impl fmt::Display for ColumnValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut out = Vec::new();
        match *self {
            Self::Null => return f.write_str("NULL"),
            Self::Int(n) => return n.fmt(f),
            Self::UInt(n) | Self::Bit(n) | Self::Set(n) => return n.fmt(f),
            Self::Enum(n) => return n.fmt(f),
            Self::Year(year) => return write!(f, "{year:04}"),
            Self::Bytes(bytes) | Self::Geometry(bytes) | Self::Vector(bytes) => return hex(bytes, f),
            Self::Float(n) => write_float(n, &mut out),
            Self::Double(n) => write_double(n, &mut out),
            Self::Decimal { bytes, precision, scale } => {
                if !Decimal::write_packed(bytes, precision, scale, &mut out) {
                    return hex(bytes, f);
                }
            }
            Self::DecimalText(text) | Self::JsonText(text) => out.extend_from_slice(text),
            Self::Text { bytes, charset } => return text(bytes, charset, f),
            Self::Json(json) => {
                if json.write_to(&mut out).is_err() {
                    return hex(json.bytes, f);
                }
            }
            Self::JsonDiffs(diffs) => {
                if diffs.write_to(&mut out).is_err() {
                    return hex(diffs.bytes, f);
                }
            }
            Self::Compressed { value, charset } => {
                return match value.inflate(MAX_UNCOMPRESSED, &mut out) {
                    Ok(()) => text(&out, charset, f),
                    Err(_) => f.write_str("(damaged)"),
                };
            }
            Self::Date(date) => date.write_to(&mut out),
            Self::Time(time) => time.write_to(digits(time.micros), &mut out),
            Self::DateTime(time) => time.write_to(digits(time.micros), &mut out),
            Self::Timestamp(time) => time.write_to(digits(time.micros), &mut out),
            Self::Uuid(uuid) => write_uuid(uuid, &mut out),
            Self::Inet4(address) => write_inet4(address, &mut out),
            Self::Inet6(address) => write_inet6(address, &mut out),
        }
        f.write_str(&String::from_utf8_lossy(&out))
    }
}

macro_rules! display_as_value {
    ($($name:ident),*) => {$(
        /// Uses the format of [`ColumnValue`].
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                ColumnValue::$name(*self).fmt(f)
            }
        }
    )*};
}

display_as_value!(Date, DateTime, Time, Timestamp);

fn hex(bytes: &[u8], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str("0x")?;
    bytes.iter().try_for_each(|b| write!(f, "{b:02x}"))
}

fn text(bytes: &[u8], charset: Charset, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let mut out = Vec::new();
    match charset.decode(bytes, &mut out) {
        Ok(()) => f.write_str(&String::from_utf8_lossy(&out)),
        Err(_) => hex(bytes, f),
    }
}

/// The number of fractional digits needed to show `micros` exactly.
const fn digits(micros: u32) -> u8 {
    match micros {
        0 => 0,
        n if n.is_multiple_of(1000) => 3,
        _ => 6,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::{DateTime, Time, Timestamp};
    use crate::{Date, JsonBinary};

    #[test]
    fn values_display_as_readable_text() {
        let latin1 = Charset::from_name("latin1").unwrap();
        let utf8 = Charset::from_name("utf8mb4").unwrap();
        let date = Date { year: 2026, month: 1, day: 2 };
        for (value, text) in [
            (ColumnValue::Null, "NULL"),
            (ColumnValue::Int(-1), "-1"),
            (ColumnValue::Double(1.5), "1.5"),
            (ColumnValue::Year(0), "0000"),
            (ColumnValue::Decimal { bytes: &[0x81, 0x32], precision: 4, scale: 2 }, "1.50"),
            (ColumnValue::Text { bytes: b"Zo\xeb", charset: latin1 }, "Zoë"),
            (ColumnValue::Text { bytes: b"Zo\xeb", charset: utf8 }, "0x5a6feb"),
            (ColumnValue::Bytes(&[0, 255]), "0x00ff"),
            (ColumnValue::Json(JsonBinary { bytes: &[0xff] }), "0xff"),
            (ColumnValue::Date(date), "2026-01-02"),
            (
                ColumnValue::DateTime(DateTime { date, hour: 3, minute: 4, second: 5, micros: 120_000 }),
                "2026-01-02 03:04:05.120",
            ),
            (ColumnValue::Timestamp(Timestamp { seconds: 1, micros: 1 }), "1970-01-01 00:00:01.000001"),
            (ColumnValue::Time(Time { negative: true, hours: 26, minutes: 3, seconds: 4, micros: 0 }), "-26:03:04"),
            (ColumnValue::Inet4([10, 0, 0, 1]), "10.0.0.1"),
        ] {
            assert_eq!(value.to_string(), text);
        }
    }
}
