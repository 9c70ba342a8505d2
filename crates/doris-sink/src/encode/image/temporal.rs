//! Dates and times.

use super::number::six;
use super::window::Window;
use crate::encode::Zone;
use crate::encode::temporal::two;

/// The layout of a column's fractional seconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fraction {
    digits: u8,
    pub(super) bytes: u8,
    /// Microseconds per stored unit.
    unit: u16,
}

impl Fraction {
    pub(super) fn new(digits: u8) -> Option<Self> {
        let bytes = digits.div_ceil(2);
        Some(Self { digits, bytes, unit: *[0, 10_000, 100, 1].get(usize::from(bytes))? })
    }

    #[inline(always)]
    pub(super) fn write(self, image: &Window, from: usize, out: &mut Window, at: usize) -> Option<usize> {
        if self.digits == 0 {
            return Some(at);
        }
        self.write_micros(image.big(from, self.bytes) as u32 * u32::from(self.unit), out, at)
    }

    #[inline(always)]
    pub(super) fn write_micros(self, micros: u32, out: &mut Window, at: usize) -> Option<usize> {
        if self.digits == 0 {
            return (micros < 1_000_000).then_some(at);
        }
        let at = out.put(at, *b".");
        six(out, at, micros);
        (micros < 1_000_000).then_some(at + usize::from(self.digits))
    }
}

/// Formats three two-digit numbers with a separator, as in `12:34:56`.
#[inline(always)]
fn triple([a, b, c]: [u32; 3], between: u8) -> [u8; 8] {
    let pair = |n| u64::from(u16::from_le_bytes(two(n)));
    (pair(a) | pair(b) << 24 | pair(c) << 48 | (u64::from(between) * (1 << 16 | 1 << 40))).to_le_bytes()
}

#[inline(always)]
fn any_day(out: &mut Window, at: usize, [year, month, day]: [u32; 3]) -> usize {
    let at = out.put(at, two(year / 100));
    out.put(at, triple([year % 100, month, day], b'-'))
}

/// Writes a date. Returns `None` for February 29 and for invalid dates.
#[inline(always)]
pub(super) fn day(out: &mut Window, at: usize, date @ [year, month, day]: [u32; 3]) -> Option<usize> {
    const DAYS: [u8; 16] = [0, 31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31, 0, 0, 0];
    (year <= 9999 && day.wrapping_sub(1) < u32::from(*DAYS.get(month as usize)?)).then(|| any_day(out, at, date))
}

/// Writes a time that is packed as hours, 6 bits of minutes and 6 bits of seconds.
#[inline(always)]
fn clock(out: &mut Window, at: usize, packed: u32, hours: u32) -> Option<usize> {
    time_of_day(out, at, [packed >> 12, packed >> 6 & 63, packed & 63], hours)
}

/// Writes a time of fewer than `hours` hours.
#[inline(always)]
pub(super) fn time_of_day(out: &mut Window, at: usize, parts: [u32; 3], hours: u32) -> Option<usize> {
    let [hour, minute, second] = parts;
    (hour < hours && minute < 60 && second < 60).then(|| out.put(at, triple(parts, b':')))
}

#[inline(always)]
pub(super) fn date(out: &mut Window, at: usize, packed: u32) -> Option<usize> {
    day(out, at, [packed >> 9, packed >> 5 & 15, packed & 31])
}

/// A TIME from 0 to 100 hours.
#[inline(always)]
pub(super) fn time(out: &mut Window, at: usize, packed: u32) -> Option<usize> {
    clock(out, at, packed ^ 0x80_0000, 100)
}

#[inline(always)]
pub(super) fn datetime(out: &mut Window, at: usize, packed: u64) -> Option<usize> {
    let months = ((packed ^ 0x80_0000_0000) >> 22) as u32;
    let at = day(out, at, [months / 13, months % 13, packed as u32 >> 17 & 31])?;
    let at = out.put(at, *b" ");
    clock(out, at, packed as u32 & 0x1_ffff, 24)
}

/// Writes a Unix timestamp in UTC. It supports years up to 2099, in which every fourth year is a leap year.
#[inline(always)]
pub(super) fn utc(out: &mut Window, at: usize, seconds: u32) -> Option<usize> {
    if !(1..4_102_444_800).contains(&seconds) {
        return None;
    }
    // Counted from 1 March 1968, a leap day is the last of its year.
    let quarters = 4 * (seconds / 86_400 + 671) + 3;
    let clock = seconds % 86_400;
    let year = 1968 + quarters / 1461;
    let fifths = quarters % 1461 / 4 * 5 + 2;
    let month = fifths / 153 + 3;
    let day = fifths % 153 / 5 + 1;
    let next = u32::from(month > 12);
    let at = any_day(out, at, [year + next, month - 12 * next, day]);
    let at = out.put(at, *b" ");
    Some(out.put(at, triple([clock / 3600, clock / 60 % 60, clock % 60], b':')))
}

/// Like `utc`, in the time zone `zone`.
#[inline(always)]
pub(super) fn local(out: &mut Window, at: usize, seconds: u32, zone: &Zone) -> Option<usize> {
    utc(out, at, seconds.checked_add_signed(zone.offset(seconds.into())).filter(|_| seconds > 0)?)
}
