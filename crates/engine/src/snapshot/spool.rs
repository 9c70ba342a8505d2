//! Copies the rows of a query into a file as fast as the source sends them. A table that is locked while it is read is then
//! released without waiting for the sink.

use std::io;
use std::path::Path;
use std::sync::Arc;

use millstream_binlog::TableSchema;
use millstream_wire::{ColumnDefinition, Row, RowFormat, Rows};

use crate::snapshot::pool::Failure;
use crate::snapshot::reader::ROW_OVERHEAD;
use crate::snapshot::row_file::{RowFile, RowReader};
use crate::snapshot::table_lock;

const BUFFER: usize = 256 << 10;

/// The result of a prepared statement, buffered in a file.
pub(crate) struct Spool {
    /// The reader of the buffered rows; `None` after a read has failed.
    reader: Option<RowReader>,
    columns: Arc<[ColumnDefinition]>,
    /// Rows that are not read yet.
    left: u64,
}

fn failed(e: io::Error) -> Failure {
    Failure::Data(format!("cannot buffer the table's rows in the state directory ({e}); free disk space there"))
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Result<T, Failure> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other).flatten().map_err(failed)
}

impl Spool {
    /// Reads all of `rows` into a file in `dir`.
    pub(crate) async fn fill(mut rows: Rows<'_>, schema: &TableSchema, dir: &Path) -> Result<Self, Failure> {
        let path = dir.join(format!("scan-{:016x}.rows", fastrand::u64(..)));
        let (mut file, reader) = blocking(|| RowFile::unlinked(path)).await?;
        let (columns, mut left) = (rows.columns().into(), 0_u64);
        loop {
            let (some, _, last) =
                table_lock::next_rows(&mut rows, schema, u64::MAX, BUFFER).await.map_err(Failure::Read)?;
            left = left.saturating_add(some.len() as u64);
            file = blocking(move || some.iter().try_for_each(|row| file.write(row.packet().to_vec())).map(|()| file))
                .await?;
            if last {
                blocking(move || file.finish()).await?;
                return Ok(Self { reader: Some(reader), columns, left });
            }
        }
    }

    /// Like [`table_lock::next_rows`].
    pub(crate) async fn next_rows(
        &mut self,
        limit_rows: u64,
        limit_bytes: usize,
    ) -> Result<(Vec<Row>, usize, bool), Failure> {
        let (reader, columns, count) = (self.reader.take(), Arc::clone(&self.columns), self.left.min(limit_rows));
        let read = move || {
            let (mut reader, mut rows, mut bytes) = (reader.ok_or(io::ErrorKind::BrokenPipe)?, Vec::new(), 0_usize);
            while (rows.len() as u64) < count && bytes < limit_bytes {
                let packet = reader.read()?;
                bytes = bytes.saturating_add(packet.len()).saturating_add(ROW_OVERHEAD);
                rows.push(Row::new(packet, Arc::clone(&columns), RowFormat::Binary));
            }
            Ok((reader, rows, bytes))
        };
        let (reader, rows, bytes) = blocking(read).await?;
        (self.reader, self.left) = (Some(reader), self.left.saturating_sub(rows.len() as u64));
        Ok((rows, bytes, self.left == 0))
    }
}
