//! The steps of targets' changes: when each begins, and what is durable before the next.

use tokio::time::Instant;

use crate::checkpoint::{Altering, Backend, Step};
use crate::config;
use crate::delivery::{TableMode, TargetNo};
use crate::error::RunError;
use crate::merge::KeyRange;
use crate::mutants::Broken;
use crate::pipeline::driver::Driver;
use crate::pipeline::targets::{ToCapture, name};
use crate::sink::Sink;
use crate::sink::evolve::fit::fitted;
use crate::sink::evolve::plan::{Plan, Read, may_read, would_lose};
use crate::sink::evolve::run::{Outcome, Work};
use crate::sink::target::{Target, Writer};

impl<B: Backend> Driver<'_, B> {
    /// A target gets no load until this is done.
    pub(super) fn hold_target(&mut self, index: usize, change: Altering, now: Instant) {
        let Some(target) = self.core.target_mut(index) else { return };
        // The tables of an atomic database wait for each other: the stream pauses.
        target.altering = target.staging.is_none() && self.rules.hold(Broken::SchemaHolds);
        self.pausing |= target.staging.is_some();
        self.alters.set(target.no, change, now);
    }

    /// Whether the stream has to pause, as a table of an atomic database is being changed.
    pub(crate) fn has_staged_changes(&self) -> bool {
        self.alters.is_any()
            && self.core.targets().iter().any(|t| t.staging.is_some() && self.alters.change(t.no).is_some())
    }

    /// Whether nothing of a target is on its way, or will be.
    fn rests(&self, target: &Target) -> bool {
        if target.staging.is_some() {
            return self.is_settled();
        }
        let delivery = self.core.delivery();
        target.loads == 0 && !delivery.is_late(target.no) && !delivery.first_uncommitted().contains_key(&target.no)
    }

    /// Goes on with changes of targets, and lets those take their place that are filled.
    pub(crate) fn advance_changes(&mut self, now: Instant) -> Result<(), RunError> {
        if self.pausing || !self.stream.backlog.is_empty() {
            // The statement for which readers of a table wait may still be ahead, however long the way.
            self.chunks.altered.values_mut().for_each(|(since, _)| *since = now);
        }
        for no in self.alters.due(now) {
            let Some(index) = self.core.find_target(no) else {
                self.alters.forget(no);
                continue;
            };
            let target = self.target_at(index)?;
            if self.alters.change(no).is_some() {
                if self.rests(target) {
                    self.begin_step(index)?;
                }
            } else if target.last.done == [KeyRange::default()] && self.core.merge().ahead(target.group).is_none() {
                let statement = "the end of its rebuild".to_owned();
                self.hold_target(index, Altering { steps: vec![Step::Replace], next: 0, statement }, now);
            }
        }
        Ok(())
    }

    fn begin_step(&mut self, index: usize) -> Result<(), RunError> {
        let target = self.target_at(index)?;
        let (no, change) = (target.no, self.alters.change(target.no));
        let Some(step) = change.and_then(|change| change.steps.get(change.next)).cloned() else {
            return self.finish_change(index);
        };
        let (Writer::Doris { plan, .. }, Some(client), config::Sink::Doris(doris), Sink::Doris(sink)) =
            (&target.writer, &self.preparer.client, &self.preparer.config.sink, &self.sink)
        else {
            return self.finish_change(index);
        };
        let work = Work {
            client: client.clone(),

            plan: (**plan).clone(),
            place: self.alters.place(no).cloned(),
            notes: self.stored_table(target.source)?.1,
            last: sink.last_label(no),
            replicas: doris.replication_num,
            buckets: doris.buckets.map(u32::from),
        };
        if step == Step::Replace {
            // Not before every row is committed: the next run would show a table that is filled in part.
            self.store.altered(self.era, no, change)?;
        }
        let hooks = self.hooks.clone();
        self.alters.spawn(no, async move { work.take(&step, &hooks).await });
        Ok(())
    }

    /// A step has ended.
    pub(crate) fn stepped(&mut self, no: TargetNo, outcome: Outcome) -> Result<(), RunError> {
        let (Some(index), Some(mut change)) = (self.core.find_target(no), self.alters.change(no).cloned()) else {
            self.alters.forget(no);
            return Ok(());
        };
        let (target, now) = (self.target_at(index)?, Instant::now());
        match outcome {
            Outcome::Done => change.next = change.next.saturating_add(1),
            Outcome::Described(columns) => {
                let (table, mode) = (self.stored_table(target.source)?.0, target.mode);
                self.store.note(self.era, name(&table.schema), |notes| {
                    change.steps = fitted(&change.steps, columns, notes.kept_mut(mode));
                })?;
            }
            Outcome::Later(reason) => {
                let table = format!("{}.{}", target.database, self.visible_name(target));
                if self.alters.retry(no, &reason, now) {
                    tracing::warn!(table, reason, "schema change in Doris not done yet; the table's rows wait");
                }
                return Ok(());
            }
            Outcome::WouldLose(columns) => {
                return self.wait_for_resync(index, &change.statement, &would_lose(&columns));
            }
            Outcome::Refused(why) => return self.refused(index, &change, &why),
        }
        if change.next < change.steps.len() && self.rules.hold(Broken::SchemaSteps) {
            self.store.altered(self.era, no, Some(&change))?;
        }
        self.alters.set(no, change, now);
        self.begin_step(index)
    }

    /// Doris does not make the table what it is to be: it is rebuilt, where that loses nothing.
    fn refused(&mut self, index: usize, change: &Altering, why: &str) -> Result<(), RunError> {
        let target = self.target_at(index)?;
        let (stored, notes) = self.stored_table(target.source)?;
        let sets_aside = |step: &Step| matches!(step, Step::Rename { to, .. } if notes.kept_columns.contains(to));
        let may_rebuild = target.mode == TableMode::Upsert
            && change.steps.iter().all(|step| step.of_columns().is_some() && !sets_aside(step))
            && may_read(Read::Rebuild, self.policy(&stored), &notes).is_ok();
        if !may_rebuild {
            return self.wait_for_resync(index, &change.statement, &format!("Doris refuses: {why}"));
        }
        tracing::warn!(
            table = format!("{}.{}", target.database, self.visible_name(target)),
            reason = why,
            "Doris refuses a schema change; the table is filled anew beside the old one"
        );
        let place = target.last.ahead.clone().unwrap_or_else(|| self.core.closed_at().clone());
        let table = ToCapture::new(&self.preparer.config, self.preparer.case, stored, &notes)?;
        // Its rows that wait are forgotten, those that are being encoded too: all of them are read.
        self.core.drain_encoders()?;
        self.quarantine_failed()?;
        if self.target_at(index)?.out {
            return Ok(());
        }
        self.carry_out(&table, &notes, &[(index, Plan::rebuild())], &change.statement, &place)
    }

    /// A target's table is what it is to be.
    fn finish_change(&mut self, index: usize) -> Result<(), RunError> {
        let Some(target) = self.core.target_mut(index) else { return Ok(()) };
        let no = target.no;
        if self.alters.change(no).is_some_and(|change| change.steps.contains(&Step::Replace))
            && let Some(place) = self.alters.forget(no)
        {
            self.store.replaced(self.era, no, &place)?;
            tracing::info!(table = format!("{}.{place}", target.database), "rebuild done: the new table is in place");
            target.table.clone_from(&place);
            if let Writer::Doris { plan, .. } = &mut target.writer {
                plan.table = place;
            }
        } else {
            self.store.altered(self.era, no, None)?;
            self.alters.finish(no);
        }
        target.altering = false;
        Ok(())
    }
}
