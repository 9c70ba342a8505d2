//! zstd decompression, enabled by the `zstd` feature. Without the feature, a [`Context`] cannot be created.

use std::io;

#[cfg(feature = "zstd")]
use ::zstd::zstd_safe::{DCtx, ErrorCode, InBuffer, OutBuffer, get_error_name};

/// A decompression context that is reused across payloads.
#[cfg(feature = "zstd")]
pub(crate) struct Context(DCtx<'static>);

#[cfg(not(feature = "zstd"))]
pub(crate) enum Context {}

/// The result of one decompression step.
pub(crate) struct Step {
    /// Input bytes consumed.
    pub(crate) read: usize,
    /// Output bytes produced.
    pub(crate) written: usize,
    /// Whether the current frame is incomplete. Another frame may follow a complete one.
    pub(crate) frame_open: bool,
}

#[cfg(feature = "zstd")]
#[cold]
fn failed(code: ErrorCode) -> io::Error {
    io::Error::other(get_error_name(code))
}

#[cfg(feature = "zstd")]
impl Context {
    pub(crate) fn create() -> io::Result<Self> {
        DCtx::try_create().map(Self).ok_or_else(|| io::ErrorKind::OutOfMemory.into())
    }

    /// Discards any partly decompressed frame.
    pub(crate) fn begin(&mut self) -> io::Result<()> {
        self.0.init().map(drop).map_err(failed)
    }

    /// Decompresses all frames of `input` in one call. Returns the output length, or `None` on failure.
    pub(crate) fn whole(&mut self, input: &[u8], output: &mut [u8]) -> Option<usize> {
        self.0.decompress(output, input).ok()
    }

    pub(crate) fn step(&mut self, input: &[u8], output: &mut [u8]) -> io::Result<Step> {
        let mut input = InBuffer::around(input);
        let mut output = OutBuffer::around(output);
        // 0: the frame is complete and flushed.
        let remaining = self.0.decompress_stream(&mut output, &mut input).map_err(failed)?;
        Ok(Step { read: input.pos(), written: output.pos(), frame_open: remaining != 0 })
    }
}

#[cfg(not(feature = "zstd"))]
#[allow(clippy::needless_pass_by_ref_mut, reason = "as with the feature")]
impl Context {
    pub(crate) fn create() -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(crate) fn begin(&mut self) -> io::Result<()> {
        match *self {}
    }

    pub(crate) fn whole(&mut self, _input: &[u8], _output: &mut [u8]) -> Option<usize> {
        match *self {}
    }

    pub(crate) fn step(&mut self, _input: &[u8], _output: &mut [u8]) -> io::Result<Step> {
        match *self {}
    }
}

#[cfg(all(test, not(feature = "zstd")))]
mod tests {
    use crate::event::{EventBody, PayloadReader};
    use crate::{BinlogFile, DecoderOptions, EventDecoder};

    #[test]
    fn without_zstd_a_compressed_transaction_is_unsupported() {
        let log = include_bytes!("../tests/fixtures/compression-zstd.bin");
        let mut file = BinlogFile::new(&log[..], 1 << 20).unwrap();
        let mut decoder = EventDecoder::new(DecoderOptions::default());
        let mut refused = 0;
        while let Some(raw) = file.next().unwrap() {
            if let EventBody::TransactionPayload(payload) = decoder.decode(raw.bytes).unwrap().body {
                let error = PayloadReader::new(1 << 20, 1 << 20).open(&payload).err().unwrap();
                assert!(error.is_unsupported() && error.to_string().contains("feature `zstd`"), "{error}");
                refused += 1;
            }
        }
        assert!(refused > 0);
    }
}
