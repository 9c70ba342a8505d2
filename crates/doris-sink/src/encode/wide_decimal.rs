//! Stores a DECIMAL of more than 38 digits in Doris' widest DECIMAL.

use super::error::Fault;

/// The greatest precision of a DECIMAL in Doris.
pub(super) const PRECISION: u8 = 38;
/// The digits after the point that stay even if the integer part loses some.
const MIN_SCALE: u8 = 20;

/// The scale in Doris for a column with this precision and scale in the source.
pub(super) fn stored_scale(precision: u8, scale: u8) -> u8 {
    let spare_digits = PRECISION.saturating_sub(precision.saturating_sub(scale));
    scale.min(spare_digits.max(MIN_SCALE))
}

/// Removes the zeros at the end of a fraction, and then a final point.
pub(crate) fn without_trailing_zeros(mut number: &[u8]) -> &[u8] {
    if number.contains(&b'.') {
        while let [rest @ .., b'0'] = number {
            number = rest;
        }
    }
    number.strip_suffix(b".").unwrap_or(number)
}

/// Appends `number` with exactly `scale` digits after the point. Fails instead of rounding.
pub(super) fn push(out: &mut Vec<u8>, number: &[u8], scale: u8) -> Result<(), Fault> {
    let number = without_trailing_zeros(number);
    let mut parts = number.splitn(2, |byte| *byte == b'.');
    let whole = parts.next().unwrap_or_default();
    let fraction = parts.next().unwrap_or_default();

    let whole_digits = whole.iter().skip_while(|byte| matches!(byte, b'-' | b'0')).count();
    if whole_digits > usize::from(PRECISION.saturating_sub(scale)) || fraction.len() > usize::from(scale) {
        return Err(Fault::TooManyDigits { scale });
    }

    out.extend_from_slice(whole);
    if scale > 0 {
        out.push(b'.');
        out.extend(fraction.iter().chain(core::iter::repeat(&b'0')).take(scale.into()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scale_leaves_room_for_the_integer_part() {
        let scales =
            [(65, 30), (65, 0), (50, 10), (40, 30), (65, 38)].map(|(digits, scale)| stored_scale(digits, scale));
        assert_eq!(scales, [20, 0, 10, 28, 20]);
    }

    #[test]
    fn a_number_is_stored_exactly_or_not_at_all() {
        let widest = "9".repeat(36);
        for (number, scale, stored) in [
            ("9.5000", 2, Some("9.50")),
            ("-0.0100", 2, Some("-0.01")),
            ("100", 2, Some("100.00")),
            ("100.000", 0, Some("100")),
            (&format!("-{widest}.990"), 2, Some(&format!("-{widest}.99"))),
            (&format!("1{widest}"), 2, None),
            ("0.001", 2, None),
        ] {
            let mut out = Vec::new();
            let pushed = push(&mut out, number.as_bytes(), scale);
            assert_eq!(pushed.ok().map(|()| str::from_utf8(&out).unwrap()), stored, "{number}");
        }
    }
}
