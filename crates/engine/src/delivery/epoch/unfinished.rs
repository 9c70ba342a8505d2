//! Finds the exact progress of a target that is about to be quarantined, so that it can resume from there.

use super::{Delivery, Phase, placed};
use crate::delivery::record::{LoadId, LoadRecord, TargetNo, TargetState};
use crate::delivery::resume::Progress;

impl Delivery {
    /// Returns a target's confirmed state and its unconfirmed loads. `closed` is the target's state after the last
    /// closed epoch, with an explicit position.
    pub(crate) fn progress(&self, target: TargetNo, closed: TargetState) -> Progress {
        let late = self.late.get(&target);
        let epoch = self.closed.as_ref().map(|closed| closed.epoch);
        let is_in_closed = epoch.is_some_and(|epoch| self.of_closed(epoch).any(|(id, _)| id.target == target));
        let before_closed = self.closed.as_ref().and_then(|closed| {
            let change = closed.targets.iter().find(|change| change.target == target)?;
            Some(placed(change, &closed.previous, &closed.next).previous)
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
            load.record(
                *id,
                load.precommitted
                    .filter(|_| is_permitted && index == committed)
                    .map_or(LoadRecord::UNSENT, |(txn, _)| txn),
            )
        });
        let mut progress = Progress { state: before_late.or(before_closed).unwrap_or(closed), loads: loads.collect() };
        progress.advance(committed);
        progress
    }
}
