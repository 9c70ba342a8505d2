//! Delivers rows to Doris. Manages loads, transactions and atomic databases.

pub(crate) mod checks;
pub(crate) mod claims;
pub(crate) mod commit;
pub(crate) mod copy;
pub(crate) mod dropped;
pub(crate) mod each_table;
pub(crate) mod empty;
pub(crate) mod naming;
pub(crate) mod patience;
pub(crate) mod reporting;
pub(crate) mod retry;
pub(crate) mod saved;
pub(crate) mod takeover;
pub(crate) mod upload;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use millstream_doris_sink::internal::NameSum;
use millstream_doris_sink::{CommitOutcome, DorisClient, GroupCommit, Label};
use tokio::sync::Semaphore;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

use crate::checkpoint::DynStore;
use crate::checkpoint::remote::Lease;
use crate::config::{self, Config};
use crate::delivery::{CommitPermit, LoadId, LoadRecord, TargetNo};
use crate::error::RunError;
use crate::failpoint::{Hooks, Point, Subject};
use crate::reason::StopReason;
use crate::sink::batch::attached_target::{AttachedTarget, Upload};
use crate::sink::batch::sequence::staged_range;
use crate::sink::event::{Failed, SinkEvent};
use crate::tasks::supervised;
use checks::schema_check;
use checks::schema_check::{Changed, Silence, TableRole, Watched};
use checks::tablets::TabletMonitor;
use commit::atomic::Group;
use commit::publishing::Publishing;
use commit::txn::{Labels, all_visible, is_committed, let_publish, until_committed};
use reporting::error_log;
use reporting::freshness;
use saved::load_log::LoadLog;
use saved::lookups::Lookups;
use saved::saved_load::LoadTargets;
use saved::unanswered::StoredUnanswered;
use takeover::{Marks, Owned};
use upload::flight;
use upload::flight::{Flights, Stuck};
use upload::open_loads::{Cancelled, OpenLoads, Stage};
use upload::slots::Kind;

/// A staging table is emptied after this many rows or epochs. Rows already copied to the target only waste space,
/// whereas each cleanup adds a tablet version in Doris.
const STAGED_ROWS: u64 = 2_000_000;
const STAGED_EPOCHS: u32 = 64;

/// How loads become visible.
#[derive(Clone, Debug)]
pub(crate) enum CommitStrategy {
    /// Two-phase commit: pre-commit, write the checkpoint, commit.
    /// The load log is there if mirrors of tables without a key need it.
    TwoPhases(Option<LoadLog>),
    /// One-phase commit: save the label and body durably, write the checkpoint, load.
    LoadLog(LoadLog),
    /// One-phase commit: load, then write the checkpoint.
    AtLeastOnce(GroupCommit),
}

impl CommitStrategy {
    pub(crate) fn of(config: &Config, lease: Option<&Lease>) -> Self {
        let load_log = LoadLog::new(&config.state_dir).shared(lease);
        match &config.sink {
            config::Sink::Doris(doris) if doris.delivery == config::Delivery::Label => Self::LoadLog(load_log),
            config::Sink::Doris(doris) if doris.delivery == config::Delivery::AtLeastOnce => {
                Self::AtLeastOnce(doris.group_commit)
            }
            _ => Self::TwoPhases(config.has_mirrors().then_some(load_log)),
        }
    }

    const fn load_log(&self) -> Option<&LoadLog> {
        match self {
            Self::TwoPhases(load_log) => load_log.as_ref(),
            Self::LoadLog(load_log) => Some(load_log),
            Self::AtLeastOnce(_) => None,
        }
    }

    /// The load log, if this target's loads go through it. A mirror's lookups could not see pre-committed rows.
    fn load_log_of(&self, target: &AttachedTarget) -> Option<&LoadLog> {
        self.load_log().filter(|_| matches!(self, Self::LoadLog(_)) || target.kind().is_mirror())
    }
}

/// The sink that writes to Doris with Stream Load.
pub(crate) struct DorisSink {
    client: Arc<DorisClient>,
    strategy: CommitStrategy,
    labels: Arc<Labels>,
    tasks: JoinSet<SinkEvent>,
    /// The number of running abort tasks.
    aborts: usize,
    /// When the BEs were last counted.
    backends_counted: Option<Instant>,
    /// Lets one bulk load at a time be copied into the load log.
    saving: Arc<Semaphore>,
    lookups: Arc<Lookups>,
    loads: OpenLoads,
    /// What the state has of the client's unanswered loads.
    pub(crate) unanswered: StoredUnanswered,
    /// The tables that may upload fewer early loads than usual, each with that number.
    reduced_overlap: BTreeMap<TargetNo, usize>,
    /// The tables with a bulk load that was saved since their early loads were last started.
    newly_saved: BTreeSet<TargetNo>,
    /// The tables whose early loads wait for a checkpoint, each with the start of that wait.
    idle_early: BTreeMap<TargetNo, Instant>,
    pub(crate) flights: Flights,
    /// The last search for a deadlock, and when it began.
    job_search: Option<(Instant, AbortHandle)>,
    /// How often the search for transactions of earlier runs was repeated, and when it was last made.
    sweeps: (u32, Instant),
    /// The two-phase loads that were given up without an answer.
    cancelled: Vec<Cancelled>,
    pub(crate) freshness: Option<freshness::FreshnessTable>,
    pub(crate) errors: Option<error_log::ErrorLog>,
    pub(crate) tablets: TabletMonitor,
    publishing: Publishing,
    /// When Doris last accepted a commit.
    last_commit: Instant,
    /// The start time of the running column check or atomic database transaction.
    statement: Option<Silence>,
    /// The upload whose failure was reported last.
    rejected: Option<Upload>,
    /// The last load of each target, with its database.
    last: BTreeMap<TargetNo, (String, Label)>,
    /// Rows and epochs that went through each staging table since it was emptied.
    staged: BTreeMap<TargetNo, (u64, u32)>,
    /// The column name checksums of tables whose columns differ from their planned definition.
    names: BTreeMap<TableRole, NameSum>,
    /// The tables whose commits wait for a column check: the reason, and the load for which the check runs.
    unchecked: BTreeMap<TableRole, (String, Option<LoadId>)>,
    /// The pipeline's marker tables in Doris, which identify the active process.
    marks: Marks,
    owned: Arc<Owned>,
    hooks: Hooks,
}

impl DorisSink {
    /// `last`: the last load of each target, with its database.
    pub(crate) fn new(
        strategy: CommitStrategy,
        marks: Marks,
        labels: Labels,
        last: BTreeMap<TargetNo, (String, Label)>,
        flights: Flights,
        hooks: Hooks,
    ) -> Self {
        let publishing = Publishing::start(Arc::clone(marks.client()), labels.unused());
        for (target, (database, label)) in &last {
            publishing.committed(*target, database, *label);
        }

        Self {
            publishing,
            last_commit: Instant::now(),
            statement: None,
            client: Arc::clone(marks.client()),
            strategy,
            labels: Arc::new(labels),
            tasks: JoinSet::new(),
            aborts: 0,
            backends_counted: None,
            saving: Arc::new(Semaphore::new(1)),
            lookups: Arc::new(Lookups::new(Arc::clone(marks.client()))),
            loads: OpenLoads::default(),
            unanswered: StoredUnanswered::default(),
            reduced_overlap: BTreeMap::new(),
            newly_saved: BTreeSet::new(),
            idle_early: BTreeMap::new(),
            flights,
            job_search: None,
            sweeps: (0, Instant::now()),
            cancelled: Vec::new(),
            errors: None,
            freshness: None,
            tablets: TabletMonitor::default(),
            rejected: None,
            last,
            staged: BTreeMap::new(),
            names: BTreeMap::new(),
            unchecked: BTreeMap::new(),
            owned: Arc::new(marks.owned()),
            marks,
            hooks,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    /// The bytes that loads charge to the memory budget.
    pub(crate) const fn memory(&self) -> usize {
        self.loads.memory()
    }

    /// The loads whose rows are neither in Doris nor in the load log yet.
    pub(crate) fn uploads(&self) -> impl Iterator<Item = &Upload> {
        self.loads.iter().filter_map(|(_, load)| load.upload())
    }

    /// The loads whose commit has been requested, and that a target still needs.
    pub(crate) fn committing(&self) -> impl Iterator<Item = LoadId> {
        self.loads.iter().filter(|(_, load)| load.is_commit_requested() && !load.is_abandoned).map(|(id, _)| id)
    }

    /// Starts to commit a load, if a durable checkpoint permits it and that was not done before. Returns whether it
    /// has started.
    pub(crate) fn commit(
        &mut self,
        targets: &LoadTargets<'_>,
        target: &AttachedTarget,
        id: LoadId,
        txn: u64,
    ) -> Result<bool, RunError> {
        let Some(load) = self.loads.get(id) else {
            return Err(StopReason::Fault.stopped(format!("{}: a load to commit was never sent", target.name())));
        };

        // A postponed load is committed with the permit of a later epoch, so only an earlier permit is invalid.
        let is_permitted = targets.delivery.permit().is_some_and(|permit| permit.epoch() >= id.epoch);
        if load.is_commit_requested() || !is_permitted {
            let lane = target.lane();
            let is_sent =
                matches!(load.stage, Stage::Committing(_)) && !self.unchecked.contains_key(&TableRole::Target(lane));
            if is_sent && self.newly_saved.remove(&lane) && !self.reduced_overlap.contains_key(&lane) {
                self.upload_after(target, id, targets);
            }
            return Ok(false);
        }

        if self.check_before_commit(target, id) {
            return Ok(true);
        }

        match &self.strategy {
            CommitStrategy::TwoPhases(_) if txn != LoadRecord::AHEAD => self.commit_precommitted(target, id, txn),
            CommitStrategy::TwoPhases(_) | CommitStrategy::LoadLog(_) => self.commit_saved(target, id, targets),
            // The load needs no separate commit.
            CommitStrategy::AtLeastOnce(_) => {
                let done = async move { SinkEvent::Committed { id, result: Ok(Some(txn)) } };
                let task = self.tasks.spawn(supervised(done));
                self.loads.set_stage(id, Stage::Committing(task));
            }
        }
        Ok(true)
    }

    fn commit_precommitted(&mut self, target: &AttachedTarget, id: LoadId, txn: u64) {
        let client = Arc::clone(&self.client);
        let hooks = self.hooks.clone();
        let database = target.database.clone();
        let table = target.table.clone();
        let flights = self.flights.clone();
        let lane = target.lane();
        let bulk_label = self.loads.get(id).filter(|load| load.kind == Kind::Bulk).map(|load| load.label);
        let predecessor = self.last_label(lane).filter(|_| bulk_label.is_some() && target.mode.has_unique_key());

        let task = self.tasks.spawn(supervised(async move {
            if let Some(predecessor) = predecessor {
                let_publish(&client, &database, predecessor).await;
            }
            let flight = flights.enqueue(id, lane, Kind::Commit, 0);
            flight.slot().await;

            let here = Subject::Load { load: id, database: &database, table: &table };
            let result = async {
                hooks.at(Point::BeforeCommit, here).await?;
                let name = format!("{database}.{table}");
                let on_retry = |reason: &str| flight.refused(reason);
                let reply = client.sender().paced_by(&on_retry).commit(&database, txn);
                // Bulk loads that end together commit one after another.
                let outcome = match bulk_label {
                    Some(label) => tokio::select! {
                        biased;
                        outcome = reply => outcome,
                        () = Box::pin(until_committed(&client, &database, label)) => Ok(CommitOutcome::Done),
                    },
                    None => reply.await,
                };
                let outcome = outcome.map_err(|e| flight.attribute(Failed::of(&name, e)))?;
                is_committed(&name, txn, outcome)?;
                flight.succeeded();
                hooks.at(Point::AfterCommit, here).await?;
                Ok(Some(txn))
            };
            SinkEvent::Committed { id, result: result.await }
        }));
        self.loads.set_stage(id, Stage::Committing(task));
    }

    /// Records that the transaction of the atomic database commits this staged load.
    pub(crate) fn expect_move(&mut self, id: LoadId) {
        self.loads.set_stage(id, Stage::Moving);
    }

    /// Makes the staged rows of an epoch visible together. The permit proves that its checkpoint is durable.
    pub(crate) fn publish(&mut self, permit: &CommitPermit, group: Group) {
        if permit.epoch() != group.epoch {
            return;
        }
        self.statement = Some(Silence::begin());
        let client = Arc::clone(&self.client);
        let hooks = self.hooks.clone();
        let owned = Arc::clone(&self.owned);
        self.tasks.spawn(supervised(async move {
            let result = group.publish(&client, &hooks, &owned).await;
            SinkEvent::Moved { group: Box::new(group), result }
        }));
    }

    /// Records the transaction that moved an epoch's staged rows, and periodically empties the staging tables.
    /// Returns the loads that are now committed.
    pub(crate) fn moved(&mut self, group: &Group) -> Vec<LoadId> {
        let moved = self.loads.ids_where(|id, load| id.epoch == group.epoch && matches!(load.stage, Stage::Moving));
        for id in &moved {
            self.loads.remove(*id);
        }

        let mut full = Vec::new();
        for (target, rows) in group.rows() {
            self.publishing.committed(target, &group.database, group.label);
            self.last.insert(target, (group.database.clone(), group.label));
            let (count, epochs) = self.staged.entry(target).or_default();
            *count = count.saturating_add(rows.rows);
            *epochs = epochs.saturating_add(1);
            if *count >= STAGED_ROWS || *epochs >= STAGED_EPOCHS {
                self.staged.remove(&target);
                full.push((rows.staging.clone(), staged_range(rows.seq.1)));
            }
        }
        if full.is_empty() {
            return moved;
        }

        let client = Arc::clone(&self.client);
        let database = group.database.clone();
        self.tasks.spawn(supervised(async move {
            #[allow(clippy::disallowed_methods, reason = "these rows have been moved to their target")]
            for (staging, seq) in full {
                if let Err(e) = client.removal().empty_staging(&database, &staging, seq).await {
                    tracing::warn!(
                        table = format!("{database}.{staging}"),
                        reason = %e,
                        "could not empty the staging table; will retry later"
                    );
                }
            }
            SinkEvent::HousekeepingDone
        }));
        moved
    }

    /// Starts to check whether the columns of these tables changed in Doris. Returns `false` if there is nothing to
    /// check.
    pub(crate) fn start_column_check(&mut self, mut watched: Vec<Watched>, optional: BTreeSet<TableRole>) -> bool {
        if watched.is_empty() {
            return false;
        }
        let silence = self.statement.insert(Silence::begin()).clone();
        watched.extend(self.owned.watched(&watched));
        let client = Arc::clone(&self.client);
        self.tasks.spawn(supervised(async move {
            SinkEvent::ColumnsChecked(schema_check::check_columns(&client, &watched, &optional, &silence).await)
        }));
        true
    }

    /// Waits until the last committed load of every target can be read.
    pub(crate) async fn wait_visible(&self) -> Result<(), RunError> {
        all_visible(&self.client, self.publishing.unseen().into_iter()).await
    }

    /// Records the last load of a target, which the end of the run waits for.
    pub(crate) fn remember(&mut self, target: &AttachedTarget, id: LoadId) {
        self.tablets.loaded(&self.client, target);
        if let Some(label) = self.labels.label(id) {
            self.publishing.committed(target.lane(), &target.database, label);
            self.last.insert(target.lane(), (target.database.clone(), label));
            // This is the snapshot's last epoch. Poll now, since `status` shows the table as live once it is visible.
            if id.epoch == target.filled_in {
                self.publishing.hurry();
            }
        }
    }

    /// Records the last load of an earlier run into a target's table, unless this run has sent a later one.
    pub(crate) fn inherit(&mut self, target: &AttachedTarget, label: Label, era: u32) {
        if self.last_label(target.lane()).is_none_or(|last| last != label && last.era() < era) {
            self.publishing.committed(target.lane(), &target.database, label);
            self.last.insert(target.lane(), (target.database.clone(), label));
        }
    }

    /// Makes a new feed wait for the last load that the rebuilt target has sent to their table.
    pub(crate) fn hand_over(&mut self, rebuilt: TargetNo, feed: &AttachedTarget) {
        if let Some(label) = self.last_label(rebuilt).filter(|_| self.last_label(feed.lane()).is_none()) {
            self.publishing.committed(feed.lane(), &feed.database, label);
            self.last.insert(feed.lane(), (feed.database.clone(), label));
        }
    }

    /// The label of a target's last committed load. If it is from an earlier run, it may have been aborted instead.
    pub(crate) fn last_label(&self, target: TargetNo) -> Option<Label> {
        self.last.get(&target).map(|(_, label)| *label)
    }

    /// Takes the load whose failure the latest [`SinkEvent::Uploaded`] reported.
    pub(crate) const fn take_rejected(&mut self) -> Option<Upload> {
        self.rejected.take()
    }

    /// Drops the cached checksum of a table's column names, so that the next check compares them with the planned
    /// definition again.
    pub(crate) fn forget_names(&mut self, lane: TargetNo) {
        self.names.remove(&TableRole::Target(lane));
    }

    /// Whether transactions are being aborted.
    pub(crate) const fn is_aborting(&self) -> bool {
        self.aborts > 0
    }

    /// Loads and commits that epochs no longer wait for.
    pub(crate) fn stuck(&self, now: Instant) -> Vec<Stuck> {
        self.flights.stuck(now)
    }

    /// The start and the reason of the current Doris outage. Rejections while other loads commit are table errors, not an outage.
    pub(crate) fn outage(&self, has_one_table: bool, now: Instant) -> Option<(Instant, String)> {
        if let Some(outage) = self.flights.outage(self.last_commit, has_one_table, now) {
            return Some(outage);
        }

        if let Some((since, reason)) = self.publishing.trouble()
            && now.saturating_duration_since(since) >= flight::REFUSED
        {
            return Some((since, reason));
        }

        let since = self.statement.as_ref()?.since();
        (now.saturating_duration_since(since) >= flight::OUTAGE)
            .then(|| (since, "a statement on the SQL port is failing or not responding".to_owned()))
    }

    /// Whether no FE answers. Unlike rejected loads, this cannot be the fault of one table.
    pub(crate) fn is_unreachable(&self) -> bool {
        self.publishing.trouble().is_some()
    }

    pub(crate) const fn publishing(&self) -> &Publishing {
        &self.publishing
    }

    /// Whether requests are in flight and Doris accepts none of them.
    pub(crate) fn is_refused(&self) -> bool {
        self.flights.is_all_refused()
    }

    /// Fails if a change to the marker table shows that another process has taken over.
    pub(crate) fn is_owned(&self, mark: &Changed) -> Result<(), RunError> {
        self.owned.is_in(mark.now.as_ref())
    }

    /// The expected checksum of a table's column names, if it differs from the planned definition.
    pub(crate) fn expected(&self, role: TableRole) -> Option<NameSum> {
        self.names.get(&role).copied()
    }

    /// Accepts a table's changed but compatible columns as the expected ones.
    pub(crate) fn expect(&mut self, changed: &Changed) {
        if let Some(names) = changed.names {
            self.names.insert(changed.role, names);
        }
    }

    /// Whether any target can use two-phase commit. For one target, see [`Self::precommits`].
    pub(crate) const fn uses_two_phase_commit(&self) -> bool {
        matches!(self.strategy, CommitStrategy::TwoPhases(_))
    }

    const fn saves_loads(&self) -> bool {
        self.strategy.load_log().is_some()
    }

    /// Whether the loads of a target are pre-committed before their checkpoint.
    pub(crate) fn precommits(&self, target: &AttachedTarget) -> bool {
        self.uses_two_phase_commit() && self.strategy.load_log_of(target).is_none()
    }

    /// Whether rows can be seen before an epoch's checkpoint is written.
    pub(crate) const fn is_visible_before_checkpoint(&self) -> bool {
        matches!(self.strategy, CommitStrategy::AtLeastOnce(_))
    }

    /// Removes loads from the load log once their epoch is marked as committed.
    pub(crate) fn forget<'l>(&self, labels: impl Iterator<Item = &'l str>) {
        if let Some(load_log) = self.strategy.load_log() {
            for label in labels {
                load_log.forget(label);
            }
        }
    }

    pub(crate) const fn marks(&self) -> &Marks {
        &self.marks
    }

    /// See [`Marks::join`].
    pub(crate) fn add_marks(&mut self, written: Marks) {
        self.marks.join(written);
        self.owned = Arc::new(self.marks.owned());
    }

    /// The last load of each target that may not be visible yet, with its database.
    pub(crate) fn unseen(&self) -> Vec<(String, Label)> {
        self.publishing.unseen()
    }

    /// See [`Marks::renew`].
    pub(crate) fn renew_marks(&mut self, store: &mut DynStore<'_>) -> Result<Marks, RunError> {
        self.marks.renew(store)
    }
}
