//! Finds the exact progress of a target that is parked or quarantined, so that it can continue from there.

use super::{Delivery, Phase, with_positions};
use crate::delivery::record::{LoadId, LoadRecord, TargetNo, TargetState};
use crate::delivery::resume::Progress;

impl Delivery {
    /// Whether a checkpoint that is not marked as committed changes a target, or will. Recovery may then move it back.
    pub(crate) fn is_unsettled(&self, target: TargetNo) -> bool {
        self.is_late(target)
            || self.closed.iter().flat_map(|closed| &closed.targets).any(|change| change.target == target)
            || self.loads.keys().any(|id| id.target == target && id.epoch < self.filling)
    }

    /// The targets whose loads are committed, in a checkpoint that another target keeps from being marked.
    pub(crate) fn committed_but_unmarked(&self) -> impl Iterator<Item = TargetNo> {
        let loads = self.loads.iter().take_while(|_| self.is_idle() && self.has_unmarked());
        loads.filter(|(id, load)| load.committed && !self.is_late(id.target)).map(|(id, _)| id.target)
    }

    /// The targets of the loads that were sealed in `epoch`.
    pub(crate) fn loaded_in(&self, epoch: u64) -> impl Iterator<Item = TargetNo> {
        self.loads.keys().filter(move |id| id.epoch == epoch).map(|id| id.target)
    }

    /// Whether a load of this target's Doris table, from `epoch` or earlier, is not committed.
    pub(crate) fn is_loading_since(&self, target: TargetNo, epoch: u64) -> bool {
        let lane = self.lane(target);
        self.loads.iter().any(|(id, load)| id.epoch <= epoch && !load.committed && self.lane(id.target) == lane)
    }

    /// Removes a target's loads from the filling epoch, and returns their labels and the transactions to abort.
    /// No checkpoint lists them, so they can never be committed. All parts of a shared load must be removed.
    pub(crate) fn discard_open(&mut self, target: TargetNo) -> (Vec<String>, Vec<u64>) {
        let of = |part| LoadId { epoch: self.filling, target, part };
        let removed = Vec::from_iter(self.loads.extract_if(of(0)..=of(u16::MAX), |_, _| true));

        let mut labels = Vec::new();
        let mut open = Vec::new();
        for (id, load) in removed {
            let sent_as = load.carrier.map_or(id, |carrier| carrier.id);
            if !self.has(sent_as) {
                labels.push(load.label);
                open.extend(load.precommitted.map(|(txn, _)| txn));
            }
        }

        self.prune_lanes();
        (labels, open)
    }

    /// Returns a target's confirmed state and its unconfirmed loads. `closed` is the target's state after the last
    /// closed epoch, with an explicit position.
    pub(crate) fn progress(&self, target: TargetNo, closed: TargetState) -> Progress {
        let late = self.late.get(&target);
        let epoch = self.closed.as_ref().map(|closed| closed.epoch);
        let is_in_closed = epoch.is_some_and(|epoch| self.loads_listed_in(epoch).any(|(id, _)| id.target == target));
        let before_closed = self.closed.as_ref().and_then(|closed| {
            let change = closed.targets.iter().find(|change| change.target == target)?;
            Some(with_positions(change, &closed.previous, &closed.next).previous)
        });
        // Loads in the closed epoch are older than those still postponed, so start from that epoch if it has any.
        let before_late =
            late.and_then(|late| late.front()).filter(|_| !is_in_closed).map(|late| late.change.previous.clone());

        let is_late = |id: &LoadId| late.is_some_and(|late| late.iter().any(|part| part.loads.contains(id)));
        let loads = self.loads.iter().filter(|(id, load)| {
            id.target == target
                && load.epoch.map_or_else(|| is_late(id), |own| own == self.filling || Some(own) == epoch)
        });
        let committed = loads.clone().take_while(|(_, load)| load.committed).count();

        // A commit can be in flight only for the first uncommitted load, and only if a durable checkpoint lists it.
        let is_permitted = match &self.closed {
            Some(closed) if is_in_closed => matches!(closed.phase, Phase::Committing(_)) || self.unmarked.is_some(),
            _ => late.and_then(|late| late.front()).is_some_and(|late| late.recorded),
        };
        let loads = loads.enumerate().map(|(index, (id, load))| {
            let txn = match load.precommitted {
                Some((txn, _)) if is_permitted && index == committed => txn,
                _ => LoadRecord::UNSENT,
            };
            load.record(*id, txn)
        });

        let mut progress = Progress { state: before_late.or(before_closed).unwrap_or(closed), loads: loads.collect() };
        progress.advance(committed);
        progress
    }
}
