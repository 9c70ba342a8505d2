//! Checks a document against the limits of Doris' JSON and VARIANT types, which are narrower than MySQL's.

use millstream_binlog::ColumnValue;

use super::Fault;
use super::value_pieces::PIECE;

const MAX_NAME: usize = 255;
const MAX_DEPTH: usize = 100;

/// Reads the text of a valid document in pieces.
#[derive(Default)]
struct Scanner {
    depth: usize,
    in_string: bool,
    after_backslash: bool,
    /// The digits of a `\u` escape that are still to come. The server escapes only control characters that way.
    digits: u8,
    /// The bytes of the last string.
    length: usize,
    exceeded: bool,
}

impl Scanner {
    fn read(&mut self, text: &[u8]) {
        for byte in text {
            match (self.in_string, byte) {
                (true, _) if self.digits > 0 => self.digits = self.digits.saturating_sub(1),
                (true, _) if self.after_backslash => {
                    (self.after_backslash, self.digits) = (false, if *byte == b'u' { 4 } else { 0 });
                }
                (true, b'"') => self.in_string = false,
                (true, _) => (self.after_backslash, self.length) = (*byte == b'\\', self.length.saturating_add(1)),
                (false, b'"') => (self.in_string, self.length) = (true, 0),
                (false, b':') => self.exceeded |= self.length > MAX_NAME,
                (false, b'[' | b'{') => {
                    self.depth = self.depth.saturating_add(1);
                    self.exceeded |= self.depth > MAX_DEPTH;
                }
                (false, b']' | b'}') => self.depth = self.depth.saturating_sub(1),
                (false, _) => {}
            }
        }
    }
}

pub(super) fn check(value: ColumnValue<'_>) -> Result<(), Fault> {
    let mut scanner = Scanner::default();
    match value {
        ColumnValue::JsonText(text) => scanner.read(text),
        ColumnValue::Json(document) => {
            document.write_in_pieces(PIECE, &mut |text| scanner.read(text)).map_err(|_| Fault::Malformed)?;
        }
        _ => {}
    }
    if scanner.exceeded { Err(Fault::JsonLimit) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_nesting_at_their_limits() {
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
            assert_eq!(check(ColumnValue::JsonText(text.as_bytes())).is_ok(), fits, "{text}");
        }
    }
}
