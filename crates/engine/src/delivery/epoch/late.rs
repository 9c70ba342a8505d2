//! Lets an epoch continue without a slow target, whose loads then join a later checkpoint.

use std::collections::BTreeSet;
use std::collections::VecDeque;

use super::{Delivery, Late, Phase, PutOff, Step, with_positions};
use crate::delivery::{LoadId, TargetNo, TargetOffset};
use crate::mutants::Broken;

impl Delivery {
    /// Lets the closed epoch continue without a slow target: one whose loads are not all PRECOMMITTED (before the
    /// checkpoint) or not all committed (after it). The target's change moves to the first later checkpoint for which
    /// its loads are ready. Returns `None` if the target does not block the epoch, or if its rows are staged.
    ///
    /// While the target [is late](Self::is_late), the caller may omit it from new epochs, so that its rows wait.
    /// Alternatively, the caller may pass a change whose next state has an explicit position. That change is late too.
    pub fn put_off(&mut self, target: TargetNo) -> Option<PutOff> {
        let always = false;
        self.put_off_if(target, always)
    }

    /// Implements `put_off`. With `always`, postpones the target even if it does not block the epoch.
    pub(super) fn put_off_if(&mut self, target: TargetNo, always: bool) -> Option<PutOff> {
        let closed = self.closed.as_mut()?;
        let recorded = match closed.phase {
            Phase::Uploading => false,
            Phase::Committing(_) => true,
            Phase::Gathered | Phase::Writing | Phase::Marking => return None,
        };

        let epoch = Some(closed.epoch);
        let mut loads = Vec::new();
        let mut is_on_time = !always;
        for (id, load) in self.loads.iter().filter(|(id, load)| id.target == target && load.epoch == epoch) {
            if load.sealed.staged {
                return None;
            }
            is_on_time &= if recorded { load.committed } else { load.precommitted.is_some() };
            loads.push(*id);
        }

        let at = closed.targets.iter().position(|change| change.target == target).filter(|_| !is_on_time)?;
        let change = closed.targets.get_mut(at)?;
        let late = with_positions(change, &closed.previous, &closed.next);
        // A target that is postponed again may have later changes waiting already.
        let last = self.late.get(&target).and_then(VecDeque::back).map_or(&late, |last| &last.change);
        let put_off = PutOff { stands: late.previous.ahead.clone()?, next: last.next.clone() };

        if recorded {
            closed.targets.swap_remove(at);
        } else if self.rules.hold(Broken::LateHasPlace) {
            // The stream advances, so the checkpoint must keep this target's earlier position.
            change.next = late.previous.clone();
        }
        for id in &loads {
            if let Some(load) = self.loads.get_mut(id) {
                load.epoch = None;
            }
        }
        self.late.entry(target).or_default().push_front(Late { epoch: closed.epoch, change: late, loads, recorded });
        Some(put_off)
    }

    /// Whether an epoch continued without this target, and the target's change still has to be checkpointed or
    /// committed.
    #[must_use]
    pub fn is_late(&self, target: TargetNo) -> bool {
        self.late.contains_key(&target)
    }

    /// Whether any target's state change was postponed because its loads were slow.
    #[must_use]
    pub fn has_late(&self) -> bool {
        !self.late.is_empty()
    }

    /// Returns the positions of targets with postponed loads. A restart may begin at any of them.
    pub fn late_places(&self) -> impl Iterator<Item = &TargetOffset> {
        self.late.values().filter_map(|late| late.front()?.change.previous.ahead.as_ref())
    }

    /// The position of a target with postponed loads.
    pub(crate) fn late_place(&self, target: TargetNo) -> Option<&TargetOffset> {
        self.late.get(&target)?.front()?.change.previous.ahead.as_ref()
    }

    /// Whether a postponed state change is ready for a checkpoint. If so, an epoch must be closed even if it is
    /// otherwise empty.
    #[must_use]
    pub fn wants_record(&self) -> bool {
        let committing = self.committing_lanes();
        let is_ready =
            |late: &Late| !committing.contains(&self.lane(late.change.target)) && self.is_fully_precommitted(late);
        self.late.values().filter_map(VecDeque::front).any(is_ready)
    }

    /// Returns the Doris tables that have postponed loads in the last checkpoint.
    ///
    /// Their next loads must wait until a checkpoint no longer lists the postponed ones. Otherwise a table that is
    /// always slow would make the checkpoints grow without limit.
    fn committing_lanes(&self) -> BTreeSet<TargetNo> {
        self.recorded_parts().map(|late| self.lane(late.change.target)).collect()
    }

    /// Whether all loads that a postponed state change waits for are PRECOMMITTED, including those of other shards.
    fn is_fully_precommitted(&self, late: &Late) -> bool {
        late.loads.iter().all(|id| self.loads.get(id).is_none_or(|load| load.precommitted.is_some()))
            && !self.waits_for_lane(late.change.target, late.epoch)
    }

    /// Adds each postponed state change to the closed epoch, if all of that change's loads are PRECOMMITTED.
    pub(super) fn add_late_changes(&mut self, epoch: u64) {
        let committing = self.committing_lanes();
        let mut late = core::mem::take(&mut self.late);
        for (target, late) in &mut late {
            let takes_more = !committing.contains(&self.lane(*target));
            while late.front().is_some_and(|first| first.recorded || takes_more && self.is_fully_precommitted(first)) {
                let Some(first) = late.pop_front() else { break };
                let forgotten = first.recorded && !self.rules.hold(Broken::LateStaysRecorded);
                for id in first.loads.iter().filter(|_| !forgotten) {
                    if let Some(load) = self.loads.get_mut(id) {
                        load.epoch = Some(epoch);
                    }
                }

                let Some(closed) = &mut self.closed else { continue };
                match closed.targets.iter_mut().find(|change| change.target == *target) {
                    Some(change) => change.next = first.change.next,
                    None => closed.targets.push(first.change),
                }
            }
        }

        late.retain(|_, late| !late.is_empty());
        self.late = late;
    }

    /// Returns the postponed changes that the last durable checkpoint lists.
    pub(super) fn recorded_parts(&self) -> impl Iterator<Item = &Late> {
        self.late.values().filter_map(VecDeque::front).filter(|late| late.recorded)
    }

    pub(super) fn has_recorded(&self) -> bool {
        self.recorded_parts().next().is_some()
    }

    pub(super) fn late_commits(&self) -> Vec<(LoadId, u64)> {
        let ids = self.recorded_parts().flat_map(|late| &late.loads);
        self.uncommitted(ids.filter_map(|id| self.loads.get_key_value(id)))
    }

    /// The next step for a checkpoint whose epoch ended before it was marked as committed.
    pub(super) fn step_late(&mut self, otherwise: Step) -> Step {
        let Some(last) = &self.unmarked else { return otherwise };
        if last.marking {
            return Step::Wait;
        }

        let next = self.late_commits();
        if !next.is_empty() {
            return Step::Commit(next);
        }

        let epoch = last.permit.epoch();
        if let Some(last) = &mut self.unmarked {
            last.marking = true;
        }
        Step::Mark(epoch)
    }
}
