//! The lifecycle's background tasks: catalog queries, schema change steps in Doris, and dropping leftover tables.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::DorisClient;
use tokio::time::Instant;

use super::Core;
use super::creations::{Creations, Progress};
use super::markers::{MarkRenewal, Written};
use crate::checkpoint::DetachedTable;
use crate::checkpoint::DynStore;
use crate::checkpoint::{Leftover, Overlap, Removal};
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::key::Collations;
use crate::name::QualifiedName;
use crate::pipeline::tables::add_table::{Circumstances, PrepareError, TablePreparer};
use crate::pipeline::tables::departures as gone;
use crate::pipeline::tables::memory_tables;
use crate::planner::siblings::Siblings;
use crate::schema::absence;
use crate::sink::Sink;
use crate::sink::evolve::leftover::{dispose, remove_overlap};
use crate::sink::evolve::run::{StepEnd, StepResult};
use crate::tasks::{Retrying, Spec, StepError, Steps, Tasks};
use crate::topology::CaptureState;
use crate::topology::{Described, Description, NotCreated, SourceTable, TableEvent, Topology};

/// The minimum pause before a failed background task is retried.
const PAUSE: Duration = Duration::from_secs(1);
/// The longest pause between attempts to add a table.
const LONGEST_PAUSE: Duration = Duration::from_secs(15);
/// The first and the longest pause before a table that a server has denied is tried again.
const DENIED_PAUSES: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(300));
/// The maximum number of tables whose schemas are read concurrently.
const CONCURRENT_DESCRIPTIONS: usize = 2;
/// The minimum time between barriers while more tables are being prepared. Each one commits the loads of all tables.
const BARRIER_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) enum Finished {
    /// The source has restarted, which may have emptied MEMORY tables without a binlog event.
    SourceRestarted,
    Described(Box<Answer>),
    Step(TargetNo, StepResult),
    Creation(Box<Progress>),
    Removal(u32, Result<Option<Box<Removal>>, StepError>),
    Marked(Box<Written>),
    Event(Box<TableEvent>),
    Nothing,
}

pub(crate) struct Answer {
    table: QualifiedName,
    ticket: u64,
    renewal: Option<Box<DetachedTable>>,
    found: Result<(Description, Collations), PrepareError>,
    /// Whether the source has confirmed that a table which its catalog omits does not exist.
    is_absent: bool,
}

async fn is_absent(preparer: &TablePreparer, table: &QualifiedName) -> Result<bool, PrepareError> {
    let mut connection = preparer.connection().await?;
    let is_absent = absence::is_absent(&mut connection, table).await?;
    connection.close().await;
    Ok(is_absent)
}

#[derive(Default)]
pub(crate) struct Background {
    /// Tables whose schema must be read, each with its request number (ticket) and the earliest start time.
    waiting: VecDeque<(QualifiedName, u64, Instant)>,
    /// Tables whose next schema read is delayed because the last attempt failed.
    postponed: BTreeMap<QualifiedName, Instant>,
    /// The tables that could not be added to the pipeline, each with its last error.
    pub(crate) not_added: BTreeMap<QualifiedName, Retrying>,
    /// The tables that a server has denied: since when, and the time of the next attempt.
    denied: BTreeMap<QualifiedName, (Instant, Option<Instant>)>,
    pub(super) creations: Creations,
    /// The epoch that was filling when each resumable target was quarantined.
    pub(crate) detached_in: BTreeMap<TargetNo, u64>,
    /// The tables that stay parked, because a quarantined target is about to take its turn.
    pub(crate) giving_way: BTreeSet<QualifiedName>,
    describing: Tasks<Finished>,
    /// Tasks without a limit on their number.
    pub(super) others: Tasks<Finished>,
    /// The task that watches MEMORY tables, if any may be captured.
    watching: Tasks<Finished>,
    pub(crate) steps: Steps<TargetNo, StepEnd>,
    pub(crate) removals: Steps<u32, Option<Removal>>,
    pub(crate) claims: super::claims::ClaimKeeper,
    pub(crate) comments: super::comments::CommentCopier,
    pub(crate) clear_text: crate::pipeline::tables::clear_text::ClearTextSearch,
    /// Whether background work may be ready to start.
    pub(crate) is_due: bool,
    pub(super) markers: MarkRenewal,
    /// Whether steps have opened SQL sessions beside the main one.
    pub(super) has_extra_sessions: bool,
    /// When the stream last paused to add or resync tables.
    pub(crate) last_barrier: Option<Instant>,
    /// The tables that lose generated columns once they are ready for a schema change.
    pub(super) omissions: BTreeSet<QualifiedName>,
}

impl Background {
    /// Waits for the next task to finish. Never completes if nothing runs. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Finished {
        tokio::select! {
            biased;
            (target, result) = self.steps.next() => Finished::Step(target, result),
            finished = self.describing.next() => finished,
            (id, result) = self.removals.next() => Finished::Removal(id, result.map(|rest| rest.map(Box::new))),
            progress = self.creations.tasks.next() => Finished::Creation(Box::new(progress)),
            written = self.markers.task.next() => Finished::Marked(written),
            finished = self.watching.next() => finished,
            finished = self.others.next() => finished,
        }
    }

    /// Whether the next barrier should wait, so that more new tables can share it.
    pub(crate) fn postpones_barrier(&self) -> bool {
        (self.creations.is_busy() || !self.describing.is_empty())
            && self.last_barrier.is_some_and(|last| last.elapsed() < BARRIER_INTERVAL)
    }

    pub(super) fn describe(&mut self, table: QualifiedName, ticket: u64, now: Instant) {
        let at = self.postponed.remove(&table).unwrap_or(now);
        self.waiting.push_back((table, ticket, at));
        self.is_due = true;
    }

    /// Decides when a table that could not be prepared is tried again. No such error affects the run.
    pub(super) fn not_created(&mut self, table: &QualifiedName, error: PrepareError) -> NotCreated {
        match error {
            PrepareError::Refused(reason) => return NotCreated::Refused(reason),
            PrepareError::Denied(reason) => {
                self.deny(table);
                return NotCreated::Refused(reason);
            }
            PrepareError::Later(reason) => self.postpone(table, &reason),
            PrepareError::Gone(_) | PrepareError::NoTable | PrepareError::Skipped | PrepareError::NeedsSnapshot(_) => {}
        }
        NotCreated::Later
    }

    fn deny(&mut self, table: &QualifiedName) {
        let now = Instant::now();
        let (since, due) = self.denied.entry(table.clone()).or_insert_with(|| {
            tracing::info!(%table, "a server denies or hides this table; it is tried again automatically");
            (now, None)
        });
        *due = now.checked_add(now.saturating_duration_since(*since).clamp(DENIED_PAUSES.0, DENIED_PAUSES.1));
    }

    fn postpone(&mut self, table: &QualifiedName, reason: &str) {
        if self.not_added.get(table).is_none_or(|earlier| earlier.reason != reason) {
            tracing::warn!(%table, reason, "new table cannot be added yet; retrying");
        }

        let now = Instant::now();
        let retrying = Retrying::after(self.not_added.get(table), reason.to_owned(), now);
        let pause = now.saturating_duration_since(retrying.since).div_f32(4.0).clamp(PAUSE, LONGEST_PAUSE);
        self.not_added.insert(table.clone(), retrying);
        if let Some(at) = now.checked_add(pause) {
            self.postponed.insert(table.clone(), at);
        }
    }

    /// Closes the extra SQL sessions, if the last step has ended.
    pub(super) fn close_extra_sessions(&mut self, client: Option<&Arc<DorisClient>>) {
        let Some(client) = client.cloned() else { return };
        if !self.has_extra_sessions || self.steps.len() > 0 {
            return;
        }
        self.has_extra_sessions = false;
        self.others.spawn(Spec::optional("Doris to close idle sessions"), async move {
            client.sql().close_extra_sessions().await;
            Finished::Nothing
        });
    }

    pub(super) fn drop_leftover(&mut self, client: Option<Arc<DorisClient>>, leftover: Leftover, sink: &Sink) {
        let unseen = sink.unseen_loads().into_iter().filter(|(_, database, _)| **database == *leftover.table.database);
        let unseen = Vec::from_iter(unseen.filter_map(|(.., label)| label.parse().ok()));

        self.others.spawn(Spec::optional("Doris to drop the table of an abandoned rebuild"), async move {
            let kept = match client {
                Some(client) => dispose(&client, &leftover, &unseen).await,
                None => None,
            };
            Finished::Event(Box::new(match kept {
                Some(name) => TableEvent::LeftoverKept(leftover, name),
                None => TableEvent::LeftoverDropped(leftover.table),
            }))
        });
    }

    pub(super) fn remove_overlap(&mut self, client: Option<Arc<DorisClient>>, dated: QualifiedName, overlap: Overlap) {
        self.others.spawn(Spec::optional("Doris to trim an old history"), async move {
            if let Some(client) = client {
                remove_overlap(&client, &dated, &overlap).await;
            }
            Finished::Event(Box::new(TableEvent::OverlapRemoved(dated)))
        });
    }

    /// Starts the first removal of each Doris table, if it is due.
    pub(super) fn begin_removals(&mut self, topology: &Topology, preparer: &Arc<TablePreparer>, store: &DynStore<'_>) {
        let mut tables = BTreeSet::new();
        let first = BTreeMap::from_iter(topology.removals().filter(|(_, removal)| tables.insert(&removal.table)));

        // A copy of the table that began earlier would bring the rows back.
        let is_next = |id| {
            first.get(&id).is_some_and(|removal @ Removal { table, .. }| {
                !topology.is_being_copied(table, &|no| self.steps.is_running(no))
                    && !topology.is_being_taken(table)
                    && !self.creations.changes(table)
                    && !topology.is_kept_for_original(removal)
            })
        };

        for id in self.removals.due(Instant::now(), is_next) {
            let Some(removal) = first.get(&id).copied().cloned() else { continue };
            let preparer = Arc::clone(preparer);
            let force = false;
            let stored = store.lease().map(|lease| lease.write_soon(force));
            let what = format!("cannot remove the rows of {} from {} yet", removal.source, removal.table);
            self.removals.spawn(id, async move {
                if let Some(stored) = stored {
                    stored.await.map_err(|e| e.to_string())?;
                }
                gone::advance(&preparer, removal).await.map_err(|why| format!("{what}: {why}").into())
            });
        }
    }

    /// Why the last attempt to add a table, or to remove rows from its Doris table, has failed.
    pub(crate) fn last_failure(
        &self,
        topology: &Topology,
        target: &QualifiedName,
        source: &QualifiedName,
    ) -> Option<&Retrying> {
        self.not_added.get(source).or_else(|| self.removals.last_failure(topology.removal_in(target)?))
    }

    pub(super) fn find_log_end(&mut self, preparer: Arc<TablePreparer>, ticket: u64) {
        self.others.spawn(Spec::optional("the binlog position for a resync"), async move {
            loop {
                match preparer.log_end().await {
                    Ok(end) => return Finished::Event(Box::new(TableEvent::LogEnd { ticket, end })),
                    Err(reason) => tracing::warn!(?reason, "cannot read the binlog position for a resync; retrying"),
                }
                tokio::time::sleep(PAUSE).await;
            }
        });
    }
}

impl Core<'_> {
    pub(super) fn begin_descriptions(&mut self, now: Instant) -> Result<(), RunError> {
        let denied = &mut self.background.denied;
        let topology = self.dispatcher.topology();
        denied.retain(|table, _| topology.source(table).is_ok_and(|source| !source.is_captured()));

        let mut due_tables = Vec::new();
        for (table, (_, due)) in denied {
            let is_refused = topology.source(table).is_ok_and(SourceTable::is_refused);
            if is_refused && due.is_some_and(|due| due <= now) {
                *due = None;
                due_tables.push(table.clone());
            }
        }
        for table in due_tables {
            self.apply(TableEvent::RetryRefused(table))?;
        }

        let is_waiting =
            |source: &SourceTable| !source.is_captured() && !matches!(source.state, CaptureState::Refused { .. });
        self.background.not_added.retain(|table, _| self.dispatcher.topology().source(table).is_ok_and(is_waiting));

        if self.background.watching.is_empty() && self.preparer.config.table_rules.capture().allows_any_read_lock() {
            let preparer = Arc::clone(&self.preparer);
            let board = self.session.board.clone();
            self.background.watching.spawn(Spec::optional("a restart of the source"), async move {
                memory_tables::watch(preparer, board).await;
                Finished::SourceRestarted
            });
        }

        while self.background.describing.len() < CONCURRENT_DESCRIPTIONS {
            let waiting = &mut self.background.waiting;
            let next = waiting.iter().position(|(_, _, at)| *at <= now).and_then(|at| waiting.remove(at));
            let Some((table, ticket, _)) = next else { break };
            if !self.dispatcher.topology().awaits(&table, ticket) {
                continue;
            }

            // Skip the helper table of an online schema migration. It may have been queued before the table being
            // migrated appeared.
            if self.dispatcher.leaves_to_migration(&table.database, &table.table) {
                self.apply(TableEvent::Described { table, ticket, renewal: None, found: Described::NoTable })?;
                continue;
            }

            let topology = self.dispatcher.topology();
            let is_captured = topology.source(&table).is_ok_and(SourceTable::is_captured);
            let new = topology.next_new_table(&table).filter(|_| !is_captured).map(|(id, new)| (id, new.clone()));
            // The table is described again when that wait ends.
            if new.as_ref().is_some_and(|(_, new)| new.awaits_other_table()) {
                continue;
            }

            let preparer = Arc::clone(&self.preparer);
            let renewal = self
                .store
                .detached_table(&table.database, &table.table)?
                .or_else(|| self.dispatcher.topology().as_detached(&table))
                .map(Box::new);
            let earlier = new.as_ref().map(|(_, new)| new).filter(|new| !new.is_in_catalog());
            let circumstances = Circumstances {
                request: topology.request(&table),
                siblings: Siblings::of(&preparer.config, preparer.case, topology, &table),
                ancestry: earlier.map_or_else(|| self.dispatcher.ancestry(&table), |new| new.ancestry.clone()),
                originals: Arc::clone(self.dispatcher.originals()),
                new,
            };

            let spec = Spec::optional("the source to describe it").for_tables([&table]);
            self.background.describing.spawn(spec, async move {
                let found = preparer.describe(&table, renewal.as_deref(), &circumstances).await;
                let absence = if matches!(found, Err(PrepareError::Gone(_))) {
                    Box::pin(is_absent(&preparer, &table)).await
                } else {
                    Ok(false)
                };
                let is_absent = matches!(absence, Ok(true));
                let found = preparer.with_advice(&table, absence.and(found)).await;
                Finished::Described(Box::new(Answer { table, ticket, renewal, found, is_absent }))
            });
        }
        Ok(())
    }

    pub(crate) fn on_task_finished(&mut self, finished: Finished) -> Result<(), RunError> {
        self.background.is_due = true;
        match finished {
            Finished::SourceRestarted => Err(RunError::planned_restart(
                "the source has restarted; its MEMORY tables will be compared with their targets",
            )),
            Finished::Described(answer) => self.described(*answer),
            Finished::Step(no, result) => self.step_ended(no, result),
            Finished::Creation(progress) => self.creation_advanced(*progress),
            Finished::Removal(id, Ok(rest)) => {
                self.background.removals.remove(id);
                self.apply(TableEvent::RemovalAdvanced(id, rest))
            }
            Finished::Removal(id, Err(reason)) => {
                if self.background.removals.retry(id, &reason, Instant::now()) {
                    tracing::warn!("{reason}; retrying");
                }
                Ok(())
            }
            Finished::Marked(written) => {
                self.background.markers.ended(*written, &mut self.sink, self.store, &mut self.background.steps)
            }
            Finished::Nothing => Ok(()),
            Finished::Event(event) => self.apply(*event),
        }
    }

    fn described(&mut self, Answer { table, ticket, renewal, found, is_absent }: Answer) -> Result<(), RunError> {
        let found = match found {
            Ok((description, collations)) => {
                self.add_collations(collations);
                if let Some(original) = description.undecided.as_ref().and_then(|it| it.copy_of.clone())
                    && self.dispatcher.topology().awaits(&table, ticket)
                {
                    self.dispatcher.note_copy(&table, original);
                }
                Described::Table(Box::new(description))
            }
            Err(PrepareError::Gone(end)) if is_absent => Described::Absent(end),
            Err(PrepareError::Gone(end)) => {
                self.background.deny(&table);
                Described::Missing(end)
            }
            Err(PrepareError::Denied(reason)) => {
                self.background.deny(&table);
                Described::Refused(reason)
            }
            Err(PrepareError::NoTable) => Described::NoTable,
            Err(PrepareError::NeedsSnapshot(reason)) => Described::NeedsSnapshot(reason),
            Err(PrepareError::Skipped) => {
                if self.dispatcher.topology().awaits(&table, ticket) {
                    self.dispatcher.skip_table(&table);
                }
                Described::NoTable
            }
            Err(PrepareError::Refused(reason)) => Described::Refused(reason),
            Err(PrepareError::Later(reason)) => {
                self.background.postpone(&table, &reason);
                self.background.describe(table, ticket, Instant::now());
                return Ok(());
            }
        };

        self.apply(TableEvent::Described { table, ticket, renewal, found })
    }
}
