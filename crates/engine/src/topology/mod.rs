//! The state machine of every source table and every Doris table. It uses no sockets, no clock and no disk.
//!
//! [`Topology::apply`] is the only way to change a state. It returns [actions](TableAction), which
//! `pipeline::driver::lifecycle` carries out in order. Nothing changes in Doris or in the stream before the durable
//! write that records it.
//!
//! A source table:
//!
//! ```text
//!           Appeared       Described       Create        Created       Barrier
//! (unknown) ------> Describing --> Described --> Creating --> Prepared --> Captured
//!     ^              ^  |    \                                                |
//!     | Vanished     |  |     `--> Invisible --> Refused                      |
//!     `--------------|--'                           |  Appeared, resync       |
//!                    `------------------------------'<------------------------'
//!                               replaced, rows do not fit, resync --truncate, resync of its last target
//! ```
//!
//! A destination, which exists while its source is captured:
//!
//! ```text
//!          Changed, resync              Filled            Drained
//! Altering <-------------- Open (rebuild) ----> Draining ---------> Altering (swap) --> Open
//!    |    -------------->   |
//!    |       StepEnded      | Failed
//!    `--------------> Quarantined --- resync, Retry ---> Altering (create, or reset)
//! ```
//!
//! A quarantined destination can also [resume], which opens it and [parks](parking) its table.
//!
//! During a rebuild, a [feed] keeps the old table current.
//!
//! A refill with a [sweep] takes the path of a rebuild, and ends with the sweep instead of the swap.
//!
//! Snapshot progress stays in `Merge`, late loads in `Delivery`, and pacing in `Throttle`.

mod beginning;
mod capture;
mod cause;
mod change;
mod check;
mod corrections;
mod departure;
mod differences;
mod doubts;
mod drops;
mod event;
mod failure;
mod feed;
mod gaps;
mod histories;
mod kept;
mod key_log;
mod leftover;
#[cfg(test)]
mod model_tests;
pub(crate) mod names;
mod naming;
mod new_tables;
#[cfg(test)]
mod notes_tests;
mod notices;
mod parking;
mod removal;
mod report;
mod restore;
mod resume;
mod resumption;
mod resync;
mod retry;
#[cfg(test)]
mod retry_tests;
mod review;
mod rewrite;
mod schema_turns;
mod shadows;
mod shard;
mod start;
mod state;
mod sweep;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

pub(crate) use cause::MUST_ASK;
pub(crate) use event::{
    AllCommitted, Barrier, Compared, ComparedAs, Context, Correction, Described, Description, FailureScope, NewTarget,
    NextNumbers, NotCreated, Origin, Outcome, Planned, TableAction, TableEvent, TargetFailure, TargetPlan,
};
pub(crate) use gaps::Lack;
pub(crate) use names::{dated_prefix, is_copy_by_other};
pub(crate) use naming::{Beginning, Begins, NameChange, NamingStatement};
pub(crate) use removal::BEING_REMOVED;
pub(crate) use report::QuarantinedTarget;
pub(crate) use state::{CaptureState, Destination, DestinationState, Gate, SourceTable};
use state::{DestinationId, Review, Target};

use crate::checkpoint::{Leftover, Overlap, Removal, TargetNotes, Trigger};
use crate::checkpoint::{Request, TableUpdate, TableWrite, TargetUpdate};
use crate::config::Writers;
use crate::config::{Config, NameCase, OnPoison, Routes, Sink, SnapshotMode, TableRules};
use crate::delivery::{TargetNo, TargetState};
use crate::error::RunError;
use crate::mutants::Rules;
use crate::name::QualifiedName;
use crate::notice::Notice;
use crate::reason::StopReason;
use crate::schema::account::Account;

/// The configuration settings that affect the topology's state transitions.
#[derive(Clone, Debug)]
pub(crate) struct Policy {
    /// Whether a failed target stops the run instead of being quarantined.
    pub(crate) stops_for_one: bool,
    /// The name of the atomic database, if one is configured.
    pub(crate) atomic: Option<String>,
    pub(crate) case: NameCase,
    pub(crate) rules: Rules,
    /// Seconds until the first retry of a quarantined target; `None`: there are no retries.
    pub(crate) first_retry: Option<u64>,
    /// Whether `sink.retry_quarantined` is on.
    pub(crate) retries: bool,
    /// Whether bad values become NULL.
    pub(crate) replaces_bad_values: bool,
    pub(crate) tables: TableRules,
    /// Without routes, any table may be a shard of any merged table.
    pub(crate) routes: Option<Routes>,
    /// Whether `snapshot.mode = "never"` is set.
    pub(crate) skips_snapshots: bool,
    /// Whether tables can catch up on their own, which JSON Lines do not allow.
    pub(crate) parks: bool,
    /// The source account, for messages about missing privileges.
    pub(crate) account: Account,
}

impl Policy {
    pub(crate) fn of(config: &Config, case: NameCase, rules: Rules) -> Self {
        let atomic = if let Sink::Doris(doris) = &config.sink { doris.atomic.clone() } else { None };
        let first_retry = config.retry_quarantined().filter(|_| config.snapshot.mode != SnapshotMode::Never);
        let first_retry = first_retry.map(|wait| wait.as_secs().max(1));
        let tables = config.table_rules.clone();

        Self {
            stops_for_one: config.sink.on_poison() == OnPoison::Stop,
            atomic,
            case,
            rules,
            first_retry,
            retries: config.retry_quarantined().is_some(),
            replaces_bad_values: config.sink.nulls_bad_values(),
            tables,
            account: Account::of(config),
            routes: Some(config.routes.clone()),
            skips_snapshots: config.snapshot.mode == SnapshotMode::Never,
            parks: config.sink.doris().is_some(),
        }
    }
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            account: Account::default(),
            stops_for_one: false,
            atomic: None,
            case: NameCase::Sensitive,
            rules: Rules::NONE_BROKEN,
            first_retry: None,
            retries: false,
            replaces_bad_values: false,
            tables: TableRules::default(),
            routes: None,
            skips_snapshots: false,
            parks: false,
        }
    }
}

/// The state of all source tables, their targets and Doris tables (destinations), and pending resync requests. Dropped
/// tables are only in the stored state, in case they are recreated.
#[derive(Clone, Debug, Default)]
pub(crate) struct Topology {
    policy: Policy,
    pipeline: u64,
    /// The number of events that were applied.
    revision: u64,
    sources: BTreeMap<QualifiedName, SourceTable>,
    targets: BTreeMap<TargetNo, Target>,
    destinations: BTreeMap<DestinationId, Destination>,
    /// The target that writes to each Doris table, or one target per shard for a merged table.
    tables: Writers<TargetNo>,
    /// Accepted resync requests.
    requests: BTreeMap<QualifiedName, Request>,
    sweep_fence: sweep::Fence,
    /// An index of the parked tables. For `stuck`, see [`TableEvent::Stuck`].
    parked: BTreeSet<QualifiedName>,
    stuck: BTreeSet<QualifiedName>,
    /// An index of the tables with a stored [departure].
    departed: BTreeSet<QualifiedName>,
    /// See [`TableEvent::Preexisting`].
    preexisting: BTreeSet<QualifiedName>,
    /// Tables of abandoned rebuilds that are still to be dropped.
    leftovers: BTreeSet<Leftover>,
    overlaps: BTreeMap<QualifiedName, Overlap>,
    removals: BTreeMap<u32, Removal>,
    /// The removals that wait whether another table takes the place of a dropped one.
    delayed_removals: BTreeMap<u32, Removal>,
    new_tables: new_tables::NewTables,
    /// When the source created the tables that wait to be added, in Unix seconds.
    created: BTreeMap<QualifiedName, u64>,
    /// The target that each [feed] belongs to. `new_feeds` are not stored yet.
    feeds: BTreeMap<TargetNo, TargetNo>,
    new_feeds: Vec<(TargetNo, TargetState)>,
    /// Targets that have ended with a feed. Their failures may still be reported.
    retired: BTreeSet<TargetNo>,
    /// The highest target number ever used. `last_ticket` is the ID of the latest `Describe` action.
    last_target: u32,
    last_ticket: u64,
    /// Source tables with pending work. This index and `changing` (targets being altered or rebuilt) save the main loop
    /// from scanning all tables.
    pending: BTreeSet<QualifiedName>,
    changing: BTreeSet<TargetNo>,
    /// Shards whose schema change step needs exclusive access to their merged table.
    exclusive: BTreeSet<TargetNo>,
    /// Merged tables to check for whether all of their shards have now renamed or dropped a column.
    aliased: BTreeSet<QualifiedName>,
    /// When each quarantined target is retried, in Unix seconds. Omits retries that are already due and only wait for
    /// the stream to pause.
    retry_times: BTreeMap<TargetNo, u64>,
    /// The captured tables with a suspected gap, and those with a doubt.
    suspected: BTreeSet<QualifiedName>,
    doubted: BTreeSet<QualifiedName>,
    doubt_changes: u64,
    /// The targets in doubt that a comparison could not repair, each with the reason.
    differing: BTreeMap<QualifiedName, BTreeMap<TargetNo, &'static str>>,
    /// The histories in doubt that get a marker and a snapshot at the next barrier.
    restating: BTreeSet<TargetNo>,
    /// Targets whose stored state must be rewritten at startup. `stale_refusals` says the same of the list of refused
    /// tables.
    outdated: BTreeSet<TargetNo>,
    stale_refusals: bool,
    /// Whether `Started` was applied. Until then, a start only quarantines targets.
    started: bool,
    rng: fastrand::Rng,
    /// The time and the next sequence number of the event that is being applied.
    now: u64,
    sequence: i64,
    /// The actions of the event that is being applied.
    actions: Vec<TableAction>,
    touched: BTreeSet<QualifiedName>,
    notices: VecDeque<Notice>,
}

/// The internal error for an unreachable state.
#[cold]
pub(crate) fn impossible(what: impl core::fmt::Display) -> RunError {
    StopReason::Fault.stopped(format!("internal error: {what}"))
}

impl Topology {
    pub(crate) const fn account(&self) -> &Account {
        &self.policy.account
    }

    pub(crate) fn schema_policy(&self, name: &QualifiedName) -> crate::config::SchemaPolicy {
        self.policy.tables.schema(&name.database, &name.table, self.policy.case)
    }

    /// A number that changes whenever the topology may have changed.
    pub(crate) const fn revision(&self) -> u64 {
        self.revision
    }

    /// Applies an event, and returns what has to be done about it, in order.
    ///
    /// # Errors
    /// The run must stop: a target failed that may not be quarantined, or the event is impossible in this state.
    pub(crate) fn apply(&mut self, event: TableEvent, context: &Context<'_>) -> Result<Vec<TableAction>, RunError> {
        self.actions.clear();
        self.revision = self.revision.wrapping_add(1);
        self.now = context.now;
        self.sequence = context.sequence;

        match event {
            TableEvent::Unrouted { tables, targets } => self.unrouted(tables, targets, context)?,
            TableEvent::Rewound(rewind) => self.rewound(*rewind)?,
            TableEvent::Planned(planned) => self.planned(*planned, context)?,
            TableEvent::RenewalChanged(renewal) => self.renewal_changed(renewal),
            TableEvent::ResyncBegun(tables) => self.resync_begun(tables),
            TableEvent::Started { states, new } => self.started(states, &new, context)?,
            TableEvent::Preexisting(names) => self.preexisting = names,
            TableEvent::CreatedInSource(name, time) => self.created_in_source(name, time),
            TableEvent::NewTablesKnown(passed) => self.new_tables_known(passed)?,
            TableEvent::Naming(statement) => self.apply_naming(*statement),
            TableEvent::NewTableWritten(name) => self.new_table_written(&name),
            TableEvent::NewTableDoubted(name, cause) => self.doubt_new_tables(&name, cause),
            TableEvent::OriginalReached { copy, txn, definition, scheme } => {
                self.original_reached(&copy, &txn, definition, scheme.map(|it| *it));
            }
            TableEvent::HandedOver { to, txn, definition, former } => self.handed_over(&to, &txn, definition, former),
            TableEvent::Appeared(name) => self.appeared(&name),
            TableEvent::Vanished(name) => self.vanished(&name, context)?,
            TableEvent::DatabaseDropped(database) => self.database_dropped(&database, context)?,
            TableEvent::Described { table, ticket, renewal, found } => {
                self.described(&table, ticket, renewal, found)?
            }
            TableEvent::PartitionDropped(name) => self.partition_dropped(&name)?,
            TableEvent::PartitionsChanged(name, change) => self.partitions_changed(&name, &change)?,
            TableEvent::RemovalDue(id) => self.removal_due(id),
            TableEvent::PartitionsRead(all) => self.partitions_read(all)?,
            TableEvent::Inherits(renewal, tables) => self.inherits(renewal, tables)?,
            TableEvent::Passed(here) => self.passed(&here, context)?,
            TableEvent::Barrier(barrier) => self.barrier(&barrier, context)?,
            TableEvent::Create(table) => self.create(&table, context)?,
            TableEvent::RetryRefused(table) => self.retry_refused(&table)?,
            TableEvent::Created { table, result } => self.created(&table, result)?,
            TableEvent::Changed { table, notes, statement, plans, .. } => {
                self.apply_schema_change(*table, *notes, &statement, plans, context)?;
            }
            TableEvent::ChangedInPlace { schema, notes } => self.changed_in_place(schema, *notes)?,
            TableEvent::Replaced { table, statement, gone, emptied, .. } => {
                self.replaced(&table, &statement, gone, emptied, context)?;
            }
            TableEvent::ChangesLost { table, gap, gone, emptied, is_automatic } => {
                self.changes_lost(&table, gap, is_automatic, gone, emptied, context)?
            }
            TableEvent::RowsDoNotMatch { table, what } => self.rows_do_not_match(&table, &what, context)?,
            TableEvent::RowsDoNotFit { table, what } => self.rows_do_not_fit(&table, &what, context)?,
            TableEvent::GainedKey { table, statement } => {
                self.release_table(&table, Trigger::Other(statement), context, |renewal| renewal.altered = true)?;
            }
            TableEvent::Failed(target, failure) => self.failed(target, &failure, context)?,
            TableEvent::Damaged(members) => self.damaged(members, context)?,
            TableEvent::ResyncRequested(requests) => self.resync_requested(requests, context)?,
            TableEvent::Retry(target) => self.retry(target, context)?,
            TableEvent::RetryCancelled(target) => self.set_retry(target, None)?,
            TableEvent::Resumed(target, state) => self.resumed(target, *state, context)?,
            TableEvent::CannotResume(target, why) => {
                self.cannot_resume(target, &why)?;
                self.recover_if_unserved(&self.source_of(target)?.clone(), context)?;
            }
            TableEvent::SettingsRestored(target) => self.settings_restored(target)?,
            TableEvent::Parked(tables) => self.set_parking(tables)?,
            TableEvent::Renamed(from, to) => self.renamed(&from, to),
            TableEvent::Departed(name, departed) => self.note_departure(&name, departed)?,
            TableEvent::WentBack(target) => self.went_back(target, context)?,
            TableEvent::ColumnReplaced(target) => self.column_replaced(target, context)?,
            TableEvent::ReplacedInDoris(target) => self.replaced_in_doris(target, context)?,
            TableEvent::FoundEqual { target, gap } => self.found_equal(target, gap)?,
            TableEvent::Compared(target, compared) => self.compared(target, *compared, context)?,
            TableEvent::Doubted { tables, cause } => self.doubt_tables(&tables, cause)?,
            TableEvent::ChangesMissed { tables, cause, gap } => self.changes_missed(&tables, cause, &gap, context)?,
            TableEvent::Omitted { tables, gap } => self.note_omitted(&tables, &gap)?,
            TableEvent::UnseenWrites { tables, object } => self.unseen_writes(&tables, &object)?,
            TableEvent::HiddenKeys(tables) => self.note_hidden_keys(tables)?,
            TableEvent::HiddenObjectsChanged => self.distrust_objects()?,
            TableEvent::GapsAccepted(all) => self.gaps_accepted(all)?,
            TableEvent::ValuesMissing(it) => self.values_missing(&it.0, &it.1)?,
            TableEvent::ValuesChanged(it) => self.values_changed(&it.0, &it.1)?,
            TableEvent::TargetDoubted(target, cause) => self.doubt_target(target, cause)?,
            TableEvent::Stuck(tables) => self.stuck = tables,
            TableEvent::SchemaEnds(version) => self.schema_ends(&version)?,
            TableEvent::TakesTurn(target, present) => self.take_turn(target, &present, context)?,
            TableEvent::CascadesMissed(target) => self.cascades_missed(target)?,
            TableEvent::MirrorDiffers(target) => self.mirror_differs(target)?,
            TableEvent::HistoriesDoubted { table, served, cause } => self.doubt_histories(&table, &served, cause)?,
            TableEvent::HistoryReviewed(target, correction) => self.history_reviewed(target, correction)?,
            TableEvent::RepairLost(history) => self.repair_lost(history)?,
            TableEvent::GapConfirmed { table, id } => self.confirm_gap(&table, id)?,
            TableEvent::Blocked(target) => self.blocked(target, context)?,
            TableEvent::ScanInterrupted(target) => self.destination_mut(target)?.interrupted = true,
            TableEvent::ScanReached(target, sequence) => self.scan_reached(target, sequence, context)?,
            TableEvent::LogEnd { ticket, end } => self.sweep_fence.found(ticket, end),
            TableEvent::Filled(target) => self.filled(target)?,
            TableEvent::Drained(target) => self.drained(target, context)?,
            TableEvent::StepEnded(target, outcome) => self.step_ended(target, outcome, context)?,
            TableEvent::ParkedForKeyLog(target) => self.begin_late_key_log(target)?,
            TableEvent::OverlapRemoved(dated) => {
                self.overlaps.remove(&dated);
                self.persist(TableWrite::Overlap(dated, None));
            }
            TableEvent::RemovalsPlanned(all) => {
                for removal in all {
                    self.queue_removal(removal);
                }
            }
            TableEvent::RemovalAdvanced(id, rest) => self.removal_advanced(id, rest),
            TableEvent::LeftoverDropped(name) => self.leftover_dropped(name),
            TableEvent::LeftoverKept(leftover, name) => self.leftover_kept(leftover, name)?,
        }

        while !self.touched.is_empty() {
            for name in core::mem::take(&mut self.touched) {
                self.review_new_tables(&name);
                self.review(&name);
                self.reindex(&name);
                self.check_table(&name)?;
            }
            self.hold_other_shards()?;
        }
        Ok(core::mem::take(&mut self.actions))
    }

    /// Looks up the stored spelling of a table name, using the source's case sensitivity.
    pub(crate) fn find(&self, name: &QualifiedName) -> Option<&QualifiedName> {
        if let Some((exact, _)) = self.sources.get_key_value(name) {
            return Some(exact);
        }

        let case = self.policy.case;
        if case == NameCase::Sensitive {
            return None;
        }
        self.sources
            .keys()
            .find(|other| case.same(&other.table, &name.table) && case.same(&other.database, &name.database))
    }

    pub(crate) fn source(&self, name: &QualifiedName) -> Result<&SourceTable, RunError> {
        self.sources.get(name).ok_or_else(|| impossible(format_args!("the table {name} is not known")))
    }

    pub(crate) fn sources(&self) -> impl Iterator<Item = (&QualifiedName, &SourceTable)> {
        self.sources.iter()
    }

    /// The source table of a target.
    pub(crate) fn source_of(&self, target: TargetNo) -> Result<&QualifiedName, RunError> {
        Ok(&self.target(target)?.source)
    }

    pub(crate) fn destination(&self, target: TargetNo) -> Result<&Destination, RunError> {
        let found = self.destinations.get(&self.target(target)?.destination);
        found.ok_or_else(|| impossible(format_args!("target {} has no destination", target.0)))
    }

    /// The targets of a source table, each with the state of its Doris table.
    pub(crate) fn targets_of<'t>(
        &'t self,
        source: &'t SourceTable,
    ) -> impl Iterator<Item = (TargetNo, &'t Destination)> {
        source.targets.iter().filter_map(|no| Some((*no, self.destination(*no).ok()?)))
    }

    /// Whether the answer to this [`TableAction::Describe`] is still needed.
    pub(crate) fn awaits(&self, name: &QualifiedName, ticket: u64) -> bool {
        self.sources.get(name).is_some_and(|source| {
            matches!(source.state, CaptureState::Describing { ticket: t } if t == ticket)
                || matches!(source.review, Some(Review::Asked(t)) if t == ticket)
        })
    }

    /// Whether a target writes to this Doris table, or to this shard of it.
    pub(crate) fn is_written(&self, table: &QualifiedName, shard: Option<&str>) -> bool {
        self.tables.clash(&table.to_string(), shard).is_some()
    }

    /// Whether a target's rows are loaded, held or dropped.
    pub(crate) fn gate(&self, target: TargetNo) -> Gate {
        self.destination(target).map_or(Gate::CLOSED, |destination| Gate::of(destination, &self.policy))
    }

    /// Whether a target is ready to receive snapshot rows.
    pub(crate) fn may_read(&self, target: TargetNo) -> bool {
        self.destination(target).is_ok_and(|d| d.state == DestinationState::Open && !d.interrupted)
    }

    /// Whether a table waits to be added or resynced.
    pub(crate) fn has_pending(&self) -> bool {
        !self.pending.is_empty() || !self.leftovers.is_empty() || !self.overlaps.is_empty() || !self.aliased.is_empty()
    }

    /// Whether such a table may become ready after any transaction. A parked table must catch up first.
    pub(crate) fn watches_boundaries(&self) -> bool {
        !self.pending.is_subset(&self.parked) || !self.aliased.is_empty()
    }

    /// The tables that wait to be added or resynced.
    pub(crate) fn pending(&self) -> impl Iterator<Item = &QualifiedName> {
        self.pending.iter()
    }

    /// Targets whose Doris tables are being altered, rebuilt or swept.
    pub(crate) fn changing(&self) -> impl Iterator<Item = (TargetNo, &Destination)> {
        self.changing.iter().filter_map(|no| Some((*no, self.destination(*no).ok()?)))
    }

    /// Whether any table has something left to do, apart from its snapshot.
    pub(crate) fn is_busy(&self) -> bool {
        self.has_pending() || !self.changing.is_empty() || !self.removals.is_empty()
    }

    /// Whether any target's loads are held for a pending or running statement in Doris.
    pub(crate) fn is_altering(&self) -> bool {
        self.changing().any(|(_, destination)| destination.is_held())
    }

    /// Like `is_altering`, but only for the atomic database, whose tables wait for each other.
    pub(crate) fn is_altering_atomic(&self) -> bool {
        self.policy.atomic.as_ref().is_some_and(|atomic| {
            self.changing().any(|(_, d)| d.is_held() && d.is_atomic(&self.policy))
                || self.removals.values().any(|removal| *removal.table.database == **atomic)
        })
    }

    pub(crate) fn request(&self, name: &QualifiedName) -> Request {
        self.requests.get(name).copied().unwrap_or_default()
    }

    fn target(&self, target: TargetNo) -> Result<&Target, RunError> {
        self.targets.get(&target).ok_or_else(|| impossible(format_args!("there is no target {}", target.0)))
    }

    fn source_mut(&mut self, name: &QualifiedName) -> Result<&mut SourceTable, RunError> {
        self.touched.insert(name.clone());
        self.sources.get_mut(name).ok_or_else(|| impossible(format_args!("the table {name} is not known")))
    }

    pub(crate) fn target_notes(&self, no: TargetNo) -> Result<&TargetNotes, RunError> {
        Ok(self.source(self.source_of(no)?)?.notes.target(&self.destination(no)?.name))
    }

    fn target_notes_mut(&mut self, no: TargetNo) -> Result<&mut TargetNotes, RunError> {
        let name = self.source_of(no)?.clone();
        let sink = self.destination(no)?.name.clone();
        Ok(self.source_mut(&name)?.notes.target_mut(&sink))
    }

    fn destination_mut(&mut self, target: TargetNo) -> Result<&mut Destination, RunError> {
        let Target { source, destination } = self.target(target)?.clone();
        self.touched.insert(source);
        let found = self.destinations.get_mut(&destination);
        found.ok_or_else(|| impossible(format_args!("target {} has no destination", target.0)))
    }

    fn add_target(&mut self, source: &QualifiedName, no: TargetNo, destination: Destination) {
        self.cancel_delayed_removal(&destination.name, destination.shard.as_deref());
        let id = DestinationId::of(no);
        self.tables.add(&destination.name.to_string(), destination.shard.as_deref(), no);
        self.destinations.insert(id, destination);
        self.targets.insert(no, Target { source: source.clone(), destination: id });

        self.last_target = self.last_target.max(no.0);
        if let Some(table) = self.sources.get_mut(source) {
            table.targets.push(no);
        }
        self.touched.insert(source.clone());
    }

    fn remove_target(&mut self, no: TargetNo) -> Result<Destination, RunError> {
        let destination = self.targets.remove(&no).and_then(|target| self.destinations.remove(&target.destination));
        let destination = destination.ok_or_else(|| impossible(format_args!("there is no target {}", no.0)))?;

        self.tables.remove(&destination.name.to_string(), destination.shard.as_deref());
        self.changing.remove(&no);
        self.exclusive.remove(&no);
        if destination.shard.is_some() {
            self.aliased.insert(destination.name.clone());
        }
        self.retry_times.remove(&no);
        Ok(destination)
    }

    fn is_pending(&self, name: &QualifiedName) -> bool {
        self.sources.get(name).is_some_and(|source| match source.state {
            CaptureState::Refused { .. } => false,
            CaptureState::Captured { .. } => {
                self.requests.contains_key(name)
                    || self.differing.contains_key(name)
                    || self.has_drops_to_settle(name)
                    || source.targets.iter().any(|no| self.awaits_restatement(*no))
                    || self.targets_of(source).any(|(_, d)| d.interrupted || d.retry_due)
            }
            _ => true,
        })
    }

    fn reindex(&mut self, name: &QualifiedName) {
        self.reindex_suspected(name);
        self.reindex_doubts(name);
        self.reindex_shards(name);
        self.reindex_parking(name);

        if self.departure(name).is_some() {
            self.departed.insert(name.clone());
        } else {
            self.departed.remove(name);
        }

        if self.is_pending(name) {
            self.pending.insert(name.clone());
        } else {
            self.pending.remove(name);
        }

        let writers = self.sources.get(name).into_iter().flat_map(|source| self.writers_of(source));
        for no in &Vec::from_iter(writers.map(|(no, _)| no)) {
            if self.destination(*no).is_ok_and(Destination::is_changing) {
                self.changing.insert(*no);
            } else {
                self.changing.remove(no);
            }

            match self.next_retry(*no).filter(|_| self.destination(*no).is_ok_and(|d| !d.retry_due)) {
                Some((due, _)) => self.retry_times.insert(*no, due),
                None => self.retry_times.remove(no),
            };
        }
    }

    fn persist(&mut self, write: TableWrite) {
        self.actions.push(TableAction::Persist(write));
    }

    /// Builds the state update for a captured table and these targets, each with its new position if that changes.
    fn build_update(
        &self,
        name: &QualifiedName,
        targets: impl IntoIterator<Item = (TargetNo, Option<TargetState>)>,
    ) -> Result<TableUpdate, RunError> {
        let target = |(no, state)| Ok(self.destination(no)?.stored(no, state));
        let targets = targets.into_iter().map(target).collect::<Result<Vec<TargetUpdate>, RunError>>()?;
        let notes = self.source(name)?.notes.clone();
        let request = self.request(name);
        Ok(TableUpdate {
            name: name.clone(),
            table: None,
            notes,
            request,
            targets,
            leftovers: Vec::new(),
            was_new: None,
        })
    }

    /// Makes an update durable, with the feeds that it begins. Then drops the tables of the rebuilds that it abandons.
    fn store_update(&mut self, mut update: TableUpdate) {
        self.note_emptied(&mut update);
        self.end_doubts_of_restarted(&mut update);

        let name = update.name.clone();
        let feeds = core::mem::take(&mut self.new_feeds);
        for (no, state) in &feeds {
            if let Ok(feed) = self.destination(*no) {
                let last = Some(self.sequence.saturating_sub(1));
                update.targets.push(TargetUpdate { last, ..feed.stored(*no, Some(state.clone())) });
            }
        }

        let leftovers = update.leftovers.clone();
        self.persist(TableWrite::Update(Box::new(update)));
        self.drop_leftovers(leftovers);
        self.attach_targets(&name, feeds);
    }
}
