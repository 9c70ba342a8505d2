//! The events that the topology receives, and the actions that it returns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use millstream_binlog::{Position, TableSchema};
use millstream_doris_sink::Mode;

use super::{Beginning, NamingStatement};
use crate::checkpoint::Missing;
use crate::checkpoint::new_table::FormerTable;
use crate::checkpoint::parking::{Departed, Parking};
use crate::checkpoint::resume::{ResumePoint, SchemaVersion};
use crate::checkpoint::{Acceptance, DoubtCause, Found};
use crate::checkpoint::{DetachedTable, Request, Rewind, Step, StoredTable, TableNotes, TableWrite};
use crate::checkpoint::{Leftover, Overlap, Removal};
use crate::checkpoint::{SwapProof, Sweep};
use crate::config::SchemaPolicy;
use crate::delivery::{SourceOffset, TargetNo, TargetOffset, TargetState, TxnId};
use crate::name::ColumnPlace;
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::schema::partitions::{PartitionStatement, Partitions, Scheme};
use crate::schema::withheld::Undecided;

/// The run's state that transitions can read.
pub(crate) struct Context<'c> {
    /// The current time, in Unix seconds.
    pub(crate) now: u64,
    /// The sequence number that the next binlog change will be assigned.
    pub(crate) sequence: i64,
    /// Returns a target's committed state, always with an explicit binlog position in `ahead`.
    pub(crate) committed: &'c dyn Fn(TargetNo) -> TargetState,
    /// Where a target would resume if it were quarantined now.
    pub(crate) resume_point: &'c dyn Fn(TargetNo) -> Option<ResumePoint>,
    /// A table's `[schema]` settings.
    pub(crate) policy: &'c dyn Fn(&QualifiedName) -> SchemaPolicy,
}

/// Proof that the stream is paused between two transactions and that every load of the tables concerned is
/// committed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AllCommitted(());

impl AllCommitted {
    /// Creates the proof if `condition` holds. Only the main loop and model tests call this.
    pub(crate) fn when(condition: bool) -> Option<Self> {
        condition.then_some(Self(()))
    }
}

/// The sequence numbers that are assigned next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NextNumbers {
    /// For the next row of a full table scan.
    pub(crate) scan_row: i64,
    /// For the next change.
    pub(crate) change: i64,
}

/// A point between transactions where the loads are committed, so that tables can be added or resynced.
#[derive(Clone, Debug)]
pub(crate) struct Barrier {
    #[allow(dead_code, reason = "it only has to exist")]
    pub(crate) proof: AllCommitted,
    /// The stream's position; `None` before its first event.
    pub(crate) here: Option<Position>,
    pub(crate) offset: TargetOffset,
    /// Whether tables may be added here. False while a prepared XA transaction prevents it.
    pub(crate) may_add: bool,
    /// Whether preexisting tables get no snapshot (`snapshot.mode = "never"`).
    pub(crate) skips_snapshot: bool,
    /// The number just below that of the next change is unused.
    pub(crate) sequence: NextNumbers,
    /// Targets with a filter or extra key columns. Their refills always end with a sweep, because a missed change can
    /// leave a duplicate or a row that no longer matches the filter.
    pub(crate) always_swept: Arc<BTreeSet<TargetNo>>,
    /// Merged tables that other pipelines may load too.
    pub(crate) shared: Arc<BTreeSet<QualifiedName>>,
}

/// A table's definition from the source's catalog, with its routes.
#[derive(Clone, Debug)]
pub(crate) struct Description {
    pub(crate) table: StoredTable,
    pub(crate) notes: TableNotes,
    /// The end of the binlog at a time when the table had this definition.
    pub(crate) fence: Position,
    pub(crate) routes: Vec<(QualifiedName, Mode)>,
    /// Columns that are excluded from all targets.
    pub(crate) excluded: Vec<String>,
    /// Refuses the table once the stream is at `fence`. Until then, a statement may still show its origin.
    pub(crate) undecided: Option<Undecided>,
    /// Set if this is the definition of a new table, at the statement that has given it its name.
    pub(crate) beginning: Option<Beginning>,
}

/// The schema, metadata and new targets that the planner produced for a new or known table at startup.
#[derive(Clone, Debug)]
pub(crate) struct Planned {
    pub(crate) table: StoredTable,
    /// Whether this schema still has to be saved in the state.
    pub(crate) is_new: bool,
    /// Set for a full resync, which discards the stored state of the table and its targets.
    pub(crate) is_reset: bool,
    pub(crate) notes: TableNotes,
    pub(crate) targets: Vec<NewTarget>,
}

#[derive(Clone, Debug)]
pub(crate) struct NewTarget {
    pub(crate) no: TargetNo,
    pub(crate) name: QualifiedName,
    pub(crate) mode: Mode,
    pub(crate) state: TargetState,
    pub(crate) origin: Origin,
}

/// What a new target's Doris table was used for before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The Doris table was not a target before. It is used as it is, unless `TableNotes::replaces` lists it.
    New,
    /// The Doris table belonged to this target before a full resync, and is emptied.
    Resynced,
    /// The Doris table was a target in the other mode (upsert or append). It is rebuilt, and the old table is kept.
    OtherMode,
}

/// The result of looking up a table in the source's catalog.
#[derive(Clone, Debug)]
pub(crate) enum Described {
    Table(Box<Description>),
    /// The catalog did not list the table when the binlog ended at this position. The table may exist nevertheless, if
    /// the source user lacks the privilege to see it.
    Missing(Position),
    /// The table did not exist when the binlog ended at this position. Unlike with `Missing`, the source has confirmed
    /// this, so a missing privilege is not the cause.
    Absent(Position),
    /// A view or a sequence.
    NoTable,
    /// A new table cannot be read from the binlog, for this reason.
    NeedsSnapshot(String),
    Refused(String),
}

/// Why the new Doris tables for a source table cannot be created or used.
#[derive(Clone, Debug)]
pub(crate) enum NotCreated {
    /// The cause is temporary.
    Later,
    Refused(String),
    /// Another pipeline has claimed these Doris tables.
    Owned(String, Vec<(QualifiedName, Mode)>),
}

/// The scope of a failure. It decides whether the run may continue without the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureScope {
    /// The failure affects only the target's Doris table.
    Destination,
    /// The failure is in the source table's rows, so the table's other targets are about to fail too.
    Source,
    /// The target needs a decision from the user. The run continues even if no other target is left, so that it can
    /// receive the user's command.
    Decision,
    /// Doris has rejected a statement on the target's table. Handled like `Decision`, but a retry may succeed.
    Rejection,
}

/// Why a target can no longer be replicated.
#[derive(Clone, Debug)]
pub(crate) struct TargetFailure {
    pub(crate) why: StopReason,
    pub(crate) text: String,
    pub(crate) cause: FailureScope,
}

impl TargetFailure {
    /// The failure of a target that is behind the source's oldest binlog.
    pub(crate) fn purged(config: &crate::config::Config) -> Self {
        let must_ask = config.source.on_purged == crate::config::OnPurged::Stop;
        let cause = if must_ask { FailureScope::Decision } else { FailureScope::Destination };
        Self {
            why: StopReason::LogPurged,
            text: "the source has purged binlogs while this target was behind the others".to_owned(),
            cause,
        }
    }
}

/// How a target applies a schema change.
#[derive(Clone, Debug, Default)]
pub(crate) struct TargetPlan {
    pub(crate) steps: Vec<Step>,
    /// Whether the target needs a new snapshot. The snapshot is loaded into a new Doris table if `steps` begins with
    /// [`Step::Create`].
    pub(crate) reread: bool,
    /// Whether the rebuild turns a history into an upsert target.
    pub(crate) gains_key: bool,
    /// With `reread`: whether the table in Doris can hold the new rows exactly as it is.
    pub(crate) fits: bool,
    /// Set if stale rows must be removed after the target's new snapshot.
    pub(crate) sweep: Option<Sweep>,
    /// The target's position after the DDL statement.
    pub(crate) state: TargetState,
}

/// The result of running one schema change step in Doris.
#[derive(Clone, Debug)]
pub(crate) enum Outcome {
    Done,
    /// The remaining steps, adjusted to the actual schema in Doris, and the former source columns that the target
    /// retains.
    Fitted {
        steps: Vec<Step>,
        kept: Vec<String>,
    },
    /// Rows up to this sequence number are copied. The step continues.
    Carried(i64),
    /// Rows up to this key are copied. The step continues.
    CopiedRange(Vec<String>),
    /// The rows of dropped partitions have left the tables that a swap replaces. The step continues.
    MovedRows,
    /// The rebuilt table has replaced the old one. `extra` lists its columns that the source lacks. `old` is the old
    /// table's new name, if it is kept.
    Swapped {
        extra: Vec<String>,
        old: Option<String>,
    },
    /// The tables of a swap are identified. The step continues.
    Identified(SwapProof),
    /// The table whose rows the step copies was restored, replaced or truncated in Doris. The step continues.
    WentBack,
    /// The new table was dropped instead of swapped in. The old one may have this dated name by now.
    NewTableLost(Option<String>),
    /// The step has started a job in Doris, and must be repeated for this reason.
    JobStarted {
        job: String,
        reason: String,
    },
    /// A rebuild would lose the values of these columns, which a user has added.
    WouldLose(Vec<String>),
    /// The step would delete rows that exist only in Doris, so it needs a dated backup table to save them in.
    NeedsDatedTable,
    /// The step saves its data in this dated table. It continues.
    SavesIn(String),
    /// The step marks rows, so the target needs a column for that. It continues.
    NeedsMarks,
    /// The step is done, but has not found all dropped rows.
    DoneInPart,
    /// The change requires copying the rows into a new Doris table.
    NeedsRewrite,
    /// The step would remove data of another pipeline that shares the table.
    Shared(String),
    /// A merged table has the new column already, with another default.
    NeedsRefill,
    /// The step is done, and the target has other rows than the shadow table of a migration.
    Differs,
    /// A shard must be emptied for a full table scan, but its rows have higher sequence numbers than the scan would
    /// use. The run must restart first, which raises the scan's numbers.
    NeedsRestart,
    /// Shards of the merged table have [lost rows or values](TableEvent::Damaged), which could no longer be detected
    /// after this step. The step runs once the loss is recorded in the state.
    Damaged(Vec<(TargetNo, String)>),
    Refused(String),
}

impl Outcome {
    /// The outcome of a step that was not permitted to delete rows.
    pub(crate) fn denied() -> Self {
        Self::Refused("it would remove rows that exist only in Doris".to_owned())
    }
}

/// How the doubt of a history will end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Correction {
    /// With that of an upsert target, whose repairs it gets.
    ByComparison {
        has_failed: bool,
    },
    BySnapshot,
    /// By a snapshot, which cannot begin yet.
    Later,
    OnRequest,
    /// At once, because the history is only a log of row events.
    Needless,
}

/// What a comparison has shown about one target.
#[derive(Clone, Debug)]
pub(crate) struct Compared {
    /// The IDs of the difference and the doubt that the comparison may end: those that the target had when it began, and a
    /// difference that it has found itself.
    pub(crate) difference: Option<u64>,
    pub(crate) doubt: Option<u64>,
    pub(crate) result: ComparedAs,
    /// The histories that have the same rows as the target, including its repairs.
    pub(crate) histories: Vec<TargetNo>,
}

#[derive(Clone, Debug)]
pub(crate) enum ComparedAs {
    /// All rows are equal.
    Equal,
    /// All rows are equal after the comparison's repairs.
    Repaired,
    /// The comparison has confirmed a difference, and continues.
    DiffersSoFar(Found),
    Differs(Found),
    /// The automatic repair of a target in doubt has left a difference.
    Unrepaired(Found),
    /// The comparison has ended without a result.
    Undecided,
}

#[derive(Clone, Debug)]
pub(crate) enum TableEvent {
    /// At startup: these tables and targets were removed from the configuration.
    Unrouted {
        tables: Vec<QualifiedName>,
        targets: Vec<TargetNo>,
    },
    /// At startup: the stream begins at a position where a table had another schema.
    Rewound(Box<Rewind>),
    /// At startup: the planner has added targets to a table, updated its metadata, or filled in missing parts of its
    /// schema.
    Planned(Box<Planned>),
    /// At startup: changed settings affect the targets of a table that is not captured.
    RenewalChanged(Box<DetachedTable>),
    /// At startup: a full resync has been stored, which fulfils the resync requests for these tables.
    ResyncBegun(Vec<QualifiedName>),
    /// The last checkpoint is recovered, and targets are at `states`. The `new` ones were created during this startup.
    Started {
        states: BTreeMap<TargetNo, TargetState>,
        new: BTreeSet<TargetNo>,
    },
    /// At startup: the stored new tables reflect the statements up to here. Without a position, they are void.
    NewTablesKnown(Option<SourceOffset>),
    /// The main cursor has read a statement that gives tables a name, takes it away, or alters them.
    Naming(Box<NamingStatement>),
    /// The main cursor has read the first change of a new table.
    NewTableWritten(QualifiedName),
    NewTableDoubted(QualifiedName, DoubtCause),
    /// A parked table has reached the transaction that creates the table `copy` with its definition.
    OriginalReached {
        copy: QualifiedName,
        txn: TxnId,
        definition: Option<Box<StoredTable>>,
        scheme: Option<Box<Scheme>>,
    },
    /// A captured table has reached the transaction that renames it.
    HandedOver {
        to: QualifiedName,
        txn: TxnId,
        definition: Box<StoredTable>,
        former: Box<FormerTable>,
    },
    /// A table that matches the configuration was created, or was seen in a statement or row event.
    Appeared(QualifiedName),
    /// At startup: these new tables are older than their selection, so `snapshot.mode = "never"` applies to them.
    Preexisting(BTreeSet<QualifiedName>),
    /// The binlog shows that a table was created at this Unix time, so it is not one of those.
    CreatedInSource(QualifiedName, u64),
    /// A statement dropped or renamed a table.
    Vanished(QualifiedName),
    DatabaseDropped(String),
    /// The main cursor has read the removal of a partition. The table may never get to apply it.
    PartitionDropped(QualifiedName),
    /// A table has reached a statement about its partitions that removes no rows.
    PartitionsChanged(QualifiedName, Box<PartitionStatement>),
    /// No table has taken the place of a dropped one, so its delayed removal begins.
    RemovalDue(u32),
    /// The partitions that the source's catalog shows. A table without a scheme has none.
    PartitionsRead(BTreeMap<QualifiedName, Partitions>),
    /// A shard was renamed to a table that is not captured yet. That table inherits the shard's retained rows in these
    /// merged tables.
    Inherits(Box<DetachedTable>, Vec<QualifiedName>),
    /// The result of `TableAction::Describe`. `renewal` is the stored state of an earlier table with the same name.
    Described {
        table: QualifiedName,
        ticket: u64,
        renewal: Option<Box<DetachedTable>>,
        found: Described,
    },
    /// The stream has reached this position.
    Passed(Position),
    Barrier(Barrier),
    /// The Doris tables of a [creatable](super::Topology::creatable) table can be prepared now.
    Create(QualifiedName),
    /// The time has come to try a refused table again.
    RetryRefused(QualifiedName),
    /// The answer to [`TableAction::Create`]: whether the Doris tables keep pre-existing rows, or why they cannot be
    /// used. It is ignored if the source table has changed meanwhile.
    Created {
        table: QualifiedName,
        result: Result<bool, NotCreated>,
    },
    /// A statement changed a captured table. An `Err` in `plans` says why that target needs a decision from the user.
    Changed {
        #[allow(dead_code, reason = "it only has to exist")]
        proof: AllCommitted,
        table: Box<StoredTable>,
        notes: Box<TableNotes>,
        statement: String,
        plans: Vec<(TargetNo, Result<TargetPlan, String>)>,
    },
    /// A schema change that needs no work in any target. It is already durable.
    ChangedInPlace {
        schema: Arc<TableSchema>,
        notes: Box<TableNotes>,
    },
    /// A statement dropped or renamed a table (`gone`), or gave its name to another one. `emptied`: its upsert targets are emptied.
    Replaced {
        #[allow(dead_code, reason = "it only has to exist")]
        proof: AllCommitted,
        table: QualifiedName,
        statement: String,
        gone: bool,
        emptied: bool,
    },
    /// The stream skips part of the binlog, which `gap` describes. `gone` and `emptied` are as for `Replaced`.
    ChangesLost {
        table: QualifiedName,
        gap: String,
        /// Whether the binlog is skipped without a user's request. If so, append targets are quarantined, and masks
        /// removed from the configuration still apply.
        is_automatic: bool,
        gone: bool,
        emptied: bool,
    },
    /// The binlog's rows do not match the schema.
    RowsDoNotMatch {
        table: QualifiedName,
        what: String,
    },
    /// The table's changes can no longer be decoded with the stored schema, so the schema must be reloaded from the
    /// catalog.
    RowsDoNotFit {
        table: QualifiedName,
        what: String,
    },
    /// A table with a fallback history has got a key. It is captured again, with an upsert target instead.
    GainedKey {
        table: QualifiedName,
        statement: String,
    },
    /// A comparison has ended without closing the suspected gap with this ID.
    GapConfirmed {
        table: QualifiedName,
        id: u64,
    },
    Failed(TargetNo, TargetFailure),
    /// These shards of a merged table have lost rows or values in Doris. Each comes with the reason.
    Damaged(Vec<(TargetNo, String)>),
    ResyncRequested(Vec<(QualifiedName, Request)>),
    /// The time has come to retry a quarantined target.
    Retry(TargetNo),
    /// A quarantined target is no longer retried automatically. This is stored with the next update of its table.
    RetryCancelled(TargetNo),
    /// These tables are parked, or have advanced. With `None`, they have caught up.
    Parked(Vec<(QualifiedName, Option<Parking>)>),
    /// The main cursor has read a DROP or RENAME of a parked table, or what followed it.
    Departed(QualifiedName, Box<Departed>),
    /// The table that a target loads was restored, swapped or truncated in Doris.
    WentBack(TargetNo),
    /// Another table has taken the place of the target's table, or of some of its partitions.
    ReplacedInDoris(TargetNo),
    /// A column of the target was probably dropped and added again in Doris.
    ColumnReplaced(TargetNo),
    /// A complete comparison has found no difference. `gap` is the ID of the target's gap when it began.
    FoundEqual {
        target: TargetNo,
        gap: u64,
    },
    Compared(TargetNo, Box<Compared>),
    /// These tables may have changed without row events.
    Doubted {
        tables: Vec<QualifiedName>,
        cause: DoubtCause,
    },
    /// The binlog may lack changes of these tables, so their histories also get this `gap`.
    ChangesMissed {
        tables: Vec<QualifiedName>,
        cause: DoubtCause,
        gap: String,
    },
    /// Why the source now omits each table's changes from its binlog. `None` if that has ended, which leaves the `gap`.
    Omitted {
        tables: BTreeMap<QualifiedName, Option<String>>,
        gap: String,
    },
    /// The same as `Doubted`, through the hidden triggers or body of an object that a logged statement has reached.
    UnseenWrites {
        tables: Vec<QualifiedName>,
        object: QualifiedName,
    },
    /// A statement may have changed such an object, or the privilege to read it.
    HiddenObjectsChanged,
    /// Exactly these tables can get cascades from foreign keys that cannot be read, each with the tables of those keys.
    HiddenKeys(BTreeMap<QualifiedName, Vec<QualifiedName>>),
    GapsAccepted(Vec<Acceptance>),
    /// Rows were written without their values.
    ValuesMissing(Box<(ColumnPlace, Missing)>),
    /// All of those rows have changed since.
    ValuesChanged(Box<(ColumnPlace, Missing)>),
    /// One upsert target may differ from its table, although the table's other targets are right.
    TargetDoubted(TargetNo, DoubtCause),
    /// A table that is about to be released has got the second name.
    Renamed(QualifiedName, QualifiedName),
    /// The loads of exactly these tables are stuck or slow. Barriers take place without them.
    Stuck(BTreeSet<QualifiedName>),
    /// A quarantined target continues from this state. If its table has other targets, it must be parked.
    Resumed(TargetNo, Box<TargetState>),
    /// A quarantined target's resume point is unusable, for this reason.
    CannotResume(TargetNo, String),
    /// At startup: the change of the settings that has quarantined this target is undone.
    SettingsRestored(TargetNo),
    /// A quarantined target must be compared with the source when it resumes: it misses a repair of foreign key
    /// cascades, or it is empty.
    CascadesMissed(TargetNo),
    /// The mirror of a table without a key differs from its source.
    MirrorDiffers(TargetNo),
    /// Rows of this table may have changed without row events, and only the `served` histories get them.
    HistoriesDoubted {
        table: QualifiedName,
        served: Vec<TargetNo>,
        cause: DoubtCause,
    },
    HistoryReviewed(TargetNo, Correction),
    /// Doris may have only a history's corrections, or only the repair of its witness.
    RepairLost(TargetNo),
    /// A statement is about to change this schema, which quarantined histories need in order to resume.
    SchemaEnds(Box<SchemaVersion>),
    /// A quarantined target is about to resume with its own schema. The table's other targets are committed at this one.
    TakesTurn(TargetNo, Box<SchemaVersion>),
    /// Doris does not accept a target's loads. A resync of its table would wait for them.
    Blocked(TargetNo),
    ScanInterrupted(TargetNo),
    /// A target that gets every change has got those before its full table scan. The scan's rows follow this number.
    ScanReached(TargetNo, i64),
    /// The answer to [`TableAction::FindLogEnd`].
    LogEnd {
        ticket: u64,
        end: Position,
    },
    /// A rebuild, or the refill before a sweep, has read its last row.
    Filled(TargetNo),
    /// The last row of a rebuild or refill is committed.
    Drained(TargetNo),
    StepEnded(TargetNo, Outcome),
    /// The table of a rebuild that [awaits a key log](super::Topology::awaits_key_log) is parked.
    ParkedForKeyLog(TargetNo),
    LeftoverDropped(QualifiedName),
    /// The table of an abandoned rebuild was kept under this name.
    LeftoverKept(Leftover, String),
    OverlapRemoved(QualifiedName),
    /// A table that is about to be released leaves these rows.
    RemovalsPlanned(Vec<Removal>),
    /// The answer to [`TableAction::Remove`], with what is left to do.
    RemovalAdvanced(u32, Option<Box<Removal>>),
}

#[derive(Clone, Debug)]
pub(crate) enum TableAction {
    /// Write this durably.
    Persist(TableWrite),
    /// Read the catalog, and answer with [`TableEvent::Described`].
    Describe { table: QualifiedName, ticket: u64 },
    /// Create or check these new Doris tables, and answer with [`TableEvent::Created`] before the next
    /// [`TableEvent::Create`] for the table.
    Create { description: Box<Description>, destinations: Vec<(QualifiedName, Mode)> },
    /// Send a table's rows to these targets from now on.
    Attach { table: QualifiedName, targets: Vec<(TargetNo, TargetState)> },
    /// Drop a target's rows that are not committed, and send it no more.
    Detach(TargetNo),
    /// Encode these targets' rows with the table's stored schema from now on. If `reread` is set, restart their
    /// snapshot.
    Reconfigure { targets: Vec<(TargetNo, TargetState)>, reread: bool },
    /// The state or name of a target's Doris table has changed: update whether its rows are loaded, held or dropped,
    /// and run its next step, if any.
    Advance(TargetNo),
    /// Drop or rename the table of an abandoned rebuild. Answer with [`TableEvent::LeftoverDropped`] or
    /// [`TableEvent::LeftoverKept`].
    DropLeftover(Leftover),
    /// Remove an overlap from this dated table, and answer with [`TableEvent::OverlapRemoved`].
    RemoveOverlap(QualifiedName, Overlap),
    /// Run the next part of this removal when it is the first of its Doris table.
    Remove(u32),
    /// The load checksums of this history are incomplete, so `verify` must count its present rows as kept.
    ForgetChecksums(QualifiedName),
    /// A history, or this shard of it, begins with another source table and without a snapshot.
    BeginChecksums(QualifiedName, Option<String>),
    /// Ask the source where its binlog ends, and answer with [`TableEvent::LogEnd`].
    FindLogEnd { ticket: u64 },
    /// Count a table that cannot be captured.
    CountRefusal,
}
