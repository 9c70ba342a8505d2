//! Barriers: pauses of the stream during which everything is committed. Schema changes are applied there, and tables
//! are added and resynced.
//!
//! A pause lasts as long as one epoch takes. A statement on idle tables needs none. The change is first saved in a
//! separate durable write, and only then carried out.

use std::collections::BTreeSet;
use tokio::time::Instant;

use super::loads::deliver::CommitState;
use super::loads::slow;
use crate::checkpoint::{DoubtCause, MetadataKey};
use crate::clock::unix_seconds;
use crate::delivery::TargetNo;
use crate::dispatch::{CursorId, Dispatcher};
use crate::error::RunError;
use crate::failpoint::Point;
use crate::pipeline::driver::{Core, Driver};
use crate::topology::{AllCommitted, TableEvent};

impl Driver<'_> {
    /// Applies the table events found at startup, then adds and resyncs the tables that are ready. No pause is needed,
    /// because no binlog event has been read yet.
    pub(crate) fn begin(&mut self, events: Vec<TableEvent>) -> Result<(), RunError> {
        let passed = self.core.store.metadata(MetadataKey::NewTablesPosition)?;
        for event in events {
            self.core.apply(event)?;
        }
        self.core.apply(TableEvent::NewTablesKnown(passed))?;

        // The start has committed these loads, and a column that they lack may have its name back by now.
        for no in self.core.store.metadata::<Vec<TargetNo>>(MetadataKey::HeldCommits)?.unwrap_or_default() {
            self.core.apply(TableEvent::TargetDoubted(no, DoubtCause::UncheckedLoad))?;
        }
        self.core.store.clear_metadata(MetadataKey::HeldCommits)?;

        let Some(proof) = AllCommitted::when(self.core.dispatcher.delivery().is_at_rest()) else { return Ok(()) };
        self.core.omit_generated_columns(proof)?;
        self.core.barrier(proof)
    }

    /// Between transactions: decides whether the stream has to pause.
    pub(super) fn consider_pause(&mut self) -> Result<(), RunError> {
        if let Some((lineage, passed)) = self.core.dispatcher.take_lineage() {
            let stored = self.core.store.metadata(MetadataKey::Lineage)?.unwrap_or_default();
            self.core.store.set_lineage(self.core.era, lineage, passed)?;
            self.core.background.claims.masks.add_lineage(&self.core.preparer, &stored, lineage);
        }
        if let Some(migrations) = self.core.dispatcher.take_migrations() {
            self.core.store.set_migrations(self.core.era, migrations)?;
        }

        let topology = self.core.dispatcher.topology();
        if let Some(here) =
            self.core.dispatcher.merge().position().filter(|here| topology.hidden_at(here).next().is_some()).cloned()
        {
            self.core.apply(TableEvent::Passed(here))?;
        }

        if self.core.dispatcher.topology().has_pending() {
            let slow = slow::unaffected_by_barrier(&self.core);
            let stuck = self.core.commits.stuck_lanes(&self.core.dispatcher, slow);
            let tables = if stuck.is_empty() {
                BTreeSet::new()
            } else {
                let targets = self.core.dispatcher.targets().filter(|t| stuck.contains(&t.lane()));
                targets.filter_map(|t| self.core.dispatcher.qualified_name(t.source).ok()).collect()
            };
            self.core.apply(TableEvent::Stuck(tables))?;
        }

        let wants_barrier = !self.core.background.postpones_barrier()
            && !self.blocking.burst.goes_first(Instant::now())
            && (self.core.wants_barrier() || self.core.due_omissions().next().is_some())
            && are_late_tables_stuck(&self.core.dispatcher);
        self.pausing = !self.shutdown.has_begun()
            && (self.core.dispatcher.statement_awaits_commits()
                || wants_barrier
                || self.core.dispatcher.topology().is_altering_atomic());
        Ok(())
    }

    /// Returns an `AllCommitted` token if the stream is paused and all changes before the pause are committed in Doris.
    fn all_committed(&self) -> Option<AllCommitted> {
        let Core { dispatcher, sink, .. } = &self.core;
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
        if self.core.dispatcher.statement_awaits_commits() {
            self.core.dispatcher.drain_encoders()?;
        }
        if self.pausing {
            self.core.dispatcher.supersede_checkpoint();
        }

        let may_change =
            !self.core.dispatcher.topology().is_altering_atomic() && self.core.dispatcher.is_ready_for_statement();
        let proof = self.all_committed().or_else(|| {
            AllCommitted::when(
                self.pausing
                    && (self.core.dispatcher.statement_needs_no_epoch()
                        || self.core.dispatcher.awaits_only_postponed_loads()
                            && (self.core.dispatcher.statement_awaits_commits()
                                || are_late_tables_stuck(&self.core.dispatcher))),
            )
        });
        if may_change && let Some(proof) = proof {
            if self.core.dispatcher.statement_awaits_commits() {
                self.apply_pending_statement(CursorId::Main, proof).await?;
            } else {
                for table in Vec::from_iter(self.core.due_omissions()) {
                    self.core.omit_columns_of(table, proof)?;
                }
                self.core.barrier(proof)?;
                self.core.background.last_barrier = Some(Instant::now());
            }
            self.pausing = self.core.dispatcher.topology().is_altering_atomic();
        }

        if self.core.dispatcher.topology().has_departures()
            && let Some(proof) = AllCommitted::when(
                self.core.dispatcher.delivery().is_idle()
                    && !self.core.dispatcher.is_inside()
                    && !self.core.dispatcher.statement_awaits_commits(),
            )
        {
            self.core.apply_departure(proof)?;
        }

        if self.core.background.is_due {
            let all_committed = self.all_committed();
            self.core.begin_work(all_committed)?;
        }
        Ok(())
    }

    /// Applies a cursor's pending statement, and moves past it. Its transaction may contain further events.
    pub(super) async fn apply_pending_statement(
        &mut self,
        cursor: CursorId,
        proof: AllCommitted,
    ) -> Result<(), RunError> {
        let Some(held) = self.core.on_cursor(cursor, |run| run.dispatcher.take_statement()) else {
            return Ok(());
        };
        if !held.tables.is_empty() {
            self.failpoint(Point::BeforeSchemaChange).await?;
            self.core.on_cursor(cursor, |run| run.apply_statement(&held, proof))?;
            self.failpoint(Point::AfterSchemaChange).await?;
        }
        self.core.on_cursor(cursor, |run| run.dispatcher.finish_statement(held))
    }

    /// Advances pending table changes. Runs at every tick.
    pub(super) fn advance_changes(&mut self, now: Instant) -> Result<(), RunError> {
        if self.pausing || !self.stream.backlog.is_empty() {
            // Restart the timeout: the DDL statement that a table's readers wait for may still be far ahead in the binlog.
            for (since, ..) in self.core.chunks.altered.values_mut() {
                *since = now;
            }
        }

        let seconds = unix_seconds();
        while !self.shutdown.has_begun()
            && let Some(no) = self.core.dispatcher.topology().due_retry(seconds)
        {
            self.core.apply(TableEvent::Retry(no))?;
        }

        self.core.background.is_due = true;
        let all_committed = self.all_committed();
        self.core.finish_rebuilds(all_committed)?;
        self.advance_tasks(now)?;
        self.pausing |= !self.shutdown.has_begun() && self.core.dispatcher.topology().is_altering_atomic();
        Ok(())
    }

    /// Takes the results of the tasks that the loop does not await, and starts those that are due.
    pub(super) fn advance_tasks(&mut self, now: Instant) -> Result<(), RunError> {
        self.core.copy_comments(now)?;
        self.core.track_drops(now)?;
        self.core.dispatcher.review_histories();
        self.core.apply_table_events()?;

        if let Some(client) = &self.core.preparer.client {
            self.core.background.clear_text.tick(
                client,
                self.core.preparer.claims.as_deref(),
                self.core.dispatcher.topology(),
                self.core.store,
            )?;
        }
        self.core.keep_claims(now)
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
