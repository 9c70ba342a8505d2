//! Buffers the row events of prepared XA transactions: in memory up to a share of the budget, and beyond that in files
//! in the state directory. The files are removed when the transaction commits or rolls back, and at the next start.

use std::fs::{self};
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use crate::counter::decrease;
use crate::snapshot::row_file::{RowFile, RowReader};

/// The memory overhead of a buffered event in bytes.
const EVENT_OVERHEAD: usize = 48;

/// The memory budget and the spill directory for buffered rows.
#[derive(Debug)]
pub(crate) struct XaBuffer {
    dir: PathBuf,
    limit: usize,
    used: usize,
    files: u64,
}

impl XaBuffer {
    /// Creates a buffer that uses up to `limit` bytes of memory and then spills to `dir`. Removes spill files of
    /// earlier runs.
    pub(crate) fn new(dir: &Path, limit: usize) -> io::Result<Self> {
        match fs::read_dir(dir) {
            Ok(entries) => {
                for entry in entries {
                    let path = entry?.path();
                    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
                    if name.starts_with("xa-") && path.extension().is_some_and(|end| end == "rows") {
                        fs::remove_file(&path)?;
                    }
                }
            }
            Err(e) if e.kind() == io::ErrorKind::NotFound => {}
            Err(e) => return Err(e),
        }
        Ok(Self { dir: dir.to_owned(), limit, used: 0, files: 0 })
    }

    /// A buffer with the same limit for the catch-up cursor. Its files get other names.
    pub(super) fn fork(&self) -> Self {
        Self { dir: self.dir.clone(), limit: self.limit, used: 0, files: 1 << 63 }
    }

    /// Frees the memory and the file of rows that are no longer needed.
    pub(crate) fn release(&mut self, rows: Rows) {
        decrease(&mut self.used, rows.memory);
        drop(rows);
    }

    #[cfg(test)]
    pub(crate) const fn used(&self) -> usize {
        self.used
    }
}

/// Events of one transaction, in order.
#[derive(Debug, Default)]
pub(crate) struct Rows {
    events: Vec<Bytes>,
    memory: usize,
    /// If set, all events are in this file.
    spilled: Option<RowFile>,
    count: u64,
    /// The numbers of the events that were rolled back, ascending.
    undone: Vec<core::ops::Range<u64>>,
}

impl Rows {
    pub(crate) const fn count(&self) -> u64 {
        self.count
    }

    /// Makes readers skip all but the first `count` of the events so far.
    pub(crate) fn undo(&mut self, count: u64) {
        while self.undone.pop_if(|range| range.start >= count).is_some() {}
        self.undone.push(count..self.count);
    }

    fn is_undone(&self, number: u64) -> bool {
        let after = self.undone.partition_point(|range| range.start <= number);
        after.checked_sub(1).and_then(|last| self.undone.get(last)).is_some_and(|range| range.contains(&number))
    }

    /// Whether the events are in a file.
    pub(crate) const fn is_spilled(&self) -> bool {
        self.spilled.is_some()
    }

    pub(crate) fn push(&mut self, event: Bytes, buffer: &mut XaBuffer) -> io::Result<()> {
        self.count = self.count.saturating_add(1);
        let need = event.len().saturating_add(EVENT_OVERHEAD);
        if self.spilled.is_none() && buffer.used.saturating_add(need) > buffer.limit {
            buffer.files = buffer.files.saturating_add(1);
            let mut spilled = RowFile::create(buffer.dir.join(format!("xa-{}.rows", buffer.files)))?;
            for event in core::mem::take(&mut self.events) {
                spilled.write(event.into())?;
            }
            decrease(&mut buffer.used, core::mem::take(&mut self.memory));
            self.spilled = Some(spilled);
        }

        if let Some(spilled) = &mut self.spilled {
            return spilled.write(event.into());
        }

        buffer.used = buffer.used.saturating_add(need);
        self.memory = self.memory.saturating_add(need);
        self.events.push(event);
        Ok(())
    }

    /// Closes the spill file after the last event.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        self.spilled.as_mut().map_or(Ok(()), RowFile::finish)
    }
}

/// Reads finished [`Rows`] from their first event.
#[derive(Debug, Default)]
pub(crate) struct Cursor {
    next: usize,
    file: Option<RowReader>,
}

impl Cursor {
    /// The next event of `rows`; `None` at their end.
    pub(crate) fn next(&mut self, rows: &Rows) -> io::Result<Option<Bytes>> {
        while rows.is_undone(u64::try_from(self.next).unwrap_or(u64::MAX)) {
            self.read(rows)?;
        }
        self.read(rows)
    }

    fn read(&mut self, rows: &Rows) -> io::Result<Option<Bytes>> {
        let number = self.next;
        self.next = number.saturating_add(1);

        let Some(spilled) = &rows.spilled else { return Ok(rows.events.get(number).cloned()) };
        let file = match &mut self.file {
            Some(file) => file,
            None => self.file.insert(spilled.open()?),
        };
        if u64::try_from(number).unwrap_or(u64::MAX) >= rows.count {
            return Ok(None);
        }
        file.read().map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(rows: &Rows) -> Vec<Bytes> {
        let mut cursor = Cursor::default();
        core::iter::from_fn(|| cursor.next(rows).unwrap()).collect()
    }

    fn files(dir: &Path) -> usize {
        fs::read_dir(dir).unwrap().count()
    }

    #[test]
    fn events_over_the_memory_limit_are_spilled_and_read_in_order() {
        let dir = tempfile::tempdir().unwrap();
        let mut buffer = XaBuffer::new(dir.path(), 1_000).unwrap();
        let events: Vec<Bytes> = (0..40u8).map(|n| vec![n; usize::from(n)].into()).collect();
        let mut small = Rows::default();
        small.push(events[3].clone(), &mut buffer).unwrap();
        let mut large = Rows::default();
        for event in &events {
            large.push(event.clone(), &mut buffer).unwrap();
        }
        large.finish().unwrap();
        small.finish().unwrap();
        assert!(large.is_spilled() && !small.is_spilled() && large.count() == 40);
        assert_eq!((buffer.used(), files(dir.path())), (3 + EVENT_OVERHEAD, 1));
        assert_eq!(read(&large), events);
        assert_eq!(read(&large), events, "as often as it is needed");
        assert_eq!(read(&small), [events[3].clone()]);
        buffer.release(large);
        buffer.release(small);
        assert_eq!((buffer.used(), files(dir.path())), (0, 0));
    }

    #[test]
    fn files_of_an_earlier_run_are_removed_and_others_stay() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["xa-1.rows", "xa-77.rows", "millstream.redb", "xa-notes"] {
            fs::write(dir.path().join(name), b"x").unwrap();
        }
        XaBuffer::new(dir.path(), 1).unwrap();
        assert_eq!(files(dir.path()), 2);
        XaBuffer::new(&dir.path().join("not there"), 1).unwrap();
    }

    #[test]
    fn a_file_shows_no_value_and_cannot_be_modified() {
        let dir = tempfile::tempdir().unwrap();
        let mut buffer = XaBuffer::new(dir.path(), 0).unwrap();
        let mut rows = Rows::default();
        rows.push(Bytes::from_static(b"a secret value"), &mut buffer).unwrap();
        rows.finish().unwrap();
        let path = dir.path().join("xa-1.rows");
        let mut stored = fs::read(&path).unwrap();
        assert!(!stored.windows(6).any(|part| part == b"secret"));
        stored[5] ^= 1;
        fs::write(&path, &stored).unwrap();
        assert!(Cursor::default().next(&rows).is_err());
    }

    #[test]
    fn a_truncated_file_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let mut buffer = XaBuffer::new(dir.path(), 0).unwrap();
        let mut rows = Rows::default();
        rows.push(vec![1; 100].into(), &mut buffer).unwrap();
        rows.finish().unwrap();
        let path = dir.path().join("xa-1.rows");
        let whole = fs::read(&path).unwrap();
        for end in 0..whole.len() {
            fs::write(&path, &whole[..end]).unwrap();
            assert!(Cursor::default().next(&rows).is_err(), "{end}");
        }
    }
}
