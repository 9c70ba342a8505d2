//! The values that have another encoding in a result row of the binary protocol than in a row image.

use core::ops::Range;

use fearless_simd::prelude::*;
use fearless_simd::u8x32;
use millstream_binlog::{ColumnType, Date, DateTime};

use super::number::{self, Rounding};
use super::temporal::{self, Fraction};
use super::window::Window;
use crate::encode::value::Kind;
use crate::encode::{Zone, selected};

/// A value that has another encoding than in a row image.
#[derive(Clone, Debug)]
pub(super) enum ResultField {
    Bit,
    Year { bytes: u8 },
    Decimal,
    WideDecimal(Rounding),
    Date,
    Time(Fraction),
    DateTime { fraction: Fraction, first_year: u16 },
    Zoned(Fraction, Zone),
}

impl ResultField {
    pub(super) fn new(ty: &ColumnType, kind: &Kind, bytes: u8) -> Option<Self> {
        use ColumnType as T;
        Some(match (ty, kind) {
            (T::Bit { .. }, Kind::Bit { .. }) => Self::Bit,
            (T::Year, Kind::Year) => Self::Year { bytes },
            (T::Decimal { .. }, Kind::Decimal) => Self::Decimal,
            (T::Decimal { scale, .. }, Kind::WideDecimal { scale: stored }) => {
                Self::WideDecimal(Rounding::new(*scale, *stored)?)
            }
            (T::Date, Kind::Date) => Self::Date,
            (T::Time { .. }, Kind::Time { fsp }) => Self::Time(Fraction::new(*fsp)?),
            (T::DateTime { .. }, Kind::DateTime { fsp }) => {
                Self::DateTime { fraction: Fraction::new(*fsp)?, first_year: 0 }
            }
            // The session's time zone is UTC. The first second of 1970 is the zero value.
            (T::Timestamp { .. }, Kind::Timestamp { fsp }) => {
                Self::DateTime { fraction: Fraction::new(*fsp)?, first_year: 1971 }
            }
            (T::Timestamp { .. }, Kind::Zoned { fsp, zone }) => Self::Zoned(Fraction::new(*fsp)?, zone.clone()),
            _ => return None,
        })
    }

    /// Encodes the value at `from`, and returns its end offsets in the row and in the line.
    #[inline(always)]
    pub(super) fn write<S: Simd>(
        &self,
        simd: S,
        row: &Window,
        from: usize,
        out: &mut Window,
        at: usize,
    ) -> Option<(usize, usize)> {
        // All values but a year begin with their length.
        let length = row.byte(from);
        let end = from + 1 + usize::from(length);

        let line_end = match self {
            Self::Bit if (1..=8).contains(&length) => number::unsigned(out, at, row.big(from + 1, length)),
            Self::Bit => return None,
            Self::Year { bytes } => {
                let year = Some(row.little(from, *bytes)).filter(|year| (1901..=2155).contains(year))?;
                return Some((from + usize::from(*bytes), number::unsigned(out, at, year)));
            }
            Self::Decimal => decimal(simd, row, from + 1..end, out, at)?,
            Self::WideDecimal(rounding) => {
                let copied = decimal(simd, row, from + 1..end, out, at)?;
                rounding.apply(out, at, copied)?
            }
            Self::Date => date(out, at, date_time(row, from)?.date)?,
            Self::Time(fraction) => {
                // Only a positive time of less than a day.
                let [0, 0, 0, 0, 0, hour, minute, second] = row.get(from + 1) else { return None };
                let micros = match length {
                    8 => 0,
                    12 => u32::from_le_bytes(row.get(from + 9)),
                    _ => return None,
                };
                let at = temporal::time_of_day(out, at, [hour, minute, second].map(u32::from), 100)?;
                fraction.write_micros(micros, out, at)?
            }
            Self::DateTime { fraction, first_year } => {
                let value = date_time(row, from).filter(|value| value.date.year >= *first_year)?;
                let at = date(out, at, value.date)?;
                let at = out.put(at, *b" ");
                let at = temporal::time_of_day(out, at, [value.hour, value.minute, value.second].map(u32::from), 24)?;
                fraction.write_micros(value.micros, out, at)?
            }
            Self::Zoned(fraction, zone) => {
                let value = selected::timestamp(date_time(row, from)?)?;
                let at = temporal::local(out, at, u32::try_from(value.seconds).ok()?, zone)?;
                fraction.write_micros(value.micros, out, at)?
            }
        };
        Some((end, line_end))
    }
}

/// Reads a date with its time, which is omitted if it is zero. Returns `None` for the zero date.
#[inline(always)]
fn date_time(row: &Window, from: usize) -> Option<DateTime> {
    let [length, low, high, month, day, hour, minute, second] = row.get(from);
    let date = Date { year: u16::from_le_bytes([low, high]), month, day };
    match length {
        4 => Some(DateTime { date, hour: 0, minute: 0, second: 0, micros: 0 }),
        7 => Some(DateTime { date, hour, minute, second, micros: 0 }),
        11 => Some(DateTime { date, hour, minute, second, micros: u32::from_le_bytes(row.get(from + 8)) }),
        _ => None,
    }
}

#[inline(always)]
fn date(out: &mut Window, at: usize, Date { year, month, day }: Date) -> Option<usize> {
    temporal::day(out, at, [year.into(), month.into(), day.into()])
}

/// Copies the text of a DECIMAL, unless it may have ZEROFILL padding or be a negative zero.
#[inline(always)]
fn decimal<S: Simd>(simd: S, row: &Window, text: Range<usize>, out: &mut Window, at: usize) -> Option<usize> {
    const LONGEST: usize = 67;

    let length = text.end - text.start;
    let is_plain = match row.get(text.start) {
        [b'0', next] => length == 1 || next == b'.',
        [b'-', next] => length > 1 && (b'1'..=b'9').contains(&next),
        _ => true,
    };
    if !is_plain || !(1..=LONGEST).contains(&length) {
        return None;
    }

    let mut copied = 0;
    loop {
        // In ASCII, `-` and `.` are followed by `/` and the digits.
        let lanes = u8x32::load_array(simd, row.get(text.start + copied));
        let others = (lanes.simd_lt(b'-') | lanes.simd_eq(b'/') | lanes.simd_gt(b'9')).to_bitmask();
        out.put(at + copied, lanes.to_array());

        let left = length - copied;
        if left <= 32 {
            return (others & !(u64::MAX << left) == 0).then_some(at + length);
        }
        if others != 0 {
            return None;
        }
        copied += 32;
    }
}
