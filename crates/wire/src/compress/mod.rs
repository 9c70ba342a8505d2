//! The compressed protocol (`page_protocol_basic_compression`). After login, all traffic is wrapped in compressed
//! frames.
//!
//! ```text
//! u24 length of the body   u8 sequence   u24 length when inflated, 0: the body is stored as it is   body
//! ```
//!
//! Frame boundaries are independent of packet boundaries: a frame can contain many packets, or part of one. Both sides
//! share one frame sequence, which restarts with each command. The sequence ids of the packets inside are meaningless,
//! because servers reset them at each flush (`net_flush` in `sql-common/net_serv.cc`).

mod algorithm;

use bytes::{Buf, BytesMut};

use crate::codec::{ParseError, ParseErrorKind};
use crate::error::{Error, Kind};
use crate::packet::MAX_FRAME;
use algorithm::Algorithm;

/// Length of the frame header in bytes.
pub const HEADER_LEN: usize = 7;
/// Shorter payloads would not shrink, and are sent uncompressed (`MIN_COMPRESS_LENGTH`).
const MIN_LEN: usize = 50;
/// The limit on the first output allocation, regardless of the declared size.
const INITIAL_CAPACITY: usize = 64 * 1024;
const DURING: &str = "reading a compressed frame";

/// The compression algorithm used after login.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Compression {
    /// No compression.
    #[default]
    None,
    /// zlib, supported by all servers. Requires the `zlib` feature.
    Zlib,
    /// zstd, supported by MySQL 8.0.18 and later, but not by MariaDB. Requires the `zstd` feature.
    Zstd {
        /// Compression level for both directions, from 1 to 22. The usual value is 3.
        level: u8,
    },
}

impl Compression {
    /// Checks that the algorithm's feature is enabled and the level is valid.
    pub(crate) fn check(self) -> Result<(), Error> {
        match self {
            Self::Zlib if !cfg!(feature = "zlib") => Err(Error::usage("this build does not include zlib support")),
            Self::Zstd { .. } if !cfg!(feature = "zstd") => {
                Err(Error::usage("this build does not include zstd support"))
            }
            Self::Zstd { level } if !matches!(level, 1..=22) => {
                Err(Error::usage("the zstd level must be between 1 and 22"))
            }
            _ => Ok(()),
        }
    }
}

/// Encodes and decodes compressed frames. Tracks the sequence number, which client and server share within a command.
#[derive(Debug)]
pub struct CompressedFrames {
    algorithm: Algorithm,
    sequence: u8,
    /// No frame has been received since the last command.
    fresh: bool,
    /// The next frame may have any sequence id.
    any_order: bool,
}

impl CompressedFrames {
    /// Creates a codec for a session that has completed login. With [`Compression::None`], it writes uncompressed
    /// frames and cannot decompress any.
    ///
    /// # Errors
    /// Fails if the algorithm's feature is not enabled in this build, or if the level is invalid.
    pub fn new(compression: Compression) -> Result<Self, Error> {
        compression.check()?;
        Ok(Self { algorithm: Algorithm::new(compression)?, sequence: 0, fresh: true, any_order: false })
    }

    /// Begins a new command: its first frame has number 0.
    pub fn begin_command(&mut self) {
        self.sequence = 0;
        self.fresh = true;
        self.any_order = false;
    }

    /// Accepts any sequence number on the next frame. Use this to read the response to a command that was only partly
    /// sent.
    pub fn skip_order_check(&mut self) {
        self.any_order = true;
    }

    /// Appends `bytes` (packets, whole or in part) to `out` as one or more frames.
    pub fn encode(&mut self, bytes: &[u8], out: &mut Vec<u8>) {
        for chunk in bytes.chunks(MAX_FRAME) {
            let (body, inflated) = match chunk.len() {
                ..MIN_LEN => (chunk, 0),
                len => self.algorithm.deflate(chunk).map_or((chunk, 0), |body| (body, len)),
            };
            let [a, b, c, ..] = body.len().to_le_bytes();
            let [d, e, f, ..] = inflated.to_le_bytes();
            out.extend_from_slice(&[a, b, c, self.sequence, d, e, f]);
            out.extend_from_slice(body);
            self.sequence = self.sequence.wrapping_add(1);
        }
    }

    /// Appends `bytes` to `out` as out-of-band frames. Their sequence numbers start at 0, and the next expected
    /// sequence number does not change.
    pub fn encode_apart(&mut self, bytes: &[u8], out: &mut Vec<u8>) {
        let due = core::mem::replace(&mut self.sequence, 0);
        self.encode(bytes, out);
        self.sequence = due;
    }

    /// If `frames` starts with a complete frame, removes it and appends its decompressed contents to `out`. Returns
    /// whether there was a complete frame.
    ///
    /// The length in the header is not trusted for allocation. The buffer grows with the output, to at most the largest
    /// of 64 KiB, 8 times the body size, and twice the output so far.
    ///
    /// # Errors
    /// Fails if frames are out of order, or if the body does not decompress to exactly the declared length. The stream
    /// is unusable after an error.
    pub fn decode(&mut self, frames: &mut BytesMut, out: &mut BytesMut) -> Result<bool, Error> {
        let Some(&[a, b, c, sequence, d, e, f]) = frames.first_chunk::<HEADER_LEN>() else {
            return Ok(false);
        };
        let len = u24(a, b, c);
        // A server that closes an idle session sends its error with sequence id 0.
        if sequence != self.sequence && !self.any_order && !(self.fresh && sequence == 0) {
            return Err(Error::new(Kind::OutOfOrder { expected: self.sequence, got: sequence }));
        }
        if frames.len().saturating_sub(HEADER_LEN) < len {
            return Ok(false);
        }

        frames.advance(HEADER_LEN);
        self.sequence = sequence.wrapping_add(1);
        self.fresh = false;
        self.any_order = false;

        let body = frames.split_to(len);
        match u24(d, e, f) {
            0 if out.is_empty() => *out = body,
            0 => out.extend_from_slice(&body),
            inflated => self
                .inflate(&body, inflated, out)
                .map_err(|kind| Error::malformed(DURING, ParseError::new("body", kind, body.len())))?,
        }
        Ok(true)
    }

    fn inflate(&mut self, body: &[u8], len: usize, out: &mut BytesMut) -> Result<(), ParseErrorKind> {
        let start = out.len();
        let mut rest = body;
        let mut done = 0usize;
        self.algorithm.begin()?;

        loop {
            let room = INITIAL_CAPACITY.max(body.len().saturating_mul(8)).max(done.saturating_mul(2)).min(len);
            out.resize(start.saturating_add(room), 0);
            let into = out.get_mut(start.saturating_add(done)..).unwrap_or_default();
            let step = self.algorithm.inflate(rest, into)?;
            rest = rest.get(step.read..).unwrap_or_default();
            done = done.saturating_add(step.written);

            match step.ended {
                true if done == len && rest.is_empty() => return Ok(()),
                true => return Err(ParseErrorKind::BadLength),
                // No progress: the body is truncated, or holds more than it declares.
                false if step.read == 0 && step.written == 0 => return Err(ParseErrorKind::BadLength),
                false => {}
            }
        }
    }

    /// The number of bytes that `frames` must contain before [`decode`](Self::decode) can decode a frame. Use it as a
    /// hint for sizing reads.
    #[must_use]
    pub fn needed(&self, frames: &[u8]) -> usize {
        match frames.first_chunk::<HEADER_LEN>() {
            Some(&[a, b, c, ..]) => u24(a, b, c).saturating_add(HEADER_LEN),
            None => HEADER_LEN,
        }
    }
}

fn u24(a: u8, b: u8, c: u8) -> usize {
    usize::from(a) | usize::from(b) << 8 | usize::from(c) << 16
}

#[cfg(test)]
mod tests;
