//! A source whose commits happen in stages, a stream, loads that become visible late, and a Doris that is damaged now and then.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;

pub(crate) const KEYS: u8 = 8;

/// A row has two columns, so that a partial row image can omit one.
pub(crate) type Row = [u32; 2];
pub(crate) type Table = BTreeMap<u8, Row>;
/// The rows in Doris by key. Damage can leave several rows with one key.
pub(crate) type Stored = BTreeMap<u8, Vec<Row>>;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Logged {
    pub(crate) key: u8,
    pub(crate) before: Option<Row>,
    pub(crate) after: Option<Row>,
    /// For a partial row image, the only logged column.
    pub(crate) only: Option<usize>,
}

pub(crate) struct World {
    pub(crate) rng: Rng,
    weights: [u32; 7],
    partial_images: bool,
    /// Keys that are seldom written, so that damage lasts.
    cold: u8,
    was_damaged: bool,
    pub(crate) writing: bool,
    /// Whether the modeled engine loses some changes before they reach the loads and the checksum ledgers.
    pub(crate) loses: bool,
    log: Vec<Logged>,
    /// Entry `n` is the source table after `n` changes.
    pub(crate) states: Vec<Table>,
    /// Where transactions end.
    ends: Vec<usize>,
    /// The number of changes that a SELECT sees, and the number that the stream has processed.
    pub(crate) readable: usize,
    pub(crate) processed: usize,
    /// Changes that the verifier has not consumed, each with its load.
    pub(crate) tap: Vec<(usize, Logged)>,
    pub(crate) batch: BTreeMap<u8, Option<Row>>,
    /// The loads, each with the number of changes processed when it was sealed.
    pub(crate) loads: Vec<(usize, BTreeMap<u8, Option<Row>>)>,
    /// The last visible load, and the last one that is known to be visible.
    pub(crate) shown: usize,
    pub(crate) known: usize,
    pub(crate) doris: Stored,
    /// Doris' contents before the last load.
    pub(crate) stale: Stored,
    pub(crate) faults: u32,
    /// Keys that were damaged, and not written since.
    pub(crate) damaged: BTreeSet<u8>,
}

impl World {
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let first: Table = (0..KEYS).filter(|_| rng.u8(..10) < 7).map(|key| (key, [0, 0])).collect();
        let doris: Stored = first.iter().map(|(key, row)| (*key, vec![*row])).collect();
        Self {
            weights: [5, 6, 10, 4, 5, 5, 1].map(|weight| weight * [1, 3, 3, 8][rng.usize(..4)]),
            partial_images: rng.u8(..4) == 0,
            cold: rng.u8(..),
            was_damaged: false,
            writing: true,
            loses: false,
            log: Vec::new(),
            states: vec![first],
            ends: vec![0],
            readable: 0,
            processed: 0,
            tap: Vec::new(),
            batch: BTreeMap::new(),
            loads: vec![(0, BTreeMap::new())],
            shown: 0,
            known: 0,
            stale: doris.clone(),
            doris,
            faults: [0, 3, 10, 40][rng.usize(..4)],
            damaged: BTreeSet::new(),
            rng,
        }
    }

    pub(crate) const fn end_of_log(&self) -> usize {
        self.log.len()
    }

    /// Whether checksums can track everything so far: there were no partial images and no damage.
    pub(crate) const fn is_plain(&self) -> bool {
        !self.partial_images && !self.was_damaged
    }

    pub(crate) fn has_passed(&self, place: usize) -> bool {
        self.processed >= place && self.ends.binary_search(&self.processed).is_ok()
    }

    /// The rows that Doris must return for `key` while `load` is the last visible load.
    pub(crate) fn truth(&self, load: usize, key: u8) -> Vec<Row> {
        self.states[self.loads[load].0].get(&key).copied().into_iter().collect()
    }

    /// Runs a random number of steps, possibly zero.
    pub(crate) fn pass(&mut self) {
        for _ in 0..[0, 0, 1, 4, 20][self.rng.usize(..5)] {
            self.step();
        }
    }

    pub(crate) fn until(&mut self, reached: impl Fn(&Self) -> bool) {
        while !reached(self) {
            self.step();
        }
    }

    /// Stops writes and faults, and runs until everything is visible.
    pub(crate) fn drain(&mut self) {
        (self.writing, self.loses, self.faults) = (false, false, 0);
        self.until(|w| {
            w.processed == w.log.len()
                && w.readable == w.processed
                && w.batch.is_empty()
                && w.known + 1 == w.loads.len()
        });
        self.loads[self.known].0 = self.processed;
    }

    pub(crate) fn step(&mut self) {
        let mut lot = self.rng.u32(..self.weights.iter().sum::<u32>());
        match self.weights.iter().position(|weight| lot.checked_sub(*weight).map(|rest| lot = rest).is_none()) {
            Some(0) if self.writing && self.log.len() < self.processed + 12 => self.write(),
            Some(1) => {
                self.readable = self.ends.iter().copied().find(|end| *end > self.readable).unwrap_or(self.readable)
            }
            Some(2) => self.judge(),
            Some(3) if !self.batch.is_empty() && self.loads.len() < self.shown + 5 => {
                self.loads.push((self.processed, std::mem::take(&mut self.batch)));
            }
            Some(4) => self.publish(),
            Some(5) => self.known = self.shown,
            Some(6) if self.faults > 0 => {
                self.faults -= 1;
                self.damage();
            }
            _ => {}
        }
    }

    fn write(&mut self) {
        let locked: Vec<u8> = self.log[self.readable..].iter().map(|change| change.key).collect();
        for _ in 0..self.rng.u8(1..4) {
            let (key, column) = (self.rng.u8(..KEYS), self.rng.usize(..2));
            if locked.contains(&key) || self.cold >> key & 1 == 1 && self.rng.u8(..30) > 0 {
                continue;
            }
            let mut state = self.states[self.log.len()].clone();
            let before = state.remove(&key);
            let mut row = before.unwrap_or_default();
            // Occasionally write 0 instead of a unique value, so that a row can return to an earlier value.
            row[column] = if self.rng.u8(..10) == 0 { 0 } else { u32::try_from(self.log.len()).unwrap() + 1 };
            let after = (before.is_none() || self.rng.u8(..3) > 0).then_some(row);
            state.extend(after.map(|row| (key, row)));
            self.log.push(Logged {
                key,
                before,
                after,
                only: (self.partial_images && before.is_some()).then_some(column),
            });
            self.states.push(state);
        }
        if self.ends.last() != Some(&self.log.len()) {
            self.ends.push(self.log.len());
        }
    }

    fn judge(&mut self) {
        let Some(&change) = self.log.get(self.processed) else { return };
        self.processed += 1;
        if !self.loses || self.rng.u8(..7) > 0 {
            self.batch.insert(change.key, change.after);
            self.tap.push((self.loads.len(), change));
        }
    }

    /// Publishes the next load. It replaces only one copy of a duplicated key.
    fn publish(&mut self) {
        let Some((_, load)) = self.loads.get(self.shown + 1) else { return };
        (self.shown, self.stale) = (self.shown + 1, self.doris.clone());
        for (key, row) in load {
            let copies = self.doris.entry(*key).or_default();
            if copies.len() > 1 {
                copies.pop();
            } else {
                *copies = row.iter().copied().collect();
                self.damaged.remove(key);
            }
        }
    }

    pub(crate) fn damage(&mut self) {
        let key = self.rng.u8(..KEYS);
        let earlier = self.shown.saturating_sub(self.rng.usize(1..4));
        let old = self.truth(earlier, key);
        let copies = self.doris.entry(key).or_default();
        match (copies.len(), self.rng.u8(..4)) {
            (_, 0) => *copies = old,
            (0, _) => copies.push([u32::MAX, 0]),
            (1 | 2, 1) => copies.push(copies[0]),
            (_, 2) => copies.clear(),
            _ => copies[0][1] = u32::MAX,
        }
        self.damaged.insert(key);
        self.was_damaged = true;
    }
}
