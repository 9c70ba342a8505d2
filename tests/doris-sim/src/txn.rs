//! The transaction manager of one database: a state machine without I/O or a clock.
//!
//! Times are milliseconds of the caller's clock. The caller applies the committed loads, which [`TxnManager::take_due`]
//! returns in commit order.

use super::row::Batch;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::fmt;
use std::sync::Arc;

/// A transaction's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[allow(missing_docs)]
pub enum TxnState {
    Prepare,
    PreCommitted,
    Committed,
    Visible,
    Aborted,
}

impl TxnState {
    /// The name in `get_load_state` and SHOW TRANSACTION.
    pub fn name(self) -> &'static str {
        match self {
            Self::Prepare => "PREPARE",
            Self::PreCommitted => "PRECOMMITTED",
            Self::Committed => "COMMITTED",
            Self::Visible => "VISIBLE",
            Self::Aborted => "ABORTED",
        }
    }

    /// The state of that name.
    pub fn parse(name: &str) -> Option<Self> {
        [Self::Prepare, Self::PreCommitted, Self::Committed, Self::Visible, Self::Aborted]
            .into_iter()
            .find(|s| s.name().eq_ignore_ascii_case(name))
    }

    /// Whether the state can no longer change.
    pub fn is_final(self) -> bool {
        matches!(self, Self::Visible | Self::Aborted)
    }
}

impl fmt::Display for TxnState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A transaction. Times are milliseconds since 1970, None until the event happened.
#[derive(Clone, Debug)]
#[allow(missing_docs)]
pub struct Txn {
    pub id: i64,
    pub label: String,
    pub table: String,
    pub table_id: i64,
    pub two_phase: bool,
    pub state: TxnState,
    pub coordinator: String,
    pub prepared_ms: i64,
    pub precommitted_ms: Option<i64>,
    pub committed_ms: Option<i64>,
    /// When BEs were told to publish it. An FE restart clears this.
    pub published_ms: Option<i64>,
    pub visible_ms: Option<i64>,
    pub finished_ms: Option<i64>,
    pub timeout_ms: i64,
    pub reason: String,
    /// Whether the coordinating BE has restarted since the transaction began.
    pub coordinator_restarted: bool,
    /// Rows accepted by the load.
    pub loaded_rows: u64,
    /// The rows of each load with their table's ID, in load order.
    pub(crate) data: Vec<(i64, Arc<Batch>)>,
    pub(crate) publish_at: Option<i64>,
}

/// The limits of transactions, tablet versions and partitions.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Transaction IDs already used at startup: one in a new cluster, and a thousand more for each restart.
    pub txns_before: i64,
    /// The maximum number of transactions in PREPARE, PRECOMMITTED or COMMITTED per database.
    pub running: usize,
    /// The maximum number of transactions in COMMITTED per table.
    pub publishing: usize,
    /// Lifetime of PRECOMMITTED, milliseconds.
    pub precommit_timeout_ms: i64,
    /// How long a finished transaction is remembered, milliseconds.
    pub keep_ms: i64,
    /// How many finished transactions are remembered.
    pub keep_count: usize,
    /// The maximum number of aborted transactions per label. In decoupled mode, Doris' meta-service enforces this
    /// limit.
    pub aborts_per_label: usize,
    /// Uncompacted versions that a tablet may have before loads into its partition fail with -235.
    pub max_versions: u64,
    /// Versions that compaction merges per tablet and second.
    pub compaction_per_second: u64,
    /// The maximum number of INSERTs in a SQL transaction.
    pub sub_transactions: usize,
    /// Whether compaction removes a tombstone and its sequence number as soon as the delete is published.
    pub forgets_deletes: bool,
    /// `max_auto_partition_num`.
    pub auto_partitions: usize,
    /// Whether the FE checks `auto_partitions` before it creates partitions, as 2.1 and 3.0 do. Otherwise the load
    /// fails afterwards, and the new partitions remain.
    pub counts_partitions_first: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            txns_before: 1001,
            running: 10_000,
            publishing: usize::MAX,
            precommit_timeout_ms: 3_600_000,
            keep_ms: 43_200_000,
            keep_count: 2000,
            aborts_per_label: usize::MAX,
            max_versions: 2000,
            compaction_per_second: 100,
            sub_transactions: 100,
            forgets_deletes: false,
            auto_partitions: 2000,
            counts_partitions_first: false,
        }
    }
}

/// Why a load could not begin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BeginError {
    /// The label has a transaction that is not aborted.
    LabelUsed {
        /// The ID of the transaction that uses the label.
        txn_id: i64,
        /// Its state.
        state: TxnState,
    },
    /// The label was aborted too often.
    WornOut,
    /// The database has reached its limit of running transactions.
    TooMany {
        /// Transactions running now.
        running: usize,
        /// The limit.
        limit: usize,
    },
    /// Too many of the table's loads are waiting to be published.
    Publishing {
        /// The table.
        table_id: i64,
        /// The limit.
        limit: usize,
    },
}

/// An operation on a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The first phase of a two-phase load.
    PreCommit,
    /// The commit of a one-phase load, or a SQL COMMIT.
    Commit,
    /// The commit of a pre-committed load.
    SecondPhase,
    /// A rollback.
    Abort,
}

/// Why an operation on a transaction failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TxnError {
    /// There is no such database.
    UnknownDb(String),
    /// There is no such transaction, or it is forgotten.
    NotFound(i64, Step),
    /// The label has no transaction, or it is forgotten.
    UnknownLabel(String),
    /// No transaction with this label is in a state that allows the operation.
    NotRunning(String),
    /// The transaction's state does not allow the operation.
    Wrong {
        /// The transaction.
        id: i64,
        /// Its state.
        state: TxnState,
        /// Why it is aborted, if it is.
        reason: String,
        /// The attempted operation.
        step: Step,
    },
    /// The table with this ID was dropped.
    TableId(i64),
    /// There is no table of that name any more.
    TableName(String),
    /// Too many automatic partitions. Contains the number needed and the FE's limit.
    TooManyPartitions(usize, usize),
    /// The FE could not create an automatic partition, for this reason.
    PartitionNotCreated(String),
    /// Too few replicas were written. Contains the FE's message.
    NoQuorum(String),
    /// The caller may not load the table. Contains the message if authentication failed.
    Denied(Option<String>),
}

/// How a two-phase operation names its transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selector {
    /// By id.
    Id(i64),
    /// By label.
    Label(String),
}

/// The transactions of one database.
#[derive(Debug, Default)]
pub struct TxnManager {
    txns: BTreeMap<i64, Txn>,
    labels: HashMap<String, Vec<i64>>,
    running: usize,
    /// Finished transactions, oldest first.
    finished: VecDeque<i64>,
    /// Committed transactions that are not visible yet, in commit order.
    committed: VecDeque<i64>,
    /// The limits in force.
    pub limits: Limits,
}

/// The parameters of a new transaction.
#[derive(Clone, Debug)]
#[allow(missing_docs)]
pub struct Begin {
    pub id: i64,
    pub label: String,
    pub table: String,
    pub table_id: i64,
    pub two_phase: bool,
    pub coordinator: String,
    pub timeout_ms: i64,
}

impl TxnManager {
    /// Begins a load under a label.
    pub fn begin(&mut self, begin: Begin, now: i64) -> Result<(), BeginError> {
        if let Some(txn) = self.live(&begin.label) {
            return Err(BeginError::LabelUsed { txn_id: txn.id, state: txn.state });
        }
        if self.labels.get(&begin.label).is_some_and(|ids| ids.len() >= self.limits.aborts_per_label) {
            return Err(BeginError::WornOut);
        }
        if self.running >= self.limits.running {
            return Err(BeginError::TooMany { running: self.running, limit: self.limits.running });
        }
        let limit = self.limits.publishing;
        let of_table = |id: &&i64| self.txns.get(id).is_some_and(|t| t.table_id == begin.table_id);
        if self.committed.len() >= limit && self.committed.iter().filter(of_table).count() >= limit {
            return Err(BeginError::Publishing { table_id: begin.table_id, limit });
        }
        self.running += 1;
        self.labels.entry(begin.label.clone()).or_default().push(begin.id);
        let txn = Txn {
            id: begin.id,
            label: begin.label,
            table: begin.table,
            table_id: begin.table_id,
            two_phase: begin.two_phase,
            state: TxnState::Prepare,
            coordinator: begin.coordinator,
            prepared_ms: now,
            precommitted_ms: None,
            committed_ms: None,
            published_ms: None,
            visible_ms: None,
            finished_ms: None,
            timeout_ms: begin.timeout_ms,
            reason: String::new(),
            coordinator_restarted: false,
            loaded_rows: 0,
            data: Vec::new(),
            publish_at: None,
        };
        self.txns.insert(txn.id, txn);
        Ok(())
    }

    /// The newest transaction of a label that is not aborted.
    fn live(&self, label: &str) -> Option<&Txn> {
        let ids = self.labels.get(label)?;
        ids.iter().rev().filter_map(|id| self.txns.get(id)).find(|t| t.state != TxnState::Aborted)
    }

    /// Returns the transaction if it is in one of `states`, or else the error for `step`.
    fn in_state(&mut self, id: i64, step: Step, states: &[TxnState]) -> Result<&mut Txn, TxnError> {
        let txn = self.txns.get_mut(&id).ok_or(TxnError::NotFound(id, step))?;
        if states.contains(&txn.state) {
            return Ok(txn);
        }
        Err(TxnError::Wrong { id, state: txn.state, reason: txn.reason.clone(), step })
    }

    /// Pre-commits a two-phase load, or commits any other. Idempotent.
    pub(crate) fn finish_body(
        &mut self,
        id: i64,
        two_phase: bool,
        data: Arc<Batch>,
        now: i64,
    ) -> Result<TxnState, TxnError> {
        let (step, done) = match two_phase {
            true => (Step::PreCommit, &[TxnState::Prepare, TxnState::PreCommitted][..]),
            false => (Step::Commit, &[TxnState::Prepare, TxnState::Committed, TxnState::Visible][..]),
        };
        let txn = self.in_state(id, step, done)?;
        if txn.state != TxnState::Prepare {
            return Ok(txn.state);
        }
        txn.loaded_rows = data.len() as u64 + data.counted;
        txn.data = vec![(txn.table_id, data)];
        if two_phase {
            txn.state = TxnState::PreCommitted;
            txn.precommitted_ms = Some(now);
        } else {
            self.set_committed(id, now);
        }
        Ok(self.txns[&id].state)
    }

    /// Commits a SQL transaction. `data` holds the rows that it wrote, by table ID.
    pub(crate) fn finish_sql(&mut self, id: i64, data: Vec<(i64, Arc<Batch>)>, now: i64) -> Result<(), TxnError> {
        let txn = self.in_state(id, Step::Commit, &[TxnState::Prepare])?;
        txn.loaded_rows = data.iter().map(|(_, batch)| batch.len() as u64).sum();
        txn.data = data;
        self.set_committed(id, now);
        Ok(())
    }

    fn set_committed(&mut self, id: i64, now: i64) {
        if let Some(txn) = self.txns.get_mut(&id) {
            txn.state = TxnState::Committed;
            txn.committed_ms = Some(now);
            txn.published_ms = Some(now);
            self.committed.push_back(id);
        }
    }

    /// The transaction that a commit or an abort names.
    pub fn select(&self, selector: &Selector, step: Step) -> Result<&Txn, TxnError> {
        let label = match selector {
            Selector::Id(id) => return self.txns.get(id).ok_or(TxnError::NotFound(*id, step)),
            Selector::Label(label) => label,
        };
        let Some(ids) = self.labels.get(label) else { return Err(TxnError::UnknownLabel(label.clone())) };
        let fits =
            |txn: &&Txn| txn.state == TxnState::PreCommitted || step == Step::Abort && txn.state == TxnState::Prepare;
        let found = ids.iter().rev().filter_map(|id| self.txns.get(id)).find(fits);
        found.ok_or_else(|| TxnError::NotRunning(label.clone()))
    }

    /// Commits a pre-committed load, as the second phase of two-phase commit.
    pub fn commit(&mut self, selector: &Selector, now: i64) -> Result<i64, TxnError> {
        let id = self.select(selector, Step::SecondPhase)?.id;
        self.in_state(id, Step::SecondPhase, &[TxnState::PreCommitted])?;
        self.set_committed(id, now);
        Ok(id)
    }

    /// Aborts a transaction that is not committed yet.
    pub fn abort(&mut self, selector: &Selector, reason: &str, now: i64) -> Result<i64, TxnError> {
        let id = self.select(selector, Step::Abort)?.id;
        self.in_state(id, Step::Abort, &[TxnState::Prepare, TxnState::PreCommitted])?;
        self.set_aborted(id, reason, now);
        Ok(id)
    }

    fn set_aborted(&mut self, id: i64, reason: &str, now: i64) {
        if let Some(txn) = self.txns.get_mut(&id) {
            txn.state = TxnState::Aborted;
            txn.reason = reason.to_owned();
            txn.finished_ms = Some(now);
            txn.data.clear();
            self.running -= 1;
            self.finished.push_back(id);
        }
    }

    /// When a committed transaction may become visible.
    pub(crate) fn publish_at(&mut self, id: i64, at: i64) {
        if let Some(txn) = self.txns.get_mut(&id) {
            txn.publish_at = Some(at);
        }
    }

    /// Marks the next committed transaction that is due as VISIBLE, and returns its rows by table ID. Commit order is
    /// kept per table. Nothing is published to the `blocked` tables.
    pub(crate) fn take_due(&mut self, now: i64, mut blocked: Vec<i64>) -> Option<Vec<(i64, Arc<Batch>)>> {
        let at = self.committed.iter().position(|id| {
            let Some(txn) = self.txns.get(id) else { return true };
            let tables = || txn.data.iter().map(|(table, _)| *table);
            let due = txn.publish_at.is_some_and(|at| at <= now) && !tables().any(|table| blocked.contains(&table));
            if !due {
                blocked.extend(tables());
            }
            due
        })?;
        let id = self.committed.remove(at)?;
        let txn = self.txns.get_mut(&id)?;
        txn.state = TxnState::Visible;
        txn.visible_ms = Some(now);
        txn.finished_ms = Some(now);
        self.running -= 1;
        self.finished.push_back(id);
        Some(std::mem::take(&mut txn.data))
    }

    /// Whether any committed transaction is not visible yet.
    pub(crate) fn has_committed(&self) -> bool {
        !self.committed.is_empty()
    }

    /// Makes all committed transactions due for publishing.
    pub(crate) fn release_publish(&mut self) {
        for id in &self.committed {
            if let Some(txn) = self.txns.get_mut(id) {
                txn.publish_at = Some(i64::MIN);
            }
        }
    }

    /// Forgets old transactions, then aborts those that timed out.
    pub fn clean(&mut self, now: i64) {
        while let Some(id) = self.finished.front().copied() {
            let old = self.txns.get(&id).and_then(|t| t.finished_ms).is_none_or(|at| at + self.limits.keep_ms <= now);
            if !old && self.finished.len() <= self.limits.keep_count {
                break;
            }
            self.finished.pop_front();
            self.forget(id);
        }
        let is_over = |t: &&Txn| match t.state {
            TxnState::Prepare => t.prepared_ms + t.timeout_ms <= now,
            TxnState::PreCommitted => t.precommitted_ms.is_some_and(|at| at + self.limits.precommit_timeout_ms <= now),
            _ => false,
        };
        let expired: Vec<i64> = self.txns.values().filter(is_over).map(|t| t.id).collect();
        for id in expired {
            self.set_aborted(id, "timeout by txn manager", now);
        }
    }

    /// Forgets every finished transaction now.
    pub fn purge(&mut self) {
        while let Some(id) = self.finished.pop_front() {
            self.forget(id);
        }
    }

    fn forget(&mut self, id: i64) {
        if let Some(txn) = self.txns.remove(&id)
            && let Some(ids) = self.labels.get_mut(&txn.label)
        {
            ids.retain(|x| *x != id);
            if ids.is_empty() {
                self.labels.remove(&txn.label);
            }
        }
    }

    /// Drops transactions in PREPARE, which the FE does not persist.
    pub fn fe_restart(&mut self) {
        let forgotten: Vec<i64> = self.txns.values().filter(|t| t.state == TxnState::Prepare).map(|t| t.id).collect();
        for id in forgotten {
            self.running -= 1;
            self.forget(id);
        }
        for txn in self.txns.values_mut() {
            txn.published_ms = None;
        }
    }

    /// Aborts a restarted BE's transactions in PREPARE, and flags all that it coordinates.
    pub fn be_restart(&mut self, coordinator: &str, now: i64) {
        for txn in self.txns.values_mut().filter(|t| t.coordinator == coordinator) {
            txn.coordinator_restarted = true;
        }
        self.abort_unfinished(coordinator, "coordinate BE restart", now);
    }

    /// Aborts a coordinator's transactions that are in PREPARE.
    pub(crate) fn abort_unfinished(&mut self, coordinator: &str, reason: &str, now: i64) {
        let unfinished = self.txns().filter(|t| t.coordinator == coordinator && t.state == TxnState::Prepare);
        for id in unfinished.map(|t| t.id).collect::<Vec<_>>() {
            self.set_aborted(id, reason, now);
        }
    }

    /// The newest transaction of a label, whatever became of it.
    pub fn newest(&self, label: &str) -> Option<&Txn> {
        self.txns.get(self.labels.get(label)?.last()?)
    }

    /// The answer of `get_load_state`: the newest transaction's state, or UNKNOWN.
    pub fn label_state(&self, label: &str) -> &'static str {
        self.newest(label).map_or("UNKNOWN", |txn| txn.state.name())
    }

    /// A transaction by id.
    pub fn txn(&self, id: i64) -> Option<&Txn> {
        self.txns.get(&id)
    }

    /// All transactions, by id.
    pub fn txns(&self) -> impl Iterator<Item = &Txn> {
        self.txns.values()
    }

    /// Transactions that count against the running limit.
    pub fn running(&self) -> usize {
        self.running
    }

    /// Finished transactions still remembered.
    pub fn finished(&self) -> usize {
        self.finished.len()
    }
}
