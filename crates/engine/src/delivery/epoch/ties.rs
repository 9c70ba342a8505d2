//! Tracks each [`Tie`] until its loads are committed, or some of them are discarded.

use super::{Delivery, Load};
use crate::delivery::{LoadId, TargetNo, Tie};

impl Delivery {
    /// Ties the loads that these targets have in the filling epoch.
    pub(crate) fn tie(&mut self, history: TargetNo, witness: TargetNo) {
        let tie = Tie { history, witness, epoch: self.filling, has_unlisted: false };
        if !self.ties.contains(&tie) {
            self.ties.push(tie);
        }
    }

    fn uncommitted_of(&self, tie: Tie) -> impl Iterator<Item = (&LoadId, &Load)> {
        let of = move |target, part| LoadId { epoch: tie.epoch, target, part };
        let loads = [tie.history, tie.witness].map(|target| self.loads.range(of(target, 0)..=of(target, u16::MAX)));
        loads.into_iter().flatten().filter(|(_, load)| !load.committed)
    }

    /// Whether a history lacks corrections whose repair is committed.
    pub(crate) fn is_behind_witness(&self, history: TargetNo) -> bool {
        let awaits = |tie: &Tie, target| self.uncommitted_of(*tie).any(|(id, _)| id.target == target);
        self.ties.iter().any(|tie| tie.history == history && awaits(tie, history) && !awaits(tie, tie.witness))
    }

    /// Forgets the finished ties, and returns the others for the checkpoint of `epoch`.
    pub(super) fn record_ties(&mut self, epoch: u64) -> Vec<Tie> {
        let mut ties = core::mem::take(&mut self.ties);
        ties.retain(|tie| self.uncommitted_of(*tie).next().is_some());
        self.ties = ties;

        let has_unlisted = |tie| self.uncommitted_of(tie).any(|(_, load)| load.epoch != Some(epoch));
        let closed = self.ties.iter().filter(|tie| tie.epoch <= epoch);
        closed.map(|tie| Tie { has_unlisted: has_unlisted(*tie), ..*tie }).collect()
    }

    /// Call this before the loads of a target are discarded.
    pub(super) fn break_ties(&mut self, target: TargetNo) {
        let is_broken = |tie: &&Tie| self.uncommitted_of(**tie).any(|(id, _)| id.target == target);
        let histories = Vec::from_iter(self.ties.iter().filter(is_broken).map(|tie| tie.history));
        self.untied.extend(histories);
    }

    /// The histories whose ties were broken since the last call. Their doubts must be stored before the next checkpoint.
    pub(crate) fn take_untied(&mut self) -> Vec<TargetNo> {
        core::mem::take(&mut self.untied)
    }
}
