//! Lets the shards of a merged table share loads.
//!
//! Each shard remains a separate target with its own position and loads. These loads are *parts* of the shared load
//! that is sent to Doris: they use its label and transaction, so they commit or abort together. All targets that write
//! to one merged table form a *lane*. Any other target is a lane of its own.
//!
//! | Rule | Without it |
//! |---|---|
//! | The loads of a lane are committed one at a time, in the order in which they were sealed | a shard's later part is visible, and an earlier one is lost |
//! | A lane's targets are postponed and checkpointed together | a commit shows shard rows that the checkpoint lacks |
//! | A load is aborted only when none of its parts is left | one shard's quarantine loses the rows of the others |

use std::collections::{BTreeMap, BTreeSet};

use super::{Delivery, Load, Phase, PutOff};
use crate::delivery::record::{CommitPermit, LoadId, LoadRecord, TargetNo};
use crate::mutants::Broken;

/// The shared load that carries a shard's rows, and its rank in the merged table's commit order.
#[derive(Clone, Copy, Debug)]
pub(super) struct Carrier {
    pub(super) id: LoadId,
    pub(super) turn: u64,
}

#[derive(Debug)]
pub(super) struct Lanes {
    /// Maps each shard to its lane, the number that identifies its merged table.
    of: BTreeMap<TargetNo, TargetNo>,
    /// The per-shard parts of each shared load, keyed by the ID of the first part.
    parts: BTreeMap<LoadId, Vec<LoadId>>,
    last_turn: u64,
}

impl Lanes {
    pub(super) const fn new() -> Self {
        Self { of: BTreeMap::new(), parts: BTreeMap::new(), last_turn: 0 }
    }
}

impl Delivery {
    /// Registers `target` as a shard of the merged table identified by `lane`.
    pub(crate) fn join_lane(&mut self, target: TargetNo, lane: TargetNo) {
        self.lanes.of.insert(target, lane);
    }

    pub(crate) fn lane(&self, target: TargetNo) -> TargetNo {
        self.lanes.of.get(&target).copied().unwrap_or(target)
    }

    /// Combines sealed loads for one merged table into a shared load, which uses `label` and the first part's ID.
    pub(crate) fn share(&mut self, parts: Vec<LoadId>, label: &str) {
        let Some(&id) = parts.first() else { return };

        // When a shared load is split, the resulting loads keep its rank in the commit order.
        let earlier = self.loads.get(&id).and_then(|load| load.carrier);
        let turn = match earlier {
            Some(carrier) => carrier.turn,
            None => {
                self.lanes.last_turn = self.lanes.last_turn.saturating_add(1);
                self.lanes.last_turn
            }
        };
        if let Some(rest) = earlier.and_then(|carrier| self.lanes.parts.get_mut(&carrier.id)) {
            let moved: BTreeSet<&LoadId> = parts.iter().collect();
            rest.retain(|part| !moved.contains(part));
        }

        for part in &parts {
            if let Some(load) = self.loads.get_mut(part) {
                load.carrier = Some(Carrier { id, turn });
                label.clone_into(&mut load.label);
            }
        }
        self.lanes.parts.insert(id, parts);
    }

    /// Returns a load's per-shard parts, except those of removed targets. For an unshared load, returns its own ID.
    pub(crate) fn parts(&self, id: LoadId) -> impl Iterator<Item = LoadId> {
        let shared = self.lanes.parts.get(&id);
        let all = shared.into_iter().flatten().copied().chain(shared.is_none().then_some(id));
        all.filter(|part| self.loads.contains_key(part))
    }

    /// Applies `change` to each of a load's [parts](Self::parts).
    pub(super) fn change_parts(&mut self, id: LoadId, mut change: impl FnMut(&mut Load)) {
        let alone = core::slice::from_ref(&id);
        for part in self.lanes.parts.get(&id).map_or(alone, Vec::as_slice) {
            if let Some(load) = self.loads.get_mut(part) {
                change(load);
            }
        }
    }

    /// The first and the last sequence number of a single target's load.
    pub(crate) fn sequence_of(&self, id: LoadId) -> Option<(i64, i64)> {
        self.loads.get(&id).map(|load| load.sealed.seq)
    }

    pub(crate) fn awaits_precommit(&self, id: LoadId) -> bool {
        self.loads.get(&id).is_some_and(|load| load.precommitted.is_none())
    }

    /// Whether a load is saved in the load log, and not committed.
    pub(crate) fn is_only_saved(&self, id: LoadId) -> bool {
        let is_saved = |load: &Load| matches!(load.precommitted, Some((LoadRecord::AHEAD, _))) && !load.sealed.staged;
        self.loads.get(&id).is_some_and(|load| is_saved(load) && !load.committed)
    }

    /// The saved loads that follow `first` into its Doris table, in the order of their commits: those of the last
    /// checkpoint, and those that wait for a later one. `first` must be due for its commit.
    pub(crate) fn commits_after(&self, first: LoadId) -> [Vec<LoadId>; 2] {
        let lane = self.lane(first.target);
        let epoch = self.permit().map(CommitPermit::epoch);
        let is_listed = |id: &LoadId, load: &Load| match load.epoch {
            Some(own) => Some(own) == epoch,
            None => self.recorded_parts().any(|late| late.change.target == id.target && late.loads.contains(id)),
        };

        let mut listed = BTreeMap::new();
        let mut later = BTreeMap::new();
        for (id, load) in self.loads.iter().filter(|(id, load)| !load.committed && self.lane(id.target) == lane) {
            let loads = if is_listed(id, load) { &mut listed } else { &mut later };
            loads.insert(load.carrier.map_or((0, *id), |it| (it.turn, it.id)), load.precommitted.is_some());
        }

        [listed, later].map(|loads| {
            let saved = loads.into_iter().take_while(|(_, is_saved)| *is_saved);
            saved.map(|((_, id), _)| id).filter(|id| *id != first).collect()
        })
    }

    /// Whether a single target's load is still part of an epoch, regardless of which shared load carries its rows.
    pub(crate) fn has_part(&self, id: LoadId) -> bool {
        self.loads.contains_key(&id)
    }

    /// Forgets the shared loads that have no part left.
    pub(super) fn prune_lanes(&mut self) {
        self.lanes.parts.retain(|_, parts| parts.iter().any(|part| self.loads.contains_key(part)));
    }

    /// Returns the lanes (Doris tables) in which a target has postponed changes.
    pub(crate) fn late_lanes(&self) -> BTreeSet<TargetNo> {
        self.late.keys().map(|target| self.lane(*target)).collect()
    }

    /// Whether a shard's change must stay postponed because a postponed load for the same merged table is not
    /// PRECOMMITTED yet.
    /// Loads after the change's `epoch` do not count: a partial update is sent only once the earlier epochs are committed.
    pub(super) fn waits_for_lane(&self, target: TargetNo, epoch: u64) -> bool {
        let Some(lane) = self.lanes.of.get(&target).filter(|_| self.rules.hold(Broken::LaneReturnsTogether)) else {
            return false;
        };
        let mut open = self.loads.iter().filter(|(_, load)| load.epoch.is_none() && load.precommitted.is_none());
        open.any(|(id, _)| id.epoch <= epoch && self.lane(id.target) == *lane)
    }

    /// Like [`put_off`](Self::put_off), for all shards of `target`'s merged table.
    ///
    /// All are postponed if any of them blocks the closed epoch or is already postponed. After each
    /// [`close`](Self::close), this must be called for every merged table that has a postponed shard.
    pub(crate) fn put_off_lane(&mut self, target: TargetNo) -> Vec<(TargetNo, PutOff)> {
        let (Some(&lane), Some(closed)) = (self.lanes.of.get(&target), &self.closed) else {
            return Vec::from_iter(self.put_off(target).map(|off| (target, off)));
        };

        let is_recorded = matches!(closed.phase, Phase::Committing(_));
        let mut loaded = BTreeSet::new();
        let mut blocks = self.late_lanes().contains(&lane);
        for (id, load) in self.loads_listed_in(closed.epoch).filter(|(id, _)| self.lane(id.target) == lane) {
            loaded.insert(id.target);
            blocks |= if is_recorded { !load.committed } else { load.precommitted.is_none() };
        }

        // Skip a shard that is already postponed and has no load in this epoch.
        let is_due = |no: &TargetNo| blocks && self.lane(*no) == lane && (loaded.contains(no) || !self.is_late(*no));
        let due: Vec<TargetNo> = closed.targets.iter().map(|change| change.target).filter(is_due).collect();
        let together = self.rules.hold(Broken::LaneIsLateTogether);
        let mut postponed = Vec::new();
        for no in due {
            if let Some(put_off) = self.put_off_if(no, together) {
                postponed.push((no, put_off));
            }
        }
        postponed
    }
}

#[cfg(test)]
mod model_tests;
