//! All targets of a run, and those of them that an epoch has to look at.

use core::ops::Deref;
use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use crate::delivery::TargetNo;
use crate::sink::target::Target;

/// A target is active from the moment at which it may be changed until it is seen [at rest](Target::is_at_rest).
#[derive(Default)]
pub(crate) struct Targets {
    all: Vec<Target>,
    by_no: FxHashMap<TargetNo, usize>,
    active: BTreeSet<usize>,
    /// The same as `active`, for the way of a row.
    is_active: Vec<bool>,
}

impl Deref for Targets {
    type Target = [Target];

    fn deref(&self) -> &[Target] {
        &self.all
    }
}

impl Targets {
    pub(crate) fn new(targets: Vec<Target>) -> Self {
        let mut all = Self::default();
        all.extend(targets);
        all
    }

    pub(crate) fn extend(&mut self, more: impl IntoIterator<Item = Target>) {
        for target in more {
            self.by_no.insert(target.no, self.all.len());
            self.active.insert(self.all.len());
            self.is_active.push(true);
            self.all.push(target);
        }
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, index: usize) -> Option<&mut Target> {
        if !core::mem::replace(self.is_active.get_mut(index)?, true) {
            self.active.insert(index);
        }
        self.all.get_mut(index)
    }

    pub(crate) fn all_mut(&mut self) -> &mut [Target] {
        self.active = (0..self.all.len()).collect();
        self.is_active.fill(true);
        &mut self.all
    }

    /// The place of a target, left out or not.
    pub(crate) fn index_of(&self, no: TargetNo) -> Option<usize> {
        self.by_no.get(&no).copied()
    }

    /// The active ones with their places, in that order.
    pub(crate) fn active(&self) -> impl Iterator<Item = (usize, &Target)> {
        self.active.iter().filter_map(|index| Some((*index, self.all.get(*index)?)))
    }

    pub(crate) fn count_active(&self) -> usize {
        self.active.len()
    }

    /// Those that are at rest are not active any more.
    pub(crate) fn retire(&mut self) {
        for index in self.active.extract_if(.., |index| self.all.get(*index).is_none_or(Target::is_at_rest)) {
            if let Some(is_active) = self.is_active.get_mut(index) {
                *is_active = false;
            }
        }
    }
}
