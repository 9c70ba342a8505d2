//! Carries out the actions that the [`Topology`](crate::topology::Topology) returns, at startup and in the main loop.
//! It makes no decisions itself.

mod background;
mod claims;
mod comments;
mod creations;
mod departures;
mod drops;
mod generated;
mod handover;
mod markers;
mod parking;
mod protection;
mod renames;
mod scans;
mod statements;
mod steps;

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::time::Instant;

pub(super) use background::Background;

use super::Core;
use crate::checkpoint::{MetadataKey, TableNotes, TableWrite};
use crate::clock::unix_seconds;
use crate::config::SnapshotMode;
use crate::delivery::{TargetNo, TargetState};
use crate::dispatch::{CursorId, Detached, Role};
use crate::error::RunError;
use crate::key::Collations;
use crate::merge::GroupId;
use crate::name::QualifiedName;
use crate::pipeline::tables::targets::output;
use crate::pipeline::tables::unused::UnusedTables;
use crate::planner::TableSpec;
use crate::reason::StopReason;
use crate::sink::Sink;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::batch::throttle::Throttles;
use crate::sink::doris::saved::last_loads::LastLoads;
use crate::sink::index::TargetIndex;
use crate::tasks::Spec;
use crate::topology::{AllCommitted, Barrier, TableAction, TableEvent, impossible};

/// Target state that survives a restart of the pipeline within this process.
#[derive(Default)]
pub(crate) struct Inherited {
    pub(crate) throttles: Throttles,
    pub(crate) last_loads: LastLoads,
    /// Whether the state may hold the permission of `resync --all --rebuild`.
    pub(crate) may_skip_binlog: bool,
    /// Whether the source logs partial row images by default. `partial_updates` lists the targets that have received
    /// such images.
    pub(crate) partial_row_images: bool,
    pub(crate) partial_updates: BTreeSet<TargetNo>,
}

impl Core<'_> {
    /// Applies an event and carries out its actions, then applies any other pending events.
    pub(super) fn apply(&mut self, event: TableEvent) -> Result<(), RunError> {
        self.apply_one(event)?;
        self.apply_table_events()
    }

    /// Applies the table events that were queued while processing the binlog and encoding rows.
    pub(super) fn apply_table_events(&mut self) -> Result<(), RunError> {
        while let Some((event, txn)) = self.dispatcher.next_event() {
            self.apply_one(event).map_err(|e| e.in_transaction(txn))?;
        }
        Ok(())
    }

    /// Runs `act` with this cursor active.
    pub(super) fn on_cursor<T>(&mut self, cursor: CursorId, act: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.dispatcher.activate(cursor);
        let result = act(self);
        self.dispatcher.activate(before);
        result
    }

    fn apply_one(&mut self, event: TableEvent) -> Result<(), RunError> {
        let repartitioned =
            if let TableEvent::PartitionsChanged(table, _) = &event { Some(table.clone()) } else { None };
        let actions = self.dispatcher.transition(event, unix_seconds(), &|no| self.reporter.as_of(no))?;
        for action in actions {
            self.perform(action)?;
        }
        for history in self.dispatcher.delivery_mut().take_untied() {
            self.apply_one(TableEvent::RepairLost(history))?;
        }
        if let Some(table) = repartitioned.filter(|table| self.dispatcher.topology().has_incomplete_partitions(table)) {
            self.partitions.request(&table);
        }
        self.dispatcher.review_histories();
        self.record_notices();
        Ok(())
    }

    /// Adds what the topology has reported to the recent events. The first call gets those of the start.
    pub(super) fn record_notices(&mut self) {
        for notice in self.dispatcher.take_notices() {
            self.session.board.record(notice);
        }
    }

    fn perform(&mut self, action: TableAction) -> Result<(), RunError> {
        self.reporter.quarantines_changed = true;
        if let TableAction::Persist(TableWrite::Released { .. } | TableWrite::Gone(_)) = action {
            self.background.claims.request_tidying();
        }

        match action {
            TableAction::Persist(write) => self.store.write_table(self.era, &write)?,
            TableAction::Describe { table, ticket } => self.background.describe(table, ticket, Instant::now()),
            TableAction::Create { description, destinations } => {
                let table = QualifiedName::of(&description.table.schema);
                self.background
                    .creations
                    .running
                    .insert(table, creations::Creation { description: description.into(), destinations });
            }
            TableAction::Attach { table, targets } => self.attach(&table, targets)?,
            TableAction::Detach(no) => self.detach(no)?,
            TableAction::Reconfigure { targets, reread } => self.reconfigure(targets, reread)?,
            TableAction::Advance(no) => self.advance(no)?,
            TableAction::DropLeftover(table) => {
                self.background.drop_leftover(self.preparer.client.clone(), table, &self.sink)
            }
            TableAction::RemoveOverlap(dated, overlap) => {
                self.background.remove_overlap(self.preparer.client.clone(), dated, overlap)
            }
            TableAction::Remove(id) => {
                let removals = self.dispatcher.topology().removals();
                let source = removals.filter(|(other, _)| *other == id).map(|(_, removal)| &removal.source);
                let spec = Spec::required("Doris to remove its rows").for_tables(source);
                self.background.removals.add(id, spec, Instant::now());
                self.background.is_due = true;
            }
            TableAction::ForgetChecksums(history) => {
                let loaded = self.dispatcher.outputs().sequence().upcoming().change.saturating_sub(1);
                crate::verify::kept::write(&self.preparer.config, &history.to_string(), Some(loaded))?;
                self.verifier.forget(&[], &[history].into());
            }
            TableAction::BeginChecksums(history, shard) => self.verifier.begin_checksums(&history, shard.as_deref()),
            TableAction::FindLogEnd { ticket } => self.background.find_log_end(Arc::clone(&self.preparer), ticket),
            TableAction::CountRefusal => self.dispatcher.count(|report| &mut report.tables_refused),
        }
        Ok(())
    }

    /// Whether a table is ready to be added or resynced, so that the stream should pause at its current position.
    pub(super) fn wants_barrier(&self) -> bool {
        let topology = self.dispatcher.topology();
        let here = self.dispatcher.merge().position();
        if self.preparer.claims.is_some() && self.background.claims.renames.is_awaited(topology) {
            return topology.has_ready_table(here, self.may_add());
        }
        topology.wants_barrier(here, self.may_add())
    }

    fn skips_snapshot(&self) -> bool {
        self.preparer.config.snapshot.mode == SnapshotMode::Never
    }

    fn may_add(&self) -> bool {
        self.dispatcher.may_add_table(self.skips_snapshot())
    }

    /// Adds and resyncs all tables that are ready for it.
    pub(super) fn barrier(&mut self, proof: AllCommitted) -> Result<(), RunError> {
        let places_rows = |target: &&AttachedTarget| {
            target.mapping.shape().is_some_and(|shape| shape.filter.is_some() || !shape.extra_key.is_empty())
        };
        let always_swept = Arc::new(self.dispatcher.targets().filter(places_rows).map(|target| target.no).collect());

        while self.wants_barrier() {
            let shared = Arc::new(self.background.claims.renames.take_shared());
            // Reserve a sequence number for the row that records a truncation in an append target.
            self.dispatcher.outputs_mut().next_seq()?;
            let barrier = Barrier {
                shared,
                proof,
                here: self.dispatcher.merge().position().cloned(),
                offset: self.dispatcher.closed_at().clone(),
                may_add: self.may_add(),
                skips_snapshot: self.skips_snapshot(),
                sequence: self.dispatcher.outputs().sequence().upcoming(),
                always_swept: Arc::clone(&always_swept),
            };

            if let Some(history) = self.dispatcher.unsaved_history() {
                self.store.set_metadata(MetadataKey::History, &history)?;
            }
            self.apply(TableEvent::Barrier(barrier))?;
        }

        UnusedTables::forget(self.store, |table| self.dispatcher.topology().is_written(table, None))?;
        self.background.is_due = true;
        Ok(())
    }

    /// Reads a captured table's stored definition.
    pub(super) fn stored(&self, name: &QualifiedName) -> Result<(TableSpec, TableNotes), RunError> {
        let (table, notes) = self.store.table(&name.database, &name.table)?;
        Ok((TableSpec::new(&self.preparer.config, self.preparer.case, table, &notes)?, notes))
    }

    /// Builds a target's encoder and batch for the rows of `table`.
    fn output(&self, no: TargetNo, table: &TableSpec, state: TargetState) -> Result<AttachedTarget, RunError> {
        let target = output(
            &self.preparer.config,
            self.dispatcher.outputs().pipeline(),
            table,
            no,
            self.dispatcher.topology(),
            state,
            self.sink.errors(),
        )?;

        if let Some(counter) = &target.writer.values().zero_dates
            && !self.dispatcher.topology().is_feed(no)
        {
            self.session.totals.zero_dates.watch(QualifiedName::of(&table.schema).to_string(), no, counter);
        }
        Ok(target)
    }

    fn index_of(&self, no: TargetNo) -> Result<TargetIndex, RunError> {
        self.dispatcher.find_target(no).ok_or_else(|| impossible(format_args!("target {} is not attached", no.0)))
    }

    fn target(&self, no: TargetNo) -> Result<&AttachedTarget, RunError> {
        self.dispatcher.target_by_number(no).ok_or_else(|| impossible(format_args!("target {} is not attached", no.0)))
    }

    fn attach(&mut self, name: &QualifiedName, targets: Vec<(TargetNo, TargetState)>) -> Result<(), RunError> {
        let (table, notes) = self.stored(name)?;

        protection::search_taken_over(
            &mut self.background.clear_text,
            &self.dispatcher,
            &self.preparer,
            self.store,
            self.era,
            &table.schema,
            &notes,
        )?;
        protection::copy_masks(&mut self.background.claims, &self.preparer, self.store, &table.schema, &notes)?;
        self.dispatcher.note_original(&table.schema, &notes);

        let mut outputs = Vec::new();
        for (no, state) in targets {
            let mut target = self.output(no, &table, state)?;
            let Inherited { throttles, partial_row_images, partial_updates, .. } = &mut self.inherited;
            let gets_parts = *partial_row_images || partial_updates.contains(&no);
            target.partial_updates = gets_parts && target.kind().replaces_by_key() && target.staging.is_none();
            target.throttle = throttles.remove(&no).unwrap_or(target.throttle);
            if target.last.done.is_empty() {
                self.verifier.read_again(&name.to_string(), &target);
                self.partitions.request(name);
            }
            outputs.push(target);
        }
        if self.dispatcher.topology().has_incomplete_partitions(name) {
            self.partitions.request(name);
        }

        let index = if let Some(index) = self.dispatcher.table_index(name) {
            index
        } else {
            let version = table.version(&self.preparer.config, self.preparer.case, &self.collations);
            let index =
                self.dispatcher.add_table(version.map_err(|e| StopReason::TableRefused.refused(e.to_string()))?);
            self.dispatcher.note_since(index, &notes);
            self.dispatcher.note_origin(index, &notes, &self.preparer.server_uuid);
            index
        };

        if notes.parked.is_some() && self.dispatcher.role(index).is_none_or(|role| role == Role::Waiting) {
            self.dispatcher.note_since(index, &notes);
            for target in &outputs {
                let offset = target.last.ahead.as_ref().unwrap_or_else(|| self.dispatcher.closed_at());
                self.dispatcher.park_at(index, offset.passed.clone());
            }
        }

        self.dispatcher.attach(index, outputs);
        self.reporter.report_parked(&self.dispatcher, index);
        for target in
            self.dispatcher.target_indexes(index).into_iter().filter_map(|index| self.dispatcher.target(index))
        {
            // A lookup of deleted rows must see all earlier loads.
            if let (Sink::Doris(sink), Some(rebuilt)) =
                (&mut self.sink, self.dispatcher.topology().target_of_feed(target.no))
                && target.kind().is_mirror()
            {
                sink.hand_over(rebuilt, target);
            }

            let last = self.inherited.last_loads.of(&QualifiedName::new(&target.database, &target.table));
            if let (Sink::Doris(sink), Some(label)) = (&mut self.sink, last) {
                sink.inherit(target, label, self.era);
            }
        }
        Ok(())
    }

    fn detach(&mut self, no: TargetNo) -> Result<(), RunError> {
        let detached =
            self.dispatcher.detach(no).ok_or_else(|| impossible(format_args!("target {} is detached twice", no.0)))?;
        let Detached { target, open, group, table } = detached;

        self.background.steps.remove(no);
        let delivery = self.dispatcher.delivery();
        if self.dispatcher.topology().resumable(no).is_some() {
            self.background.detached_in.insert(no, delivery.filling());
        }
        if let Some(doris) = self.sink.doris_mut() {
            doris.detach(&target, open, |id| delivery.has(id));
        }

        self.commits.forget(no);
        self.reporter.forget(no);
        let name = QualifiedName::of(target.mapping.schema()).to_string();
        self.session.totals.zero_dates.forget(&name, no);
        if let Some(table) = table {
            self.session.totals.at_restart.remove(&name);
            self.reporter.forget_table(table, &self.session.board);
        }

        self.forget_groups(group);
        Ok(())
    }

    fn forget_groups(&mut self, groups: impl IntoIterator<Item = GroupId>) {
        for group in groups {
            self.chunks.forget(group);
        }
    }

    fn reconfigure(&mut self, targets: Vec<(TargetNo, TargetState)>, reread: bool) -> Result<(), RunError> {
        let Some(&(first, _)) = targets.first() else { return Ok(()) };
        let (table, _) = self.stored(self.dispatcher.topology().source_of(first)?)?;
        let source = self.target(first)?.source;
        let mut indexes = Vec::new();

        // No row with the old schema may reach a batch later.
        self.dispatcher.drain_encoders()?;

        for (no, state) in targets {
            let index = self.index_of(no)?;
            let group = self.target(no)?.group;
            let fresh = AttachedTarget { source, group, ..self.output(no, &table, state)? };
            if reread {
                self.verifier.read_again(&self.dispatcher.table_name(source), &fresh);
            }
            let is_rebuilt = reread && self.dispatcher.topology().destination(no)?.is_replaced();
            // The rows that have waited for a failed step may be gone from the source before the snapshot reads them.
            // A history that gets a marker and a snapshot must not miss them either.
            let is_restated = reread && fresh.mode.is_history();
            let takes_earlier_changes = !table.needs_full_scan() || fresh.last.may_hold_more;
            let keeps_rows =
                (is_rebuilt || is_restated) && takes_earlier_changes && self.target(no)?.can_pass_rows_to(&fresh);
            let outputs = self.dispatcher.outputs_mut();
            outputs.discard_deferred(index);
            if keeps_rows {
                outputs.restart_snapshot(index, fresh);
                indexes.push(index);
                continue;
            }
            outputs.set_form(index, fresh);
            if is_rebuilt {
                outputs.write_off(index);
            }
            indexes.push(index);
        }

        if reread {
            let mut first: Vec<TargetNo> = self.store.metadata(MetadataKey::FirstSnapshots)?.unwrap_or_default();
            let own = self.dispatcher.numbers_of(source);
            if first.extract_if(.., |no| own.contains(no)).count() > 0 {
                self.store.set_metadata(MetadataKey::FirstSnapshots, &first)?;
            }
            let gone = self.dispatcher.regroup(source, &indexes);
            self.forget_groups(gone);
        }
        Ok(())
    }

    pub(super) fn add_collations(&mut self, collations: Collations) {
        self.collations.learn(&collations);
        self.weight_fetcher.learn(collations);
    }
}
