//! Applies [bulk mode](crate::sink::batch::bulk) to the targets' batches.

use std::collections::BTreeMap;

use super::Batcher;
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::batch::bulk::Collected;
use crate::sink::index::TargetIndex;

/// The disk space that loads leave for the state, in addition to the size of the batches in memory.
const RESERVED_BYTES: usize = 16 << 20;
/// A batch of this size is written while it is still in the CPU's cache, and its memory is reused before the allocator
/// returns it to the kernel.
const CACHED_BYTES: usize = 1 << 20;

impl AttachedTarget {
    /// Whether the target can use bulk loads. Partial rows cannot be spilled, and atomic databases depend on the order
    /// of their epochs.
    const fn allows_bulk(&self) -> bool {
        !self.partial_updates && self.staging.is_none()
    }
}

impl Batcher {
    #[inline]
    pub(crate) fn is_bulk(&self, target: TargetIndex) -> bool {
        self.target(target).is_some_and(|t| self.bulk.has(t.lane()) && t.allows_bulk())
    }

    /// Counts a batch that is about to become an ordinary load. Once a table has loaded enough bytes this way, it
    /// switches to bulk loads.
    pub(super) fn count_for_bulk(&mut self, target: TargetIndex, is_in_snapshot: bool) {
        let bytes = self.batch_bytes(target);
        let Some(t) = self.targets.get(target) else { return };

        if !t.allows_bulk() {
            if t.shared_lane.is_some() || self.bulk.has(t.no) {
                self.bulk.exclude(t.lane());
            }
        } else if self.bulk.count(t.lane(), bytes, is_in_snapshot) {
            let is_one_of_many = false;
            self.start_bulk(target, is_one_of_many);
        } else if !is_in_snapshot {
            self.join_shared_backlog(target);
        }
    }

    /// Switches a table to bulk loads if it has its share of a large backlog.
    pub(super) fn join_shared_backlog(&mut self, target: TargetIndex) {
        let bytes = self.batch_bytes(target);
        let others = self.batches.saturating_sub(self.memory_of(target));
        if self.target(target).is_some_and(|t| t.allows_bulk() && self.bulk.is_one_of_many(t.lane(), bytes, others)) {
            let is_one_of_many = true;
            self.start_bulk(target, is_one_of_many);
        }
    }

    fn start_bulk(&mut self, target: TargetIndex, is_one_of_many: bool) {
        self.measure_disk();
        let Some(t) = self.targets.get(target) else { return };

        let has_space = self.bulk.has_space();
        let is_in_memory = self.spill_file.is_in_memory();
        if has_space && !is_in_memory {
            self.bulk.start(t.lane(), is_one_of_many);
        }

        if !self.bulk.should_log_switch(t.lane(), is_one_of_many) {
            return;
        }

        if is_in_memory {
            tracing::warn!(
                table = t.name(),
                "sending small loads, because the state directory is on tmpfs, where bulk loads would use memory. Move \
                 it to a disk, and restart"
            );
        } else if !has_space {
            tracing::warn!(table = t.name(), "sending small loads until the state directory has more free space");
        } else if is_one_of_many {
            tracing::info!("switching to bulk loads for the backlog; busy tables can lag by a further minute");
        } else {
            tracing::info!(
                table = t.name(),
                "switching to bulk loads; this table can lag by a minute plus the load time"
            );
        }
    }

    /// Adapts the limits of loads and spill files to the free disk space.
    pub(crate) fn measure_disk(&mut self) {
        let pending = &mut self.bulk.pending;
        let file = &mut self.spill_file;
        if file.is_in_memory() {
            pending.set_free_space(self.room, pending.on_disk());
        } else if let Some(free) = file.free_bytes().and_then(|free| usize::try_from(free).ok()) {
            pending.set_free_space(free, self.room.saturating_add(RESERVED_BYTES));
        }

        file.set_sizes(pending.on_disk(), pending.allowance());
    }

    /// Frees the spill files that bulk loads will not reuse.
    pub(crate) fn trim_spill_files(&mut self) {
        self.spill_file.reuse_files(if self.bulk.has_tables() { self.bulk.pending.limit() / 4 } else { 0 });
    }

    /// Spills the batches of bulk tables that use more than `memory` bytes, or that gain nothing from growing further.
    pub(crate) fn spill_bulk_batches(&mut self, memory: usize) -> Result<(), RunError> {
        let small = memory.min(CACHED_BYTES);
        if !self.bulk.has_tables() || self.batches <= small {
            return Ok(());
        }

        let mut full = Vec::new();
        for (index, t) in self.active() {
            let limit = if t.repeats_keys { memory } else { small };
            if self.memory_of(index) > limit && self.is_bulk(index) {
                full.push(index);
            }
        }

        for target in full {
            self.spill_batch(target)?;
        }
        Ok(())
    }

    /// The size of the rows in all batches and in the large loads that wait for Doris.
    pub(crate) fn unsent_bytes(&self) -> usize {
        let batches: usize = self.active().map(|(index, _)| self.batch_bytes(index)).sum();
        batches.saturating_add(self.bulk.pending.unsent(None))
    }

    /// The rows that each bulk table has ready for a load.
    pub(crate) fn collected(&self) -> BTreeMap<TargetNo, Collected> {
        if !self.bulk.has_tables() {
            return BTreeMap::new();
        }

        let mut all = BTreeMap::from_iter(self.bulk.lanes().map(|lane| (lane, Collected::default())));
        for (index, t) in self.active().filter(|(_, t)| !t.gate.holds_loads()) {
            let Some(table) = all.get_mut(&t.lane()) else { continue };
            table.bytes = table.bytes.saturating_add(self.batch_bytes(index));
            table.is_urgent |= !t.may_be_held()
                || t.has_just_finished_snapshot && t.shared_lane.is_none()
                || t.throttle.is_hurried()
                || t.partial_updates && self.close_soon;
        }
        all
    }
}
