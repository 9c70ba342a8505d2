//! Handles targets whose loads Doris does not accept. They are logged, epochs close without them, and their retries are
//! limited.

use std::collections::BTreeSet;

use tokio::time::Instant;

use crate::delivery::{LoadId, TargetNo};
use crate::dispatch::Dispatcher;
use crate::error::RunError;
use crate::pipeline::driver::Driver;
use crate::pipeline::driver::loads::deliver::CommitState;
use crate::reason::StopReason;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::batch::shared_load;
use crate::sink::batch::spill::spill_error;
use crate::sink::{Failed, Sink, Stuck};
use crate::tasks::Retrying;
use crate::topology::{FailureScope, TableEvent, TargetFailure};

/// The maximum number of tables with stuck loads to log at a time. If more are stuck, the cause is not specific to
/// those tables.
const NAMED: usize = 8;

/// The reason reported when Doris does not respond.
const SILENT: &str = "no response";

impl CommitState {
    /// Clears the retry state of every target with rows in a load that Doris has now committed.
    pub(in crate::pipeline::driver) fn accepted(
        &mut self,
        target: &AttachedTarget,
        parts: impl Iterator<Item = LoadId>,
    ) {
        if self.refused.is_empty() {
            return;
        }

        let mut was_refused = false;
        for part in parts {
            was_refused |= self.refused.remove(&part.target).is_some();
        }
        if was_refused && self.refused.len() < NAMED {
            tracing::info!(table = target.name(), "Doris accepts loads of this table again");
        }
    }

    /// The status message for a target whose loads Doris does not accept. `None` for other targets.
    pub(in crate::pipeline::driver) fn why_stuck(&self, target: &AttachedTarget) -> Option<String> {
        let reason = self.stuck.get(&target.no)?.as_deref().unwrap_or(SILENT);
        Some(format!("Doris does not take loads of {}: {reason}", target.name()))
    }

    /// Logs a table's rejected loads at once and then at growing intervals, and records the reason for `status`.
    fn report_stuck(&mut self, dispatcher: &Dispatcher, stuck: &[Stuck], now: Instant) {
        self.reported_late.retain(|no| self.refused.contains_key(no));
        let target = |stuck: &Stuck| dispatcher.target_of(stuck.load);
        let is_new = |stuck: &Stuck| target(stuck).is_some_and(|t| !self.refused.contains_key(&t.no));

        // A table may have many loads in flight. The oldest stands for them.
        let mut seen = BTreeSet::new();
        let oldest = stuck.iter().filter(|stuck| seen.insert(stuck.load.target));
        for stuck in oldest.take(NAMED).filter(|s| s.seconds_to_log.is_some() || is_new(s)) {
            let table = target(stuck).map(AttachedTarget::name);
            let seconds = stuck.seconds_to_log;
            if stuck.is_slow_lookup {
                tracing::warn!(table, seconds, "this mirror waits for Doris to look up its updated or deleted rows");
            } else {
                let reason = stuck.reason.as_deref().unwrap_or(SILENT);
                tracing::warn!(table, seconds, reason, "Doris does not take loads of this table; retrying");
            }
        }

        for target in self.stuck.keys().filter_map(|no| dispatcher.target_by_number(*no)) {
            let reason = self.why_stuck(target).unwrap_or_default();
            self.refused.insert(target.no, Retrying::after(self.refused.get(&target.no), reason, now));
        }
    }
}

impl Driver<'_> {
    /// Handles loads and commits that Doris does not accept.
    pub(crate) fn handle_stuck_loads(&mut self, now: Instant) -> Result<(), RunError> {
        let (stuck, orphans): (Vec<Stuck>, Vec<Stuck>) =
            self.core.sink.stuck(now).into_iter().partition(|s| self.core.dispatcher.delivery().has(s.load));
        if let Some(doris) = self.core.sink.doris_mut() {
            for orphan in orphans {
                doris.cancel(orphan.load);
            }
        }

        let delivery = self.core.dispatcher.delivery();
        let parts =
            stuck.iter().flat_map(|stuck| delivery.parts(stuck.load).map(|part| (part.target, stuck.reason.clone())));
        self.core.commits.stuck = parts.collect();
        self.core.commits.report_stuck(&self.core.dispatcher, &stuck, now);

        if stuck.is_empty() {
            return Ok(());
        }
        for reason in stuck.iter().filter_map(|stuck| stuck.reason.as_deref()) {
            self.core.commits.schedule.refused(reason);
        }
        if let Sink::Doris(doris) = &mut self.core.sink {
            let dispatcher = &self.core.dispatcher;
            // Their transactions and slots may be what the stuck load waits for.
            for stuck in stuck.iter().filter(|stuck| stuck.may_wait_for_held) {
                doris.reduce_overlap(dispatcher.delivery().lane(stuck.load.target));
            }

            let waiting =
                |load| Some((dispatcher.target_of(load)?, load, dispatcher.delivery().oldest_waiting_for(load)?));
            doris.find_deadlock(stuck.iter().filter(|s| s.reason.is_some()).map(|s| s.load).filter_map(waiting));
        }

        let targets: Vec<TargetNo> = self.core.commits.stuck.keys().copied().collect();
        let others = self.core.dispatcher.targets().any(|t| !self.core.commits.stuck.contains_key(&t.no));
        // Let the epoch commit without the stuck targets, unless all targets are stuck, in which case that gains
        // nothing.
        let mut lanes = BTreeSet::new();
        for no in targets {
            if self.core.dispatcher.target_by_number(no).is_some() {
                self.core.apply(TableEvent::Blocked(no))?;
            }
            if others && self.core.dispatcher.target_by_number(no).is_some_and(|t| lanes.insert(t.lane())) {
                self.postpone_stuck_target(no)?;
            }
        }
        Ok(())
    }

    /// Handles a failed load or commit.
    pub(crate) fn sink_failed(&mut self, id: LoadId, failed: Failed, bytes: usize) -> Result<(), RunError> {
        let rejected =
            self.core.sink.doris_mut().and_then(|doris| doris.take_rejected()).filter(|upload| upload.id == id);
        let parts: Vec<LoadId> = self.core.dispatcher.delivery().parts(id).collect();
        // The load may belong to a target that is already detached.
        let Some(index) = parts.iter().find_map(|part| self.core.dispatcher.find_target(part.target)) else {
            return Ok(());
        };

        if let (Some(load), Failed::OfRows(reason) | Failed::TooLarge(reason)) = (&rejected, &failed) {
            let halves = shared_load::halves(load, &parts, self.core.dispatcher.outputs_mut().spill_file())?;
            if !halves.is_empty() {
                tracing::info!(
                    reason,
                    shards = parts.len(),
                    "Doris rejected a load of several shards; sending it in halves"
                );
                self.core.commits.send(halves, &mut self.core.dispatcher, &mut self.core.sink);
                return Ok(());
            }
        }

        let text = match failed {
            Failed::Run(e) | Failed::GaveUp(_, e) | Failed::LabelUsedUp(e) => {
                self.core.session.board.load_failed(self.core.dispatcher.delivery().lane(id.target));
                return Err(e);
            }
            Failed::TooLarge(text) => {
                match self.core.dispatcher.target_mut(index).and_then(|t| t.throttle.too_large(bytes)) {
                    Some(bytes) => {
                        return Err(RunError::retryable(format!(
                            "{text}; retrying with loads of at most {bytes} bytes"
                        )));
                    }
                    None => {
                        if let Some(lane) = self.core.dispatcher.target(index).map(|target| target.lane()) {
                            self.core.session.without_bulk.insert(lane);
                            self.core.dispatcher.outputs_mut().bulk.exclude(lane);
                        }
                        text
                    }
                }
            }
            Failed::OfTable(text) | Failed::OfRows(text) => text,
            // A replay would stop at the same delete, so this leads to a rebuild.
            Failed::LacksRows(text) => return self.fail(id.target, StopReason::TargetChanged, text),
        };
        self.fail_load(id, &text)
    }

    /// Fails every target that has rows in a load.
    fn fail_load(&mut self, id: LoadId, text: &str) -> Result<(), RunError> {
        let parts: Vec<LoadId> = self.core.dispatcher.delivery().parts(id).collect();
        for part in parts {
            if self.core.dispatcher.target_by_number(part.target).is_some() {
                self.fail(part.target, StopReason::LoadRefused, text.to_owned())?;
            }
        }
        Ok(())
    }

    /// Quarantines a target whose Doris table rejects its rows, or stops the run.
    pub(crate) fn fail(&mut self, no: TargetNo, why: StopReason, text: String) -> Result<(), RunError> {
        self.core.apply(TableEvent::Failed(no, TargetFailure { why, text, cause: FailureScope::Destination }))
    }

    /// Lets the epoch commit without a stuck target, and moves its loads to disk, also those of an open transaction.
    fn postpone_stuck_target(&mut self, no: TargetNo) -> Result<(), RunError> {
        let Some(index) = self.core.dispatcher.find_target(no) else { return Ok(()) };

        // The target may already have been postponed while it was only slow.
        let is_postponed =
            self.core.dispatcher.postpone_loads(no).is_some() || self.core.dispatcher.delivery().is_late(no);
        if is_postponed && let Some(target) = self.core.dispatcher.target(index) {
            self.core.commits.awaits_commits = false;
            if !self.core.dispatcher.outputs().is_bulk(index) && self.core.commits.reported_late.insert(no) {
                tracing::info!(
                    table = target.name(),
                    "committing without this table; its rows are delayed until Doris accepts them"
                );
            }
        }

        let Some(target) = self.core.dispatcher.target_mut(index).filter(|target| target.staging.is_none()) else {
            return Ok(());
        };
        target.throttle.set_behind(true);
        let Some((target, file)) = self.core.dispatcher.outputs_mut().target_and_spill_file(index) else {
            return Ok(());
        };
        if let Some(doris) = self.core.sink.doris_mut()
            && file.free_bytes().is_none_or(|free| free / 2 > doris.memory() as u64)
        {
            doris.spill_late_loads(target, |body| file.spill(body).map_err(spill_error))?;
        }
        Ok(())
    }
}
