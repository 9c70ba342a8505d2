//! Emits the rows of full table scans ([`Merge::open_whole`](crate::merge::Merge::open_whole)).

use std::sync::Arc;

use millstream_binlog::{ColumnValue, Position, TableSchema};
use millstream_wire::Row;

use crate::dispatch::Dispatcher;
use crate::error::RunError;
use crate::merge::GroupId;
use crate::reason::StopReason;
use crate::sink::batch::batcher::SnapshotRows;
use crate::sink::index::TargetIndex;
use crate::snapshot::values::{Mismatch, decode};

/// A load can exceed its limit by the rows that are emitted together. They are at most this fraction of it, and this size.
const PARTS_PER_LOAD: usize = 16;
const MAX_PART_BYTES: usize = 4 << 20;

/// Consecutive rows of a scan.
struct Part {
    schema: Arc<TableSchema>,
    scanned_before: u64,
    rows: Vec<Row>,
    sizes: Vec<usize>,
}

impl SnapshotRows for Part {
    fn sizes(&self) -> &[usize] {
        &self.sizes
    }

    fn schema(&self) -> &Arc<TableSchema> {
        &self.schema
    }

    fn scanned_before(&self) -> Option<u64> {
        Some(self.scanned_before)
    }

    fn selected(&self, row: usize) -> Option<&Row> {
        self.rows.get(row)
    }

    fn decode<'r>(&'r self, row: usize, values: &mut Vec<(usize, ColumnValue<'r>)>) -> Result<(), Mismatch> {
        self.rows.get(row).map_or(Ok(()), |row| decode(&self.schema, row, core::iter::repeat(true), values))
    }
}

/// Takes at least one row, and more while they have at most `limit` bytes.
fn take_rows(rows: &mut std::vec::IntoIter<Row>, limit: usize) -> Vec<Row> {
    let mut bytes = 0_usize;
    let fitting = rows.as_slice().iter().take_while(|row| {
        bytes = bytes.saturating_add(row.packet().len());
        bytes <= limit
    });
    let count = fitting.count().max(1);
    rows.take(count).collect()
}

impl Dispatcher {
    /// Emits rows of the scan taken at `hw`, between transactions. A scan may span any number of epochs.
    pub(crate) fn emit_scan_rows(&mut self, id: GroupId, rows: Vec<Row>, hw: &Position) -> Result<(), RunError> {
        self.drain_encoders()?;
        self.note_progress(id);

        let targets = self.targets_of(id);
        let Some(captured) = self.table_of.get(&id).and_then(|index| self.tables.get_mut(*index)) else {
            return Ok(());
        };

        let schema = Arc::clone(&captured.schema);
        let mut scanned_before = captured.snapshot_rows;
        let count = u64::try_from(rows.len()).unwrap_or(u64::MAX);
        captured.snapshot_rows = scanned_before.saturating_add(count);
        self.report.snapshot_rows = self.report.snapshot_rows.saturating_add(count);

        for target in &targets {
            if !self.outputs.has_scan_rows(*target) && !self.outputs.defers_scan_rows(*target) {
                self.seal_load(*target)?;
            }
        }

        let mut unsent = rows.into_iter();
        while unsent.len() > 0 {
            let limit = targets.iter().map(|target| self.part_bytes(*target)).fold(MAX_PART_BYTES, usize::min);
            let rows = take_rows(&mut unsent, limit);
            let count = u32::try_from(rows.len()).unwrap_or(u32::MAX);
            let sizes = rows.iter().map(|row| row.packet().len()).collect();
            let part = Arc::new(Part { schema: Arc::clone(&schema), scanned_before, rows, sizes });
            let Some(first_seq) = self.number_scan_rows(id, count)? else { return Ok(()) };
            scanned_before = scanned_before.saturating_add(count.into());

            for (target, part) in targets.iter().zip(core::iter::repeat_n(part, targets.len())) {
                self.outputs.emit_chunk(*target, part, hw, first_seq)?;
                self.outputs.mark_snapshot_rows(*target);
                if self.outputs.is_full(*target) {
                    self.seal_load(*target)?;
                }
            }
        }
        Ok(())
    }

    /// Returns the first of `count` numbers. If there are not enough, the table fails.
    fn number_scan_rows(&mut self, id: GroupId, count: u32) -> Result<Option<i64>, RunError> {
        if !self.merge.keeps_emitting(id) {
            return self.outputs.next_scan_seqs(count).map(Some);
        }

        let first = self.scan_blocks.take(id, count);
        if first.is_none()
            && let Some(&table) = self.table_of.get(&id)
        {
            let text = "a full table scan for a history can have at most 17 billion rows. Add a primary key";
            self.fail_table(table, StopReason::TableRefused, text);
        }
        Ok(first)
    }

    /// The size of the rows that a target can get at once. A limit that Doris has shown must be kept exactly.
    fn part_bytes(&self, target: TargetIndex) -> usize {
        let is_limited = self.outputs.target(target).is_some_and(|t| t.throttle.is_limited());
        if is_limited { 0 } else { self.outputs.load_limit(target) / PARTS_PER_LOAD }
    }

    /// Makes tables live whose scan is fully emitted and whose scan position the stream has reached. Their deferred changes are emitted
    /// first, in the same epoch. Returns whether any table became live.
    pub(crate) fn finish_full_scans(&mut self) -> Result<bool, RunError> {
        let mut any = false;
        while let Some(id) = self.next_finished_scan() {
            for target in self.targets_of(id) {
                // Seal the scan's last load before the table's key range is marked `Done`.
                self.seal_load(target)?;
                while self.outputs.flush_deferred(target)? {
                    self.seal_load(target)?;
                }
                if let Some(t) = self.outputs.target_mut(target) {
                    t.dirty = true;
                    if t.partial_updates {
                        // Later partial updates must see the rows that were just emitted.
                        self.outputs.close_soon();
                    }
                }
            }

            self.merge.finish_whole(id);
            self.full_scans.remove(&id);
            self.scan_blocks.forget(id);
            self.note_progress(id);
            self.became_live(id);
            any = true;
        }
        Ok(any)
    }

    /// The scans whose position their table may not have reached. Their rows wait, in a file if that takes long.
    pub(crate) fn scans_ahead(&self) -> impl Iterator<Item = GroupId> {
        let parked = self.parked().map(|(table, _)| table).filter(|table| !self.follows_main(*table));
        let paused = parked.flat_map(|table| self.groups_of(table)).filter(|id| self.merge.reads_whole(*id));
        self.merge.whole_ahead().chain(paused)
    }

    fn next_finished_scan(&self) -> Option<GroupId> {
        let may_follow = |target: &TargetIndex| self.outputs.may_follow(*target, &self.delivery);
        // Wait for the XA commits that the scan has seen. Once the table is live, they would be applied twice.
        let is_logged = |id: &GroupId| self.prepared_for(*id, self.merge.seen_whole(*id)).is_none();
        let is_whole = |id: &GroupId| self.group(*id).is_some_and(|(_, _, group)| self.may_fill(group));

        let mut due = self.merge.whole_due().filter(|id| self.may_emit_scan_rows(*id));
        due.find(|id| is_whole(id) && is_logged(id) && self.targets_of(*id).iter().all(may_follow))
    }
}
