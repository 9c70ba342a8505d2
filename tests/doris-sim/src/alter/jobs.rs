//! Schema change jobs. Heavy changes run in the background; light ones are listed as finished jobs.

use super::columns::{self, Changed, Clause};
use super::{Refused, new_hash};
use crate::Release;
use crate::table::Schema;
use crate::txn::{Selector, TxnManager};
use crate::world::Db;

/// The FE's `default_schema_change_scheduler_interval_millisecond`.
const ROUND_MS: i64 = 500;
/// The error of a job whose table was renamed before it started: the FE looks up the index by the old name.
const NO_INDEX: &str = "Cannot invoke \"java.lang.Long.longValue()\" because the return value of \
                        \"org.apache.doris.catalog.OlapTable.getIndexIdByName(String)\" is null";
/// The start of the error with which Doris 2.1.10 cancels a type change of a column in a rollup.
const ROLLUP_FAILS: &str = "errCode = 2, detailMessage = schema change tasks failed, error reason: task type: ALTER, \
                            status_code: INTERNAL_ERROR, status_message: [(127.0.0.1)[INTERNAL_ERROR]couldn't resolve \
                            slot descriptor 11, desc: tuples:\nTuple(id=0 slots=[Slot(id=0 type=INT col=-1, \
                            colname=id, nullable=1)";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JobState {
    Pending,
    WaitingTxn,
    Running,
    Finished,
    Cancelled,
}

impl JobState {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Pending => "PENDING",
            Self::WaitingTxn => "WAITING_TXN",
            Self::Running => "RUNNING",
            Self::Finished => "FINISHED",
            Self::Cancelled => "CANCELLED",
        }
    }

    const fn is_final(self) -> bool {
        matches!(self, Self::Finished | Self::Cancelled)
    }
}

/// A schema change job.
#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) id: i64,
    table_id: i64,
    /// The table's name when the job was created.
    pub(crate) table: String,
    pub(crate) created: i64,
    pub(crate) finished: Option<i64>,
    /// The IDs of the new and the original index.
    pub(crate) indexes: (i64, i64),
    /// The schema version and schema hash.
    pub(crate) version: (u32, u32),
    /// The job waits for the table's transactions with lower IDs.
    pub(crate) watershed: Option<i64>,
    pub(crate) state: JobState,
    pub(crate) reason: String,
    /// The job's timeout in seconds.
    pub(crate) timeout: u32,
    release: Release,
    /// The new schema.
    schema: Option<Schema>,
    /// Milliseconds that the BEs need to convert the data.
    takes: i64,
    has_rollup: bool,
    /// When the scheduler next runs the job.
    next: i64,
}

/// The context of an ALTER TABLE.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AlterContext<'a> {
    pub(crate) release: Release,
    /// Database and table.
    pub(crate) table: (&'a str, &'a str),
    /// How long a heavy change runs.
    pub(crate) takes: i64,
    pub(crate) has_rollup: bool,
    pub(crate) now: i64,
}

impl Db {
    /// Whether a heavy change of the table is not done yet.
    pub(crate) fn is_changing(&self, table_id: i64) -> bool {
        self.jobs.iter().any(|job| job.table_id == table_id && !job.state.is_final())
    }

    /// Returns the table's ID. Fails while a heavy schema change is running.
    pub(crate) fn check_normal(&self, table: &str) -> Result<i64, Refused> {
        let found = self.tables.get(table).ok_or_else(|| unknown(table))?;
        if self.is_changing(found.id) {
            return Err(not_normal(table).into());
        }
        Ok(found.id)
    }

    /// Applies column changes: immediately for a light schema change, otherwise as a background job.
    pub(crate) fn alter(
        &mut self,
        clauses: Vec<Clause>,
        context: AlterContext<'_>,
        next_id: &mut i64,
    ) -> Result<(), Refused> {
        let AlterContext { release, table: (db, name), takes, has_rollup, now } = context;
        self.check_normal(name)?;
        let table = self.tables.get_mut(name).ok_or_else(|| unknown(name))?;
        let Changed { schema, light, next_column } = columns::change((release, db, now), table, clauses)?;
        let mut id = || {
            *next_id += 1;
            *next_id
        };
        let history = &mut table.history;
        let mut job = Job {
            id: id(),
            table_id: table.id,
            table: name.to_owned(),
            created: now,
            finished: None,
            indexes: (history.index, history.index),
            version: (history.version + 1, history.hash),
            watershed: None,
            state: JobState::Pending,
            reason: String::new(),
            timeout: 2_592_000,
            release,
            schema: None,
            takes,
            has_rollup,
            next: now.saturating_add(ROUND_MS),
        };
        history.next_column = next_column;
        if light {
            history.version += 1;
            let done = table.alter(schema);
            done.ok_or("the simulator lost a value by a light change")?;
            (job.state, job.finished, job.timeout) = (JobState::Finished, Some(now), 1);
        } else {
            (job.indexes.0, job.version.1, job.schema) = (id(), new_hash(), Some(schema));
        }
        self.jobs.push(job);
        Ok(())
    }

    /// CANCEL ALTER TABLE COLUMN.
    pub(crate) fn cancel_alter(&mut self, table: &str, now: i64) -> Result<(), Refused> {
        let id = self.tables.get(table).ok_or_else(|| unknown(table))?.id;
        let job = self.jobs.iter_mut().find(|job| job.table_id == id && !job.state.is_final());
        let job = job.ok_or_else(|| format!("Table[{table}] is not under SCHEMA_CHANGE."))?;
        job.end(JobState::Cancelled, "user cancelled", now);
        Ok(())
    }

    /// Advances the schema change jobs. A job consumes one transaction ID when it starts to wait for older
    /// transactions.
    pub(crate) fn tick_jobs(&mut self, now: i64, last_txn: &mut i64) {
        let mut jobs = std::mem::take(&mut self.jobs);
        for job in &mut jobs {
            while !job.state.is_final() && job.next <= now {
                self.step(job, now, last_txn);
            }
        }
        self.jobs = jobs;
    }

    fn step(&mut self, job: &mut Job, now: i64, last_txn: &mut i64) {
        let Some(table) = self.tables.values_mut().find(|t| t.id == job.table_id) else {
            let what = if job.release < Release::V3_0 { "unknown table" } else { "table not found" };
            let text = format!("errCode = 7, detailMessage = {what}, tableId={}", job.table_id);
            return job.end(JobState::Cancelled, &text, now);
        };
        match job.state {
            JobState::Pending if !self.backends.is_stable(table) => {
                (job.reason, job.next) = ("table is unstable".into(), now.saturating_add(ROUND_MS));
            }
            JobState::Pending if job.release >= Release::V3_0 && table.schema.name != job.table => {
                job.end(JobState::Cancelled, NO_INDEX, now);
            }
            JobState::Pending => {
                job.reason.clear();
                *last_txn += 1;
                (job.watershed, job.state, job.next) = (Some(*last_txn), JobState::WaitingTxn, job.next + ROUND_MS);
            }
            JobState::WaitingTxn => {
                if waits(&mut self.txns, job, now) {
                    job.next = now.saturating_add(ROUND_MS);
                } else {
                    (job.state, job.next) = (JobState::Running, job.next.saturating_add(job.takes.max(ROUND_MS)));
                }
            }
            _ if job.has_rollup && job.release == Release::V2_1 => job.end(JobState::Cancelled, ROLLUP_FAILS, now),
            _ => {
                let Some(mut schema) = job.schema.take() else { return };
                schema.name.clone_from(&table.schema.name);
                if table.alter(schema).is_none() {
                    let text = "the simulator does not say how a value fails to become its column's new type";
                    return job.end(JobState::Cancelled, text, now);
                }
                (table.history.index, table.history.version, table.history.hash) =
                    (job.indexes.0, job.version.0, job.version.1);
                job.end(JobState::Finished, "", now);
            }
        }
    }
}

/// Whether transactions that began before the job are still open. Since 3.0, the job aborts those whose BE has
/// restarted.
fn waits(txns: &mut TxnManager, job: &Job, now: i64) -> bool {
    let before = |id: i64| job.watershed.is_none_or(|watershed| id < watershed);
    let open = txns.txns().filter(|txn| txn.table_id == job.table_id && before(txn.id) && !txn.state.is_final());
    let open: Vec<(i64, bool)> = open.map(|txn| (txn.id, txn.coordinator_restarted)).collect();
    let mut waits = false;
    for (id, lost) in open {
        let ends = lost && job.release >= Release::V3_0;
        waits |= !ends || txns.abort(&Selector::Id(id), "Cancel by schema change", now).is_err();
    }
    waits
}

impl Job {
    fn end(&mut self, state: JobState, reason: &str, now: i64) {
        (self.state, self.reason, self.finished) = (state, reason.to_owned(), Some(now));
    }
}

/// The error of a statement that conflicts with a running schema change.
pub(crate) fn not_normal(table: &str) -> String {
    format!("Table[{table}]'s state(SCHEMA_CHANGE) is not NORMAL. Do not allow doing ALTER ops")
}

pub(super) fn unknown(table: &str) -> Refused {
    Refused::Coded(1051, format!("Unknown table '{table}'"))
}
