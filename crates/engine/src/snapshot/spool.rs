//! Copies the rows of a query into a file as fast as the source sends them. A table that is locked while it is read is then
//! released without waiting for the sink.

use std::io;
use std::path::Path;
use std::sync::Arc;

use millstream_binlog::TableSchema;
use millstream_wire::{ColumnDefinition, Row, RowFormat, Rows};
use tokio::fs::{File, OpenOptions};
use tokio::io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt, BufReader, BufWriter};

use crate::snapshot::pool::Failure;
use crate::snapshot::reader::ROW_OVERHEAD;
use crate::snapshot::table_lock;

const BUFFER: usize = 256 << 10;

/// The rows of a prepared statement, each after its length. The file has no name, so it disappears with the process.
pub(crate) struct Spool {
    file: BufReader<File>,
    columns: Arc<[ColumnDefinition]>,
    /// Rows that are not read yet.
    left: u64,
}

fn failed(e: io::Error) -> Failure {
    Failure::Data(format!("cannot buffer the table's rows in the state directory ({e}); free disk space there"))
}

async fn create(dir: &Path) -> io::Result<File> {
    let path = dir.join(format!("scan-{:016x}.rows", fastrand::u64(..)));
    let file = OpenOptions::new().create_new(true).read(true).write(true).mode(0o600).open(&path).await?;
    tokio::fs::remove_file(&path).await?;
    Ok(file)
}

impl Spool {
    /// Reads all of `rows` into a file in `dir`.
    pub(crate) async fn fill(mut rows: Rows<'_>, schema: &TableSchema, dir: &Path) -> Result<Self, Failure> {
        let mut file = BufWriter::with_capacity(BUFFER, create(dir).await.map_err(failed)?);
        let (columns, mut left) = (rows.columns().into(), 0_u64);
        loop {
            let (some, _, last) =
                table_lock::next_rows(&mut rows, schema, u64::MAX, BUFFER).await.map_err(Failure::Read)?;
            for row in some {
                file.write_u64(u64::try_from(row.packet().len()).unwrap_or(u64::MAX)).await.map_err(failed)?;
                file.write_all(row.packet()).await.map_err(failed)?;
                left = left.saturating_add(1);
            }
            if last {
                break;
            }
        }
        file.flush().await.map_err(failed)?;
        let mut file = file.into_inner();
        file.rewind().await.map_err(failed)?;
        Ok(Self { file: BufReader::with_capacity(BUFFER, file), columns, left })
    }

    /// Like [`table_lock::next_rows`].
    pub(crate) async fn next_rows(
        &mut self,
        limit_rows: u64,
        limit_bytes: usize,
    ) -> Result<(Vec<Row>, usize, bool), Failure> {
        let (mut rows, mut bytes, end) = (Vec::new(), 0_usize, self.left.saturating_sub(limit_rows));
        while self.left > end && bytes < limit_bytes {
            let length = self.file.read_u64().await.map_err(failed)?;
            let mut packet = vec![0; usize::try_from(length).unwrap_or(0)];
            self.file.read_exact(&mut packet).await.map_err(failed)?;
            bytes = bytes.saturating_add(packet.len()).saturating_add(ROW_OVERHEAD);
            rows.push(Row::new(packet.into(), Arc::clone(&self.columns), RowFormat::Binary));
            self.left = self.left.saturating_sub(1);
        }
        Ok((rows, bytes, self.left == 0))
    }
}
