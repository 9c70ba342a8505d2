use base64::Engine as _;
use millstream_wire::codec::{ParseError, ParseErrorKind, Reader};

use super::Decimal;
use super::number::write_double;
use super::temporal::{Time, datetime_from_packed};
use super::text::{is_plain_json, plain_json_len, push_short};

/// A JSON document in the server's binary form (`sql/json_binary.h`): type byte and value. Empty bytes are JSON null.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JsonBinary<'a> {
    /// The document's bytes.
    pub bytes: &'a [u8],
}

/// MySQL's limit on the nesting depth of a JSON document.
pub(super) const MAX_DEPTH: usize = 100;

/// Type bytes.
pub(super) mod ty {
    pub(in crate::value) const SMALL_OBJECT: u8 = 0x00;
    pub(in crate::value) const LARGE_OBJECT: u8 = 0x01;
    pub(in crate::value) const SMALL_ARRAY: u8 = 0x02;
    pub(in crate::value) const LARGE_ARRAY: u8 = 0x03;
    pub(in crate::value) const LITERAL: u8 = 0x04;
    pub(in crate::value) const INT16: u8 = 0x05;
    pub(in crate::value) const UINT16: u8 = 0x06;
    pub(in crate::value) const INT32: u8 = 0x07;
    pub(in crate::value) const UINT32: u8 = 0x08;
    pub(in crate::value) const INT64: u8 = 0x09;
    pub(in crate::value) const UINT64: u8 = 0x0a;
    pub(in crate::value) const DOUBLE: u8 = 0x0b;
    pub(in crate::value) const STRING: u8 = 0x0c;
    pub(in crate::value) const OPAQUE: u8 = 0x0f;
    /// A type private to this crate: a DOUBLE that is printed without a trailing `.0`, as in MySQL 5.7.
    pub(crate) const PLAIN_DOUBLE: u8 = 0xfe;
}

/// The `enum_field_types` of opaque values. Times and DECIMAL have a text format, and all others print as base64.
pub(super) mod opaque {
    pub(in crate::value) const TIMESTAMP: u8 = 7;
    pub(in crate::value) const DATE: u8 = 10;
    pub(in crate::value) const TIME: u8 = 11;
    pub(in crate::value) const DATETIME: u8 = 12;
    pub(in crate::value) const YEAR: u8 = 13;
    pub(in crate::value) const VARBINARY: u8 = 15;
    pub(in crate::value) const BIT: u8 = 16;
    pub(in crate::value) const DECIMAL: u8 = 246;
    pub(in crate::value) const TINYBLOB: u8 = 249;
    pub(in crate::value) const MEDIUMBLOB: u8 = 250;
    pub(in crate::value) const LONGBLOB: u8 = 251;
    pub(in crate::value) const BLOB: u8 = 252;
    pub(in crate::value) const BINARY: u8 = 254;
}

/// An object or array.
///
/// ```text
/// count | size of the whole | objects: (key offset, u16 key length)… | (u8 type, offset or inlined value)… | data
/// ```
/// Numbers have 2 bytes in the small form and 4 in the large one; offsets count from the container's start, and what they
/// point to may lie in any order, with holes.
#[derive(Clone, Copy)]
pub(super) struct Container<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) is_object: bool,
    pub(super) large: bool,
    pub(super) count: usize,
}

/// What a value entry holds.
#[derive(Clone, Copy)]
pub(super) enum Value<'a> {
    /// A type byte and the bytes that begin with the value.
    Scalar(u8, &'a [u8]),
    Container(Container<'a>),
}

impl JsonBinary<'_> {
    /// Appends the document as text, exactly as the server prints it. Appends nothing if the document is malformed.
    ///
    /// The work is bounded by the document's size. A malicious document whose entries all point to one large child is
    /// rejected as soon as its text is longer than any valid document of that size could produce.
    pub fn write_to(&self, out: &mut Vec<u8>) -> Result<(), ParseError> {
        write_document::<false>(self.bytes, out)
    }

    /// Reports the offset of the type byte of each double that prints as a whole number. It may miss some in a
    /// malformed document, which cannot be printed anyway.
    pub(crate) fn whole_doubles(&self, found: &mut dyn FnMut(usize)) {
        let Some((&first, body)) = self.bytes.split_first() else { return };
        // Each value needs a type byte, so the length bounds the number of values.
        let mut values = self.bytes.len();
        if let Ok(value) = Value::new(first, body) {
            find_whole_doubles(value, 0, self.bytes.as_ptr().addr(), 0, &mut values, found);
        }
    }

    /// Like `write_to`, but escapes quotes and backslashes again, so that the text can be embedded in a JSON string.
    pub fn write_nested_to(&self, out: &mut Vec<u8>) -> Result<(), ParseError> {
        write_document::<true>(self.bytes, out)
    }
}

/// An upper bound for the text of a valid document. One byte expands to at most seven (`\\u0000`), and a three-byte
/// entry to `false, `.
pub(super) const fn text_limit(document: &[u8]) -> usize {
    document.len().saturating_mul(8).saturating_add(1024)
}

fn write_document<const NESTED: bool>(bytes: &[u8], out: &mut Vec<u8>) -> Result<(), ParseError> {
    let Some((&first, body)) = bytes.split_first() else {
        out.extend_from_slice(b"null");
        return Ok(());
    };
    let start = out.len();
    let budget = start.saturating_add(text_limit(bytes));
    let done = Value::new(first, body).and_then(|value| write_value::<NESTED>(value, 0, budget, out));
    if done.is_err() {
        out.truncate(start);
    }
    done
}

/// `at` is the offset of the value's type byte in the document, which starts at address `base`. Recurses at most
/// [`MAX_DEPTH`] levels.
fn find_whole_doubles(
    value: Value<'_>,
    at: usize,
    base: usize,
    depth: usize,
    values: &mut usize,
    found: &mut dyn FnMut(usize),
) {
    *values = values.saturating_sub(1);
    match value {
        Value::Scalar(ty::DOUBLE, data) => {
            let mut text = Vec::with_capacity(32);
            if let Some(double) = data.first_chunk() {
                write_double(f64::from_le_bytes(*double), &mut text);
                if looks_whole(&text) {
                    found(at);
                }
            }
        }
        Value::Scalar(..) => {}
        Value::Container(container) => {
            let start = container.bytes.as_ptr().addr().saturating_sub(base);
            for i in (0..container.count).take_while(|_| depth < MAX_DEPTH) {
                if *values == 0 {
                    return;
                }
                if let Ok(child) = container.value(i) {
                    let at = start.saturating_add(container.entry(i));
                    find_whole_doubles(child, at, base, depth.saturating_add(1), values, found);
                }
            }
        }
    }
}

fn looks_whole(number: &[u8]) -> bool {
    number.iter().all(|b| !matches!(b, b'.' | b'e'))
}

/// Appends a value as text. Recurses at most [`MAX_DEPTH`] levels.
pub(super) fn write_value<const NESTED: bool>(
    value: Value<'_>,
    depth: usize,
    budget: usize,
    out: &mut Vec<u8>,
) -> Result<(), ParseError> {
    let container = match value {
        Value::Scalar(ty, data) => return write_scalar::<NESTED>(ty, data, out),
        Value::Container(container) => container,
    };
    if depth >= MAX_DEPTH {
        return Err(Reader::new(container.bytes).error("json depth", ParseErrorKind::Limit));
    }

    out.push(if container.is_object { b'{' } else { b'[' });
    for i in 0..container.count {
        if i > 0 {
            out.extend_from_slice(b", ");
        }
        if container.is_object {
            write_string::<NESTED>(container.key(i)?, "json key", out)?;
            out.extend_from_slice(b": ");
        }
        write_value::<NESTED>(container.value(i)?, depth.saturating_add(1), budget, out)?;
        if out.len() > budget {
            return Err(Reader::new(container.bytes).error("json text", ParseErrorKind::Limit));
        }
    }
    out.push(if container.is_object { b'}' } else { b']' });
    Ok(())
}

impl<'a> Value<'a> {
    #[inline(always)]
    pub(super) fn new(ty: u8, data: &'a [u8]) -> Result<Self, ParseError> {
        match ty {
            ty::SMALL_OBJECT => Container::new(data, true, false).map(Value::Container),
            ty::LARGE_OBJECT => Container::new(data, true, true).map(Value::Container),
            ty::SMALL_ARRAY => Container::new(data, false, false).map(Value::Container),
            ty::LARGE_ARRAY => Container::new(data, false, true).map(Value::Container),
            _ => Ok(Value::Scalar(ty, data)),
        }
    }
}

impl<'a> Container<'a> {
    fn new(data: &'a [u8], is_object: bool, large: bool) -> Result<Self, ParseError> {
        let mut r = Reader::new(data);
        let count = number(&mut r, large, "json member count")?;
        let size = number(&mut r, large, "json container size")?;
        let bytes = Reader::new(data).bytes(size, "json container")?;
        let this = Self { bytes, is_object, large, count };
        // The entries of all members must fit in the container.
        let entries = count.checked_mul(this.key_entry().saturating_add(this.value_entry()));
        if entries.and_then(|n| n.checked_add(this.head())).is_none_or(|n| n > size) {
            return Err(r.error("json member count", ParseErrorKind::BadLength));
        }
        Ok(this)
    }

    const fn number_len(&self) -> usize {
        if self.large { 4 } else { 2 }
    }

    pub(super) const fn head(&self) -> usize {
        if self.large { 8 } else { 4 }
    }

    pub(super) const fn key_entry(&self) -> usize {
        match (self.is_object, self.large) {
            (false, _) => 0,
            (true, false) => 4,
            (true, true) => 6,
        }
    }

    pub(super) const fn value_entry(&self) -> usize {
        if self.large { 5 } else { 3 }
    }

    fn at(&self, offset: usize, field: &'static str) -> Result<Reader<'a>, ParseError> {
        let mut r = Reader::new(self.bytes);
        r.skip(offset, field)?;
        Ok(r)
    }

    pub(super) fn key(&self, i: usize) -> Result<&'a [u8], ParseError> {
        let entry = self.head().saturating_add(i.saturating_mul(self.key_entry()));
        let mut r = self.at(entry, "json key entry")?;
        let offset = number(&mut r, self.large, "json key offset")?;
        let len = r.u16_le("json key length")?;
        self.at(offset, "json key offset")?.bytes(usize::from(len), "json key")
    }

    /// The offset of value entry `i`.
    fn entry(&self, i: usize) -> usize {
        let keys = self.count.saturating_mul(self.key_entry());
        self.head().saturating_add(keys).saturating_add(i.saturating_mul(self.value_entry()))
    }

    #[inline(always)]
    pub(super) fn value(&self, i: usize) -> Result<Value<'a>, ParseError> {
        let mut r = self.at(self.entry(i), "json value entry")?;
        let ty = r.u8("json value type")?;
        let inlined = match ty {
            ty::LITERAL | ty::INT16 | ty::UINT16 => true,
            ty::INT32 | ty::UINT32 => self.large,
            _ => false,
        };
        if inlined {
            return Ok(Value::Scalar(ty, r.bytes(self.number_len(), "json inlined value")?));
        }
        let offset = number(&mut r, self.large, "json value offset")?;
        Value::new(ty, self.at(offset, "json value offset")?.peek())
    }
}

fn number(r: &mut Reader<'_>, large: bool, field: &'static str) -> Result<usize, ParseError> {
    let n = if large { r.u32_le(field)? } else { u32::from(r.u16_le(field)?) };
    usize::try_from(n).map_err(|_| r.error(field, ParseErrorKind::Limit))
}

/// Seven bits a byte, least significant first, at most five bytes.
pub(super) fn varint(r: &mut Reader<'_>, field: &'static str) -> Result<usize, ParseError> {
    let mut value = 0u64;
    for shift in [0, 7, 14, 21, 28] {
        let byte = r.u8(field)?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return usize::try_from(value).map_err(|_| r.error(field, ParseErrorKind::Limit));
        }
    }
    Err(r.error(field, ParseErrorKind::BadLength))
}

fn write_scalar<const NESTED: bool>(ty: u8, data: &[u8], out: &mut Vec<u8>) -> Result<(), ParseError> {
    let mut r = Reader::new(data);
    let mut digits = itoa::Buffer::new();
    let text = match ty {
        ty::LITERAL => match r.u8("json literal")? {
            0 => "null",
            1 => "true",
            2 => "false",
            b => return Err(r.error("json literal", ParseErrorKind::BadTag(b))),
        },
        ty::INT16 => digits.format(r.u16_le("json int16")?.cast_signed()),
        ty::UINT16 => digits.format(r.u16_le("json uint16")?),
        ty::INT32 => digits.format(r.u32_le("json int32")?.cast_signed()),
        ty::UINT32 => digits.format(r.u32_le("json uint32")?),
        ty::INT64 => digits.format(r.u64_le("json int64")?.cast_signed()),
        ty::UINT64 => digits.format(r.u64_le("json uint64")?),
        ty::DOUBLE | ty::PLAIN_DOUBLE => {
            let start = out.len();
            write_double(f64::from_le_bytes(r.array("json double")?), out);
            // The text of a DOUBLE must not look like an integer.
            if ty == ty::DOUBLE && looks_whole(out.get(start..).unwrap_or_default()) {
                out.extend_from_slice(b".0");
            }
            return Ok(());
        }
        ty::STRING => {
            let n = varint(&mut r, "json string length")?;
            return write_string::<NESTED>(r.bytes(n, "json string")?, "json string", out);
        }
        ty::OPAQUE => {
            let field_type = r.u8("json opaque type")?;
            let n = varint(&mut r, "json opaque length")?;
            return write_opaque::<NESTED>(field_type, r.sub(n, "json opaque value")?, out);
        }
        b => return Err(r.error("json type", ParseErrorKind::BadTag(b))),
    };
    push_short(out, text.as_bytes());
    Ok(())
}

fn write_opaque<const NESTED: bool>(field_type: u8, mut r: Reader<'_>, out: &mut Vec<u8>) -> Result<(), ParseError> {
    match field_type {
        opaque::DECIMAL => {
            let [precision, scale] = r.array("json decimal")?;
            let decimal = Decimal::new(r.peek(), precision, scale);
            decimal.ok_or_else(|| r.error("json decimal", ParseErrorKind::BadLength))?.write_to(out);
            return Ok(());
        }
        opaque::TIMESTAMP | opaque::DATE | opaque::TIME | opaque::DATETIME => {
            // Sign, then (date << 17 | clock) << 24 | microseconds.
            let packed = r.u64_le("json temporal")?.cast_signed();
            let bad = || Reader::new(&[]).error("json temporal", ParseErrorKind::BadLength);
            let size = packed.unsigned_abs();
            let clock = size >> 24;
            let micros = u32::try_from(size & 0xff_ffff).unwrap_or(u32::MAX);

            push_quote::<NESTED>(out);
            if field_type == opaque::TIME {
                Time::from_packed(packed < 0, clock, micros).ok_or_else(bad)?.write_to(6, out);
            } else {
                let value = datetime_from_packed(clock, micros).filter(|_| packed >= 0).ok_or_else(bad)?;
                if field_type == opaque::DATE { value.date.write_to(out) } else { value.write_to(6, out) }
            }
            push_quote::<NESTED>(out);
            return Ok(());
        }
        _ => {}
    }

    // Reserve once: the value may be huge, and each reallocation copies it.
    out.reserve(r.peek().len().saturating_mul(7) / 5);
    push_quote::<NESTED>(out);
    out.extend_from_slice(b"base64:type");
    out.extend_from_slice(itoa::Buffer::new().format(field_type).as_bytes());
    out.push(b':');

    // The server breaks lines after 76 characters, 57 bytes, and then escapes the breaks.
    for (i, line) in r.rest().chunks(57).enumerate() {
        if i > 0 {
            push_escape::<NESTED>(b"\\n", out);
        }
        let mut text = [0; 76];
        if let Ok(n) = base64::engine::general_purpose::STANDARD.encode_slice(line, &mut text) {
            out.extend_from_slice(text.get(..n).unwrap_or_default());
        }
    }
    push_quote::<NESTED>(out);
    Ok(())
}

fn push_quote<const NESTED: bool>(out: &mut Vec<u8>) {
    out.extend_from_slice(if NESTED { b"\\\"" } else { b"\"" });
}

/// Appends an escape sequence. With `NESTED`, it is escaped again for use inside another string.
fn push_escape<const NESTED: bool>(escape: &[u8], out: &mut Vec<u8>) {
    for b in escape {
        if NESTED && matches!(b, b'"' | b'\\') {
            out.push(b'\\');
        }
        out.push(*b);
    }
}

/// Appends a JSON string, escaping only quotes, backslashes and control characters.
pub(super) fn write_string<const NESTED: bool>(
    bytes: &[u8],
    field: &'static str,
    out: &mut Vec<u8>,
) -> Result<(), ParseError> {
    if is_plain_json(bytes) {
        push_quote::<NESTED>(out);
        push_short(out, bytes);
        push_quote::<NESTED>(out);
        return Ok(());
    }
    if core::str::from_utf8(bytes).is_err() {
        return Err(Reader::new(bytes).error(field, ParseErrorKind::BadUtf8));
    }

    push_quote::<NESTED>(out);
    let mut rest = bytes;
    loop {
        let (plain, special) = rest.split_at_checked(plain_json_len(rest)).unwrap_or_default();
        out.extend_from_slice(plain);
        let Some((&special, after)) = special.split_first() else { break };
        rest = after;

        let short = match special {
            0x08 => b'b',
            b'\t' => b't',
            b'\n' => b'n',
            0x0c => b'f',
            b'\r' => b'r',
            b'"' | b'\\' => special,
            control => {
                let hex = |n: u8| if n < 10 { b'0'.wrapping_add(n) } else { b'a'.wrapping_add(n).wrapping_sub(10) };
                push_escape::<NESTED>(&[b'\\', b'u', b'0', b'0', hex(control >> 4), hex(control & 15)], out);
                continue;
            }
        };
        push_escape::<NESTED>(&[b'\\', short], out);
    }
    push_quote::<NESTED>(out);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(bytes: &[u8]) -> Result<String, ParseErrorKind> {
        let mut out = b"kept".to_vec();
        let done = JsonBinary { bytes }.write_to(&mut out);
        let text = String::from_utf8(out).unwrap();
        done.map(|()| text.strip_prefix("kept").unwrap().to_owned()).map_err(|e| {
            assert_eq!(text, "kept");
            e.kind
        })
    }

    #[test]
    fn valid_documents_print_as_json() {
        for (bytes, expected) in [
            (&[][..], "null"),
            (&[0x04, 0], "null"),
            (&[0x04, 1], "true"),
            (&[0x05, 0xff, 0xff], "-1"),
            (&[0x06, 0xff, 0xff], "65535"),
            (&[0x0b, 0, 0, 0, 0, 0, 0, 0xf0, 0x3f], "1.0"),
            (&[0x0c, 3, b'a', 0, b'"'], r#""a\u0000\"""#),
            (&[0x02, 0, 0, 4, 0], "[]"),
            (&[0x00, 0, 0, 4, 0], "{}"),
            // {"": 1}: the key has length 0.
            (&[0x00, 1, 0, 11, 0, 11, 0, 0, 0, 5, 1, 0], r#"{"": 1}"#),
            // Two values out of order with a hole between them.
            (&[0x02, 2, 0, 17, 0, 0x0c, 15, 0, 0x0c, 10, 0, 1, b'b', 9, 9, 9, 1, b'a'], r#"["a", "b"]"#),
            (&[0x0f, 246, 4, 3, 2, 0x81, 99], "1.99"),
            (&[0x0f, 16, 1, 5], r#""base64:type16:BQ==""#),
        ] {
            assert_eq!(text(bytes).as_deref(), Ok(expected), "{bytes:02x?}");
            let mut nested = b"kept".to_vec();
            JsonBinary { bytes }.write_nested_to(&mut nested).unwrap();
            let escaped = expected.replace('\\', r"\\").replace('"', r#"\""#);
            assert_eq!(String::from_utf8(nested).unwrap(), format!("kept{escaped}"), "{bytes:02x?}");
        }
    }

    #[test]
    fn doubles_can_be_marked_to_look_as_in_5_7() {
        let double = |n: f64| n.to_le_bytes();
        // [1.0, {"a": -0.0}, 2.5, 1e15, 7]
        let inner = [&[1, 0, 20, 0, 11, 0, 1, 0, 0x0b, 12, 0, b'a'][..], &double(-0.0)].concat();
        let entries = [0x0b, 19, 0, 0, 27, 0, 0x0b, 47, 0, 0x0b, 55, 0, 5, 7, 0];
        let body = [&double(1.0)[..], &inner[..], &double(2.5), &double(1e15)].concat();
        let size = u8::try_from(19 + body.len()).unwrap();
        let mut document = [&[2, 5, 0, size, 0][..], &entries, &body].concat();
        assert_eq!(text(&document).unwrap(), r#"[1.0, {"a": -0.0}, 2.5, 1e15, 7]"#);
        let mut places = Vec::new();
        JsonBinary { bytes: &document }.whole_doubles(&mut |at| places.push(at));
        assert_eq!(places.len(), 2, "{places:?}");
        places.iter().for_each(|at| document[*at] = ty::PLAIN_DOUBLE);
        assert_eq!(text(&document).unwrap(), r#"[1, {"a": -0}, 2.5, 1e15, 7]"#);
        let alone = [&[0x0b][..], &double(3.0)].concat();
        JsonBinary { bytes: &alone }.whole_doubles(&mut |at| assert_eq!(at, 0));

        // Truncated and self-referencing documents cause neither a panic nor an endless loop.
        for end in 0..document.len() {
            JsonBinary { bytes: &document[..end] }.whole_doubles(&mut |at| assert!(at < end));
        }
        let mut around = vec![2, 200, 0, 0x5c, 2];
        around.extend([2, 0, 0].repeat(200));
        JsonBinary { bytes: &around }.whole_doubles(&mut |_| {});
    }

    #[test]
    fn long_base64_has_escaped_line_breaks() {
        let bytes = [&[0x0f, 15, 60][..], &[0xff; 60]].concat();
        assert_eq!(text(&bytes).unwrap(), format!("\"base64:type15:{}\\n////\"", "/".repeat(76)));
    }

    #[test]
    fn malformed_documents_are_errors_and_leave_no_text() {
        for (bytes, kind) in [
            (&[0x02, 1, 0, 99, 0][..], ParseErrorKind::Short { need: 99 }),
            (&[0x02, 9, 0, 4, 0], ParseErrorKind::BadLength),
            (&[0x04, 3], ParseErrorKind::BadTag(3)),
            (&[0x0d, 0], ParseErrorKind::BadTag(0x0d)),
            (&[0x0c, 1, 0xff], ParseErrorKind::BadUtf8),
            (&[0x0c, 0xff, 0xff, 0xff, 0xff, 0xff, 1], ParseErrorKind::BadLength),
            // An array whose only member is the array itself.
            (&[0x02, 1, 0, 7, 0, 0x02, 0, 0], ParseErrorKind::Limit),
        ] {
            assert_eq!(text(bytes), Err(kind), "{bytes:02x?}");
        }
    }

    #[test]
    fn shared_children_cannot_cause_exponential_output() {
        // Ten arrays, each pointing fifty times at the next: 50^10 members out of 1.6 kB.
        let mut bytes = vec![0x02];
        let level = 4 + 3 * 50u16;
        for i in 0..10 {
            let size = level * (10 - i);
            bytes.extend_from_slice(&50u16.to_le_bytes());
            bytes.extend_from_slice(&size.to_le_bytes());
            for _ in 0..50 {
                bytes.push(if i == 9 { 4 } else { 2 });
                bytes.extend_from_slice(&if i == 9 { 0 } else { level }.to_le_bytes());
            }
        }
        assert_eq!(text(&bytes), Err(ParseErrorKind::Limit));
    }
}
