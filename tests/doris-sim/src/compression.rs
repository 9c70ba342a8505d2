//! The header `compress_type`, as the BE's `LoadUtil::parse_format` and its line reader treat it.

use std::io::Read as _;

use super::http1::Head;
use super::load_headers::{Format, given};
use super::options::Release;
use super::refusal::{Refusal, refuse};

/// A compression that the simulator reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Codec {
    Gzip,
    Lz4Frame,
}

/// The compression of a load's body. It is read before the transaction begins.
pub(crate) fn codec(head: &Head, format: Format, release: Release) -> Result<Option<Codec>, Refusal> {
    let Some(name) = given(head, "compress_type").filter(|_| format != Format::Arrow) else { return Ok(None) };
    // Doris added compressed JSON loads in March 2025. Only 4.0 is known to support them.
    if format == Format::Json && release < Release::V4_0 {
        return Err(Refusal::not_supported("compress data of JSON format is not supported."));
    }
    match name.to_ascii_lowercase().as_str() {
        "gz" => Ok(Some(Codec::Gzip)),
        "lz4" => Ok(Some(Codec::Lz4Frame)),
        "lz4frame" if release >= Release::V4_0 => Ok(Some(Codec::Lz4Frame)),
        "lzo" | "lzop" | "bz2" | "lz4_block" | "snappy_block" | "deflate" => {
            Err(Refusal::open(format!("read compress_type={name}")))
        }
        _ if format == Format::Json => Ok(None),
        _ => {
            let format = head.header("format").unwrap_or("");
            refuse("DATA_FILE_TYPE_ERROR", format!("unknown data format, format={format}"))
        }
    }
}

impl Codec {
    /// Returns the uncompressed body, or the load's error message.
    pub(crate) fn decompress(self, body: &[u8]) -> Result<Vec<u8>, String> {
        let mut plain = Vec::new();
        self.decoder(body)?.read_to_end(&mut plain).map_err(|error| self.message(&error))?;
        Ok(plain)
    }

    /// Like [`Self::decompress`], but in chunks, so that a large body neither fills memory nor blocks other requests.
    pub(crate) async fn decompress_chunks(self, body: &[u8], mut consume: impl FnMut(&[u8])) -> Result<(), String> {
        let (mut decoder, mut chunk) = (self.decoder(body)?, vec![0; 1 << 20]);
        while let length @ 1.. = decoder.read(&mut chunk).map_err(|error| self.message(&error))? {
            consume(&chunk[..length]);
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    fn decoder(self, body: &[u8]) -> Result<Box<dyn std::io::Read + Send + '_>, String> {
        match self {
            Self::Gzip => Ok(Box::new(flate2::read::MultiGzDecoder::new(body))),
            Self::Lz4Frame if body.len() < 15 => Err(format!(
                "[INTERNAL_ERROR]Lz4 header size is between 7 and 15 bytes. but input size is only: {}",
                body.len()
            )),
            // The decoder accepts a frame that is truncated between two blocks, so `Cut` turns EOF into an error.
            Self::Lz4Frame => Ok(Box::new(lz4_flex::frame::FrameDecoder::new(body.chain(Cut)))),
        }
    }

    fn message(self, error: &std::io::Error) -> String {
        let text = match (error.kind(), self) {
            (std::io::ErrorKind::UnexpectedEof | CUT, _) => "Compressed file has been truncated, which is not allowed",
            (_, Self::Gzip) => "Failed to do gzip decompress. return code: -3",
            (_, Self::Lz4Frame) => "Decompression error: ERROR_decompressionFailed",
        };
        format!("[INTERNAL_ERROR]{text}")
    }
}

const CUT: std::io::ErrorKind = std::io::ErrorKind::ConnectionAborted;

/// Fails every read.
struct Cut;

impl std::io::Read for Cut {
    fn read(&mut self, _: &mut [u8]) -> std::io::Result<usize> {
        Err(CUT.into())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn a_truncated_body_fails_the_load() {
        let text = "1,a\n".repeat(100).into_bytes();
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        let mut lz4 = lz4_flex::frame::FrameEncoder::new(Vec::new());
        gzip.write_all(&text).unwrap();
        lz4.write_all(&text).unwrap();
        for (codec, body) in [(Codec::Gzip, gzip.finish().unwrap()), (Codec::Lz4Frame, lz4.finish().unwrap())] {
            assert_eq!(codec.decompress(&body).unwrap(), text);
            for length in 15..body.len() {
                assert!(codec.decompress(&body[..length]).unwrap_err().contains("truncated"), "{codec:?}, {length}");
            }
            assert!(codec.decompress(&text).is_err());
        }
    }
}
