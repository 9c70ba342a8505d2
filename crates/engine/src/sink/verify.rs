//! Numbers the loads of the target that is being verified, in the order in which they are created.

use std::collections::VecDeque;

use crate::sink::index::TargetIndex;

/// Counts a target's sealed and committed loads. Load number 1 stands for all loads before the counting began.
#[derive(Debug)]
pub(crate) struct LoadCounter {
    pub(crate) target: TargetIndex,
    pub(crate) cut: u64,
    committed: u64,
    /// The epoch of each load that is not known to be committed.
    open: VecDeque<u64>,
}

impl LoadCounter {
    pub(crate) fn new(target: TargetIndex, filling: u64) -> Self {
        Self { target, cut: 1, committed: 0, open: [filling].into() }
    }

    pub(crate) fn sealed(&mut self, epoch: u64) {
        self.cut = self.cut.saturating_add(1);
        self.open.push_back(epoch);
    }

    /// Returns the highest load number up to which all loads are committed. `first_uncommitted` is the epoch of the
    /// target's first uncommitted load.
    pub(crate) fn committed(&mut self, first_uncommitted: Option<u64>) -> u64 {
        while self.open.pop_front_if(|epoch| first_uncommitted.is_none_or(|first| *epoch < first)).is_some() {
            self.committed = self.committed.saturating_add(1);
        }
        self.committed
    }
}
