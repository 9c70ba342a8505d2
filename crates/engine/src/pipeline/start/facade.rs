//! Lets the model test drive the planner and the topology, whose types are private. It only converts types and forwards
//! calls: every decision is made by the code that a run uses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use millstream_binlog::Position;
use millstream_doris_sink::Mode;

use super::executor::Executor;
use super::survey::{Survey, continued};
use crate::checkpoint::{
    DetachedTable, MemoryBackend, Request, ResyncRequest, Step, Store, StoredState, StoredTable, StoredTarget,
    TableWrite,
};
use crate::config::{Config, SchemaPolicy};
use crate::delivery::{Delivery, TargetNo, TargetOffset, TargetState};
use crate::error::RunError;
use crate::merge::{GroupId, XaTracker};
use crate::mutants::Rules;
use crate::name::QualifiedName;
use crate::planner::{Start, StartMode, StartPlan};
use crate::schema::catalog::Catalog;
use crate::topology::{
    AllCommitted, Barrier, Context, Described, Description, NextNumbers, Outcome, TableAction, TableEvent, Topology,
    impossible,
};

/// A `TableWrite`.
#[derive(Debug)]
pub struct Write(TableWrite);

impl Write {
    /// The write that `millstream resync` makes for a stopped pipeline.
    pub fn requests(requests: &[ResyncRequest]) -> Self {
        Self(TableWrite::Requests(converted(requests)))
    }

    /// Calls `Store::write_table`.
    pub fn store(&self, store: &mut Store<MemoryBackend>, era: u32) -> Result<(), RunError> {
        Ok(store.write_table(era, &self.0)?)
    }

    /// Calls `Store::write_tables`.
    pub fn store_all(writes: Vec<Self>, store: &mut Store<MemoryBackend>, era: u32) -> Result<(), RunError> {
        Ok(store.write_tables(era, &Vec::from_iter(writes.into_iter().map(|write| write.0)), Vec::new())?)
    }
}

fn converted(requests: &[ResyncRequest]) -> Vec<(QualifiedName, Request)> {
    let kind = |request: &ResyncRequest| if request.truncate { Request::TRUNCATE } else { Request::REFILL };
    requests.iter().map(|request| (QualifiedName::new(&request.database, &request.table), kind(request))).collect()
}

/// The startup plan, and the topology before the main loop gets it.
pub struct Startup {
    config: Arc<Config>,
    mode: StartMode,
    survey: Survey,
    executor: Executor,
}

impl Startup {
    /// Restores the topology from `state`, and plans the start.
    pub fn new(
        config: Arc<Config>,
        catalog: &Catalog,
        store: &Store<MemoryBackend>,
        state: &StoredState,
        rules: Rules,
    ) -> Result<Self, RunError> {
        let mut pending = store.pending_changes()?;
        let executor = Executor::restore(&config, catalog.case, rules, state, &pending);
        let past = StartMode::of(&config, Some(state), catalog.case);
        let stored_notes = pending.notes.clone();

        let start =
            Start { config: &config, former: None, state, past, catalog, is_behind: false, empties_silently: false };
        let plan = StartPlan::new(start, &mut pending)?;
        let survey = Survey { continued: continued(state, past, &plan), plan, pending, stored_notes, former: None };
        Ok(Self { config, mode: past, survey, executor })
    }

    /// Whether the run continues from the last checkpoint.
    pub fn resumes(&self) -> bool {
        self.mode == StartMode::Kept
    }

    /// Whether the run begins a full resync.
    pub fn is_full_resync(&self) -> bool {
        self.mode == StartMode::Dropped
    }

    /// Whether a stored target keeps its state.
    pub fn continues(&self, target: TargetNo) -> bool {
        self.survey.continued.contains(&target)
    }

    /// Calls `PendingChanges::begins_empty`.
    pub fn begins_empty(&self, target: &StoredTarget) -> bool {
        self.survey.pending.begins_empty(target)
    }

    /// The targets that this start creates or empties.
    pub fn new_targets(&self) -> BTreeSet<TargetNo> {
        self.survey.new_targets().map(|target| target.target).collect()
    }

    /// The tables that the main loop has to add.
    pub fn appeared(&self) -> Vec<QualifiedName> {
        self.survey.plan.appeared.to_vec()
    }

    /// Calls `Survey::unroutes_before_position`.
    pub fn removes_first(&self) -> bool {
        self.survey.unroutes_before_position(self.mode)
    }

    /// Applies `Unrouted`.
    pub fn unroute(&mut self) -> Result<Vec<Write>, RunError> {
        Ok(self.survey.unroute(&mut self.executor)?.into_iter().map(Write).collect())
    }

    /// Applies `Planned` for each table, and adds the new targets to `states`.
    pub fn add_planned(&mut self, states: &mut BTreeMap<TargetNo, TargetState>) -> Result<Vec<Write>, RunError> {
        let Survey { plan, pending, stored_notes, .. } = &self.survey;
        let new = self.survey.new_targets();
        for planned in plan.to_store(&self.config, self.mode, pending, stored_notes, new, &|_| false) {
            states.extend(planned.targets.iter().map(|target| (target.no, target.state.clone())));
            self.executor.apply(TableEvent::Planned(Box::new(planned)))?;
        }
        Ok(self.take_writes())
    }

    /// Applies `ResyncBegun`.
    pub fn resync_begun(&mut self) -> Result<Vec<Write>, RunError> {
        self.executor.apply(self.survey.plan.resync_begun(&self.survey.pending))?;
        Ok(self.take_writes())
    }

    fn take_writes(&mut self) -> Vec<Write> {
        self.executor.take_writes().into_iter().map(Write).collect()
    }

    /// Hands the topology to the main loop.
    pub fn finish(self) -> Tables {
        Tables(self.executor.into_topology())
    }
}

/// The `TableEvent`s that the model causes.
#[derive(Debug)]
#[allow(missing_docs, clippy::exhaustive_enums, reason = "it repeats a private type for one test")]
pub enum Event {
    Started { states: BTreeMap<TargetNo, TargetState>, new: BTreeSet<TargetNo> },
    Appeared(QualifiedName),
    Described { table: Box<StoredTable>, ticket: u64, fence: Position, routes: Vec<(QualifiedName, Mode)> },
    Barrier { here: Option<Position>, offset: Box<TargetOffset> },
    Created(QualifiedName),
    ResyncRequested(Vec<ResyncRequest>),
    ScanInterrupted(TargetNo),
    StepDone(TargetNo),
}

impl Event {
    fn convert(self, store: &Store<MemoryBackend>, sequence: (i64, i64)) -> Result<TableEvent, RunError> {
        Ok(match self {
            Self::Started { states, new } => TableEvent::Started { states, new },
            Self::Appeared(name) => TableEvent::Appeared(name),
            Self::Described { table, ticket, fence, routes } => {
                let name = QualifiedName::of(&table.schema);
                let renewal = store.detached_table(&name.database, &name.table)?;
                let notes = renewal.as_ref().map(DetachedTable::next_notes).unwrap_or_default();
                let description = Description {
                    table: *table,
                    notes,
                    fence,
                    routes,
                    excluded: Vec::new(),
                    undecided: None,
                    beginning: None,
                };
                let found = Described::Table(Box::new(description));
                TableEvent::Described { table: name, ticket, renewal: renewal.map(Box::new), found }
            }
            Self::Barrier { here, offset } => TableEvent::Barrier(Barrier {
                proof: AllCommitted::when(true).ok_or_else(|| impossible("loads are uncommitted at a barrier"))?,
                here,
                offset: *offset,
                may_add: true,
                skips_snapshot: false,
                sequence: NextNumbers { scan_row: sequence.0, change: sequence.1 },
                always_swept: Arc::default(),
                shared: Arc::default(),
            }),
            Self::Created(name) => TableEvent::Created { table: name, result: Ok(false) },
            Self::ResyncRequested(requests) => TableEvent::ResyncRequested(converted(&requests)),
            Self::ScanInterrupted(target) => TableEvent::ScanInterrupted(target),
            Self::StepDone(target) => TableEvent::StepEnded(target, Outcome::Done),
        })
    }
}

/// The `TableAction`s that the model carries out.
#[derive(Debug)]
#[allow(missing_docs, clippy::exhaustive_enums, reason = "it repeats a private type for one test")]
pub enum Action {
    Persist(Write),
    Describe { table: QualifiedName, ticket: u64 },
    Create(QualifiedName),
    Attach { table: QualifiedName, targets: Vec<(TargetNo, TargetState)> },
    Detach(TargetNo),
    Reread(Vec<(TargetNo, TargetState)>),
    Advance(TargetNo),
}

impl Action {
    fn of(action: TableAction) -> Result<Self, RunError> {
        Ok(match action {
            TableAction::Persist(write) => Self::Persist(Write(write)),
            TableAction::Describe { table, ticket } => Self::Describe { table, ticket },
            TableAction::Create { description, .. } => Self::Create(QualifiedName::of(&description.table.schema)),
            TableAction::Attach { table, targets } => Self::Attach { table, targets },
            TableAction::Detach(target) => Self::Detach(target),
            TableAction::Reconfigure { targets, reread: true } => Self::Reread(targets),
            TableAction::Advance(target) => Self::Advance(target),
            other => return Err(impossible(format_args!("the action {other:?} is not modeled"))),
        })
    }
}

/// The `Step`s that the model runs in Doris.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, clippy::exhaustive_enums, reason = "it repeats a private type for one test")]
pub enum DorisStep {
    Reset,
    Clear,
    Adopt,
}

/// The topology in the main loop.
#[derive(Debug)]
pub struct Tables(Topology);

impl Tables {
    /// Applies an event. `sequence` is as in `Barrier`, and `committed` as in `Context`.
    pub fn apply(
        &mut self,
        event: Event,
        store: &Store<MemoryBackend>,
        sequence: (i64, i64),
        committed: &dyn Fn(TargetNo) -> TargetState,
    ) -> Result<Vec<Action>, RunError> {
        let context = Context {
            now: 0,
            sequence: sequence.1,
            committed,
            resume_point: &|_| None,
            policy: &|_| SchemaPolicy::default(),
        };

        let here = if let Event::Barrier { here, .. } = &event { here.as_ref() } else { None };
        let creation = self.0.creatable(here).next().map(|(name, _)| TableEvent::Create(name.clone()));
        let event = match creation {
            Some(creation) => creation,
            None => event.convert(store, sequence)?,
        };
        self.0.apply(event, &context)?.into_iter().map(Action::of).collect()
    }

    /// Calls `Topology::wants_barrier`. The model also creates its tables at a barrier.
    pub fn wants_barrier(&self, here: Option<&Position>) -> bool {
        let may_add = true;
        self.0.wants_barrier(here, may_add) || self.0.creatable(here).next().is_some()
    }

    /// Calls `Topology::is_busy`.
    pub fn is_busy(&self) -> bool {
        self.0.is_busy()
    }

    /// Calls `Topology::may_read`.
    pub fn may_read(&self, target: TargetNo) -> bool {
        self.0.may_read(target)
    }

    /// Calls `Gate::holds_loads`.
    pub fn holds_loads(&self, target: TargetNo) -> bool {
        self.0.gate(target).holds_loads()
    }

    /// Calls `Request::starts_over` for a table's pending request.
    pub fn starts_over(&self, table: &QualifiedName) -> bool {
        self.0.request(table).starts_over()
    }

    /// The next step for a target's Doris table, if it is being altered.
    pub fn next_step(&self, target: TargetNo) -> Result<Option<DorisStep>, RunError> {
        match self.0.destination(target)?.altering().and_then(|change| change.step()) {
            None => Ok(None),
            Some(Step::Reset) => Ok(Some(DorisStep::Reset)),
            Some(Step::Clear) => Ok(Some(DorisStep::Clear)),
            Some(Step::Adopt) => Ok(Some(DorisStep::Adopt)),
            Some(other) => Err(impossible(format_args!("the step {other:?} is not modeled"))),
        }
    }
}

/// Calls `Delivery::committed_state`.
pub fn committed_state(delivery: &Delivery, target: TargetNo) -> Option<TargetState> {
    delivery.committed_state(target)
}

/// Calls `Delivery::has_uncommitted`.
pub fn has_uncommitted(delivery: &Delivery, target: TargetNo) -> bool {
    delivery.has_uncommitted(target)
}

/// Calls `XaTracker::forget`.
pub fn forget_fence(tracker: &mut XaTracker, group: GroupId) {
    tracker.forget(group);
}
