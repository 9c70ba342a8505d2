//! Reads the lines of a mirror's load, in CSV or JSON.

use std::borrow::Cow;
use std::io::{self, BufRead, Read, Write};

use bytes::{Buf as _, Bytes};

use crate::client::{LoadBody, Parts};
use crate::columns::plain_names;
use crate::encode::Format;
use crate::encode::csv::{COLUMN, LINE, NULL};
use crate::fields::Fields;
use crate::table::{APPEND_SEQ, DELETE_SIGN, ROW_ID};

fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "it is not a load of a table without a key")
}

/// A field's text, or `None` for NULL.
type Value<'l> = Option<Cow<'l, [u8]>>;

/// One line of a load.
pub(super) struct Line<'l> {
    /// Its place in the load, from 1.
    pub(super) number: usize,
    pub(super) is_delete: bool,
    pub(super) id: i64,
    pub(super) sequence: i64,
    fields: Vec<(Cow<'l, [u8]>, Value<'l>)>,
}

impl Line<'_> {
    /// The text of a field, or `None` for NULL. The search begins at the index `near`, which is moved past the field.
    pub(super) fn value(&self, name: &str, near: &mut usize) -> Option<&[u8]> {
        let from_near = self.fields.iter().enumerate().skip(*near);
        let (at, (_, value)) =
            from_near.chain(self.fields.iter().enumerate()).find(|(_, (own, _))| **own == *name.as_bytes())?;
        *near = at.saturating_add(1);
        value.as_deref()
    }

    fn integer(&self, name: &str) -> io::Result<i64> {
        let text = self.value(name, &mut self.fields.len().saturating_sub(3)).ok_or_else(malformed)?;
        str::from_utf8(text).ok().and_then(|text| text.parse().ok()).ok_or_else(malformed)
    }
}

/// The text of a JSON string, number or document, or `None` for null.
fn json_text(json: &[u8]) -> io::Result<Value<'_>> {
    Ok(match json {
        b"null" => None,
        [b'"', plain @ .., b'"'] if !plain.contains(&b'\\') => Some(plain.into()),
        [b'"', ..] => Some(serde_json::from_slice::<String>(json)?.into_bytes().into()),
        other => Some(other.into()),
    })
}

#[derive(Debug)]
struct Reader {
    parts: Parts,
    part: Bytes,
}

impl Read for Reader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let length = self.fill_buf()?.read(out)?;
        self.consume(length);
        Ok(length)
    }
}

impl BufRead for Reader {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.part.is_empty() {
            let Some(part) = self.parts.next() else { break };
            self.part = part?;
        }
        Ok(&self.part)
    }

    fn consume(&mut self, length: usize) {
        self.part.advance(length.min(self.part.len()));
    }
}

/// A cursor over the lines of a load. It holds one line at a time.
#[derive(Debug)]
pub(super) struct LoadLines {
    names: Vec<String>,
    format: Format,
    reader: Reader,
    line: Vec<u8>,
    /// The place of the current line in the load, from 1.
    pub(super) number: usize,
}

impl LoadLines {
    pub(super) fn new(header: &str, body: &LoadBody) -> io::Result<Self> {
        let names = plain_names(header).ok_or_else(malformed)?;
        let mut reader = Reader { parts: body.parts(), part: Bytes::new() };
        let format = Format::of(reader.fill_buf()?);
        Ok(Self { names, format, reader, line: Vec::new(), number: 0 })
    }

    pub(super) fn has_field(&self, name: &str) -> bool {
        self.names.iter().any(|own| own == name)
    }

    /// Moves to the next line. Returns `false` at the end.
    pub(super) fn advance(&mut self) -> io::Result<bool> {
        self.line.clear();
        self.number = self.number.saturating_add(1);
        let end = if self.format == Format::Csv { LINE } else { b'\n' };
        loop {
            // `read_until` searches several times more slowly.
            let part = self.reader.fill_buf()?;
            let length = memchr::memchr(end, part).map_or(part.len(), |at| at.saturating_add(1));
            self.line.extend_from_slice(part.get(..length).unwrap_or_default());
            self.reader.consume(length);
            if length == 0 || self.line.last() == Some(&end) {
                return Ok(!self.line.is_empty());
            }
        }
    }

    pub(super) fn is_delete(&self) -> io::Result<bool> {
        if self.format == Format::Csv { Ok(self.line.first() == Some(&b'1')) } else { Ok(self.parse()?.is_delete) }
    }

    pub(super) fn parse(&self) -> io::Result<Line<'_>> {
        let mut fields = Vec::with_capacity(self.names.len());
        if self.format == Format::Csv {
            let texts = self.line.strip_suffix(&[LINE]).ok_or_else(malformed)?.split(|byte| *byte == COLUMN);
            for (name, text) in self.names.iter().zip(texts) {
                fields.push((name.as_bytes().into(), (text != NULL).then_some(text.into())));
            }
        } else {
            for field in Fields::of(&self.line) {
                fields.push((json_text(field.name)?.ok_or_else(malformed)?, json_text(field.value())?));
            }
        }

        let line = Line { number: self.number, is_delete: false, id: 0, sequence: 0, fields };
        Ok(Line {
            is_delete: line.integer(DELETE_SIGN)? == 1,
            id: line.integer(ROW_ID)?,
            sequence: line.integer(APPEND_SEQ)?,
            ..line
        })
    }

    /// Writes the current line, with another `id` if one is given.
    pub(super) fn write(&self, id: Option<i64>, out: &mut dyn Write) -> io::Result<()> {
        let Some(id) = id else { return out.write_all(&self.line) };
        let (before, rest) = self.id_offset().and_then(|at| self.line.split_at_checked(at)).ok_or_else(malformed)?;
        let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();

        out.write_all(before)?;
        out.write_all(itoa::Buffer::new().format(id).as_bytes())?;
        out.write_all(rest.get(digits..).unwrap_or_default())
    }

    /// Where the digits of the row ID begin.
    fn id_offset(&self) -> Option<usize> {
        if self.format == Format::Csv {
            let before = self.names.iter().position(|name| name == ROW_ID)?;
            return Some(self.line.split_inclusive(|byte| *byte == COLUMN).take(before).map(<[u8]>::len).sum());
        }

        let field = Fields::of(&self.line)
            .find(|field| field.name.get(1..).and_then(|it| it.strip_suffix(b"\"")) == Some(ROW_ID.as_bytes()))?;
        field.at.checked_add(field.whole.iter().position(u8::is_ascii_digit)?)
    }
}
