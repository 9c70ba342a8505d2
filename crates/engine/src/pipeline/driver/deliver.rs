//! From a batch to what is visible: loads on their way, and an epoch's record, commits and mark.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt as _;
use rustc_hash::FxHashSet;
use tokio::time::Instant;

use crate::checkpoint::{Backend, Recording, StoreError};
use crate::delivery::{CommitPermit, LoadId, Step, TargetNo};
use crate::error::RunError;
use crate::failpoint::{Point, Subject};
use crate::pipeline::driver::Driver;
use crate::sink::doris::atomic::{Group, Moved};
use crate::sink::schedule::Schedule;
use crate::sink::target::Upload;
use crate::sink::throttle::Close;
use crate::sink::{Sink, SinkEvent};
use crate::status::Phase;

/// How long a stop waits for loads that Doris does not take, when everything else is done.
const LATE_PATIENCE: Duration = Duration::from_secs(5);

/// Loads and commits on their way.
pub(super) struct CommitState {
    pub(super) committing: FxHashSet<LoadId>,
    /// It is being asked for the columns of the closed epoch's tables: its record waits.
    pub(super) looking: bool,
    /// Its record is on its way to an object store.
    pub(super) recording: Option<Recording>,
    /// Targets with a load that Doris does not take, and its words.
    pub(super) stuck: BTreeMap<TargetNo, Option<String>>,
    /// Since when a statement waits, and the stream with it.
    pub(super) held_since: Option<Instant>,
    /// The staged rows of the epoch whose record is written, until their transaction begins.
    pub(super) group: Option<Group>,
    pub(super) uploading_bytes: usize,
    /// Loads of some columns, which wait until the epoch before theirs is committed.
    pub(super) waiting_uploads: Vec<Upload>,
    pub(super) schedule: Schedule,
    /// Why tables are loaded less often than configured, as it was last told.
    strain: Option<&'static str>,
    pub(super) leftovers_at: Instant,
    /// Whether it was said that loads wait for their commit for long.
    pub(super) precommit_warned: bool,
}

impl CommitState {
    pub(super) fn new(now: Instant, schedule: Schedule) -> Self {
        Self {
            committing: FxHashSet::default(),
            looking: false,
            recording: None,
            stuck: BTreeMap::new(),
            held_since: None,
            group: None,
            uploading_bytes: 0,
            waiting_uploads: Vec::new(),
            schedule,
            strain: None,
            leftovers_at: now.checked_add(Duration::from_secs(60)).unwrap_or(now),
            precommit_warned: false,
        }
    }

    /// Waits for ever when no record is on its way. Cancel-safe.
    pub(super) async fn permit(&mut self) -> Result<CommitPermit, StoreError> {
        match &mut self.recording {
            Some(recording) => recording.await,
            None => core::future::pending().await,
        }
    }
}

impl<B: Backend> Driver<'_, B> {
    /// Cuts loads where batches take too much.
    pub(crate) fn make_room(&mut self) -> Result<(), RunError> {
        while self.core.outputs().memory() > self.limits.output / 2 && self.core.make_room()? {
            self.send_uploads();
        }
        if self.core.outputs().has_full_lines() {
            self.sink.flush_lines(self.core.outputs_mut().lines_mut())?;
        }
        Ok(())
    }

    /// Closes the filling epoch, between transactions, if that is due.
    pub(super) fn close_epoch(&mut self, now: Instant) -> Result<(), RunError> {
        let clock = self.clock(now);
        let close = match self.commits.schedule.due(clock) {
            _ if !self.core.delivery().may_close() => return Ok(()),
            _ if self.ending || self.pausing => Close::Flush,
            _ if self.core.outputs().wants_close() => Close::Regular,
            Some(close) => close,
            None if self.hurry_for_verifier(clock) => Close::Overflow,
            None => return Ok(()),
        };
        self.sink.flush_lines(self.core.outputs_mut().lines_mut())?;
        if matches!(self.sink, Sink::Jsonl(_)) && self.core.outputs().has_emitted() {
            self.session.board.committed();
        }
        self.core.outputs().check_lines(self.sink.lines_written())?;
        self.core.drain_encoders()?;
        // The encoders may have rejected a row just now. Its quarantine must be durable before a checkpoint passes the row.
        self.quarantine_failed()?;
        self.observe_strain(clock);
        let overflow = self.core.select_throttled(&self.commits.schedule, close, clock);
        let closed = self.core.close_epoch(self.sink.output_bytes())?;
        if closed {
            self.report_close();
        }
        // The first change after a quiet time goes at once; rows that wait are looked at again a tick later.
        if closed || close == Close::Overflow || self.core.outputs().active().any(|(_, t)| t.held) {
            self.commits.schedule.closed(close, clock, overflow);
        }
        Ok(())
    }

    fn observe_strain(&mut self, clock: u64) {
        self.commits.schedule.observe(clock, self.sink.unpublished());
        let strain = self.commits.schedule.strain();
        if core::mem::replace(&mut self.commits.strain, strain) != strain && !self.ending {
            tracing::info!("{}", strain.unwrap_or("loading as often as configured again"));
            self.session.board.enter(Phase::Running, strain.map(str::to_owned));
        }
    }

    pub(crate) fn send_uploads(&mut self) {
        let new = self.core.outputs_mut().take_uploads();
        for upload in &new {
            self.commits.uploading_bytes = self.commits.uploading_bytes.saturating_add(upload.weight());
        }
        let waiting = core::mem::take(&mut self.commits.waiting_uploads);
        // Rows that are changed in part must find the rows that earlier epochs brought.
        let parts = waiting.iter().chain(&new).any(|upload| upload.columns.is_some());
        let before = if parts { self.core.delivery().first_uncommitted() } else { BTreeMap::new() };
        for upload in waiting.into_iter().chain(new) {
            if upload.columns.is_some() && before.get(&upload.id.target).is_some_and(|epoch| *epoch < upload.id.epoch) {
                self.commits.waiting_uploads.push(upload);
                continue;
            }
            let Some(target) = self.core.target(upload.target) else { continue };
            self.commits.schedule.loaded(&target.database, target.no, self.clock(Instant::now()));
            self.verifier.sealed(target, &upload);
            self.sink.upload(target, upload);
        }
    }

    pub(crate) fn sink_event(&mut self, event: SinkEvent) -> Result<(), RunError> {
        match event {
            SinkEvent::Uploaded { id, bytes, memory, result } => {
                self.commits.uploading_bytes = self.commits.uploading_bytes.saturating_sub(memory);
                let uploaded = match result {
                    Ok(uploaded) => uploaded,
                    Err(failed) => return self.sink_failed(id, failed, bytes),
                };
                let clock = self.clock(Instant::now());
                if self.core.delivery().has(id) {
                    self.core.outputs_mut().loaded(id.target, uploaded.too_many_versions, clock);
                    self.core.delivery_mut().precommitted(id, uploaded.txn, clock);
                } else if let Some(target) = self.core.numbered(id.target) {
                    // It was left out meanwhile.
                    self.sink.abort(target, uploaded.txn);
                }
            }
            SinkEvent::Committed { id, result } => {
                // What was written ahead cannot be cut any more.
                if let Err(failed) = result {
                    return self.sink_failed(id, failed, 0);
                }
                let target = self.core.numbered(id.target);
                if let Some(target) = target {
                    self.sink.remember(target, id);
                }
                self.session.board.committed();
                self.verifier.committed(id, self.core.delivery().label(id));
                self.commits.committing.remove(&id);
                self.core.delivery_mut().committed(id);
                self.core.count(|report| &mut report.loads);
            }
            SinkEvent::Moved { group, result } => match result? {
                Moved::Visible(_) => {
                    self.sink.moved(&group);
                    self.session.board.committed();
                    let Self { core, commits, verifier, .. } = self;
                    commits.committing.retain(|id| {
                        let moved = id.epoch == group.epoch && core.delivery().is_staged(*id);
                        if moved {
                            verifier.committed(*id, None);
                            core.delivery_mut().committed(*id);
                            core.count(|report| &mut report.loads);
                        }
                        !moved
                    });
                }
                Moved::Lost => {
                    return Err(RunError::away(format!(
                        "{}: staged rows are not what they were: going back to the last durable record",
                        group.database
                    )));
                }
            },
            SinkEvent::Looked(result) => self.looked(result?)?,
            SinkEvent::Swept | SinkEvent::Aborted => {}
        }
        Ok(())
    }

    /// Record, commit, mark: whatever the epoch's next step is.
    pub(crate) async fn deliver(&mut self) -> Result<(), RunError> {
        if let Some(targets) = self.core.delivery_mut().gather() {
            self.look(&targets);
        }
        if self.commits.looking {
            return Ok(());
        }
        loop {
            match self.core.delivery_mut().step() {
                Step::Write(record) => {
                    self.commits.group = Group::of(&record, self.core.outputs().pipeline(), |no| {
                        self.core.numbered(no).map(|t| (t.database.clone(), t.table.clone()))
                    })?;
                    let here = Subject::Record { epoch: record.epoch };
                    self.verifier.recording(&record, &self.core).await;
                    self.hooks.at(Point::BeforeRecord, here).await?;
                    self.commits.recording = Some(self.store.begin_record(self.era, &record)?);
                    if let Some(permit) = self.commits.permit().now_or_never() {
                        self.recorded(permit?).await?;
                    }
                }
                Step::Commit(loads) => {
                    let mut started = false;
                    for (id, txn) in loads {
                        if !self.commits.committing.insert(id) {
                            continue;
                        }
                        if self.core.delivery().is_staged(id) {
                            // All of them are here; the first one takes the others along.
                            if let (Some(permit), Some(group)) =
                                (self.core.delivery().permit(), self.commits.group.take())
                            {
                                self.sink.publish(permit, group);
                                started = true;
                            }
                        } else {
                            let target = self.core.numbered(id.target);
                            let load = self.core.delivery().label(id);
                            if let (Some(target), Some(permit), Some(load)) =
                                (target, self.core.delivery().permit(), load)
                            {
                                self.sink.commit(permit, target, id, txn, load);
                                started = true;
                            }
                        }
                    }
                    if !started {
                        return Ok(());
                    }
                }
                Step::Mark(epoch) => {
                    let here = Subject::Record { epoch };
                    self.hooks.at(Point::BeforeMark, here).await?;
                    self.store.mark_committed(self.era, epoch)?;
                    self.hooks.at(Point::AfterMark, here).await?;
                    self.sink.forget(self.core.delivery().labels(epoch));
                    self.core.delivery_mut().marked();
                    self.core.count(|report| &mut report.epochs);
                }
                _ => return Ok(()),
            }
        }
    }

    pub(super) async fn recorded(&mut self, permit: CommitPermit) -> Result<(), RunError> {
        let here = Subject::Record { epoch: permit.epoch() };
        self.commits.recording = None;
        self.core.delivery_mut().recorded(permit);
        self.sink.forget(self.core.delivery().superseded());
        Ok(self.hooks.at(Point::AfterRecord, here).await?)
    }

    pub(crate) async fn is_finished(&mut self) -> Result<bool, RunError> {
        let idle = self.ending
            && !self.core.is_inside()
            && self.core.delivery().is_at_rest()
            && self.core.is_clean(false)
            && !self.core.outputs().has_failed()
            && (self.stop_seen.is_some() || !self.alters.has_steps())
            && !self.sink.is_aborting()
            && self.commits.uploading_bytes == 0;
        let patience = LATE_PATIENCE.min(self.preparer.config.operation().shutdown_timeout.div_f32(4.0));
        if idle && self.stop_seen.is_none() {
            self.sink.wait_visible().await?;
        } else if idle {
            // What is committed comes by itself.
            tokio::time::timeout(patience, self.sink.wait_visible()).await.unwrap_or(Ok(()))?;
        }
        let stopped = self.stop_seen.is_some_and(|seen| seen.elapsed() > patience);
        if !idle && stopped && self.is_only_late() {
            tracing::warn!("stopped while Doris does not take all rows: those that are left come at the next start");
            return Ok(true);
        }
        Ok(idle)
    }
}
