//! Splits CSV into lines and fields as the BE does.

use super::load_headers::{Format, LoadHeaders, flag, given};
use super::refusal::Refusal;
use std::borrow::Cow;
use std::ops::Range;

/// The CSV options of a load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Csv {
    pub(crate) separator: Vec<u8>,
    pub(crate) delimiter: Vec<u8>,
    enclose: Option<u8>,
    escape: Option<u8>,
    trim_double_quotes: bool,
    empty_as_null: bool,
    /// Header lines to skip.
    pub(crate) head: u64,
}

impl Csv {
    /// Reads the options from the load's headers.
    pub(crate) fn from_headers(headers: &LoadHeaders<'_>) -> Result<Self, Refusal> {
        let cut = |name: &str, default: &str| {
            separator(given(headers.head, name).unwrap_or(default)).map_err(Refusal::front_end)
        };
        Ok(Self {
            separator: cut("column_separator", "\\t")?,
            delimiter: cut("line_delimiter", "\\n")?,
            enclose: headers.enclose,
            escape: headers.escape,
            trim_double_quotes: flag(headers.head, "trim_double_quotes"),
            empty_as_null: flag(headers.head, "empty_field_as_null"),
            head: if let Format::Csv { head: head @ 1.. } = headers.format { head } else { headers.skip_lines },
        })
    }

    /// Whether fields cannot be quoted, so that every delimiter ends a line.
    pub(crate) fn is_plain(&self) -> bool {
        self.enclose.is_none()
    }

    /// Returns the next line's fields, its length and the offset of the following line, or `None` if it is incomplete.
    /// `whole` means that no more input follows.
    pub(crate) fn line(&self, text: &[u8], whole: bool) -> Option<(Vec<Range<usize>>, usize, usize)> {
        let mut fields = Vec::new();
        let mut start = 0;
        loop {
            let from = if self.enclose.is_some() && text.get(start) == self.enclose.as_ref() {
                match self.enclosed(text, start + 1) {
                    Some(end) => end,
                    None if whole => text.len(),
                    None => return None,
                }
            } else {
                start
            };
            let rest = &text[from..];
            let end = memchr::memmem::find(rest, &self.delimiter).map(|n| from + n);
            let next = memchr::memmem::find(&text[from..end.unwrap_or(text.len())], &self.separator).map(|n| from + n);
            if let Some(next) = next {
                fields.push(start..next);
                start = next + self.separator.len();
                continue;
            }
            let (mut length, after) = match end {
                Some(end) => (end, end + self.delimiter.len()),
                None if whole => (text.len(), text.len()),
                None => return None,
            };
            if self.delimiter == b"\n" && length > start && text[length - 1] == b'\r' {
                length -= 1;
            }
            fields.push(start..length);
            return Some((fields, length, after));
        }
    }

    /// The end of a field whose quote is open at `at`.
    fn enclosed(&self, text: &[u8], at: usize) -> Option<usize> {
        let enclose = self.enclose?;
        let escape = self.escape.filter(|escape| *escape != enclose);
        let (mut escaped, mut closed) = (false, false);
        for (i, byte) in text.iter().enumerate().skip(at) {
            if Some(*byte) == escape {
                escaped = !escaped;
            } else if escaped {
                escaped = false;
            } else if closed {
                if *byte != enclose {
                    return Some(i);
                }
                // A doubled quote is part of the value.
                closed = false;
            } else {
                closed = *byte == enclose;
            }
        }
        None
    }

    /// A field's value. None: NULL.
    pub(crate) fn value<'a>(&self, field: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        let mut field = self.enclose.map_or(field, |quote| trimmed(field, quote).0);
        if self.empty_as_null && field.is_empty() {
            return None;
        }
        let mut quoted = false;
        if self.trim_double_quotes {
            (field, quoted) = trimmed(field, b'"');
        }
        if field == b"\\N" && !quoted {
            return None;
        }
        let Some(escape) = self.escape else { return Some(Cow::Borrowed(field)) };
        let mut value = Vec::with_capacity(field.len());
        let mut skip = false;
        for (i, byte) in field.iter().enumerate() {
            let doubled = Some(*byte) == self.enclose && field.get(i + 1) == Some(byte);
            skip = (doubled || *byte == escape) && !skip;
            if !skip {
                value.push(*byte);
            }
        }
        Some(Cow::Owned(value))
    }

    /// The error for a line with the wrong number of fields.
    pub(crate) fn mismatch(&self, expected: usize, found: usize) -> String {
        let shown = |text: &[u8], of: &str, by: &str| String::from_utf8_lossy(text).replace(of, by);
        let mut more = String::new();
        for (name, byte) in [("encl", self.enclose), ("esc", self.escape)] {
            if let Some(byte) = byte {
                more.push_str(&format!(" {name}:{}", char::from(byte)));
            }
        }
        format!(
            "Column count mismatch: expected {expected}, but found {found} (sep:{} delim:{}{more})",
            shown(&self.separator, "\t", "\\t"),
            shown(&self.delimiter, "\n", "\\n")
        )
    }
}

/// A field without the quotes around it, if it has them.
fn trimmed(field: &[u8], quote: u8) -> (&[u8], bool) {
    match field {
        [first, inner @ .., last] if *first == quote && *last == quote => (inner, true),
        _ => (field, false),
    }
}

/// Parses a separator from a load header. It is either hex, such as `\x01\x02`, or text with escapes.
fn separator(text: &str) -> Result<Vec<u8>, &'static str> {
    if text.starts_with("\\x") || text.starts_with("\\X") {
        let hex = text.replace("\\x", "").replace("\\X", "");
        if hex.is_empty() {
            return Err("Hex str is empty");
        }
        if !hex.bytes().all(|b| b.is_ascii_hexdigit()) {
            return Err("Hex str format error");
        }
        if !hex.len().is_multiple_of(2) {
            return Err("Hex str length error");
        }
        let digits = hex.as_bytes().chunks(2).map(|pair| std::str::from_utf8(pair).unwrap_or(""));
        return Ok(digits.filter_map(|pair| u8::from_str_radix(pair, 16).ok()).collect());
    }
    let mut out = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (c, if c == '\\' { chars.next() } else { None }) {
            ('\\', Some(c @ ('\\' | '\'' | '"'))) => out.push(c),
            ('\\', Some('r')) => out.push('\r'),
            ('\\', Some('t')) => out.push('\t'),
            ('\\', Some('n')) => out.push('\n'),
            ('\\', Some(c)) => out.extend(['\\', c]),
            (c, _) => out.push(c),
        }
    }
    Ok(out.into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn csv(enclose: Option<u8>, escape: Option<u8>) -> Csv {
        let (separator, delimiter) = (b",".to_vec(), b"\n".to_vec());
        Csv { separator, delimiter, enclose, escape, trim_double_quotes: false, empty_as_null: false, head: 0 }
    }

    fn lines(csv: &Csv, mut text: &[u8]) -> Vec<Vec<Option<String>>> {
        let mut out = Vec::new();
        while !text.is_empty() {
            let (fields, _, next) = csv.line(text, true).unwrap();
            let value = |field: Range<usize>| csv.value(&text[field]).map(|v| String::from_utf8(v.into()).unwrap());
            out.push(fields.into_iter().map(value).collect());
            text = &text[next..];
        }
        out
    }

    #[test]
    fn quoted_and_unquoted_fields_are_split() {
        let some = |t: &str| Some(t.to_owned());
        let (quote, slash) = (Some(b'"'), Some(b'\\'));
        for (csv, text, want) in [
            (csv(None, None), "a,\\N,\r\nb", vec![vec![some("a"), None, some("")], vec![some("b")]]),
            (csv(quote, None), "\"a,\n1\",b\n", vec![vec![some("a,\n1"), some("b")]]),
            // Without an escape character a doubled quote stays doubled.
            (csv(quote, None), "\"a\"\"b\",c", vec![vec![some("a\"\"b"), some("c")]]),
            (csv(quote, slash), "\"a\"\"b\",c", vec![vec![some("a\"b"), some("c")]]),
            (csv(quote, slash), r#""a\",b",c\\"#, vec![vec![some("a\",b"), some("c\\")]]),
            (csv(None, slash), r"a\b,\N,\\N", vec![vec![some("ab"), None, some("\\N")]]),
        ] {
            assert_eq!(lines(&csv, text.as_bytes()), want, "{text}");
            let open = csv.line(b"\"a\n", false);
            assert_eq!(open.is_none(), !csv.is_plain());
        }
    }

    #[test]
    fn separator_headers_are_unescaped() {
        for (text, want) in [
            ("\\x01", Ok(&b"\x01"[..])),
            ("\\x01\\X0a", Ok(b"\x01\n")),
            ("||", Ok(b"||")),
            ("\\t\\q\\\\", Ok(b"\t\\q\\")),
            ("\\x", Err("Hex str is empty")),
            ("\\x0g", Err("Hex str format error")),
            ("\\x012", Err("Hex str length error")),
        ] {
            assert_eq!(separator(text), want.map(<[u8]>::to_vec), "{text}");
        }
    }
}
