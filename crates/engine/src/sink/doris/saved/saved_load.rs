//! Sends the loads of the load log, which commit as soon as their bodies end. Where the pipeline has two-phase commit, they
//! are pre-committed and then committed at once, so that a delayed request cannot commit.
//!
//! The loads of a checkpoint, and the bulk loads after them, upload concurrently. Each holds back the end of its body
//! until its turn to commit, so a table's loads commit in order, and only once a checkpoint lists them.
//! Until then it is *early*, and cancelling it leaves nothing that could still commit.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::internal::{Backoff, LoadedRows, Pacing, Wait};
use millstream_doris_sink::{CommitOutcome, DorisClient, Format, Label, Load, LoadStyle};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};

use super::choice::{ChoiceJob, Matching};
use super::load_log::{LoadLog, two_phase};
use crate::delivery::{Delivery, LoadId, TargetNo};
use crate::failpoint::{Point, Subject};
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::doris::DorisSink;
use crate::sink::doris::commit::txn::visible;
use crate::sink::doris::takeover::Owned;
use crate::sink::doris::upload::flight::InFlightGuard;
use crate::sink::doris::upload::load::load_with_retries;
use crate::sink::doris::upload::open_loads::{OpenLoad, Stage};
use crate::sink::doris::upload::slots::Kind;
use crate::sink::doris::upload::turn::Turn;
use crate::sink::event::{Failed, SinkEvent};
use crate::tasks::supervised;

/// How long the next attempt of a cancelled load waits for the abort of its transaction.
const ABORT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long early loads wait for their checkpoint, which a long source transaction can delay.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(10);

/// The loads of the open epochs, and their targets.
pub(crate) struct LoadTargets<'d> {
    pub(crate) delivery: &'d Delivery,
    pub(crate) target: &'d dyn Fn(TargetNo) -> Option<&'d AttachedTarget>,
    pub(crate) matching: &'d dyn Fn(&AttachedTarget) -> Matching,
}

impl LoadTargets<'_> {
    /// The rows that show whether a history has a load. If shards share the load, any one of them will do.
    fn loaded_rows(&self, id: LoadId) -> Option<LoadedRows> {
        self.delivery.parts(id).find_map(|part| {
            let history = (self.target)(part.target).filter(|target| target.mode.is_history())?;
            Some(LoadedRows::new(history.shard().map(str::to_owned), self.delivery.sequence_of(part)?))
        })
    }
}

struct InTurn {
    flight: InFlightGuard,
    may_commit: Turn,
}

impl Pacing for InTurn {
    fn refused(&self, reason: &str) {
        self.flight.refused(reason);
    }

    fn waits_for_label(&self, reason: &str) {
        self.flight.waits_for_label(reason);
    }

    fn progressed(&self, bytes: u64, elapsed: Duration) {
        self.flight.progressed(bytes, elapsed);
    }

    fn sent(&self) {
        self.flight.sent();
    }

    fn before_retry(&self) -> Option<Wait<'_>> {
        self.flight.before_retry()
    }

    fn before_commit(&self) -> Option<Wait<'static>> {
        self.may_commit.pending()
    }
}

impl DorisSink {
    /// Lets a saved load commit, and starts to upload those that will be committed after it.
    pub(in crate::sink::doris) fn commit_saved(
        &mut self,
        target: &AttachedTarget,
        id: LoadId,
        targets: &LoadTargets<'_>,
    ) {
        let task = match self.loads.get(id).map(|load| &load.stage) {
            Some(Stage::Early(task, turn)) => {
                turn.give();
                Some(task.clone())
            }
            _ => self.spawn_saved(target, id, targets, None),
        };
        if let Some(task) = task {
            self.loads.set_stage(id, Stage::Committing(task));
        }

        self.upload_after(target, id, targets);
    }

    pub(in crate::sink::doris) fn upload_after(
        &mut self,
        target: &AttachedTarget,
        first: LoadId,
        targets: &LoadTargets<'_>,
    ) {
        if self.loads.get(first).is_none_or(OpenLoad::reads_table) {
            return;
        }

        let overlap = self.overlap(target.lane());
        let [mut next, later] = targets.delivery.commits_after(first);
        if later.iter().any(|id| self.loads.get(*id).is_some_and(|load| load.kind == Kind::Bulk)) {
            next.extend(later);
        }

        for id in next.into_iter().take(overlap) {
            let Some(load) = self.loads.get(id).filter(|load| !load.reads_table()) else { break };
            if !matches!(load.stage, Stage::Uploaded) {
                continue;
            }
            let turn = Turn::default();
            if let Some(task) = self.spawn_saved(target, id, targets, Some(turn.clone())) {
                self.loads.set_stage(id, Stage::Early(task, turn));
            }
        }
    }

    /// How many loads of a table may upload early.
    fn overlap(&self, lane: TargetNo) -> usize {
        self.reduced_overlap.get(&lane).copied().unwrap_or_else(|| self.flights.concurrency().normal())
    }

    /// Lets one more load of a table upload early, because one has committed.
    pub(in crate::sink::doris) fn raise_overlap(&mut self, lane: TargetNo) {
        let overlap = self.reduced_overlap.remove(&lane).map(|overlap| overlap.saturating_add(1));
        if let Some(overlap) = overlap.filter(|overlap| *overlap < self.flights.concurrency().normal()) {
            self.reduced_overlap.insert(lane, overlap);
        }
    }

    /// Cancels the early loads of a table whose first load may wait for them, and halves their number.
    pub(crate) fn reduce_overlap(&mut self, lane: TargetNo) {
        let cancelled = self.cancel_early(lane);
        if cancelled > 0 {
            self.reduced_overlap.insert(lane, cancelled / 2);
        }
    }

    /// Cancels the early loads that have long had no committing load before them. They keep slots and transactions.
    pub(crate) fn cancel_idle_early(&mut self, now: Instant) {
        let lanes = |is: fn(&Stage) -> bool| {
            BTreeSet::from_iter(self.loads.iter().filter(|(_, load)| is(&load.stage)).map(|(_, load)| load.lane))
        };
        let mut idle = lanes(|stage| matches!(stage, Stage::Early(..)));
        if !idle.is_empty() {
            let committing = lanes(|stage| matches!(stage, Stage::Committing(_)));
            idle.retain(|lane| !committing.contains(lane));
        }

        self.idle_early.retain(|lane, _| idle.contains(lane));
        for lane in idle {
            let since = *self.idle_early.entry(lane).or_insert(now);
            if now.saturating_duration_since(since) >= CHECKPOINT_TIMEOUT {
                self.cancel_early(lane);
            }
        }
    }

    /// Cancels a table's early loads, and returns their number. They are sent again later.
    pub(in crate::sink::doris) fn cancel_early(&mut self, lane: TargetNo) -> usize {
        let early = self.loads.ids_where(|_, load| load.lane == lane && matches!(load.stage, Stage::Early(..)));
        for id in &early {
            if let Some(load) = self.loads.cancel(*id) {
                let aborted = Some(self.abort_early(&load));
                self.loads.insert(*id, OpenLoad { stage: Stage::Uploaded, aborted, ..load });
            }
        }
        early.len()
    }

    /// Aborts the transaction of a cancelled load. A BE may notice the closed connection only a minute later, and keeps
    /// the label until then. The returned signal says when the label may be used again.
    fn abort_early(&mut self, load: &OpenLoad) -> Turn {
        let client = Arc::clone(&self.client);
        let database = load.database.clone();
        let label = load.label;
        let aborted = Turn::default();
        let signal = aborted.clone();

        self.tasks.spawn(supervised(async move {
            if let Ok(Err(error)) = timeout(ABORT_TIMEOUT, client.abort_label(&database, label)).await {
                tracing::debug!(database, %label, %error, "could not abort a cancelled load");
            }
            signal.give();
            SinkEvent::HousekeepingDone
        }));
        aborted
    }

    /// Sends a saved load. With a `turn`, it commits only after that is given.
    fn spawn_saved(
        &mut self,
        target: &AttachedTarget,
        id: LoadId,
        targets: &LoadTargets<'_>,
        turn: Option<Turn>,
    ) -> Option<AbortHandle> {
        let load_log = self.strategy.load_log()?.clone();
        let &OpenLoad { kind, bytes, label, needs_choice, ref aborted, .. } = self.loads.get(id)?;
        let aborted = aborted.clone();
        let client = Arc::clone(&self.client);
        let hooks = self.hooks.clone();
        let before = self.last.get(&target.lane()).cloned();
        let owned = Arc::clone(&self.owned);
        let saved =
            SavedLoad { database: target.database.clone(), table: target.table.clone(), label: label.to_string() };

        let choice = needs_choice.then(|| ChoiceJob {
            load: id,
            table: QualifiedName::new(&saved.database, &saved.table),
            label: saved.label.clone(),
            before: before.clone(),
            matching: (targets.matching)(target),
            client: Arc::clone(&client),
            load_log: load_log.clone(),
            lookups: Arc::clone(&self.lookups),
        });

        // Queue it here instead of in the task, so that no load takes the slot that an earlier one needs. No load uploads
        // behind one that needs a choice, so that one queues when it has it.
        let flights = self.flights.clone();
        let lane = target.lane();
        let queued = choice.is_none().then(|| flights.enqueue(id, lane, kind, bytes));
        if let Some(flight) = &queued {
            flight.set_held(turn.is_some());
        }
        let precommits = self.uses_two_phase_commit();
        let table = (&*target.database, &*target.table);
        let tracked = self.client.track_load(table, label, two_phase(precommits), targets.loaded_rows(id));

        Some(self.tasks.spawn(supervised(async move {
            let _tracked = tracked;
            if let Some(choice) = choice
                && let Err(failed) = Box::pin(choice.run(&flights)).await
            {
                return SinkEvent::Committed { id, result: Err(failed) };
            }

            let flight = queued.unwrap_or_else(|| flights.enqueue(id, lane, kind, bytes));
            let pacing = InTurn { flight, may_commit: Turn::default() };
            let InTurn { flight, may_commit } = &pacing;
            flight.slot().await;
            if let Some(aborted) = aborted {
                aborted.wait().await;
            }

            let here = Subject::Load { load: id, database: &saved.database, table: &saved.table };
            let release = async {
                if let Some(turn) = &turn {
                    turn.wait().await;
                    flight.set_held(false);
                }

                // Ownership is confirmed after the choice is stored: a successor that finds none reads the rows again.
                hooks.at(Point::BeforeCommit, here).await?;
                if !precommits {
                    owned.confirm_recent(&client, &saved.database).await?;
                }
                may_commit.give();
                Ok::<_, Failed>(())
            };
            let send = async {
                if turn.is_none() {
                    may_commit.wait().await;
                }
                let sent = Box::pin(saved.send(&client, &load_log, &owned, before.as_ref(), &pacing)).await;
                Ok(sent.map_err(|failed| flight.attribute(failed)))
            };

            let result = async {
                let txn = tokio::try_join!(release, send)?.1?;
                flight.succeeded();
                hooks.at(Point::AfterCommit, here).await?;
                Ok(txn)
            };
            SinkEvent::Committed { id, result: result.await }
        })))
    }
}

/// A load stored in the load log.
pub(crate) struct SavedLoad {
    pub(crate) database: String,
    pub(crate) table: String,
    pub(crate) label: String,
}

impl SavedLoad {
    pub(in crate::sink::doris) fn name(&self) -> String {
        format!("{}.{}", self.database, self.table)
    }

    /// Sends and commits the load; its label makes retries idempotent. Returns the transaction ID if known.
    /// `before` is the target's previous load, which must be visible before a partial update reads its missing columns.
    pub(crate) async fn send(
        &self,
        client: &DorisClient,
        load_log: &LoadLog,
        owned: &Owned,
        before: Option<&(String, Label)>,
        pacing: &dyn Pacing,
    ) -> Result<Option<u64>, Failed> {
        let name = self.name();
        let (head, body) = load_log.body_to_send(&self.label).map_err(|e| {
            StopReason::StateDirectory
                .stopped(format!("{name}: could not read the saved load {} from the state directory: {e}", self.label))
        })?;
        let label =
            self.label.parse::<Label>().map_err(|e| StopReason::StateDamaged.stopped(format!("{name}: {e}")))?;

        if let Some(turn) = pacing.before_commit().filter(|_| head.partial) {
            turn.await;
        }
        if head.partial
            && let Some((database, before)) = before
        {
            visible(client, database, *before).await?;
        }

        let format = if head.csv { Format::Csv } else { Format::Json };
        let load = Load {
            database: &self.database,
            table: &self.table,
            label,
            columns: &head.columns,
            partial: head.partial,
            body,
            rows: head.rows,
            two_phase: two_phase(head.precommits),
        };
        let style = LoadStyle { format, ..LoadStyle::default() };
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
        loop {
            let loaded = load_with_retries(client, &load, style, pacing).await?;
            let (Some(txn), true) = (loaded.txn_id, head.precommits) else { return Ok(loaded.txn_id) };

            // A process that takes over after this check finds the transaction, and aborts it.
            owned.confirm_since(client, &self.database, Instant::now()).await?;
            let outcome = client.sender().paced_by(pacing).commit_tracked(&self.database, label, txn).await;
            if let CommitOutcome::Done | CommitOutcome::AlreadyDone = outcome.map_err(|e| Failed::of(&name, e))? {
                return Ok(Some(txn));
            }

            pacing.refused(&format!("Doris has ended transaction {txn} before its commit"));
            sleep(backoff.next_exact()).await;
            if let Some(slot) = pacing.before_retry() {
                slot.await;
            }
        }
    }
}
