//! Records the values that become NULL, because Doris cannot store them, in the table `ms_errors` of each target database.
//!
//! Records are written ahead: a load waits until those of its table are committed. So every such NULL in Doris has a
//! record, although a record may belong to a row that was never committed. If there are many, only the
//! first are listed. The main loop still learns of every row, and makes it a gap of its target.

use core::hash::BuildHasher as _;

use std::collections::{BTreeMap, HashSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use millstream_doris_sink::internal::{BadValue, DorisType, Recorder, RowSet, literal};
use millstream_doris_sink::{DorisClient, Mode, Op, SinkError};
use sha2::{Digest, Sha256};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::side_table::{SideTable, datetime};
use crate::checkpoint::Missing;
use crate::delivery::LoadId;
use crate::error::{RunError, chain};
use crate::mutex::lock;
use crate::name::{ColumnPlace, QualifiedName};
use crate::schema::shape::KeyReporter;
use crate::sink::doris::upload::flight::Flights;
use crate::sink::event::Failed;
use crate::sink::mapping::shaper::now;
use crate::tasks::supervised;

pub(crate) const ERRORS: &str = "ms_errors";

const TABLE: SideTable<9> = SideTable {
    name: ERRORS,
    columns: [
        ("pipeline", DorisType::VarChar(256)),
        ("target_table", DorisType::VarChar(256)),
        ("id", DorisType::VarChar(32)),
        ("source_table", DorisType::String),
        ("row_key", DorisType::String),
        ("column_name", DorisType::String),
        ("reason", DorisType::VarChar(32)),
        ("binlog_position", DorisType::String),
        ("recorded_at", DorisType::DateTime { fsp: 6 }),
    ],
    key_columns: 3,
    first_columns: 9,
};
/// The size of unwritten error records at which reading pauses (`FULL`), and at which no more are added
/// (`OVERFLOW`).
const FULL: usize = 4 << 20;
const OVERFLOW: usize = 4 * FULL;
/// How many bad values of a database are remembered.
const REMEMBERED: usize = 100_000;

/// Without `sink.max_bad_values`, how many values are listed for the old rows of a target, and for an hour of its changes.
const LISTED: u64 = 10_000;

const HOUR: Duration = Duration::from_secs(3600);
/// The interval at which `ms_errors` is counted, as long as it has records of the pipeline.
const RECOUNT: Duration = Duration::from_secs(60);
/// The number of failed writes to `ms_errors` after which a load that waits for them fails.
const ATTEMPTS: u64 = 3;

/// The number of bad values of each source table. The counts are kept when a run retries.
pub(crate) type Counts = Arc<Mutex<BTreeMap<String, u64>>>;

/// The rows that were encoded without their values, until the main loop takes them.
type Unreported = Arc<Mutex<BTreeMap<ColumnPlace, Missing>>>;

/// Why writes to `ms_errors` fail at present.
#[derive(Clone, Debug)]
struct WriteProblem {
    why: String,
    is_temporary: bool,
}

/// The queue of error records for one database. Records are numbered from 1.
#[derive(Debug, Default)]
struct Queue {
    lines: String,
    added: u64,
    committed: u64,
    /// The number of each table's latest error record.
    last: BTreeMap<String, u64>,
    problem: Option<WriteProblem>,
    /// The hashes of the bad values that are counted, with their rows and columns.
    seen: HashSet<u64>,
    failures: u64,
}

#[derive(Debug, Default)]
struct Database {
    queue: Mutex<Queue>,
    wake: Notify,
    /// The number of records in `ms_errors` for each source table, if it had any at the start.
    recorded: Mutex<Vec<(String, u64)>>,
}

#[derive(Debug)]
pub(crate) struct TargetRecorder {
    database: Arc<Database>,
    counts: Counts,
    unreported: Unreported,
    pipeline: String,
    source: QualifiedName,
    target: QualifiedName,
    partition_column: Option<String>,
    /// `sink.max_bad_values`.
    limit: Option<u64>,
    /// The start of the current one-hour window, and the number of new bad values in it.
    window: Mutex<(Instant, u64)>,
    /// The number of old bad values.
    old: AtomicU64,
}

impl TargetRecorder {
    fn count(&self) {
        lock(&self.counts)
            .entry(self.source.to_string())
            .and_modify(|count| *count = count.saturating_add(1))
            .or_insert(1);
    }

    fn note(&self, column: &str, change: impl FnOnce(&mut Missing)) {
        let place = ColumnPlace { source: self.source.clone(), target: self.target.clone(), column: column.to_owned() };
        change(lock(&self.unreported).entry(place).or_default());
    }
}

impl KeyReporter for TargetRecorder {
    fn report(&self, column: &str) {
        self.note(column, |missing| missing.has_ambiguous_key = true);
    }
}

impl Recorder for TargetRecorder {
    fn record(&self, BadValue { column, key, reason, meta, digest, .. }: BadValue<'_>) -> bool {
        if meta.op != Op::Delete {
            self.note(column, |missing| missing.add_row(meta.seq));
        } else if key.is_empty() {
            self.note(column, |missing| missing.add_deletes((meta.seq, meta.seq)));
        }

        let mut window = lock(&self.window);
        let mut queue = lock(&self.database.queue);
        if window.0.elapsed() >= HOUR {
            *window = (Instant::now(), 0);
        }

        let identity = queue.seen.hasher().hash_one((&self.source, &self.target, key, column, digest));
        if meta.op == Op::Update && !key.is_empty() && queue.seen.contains(&identity) {
            return true;
        }
        if queue.seen.len() >= REMEMBERED {
            queue.seen.clear();
        }

        let is_old = matches!(meta.op, Op::Read | Op::Delete);
        let before = if is_old { self.old.fetch_add(1, Ordering::Relaxed) } else { window.1 };
        let listed = self.limit.unwrap_or(LISTED);
        let is_unlisted = before >= listed || queue.lines.len() >= OVERFLOW;
        if is_unlisted && !is_old && self.limit.is_some() {
            return false;
        }

        window.1 = window.1.saturating_add((!is_old).into());
        if is_unlisted {
            if before == listed {
                tracing::warn!(table = %self.target, listed, "further bad values become NULL and are counted, but not listed in ms_errors");
            }
            queue.seen.insert(identity);
            self.count();
            return true;
        }
        if before == 0 {
            tracing::warn!(table = %self.target, column, reason, "storing NULL for values that Doris cannot store; see the table ms_errors");
        }

        let position = (meta.op != Op::Read)
            .then(|| meta.gtid.map_or_else(|| format!("{}:{}", meta.file, meta.pos), str::to_owned));
        let ordinal = match position {
            Some(_) => i64::from(meta.row),
            None if key.is_empty() => meta.seq,
            None => 0,
        };
        let source = self.source.to_string();
        // A replayed change produces the same ID, so it overwrites its earlier row in `ms_errors`.
        let digest = Sha256::digest(serde_json::json!([source, key, column, position, ordinal]).to_string());
        let id = format!("{:032x}", digest.first_chunk().copied().map_or(0, u128::from_be_bytes));

        let [pipeline, table, id, source, key, column, reason] =
            [&*self.pipeline, &self.target.table, &id, &source, key, column, reason].map(Into::into);
        let time = now();
        let values = [pipeline, table, id, source, key, column, reason, position.into(), datetime(time)];
        let is_deleted = false;
        queue.lines += &TABLE.line(values, time, is_deleted);

        queue.added = queue.added.saturating_add(1);
        let number = queue.added;
        queue.last.insert(self.target.table.to_string(), number);
        queue.seen.insert(identity);
        self.count();
        self.database.wake.notify_one();
        true
    }

    fn is_required(&self, column: &str) -> bool {
        self.partition_column.as_deref() == Some(column)
    }
}

/// The tasks that write to `ms_errors`, one per database.
pub(crate) struct ErrorLog {
    client: Arc<DorisClient>,
    pipeline: String,
    /// `sink.max_bad_values`.
    limit: Option<u64>,
    counts: Counts,
    unreported: Unreported,
    databases: Mutex<BTreeMap<String, Arc<Database>>>,
    writers: Mutex<JoinSet<()>>,
}

impl ErrorLog {
    pub(crate) fn new(client: Arc<DorisClient>, pipeline: String, limit: Option<u64>, counts: Counts) -> Self {
        Self {
            client,
            pipeline,
            limit,
            counts,
            unreported: Arc::default(),
            databases: Mutex::default(),
            writers: Mutex::default(),
        }
    }

    pub(crate) fn recorder(
        &self,
        source: &QualifiedName,
        target: &QualifiedName,
        partition_column: Option<String>,
    ) -> Arc<TargetRecorder> {
        let mut databases = lock(&self.databases);
        let database = databases.entry(target.database.to_string()).or_insert_with_key(|name| {
            let database = Arc::default();
            let mut tasks = lock(&self.writers);
            tasks.spawn(supervised(write(Arc::clone(&self.client), name.clone(), Arc::clone(&database))));
            let client = Arc::clone(&self.client);
            tasks.spawn(supervised(keep_counting(client, self.pipeline.clone(), name.clone(), Arc::clone(&database))));
            database
        });
        Arc::new(TargetRecorder {
            database: Arc::clone(database),
            counts: Arc::clone(&self.counts),
            unreported: Arc::clone(&self.unreported),
            pipeline: self.pipeline.clone(),
            source: source.clone(),
            target: target.clone(),
            partition_column,
            limit: self.limit,
            window: Mutex::new((Instant::now(), 0)),
            old: AtomicU64::new(0),
        })
    }

    /// Takes the rows that were encoded without their values since the last call.
    pub(crate) fn take_missing(&self) -> BTreeMap<ColumnPlace, Missing> {
        core::mem::take(&mut lock(&self.unreported))
    }

    pub(crate) fn counts(&self) -> BTreeMap<String, u64> {
        lock(&self.counts).clone()
    }

    /// The number of records that earlier runs have left in `ms_errors`, for each source table without a new bad value.
    pub(crate) fn earlier_counts(&self) -> BTreeMap<String, u64> {
        let mut earlier = BTreeMap::<String, u64>::new();
        for database in lock(&self.databases).values() {
            for (table, count) in lock(&database.recorded).iter() {
                let total = earlier.entry(table.clone()).or_default();
                *total = total.saturating_add(*count);
            }
        }

        let counts = lock(&self.counts);
        earlier.retain(|table, _| !counts.contains_key(table));
        earlier
    }

    /// Whether reading must pause until queued error records are written. A failing writer does not count: it delays
    /// only the targets with unwritten records.
    pub(crate) fn is_full(&self) -> bool {
        let is_full = |queue: MutexGuard<'_, Queue>| queue.lines.len() >= FULL && queue.problem.is_none();
        lock(&self.databases).values().map(|database| lock(&database.queue)).any(is_full)
    }

    /// Returns the error records that must be committed before a load for this table that is sealed now.
    pub(crate) fn pending(&self, database: &str, table: &str) -> Option<Pending> {
        let database = Arc::clone(lock(&self.databases).get(database)?);
        let queue = lock(&database.queue);
        let record = queue.last.get(table).copied().filter(|last| *last > queue.committed)?;
        Some(Pending { database: Arc::clone(&database), record, failures: queue.failures })
    }
}

/// Error records that are not committed to `ms_errors` yet.
pub(crate) struct Pending {
    database: Arc<Database>,
    record: u64,
    failures: u64,
}

impl Pending {
    /// Waits until the error records are committed. The wait counts as part of the load, so a stuck writer first delays
    /// the load's target and then quarantines it.
    pub(in crate::sink::doris) async fn wait(self, flights: &Flights, load: LoadId) -> Result<(), Failed> {
        let flight = flights.begin(load);
        loop {
            let (problem, failures) = match &*lock(&self.database.queue) {
                queue if queue.committed >= self.record => return Ok(()),
                queue => (queue.problem.clone(), queue.failures.saturating_sub(self.failures)),
            };
            match problem {
                Some(WriteProblem { why, is_temporary: false }) if failures >= ATTEMPTS => {
                    return Err(Failed::OfTable(why));
                }
                Some(WriteProblem { why, is_temporary: true }) if failures >= ATTEMPTS => {
                    return Err(flight.attribute(Failed::GaveUp(why.clone(), RunError::retryable(why))));
                }
                Some(WriteProblem { why, .. }) => flight.refused(&why),
                None => {}
            }
            sleep(Duration::from_millis(20)).await;
        }
    }
}

/// Counts the pipeline's records in the database `name` until there are none, so that a restart keeps their warning.
async fn keep_counting(client: Arc<DorisClient>, pipeline: String, name: String, database: Arc<Database>) {
    loop {
        match count(&client, &pipeline, &name).await {
            Ok(counts) => {
                let is_empty = counts.is_empty();
                *lock(&database.recorded) = counts;
                if is_empty {
                    return;
                }
            }
            Err(e) => tracing::debug!(database = name, reason = chain(&e), "cannot count the records of ms_errors"),
        }
        sleep(RECOUNT).await;
    }
}

async fn count(client: &DorisClient, pipeline: &str, database: &str) -> Result<Vec<(String, u64)>, SinkError> {
    if client.catalog().describe_table(database, TABLE.name).await?.is_none() {
        return Ok(Vec::new());
    }

    let is_own = is_of(pipeline);
    client
        .sql()
        .count_by(RowSet::new((database, TABLE.name), Mode::Upsert, None).matching(&is_own), "source_table")
        .await
}

/// The condition for a pipeline's records.
pub(crate) fn is_of(pipeline: &str) -> String {
    format!("`pipeline` = {}", literal(pipeline))
}

/// The source table, target table, column and reason of the pipeline's records in a database.
pub(crate) async fn recorded_columns(
    client: &DorisClient,
    pipeline: &str,
    database: &str,
) -> Result<Vec<[String; 4]>, SinkError> {
    if client.catalog().describe_table(database, TABLE.name).await?.is_none() {
        return Ok(Vec::new());
    }

    let is_own = is_of(pipeline);
    let rows = RowSet::new((database, TABLE.name), Mode::Upsert, None).matching(&is_own);
    client.sql().distinct(rows, ["source_table", "target_table", "column_name", "reason"]).await
}

async fn write(client: Arc<DorisClient>, name: String, database: Arc<Database>) {
    let note = |why: &str, is_temporary| {
        let why = format!("cannot record bad values in {name}.ms_errors: {why}");
        lock(&database.queue).problem = Some(WriteProblem { why, is_temporary });
    };
    loop {
        let (lines, last) = {
            let queue = lock(&database.queue);
            (queue.lines.clone(), queue.added)
        };
        let bytes = lines.len();
        if bytes == 0 {
            database.wake.notified().await;
            continue;
        }

        let is_temporary = true;
        let written = TABLE.write(&client, &name, lines, &|why| note(why, is_temporary)).await;
        let pause = {
            let written = written.inspect_err(|error| note(&chain(error), error.is_retryable()));
            let mut queue = lock(&database.queue);
            if written.is_ok() {
                queue.lines = queue.lines.split_off(bytes);
                queue.committed = last;
                queue.problem = None;
                1
            } else {
                queue.failures = queue.failures.saturating_add(1);
                3
            }
        };
        sleep(Duration::from_secs(pause)).await;
    }
}
