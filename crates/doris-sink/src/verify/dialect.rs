//! Detects how a cluster prints values. This differs between versions, so each expression is tested on values with
//! known text.

use core::fmt::Arguments;
use core::mem::{Discriminant, discriminant};
use std::io::Write as _;

use super::line_hash;
use crate::error::SinkError;
use crate::types::DorisType;

/// How BEs print a DOUBLE.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Digits {
    /// The shortest text that round-trips (up to Doris 3).
    Shortest,
    /// Sixteen digits, so adjacent values may print the same (Doris 4).
    Sixteen,
}

/// Has room for any number in scientific notation.
type Buffer = [u8; 32];

fn formatted<'b>(buffer: &'b mut Buffer, number: Arguments<'_>) -> &'b str {
    let mut rest = buffer.as_mut_slice();
    let unused = rest.write_fmt(number).map_or(0, |()| rest.len());
    buffer.get(..buffer.len().saturating_sub(unused)).and_then(|text| str::from_utf8(text).ok()).unwrap_or_default()
}

/// The shortest text that parses back to `n`. If two candidates are equally close, it picks the one with an even last
/// digit, as a BE does; Rust's `{:e}` picks the greater one.
fn shortest([first, second]: &mut [Buffer; 2], n: f64) -> &str {
    let text = formatted(first, format_args!("{n:e}"));
    let decimals = text.split_once('.').and_then(|(_, rest)| rest.find('e')).unwrap_or(0);
    let even = formatted(second, format_args!("{n:.decimals$e}"));
    if even.parse() == Ok(n) { even } else { text }
}

impl Digits {
    /// Appends the text of `n`, and returns the number that it stands for.
    fn write(self, n: f64, out: &mut Vec<u8>) -> f64 {
        let mut buffers = [Buffer::default(); 2];
        let scientific = match self {
            Self::Shortest => shortest(&mut buffers, n),
            Self::Sixteen => formatted(&mut buffers[0], format_args!("{n:.15e}")),
        };
        let (mantissa, exponent) = scientific.rsplit_once('e').unwrap_or((scientific, "0"));
        let (head, tail) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let tail = tail.trim_end_matches('0');
        let exponent = exponent.parse::<isize>().unwrap_or(0);
        let shift = exponent.unsigned_abs();

        let point = |fraction: &str| if fraction.is_empty() { "" } else { "." };
        let zeros = |count: usize| "000000000000000".get(..count).unwrap_or_default();
        let mut push = |parts: &[&str]| parts.iter().for_each(|part| out.extend_from_slice(part.as_bytes()));
        match exponent {
            0..16 => {
                let (whole, fraction) = tail.split_at_checked(shift).unwrap_or((tail, ""));
                push(&[head, whole, zeros(shift.saturating_sub(whole.len())), point(fraction), fraction]);
            }
            -4..0 => {
                let start = if n < 0.0 { "-0." } else { "0." };
                push(&[start, zeros(shift.saturating_sub(1)), head.trim_start_matches('-'), tail]);
            }
            _ => {
                let sign = if exponent < 0 { "e-" } else { "e+" };
                push(&[head, point(tail), tail, sign, zeros((shift < 10).into()), itoa::Buffer::new().format(shift)]);
            }
        }
        scientific.parse().unwrap_or(n)
    }

    /// Appends the text of `n`, then `~` and the rounding error of that text.
    fn write_exactly(self, n: f64, out: &mut Vec<u8>) {
        let rest = n - self.write(n, out);
        out.push(b'~');
        if rest == 0.0 {
            out.push(b'0');
        } else {
            self.write(rest, out);
        }
    }

    fn print(self, n: f64) -> String {
        let mut text = Vec::new();
        self.write(n, &mut text);
        String::from_utf8_lossy(&text).into_owned()
    }

    fn exactly(self, n: f64) -> String {
        let mut text = Vec::new();
        self.write_exactly(n, &mut text);
        String::from_utf8_lossy(&text).into_owned()
    }
}

const DOUBLES: [f64; 13] = [
    0.0,
    -0.0,
    1.0,
    -0.1,
    0.300_000_000_000_000_04,
    // Tests tie-breaking: this value is exactly halfway between two shortest decimal forms, like 718.71 below.
    639.440_002_441_406_2,
    1e-4,
    1e-5,
    1e15,
    1e16,
    1.234_567_890_123_456_7e300,
    f64::MIN_POSITIVE,
    5e-324,
];
const FLOATS: [f32; 8] = [0.0, -0.0, 0.1, 718.71, -16_107_050.0, 1e-5, f32::MAX, f32::MIN_POSITIVE];
/// These values overflow a DOUBLE when they are rounded to sixteen digits.
const GREATEST: [f64; 4] = [f64::MAX, f64::MAX.next_down(), f64::MIN, f64::MIN.next_up()];
/// Test values for each type, which Doris is expected to print exactly as they are written here.
const PLAIN: [(DorisType, &[&str]); 8] = [
    (DorisType::Boolean, &["0", "1"]),
    (DorisType::LargeInt, &["-1", "18446744073709551615"]),
    (DorisType::Decimal { precision: 38, scale: 10 }, &["0.0000000000", "-0.0000000100", "10.5000000000"]),
    (DorisType::Decimal { precision: 9, scale: 0 }, &["0", "-100"]),
    (DorisType::Date, &["0001-02-03"]),
    (DorisType::DateTime { fsp: 0 }, &["2026-01-02 00:00:00"]),
    (DorisType::DateTime { fsp: 2 }, &["2026-01-02 03:04:05.00", "2026-01-02 03:04:05.10"]),
    (DorisType::DateTime { fsp: 6 }, &["2026-01-02 03:04:05.000000", "9999-12-31 23:59:59.999999"]),
];

/// The expression for the text of `c`, a value of this type.
pub(crate) fn printed(c: &str, ty: DorisType) -> String {
    match ty {
        DorisType::Boolean => format!("CAST(CAST({c} AS INT) AS STRING)"),
        DorisType::Float => format!("CAST(CAST({c} AS DOUBLE) AS STRING)"),
        DorisType::Double => {
            format!("CONCAT(CAST({c} AS STRING),'~',CAST({c} - CAST(CAST({c} AS STRING) AS DOUBLE) AS STRING))")
        }
        _ => format!("CAST({c} AS STRING)"),
    }
}

/// A constant expression that a BE must evaluate. If the FE folded it, the result would have Java's formatting.
fn unfolded(text: &str, ty: DorisType) -> String {
    printed(&format!("CAST(CONCAT('{text}',REPEAT('0',CAST(number AS INT))) AS {ty})"), ty)
}

/// Evaluates SQL expressions on a BE.
pub(super) trait Evaluate {
    /// Returns the value of each expression as text. The expressions can use the column `number`, which is 0.
    async fn evaluate(&mut self, expressions: &[String]) -> Result<Vec<Option<String>>, SinkError>;
}

/// The detected text formats of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Dialect {
    double: Option<Digits>,
    float: Option<Digits>,
    /// The texts of [`GREATEST`].
    greatest: Vec<Option<String>>,
    /// The types that this cluster prints in an unexpected format.
    other: Vec<Discriminant<DorisType>>,
    hashes_lines: bool,
}

impl Dialect {
    pub(super) async fn ask(session: &mut impl Evaluate) -> Result<Self, SinkError> {
        let mut dialect = Self::default();
        for (ty, texts) in PLAIN {
            let expressions: Vec<String> = texts.iter().map(|text| unfolded(text, ty)).collect();
            let answers = session.evaluate(&expressions).await?;
            if !answers.iter().map(Option::as_deref).eq(texts.iter().copied().map(Some)) {
                dialect.other.push(discriminant(&ty));
            }
        }
        let ways = [Digits::Shortest, Digits::Sixteen];
        let double = |n: f64| unfolded(&format!("{n:e}"), DorisType::Double);
        let answers = session.evaluate(&DOUBLES.map(double)).await?;
        dialect.double = ways.into_iter().find(|way| answers == DOUBLES.map(|n| Some(way.exactly(n))));
        dialect.greatest = session.evaluate(&GREATEST.map(double)).await?;
        let answers = session.evaluate(&FLOATS.map(|n| unfolded(&format!("{n:e}"), DorisType::Float))).await?;
        dialect.float = ways.into_iter().find(|way| answers == FLOATS.map(|n| Some(way.print(n.into()))));
        let text = "millstream ü";
        let answers = session.evaluate(&[format!("murmur_hash3_32({})", unfolded(text, DorisType::String))]).await?;
        dialect.hashes_lines = answers == [Some(line_hash(text.as_bytes()).to_string())];
        Ok(dialect)
    }

    /// Whether the cluster's text format for this type is known.
    #[must_use]
    pub fn prints(&self, ty: DorisType) -> bool {
        match ty {
            DorisType::Double => self.double.is_some(),
            DorisType::Float => self.float.is_some(),
            DorisType::Json | DorisType::Variant => false,
            _ => !self.other.contains(&discriminant(&ty)),
        }
    }

    /// Whether the cluster's hash function matches [`line_hash`].
    #[must_use]
    pub const fn hashes_lines(&self) -> bool {
        self.hashes_lines
    }

    /// Appends the expected text of a DOUBLE. `None` if Doris returns NULL for it.
    pub(crate) fn write_double(&self, n: f64, out: &mut Vec<u8>) -> Option<()> {
        match GREATEST.iter().zip(&self.greatest).find(|(greatest, _)| **greatest == n) {
            Some((_, text)) => out.extend_from_slice(text.as_ref()?.as_bytes()),
            None => self.double?.write_exactly(n, out),
        }
        Some(())
    }

    pub(crate) fn write_float(&self, n: f32, out: &mut Vec<u8>) -> Option<()> {
        self.float?.write(n.into(), out);
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubles_match_the_backend_format() {
        for (n, shortest, sixteen) in [
            (0.0, "0~0", "0~0"),
            (-120.5, "-120.5~0", "-120.5~0"),
            (1e15, "1000000000000000~0", "1000000000000000~0"),
            (1e16, "1e+16~0", "1e+16~0"),
            (-0.0012, "-0.0012~0", "-0.0012~0"),
            (f64::from(718.71_f32), "718.7100219726562~0", "718.7100219726562~0"),
            (1e-5, "1e-05~0", "1e-05~0"),
            (0.1 + 0.2, "0.30000000000000004~0", "0.3~5.551115123125783e-17"),
        ] {
            assert_eq!([Digits::Shortest.exactly(n), Digits::Sixteen.exactly(n)], [shortest, sixteen]);
        }
    }
}
