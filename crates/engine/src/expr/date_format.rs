//! The specifiers of MySQL's DATE_FORMAT, with English names.
#![allow(clippy::arithmetic_side_effects, reason = "the fields of a date are far from the limits of 64 bits")]

use core::ops::Range;
use std::io::Write as _;

use millstream_binlog::{Date, DateTime};

const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
const WEEKDAYS: [&str; 7] = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

/// The maximum ratio of output length to format length: `%r` expands to 11 characters.
pub(super) const GROWTH: u32 = 6;

/// MySQL's day number, which is also defined for dates that do not exist.
const fn day_number(year: i64, month: i64, day: i64) -> i64 {
    if year == 0 && month == 0 {
        return 0;
    }
    let (past, short) = if month <= 2 { (year - 1, 0) } else { (year, (month * 4 + 23) / 10) };
    365 * year + 31 * (month - 1) + day - short + past / 4 - (past / 100 + 1) * 3 / 4
}

/// Sunday is 0.
const fn weekday(day_number: i64) -> i64 {
    (day_number + 6) % 7
}

/// The day number on which week 1 starts: as in ISO 8601 if `iso` is set, otherwise on the first Sunday.
const fn first_week(year: i64, iso: bool) -> i64 {
    let within = day_number(year, 1, if iso { 4 } else { 7 });
    within - weekday(if iso { within - 1 } else { within })
}

/// Appends `at` using the format string in `out[format]`. Returns `None` if the format needs a month or weekday name
/// that a zero date lacks.
pub(super) fn write(at: DateTime, mut format: Range<usize>, out: &mut Vec<u8>) -> Option<()> {
    while let Some(next) = format.next() {
        match *out.get(next)? {
            b'%' if !format.is_empty() => specifier(at, *out.get(format.next()?)?, out)?,
            byte => out.push(byte),
        }
    }
    Some(())
}

fn specifier(at: DateTime, letter: u8, out: &mut Vec<u8>) -> Option<()> {
    let Date { year, month, day } = at.date;
    let year = i64::from(year);
    let month = i64::from(month);
    let day = i64::from(day);
    let hour = i64::from(at.hour);
    let today = day_number(year, month, day);
    let iso = letter.is_ascii_lowercase();
    let week = |year| (today - first_week(year, iso)).div_euclid(7) + 1;
    let week_year = || [year + 1, year].into_iter().find(|year| week(*year) > 0).unwrap_or(year - 1);
    let mut name = |names: &[&str], index: i64| {
        let name = names.get(usize::try_from(index).ok()?)?;
        out.extend(name.bytes().take(if letter.is_ascii_lowercase() { 3 } else { usize::MAX }));
        Some(())
    };
    let (number, width) = match letter {
        b'W' | b'a' | b'w' if today == 0 => return None,
        b'W' | b'a' => return name(&WEEKDAYS, weekday(today)),
        b'M' | b'b' => return name(&MONTHS, month - 1),
        b'p' => return name(&["AM", "PM"], hour / 12),
        b'r' => return b"h:i:s p".iter().try_for_each(|part| specifier(at, *part, out)),
        b'T' => return b"H:i:s".iter().try_for_each(|part| specifier(at, *part, out)),
        b'D' => {
            let suffix = match day {
                1 | 21 | 31 => "st",
                2 | 22 => "nd",
                3 | 23 => "rd",
                _ => "th",
            };
            return write!(out, "{day}{suffix}").ok();
        }
        b'Y' => (year, 4),
        b'y' => (year % 100, 2),
        b'm' => (month, 2),
        b'c' => (month, 1),
        b'd' => (day, 2),
        b'e' => (day, 1),
        b'H' => (hour, 2),
        b'k' => (hour, 1),
        b'h' | b'I' => ((hour + 11) % 12 + 1, 2),
        b'l' => ((hour + 11) % 12 + 1, 1),
        b'i' => (at.minute.into(), 2),
        b'S' | b's' => (at.second.into(), 2),
        b'f' => (at.micros.into(), 6),
        b'j' => (today - day_number(year, 1, 0), 3),
        b'w' => (weekday(today), 1),
        b'U' | b'u' => (week(year), 2),
        b'V' | b'v' => (week(week_year()), 2),
        b'X' | b'x' => (week_year(), 4),
        _ => return out.write_all(&[letter]).ok(),
    };
    write!(out, "{number:0width$}").ok()
}
