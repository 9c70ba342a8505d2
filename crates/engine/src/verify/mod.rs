//! Implements `millstream verify`, which compares targets with their source while the pipeline runs (docs/verify.md).
//!
//! Verification runs in separate tasks, and replication never waits for them. [`proof`] contains the comparison logic
//! and does no I/O; `upsert` connects it to the real servers; `append` compares load checksums. The main loop owns a
//! `Verifier`, which answers the tasks' calls between iterations.

mod append;
mod background;
mod context;
mod copy_check;
mod erase;
pub(crate) mod fate;
pub(crate) mod files;
mod gaps;
pub(crate) mod kept;
pub(crate) mod link;
mod owners;
pub mod proof;
pub(crate) mod protocol;
pub(crate) mod receipt;
mod repair_log;
pub(crate) mod report;
mod requests;
mod results;
mod rounds;
mod schema;
mod source;
pub(crate) mod state;
mod statements;
mod subject;
mod task;
mod turns;
mod upsert;
mod watch;

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::select_all;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::config::{Delivery, Sink};
use crate::delivery::{EpochRecord, LoadId, SourceOffset};
use crate::dispatch::Dispatcher;
use crate::dispatch::verify::LANES;
use crate::dispatch::verify::Lane;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::sink::batch::attached_target::{AttachedTarget, Upload, rows_name};
use crate::sink::index::TargetIndex;
use crate::status::verification::Results;
use crate::topology::TableEvent;
use append::JournalWriter;
use link::{Call, Link, Loads, Setup, Stream};
use report::Options;
use state::Shared;

pub(crate) const NEEDS_DORIS: &str = "only Doris tables can be verified, but this pipeline uses the jsonl sink";
/// How many labels of committed loads are remembered. Doris may publish the loads of a partitioned table out of order.
const RECENT_LOADS: usize = 1024;

struct Task {
    id: u64,
    handle: JoinHandle<()>,
    calls: mpsc::UnboundedReceiver<Call>,
    /// The verification task's pending call into the main loop.
    call: Option<Call>,
}

impl Task {
    /// Waits for a call of the lane's task. Returns the lane if the task has exited instead.
    async fn next(lane: Lane, task: &mut Option<Self>) -> Option<Lane> {
        let Some(task) = task else { return core::future::pending().await };
        task.call = task.calls.recv().await;
        task.call.is_none().then_some(lane)
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

/// The part of verification that runs in the main loop.
pub(crate) struct Verifier {
    /// `None` if the sink is not Doris.
    setup: Option<Arc<Setup>>,
    shared: Arc<Shared>,
    /// The task of each lane that verifies.
    tasks: [Option<Task>; LANES],
    loads: Loads,
    journal: Option<JournalWriter>,
    /// The binlog position before the pending DDL statement. It is set once `note_statement` has handled that
    /// statement.
    noted: Option<SourceOffset>,
    /// The targets that were in quarantine in the previous loop iteration.
    quarantined: Vec<(String, String)>,
    /// Whether `shared` may contain an automatic comparison (see the `copy_check` module).
    is_checking: bool,
    rounds: rounds::Rounds,
    turns: turns::Turns,
    timers: background::Timers,
}

impl Drop for Verifier {
    fn drop(&mut self) {
        let was_running = core::mem::take(&mut self.tasks).iter().any(Option::is_some);
        if was_running || self.shared.lock().periodic().is_some() {
            self.shared.close();
        }
    }
}

impl Verifier {
    /// Creates the verifier, and resumes the unfinished verification passes of an earlier run.
    pub(crate) fn new(dir: &Path, setup: Option<Setup>) -> Self {
        let is_exact = |setup: &&Setup| matches!(&setup.config.sink, Sink::Doris(doris) if doris.delivery != Delivery::AtLeastOnce);
        let journal = setup.as_ref().filter(is_exact).map(|setup| JournalWriter::new(dir.to_owned(), setup.era));
        let shared = Arc::new(Shared::open(dir));
        if let Some(setup) = &setup {
            let mut state = shared.lock();
            if let Some(check) = &mut state.check {
                check.options.rows_per_second = setup.config.snapshot.rows_per_second;
            }

            let configured = setup.config.verify.map(Options::from);
            let is_changed = state.configured != configured;
            state.configured = configured;
            state.suspended_in.take_if(|process| *process != *background::PROCESS);
            state.apply_options();
            drop(state);
            if is_changed {
                shared.save();
            }
        }

        let setup = setup.map(Arc::new);
        let loads = Loads::default();
        let mut verifier = Self {
            setup,
            shared,
            tasks: Default::default(),
            loads,
            journal,
            noted: None,
            quarantined: Vec::new(),
            is_checking: true,
            rounds: rounds::Rounds::default(),
            turns: turns::Turns::default(),
            timers: background::Timers::default(),
        };
        verifier.restart(Lane::Verify);
        verifier
    }

    /// Aborts the task of a lane, and starts a new one if the lane has work.
    fn restart(&mut self, lane: Lane) {
        let mut state = self.shared.lock();
        state.retire_task(lane);
        *lane.of(&mut self.loads.awaited) = None;
        self.loads.hurry_rounds(lane, false);

        let id = state.task(lane);
        *lane.of(&mut self.tasks) = self.setup.clone().filter(|_| state.has_work(lane)).map(|setup| {
            let (sender, calls) = mpsc::unbounded_channel();
            let work = task::run(Link { setup, calls: sender, lane }, Arc::clone(&self.shared), id);
            Task { id, handle: tokio::spawn(crate::tasks::supervised(work)), calls, call: None }
        });
    }

    /// Whether the main loop needs regular ticks. A background task wakes it with each call.
    pub(crate) fn is_busy(&self) -> bool {
        let [foreground, background @ ..] = &self.tasks;
        foreground.is_some() || background.iter().flatten().any(|task| task.call.is_some()) || self.rounds.is_busy()
    }

    pub(crate) fn has_tasks(&self) -> bool {
        self.tasks.iter().any(Option::is_some) || self.rounds.is_busy()
    }

    /// Waits until a verification task or a cascade repair task sends a call to the main loop, or exits. Cancel-safe.
    pub(crate) async fn next(&mut self) {
        let tasks = Lane::verifying().zip(&mut self.tasks).filter(|(_, task)| task.is_some());
        let calls = Vec::from_iter(tasks.map(|(lane, task)| Box::pin(Task::next(lane, task))));
        let called = async { if calls.is_empty() { core::future::pending().await } else { select_all(calls).await.0 } };

        let exited = tokio::select! {
            biased;
            exited = called => exited,
            () = self.rounds.next() => None,
        };
        // Another verification may have been requested while the task was exiting.
        if let Some(lane) = exited {
            self.restart(lane);
        }
    }

    /// Answers the tasks' pending calls. Called in every iteration of the main loop, before tables are changed.
    pub(crate) fn serve(&mut self, stream: &mut Stream<'_>) -> Result<(), RunError> {
        stream.dispatcher.check_taps();
        self.note_quarantines(stream.dispatcher);
        self.note_statement(stream.dispatcher);
        self.journal(|journal| journal.track_snapshots(stream.dispatcher));

        for lane in Lane::verifying() {
            let Some(task) = lane.of(&mut self.tasks) else { continue };
            let Some(call) = &mut task.call else { continue };
            if task.id != self.shared.lock().task(lane) {
                self.restart(lane);
            } else if call(stream, &mut self.loads)? {
                task.call = None;
            }

            let lines = core::mem::take(&mut self.loads.journal_lines);
            if !lines.is_empty() {
                self.journal(|journal| journal.amend(&lines));
            }

            // The next call must see what these events have changed.
            if !self.loads.events.is_empty() {
                return Ok(());
            }
        }

        if self.has_tasks() {
            for lane in self.turns.give_way(&self.shared, stream.dispatcher) {
                self.restart(lane);
            }
        }
        self.schedule(stream.dispatcher);
        Ok(())
    }

    /// Takes the events that the last call has left for the topology. [`Self::serve`] must then be called again.
    pub(crate) fn take_events(&mut self) -> Vec<TableEvent> {
        core::mem::take(&mut self.loads.events)
    }

    /// Makes each table's results those of its present targets. Called at a start, since routes may have changed.
    pub(crate) fn note_routes(&self, dispatcher: &Dispatcher) {
        let Some(setup) = &self.setup else { return };
        let topology = dispatcher.topology();
        let mut state = self.shared.lock();
        let mut is_changed = false;

        for (name, source) in topology.sources().filter(|(_, source)| source.is_captured()) {
            let table = name.to_string();
            let targets = Vec::from_iter(topology.targets_of(source).map(|(_, it)| it.name.to_string()));
            is_changed |= state.proofs.retain_targets(&table, &targets);

            // A repair may have ended just before a crash.
            for (_, target) in topology.targets_of(source) {
                if source.notes.target(&target.name).comparison.difference.as_ref().is_some_and(|it| !it.is_accepted) {
                    state.proofs.put_first(&table, &target.name.to_string(), target.mode);
                }
            }

            for target in topology.targets_of(source).filter_map(|(no, _)| dispatcher.target_by_number(no)) {
                if subject::is_being_read(dispatcher, target) && subject::permanent_refusal(setup, target).is_none() {
                    is_changed |= state.proofs.add_unverified(&table, target.name(), target.mode);
                }
            }
        }

        drop(state);
        if is_changed {
            self.shared.save();
        }
    }

    fn note_quarantines(&mut self, dispatcher: &Dispatcher) {
        let now = &dispatcher.report().quarantined;
        if now
            .iter()
            .map(|q| (&q.source, &q.target))
            .eq(self.quarantined.iter().map(|(source, target)| (source, target)))
        {
            return;
        }
        self.quarantined = now.iter().map(|q| (q.source.clone(), q.target.clone())).collect();
        let mut state = self.shared.lock();
        let cleared = now.iter().filter(|q| state.proofs.quarantine(&q.source, &q.target)).count();
        drop(state);
        if cleared > 0 && self.setup.is_some() {
            self.shared.save();
        }
    }

    /// Discards a target's results when a new snapshot of it begins.
    pub(crate) fn read_again(&self, table: &str, target: &AttachedTarget) {
        let is_changed = self.shared.lock().read_again(table, &target.name());
        if is_changed && self.setup.is_some() {
            self.shared.save();
        }
    }

    /// Whether targets are verified in the background.
    pub(crate) fn is_periodic(&self) -> bool {
        self.setup.is_some() && self.shared.lock().periodic().is_some()
    }

    /// Deletes the results of source tables, and the load checksums of append targets, that no longer exist.
    pub(crate) fn forget(&mut self, tables: &[QualifiedName], targets: &BTreeSet<QualifiedName>) {
        let removed = tables.iter().filter(|table| self.shared.lock().proofs.forget(&table.to_string())).count();
        if removed > 0 && self.setup.is_some() {
            self.shared.save();
        }
        for target in targets {
            self.journal(|journal| {
                journal.dropped(rows_name(&QualifiedName::new(&target.database, &target.table), None))
            });
        }
    }

    /// Journals that a history begins again, as at the start of a snapshot.
    pub(crate) fn begin_checksums(&mut self, history: &QualifiedName, shard: Option<&str>) {
        self.journal(|journal| journal.begins(rows_name(history, shard)));
    }

    /// The indexes of the targets whose next load `verify` or a cascade repair task is waiting for.
    pub(crate) const fn awaited(&self) -> [Option<TargetIndex>; LANES] {
        self.loads.awaited
    }

    /// The warnings of `status`. The command may have ended before its pass did.
    pub(crate) fn unfinished_erasures(&self) -> Vec<String> {
        let warning = |(tables, why)| format!("`millstream erase` has not finished for {tables}, so repeat it: {why}");
        self.shared.lock().unfinished_erasures.iter().map(warning).collect()
    }

    pub(crate) fn results(&self) -> Results {
        self.shared.lock().results()
    }

    /// Called before a load is uploaded.
    pub(crate) fn sealed(&mut self, target: &AttachedTarget, upload: &Upload) {
        if let Some(journal) = &mut self.journal {
            journal.sealed(target, upload);
        }
    }

    /// Called before a checkpoint is written.
    pub(crate) async fn before_checkpoint(&mut self, record: &EpochRecord, dispatcher: &Dispatcher) {
        let Some(journal) = &mut self.journal else { return };
        let written = journal.record(record, dispatcher).await;
        self.journal(|_| written);
    }

    /// Remembers a committed load's label and journals the commit. Rows that went through a staging table have no label
    /// of their own.
    pub(crate) fn committed(&mut self, id: LoadId, delivery: &crate::delivery::Delivery) {
        let label = delivery.label(id).filter(|_| !delivery.is_staged(id));
        if self.loads.committed.len() >= RECENT_LOADS {
            self.loads.committed.pop_front();
        }
        self.loads.committed.extend(label.and_then(|label| Some((delivery.lane(id.target), label.parse().ok()?))));
        self.journal(|journal| journal.committed(delivery.parts(id)));
    }

    fn journal(&mut self, write: impl FnOnce(&mut JournalWriter) -> io::Result<()>) {
        if let Some(Err(e)) = self.journal.as_mut().map(write)
            && let Some(journal) = self.journal.take()
        {
            journal.give_up(&e);
        }
    }
}
