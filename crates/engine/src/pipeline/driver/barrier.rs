//! Barriers: pauses of the stream during which everything is committed. Schema changes are applied there, and tables
//! are added and resynced.
//!
//! A pause lasts as long as one epoch takes. A statement on idle tables needs none. The change is first saved in a
//! separate durable write, and only then carried out.

use tokio::time::Instant;

use crate::error::RunError;
use crate::failpoint::Point;
use crate::pipeline::clock::unix_seconds;
use crate::pipeline::driver::Driver;
use crate::pipeline::driver::lifecycle::Lifecycle;
use crate::topology::{AllCommitted, TableEvent};

impl Driver<'_> {
    pub(super) fn lifecycle(&mut self) -> Lifecycle<'_> {
        Lifecycle {
            dispatcher: &mut self.dispatcher,
            sink: &mut self.sink,
            store: self.store,
            era: self.era,
            preparer: &self.preparer,
            collations: &mut self.collations,
            weight_fetcher: &mut self.weight_fetcher,
            chunks: &mut self.chunks,
            commits: &mut self.commits,
            reporter: &mut self.reporter,
            verifier: &mut self.verifier,
            board: &self.session.board,
            totals: &mut self.session.totals,
            background: &mut self.background,
            inherited: &mut self.inherited,
            hooks: &self.hooks,
            rules: self.rules,
        }
    }

    /// Applies the table events found at startup, then adds and resyncs the tables that are ready. No pause is needed,
    /// because no binlog event has been read yet.
    pub(crate) fn begin(&mut self, events: Vec<TableEvent>) -> Result<(), RunError> {
        events.into_iter().try_for_each(|event| self.lifecycle().apply(event))?;
        match AllCommitted::when(self.dispatcher.delivery().is_at_rest()) {
            Some(proof) => self.lifecycle().barrier(proof),
            None => Ok(()),
        }
    }

    /// Between transactions: decides whether the stream has to pause.
    pub(super) fn consider_pause(&mut self) -> Result<(), RunError> {
        if let Some(lineage) = self.dispatcher.take_lineage() {
            self.store.set_lineage(self.era, lineage)?;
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
        // Do not pause the stream to add or resync tables while loads from earlier epochs are outstanding. Wait until
        // Doris has accepted them.
        let wants_barrier = self.lifecycle().wants_barrier() && !self.dispatcher.delivery().has_late();
        self.pausing = !self.ending
            && (self.dispatcher.is_held() || wants_barrier || self.dispatcher.topology().is_altering_atomic());
        Ok(())
    }

    /// Returns an `AllCommitted` token if the stream is paused and all changes before the pause are committed in Doris.
    fn settled(&self) -> Option<AllCommitted> {
        let Self { dispatcher, commits, .. } = self;
        AllCommitted::when(
            self.pausing
                && !dispatcher.is_inside()
                && dispatcher.delivery().is_at_rest()
                && dispatcher.is_clean(true)
                && commits.uploading_bytes == 0,
        )
    }

    /// Applies pending table changes once the stream is paused and its loads are committed. Also starts background work
    /// that is due.
    pub(super) async fn make_changes(&mut self) -> Result<(), RunError> {
        if self.dispatcher.is_held() {
            self.dispatcher.drain_encoders()?;
        }
        let may_change = !self.dispatcher.topology().is_altering_atomic() && self.dispatcher.is_ready_for_held();
        let proof = self.settled().or_else(|| {
            AllCommitted::when(
                self.pausing && (self.dispatcher.awaits_only_others() || self.dispatcher.holds_only_committed()),
            )
        });
        if let Some(proof) = proof.filter(|_| may_change) {
            self.session.board.changes_table();
            if let Some(held) = self.dispatcher.take_held() {
                self.at(Point::BeforeSchemaChange).await?;
                self.lifecycle().apply_statement(&held, proof).await?;
                self.at(Point::AfterSchemaChange).await?;
                // Move the stream past the DDL statement. Its transaction may contain further events.
                self.dispatcher.pass(held)?;
            } else {
                self.lifecycle().barrier(proof)?;
            }
            self.pausing = self.dispatcher.topology().is_altering_atomic();
        }
        if self.background.is_due {
            let settled = self.settled();
            self.lifecycle().begin_work(settled)?;
        }
        Ok(())
    }

    /// Advances pending table changes. Runs at every tick.
    pub(super) fn advance_changes(&mut self, now: Instant) -> Result<(), RunError> {
        if self.pausing || !self.stream.backlog.is_empty() {
            // Restart the timeout: the DDL statement that a table's readers wait for may still be far ahead in the binlog.
            self.chunks.altered.values_mut().for_each(|(since, ..)| *since = now);
        }
        let seconds = unix_seconds();
        while let Some(no) = self.dispatcher.topology().due_retry(seconds).filter(|_| !self.ending) {
            self.lifecycle().apply(TableEvent::Retry(no))?;
        }
        self.background.is_due = true;
        let settled = self.settled();
        self.lifecycle().finish_rebuilds(settled)?;
        self.lifecycle().copy_comments(now)?;
        if let Some(client) = &self.preparer.client {
            self.background.clear_text.tick(client, self.dispatcher.topology(), self.store)?;
        }
        self.lifecycle().keep_claims(now)?;
        self.pausing |= !self.ending && self.dispatcher.topology().is_altering_atomic();
        Ok(())
    }
}
