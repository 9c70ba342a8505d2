//! Groups the shards of each merged table into a lane, which is loaded and paced as one table.

use std::collections::BTreeMap;

use super::Batcher;
use crate::delivery::TargetNo;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::batch::spill::SpillFile;
use crate::sink::batch::throttle::Throttle;
use crate::sink::index::TargetIndex;

#[derive(Default)]
pub(super) struct Lanes {
    /// The number that identifies each merged table, by table name. It is the target number of the table's first shard,
    /// even after that shard is removed.
    numbers: BTreeMap<String, TargetNo>,
    throttles: BTreeMap<TargetNo, Throttle>,
}

impl Lanes {
    /// Registers a shard and returns the number that identifies its merged table. Returns `None` for a target that is
    /// not a shard, or that loads into its own staging table.
    pub(super) fn join(&mut self, target: &AttachedTarget) -> Option<TargetNo> {
        if target.shard().is_none() || target.staging.is_some() {
            return None;
        }

        let lane = *self.numbers.entry(target.name()).or_insert(target.no);
        self.throttles.entry(lane).or_insert_with(|| target.throttle.clone());
        Some(lane)
    }
}

impl Batcher {
    /// Returns the throttle that decides how often a merged table is loaded. Each shard's own throttle limits the load
    /// size.
    pub(crate) fn lane_throttle(&mut self, lane: TargetNo) -> Option<&mut Throttle> {
        self.lanes.throttles.get_mut(&lane)
    }

    /// The other shards whose rows join the load when `target`'s batch is sealed before the end of an epoch.
    pub(crate) fn companions(&mut self, target: TargetIndex) -> Vec<TargetIndex> {
        let Some(lane) = self.target(target).and_then(|t| t.shared_lane) else { return Vec::new() };
        self.loads = self.loads.saturating_add(1);
        let may_be_cut = |t: &AttachedTarget| !(t.gate.holds_loads() || t.has_rows_from_alter || t.partial_updates);
        let others =
            self.active().filter(|(index, t)| *index != target && t.shared_lane == Some(lane) && may_be_cut(t));
        others.map(|(index, _)| index).collect()
    }

    pub(crate) const fn spill_file(&mut self) -> &mut SpillFile {
        &mut self.spill_file
    }
}
