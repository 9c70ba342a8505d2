//! zlib decompression for MariaDB's compressed events and values.

use core::fmt;

use flate2::{Decompress, DecompressError, FlushDecompress, Status};
use millstream_wire::codec::{ParseError, ParseErrorKind, Reader};

use crate::error::{Error, Place};

/// Decompresses MariaDB's compressed events. Reuses one zlib context and one buffer for all of them.
pub struct Inflater {
    zlib: Decompress,
    buffer: Vec<u8>,
    max: usize,
}

impl fmt::Debug for Inflater {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inflater").field("max", &self.max).finish_non_exhaustive()
    }
}

/// Bytes decompressed per step.
const STEP: usize = 128 << 10;
/// The maximum expansion ratio of zlib.
const ZLIB_RATIO: usize = 1032;
/// The maximum buffer size retained between events.
const KEEP: usize = 1 << 20;

impl Inflater {
    /// Creates an inflater that rejects data that decompresses to more than `max` bytes.
    #[must_use]
    pub fn new(max: usize) -> Self {
        Self { zlib: Decompress::new(true), buffer: Vec::new(), max }
    }

    /// Decompresses the format of `binlog_buf_compress`. The buffer grows with the output, never by the declared size.
    ///
    /// ```text
    /// u8: 0x80, algorithm << 4 (0 zlib), n | n bytes uncompressed size, big endian | zlib data
    /// ```
    pub(crate) fn open(&mut self, packed: &[u8], place: Place) -> Result<&[u8], Error> {
        let mut r = Reader::new(packed);
        let size = size(&mut r).map_err(|e| place.malformed(e))?;
        let size = usize::try_from(size).ok().filter(|n| *n <= self.max);
        let size = size.ok_or_else(|| Error::limit("a decompressed event", self.max as u64))?;
        self.buffer.clear();
        self.buffer.shrink_to(KEEP);
        self.zlib.reset(true);
        match inflate(&mut self.zlib, r.peek(), size, &mut self.buffer) {
            Ok(()) => Ok(&self.buffer),
            Err(InflateError::Data(e)) => Err(place.compressed(e.into())),
            Err(InflateError::Size) => Err(place.malformed(r.error("compressed data", ParseErrorKind::BadLength))),
        }
    }
}

/// Why decompression failed.
pub(crate) enum InflateError {
    /// The data is not valid zlib.
    Data(DecompressError),
    /// The data does not decompress to the declared size, is truncated, or has trailing bytes.
    Size,
}

/// Appends the decompressed `input`, which must be `size` bytes. `out` grows with the output, never by the declared
/// size.
pub(crate) fn inflate(zlib: &mut Decompress, input: &[u8], size: usize, out: &mut Vec<u8>) -> Result<(), InflateError> {
    let begin = out.len();
    let mut rest = input;
    loop {
        let start = out.len();
        let done = start.saturating_sub(begin);
        // One spare byte detects output beyond the declared size. The ratio limit keeps a tiny input with a large
        // declared size from allocating a whole step.
        let most = rest.len().saturating_mul(ZLIB_RATIO).saturating_add(64);
        let room = size.saturating_sub(done).saturating_add(1).min(STEP).min(most);
        out.resize(start.saturating_add(room), 0);

        let before = (zlib.total_in(), zlib.total_out());
        let status = zlib.decompress(rest, out.get_mut(start..).unwrap_or_default(), FlushDecompress::None);
        let moved = |now: u64, before: u64| usize::try_from(now.saturating_sub(before)).unwrap_or(usize::MAX);
        let read = moved(zlib.total_in(), before.0);
        let written = moved(zlib.total_out(), before.1);
        rest = rest.get(read..).unwrap_or_default();
        out.truncate(start.saturating_add(written));

        let done = done.saturating_add(written);
        match status.map_err(InflateError::Data)? {
            Status::StreamEnd if done == size && rest.is_empty() => return Ok(()),
            Status::StreamEnd => return Err(InflateError::Size),
            _ if done > size || (read == 0 && written == 0) => return Err(InflateError::Size),
            _ => {}
        }
    }
}

/// Parses the header of compressed data, and returns the uncompressed size.
fn size(r: &mut Reader<'_>) -> Result<u64, ParseError> {
    let head = r.u8("compression header")?;
    let n = usize::from(head & 7);
    if head & 0x80 == 0 || n == 0 {
        return Err(r.error("compression header", ParseErrorKind::BadTag(head)));
    }
    if head & 0x70 != 0 {
        return Err(r.error("compression algorithm", ParseErrorKind::Unsupported));
    }
    r.uint_be(n, "uncompressed size")
}
