//! Computes candidate split points between two keys. They are only estimates of where rows exist: the table is split at
//! real keys that the server finds next to each point.

use millstream_binlog::{Charset, Date, DateTime, Time, Timestamp};

use crate::key::{KeyValue, uuid_of_order, uuid_order};

/// The point `i / parts` of the way from `a` to `b`.
pub(crate) fn between(a: &KeyValue, b: &KeyValue, i: usize, parts: usize) -> Option<KeyValue> {
    let i = u128::try_from(i).ok()?;
    let parts = u128::try_from(parts).ok()?;
    // A 64-bit span times the number of parts fits in `u128`.
    let scale = |span: u64| u64::try_from(u128::from(span).checked_mul(i)?.checked_div(parts)?).ok();
    match (a, b) {
        (KeyValue::Int(a), KeyValue::Int(b)) => {
            let span = u64::try_from(i128::from(*b).checked_sub(i128::from(*a))?).ok()?;
            let at = i128::from(*a).checked_add(i128::from(scale(span)?))?;
            Some(KeyValue::Int(i64::try_from(at).ok()?))
        }
        (KeyValue::UInt(a), KeyValue::UInt(b)) => Some(KeyValue::UInt(a.checked_add(scale(b.checked_sub(*a)?)?)?)),
        (KeyValue::Bit(a), KeyValue::Bit(b)) => Some(KeyValue::Bit(a.checked_add(scale(b.checked_sub(*a)?)?)?)),
        (KeyValue::Set(a), KeyValue::Set(b)) => Some(KeyValue::Set(a.checked_add(scale(b.checked_sub(*a)?)?)?)),
        (KeyValue::Year(a), KeyValue::Year(b)) => {
            // There are no YEAR values between 0 and 1901, so interpolate from 1901.
            let a = (*a).max(1901).min(*b);
            Some(KeyValue::Year(a.checked_add(u16::try_from(scale(u64::from(b.checked_sub(a)?))?).ok()?)?))
        }
        (KeyValue::Enum(a), KeyValue::Enum(b)) => {
            let span = u64::from(b.checked_sub(*a)?);
            Some(KeyValue::Enum(a.checked_add(u16::try_from(scale(span)?).ok()?)?))
        }
        (KeyValue::Decimal(a), KeyValue::Decimal(b)) => {
            let a = digits(a)?;
            let b = digits(b)?;
            let span = b.0.checked_sub(a.0)?;
            let step = span.checked_div(i128::try_from(parts).ok()?)?.checked_mul(i128::try_from(i).ok()?)?;
            Some(KeyValue::Decimal(decimal(a.0.checked_add(step)?, a.1)))
        }
        (KeyValue::Date(a), KeyValue::Date(b)) => {
            let a = day_number(*a);
            let b = day_number(*b);
            Some(KeyValue::Date(date_of(a.checked_add(scale(b.checked_sub(a)?)?)?)?))
        }
        (KeyValue::DateTime(a), KeyValue::DateTime(b)) => {
            let seconds = |v: &DateTime| {
                let clock = u64::from(v.hour).checked_mul(3600)?.checked_add(u64::from(v.minute).checked_mul(60)?)?;
                day_number(v.date).checked_mul(86_400)?.checked_add(clock)?.checked_add(u64::from(v.second))
            };
            let a = seconds(a)?;
            let b = seconds(b)?;
            let at = a.checked_add(scale(b.checked_sub(a)?)?)?;
            Some(KeyValue::DateTime(DateTime {
                date: date_of(at / 86_400)?,
                hour: u8::try_from(at / 3600 % 24).ok()?,
                minute: u8::try_from(at / 60 % 60).ok()?,
                second: u8::try_from(at % 60).ok()?,
                micros: 0,
            }))
        }
        (KeyValue::Time(a), KeyValue::Time(b)) => {
            let seconds = |v: &Time| {
                let clock = i64::from(v.hours).checked_mul(3600)?.checked_add(i64::from(v.minutes).checked_mul(60)?)?;
                let seconds = clock.checked_add(i64::from(v.seconds))?;
                if v.negative { seconds.checked_neg() } else { Some(seconds) }
            };
            let a = seconds(a)?;
            let b = seconds(b)?;
            let at = a.checked_add(i64::try_from(scale(u64::try_from(b.checked_sub(a)?).ok()?)?).ok()?)?;
            let rest = at.unsigned_abs();
            Some(KeyValue::Time(Time {
                negative: at < 0,
                hours: u16::try_from(rest / 3600).ok()?,
                minutes: u8::try_from(rest / 60 % 60).ok()?,
                seconds: u8::try_from(rest % 60).ok()?,
                micros: 0,
            }))
        }
        (KeyValue::Timestamp(a), KeyValue::Timestamp(b)) => {
            let seconds = a.seconds.checked_add(scale(b.seconds.checked_sub(a.seconds)?)?)?;
            Some(KeyValue::Timestamp(Timestamp { seconds, micros: 0 }))
        }
        (KeyValue::Bytes(a), KeyValue::Bytes(b)) => Some(KeyValue::Bytes(bytes_between(a, b, scale)?)),
        (KeyValue::Uuid(a), KeyValue::Uuid(b)) => {
            let at = bytes_between(&uuid_order(*a), &uuid_order(*b), scale)?;
            uuid_of_order(at.try_into().ok()?).map(KeyValue::Uuid)
        }
        (KeyValue::Inet4(a), KeyValue::Inet4(b)) => Some(KeyValue::Inet4(bytes_between(a, b, scale)?.try_into().ok()?)),
        (KeyValue::Inet6(a), KeyValue::Inet6(b)) => Some(KeyValue::Inet6(bytes_between(a, b, scale)?.try_into().ok()?)),
        _ => None,
    }
}

/// Interpolates in the eight bytes after the common prefix.
fn bytes_between(a: &[u8], b: &[u8], scale: impl Fn(u64) -> Option<u64>) -> Option<Vec<u8>> {
    let common = a.iter().zip(b).take_while(|(x, y)| x == y).count();
    let head = |bytes: &[u8]| {
        let tail = bytes.get(common..).unwrap_or_default();
        let mut eight = [0; 8];
        for (to, from) in eight.iter_mut().zip(tail) {
            *to = *from;
        }
        u64::from_be_bytes(eight)
    };
    let at = head(a).checked_add(scale(head(b).checked_sub(head(a))?)?)?;
    let mut point = a.get(..common)?.to_vec();
    point.extend_from_slice(&at.to_be_bytes());
    let length = a.len().max(b.len());
    if a.len() == b.len() {
        point.resize(length, 0);
    }
    point.truncate(length);
    Some(point)
}

/// A DECIMAL's unscaled value and its scale.
fn digits(text: &str) -> Option<(i128, usize)> {
    let scale = text.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    Some((text.replace('.', "").parse().ok()?, scale))
}

fn decimal(n: i128, scale: usize) -> String {
    let sign = if n < 0 { "-" } else { "" };
    let digits = format!("{:0>width$}", n.unsigned_abs(), width = scale.saturating_add(1));
    let (whole, fraction) = digits.split_at(digits.len().saturating_sub(scale));
    if scale == 0 { format!("{sign}{whole}") } else { format!("{sign}{whole}.{fraction}") }
}

/// Converts a date to a day count, as if every month had 31 days.
fn day_number(date: Date) -> u64 {
    let months = u64::from(date.year).saturating_mul(12).saturating_add(u64::from(date.month.saturating_sub(1)));
    months.saturating_mul(31).saturating_add(u64::from(date.day.saturating_sub(1)))
}

fn date_of(number: u64) -> Option<Date> {
    let months = number / 31;
    let month = u8::try_from(months % 12).ok()?.checked_add(1)?;
    let last_day = match month {
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    };

    let day = u8::try_from(number % 31).ok()?.checked_add(1)?.min(last_day);
    Some(Date { year: u16::try_from(months / 12).ok()?, month, day })
}

/// The characters that are appended to the common prefix of two text keys, as the digits of a number.
const DIGITS: &[u8; BASE] = b"0123456789abcdefghijklmnopqrstuvwxyz";
const BASE: usize = 36;

/// Reads the first three characters as a number. Any other character counts as the digit before it.
fn text_number(text: &[u8]) -> usize {
    let digit = |c: &u8| DIGITS.partition_point(|digit| *digit <= c.to_ascii_lowercase()).saturating_sub(1);
    (0..3).fold(0, |number: usize, i| number.saturating_mul(BASE).saturating_add(text.get(i).map_or(0, digit)))
}

/// The common prefix of `a` and `b`, extended by characters that lie between them. There are many, because keys rarely
/// use the whole alphabet. Empty for character sets in which digits take several bytes.
pub(crate) fn probes(a: &KeyValue, b: &KeyValue) -> Vec<KeyValue> {
    let (KeyValue::Text { bytes: a, charset }, KeyValue::Text { bytes: b, .. }) = (a, b) else { return Vec::new() };
    let charset = *charset;
    if matches!(charset, Charset::Ucs2 | Charset::Utf16 | Charset::Utf16le | Charset::Utf32) {
        return Vec::new();
    }

    let mut common = Vec::new();
    let mut a = a.as_slice();
    let mut b = b.as_slice();
    while let Some(shared) = first_character(a, charset).filter(|shared| b.starts_with(shared)) {
        common.extend_from_slice(shared);
        a = a.get(shared.len()..).unwrap_or_default();
        b = b.get(shared.len()..).unwrap_or_default();
    }

    let codes = [a, b].map(|text| first_character(text, charset).map_or(0, |bytes| code_of(bytes, charset)));
    let [one, other] = codes;
    let low = one.min(other);
    let high = one.max(other);

    let mut tails = if low < END_OF_LATIN { ascii_probes(a, b) } else { Vec::new() };
    if high >= END_OF_ASCII {
        tails.extend(code_probes(low.max(END_OF_ASCII), high, charset));
    }
    tails.into_iter().map(|tail| KeyValue::Text { bytes: [common.as_slice(), &tail].concat(), charset }).collect()
}

const END_OF_ASCII: u32 = 0x80;
/// Collations sort the accented letters below this code among the ASCII letters.
const END_OF_LATIN: u32 = 0x250;

/// The bytes of the first character, if it is valid.
fn first_character(text: &[u8], charset: Charset) -> Option<&[u8]> {
    (1..=4).filter_map(|length| text.get(..length)).find(|bytes| charset.decode(bytes, &mut Vec::new()).is_ok())
}

/// A character's code point or, outside UTF-8, its bytes as a number.
fn code_of(character: &[u8], charset: Charset) -> u32 {
    match core::str::from_utf8(character).ok().filter(|_| charset.is_utf8()) {
        Some(text) => text.chars().next().map_or(0, u32::from),
        None => character.iter().fold(0, |code, byte| (code << 8) | u32::from(*byte)),
    }
}

/// The inverse of [`code_of`]. `None` if no character has this code.
fn character_of(code: u32, charset: Charset) -> Option<Vec<u8>> {
    let bytes = if charset.is_utf8() {
        char::from_u32(code)?.to_string().into_bytes()
    } else {
        code.to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect()
    };
    (first_character(&bytes, charset) == Some(bytes.as_slice())).then_some(bytes)
}

/// Characters whose codes are spread over (low, high].
fn code_probes(low: u32, high: u32, charset: Charset) -> Vec<Vec<u8>> {
    const COUNT: u64 = BASE as u64 - 1;
    let span = u64::from(high.abs_diff(low));
    let code = |i| u32::try_from(span.saturating_mul(i).div_ceil(COUNT)).ok()?.checked_add(low);

    let mut codes = Vec::from_iter((1..=COUNT).filter_map(code));
    codes.dedup();
    codes.into_iter().filter_map(|code| character_of(code, charset)).collect()
}

/// Strings of three digits or letters that lie between `a` and `b`.
fn ascii_probes(a: &[u8], b: &[u8]) -> Vec<Vec<u8>> {
    let is_upper = a.iter().chain(b).find(|c| c.is_ascii_alphabetic()).is_some_and(u8::is_ascii_uppercase);
    // If the collation has another order, try the whole alphabet.
    let (from, to) = Some((text_number(a), text_number(b))).filter(|(a, b)| a < b).unwrap_or((0, BASE * BASE * BASE));
    let mut numbers =
        Vec::from_iter((1..BASE).map(|i| from.saturating_add(to.abs_diff(from).saturating_mul(i) / BASE)));
    numbers.dedup();

    let probe = |number: usize| {
        let digits = [number / BASE / BASE, number / BASE, number].into_iter().filter_map(|n| DIGITS.get(n % BASE));
        digits.map(|digit| if is_upper { digit.to_ascii_uppercase() } else { *digit }).collect()
    };
    numbers.into_iter().map(probe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn date(year: u16, month: u8, day: u8) -> Date {
        Date { year, month, day }
    }

    #[test]
    fn split_points_lie_between_the_bounds() {
        let clock = |hour| DateTime { date: date(2024, 1, 31), hour, minute: 0, second: 0, micros: 9 };
        let time = |negative, hours| Time { negative, hours, minutes: 0, seconds: 0, micros: 0 };
        for (a, b, want) in [
            (KeyValue::Decimal("-1.00".into()), KeyValue::Decimal("0.50".into()), KeyValue::Decimal("-0.25".into())),
            (KeyValue::Decimal("0".into()), KeyValue::Decimal("9".into()), KeyValue::Decimal("4".into())),
            (KeyValue::Date(date(2020, 1, 1)), KeyValue::Date(date(2022, 1, 1)), KeyValue::Date(date(2021, 1, 1))),
            (KeyValue::Date(date(0, 0, 0)), KeyValue::Date(date(2000, 1, 1)), KeyValue::Date(date(1000, 1, 1))),
            (
                KeyValue::DateTime(clock(0)),
                KeyValue::DateTime(clock(12)),
                KeyValue::DateTime(DateTime { micros: 0, ..clock(6) }),
            ),
            (KeyValue::Time(time(true, 800)), KeyValue::Time(time(false, 400)), KeyValue::Time(time(true, 200))),
            (KeyValue::Year(0), KeyValue::Year(2001), KeyValue::Year(1951)),
            (KeyValue::Bit(0), KeyValue::Bit(u64::MAX), KeyValue::Bit(u64::MAX / 2)),
            (KeyValue::Enum(1), KeyValue::Enum(9), KeyValue::Enum(5)),
            (KeyValue::Set(0), KeyValue::Set(7), KeyValue::Set(3)),
        ] {
            assert_eq!(between(&a, &b, 1, 2), Some(want), "{a:?} {b:?}");
        }
        let huge = KeyValue::Decimal("9".repeat(65));
        assert_eq!(between(&huge, &huge, 1, 2), None);
        assert_eq!(decimal(-5, 3), "-0.005");
    }

    #[test]
    fn text_probes_extend_the_common_prefix() {
        let text = |text: &str, charset| KeyValue::Text { bytes: text.into(), charset };
        for (a, b, middle) in [
            ("user-a", "user-y", "user-m00"),
            ("3a0f", "400c", "3n0"),
            ("3A0F", "400C", "3N0"),
            ("订单-a", "订单-y", "订单-m00"),
            // These characters share their first two UTF-8 bytes, which must not count as a common prefix.
            ("\u{4e00}", "\u{4e23}", "\u{4e12}"),
        ] {
            let found = probes(&text(a, Charset::Utf8mb4), &text(b, Charset::Utf8mb4));
            assert_eq!((found.len(), &found[17]), (35, &text(middle, Charset::Utf8mb4)));
        }

        // Accented letters may sort among the plain ones, or by their codes.
        let accented = probes(&text("ä", Charset::Utf8mb4), &text("é", Charset::Utf8mb4));
        assert!(["i00", "ç"].iter().all(|probe| accented.contains(&text(probe, Charset::Utf8mb4))));
        assert!(probes(&text("a", Charset::Utf16), &text("b", Charset::Utf16)).is_empty());
    }
}
