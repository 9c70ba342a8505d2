//! Decides which tables get bulk loads, and how large they are. Does no I/O; times are milliseconds on a monotonic clock.
//!
//! Every load adds a version to every tablet of its table. A large snapshot or backlog is therefore collected in the
//! spill file, and sent in few large loads. Epochs do not wait for these loads, so other tables stay fresh.
//!
//! One load passes through one BE. Loads therefore start small enough to fill all slots soon, and are fitted to the
//! estimated end, so that the slots finish together. The estimate can be missing or wrong, so they also grow only so fast
//! that the last one takes a small part of the whole time.

mod end;

use std::collections::BTreeMap;

use self::end::End;
use super::pending::{Load, PendingLoads, Pressure, Stage};
use super::schedule::millis;
use crate::config::{Config, Delivery, Sink};
use crate::delivery::{LoadId, TargetNo};

/// The longest time that rows wait for a bulk load to fill.
const MAX_WAIT: u64 = 60_000;
/// The same without a snapshot or an old backlog, unless the flush interval is shorter.
const BURST_WAIT: u64 = 2_000;
/// A table's loads have their full size once it has sent this many times that size.
const RAMP: usize = 6;
/// Near an estimated end, a load is still at least this fraction of its table's earlier ones.
const LAST_LOADS: usize = 128;
/// A table with less in its batch is too quiet to join a backlog of many tables.
const MIN_SHARE: usize = 64 << 10;

/// The bulk load state of one Doris table. All shards of a merged table share it.
#[derive(Debug, Default)]
struct Table {
    is_bulk: bool,
    /// Whether it is in bulk mode only as one of many tables with a backlog.
    is_one_of_many: bool,
    /// Whether bulk loads are disabled for the table, because one of its targets cannot use them.
    is_excluded: bool,
    /// The bytes of its loads in this snapshot or backlog.
    sealed: usize,
    /// When counting for `sealed` began or, in bulk mode, the time of the last bulk load.
    since: u64,
    /// Whether the rows after its last full load have had a load of their own.
    is_rest_sent: bool,
    /// The bytes of its bulk loads without snapshot rows.
    streamed: usize,
    /// When its switch to bulk loads was last logged.
    logged: Option<u64>,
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

#[derive(Debug)]
pub(crate) struct Bulk {
    /// `sink.flush.bulk_bytes`; 0 disables bulk loads.
    bytes: usize,
    /// The size of a full ordinary load.
    flush_bytes: usize,
    /// The size of the largest load that a slow network takes within its timeout.
    pub(crate) network_limit: Option<usize>,
    burst_wait: u64,
    /// Whether a table's loads commit in order, however many of them upload at once.
    pub(super) is_ordered: bool,
    /// Whether the loads of all targets go through the load log. Those of a mirror always do.
    pub(super) saves_all: bool,
    now: u64,
    has_backlog: bool,
    /// The state of each Doris table, by lane (the target number that identifies the table).
    tables: BTreeMap<TargetNo, Table>,
    bulk_tables: usize,
    /// The bytes of all ordinary loads of the backlog in this minute, and its start.
    backlog: (usize, u64),
    is_backlog_logged: bool,
    pub(crate) pending: PendingLoads,
    /// The unsent bytes for each slot.
    queued: usize,
    end: End,
    pub(crate) pressure: Pressure,
}

impl Bulk {
    pub(crate) fn new(bytes: usize, flush_bytes: usize, delivery: Delivery) -> Self {
        Self {
            bytes,
            flush_bytes,
            network_limit: None,
            burst_wait: BURST_WAIT,
            is_ordered: delivery != Delivery::AtLeastOnce,
            saves_all: delivery == Delivery::Label,
            now: 0,
            has_backlog: false,
            tables: BTreeMap::new(),
            bulk_tables: 0,
            backlog: (0, 0),
            is_backlog_logged: false,
            pending: PendingLoads::new(bytes.max(flush_bytes)),
            queued: 0,
            end: End::default(),
            pressure: Pressure::default(),
        }
    }

    pub(crate) fn of(config: &Config) -> Self {
        let delivery = if let Sink::Doris(doris) = &config.sink { doris.delivery } else { Delivery::ExactlyOnce };
        let flush_bytes = usize::try_from(config.sink.flush().bytes).unwrap_or(usize::MAX);
        let burst_wait = millis(config.shortest_interval()).min(BURST_WAIT);
        Self { burst_wait, ..Self::new(config.bulk_bytes(), flush_bytes, delivery) }
    }

    /// The smallest amount that is worth a bulk load.
    const fn threshold(&self) -> usize {
        self.bytes / 8
    }

    /// Bulk loads are never smaller than ordinary ones.
    fn min_size(&self) -> usize {
        self.flush_bytes.min(self.bytes)
    }

    /// The size at which a table's rows become a load, between two transactions.
    pub(crate) fn size(&self, lane: TargetNo) -> usize {
        let sealed = self.tables.get(&lane).map_or(0, |table| table.sealed);
        let share = sealed / RAMP;
        let grown = share.saturating_mul(share).checked_div(self.bytes).unwrap_or(0);
        // The disk needs space for a load in each slot, one that waits, and one that is being collected.
        let fitting = self.pending.limit().checked_div(self.pending.concurrency.saturating_add(2)).unwrap_or(0);
        let usual = grown.max(self.queued).max(self.threshold());
        let smallest = self.threshold().max(sealed / LAST_LOADS);
        let size = self.end.fit(usual).max(smallest).min(fitting).clamp(self.min_size(), self.bytes);
        self.network_limit.map_or(size, |limit| size.min(limit))
    }

    /// Records how much of the snapshots or the binlog is left to read.
    pub(crate) fn observe_unread(&mut self, unread: Option<u64>) {
        self.end.observe(unread, self.pending.collected, self.pending.concurrency, self.threshold());
    }

    /// The size at which a load is sealed even inside a transaction.
    pub(crate) fn load_limit(&self, lane: TargetNo) -> usize {
        let size = self.size(lane);
        size.saturating_add(size / 2)
    }

    /// Whether the disk has space for a few of the smallest bulk loads.
    pub(super) fn has_space(&self) -> bool {
        self.pending.allowance() / 4 >= self.min_size()
    }

    /// Whether slots stay empty, or the stream pauses, for lack of disk space.
    pub(crate) fn lacks_space(&self) -> bool {
        self.pending.lacks_space_for(self.flush_bytes)
            || self.pressure.pauses_stream && self.pending.allowance() <= self.pending.limit()
    }

    pub(super) const fn has_tables(&self) -> bool {
        self.bulk_tables > 0
    }

    pub(crate) fn is_active(&self) -> bool {
        self.has_tables() || self.loads().next().is_some()
    }

    #[inline]
    pub(crate) fn has(&self, lane: TargetNo) -> bool {
        self.has_tables() && self.tables.get(&lane).is_some_and(|table| table.is_bulk)
    }

    /// How long a table's rows may wait for a bulk load to fill.
    pub(crate) fn planned_wait(&self, lane: TargetNo) -> u64 {
        if self.has(lane) { MAX_WAIT } else { 0 }
    }

    pub(crate) fn lanes(&self) -> impl Iterator<Item = TargetNo> {
        self.tables.iter().filter(|(_, table)| table.is_bulk).map(|(lane, _)| *lane)
    }

    pub(crate) fn loads(&self) -> impl Iterator<Item = LoadId> {
        self.pending.loads().filter(|(_, load)| load.is_bulk).map(|(id, _)| id)
    }

    /// The time since the oldest unfinished load of any size was sealed.
    pub(crate) fn age_of_oldest_load(&self) -> u64 {
        self.pending.loads().map(|(_, load)| self.now.saturating_sub(load.sealed_at)).max().unwrap_or(0)
    }

    /// Whether the `filling` epoch has loads that should get their checkpoint at once.
    pub(crate) fn wants_checkpoint(&self, filling: u64) -> bool {
        let is_paused = self.pressure.pauses_snapshots;
        self.pending.loads().any(|(id, load)| id.epoch == filling && (load.is_bulk || load.is_on_disk && is_paused))
    }

    pub(crate) fn pauses_snapshot(&self, lane: TargetNo) -> bool {
        let uses_disk = || self.has(lane) || self.pending.loads().any(|(_, load)| load.lane == lane && load.is_on_disk);
        self.pressure.pauses_snapshots && uses_disk()
            || self.tables.get(&lane).is_some_and(|table| table.is_bulk && table.is_excluded)
    }

    /// `lag` is the age of the latest transaction read, in seconds.
    pub(crate) fn observe(&mut self, now: u64, lag: f64) {
        self.now = now;
        let waits_for_doris = self.pending.unsent(None) >= self.flush_bytes;
        self.has_backlog = lag > if self.has_backlog || waits_for_doris { 10.0 } else { 60.0 };
        self.is_backlog_logged &= self.has_backlog;
        if !self.has_backlog || now.saturating_sub(self.backlog.1) > MAX_WAIT {
            self.backlog = (0, now);
        }
    }

    /// Counts an ordinary load. Returns whether its table should [start](Self::start) bulk loads.
    pub(crate) fn count(&mut self, lane: TargetNo, bytes: usize, is_in_snapshot: bool) -> bool {
        // In a burst, a table fills loads faster than Doris accepts them.
        let unsent = if bytes >= self.flush_bytes / 4 { self.pending.unsent(Some(lane)) } else { 0 };
        if self.bytes == 0 || !(is_in_snapshot || self.has_backlog || unsent > self.flush_bytes / 2) {
            return false;
        }

        self.backlog.0 = self.backlog.0.saturating_add(if is_in_snapshot { 0 } else { bytes });
        let now = self.now;
        let threshold = self.threshold();
        let table = self.tables.entry(lane).or_insert_with(|| Table { since: now, ..Table::default() });

        // An old event timestamp does not prove a backlog: delayed replicas and `SET timestamp` cause them too. So also
        // require that the rows arrive quickly.
        if !is_in_snapshot && now.saturating_sub(table.since) > MAX_WAIT {
            table.sealed = 0;
            table.since = now;
        }

        table.sealed = table.sealed.max(unsent).saturating_add(bytes);
        table.sealed >= threshold && !table.is_excluded
    }

    /// Whether a table with a batch of `bytes` should start bulk loads, because many tables together have a large backlog.
    /// `others` is the size of the other batches in memory.
    pub(crate) fn is_one_of_many(&self, lane: TargetNo, bytes: usize, others: usize) -> bool {
        self.bytes > 0
            && self.has_backlog
            && bytes >= MIN_SHARE
            && self.backlog.0.saturating_add(others) >= self.bytes / 4
            && self.tables.get(&lane).is_none_or(|table| !table.is_bulk && !table.is_excluded)
    }

    /// Whether to log a switch to bulk loads: once for each backlog of many tables, or once a minute for a table.
    pub(super) fn should_log_switch(&mut self, lane: TargetNo, is_one_of_many: bool) -> bool {
        if is_one_of_many {
            return !core::mem::replace(&mut self.is_backlog_logged, true);
        }
        let logged = self.tables.entry(lane).or_default().logged.replace(self.now);
        logged.is_none_or(|at| self.now.saturating_sub(at) > MAX_WAIT)
    }

    pub(crate) fn start(&mut self, lane: TargetNo, is_one_of_many: bool) {
        let table = self.tables.entry(lane).or_default();
        *table = Table { is_bulk: true, is_one_of_many, since: self.now, is_rest_sent: false, streamed: 0, ..*table };
        self.bulk_tables = self.lanes().count();
    }

    /// Disables a table's bulk loads until the next restart. This takes effect once those in flight are committed.
    pub(crate) fn exclude(&mut self, lane: TargetNo) {
        self.tables.entry(lane).or_default().is_excluded = true;
    }

    /// Describes a load that is sealed now, for [`Self::sealed`]. It is an ordinary load in memory.
    pub(super) const fn load(&self, lane: TargetNo, bytes: usize) -> Load {
        Load {
            lane,
            bytes,
            is_bulk: false,
            is_on_disk: false,
            is_saved: self.saves_all,
            stage: Stage::Uploading,
            sealed_at: self.now,
        }
    }

    pub(super) fn sealed(&mut self, id: LoadId, load: Load, has_snapshot_rows: bool) {
        if let Some(table) = self.tables.get_mut(&load.lane).filter(|_| load.is_bulk) {
            self.end.add_load(load.bytes);
            table.sealed = table.sealed.saturating_add(load.bytes);
            table.since = self.now;
            table.streamed = table.streamed.saturating_add(if has_snapshot_rows { 0 } else { load.bytes });
        }
        self.pending.add(id, load);
    }

    /// Takes the tables whose loads are full. If all tables together have collected too much, the largest counts as full.
    pub(crate) fn take_full(&mut self, collected: &BTreeMap<TargetNo, Collected>) -> Vec<TargetNo> {
        let sizes = || collected.iter().map(|(lane, table)| (table.bytes, *lane)).filter(|(bytes, _)| *bytes > 0);
        let most = self.bytes.saturating_mul(4).min(self.pending.limit() / 2).max(self.min_size());
        let largest = sizes().max().filter(|_| sizes().map(|(bytes, _)| bytes).sum::<usize>() >= most);
        let full = sizes().filter(|(bytes, lane)| *bytes >= self.size(*lane) || largest == Some((*bytes, *lane)));
        let full = Vec::from_iter(full.map(|(_, lane)| lane));

        for lane in &full {
            if let Some(table) = self.tables.get_mut(lane) {
                table.is_rest_sent = false;
            }
        }
        full
    }

    /// Whether the closing epoch should load a table's rows, although they do not fill a load. Returns `None` if the
    /// table has left bulk mode.
    pub(crate) fn is_due(&mut self, lane: TargetNo, collected: Collected) -> Option<bool> {
        let is_small = collected.bytes < self.threshold();
        let has_space = self.has_space();
        let is_late = collected.is_late || self.pending.unsent(Some(lane)) > 0;
        let table = self.tables.get_mut(&lane)?;
        let waited = self.now.saturating_sub(table.since);

        // Many small loads that are due at once must be ordinary ones, whose open transactions are limited.
        let ends = waited >= MAX_WAIT || table.is_one_of_many && collected.is_urgent;
        let continues =
            has_space && !table.is_excluded && (collected.is_in_snapshot || self.has_backlog && !(ends && is_small));

        // An epoch would wait for the earlier loads together with an ordinary one.
        if !continues && is_small && !is_late {
            table.is_bulk = false;
            table.sealed = 0;
            self.bulk_tables = self.lanes().count();
            return None;
        }

        // The end of a burst uploads beside the earlier loads. The few rows that follow it wait for all of them.
        let is_rest = !continues && waited >= self.burst_wait && !(is_small && table.is_rest_sent);
        let is_due = collected.is_urgent || waited >= MAX_WAIT && !is_late || is_rest;
        if is_due {
            table.since = self.now;
            table.is_rest_sent = is_small;
        }
        Some(is_due)
    }

    /// Forgets finished loads, and decides which reads must pause. `stage` returns `None` for a finished load. With
    /// `drains`, reads pause until no bulk load is left.
    pub(crate) fn update(&mut self, collected: usize, stage: impl Fn(LoadId) -> Option<Stage>, drains: bool) {
        self.pending.collected = collected;
        self.pending.update(stage, self.now);
        self.queued = self.pending.unsent(None).checked_div(self.pending.concurrency).unwrap_or(0);
        self.pressure = self.pending.pressure(self.has_backlog);

        if drains && self.pending.loads().any(|(_, load)| load.is_bulk && load.stage != Stage::Stuck) {
            let is_in_burst = |table: &Table| table.is_bulk && table.streamed >= self.bytes;
            self.pressure.pauses_stream |= self.has_backlog || self.tables.values().any(is_in_burst);
            self.pressure.pauses_snapshots = true;
        }
    }
}

#[cfg(test)]
mod tests;
