//! The pool of chunk readers. Each reader runs one job at a time, and reads the watermarks and rows in the
//! required order.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use millstream_binlog::{Position, TableSchema};
use millstream_wire::LargePackets;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::config::Backfill;
use crate::delivery::SourceOffset;
use crate::failpoint::{Hooks, Point, Subject};
use crate::key::KeyCodec;
use crate::merge::{Broken as Rule, ChunkId, GroupId, Key, KeyRange, Rules, Xid};
use crate::snapshot::ReadError;
use crate::snapshot::chunk::{PreparedChunk, learn_order, read_tail};
use crate::snapshot::dialect::ChunkReadMode;
pub(crate) use crate::snapshot::failure::JobError;
use crate::snapshot::reader::{self, ChunkRows, ChunkTable};
use crate::snapshot::row_key::Checked;
use crate::snapshot::sessions::Sessions;
use crate::snapshot::split_keys::split_keys;
use crate::snapshot::sql::TableSql;
use crate::snapshot::watermark::WatermarkReader;
use crate::tasks::supervised;

/// The number of attempts to read a chunk whose rows are locked.
const LOCKED_TRIES: u32 = 3;
/// How long a reader that holds locks waits for memory for a large row.
const LOCKED_MEMORY_TIMEOUT: Duration = Duration::from_secs(2);
pub(crate) const MAX_WORKERS: usize = 64;

/// The schema, key codec and SQL statements for reading a table.
#[derive(Debug)]
pub(crate) struct TableReader {
    pub(crate) schema: Arc<TableSchema>,
    pub(crate) codec: KeyCodec,
    pub(crate) sql: TableSql,
}

impl TableReader {
    /// Whether the table needs a full table scan because it has no usable key.
    pub(crate) fn is_whole(&self) -> bool {
        self.codec.is_none()
    }

    pub(crate) fn table(&self, dialect: ChunkReadMode) -> ChunkTable<'_> {
        ChunkTable { schema: &self.schema, codec: &self.codec, sql: &self.sql, dialect }
    }
}

/// What a reader has to do.
#[derive(Debug)]
pub(crate) enum Job {
    /// Read one chunk.
    Chunk {
        chunk: ChunkId,
        access: Arc<TableReader>,
        range: KeyRange,
        /// The position up to which the stream is processed. The low watermark must cover it.
        covers: SourceOffset,
        /// XA transactions whose commit or rollback was processed but may not be visible yet.
        decided: Arc<BTreeSet<Xid>>,
        /// The row limit; `None` to cover only the keys above the table's greatest one.
        rows: Option<u64>,
        bytes: usize,
    },
    /// Find keys that split a key range into parts of about equal size. With `rows`, a range that seems to have only a
    /// few chunks of that size is not split.
    Cut { id: GroupId, access: Arc<TableReader>, range: KeyRange, pieces: usize, rows: Option<u64> },
}

/// The result of a [`Job`].
#[derive(Debug)]
pub(crate) enum Outcome {
    /// A chunk's rows with their watermarks.
    Chunk {
        chunk: ChunkId,
        lw: SourceOffset,
        /// The requested range.
        range: KeyRange,
        read: ChunkRows,
        /// The high watermark; `None` if the chunk does not wait for one.
        hw: Option<Position>,
        /// XA transactions that the SELECT may have seen, but whose XA COMMIT is not in the binlog at the high
        /// watermark.
        unlogged: BTreeSet<Xid>,
    },
    /// The split points of a range.
    Cut { id: GroupId, keys: Vec<Key> },
    /// The job failed. Its chunk, if any, must be abandoned.
    Failed { chunk: Option<ChunkId>, id: Option<GroupId>, error: JobError },
}

/// The pool of reader tasks.
pub(crate) struct Workers {
    slots: Vec<Slot>,
    /// The number of readers that accept jobs. Surplus readers exit after their current job.
    limit: usize,
    results: mpsc::Receiver<(usize, Outcome)>,
    sender: mpsc::Sender<(usize, Outcome)>,
    tasks: JoinSet<()>,
    sessions: Sessions,
    /// Limits how many large rows are in memory at once.
    large: LargePackets,
    fence: WatermarkReader,
    backfill: Backfill,
    hooks: Hooks,
    rules: Rules,
}

struct Slot {
    /// `None` while the slot has no reader.
    jobs: Option<mpsc::Sender<Job>>,
    busy: bool,
}

impl Workers {
    /// Starts `count` readers.
    pub(crate) fn start(
        count: usize,
        sessions: Sessions,
        large: LargePackets,
        fence: WatermarkReader,
        backfill: Backfill,
        hooks: &Hooks,
        rules: Rules,
    ) -> Self {
        let (sender, results) = mpsc::channel(MAX_WORKERS);
        let mut workers = Self {
            slots: Vec::new(),
            limit: 0,
            results,
            sender,
            tasks: JoinSet::new(),
            sessions,
            large,
            fence,
            backfill,
            hooks: hooks.clone(),
            rules,
        };
        workers.resize(count);
        workers
    }

    /// Changes the number of readers. Running jobs are completed.
    pub(crate) fn resize(&mut self, count: usize) {
        self.limit = count.min(MAX_WORKERS);
        while self.slots.len() < self.limit {
            self.slots.push(Slot { jobs: None, busy: false });
        }
        for (worker, slot) in self.slots.iter_mut().enumerate() {
            if worker >= self.limit {
                // Dropping the sender makes the reader exit after its current job.
                slot.jobs = None;
            } else if slot.jobs.is_none() && !slot.busy {
                let (job_sender, job_receiver) = mpsc::channel(1);
                let large = self.large.clone();
                let large = if self.fence.dialect.locks() { large.patience(LOCKED_MEMORY_TIMEOUT) } else { large };
                let reader = Reader {
                    sessions: self.sessions.with_large_packets(large),
                    fence: self.fence,
                    backfill: self.backfill,
                    hooks: self.hooks.clone(),
                    rules: self.rules,
                };
                self.tasks.spawn(supervised(reader.work(worker, job_receiver, self.sender.clone())));
                slot.jobs = Some(job_sender);
            }
        }
        while self.tasks.try_join_next().is_some() {}
    }

    /// The connections that the readers share with other tasks.
    pub(crate) fn sessions(&self) -> Sessions {
        self.sessions.clone()
    }

    /// Connections for an additional non-locking reader, which shares the pool's limit on large rows.
    pub(crate) fn scan_sessions(&self) -> Sessions {
        self.sessions.with_large_packets(self.large.clone())
    }

    /// How the readers take watermarks.
    pub(crate) const fn fence(&self) -> WatermarkReader {
        self.fence
    }

    /// The index of an idle reader, if there is one.
    pub(crate) fn idle(&self) -> Option<usize> {
        self.slots.iter().position(|slot| !slot.busy && slot.jobs.is_some())
    }

    /// Whether the readers use locking reads.
    pub(crate) const fn locks(&self) -> bool {
        self.fence.dialect.locks()
    }

    /// The configured number of readers.
    pub(crate) const fn count(&self) -> usize {
        self.limit
    }

    /// The number of busy readers.
    pub(crate) fn running(&self) -> usize {
        self.slots.iter().filter(|slot| slot.busy).count()
    }

    /// Assigns a job to an idle reader. Returns `false` if the reader has exited.
    pub(crate) fn give(&mut self, worker: usize, job: Job) -> bool {
        let Some(slot) = self.slots.get_mut(worker) else { return false };
        slot.busy = slot.jobs.as_ref().is_some_and(|jobs| jobs.try_send(job).is_ok());
        slot.busy
    }

    /// Returns the next result. Stays pending while no job is running. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Outcome {
        match self.results.recv().await {
            Some((worker, outcome)) => {
                let slot = self.slots.get_mut(worker);
                let ended = slot.is_some_and(|slot| {
                    slot.busy = false;
                    slot.jobs.is_none()
                });
                if ended && worker < self.limit {
                    self.resize(self.limit);
                }
                outcome
            }
            None => core::future::pending().await,
        }
    }
}

struct Reader {
    sessions: Sessions,
    fence: WatermarkReader,
    backfill: Backfill,
    hooks: Hooks,
    rules: Rules,
}

impl Reader {
    async fn work(self, worker: usize, mut jobs: mpsc::Receiver<Job>, results: mpsc::Sender<(usize, Outcome)>) {
        while let Some(job) = jobs.recv().await {
            let (chunk, id) = match &job {
                Job::Chunk { chunk, .. } => (Some(*chunk), None),
                Job::Cut { id, .. } => (None, Some(*id)),
            };
            let outcome = Box::pin(self.job(job)).await.unwrap_or_else(|error| Outcome::Failed { chunk, id, error });
            if results.send((worker, outcome)).await.is_err() {
                return;
            }
        }
    }

    async fn job(&self, job: Job) -> Result<Outcome, JobError> {
        let mut connection = self.sessions.take().await?;
        match job {
            Job::Chunk { chunk, access, range, covers, decided, mut rows, bytes } => {
                // Failpoints count and hold the chunks that select rows.
                let hooks = if rows.is_some() { self.hooks.clone() } else { Hooks::default() };
                let table = access.table(self.fence.dialect);
                let here = |rows, bytes| Subject::Chunk {
                    chunk,
                    database: &access.schema.database,
                    table: &access.schema.table,
                    range: &range,
                    rows,
                    bytes,
                };
                let low = range.lo.as_ref();
                let high = range.hi.as_ref();
                let before = self.fence.low_requests(connection.version(), &decided);
                let after = match self.backfill {
                    // A hook can act between the SELECT and what follows it.
                    _ if hooks.is_set() => Vec::new(),
                    Backfill::Skip => self.fence.leave_requests(),
                    _ => self.fence.high_requests(connection.version()),
                };
                let mut tries = LOCKED_TRIES;
                let (mut lw, early, read) = loop {
                    hooks.at(Point::BeforeLowWatermark, here(0, 0)).await?;
                    let prepared = match rows {
                        Some(rows) => {
                            PreparedChunk::new(&mut connection, table, (low, high), rows, &before).await.map(Some)
                        }
                        None => {
                            learn_order(&mut connection, table.schema, table.sql).await.map_err(JobError::Read)?;
                            connection.pipeline(&before).await.map_err(JobError::Wire)?;
                            Ok(None)
                        }
                    };
                    let attempt = match prepared {
                        Err(e) => Err(e),
                        Ok(prepared) => {
                            let lw =
                                self.fence.low(&mut connection, &covers, &decided).await.map_err(JobError::Read)?;
                            hooks.at(Point::AfterLowWatermark, here(0, 0)).await?;
                            let early = if self.rules.hold(Rule::HwAfterSelect) {
                                None
                            } else {
                                Some(reader::high_watermark(&mut connection).await.map_err(JobError::Read)?)
                            };
                            hooks.at(Point::BeforeSelect, here(0, 0)).await?;
                            let read = match prepared {
                                Some(prepared) => prepared.read(&mut connection, bytes, Checked::Types, &after).await,
                                None => read_tail(&mut connection, table, low).await,
                            };
                            read.map(|read| (lw, early, read))
                        }
                    };
                    if attempt.as_ref().is_err_and(ReadError::is_locked) {
                        // Discard the watermark that followed the failed statement.
                        connection.pipeline(&[]).await.map_err(JobError::Wire)?;
                    }
                    match attempt {
                        // The byte limit left a descending index too few rows to cover a range.
                        Ok((.., read)) if read.rows.is_empty() && read.abandon_connection => {
                            drop(connection);
                            connection = self.sessions.take().await?;
                            rows = Some(1);
                        }
                        Ok(attempt) => break attempt,
                        Err(e) if e.is_locked() && tries > 1 => tries = tries.saturating_sub(1),
                        Err(e) if e.is_locked() => {
                            self.fence.leave(&mut connection).await.map_err(JobError::Read)?;
                            self.sessions.put(connection).await;
                            return Err(JobError::Locked(e));
                        }
                        Err(e) => return Err(JobError::Read(e)),
                    }
                };
                let here = here(read.rows.len(), read.bytes);
                hooks.at(Point::AfterSelect, here).await?;
                if self.backfill == Backfill::Skip {
                    if !read.abandon_connection {
                        self.fence.leave(&mut connection).await.map_err(JobError::Read)?;
                        self.sessions.put(connection).await;
                    }
                    return Ok(Outcome::Chunk { chunk, lw, range, read, hw: None, unlogged: BTreeSet::new() });
                }
                if read.abandon_connection {
                    // The byte limit was reached mid-result. Reconnecting is cheaper than draining the rest.
                    drop(connection);
                    connection = self.sessions.take().await?;
                }
                hooks.at(Point::BeforeHighWatermark, here).await?;
                if !self.rules.hold(Rule::LwBeforeSelect) {
                    lw = SourceOffset::from(reader::low_watermark(&mut connection).await.map_err(JobError::Read)?);
                }
                // List the prepared XA transactions before reading HW, so that HW covers any XA COMMIT logged in
                // between.
                let unlogged = self.fence.unlogged(&mut connection).await.map_err(JobError::Read)?;
                let hw = match early {
                    Some(hw) => hw,
                    None => self.fence.high(&mut connection, &lw).await.map_err(JobError::Read)?,
                };
                hooks.at(Point::AfterHighWatermark, here).await?;
                self.sessions.put(connection).await;
                Ok(Outcome::Chunk { chunk, lw, range, read, hw: Some(hw), unlogged })
            }
            Job::Cut { id, access, range, pieces, rows } => {
                learn_order(&mut connection, &access.schema, &access.sql).await.map_err(JobError::Read)?;
                let table = access.table(self.fence.dialect);
                let keys = split_keys(&mut connection, table, range, pieces, rows).await.map_err(JobError::Read)?;
                self.sessions.put(connection).await;
                Ok(Outcome::Cut { id, keys })
            }
        }
    }
}
