//! An encrypted temporary file for raw rows.
//!
//! Raw rows contain the values of excluded and masked columns, so each file is encrypted with its own key, which exists
//! only in memory. A record consists of a four-byte length, the ciphertext and an authentication tag.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::PathBuf;
use std::sync::Arc;

use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use bytes::Bytes;
use zeroize::Zeroizing;

use crate::checkpoint::FileBackend;

const BUFFER: usize = 64 << 10;

/// The file is removed when this is dropped.
#[derive(Debug)]
pub(crate) struct RowFile {
    path: PathBuf,
    file: Option<BufWriter<File>>,
    key: Arc<LessSafeKey>,
    written: u64,
}

/// Reads the records in order, once they are flushed.
#[derive(Debug)]
pub(crate) struct RowReader {
    file: BufReader<File>,
    key: Arc<LessSafeKey>,
    read: u64,
}

/// Uses the record number as the nonce. Each record is encrypted once, so no nonce repeats under one key.
fn next_nonce(number: &mut u64) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce.iter_mut().zip(number.to_le_bytes()).for_each(|(to, byte)| *to = byte);
    *number = number.saturating_add(1);
    Nonce::assume_unique_for_key(nonce)
}

impl Drop for RowFile {
    fn drop(&mut self) {
        drop(fs::remove_file(&self.path));
    }
}

impl RowFile {
    pub(crate) fn create(path: PathBuf) -> io::Result<Self> {
        let mut secret = Zeroizing::new([0; 32]);
        getrandom::fill(&mut *secret).map_err(|e| io::Error::other(e.to_string()))?;
        let key = Arc::new(LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &*secret).map_err(io::Error::other)?));
        let file = BufWriter::with_capacity(BUFFER, FileBackend::create_private(&path)?);
        Ok(Self { path, file: Some(file), key, written: 0 })
    }

    /// Creates a file and its only reader, then unlinks the file so that it cannot outlive the process.
    pub(crate) fn unlinked(path: PathBuf) -> io::Result<(Self, RowReader)> {
        let file = Self::create(path)?;
        let reader = file.open()?;
        fs::remove_file(&file.path)?;
        Ok((file, reader))
    }

    pub(crate) fn write(&mut self, mut record: Vec<u8>) -> io::Result<()> {
        let Some(file) = &mut self.file else { return Err(io::ErrorKind::InvalidInput.into()) };
        let nonce = next_nonce(&mut self.written);
        let tag = self.key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut record).map_err(io::Error::other)?;
        let length = u32::try_from(record.len().saturating_add(tag.as_ref().len()));
        file.write_all(&length.map_err(|_| io::Error::from(io::ErrorKind::InvalidInput))?.to_le_bytes())?;
        file.write_all(&record)?;
        file.write_all(tag.as_ref())
    }

    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.file.as_mut().map_or(Ok(()), Write::flush)
    }

    /// Flushes and closes the file.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        self.file.take().map_or(Ok(()), |mut file| file.flush())
    }

    pub(crate) fn open(&self) -> io::Result<RowReader> {
        Ok(RowReader {
            file: BufReader::with_capacity(BUFFER, File::open(&self.path)?),
            key: Arc::clone(&self.key),
            read: 0,
        })
    }
}

impl RowReader {
    pub(crate) fn read(&mut self) -> io::Result<Bytes> {
        let mut length = [0; 4];
        self.file.read_exact(&mut length)?;
        let length = u64::from(u32::from_le_bytes(length));
        // A damaged length must not cause a large allocation.
        if length > BUFFER as u64 && length > self.file.get_ref().metadata()?.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let mut record = vec![0; usize::try_from(length).unwrap_or(0)];
        self.file.read_exact(&mut record)?;
        let opened = self.key.open_in_place(next_nonce(&mut self.read), Aad::empty(), &mut record);
        let length = opened.map_err(|_| io::Error::new(io::ErrorKind::InvalidData, "the file was modified"))?.len();
        record.truncate(length);
        Ok(record.into())
    }
}
