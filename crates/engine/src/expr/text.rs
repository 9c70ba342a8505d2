//! Evaluates the functions that build text, within a limit on its size.

use aws_lc_rs::hmac;
use md5::{Digest as _, Md5};
use millstream_binlog::ColumnValue;
use sha2::Sha256;

use super::json::{self, Path};
use super::letters;
use super::node::Node;
use super::read::MAX_TEXT;
use super::strings;
use super::syntax::Func;
use super::value::{Context, Evaluated, Fault, Span, Value};

/// A text may have this many bytes, plus [`GROWTH`] times the size of its row.
const ALLOWANCE: usize = 16 << 20;
const GROWTH: usize = 8;

#[cold]
fn decoded_size(value: &ColumnValue<'_>) -> usize {
    use ColumnValue as V;
    let mut decoded = Vec::new();
    match value {
        V::Text { bytes, .. } | V::Bytes(bytes) | V::JsonText(bytes) | V::Geometry(bytes) | V::Vector(bytes) => {
            bytes.len()
        }
        V::Json(document) if document.write_to(&mut decoded).is_ok() => decoded.len(),
        V::Compressed { value, .. } if value.inflate(MAX_TEXT, &mut decoded).is_ok() => decoded.len(),
        _ => 0,
    }
}

impl Context<'_, '_> {
    fn check_size(&self, bytes: usize) -> Result<(), Fault> {
        let row = || self.row.iter().flatten().map(decoded_size).fold(0, usize::saturating_add);
        let limit = || row().saturating_mul(GROWTH).saturating_add(ALLOWANCE).min(MAX_TEXT);
        if bytes <= ALLOWANCE || bytes <= limit() { Ok(()) } else { Err(Fault::TooLong) }
    }

    pub(super) fn change_case(&mut self, span: Span, upper: bool, only_ascii: bool) -> Value {
        let text = self.text.get_mut(span.range()).unwrap_or_default();
        if upper {
            text.make_ascii_uppercase()
        } else {
            text.make_ascii_lowercase()
        }
        Value::Text(if only_ascii || text.is_ascii() {
            span
        } else {
            self.append(|out| letters::convert(span.range(), upper, out))
        })
    }

    pub(super) fn concat(&mut self, args: &[Node]) -> Evaluated {
        let start = self.text.len();
        for arg in args {
            let end = self.text.len();
            let Value::Text(span) = self.eval(arg)? else { return Ok(Value::Null) };
            self.check_size(end.saturating_sub(start).saturating_add(span.range().len()))?;
            self.keep_only(end, Value::Text(span));
        }
        Ok(Value::Text(Span(start, self.text.len())))
    }

    pub(super) fn replace(&mut self, mut rest: Span, from: Span, to: Span) -> Evaluated {
        if from.range().is_empty() {
            return Ok(Value::Text(rest));
        }
        let matches = memchr::memmem::find_iter(rest.of(self.text), from.of(self.text)).count();
        let kept = rest.range().len().saturating_sub(matches.saturating_mul(from.range().len()));
        let size = matches.saturating_mul(to.range().len()).saturating_add(kept);
        self.check_size(size)?;
        self.text.reserve(size);
        Ok(Value::Text(self.append(|out| {
            while let Some(at) = memchr::memmem::find(rest.of(out), from.of(out)) {
                out.extend_from_within(rest.part(0..at).range());
                out.extend_from_within(to.range());
                rest.0 = rest.0.saturating_add(at).saturating_add(from.range().len());
            }
            out.extend_from_within(rest.range());
        })))
    }

    pub(super) fn mask(&mut self, span: Span, head: usize, tail: usize) -> Value {
        let text = span.of(self.text);
        let chars = strings::char_length(text);
        let (head, tail) = if chars > head.saturating_add(tail) { (head, tail) } else { (0, 0) };
        let prefix = |count| if chars == text.len() { count } else { strings::prefix(text, count) };
        let first = span.part(0..prefix(head));
        let last = span.part(prefix(chars.saturating_sub(tail))..text.len());
        Value::Text(self.append(|out| {
            out.extend_from_within(first.range());
            out.resize(out.len().saturating_add(chars.saturating_sub(head).saturating_sub(tail)), b'*');
            out.extend_from_within(last.range());
        }))
    }

    pub(super) fn digest(&mut self, func: Func, value: Value, of: &Node) -> Evaluated {
        let input = match value {
            // As in MySQL, `md5()` and `sha256()` hash a string's raw bytes, without formatting them first.
            Value::Text(span) if func != Func::Hash => span,
            _ => self.text_of(value, of)?,
        };
        let hex = |digest: &[u8], this: &mut Self| {
            Ok(Value::Text(this.append(|out| out.extend(digest.iter().flat_map(|byte| strings::hex(*byte))))))
        };
        match func {
            Func::Md5 => hex(&Md5::digest(input.of(self.text)), self),
            Func::Sha256 => hex(&Sha256::digest(input.of(self.text)), self),
            _ => {
                let key = self.settings.hash_key.as_ref().ok_or(Fault::NoHashKey)?;
                hex(hmac::sign(&key.0, input.of(self.text)).as_ref(), self)
            }
        }
    }

    pub(super) fn json_value(&mut self, func: Func, document: Span, path: &Path) -> Evaluated {
        if !json::is_valid(document.of(self.text)) {
            return Ok(Value::Null);
        }
        let Some(span) = path.find(document.of(self.text)).map(|range| document.part(range)) else {
            return Ok(Value::Null);
        };
        Ok(match span.of(self.text) {
            b"null" if func == Func::JsonValue => Value::Null,
            [b'"', plain @ .., b'"'] if !plain.contains(&b'\\') => {
                Value::Text(span.part(1..plain.len().saturating_add(1)))
            }
            escaped @ [b'"', ..] => {
                let Ok(text) = serde_json::from_slice::<String>(escaped) else { return Ok(Value::Null) };
                Value::Text(self.append(|out| out.extend_from_slice(text.as_bytes())))
            }
            _ => Value::Text(span),
        })
    }
}
