use core::fmt;

use super::Value;

/// Formats the value as the server prints it, NULL as `NULL`, and invalid UTF-8 as `0x` followed by hex digits.
///
/// A value does not know its column. A fraction of a second therefore has 0, 3 or 6 digits, whichever is the fewest that
/// lose nothing. A FLOAT has all the digits that identify it, and ZEROFILL and the `D` of DOUBLE(M,D) are not applied.
impl fmt::Display for Value<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Null => f.write_str("NULL"),
            Self::Int(n) => n.fmt(f),
            Self::UInt(n) => n.fmt(f),
            Self::Float(n) => float(n, f),
            Self::Double(n) => float(n, f),
            Self::Text(text) => f.write_str(text),
            Self::Bytes(bytes) => match core::str::from_utf8(bytes) {
                Ok(text) => f.write_str(text),
                Err(_) => {
                    f.write_str("0x")?;
                    bytes.iter().try_for_each(|b| write!(f, "{b:02x}"))
                }
            },
            Self::Date { year, month, day } => write!(f, "{year:04}-{month:02}-{day:02}"),
            Self::DateTime { year, month, day, hour, minute, second, micros } => {
                write!(f, "{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}")?;
                fraction(micros, f)
            }
            Self::Time { negative, days, hours, minutes, seconds, micros } => {
                let hours = u64::from(days).saturating_mul(24).saturating_add(u64::from(hours));
                write!(f, "{}{hours:02}:{minutes:02}:{seconds:02}", if negative { "-" } else { "" })?;
                fraction(micros, f)
            }
        }
    }
}

/// The server uses an exponent below 1e-15, and for whole numbers from 1e15 on (`my_gcvt` in `strings/dtoa.cc`).
fn float(number: impl fmt::Display + fmt::LowerExp, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let exponent = format!("{number:e}").split_once('e').and_then(|(_, exponent)| exponent.parse::<i32>().ok());
    match exponent {
        Some(..-15) => fmt::LowerExp::fmt(&number, f),
        Some(15..) if !number.to_string().contains('.') => fmt::LowerExp::fmt(&number, f),
        _ => fmt::Display::fmt(&number, f),
    }
}

fn fraction(micros: u32, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match micros {
        0 => Ok(()),
        _ if micros.is_multiple_of(1000) => write!(f, ".{:03}", micros / 1000),
        _ => write!(f, ".{micros:06}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_display_as_readable_text() {
        let moment = |micros| Value::DateTime { year: 2026, month: 1, day: 2, hour: 3, minute: 4, second: 5, micros };
        let time = Value::Time { negative: true, days: 1, hours: 2, minutes: 3, seconds: 4, micros: 50_000 };
        for (value, text) in [
            (Value::Null, "NULL"),
            (Value::Int(-1), "-1"),
            (Value::UInt(u64::MAX), "18446744073709551615"),
            (Value::Double(1.5), "1.5"),
            (Value::Double(1e300), "1e300"),
            (Value::Double(1e14), "100000000000000"),
            (Value::Double(-1e15), "-1e15"),
            (Value::Double(1_234_567_890_123_456.8), "1234567890123456.8"),
            (Value::Double(1e-15), "0.000000000000001"),
            (Value::Float(1.5e-16), "1.5e-16"),
            (Value::Bytes("Zoë".as_bytes()), "Zoë"),
            (Value::Bytes(&[0xff, 0x01]), "0xff01"),
            (Value::Date { year: 0, month: 0, day: 0 }, "0000-00-00"),
            (moment(0), "2026-01-02 03:04:05"),
            (moment(120_000), "2026-01-02 03:04:05.120"),
            (moment(10), "2026-01-02 03:04:05.000010"),
            (time, "-26:03:04.050"),
        ] {
            assert_eq!(value.to_string(), text);
        }
    }
}
