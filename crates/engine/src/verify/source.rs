//! The source connection for verification. Each read happens between a low and a high watermark, as in a snapshot.

use std::collections::BTreeSet;
use std::sync::Arc;

use millstream_binlog::TableSchema;
use millstream_wire::{Connection, Row};
use tokio::sync::mpsc;

use crate::key::KeyRange;
use crate::schema::catalog::{self, CatalogTable};
use crate::schema::exact;
use crate::schema::ident::quoted;
use crate::snapshot::pool::{Failure, TableReader};
use crate::snapshot::reader::{self, ChunkRows, ChunkTable};
use crate::snapshot::spool::Spool;
use crate::snapshot::{ReadError, table_lock};
use crate::verify::link::{Halt, Setup};
use crate::verify::watch::{HighWatermark, Judged};

/// A batch of rows from a full table scan. The last batch carries the high watermark.
pub(crate) type Piece = Result<(Vec<Row>, Option<HighWatermark>), Halt>;

pub(crate) struct Source {
    setup: Arc<Setup>,
    connection: Option<Connection>,
}

fn wire(e: millstream_wire::Error) -> ReadError {
    ReadError::wire("reading rows to compare", e)
}

impl Source {
    pub(crate) const fn new(setup: Arc<Setup>) -> Self {
        Self { setup, connection: None }
    }

    /// Takes the cached connection or opens a new one. Callers put it back only after a successful statement.
    async fn connection(&mut self) -> Result<Connection, Halt> {
        if let Some(connection) = self.connection.take() {
            return Ok(connection);
        }
        let mut connection = Box::pin(crate::connect::connect(&self.setup.connect)).await.map_err(Failure::Wire)?;
        reader::session_setup(&mut connection, self.setup.fence.dialect).await?;
        let uuid = reader::server_identity(&mut connection).await?;
        if uuid == self.setup.server_uuid { Ok(connection) } else { Err(Failure::OtherServer(uuid).into()) }
    }

    /// Takes the low watermark: returns a connection whose next SELECT sees everything that the stream has processed.
    async fn low(&mut self, judged: &Judged) -> Result<Connection, Halt> {
        self.setup.throttle.wait().await;
        let mut connection = self.connection().await?;
        self.setup.fence.low(&mut connection, &judged.offset, &judged.decided).await?;
        Ok(connection)
    }

    /// Takes the high watermark. This is always the end of the binlog, because a consistent snapshot's own position
    /// does not cover DDL that drops rows.
    async fn high(&mut self, mut connection: Connection) -> Result<HighWatermark, Halt> {
        self.setup.fence.leave(&mut connection).await?;
        let unlogged = self.setup.fence.unlogged(&mut connection).await?;
        let position = reader::high_watermark(&mut connection).await?;
        self.connection = Some(connection);
        Ok(HighWatermark { position, unlogged })
    }

    pub(crate) async fn end_of_log(&mut self) -> Result<HighWatermark, Halt> {
        let connection = self.connection().await?;
        Ok(HighWatermark { unlogged: BTreeSet::new(), ..self.high(connection).await? })
    }

    /// Reads the table's current definition from the source's catalog. The inner error says why it is missing or
    /// unusable.
    pub(crate) async fn catalog(&mut self, schema: &TableSchema) -> Result<Result<CatalogTable, String>, Halt> {
        let mut connection = self.connection().await?;
        let (config, case) = (&self.setup.config, self.setup.case);
        let excluded = config.table_rules.excluded_names(&schema.database, &schema.table, case);
        let read = catalog::read_table(&mut connection, (&schema.database, &schema.table), excluded, case).await;
        let found = read.map_err(|e| match e.connection() {
            Some(cause) if cause.is_retryable() || cause.is_transport() || exact::is_locked(cause) => {
                Halt::Away(format!("{e}: {cause}"))
            }
            Some(cause) => Halt::Failed(format!("{e}: {cause}")),
            None => Halt::Failed(e.to_string()),
        })?;
        reader::session_setup(&mut connection, self.setup.fence.dialect).await?;
        self.connection = Some(connection);
        Ok(match found {
            Some(found) => found.map_err(|problems| problems.join("; ")),
            None => {
                Err("the table does not exist in the source, or the user lacks the SELECT privilege on it".to_owned())
            }
        })
    }

    /// Waits for the table's metadata lock, which a DDL statement holds until it is in the binlog.
    pub(crate) async fn wait_for_ddl(&mut self, schema: &TableSchema) -> Result<(), Halt> {
        let mut connection = self.connection().await?;
        let statement = format!("SELECT 1 FROM {}.{} LIMIT 0", quoted(&schema.database), quoted(&schema.table));
        match connection.execute(&statement).await.map_err(wire) {
            Err(e) if e.is_locked() || e.connection().is_some_and(|e| e.server_error().is_none()) => {
                return Err(e.into());
            }
            // Ignore other server errors. If the table was dropped, the next catalog query reports that.
            _ => self.connection = Some(connection),
        }
        Ok(())
    }

    fn chunk_bytes(&self) -> usize {
        self.setup.room() / 4
    }

    /// Reads up to `rows` rows from the start of a key range.
    pub(crate) async fn chunk(
        &mut self,
        TableReader { schema, codec, sql }: &TableReader,
        KeyRange { lo, hi }: &KeyRange,
        rows: u64,
        judged: &Judged,
    ) -> Result<(ChunkRows, HighWatermark), Halt> {
        let mut connection = self.low(judged).await?;
        let table = ChunkTable { schema, codec, sql, dialect: self.setup.fence.dialect };
        let read =
            reader::read_chunk(&mut connection, table, lo.as_ref(), hi.as_ref(), rows, self.chunk_bytes()).await?;
        if read.abandon_connection {
            drop(connection);
            connection = self.connection().await?;
        }
        Ok((read, self.high(connection).await?))
    }

    /// The server's own count of the rows in a range. `None` if that takes too long for one statement.
    pub(crate) async fn count(
        &mut self,
        table: &TableReader,
        KeyRange { lo, hi }: &KeyRange,
        judged: &Judged,
    ) -> Result<Option<u64>, Halt> {
        /// The time limit for the COUNT query. It must be shorter than the connection's read timeout.
        const SECONDS: u32 = 240;
        let count = table.sql.count(lo.as_ref(), hi.as_ref()).map_err(|e| Halt::Failed(e.to_string()))?;
        let mut connection = self.low(judged).await?;
        let statement = if connection.version().is_mariadb() {
            format!("SET STATEMENT max_statement_time = {SECONDS} FOR SELECT {count}")
        } else {
            format!("SELECT /*+ MAX_EXECUTION_TIME({SECONDS}000) */ {count}")
        };
        let counted = match connection.query_all(&statement).await {
            Ok(rows) => rows.scalar().and_then(|count| count.parse().ok()),
            Err(e) if e.server_error().is_some_and(|e| matches!(e.code, 1969 | 3024)) => {
                tracing::warn!(
                    table = table.sql.table(),
                    "counting the table's rows took more than {SECONDS} s; it is verified without that check"
                );
                None
            }
            Err(e) => return Err(wire(e).into()),
        };
        self.high(connection).await?;
        Ok(counted)
    }

    /// Selects the rows that match `condition`. The result must be small.
    pub(crate) async fn select(
        &mut self,
        table: &TableReader,
        condition: &str,
        judged: &Judged,
    ) -> Result<(Vec<Row>, HighWatermark), Halt> {
        let mut all = Vec::new();
        let hw = self.select_each(table, condition, judged, |rows| all.extend(rows)).await?;
        Ok((all, hw))
    }

    /// Selects any number of rows that match `condition`, and passes them to `take` in batches.
    pub(crate) async fn select_each(
        &mut self,
        table: &TableReader,
        condition: &str,
        judged: &Judged,
        mut take: impl FnMut(Vec<Row>),
    ) -> Result<HighWatermark, Halt> {
        let mut connection = self.low(judged).await?;
        let lock = self.setup.fence.dialect.suffix(connection.version());
        let statement =
            connection.prepare(&format!("{} WHERE {condition}{lock}", table.sql.whole())).await.map_err(wire)?;
        let mut result = connection.execute_statement(&statement, &[]).await.map_err(wire)?;
        loop {
            let (rows, _, last) =
                table_lock::next_rows(&mut result, &table.schema, u64::MAX, self.chunk_bytes()).await?;
            take(rows);
            if last {
                break;
            }
        }
        drop(result);
        connection.close_statement(statement).await.map_err(wire)?;
        self.high(connection).await
    }

    /// Scans a table without a usable key in one non-locking SELECT. Stops when the receiver is dropped.
    pub(crate) fn full_scan(&mut self, table: Arc<TableReader>, rows: u64, judged: Judged) -> mpsc::Receiver<Piece> {
        let (pieces, receiver) = mpsc::channel(1);
        let mut source = Self { setup: Arc::clone(&self.setup), connection: self.connection.take() };
        tokio::spawn(async move {
            tokio::select! {
                last = Box::pin(source.send_pieces(&table, rows, &judged, &pieces)) => drop(pieces.send(last).await),
                () = pieces.closed() => {}
            }
        });
        receiver
    }

    /// Sends all batches except the last, which it returns.
    async fn send_pieces(
        &mut self,
        table: &TableReader,
        most: u64,
        judged: &Judged,
        to: &mpsc::Sender<Piece>,
    ) -> Piece {
        let mut connection = self.low(judged).await?;
        let statement = connection.prepare(&table.sql.whole()).await.map_err(wire)?;
        let mut result = connection.execute_statement(&statement, &[]).await.map_err(wire)?;
        let (config, schema) = (&self.setup.config, &table.schema);
        if config.table_rules.capture().allows_read_lock(&schema.database, &schema.table, self.setup.case) {
            // The SELECT may block writers, so it must not wait for the comparison.
            let mut spool = Spool::fill(result, schema, &config.state_dir).await?;
            loop {
                match spool.next_rows(most, self.chunk_bytes() / 2).await? {
                    (rows, _, true) => return Ok((rows, Some(self.high(connection).await?))),
                    (rows, ..) => drop(to.send(Ok((rows, None))).await),
                }
            }
        }
        loop {
            let (rows, _, last) =
                table_lock::next_rows(&mut result, &table.schema, most, self.chunk_bytes() / 2).await?;
            if last {
                drop(result);
                return Ok((rows, Some(self.high(connection).await?)));
            }
            drop(to.send(Ok((rows, None))).await);
        }
    }
}
