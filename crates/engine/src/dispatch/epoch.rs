//! The work between transactions: emitting snapshot chunks, turning batches into loads, and closing epochs.

use std::sync::Arc;

use millstream_binlog::{ColumnValue, TableSchema};

use crate::delivery::{Extra, PartialTxn, TargetChange, TargetOffset, TargetState};
use crate::dispatch::Role;
use crate::dispatch::{BufferedRow, Dispatcher};
use crate::error::RunError;
use crate::key::Key;
use crate::merge::{Entry, GroupId};
use crate::schema::default::ColumnDefault;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::batch::batcher::SnapshotRows;
use crate::sink::index::{TableIndex, TargetIndex};
use crate::snapshot::values::{Mismatch, decode, select_values};

/// A chunk with its held changes applied.
struct Chunk {
    schema: Arc<TableSchema>,
    defaults: Arc<[ColumnDefault]>,
    rows: Vec<(Key, BufferedRow)>,
    sizes: Vec<usize>,
}

impl SnapshotRows for Chunk {
    fn sizes(&self) -> &[usize] {
        &self.sizes
    }

    fn schema(&self) -> &Arc<TableSchema> {
        &self.schema
    }

    fn scanned_before(&self) -> Option<u64> {
        None
    }

    #[inline]
    fn selected(&self, row: usize) -> Option<&millstream_wire::Row> {
        if let (_, BufferedRow::Select(row)) = self.rows.get(row)? { Some(row) } else { None }
    }

    fn decode<'r>(&'r self, row: usize, values: &mut Vec<(usize, ColumnValue<'r>)>) -> Result<(), Mismatch> {
        match self.rows.get(row).map(|(_, row)| row) {
            Some(BufferedRow::Select(row)) => decode(&self.schema, row, core::iter::repeat(true), values)?,
            Some(BufferedRow::Stream(row)) => values.extend(row.row().values()),
            Some(row) => {
                row.check_selected(&self.schema)?;
                *values = row.values(&self.schema, &self.defaults);
            }
            None => {}
        }
        Ok(())
    }
}

impl Dispatcher {
    /// Emits the chunks that are due while the output uses less than `room` bytes. The other chunks and the stream wait. Call it between
    /// transactions only.
    pub(crate) fn emit_ready_chunks(&mut self, room: usize) -> Result<u64, RunError> {
        if self.merge.entry_due().is_none() {
            return Ok(0);
        }
        self.drain_encoders()?;

        let mut entered = 0u64;
        while let Some(table) = self.merge.entry_due().filter(|_| self.outputs.memory() < room) {
            // A load sealed inside a chunk would have no valid end position, so seal before the chunk if needed.
            let targets = self.targets_of(table);
            self.seal_bulk_loads()?;
            for target in &targets {
                if self.outputs.would_grow(*target) {
                    self.outputs.close_soon();
                } else if self.outputs.lacks_room_for_chunk(*target) {
                    if self.outputs.target(*target).is_some_and(|t| t.partial_updates) {
                        self.outputs.close_soon();
                    } else {
                        self.seal_load(*target)?;
                    }
                }
            }

            if self.outputs.wants_close() {
                break;
            }

            let Some(entry) = self.merge.entry() else { break };
            self.emit_chunk(entry, &targets)?;
            entered = entered.saturating_add(1);
            if self.merge.is_live(table) {
                self.became_live(table);
            }
        }
        Ok(entered)
    }

    pub(crate) fn emit_chunk(&mut self, entry: Entry<BufferedRow>, targets: &[TargetIndex]) -> Result<(), RunError> {
        self.note_progress(entry.table);
        let of_table = self.table_of.get(&entry.table).and_then(|index| self.tables.get_mut(*index));
        let Some(captured) = of_table else { return Ok(()) };

        let rows = u64::try_from(entry.rows.len()).unwrap_or(u64::MAX);
        captured.snapshot_rows = captured.snapshot_rows.saturating_add(rows);
        let schema = Arc::clone(&captured.schema);
        let defaults = Arc::clone(&captured.defaults);
        self.report.chunks = self.report.chunks.saturating_add(1);

        let first_seq = self.outputs.next_seqs(u32::try_from(rows).unwrap_or(u32::MAX))?;
        let sizes = entry.rows.iter().map(|(_, row)| row.len()).collect();
        let chunk = Arc::new(Chunk { schema, defaults, rows: entry.rows, sizes });

        // Finish one target before starting the next, so that a large row is in only one batch at a time.
        for (target, chunk) in targets.iter().zip(core::iter::repeat_n(chunk, targets.len())) {
            self.outputs.emit_chunk(*target, chunk, self.cursor.at.position(), first_seq)?;
            if let Some(t) = self.outputs.target_mut(*target) {
                t.dirty = true;
            }

            let partial_updates = self.outputs.target(*target).is_some_and(|t| t.partial_updates);
            if !partial_updates && self.outputs.batch_bytes(*target) >= self.outputs.load_limit(*target) {
                self.seal_load(*target)?;
            }
        }

        self.report.snapshot_rows = self.report.snapshot_rows.saturating_add(rows);
        Ok(())
    }

    pub(crate) fn targets_of(&self, table: GroupId) -> Vec<TargetIndex> {
        self.group(table).map_or_else(Vec::new, |(_, _, g)| g.targets.to_vec())
    }

    /// The position of the table `source`. Inside a transaction, it includes how many of its changes were processed.
    pub(crate) fn offset_of(&self, source: TableIndex) -> TargetOffset {
        if let Some(parked) = self.parked.get(&source).filter(|parked| parked.role == Role::Waiting) {
            return TargetOffset::boundary(parked.at.clone());
        }

        let (cursor, processed) = self.cursor_of(self.cursor_for(source));
        let open = cursor.transaction.as_ref().filter(|t| !t.is_reread).map(|t| &t.origin.txn);
        let inside = open.or_else(|| cursor.interrupted.as_ref().map(|(txn, _)| txn));
        let partial = inside.map(|txn| PartialTxn { txn: txn.clone(), rows: cursor.processed(source) });
        TargetOffset {
            passed: processed.clone(),
            partial: partial.filter(|partial| partial.rows > 0 || cursor.is_main()),
        }
    }

    /// A target's state for a checkpoint at this transaction boundary.
    pub(crate) fn state_of(&self, target: &AttachedTarget) -> TargetState {
        let mut state = self.merge.checkpoint(target.group);
        if !self.follows_main(target.source) {
            state.ahead = Some(self.merge.place(target.group, self.offset_of(target.source)));
        }
        state
    }

    /// Seals a target's batch into a load. For a shard, the load also takes the rows of the other shards.
    pub(crate) fn seal_load(&mut self, target: TargetIndex) -> Result<(), RunError> {
        if self.outputs.batch_bytes(target) == 0 {
            return Ok(());
        }
        for companion in self.outputs.companions(target) {
            self.seal_alone(companion)?;
        }
        self.seal_alone(target)
    }

    fn seal_alone(&mut self, target: TargetIndex) -> Result<(), RunError> {
        let Some(t) = self.outputs.target(target) else { return Ok(()) };
        if self.outputs.batch_bytes(target) == 0 {
            return Ok(());
        }

        let group = t.group;
        let source = t.source;
        let here = self.offset_of(source);
        if self.role(source) != Some(Role::Waiting) {
            self.on_cursor(self.cursor_for(source), |this| this.history.note(&here));
        }

        let at = self.merge.place(group, here);
        self.outputs.seal_load(target, &mut self.delivery, at, self.merge.durable_ranges(group))
    }

    /// Adds the run's current progress to the report.
    pub(crate) fn finish_report(&mut self) {
        self.report.position = self.merge.position().map(ToString::to_string);
        self.report.gtids = self.closed_at.passed.gtids().map(ToString::to_string).unwrap_or_default();

        let done = self.outputs.take_counts();
        self.report.filtered(done.filtered);
        let report = &mut self.report;
        report.rows_sent = report.rows_sent.saturating_add(done.sent);
        report.rows_collapsed = report.rows_collapsed.saturating_add(done.collapsed);
        report.changes_encoded_beside = report.changes_encoded_beside.saturating_add(done.encoded_on_helpers);
    }

    /// Closes the current epoch, between transactions. Returns `false` if the epoch is empty or cannot be closed yet.
    pub(crate) fn close_epoch(&mut self, output_bytes: Option<u64>) -> Result<bool, RunError> {
        if !self.delivery.may_close() || self.is_inside() {
            return Ok(false);
        }
        self.drain_encoders()?;
        if self.has_events() {
            return Ok(false);
        }

        self.merge.settle();
        self.note_caught_up();
        let unplaced = self.mark_unplaced();
        self.outputs.deactivate_idle_targets();

        let next = TargetOffset::boundary(self.merge.processed().clone());
        let dirty = self.outputs.active().any(|(_, t)| t.dirty && !t.is_skipped_by_epoch);
        let has_news = dirty || self.outputs.has_emitted() || self.delivery.has_loads() || self.delivery.wants_record();
        if !has_news && next == self.closed_at {
            self.outputs.epoch_closed();
            self.outputs.check_accounts()?;
            return Ok(false);
        }

        let active: Vec<TargetIndex> = self.outputs.active().map(|(index, _)| index).collect();
        for &target in &active {
            if self.outputs.target(target).is_some_and(|t| !t.is_skipped_by_epoch) {
                self.seal_alone(target)?;
            }
        }
        self.outputs.check_accounts()?;

        let mut changes = Vec::with_capacity(active.len());
        for target in active {
            let Some(t) = self.outputs.target_mut(target) else { continue };
            let sealed_state = t.sealed_state.take().filter(|_| t.loads > 0);

            if t.is_skipped_by_epoch {
                // The target's rows stay in its batch, so the checkpoint keeps its earlier position while the stream advances.
                t.dirty = true;
                if let Some(next) = sealed_state {
                    let previous = core::mem::replace(&mut t.last, *next);
                    changes.push(TargetChange { target: t.no, previous, next: t.last.clone() });
                    t.loads = 0;
                } else if t.last.ahead.is_none() || unplaced.contains(&target) {
                    let behind = TargetState { ahead: Some(self.closed_at.clone()), ..t.last.clone() };
                    let previous = core::mem::replace(&mut t.last, behind.clone());
                    changes.push(TargetChange { target: t.no, previous, next: behind });
                }
                continue;
            }

            if t.has_just_finished_snapshot {
                t.filled_in = self.delivery.filling();
            }
            t.has_rows_from_alter = false;
            t.has_just_finished_snapshot = false;
            if !(t.dirty || t.loads > 0) {
                continue;
            }

            let state = self.target(target).map(|t| self.state_of(t));
            let Some((t, mut state)) = self.outputs.target_mut(target).zip(state) else { continue };

            // A target with postponed loads stores its own position until it catches up with the stream.
            let behind = self.delivery.is_late(t.no);
            if behind {
                state.ahead.get_or_insert_with(|| next.clone());
            }

            let previous = core::mem::replace(&mut t.last, state.clone());
            changes.push(TargetChange { target: t.no, previous, next: state });
            t.dirty = behind;
            t.loads = 0;
            t.created = false;
        }

        let previous = core::mem::replace(&mut self.closed_at, next.clone());
        self.history.close(&next, self.merge.position());
        self.outputs.epoch_closed();
        self.ahead_are_dirty = false;

        // A parked table stores its own XA state.
        let own = self
            .outputs
            .active()
            .filter(|(_, t)| self.parked.get(&t.source).is_none_or(|it| it.role == Role::Rejoined));
        let elsewhere = own
            .flat_map(|(_, t)| [t.last.ahead.as_ref(), self.delivery.late_place(t.no)])
            .flatten()
            .map(|place| &place.passed);
        let xa = self.cursor.xa.places.close(&self.cursor.xa.tracker, &next.passed, elsewhere);

        let extra = Extra { output_bytes, xa };
        let closed = self.delivery.close(previous, next, changes, extra);
        self.put_off_bulk_loads();
        self.keep_lanes_late();
        Ok(closed)
    }
}

/// The values of a row that were [checked](crate::snapshot::row_key::Checked::Values). Malformed ones would be left out.
pub(crate) fn selected<'r>(
    schema: &'r TableSchema,
    row: &'r millstream_wire::Row,
) -> impl Iterator<Item = (usize, ColumnValue<'r>)> + Clone {
    select_values(schema, row).enumerate().filter_map(|(i, value)| Some((i, value.ok()?)))
}
