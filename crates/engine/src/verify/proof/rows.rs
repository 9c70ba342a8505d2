//! The ledger for comparing individual rows, after checksums have differed. It holds the hash or the values of each
//! row.
//!
//! Every change since before the first read is applied on top of the rows that were read. The read may already include
//! some of these changes, but the last change to a key determines its value either way. The source's key order is
//! therefore not needed.

use std::collections::BTreeMap;

use millstream_doris_sink::internal::verify::{RowHash, RowText, SinkKey, SinkRange, StoredRow};

use super::ranges::find;
use super::{Change, Ledger, LoadNo, SourceRow, Tally, Window};

/// What the ledger stores for a row: its hash or its values.
pub(super) trait Value: Clone + PartialEq {
    /// `None` if no usable value can be derived from `text`.
    fn of(text: RowText) -> Option<Self>;
    /// Returns the value after an update whose row image may lack columns.
    fn patched(&self, by: &Self) -> Self;
}

impl Value for RowHash {
    fn of(text: RowText) -> Option<Self> {
        text.is_whole().then(|| text.hash())
    }

    fn patched(&self, by: &Self) -> Self {
        *by
    }
}

impl Value for RowText {
    fn of(text: RowText) -> Option<Self> {
        Some(text)
    }

    fn patched(&self, by: &Self) -> Self {
        Self::patched(self, by)
    }
}

#[derive(Clone, Default, PartialEq)]
enum State<V> {
    #[default]
    Absent,
    Row(V),
    /// The row exists but its value is unknown, so it matches nothing.
    Unknown,
}

impl<V: Value> State<V> {
    fn then(&self, next: &Self) -> Self {
        match (self, next) {
            (Self::Row(row), Self::Row(by)) => Self::Row(row.patched(by)),
            _ => next.clone(),
        }
    }
}

struct History<V> {
    read: State<V>,
    optional: bool,
    /// Whether several source rows map to this key. Doris can hold only one of them.
    shared: bool,
    /// The key's changes, in load order.
    changes: Vec<(LoadNo, State<V>)>,
}

impl<V> Default for History<V> {
    fn default() -> Self {
        Self { read: State::Absent, optional: false, shared: false, changes: Vec::new() }
    }
}

impl<V: Value> History<V> {
    fn at(&self, load: LoadNo) -> State<V> {
        let changes = self.changes.iter().take_while(|(of, _)| *of <= load);
        changes.fold(self.read.clone(), |state, (_, change)| state.then(change))
    }

    /// Compares the key's rows in Doris with its history. Returns `None` if they differ.
    fn judge(&self, stored: &[StoredRow<V>], window: &Window, kept_up_to: Option<i64>) -> Option<Tally> {
        if self.shared && self.changes.is_empty() && !self.optional {
            return None;
        }
        let shown = match stored {
            [] => Some(State::Absent),
            [row] => Some(State::Row(row.value.clone())),
            _ => None,
        };
        let none = Tally::default();
        if shown.is_some_and(|shown| window.clone().any(|load| self.at(load) == shown)) {
            return Some(Tally { equal: u64::from(!stored.is_empty()), ..none });
        }
        // Once the stream has written or deleted a row, the row must match: no setting can explain an extra or missing
        // row any more.
        if self.changes.first().is_some_and(|(load, _)| load <= window.start()) {
            return None;
        }
        let is_kept = |row: &StoredRow<V>| kept_up_to.is_some_and(|up_to| row.seq <= Some(up_to));
        if self.read == State::Absent {
            stored.iter().all(is_kept).then_some(Tally { kept: 1, ..none })
        } else {
            (self.optional && stored.is_empty()).then_some(Tally { omitted: 1, ..none })
        }
    }
}

pub(super) struct RowLedger<V> {
    /// The tracked key ranges. If empty, only the entries of `keys` are tracked.
    ranges: Vec<SinkRange>,
    keys: BTreeMap<SinkKey, History<V>>,
    /// Whether the source is still being read. Doris is never compared against the intermediate states of that period,
    /// so each key's changes are collapsed into one.
    reading: bool,
}

impl<V: Value> RowLedger<V> {
    pub(super) fn new(ranges: &[SinkRange], keys: &[SinkKey]) -> Self {
        let keys = keys.iter().map(|key| (key.clone(), History::default())).collect();
        Self { ranges: ranges.to_vec(), keys, reading: true }
    }

    pub(super) fn ranges(&self) -> &[SinkRange] {
        &self.ranges
    }

    pub(super) fn read(&mut self, rows: Vec<SourceRow<V>>) {
        for SourceRow { key, value, optional } in rows {
            if self.wants(&key, None) {
                let history = self.keys.entry(key).or_default();
                history.shared = history.read != State::Absent;
                history.read = State::Row(value);
                history.optional = optional;
            }
        }
    }

    /// Drops the highest keys until at most `most` remain.
    pub(super) fn shrink(&mut self, most: usize) {
        if self.keys.len() <= most {
            return;
        }
        while self.keys.len() > most {
            self.keys.pop_last();
        }
        let last = self.keys.last_key_value().map(|(key, _)| key.clone());
        self.ranges.retain(|range| range.lo < last);
        if let Some(range) = self.ranges.last_mut() {
            range.hi = last;
        }
    }

    /// Called once the stream has passed the high watermark of all reads.
    pub(super) const fn complete(&mut self) {
        self.reading = false;
    }

    pub(super) fn row_at(&self, key: &SinkKey, load: LoadNo) -> Option<V> {
        if let State::Row(row) = self.keys.get(key)?.at(load) { Some(row) } else { None }
    }

    /// Compares a range with its rows in Doris. Returns the keys that differ, and counts the others.
    pub(super) fn judge(
        &self,
        range: &SinkRange,
        stored: &[StoredRow<V>],
        window: &Window,
        kept_up_to: Option<i64>,
    ) -> (Tally, Vec<SinkKey>) {
        let mut both: BTreeMap<_, &[_]> = self.keys.range(range.bounds()).map(|(key, _)| (key, &[][..])).collect();
        both.extend(stored.chunk_by(|a, b| a.key == b.key).filter_map(|rows| Some((&rows.first()?.key, rows))));
        let mut tally = Tally::default();
        let mut differing = Vec::new();
        let unseen = History::default();
        for (key, rows) in both {
            match self.keys.get(key).unwrap_or(&unseen).judge(rows, window, kept_up_to) {
                Some(counted) => tally.add(counted),
                None => differing.push(key.clone()),
            }
        }
        (tally, differing)
    }
}

impl<V: Value> Ledger for RowLedger<V> {
    const NEEDS_ORDER: bool = false;

    fn wants(&self, key: &SinkKey, _: Option<&[u8]>) -> bool {
        if self.ranges.is_empty() { self.keys.contains_key(key) } else { find(&self.ranges, key).is_some() }
    }

    fn apply(&mut self, Change { load, key, after, .. }: Change<'_>) {
        let state = after.map_or(State::Absent, |text| V::of(text).map_or(State::Unknown, State::Row));
        let changes = &mut self.keys.entry(key.clone()).or_default().changes;
        match changes.last_mut() {
            Some(last) if self.reading || last.0 == load => *last = (load, last.1.then(&state)),
            _ => changes.push((load, state)),
        }
    }
}
