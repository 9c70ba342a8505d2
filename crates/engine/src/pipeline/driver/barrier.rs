//! Barriers: pauses of the stream during which everything is committed. Schema changes are applied there, and tables
//! are added and resynced.
//!
//! A pause lasts as long as one epoch takes. A statement on idle tables needs none. The change is first saved in a
//! separate durable write, and only then carried out.

use std::collections::BTreeSet;
use tokio::time::Instant;

use super::deliver::CommitState;
use super::slow;
use crate::checkpoint::MetadataKey;
use crate::delivery::TargetNo;
use crate::dispatch::{CursorId, Dispatcher};
use crate::error::RunError;
use crate::failpoint::Point;
use crate::pipeline::clock::unix_seconds;
use crate::pipeline::driver::Driver;
use crate::pipeline::driver::lifecycle::Lifecycle;
use crate::topology::{AllCommitted, TableEvent};

impl Driver<'_> {
    pub(super) fn lifecycle(&mut self) -> Lifecycle<'_> {
        lifecycle_of!(self)
    }

    /// Applies the table events found at startup, then adds and resyncs the tables that are ready. No pause is needed,
    /// because no binlog event has been read yet.
    pub(crate) fn begin(&mut self, events: Vec<TableEvent>) -> Result<(), RunError> {
        for event in events {
            self.lifecycle().apply(event)?;
        }

        // The start has committed these loads, and a column that they lack may have its name back by now.
        for no in self.store.metadata::<Vec<TargetNo>>(MetadataKey::HeldCommits)?.unwrap_or_default() {
            self.lifecycle().apply(TableEvent::Doubted(no))?;
        }
        self.store.clear_metadata(MetadataKey::HeldCommits)?;

        match AllCommitted::when(self.dispatcher.delivery().is_at_rest()) {
            Some(proof) => self.lifecycle().barrier(proof),
            None => Ok(()),
        }
    }

    /// Between transactions: decides whether the stream has to pause.
    pub(super) fn consider_pause(&mut self) -> Result<(), RunError> {
        if let Some(lineage) = self.dispatcher.take_lineage() {
            self.store.set_lineage(self.era, lineage)?;
            self.background.claims.masks.add_lineage(&self.preparer, lineage);
        }
        if let Some(migrations) = self.dispatcher.take_migrations() {
            self.store.set_migrations(self.era, migrations)?;
        }

        let topology = self.dispatcher.topology();
        if let Some(here) =
            self.dispatcher.merge().position().filter(|here| topology.hidden_at(here).next().is_some()).cloned()
        {
            self.lifecycle().apply(TableEvent::Passed(here))?;
        }

        if self.dispatcher.topology().has_pending() {
            let slow = slow::unaffected_by_barrier(&self.lifecycle());
            let stuck = self.commits.stuck_lanes(&self.dispatcher, slow);
            let tables = if stuck.is_empty() {
                BTreeSet::new()
            } else {
                let targets = self.dispatcher.targets().filter(|t| stuck.contains(&t.lane()));
                targets.filter_map(|t| self.dispatcher.qualified_name(t.source).ok()).collect()
            };
            self.lifecycle().apply(TableEvent::Stuck(tables))?;
        }

        let wants_barrier = !self.background.postpones_barrier()
            && self.lifecycle().wants_barrier()
            && are_late_tables_stuck(&self.dispatcher);
        self.pausing = !self.shutdown.has_begun()
            && (self.dispatcher.statement_awaits_commits()
                || wants_barrier
                || self.dispatcher.topology().is_altering_atomic());
        Ok(())
    }

    /// Returns an `AllCommitted` token if the stream is paused and all changes before the pause are committed in Doris.
    fn all_committed(&self) -> Option<AllCommitted> {
        let Self { dispatcher, sink, .. } = self;
        AllCommitted::when(
            self.pausing
                && !dispatcher.is_inside()
                && dispatcher.delivery().is_at_rest()
                && dispatcher.is_clean_except_altering()
                && sink.memory() == 0,
        )
    }

    /// Applies pending table changes once the stream is paused and its loads are committed. Also starts background work
    /// that is due.
    pub(super) async fn change_tables(&mut self) -> Result<(), RunError> {
        if self.dispatcher.statement_awaits_commits() {
            self.dispatcher.drain_encoders()?;
        }
        if self.pausing {
            self.dispatcher.supersede_checkpoint();
        }

        let may_change = !self.dispatcher.topology().is_altering_atomic() && self.dispatcher.is_ready_for_held();
        let proof = self.all_committed().or_else(|| {
            AllCommitted::when(
                self.pausing
                    && (self.dispatcher.holds_only_committed()
                        || self.dispatcher.awaits_only_late()
                            && (self.dispatcher.statement_awaits_commits() || are_late_tables_stuck(&self.dispatcher))),
            )
        });
        if may_change && let Some(proof) = proof {
            if self.dispatcher.statement_awaits_commits() {
                self.apply_pending_statement(CursorId::Main, proof).await?;
            } else {
                self.lifecycle().barrier(proof)?;
                self.background.last_barrier = Some(Instant::now());
            }
            self.pausing = self.dispatcher.topology().is_altering_atomic();
        }

        if self.dispatcher.topology().has_departures()
            && let Some(proof) = AllCommitted::when(
                self.dispatcher.delivery().is_idle()
                    && !self.dispatcher.is_inside()
                    && !self.dispatcher.statement_awaits_commits(),
            )
        {
            self.lifecycle().apply_departure(proof)?;
        }

        if self.background.is_due {
            let all_committed = self.all_committed();
            self.lifecycle().begin_work(all_committed)?;
        }
        Ok(())
    }

    /// Applies a cursor's pending statement, and moves past it. Its transaction may contain further events.
    pub(super) async fn apply_pending_statement(
        &mut self,
        cursor: CursorId,
        proof: AllCommitted,
    ) -> Result<(), RunError> {
        let Some(held) = self.lifecycle().on_cursor(cursor, |run| run.dispatcher.take_statement()) else {
            return Ok(());
        };
        if !held.tables.is_empty() {
            self.failpoint(Point::BeforeSchemaChange).await?;
            self.lifecycle().on_cursor(cursor, |run| run.apply_statement(&held, proof))?;
            self.failpoint(Point::AfterSchemaChange).await?;
        }
        self.lifecycle().on_cursor(cursor, |run| run.dispatcher.finish_statement(held))
    }

    /// Advances pending table changes. Runs at every tick.
    pub(super) fn advance_changes(&mut self, now: Instant) -> Result<(), RunError> {
        if self.pausing || !self.stream.backlog.is_empty() {
            // Restart the timeout: the DDL statement that a table's readers wait for may still be far ahead in the binlog.
            for (since, ..) in self.chunks.altered.values_mut() {
                *since = now;
            }
        }

        let seconds = unix_seconds();
        while !self.shutdown.has_begun()
            && let Some(no) = self.dispatcher.topology().due_retry(seconds)
        {
            self.lifecycle().apply(TableEvent::Retry(no))?;
        }

        self.background.is_due = true;
        let all_committed = self.all_committed();
        self.lifecycle().finish_rebuilds(all_committed)?;
        self.advance_tasks(now)?;
        self.pausing |= !self.shutdown.has_begun() && self.dispatcher.topology().is_altering_atomic();
        Ok(())
    }

    /// Takes the results of the tasks that the loop does not await, and starts those that are due.
    pub(super) fn advance_tasks(&mut self, now: Instant) -> Result<(), RunError> {
        self.lifecycle().copy_comments(now)?;
        if let Some(client) = &self.preparer.client {
            self.background.clear_text.tick(
                client,
                self.preparer.claims.as_deref(),
                self.dispatcher.topology(),
                self.store,
            )?;
        }
        self.lifecycle().keep_claims(now)
    }
}

/// Whether a barrier would leave out every table with postponed loads. It waits for bulk loads, without a pause.
fn are_late_tables_stuck(dispatcher: &Dispatcher) -> bool {
    let late = dispatcher.delivery().late_lanes();
    if late.is_empty() {
        return true;
    }

    let topology = dispatcher.topology();
    let mut targets = dispatcher.targets().filter(|t| late.contains(&t.lane()));
    targets.all(|t| topology.source_of(t.no).is_ok_and(|name| topology.misses_barriers(name)))
}

impl CommitState {
    /// The Doris tables with postponed loads that Doris does not accept, or that are among the `slow` ones.
    fn stuck_lanes(&self, dispatcher: &Dispatcher, slow: BTreeSet<TargetNo>) -> BTreeSet<TargetNo> {
        let delivery = dispatcher.delivery();
        let failing: BTreeSet<TargetNo> = self.refused.keys().map(|no| delivery.lane(*no)).chain(slow).collect();
        delivery.late_lanes().intersection(&failing).copied().collect()
    }
}
