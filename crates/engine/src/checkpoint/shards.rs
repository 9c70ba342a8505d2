//! Keeps a checkpoint with many shards small. The shards' load and target entries are nearly identical, so the
//! checkpoint stores one representative, and a separate state value lists how the others differ.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Backend, RECORD, Store, StoreError, decode, encode};
use crate::delivery::{EpochRecord, LoadId, LoadRecord, TargetChange, TargetNo};

const REPEATS: &str = "record_shards";
/// The number of preceding target changes to search for a duplicate. Shards from different tables may be interleaved.
const LOOK_BACK: usize = 16;

/// The per-shard fields of a load: target, part number, first and last sequence number, and row count.
type Part = (TargetNo, u16, i64, i64, u64);

/// The duplicate entries omitted from a checkpoint, keyed by the index of the entry that represents them.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Repeats {
    loads: BTreeMap<usize, Vec<Part>>,
    targets: BTreeMap<usize, Vec<TargetNo>>,
    /// Whether a `Repeats` value is already stored. If so, every checkpoint must overwrite it.
    #[serde(skip)]
    replaces: bool,
}

fn is_repeat(load: &LoadRecord, of: &LoadRecord) -> bool {
    // Destructure without `..`, so that adding a field causes a compile error here.
    let LoadRecord { id, label, txn, seq: _, rows: _, mode, end, more, staged } = load;
    (label, id.epoch, txn, mode, end, more, staged)
        == (&of.label, of.id.epoch, &of.txn, &of.mode, &of.end, &of.more, &of.staged)
}

impl Repeats {
    fn is_stored(&self) -> bool {
        self.replaces || !self.loads.is_empty()
    }

    /// The values to write with the checkpoint.
    pub(super) fn values(&self) -> Result<Vec<(String, String)>, StoreError> {
        if self.is_stored() { Ok(vec![encode(REPEATS, self)?]) } else { Ok(Vec::new()) }
    }

    /// The omitted targets whose change equals the checkpoint's change at index `at`.
    pub(super) fn targets_like(&self, at: usize) -> &[TargetNo] {
        self.targets.get(&at).map_or(&[], Vec::as_slice)
    }

    fn take_loads(&mut self, loads: &[LoadRecord]) -> Vec<LoadRecord> {
        let mut kept = Vec::new();
        let mut last_of = BTreeMap::<&str, usize>::new();
        for load in loads {
            let is_same = |at: &usize| kept.get(*at).is_some_and(|kept| is_repeat(load, kept));
            if let Some(at) = last_of.get(&*load.label).copied().filter(is_same) {
                self.loads.entry(at).or_default().push((
                    load.id.target,
                    load.id.part,
                    load.seq.0,
                    load.seq.1,
                    load.rows,
                ));
            } else {
                last_of.insert(&load.label, kept.len());
                kept.push(load.clone());
            }
        }
        kept
    }

    fn take_targets(&mut self, changes: &[TargetChange]) -> Vec<TargetChange> {
        let mut kept: Vec<TargetChange> = Vec::new();
        for change in changes {
            let mut recent = kept.iter().enumerate().rev().take(LOOK_BACK);
            match recent.find(|(_, kept)| (&kept.previous, &kept.next) == (&change.previous, &change.next)) {
                Some((at, _)) => self.targets.entry(at).or_default().push(change.target),
                None => kept.push(change.clone()),
            }
        }
        kept
    }

    fn put_back(self, record: &mut EpochRecord) -> Option<()> {
        for (at, parts) in self.loads {
            let like = record.loads.get(at)?.clone();
            record.loads.extend(parts.into_iter().map(|(target, part, first, last, rows)| LoadRecord {
                id: LoadId { target, part, ..like.id },
                seq: (first, last),
                rows,
                ..like.clone()
            }));
        }
        for (at, targets) in self.targets {
            let like = record.targets.get(at)?.clone();
            record.targets.extend(targets.into_iter().map(|target| TargetChange { target, ..like.clone() }));
        }
        record.loads.sort_by_key(|load| load.id);
        record.targets.sort_by_key(|change| change.target);
        Some(())
    }
}

impl<B: Backend + ?Sized> Store<B> {
    /// Splits a checkpoint into a deduplicated checkpoint and the list of omitted entries.
    pub(super) fn compact(&self, record: &EpochRecord) -> Result<(EpochRecord, Repeats), StoreError> {
        let mut repeats = Repeats { replaces: self.backend.value(REPEATS)?.is_some(), ..Repeats::default() };
        let loads = repeats.take_loads(&record.loads);
        let targets = if repeats.is_stored() { repeats.take_targets(&record.targets) } else { record.targets.clone() };
        let previous = record.previous.clone();
        let next = record.next.clone();
        let xa = record.xa.clone();
        let ties = record.ties.clone();
        Ok((EpochRecord { previous, next, targets, loads, ties, xa, ..*record }, repeats))
    }
}

/// Reads the checkpoint, and restores the entries that were omitted as duplicates.
pub(super) fn read_record(values: &BTreeMap<String, String>) -> Result<Option<EpochRecord>, StoreError> {
    let Some(mut record) = values.get(RECORD).map(|text| decode(RECORD, text)).transpose()? else { return Ok(None) };
    if let Some(text) = values.get(REPEATS) {
        decode::<Repeats>(REPEATS, text)?.put_back(&mut record).ok_or_else(|| StoreError::Corrupt {
            key: REPEATS.to_owned(),
            reason: "it does not belong to the checkpoint".to_owned(),
        })?;
    }
    Ok(Some(record))
}

#[cfg(test)]
#[allow(clippy::arithmetic_side_effects, reason = "an overflow in a test is a failure")]
mod tests {
    use super::*;
    use crate::checkpoint::{MemoryBackend, StoredState, StoredTarget};
    use crate::delivery::{LoadEnd, TargetState, XaChange};
    use crate::key::KeyRange;
    use crate::offset::TargetOffset;
    use millstream_doris_sink::Mode;

    fn at(n: u64) -> TargetOffset {
        let gtids = format!("3e11fa47-71ca-11e1-9e33-c80aa9429562:1-{n}");
        TargetOffset::boundary(gtids.parse::<millstream_binlog::GtidSet>().unwrap())
    }

    fn store(targets: u32) -> Store<MemoryBackend> {
        let mut state = StoredState::new(1, "u".to_owned(), "n".to_owned());
        state.targets.extend((0..targets).map(|no| StoredTarget {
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
        store
    }

    /// A checkpoint whose targets cycle through `tables` tables. Every hundredth target has an unfinished snapshot, and
    /// every seventh starts the epoch with a position of its own.
    fn record(epoch: u64, targets: u32, tables: u32) -> EpochRecord {
        let done =
            |no: u32| vec![KeyRange { lo: None, hi: no.is_multiple_of(100).then(|| no.to_be_bytes().to_vec().into()) }];
        let state = |no, ahead| TargetState { ahead, done: done(no), may_hold_more: false };
        let change = |no: u32| TargetChange {
            target: TargetNo(no),
            previous: state(no, no.is_multiple_of(7).then(|| at(epoch))),
            next: state(no, None),
        };
        let load = |no: u32| LoadRecord {
            id: LoadId { epoch, target: TargetNo(no), part: 0 },
            label: format!("ms1_0000000000000001_{}_1_{epoch}_0", no % tables),
            txn: u64::from(no % tables) + 1,
            seq: ((500 << 44) + i64::from(no), (501 << 44) + i64::from(no) + epoch.cast_signed()),
            rows: u64::from(no),
            mode: Mode::Upsert,
            end: LoadEnd { coordinate: at(epoch + 1), done: done(no) },
            more: false,
            staged: false,
        };
        let loads = (0..targets).map(load).collect();
        let targets = (0..targets).map(change).collect();
        let previous = at(epoch);
        let next = at(epoch + 1);
        let xa = XaChange::default();
        EpochRecord {
            epoch,
            era: 0,
            committed: false,
            previous,
            next,
            targets,
            loads,
            ties: Vec::new(),
            output_bytes: None,
            xa,
        }
    }

    #[test]
    fn a_checkpoint_of_two_tables_with_1000_shards_each_is_below_200_kb_and_reads_back() {
        let mut store = store(2000);
        let held = EpochRecord { loads: Vec::new(), ..record(2, 2000, 2) };
        for record in [record(1, 2000, 2), held, record(3, 2000, 2), record(4, 1, 1)] {
            store.write_record(0, &record).unwrap();
            store.mark_committed(0, record.epoch).unwrap();
            let values = store.backend.read().unwrap();
            let bytes = values[RECORD].len() + values[REPEATS].len();
            assert!(bytes < 200_000, "{bytes} bytes");
            let state = store.read().unwrap().unwrap();
            let reached = store.reached().unwrap();
            assert!(record.targets.iter().zip(&state.targets).all(|(change, target)| change.next == target.state));
            assert!(record.loads.iter().all(|load| reached[&load.id.target].number == load.seq.1));
            assert!(state.record == Some(EpochRecord { committed: true, ..record }));
        }
    }

    #[test]
    fn busy_shards_share_a_write_and_keep_sequence_numbers_when_idle() {
        let mut store = store(60);
        let mut expected = BTreeMap::new();
        let mut write = |store: &mut Store<MemoryBackend>, record: EpochRecord| {
            let before = store.backend.read().unwrap();
            store.write_record(0, &record).unwrap();
            expected.extend(record.loads.iter().map(|load| (load.id.target, load.seq.1)));
            let reached = store.reached().unwrap();
            assert!(expected.iter().all(|(target, last)| reached[target].number == *last), "{}", record.epoch);
            let after = store.backend.read().unwrap();
            after.iter().filter(|(key, text)| super::super::state::is_target(key) && before[*key] != **text).count()
        };
        assert_eq!(write(&mut store, record(1, 60, 1)), 60);
        // Only the first shard's entry is rewritten. The other shards' changes duplicate it, so they need no write.
        assert_eq!(write(&mut store, record(2, 60, 1)), 1);
        assert_eq!(write(&mut store, EpochRecord { loads: Vec::new(), ..record(3, 60, 1) }), 0);
        assert_eq!(write(&mut store, record(4, 40, 1)), 1);
        // Too many shards are idle now, so their 50 entries are rewritten. So are those of the first shard and shard 7,
        // whose changes are not duplicates.
        assert_eq!(write(&mut store, record(5, 10, 1)), 50 + 2);
        assert_eq!(write(&mut store, record(6, 40, 1)), 1);

        let why = crate::checkpoint::Quarantine { at: at(6), reason: String::new(), since: 0 };
        let (target, last) = store.target(TargetNo(5)).unwrap();
        let quarantined = StoredTarget { state: TargetState::default(), quarantine: Some(why), ..target };
        store.backend.write(&[crate::checkpoint::targets::encode_target(&quarantined, last).unwrap()]).unwrap();
        let mut moved = record(7, 30, 1);
        moved.loads.retain(|load| load.id.target != TargetNo(9));
        moved.targets[9].next.may_hold_more = true;
        moved.loads.remove(5);
        moved.targets.remove(5);
        write(&mut store, moved);
        write(&mut store, record(8, 0, 1));
        assert_eq!(store.backend.value(super::super::record::SHARDS_LAST).unwrap().as_deref(), Some("[]"));
    }

    #[test]
    fn a_detached_shard_keeps_its_sequence_number_however_often_it_is_stored() {
        use crate::checkpoint::{DetachedTable, DetachedTarget, TableNotes, TableWrite};
        let mut store = store(60);
        let no = TargetNo(9);
        for epoch in [1, 2] {
            store.write_record(0, &record(epoch, 60, 1)).unwrap();
        }
        let last = store.reached().unwrap()[&no].number;
        let target = store.target(no).unwrap().0;
        let mut table = DetachedTable::new(
            &target.source,
            Vec::new(),
            TableNotes::default(),
            crate::checkpoint::Trigger::other("RENAME TABLE"),
        );
        table.add(DetachedTarget {
            no,
            sink: target.sink.clone(),
            mode: target.mode,
            at: at(2),
            quarantine: None,
            unfinished: None,
            last: None,
        });
        for _ in 0..2 {
            store
                .write_table(0, &TableWrite::Released { renewal: Box::new(table.clone()), leftovers: Vec::new() })
                .unwrap();
            assert_eq!(
                store.detached_table(&table.name.database, &table.name.table).unwrap().unwrap().detached[0].last,
                Some(last)
            );
        }
    }

    #[test]
    fn a_checkpoint_without_shared_loads_is_stored_whole() {
        let mut store = store(50);
        store.write_record(0, &record(1, 50, 50)).unwrap();
        let values = store.backend.read().unwrap();
        assert_eq!(values.get(REPEATS), None);
        assert!(decode::<EpochRecord>(RECORD, &values[RECORD]).unwrap() == record(1, 50, 50));
    }
}
