//! Converts the values of a `SELECT` to those that the binlog would contain.

use core::net::{Ipv4Addr, Ipv6Addr};

use millstream_binlog::{Column, ColumnType, ColumnValue, Date, DateTime, Time, Timestamp};
use millstream_wire::Value;

/// Converts one value to its column's type. Returns `None` if it does not match the type.
#[inline(always)]
#[must_use]
pub fn convert<'r>(column: &Column, value: Value<'r>) -> Option<ColumnValue<'r>> {
    Some(match (&column.ty, value) {
        (_, Value::Null) => ColumnValue::Null,
        (
            ColumnType::TinyInt { unsigned }
            | ColumnType::SmallInt { unsigned }
            | ColumnType::MediumInt { unsigned }
            | ColumnType::Int { unsigned }
            | ColumnType::BigInt { unsigned },
            value,
        ) => match (unsigned, value) {
            (false, Value::Int(v)) => ColumnValue::Int(v),
            (true, Value::UInt(v)) => ColumnValue::UInt(v),
            _ => return None,
        },
        (ColumnType::Float, Value::Float(v)) => ColumnValue::Float(v),
        (ColumnType::Double, Value::Double(v)) => ColumnValue::Double(v),
        (ColumnType::Decimal { .. }, Value::Bytes(text)) => ColumnValue::DecimalText(without_zerofill(text)),
        (ColumnType::Bit { .. }, Value::Bytes(bytes)) if bytes.len() <= 8 => {
            ColumnValue::Bit(bytes.iter().fold(0, |acc, b| (acc << 8) | u64::from(*b)))
        }
        // The zero value of a YEAR(2).
        (ColumnType::Year, Value::UInt(1900)) => ColumnValue::Year(0),
        (ColumnType::Year, Value::UInt(v)) => ColumnValue::Year(u16::try_from(v).ok()?),
        (ColumnType::Date, Value::Date { year, month, day }) => ColumnValue::Date(Date { year, month, day }),
        (ColumnType::Time { .. }, Value::Time { negative, days, hours, minutes, seconds, micros }) => {
            let hours = days.checked_mul(24)?.checked_add(u32::from(hours))?;
            ColumnValue::Time(Time { negative, hours: u16::try_from(hours).ok()?, minutes, seconds, micros })
        }
        (ColumnType::DateTime { .. }, Value::DateTime { year, month, day, hour, minute, second, micros }) => {
            ColumnValue::DateTime(DateTime { date: Date { year, month, day }, hour, minute, second, micros })
        }
        (ColumnType::Timestamp { .. }, Value::DateTime { year, month, day, hour, minute, second, micros }) => {
            let date = Date { year, month, day };
            ColumnValue::Timestamp(timestamp(DateTime { date, hour, minute, second, micros })?)
        }
        (ColumnType::Char { .. } | ColumnType::VarChar { .. } | ColumnType::Text { .. }, Value::Bytes(bytes)) => {
            ColumnValue::Text { bytes, charset: column.charset }
        }
        (ColumnType::Binary { .. } | ColumnType::VarBinary { .. } | ColumnType::Blob { .. }, Value::Bytes(bytes)) => {
            ColumnValue::Bytes(bytes)
        }
        (ColumnType::Enum { .. }, Value::UInt(v)) => ColumnValue::Enum(u16::try_from(v).ok()?),
        (ColumnType::Set { .. }, Value::UInt(v)) => ColumnValue::Set(v),
        (ColumnType::Json, Value::Bytes(text)) => ColumnValue::JsonText(text),
        (ColumnType::Geometry, Value::Bytes(bytes)) => ColumnValue::Geometry(bytes),
        (ColumnType::Vector, Value::Bytes(bytes)) => ColumnValue::Vector(bytes),
        (ColumnType::Uuid, Value::Bytes(text)) => ColumnValue::Uuid(uuid(text)?),
        (ColumnType::Inet4, Value::Bytes(text)) => {
            ColumnValue::Inet4(str::from_utf8(text).ok()?.parse::<Ipv4Addr>().ok()?.octets())
        }
        (ColumnType::Inet6, Value::Bytes(text)) => {
            ColumnValue::Inet6(str::from_utf8(text).ok()?.parse::<Ipv6Addr>().ok()?.octets())
        }
        _ => return None,
    })
}

/// Strips the ZEROFILL padding of a DECIMAL, which result rows have but the binlog does not.
fn without_zerofill(mut text: &[u8]) -> &[u8] {
    while let [b'0', rest @ ..] = text
        && rest.first().is_some_and(u8::is_ascii_digit)
    {
        text = rest;
    }
    text
}

/// Parses a UUID from its text form: 32 hex digits and 4 dashes.
fn uuid(text: &[u8]) -> Option<[u8; 16]> {
    let mut digits = text.iter().filter(|b| **b != b'-').map(|b| char::from(*b).to_digit(16));
    let mut uuid = [0; 16];
    for byte in &mut uuid {
        let high = digits.next()??;
        let low = digits.next()??;
        *byte = u8::try_from((high << 4) | low).ok()?;
    }
    digits.next().is_none().then_some(uuid)
}

/// Converts a UTC date and time, from 1970 on, to a timestamp. The zero date becomes the zero timestamp.
pub(super) fn timestamp(v: DateTime) -> Option<Timestamp> {
    let Date { year, month, day } = v.date;
    if v.date.is_zero() {
        return Some(Timestamp { seconds: 0, micros: 0 });
    }
    if year < 1970 || !(1..=12).contains(&month) || day == 0 {
        return None;
    }
    // Years begin in March, so that the leap day is the last of its year.
    let shifted = (u64::from(month).checked_add(9)?).checked_rem(12)?;
    let year = u64::from(year).checked_sub(u64::from(month <= 2))?;
    let leap_days = year.checked_div(4)?.checked_sub(year.checked_div(100)?)?.checked_add(year.checked_div(400)?)?;
    let day_of_year = shifted.checked_mul(153)?.checked_add(2)?.checked_div(5)?.checked_add(u64::from(day))?;
    // 719,469 days lie between 0000-02-29, which is day 0 of this calculation, and 1970-01-01.
    let days = year.checked_mul(365)?.checked_add(leap_days)?.checked_add(day_of_year)?.checked_sub(719_469)?;
    let clock = u64::from(v.hour).checked_mul(3600)?.checked_add(u64::from(v.minute).checked_mul(60)?)?;
    let seconds = days.checked_mul(86_400)?.checked_add(clock)?.checked_add(u64::from(v.second))?;
    Some(Timestamp { seconds, micros: v.micros })
}

#[cfg(test)]
mod tests {
    use millstream_binlog::Charset;

    use super::*;

    fn column(ty: ColumnType) -> Column {
        Column { name: "c".to_owned(), ty, nullable: true, charset: Charset::Latin1, collation: 8 }
    }

    #[test]
    fn values_are_converted_to_the_column_type() {
        for (ty, value, want) in [
            (ColumnType::Int { unsigned: false }, Value::Int(-1), Some(ColumnValue::Int(-1))),
            (ColumnType::Int { unsigned: true }, Value::UInt(1), Some(ColumnValue::UInt(1))),
            (ColumnType::Int { unsigned: true }, Value::Int(1), None),
            (ColumnType::Int { unsigned: false }, Value::Null, Some(ColumnValue::Null)),
            (ColumnType::Bit { bits: 9 }, Value::Bytes(&[1, 2]), Some(ColumnValue::Bit(258))),
            (ColumnType::Bit { bits: 9 }, Value::Bytes(&[0; 9]), None),
            (ColumnType::Year, Value::UInt(2155), Some(ColumnValue::Year(2155))),
            (ColumnType::Enum { labels: [].into(), bytes: 1 }, Value::UInt(0), Some(ColumnValue::Enum(0))),
            (ColumnType::Enum { labels: [].into(), bytes: 1 }, Value::UInt(70_000), None),
            (ColumnType::Enum { labels: [].into(), bytes: 1 }, Value::Bytes(b"x"), None),
            (ColumnType::Set { labels: [].into(), bytes: 8 }, Value::UInt(1 << 63), Some(ColumnValue::Set(1 << 63))),
            (
                ColumnType::VarChar { max_bytes: 4 },
                Value::Bytes(b"\xe9"),
                Some(ColumnValue::Text { bytes: b"\xe9", charset: Charset::Latin1 }),
            ),
            (
                ColumnType::Decimal { precision: 3, scale: 1 },
                Value::Bytes(b"1.5"),
                Some(ColumnValue::DecimalText(b"1.5")),
            ),
            (
                ColumnType::Uuid,
                Value::Bytes(b"01020304-0506-0708-090a-0b0c0d0e0f10"),
                Some(ColumnValue::Uuid([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16])),
            ),
            (ColumnType::Uuid, Value::Bytes(b"01020304-0506-0708-090a-0b0c0d0e0f"), None),
            (ColumnType::Inet4, Value::Bytes(b"10.0.0.255"), Some(ColumnValue::Inet4([10, 0, 0, 255]))),
            (
                ColumnType::Inet6,
                Value::Bytes(b"::ffff:1.2.3.4"),
                Some(ColumnValue::Inet6([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 1, 2, 3, 4])),
            ),
            (ColumnType::Json, Value::Bytes(b"{}"), Some(ColumnValue::JsonText(b"{}"))),
            (ColumnType::Blob { length_bytes: 2 }, Value::Bytes(b"\0"), Some(ColumnValue::Bytes(b"\0"))),
            (
                ColumnType::Time { fsp: 0 },
                Value::Time { negative: true, days: 34, hours: 22, minutes: 59, seconds: 59, micros: 0 },
                Some(ColumnValue::Time(Time { negative: true, hours: 838, minutes: 59, seconds: 59, micros: 0 })),
            ),
        ] {
            assert_eq!(convert(&column(ty.clone()), value), want, "{ty:?} {value:?}");
        }
    }

    #[test]
    fn timestamps_round_trip_through_dates() {
        // Round-trip every day up to the year 2200 through the binlog crate's conversion.
        for day in 0..84_000_u64 {
            let moment = Timestamp { seconds: day.wrapping_mul(86_400).wrapping_add(12_345), micros: 6 };
            assert_eq!(timestamp(moment.to_utc()), Some(moment));
        }
        let zero = Timestamp { seconds: 0, micros: 0 };
        assert_eq!(timestamp(zero.to_utc()), Some(zero));
        let before =
            DateTime { date: Date { year: 1969, month: 12, day: 31 }, hour: 0, minute: 0, second: 0, micros: 0 };
        assert_eq!(timestamp(before), None);
    }
}
