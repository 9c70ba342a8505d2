//! The set of targets that receive rows, and the subset that the current epoch must process.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use crate::delivery::TargetNo;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::index::{Slab, TargetIndex};

/// All targets of a run. A target becomes active when it is borrowed mutably, and stays so until it is found
/// [idle](AttachedTarget::is_at_rest).
#[derive(Default)]
pub(crate) struct Targets {
    all: Slab<TargetIndex, AttachedTarget>,
    by_no: FxHashMap<TargetNo, TargetIndex>,
    active: BTreeSet<TargetIndex>,
    /// `active` as one flag per target, for a fast check on every row.
    is_active: Vec<bool>,
}

impl Targets {
    pub(crate) fn insert(&mut self, target: AttachedTarget) -> TargetIndex {
        let no = target.no;
        let index = self.all.insert(target);
        self.by_no.insert(no, index);
        self.is_active.resize(self.all.capacity(), false);
        self.get_mut(index);
        index
    }

    pub(crate) fn remove(&mut self, index: TargetIndex) -> Option<AttachedTarget> {
        let target = self.all.try_remove(index)?;
        self.by_no.remove(&target.no);
        self.active.remove(&index);
        *self.is_active.get_mut(index.slot())? = false;
        Some(target)
    }

    #[inline]
    pub(crate) fn get(&self, index: TargetIndex) -> Option<&AttachedTarget> {
        self.all.get(index)
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, index: TargetIndex) -> Option<&mut AttachedTarget> {
        let target = self.all.get_mut(index)?;
        if !core::mem::replace(self.is_active.get_mut(index.slot())?, true) {
            self.active.insert(index);
        }
        Some(target)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &AttachedTarget> {
        self.all.iter().map(|(_, target)| target)
    }

    pub(crate) fn index_of(&self, no: TargetNo) -> Option<TargetIndex> {
        self.by_no.get(&no).copied()
    }

    /// Returns the active targets with their indexes, in index order.
    pub(crate) fn active(&self) -> impl Iterator<Item = (TargetIndex, &AttachedTarget)> {
        self.active.iter().filter_map(|index| Some((*index, self.all.get(*index)?)))
    }

    pub(crate) fn count_active(&self) -> usize {
        self.active.len()
    }

    /// Removes idle targets from the active set.
    pub(crate) fn retire(&mut self) {
        for index in self.active.extract_if(.., |index| self.all.get(*index).is_none_or(AttachedTarget::is_at_rest)) {
            if let Some(is_active) = self.is_active.get_mut(index.slot()) {
                *is_active = false;
            }
        }
    }
}
