//! A temporary file of statements, which is printed forwards or backwards.

use std::fs::File;
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::thread::JoinHandle;

use super::Direction;
use crate::cli::binlog::error::Error;

/// The size of a read or write.
const BLOCK: usize = 1 << 20;

pub(super) struct Spool {
    /// For an undo, each statement is followed by its length.
    direction: Direction,
    /// It has no name, so no other user can read it, and a kill leaves nothing behind.
    file: Arc<File>,
    /// Writes the last block of the file while the next statements are built, and returns its buffer.
    writer: Option<JoinHandle<io::Result<Vec<u8>>>>,
    written: u64,
    /// The bytes after those in the file.
    tail: Vec<u8>,
}

impl Spool {
    pub(super) fn new(direction: Direction) -> Result<Self, Error> {
        let file = Arc::new(tempfile::tempfile().map_err(Error::Spool)?);
        Ok(Self { direction, file, writer: None, written: 0, tail: Vec::new() })
    }

    pub(super) const fn len(&self) -> u64 {
        self.written.saturating_add(self.tail.len() as u64)
    }

    pub(super) fn push(&mut self, statement: &[u8]) -> Result<(), Error> {
        self.append(statement)?;
        if self.direction == Direction::Undo {
            self.append(&(statement.len() as u64).to_le_bytes())?;
        }
        Ok(())
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.tail.extend_from_slice(bytes);
        if self.tail.len() < BLOCK {
            return Ok(());
        }

        let mut spare = self.finish_write()?;
        spare.clear();
        let end = self.len();
        let start = core::mem::replace(&mut self.written, end);
        let block = core::mem::replace(&mut self.tail, spare);

        let file = Arc::clone(&self.file);
        let write = move || file.write_all_at(&block, start).map(|()| block);
        self.writer = Some(std::thread::Builder::new().spawn(write).map_err(Error::Spool)?);
        Ok(())
    }

    fn finish_write(&mut self) -> Result<Vec<u8>, Error> {
        let Some(writer) = self.writer.take() else { return Ok(Vec::new()) };
        writer.join().unwrap_or_else(|_| Err(io::ErrorKind::Interrupted.into())).map_err(Error::Spool)
    }

    pub(super) fn truncate(&mut self, length: u64) -> Result<(), Error> {
        self.tail.truncate(size(self.written..length));
        if length < self.written {
            self.finish_write()?;
            self.written = length;
            self.file.set_len(length).map_err(Error::Spool)?;
        }
        Ok(())
    }

    /// Replaces the content of `bytes` with a range.
    fn read(&mut self, range: Range<u64>, bytes: &mut Vec<u8>) -> Result<(), Error> {
        self.finish_write()?;
        bytes.resize(size(range.start..range.end.min(self.written)), 0);
        self.file.read_exact_at(bytes, range.start).map_err(Error::Spool)?;

        let in_tail = size(self.written..range.start)..size(self.written..range.end);
        bytes.extend_from_slice(self.tail.get(in_tail).unwrap_or_default());
        Ok(())
    }

    fn visit(&mut self, range: Range<u64>, mut visit: impl FnMut(&[u8]) -> Result<(), Error>) -> Result<(), Error> {
        let mut block = Vec::new();
        for start in range.clone().step_by(BLOCK) {
            self.read(start..range.end.min(start.saturating_add(BLOCK as u64)), &mut block)?;
            visit(&block)?;
        }
        Ok(())
    }

    /// Appends a range of whole statements to `other`.
    pub(super) fn copy(&mut self, range: Range<u64>, other: &mut Self) -> Result<(), Error> {
        self.visit(range, |block| other.append(block))
    }

    pub(super) fn print(&mut self, out: &mut impl Write) -> Result<(), Error> {
        if self.direction == Direction::Replay {
            return self.visit(0..self.len(), |block| Ok(out.write_all(block)?));
        }

        let mut end = self.len();
        let mut block = Vec::new();
        while end > 0 {
            self.read(end.saturating_sub(BLOCK as u64)..end, &mut block)?;
            let mut rest = block.as_slice();

            while let Some((before, length)) = rest.split_last_chunk::<8>() {
                let length = u64::from_le_bytes(*length);
                let statement_end = end.saturating_sub(8);
                end = statement_end.saturating_sub(length);

                let Some(start) = before.len().checked_sub(size(0..length)) else {
                    self.visit(end..statement_end, |part| Ok(out.write_all(part)?))?;
                    break;
                };
                let (earlier, statement) = before.split_at(start);
                out.write_all(statement)?;
                rest = earlier;
            }
        }
        Ok(())
    }
}

/// The length of a range, which is 0 if it is reversed.
fn size(range: Range<u64>) -> usize {
    usize::try_from(range.end.saturating_sub(range.start)).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_of_any_size_come_back_in_either_order() {
        let mut rng = fastrand::Rng::with_seed(1);
        for direction in [Direction::Replay, Direction::Undo] {
            let mut spool = Spool::new(direction).unwrap();
            let mut kept = Vec::new();
            for byte in 0..60 {
                let before = spool.len();
                let statement =
                    vec![byte; rng.choice([0, 1, 1000, BLOCK / 3, BLOCK - 8, BLOCK - 12, BLOCK + 1]).unwrap()];
                spool.push(&statement).unwrap();
                if rng.u8(..4) == 0 { spool.truncate(before).unwrap() } else { kept.push(statement) }
            }

            let mut copy = Spool::new(direction).unwrap();
            spool.copy(0..spool.len(), &mut copy).unwrap();
            let mut printed = Vec::new();
            copy.print(&mut printed).unwrap();
            if direction == Direction::Undo {
                kept.reverse();
            }
            assert!(printed == kept.concat(), "{direction:?}");
        }
    }
}
