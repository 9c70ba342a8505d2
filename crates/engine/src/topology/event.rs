//! The events that the topology receives, and the actions that it returns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use millstream_binlog::{Position, TableSchema};

use crate::checkpoint::Sweep;
use crate::checkpoint::resume::ResumePoint;
use crate::checkpoint::{DetachedTable, Request, Rewind, Step, StoredTable, TableNotes, TableWrite};
use crate::config::SchemaPolicy;
use crate::delivery::{TableMode, TargetNo, TargetOffset, TargetState};
use crate::reason::StopReason;
use crate::schema::ident::QualifiedName;

/// The run's state that transitions can read.
pub(crate) struct Context<'c> {
    /// Seconds of Unix time.
    pub(crate) now: u64,
    /// The next sequence number of a change.
    pub(crate) sequence: i64,
    /// Returns a target's committed state. `ahead` is always set.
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
    /// Creates the proof if `condition` holds. Only the main loop's barrier check and model tests call this.
    pub(crate) fn when(condition: bool) -> Option<Self> {
        condition.then_some(Self(()))
    }
}

/// A moment at which tables can be added and read again.
#[derive(Clone, Debug)]
pub(crate) struct Barrier {
    #[allow(dead_code, reason = "it only has to exist")]
    pub(crate) proof: AllCommitted,
    /// The stream's position; `None` before its first event.
    pub(crate) here: Option<Position>,
    pub(crate) offset: TargetOffset,
    /// No prepared XA transaction keeps a table from being added.
    pub(crate) may_add: bool,
    /// New targets get no snapshot (`snapshot.mode = "never"`).
    pub(crate) skips_snapshot: bool,
    /// The next sequence numbers of full scan rows, and of changes. The number just below the second one is unused.
    pub(crate) sequence: (i64, i64),
    /// Targets with a filter or extra key columns. Every refill of theirs is swept, as a missed change leaves a row outside the filter, or
    /// twice.
    pub(crate) always_swept: Arc<BTreeSet<TargetNo>>,
    /// Merged tables that other pipelines may load too.
    pub(crate) shared: Arc<BTreeSet<QualifiedName>>,
}

/// A table as the catalog has it.
#[derive(Clone, Debug)]
pub(crate) struct Description {
    pub(crate) table: StoredTable,
    pub(crate) notes: TableNotes,
    /// The end of the binlog at a time when the table had this definition.
    pub(crate) fence: Position,
    pub(crate) routes: Vec<(QualifiedName, TableMode)>,
    /// Columns that no target gets.
    pub(crate) excluded: Vec<String>,
}

/// What a start adds to a table, which may be new itself.
#[derive(Clone, Debug)]
pub(crate) struct Planned {
    pub(crate) table: StoredTable,
    /// The state does not have this schema yet.
    pub(crate) is_new: bool,
    /// A full resync: what the state has of the table and its targets no longer counts.
    pub(crate) is_reset: bool,
    pub(crate) notes: TableNotes,
    pub(crate) targets: Vec<NewTarget>,
}

#[derive(Clone, Debug)]
pub(crate) struct NewTarget {
    pub(crate) no: TargetNo,
    pub(crate) name: QualifiedName,
    pub(crate) mode: TableMode,
    pub(crate) state: TargetState,
    pub(crate) origin: Origin,
}

/// The previous use of a new target's Doris table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// It was not a target. It is ready, unless the notes say that it is to be replaced.
    New,
    /// It belonged to this target before a full resync. It is emptied.
    Resynced,
    /// A target in another mode. It is rebuilt, and the old table is kept.
    OtherMode,
}

/// The catalog's answer.
#[derive(Clone, Debug)]
pub(crate) enum Described {
    Table(Box<Description>),
    /// The table did not exist when the binlog ended at this position.
    Missing(Position),
    /// A view or a sequence.
    NoTable,
    Refused(String),
}

/// Why the new destinations of a table cannot be used.
#[derive(Clone, Debug)]
pub(crate) enum NotCreated {
    /// The cause is temporary.
    Later(String),
    Refused(String),
    /// Another pipeline owns these.
    Owned(String, Vec<(QualifiedName, TableMode)>),
}

/// The scope of a failure. It decides whether the run may continue without the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// Its table in Doris.
    Destination,
    /// The rows of its source table, so the table's other targets are about to fail too.
    Source,
    /// It needs the user's decision. The run continues even without any other target, so that it can receive the command.
    Decision,
    /// Doris has rejected a statement for its table. Like a decision, but a later attempt may succeed.
    Rejection,
    /// Its replay has delayed the other tables for this long, and continues later.
    SliceEnded(Duration),
}

/// Why a target cannot get its rows.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) why: StopReason,
    pub(crate) text: String,
    pub(crate) cause: Cause,
}

/// How a target applies a schema change.
#[derive(Clone, Debug)]
pub(crate) struct TargetPlan {
    pub(crate) steps: Vec<Step>,
    /// Its rows are read again; into a new table if `steps` begin with [`Step::Create`].
    pub(crate) reread: bool,
    /// Stale rows are removed after that refill.
    pub(crate) sweep: Option<Sweep>,
    /// Its position after the statement.
    pub(crate) state: TargetState,
}

/// How a step in Doris ended.
#[derive(Clone, Debug)]
pub(crate) enum Outcome {
    Done,
    /// The remaining steps, fitted to the table that Doris has, and the columns that the target keeps afterwards.
    Fitted {
        steps: Vec<Step>,
        kept: Vec<String>,
    },
    /// Rows up to this sequence number are copied. The step continues.
    Carried(i64),
    /// Rows up to this key are copied. The step continues.
    CopiedRange(Vec<String>),
    /// The rebuilt table is in place. It has these columns in addition to those of the source, and the old table is kept under this name,
    /// if at all.
    Swapped {
        extra: Vec<String>,
        old: Option<String>,
    },
    /// A rebuild would lose the values of these columns, which a user has added.
    WouldLose(Vec<String>),
    /// The step would lose rows that the source cannot supply again, unless it gets a table to keep them in.
    NeedsDatedTable,
    /// Only a copy of the table can make this change.
    NeedsRewrite,
    /// The step would remove data of another pipeline that shares the table.
    Shared(String),
    /// A merged table has the new column already, with another default.
    NeedsRefill,
    /// A shard is to be emptied for a full table scan, and its rows have higher numbers than that scan would use. The run
    /// must restart first, which gives it higher ones.
    NeedsRestart,
    /// The step would hide that members of its merged table are [damaged](TableEvent::Damaged). It runs after that is stored.
    Damaged(Vec<(TargetNo, String)>),
    Refused(String),
}

impl Outcome {
    /// The outcome of a step that was denied a removal permit.
    pub(crate) fn denied() -> Self {
        Self::Refused("it would remove rows that exist only in Doris".to_owned())
    }
}

/// How the comparison of an unchecked table ended.
#[derive(Clone, Debug)]
pub(crate) enum CheckResult {
    /// Its upsert targets equal the source, possibly after repairs.
    Equal,
    /// They differ, or could not be compared.
    Differs(String),
    /// The stored schema is not the source's.
    SchemaDiffers(String),
}

#[derive(Clone, Debug)]
pub(crate) enum TableEvent {
    /// At a start: the configuration no longer has these tables and these targets.
    Unrouted {
        tables: Vec<QualifiedName>,
        targets: Vec<TargetNo>,
    },
    /// At a start: the stream begins at a position where a table had another schema.
    Rewound(Box<Rewind>),
    /// At a start: the planner has new targets, notes or a completed schema for a table.
    Planned(Box<Planned>),
    /// At a start: changed settings affect the targets of a table that is not captured.
    RenewalChanged(Box<DetachedTable>),
    /// At a start: a full resync is durable, so the requests for these tables are carried out.
    ResyncBegun(Vec<QualifiedName>),
    /// The last checkpoint is recovered, and targets are at `states`. The `new` ones were created by this start.
    Started {
        states: BTreeMap<TargetNo, TargetState>,
        new: BTreeSet<TargetNo>,
    },
    /// A matching table was created, or named by a statement or by rows.
    Appeared(QualifiedName),
    /// A statement dropped or renamed a table.
    Vanished(QualifiedName),
    DatabaseDropped(String),
    /// A table that gets no rows has lost a partition.
    PartitionDropped(QualifiedName),
    /// A table that is not captured gets the kept rows of a renamed shard, in these merged tables.
    Inherits(Box<DetachedTable>, Vec<QualifiedName>),
    /// `renewal` is what the state has of an earlier table of this name.
    Described {
        table: QualifiedName,
        ticket: u64,
        renewal: Option<Box<DetachedTable>>,
        found: Described,
    },
    /// The stream has reached this position.
    Passed(Position),
    Barrier(Barrier),
    /// The answer to [`TableAction::Create`]: whether the tables keep rows from before, or why they cannot be used.
    Created {
        table: QualifiedName,
        result: Result<bool, NotCreated>,
    },
    /// A statement changed a captured table. A target without a plan needs a decision, for the given reason.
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
    /// A statement dropped or renamed a table (`gone`), or gave its name to another one. `emptied`: its upsert targets were emptied.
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
        /// No user has consented, so append targets stop, and removed masks stay in force.
        is_automatic: bool,
        gone: bool,
        emptied: bool,
    },
    /// The binlog's rows do not match the schema.
    RowsDoNotMatch {
        table: QualifiedName,
        what: String,
    },
    /// The table's current schema must be read from the catalog.
    RowsDoNotFit {
        table: QualifiedName,
        what: String,
    },
    Checked {
        table: QualifiedName,
        id: u64,
        result: CheckResult,
    },
    Failed(TargetNo, Failure),
    /// These members of a merged table have lost rows or values in Doris, each for its reason.
    Damaged(Vec<(TargetNo, String)>),
    ResyncRequested(Vec<(QualifiedName, Request)>),
    /// The time has come to retry a quarantined target.
    Retry(TargetNo),
    /// A quarantined target waits for a request from now on. The next update of its table stores that.
    RetryCancelled(TargetNo),
    /// At a start: a quarantined target continues from this state.
    Resumed(TargetNo, Box<TargetState>),
    /// A quarantined target's resume point is unusable, for this reason.
    CannotResume(TargetNo, String),
    /// A cascade round runs without this quarantined target.
    CascadesMissed(TargetNo),
    /// Doris does not accept a target's loads, so no barrier can come.
    Blocked(TargetNo),
    ScanInterrupted(TargetNo),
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
    LeftoverDropped(QualifiedName),
}

#[derive(Clone, Debug)]
pub(crate) enum TableAction {
    /// Write this durably.
    Persist(TableWrite),
    /// Read the catalog, and answer with [`TableEvent::Described`].
    Describe { table: QualifiedName, ticket: u64 },
    /// Create or check these new destinations, and answer with [`TableEvent::Created`] before anything else happens.
    Create { description: Box<Description>, destinations: Vec<(QualifiedName, TableMode)> },
    /// Send a table's rows to these targets from now on.
    Attach { table: QualifiedName, targets: Vec<(TargetNo, TargetState)> },
    /// Drop a target's rows that are not committed, and send it no more.
    Detach(TargetNo),
    /// Encode these targets' rows by the stored schema from now on. With `reread`, their snapshot begins again.
    Reconfigure { targets: Vec<(TargetNo, TargetState)>, reread: bool },
    /// A destination has another state or name: update its gate, and run its next step if it has one.
    Advance(TargetNo),
    /// Drop the table of an abandoned rebuild, and answer with [`TableEvent::LeftoverDropped`].
    DropLeftover(QualifiedName),
    /// Ask the source where its binlog ends, and answer with [`TableEvent::LogEnd`].
    FindLogEnd { ticket: u64 },
    /// Count a table that cannot be captured.
    CountRefusal,
}
