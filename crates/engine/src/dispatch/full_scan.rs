//! Emits the rows of full table scans ([`Merge::open_whole`](crate::merge::Merge::open_whole)).

use std::sync::Arc;

use millstream_binlog::Position;
use millstream_doris_sink::{Op, RowMeta};
use millstream_wire::Row;

use crate::dispatch::Dispatcher;
use crate::dispatch::epoch::selected;
use crate::error::RunError;
use crate::merge::GroupId;
use crate::sink::index::TargetIndex;
use crate::sink::mapping::shaper::now;

impl Dispatcher {
    /// Emits rows of the scan taken at `hw`, between transactions. A scan may span any number of epochs.
    pub(crate) fn emit_scan_rows(&mut self, id: GroupId, rows: &[Row], hw: &Position) -> Result<(), RunError> {
        self.drain_encoders()?;
        self.note_progress(id);

        let targets = self.targets_of(id);
        let Some(captured) = self.table_of.get(&id).and_then(|index| self.tables.get_mut(*index)) else {
            return Ok(());
        };

        let schema = Arc::clone(&captured.schema);
        let before = captured.snapshot_rows;
        let count = u64::try_from(rows.len()).unwrap_or(u64::MAX);
        captured.snapshot_rows = before.saturating_add(count);
        self.report.snapshot_rows = self.report.snapshot_rows.saturating_add(count);

        for target in &targets {
            if !self.outputs.has_scan_rows(*target) && !self.outputs.defers_scan_rows(*target) {
                self.seal_load(*target)?;
            }
        }

        let time = now();
        for (number, row) in (before..).zip(rows) {
            let meta = RowMeta {
                seq: self.outputs.next_snapshot_seq()?,
                op: Op::Read,
                gtid: None,
                file: &hw.file,
                pos: hw.offset,
                row: u32::try_from(number).unwrap_or(u32::MAX),
                ts_micros: Some(time),
            };

            for target in &targets {
                self.outputs.accept(*target, 1);
                if self.outputs.defers_scan_rows(*target) {
                    self.outputs.defer(*target, &meta, row.packet().len(), || None, || Some(selected(&schema, row)))?;
                    continue;
                }

                self.outputs.emit_sized(
                    *target,
                    &meta,
                    row.packet().len(),
                    || None,
                    || Some(selected(&schema, row)),
                )?;
                self.outputs.mark_snapshot_rows(*target);
                if self.outputs.batch_bytes(*target) >= self.outputs.load_limit(*target) {
                    self.seal_load(*target)?;
                }
            }
        }
        Ok(())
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

        self.merge.whole_due().find(|id| is_whole(id) && is_logged(id) && self.targets_of(*id).iter().all(may_follow))
    }
}
