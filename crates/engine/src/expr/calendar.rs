//! Converts between civil dates and microseconds since 1970-01-01 00:00:00, for the years 0 to 9999.
#![allow(
    clippy::arithmetic_side_effects,
    reason = "fields have at most 32 bits, and a moment is checked against the years 0 to 9999 before it is split"
)]

use millstream_binlog::{Date, DateTime, Timestamp};

pub(super) const SECOND: i64 = 1_000_000;
pub(super) const DAY: i64 = 86_400 * SECOND;
/// The calendar repeats every 400 years. Five such cycles move the year 0 past 1970, where [`Timestamp`] can split it.
const FIVE_CYCLES: i64 = 5 * 146_097 * DAY;
const RANGE: core::ops::Range<i64> = -719_528 * DAY..2_932_897 * DAY;

/// `None` for a zero date, and for one that does not exist.
pub(super) fn moment(at: DateTime) -> Option<i64> {
    let (year, month, day) = (i64::from(at.date.year), i64::from(at.date.month), i64::from(at.date.day));
    let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    let days_in_month = match month {
        2 => 28 + i64::from(is_leap && year > 0),
        4 | 6 | 9 | 11 => 30,
        1..=12 => 31,
        _ => return None,
    };
    if !(1..=days_in_month).contains(&day) || at.hour > 23 || at.minute > 59 || at.second > 59 {
        return None;
    }
    // Years begin in March here, so that the leap day is the last one.
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    let days = year * 365 + leap_days + (153 * month + 2) / 5 + day - 1 - 719_468;
    let seconds = i64::from(at.hour) * 3600 + i64::from(at.minute) * 60 + i64::from(at.second);
    Some(days * DAY + seconds * SECOND + i64::from(at.micros))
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
    parse(text).map(|(moment, _)| moment.div_euclid(DAY))
}

/// Parses `YYYY-MM-DD`, optionally followed by `hh:mm:ss` and a fraction. Also returns the number of digits of the
/// fraction, or `None` if there is no time.
pub(super) fn parse(text: &[u8]) -> Option<(i64, Option<u8>)> {
    fn field<T: core::str::FromStr>(text: &[u8]) -> Option<T> {
        str::from_utf8(text).ok().filter(|text| text.bytes().all(|b| b.is_ascii_digit()))?.parse().ok()
    }
    let (&[a, b, c, d, b'-', e, f, b'-', g, h], rest) = text.split_first_chunk()? else { return None };
    let mut at = midnight(Date { year: field(&[a, b, c, d])?, month: field(&[e, f])?, day: field(&[g, h])? });
    if rest.is_empty() {
        return Some((moment(at)?, None));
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
    Some((moment(at)?, Some(fsp)))
}
