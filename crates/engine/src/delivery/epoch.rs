//! Orders the steps of an epoch, and lets the next epoch fill while the previous one is committed.

mod lanes;
mod late;
mod open;
mod ties;
mod unfinished;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use self::lanes::{Carrier, Lanes};
use millstream_doris_sink::Mode;

use crate::delivery::{
    CommitPermit, EpochRecord, LoadEnd, LoadId, LoadRecord, TargetChange, TargetNo, TargetOffset, TargetState, Tie,
    XaChange,
};
use crate::mutants::{Broken, Rules};

/// A load whose content is final and which is about to be sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sealed {
    /// The target's mode.
    pub mode: Mode,
    /// First and last sequence number.
    pub seq: (i64, i64),
    /// The number of rows in the load.
    pub rows: u64,
    /// The target's position and completed snapshot ranges after this load.
    pub end: LoadEnd,
    /// See [`LoadRecord::more`].
    pub more: bool,
    /// See [`LoadRecord::staged`].
    pub staged: bool,
}

/// Additional data in an epoch's checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extra {
    /// See [`EpochRecord::output_bytes`].
    pub output_bytes: Option<u64>,
    /// See [`EpochRecord::xa`].
    pub xa: XaChange,
}

#[derive(Debug)]
struct Load {
    sealed: Sealed,
    label: String,
    /// Once the load is PRECOMMITTED: its transaction ID, and the pre-commit time on the caller's clock.
    precommitted: Option<(u64, u64)>,
    committed: bool,
    /// The epoch whose checkpoint lists this load, or `None` while the load is postponed to a later checkpoint.
    epoch: Option<u64>,
    /// Set if the rows are sent in a load that several shards share.
    carrier: Option<Carrier>,
}

impl Load {
    fn record(&self, id: LoadId, txn: u64) -> LoadRecord {
        let Sealed { mode, seq, rows, end, more, staged } = self.sealed.clone();
        LoadRecord { id, label: self.label.clone(), txn, seq, rows, mode, end, more, staged }
    }
}

#[derive(Debug)]
enum Phase {
    /// The epoch waits for its loads to be PRECOMMITTED.
    Uploading,
    /// All loads are PRECOMMITTED, and the checkpoint is not built yet.
    Gathered,
    /// The epoch's checkpoint is being written.
    Writing,
    /// The checkpoint is durable.
    Committing(CommitPermit),
    /// All loads are committed, and the checkpoint is being marked as committed.
    Marking,
}

/// A target's state change that was postponed to a later checkpoint because its loads were slow. The change, its loads
/// and its target are called *late*.
#[derive(Debug)]
struct Late {
    /// The epoch from which this change was postponed.
    epoch: u64,
    /// The states before and after the change, both with explicit binlog positions.
    change: TargetChange,
    loads: Vec<LoadId>,
    /// Whether the last durable checkpoint lists this change. If so, the next checkpoint must list it too, because its
    /// loads are stored nowhere else.
    recorded: bool,
}

/// The last durable checkpoint, if its epoch has ended but uncommitted postponed loads keep it from being marked as
/// committed.
#[derive(Debug)]
struct Unmarked {
    permit: CommitPermit,
    marking: bool,
}

#[derive(Debug)]
struct Closed {
    epoch: u64,
    previous: TargetOffset,
    next: TargetOffset,
    targets: Vec<TargetChange>,
    extra: Extra,
    phase: Phase,
    /// The load that [`Delivery::gather`] last found in flight. It is checked first, since there can be thousands.
    awaited: Option<LoadId>,
}

/// The most milliseconds allowed from an epoch's first pre-commit to its commit. This is well below the hour after
/// which Doris aborts the transaction.
const PRECOMMIT_LIMIT: u64 = 1_800_000;
/// The pre-commit age in milliseconds at which a warning is logged.
const PRECOMMIT_ALARM: u64 = 600_000;

/// The age of the oldest PRECOMMITTED load that is not committed yet. Doris aborts such a load after one hour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "each has its consequence")]
pub enum PrecommitAge {
    /// The load is recent, or there is none.
    Fine,
    /// The commit is delayed long enough for a warning.
    Old {
        /// Its age in milliseconds.
        ms: u64,
    },
    /// The epoch must be abandoned while all its loads can still be aborted, and uploaded again from the last
    /// checkpoint.
    TooOld,
}

/// What the caller has to do next.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step {
    /// No epoch is closed.
    Idle,
    /// Loads of the closed epoch are still in flight.
    Wait,
    /// Write this checkpoint durably, then call [`Delivery::recorded`] with the permit.
    Write(Box<EpochRecord>),
    /// Commit these loads concurrently by their transaction IDs, and call [`Delivery::committed`] for each. The list
    /// has only the first uncommitted load of each target, because a target's loads are committed in order. It also has
    /// all [staged](Delivery::is_staged) loads, which one transaction makes visible.
    Commit(Vec<(LoadId, u64)>),
    /// Mark the checkpoint of this epoch as committed, then call [`Delivery::marked`].
    Mark(u64),
}

/// The state of a slow target whose loads were postponed, so that the epoch can finish without them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PutOff {
    /// The target's binlog position until the postponed loads are committed. Pass it to
    /// [`XaPlaces::stands`](crate::merge::XaPlaces::stands).
    pub stands: TargetOffset,
    /// The target's state after the postponed loads, from which later epochs continue. It stores its own binlog
    /// position, independent of the stream's.
    pub next: TargetState,
}

/// Tracks the epoch that is being filled and the epoch that is being committed.
#[derive(Debug)]
pub struct Delivery {
    era: u32,
    filling: u64,
    closed: Option<Closed>,
    loads: BTreeMap<LoadId, Load>,
    /// Each target's postponed state changes in epoch order. Only the first can be in a checkpoint.
    late: BTreeMap<TargetNo, VecDeque<Late>>,
    unmarked: Option<Unmarked>,
    superseded: Vec<String>,
    lanes: Lanes,
    ties: Vec<Tie>,
    /// The histories with a tie of which some loads were discarded.
    untied: Vec<TargetNo>,
    rules: Rules,
}

/// Returns `change` with explicit positions. A state without one gets the stream's position before (`previous`) or
/// after (`next`) the epoch.
fn with_positions(change: &TargetChange, previous: &TargetOffset, next: &TargetOffset) -> TargetChange {
    let at = |state: &TargetState, place: &TargetOffset| TargetState {
        ahead: Some(state.ahead.clone().unwrap_or_else(|| place.clone())),
        ..state.clone()
    };
    TargetChange { target: change.target, previous: at(&change.previous, previous), next: at(&change.next, next) }
}

impl Delivery {
    /// Starts with epoch `first` in era `era`.
    #[must_use]
    pub const fn new(era: u32, first: u64) -> Self {
        Self {
            era,
            filling: first,
            closed: None,
            loads: BTreeMap::new(),
            late: BTreeMap::new(),
            unmarked: None,
            superseded: Vec::new(),
            lanes: Lanes::new(),
            ties: Vec::new(),
            untied: Vec::new(),
            rules: Rules::NONE_BROKEN,
        }
    }

    /// Replaces the rules, for mutation tests.
    #[cfg(feature = "mutants")]
    #[must_use]
    pub fn with_rules(self, rules: Rules) -> Self {
        Self { rules, ..self }
    }

    /// The epoch that is being filled.
    #[must_use]
    pub const fn filling(&self) -> u64 {
        self.filling
    }

    /// Returns the ID for a target's next load in the current epoch, or `None` if it already has 65,536 loads.
    #[must_use]
    pub fn next_load(&self, target: TargetNo) -> Option<LoadId> {
        let of = |part| LoadId { epoch: self.filling, target, part };
        match self.loads.range(of(0)..=of(u16::MAX)).next_back() {
            None => Some(of(0)),
            Some((last, _)) => last.part.checked_add(1).map(of),
        }
    }

    /// Adds a sealed load with the ID that [`Delivery::next_load`] returned.
    pub fn seal(&mut self, id: LoadId, label: String, sealed: Sealed) {
        let epoch = Some(id.epoch);
        self.loads.insert(id, Load { sealed, label, precommitted: None, committed: false, epoch, carrier: None });
    }

    /// Whether a load is still part of an epoch.
    #[must_use]
    pub fn has(&self, id: LoadId) -> bool {
        self.parts(id).next().is_some()
    }

    /// Whether a load's rows wait in a staging table.
    #[must_use]
    pub fn is_staged(&self, id: LoadId) -> bool {
        self.loads.get(&id).is_some_and(|load| load.sealed.staged)
    }

    /// The label of a load.
    #[must_use]
    pub fn label(&self, id: LoadId) -> Option<&str> {
        self.loads.get(&self.parts(id).next()?).map(|load| load.label.as_str())
    }

    /// Returns the labels of the loads in an epoch's checkpoint.
    pub fn labels(&self, epoch: u64) -> impl Iterator<Item = &str> {
        let has = move |load: &&Load| load.epoch == Some(epoch) || load.epoch.is_none() && load.committed;
        self.loads.values().filter(has).map(|load| load.label.as_str())
    }

    /// Removes a target from both epochs; the other targets continue. Its quarantine must already be durable, because
    /// no later checkpoint includes it. Returns its uncommitted PRECOMMITTED transactions, which the caller must abort,
    /// and its state before the closed epoch if that epoch changes it.
    pub fn drop_target(&mut self, target: TargetNo) -> (Vec<u64>, Option<TargetState>) {
        self.break_ties(target);

        let mut pending = Vec::new();
        self.loads.retain(|id, load| {
            let ours = id.target == target;
            if ours && !load.committed {
                pending.extend(load.precommitted.map(|(txn, _)| (load.carrier.map_or(*id, |carrier| carrier.id), txn)));
            }
            !ours
        });

        let mut before =
            self.late.remove(&target).and_then(|mut late| late.pop_front()).map(|late| late.change.previous);
        if let Some(closed) = &mut self.closed {
            let previous = &closed.previous;
            let next = &closed.next;
            closed.targets.retain(|change| {
                let ours = change.target == target;
                if ours {
                    before.get_or_insert_with(|| with_positions(change, previous, next).previous);
                }
                !ours
            });
        }

        let is_shared = |id: LoadId| self.has(id) && self.rules.hold(Broken::LaneKeepsSharedLoads);
        let pending = pending.into_iter().filter(|(id, _)| !is_shared(*id)).map(|(_, txn)| txn).collect();
        self.prune_lanes();
        (pending, before)
    }

    /// Returns a target's confirmed state in Doris, or `None` if no closed epoch changes it. This is the state before
    /// that epoch until all of the target's loads in it are committed, and then the state after it.
    pub(crate) fn committed_state(&self, target: TargetNo) -> Option<TargetState> {
        if let Some(late) = self.late.get(&target).and_then(VecDeque::front) {
            return Some(late.change.previous.clone());
        }
        let closed = self.closed.as_ref()?;
        let change = with_positions(
            closed.targets.iter().find(|change| change.target == target)?,
            &closed.previous,
            &closed.next,
        );

        let is_recorded = matches!(closed.phase, Phase::Committing(_) | Phase::Marking);
        let is_fully_committed =
            self.loads_listed_in(closed.epoch).all(|(id, load)| id.target != target || load.committed);
        Some(if is_recorded && is_fully_committed { change.next } else { change.previous })
    }

    /// Records that a load was PRECOMMITTED as transaction `txn`. `now` comes from any monotonic clock.
    pub fn precommitted(&mut self, id: LoadId, txn: u64, now: u64) {
        self.change_parts(id, |load| load.precommitted = Some((txn, now)));
    }

    /// Returns when the oldest uncommitted load was PRECOMMITTED.
    #[must_use]
    pub fn oldest_precommit(&self) -> Option<u64> {
        let open = self.loads.values().filter(|load| !load.committed).filter_map(|load| load.precommitted);
        // A saved load has no transaction that could expire.
        open.filter(|(txn, _)| *txn != LoadRecord::AHEAD).map(|(_, at)| at).min()
    }

    /// Returns the age of the oldest uncommitted PRECOMMITTED load. `now` comes from the same clock as the pre-commit
    /// times.
    #[must_use]
    pub fn precommit_age(&self, now: u64) -> PrecommitAge {
        let ms = self.oldest_precommit().map_or(0, |at| now.saturating_sub(at));
        match ms {
            PRECOMMIT_LIMIT.. => PrecommitAge::TooOld,
            PRECOMMIT_ALARM.. => PrecommitAge::Old { ms },
            _ => PrecommitAge::Fine,
        }
    }

    /// Whether the current epoch may be closed: no other epoch is in progress, apart from postponed loads.
    #[must_use]
    pub const fn may_close(&self) -> bool {
        self.closed.is_none()
    }

    /// Whether an epoch is finished and all its loads are committed.
    #[must_use]
    pub fn is_over(&self, epoch: u64) -> bool {
        self.has_ended(epoch) && !self.loads.iter().any(|(id, load)| id.epoch == epoch && !load.committed)
    }

    /// Whether an epoch is finished and all its loads for this target are committed.
    #[must_use]
    pub fn is_over_for(&self, target: TargetNo, epoch: u64) -> bool {
        let of = |part| LoadId { epoch, target, part };
        self.has_ended(epoch) && self.loads.range(of(0)..=of(u16::MAX)).all(|(_, load)| load.committed)
    }

    /// Whether all loads of a target are committed, up to and including those of `epoch`.
    pub(crate) fn is_committed_through(&self, target: TargetNo, epoch: u64) -> bool {
        self.loads
            .iter()
            .take_while(|(id, _)| id.epoch <= epoch)
            .all(|(id, load)| id.target != target || load.committed)
    }

    fn has_ended(&self, epoch: u64) -> bool {
        epoch < self.filling && self.closed.as_ref().is_none_or(|closed| closed.epoch != epoch)
    }

    /// Whether a target has a postponed state change or an uncommitted load.
    pub(crate) fn has_uncommitted(&self, target: TargetNo) -> bool {
        self.is_late(target) || self.loads.iter().any(|(id, load)| id.target == target && !load.committed)
    }

    /// The number of a target's loads that are not committed.
    pub(crate) fn count_uncommitted(&self, target: TargetNo) -> usize {
        self.loads.iter().filter(|(id, load)| id.target == target && !load.committed).count()
    }

    /// Returns, for each target with uncommitted loads, the epoch of the first one.
    #[must_use]
    pub fn first_uncommitted(&self) -> BTreeMap<TargetNo, u64> {
        let mut first = BTreeMap::new();
        for (id, _) in self.loads.iter().filter(|(_, load)| !load.committed) {
            first.entry(id.target).or_insert(id.epoch);
        }
        first
    }

    /// Whether the epoch that is receiving rows has any sealed loads.
    #[must_use]
    pub fn has_loads(&self) -> bool {
        self.loads.last_key_value().is_some_and(|(id, _)| id.epoch == self.filling)
    }

    /// Closes the filling epoch at a transaction boundary and starts the next one. Returns `false` and does nothing
    /// while another epoch is in progress.
    pub fn close(
        &mut self,
        previous: TargetOffset,
        next: TargetOffset,
        targets: Vec<TargetChange>,
        extra: Extra,
    ) -> bool {
        if !self.may_close() {
            return false;
        }
        let epoch = self.filling;
        self.filling = epoch.saturating_add(1);

        let mut targets = targets;
        if self.rules.hold(Broken::LateInOrder) {
            let Self { late, loads, .. } = self;
            // If a target already has a postponed change, postpone its new change too, to keep them in order.
            targets.retain(|change| {
                let Some(late) = late.get_mut(&change.target) else { return true };
                let mut ours = Vec::new();
                for (id, load) in loads.iter_mut().filter(|(id, _)| id.epoch == epoch && id.target == change.target) {
                    load.epoch = None;
                    ours.push(*id);
                }
                late.push_back(Late {
                    epoch,
                    change: with_positions(change, &previous, &next),
                    loads: ours,
                    recorded: false,
                });
                false
            });
        }

        self.closed = Some(Closed { epoch, previous, next, targets, extra, phase: Phase::Uploading, awaited: None });
        true
    }

    fn loads_listed_in(&self, epoch: u64) -> impl Iterator<Item = (&LoadId, &Load)> {
        self.loads.iter().filter(move |(_, load)| load.epoch == Some(epoch))
    }

    /// Returns the targets that have loads in the closed epoch's checkpoint, including postponed loads, but not those
    /// that it only repeats from the last one.
    ///
    /// The list is returned once, when all loads of the epoch are PRECOMMITTED. Before the next [`step`](Self::step),
    /// the caller can check that these tables can accept the commits, and remove those that cannot with
    /// [`drop_target`](Self::drop_target). Without this call, the checkpoint is requested immediately.
    pub fn gather(&mut self) -> Option<Vec<TargetNo>> {
        let closed = self.closed.as_ref().filter(|closed| matches!(closed.phase, Phase::Uploading))?;
        let epoch = closed.epoch;
        if self.unmarked.as_ref().is_some_and(|last| last.marking) {
            return None;
        }

        let is_in_flight = |load: &Load| load.epoch == Some(epoch) && load.precommitted.is_none();
        let same = closed.awaited.filter(|id| self.loads.get(id).is_some_and(is_in_flight));
        let awaited = same.or_else(|| self.loads.iter().find(|(_, load)| is_in_flight(load)).map(|(id, _)| *id));
        if awaited.is_some() {
            self.closed.as_mut()?.awaited = awaited;
            return None;
        }

        let repeated = BTreeSet::from_iter(self.recorded_parts().flat_map(|late| &late.loads).copied());
        self.add_late_changes(epoch);
        self.enter(Phase::Gathered);

        let new = self.loads_listed_in(epoch).filter(|(id, _)| !repeated.contains(id));
        let mut targets: Vec<TargetNo> = new.map(|(id, _)| id.target).collect();
        targets.sort_unstable();
        targets.dedup();
        Some(targets)
    }

    /// Returns the next step. `Write` and `Mark` are each returned only once per epoch.
    pub fn step(&mut self) -> Step {
        self.gather();
        let Some(closed) = &self.closed else { return self.step_late(Step::Idle) };
        let epoch = closed.epoch;
        match &closed.phase {
            Phase::Uploading => self.step_late(Step::Wait),
            Phase::Gathered => {
                let mut loads = Vec::with_capacity(self.loads.len());
                for (id, load) in self.loads_listed_in(epoch) {
                    let Some((txn, _)) = load.precommitted else { return Step::Wait };
                    loads.push(load.record(*id, txn));
                }

                let mut record = EpochRecord {
                    epoch,
                    era: self.era,
                    committed: false,
                    previous: closed.previous.clone(),
                    next: closed.next.clone(),
                    targets: closed.targets.clone(),
                    loads,
                    ties: Vec::new(),
                    output_bytes: closed.extra.output_bytes,
                    xa: closed.extra.xa.clone(),
                };
                record.ties = self.record_ties(epoch);
                self.enter(Phase::Writing);
                Step::Write(Box::new(record))
            }
            Phase::Writing | Phase::Marking => Step::Wait,
            Phase::Committing(permit) => {
                if permit.epoch() != epoch {
                    return Step::Wait;
                }

                let mut next = self.uncommitted(self.loads_listed_in(epoch));
                if !next.is_empty() {
                    next.extend(self.late_commits());
                    return Step::Commit(next);
                }

                if self.has_recorded() && self.rules.hold(Broken::LateIsUnmarked) {
                    if let Some(Closed { phase: Phase::Committing(permit), .. }) = self.closed.take() {
                        self.unmarked = Some(Unmarked { permit, marking: false });
                    }
                    return self.step_late(Step::Idle);
                }

                self.enter(Phase::Marking);
                Step::Mark(epoch)
            }
        }
    }

    /// The next loads to commit among `loads`: one of each target, and all that are staged.
    fn uncommitted<'l>(&self, loads: impl Iterator<Item = (&'l LoadId, &'l Load)>) -> Vec<(LoadId, u64)> {
        let in_order = self.rules.hold(Broken::CommitInOrder);
        let mut next: Vec<(_, (LoadId, u64))> = Vec::new();
        for (id, load) in loads.filter(|(_, load)| !load.committed) {
            // The parts of a shared load are committed together.
            let is_listed = load.carrier.zip(next.last()).is_some_and(|(carrier, (_, (last, _)))| carrier.id == *last);
            if let Some((txn, _)) = load.precommitted.filter(|_| !is_listed) {
                let (epoch, part) = if in_order && !load.sealed.staged { (0, 0) } else { (id.epoch, id.part) };
                let Carrier { id, turn } = load.carrier.unwrap_or(Carrier { id: *id, turn: 0 });
                let lane = if self.rules.hold(Broken::LaneCommitsInOrder) { self.lane(id.target) } else { id.target };
                next.push((((lane, epoch, part), turn), (id, txn)));
            }
        }

        // This runs after every commit, but the list is nearly always sorted already.
        next.sort_by_key(|(turn, _)| *turn);
        next.dedup_by_key(|((queue, _), _)| *queue);
        next.into_iter().map(|(_, load)| load).collect()
    }

    fn enter(&mut self, phase: Phase) {
        if let Some(closed) = &mut self.closed {
            closed.phase = phase;
        }
    }

    /// Whether no epoch is in progress. Slow targets may still have postponed loads; see
    /// [`is_at_rest`](Self::is_at_rest).
    #[must_use]
    pub const fn is_idle(&self) -> bool {
        self.closed.is_none()
    }

    /// Whether no epoch is in progress and no target has a postponed state change.
    #[must_use]
    pub fn is_at_rest(&self) -> bool {
        self.is_marked() && self.late.is_empty()
    }

    /// Whether no epoch is in progress, and the last checkpoint is marked as committed.
    pub(crate) const fn is_marked(&self) -> bool {
        self.is_idle() && self.unmarked.is_none()
    }

    /// Whether the checkpoint of an epoch that has ended is not marked as committed.
    pub(crate) const fn has_unmarked(&self) -> bool {
        self.unmarked.is_some()
    }

    /// Returns the permit of the last durable checkpoint, while its loads may be committed.
    #[must_use]
    pub fn permit(&self) -> Option<&CommitPermit> {
        match &self.closed {
            Some(Closed { phase: Phase::Committing(permit), .. }) => Some(permit),
            _ => self.unmarked.as_ref().map(|last| &last.permit),
        }
    }

    /// Reports that the checkpoint is durable. It fully replaces the previous one.
    pub fn recorded(&mut self, permit: CommitPermit) {
        let epoch = Some(permit.epoch());
        self.unmarked = None;
        self.superseded.clear();

        let Self { loads, superseded, .. } = self;
        loads.retain(|_, load| {
            let needed = !load.committed || load.epoch == epoch;
            if !needed {
                superseded.push(core::mem::take(&mut load.label));
            }
            needed
        });
        self.prune_lanes();
        self.enter(Phase::Committing(permit));
    }

    /// Returns the labels of committed loads that are no longer needed for recovery.
    ///
    /// Their checkpoint was never marked as committed, but a newer one was [recorded](Self::recorded) without them.
    pub fn superseded(&self) -> impl Iterator<Item = &str> {
        self.superseded.iter().map(String::as_str)
    }

    /// Reports that a load is committed or visible.
    pub fn committed(&mut self, id: LoadId) {
        self.change_parts(id, |load| load.committed = true);
    }

    /// Reports that the checkpoint is marked as committed, which finishes the epoch.
    pub fn marked(&mut self) {
        let epoch = if self.unmarked.as_ref().is_some_and(|last| last.marking) {
            let done = self.recorded_parts().flat_map(|late| late.loads.clone()).collect::<Vec<_>>();
            self.loads.retain(|id, _| !done.contains(id));
            for first in self.late.values_mut().filter_map(VecDeque::front_mut).filter(|first| first.recorded) {
                // The next checkpoint must still store the target's explicit position.
                first.change.previous = first.change.next.clone();
                first.loads.clear();
                // This change has no loads left. Reset its epoch, so that it does not wait for the changes queued
                // behind it, which may come from earlier epochs.
                first.recorded = false;
                first.epoch = 0;
            }
            self.unmarked.take().map(|last| last.permit.epoch())
        } else {
            self.closed.take().map(|closed| closed.epoch)
        };
        self.loads.retain(|_, load| load.epoch != epoch || epoch.is_none());
        self.prune_lanes();
    }
}

#[cfg(test)]
mod tests;
