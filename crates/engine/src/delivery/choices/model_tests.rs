//! A model of one table without a key that has a mirror and a history. Their loads share checkpoints: those of the mirror
//! are saved and sent after it, those of the history are pre-committed before it. The process crashes, requests wait in
//! the network, commits become visible late, and Doris forgets labels and delete markers.
//!
//! The choice, the plan for saved loads and the recovery are the product's. With one-phase commit, Doris is assumed to
//! keep a committed label and the later delete markers while a request with that label waits. Two-phase commit needs no
//! such assumption.

#![allow(clippy::arithmetic_side_effects, reason = "small numbers")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use millstream_binlog::Position;
use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::mirror::{Change, Choice};

use super::ChoiceFact;
use crate::delivery::{
    EpochRecord, LoadAction, LoadEnd, LoadFate, LoadId, LoadRecord, PartialTxn, SavedFact, TargetChange, TargetNo,
    TargetOffset, TargetState, TxnId, XaChange, plan, plan_saved, saved_in_order,
};

const SEEDS: u64 = 400;
const STEPS: usize = 300;
const MIRROR: TargetNo = TargetNo(1);
const HISTORY: TargetNo = TargetNo(2);
const REJECTED: u64 = u64::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    /// A lookup does not wait until the earlier loads are visible.
    NoWait,
    NewestCopyIsChosen,
    /// A load is sent before its choice is stored.
    ChoiceIsStoredLate,
    /// A start reads the changes of an unknown label again, as it may for a table with a key.
    UnknownIsReplayed,
    /// A start sends a load without its choice.
    MissingChoiceIsIgnored,
    /// A load commits when it arrives, however late that is.
    CommitsOnArrival,
    /// A commit names the label instead of the transaction.
    CommitsByLabel,
}

/// A complete request for the mirror.
enum Request {
    Load(String, Vec<Change>),
    Commit(String, u64),
}

/// The insert or the delete of a value.
type SourceChange = (bool, u8);

/// A position is a number of changes.
fn offset(position: usize) -> TargetOffset {
    let rows = u32::try_from(position).unwrap();
    TargetOffset {
        partial: Some(PartialTxn { txn: TxnId::At(Position::new("binlog.000001", 4)), rows }),
        ..TargetOffset::default()
    }
}

fn position(state: &TargetState) -> usize {
    state.ahead.as_ref().unwrap().partial.as_ref().unwrap().rows as usize
}

fn state(position: usize) -> TargetState {
    TargetState { ahead: Some(offset(position)), ..TargetState::default() }
}

#[derive(Default)]
struct Doris {
    /// The mirror's visible rows by ID: the sequence number, and the value unless the row is deleted.
    rows: BTreeMap<i64, (i64, Option<u128>)>,
    labels: BTreeSet<String>,
    unpublished: VecDeque<(String, Vec<Change>)>,
    /// Complete requests that have not arrived yet.
    network: Vec<Request>,
    /// The mirror's pre-committed loads by label, each with its transaction.
    open: BTreeMap<String, (u64, Vec<Change>)>,
    last_txn: u64,
    /// The binlog positions that the history has, and those of its pre-committed transactions.
    history: Vec<usize>,
    precommitted: BTreeMap<u64, Vec<usize>>,
}

impl Doris {
    fn receive(&mut self, label: &str, body: &[Change]) {
        if self.labels.insert(label.to_owned()) {
            self.unpublished.push_back((label.to_owned(), body.to_vec()));
        }
    }

    /// Returns the transaction, unless the label is in use.
    fn precommit(&mut self, label: &str, body: Vec<Change>) -> Option<u64> {
        if self.labels.contains(label) || self.open.contains_key(label) {
            return None;
        }
        self.last_txn += 1;
        self.open.insert(label.to_owned(), (self.last_txn, body));
        Some(self.last_txn)
    }

    fn publish(&mut self) {
        for change in self.unpublished.pop_front().into_iter().flat_map(|(_, body)| body) {
            let row = self.rows.entry(change.id).or_default();
            if change.sequence >= row.0 {
                *row = (change.sequence, (!change.is_delete).then_some(change.row));
            }
        }
    }

    fn forget(&mut self, count: usize) {
        if self.unpublished.is_empty() {
            self.labels = self.labels.iter().skip(count).cloned().collect();
            self.rows.retain(|_, (_, value)| value.is_some());
        }
    }

    fn commit(&mut self, txn: u64) {
        self.history.extend(self.precommitted.remove(&txn).into_iter().flatten());
    }
}

#[derive(Default)]
struct World {
    flaw: Option<Flaw>,
    /// Whether the mirror's loads use two-phase commit.
    precommits: bool,
    binlog: Vec<SourceChange>,
    doris: Doris,

    /// The stored state: the positions of the mirror and the history, an unmarked checkpoint, and the load log.
    positions: [usize; 2],
    checkpoint: Option<EpochRecord>,
    saved: BTreeMap<String, Vec<Change>>,
    choices: BTreeMap<String, Vec<Change>>,

    uncommitted: VecDeque<LoadRecord>,
    epoch: u64,
    sequence: i64,
    resent_choices: usize,
    missing_choices: usize,
    /// The loads that arrived after Doris had forgotten their committed label.
    forgotten_loads: usize,
}

impl World {
    fn has(&self, flaw: Flaw) -> bool {
        self.flaw == Some(flaw)
    }

    fn source(&self) -> Vec<u128> {
        let mut rows = Vec::new();
        for (is_delete, value) in &self.binlog {
            match rows.iter().position(|row| *row == u128::from(*value)) {
                Some(at) if *is_delete => drop(rows.remove(at)),
                _ => rows.push((*value).into()),
            }
        }
        rows.sort_unstable();
        rows
    }

    fn write(&mut self, rng: &mut fastrand::Rng) {
        let value = rng.u8(..3);
        self.binlog.push((rng.bool() && self.source().contains(&value.into()), value));
    }

    /// Seals the unread changes into loads of up to three, and writes their checkpoint.
    fn close_epoch(&mut self) {
        if self.checkpoint.is_some() || self.positions == [self.binlog.len(); 2] {
            return;
        }
        self.epoch += 1;

        let mut loads = Vec::new();
        for (target, from) in [MIRROR, HISTORY].into_iter().zip(self.positions) {
            let unread = Vec::from_iter(from..self.binlog.len());
            for (part, changes) in (0..).zip(unread.chunks(3)) {
                loads.push(self.seal(LoadId { epoch: self.epoch, target, part }, changes));
            }
        }

        let next = state(self.binlog.len());
        let change = |(target, from)| TargetChange { target, previous: state(from), next: next.clone() };
        self.uncommitted = loads.clone().into();
        self.checkpoint = Some(EpochRecord {
            epoch: self.epoch,
            era: 1,
            committed: false,
            previous: TargetOffset::default(),
            next: offset(self.binlog.len()),
            targets: [MIRROR, HISTORY].into_iter().zip(self.positions).map(change).collect(),
            loads,
            ties: Vec::new(),
            output_bytes: None,
            xa: XaChange::default(),
        });
    }

    fn seal(&mut self, id: LoadId, changes: &[usize]) -> LoadRecord {
        let label = format!("{:04}_{:04}", id.epoch, id.part);
        let first = self.sequence + 1;
        let mut body = Vec::new();
        for (is_delete, value) in changes.iter().map(|at| self.binlog[*at]) {
            self.sequence += 1;
            body.push(Change { row: value.into(), sequence: self.sequence, id: self.sequence, is_delete });
        }

        let (mode, txn) = if id.target == MIRROR {
            self.saved.insert(label.clone(), body);
            (Mode::Upsert, LoadRecord::AHEAD)
        } else {
            self.doris.precommitted.insert(first.cast_unsigned(), changes.to_vec());
            (Mode::Append, first.cast_unsigned())
        };
        let end = LoadEnd { coordinate: offset(changes.last().unwrap() + 1), done: Vec::new() };
        LoadRecord { id, label, txn, seq: (first, self.sequence), rows: 0, mode, end, more: false, staged: false }
    }

    fn choice_fact(&self, label: &str) -> ChoiceFact {
        if self.choices.contains_key(label) {
            ChoiceFact::Stored
        } else if self.saved[label].iter().any(|change| change.is_delete) {
            ChoiceFact::Missing
        } else {
            ChoiceFact::NotNeeded
        }
    }

    fn choose(&self, label: &str) -> Result<Vec<Change>, String> {
        let mut body = self.saved[label].clone();
        let mut choice = Choice::new(body.clone());
        let mut rows = Vec::from_iter(self.doris.rows.iter().filter_map(|(id, (_, value))| Some((*id, (*value)?))));
        if self.has(Flaw::NewestCopyIsChosen) {
            rows.reverse();
        }
        rows.into_iter().for_each(|(id, row)| choice.offer(id, row));

        let ids = BTreeMap::from_iter(choice.into_ids().ok_or("a delete finds no row")?);
        body.iter_mut().for_each(|change| change.id = ids.get(&change.sequence).copied().unwrap_or(change.id));
        Ok(body)
    }

    fn body(&self, label: &str) -> Vec<Change> {
        self.choices.get(label).unwrap_or_else(|| &self.saved[label]).clone()
    }

    /// Takes the next step for the first uncommitted load of a target, or marks the checkpoint.
    fn deliver(&mut self, rng: &mut fastrand::Rng) -> Result<(), String> {
        let target = if rng.bool() { MIRROR } else { HISTORY };
        let Some(at) = self.uncommitted.iter().position(|load| load.id.target == target) else {
            if let Some(record) = self.checkpoint.take_if(|_| self.uncommitted.is_empty()) {
                self.positions = [0, 1].map(|at| position(&record.targets[at].next));
            }
            return Ok(());
        };

        let LoadRecord { label, txn, .. } = self.uncommitted[at].clone();
        if target == HISTORY {
            self.doris.commit(txn);
        } else if self.choice_fact(&label) == ChoiceFact::Missing {
            if self.doris.unpublished.is_empty() || self.has(Flaw::NoWait) {
                let choice = self.choose(&label)?;
                if self.has(Flaw::ChoiceIsStoredLate) && rng.bool() {
                    self.send(&label, choice, rng);
                } else {
                    self.choices.insert(label, choice);
                }
            }
            return Ok(());
        } else if !self.send(&label, self.body(&label), rng) {
            return Ok(());
        }
        self.uncommitted.remove(at);
        Ok(())
    }

    /// Makes one attempt, of which each request may stay in the network. Returns whether the load has committed.
    fn send(&mut self, label: &str, body: Vec<Change>, rng: &mut fastrand::Rng) -> bool {
        self.doris.open.remove(label);
        if rng.u8(..4) == 0 {
            self.doris.network.push(Request::Load(label.to_owned(), body));
            return false;
        }
        if !self.precommits {
            self.doris.receive(label, &body);
            return true;
        }

        let Some(txn) = self.doris.precommit(label, body) else { return true };
        let commit = Request::Commit(label.to_owned(), txn);
        if rng.u8(..4) == 0 {
            self.doris.network.push(commit);
            return false;
        }
        self.arrive(commit);
        true
    }

    fn arrive(&mut self, request: Request) {
        match request {
            Request::Load(label, body) if !self.precommits || self.has(Flaw::CommitsOnArrival) => {
                self.doris.receive(&label, &body);
            }
            Request::Load(label, body) => {
                let is_past = self.checkpoint.iter().flat_map(|record| &record.loads).all(|load| load.label != label);
                let is_open = self.doris.precommit(&label, body).is_some();
                self.forgotten_loads += usize::from(is_past && is_open);
            }
            Request::Commit(label, txn) => {
                let is_named = |(open, _): &(u64, _)| *open == txn || self.has(Flaw::CommitsByLabel);
                if self.doris.open.get(&label).is_some_and(is_named) {
                    let (_, body) = self.doris.open.remove(&label).unwrap();
                    self.doris.receive(&label, &body);
                }
            }
        }
    }

    fn restart(&mut self, rng: &mut fastrand::Rng) {
        self.uncommitted.clear();
        self.doris.open.clear();
        let Some(mut record) = self.checkpoint.clone() else { return };

        let label_fact =
            |label: &str| if self.doris.labels.contains(label) { SavedFact::Committed } else { SavedFact::Unknown };
        let choice_fact = |label: &str| {
            if self.has(Flaw::MissingChoiceIsIgnored) { ChoiceFact::NotNeeded } else { self.choice_fact(label) }
        };
        let stored = record.clone();
        let saved = plan_saved(&saved_in_order(&stored), label_fact, choice_fact);

        let mut fates =
            BTreeMap::from([(LoadRecord::AHEAD, LoadFate::Done), (REJECTED, LoadFate::Lost { maybe: false })]);
        for load in &mut record.loads {
            let label = &*load.label;
            if load.id.target == HISTORY {
                let is_open = self.doris.precommitted.contains_key(&load.txn);
                fates.insert(load.txn, if is_open { LoadFate::Commit } else { LoadFate::Done });
            } else if saved.committed.contains(label) {
            } else if saved.unsent.contains(label) || self.has(Flaw::UnknownIsReplayed) {
                self.missing_choices += 1;
                load.txn = REJECTED;
            } else {
                self.resent_choices += usize::from(self.choices.contains_key(label));
                self.doris.receive(label, &self.body(label));
                if rng.u8(..8) == 0 {
                    return self.restart(rng);
                }
            }
        }

        for (at, target) in plan(&record, &fates).unwrap().targets.iter().enumerate() {
            for (txn, _) in target.actions.iter().filter(|(_, action)| *action == LoadAction::Commit) {
                self.doris.commit(*txn);
            }
            self.positions[at] = position(&target.resume);
        }
        self.checkpoint = None;
    }

    fn step(&mut self, rng: &mut fastrand::Rng, is_calm: bool) -> Result<(), String> {
        match rng.u8(if is_calm { 0..14 } else { 0..22 }) {
            0..8 => self.deliver(rng)?,
            8..10 => self.doris.publish(),
            10 => self.close_epoch(),
            11 if self.precommits || self.doris.network.is_empty() => self.doris.forget(rng.usize(..8)),
            11..14 => {
                // With two-phase commit, a request may wait for many epochs.
                let waiting = self.doris.network.len();
                if waiting > 0 && (is_calm || !self.precommits || rng.u8(..8) == 0) {
                    let request = self.doris.network.swap_remove(rng.usize(..waiting));
                    self.arrive(request);
                }
            }
            14 => self.restart(rng),
            _ => self.write(rng),
        }
        Ok(())
    }

    fn run(&mut self, seed: u64) -> Result<(), String> {
        let rng = &mut fastrand::Rng::with_seed(seed);
        (0..STEPS).try_for_each(|_| self.step(rng, false))?;
        while self.positions != [self.binlog.len(); 2] || self.doris.network.len() + self.doris.unpublished.len() > 0 {
            let is_calm = true;
            self.step(rng, is_calm)?;
        }

        let mut mirror = Vec::from_iter(self.doris.rows.values().filter_map(|(_, value)| *value));
        mirror.sort_unstable();
        if mirror != self.source() || !self.doris.history.iter().copied().eq(0..self.binlog.len()) {
            return Err(format!("the mirror is {mirror:?} and the history {:?}", self.doris.history));
        }
        Ok(())
    }
}

#[test]
fn a_mirror_and_a_history_in_one_checkpoint_end_exact() {
    for precommits in [false, true] {
        let mut resent_choices = 0;
        let mut missing_choices = 0;
        let mut forgotten_loads = 0;
        for seed in 0..SEEDS {
            let mut world = World { precommits, ..World::default() };
            assert_eq!(world.run(seed), Ok(()), "seed {seed}, precommits: {precommits}");
            resent_choices += world.resent_choices;
            missing_choices += world.missing_choices;
            forgotten_loads += world.forgotten_loads;
        }
        assert!(resent_choices > 100 && missing_choices > 100, "{resent_choices}, {missing_choices}");
        assert_eq!(forgotten_loads > 100, precommits, "{forgotten_loads}");
    }
}

#[test]
fn a_late_request_is_harmless_only_if_commits_name_their_transactions() {
    for flaw in [Flaw::CommitsOnArrival, Flaw::CommitsByLabel] {
        let fails = |seed| World { flaw: Some(flaw), precommits: true, ..World::default() }.run(seed).is_err();
        assert!((0..SEEDS).any(fails), "{flaw:?}");
    }
}

#[test]
fn each_rule_is_needed() {
    use Flaw::{ChoiceIsStoredLate, MissingChoiceIsIgnored, NewestCopyIsChosen, NoWait, UnknownIsReplayed};
    for flaw in [NoWait, NewestCopyIsChosen, ChoiceIsStoredLate, UnknownIsReplayed, MissingChoiceIsIgnored] {
        let fails = |seed| World { flaw: Some(flaw), ..World::default() }.run(seed).is_err();
        assert!((0..SEEDS).any(fails), "{flaw:?}");
    }
}
