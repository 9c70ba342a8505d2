//! Tracks how up to date the targets are: the binlog position and source time up to which everything is committed. This
//! module does no I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use millstream_binlog::Position;

use crate::delivery::{SourceOffset, TargetNo};
use crate::status::time::Time;

/// A transaction boundary in the source's binlog.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reached {
    /// The transactions before this boundary.
    pub(crate) passed: Arc<SourceOffset>,
    /// Its binlog position, once the stream has reported one.
    pub(crate) position: Option<Position>,
    /// The latest time at which this boundary is known to have been the end of the source's binlog.
    pub(crate) as_of: Option<Time>,
}

/// Tracks the committed position of each target as epochs are closed and committed.
#[derive(Debug)]
pub(crate) struct Freshness {
    /// The end of the epoch that is closed but not yet committed.
    closed: Option<Reached>,
    /// The number of finished epochs, and the end of the last one.
    settled: (u64, Reached),
    /// The targets that lag behind the last finished epoch, each with the last epoch that it committed and that epoch's
    /// end.
    behind: BTreeMap<TargetNo, (u64, Reached)>,
    /// Pending updates to `behind`, keyed by target and epoch. Each is applied once the target's loads of that
    /// epoch are committed.
    later: BTreeMap<(TargetNo, u64), (u64, Reached)>,
    /// The earliest entry of `behind`.
    oldest: Option<Reached>,
    /// The first known source time. Used for lagging targets that have no time of their own.
    first: Option<Time>,
}

impl Freshness {
    /// Starts tracking with all transactions in `passed` already committed.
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

    /// Records the source time at the stream's start position.
    pub(crate) fn began(&mut self, as_of: Time) {
        self.first.get_or_insert(as_of);
    }

    pub(crate) const fn lacks_position(&self) -> bool {
        self.settled.1.position.is_none()
    }

    /// Records where the stream's first transaction begins. Everything before it is committed.
    pub(crate) fn began_at(&mut self, position: Position) {
        self.settled.1.position = Some(position);
    }

    /// The source time at the stream's start position.
    pub(crate) const fn start_time(&self) -> Option<Time> {
        self.first
    }

    /// Records the end position of the epoch that was just closed.
    pub(crate) fn closed(&mut self, end: Reached) {
        self.closed = Some(end);
    }

    pub(crate) const fn is_closed(&self) -> bool {
        self.closed.is_some()
    }

    /// Records where `target` will be once its loads of the closed `epoch` are committed, which may be after that epoch.
    /// If it `is_held`, they end before the epoch does.
    pub(crate) fn follows_later(&mut self, target: TargetNo, epoch: u64, is_held: bool) {
        let end = self.closed.clone().filter(|_| !is_held).map(|end| (self.settled.0.saturating_add(1), end));
        self.later.insert((target, epoch), end.unwrap_or_else(|| self.settled.clone()));
    }

    /// Advances the targets whose loads are now committed. `uncommitted` has the epoch of each target's first
    /// uncommitted load.
    pub(crate) fn catch_up(&mut self, uncommitted: &BTreeMap<TargetNo, u64>) {
        let done =
            self.later.extract_if(.., |(target, epoch), _| uncommitted.get(target).is_none_or(|first| first > epoch));
        self.behind.extend(done.map(|((target, _), reached)| (target, reached)));
    }

    /// Marks the closed epoch, if any, as committed for all targets except `without`.
    pub(crate) fn settle(&mut self, without: impl Iterator<Item = TargetNo>) {
        let Some(end) = self.closed.take() else { return };
        let stands = |target| (target, self.behind.get(&target).unwrap_or(&self.settled).clone());
        self.behind = without.map(stands).collect();
        self.later.retain(|(target, _), _| self.behind.contains_key(target));
        self.settled = (self.settled.0.saturating_add(1), end);
        self.find_oldest();
    }

    /// Stops tracking a quarantined target, so that it does not hold back the committed position.
    pub(crate) fn forget(&mut self, target: TargetNo) {
        self.behind.remove(&target);
        self.later.retain(|(no, _), _| *no != target);
        self.find_oldest();
    }

    /// Sets the position of a parked target, which is unrelated to the ends of epochs.
    pub(crate) fn set_behind(&mut self, target: TargetNo, reached: Reached) {
        self.behind.insert(target, (0, reached));
        self.later.retain(|(no, _), _| *no != target);
        self.find_oldest();
    }

    /// The end of the last finished epoch.
    pub(crate) fn settled(&self) -> &SourceOffset {
        &self.settled.1.passed
    }

    fn find_oldest(&mut self) {
        self.oldest = self
            .behind
            .values()
            .min_by(|(a, first), (b, second)| {
                a.cmp(b).then_with(|| first.as_of.partial_cmp(&second.as_of).unwrap_or(core::cmp::Ordering::Equal))
            })
            .map(|(_, reached)| reached.clone());
    }

    /// Advances the committed position when the stream has had no changes since the last epoch.
    pub(crate) fn nothing_new(&mut self, position: Option<&Position>, as_of: Option<Time>) {
        if self.closed.is_none() && as_of.is_some() {
            self.settled.1.position = position.cloned();
            self.settled.1.as_of = as_of;
        }
    }

    /// Whether every closed epoch is committed for every target.
    pub(crate) fn is_settled(&self) -> bool {
        self.closed.is_none() && self.behind.is_empty()
    }

    /// The position up to which all targets are committed.
    pub(crate) fn committed(&self) -> Reached {
        let reached = self.oldest.as_ref().unwrap_or(&self.settled.1);
        Reached { as_of: reached.as_of.or(self.first), ..reached.clone() }
    }

    /// How far one target's loads are committed.
    pub(crate) fn of(&self, target: TargetNo) -> &Reached {
        &self.behind.get(&target).unwrap_or(&self.settled).1
    }

    /// The source time up to which a lagging target is committed.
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
    fn the_slowest_target_determines_the_committed_position() {
        let mut freshness = Freshness::new((*at(4).passed).clone());
        freshness.began(Time(4.0));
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
