//! The source connection for verification. Each read happens between a low and a high watermark, as in a snapshot.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use millstream_binlog::{Column, TableSchema};
use millstream_wire::{Connection, Request, Row, Statement};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use crate::config::verification::LONGEST_SCAN;
use crate::key::{Key, KeyRange};
use crate::name::QualifiedName;
use crate::schema::absence::is_absent;
use crate::schema::catalog::{self, CatalogTable};
use crate::schema::exact;
use crate::schema::ident::{quoted, text_literal};
use crate::schema::storage::{self, Storage};
use crate::snapshot::chunk::{PreparedChunk, fetch, learn_order};
use crate::snapshot::dialect::ChunkReadMode;
use crate::snapshot::pool::TableReader;
use crate::snapshot::reader::{self, ChunkRows, ChunkTable};
use crate::snapshot::row_key::Checked;
use crate::snapshot::spool::Spool;
use crate::snapshot::{ReadError, table_lock};
use crate::tasks::supervised;
use crate::verify::link::{Halt, Setup};
use crate::verify::report::count;
use crate::verify::watch::{HighWatermark, Processed};

/// For how long, and at which interval, a lookup of locked rows is repeated.
const LOCKED_RETRY: (Duration, Duration) = (Duration::from_secs(5), Duration::from_millis(50));
/// The most texts that one statement compares.
const TEXTS_AT_ONCE: usize = 500;
/// How often a full table scan looks whether a statement waits for its metadata lock.
const LOCK_PROBE: Duration = Duration::from_millis(250);
/// A probe that takes this much longer than a ping waits for a lock. A careful migration gives up after a second.
const SLOW_PROBE: Duration = Duration::from_millis(500);

/// A batch of rows from a full table scan. The last batch carries the high watermark.
pub(crate) type Piece = Result<(Vec<Row>, Option<HighWatermark>), Halt>;

pub(crate) struct Source {
    setup: Arc<Setup>,
    /// Whether the reads are those of a periodic pass. Its scans take no locks, and keep no read view for long.
    pub(crate) is_gentle: bool,
}

fn wire(e: millstream_wire::Error) -> ReadError {
    ReadError::wire("reading rows to compare", e)
}

/// A statement that needs only the table's metadata lock.
fn lock_probe(schema: &TableSchema) -> String {
    format!("SELECT 1 FROM {}.{} LIMIT 0", quoted(&schema.database), quoted(&schema.table))
}

impl Source {
    pub(crate) const fn new(setup: Arc<Setup>) -> Self {
        Self { setup, is_gentle: false }
    }

    /// Takes a connection from the pool. Callers put it back only after a successful statement.
    async fn connection(&self) -> Result<Connection, Halt> {
        Ok(self.setup.sessions.take().await?)
    }

    /// Finds out in which order [`Self::chunk`] will return the table's rows.
    pub(crate) async fn learn_order(&self, table: &TableReader) -> Result<(), Halt> {
        let mut connection = self.connection().await?;
        learn_order(&mut connection, &table.schema, &table.sql).await?;
        self.setup.sessions.put(connection).await;
        Ok(())
    }

    /// Takes a connection for a table read, once the throttle allows one.
    async fn reader(&self) -> Result<Connection, Halt> {
        self.setup.throttle.wait().await;
        self.connection().await
    }

    /// Prepares a SELECT and takes the low watermark, so that it will see everything that the stream has processed.
    async fn prepare(&self, connection: &mut Connection, text: &str, processed: &Processed) -> Result<Statement, Halt> {
        let low = self.setup.fence.low_requests(connection.version(), &processed.decided);
        connection.pipeline(&[&[Request::Prepare(text)], &*low].concat()).await.map_err(wire)?;
        let statement = connection.prepare(text).await.map_err(wire)?;
        self.setup.fence.low(connection, &processed.offset, &processed.decided).await?;
        Ok(statement)
    }

    /// Takes the high watermark. This is always the end of the binlog, because a consistent snapshot's own position
    /// does not cover DDL that drops rows.
    async fn high(&self, mut connection: Connection) -> Result<HighWatermark, Halt> {
        connection.pipeline(&self.setup.fence.binlog_end_requests(connection.version())).await.map_err(wire)?;
        self.pipelined_high(connection).await
    }

    /// Like [`Self::high`], if its commands were pipelined after the SELECT.
    async fn pipelined_high(&self, mut connection: Connection) -> Result<HighWatermark, Halt> {
        self.setup.fence.leave(&mut connection).await?;
        let unlogged = self.setup.fence.unlogged(&mut connection).await?;
        let position = reader::high_watermark(&mut connection).await?;
        self.setup.sessions.put(connection).await;
        Ok(HighWatermark { position, unlogged })
    }

    /// The high watermark of a read that is running on another connection.
    pub(crate) async fn high_watermark(&self) -> Result<HighWatermark, Halt> {
        self.high(self.connection().await?).await
    }

    pub(crate) async fn end_of_log(&self) -> Result<HighWatermark, Halt> {
        let connection = self.connection().await?;
        Ok(HighWatermark { unlogged: BTreeSet::new(), ..self.high(connection).await? })
    }

    /// Reads the table's current definition from the source's catalog. The inner error says why it is missing or
    /// unusable.
    pub(crate) async fn catalog(&self, schema: &TableSchema) -> Result<Result<CatalogTable, String>, Halt> {
        let mut connection = self.connection().await?;
        let config = &self.setup.config;
        let case = self.setup.case;
        let excluded = &config.table_rules.excluded_names(&schema.database, &schema.table, case);
        let read = catalog::read_table(&mut connection, &QualifiedName::of(schema), excluded, case).await;
        let found = read.map_err(|e| match e.connection() {
            Some(cause) if cause.is_retryable() || cause.is_transport() || exact::is_locked(cause) => {
                Halt::Away(format!("{e}: {cause}"))
            }
            Some(cause) => Halt::Failed(format!("{e}: {cause}")),
            None => Halt::Failed(e.to_string()),
        })?;
        self.setup.sessions.reset_and_put(connection).await;
        Ok(match found {
            Some(found) => found.map_err(|problems| problems.join("; ")),
            None => {
                Err("the table does not exist in the source, or the user lacks the SELECT privilege on it".to_owned())
            }
        })
    }

    pub(crate) async fn lacks_table(&self, name: &QualifiedName) -> Result<bool, Halt> {
        let mut connection = self.connection().await?;
        let is_gone = is_absent(&mut connection, name).await.map_err(wire)?;
        self.setup.sessions.put(connection).await;
        Ok(is_gone)
    }

    /// The first result of an SQL `expression` for the rows that match `condition`. `None` for NULL, and without a row.
    pub(crate) async fn sample(
        &self,
        table: &TableReader,
        expression: &str,
        condition: &str,
    ) -> Result<Option<String>, Halt> {
        let mut connection = self.reader().await?;
        let query = format!("SELECT {expression} FROM {} WHERE {condition} LIMIT 1", table.sql.table());
        let found = connection.query_all(&query).await.map_err(wire)?;
        self.setup.sessions.put(connection).await;
        Ok(found.scalar().map(str::to_owned))
    }

    /// Reads the table's storage engine and size. `None` if the table does not exist.
    pub(crate) async fn storage(&self, schema: &TableSchema) -> Result<Option<Storage>, Halt> {
        let mut connection = self.connection().await?;
        let found = Storage::read(&mut connection, &schema.database, &schema.table).await.map_err(wire)?;
        self.setup.sessions.put(connection).await;
        Ok(found)
    }

    /// Returns the `candidates` that equal one of the `wanted` texts in the collation of `column`.
    pub(crate) async fn equal_texts(
        &self,
        schema: &TableSchema,
        column: &Column,
        candidates: Vec<String>,
        wanted: &BTreeSet<&String>,
    ) -> Result<Vec<String>, Halt> {
        let mut connection = self.connection().await?;
        let table = format!("{}.{}", quoted(&schema.database), quoted(&schema.table));
        let none = format!("SELECT MAX({}) AS v FROM {table} WHERE FALSE", quoted(&column.name));
        let names = format!("SELECT CHARSET(v) AS s, COLLATION(v) AS c FROM ({none}) d");
        let names = connection.query_all(&names).await.map_err(wire)?;

        let [charset, collation] = ["s", "c"].map(|name| quoted(names.text(0, name).unwrap_or_default()));
        let literal = |text: &String| format!("CONVERT({} USING {charset}) COLLATE {collation}", text_literal(text));
        let wanted = Vec::from_iter(wanted.iter().copied().map(literal)).join(", ");

        let mut equal = Vec::new();
        for texts in candidates.chunks(TEXTS_AT_ONCE) {
            let rows = texts.iter().enumerate().map(|(at, text)| format!("SELECT {at} AS i, {} AS v", literal(text)));
            let query = format!("SELECT i FROM ({}) d WHERE v IN ({wanted})", Vec::from_iter(rows).join(" UNION ALL "));
            let found = connection.query_all(&query).await.map_err(wire)?;
            equal.extend(
                (0..found.len()).filter_map(|row| texts.get(found.text(row, "i")?.parse::<usize>().ok()?).cloned()),
            );
        }
        self.setup.sessions.put(connection).await;
        Ok(equal)
    }

    /// The read mode of a scan in chunks. Without its locks, a read can miss a transaction that is logged but not yet
    /// visible. That only makes a key suspect, and [`Self::select`] then decides.
    fn scan_mode(&self) -> ChunkReadMode {
        let mode = self.setup.fence.dialect;
        if self.is_gentle && mode.locks() { ChunkReadMode::ExecutedSet } else { mode }
    }

    /// Waits for the table's metadata lock, which a DDL statement holds until it is in the binlog.
    pub(crate) async fn wait_for_ddl(&self, schema: &TableSchema) -> Result<(), Halt> {
        let mut connection = self.connection().await?;
        match connection.execute(&lock_probe(schema)).await.map_err(wire) {
            Err(e) if e.is_locked() || e.connection().is_some_and(|e| e.server_error().is_none()) => {
                return Err(e.into());
            }
            // Ignore other server errors. If the table was dropped, the next catalog query reports that.
            _ => self.setup.sessions.put(connection).await,
        }
        Ok(())
    }

    fn chunk_bytes(&self) -> usize {
        self.setup.room() / 4
    }

    /// Reads up to `rows` rows from the start of a key range. With `looks_ahead`, also returns the next row.
    pub(crate) async fn chunk(
        &self,
        TableReader { schema, codec, sql }: &TableReader,
        KeyRange { lo, hi }: &KeyRange,
        rows: u64,
        looks_ahead: bool,
        processed: &Processed,
    ) -> Result<(ChunkRows, Option<(Key, Row)>, HighWatermark), Halt> {
        let mut connection = self.reader().await?;
        let table = ChunkTable { schema, codec, sql, dialect: self.scan_mode() };
        let limit = rows.saturating_add(looks_ahead.into());
        let fence = self.setup.fence;
        let version = connection.version();
        let low = fence.low_requests(version, &processed.decided);
        let prepared = PreparedChunk::new(&mut connection, table, (lo.as_ref(), hi.as_ref()), limit, &low).await?;
        fence.low(&mut connection, &processed.offset, &processed.decided).await?;
        let mut read = prepared
            .read(&mut connection, self.chunk_bytes(), Checked::Types, &fence.binlog_end_requests(version))
            .await?;
        let next = if count(read.rows.len()) > rows { read.pop(table) } else { None };
        if read.abandon_connection {
            drop(connection);
            connection = self.connection().await?;
        }
        Ok((read, next, self.pipelined_high(connection).await?))
    }

    /// Reads the row at which a scan of the range must end.
    pub(crate) async fn last_row(
        &self,
        TableReader { schema, codec, sql }: &TableReader,
        KeyRange { lo, hi }: &KeyRange,
        processed: &Processed,
    ) -> Result<Option<(Key, Row)>, Halt> {
        let mut connection = self.reader().await?;
        let table = ChunkTable { schema, codec, sql, dialect: self.scan_mode() };
        let text = sql.last_row((lo.as_ref(), hi.as_ref())).map_err(|e| table.bad_key(e))?;
        let statement = self.prepare(&mut connection, &text, processed).await?;
        let leave = self.setup.fence.leave_requests();
        connection.pipeline(&[&[Request::Execute(&statement, &[])], &*leave].concat()).await.map_err(wire)?;
        let row = fetch(&mut connection, table, statement, 1, usize::MAX, Checked::Values).await?.rows.pop();
        self.setup.fence.leave(&mut connection).await?;
        self.setup.sessions.put(connection).await;
        Ok(row)
    }

    /// Selects the rows that match `condition`. The result must be small.
    pub(crate) async fn select(
        &self,
        table: &TableReader,
        condition: &str,
        processed: &Processed,
    ) -> Result<(Vec<Row>, HighWatermark), Halt> {
        let mut all = Vec::new();
        let hw = self.select_each(table, condition, processed, |rows| all.extend(rows)).await?;
        Ok((all, hw))
    }

    /// Selects any number of rows that match `condition`, and passes them to `take` in batches.
    pub(crate) async fn select_each(
        &self,
        table: &TableReader,
        condition: &str,
        processed: &Processed,
        mut take: impl FnMut(Vec<Row>),
    ) -> Result<HighWatermark, Halt> {
        let mut connection = self.reader().await?;
        let lock = self.setup.fence.dialect.suffix_without_waiting(connection.version());
        let text = format!("{} WHERE {condition}{lock}", table.sql.whole());
        let statement = self.prepare(&mut connection, &text, processed).await?;
        let began = Instant::now();
        let mut has_rows = false;
        let read = loop {
            let read = async {
                let mut result = connection.execute_statement(&statement, &[]).await.map_err(wire)?;
                loop {
                    let (rows, _, last) =
                        table_lock::next_rows(&mut result, &table.schema, u64::MAX, self.chunk_bytes()).await?;
                    take(rows);
                    has_rows = true;
                    if last {
                        return Ok::<_, ReadError>(());
                    }
                }
            };
            match read.await {
                Err(e) if !e.is_locked() => return Err(e.into()),
                Err(_) if !has_rows && began.elapsed() < LOCKED_RETRY.0 => sleep(LOCKED_RETRY.1).await,
                read => break read,
            }
        };
        drop(statement);
        let hw = self.high(connection).await?;
        Ok(read.map(|()| hw)?)
    }

    /// Scans a table without a usable key in one non-locking SELECT. Stops when the receiver is dropped.
    pub(crate) fn full_scan(&self, table: Arc<TableReader>, rows: u64, processed: Processed) -> mpsc::Receiver<Piece> {
        let (pieces, receiver) = mpsc::channel(1);
        let source = Self { setup: Arc::clone(&self.setup), is_gentle: self.is_gentle };
        tokio::spawn(supervised(async move {
            tokio::select! {
                last = Box::pin(source.send_pieces(&table, rows, &processed, &pieces)) => drop(pieces.send(last).await),
                () = pieces.closed() => {}
            }
        }));
        receiver
    }

    /// Returns why a running full table scan must be cancelled, once that is so.
    ///
    /// A statement that waits for the scan's metadata lock blocks every later query of the table. So a query of our own
    /// shows it, without any privilege.
    async fn guard_scan(&self, schema: &TableSchema) -> Halt {
        let began = Instant::now();
        loop {
            sleep(LOCK_PROBE).await;
            if self.is_gentle && began.elapsed() > LONGEST_SCAN.saturating_mul(2) {
                return Halt::Final("it has no usable key, and one query would read it for too long".to_owned());
            }

            let mut connection = match self.connection().await {
                Ok(connection) => connection,
                Err(halt) if self.is_gentle => return halt,
                Err(_) => continue,
            };
            let pinged = Instant::now();
            if connection.ping().await.is_err() {
                continue;
            }

            // One round trip, so that a distant source does not seem to wait.
            let patience = pinged.elapsed().saturating_mul(2).saturating_add(SLOW_PROBE);
            match timeout(patience, connection.query_all(&lock_probe(schema))).await {
                Err(_) => return Halt::Away("a statement in the source was waiting for the table".to_owned()),
                Ok(Err(e)) if !e.is_connection_usable() => {}
                Ok(_) => self.setup.sessions.put(connection).await,
            }
        }
    }

    /// Sends all batches except the last, which it returns.
    async fn send_pieces(
        &self,
        table: &TableReader,
        most: u64,
        processed: &Processed,
        to: &mpsc::Sender<Piece>,
    ) -> Piece {
        let config = &self.setup.config;
        let schema = &table.schema;
        let may_block = config.table_rules.capture().allows_read_lock(&schema.database, &schema.table, self.setup.case);
        let blocks_writers =
            may_block && self.storage(schema).await?.is_none_or(|it| storage::needs_read_lock(&it.engine));

        let mut connection = self.reader().await?;
        table_lock::limit_waits(&mut connection).await?;
        let statement = self.prepare(&mut connection, &table.sql.whole(), processed).await?;
        let mut result = connection.execute_statement(&statement, &[]).await.map_err(wire)?;
        let mut spool = Spool::new(&result, schema, &config.state_dir);
        let bytes = self.chunk_bytes() / 2;
        if blocks_writers {
            // The SELECT blocks writers, so it must not wait for the comparison.
            spool.fill(&mut result).await?;
        }

        let send = async {
            let mut last = None;
            while let Some(room) = spool.wait_for(&mut result, to.reserve()).await? {
                let room = room.map_err(|_| Halt::Away("the comparison has ended".to_owned()))?;
                match spool.next_rows(&mut result, most, bytes).await? {
                    (rows, _, true) => last = Some(rows),
                    (rows, ..) => room.send(Ok((rows, None))),
                }
            }
            Ok::<_, Halt>(last)
        };
        // An error drops the connection, which ends the SELECT.
        let mut last = tokio::select! {
            last = send => last?,
            halt = Box::pin(self.guard_scan(schema)) => return Err(halt),
        };

        // This ends the transaction, if there is one, and its metadata lock.
        connection.close().await;
        while last.is_none() {
            match spool.buffered_rows(most, bytes).await? {
                (rows, _, true) => last = Some(rows),
                (rows, ..) => drop(to.send(Ok((rows, None))).await),
            }
        }
        Ok((last.unwrap_or_default(), Some(self.high_watermark().await?)))
    }
}
