//! Formats floating-point numbers. The format differs between FE and BE, and between releases.

use crate::Release;

/// A component's floating-point format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FloatFormat {
    /// An FE before 4.0, as Java does: `1.0E15`.
    Java,
    /// A BE before 4.0: the shortest text that round-trips.
    Short,
    /// A BE of 4.0: a fixed number of significant digits.
    Digits,
    /// An FE of 4.0: like the BE, but in exponent notation it rounds the shortest text.
    Rounded,
}

impl FloatFormat {
    /// The format that a Doris release uses. `folded` means that the FE computes the value by constant folding.
    pub(super) fn of(release: Release, folded: bool) -> Self {
        match release {
            Release::V4_0 if folded => Self::Rounded,
            Release::V4_0 => Self::Digits,
            _ if folded => Self::Java,
            _ => Self::Short,
        }
    }

    /// Formats a DOUBLE, or with `single` a FLOAT. Returns `None` if `text` is not a number.
    pub(super) fn write(self, text: &str, single: bool) -> Option<String> {
        let (double, float) = (text.parse::<f64>().ok()?, text.parse::<f32>().ok()?);
        if !double.is_finite() {
            return Some(text.to_owned());
        }
        let scientific = match (self, single) {
            (Self::Digits, true) => format!("{float:.6e}"),
            (Self::Digits, false) => format!("{double:.15e}"),
            (Self::Rounded, true) => rounded(&format!("{float:e}"), 7)?,
            (Self::Rounded, false) => rounded(&format!("{double:e}"), 16)?,
            (Self::Short, true) => shortest_even(float),
            (Self::Short, false) => shortest_even(double),
            (_, true) => format!("{float:e}"),
            (_, false) => format!("{double:e}"),
        };
        let (mantissa, exponent) = scientific.split_once('e')?;
        let exponent: i32 = exponent.parse().ok()?;
        let (sign, mantissa) = mantissa.strip_prefix('-').map_or(("", mantissa), |m| ("-", m));
        let digits = mantissa.replace('.', "");
        let digits = if digits.trim_end_matches('0').is_empty() { "0" } else { digits.trim_end_matches('0') };
        let java = self == Self::Java;
        let plain = if java { -3..7 } else { -4..if single && self != Self::Short { 7 } else { 16 } };
        let (whole, fraction) = if !plain.contains(&exponent) {
            let (first, rest) = digits.split_at(1);
            (first.to_owned(), rest.to_owned())
        } else if exponent < 0 {
            ("0".to_owned(), format!("{}{digits}", "0".repeat(exponent.unsigned_abs() as usize - 1)))
        } else {
            let point = exponent.unsigned_abs() as usize + 1;
            let padded = format!("{digits:0<point$}");
            let (whole, fraction) = padded.split_at(point);
            (whole.to_owned(), fraction.to_owned())
        };
        let mut out = format!("{sign}{whole}");
        if java || !fraction.is_empty() {
            out.push('.');
            out.push_str(if fraction.is_empty() { "0" } else { &fraction });
        }
        if !plain.contains(&exponent) {
            out.push_str(&if java { format!("E{exponent}") } else { format!("e{exponent:+03}") });
        }
        Some(out)
    }
}

/// The shortest text that round-trips. Ties go to the even last digit.
fn shortest_even<F: std::fmt::LowerExp + std::str::FromStr + PartialEq + Copy>(n: F) -> String {
    let shortest = format!("{n:e}");
    let digits = shortest.bytes().take_while(|b| *b != b'e').filter(u8::is_ascii_digit).count();
    let even = format!("{n:.*e}", digits - 1);
    if even.parse().ok() == Some(n) { even } else { shortest }
}

/// Rounds a number in exponent notation to `digits` digits, half away from zero.
fn rounded(scientific: &str, digits: usize) -> Option<String> {
    let (mantissa, exponent) = scientific.split_once('e')?;
    let (sign, mantissa) = mantissa.strip_prefix('-').map_or(("", mantissa), |m| ("-", m));
    let all = mantissa.replace('.', "");
    let Some(next) = all.as_bytes().get(digits) else { return Some(scientific.to_owned()) };
    let kept = all.get(..digits)?.parse::<u64>().ok()? + u64::from(*next >= b'5');
    let kept = kept.to_string();
    // 9.99… becomes 10.
    let exponent = exponent.parse::<i32>().ok()? + i32::from(kept.len() > digits);
    let (first, rest) = kept.split_at(1);
    Some(format!("{sign}{first}.{rest}e{exponent}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn float_format_depends_on_release_and_component() {
        for (text, single, java, digits) in [
            ("0.1", false, "0.1", "0.1"),
            ("1", false, "1.0", "1"),
            ("0", false, "0.0", "0"),
            ("-120.5", false, "-120.5", "-120.5"),
            ("1e15", false, "1.0E15", "1000000000000000"),
            ("1e16", false, "1.0E16", "1e+16"),
            ("0.00001", false, "1.0E-5", "1e-05"),
            ("0.0012", false, "0.0012", "0.0012"),
            ("0.30000000000000004", false, "0.30000000000000004", "0.3"),
            ("3.4028235e38", true, "3.4028235E38", "3.402824e+38"),
            ("9.9999999e20", true, "1.0E21", "1e+21"),
        ] {
            assert_eq!(FloatFormat::of(Release::V3_0, true).write(text, single).as_deref(), Some(java));
            assert_eq!(FloatFormat::of(Release::V4_0, true).write(text, single).as_deref(), Some(digits));
        }
        for text in ["718.7100219726562", "0.30000000000000004", "1000000000000000", "1e+16", "0.0001", "1e-05", "-0"] {
            assert_eq!(FloatFormat::of(Release::V2_1, false).write(text, false).as_deref(), Some(text));
        }
    }
}
