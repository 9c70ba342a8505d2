//! Builds the [`BinlogFingerprint`] that is stored with each checkpoint. It describes the binlog read so far, and has
//! MariaDB's GTID states.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use millstream_binlog::{Gtid, MariaGtid, MariaGtidList, Position};

use crate::delivery::{EpochRecord, SourceOffset, TargetOffset, TxnId};
use crate::offset::history::{BinlogFingerprint, Fingerprint, GtidsAt, ReadPosition, table_map_time};

/// The maximum number of positions whose MariaDB GTID states are kept in memory. Many are needed only while an XA
/// transaction stays prepared for a long time.
const MAX_POSITIONS: usize = 20_000;

#[derive(Clone, Copy)]
pub(super) enum Id {
    MySql(Option<Gtid>),
    MariaDb(MariaGtid),
}

/// A form of [`Fingerprint`] that is cheap to build for every transaction. `time` is 0 until it is known.
#[derive(Clone, Copy)]
struct Seen {
    id: Id,
    time: u64,
    offset: u64,
}

#[derive(Default)]
pub(crate) struct HistoryTracker {
    /// The binlog position and fingerprint as of the last closed epoch.
    closed: BinlogFingerprint,
    /// The position and fingerprint at the last call of `settle`. `latest` may be newer.
    now: BinlogFingerprint,
    /// The file that is being read, and its creation time.
    file: Option<(Arc<str>, u32)>,
    open: Option<Seen>,
    /// The last complete transaction in that file.
    latest: Option<Seen>,
    /// MariaDB's GTID state after the last complete transaction, if it is known.
    state: Option<MariaGtidList>,
    positions: BTreeMap<Position, GtidsAt>,
    /// Positions whose GTID states are kept because a table's stored state may refer to them, even if no checkpoint
    /// does.
    pinned: BTreeSet<Position>,
    /// Whether `closed` has GTID states that are not stored yet.
    is_unsaved: bool,
}

impl HistoryTracker {
    /// Creates a tracker that continues from the `stored` binlog fingerprint, for a stream that begins at `begin`.
    pub(crate) fn new(stored: BinlogFingerprint, begin: &SourceOffset) -> Self {
        let positions: BTreeMap<_, _> = stored.gtids.iter().map(|at| (at.position.clone(), at.clone())).collect();
        let state = begin.place().and_then(|begin| positions.get(&begin.position)?.state.parse().ok());
        let now = BinlogFingerprint { gtids: Vec::new(), ..stored.clone() };
        let pinned = positions.keys().cloned().collect();
        Self { closed: stored, now, state, positions, pinned, ..Self::default() }
    }

    /// Creates the tracker of a second stream, which begins at `begin`.
    pub(super) fn fork(&self, begin: &SourceOffset) -> Self {
        Self {
            state: begin.place().and_then(|begin| self.positions.get(&begin.position)?.state.parse().ok()),
            ..Self::default()
        }
    }

    /// Exchanges the active stream with that of `other`. The noted positions stay here.
    pub(super) const fn switch(&mut self, other: &mut Self) {
        core::mem::swap(&mut self.now, &mut other.now);
        core::mem::swap(&mut self.file, &mut other.file);
        core::mem::swap(&mut self.open, &mut other.open);
        core::mem::swap(&mut self.latest, &mut other.latest);
        core::mem::swap(&mut self.state, &mut other.state);
    }

    /// Records the name and creation time of a binlog file when its FORMAT_DESCRIPTION event is read.
    pub(super) fn file_begins(&mut self, at: &Position, created: u32) {
        if self.file.as_ref().is_none_or(|(file, _)| *file != at.file) {
            self.latest = None;
            self.file = Some((Arc::clone(&at.file), created));
        }
    }

    /// Sets the GTID state from a file's GTID_LIST, if it was unknown at startup.
    pub(super) fn state_is(&mut self, state: MariaGtidList) {
        self.state.get_or_insert(state);
    }

    #[inline]
    pub(super) const fn begin(&mut self, id: Id, time: u64, offset: u64) {
        self.open = Some(Seen { id, time, offset });
    }

    #[inline]
    pub(super) fn table_map(&mut self, timestamp: u32) {
        if let Some(open) = self.open.as_mut().filter(|open| open.time == 0) {
            open.time = table_map_time(timestamp);
        }
    }

    #[inline]
    pub(super) fn commit(&mut self) {
        let Some(seen) = self.open.take() else { return };
        if let (Id::MariaDb(gtid), Some(state)) = (seen.id, &mut self.state) {
            state.insert(gtid);
        }
        if seen.time != 0 {
            self.latest = Some(seen);
        }
    }

    /// Remembers the GTIDs of the stream's current position, which is about to be stored.
    pub(super) fn note(&mut self, here: &TargetOffset) {
        let Some(state) = self.state.as_ref().map(ToString::to_string) else { return };
        if let Some(position) = here.passed.place().map(|place| place.position.clone()) {
            self.positions.entry(position.clone()).or_insert_with(|| GtidsAt {
                position,
                state: state.clone(),
                next: None,
            });
        }

        if let (Some(position), Some(Seen { id: Id::MariaDb(gtid), .. })) = (open_at(here), self.open) {
            let at = GtidsAt { position: position.clone(), state, next: Some(gtid.to_string()) };
            self.positions.insert(position.clone(), at);
        }
    }

    /// Records the GTID state after the open transaction. Returns the fingerprint that must be stored before a table's
    /// state refers to `end`.
    pub(crate) fn note_end(&mut self, end: &TargetOffset) -> Option<BinlogFingerprint> {
        let mut state = self.state.clone()?;
        let position = end.passed.place()?.position.clone();
        let Id::MariaDb(gtid) = self.open?.id else { return None };

        state.insert(gtid);
        let at = GtidsAt { position: position.clone(), state: state.to_string(), next: None };
        self.positions.insert(position.clone(), at.clone());
        self.pinned.insert(position);
        self.closed.gtids.push(at);
        Some(self.closed.clone())
    }

    /// Records the GTID state of the position at which a new table begins: before or after the open transaction.
    pub(super) fn note_beginning(&mut self, at: &SourceOffset, is_before: bool) {
        let Some((mut state, place)) = self.state.clone().zip(at.place()) else { return };
        if !is_before && let Some(Seen { id: Id::MariaDb(gtid), .. }) = self.open {
            state.insert(gtid);
        }

        let position = place.position.clone();
        let at = GtidsAt { position: position.clone(), state: state.to_string(), next: None };
        self.closed.gtids.push(self.positions.entry(position.clone()).or_insert(at).clone());
        self.pinned.insert(position);
        self.is_unsaved = true;
    }

    /// The fingerprint that must be stored before a new table is added, unless it is.
    pub(crate) fn take_unsaved(&mut self) -> Option<BinlogFingerprint> {
        core::mem::take(&mut self.is_unsaved).then(|| self.closed.clone())
    }

    /// The binlog fingerprint for a stream that has read up to `position`, without GTID states.
    pub(crate) fn at(&self, position: Option<&Position>) -> BinlogFingerprint {
        let Some((file, created)) = &self.file else { return self.now.clone() };
        let Some(position) = position else { return self.now.clone() };

        // After a restart, the stream reads part of the binlog again. The fingerprint must not move backward then.
        let is_new = self.now.read.as_ref().is_none_or(|read| read.position < *position);
        if !is_new || *file != position.file {
            return self.now.clone();
        }

        let earlier = self.now.read.as_ref().filter(|read| read.position.file == position.file);
        let last_offset = self.latest.map(|seen| seen.offset).or_else(|| earlier?.last_offset);
        BinlogFingerprint {
            read: Some(ReadPosition { position: position.clone(), created: *created, last_offset }),
            last: self.latest.map(fingerprint).or_else(|| self.now.last.clone()),
            gtids: Vec::new(),
        }
    }

    /// Updates `now` to `position`. Call this before the stream moves to the next binlog file.
    pub(super) fn settle(&mut self, position: Option<&Position>) {
        self.now = self.at(position);
    }

    /// Records that an epoch was closed at `end`. `position` is the same point as a file and offset on the current
    /// server.
    pub(super) fn close(&mut self, end: &TargetOffset, position: Option<&Position>) {
        self.note(end);
        self.settle(position);
        self.closed = BinlogFingerprint { gtids: core::mem::take(&mut self.closed.gtids), ..self.now.clone() };
    }

    /// Returns the binlog fingerprint and GTID states to store with the closed epoch's checkpoint. `others` are the
    /// positions of targets that the checkpoint does not list.
    pub(crate) fn checkpoint<'a>(
        &mut self,
        record: &'a EpochRecord,
        others: impl Iterator<Item = &'a TargetOffset>,
    ) -> BinlogFingerprint {
        if self.state.is_none() {
            return self.closed.clone();
        }

        let targets = record.targets.iter().flat_map(|change| [&change.previous.ahead, &change.next.ahead]).flatten();
        let loads = record.loads.iter().map(|load| &load.end.coordinate);
        let offsets = [&record.previous, &record.next].into_iter().chain(targets).chain(loads).chain(others);
        let position = |offset: &'a SourceOffset| offset.place().map(|place| &place.position);
        let mut needed: BTreeSet<&Position> =
            offsets.flat_map(|at| [position(&at.passed), open_at(at)]).flatten().collect();
        needed.extend(
            [&record.xa.previous, &record.xa.next].into_iter().filter_map(|xa| position(xa.read_from.as_ref()?)),
        );

        let excess = self.positions.len().saturating_sub(MAX_POSITIONS);
        let oldest = self.positions.keys().nth(excess).max(needed.first().copied());
        let oldest = oldest.cloned().unwrap_or_else(|| Position::new("", 0));
        self.positions.retain(|at, _| *at >= oldest || needed.contains(at));
        self.pinned.retain(|at| *at >= oldest);

        let stored =
            self.positions.values().filter(|at| needed.contains(&at.position) || self.pinned.contains(&at.position));
        self.closed.gtids = stored.cloned().collect();
        self.closed.clone()
    }
}

/// The start of the transaction that contains `offset`, if it is inside one.
fn open_at(offset: &TargetOffset) -> Option<&Position> {
    match &offset.partial.as_ref()?.txn {
        TxnId::At(position) => Some(position),
        TxnId::Gtid(_) => None,
    }
}

fn fingerprint(Seen { id, time, .. }: Seen) -> Fingerprint {
    let gtid = match id {
        Id::MySql(gtid) => gtid.as_ref().map(ToString::to_string).unwrap_or_default(),
        Id::MariaDb(gtid) => gtid.to_string(),
    };
    Fingerprint { gtid, time }
}
