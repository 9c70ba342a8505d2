//! Stores large GTID sets only once. Every load and target has its own position, but the positions differ very little,
//! so each is stored as a reference to a base set plus the additional GTIDs.
//!
//! The reference is a GTID with a reserved UUID, whose transaction number identifies the base.

use std::collections::BTreeMap;

use millstream_binlog::{Gtid, GtidSet};

use crate::checkpoint::{Backend, StoreError, StoredState, decode, encode};
use crate::delivery::{EpochRecord, SourceOffset, TargetOffset};

const BASE: &str = "gtid_base/";
const REFERENCE: &str = "6d696c6c-7374-7265-616d-2d6261736521:";
/// A set with at most this many intervals is stored inline.
const SMALL: usize = 32;

fn is_small(set: &GtidSet) -> bool {
    set.iter().nth(SMALL).is_none()
}

fn reference(number: u64) -> Result<Gtid, StoreError> {
    format!("{REFERENCE}{number}").parse().map_err(|_| damaged(number))
}

fn damaged(number: impl core::fmt::Display) -> StoreError {
    StoreError::Corrupt { key: format!("{BASE}{number}"), reason: "it is missing or is not a GTID set".to_owned() }
}

/// All positions in a checkpoint.
pub(super) fn places(record: &mut EpochRecord) -> impl Iterator<Item = &mut TargetOffset> {
    let targets =
        record.targets.iter_mut().flat_map(|change| [&mut change.previous.ahead, &mut change.next.ahead]).flatten();
    [&mut record.previous, &mut record.next]
        .into_iter()
        .chain(targets)
        .chain(record.loads.iter_mut().map(|load| &mut load.end.coordinate))
}

/// The stored base GTID sets, indexed by base number.
#[derive(Debug, Default)]
pub(super) struct Bases(BTreeMap<u64, GtidSet>);

/// The base sets to add and remove. They must be written atomically with the positions that refer to the bases.
#[derive(Default)]
pub(super) struct Changes {
    pub(super) batch: Vec<(String, String)>,
    pub(super) remove: Vec<String>,
}

impl Bases {
    pub(super) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    fn read(values: &BTreeMap<String, String>) -> Result<Self, StoreError> {
        let stored = values.iter().filter_map(|(key, text)| Some((key, key.strip_prefix(BASE)?, text)));
        let base = |(key, number, text): (&String, &str, &String)| {
            number.parse().ok().zip(decode::<String>(key, text)?.parse().ok()).ok_or_else(|| damaged(number))
        };
        stored.map(base).collect::<Result<_, _>>().map(Self)
    }

    /// Replaces large GTID sets by references to bases. `self` must be discarded if the returned changes are not
    /// written.
    pub(super) fn shrink<'p>(
        &mut self,
        backend: &(impl Backend + ?Sized),
        places: impl Iterator<Item = &'p mut TargetOffset>,
    ) -> Result<Changes, StoreError> {
        let mut large: Vec<&mut GtidSet> = places.filter_map(gtids).filter(|set| !is_small(set)).collect();
        let mut distinct: Vec<GtidSet> = Vec::new();
        for set in &large {
            if !distinct.contains(set) {
                distinct.push((**set).clone());
            }
        }
        let mut changes = Changes::default();
        if distinct.iter().any(|set| self.beyond(set).is_none()) {
            self.renew(&backend.read()?, &distinct, &mut changes)?;
        }
        for whole in &distinct {
            let Some((number, mut small)) = self.beyond(whole) else { continue };
            small.insert(reference(number)?);
            large.extract_if(.., |set| **set == *whole).for_each(|set| set.clone_from(&small));
        }
        Ok(changes)
    }

    /// Finds a base that is a subset of `set` and lacks only a few intervals. Returns the base number and those
    /// intervals.
    fn beyond(&self, set: &GtidSet) -> Option<(u64, GtidSet)> {
        self.0.iter().rev().filter(|(_, base)| set.is_superset(base)).find_map(|(number, base)| {
            let mut rest = set.clone();
            rest.subtract(base);
            is_small(&rest).then_some((*number, rest))
        })
    }

    /// Removes unreferenced bases, and adds a base for each of `sets` that has no suitable one.
    fn renew(
        &mut self,
        values: &BTreeMap<String, String>,
        sets: &[GtidSet],
        changes: &mut Changes,
    ) -> Result<(), StoreError> {
        *self = Self::read(values)?;
        let mut number = self.0.keys().next_back().copied().unwrap_or(0);
        let behind = values.values().flat_map(|text| text.split(REFERENCE).skip(1));
        let used: Vec<u64> =
            behind.filter_map(|text| text.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()).collect();
        changes.remove.extend(
            self.0.extract_if(.., |number, _| !used.contains(number)).map(|(number, _)| format!("{BASE}{number}")),
        );
        for set in sets {
            if self.beyond(set).is_none() {
                number = number.saturating_add(1);
                changes.batch.push(encode(&format!("{BASE}{number}"), &set.to_string())?);
                self.0.insert(number, set.clone());
            }
        }
        Ok(())
    }
}

fn gtids(place: &mut TargetOffset) -> Option<&mut GtidSet> {
    if let SourceOffset::Gtids(set) = &mut place.passed { Some(set) } else { None }
}

/// Expands the base references in a state that was read from `values`.
pub(super) fn expand(state: &mut StoredState, values: &BTreeMap<String, String>) -> Result<(), StoreError> {
    let bases = Bases::read(values)?;
    let ours = reference(1)?.tsid;
    let targets = state.targets.iter_mut().filter_map(|target| target.state.ahead.as_mut());
    // Equal GTID sets share their memory.
    let mut known: Vec<(GtidSet, GtidSet)> = Vec::new();
    for set in state.record.iter_mut().flat_map(places).chain(targets).chain([&mut state.stream]).filter_map(gtids) {
        let Some((_, number, _)) = set.iter().find(|(tsid, ..)| *tsid == ours) else { continue };
        if let Some((_, whole)) = known.iter().find(|(small, _)| small == set) {
            set.clone_from(whole);
            continue;
        }
        let mut whole = bases.0.get(&number).ok_or_else(|| damaged(number))?.clone();
        for (tsid, start, end) in set.iter().filter(|(tsid, ..)| *tsid != ours) {
            whole.insert_interval(tsid, start, end);
        }
        known.push((core::mem::replace(set, whole.clone()), whole));
    }
    Ok(())
}

#[cfg(test)]
#[allow(clippy::arithmetic_side_effects, reason = "an overflow in a test is a failure")]
mod tests {
    use super::*;
    use crate::checkpoint::{MemoryBackend, Store, StoredTarget};
    use crate::delivery::{TargetChange, TargetNo, TargetState, XaChange};
    use millstream_doris_sink::Mode;

    const SERVER: &str = "3e11fa47-71ca-11e1-9e33-c80aa9429562";

    fn with_gaps(gaps: u64) -> TargetOffset {
        let numbers: Vec<String> = (0..gaps).map(|n| (2 * n + 1).to_string()).collect();
        TargetOffset::boundary(format!("{SERVER}:{}", numbers.join(":")).parse::<GtidSet>().unwrap())
    }

    #[test]
    fn large_gtid_set_is_shared_between_stored_positions() {
        let mut state = StoredState::new(1, "u".to_owned(), "n".to_owned());
        state.targets.extend((0..100).map(|no| StoredTarget {
            target: TargetNo(no),
            source: Default::default(),
            sink: Default::default(),
            mode: Mode::Upsert,
            state: Default::default(),
            quarantine: None,
            emptying: false,
        }));
        let mut store = Store::new(MemoryBackend::default());
        store.create(&state).unwrap();
        for epoch in 1..20 {
            let previous = with_gaps(3000 + epoch * 20);
            let next = with_gaps(3020 + epoch * 20);
            let behind = TargetState { ahead: Some(previous.clone()), ..TargetState::default() };
            // The first target's position advances only in the first epoch.
            let change = |no| TargetChange { target: TargetNo(no), previous: behind.clone(), next: behind.clone() };
            let targets = (u32::from(epoch > 1)..100).map(change).collect();
            let loads = Vec::new();
            let xa = XaChange::default();
            let record = EpochRecord {
                epoch,
                era: 0,
                committed: true,
                previous,
                next,
                targets,
                loads,
                ties: Vec::new(),
                output_bytes: None,
                xa,
            };
            store.write_record(0, &record).unwrap();
            store.mark_committed(0, epoch).unwrap();
            let read = store.read().unwrap().unwrap();
            assert!(read.stream == record.next && read.record == Some(record) && read.targets[99].state == behind);
            assert!(read.targets[0].state.ahead == Some(with_gaps(3020)));
            let bytes: usize = store.backend.read().unwrap().values().map(String::len).sum();
            assert!(bytes < 12 * read.stream.passed.to_string().len(), "{bytes} bytes in epoch {epoch}");
            if epoch % 7 == 0 {
                store = Store::new(store.into_backend());
            }
        }
    }

    #[test]
    fn a_stored_state_opens_unless_its_base_is_lost() {
        let values = [
            ("format", "7"),
            ("pipeline", r#""0000000000000001""#),
            ("replica_uuid", r#""u""#),
            ("name", r#""n""#),
            ("era", "3"),
            ("gtid_base/7", r#""3e11fa47-71ca-11e1-9e33-c80aa9429562:1:3""#),
            ("stream", r#"{"gtids":"6d696c6c-7374-7265-616d-2d6261736521:7,3e11fa47-71ca-11e1-9e33-c80aa9429562:5"}"#),
        ];
        let mut store = Store::new(MemoryBackend::default());
        store.backend.write(&values.map(|(key, text)| (key.to_owned(), text.to_owned()))).unwrap();
        assert_eq!(store.read().unwrap().unwrap().stream, with_gaps(3));
        store.backend.apply(&[], &["gtid_base/7".to_owned()]).unwrap();
        assert!(matches!(store.read(), Err(StoreError::Corrupt { .. })));
    }
}
