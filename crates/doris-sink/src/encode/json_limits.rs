//! Checks a document against the limits of Doris' JSON and VARIANT types, which are narrower than MySQL's.

use std::collections::HashSet;

use millstream_binlog::ColumnValue;
use serde_json::Value;

use super::{Conversion, Fault, PIECE};

const MAX_NAME: usize = 255;
const MAX_VARIANT_NAME: usize = 254;
const MAX_DEPTH: usize = 100;

/// Reads the text of a valid document in pieces.
#[derive(Default)]
struct Scanner {
    is_variant: bool,
    depth: usize,
    in_string: bool,
    after_backslash: bool,
    /// The digits of a `\u` escape that are still to come. The server escapes only control characters that way.
    digits: u8,
    /// The length of the last string, in bytes.
    length: usize,
    /// Whether the last string has a dot.
    has_dot: bool,
    /// The text of the number that is being read.
    number: String,
    longest_name: usize,
    is_too_deep: bool,
    has_dotted_name: bool,
    has_inexact_number: bool,
}

/// The digits of a number without its sign, exponent, and leading and trailing zeros.
fn significant_digits(number: &str) -> String {
    let digits = number.chars().take_while(|c| !matches!(c, 'e' | 'E')).filter(char::is_ascii_digit);
    digits.collect::<String>().trim_matches('0').to_owned()
}

/// Whether VARIANT keeps the value of a number. It stores integers as BIGINT, and other numbers as DOUBLE.
fn is_exact(number: &str) -> bool {
    if !number.contains(['.', 'e', 'E']) {
        return number.parse::<i64>().is_ok();
    }
    number.parse::<f64>().is_ok_and(|double| {
        // A DOUBLE keeps any 15 digits.
        if double.is_normal() && number.len() <= 16 {
            return true;
        }
        let digits = significant_digits(number);
        let precision = digits.len().saturating_sub(1).min(16);
        [format!("{double:e}"), format!("{double:.precision$e}")].iter().any(|text| significant_digits(text) == digits)
    })
}

/// Whether two values have the same path, as in `{"a.b": 1, "a": {"b": 2}}`.
fn repeats_path(value: &Value, path: String, seen: &mut HashSet<String>) -> bool {
    match value {
        Value::Object(members) => {
            members.iter().any(|(name, value)| repeats_path(value, format!("{path}.{name}"), seen))
        }
        Value::Null => false,
        _ => !seen.insert(path),
    }
}

impl Scanner {
    fn end_number(&mut self) {
        self.has_inexact_number |= !self.number.is_empty() && !is_exact(&self.number);
        self.number.clear();
    }

    fn read(&mut self, text: &[u8]) {
        for byte in text {
            match (self.in_string, byte) {
                (true, _) if self.digits > 0 => self.digits = self.digits.saturating_sub(1),
                (true, _) if self.after_backslash => {
                    self.after_backslash = false;
                    self.digits = if *byte == b'u' { 4 } else { 0 };
                }
                (true, b'"') => self.in_string = false,
                (true, _) => {
                    self.after_backslash = *byte == b'\\';
                    self.length = self.length.saturating_add(1);
                    self.has_dot |= *byte == b'.';
                }
                (false, b'"') => {
                    self.in_string = true;
                    self.length = 0;
                    self.has_dot = false;
                }
                (false, b':') => {
                    self.longest_name = self.longest_name.max(self.length);
                    self.has_dotted_name |= self.has_dot;
                }
                (false, b'-' | b'0'..=b'9') if self.is_variant => self.number.push(char::from(*byte)),
                (false, b'.' | b'e' | b'E' | b'+') if !self.number.is_empty() => self.number.push(char::from(*byte)),
                (false, b',') => self.end_number(),
                (false, b'[' | b'{') => {
                    self.depth = self.depth.saturating_add(1);
                    self.is_too_deep |= self.depth > MAX_DEPTH;
                }
                (false, b']' | b'}') => self.depth = self.depth.saturating_sub(1),
                (false, _) => {}
            }
        }
    }
}

fn read_text(value: ColumnValue<'_>, mut read: impl FnMut(&[u8])) -> Result<(), Fault> {
    match value {
        ColumnValue::JsonText(text) => read(text),
        ColumnValue::Json(document) => {
            document.write_in_pieces(PIECE, &mut read).map_err(|_| Fault::Malformed)?;
        }
        _ => {}
    }
    Ok(())
}

pub(super) fn check(value: ColumnValue<'_>, stored_as: Conversion) -> Result<(), Fault> {
    let is_variant = stored_as == Conversion::Variant;
    let mut scanner = Scanner { is_variant, ..Scanner::default() };
    read_text(value, |text| scanner.read(text))?;
    scanner.end_number();
    if scanner.is_too_deep || scanner.longest_name > if is_variant { MAX_VARIANT_NAME } else { MAX_NAME } {
        return Err(Fault::JsonLimit);
    }
    if scanner.has_inexact_number {
        return Err(Fault::VariantNumber);
    }
    if is_variant && scanner.has_dotted_name {
        let mut whole = Vec::new();
        read_text(value, |text| whole.extend_from_slice(text))?;
        if serde_json::from_slice(&whole).is_ok_and(|root| repeats_path(&root, String::new(), &mut HashSet::new())) {
            return Err(Fault::VariantPath);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_length_and_nesting_limits_are_enforced() {
        let member = |name: &str, times| format!("{{\"{}\": 1}}", name.repeat(times));
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        for (text, fits) in [
            (member("a", 255), true),
            (member("a", 256), false),
            (member("ü", 128), false),
            (member("\\\"", 255), true),
            (member("\\u0001", 255), true),
            (member("\\\\", 256), false),
            (format!("[\"{}\", {{\"a\": 1}}]", "[:".repeat(300)), true),
            (nested(100), true),
            (nested(101), false),
        ] {
            assert_eq!(check(ColumnValue::JsonText(text.as_bytes()), Conversion::Json).is_ok(), fits, "{text}");
        }
    }

    #[test]
    fn variant_rejects_what_doris_would_change_or_reject() {
        let member = |bytes| format!("{{\"{}\": 1}}", "a".repeat(bytes));
        for (text, expected) in [
            ("[9223372036854775807, -9223372036854775808, true, false, null, 0.0, -0.0]", Ok(())),
            ("[0.1, 0.30000000000000004, 1.7976931348623157e308, 5e-324, 1.50000000000000000000]", Ok(())),
            (r#"{"9223372036854775808": "9223372036854775808"}"#, Ok(())),
            ("9223372036854775808", Err(Fault::VariantNumber)),
            (r#"{"a": [{"b": 18446744073709551615}], "c": 1}"#, Err(Fault::VariantNumber)),
            ("[-9223372036854775809]", Err(Fault::VariantNumber)),
            ("[12345678901234567.89]", Err(Fault::VariantNumber)),
            ("[1E+400]", Err(Fault::VariantNumber)),
            ("[1e-400]", Err(Fault::VariantNumber)),
            (r#"{"x.y": 1, "x": {"z": 2, "y": null}}"#, Ok(())),
            (r#"{"x.y": 1, "x": {"y": 2}}"#, Err(Fault::VariantPath)),
            (r#"{"a": {"b.c": [1]}, "a.b": {"c": 2}}"#, Err(Fault::VariantPath)),
            (&member(254), Ok(())),
            (&member(255), Err(Fault::JsonLimit)),
        ] {
            let value = ColumnValue::JsonText(text.as_bytes());
            assert_eq!(
                (check(value, Conversion::Variant), check(value, Conversion::Json)),
                (expected, Ok(())),
                "{text}"
            );
        }
    }
}
