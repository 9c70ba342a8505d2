//! Handles targets whose loads Doris does not accept. They are logged, epochs close without them, and their retries are
//! limited.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::checkpoint::Backend;
use crate::delivery::{LoadId, TargetNo};
use crate::error::RunError;
use crate::pipeline::driver::Driver;
use crate::pipeline::driver::deliver::CommitState;
use crate::reason::StopReason;
use crate::schema::ddl::Follow;
use crate::sink::open_load::OpenLoad;
use crate::sink::spill::lost;
use crate::sink::{Failed, Stuck};
use crate::topology::{Cause, Failure, TableEvent};

/// How long the stream waits in front of a statement for a table whose loads are not taken.
const STATEMENT_PATIENCE: Duration = Duration::from_secs(10);

/// Tables that the log names at a time: where there are more, the trouble is not theirs.
const NAMED: usize = 8;

/// Why, where Doris says nothing.
const SILENT: &str = "no response";

impl CommitState {
    /// Why a target's rows do not arrive.
    pub(super) fn why_stuck(&self, target: &OpenLoad) -> Option<String> {
        let reason = self.stuck.get(&target.no)?.as_deref().unwrap_or(SILENT);
        Some(format!("Doris does not take loads of {}: {reason}", target.name()))
    }
}

impl<B: Backend> Driver<'_, B> {
    /// Looks after loads and commits that are not taken.
    pub(crate) fn look_after(&mut self, now: Instant) -> Result<(), RunError> {
        let (stuck, orphans): (Vec<Stuck>, Vec<Stuck>) =
            self.sink.stuck(now).into_iter().partition(|s| self.dispatcher.delivery().has(s.load));
        for orphan in orphans {
            self.commits.uploading_bytes = self.commits.uploading_bytes.saturating_sub(self.sink.cancel(orphan.load));
        }
        let before = core::mem::take(&mut self.commits.stuck);
        self.commits.stuck = stuck.iter().map(|stuck| (stuck.load.target, stuck.reason.clone())).collect();
        self.report_stuck(&before, &stuck);
        if stuck.is_empty() {
            self.commits.held_since = None;
            return Ok(());
        }
        stuck
            .iter()
            .filter_map(|stuck| stuck.reason.as_deref())
            .for_each(|reason| self.commits.schedule.refused(reason));
        let targets: Vec<TargetNo> = self.commits.stuck.keys().copied().collect();
        let others = self.dispatcher.targets().any(|t| !self.commits.stuck.contains_key(&t.no));
        // Where none is taken, nothing is gained by going on.
        for no in targets {
            if self.dispatcher.numbered(no).is_some() {
                self.lifecycle().apply(TableEvent::Blocked(no))?;
            }
            if others {
                self.go_on_without(no)?;
            }
        }
        self.is_waited_for(&stuck, now)
    }

    /// Tells of a table's refusals when they begin, at growing intervals, and when they end.
    fn report_stuck(&self, before: &BTreeMap<TargetNo, Option<String>>, stuck: &[Stuck]) {
        let name = |no| self.dispatcher.numbered(no).map(OpenLoad::name);
        for stuck in stuck.iter().take(NAMED).filter(|s| s.told.is_some() || !before.contains_key(&s.load.target)) {
            tracing::warn!(
                table = name(stuck.load.target),
                seconds = stuck.told,
                reason = stuck.reason.as_deref().unwrap_or(SILENT),
                "Doris does not take loads of this table; retrying"
            );
        }
        for table in
            before.keys().take(NAMED).filter(|no| !self.commits.stuck.contains_key(no)).filter_map(|no| name(*no))
        {
            tracing::info!(table, "Doris accepts loads of this table again");
        }
    }

    /// A statement in the log that changes tables waits until everything in front of it is committed, and the stream with it. One that
    /// needs a person anyway does not wait for a table whose loads are refused while others are committed. A schema change does, for as
    /// long as they are sent again.
    fn is_waited_for(&mut self, stuck: &[Stuck], now: Instant) -> Result<(), RunError> {
        if !self.dispatcher.held_tables().iter().any(|table| table.follow == Follow::LeaveOut) {
            self.commits.held_since = None;
            return Ok(());
        }
        let since = *self.commits.held_since.get_or_insert(now);
        if now.saturating_duration_since(since) < STATEMENT_PATIENCE {
            return Ok(());
        }
        let is_alone =
            |s: &&Stuck| self.dispatcher.delivery().is_late(s.load.target) && self.sink.has_committed_since(s.since);
        let Some(target) = stuck.iter().filter(is_alone).find_map(|s| self.dispatcher.numbered(s.load.target)) else {
            return Ok(());
        };
        let reason = self.commits.why_stuck(target).unwrap_or_else(|| SILENT.to_owned());
        let text = format!("{reason}. A statement in the binlog cannot be processed until these loads are committed");
        self.fail(target.no, StopReason::LoadRefused, text)
    }

    /// What a load or a commit that failed means for the run.
    pub(crate) fn sink_failed(&mut self, id: LoadId, failed: Failed, bytes: usize) -> Result<(), RunError> {
        // Of a target that is detached already.
        let Some(index) = self.dispatcher.find_target(id.target).filter(|_| self.dispatcher.delivery().has(id)) else {
            return Ok(());
        };
        let text = match failed {
            Failed::GaveUp(text, _) if self.holds_up_others(id.target) => text,
            Failed::Run(e) | Failed::GaveUp(_, e) => return Err(e),
            Failed::TooLarge(text) => match self.dispatcher.target_mut(index).and_then(|t| t.throttle.too_large(bytes))
            {
                Some(bytes) => {
                    return Err(RunError::away(format!("{text}; retrying with loads of at most {bytes} bytes")));
                }
                None => text,
            },
            Failed::OfTable(text) => text,
        };
        self.fail(id.target, StopReason::LoadRefused, text)
    }

    /// A target's table in Doris does not take its rows: it is quarantined, or the run stops.
    pub(crate) fn fail(&mut self, no: TargetNo, why: StopReason, text: String) -> Result<(), RunError> {
        self.lifecycle().apply(TableEvent::Failed(no, Failure { why, text, cause: Cause::Destination }))
    }

    fn go_on_without(&mut self, no: TargetNo) -> Result<(), RunError> {
        let Some(index) = self.dispatcher.put_off(no) else { return Ok(()) };
        let Some((target, overflow)) = self.dispatcher.outputs_mut().spilling(index) else { return Ok(()) };
        tracing::info!(
            table = target.name(),
            "closing the epoch without this table; its rows are delayed until Doris accepts them"
        );
        let freed = self.sink.move_out(target, |body| overflow.spill(body).map_err(lost))?;
        self.commits.uploading_bytes = self.commits.uploading_bytes.saturating_sub(freed);
        Ok(())
    }

    /// Whether the stream waits at a statement for this target alone. Other tables then get no rows, so they cannot show that Doris
    /// works. The target is given up only if it recovers automatically.
    fn holds_up_others(&self, no: TargetNo) -> bool {
        self.dispatcher.is_held()
            && self.dispatcher.delivery().is_late(no)
            && self.commits.stuck.keys().all(|stuck| *stuck == no)
            && self.dispatcher.topology().may_retry(no)
    }

    /// Whether all that is left to do is late.
    pub(crate) fn is_only_late(&self) -> bool {
        let dispatcher = &self.dispatcher;
        let late = |no| dispatcher.delivery().is_late(no);
        dispatcher.delivery().may_close()
            && !dispatcher.is_inside()
            && !dispatcher.outputs().has_emitted()
            && dispatcher.targets().any(|t| late(t.no))
            && dispatcher.targets().all(|t| !t.dirty || late(t.no))
    }
}
