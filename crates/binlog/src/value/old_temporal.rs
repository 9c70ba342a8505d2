//! The TIME, DATETIME and TIMESTAMP formats used before MySQL 5.6, and by MariaDB with `mysql56_temporal_format=OFF`
//! (`Field_time`, `Field_time_hires` and related classes in MariaDB's `sql/field.cc`).
#![allow(
    clippy::arithmetic_side_effects,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "every number here is bounded by the few bytes it was read from, and divisors are constants"
)]

use millstream_wire::codec::{ParseError, ParseErrorKind, Reader};

use super::temporal::{Date, DateTime, Time, Timestamp};

/// Microseconds per unit of the last fractional digit, indexed by fsp.
const UNIT: [u64; 7] = [1_000_000, 100_000, 10_000, 1000, 100, 10, 1];

/// The size of a value in bytes, indexed by fsp.
const TIME_BYTES: [usize; 7] = [3, 4, 4, 5, 5, 5, 6];
const DATETIME_BYTES: [usize; 7] = [8, 6, 6, 7, 7, 7, 8];
const FRACTION_BYTES: [usize; 7] = [0, 1, 1, 2, 2, 3, 3];

/// The bias of a fractional TIME in seconds: 839:00:00, one second beyond the maximum.
const TIME_ZERO: u64 = 3_020_400;

#[cold]
fn bad(r: &Reader<'_>) -> ParseError {
    r.error("old-format temporal value", ParseErrorKind::BadLength)
}

fn by_fsp<T: Copy>(table: [T; 7], fsp: u8, r: &Reader<'_>) -> Result<T, ParseError> {
    table.get(usize::from(fsp)).copied().ok_or_else(|| bad(r))
}

/// Reads a big-endian count of `unit`s, and converts it to microseconds.
fn read_micros(bytes: usize, unit: u64, r: &mut Reader<'_>) -> Result<u64, ParseError> {
    let units = r.uint_be(bytes, "old-format temporal value")?;
    units.checked_mul(unit).ok_or_else(|| bad(r))
}

/// With fsp 0: the decimal number hhmmss in three signed little-endian bytes. Otherwise: the count of [`UNIT`]s since
/// -839:00:00.
pub(super) fn read_old_time(fsp: u8, r: &mut Reader<'_>) -> Result<Time, ParseError> {
    let (negative, seconds, micros) = if fsp == 0 {
        let value = (r.u24_le("old-format TIME")? << 8).cast_signed() >> 8;
        let size = value.unsigned_abs();
        let hours = size / 10_000;
        let minutes = size / 100 % 100;
        let seconds = size % 100;
        if minutes > 59 || seconds > 59 {
            return Err(bad(r));
        }
        (value < 0, u64::from(hours) * 3600 + u64::from(minutes) * 60 + u64::from(seconds), 0)
    } else {
        let unit = by_fsp(UNIT, fsp, r)?;
        let value = read_micros(by_fsp(TIME_BYTES, fsp, r)?, unit, r)?;
        let zero = TIME_ZERO * 1_000_000;
        let size = value.abs_diff(zero);
        (value < zero, size / 1_000_000, (size % 1_000_000) as u32)
    };

    if seconds >= TIME_ZERO {
        return Err(bad(r));
    }
    Ok(Time {
        negative,
        hours: (seconds / 3600) as u16,
        minutes: (seconds / 60 % 60) as u8,
        seconds: (seconds % 60) as u8,
        micros,
    })
}

/// With fsp 0: the decimal number YYYYMMDDhhmmss in eight little-endian bytes. Otherwise: a big-endian count of
/// [`UNIT`]s, with 13 months per year and 32 days per month.
pub(super) fn read_old_datetime(fsp: u8, r: &mut Reader<'_>) -> Result<DateTime, ParseError> {
    let (year, month, day, clock, micros) = if fsp == 0 {
        let v = r.u64_le("old-format DATETIME")?;
        let date = v / 1_000_000;
        let clock = v % 1_000_000;
        let clock = [clock / 10_000, clock / 100 % 100, clock % 100];
        (date / 10_000, date / 100 % 100, date % 100, clock, 0)
    } else {
        let v = read_micros(by_fsp(DATETIME_BYTES, fsp, r)?, by_fsp(UNIT, fsp, r)?, r)?;
        let seconds = v / 1_000_000;
        let days = seconds / 86_400;
        let clock = [seconds / 3600 % 24, seconds / 60 % 60, seconds % 60];
        (days / (13 * 32), days / 32 % 13, days % 32, clock, (v % 1_000_000) as u32)
    };

    let [hour, minute, second] = clock;
    if year > 9999 || month > 12 || day > 31 || hour > 23 || minute > 59 || second > 59 {
        return Err(bad(r));
    }
    Ok(DateTime {
        date: Date { year: year as u16, month: month as u8, day: day as u8 },
        hour: hour as u8,
        minute: minute as u8,
        second: second as u8,
        micros,
    })
}

/// The seconds are little endian with fsp 0, and big endian if a fraction follows.
pub(super) fn read_old_timestamp(fsp: u8, r: &mut Reader<'_>) -> Result<Timestamp, ParseError> {
    if fsp == 0 {
        return Ok(Timestamp { seconds: u64::from(r.u32_le("old-format TIMESTAMP")?), micros: 0 });
    }
    let seconds = r.uint_be(4, "old-format TIMESTAMP")?;
    let micros = read_micros(by_fsp(FRACTION_BYTES, fsp, r)?, by_fsp(UNIT, fsp, r)?, r)?;
    if micros > 999_999 {
        return Err(bad(r));
    }
    Ok(Timestamp { seconds, micros: micros as u32 })
}
