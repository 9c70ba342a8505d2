//! A target whose rows Doris will not have is left out, while the others go on.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::checkpoint::{Backend, Quarantine};
use crate::delivery::{LoadId, TargetState};
use crate::error::RunError;
use crate::metrics::Quarantined;
use crate::pipeline::driver::Driver;
use crate::reason::StopReason;
use crate::sink::Failed;

impl<B: Backend> Driver<'_, B> {
    /// Leaves out the targets that the output could not write to. Before an epoch is closed or a record written.
    pub(crate) fn quarantine_failed(&mut self) -> Result<(), RunError> {
        for (target, reason) in self.core.outputs_mut().take_failed() {
            self.quarantine(target, reason)?;
        }
        Ok(())
    }

    /// What a load or a commit that failed means for the run.
    pub(crate) fn sink_failed(&mut self, id: LoadId, failed: Failed, bytes: usize) -> Result<(), RunError> {
        let target = self.core.targets().iter().position(|t| t.no == id.target);
        // Of a target that is left out already, or of an epoch that it is not part of any more.
        let Some(target) = target.filter(|_| self.core.delivery().has(id)) else { return Ok(()) };
        match failed {
            Failed::Run(e) => Err(e),
            // What is wrong with it alone is its own; what is wrong with all of them passes.
            Failed::GaveUp(text, _) if self.core.delivery().is_late(id.target) && self.others_are_well(id.target) => {
                self.poisoned(target, StopReason::LoadRefused, text)
            }
            Failed::GaveUp(_, e) => Err(e),
            Failed::TooLarge(text) => {
                let half = self.core.target_mut(target).and_then(|t| t.pace.too_large(bytes));
                match half {
                    Some(bytes) => Err(RunError::away(format!("{text}: sending loads of at most {bytes} bytes"))),
                    None => self.poisoned(target, StopReason::LoadRefused, text),
                }
            }
            Failed::OfTable(text) => self.poisoned(target, StopReason::LoadRefused, text),
        }
    }

    /// A target's table, or what is in its rows, is no good: it is left out, or the run stops.
    pub(crate) fn poisoned(&mut self, target: usize, why: StopReason, text: String) -> Result<(), RunError> {
        self.core.outputs_mut().poison(target, why, text)?;
        self.quarantine_failed()
    }

    /// Forgets what is known of chunks that are given up.
    pub(crate) fn forget_closed_chunks(&mut self) {
        let merge = self.core.merge();
        self.chunks.pending.retain(|chunk, _| merge.is_open(*chunk));
        self.chunks.tables.retain(|chunk, _| merge.is_open(*chunk));
    }

    pub(super) fn quarantine(&mut self, index: usize, reason: String) -> Result<(), RunError> {
        let Some(t) = self.core.target(index) else { return Ok(()) };
        let (no, source) = (t.no, t.source);
        let stands = TargetState {
            ahead: Some(t.last.ahead.clone().unwrap_or_else(|| self.core.closed_at().clone())),
            ..t.last.clone()
        };
        let (pending, before) = self.core.delivery_mut().drop_target(no);
        let stands = before.unwrap_or(stands);
        let at = stands.ahead.clone().unwrap_or_default();
        let since = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |d| d.as_secs());
        // Durable before any record that no longer speaks of it.
        self.store.quarantine(self.era, no, stands, Quarantine { at: at.clone(), reason: reason.clone(), since })?;
        if let Some(t) = self.core.target(index) {
            for txn in pending {
                self.sink.abort(t, txn);
            }
            let source = self
                .core
                .table(source)
                .map_or_else(String::new, |captured| format!("{}.{}", captured.schema.database, captured.schema.table));
            let found = Quarantined::new(source, format!("{}.{}", t.database, t.table), &at, reason);
            found.log();
            self.core.report_mut().quarantined.push(found);
        }
        self.commits.committing.retain(|id| id.target != no);
        self.reporter.forget(no);
        self.core.retire(index);
        self.forget_closed_chunks();
        Ok(())
    }
}
