//! Converts between civil dates and microseconds since 1970-01-01 00:00:00, for the years 0 to 9999.
#![allow(
    clippy::arithmetic_side_effects,
    reason = "fields have at most 32 bits, and a moment is checked against the years 0 to 9999 before it is split"
)]

use core::cmp::Ordering;

use millstream_binlog::{Date, DateTime, Timestamp};

pub(super) const SECOND: i64 = 1_000_000;
pub(super) const DAY: i64 = 86_400 * SECOND;
/// The calendar repeats every 400 years. Adding five cycles moves the year 0 past 1970, so that [`Timestamp`] can
/// compute the date fields.
const FIVE_CYCLES: i64 = 5 * 146_097 * DAY;
const RANGE: core::ops::Range<i64> = -719_528 * DAY..2_932_897 * DAY;

pub(super) const ZERO: DateTime = midnight(Date { year: 0, month: 0, day: 0 });

/// Converts a date and time to microseconds since 1970; `None` for a zero or nonexistent date.
pub(super) fn moment(at: DateTime) -> Option<i64> {
    let Date { year, month, day } = at.date;
    // MySQL's year 0 is not a leap year.
    if (year, month, day) == (0, 2, 29) || at.hour > 23 || at.minute > 59 || at.second > 59 {
        return None;
    }
    let date = jiff::civil::Date::new(year.try_into().ok()?, month.try_into().ok()?, day.try_into().ok()?).ok()?;
    let midnight = date.duration_since(const { jiff::civil::date(1970, 1, 1) }).as_secs();
    let seconds = i64::from(at.hour) * 3600 + i64::from(at.minute) * 60 + i64::from(at.second);
    Some((midnight + seconds) * SECOND + i64::from(at.micros))
}

pub(super) const fn midnight(date: Date) -> DateTime {
    DateTime { date, hour: 0, minute: 0, second: 0, micros: 0 }
}

pub(super) fn checked(moment: i128) -> Option<i64> {
    i64::try_from(moment).ok().filter(|moment| RANGE.contains(moment))
}

pub(super) fn civil(moment: i64) -> Option<DateTime> {
    let (shift, years) = if checked(moment.into())? <= 0 { (FIVE_CYCLES, 2000) } else { (0, 0) };
    let shifted = u64::try_from(moment + shift).ok()?;
    let mut at = Timestamp { seconds: shifted / 1_000_000, micros: u32::try_from(shifted % 1_000_000).ok()? }.to_utc();
    at.date.year = at.date.year.checked_sub(years)?;
    Some(at)
}

/// The days since 1970 of a date in the form `YYYY-MM-DD`.
pub(crate) fn days(text: &[u8]) -> Option<i64> {
    Some(moment(parse(text)?.0)?.div_euclid(DAY))
}

/// The seconds since 1970 of a time in the form `YYYY-MM-DD hh:mm:ss`, or of a date.
pub(crate) fn seconds(text: &[u8]) -> Option<i64> {
    let (time, _) = parse(text).filter(|(time, _)| time.micros == 0)?;
    Some(moment(time)?.div_euclid(SECOND))
}

/// Parses `YYYY-MM-DD`, optionally followed by `hh:mm:ss` and a fraction. Also returns the number of digits of the
/// fraction, or `None` if there is no time. The date need not exist.
pub(super) fn parse(text: &[u8]) -> Option<(DateTime, Option<u8>)> {
    fn field<T: core::str::FromStr>(text: &[u8]) -> Option<T> {
        str::from_utf8(text).ok().filter(|text| text.bytes().all(|b| b.is_ascii_digit()))?.parse().ok()
    }
    let (&[a, b, c, d, b'-', e, f, b'-', g, h], rest) = text.split_first_chunk()? else { return None };
    let mut at = midnight(Date { year: field(&[a, b, c, d])?, month: field(&[e, f])?, day: field(&[g, h])? });
    if rest.is_empty() {
        return Some((at, None));
    }
    let (&[b' ' | b'T', a, b, b':', c, d, b':', e, f], rest) = rest.split_first_chunk()? else { return None };
    (at.hour, at.minute, at.second) = (field(&[a, b])?, field(&[c, d])?, field(&[e, f])?);
    let fsp = match rest {
        [] => 0,
        [b'.', fraction @ ..] if fraction.len() <= 6 => {
            let fsp = u8::try_from(fraction.len()).ok()?;
            at.micros = field::<u32>(fraction)? * 10_u32.pow((6 - fsp).into());
            fsp
        }
        _ => return None,
    };
    Some((at, Some(fsp)))
}

/// Parses a date in MySQL's relaxed formats: any punctuation or none, short fields, and a partial time. Ignores
/// trailing text.
pub(super) fn parse_relaxed(text: &[u8]) -> Option<i64> {
    let digits = |text: &[u8]| text.iter().take_while(|b| b.is_ascii_digit()).count();
    let push = |n: u32, digit: &u8| n * 10 + u32::from(digit - b'0');
    let mut rest = text.trim_ascii();
    let mut fields = [0; 6];
    let is_compact = digits(rest) > 4;
    let year_width = match digits(rest) {
        width @ ..=4 => width,
        8 | 14.. => 4,
        _ => 2,
    };
    for (i, field) in fields.iter_mut().enumerate() {
        let is_separator = |b: &&u8| i > 0 && b.is_ascii_punctuation() || i == 3 && matches!(b, b' ' | b'T');
        rest = rest.get(rest.iter().take_while(is_separator).count()..)?;
        let width = if i == 0 {
            year_width
        } else if is_compact {
            2
        } else {
            6
        };
        let (number, tail) = rest.split_at_checked(digits(rest).min(width))?;
        if number.is_empty() {
            break;
        }
        *field = number.iter().fold(0, push);
        rest = tail;
    }
    let [year, others @ ..] = fields;
    let century = match (year_width, year) {
        (2, ..70) => 2000,
        (2, _) => 1900,
        _ => 0,
    };
    let [month, day, hour, minute, second] = others.map(|field| u8::try_from(field).unwrap_or(u8::MAX));
    let fraction = rest.strip_prefix(b".").unwrap_or_default();
    let micros = (fraction.iter().take(digits(fraction)).chain(b"0000000").take(7).fold(0, push) + 5) / 10;
    let date = Date { year: u16::try_from(year + century).ok()?, month, day };
    checked(moment(DateTime { date, hour, minute, second, micros })?.into())
}

/// Compares field by field, so the dates need not exist.
pub(super) fn compare(a: DateTime, b: DateTime) -> Ordering {
    let fields = |at: DateTime| (at.date.year, at.date.month, at.date.day, at.hour, at.minute, at.second, at.micros);
    fields(a).cmp(&fields(b))
}

/// Rounds to `fsp` digits of a second.
pub(super) fn rounded(moment: i64, fsp: u8) -> Option<i64> {
    let unit = 10_i128.pow(6_u8.saturating_sub(fsp).into());
    checked((i128::from(moment) + unit / 2).div_euclid(unit) * unit)
}

/// Adds months to a date, clamping the day to the end of the resulting month.
pub(super) fn add_months(from: i64, months: i128) -> Option<i64> {
    let at = civil(from)?;
    let months =
        u32::try_from(months.checked_add(i128::from(at.date.year) * 12 + i128::from(at.date.month) - 1)?).ok()?;
    let year = u16::try_from(months / 12).ok()?;
    let month = u8::try_from(months % 12 + 1).ok()?;
    checked((1..=at.date.day).rev().find_map(|day| moment(DateTime { date: Date { year, month, day }, ..at }))?.into())
}
