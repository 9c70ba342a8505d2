//! Quotes names and strings.

use crate::table::Charset;
use crate::value::write_hex;

/// The statement that prepares a session for this crate's literals.
pub const SESSION: &str =
    "SET NAMES utf8mb4, time_zone = '+00:00', sql_mode = 'STRICT_ALL_TABLES,ALLOW_INVALID_DATES,NO_AUTO_VALUE_ON_ZERO'";

/// The name in backticks.
#[must_use]
pub fn quote_name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// The text as a literal on one line, for a [`SESSION`]. It is hexadecimal if the text has a character that a terminal
/// would hide or obey, and for which SQL has no escape.
#[must_use]
pub fn quote_text(text: &str) -> String {
    let mut out = Vec::new();
    if !write_quoted(text, &mut out) {
        return hex_literal(text.as_bytes(), Charset::Utf8mb4);
    }
    String::from_utf8(out).unwrap_or_default()
}

/// A literal that means the same in every session: `_latin1 X'5a6feb'`, or `X'00ff'` for [`Charset::Binary`].
#[must_use]
pub fn hex_literal(bytes: &[u8], charset: Charset) -> String {
    let mut out = Vec::new();
    write_hex_literal(bytes, charset, &mut out);
    String::from_utf8(out).unwrap_or_default()
}

pub(crate) fn write_hex_literal(bytes: &[u8], charset: Charset, out: &mut Vec<u8>) {
    if charset != Charset::Binary {
        out.push(b'_');
        out.extend_from_slice(charset.name().as_bytes());
        out.push(b' ');
    }
    out.extend_from_slice(b"X'");
    write_hex(bytes, out);
    out.push(b'\'');
}

/// Whether the character is a control character, or a format character that could disguise text.
#[must_use]
pub const fn is_hidden(c: char) -> bool {
    matches!(c, '\0'..='\x1f' | '\x7f'..='\u{9f}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Appends the text in quotes. Returns false, and appends nothing, if a hidden character has no escape.
pub fn write_quoted(text: &str, out: &mut Vec<u8>) -> bool {
    let start = out.len();
    out.push(b'\'');

    // Branch-free, so that the compiler vectorizes it. The hidden characters beyond ASCII begin with 0xc2 or 0xe2.
    let is_special = |b: u8| (b < 0x20) | (b == b'\'') | (b == b'\\') | (b == 0x7f) | (b & 0xdf == 0xc2);
    let has_special = |bytes: &[u8]| bytes.iter().fold(false, |any, b| any | is_special(*b));
    let is_plain = match text.as_bytes().last_chunk::<16>() {
        Some(last) => !has_special(last) && !text.as_bytes().as_chunks::<16>().0.iter().any(|chunk| has_special(chunk)),
        None => !has_special(text.as_bytes()),
    };
    if is_plain {
        out.extend_from_slice(text.as_bytes());
        out.push(b'\'');
        return true;
    }

    let mut rest = text;
    while let Some((at, special)) = rest.char_indices().find(|(_, c)| matches!(c, '\'' | '\\') || is_hidden(*c)) {
        let Some(escape) = escape(special) else {
            out.truncate(start);
            return false;
        };
        out.extend_from_slice(rest.as_bytes().get(..at).unwrap_or_default());
        out.extend_from_slice(escape);
        rest = rest.get(at.saturating_add(1)..).unwrap_or_default();
    }
    out.extend_from_slice(rest.as_bytes());
    out.push(b'\'');
    true
}

const fn escape(c: char) -> Option<&'static [u8; 2]> {
    Some(match c {
        '\'' => b"''",
        '\\' => br"\\",
        '\0' => br"\0",
        '\x08' => br"\b",
        '\t' => br"\t",
        '\n' => br"\n",
        '\r' => br"\r",
        '\x1a' => br"\Z",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_quoted_or_hexadecimal() {
        assert_eq!(quote_text("it's \\ é€\n\0"), r"'it''s \\ é€\n\0'");
        assert_eq!(quote_text("a\u{200c}"), "_utf8mb4 X'61e2808c'");
        assert_eq!(hex_literal(b"", Charset::Binary), "X''");
        assert_eq!(quote_name("a`b"), "`a``b`");
    }
}
