//! Stands in for the main loop in a dry run: answers the topology's actions until every stored request has begun.
//!
//! Table definitions come from the source, as in a run. Statements in Doris are assumed to succeed, and the stream to
//! have caught up.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use millstream_binlog::Position;

use crate::checkpoint::{DynStore, Step, first_number};
use crate::clock::unix_seconds;
use crate::config::SnapshotMode;
use crate::delivery::{TargetNo, TargetOffset, TargetState};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::pipeline::tables::add_table::{Circumstances, PrepareError, TablePreparer};
use crate::planner::originals::Originals;
use crate::planner::prediction::{Predictions, Trace};
use crate::planner::siblings::Siblings;
use crate::schema::lineage::Lineage;
use crate::topology::{
    AllCommitted, Barrier, Context, Described, Description, NextNumbers, NotCreated, Outcome, TableAction, TableEvent,
    Topology,
};

pub(super) struct Rehearsal<'r> {
    pub(super) topology: Topology,
    pub(super) trace: &'r mut Trace,
    /// An in-memory copy of the state.
    pub(super) store: &'r mut DynStore<'static>,
    pub(super) preparer: TablePreparer,
    pub(super) lineage: &'r Lineage,
    pub(super) originals: &'r Originals,
    /// The planner's decisions on new Doris tables.
    pub(super) new_targets: &'r Predictions,
    pub(super) era: u32,
    pub(super) stream: TargetOffset,
    /// The end of the binlog.
    pub(super) end: Position,
}

impl Rehearsal<'_> {
    /// Starts the topology with the targets at `states`. `returned` lists the dropped tables that exist again.
    pub(super) async fn run(
        mut self,
        states: BTreeMap<TargetNo, TargetState>,
        new: BTreeSet<TargetNo>,
        returned: Vec<QualifiedName>,
    ) -> Result<Topology, RunError> {
        let targets = self.topology.sources().flat_map(|(_, source)| self.topology.targets_of(source));
        self.trace.retried = targets.filter(|(_, it)| it.is_quarantined()).map(|(no, _)| no).collect();
        self.trace.states.clone_from(&states);
        self.settle(TableEvent::Started { states, new }).await?;
        for table in returned {
            self.settle(TableEvent::Appeared(table)).await?;
        }

        while let Some(event) = self.next_event() {
            self.settle(event).await?;
        }
        Ok(self.topology)
    }

    /// The next event that a pending table waits for.
    fn next_event(&self) -> Option<TableEvent> {
        let topology = &self.topology;
        let here = Some(&self.end);

        let may_add = true;
        if topology.wants_barrier(here, may_add) {
            return Some(TableEvent::Barrier(Barrier {
                proof: AllCommitted::when(true)?,
                here: here.cloned(),
                offset: self.stream.clone(),
                may_add,
                skips_snapshot: self.preparer.config.snapshot.mode == SnapshotMode::Never,
                sequence: NextNumbers { scan_row: self.sequence(), change: self.sequence() },
                always_swept: Arc::default(),
                // Whether a key column is renamed depends on the claims of other pipelines at that time.
                shared: Arc::new(topology.renamable().cloned().collect()),
            }));
        }

        if let Some((table, _)) = topology.creatable(here).next() {
            return Some(TableEvent::Create(table.clone()));
        }

        let is_requested = |no| topology.source_of(no).is_ok_and(|name| topology.request(name).is_any());
        // A request waits for its table's earlier steps, and for a last replay, whose result does not change it.
        let is_next = |no, table| topology.exclusive_shard(table).is_none_or(|owner| owner == no);
        let mut waiting = topology.changing().filter(|(no, it)| is_requested(*no) && is_next(*no, &it.name));
        if let Some((no, change)) = waiting.find_map(|(no, it)| Some((no, it.altering()?))) {
            let swapped = Outcome::Swapped { extra: Vec::new(), old: None };
            return Some(TableEvent::StepEnded(
                no,
                if change.step() == Some(&Step::Replace) { swapped } else { Outcome::Done },
            ));
        }

        if let Some((name, _)) = topology.parked().find(|(name, _)| topology.request(name).is_any()) {
            return Some(TableEvent::Parked(vec![(name.clone(), None)]));
        }
        let replayed = topology.all_resumable().find(|stop| is_requested(stop.target))?;
        Some(TableEvent::CannotResume(replayed.target, "it is resynced".to_owned()))
    }

    const fn sequence(&self) -> i64 {
        first_number(self.era)
    }

    /// Applies an event, and the answers to its actions.
    async fn settle(&mut self, event: TableEvent) -> Result<(), RunError> {
        let mut events = VecDeque::from([event]);
        while let Some(event) = events.pop_front() {
            for action in self.apply(event)? {
                events.extend(self.answer(action).await?);
            }
        }
        Ok(())
    }

    fn apply(&mut self, event: TableEvent) -> Result<Vec<TableAction>, RunError> {
        let committed = &|no| {
            let state = self.trace.states.get(&no).cloned().unwrap_or_default();
            TargetState { ahead: Some(state.ahead.unwrap_or_else(|| self.stream.clone())), ..state }
        };
        let TablePreparer { config, case, .. } = &self.preparer;

        let policy = &|name: &QualifiedName| config.table_rules.schema(&name.database, &name.table, *case);
        let now = unix_seconds();
        let sequence = self.sequence();
        self.topology.apply(event, &Context { now, sequence, committed, resume_point: &|_| None, policy })
    }

    async fn answer(&mut self, action: TableAction) -> Result<Option<TableEvent>, RunError> {
        match action {
            TableAction::Persist(write) => self.store.write_table(self.era, &write)?,
            TableAction::Attach { targets, .. } | TableAction::Reconfigure { targets, .. } => {
                self.trace.states.extend(targets);
            }
            TableAction::Advance(no) => {
                let change = self.topology.destination(no)?.altering();
                if let Some(change) = change {
                    self.trace.triggers.insert(no, change.trigger.clone());
                }
            }
            TableAction::Describe { table, ticket } => return Box::pin(self.describe(table, ticket)).await,
            TableAction::Create { description, destinations } => {
                let table = QualifiedName::of(&description.table.schema);
                let rejection = destinations.iter().find_map(|(to, _)| self.new_targets.rejection(&table, to));
                let result = rejection.map_or(Ok(false), |why| Err(NotCreated::Refused(why.to_owned())));
                return Ok(Some(TableEvent::Created { table, result }));
            }
            TableAction::Remove(id) => return Ok(Some(TableEvent::RemovalAdvanced(id, None))),
            TableAction::FindLogEnd { ticket } => {
                return Ok(Some(TableEvent::LogEnd { ticket, end: self.end.clone() }));
            }
            _ => {}
        }
        Ok(None)
    }

    #[allow(clippy::needless_pass_by_ref_mut, reason = "the store is not Sync, and the future must be Send")]
    async fn describe(&mut self, table: QualifiedName, ticket: u64) -> Result<Option<TableEvent>, RunError> {
        let renewal =
            self.store.detached_table(&table.database, &table.table)?.or_else(|| self.topology.as_detached(&table));
        // The preflight checks have already planned the tables that never had a target.
        let Some(renewal) = renewal.filter(|_| self.topology.awaits(&table, ticket)) else { return Ok(None) };

        let circumstances = Circumstances {
            request: self.topology.request(&table),
            siblings: Siblings::of(&self.preparer.config, self.preparer.case, &self.topology, &table),
            ancestry: self.lineage.of(&table, self.preparer.case),
            originals: Arc::new(self.originals.clone()),
            new: None,
        };

        let found = match self.preparer.describe(&table, Some(&renewal), &circumstances).await {
            Ok((found, _)) => Described::Table(Box::new(Description { fence: self.end.clone(), ..found })),
            Err(PrepareError::Refused(why) | PrepareError::Denied(why)) => Described::Refused(why),
            Err(PrepareError::Later(_)) if !self.topology.source(&table)?.is_captured() => return Ok(None),
            Err(_) => Described::NoTable,
        };
        Ok(Some(TableEvent::Described { table, ticket, renewal: Some(Box::new(renewal)), found }))
    }
}
