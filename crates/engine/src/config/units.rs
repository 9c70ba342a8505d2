//! Parses sizes such as `64MiB` and durations such as `2s`.

use core::time::Duration;

const SIZES: [(&str, u64); 8] = [
    ("B", 1),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
    ("KB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("", 1),
];

const DURATIONS: [(&str, u64); 5] = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];

/// Describes the syntax that [`size`] accepts, for error messages.
pub(crate) const SIZE_FORM: &str = "a size such as \"64MiB\" (B, KiB, MiB, GiB, KB, MB, GB)";
/// Describes the syntax that [`duration`] accepts, for error messages.
pub(crate) const DURATION_FORM: &str = "a duration such as \"2s\" (ms, s, m, h, d)";

/// `"64MiB"` to bytes; None for anything that is not a whole number and a known unit.
pub(crate) fn size(text: &str) -> Option<u64> {
    scaled(text, &SIZES)
}

/// `"2s"` to a duration.
pub(crate) fn duration(text: &str) -> Option<Duration> {
    scaled(text, &DURATIONS).map(Duration::from_millis)
}

/// Formats a size in the largest unit that gives a whole number.
pub(crate) fn show_size(bytes: u64) -> String {
    for (unit, factor) in [("GiB", 1_u64 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)] {
        if bytes >= factor && bytes.is_multiple_of(factor) {
            return format!("{}{unit}", bytes.checked_div(factor).unwrap_or(0));
        }
    }
    format!("{bytes}B")
}

/// Formats a duration in the largest unit that gives a whole number.
pub(super) fn show_duration(duration: Duration) -> String {
    let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let unit = DURATIONS.iter().rev().find(|(_, factor)| millis >= *factor && millis.is_multiple_of(*factor));
    let (unit, factor) = unit.unwrap_or(&("s", 1));
    format!("{}{unit}", millis.checked_div(*factor).unwrap_or(0))
}

/// A message suffix that rewrites a size with a fraction, such as `1.5GiB`.
pub(super) fn whole_size(text: &str) -> Option<String> {
    Some(format!(". Use a whole number: \"{}\"", show_size(with_fraction(text, &SIZES)?)))
}

/// A message suffix that rewrites a duration with a fraction, such as `0.5s`.
pub(super) fn whole_duration(text: &str) -> Option<String> {
    let duration = Duration::from_millis(with_fraction(text, &DURATIONS)?);
    Some(format!(". Use a whole number: \"{}\"", show_duration(duration)))
}

/// The value of a number with a decimal point, rounded down.
fn with_fraction(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let (whole, rest) = text.split_once('.')?;
    let decimals = u32::try_from(rest.bytes().take_while(u8::is_ascii_digit).count()).ok()?;
    scaled(&format!("{whole}{rest}"), units)?.checked_div(10_u64.checked_pow(decimals)?).filter(|value| *value > 0)
}

fn scaled(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let text = text.trim();
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = text.split_at_checked(digits)?;
    let unit = unit.trim_start();
    let factor = units.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit))?.1;
    number.parse::<u64>().ok()?.checked_mul(factor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_take_binary_and_decimal_units() {
        for (text, bytes) in [
            ("64MiB", Some(64 << 20)),
            ("1 GiB", Some(1 << 30)),
            ("10mb", Some(10_000_000)),
            ("512", Some(512)),
            ("7B", Some(7)),
            ("1.5MiB", None),
            ("-1MiB", None),
            ("MiB", None),
            ("64M", None),
            ("99999999999GiB", None),
        ] {
            assert_eq!(size(text), bytes, "{text}");
        }
        assert_eq!((show_size(128 << 20), show_size(1000)), ("128MiB".to_owned(), "1000B".to_owned()));
    }

    #[test]
    fn durations_always_name_their_unit() {
        for (text, ms) in
            [("2s", Some(2000)), ("500ms", Some(500)), ("1m", Some(60_000)), ("2", None), ("2 days", None)]
        {
            assert_eq!(duration(text), ms.map(Duration::from_millis), "{text}");
        }
    }
}
