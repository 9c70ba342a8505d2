//! Decides which tables get bulk loads, and when. Does no I/O; times are milliseconds on a monotonic clock.
//!
//! Every load adds a version to every tablet of its table. A large snapshot or backlog is therefore collected in the
//! spill file, and sent in few large loads. Epochs do not wait for these loads, so other tables stay fresh.

use std::collections::BTreeMap;

use crate::delivery::{LoadId, TargetNo};

/// The longest time that rows wait for a bulk load to fill.
const MAX_WAIT: u64 = 60_000;
/// The disk usage at which snapshot reads and the binlog stream pause, in multiples of the bulk load size.
const SNAPSHOT_CAP: usize = 6;
const STREAM_CAP: usize = 8;
/// A stream without a backlog never pauses below this disk usage. With small bulk loads, the snapshot chunks in flight
/// alone can exceed `STREAM_CAP`.
const MIN_STREAM_CAP_BYTES: usize = 512 << 20;

/// A table with less in its batch is too quiet to join a backlog of many tables.
const MIN_SHARE: usize = 64 << 10;

/// The bulk load state of one Doris table. All shards of a merged table share it.
#[derive(Debug, Default)]
struct Table {
    is_bulk: bool,
    /// Whether it is in bulk mode only as one of many tables with a backlog.
    is_one_of_many: bool,
    /// Whether bulk loads are disabled for the table, because one of its targets cannot use them or disk space is low.
    is_excluded: bool,
    /// The bytes of ordinary loads since `since`.
    sealed: usize,
    /// When counting for `sealed` began or, in bulk mode, the time of the last bulk load.
    since: u64,
}

/// The state of a bulk table when an epoch closes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Collected {
    pub(crate) bytes: usize,
    pub(crate) is_in_snapshot: bool,
    /// Whether the table has earlier loads that are not committed.
    pub(crate) is_late: bool,
    /// Whether the table's rows must be loaded in the closing epoch.
    pub(crate) is_urgent: bool,
}

/// Back-pressure from bulk loads: whether snapshot reads and the binlog stream must pause until some are committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pressure {
    pub(crate) pauses_snapshots: bool,
    pub(crate) pauses_stream: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Bulk {
    /// `sink.flush.bulk_bytes`; 0 disables bulk loads.
    bytes: usize,
    now: u64,
    has_backlog: bool,
    /// The state of each Doris table, by lane (the target number that identifies the table).
    tables: BTreeMap<TargetNo, Table>,
    bulk_tables: usize,
    /// The bytes of all ordinary loads of the backlog in this minute, and its start.
    backlog: (usize, u64),
    is_backlog_logged: bool,
    /// The size of each bulk load that still uses disk space.
    loads: BTreeMap<LoadId, usize>,
    pressure: Pressure,
}

impl Bulk {
    pub(crate) fn new(bytes: usize) -> Self {
        Self { bytes, ..Self::default() }
    }

    /// The smallest amount that is worth a bulk load.
    const fn threshold(&self) -> usize {
        self.bytes / 4
    }

    /// The size at which a load is sealed even inside a transaction.
    pub(crate) const fn load_limit(&self) -> usize {
        self.bytes.saturating_mul(4)
    }

    /// The free disk space that bulk loads need. It is twice `STREAM_CAP`, to allow for the load log and partly used
    /// spill files.
    pub(crate) const fn disk_bytes(&self) -> usize {
        self.bytes.saturating_mul(2 * STREAM_CAP)
    }

    pub(crate) fn is_active(&self) -> bool {
        self.bulk_tables > 0 || !self.loads.is_empty()
    }

    #[inline]
    pub(crate) fn has(&self, lane: TargetNo) -> bool {
        self.bulk_tables > 0 && self.tables.get(&lane).is_some_and(|table| table.is_bulk)
    }

    /// How long a table's rows may wait for a bulk load to fill.
    pub(crate) fn planned_wait(&self, lane: TargetNo) -> u64 {
        if self.has(lane) { MAX_WAIT } else { 0 }
    }

    pub(crate) fn lanes(&self) -> impl Iterator<Item = TargetNo> {
        self.tables.iter().filter(|(_, table)| table.is_bulk).map(|(lane, _)| *lane)
    }

    pub(crate) fn loads(&self) -> impl Iterator<Item = LoadId> {
        self.loads.keys().copied()
    }

    pub(crate) const fn pauses_stream(&self) -> bool {
        self.pressure.pauses_stream
    }

    /// Whether binlog reading must pause even inside a transaction, because bulk loads use too much disk space.
    ///
    /// Only loads that are still uploading count. The others may wait for a checkpoint, which needs the transaction to
    /// end.
    pub(crate) fn pauses_transaction(&self, is_uploading: impl Fn(LoadId) -> bool) -> bool {
        let bytes: usize = self.loads.iter().filter(|(load, _)| is_uploading(**load)).map(|(_, bytes)| bytes).sum();
        bytes >= self.bytes.saturating_mul(STREAM_CAP).max(MIN_STREAM_CAP_BYTES)
    }

    pub(crate) fn pauses_snapshot(&self, lane: TargetNo) -> bool {
        self.tables
            .get(&lane)
            .is_some_and(|table| table.is_bulk && (table.is_excluded || self.pressure.pauses_snapshots))
    }

    /// `lag` is the age of the latest transaction read, in seconds.
    pub(crate) fn observe(&mut self, now: u64, lag: f64) {
        self.now = now;
        self.has_backlog = lag > if self.has_backlog { 10.0 } else { 60.0 };
        self.is_backlog_logged &= self.has_backlog;
        if !self.has_backlog || now.saturating_sub(self.backlog.1) > MAX_WAIT {
            self.backlog = (0, now);
        }
    }

    /// Counts an ordinary load. Returns whether its table should [start](Self::start) bulk loads.
    pub(crate) fn count(&mut self, lane: TargetNo, bytes: usize, is_in_snapshot: bool) -> bool {
        if self.bytes == 0 || !(is_in_snapshot || self.has_backlog) {
            return false;
        }
        self.backlog.0 = self.backlog.0.saturating_add(if is_in_snapshot { 0 } else { bytes });
        let (now, threshold) = (self.now, self.threshold());
        let table = self.tables.entry(lane).or_insert_with(|| Table { since: now, ..Table::default() });
        // An old event timestamp does not prove a backlog: delayed replicas and `SET timestamp` cause them too. So also
        // require that the rows arrive quickly.
        if !is_in_snapshot && now.saturating_sub(table.since) > MAX_WAIT {
            (table.sealed, table.since) = (0, now);
        }
        table.sealed = table.sealed.saturating_add(bytes);
        table.sealed >= threshold && !table.is_excluded
    }

    /// Whether a table with a batch of `bytes` should start bulk loads, because many tables together have a large backlog.
    /// `others` is the size of the other batches in memory.
    pub(crate) fn is_one_of_many(&self, lane: TargetNo, bytes: usize, others: usize) -> bool {
        self.bytes > 0
            && self.has_backlog
            && bytes >= MIN_SHARE
            && self.backlog.0.saturating_add(others) >= self.threshold()
            && self.tables.get(&lane).is_none_or(|table| !table.is_bulk && !table.is_excluded)
    }

    /// Returns `true` once for each backlog.
    pub(crate) const fn is_new_backlog(&mut self) -> bool {
        !core::mem::replace(&mut self.is_backlog_logged, true)
    }

    pub(crate) fn start(&mut self, lane: TargetNo, is_one_of_many: bool) {
        self.tables.insert(lane, Table { is_bulk: true, is_one_of_many, since: self.now, ..Table::default() });
        self.bulk_tables = self.lanes().count();
    }

    /// Disables a table's bulk loads until the next restart. This takes effect once those in flight are committed.
    pub(crate) fn exclude(&mut self, lane: TargetNo) {
        self.tables.entry(lane).or_default().is_excluded = true;
    }

    pub(crate) fn sealed(&mut self, load: LoadId, bytes: usize) {
        self.loads.insert(load, bytes);
    }

    /// Returns the collected size at which a table's bulk load is due. It is lower if all tables together use half of
    /// the disk limit.
    pub(crate) fn due_bytes(&self, collected: &BTreeMap<TargetNo, Collected>) -> usize {
        let sizes = || collected.values().map(|table| table.bytes);
        let is_crowded = sizes().sum::<usize>() >= self.bytes.saturating_mul(STREAM_CAP / 2);
        sizes().max().filter(|_| is_crowded).map_or(self.bytes, |largest| largest.min(self.bytes))
    }

    /// Whether the closing epoch should load a table's rows. Returns `None` if the table has left bulk mode.
    pub(crate) fn is_due(&mut self, lane: TargetNo, collected: Collected, due_bytes: usize) -> Option<bool> {
        let is_small = collected.bytes < self.threshold();
        let table = self.tables.get_mut(&lane)?;
        let is_old = self.now.saturating_sub(table.since) >= MAX_WAIT;
        // Many small loads that are due at once must be ordinary ones, whose open transactions are limited.
        let ends = is_old || table.is_one_of_many && collected.is_urgent;
        let continues = !table.is_excluded && (collected.is_in_snapshot || self.has_backlog && !(ends && is_small));
        // Ordinary loads have no back-pressure while earlier loads are delayed, so stay in bulk mode until those are
        // committed.
        if !continues && is_small && !collected.is_late {
            table.is_bulk = false;
            self.bulk_tables = self.lanes().count();
            return None;
        }
        let is_due = collected.is_urgent
            || collected.bytes >= due_bytes
            || is_old && !collected.is_late
            || !(continues || is_small);
        if is_due {
            table.since = self.now;
        }
        Some(is_due)
    }

    /// Forgets finished loads, and decides which reads must pause. `is_stuck` returns `None` for a finished load. With
    /// `drains`, reads pause until no load is left.
    pub(crate) fn update(&mut self, collected: usize, is_stuck: impl Fn(LoadId) -> Option<bool>, drains: bool) {
        let (mut moving, mut stuck) = (0_usize, 0_usize);
        self.loads.retain(|load, bytes| {
            let Some(is_stuck) = is_stuck(*load) else { return false };
            let sum = if is_stuck { &mut stuck } else { &mut moving };
            *sum = sum.saturating_add(*bytes);
            true
        });
        let exceeds = |loads: usize, cap: usize| loads.saturating_add(collected) >= self.bytes.saturating_mul(cap);
        // Loads that Doris keeps rejecting never pause the stream. They count only partly against the snapshot limit,
        // so that other tables' snapshots can continue.
        let in_flight = moving.saturating_add(stuck.min(self.bytes.saturating_mul(2)));
        self.pressure = Pressure {
            pauses_snapshots: moving > 0 && (drains || exceeds(in_flight, SNAPSHOT_CAP)),
            pauses_stream: moving > 0
                && (drains && self.has_backlog
                    || exceeds(moving, STREAM_CAP) && (self.has_backlog || moving >= MIN_STREAM_CAP_BYTES)),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LANE: TargetNo = TargetNo(1);

    #[test]
    fn only_snapshots_and_fast_backlogs_start_bulk_loads() {
        let mut bulk = Bulk::new(400);
        assert!(!bulk.count(LANE, 1000, false));
        bulk.observe(0, 61.0);
        assert!(!bulk.count(LANE, 99, false));
        bulk.observe(61_000, 30.0);
        assert!(!bulk.count(LANE, 99, false));
        assert!(bulk.count(LANE, 1, false));
        assert!(Bulk::new(400).count(LANE, 100, true));
        assert!(!Bulk::new(0).count(LANE, 100, true));
    }

    #[test]
    fn rows_wait_until_the_load_is_full_or_old_or_the_snapshot_ends() {
        let due = |now, bytes, is_in_snapshot, is_late| {
            let mut bulk = Bulk::new(400);
            bulk.start(LANE, false);
            bulk.observe(now, 0.0);
            bulk.is_due(LANE, Collected { bytes, is_in_snapshot, is_late, is_urgent: false }, 400)
        };
        assert_eq!([due(0, 399, true, false), due(0, 400, true, true)], [Some(false), Some(true)]);
        assert_eq!([due(MAX_WAIT, 1, true, false), due(MAX_WAIT, 1, true, true)], [Some(true), Some(false)]);
        assert_eq!(
            [due(0, 100, false, true), due(0, 99, false, true), due(0, 99, false, false)],
            [Some(true), Some(false), None]
        );
    }

    #[test]
    fn snapshots_pause_before_the_stream_and_rejected_loads_pause_neither() {
        let pressure = |bytes, is_stuck| {
            let mut bulk = Bulk::new(100);
            bulk.observe(0, 61.0);
            bulk.sealed(LoadId { epoch: 1, target: LANE, part: 0 }, bytes);
            bulk.update(50, |_| is_stuck, false);
            (bulk.pressure.pauses_snapshots, bulk.pressure.pauses_stream)
        };
        assert_eq!(
            [549, 550, 750].map(|bytes| pressure(bytes, Some(false))),
            [(false, false), (true, false), (true, true)]
        );
        assert_eq!([pressure(900, Some(true)), pressure(900, None)], [(false, false); 2]);
    }

    #[test]
    fn a_current_stream_and_an_open_transaction_pause_only_for_large_uploads() {
        for (bytes, pauses) in [(900, false), (MIN_STREAM_CAP_BYTES, true)] {
            let mut bulk = Bulk::new(100);
            bulk.sealed(LoadId { epoch: 1, target: LANE, part: 0 }, bytes);
            bulk.update(0, |_| Some(false), false);
            assert_eq!(
                [bulk.pauses_stream(), bulk.pauses_transaction(|_| true), bulk.pauses_transaction(|_| false)],
                [pauses, pauses, false]
            );
        }
    }
}
