//! Buffers the rows of a full table scan in a file, so that the source's locks do not depend on the scan's consumer.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use millstream_binlog::TableSchema;
use millstream_wire::{ColumnDefinition, Row, RowFormat, Rows};
use tokio::time::{Instant, sleep};

use crate::counter::decrease;
use crate::snapshot::chunk::ROW_OVERHEAD;
use crate::snapshot::failure::JobError;
use crate::snapshot::row_file::{RowFile, RowReader};
use crate::snapshot::table_lock;

const BUFFER: usize = 256 << 10;
/// After this long without a request for rows, the scan continues into the file.
const STALLED: Duration = Duration::from_secs(3);
/// After this long without a request for rows, a scan that has no disk space is cancelled.
const CANCELLED: Duration = Duration::from_secs(30);
/// For a slow consumer, at least this many bytes are read in each period. The server would otherwise time out.
const LEAST: (usize, Duration) = (4 << 20, Duration::from_secs(5));
/// The disk space that is always left for checkpoints.
const RESERVE: u64 = 256 << 20;
const POLL: Duration = Duration::from_millis(250);

/// Rows, their size in bytes, and whether they are the last ones.
type Batch = (Vec<Row>, usize, bool);

/// The rows that were read ahead of the consumer.
pub(crate) struct Spool<'s> {
    schema: &'s TableSchema,
    dir: &'s Path,
    columns: Arc<[ColumnDefinition]>,
    /// Exists while it has undelivered rows.
    file: Option<(RowFile, RowReader)>,
    file_bytes: u64,
    /// The undelivered rows in the file.
    left: u64,
    /// Whether the source has sent all rows.
    is_read: bool,
    /// The start of the current period of [`LEAST`], and the bytes read in it.
    period: (Instant, usize),
}

#[derive(Debug, PartialEq, Eq)]
enum Step {
    Wait,
    ReadAhead,
    Cancel,
}

/// Decides what a scan does after it has `waited` for its consumer. A stall may use half of the disk space. The minimum
/// rate may use more, so that the scan survives while the consumer works off the file.
fn step(waited: Duration, is_too_slow: bool, file_bytes: u64, free_bytes: u64) -> Step {
    let leaves = |bytes: u64| free_bytes > bytes.max(RESERVE);
    if waited >= STALLED && leaves(file_bytes) {
        Step::ReadAhead
    } else if waited >= CANCELLED {
        Step::Cancel
    } else if is_too_slow && leaves(file_bytes / 4) {
        Step::ReadAhead
    } else {
        Step::Wait
    }
}

fn failed(e: io::Error) -> JobError {
    JobError::Data(format!("cannot buffer the table's rows in the state directory ({e}); free disk space there"))
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Result<T, JobError> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other).flatten().map_err(failed)
}

impl<'s> Spool<'s> {
    /// Creates an empty buffer for the result of a prepared statement. Its file will be in `dir`.
    pub(crate) fn new(rows: &Rows<'_>, schema: &'s TableSchema, dir: &'s Path) -> Self {
        let columns = rows.columns().into();
        let period = (Instant::now(), 0);
        Self { schema, dir, columns, file: None, file_bytes: 0, left: 0, is_read: false, period }
    }

    /// Reads all rows as fast as the source sends them.
    pub(crate) async fn fill(&mut self, rows: &mut Rows<'_>) -> Result<(), JobError> {
        while !self.is_read {
            self.read_ahead(rows).await?;
        }
        Ok(())
    }

    /// Waits for the consumer's next request, and reads ahead if that takes too long. Returns `None` once the source
    /// has sent all rows: release the connection then, and continue with [`Self::buffered_rows`].
    pub(crate) async fn wait_for<T>(
        &mut self,
        rows: &mut Rows<'_>,
        request: impl Future<Output = T>,
    ) -> Result<Option<T>, JobError> {
        let since = Instant::now();
        let mut request = core::pin::pin!(request);
        while !self.is_read {
            let is_too_slow = self.period.0.elapsed() >= LEAST.1;
            let step = step(since.elapsed(), is_too_slow, self.file_bytes, self.free_bytes());
            match step {
                Step::Wait => {}
                Step::Cancel => return Err(JobError::Stalled),
                Step::ReadAhead => match self.read_ahead(rows).await {
                    Err(JobError::Data(_)) => return Err(JobError::Stalled),
                    Ok(()) if is_too_slow => continue,
                    read => read?,
                },
            }
            tokio::select! {
                biased;
                request = &mut request => return Ok(Some(request)),
                () = core::future::ready(()), if step == Step::ReadAhead => {}
                () = sleep(POLL) => {}
            }
        }
        Ok(None)
    }

    fn free_bytes(&self) -> u64 {
        let disk = rustix::fs::statvfs(self.dir).ok().filter(|disk| disk.f_blocks > 0);
        disk.map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize))
    }

    async fn read(&mut self, rows: &mut Rows<'_>, limit_rows: u64, limit_bytes: usize) -> Result<Batch, JobError> {
        let batch = table_lock::next_rows(rows, self.schema, limit_rows, limit_bytes).await.map_err(JobError::Read)?;
        self.period.1 = self.period.1.saturating_add(batch.1);
        self.is_read = batch.2;
        if self.period.1 >= LEAST.0 {
            self.period = (Instant::now(), 0);
        }
        Ok(batch)
    }

    async fn read_ahead(&mut self, rows: &mut Rows<'_>) -> Result<(), JobError> {
        let (some, bytes, _) = self.read(rows, u64::MAX, BUFFER).await?;
        self.left = self.left.saturating_add(some.len() as u64);
        self.file_bytes = self.file_bytes.saturating_add(bytes as u64);
        let file = self.file.take();
        let path = self.dir.join(format!("scan-{:016x}.rows", fastrand::u64(..)));
        let write = move || {
            let (mut file, reader) = file.map_or_else(|| RowFile::unlinked(path), Ok)?;
            some.iter().try_for_each(|row| file.write(row.packet().to_vec()))?;
            file.flush().map(|()| (file, reader))
        };
        self.file = Some(blocking(write).await?);
        Ok(())
    }

    /// Like [`table_lock::next_rows`], but returns buffered rows first.
    pub(crate) async fn next_rows(
        &mut self,
        rows: &mut Rows<'_>,
        limit_rows: u64,
        limit_bytes: usize,
    ) -> Result<Batch, JobError> {
        if self.left == 0 {
            self.read(rows, limit_rows, limit_bytes).await
        } else {
            self.buffered_rows(limit_rows, limit_bytes).await
        }
    }

    /// Like [`Self::next_rows`], but only from the file.
    pub(crate) async fn buffered_rows(&mut self, limit_rows: u64, limit_bytes: usize) -> Result<Batch, JobError> {
        let mut file = self.file.take();
        let columns = Arc::clone(&self.columns);
        let count = self.left.min(limit_rows);
        let read = move || {
            let mut rows = Vec::new();
            let mut bytes = 0_usize;
            while (rows.len() as u64) < count && bytes < limit_bytes {
                let packet = file.as_mut().ok_or(io::ErrorKind::BrokenPipe)?.1.read()?;
                bytes = bytes.saturating_add(packet.len()).saturating_add(ROW_OVERHEAD);
                rows.push(Row::new(packet, Arc::clone(&columns), RowFormat::Binary));
            }
            Ok((file, rows, bytes))
        };
        let (file, rows, bytes) = blocking(read).await?;
        decrease(&mut self.left, rows.len() as u64);
        (self.file, self.file_bytes) = if self.left == 0 { (None, 0) } else { (file, self.file_bytes) };
        Ok((rows, bytes, self.left == 0 && self.is_read))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stalled_scan_is_buffered_while_space_allows_and_then_cancelled() {
        for (seconds, is_too_slow, file_gib, free_gib, want) in [
            (1, false, 0, 10, Step::Wait),
            (1, true, 0, 10, Step::ReadAhead),
            (3, false, 0, 10, Step::ReadAhead),
            (600, false, 4, 6, Step::ReadAhead),
            (10, false, 5, 5, Step::Wait),
            (10, true, 5, 5, Step::ReadAhead),
            (10, true, 8, 2, Step::Wait),
            (30, true, 5, 5, Step::Cancel),
            (30, false, 0, 0, Step::Cancel),
        ] {
            let got = step(Duration::from_secs(seconds), is_too_slow, file_gib << 30, free_gib << 30);
            assert_eq!(got, want, "{seconds} s, {file_gib} GiB used, {free_gib} GiB free");
        }
    }
}
