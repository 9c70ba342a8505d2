use core::fmt;

use bytes::{Buf as _, Bytes};
use millstream_wire::codec::{ParseError, ParseErrorKind, Reader};

use crate::error::{Error, Place};
use crate::header::EventHeader;
use crate::zstd::Context;

/// TRANSACTION_PAYLOAD: a whole transaction, from BEGIN to XID, as compressed events (`Transaction_payload_event`).
///
/// ```text
/// (lenenc tag, lenenc length, value)…: 1 payload size, 2 algorithm (0 zstd, 255 none), 3 uncompressed size, 0 end
/// payload
/// ```
#[derive(Clone, Copy)]
pub struct TransactionPayload<'a> {
    /// The compression algorithm.
    pub compression: Compression,
    /// The declared total size of the inner events. It is not used for allocation. If the actual size differs, reading
    /// fails at the end of the payload.
    pub uncompressed_size: Option<u64>,
    payload: &'a [u8],
    place: Place,
}

/// The compression algorithm of a payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Compression {
    /// Not compressed.
    None,
    /// One zstd frame or more.
    Zstd,
}

impl fmt::Debug for TransactionPayload<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TransactionPayload({:?}, {} bytes)", self.compression, self.payload.len())
    }
}

impl<'a> TransactionPayload<'a> {
    pub(crate) fn parse(mut r: Reader<'a>, place: Place) -> Result<Self, ParseError> {
        let mut size = None;
        let mut compression = None;
        let mut uncompressed_size = None;
        loop {
            let tag = r.lenenc("payload header tag")?;
            if tag == 0 {
                break;
            }
            let n = r.lenenc_len("payload header length")?;
            let mut value = r.sub(n, "payload header value")?;
            match tag {
                1 => size = Some(value.lenenc("payload size")?),
                2 => {
                    compression = Some(match value.lenenc("payload compression")? {
                        0 => Compression::Zstd,
                        255 => Compression::None,
                        _ => return Err(value.error("payload compression", ParseErrorKind::Unsupported)),
                    });
                }
                3 => uncompressed_size = Some(value.lenenc("uncompressed size")?),
                _ => {}
            }
        }

        let payload = r.rest();
        if size.is_some_and(|n| n != payload.len() as u64) {
            return Err(Reader::new(payload).error("payload size", ParseErrorKind::BadLength));
        }

        // In practice the server always writes the algorithm, so do not guess a missing one.
        let compression =
            compression.ok_or_else(|| Reader::new(payload).error("payload compression", ParseErrorKind::BadLength))?;
        Ok(Self { compression, uncompressed_size, payload, place })
    }

    /// The compressed size of the payload in bytes.
    #[must_use]
    pub const fn compressed_len(&self) -> usize {
        self.payload.len()
    }
}

/// Decompresses transaction payloads. Reuses one decompression context and one buffer for all of them.
pub struct PayloadReader {
    zstd: Option<Context>,
    /// Decompressed data. `start..end` is unread.
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    /// A copy of the first unread bytes, from which owned events are sliced.
    shared: Bytes,
    max_event: usize,
    max_payload: u64,
}

impl fmt::Debug for PayloadReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PayloadReader").field("max_event", &self.max_event).finish_non_exhaustive()
    }
}

/// Bytes decompressed per step.
const STEP: usize = 128 << 10;
/// The maximum buffer size retained between payloads.
const KEEP: usize = 1 << 20;

impl PayloadReader {
    /// Creates a reader that rejects inner events larger than `max_event` bytes, and payloads that decompress to more
    /// than `max_payload` bytes.
    #[must_use]
    pub fn new(max_event: usize, max_payload: u64) -> Self {
        let buffer = Vec::new();
        let shared = Bytes::new();
        Self { zstd: None, buffer, start: 0, end: 0, shared, max_event, max_payload }
    }

    /// Starts reading a payload. Discards any unread data of the previous one.
    ///
    /// # Errors
    /// Fails if the payload uses zstd and the `zstd` feature is disabled ([`Error::is_unsupported`]), or if the
    /// decompression context cannot be allocated.
    pub fn open<'r, 'a>(&'r mut self, payload: &TransactionPayload<'a>) -> Result<PayloadEvents<'r, 'a>, Error> {
        self.start = 0;
        self.end = 0;
        self.shared.clear();
        if self.buffer.len() > KEEP {
            self.buffer.truncate(KEEP);
            self.buffer.shrink_to_fit();
        }

        let mut input = payload.payload;
        let mut opened = 0;
        if payload.compression == Compression::Zstd {
            if cfg!(not(feature = "zstd")) {
                return Err(payload
                    .place
                    .unsupported("zstd compression without the feature `zstd` of millstream-binlog"));
            }
            let failed = |e| payload.place.compressed(e);
            if self.zstd.is_none() {
                self.zstd = Some(Context::create().map_err(failed)?);
            }
            if let Some(size) = self.decompress_all(payload) {
                self.end = size;
                input = &[];
                opened = size as u64;
            } else if let Some(zstd) = &mut self.zstd {
                zstd.begin().map_err(failed)?;
            }
        }

        Ok(PayloadEvents { reader: self, payload: *payload, input, opened, frame_open: false })
    }

    /// Decompresses a payload in one call if it fits the buffer, which is common and cheaper than streaming. On `None`,
    /// the caller falls back to streaming, which also reports any error.
    fn decompress_all(&mut self, payload: &TransactionPayload<'_>) -> Option<usize> {
        let size = payload.uncompressed_size.filter(|size| *size <= self.max_payload)?;
        // Move the context out, so that the buffer can be borrowed mutably.
        let mut zstd = self.zstd.take()?;
        let room = self.room(0);
        let fits = room.len() as u64 >= size;
        let opened = if fits { zstd.whole(payload.payload, room) } else { None };
        self.zstd = Some(zstd);
        opened.filter(|opened| *opened as u64 == size)
    }

    /// Continues reading the most recently opened payload from where [`PayloadEvents::pause`] stopped.
    pub fn resume<'r, 'a>(
        &'r mut self,
        payload: &TransactionPayload<'a>,
        place: PayloadPlace,
    ) -> PayloadEvents<'r, 'a> {
        let read = payload.payload.len().saturating_sub(place.left);
        let input = payload.payload.get(read..).unwrap_or_default();
        PayloadEvents { reader: self, payload: *payload, input, opened: place.opened, frame_open: place.frame_open }
    }

    fn unread(&self) -> &[u8] {
        self.buffer.get(self.start..self.end).unwrap_or_default()
    }

    /// Returns the free space after the unread data; the caller wants `need` unread bytes in total. The buffer grows at
    /// most fourfold when it is full, so a false declared length cannot cause a huge allocation.
    fn room(&mut self, need: usize) -> &mut [u8] {
        if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            self.end = self.end.saturating_sub(self.start);
            self.start = 0;
        }

        if self.end == self.buffer.len() {
            // Grow in fourfold steps that end at the needed size, so that the last reallocation copies only a quarter
            // of the data.
            let mut size = if self.end < STEP { STEP } else { need.saturating_add(STEP) };
            while size / 4 > self.end.max(STEP) {
                size /= 4;
            }
            self.buffer.reserve_exact(size.saturating_sub(self.end));
            self.buffer.resize(size, 0);
        }
        self.buffer.get_mut(self.end..).unwrap_or_default()
    }

    /// Consumes the next `n` unread bytes.
    fn take(&mut self, n: usize) -> &[u8] {
        let from = self.start;
        self.start = self.start.saturating_add(n).min(self.end);
        self.buffer.get(from..self.start).unwrap_or_default()
    }

    /// Like `take`, but avoids copying these bytes by moving the buffer into the result.
    fn take_owned(&mut self, n: usize) -> Bytes {
        let from = self.start;
        self.take(n);
        let rest = self.unread().to_vec();
        let taken = from..self.start;
        self.start = 0;
        self.end = rest.len();
        self.shared = Bytes::new();
        Bytes::from(core::mem::replace(&mut self.buffer, rest)).slice(taken)
    }
}

/// A saved read position in a payload. Data that is decompressed but not yet read stays in the [`PayloadReader`].
#[derive(Clone, Copy, Debug)]
pub struct PayloadPlace {
    left: usize,
    opened: u64,
    frame_open: bool,
}

/// The events of one payload. They are decompressed incrementally, so memory holds only one inner event and one
/// decompressed chunk.
#[derive(Debug)]
pub struct PayloadEvents<'r, 'a> {
    reader: &'r mut PayloadReader,
    payload: TransactionPayload<'a>,
    input: &'a [u8],
    opened: u64,
    frame_open: bool,
}

impl PayloadEvents<'_, '_> {
    /// The next inner event for [`EventDecoder::decode_inner`](crate::EventDecoder::decode_inner): header and body,
    /// without a checksum. `None` at the end.
    pub fn next_borrowed(&mut self) -> Result<Option<&[u8]>, Error> {
        let Some(length) = self.buffer_event()? else { return Ok(None) };
        let copied = length.min(self.reader.shared.len());
        self.reader.shared.advance(copied);
        Ok(Some(self.reader.take(length)))
    }

    /// Like `next_borrowed`, but returns an owned event. Events that were decompressed together share memory. An event
    /// larger than 1 MiB is not copied.
    pub fn next_event(&mut self) -> Result<Option<Bytes>, Error> {
        let Some(length) = self.buffer_event()? else { return Ok(None) };
        if length > KEEP {
            return Ok(Some(self.reader.take_owned(length)));
        }
        if self.reader.shared.len() < length {
            self.reader.shared = Bytes::copy_from_slice(self.reader.unread());
        }
        self.reader.take(length);
        Ok(Some(self.reader.shared.split_to(length)))
    }

    /// Returns the next `n` bytes, starting at the next event, without consuming them. Returns fewer at the end of the
    /// payload. The rest of the event does not have to be decompressed for this.
    pub fn peek(&mut self, n: usize) -> Result<&[u8], Error> {
        self.fill(n)?;
        let unread = self.reader.unread();
        Ok(unread.get(..n).unwrap_or(unread))
    }

    /// Skips the next event, with at most one chunk of it in memory at a time. Returns `false` at the end of the
    /// payload.
    pub fn skip_event(&mut self) -> Result<bool, Error> {
        let Some(mut left) = self.next_length()? else { return Ok(false) };
        self.reader.shared.clear();
        while left > 0 {
            if !self.fill(1)? {
                return Err(self.cut("inner event"));
            }
            left = left.saturating_sub(self.reader.take(left).len());
        }
        Ok(true)
    }

    /// Decompresses until a whole event is buffered, and returns its length. `None` at the end.
    #[inline]
    fn buffer_event(&mut self) -> Result<Option<usize>, Error> {
        if let Some([_, _, _, _, _, _, _, _, _, length @ ..]) = self.reader.unread().first_chunk::<13>() {
            let length = usize::try_from(u32::from_le_bytes(*length)).unwrap_or(usize::MAX);
            let most = self.reader.max_event.min(self.reader.unread().len());
            if (EventHeader::LEN..=most).contains(&length) {
                return Ok(Some(length));
            }
        }
        self.decompress_event()
    }

    /// The slow path of `buffer_event`, for an event that is not fully buffered.
    fn decompress_event(&mut self) -> Result<Option<usize>, Error> {
        let Some(length) = self.next_length()? else { return Ok(None) };
        if self.fill(length)? { Ok(Some(length)) } else { Err(self.cut("inner event")) }
    }

    fn cut(&self, field: &'static str) -> Error {
        self.payload.place.malformed(Reader::new(self.reader.unread()).error(field, ParseErrorKind::BadLength))
    }

    /// Decompresses until the next header is buffered, and returns the event length in it. `None` at the end.
    fn next_length(&mut self) -> Result<Option<usize>, Error> {
        let place = self.payload.place;
        if !self.fill(1)? {
            if self.payload.uncompressed_size.is_some_and(|n| n != self.opened) {
                let e = Reader::new(&[]).error("uncompressed size", ParseErrorKind::BadLength);
                return Err(place.malformed(e));
            }
            return Ok(None);
        }

        if !self.fill(EventHeader::LEN)? {
            return Err(self.cut("inner event header"));
        }
        let header = EventHeader::parse(&mut Reader::new(self.reader.unread())).map_err(|e| place.malformed(e))?;
        let length = usize::try_from(header.length).unwrap_or(usize::MAX);

        if length < EventHeader::LEN {
            let e = Reader::new(&[]).error("inner event length", ParseErrorKind::BadLength);
            return Err(place.malformed(e));
        }
        if length > self.reader.max_event {
            return Err(Error::limit("an event inside a payload", self.reader.max_event as u64));
        }
        Ok(Some(length))
    }

    /// Decompresses until `need` bytes are buffered. Returns false if the payload ends first.
    fn fill(&mut self, need: usize) -> Result<bool, Error> {
        while self.reader.unread().len() < need {
            let more = match self.payload.compression {
                Compression::None => self.copy(need),
                Compression::Zstd => self.inflate(need)?,
            };
            let Some(more) = more else { return Ok(false) };
            self.reader.end = self.reader.end.saturating_add(more);
            self.count(more)?;
        }
        Ok(true)
    }

    /// Buffers the next chunk of an uncompressed payload, and returns its length. `None` at the end.
    fn copy(&mut self, need: usize) -> Option<usize> {
        let room = self.reader.room(need);
        let n = self.input.len().min(room.len());
        let (head, tail) = self.input.split_at_checked(n)?;
        room.get_mut(..n)?.copy_from_slice(head);
        self.input = tail;
        (n > 0).then_some(n)
    }

    /// Decompresses the next chunk, and returns its length. `None` at the end.
    fn inflate(&mut self, need: usize) -> Result<Option<usize>, Error> {
        let place = self.payload.place;
        if self.input.is_empty() && !self.frame_open {
            return Ok(None);
        }

        // Move the context out, so that the buffer can be borrowed mutably.
        let Some(mut zstd) = self.reader.zstd.take() else { return Ok(None) };
        let step = zstd.step(self.input, self.reader.room(need));
        self.reader.zstd = Some(zstd);
        let step = step.map_err(|e| place.compressed(e))?;

        self.frame_open = step.frame_open;
        self.input = self.input.get(step.read..).unwrap_or_default();
        if step.read == 0 && step.written == 0 {
            return Err(place.malformed(Reader::new(&[]).error("zstd frame", ParseErrorKind::BadLength)));
        }
        Ok(Some(step.written))
    }

    fn count(&mut self, more: usize) -> Result<(), Error> {
        self.opened = self.opened.saturating_add(more as u64);
        if self.opened > self.reader.max_payload {
            return Err(Error::limit("a transaction payload", self.reader.max_payload));
        }
        Ok(())
    }

    /// Releases the borrows of the reader and the payload. Continue with [`PayloadReader::resume`].
    #[must_use]
    pub const fn pause(self) -> PayloadPlace {
        PayloadPlace { left: self.input.len(), opened: self.opened, frame_open: self.frame_open }
    }

    /// The number of bytes decompressed so far.
    #[must_use]
    pub const fn opened(&self) -> u64 {
        self.opened
    }
}
