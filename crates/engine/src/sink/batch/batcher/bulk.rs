//! Applies [bulk mode](crate::sink::batch::bulk) to the targets' batches.

use std::collections::BTreeMap;

use super::Batcher;
use crate::delivery::TargetNo;
use crate::sink::batch::bulk::Collected;
use crate::sink::batch::open_load::OpenLoad;
use crate::sink::batch::spill::FILE_BYTES;

impl OpenLoad {
    /// Whether the target can use bulk loads. Partial rows cannot be spilled, and full table scans and atomic databases
    /// depend on the order of their epochs.
    const fn allows_bulk(&self) -> bool {
        !self.partial_updates && !self.has_scan_rows && self.staging.is_none()
    }
}

impl Batcher {
    #[inline]
    pub(super) fn is_bulk(&self, target: usize) -> bool {
        self.target(target).is_some_and(|t| self.bulk.has(t.lane()) && t.allows_bulk())
    }

    /// Counts a batch that is about to become an ordinary load. Once a table has loaded enough bytes this way, it
    /// switches to bulk loads.
    pub(super) fn count_for_bulk(&mut self, target: usize, is_in_snapshot: bool) {
        let bytes = self.batch_bytes(target);
        let Some(t) = self.targets.get(target) else { return };
        if !t.allows_bulk() {
            if t.shared_lane.is_some() || self.bulk.has(t.no) {
                self.bulk.exclude(t.lane());
            }
        } else if self.bulk.count(t.lane(), bytes, is_in_snapshot) {
            self.start_bulk(target, false);
        } else if !is_in_snapshot {
            self.join_shared_backlog(target);
        }
    }

    /// Switches a table to bulk loads if it has its share of a large backlog.
    pub(super) fn join_shared_backlog(&mut self, target: usize) {
        let (bytes, others) = (self.batch_bytes(target), self.batches.saturating_sub(self.memory_of(target)));
        if self.target(target).is_some_and(|t| t.allows_bulk() && self.bulk.is_one_of_many(t.lane(), bytes, others)) {
            self.start_bulk(target, true);
        }
    }

    fn start_bulk(&mut self, target: usize, is_one_of_many: bool) {
        let Some(t) = self.targets.get(target) else { return };
        let needed = self.bulk.disk_bytes() as u64;
        if self.bulk.disk_bytes() > self.room && self.spill_file.is_in_memory() {
            tracing::warn!(
                table = t.name(),
                "sending small loads, because the state directory is on tmpfs, where bulk loads would need up to \
                     {} MiB of memory. Move it to a disk, and restart",
                needed >> 20
            );
            self.bulk.exclude(t.lane());
        } else if self.spill_file.free_bytes().is_some_and(|free| free < needed) {
            tracing::warn!(
                table = t.name(),
                "sending small loads, because the state directory has less than {} MiB free. Add disk space or lower \
                     sink.flush.bulk_bytes, and restart",
                needed >> 20
            );
            self.bulk.exclude(t.lane());
        } else {
            if !is_one_of_many {
                tracing::info!(
                    table = t.name(),
                    "switching to bulk loads; this table can lag by a minute plus the load time"
                );
            } else if self.bulk.is_new_backlog() {
                tracing::info!("switching to bulk loads for the backlog; busy tables can lag by a further minute");
            }
            self.bulk.start(t.lane(), is_one_of_many);
        }
    }

    /// Frees the spill files that bulk loads will not reuse.
    pub(crate) fn trim_spill_files(&mut self) {
        // With small bulk loads, a spare file would be too large a part of their disk space.
        self.spill_file.reuse_files(self.bulk.is_active() && self.bulk.disk_bytes() as u64 >= 8 * FILE_BYTES);
    }

    /// The rows that each bulk table has ready for a load.
    pub(crate) fn collected(&self) -> BTreeMap<TargetNo, Collected> {
        let mut all = BTreeMap::from_iter(self.bulk.lanes().map(|lane| (lane, Collected::default())));
        for (index, t) in self.active().filter(|(_, t)| !t.gate.holds_loads()) {
            let Some(table) = all.get_mut(&t.lane()) else { continue };
            table.bytes = table.bytes.saturating_add(self.batch_bytes(index));
            table.is_urgent |= t.loads > 0 || t.throttle.is_hurried() || t.partial_updates && self.close_soon;
        }
        all
    }
}
