//! Writes a large JSON document as text in chunks. The complete text can be several times larger than the binary
//! document.

use millstream_wire::codec::{ParseError, ParseErrorKind, Reader};

use super::json::{Container, JsonBinary, MAX_DEPTH, Value, text_limit, ty, varint, write_string, write_value};

impl JsonBinary<'_> {
    /// Passes the output of [`write_to`](Self::write_to) to `write` in chunks, each produced from about `size` bytes of
    /// the document. Chunks end on character boundaries and never inside an escape sequence. A value that is printed as
    /// base64 is not split.
    ///
    /// # Errors
    /// Same as [`write_to`](Self::write_to). After an error, discard the chunks already written.
    pub fn write_in_pieces(&self, size: usize, write: &mut dyn FnMut(&[u8])) -> Result<(), ParseError> {
        let mut pieces = Pieces { size: size.max(1), text: Vec::new(), left: text_limit(self.bytes), write };
        match self.bytes.split_first() {
            Some((&first, body)) => pieces.value(Value::new(first, body)?, 0)?,
            None => self.write_to(&mut pieces.text)?,
        }
        (pieces.write)(&pieces.text);
        Ok(())
    }
}

struct Pieces<'w> {
    size: usize,
    /// Text not yet passed to `write`. Its length must not exceed `left`.
    text: Vec<u8>,
    left: usize,
    write: &'w mut dyn FnMut(&[u8]),
}

impl Pieces<'_> {
    fn flush_if_full(&mut self) {
        if self.text.len() >= self.size {
            (self.write)(&self.text);
            self.left = self.left.saturating_sub(self.text.len());
            self.text.clear();
        }
    }

    fn value(&mut self, value: Value<'_>, depth: usize) -> Result<(), ParseError> {
        match value {
            Value::Container(container) if container.bytes.len() > self.size && depth < MAX_DEPTH => {
                self.members(&container, depth)
            }
            Value::Scalar(ty::STRING, data) => {
                let mut r = Reader::new(data);
                let length = varint(&mut r, "json string length")?;
                self.string(r.bytes(length, "json string")?)
            }
            value => write_value::<false>(value, depth, self.left, &mut self.text),
        }
    }

    fn members(&mut self, container: &Container<'_>, depth: usize) -> Result<(), ParseError> {
        self.text.push(if container.is_object { b'{' } else { b'[' });
        for i in 0..container.count {
            self.flush_if_full();
            self.text.extend_from_slice(if i > 0 { b", " } else { b"" });
            if container.is_object {
                write_string::<false>(container.key(i)?, "json key", &mut self.text)?;
                self.text.extend_from_slice(b": ");
            }

            self.value(container.value(i)?, depth.saturating_add(1))?;
            if self.text.len() > self.left {
                return Err(Reader::new(container.bytes).error("json text", ParseErrorKind::Limit));
            }
        }
        self.text.push(if container.is_object { b'}' } else { b']' });
        Ok(())
    }

    fn string(&mut self, mut rest: &[u8]) -> Result<(), ParseError> {
        let mut follows = false;
        loop {
            let inside = rest.iter().skip(self.size).take(3).take_while(|byte| **byte & 0xc0 == 0x80).count();
            let part;
            (part, rest) = rest.split_at_checked(self.size.saturating_add(inside)).unwrap_or((rest, &[]));

            let start = self.text.len();
            write_string::<false>(part, "json string", &mut self.text)?;
            // Each part is written with quotes. Keep only the first opening quote and the last closing one.
            if core::mem::replace(&mut follows, true) {
                self.text.remove(start);
            }

            if rest.is_empty() {
                return Ok(());
            }
            self.text.pop();
            self.flush_if_full();
        }
    }
}
