//! Takes over a pipeline at startup.
//!
//! A state directory can be copied, restored from an old backup, or used by two processes on two machines. It describes
//! its targets correctly only if no process has continued from another copy.
//!
//! Each process identifies itself with an *ownership mark*: its era and a random number, stored as a column name in the
//! marker table of each target database. Before it commits or loads anything, a starting process does the following, in
//! this order:
//!
//! 1. Check. The ownership marks in the databases show whether a process has since started from another copy. The
//!    targets show whether they contain rows that this state does not know about. An old copy is rejected here, without
//!    disturbing any other process.
//! 2. Durably claim an era higher than any used before, and replace the old mark with the new one. A process that still
//!    runs on another copy detects this before its next commit.
//! 3. Abort the open transactions of other processes, and wait until their committed ones are visible.
//! 4. Check again.
//!
//! Unknown rows in a history would be duplicated, so startup fails. Upsert targets recover automatically when
//! the binlog is read again, because all new sequence numbers are higher than theirs. Such a target is flagged as
//! possibly having rows in key ranges that the snapshot has not read yet.

mod owned;
mod unknown_rows;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::{DorisClient, Label, TxnStatus};
use tokio::time::Instant;

use owned::OwnMarks;
pub(crate) use owned::Owned;
pub(crate) use unknown_rows::{Found, Search, nothing_is_lost};

use crate::checkpoint::{DynStore, Eras, MAX_ERA, Mark, Standing, StoredState, StoredTarget, era_of, first_number};
use crate::error::{REPLACE_HINT, RunError};
use crate::reason::StopReason;
use crate::sink::doris::commit::txn::{Labels, sweep, unanswered, wait_published};
use crate::sink::doris::saved::last_loads::LastLoads;

/// The name prefix of marker tables. The pipeline ID follows it.
const PREFIX: &str = "ms_mark_";

/// The maximum age of the ownership check when a one-phase load is sent, since such a load cannot be aborted.
const MAX_CHECK_AGE: Duration = Duration::from_millis(200);
/// How long a process that takes over waits for loads to reach Doris that the old process sent after its last ownership
/// check.
pub(crate) const ARRIVAL_WAIT: Duration = Duration::from_secs(1);
/// How long a process that takes over waits for the old process' one-phase loads to finish.
const SENT_TIMEOUT: Duration = Duration::from_secs(10);

/// A transaction of this pipeline in Doris.
struct Listed {
    database: String,
    label: Label,
    status: TxnStatus,
}

/// The labels of the loads that recovery has to finish.
fn listed_labels(state: &StoredState) -> Vec<Label> {
    let loads = state.record.iter().filter(|record| !record.committed).flat_map(|record| &record.loads);
    loads.filter_map(|load| load.label.parse().ok()).collect()
}

/// How far this process has got in taking ownership of the pipeline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Hold {
    #[default]
    Nothing,
    /// This process has written its ownership mark to the marker tables, so any other mark there means a takeover.
    Marked,
    /// This process has also checked the targets for unknown rows, and stored the result.
    Known,
}

/// Reads and writes a pipeline's marker tables. Each holds the ownership mark (era and random number) of the process
/// that started last.
#[derive(Debug)]
pub(crate) struct Marks {
    client: Arc<DorisClient>,
    table: String,
    /// The ownership mark last seen in each database's marker table.
    seen: BTreeMap<String, Option<Mark>>,
    /// Databases whose marker table cannot be written, so its content may be outdated.
    refused: BTreeSet<String>,
    /// The eras of other pipelines in the same databases. They are avoided, because two pipelines that write to one
    /// table need distinct sequence numbers.
    beside: BTreeSet<u32>,
    /// The ownership mark that this process writes to the marker tables.
    own: Option<Mark>,
    chosen: OwnMarks,
}

/// The pipeline's last era, if its ownership mark shows that it was retired.
fn retired_in(mark: &Mark) -> Option<u32> {
    u32::try_from(mark.bits).ok().filter(|last| mark.era > MAX_ERA && *last <= MAX_ERA)
}

/// The error of a pipeline that was retired.
pub(crate) fn retired() -> RunError {
    StopReason::Retired.stopped(format!(
        "this pipeline was retired, by `millstream retire` or by a new pipeline with the same name, and other pipelines \
         may own its targets now. To start over, {REPLACE_HINT}"
    ))
}

/// Records in a pipeline's marker table that it is retired, so that it cannot start again. Returns the pipeline's last
/// era, and whether the account was allowed to write the marker table.
pub(crate) async fn mark_retired(client: &DorisClient, database: &str, pipeline: u64) -> Result<(u32, bool), RunError> {
    let table = format!("{PREFIX}{pipeline:016x}");
    let mut seen = client.ownership().mark(database, &table).await.map_err(unanswered)?;
    loop {
        let mark: Option<Mark> = seen.as_ref().and_then(|seen| seen.parse().ok());
        if let Some(mark) = mark.filter(|mark| mark.era > MAX_ERA) {
            return Ok((retired_in(&mark).unwrap_or(MAX_ERA), true));
        }

        let era = mark.map_or(0, |mark| mark.era);
        let last = Mark { era: MAX_ERA.saturating_add(1), bits: era.into() }.to_string();
        let put = match &seen {
            Some(seen) => client.ownership().replace_mark(database, &table, seen, &last).await,
            None => {
                let replicas = client.catalog().replication(database).await.map_err(unanswered)?;
                client.ownership().create_mark(database, &table, &last, replicas).await
            }
        };
        let Err(error) = put else { return Ok((era, true)) };

        let now = client.ownership().mark(database, &table).await.map_err(unanswered)?;
        if core::mem::replace(&mut seen, now) == seen {
            return if error.is_retryable() { Err(unanswered(error)) } else { Ok((era, false)) };
        }
    }
}

fn superseded(database: &str, mark: Option<&Mark>) -> RunError {
    if mark.and_then(retired_in).is_some() {
        return retired();
    }
    tracing::debug!(database, era = ?mark.map(|mark| mark.era), "found the marker of another process");
    StopReason::TakenOver.stopped(format!(
        "another millstream process has taken this pipeline over, using another copy of the state directory \
         (detected in Doris database {database}). This process is stopping. Run only one of them"
    ))
}

fn random() -> Result<u64, RunError> {
    crate::random::random_bits().map(u64::from_be_bytes)
}

impl Marks {
    /// Reads the marker tables of these databases.
    pub(crate) async fn find(
        client: &Arc<DorisClient>,
        pipeline: u64,
        databases: impl IntoIterator<Item = &String>,
    ) -> Result<Self, RunError> {
        let table = format!("{PREFIX}{pipeline:016x}");
        let client = Arc::clone(client);
        let mut marks = Self {
            client,
            table,
            seen: BTreeMap::new(),
            refused: BTreeSet::new(),
            beside: BTreeSet::new(),
            own: None,
            chosen: OwnMarks::default(),
        };
        for database in databases {
            marks.read(database).await?;
            let others =
                marks.client.ownership().other_marks(database, PREFIX, &marks.table).await.map_err(unanswered)?;
            marks.beside.extend(others.iter().filter_map(|mark| mark.parse::<Mark>().ok()).map(|mark| mark.era));
        }
        Ok(marks)
    }

    async fn read(&mut self, database: &str) -> Result<Option<Mark>, RunError> {
        let column = self.client.ownership().mark(database, &self.table).await.map_err(unanswered)?;
        let mark = column.and_then(|column| column.parse().ok());
        self.seen.insert(database.to_owned(), mark);
        Ok(mark)
    }

    /// Whether no era is left for this pipeline.
    pub(crate) fn is_worn_out(&self, store: &DynStore<'_>) -> Result<bool, RunError> {
        Ok(store.eras()?.next_era(self.seen.values().flatten(), None) > MAX_ERA)
    }

    /// Retires the pipeline ID, so that no process can continue with it.
    pub(crate) async fn retire(mut self, store: &DynStore<'_>) -> Result<(), RunError> {
        let mark = Mark { era: MAX_ERA.saturating_add(1), bits: random()? };
        let is_active = |mark: &Option<Mark>| mark.is_some_and(|mark| mark.era <= MAX_ERA);
        let marked: Vec<String> =
            self.seen.iter().filter(|(_, mark)| is_active(mark)).map(|(d, _)| d.clone()).collect();
        for database in marked {
            self.write_mark(&store.eras()?, &database, mark).await?;
        }
        Ok(())
    }

    /// Takes the pipeline over. `databases` are those of the state's targets. Returns the era, and the targets that do
    /// not match the state. Once their corrected state is durable, [`Store::accept`] completes the takeover.
    pub(crate) async fn take_over(
        &mut self,
        store: &mut DynStore<'_>,
        databases: &BTreeSet<String>,
        search: &Search<'_>,
        hold: &mut Hold,
    ) -> Result<(u32, Found), RunError> {
        let eras = store.eras()?;
        let mut behind = eras.behind;

        if self.seen.values().flatten().any(|mark| retired_in(mark).is_some()) {
            return Err(if *hold > Hold::Nothing { retired() } else { retired().before_any_change() });
        }
        for (database, mark) in &self.seen {
            match mark.as_ref().map(|mark| eras.standing(mark)) {
                None | Some(Standing::Current) => {}
                Some(Standing::Behind) if *hold > Hold::Nothing => return Err(superseded(database, mark.as_ref())),
                Some(Standing::Behind) => behind = true,
                Some(Standing::Beyond) => tracing::warn!(
                    database,
                    "the Doris database was restored to an earlier state. Newer rows are missing until you resync \
                     its tables with `millstream resync`"
                ),
            }
        }

        let early = eras.early || search.early;
        let ran_before = self.seen.values().any(Option::is_some);
        // This pipeline has used no era above those in its marker tables, so rows from a higher era come from another
        // pipeline that writes to the same table.
        let marks: Option<Vec<Mark>> = search.targets.iter().map(|target| self.mark_of(target)).collect();
        let last = marks.iter().flatten().map(|mark| mark.era).max();
        let last = last.map_or(i64::MAX, |era| first_number(era.saturating_add(1)).saturating_sub(1));

        let mut greatest = None;
        if *hold < Hold::Known {
            let check = self.check_rows(&store.reached()?, search, last, behind).await?;
            check.refuse(early).map_err(RunError::before_any_change)?;
            greatest = check.greatest;
        }

        let mut era = self.free(eras.next_era(self.seen.values().flatten(), greatest));
        self.claim(store, era, behind)?;
        self.write_own_mark(&store.eras()?, databases).await?;
        *hold = (*hold).max(Hold::Marked);
        if *hold == Hold::Known {
            return Ok((era, Found::default()));
        }

        // Read the state only now: until the era was claimed, the previous process could still write a checkpoint.
        if let Some(state) = store.read()? {
            if search.ahead && ran_before {
                self.await_other_loads(&state, databases).await?;
            }
            let labels = Labels::stored(store, &state, &state.targets, era)?;
            let is_latest = search.continues && !behind && self.refused.is_empty();
            let known = if is_latest { LastLoads::read(store, &state, search.pending)? } else { LastLoads::default() };
            self.settle_others(&state, &labels, &known, databases).await?;
        }

        let last = if self.refused.is_empty() { last } else { i64::MAX };
        let mut check = self.check_rows(&store.reached()?, search, last, behind).await?;
        check.refuse(early)?;
        // At-least-once delivery leaves rows that no checkpoint lists.
        check.found.postponed.retain(|_, _| !early);

        let used = check.greatest.map_or(0, era_of);
        if used >= era {
            // The unknown rows were written in an era that no marker table recorded. Switch to a higher era, so that
            // new rows get higher sequence numbers.
            era = self.free(used.saturating_add(1));
            self.claim(store, era, behind)?;
            self.write_own_mark(&store.eras()?, databases).await?;
        }

        if behind {
            tracing::debug!(era, "starting from an old copy of the state");
            tracing::warn!(
                "the state directory is an old copy, and another copy was used after it. Upsert targets return to \
                 this copy's binlog position and catch up from there"
            );
        }
        Ok((era, check.found))
    }

    /// Returns the lowest era, starting at `era`, that no other pipeline currently uses.
    pub(crate) fn free(&self, era: u32) -> u32 {
        let mut era = era;
        while self.beside.contains(&era) {
            era = era.saturating_add(1);
        }
        era
    }

    fn claim(&mut self, store: &mut DynStore<'_>, era: u32, behind: bool) -> Result<(), RunError> {
        let mark = Mark { era, bits: random()? };
        store.claim(mark, behind)?;
        self.own = Some(mark);
        self.chosen.add(mark);
        Ok(())
    }

    /// Switches to `era` and updates the marker tables of these databases. Returns the databases where that is not
    /// possible.
    pub(crate) async fn continue_in_era(
        &mut self,
        store: &mut DynStore<'_>,
        era: u32,
        databases: &BTreeSet<String>,
    ) -> Result<&BTreeSet<String>, RunError> {
        self.read_new(&store.eras()?, databases).await?;
        if self.own.is_none_or(|own| own.era != era) {
            let behind = false;
            self.claim(store, era, behind)?;
        }
        self.write_own_mark(&store.eras()?, databases).await?;
        Ok(&self.refused)
    }

    /// A database that had no target at startup may still have a marker table from an earlier run.
    async fn read_new(&mut self, eras: &Eras, databases: &BTreeSet<String>) -> Result<(), RunError> {
        for database in databases {
            if !self.seen.contains_key(database)
                && let Some(mark) = self.read(database).await?
                && eras.standing(&mark) == Standing::Behind
            {
                return Err(superseded(database, Some(&mark)));
            }
        }
        Ok(())
    }

    /// Returns those of `databases` that lack this process' mark, and a copy with which a task can
    /// [add](Self::add_databases) them. Nothing else may write their marker tables until it is [joined](Self::join).
    pub(crate) fn unmarked(&self, databases: &BTreeSet<String>) -> (Self, BTreeSet<String>) {
        let marked = self.owned().databases;
        let unmarked = BTreeSet::from_iter(databases.iter().filter(|it| !marked.contains_key(*it)).cloned());
        (self.copy_for(&unmarked), unmarked)
    }

    fn copy_for(&self, databases: &BTreeSet<String>) -> Self {
        let mut seen = self.seen.clone();
        seen.retain(|database, _| databases.contains(database));
        let client = Arc::clone(&self.client);
        let table = self.table.clone();
        let chosen = self.chosen.clone();
        Self { client, table, seen, refused: BTreeSet::new(), beside: BTreeSet::new(), own: self.own, chosen }
    }

    pub(crate) async fn add_databases(&mut self, eras: &Eras, databases: &BTreeSet<String>) -> Result<(), RunError> {
        self.read_new(eras, databases).await?;
        self.write_own_mark(eras, databases).await
    }

    /// Takes over what a copy has written.
    pub(crate) fn join(&mut self, copy: Self) {
        self.refused.retain(|database| !copy.seen.contains_key(database));
        self.refused.extend(copy.refused);
        self.seen.extend(copy.seen);
    }

    /// Stores a new ownership mark, and returns a copy with which a task can [write](Self::write) it to the marker
    /// tables. That copy must be [joined](Self::join) before the next call.
    pub(crate) fn renew(&mut self, store: &mut DynStore<'_>) -> Result<Self, RunError> {
        if let Some(own) = self.own {
            let behind = false;
            self.claim(store, own.era, behind)?;
        }
        Ok(self.copy_for(&self.owned().databases.into_keys().collect()))
    }

    pub(crate) async fn write(&mut self, eras: &Eras) -> Result<(), RunError> {
        self.write_own_mark(eras, &self.seen.keys().cloned().collect()).await
    }

    /// Writes this process' ownership mark to each database's marker table, unless it is already there.
    async fn write_own_mark(&mut self, eras: &Eras, databases: &BTreeSet<String>) -> Result<(), RunError> {
        let Some(mark) = self.own else { return Ok(()) };
        for database in databases {
            if self.seen.get(database) != Some(&Some(mark)) {
                if self.write_mark(eras, database, mark).await? {
                    self.refused.remove(database);
                } else {
                    self.refused.insert(database.clone());
                }
            }
        }
        Ok(())
    }

    pub(crate) const fn client(&self) -> &Arc<DorisClient> {
        &self.client
    }

    /// Returns the ownership marks of earlier runs that could not be overwritten in the marker tables.
    pub(crate) fn stale_marks(&self) -> Vec<Mark> {
        self.seen.values().copied().flatten().filter(|mark| Some(*mark) != self.own).collect()
    }

    /// Returns this process' ownership marks and the databases whose marker table contains one.
    pub(crate) fn owned(&self) -> Owned {
        let own = |(database, mark): (&String, &Option<Mark>)| {
            Some((database.clone(), mark.filter(|mark| self.chosen.contains(mark))?))
        };
        let databases = BTreeMap::from_iter(self.seen.iter().filter_map(own));
        let checks = Arc::new(databases.keys().map(|name| (name.clone(), tokio::sync::Mutex::new(()))).collect());
        Owned { table: self.table.clone(), marks: self.chosen.clone(), databases, confirmed_at: Arc::default(), checks }
    }

    /// Writes an ownership mark to a database's marker table. Returns whether the table contains it now.
    async fn write_mark(&mut self, eras: &Eras, database: &str, mark: Mark) -> Result<bool, RunError> {
        let client = Arc::clone(&self.client);
        let table = self.table.clone();
        let text = mark.to_string();
        loop {
            let seen = self.seen.get(database).copied().flatten();
            let put = match seen {
                Some(seen) => client.ownership().replace_mark(database, &table, &seen.to_string(), &text).await,
                None => {
                    let replicas = client.catalog().replication(database).await.map_err(unanswered)?;
                    client.ownership().create_mark(database, &table, &text, replicas).await
                }
            };
            let Err(error) = put else {
                self.seen.insert(database.to_owned(), Some(mark));
                return Ok(true);
            };

            // Read the marker table back: the write may have succeeded despite the error.
            let now = self.read(database).await?;
            if now == Some(mark) {
                return Ok(true);
            }
            if now == seen {
                if error.is_retryable() {
                    return Err(unanswered(error));
                }
                tracing::debug!(database, reason = %error, "could not write the marker table");
                return Ok(false);
            }
            // A delayed write from an earlier run that used this same state is not a takeover.
            if now.is_some_and(|now| eras.standing(&now) != Standing::Current) {
                return Err(superseded(database, now.as_ref()));
            }
        }
    }

    /// Waits for one-phase loads that another process has sent before it could detect the takeover.
    ///
    /// The checkpoint's own loads need no wait. Recovery aborts them, and a frozen process would never finish them.
    async fn await_other_loads(&self, state: &StoredState, databases: &BTreeSet<String>) -> Result<(), RunError> {
        tokio::time::sleep(ARRIVAL_WAIT).await;

        let listed = listed_labels(state);
        let deadline = Instant::now().checked_add(SENT_TIMEOUT);
        while deadline.is_some_and(|deadline| Instant::now() < deadline) {
            let all = self.transactions(state, databases).await?.unwrap_or_default();
            if all.iter().all(|txn| txn.status != TxnStatus::Prepare || listed.contains(&txn.label)) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }

    /// Aborts the open transactions of the pipeline's other runs, and waits until their committed ones are visible,
    /// except those that are `known` to this state.
    async fn settle_others(
        &self,
        state: &StoredState,
        labels: &Labels,
        known: &LastLoads,
        databases: &BTreeSet<String>,
    ) -> Result<(), RunError> {
        let mut listed = self.transactions(state, databases).await?;
        let is_open = |txn: &Listed| matches!(txn.status, TxnStatus::Prepare | TxnStatus::PreCommitted);
        if listed.as_ref().is_none_or(|all| all.iter().any(is_open)) {
            sweep(&self.client, labels, &listed_labels(state)).await?;
            listed = self.transactions(state, databases).await?;
        }

        let is_unknown = |txn: &Listed| txn.status == TxnStatus::Committed && !known.covers(txn.label);
        let unknown = listed.into_iter().flatten().filter(is_unknown);
        wait_published(&self.client, unknown.map(|txn| (txn.database, txn.label))).await
    }

    /// Lists this pipeline's transactions. If that is not allowed, loads from other copies of the state stay unknown.
    async fn transactions(
        &self,
        state: &StoredState,
        databases: &BTreeSet<String>,
    ) -> Result<Option<Vec<Listed>>, RunError> {
        let mut all = Vec::new();
        for database in databases {
            let rows = match self.client.list_ours(database, &Label::prefix(state.pipeline)).await {
                Ok(rows) => rows,
                Err(e) if e.is_retryable() => return Err(unanswered(e)),
                Err(_) => return Ok(None),
            };
            for row in rows {
                if let Ok(label) = row.label.parse() {
                    all.push(Listed { database: database.clone(), label, status: row.status });
                }
            }
        }
        Ok(Some(all))
    }

    fn mark_of(&self, target: &StoredTarget) -> Option<Mark> {
        let seen = self.seen.get(&*target.sink.database).copied().flatten();
        seen.filter(|_| !self.refused.contains(&*target.sink.database))
    }
}
