//! Reads events from binlog files.

use std::io::Read;

use crate::error::Error;
use crate::header::{EventHeader, EventType};

const MAGIC: [u8; 4] = *b"\xfebin";
const ENCRYPTED: [u8; 4] = *b"\xfdbin";

/// Reads the raw events of a binlog file in order, from any reader.
#[derive(Debug)]
pub struct BinlogFile<R> {
    input: R,
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    /// Offset in the file of `start`.
    offset: u64,
    max_event: usize,
    /// Whether a START_ENCRYPTION event was read.
    encrypted: bool,
}

/// A raw event and its offset in the file.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct RawEvent<'a> {
    /// Offset of its first byte in the file.
    pub offset: u64,
    /// The event for [`EventDecoder::decode`](crate::EventDecoder::decode).
    pub bytes: &'a [u8],
}

/// Bytes read per step.
const STEP: usize = 256 << 10;

impl<R: Read> BinlogFile<R> {
    /// Reads and checks the file's four-byte magic number. Events larger than `max_event` bytes will cause an error.
    pub fn new(input: R, max_event: usize) -> Result<Self, Error> {
        let mut file = Self { input, buffer: Vec::new(), start: 0, end: 0, offset: 0, max_event, encrypted: false };
        file.fill(MAGIC.len())?;
        match file.unread().first_chunk() {
            Some(&MAGIC) => {}
            Some(&ENCRYPTED) => {
                return Err(Error::file(
                    0,
                    "the binlog file is encrypted (binlog_encryption=ON); read it from the server",
                ));
            }
            _ => return Err(Error::file(0, "not a binlog file")),
        }
        file.advance(MAGIC.len());
        Ok(file)
    }

    /// Returns the next event, or `None` at the end of the file. Fails if the file ends inside an event, or if the
    /// event is encrypted.
    #[allow(clippy::should_implement_trait, reason = "lends the buffer, which Iterator cannot")]
    pub fn next(&mut self) -> Result<Option<RawEvent<'_>>, Error> {
        let (event, length) = match self.buffered_event() {
            Some(found) => found,
            None => match self.buffer_event()? {
                Some(found) => found,
                None => return Ok(None),
            },
        };
        self.encrypted = event == EventType::START_ENCRYPTION;
        let from = self.start;
        let offset = self.offset;
        self.advance(length);
        let bytes = self.buffer.get(from..self.start).unwrap_or_default();
        Ok(Some(RawEvent { offset, bytes }))
    }

    /// The type and length of the next event if it is fully buffered, which is the common case.
    #[inline]
    fn buffered_event(&self) -> Option<(EventType, usize)> {
        let unread = self.unread();
        let [_, _, _, _, ty, _, _, _, _, length @ ..] = unread.first_chunk::<13>()?;
        let length = usize::try_from(u32::from_le_bytes(*length)).ok()?;
        let whole = (EventHeader::LEN..=self.max_event.min(unread.len())).contains(&length);
        (whole && !self.encrypted).then_some((EventType(*ty), length))
    }

    /// Reads until the next event is fully buffered, and returns its type and length. `None` at the end of the file.
    fn buffer_event(&mut self) -> Result<Option<(EventType, usize)>, Error> {
        if !self.fill(1)? {
            return Ok(None);
        }
        if self.encrypted {
            return Err(Error::file(
                self.offset,
                "the rest of the file is encrypted (encrypt_binlog=ON); read it from the server",
            ));
        }

        let cut = "the file ends inside an event";
        if !self.fill(EventHeader::LEN)? {
            return Err(Error::file(self.offset, cut));
        }
        let Some([_, _, _, _, ty, _, _, _, _, l0, l1, l2, l3]) = self.unread().first_chunk::<13>() else {
            return Err(Error::file(self.offset, cut));
        };

        let event = EventType(*ty);
        let length = usize::try_from(u32::from_le_bytes([*l0, *l1, *l2, *l3])).unwrap_or(usize::MAX);
        if length < EventHeader::LEN {
            return Err(Error::file(self.offset, "the event length is smaller than the event header"));
        }
        if length > self.max_event {
            return Err(Error::limit("an event", self.max_event as u64));
        }

        if !self.fill(length)? {
            return Err(Error::cut(self.offset, event, length, self.unread().len()));
        }
        Ok(Some((event, length)))
    }

    /// Offset of the next event.
    pub const fn offset(&self) -> u64 {
        self.offset
    }

    fn unread(&self) -> &[u8] {
        self.buffer.get(self.start..self.end).unwrap_or_default()
    }

    fn advance(&mut self, n: usize) {
        self.start = self.start.saturating_add(n);
        self.offset = self.offset.saturating_add(n as u64);
    }

    /// Reads until `need` bytes are buffered. Returns false if the file ends first. The buffer grows with the data
    /// read, never by a declared length.
    fn fill(&mut self, need: usize) -> Result<bool, Error> {
        while self.end.saturating_sub(self.start) < need {
            if self.start > 0 {
                self.buffer.copy_within(self.start..self.end, 0);
                self.end = self.end.saturating_sub(self.start);
                self.start = 0;
            }
            if self.end == self.buffer.len() {
                let size = self.buffer.len().saturating_mul(2).max(STEP);
                self.buffer.resize(size, 0);
            }

            let free = self.buffer.get_mut(self.end..).unwrap_or_default();
            match self.input.read(free) {
                Ok(0) => return Ok(false),
                Ok(n) => self.end = self.end.saturating_add(n),
                Err(e) if e.kind() == std::io::ErrorKind::Interrupted => {}
                Err(e) => return Err(Error::io(self.offset, e)),
            }
        }
        Ok(true)
    }
}

#[cfg(test)]
#[allow(clippy::arithmetic_side_effects, reason = "small numbers")]
mod tests {
    use super::*;

    /// A reader that returns one byte at a time.
    struct Slow<'a>(&'a [u8]);

    impl Read for Slow<'_> {
        fn read(&mut self, buf: &mut [u8]) -> std::io::Result<usize> {
            let Some((first, rest)) = self.0.split_first() else { return Ok(0) };
            let Some(slot) = buf.first_mut() else { return Ok(0) };
            *slot = *first;
            self.0 = rest;
            Ok(1)
        }
    }

    fn event(length: u32, body: usize) -> Vec<u8> {
        let mut raw = vec![0; 19 + body];
        raw[9..13].copy_from_slice(&length.to_le_bytes());
        raw
    }

    #[test]
    fn short_reads_yield_complete_events() {
        let log = [&MAGIC[..], &event(24, 5), &event(19, 0)].concat();
        let mut file = BinlogFile::new(Slow(&log), 100).unwrap();
        let mut seen = Vec::new();
        while let Some(raw) = file.next().unwrap() {
            seen.push((raw.offset, raw.bytes.len()));
        }
        assert_eq!(seen, [(4, 24), (28, 19)]);
        assert_eq!(file.offset(), 47);
    }

    /// Conformance: E15
    #[test]
    fn events_after_start_encryption_are_rejected() {
        let mut start = event(36, 17);
        start[4] = 164;
        let log = [&MAGIC[..], &start, &event(24, 5)].concat();
        let mut file = BinlogFile::new(log.as_slice(), 100).unwrap();
        assert_eq!(file.next().unwrap().unwrap().bytes, start);
        for _ in 0..2 {
            assert_eq!(
                file.next().unwrap_err().to_string(),
                "offset 40: the rest of the file is encrypted (encrypt_binlog=ON); read it from the server"
            );
        }
        // A file that ends with START_ENCRYPTION is valid.
        let mut file = BinlogFile::new(&log[..40], 100).unwrap();
        file.next().unwrap();
        assert!(file.next().unwrap().is_none());
    }

    #[test]
    fn invalid_files_and_events_give_specific_errors() {
        for (log, text) in [
            (&b""[..], "offset 0: not a binlog file"),
            (b"\xfebi", "offset 0: not a binlog file"),
            (b"PK\x03\x04", "offset 0: not a binlog file"),
            (b"\xfdbin", "offset 0: the binlog file is encrypted (binlog_encryption=ON); read it from the server"),
        ] {
            assert_eq!(BinlogFile::new(log, 100).unwrap_err().to_string(), text);
        }
        for (tail, text) in [
            (event(18, 0), "offset 4: the event length is smaller than the event header"),
            (event(101, 0), "an event exceeds the limit of 100 bytes"),
            (event(u32::MAX, 0), "an event exceeds the limit of 100 bytes"),
            (event(50, 0), "offset 4: the file ends inside an event of type UNKNOWN (0), after 19 of 50 bytes"),
            (vec![0; 5], "offset 4: the file ends inside an event"),
        ] {
            let log = [&MAGIC[..], &tail].concat();
            let mut file = BinlogFile::new(log.as_slice(), 100).unwrap();
            assert_eq!(file.next().unwrap_err().to_string(), text);
        }
    }
}
