//! Targets whose loads Doris does not take: epochs go on without them, the log says so, and they are not tried for ever.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::checkpoint::Backend;
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::pipeline::driver::Driver;
use crate::reason::StopReason;
use crate::schema::ddl::Follow;
use crate::sink::Stuck;
use crate::sink::spill::lost;
use crate::sink::target::Target;

/// How long the stream waits in front of a statement for a table whose loads are not taken.
const STATEMENT_PATIENCE: Duration = Duration::from_secs(10);

/// Tables that the log names at a time: where there are more, the trouble is not theirs.
const NAMED: usize = 8;

/// Why, where Doris says nothing.
const SILENT: &str = "there is no answer";

impl<B: Backend> Driver<'_, B> {
    /// Looks after loads and commits that are not taken.
    pub(crate) fn look_after(&mut self, now: Instant) -> Result<(), RunError> {
        let stuck = self.sink.stuck(now);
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
        let others = self.core.targets().iter().any(|t| self.is_well(t));
        // Where none is taken, nothing is gained by going on.
        for no in targets.into_iter().filter(|_| others) {
            self.go_on_without(no)?;
        }
        self.is_asked_for()?;
        self.is_waited_for(now)
    }

    /// Tells of a table's refusals when they begin, at growing intervals, and when they end.
    fn report_stuck(&self, before: &BTreeMap<TargetNo, Option<String>>, stuck: &[Stuck]) {
        let name = |no| self.core.target(self.core.find_target(no)?).map(|t| format!("{}.{}", t.database, t.table));
        for stuck in stuck.iter().take(NAMED).filter(|s| s.told.is_some() || !before.contains_key(&s.load.target)) {
            tracing::warn!(
                table = name(stuck.load.target),
                seconds = stuck.told,
                reason = stuck.reason.as_deref().unwrap_or(SILENT),
                "Doris does not take a load; it is sent again{}",
                if self.others_are_well(stuck.load.target) { ", and the other tables go on" } else { "" }
            );
        }
        for table in
            before.keys().take(NAMED).filter(|no| !self.commits.stuck.contains_key(no)).filter_map(|no| name(*no))
        {
            tracing::info!(table, "Doris takes loads of the table again");
        }
    }

    /// A statement in the log that changes tables waits until everything in front of it is committed, and the stream with it. One that
    /// needs a person anyway does not wait for a table whose loads are not taken; a schema change does, for as long as they are sent again.
    fn is_waited_for(&mut self, now: Instant) -> Result<(), RunError> {
        if !self.core.held_tables().iter().any(|table| table.follow == Follow::LeaveOut) {
            self.commits.held_since = None;
            return Ok(());
        }
        let since = *self.commits.held_since.get_or_insert(now);
        if now.saturating_duration_since(since) < STATEMENT_PATIENCE {
            return Ok(());
        }
        let late = |t: &Target| !t.out && self.core.delivery().is_late(t.no) && self.commits.stuck.contains_key(&t.no);
        let Some(index) = self.core.targets().iter().position(late) else { return Ok(()) };
        let source = self.core.target(index).map_or(0, |t| t.source);
        let reason = self.why_stuck(source).unwrap_or_else(|| SILENT.to_owned());
        self.poisoned(
            index,
            StopReason::LoadRefused,
            format!("{reason}; and a statement in the source's log can only be passed when they are there"),
        )
    }

    /// A table whose loads are not taken is to be read again, which waits for them: they are given up.
    fn is_asked_for(&self) -> Result<(), RunError> {
        let asked = |t: &&Target| {
            let source = self.core.table(t.source).map(|captured| &captured.schema);
            source.is_some_and(|s| self.change.is_requested(&s.database, &s.table))
        };
        match self.commits.stuck.keys().filter_map(|no| self.core.numbered(*no)).find(asked) {
            Some(t) => Err(RunError::away(format!(
                "{}.{} is to be read again, and Doris does not take its loads: giving them up",
                t.database, t.table
            ))),
            None => Ok(()),
        }
    }

    fn is_well(&self, target: &Target) -> bool {
        !target.out && !self.commits.stuck.contains_key(&target.no)
    }

    fn go_on_without(&mut self, no: TargetNo) -> Result<(), RunError> {
        let Some(index) = self.core.put_off(no) else { return Ok(()) };
        let Some((target, overflow)) = self.core.outputs_mut().spilling(index) else { return Ok(()) };
        tracing::info!(
            table = format!("{}.{}", target.database, target.table),
            "the epoch goes on without this table, whose rows come when Doris takes them"
        );
        let freed = self.sink.move_out(target, |body| overflow.spill(body).map_err(lost))?;
        self.commits.uploading_bytes = self.commits.uploading_bytes.saturating_sub(freed);
        Ok(())
    }

    /// Whether another target than this one is well.
    pub(crate) fn others_are_well(&self, no: TargetNo) -> bool {
        self.core.targets().iter().any(|t| t.no != no && self.is_well(t))
    }

    /// Why rows of a source table do not come.
    pub(crate) fn why_stuck(&self, table: usize) -> Option<String> {
        self.core.table(table)?.groups.iter().flat_map(|g| &g.targets).filter_map(|i| self.core.target(*i)).find_map(
            |t| {
                let reason = self.commits.stuck.get(&t.no)?.as_deref().unwrap_or(SILENT);
                Some(format!("Doris does not take loads of {}.{}: {reason}", t.database, t.table))
            },
        )
    }

    /// Whether all that is left to do is late.
    pub(crate) fn is_only_late(&self) -> bool {
        let core = &self.core;
        let late = |no| core.delivery().is_late(no);
        core.delivery().may_close()
            && !core.is_inside()
            && !core.outputs().has_emitted()
            && core.targets().iter().any(|t| late(t.no))
            && core.targets().iter().all(|t| t.out || !t.dirty || late(t.no))
    }
}
