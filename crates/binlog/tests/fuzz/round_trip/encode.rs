//! Generates numbers and times, each with its encoding and its text.

use crate::fuzz::choices::Choices;
use crate::fuzz::primitives::{big, little};

/// The bytes of a value, and the text that the parser must make of them.
pub(super) type Sample = (Vec<u8>, String);

pub(super) fn integer(c: &mut Choices<'_>, bytes: usize, unsigned: bool) -> Sample {
    let n = i128::from(c.up_to(u64::MAX >> (64 - 8 * bytes))) - if unsigned { 0 } else { 1 << (8 * bytes - 1) };
    (little(n, bytes), n.to_string())
}

pub(super) fn decimal(c: &mut Choices<'_>, precision: usize, scale: usize) -> Sample {
    let (negative, digits) = (c.flag(), c.pick(&["0", "9", "0000000001", "0123456789"]).as_bytes());
    let all = String::from_iter((0..precision).map(|_| char::from(c.pick(digits))));
    let (whole, fraction) = all.split_at(precision - scale);
    let groups = whole.as_bytes().rchunks(9).rev().chain(fraction.as_bytes().chunks(9));
    let pack =
        |group: &[u8]| big(str::from_utf8(group).unwrap().parse::<u32>().unwrap(), group.len().div_ceil(2).min(4));
    let mut bytes = Vec::from_iter(groups.flat_map(pack).map(|b| if negative { !b } else { b }));
    bytes[0] ^= 0x80;
    let sign = if negative && all.contains(|digit| digit != '0') { "-" } else { "" };
    (bytes, format!("{sign}{:0>1}{}{fraction}", whole.trim_start_matches('0'), if scale > 0 { "." } else { "" }))
}

/// Year, month and day.
pub(super) fn date(c: &mut Choices<'_>) -> ([i128; 3], String) {
    let parts @ [year, month, day] = [9999, 12, 31].map(|max| c.up_to(max).into());
    (parts, format!("{year:04}-{month:02}-{day:02}"))
}

/// A time of day, or the absolute value of a TIME.
pub(super) struct Clock {
    parts: [i128; 3],
    /// In units of the last digit.
    pub(super) fraction: i128,
    fsp: usize,
    pub(super) text: String,
}

impl Clock {
    pub(super) fn new(c: &mut Choices<'_>, max_hours: u64, fsp: usize) -> Self {
        let [h, m, s, fraction] = [max_hours, 59, 59, 10_u64.pow(fsp as u32) - 1].map(|max| c.up_to(max).into());
        let digits = if fsp == 0 { String::new() } else { format!(".{fraction:0fsp$}") };
        Self { parts: [h, m, s], fraction, fsp, text: format!("{h:02}:{m:02}:{s:02}{digits}") }
    }

    /// Hours, minutes and seconds as the digits of a number.
    pub(super) fn in_base(&self, base: i128) -> i128 {
        self.parts.iter().fold(0, |n, part| n * base + part)
    }

    /// Chooses a sign, and returns it as 1 or -1.
    pub(super) fn sign(&mut self, c: &mut Choices<'_>) -> i128 {
        if self.in_base(1) + self.fraction == 0 || !c.flag() {
            return 1;
        }
        self.text.insert(0, '-');
        -1
    }

    /// Appends the fraction as in the current formats: one byte for every two digits.
    pub(super) fn with_bytes(&self, whole: i128) -> i128 {
        (whole << (8 * self.fsp.div_ceil(2))) + self.fraction * [1, 10][self.fsp % 2]
    }

    /// Appends the fraction as in MariaDB's old formats.
    fn with_digits(&self, seconds: i128) -> i128 {
        seconds * 10_i128.pow(self.fsp as u32) + self.fraction
    }
}

pub(super) const fn packed_date([year, month, day]: [i128; 3]) -> i128 {
    (year * 13 + month) * 32 + day
}

pub(super) fn time(c: &mut Choices<'_>, fsp: usize, is_old: bool) -> Sample {
    let mut clock = Clock::new(c, 838, fsp);
    let (sign, size) = (clock.sign(c), 3 + fsp.div_ceil(2));
    let bytes = match (is_old, fsp) {
        (false, _) => big((1 << (8 * size - 1)) + sign * clock.with_bytes(clock.in_base(64)), size),
        (true, 0) => little(sign * clock.in_base(100), 3),
        (true, _) => {
            big(839 * 3600 * 10_i128.pow(fsp as u32) + sign * clock.with_digits(clock.in_base(60)), 4 + fsp / 3)
        }
    };
    (bytes, clock.text)
}

pub(super) fn datetime(c: &mut Choices<'_>, fsp: usize, is_old: bool) -> Sample {
    let ((parts @ [year, month, day], date), clock) = (date(c), Clock::new(c, 23, fsp));
    let bytes = match (is_old, fsp) {
        (false, _) => {
            big(clock.with_bytes(1 << 39 | packed_date(parts) << 17 | clock.in_base(64)), 5 + fsp.div_ceil(2))
        }
        (true, 0) => little((year * 10_000 + month * 100 + day) * 1_000_000 + clock.in_base(100), 8),
        (true, _) => big(clock.with_digits(packed_date(parts) * 86_400 + clock.in_base(60)), 6 + fsp / 3),
    };
    (bytes, format!("{date} {}", clock.text))
}

pub(super) fn timestamp(c: &mut Choices<'_>, fsp: usize, is_old: bool) -> Sample {
    let months = |year: u64| {
        [31, 28 + u64::from(year.is_multiple_of(4) && year != 2100), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
    };
    let (year, month) = (1970 + c.up_to(135), c.below(12));
    let (day, clock) = (c.up_to(months(year)[month] - 1), Clock::new(c, 23, fsp));
    let days = (1970..year).flat_map(months).chain(months(year).into_iter().take(month)).sum::<u64>() + day;
    let seconds = i128::from(days) * 86_400 + clock.in_base(60);
    let bytes = match (is_old, fsp) {
        (false, _) => big(clock.with_bytes(seconds), 4 + fsp.div_ceil(2)),
        (true, 0) => little(seconds, 4),
        (true, _) => [big(seconds, 4), big(clock.fraction, fsp.div_ceil(2))].concat(),
    };
    let date = if seconds + clock.fraction == 0 {
        "0000-00-00".into()
    } else {
        format!("{year}-{:02}-{:02}", month + 1, day + 1)
    };
    (bytes, format!("{date} {}", clock.text))
}

/// An address with at most one run of zero groups.
pub(super) fn inet6(c: &mut Choices<'_>) -> Sample {
    let mut groups = [(); 8].map(|()| 1 + c.up_to(0xfffe));
    let start = c.below(9);
    let end = start + c.below(9 - start);
    groups[start..end].fill(0);

    let bytes = Vec::from_iter(groups.iter().flat_map(|group| big(*group, 2)));
    let joined = |groups: &[u64]| Vec::from_iter(groups.iter().map(|group| format!("{group:x}"))).join(":");
    let dotted = Vec::from_iter(bytes[12..].iter().map(u8::to_string)).join(".");
    let text = match (start, end) {
        _ if start == end => joined(&groups),
        (0, 6) => format!("::{dotted}"),
        (0, 5) if groups[5] == 0xffff => format!("::ffff:{dotted}"),
        _ => format!("{}::{}", joined(&groups[..start]), joined(&groups[end..])),
    };
    (bytes, text)
}
