//! Delivers batches: uploads the loads, writes each epoch's checkpoint, commits the loads, and marks the epoch as
//! committed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::time::Instant;

use crate::checkpoint::{Recording, StoreError};
use crate::delivery::{CommitPermit, LoadId, PrecommitAge, Step, TargetNo};
use crate::dispatch::Dispatcher;
use crate::error::RunError;
use crate::failpoint::{Point, Subject};
use crate::name::QualifiedName;
use crate::pipeline::driver::Driver;
use crate::sink::batch::attached_target::{AttachedTarget, Upload};
use crate::sink::batch::schedule::{Schedule, millis};
use crate::sink::batch::shared_load::Sharing;
use crate::sink::batch::spill::spill_error;
use crate::sink::batch::throttle::Close;
use crate::sink::doris::commit::atomic::{Group, Moved};
use crate::sink::doris::saved::choice::Matching;
use crate::sink::doris::saved::saved_load::LoadTargets;
use crate::sink::event::Deadlock;
use crate::sink::{Sink, SinkEvent};
use crate::status::Phase;
use crate::status::bottleneck::Resource;
use crate::tasks::Retrying;
use crate::verify::Verifier;

/// How long a shutdown waits for loads that Doris does not accept, when everything else is done.
const LATE_LOAD_TIMEOUT: Duration = Duration::from_secs(5);

/// The progress of the closed epoch, and the targets that delay it.
pub(in crate::pipeline::driver) struct CommitState {
    /// Set while all commits of the epoch are in flight. Polling for the next delivery step scans every load, so it is
    /// skipped until the sink responds, the epoch changes, or a second has passed.
    pub(in crate::pipeline::driver) awaits_commits: bool,
    /// Set while Doris is queried to confirm that the closed epoch's tables still have the loaded columns. The
    /// checkpoint waits for the result.
    pub(in crate::pipeline::driver) is_checking_columns: bool,
    /// The checkpoint that is being written to the object store.
    pub(in crate::pipeline::driver) checkpoint_write: Option<Recording>,
    /// Targets with a load that Doris does not accept, each with Doris' error message.
    pub(in crate::pipeline::driver) stuck: BTreeMap<TargetNo, Option<String>>,
    /// Mirrors that fall behind because their lookups take long.
    pub(in crate::pipeline::driver) looking_up: BTreeSet<TargetNo>,
    /// Targets that were stuck, and have had no commit since.
    pub(in crate::pipeline::driver) refused: BTreeMap<TargetNo, Retrying>,
    /// Those of them for which the log has said that epochs close without them.
    pub(in crate::pipeline::driver) reported_late: BTreeSet<TargetNo>,

    /// The epoch's rows in the atomic database's staging tables. Set from the checkpoint write until the transaction
    /// that makes them visible begins.
    pub(in crate::pipeline::driver) group: Option<Group>,
    pub(in crate::pipeline::driver) schedule: Schedule,
    /// The last logged reason why tables are loaded less often than configured.
    strain: Option<&'static str>,
    /// Whether the warning about old pre-committed loads was logged.
    precommit_warned: bool,
    /// When the age of pre-committed loads was last checked, in seconds since the pipeline last started or restarted.
    precommit_checked: u64,
    began: Instant,
}

impl CommitState {
    pub(in crate::pipeline::driver) fn new(now: Instant, schedule: Schedule) -> Self {
        Self {
            awaits_commits: false,
            is_checking_columns: false,
            checkpoint_write: None,
            stuck: BTreeMap::new(),
            looking_up: BTreeSet::new(),
            refused: BTreeMap::new(),
            reported_late: BTreeSet::new(),

            group: None,
            schedule,
            strain: None,
            precommit_warned: false,
            precommit_checked: 0,
            began: now,
        }
    }

    /// Milliseconds since the pipeline last started or restarted.
    pub(in crate::pipeline::driver) fn clock(&self, now: Instant) -> u64 {
        millis(now.duration_since(self.began))
    }

    /// Whether there is work for the next transaction boundary.
    pub(in crate::pipeline::driver) fn awaits_boundary(&self, dispatcher: &Dispatcher) -> bool {
        let bulk = &dispatcher.outputs().bulk;
        bulk.is_active()
            || bulk.pressure.pauses_stream
            || dispatcher.delivery().may_close() && self.schedule.due(self.clock(Instant::now())).is_some()
    }

    /// Passes the sealed loads to the sink.
    pub(in crate::pipeline::driver) fn send_uploads(
        &mut self,
        dispatcher: &mut Dispatcher,
        sink: &mut Sink,
        verifier: &mut Verifier,
    ) -> Result<(), RunError> {
        let mut new = Vec::new();
        let mut sharing = Sharing::default();
        let mut uploads = dispatcher.outputs_mut().take_uploads();

        for upload in uploads.drain(..) {
            let Some(target) = dispatcher.target(upload.target) else { continue };
            if !dispatcher.topology().is_feed(target.no) {
                verifier.sealed(target, &upload);
            }
            if target.shared_lane.is_some() {
                let limit = dispatcher.outputs().load_limit(upload.target);
                sharing.add(upload, &target.columns, limit)?;
            } else {
                new.push(upload);
            }
        }

        dispatcher.outputs_mut().reuse_uploads(uploads);
        new.extend(sharing.finish(dispatcher.outputs_mut().spill_file())?);
        self.send(new, dispatcher, sink);
        Ok(())
    }

    /// Sends the new and the waiting loads, except those that must wait longer.
    pub(in crate::pipeline::driver) fn send(&mut self, new: Vec<Upload>, dispatcher: &mut Dispatcher, sink: &mut Sink) {
        let Some(doris) = sink.doris_mut() else { return };

        for upload in &new {
            if upload.columns.is_some()
                && let Some(throttle) = dispatcher.outputs_mut().throttle_of(upload.lane)
            {
                throttle.count_partial_load();
            }
            if let Some(shared) = &upload.shared {
                dispatcher
                    .delivery_mut()
                    .share(shared.parts.iter().map(|part| part.id).collect(), &upload.label.to_string());
            }
        }

        // Partial updates must see the rows loaded by earlier epochs.
        let delivery = dispatcher.delivery();
        let has_partial_updates = doris.has_waiting_uploads() || new.iter().any(|upload| upload.columns.is_some());
        let first_uncommitted = if has_partial_updates { delivery.first_uncommitted() } else { BTreeMap::new() };
        let follows_uncommitted = |id: LoadId| first_uncommitted.get(&id.target).is_some_and(|epoch| *epoch < id.epoch);
        let must_wait =
            |upload: &Upload| upload.columns.is_some() && delivery.parts(upload.id).any(follows_uncommitted);
        let ready = if has_partial_updates { doris.take_ready(must_wait) } else { Vec::new() };

        for upload in ready.into_iter().chain(new) {
            let Some(target) = dispatcher.target_of(upload.id) else { continue };
            if must_wait(&upload) {
                doris.hold_upload(target, upload);
            } else {
                self.schedule.loaded(&target.database, upload.lane, self.clock(Instant::now()));
                doris.upload(target, upload);
            }
        }
    }

    /// Whether a target's loads make little or no progress. Its waiting rows then pause no other table.
    pub(in crate::pipeline::driver) fn is_held_up(&self, target: TargetNo) -> bool {
        self.stuck.contains_key(&target) || self.looking_up.contains(&target)
    }

    /// Drops the state of a detached target.
    pub(in crate::pipeline::driver) fn forget(&mut self, target: TargetNo) {
        self.stuck.remove(&target);
        self.looking_up.remove(&target);
        self.refused.remove(&target);
        self.awaits_commits = false;
    }

    /// Waits for the checkpoint write. Never completes if there is none. Cancel-safe.
    pub(in crate::pipeline::driver) async fn written_checkpoint(&mut self) -> Result<CommitPermit, StoreError> {
        match &mut self.checkpoint_write {
            Some(checkpoint_write) => checkpoint_write.await,
            None => core::future::pending().await,
        }
    }

    /// Warns about loads that stay pre-committed for a long time, and restarts the pipeline before Doris discards them.
    pub(in crate::pipeline::driver) fn check_precommit_age(
        &mut self,
        dispatcher: &Dispatcher,
        now: Instant,
    ) -> Result<(), RunError> {
        let clock = self.clock(now);
        // Check only once per second: the check iterates over every load, and the age limits are many minutes.
        if core::mem::replace(&mut self.precommit_checked, clock / 1000) == clock / 1000 {
            return Ok(());
        }

        self.awaits_commits = false;
        match dispatcher.delivery().precommit_age(clock) {
            PrecommitAge::Fine => self.precommit_warned = false,
            PrecommitAge::Old { ms } if !self.precommit_warned => {
                self.precommit_warned = true;
                tracing::warn!(
                    minutes = ms / 60_000,
                    "pre-committed loads have waited a long time for their commit; Doris discards them after an hour"
                );
            }
            PrecommitAge::Old { .. } => {}
            PrecommitAge::TooOld => {
                let text = "loads stayed pre-committed for too long, so they will be sent again";
                return Err(RunError::retryable(if dispatcher.is_inside() {
                    format!(
                        "{text}. One source transaction takes more than 30 minutes to load. If this repeats, set \
                         sink.delivery = \"label\", which has no such limit"
                    )
                } else {
                    text.to_owned()
                }));
            }
        }
        Ok(())
    }
}

/// Adapts the number and size of loads to the cluster and the disk. Runs at every tick.
pub(in crate::pipeline::driver) fn follow_capacity(dispatcher: &mut Dispatcher, sink: &mut Sink) {
    let Sink::Doris(doris) = sink else { return };
    let outputs = dispatcher.outputs_mut();
    if doris.flights.is_saturated() {
        doris.count_backends();
    }

    outputs.bulk.network_limit = doris.flights.max_load_bytes(Instant::now());
    outputs.bulk.pending.concurrency = doris.flights.concurrency().normal();
    if outputs.bulk.is_active() || !outputs.bulk.pending.is_empty() {
        outputs.measure_disk();
    }
}

/// Restarts the pipeline, unless Doris has accepted the load in the meantime.
fn break_deadlock(dispatcher: &Dispatcher, Deadlock { table, job, txn, load }: Deadlock) -> Result<(), RunError> {
    if dispatcher.delivery().oldest_waiting_for(load).is_none() {
        return Ok(());
    }
    Err(RunError::retryable(format!(
        "{table}: ALTER job {job} waits for transaction {txn}, which cannot be committed while Doris rejects \
         another load of the table. The transaction is aborted, and its rows are sent again"
    )))
}

/// The database and label of each load that the next checkpoint passes without listing it.
fn postponed_loads(dispatcher: &Dispatcher, sink: &Sink) -> BTreeSet<(String, String)> {
    let Sink::Doris(doris) = sink else { return BTreeSet::new() };
    let named = |(no, label): (_, &str)| Some((dispatcher.target_by_number(no)?.database.clone(), label.to_owned()));
    dispatcher.delivery().postponed_labels().filter_map(named).chain(doris.abandoned_labels()).collect()
}

/// A round ends only when the table's earlier loads are visible. So if a cascade explains a missing row, it is still
/// pending when the load is committed.
fn matching_of(dispatcher: &Dispatcher, mirror: &AttachedTarget) -> Matching {
    let table = dispatcher.table(mirror.source);
    let cascaded = table.map(|table| dispatcher.cascades().outdated_columns(&table.schema)).unwrap_or_default();
    let defaults = table.map(|table| &*table.defaults);
    let mut matching = Matching::of(mirror, defaults.unwrap_or_default(), &cascaded);
    // The new table of a rebuild gets no marked rows.
    matching.has_marks = mirror.table == mirror.visible
        && dispatcher.topology().target_notes(mirror.no).is_ok_and(|notes| notes.has_marks());
    matching
}

impl Driver<'_> {
    /// Seals or spills batches when they use too much memory.
    pub(crate) fn make_room(&mut self) -> Result<(), RunError> {
        while !self.blocking.lacks_disk
            && self.core.dispatcher.outputs().memory() > self.limits.output / 2
            && self.core.dispatcher.make_room()?
        {
            if self.core.sink.is_visible_before_checkpoint() {
                self.save_suspects_now()?;
            }
            self.core.commits.send_uploads(&mut self.core.dispatcher, &mut self.core.sink, &mut self.core.verifier)?;
        }

        // Uploads in memory must not stop the rows that can wait on disk.
        let unused = self.limits.output.saturating_sub(self.core.sink.memory());
        if !self.blocking.lacks_disk {
            self.core.dispatcher.outputs_mut().spill_bulk_batches(unused / 2)?;
        }
        let free = self.limits.output.saturating_sub(self.output_bytes());
        self.core.dispatcher.outputs_mut().spill_file().limit_unwritten(free).map_err(spill_error)?;

        if self.core.dispatcher.outputs().has_full_lines() {
            let lines = self.core.dispatcher.outputs_mut().lines_mut();
            self.core.sink.write_lines(lines)?;
            lines.clear();
        }
        Ok(())
    }

    /// Closes the current epoch if it is due. Call this between transactions.
    pub(in crate::pipeline::driver) fn close_epoch(&mut self, now: Instant) -> Result<(), RunError> {
        let clock = self.core.commits.clock(now);
        let is_hurried = self.blocking.hurry_for_parked(&mut self.core, now);
        self.core.dispatcher.seal_bulk_loads()?;

        let is_early =
            self.may_close_early(clock) && self.core.dispatcher.expedite_loads(&self.core.commits.schedule, clock);
        let bulk = &self.core.dispatcher.outputs().bulk;
        let delivery = self.core.dispatcher.delivery();
        let has_waiting_loads =
            delivery.may_close() && (bulk.wants_checkpoint(delivery.filling()) || delivery.wants_record());
        let close = match self.core.commits.schedule.due(clock) {
            _ if !self.core.dispatcher.delivery().may_close() => return Ok(()),
            _ if self.shutdown.has_begun() || self.pausing => Close::Flush,
            _ if is_early || self.core.dispatcher.outputs().wants_close() => Close::Regular,
            Some(close) => close,
            None if has_waiting_loads || is_hurried || self.hurry_for_verifier(clock) => Close::Overflow,
            None => return Ok(()),
        };

        self.core.sink.flush_lines(self.core.dispatcher.outputs_mut().lines_mut())?;
        if matches!(self.core.sink, Sink::Jsonl(_)) && self.core.dispatcher.outputs().has_emitted() {
            self.core.session.board.committed();
        }
        self.core.dispatcher.outputs().check_lines(self.core.sink.lines_written())?;
        self.core.dispatcher.drain_encoders()?;
        // The encoders may have rejected a row just now. The target's quarantine must be durable before a checkpoint
        // advances past that row.
        self.core.apply_table_events()?;

        self.observe_strain(clock);
        if close == Close::Regular {
            self.core.dispatcher.allot_loads(&mut self.core.commits.schedule, clock);
        }
        let overflow = self.core.dispatcher.select_throttled(&self.core.commits.schedule, close, clock);
        let closed = self.core.dispatcher.close_epoch(self.core.sink.output_bytes())?;
        if closed {
            self.core.commits.awaits_commits = false;
            self.report_close();
        }

        // Restart the flush timer only if an epoch was closed or rows are still waiting. The first change after an idle
        // period is then sent at once, and waiting rows are checked again a tick later.
        if closed
            || close == Close::Overflow
            || self.core.dispatcher.outputs().active().any(|(_, t)| t.is_skipped_by_epoch)
        {
            self.core.commits.schedule.closed(close, clock, overflow);
        }
        Ok(())
    }

    /// Whether `flush.interval = "auto"` lets the epoch close now: the pipeline has sent few loads, all of them are
    /// visible, and it is not working through a snapshot or a backlog.
    fn may_close_early(&self, clock: u64) -> bool {
        let dispatcher = &self.core.dispatcher;
        self.core.commits.schedule.until_early(clock) == Some(0)
            && dispatcher.outputs().has_emitted()
            && self.stream.backlog.is_empty()
            && dispatcher.is_live()
            && !dispatcher.outputs().bulk.is_active()
            && dispatcher.delivery().is_at_rest()
            && !dispatcher.delivery().has_loads()
            && self.core.sink.doris().is_some_and(|doris| doris.publishing().is_all_visible())
    }

    fn observe_strain(&mut self, clock: u64) {
        self.core.commits.schedule.observe(clock, self.core.sink.unpublished());
        let is_reduced = self.core.sink.doris().is_some_and(|doris| doris.flights.concurrency().is_reduced());
        let reduced = is_reduced.then_some("sending fewer loads at a time because Doris was overloaded");
        let strain = self.core.commits.schedule.strain().or(reduced);

        if core::mem::replace(&mut self.core.commits.strain, strain) != strain && !self.shutdown.has_begun() {
            tracing::info!("{}", strain.unwrap_or("loading at the configured interval again"));
            self.core.session.board.enter(Phase::Running, strain.map(str::to_owned));
        }
    }

    pub(crate) fn on_sink_event(&mut self, event: SinkEvent) -> Result<(), RunError> {
        self.core.commits.awaits_commits = false;
        match event {
            SinkEvent::Uploaded { id, bytes, result } => {
                let uploaded = match result {
                    Ok(uploaded) => uploaded,
                    Err(failed) => return self.sink_failed(id, failed, bytes),
                };
                let clock = self.core.commits.clock(Instant::now());
                if self.core.dispatcher.delivery().has(id) {
                    let lane = self.core.dispatcher.delivery().lane(id.target);
                    self.core.dispatcher.outputs_mut().loaded(lane, uploaded.too_many_versions, clock);
                    self.core.dispatcher.delivery_mut().precommitted(id, uploaded.txn, clock);
                }
            }
            SinkEvent::Committed { id, result } => {
                // A failed load cannot be split into smaller ones at this point, because it is already saved in the
                // load log.
                if let Err(failed) = result {
                    return self.sink_failed(id, failed, 0);
                }

                let target =
                    self.core.dispatcher.target_of(id).or_else(|| self.core.dispatcher.target_by_number(id.target));
                if let Some(target) = target {
                    if let Some(doris) = self.core.sink.doris_mut() {
                        doris.remember(target, id);
                    }
                    self.core.commits.accepted(target, self.core.dispatcher.delivery().parts(id));
                }

                let lane = self.core.dispatcher.delivery().lane(id.target);
                self.core.session.board.end_failed_load(|failed, _| failed == lane);
                self.core.session.board.committed();
                self.core.verifier.committed(id, self.core.dispatcher.delivery());
                self.core.dispatcher.delivery_mut().committed(id);
                self.core.dispatcher.count(|report| &mut report.loads);
            }
            SinkEvent::Moved { group, result } => match result? {
                Moved::Visible(_) => {
                    self.core.session.board.committed();
                    for id in self.core.sink.doris_mut().map(|doris| doris.moved(&group)).unwrap_or_default() {
                        self.core.verifier.committed(id, self.core.dispatcher.delivery());
                        self.core.dispatcher.delivery_mut().committed(id);
                        self.core.dispatcher.count(|report| &mut report.loads);
                    }
                }
                Moved::Lost => {
                    return Err(RunError::retryable(format!(
                        "{}: the staging tables do not contain the expected rows",
                        group.database
                    )));
                }
            },
            SinkEvent::ColumnsChecked(result) => self.on_columns_checked(result?)?,
            SinkEvent::TableChecked(id, changed) => {
                if self.core.dispatcher.delivery().has(id) {
                    let is_recorded = true;
                    self.on_table_checked(&changed, is_recorded)?;
                }
            }
            SinkEvent::JobsChecked(Some(deadlock)) => break_deadlock(&self.core.dispatcher, deadlock)?,
            SinkEvent::JobsChecked(None) | SinkEvent::HousekeepingDone | SinkEvent::Aborted => {}
        }
        Ok(())
    }

    /// Runs the epoch's next step: write the checkpoint, commit the loads, or mark the checkpoint as committed.
    pub(crate) async fn deliver(&mut self) -> Result<(), RunError> {
        if let Some(targets) = self.core.dispatcher.delivery_mut().gather() {
            self.start_column_check(&targets);
        }
        if self.core.commits.is_checking_columns || self.core.commits.awaits_commits {
            return Ok(());
        }

        loop {
            match self.core.dispatcher.delivery_mut().step() {
                Step::Write(record) => {
                    self.core.commits.group = Group::of(&record, self.core.dispatcher.outputs().pipeline(), |no| {
                        self.core.dispatcher.target_by_number(no).map(|t| QualifiedName::new(&t.database, &t.table))
                    })?;

                    let here = Subject::Record { epoch: record.epoch };
                    self.save_suspects()?;
                    self.core.store_missing()?;
                    self.store_unanswered()?;
                    self.core.verifier.before_checkpoint(&record, &self.core.dispatcher).await;
                    self.core.hooks.at(Point::BeforeRecord, here).await?;

                    let floor = self.core.floor(&record);
                    let history = self.core.dispatcher.history_for(&record, floor.as_ref());
                    let unseen = self.core.sink.unseen_loads();
                    let postponed = postponed_loads(&self.core.dispatcher, &self.core.sink);
                    self.core.reporter.waits.enter(Some(Resource::Disk), Instant::now());
                    self.core.commits.checkpoint_write = Some(self.core.store.begin_record(
                        self.core.era,
                        &record,
                        &history,
                        floor,
                        &unseen,
                        &postponed,
                    )?);
                    self.core.reporter.waits.resume(Instant::now());

                    if let Some(permit) = self.core.commits.written_checkpoint().now_or_never() {
                        self.on_checkpoint_written(permit?).await?;
                    }
                }
                Step::Commit(loads) => {
                    if !self.start_commits(loads)? {
                        self.core.commits.awaits_commits = true;
                        return Ok(());
                    }
                }
                Step::Mark(epoch) => {
                    let here = Subject::Record { epoch };
                    self.core.hooks.at(Point::BeforeMark, here).await?;
                    self.store_unanswered()?;
                    self.core.store.mark_committed(self.core.era, epoch)?;
                    self.core.hooks.at(Point::AfterMark, here).await?;
                    self.core.sink.forget(self.core.dispatcher.delivery().labels(epoch));
                    self.core.dispatcher.delivery_mut().marked();
                    self.core.dispatcher.count(|report| &mut report.epochs);
                }
                _ => return Ok(()),
            }
        }
    }

    /// Stores the loads that may still commit. Call this before the last checkpoint stops listing them.
    pub(in crate::pipeline::driver) fn store_unanswered(&mut self) -> Result<(), RunError> {
        match self.core.sink.doris_mut() {
            Some(doris) => Ok(doris.store_unanswered(self.core.store)?),
            None => Ok(()),
        }
    }

    /// Starts the commits that are not in flight yet. Returns whether there were any.
    fn start_commits(&mut self, loads: Vec<(LoadId, u64)>) -> Result<bool, RunError> {
        let Some(doris) = self.core.sink.doris_mut() else { return Ok(false) };
        let dispatcher = &self.core.dispatcher;
        let delivery = dispatcher.delivery();
        let targets = LoadTargets {
            delivery,
            target: &|no| dispatcher.target_by_number(no),
            matching: &|mirror| matching_of(dispatcher, mirror),
        };

        let mut has_started = false;
        for (id, txn) in loads {
            if delivery.is_staged(id) {
                // One Doris transaction makes all staged loads visible. It starts with the epoch's first such load.
                doris.expect_move(id);
                if let (Some(permit), Some(group)) = (delivery.permit(), self.core.commits.group.take()) {
                    doris.publish(permit, group);
                    has_started = true;
                }
            } else if let Some(target) = self.core.dispatcher.target_of(id) {
                has_started |= doris.commit(&targets, target, id, txn)?;
            }
        }
        Ok(has_started)
    }

    pub(in crate::pipeline::driver) async fn on_checkpoint_written(
        &mut self,
        permit: CommitPermit,
    ) -> Result<(), RunError> {
        let here = Subject::Record { epoch: permit.epoch() };
        self.core.commits.checkpoint_write = None;
        self.core.dispatcher.delivery_mut().recorded(permit);
        self.core.dispatcher.put_off_bulk_loads();
        self.core.sink.forget(self.core.dispatcher.delivery().superseded());
        Ok(self.core.hooks.at(Point::AfterRecord, here).await?)
    }

    pub(crate) async fn is_finished(&mut self) -> Result<bool, RunError> {
        let idle = self.shutdown.has_begun()
            && !self.core.dispatcher.is_inside()
            && self.core.dispatcher.delivery().is_at_rest()
            && self.core.dispatcher.is_clean()
            && !self.core.dispatcher.has_events()
            && (self.shutdown.is_requested() || !self.core.dispatcher.topology().is_altering())
            && !self.core.sink.doris().is_some_and(|doris| doris.is_aborting())
            && self.core.sink.memory() == 0;

        let patience = LATE_LOAD_TIMEOUT.min(self.core.preparer.config.shutdown_timeout.div_f32(4.0));
        if idle && self.shutdown.is_patient() {
            self.core.sink.wait_visible().await?;
        } else if idle {
            // A timeout is harmless: committed loads become visible without further action.
            tokio::time::timeout(patience, self.core.sink.wait_visible()).await.unwrap_or(Ok(()))?;
        }

        let stopped = self.shutdown.requested_at.is_some_and(|seen| seen.elapsed() > patience);
        if !idle && stopped && only_late_rows_remain(&self.core.dispatcher) {
            tracing::warn!("stopped before Doris accepted all rows; the next start sends the rest");
            return Ok(true);
        }
        Ok(idle)
    }
}

/// Whether all undelivered rows belong to targets whose loads were postponed so that an epoch could commit without
/// them, or to parked tables that Doris is altering.
fn only_late_rows_remain(dispatcher: &Dispatcher) -> bool {
    let lanes = dispatcher.delivery().late_lanes();
    let is_held = |no| {
        dispatcher.target_by_number(no).is_some_and(|t| t.gate.holds_loads() && dispatcher.role(t.source).is_some())
    };
    let late = |no| lanes.contains(&dispatcher.delivery().lane(no)) || is_held(no);

    dispatcher.delivery().may_close()
        && !dispatcher.is_inside()
        && !dispatcher.outputs().has_emitted()
        && dispatcher.targets().any(|t| late(t.no))
        && dispatcher.targets().all(|t| !t.dirty || late(t.no))
}
