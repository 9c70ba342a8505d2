//! Connects [bulk loads](crate::sink::batch::bulk) with epochs.

use std::collections::{BTreeMap, BTreeSet};

use super::Dispatcher;
use crate::delivery::TargetNo;
use crate::merge::GroupId;
use crate::sink::batch::open_load::OpenLoad;
use crate::sink::batch::throttle::Close;

impl Dispatcher {
    fn targets_in(&self, group: GroupId) -> impl Iterator<Item = &OpenLoad> {
        self.group(group)
            .into_iter()
            .flat_map(|(_, _, group)| &group.targets)
            .filter_map(|index| self.outputs.target(*index))
    }

    /// Updates the back-pressure. Returns whether an epoch should close now: a load is full, or ready for a checkpoint.
    pub(crate) fn update_bulk(&mut self, is_stuck: impl Fn(TargetNo) -> bool, drains: bool) -> bool {
        self.outputs.trim_spill_files();
        if !self.outputs.bulk.is_active() {
            return false;
        }
        let (collected, delivery) = (self.outputs.collected(), &self.delivery);
        let bulk = &mut self.outputs.bulk;
        let bytes = collected.values().map(|table| table.bytes).sum();
        bulk.update(bytes, |load| delivery.has_part(load).then(|| is_stuck(load.target)), drains);
        let due_bytes = bulk.due_bytes(&collected);
        delivery.may_close() && (collected.values().any(|table| table.bytes >= due_bytes) || delivery.wants_record())
    }

    /// Whether a group's snapshot waits, so that its rows do not fill the disk.
    pub(crate) fn waits_for_bulk_loads(&self, group: GroupId, is_stuck: impl Fn(TargetNo) -> bool) -> bool {
        let bulk = &self.outputs.bulk;
        bulk.is_active()
            && self.targets_in(group).any(|t| bulk.pauses_snapshot(t.lane()) || bulk.has(t.lane()) && is_stuck(t.no))
    }

    /// Decides for each table in bulk mode whether its buffered rows are loaded in the closing epoch.
    pub(super) fn select_bulk(&mut self, close: Close, late: &BTreeSet<TargetNo>) -> BTreeMap<TargetNo, bool> {
        if !self.outputs.bulk.is_active() {
            return BTreeMap::new();
        }
        let collected = self.outputs.collected();
        let reading =
            BTreeSet::from_iter(self.merge.not_live().flat_map(|group| self.targets_in(group)).map(OpenLoad::lane));
        let due_bytes = self.outputs.bulk.due_bytes(&collected);
        let decisions = collected.into_iter().filter_map(|(lane, mut table)| {
            (table.is_in_snapshot, table.is_late) = (reading.contains(&lane), late.contains(&lane));
            table.is_urgent |= close == Close::Flush;
            Some((lane, self.outputs.bulk.is_due(lane, table, due_bytes)?))
        });
        decisions.collect()
    }

    /// Postpones the closed epoch's bulk loads, so that the epoch does not wait for them. Call this before and after
    /// writing the checkpoint.
    pub(crate) fn put_off_bulk_loads(&mut self) {
        let loads = self.outputs.bulk.loads().filter(|load| self.delivery.has_part(*load));
        for target in
            BTreeMap::from_iter(loads.map(|load| (self.delivery.lane(load.target), load.target))).into_values()
        {
            self.put_off(target);
        }
    }
}
