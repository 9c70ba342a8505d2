//! Tracks how up to date the targets are: the binlog position and source time up to which everything is committed. This
//! module does no I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use millstream_binlog::Position;

use crate::delivery::{SourceOffset, TargetNo};
use crate::status::time::Time;

/// A place between two transactions of the source.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reached {
    /// Transactions before it.
    pub(crate) passed: Arc<SourceOffset>,
    /// Where it lies in the log, once the stream has said so.
    pub(crate) position: Option<Position>,
    /// The last moment at which the source is known to have had nothing more.
    pub(crate) as_of: Option<Time>,
}

/// Follows epochs from their close to their commit.
#[derive(Debug)]
pub(crate) struct Freshness {
    /// The end of the epoch that is on its way.
    closed: Option<Reached>,
    /// The end of the last epoch that is over, and how many are.
    settled: (u64, Reached),
    /// Targets without which epochs went on, each with the last epoch that it was part of.
    behind: BTreeMap<TargetNo, (u64, Reached)>,
    /// What targets reach when their bulk loads of an epoch are committed.
    later: BTreeMap<(TargetNo, u64), (u64, Reached)>,
    /// The earliest entry of `behind`.
    oldest: Option<Reached>,
    /// The first moment that became known: what stands for the start.
    first: Option<Time>,
}

impl Freshness {
    /// Everything in `passed` is committed.
    pub(crate) fn new(passed: SourceOffset) -> Self {
        let start = Reached { passed: Arc::new(passed), ..Reached::default() };
        Self {
            closed: None,
            settled: (0, start),
            behind: BTreeMap::new(),
            later: BTreeMap::new(),
            oldest: None,
            first: None,
        }
    }

    /// The stream has begun here: nothing before it is missing.
    pub(crate) fn began(&mut self, position: &Position, as_of: Time) {
        self.first.get_or_insert(as_of);
        self.settled.1.position.get_or_insert_with(|| position.clone());
    }

    /// An epoch is closed.
    pub(crate) fn closed(&mut self, end: Reached) {
        self.closed = Some(end);
    }

    pub(crate) const fn is_closed(&self) -> bool {
        self.closed.is_some()
    }

    /// A target reaches the end of the closed epoch when its loads of that epoch are committed.
    pub(crate) fn follows_later(&mut self, target: TargetNo, epoch: u64) {
        self.later.extend(self.closed.clone().map(|end| ((target, epoch), (self.settled.0.saturating_add(1), end))));
    }

    /// Advances such targets, given the epoch of each target's first uncommitted load.
    pub(crate) fn catch_up(&mut self, uncommitted: &BTreeMap<TargetNo, u64>) {
        let done =
            self.later.extract_if(.., |(target, epoch), _| uncommitted.get(target).is_none_or(|first| first > epoch));
        self.behind.extend(done.map(|((target, _), reached)| (target, reached)));
    }

    /// The closed epoch, if there is one, is committed for all targets but these.
    pub(crate) fn settle(&mut self, without: impl Iterator<Item = TargetNo>) {
        let Some(end) = self.closed.take() else { return };
        let stands = |target| (target, self.behind.get(&target).unwrap_or(&self.settled).clone());
        self.behind = without.map(stands).collect();
        self.later.retain(|(target, _), _| self.behind.contains_key(target));
        self.settled = (self.settled.0.saturating_add(1), end);
        self.find_oldest();
    }

    /// A target is quarantined: the others do not count as behind for it.
    pub(crate) fn forget(&mut self, target: TargetNo) {
        self.behind.remove(&target);
        self.find_oldest();
    }

    fn find_oldest(&mut self) {
        self.oldest = self.behind.values().min_by_key(|(epoch, _)| *epoch).map(|(_, reached)| reached.clone());
    }

    /// The stream has come here without a change since the last epoch.
    pub(crate) fn nothing_new(&mut self, position: Option<&Position>, as_of: Option<Time>) {
        if self.closed.is_none() && as_of.is_some() {
            (self.settled.1.position, self.settled.1.as_of) = (position.cloned(), as_of);
        }
    }

    /// Whether every closed epoch is committed for every target.
    pub(crate) fn is_settled(&self) -> bool {
        self.closed.is_none() && self.behind.is_empty()
    }

    /// How far every target has come.
    pub(crate) fn committed(&self) -> Reached {
        let reached = self.oldest.as_ref().unwrap_or(&self.settled.1);
        Reached { as_of: reached.as_of.or(self.first), ..reached.clone() }
    }

    /// How far one target's loads are committed.
    pub(crate) fn of(&self, target: TargetNo) -> &Reached {
        &self.behind.get(&target).unwrap_or(&self.settled).1
    }

    /// The moment that a target shows, if epochs go on without it.
    pub(crate) fn behind_since(&self, target: TargetNo) -> Option<Time> {
        self.behind.get(&target)?.1.as_of.or(self.first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(n: u32) -> Reached {
        let position = Position::new("b.1", n.into());
        Reached { passed: Arc::new(position.clone().into()), position: Some(position), as_of: Some(Time(n.into())) }
    }

    #[test]
    fn the_slowest_target_says_what_is_committed() {
        let mut freshness = Freshness::new((*at(4).passed).clone());
        freshness.began(&Position::new("b.1", 4), Time(4.0));
        let mut before = 4;
        for (end, without, want) in
            [(10, &[][..], 10), (20, &[1], 10), (30, &[1, 2], 10), (40, &[2], 20), (50, &[], 50)]
        {
            freshness.closed(at(end));
            freshness.nothing_new(None, Some(Time(99.0)));
            assert_eq!(freshness.committed().as_of, at(before).as_of, "closed is not committed");
            freshness.settle(without.iter().copied().map(TargetNo));
            assert_eq!((freshness.committed().passed, freshness.is_settled()), (at(want).passed, without.is_empty()));
            before = want;
        }
    }
}
