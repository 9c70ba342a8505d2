//! Connects [bulk loads](crate::sink::batch::bulk) with epochs.

use std::collections::{BTreeMap, BTreeSet};

use super::Dispatcher;
use crate::delivery::{LoadId, TargetNo, TargetState};
use crate::error::RunError;
use crate::merge::GroupId;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::batch::pending::Stage;
use crate::sink::batch::throttle::Close;
use crate::sink::index::TargetIndex;

impl Dispatcher {
    fn targets_in(&self, group: GroupId) -> impl Iterator<Item = &AttachedTarget> {
        self.group(group)
            .into_iter()
            .flat_map(|(_, _, group)| &group.targets)
            .filter_map(|index| self.outputs.target(*index))
    }

    /// Updates the back-pressure of the loads that wait for Doris.
    pub(crate) fn update_bulk(&mut self, is_stuck: impl Fn(TargetNo) -> bool, drains: bool) {
        self.outputs.trim_spill_files();
        let collected = self.outputs.collected();
        let delivery = &self.delivery;
        let stage = |load: LoadId| {
            delivery.has_part(load).then(|| match load {
                _ if is_stuck(load.target) => Stage::Stuck,
                _ if delivery.awaits_precommit(load) => Stage::Uploading,
                _ if delivery.is_only_saved(load) => Stage::Saved,
                _ => Stage::Accepted,
            })
        };

        self.outputs.bulk.update(collected.values().map(|table| table.bytes).sum(), stage, drains);
    }

    /// Seals the bulk loads that are full, whether or not an epoch can close. Call it between transactions.
    pub(crate) fn seal_bulk_loads(&mut self) -> Result<(), RunError> {
        let collected = self.outputs.collected();
        for lane in self.outputs.bulk.take_full(&collected) {
            self.drain_encoders()?;
            let shards = self.outputs.active().filter(|(_, t)| t.lane() == lane && !t.gate.holds_loads());
            let has_rows = |index: &TargetIndex| self.outputs.is_bulk(*index) && self.outputs.batch_bytes(*index) > 0;
            let targets = Vec::from_iter(shards.map(|(index, _)| index).filter(has_rows));

            for target in &targets {
                self.seal_load(*target)?;
                self.note_sealed_state(*target);
            }
        }
        Ok(())
    }

    /// Remembers the state that an epoch would store for a target now. The rows that follow can then wait for the next
    /// full load, instead of becoming a small one when the epoch closes.
    fn note_sealed_state(&mut self, target: TargetIndex) {
        let state = self.target(target).filter(|t| self.role(t.source).is_none()).map(|t| {
            let ahead = Some(self.merge.place(t.group, self.offset_of(t.source)));
            Box::new(TargetState { ahead, ..self.state_of(t) })
        });

        if let Some(t) = self.outputs.target_mut(target).filter(|t| t.loads > 0) {
            t.sealed_state = state;
        }
    }

    /// Whether a group's snapshot waits, so that its rows do not fill the disk.
    pub(crate) fn waits_for_bulk_loads(&self, group: GroupId, is_stuck: impl Fn(TargetNo) -> bool) -> bool {
        let bulk = &self.outputs.bulk;
        (bulk.is_active() || bulk.pressure.pauses_snapshots)
            && self.targets_in(group).any(|t| bulk.pauses_snapshot(t.lane()) || bulk.has(t.lane()) && is_stuck(t.no))
    }

    /// Decides for each table in bulk mode whether its buffered rows are loaded in the closing epoch.
    pub(super) fn select_bulk(&mut self, close: Close, late: &BTreeSet<TargetNo>) -> BTreeMap<TargetNo, bool> {
        if !self.outputs.bulk.is_active() {
            return BTreeMap::new();
        }

        let collected = self.outputs.collected();
        let reading = BTreeSet::from_iter(
            self.merge.not_live().flat_map(|group| self.targets_in(group)).map(AttachedTarget::lane),
        );
        // A finished scan may have to wait until its last rows are committed.
        let scanned = self.merge.whole_due().flat_map(|group| self.targets_in(group));
        let scanned = BTreeSet::from_iter(scanned.filter(|t| t.has_scan_rows).map(AttachedTarget::lane));

        let mut decisions = BTreeMap::new();
        for (lane, mut table) in collected {
            table.is_in_snapshot = reading.contains(&lane);
            table.is_late = late.contains(&lane);
            table.is_urgent |= close == Close::Flush || scanned.contains(&lane);
            if let Some(is_due) = self.outputs.bulk.is_due(lane, table) {
                decisions.insert(lane, is_due);
            }
        }
        decisions
    }

    /// Postpones the closed epoch's bulk loads, so that the epoch does not wait for them. Call this before and after
    /// writing the checkpoint.
    pub(crate) fn put_off_bulk_loads(&mut self) {
        let loads = self.outputs.bulk.loads().filter(|load| self.delivery.has_part(*load));
        let one_per_lane = BTreeMap::from_iter(loads.map(|load| (self.delivery.lane(load.target), load.target)));
        for target in one_per_lane.into_values() {
            self.postpone_loads(target);
        }
    }
}
