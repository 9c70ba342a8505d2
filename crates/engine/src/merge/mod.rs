//! Merges snapshot chunks into the binlog stream. Decides whether each change is emitted, held or dropped, and when a
//! chunk enters the output.
//!
//! This module does no I/O. The driver passes in the stream's transactions and the chunk readers' results, and asks for
//! verdicts. The documentation uses these abbreviations:
//!
//! - LW, HW: the low and high watermarks of a chunk.
//! - D: the transactions that the stream had processed when a chunk was opened.
//! - S0: the transactions that precede the start of the stream.
//! - P0: the start position that the stream must pass before any chunk is opened.
//!
//! Calls about chunks (`open`, `fence`, `read`, `entry`) must be made between transactions, so that D never contains
//! part of a transaction.
//!
//! For each chunk, [`Merge::open`] marks the range and returns D. The driver reads LW until [`Merge::fence`] accepts
//! it, runs the SELECT in a new read view, reads HW, and calls [`Merge::read`]. [`Merge::entry`] returns the chunk at
//! the first transaction boundary at or after HW. [`Merge::abandon`] is safe at any time. With
//! `snapshot.backfill = "skip"`, a chunk has no HW and enters immediately; see [`Merge::read_at_once`].
//!
//! `docs/internals/exactly-once.md` explains the rules and why each is needed.

mod chunk;
mod full_scan;
mod index;
mod ranges;
mod stream;
mod tables;
mod xa;

use std::collections::BTreeMap;

use millstream_binlog::Position;

pub use crate::key::{Key, KeyRange};
pub use crate::mutants::{Broken, Rules};
pub use chunk::ChangeKind;
pub(crate) use chunk::Onto;
use chunk::{ChangeOrigin, Chunk, Judged};
pub use full_scan::DeferPolicy;
pub(crate) use ranges::Watermark;
pub use ranges::{RangeSet, RangeState};
pub(crate) use stream::Stream;
use tables::Tables;
pub(crate) use xa::{AwaitedXa, Decision};
pub use xa::{RecentXaDecisions, XaCheckpoint, XaCommit, XaPlaces, XaTracker, Xid};

use crate::delivery::{SourceOffset, TargetOffset, TargetState, TxnId};

/// Identifies, within one run, a table or a group of its targets that are at the same position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupId(pub u32);

/// Identifies a chunk within one run. Later chunks have higher numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ChunkId(pub u64);

/// Why a change was dropped. Each rule has its own counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum DropRule {
    /// The change's key range is `Unread`, so a later chunk will include the change.
    Unread,
    /// The chunk's SELECT already saw the change, because the low watermark includes its transaction.
    InLowWatermark,
    /// The change was buffered while its chunk was read, and then applied to the chunk's rows.
    Held,
    /// The change was already delivered before a restart.
    AlreadyDelivered,
    /// The snapshot already contains the change: it is at or before the watermark of its key range.
    BelowHighWatermark,
}

impl DropRule {
    /// The rule's name in reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unread => "unread",
            Self::InLowWatermark => "in_low_watermark",
            Self::Held => "held",
            Self::AlreadyDelivered => "already_delivered",
            Self::BelowHighWatermark => "below_high_watermark",
        }
    }
}

/// What happens to one change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// The change is sent to the sink.
    Emit,
    /// The change is not sent. A held change is counted under [`DropRule::Held`].
    Drop(DropRule),
}

/// How much of the requested range a SELECT covered.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Covered {
    /// The SELECT reached a row or byte limit. It covered the range up to this key, that of the last row kept.
    UpTo(Key),
    /// The SELECT covered the whole range.
    ToEnd,
    /// The chunk covers the requested range except for these parts of it, and has no rows in them.
    Except(Vec<KeyRange>),
}

/// A chunk that enters the output. All its rows must be emitted in one epoch.
#[derive(Clone, Debug)]
pub struct Entry<R> {
    /// The table.
    pub table: GroupId,
    /// The chunk.
    pub chunk: ChunkId,
    /// The key range whose snapshot this chunk completes, apart from the gaps of [`Covered::Except`].
    pub range: KeyRange,
    /// Rows in key order.
    pub rows: Vec<(Key, R)>,
}

/// A chunk that has just been opened.
#[derive(Clone, Debug)]
pub struct Opening {
    /// The chunk.
    pub chunk: ChunkId,
    /// The transactions processed so far. The chunk's low watermark must include them.
    pub covers: SourceOffset,
}

/// The maximum number of Done ranges with a watermark per table. Omitting further watermarks only causes duplicate
/// changes.
const WATERMARKS: usize = 16;

struct Table {
    ranges: RangeSet,
    /// Whether every change is emitted even during the snapshot, because the sink may hold rows outside the Done
    /// ranges.
    keep_emitting: bool,
    /// The position up to which the table was delivered before the restart, if the stream has not reached it yet.
    ahead: Option<TargetOffset>,
    /// The full table scan in progress, if any.
    whole: Option<full_scan::Whole>,
}

/// The merge state of all tables in one run.
pub struct Merge<R> {
    rules: Rules,
    tables: Tables,
    index: index::Index,
    chunks: BTreeMap<ChunkId, Chunk<R>>,
    next_chunk: u64,
    /// All transactions before the start of the stream, and all that were processed since.
    processed: SourceOffset,
    current: Option<TxnId>,
    /// Whether the current transaction is an XA COMMIT or XA ROLLBACK.
    decides_xa: bool,
    /// The XA transaction that is being committed or rolled back.
    decides: Option<Xid>,
    /// Whether a low watermark that includes an XA COMMIT or XA ROLLBACK guarantees that its result is visible.
    lw_covers_xa: bool,
    position: Option<Position>,
    /// The position that the stream must pass before any chunk is opened.
    start_fence: Option<Position>,
}

impl<R> Merge<R> {
    /// Creates a merge for a stream that begins at `start`, the initial position or a checkpoint's. No chunk is opened
    /// until the stream has passed `start_fence`.
    #[must_use]
    pub const fn new(start: SourceOffset, start_fence: Option<Position>, rules: Rules) -> Self {
        Self {
            rules,
            tables: Tables::new(),
            index: index::Index::new(),
            chunks: BTreeMap::new(),
            next_chunk: 1,
            processed: start,
            current: None,
            decides_xa: false,
            decides: None,
            lw_covers_xa: true,
            position: None,
            start_fence,
        }
    }

    /// Declares that an XA COMMIT or XA ROLLBACK may be invisible to a SELECT even if the low watermark includes it
    /// (`ChunkReadMode::covers_xa`).
    ///
    /// Such transactions are then treated as outside the low watermark. Those processed before a chunk was opened are
    /// not processed again.
    pub const fn lw_lacks_xa(&mut self) {
        self.lw_covers_xa = false;
    }

    /// Adds a table with its Done ranges. `keep_emitting` means that the sink may hold rows outside them. `ahead` is
    /// the position up to which the table was delivered, if that is after the start of the stream.
    pub fn add_table(&mut self, table: GroupId, done: &[KeyRange], keep_emitting: bool, ahead: Option<TargetOffset>) {
        let ranges = RangeSet::with_done(done);
        let keep_emitting = keep_emitting && !ranges.is_live();
        self.index.set_ahead(table, ahead.as_ref());
        self.tables.insert(table, Table { ranges, keep_emitting, ahead, whole: None });
        self.reindex(table);
    }

    /// Removes a table and abandons its chunks. Its changes are no longer processed.
    pub fn drop_table(&mut self, table: GroupId) {
        let of_table: Vec<ChunkId> = self.chunks.iter().filter(|(_, c)| c.table == table).map(|(id, _)| *id).collect();
        for chunk in of_table {
            self.abandon(chunk);
        }
        self.tables.remove(table);
        self.index.set_ahead(table, None);
        self.reindex(table);
    }

    /// Resets all keys of a table to Unread and abandons its chunks. `keep_emitting` means that the sink keeps its
    /// existing rows. Make the reset durable first, and call this between transactions.
    pub fn restart(&mut self, table: GroupId, keep_emitting: bool) {
        let chunks: Vec<ChunkId> = self.chunks.iter().filter(|(_, c)| c.table == table).map(|(id, _)| *id).collect();
        for chunk in chunks {
            self.abandon(chunk);
        }
        if let Some(t) = self.tables.get_mut(table) {
            t.ranges = RangeSet::whole(RangeState::Unread);
            t.keep_emitting = keep_emitting;
            t.whole = None;
        }
        self.reindex(table);
    }

    /// From now on, also emits the changes of keys whose snapshot is not complete.
    pub(crate) fn keep_emitting(&mut self, table: GroupId) {
        if let Some(t) = self.tables.get_mut(table) {
            t.keep_emitting = !t.ranges.is_live();
        }
    }

    /// Returns the transactions processed so far, including all before the start of the stream.
    #[must_use]
    pub const fn processed(&self) -> &SourceOffset {
        &self.processed
    }

    /// Returns the stream's position.
    #[must_use]
    pub const fn position(&self) -> Option<&Position> {
        self.position.as_ref()
    }

    /// The ID of the next chunk that is opened.
    pub(crate) const fn next_chunk(&self) -> ChunkId {
        ChunkId(self.next_chunk)
    }

    /// Whether a chunk of the table that was opened before `later` has yet to enter the output.
    pub(crate) fn has_chunk_before(&self, table: GroupId, later: ChunkId) -> bool {
        self.chunks.range(..later).any(|(_, chunk)| chunk.table == table)
    }

    /// A table's ranges.
    #[must_use]
    pub fn ranges(&self, table: GroupId) -> Option<&RangeSet> {
        self.tables.get(table).map(|t| &t.ranges)
    }

    /// Returns the ranges that a checkpoint may store as Done.
    #[must_use]
    pub fn durable_ranges(&self, table: GroupId) -> Vec<KeyRange> {
        let reading_too = !self.rules.hold(Broken::OnlyDoneDurable);
        self.tables.get(table).map_or_else(Vec::new, |t| {
            t.ranges.matching(|s| match s {
                RangeState::Done(_) => true,
                RangeState::Reading(chunk) => reading_too && self.chunks.get(chunk).is_some_and(Chunk::is_read),
                RangeState::Unread => false,
            })
        })
    }

    /// Whether the table's snapshot is complete for every key.
    #[must_use]
    pub fn is_live(&self, table: GroupId) -> bool {
        self.tables.get(table).is_some_and(|t| t.ranges.is_live())
    }

    /// Whether the verdict for a change depends on its key. It does not while the table is a single Unread or Done
    /// range; any key can then be passed to [`Merge::change`].
    #[must_use]
    pub fn needs_key(&self, table: GroupId) -> bool {
        self.tables.get(table).is_some_and(|t| t.ranges.needs_key())
    }

    /// Returns the tables whose snapshot has started, or for which the sink may hold rows.
    ///
    /// A table whose delivered position includes the current transaction is omitted: an earlier run has handled that
    /// transaction for it, and its snapshot may have started only afterwards.
    pub fn started(&self) -> impl Iterator<Item = GroupId> + '_ {
        let is_started = |t: &Table| t.keep_emitting || t.ranges.iter().any(|(_, state)| *state != RangeState::Unread);
        let is_past =
            |t: &Table| t.ahead.as_ref().zip(self.current.as_ref()).is_some_and(|(at, txn)| at.passed.contains(txn));
        self.tables.iter().filter(move |(_, t)| is_started(t) && !is_past(t)).map(|(id, _)| id)
    }

    /// Whether changes are also emitted for key ranges whose snapshot is not complete.
    #[must_use]
    pub fn keeps_emitting(&self, table: GroupId) -> bool {
        self.tables.get(table).is_some_and(|t| t.keep_emitting)
    }

    /// Returns the position up to which the table was delivered, if the stream has not reached it yet.
    #[must_use]
    pub fn ahead(&self, table: GroupId) -> Option<&TargetOffset> {
        self.tables.get(table).and_then(|t| t.ahead.as_ref())
    }

    /// Whether any table's delivered position is ahead of the stream.
    #[must_use]
    pub fn is_any_ahead(&self) -> bool {
        !self.index.ahead.is_empty()
    }

    /// Returns a table's position when the stream is at `here`, which is the end position of a load that is sealed
    /// here.
    ///
    /// If the table was delivered further before a restart, the result is the union of both positions. Check
    /// [`Merge::may_cut`] first.
    #[must_use]
    pub fn place(&self, table: GroupId, here: TargetOffset) -> TargetOffset {
        match self.ahead(table) {
            None => here,
            Some(ahead) => ahead.joined(&here).unwrap_or_else(|| ahead.clone()),
        }
    }

    /// Whether a load of the table may be sealed at the stream's position.
    ///
    /// It may not be sealed inside one transaction while another is partly delivered, because a position can describe
    /// only one partial transaction. This can occur after a failover that reversed the order of the two transactions.
    #[must_use]
    pub fn may_cut(&self, table: GroupId) -> bool {
        let inside = self.ahead(table).and_then(|a| a.partial.as_ref());
        self.current.as_ref().is_none_or(|txn| inside.is_none_or(|p| p.txn == *txn || self.processed.contains(&p.txn)))
    }

    /// A table's state for a checkpoint at this transaction boundary.
    #[must_use]
    pub fn checkpoint(&self, table: GroupId) -> TargetState {
        let ahead = self.ahead(table).map(|_| self.place(table, TargetOffset::boundary(self.processed.clone())));
        TargetState { ahead, done: self.durable_ranges(table), may_hold_more: self.keeps_emitting(table) }
    }

    /// Whether a chunk of the table may be opened now: the stream has passed `start_fence` and has reached the table's
    /// position.
    #[must_use]
    pub fn may_open(&self, table: GroupId) -> bool {
        let fence = self.is_start_passed() || !self.rules.hold(Broken::StartFence);
        let reached = self.ahead(table).is_none() || !self.rules.hold(Broken::BehindTable);
        fence && reached && self.is_between()
    }

    pub(crate) fn is_start_passed(&self) -> bool {
        match (&self.start_fence, &self.position) {
            (None, _) => true,
            (Some(p0), Some(at)) => at >= p0,
            (Some(_), None) => false,
        }
    }

    /// The Unread ranges of a table, in key order.
    #[must_use]
    pub fn unread(&self, table: GroupId) -> Vec<KeyRange> {
        self.ranges(table).map_or_else(Vec::new, |r| r.matching(|s| *s == RangeState::Unread))
    }

    /// Splits an Unread range at `key`, so that two readers can share it. Returns `false` if the key is not in an
    /// Unread range.
    pub fn cut(&mut self, table: GroupId, key: &Key) -> bool {
        let Some(t) = self.tables.get_mut(table) else { return false };
        let unread = *t.ranges.state(key) == RangeState::Unread;
        if unread {
            t.ranges.cut(key);
        } else if !self.rules.hold(Broken::CutUnreadOnly) {
            let hi = t.ranges.iter().find(|(r, s)| r.contains(key) && matches!(s, RangeState::Reading(_)));
            let Some((range, _)) = hi else { return false };
            t.ranges.assign(&KeyRange { lo: Some(key.clone()), hi: range.hi }, RangeState::Unread);
        }
        unread
    }

    fn is_between(&self) -> bool {
        self.current.is_none() || !self.rules.hold(Broken::BetweenTransactions)
    }

    /// Opens a chunk: marks `range` as `Reading` and records the transactions processed so far. Returns `None` if the
    /// range may not be opened now or is not entirely `Unread`.
    pub fn open(&mut self, table: GroupId, range: KeyRange) -> Option<Opening> {
        let unread = self.ranges(table).is_some_and(|ranges| ranges.is_one(&range, &RangeState::Unread));
        if !self.may_open(table) || !unread || self.reads_whole(table) {
            return None;
        }
        let chunk = ChunkId(self.next_chunk);
        self.next_chunk = self.next_chunk.saturating_add(1);
        self.tables.get_mut(table)?.ranges.assign(&range, RangeState::Reading(chunk));
        let covers = self.processed.clone();
        self.chunks.insert(chunk, Chunk::new(table, range, covers.clone()));
        Some(Opening { chunk, covers })
    }

    /// Sets a chunk's LW. Returns `false` if LW must be read again because it lacks a transaction processed before the
    /// chunk was opened, or if the chunk was abandoned (see [`Merge::is_open`]).
    pub fn fence(&mut self, chunk: ChunkId, lw: SourceOffset) -> bool {
        let must_cover = self.rules.hold(Broken::LwCoversD);
        self.chunks.get_mut(&chunk).is_some_and(|c| c.fence(lw, must_cover).is_ok())
    }

    /// Sets a chunk's rows, in key order, and its HW. Any part of the range that was not covered becomes Unread again.
    /// Returns `false` if the chunk was abandoned.
    pub fn read(&mut self, chunk: ChunkId, rows: Vec<(Key, R)>, covered: Covered, hw: Position) -> bool {
        self.take(chunk, rows, covered, Some(hw))
    }

    /// Sets the rows of a chunk that has no high watermark.
    ///
    /// The chunk is emitted at the next transaction boundary, and changes after LW that its SELECT saw are emitted
    /// again when the stream reaches them. Delivery is at least once, and the last change of every key wins.
    pub fn read_at_once(&mut self, chunk: ChunkId, rows: Vec<(Key, R)>, covered: Covered) -> bool {
        self.take(chunk, rows, covered, None)
    }

    fn take(&mut self, chunk: ChunkId, rows: Vec<(Key, R)>, covered: Covered, hw: Option<Position>) -> bool {
        let Some(c) = self.chunks.get_mut(&chunk) else { return false };
        let asked = c.range.clone();
        let mut range = asked.clone();
        if let (Covered::Except(gaps), Some(t)) = (&covered, self.tables.get_mut(c.table)) {
            for gap in gaps {
                t.ranges.assign(gap, RangeState::Unread);
                c.exclude(gap);
            }
        }
        if let Covered::UpTo(key) = covered
            && self.rules.hold(Broken::CoverLastRow)
            && asked.hi.as_ref() != Some(&key)
        {
            range.hi = Some(key.clone());
            if let Some(t) = self.tables.get_mut(c.table) {
                t.ranges.assign(&KeyRange { lo: Some(key), hi: asked.hi }, RangeState::Unread);
            }
        }
        c.read(range, rows, hw)
    }

    /// Sets whether a chunk is withheld from the output even after the stream has reached its HW. This is needed if its
    /// SELECT may have seen changes that are not in the binlog yet. Changes that arrive in the meantime are applied to
    /// its rows like all held changes.
    pub fn hold_back(&mut self, chunk: ChunkId, held_back: bool) {
        if let Some(c) = self.chunks.get_mut(&chunk) {
            c.held_back = held_back;
        }
    }

    /// Abandons a chunk: its range becomes Unread again, and its held changes are discarded. Returns `false` if the
    /// chunk is not open.
    pub fn abandon(&mut self, chunk: ChunkId) -> bool {
        let Some(c) = self.chunks.remove(&chunk) else { return false };
        if let Some(t) = self.tables.get_mut(c.table) {
            t.ranges.release(chunk, &RangeState::Unread);
        }
        true
    }

    /// Abandons all chunks. Call this after a lost connection, because the server may have restarted.
    pub fn abandon_all(&mut self) -> Vec<ChunkId> {
        let all: Vec<ChunkId> = self.chunks.keys().copied().collect();
        for chunk in &all {
            self.abandon(*chunk);
        }
        all
    }

    /// Whether a chunk was opened and has not yet entered the output or been abandoned.
    #[must_use]
    pub fn is_open(&self, chunk: ChunkId) -> bool {
        self.chunks.contains_key(&chunk)
    }

    /// Returns the size of all held changes, in bytes.
    #[must_use]
    #[inline]
    pub fn held_bytes(&self) -> usize {
        // Fast path, because this is called for every event.
        if self.chunks.is_empty() {
            return 0;
        }
        self.chunks.values().fold(0, |sum, c| sum.saturating_add(c.held_bytes))
    }

    /// Returns the chunk to abandon when held changes use too much memory: the newest one that holds any.
    #[must_use]
    pub fn youngest_holding(&self) -> Option<ChunkId> {
        self.chunks.iter().rev().find(|(_, c)| c.held_bytes > 0).map(|(id, _)| *id)
    }

    /// Begins a transaction. If a lost connection interrupts it, it stays open until it is read again; the caller then
    /// begins it a second time and skips the changes already processed. No chunk is opened or emitted in the meantime,
    /// because it could miss changes that were dropped and will not be processed again.
    pub fn begin(&mut self, txn: TxnId) {
        self.current = Some(txn);
        self.decides_xa = false;
        self.decides = None;
    }

    /// Declares that the current transaction is an XA COMMIT or XA ROLLBACK of rows that were prepared earlier.
    pub const fn decides_xa(&mut self) {
        self.decides_xa = true;
    }

    /// Declares that the current transaction commits or rolls back the prepared XA transaction `xid`.
    pub fn decides(&mut self, xid: Xid) {
        self.decides_xa = true;
        self.decides = Some(xid);
    }

    /// Returns the verdict for one change of the current transaction. `ordinal` numbers the table's changes within the
    /// transaction, from 0. `row` is called only if the change is held, and returns the row and its size in bytes.
    #[inline]
    pub fn change(
        &mut self,
        table: GroupId,
        key: &[u8],
        ordinal: u32,
        kind: ChangeKind,
        row: impl FnOnce() -> (R, usize),
    ) -> Verdict {
        // Fast path: the range's state usually determines the verdict.
        if let Some(t) = self.tables.get(table)
            && t.ahead.is_none()
            && self.current.is_some()
        {
            match t.ranges.state(key) {
                RangeState::Done(None) => return Verdict::Emit,
                RangeState::Unread if !t.keep_emitting => return Verdict::Drop(DropRule::Unread),
                _ => {}
            }
        }
        self.change_slow_path(table, key, ordinal, kind, row)
    }

    /// The slow path of [`Merge::change`], which handles all cases.
    #[inline(never)]
    fn change_slow_path(
        &mut self,
        table: GroupId,
        key: &[u8],
        ordinal: u32,
        kind: ChangeKind,
        row: impl FnOnce() -> (R, usize),
    ) -> Verdict {
        let by_lw = self.lw_applies();
        let Some(t) = self.tables.get_mut(table) else {
            return Verdict::Drop(DropRule::Unread);
        };
        let Some(txn) = self.current.as_ref() else {
            return Verdict::Drop(DropRule::Unread);
        };
        let delivered = t.ahead.as_ref().is_some_and(|c| c.covers(txn, ordinal));
        let drop_or_emit = |rule| {
            if t.keep_emitting && self.rules.hold(Broken::KeepEmitting) { Verdict::Emit } else { Verdict::Drop(rule) }
        };
        match t.ranges.state(key) {
            RangeState::Done(_) if delivered => Verdict::Drop(DropRule::AlreadyDelivered),
            // Resending this change could restore a deleted row: a later delete may count as delivered, and would not
            // be sent again.
            RangeState::Unread if delivered && t.keep_emitting => Verdict::Drop(DropRule::AlreadyDelivered),
            _ if delivered && !self.rules.hold(Broken::DeliveredInDoneOnly) => {
                Verdict::Drop(DropRule::AlreadyDelivered)
            }
            RangeState::Done(Some(hw)) if self.position.as_ref().is_some_and(|p| hw.covers(p, Some(txn))) => {
                Verdict::Drop(DropRule::BelowHighWatermark)
            }
            RangeState::Done(None) => Verdict::Emit,
            RangeState::Done(Some(_)) => {
                // This change may overwrite newer values from the chunk. Remove the range's watermark, so that the
                // newer changes are emitted too.
                if self.rules.hold(Broken::SpentWatermark) {
                    t.ranges.spend(key);
                }
                Verdict::Emit
            }
            RangeState::Unread => drop_or_emit(DropRule::Unread),
            RangeState::Reading(chunk) => {
                let verdict = |processed| match processed {
                    Judged::InLowWatermark => drop_or_emit(DropRule::InLowWatermark),
                    Judged::Held | Judged::Unknown => drop_or_emit(DropRule::Held),
                };
                let Some(c) = self.chunks.get_mut(chunk) else { return drop_or_emit(DropRule::Unread) };
                if !self.rules.hold(Broken::Normalize) {
                    return Verdict::Drop(DropRule::Held);
                }
                if !self.rules.hold(Broken::MarkBeforeLw) && !c.is_fenced() {
                    return Verdict::Drop(DropRule::Unread);
                }
                let row = || (kind == ChangeKind::Put).then(row);
                let of = ChangeOrigin { txn, by_lw, forget_older: self.rules.hold(Broken::ForgetOlder) };
                verdict(c.judge(key, of, row))
            }
        }
    }

    /// Whether the current transaction's presence in a low watermark proves that the chunk's SELECT saw it. On some
    /// servers, this does not hold for XA COMMIT and XA ROLLBACK.
    fn lw_applies(&self) -> bool {
        self.lw_covers_xa || !self.decides_xa || !self.rules.hold(Broken::XaNotInLw)
    }

    /// Like [`Merge::change`], for a change that contains only some columns. `based` means that the row already existed
    /// with the same key. Such a change is never emitted outside Done ranges: the sink may lack the row, and a later
    /// chunk will contain all its columns.
    pub fn patch(
        &mut self,
        table: GroupId,
        key: &[u8],
        ordinal: u32,
        based: bool,
        row: impl FnOnce() -> (R, usize),
        onto: Onto<R>,
    ) -> Verdict {
        let Some(t) = self.tables.get(table) else {
            return Verdict::Drop(DropRule::Unread);
        };
        let Some(gtid) = self.current.as_ref() else {
            return Verdict::Drop(DropRule::Unread);
        };
        let RangeState::Reading(chunk) = *t.ranges.state(key) else {
            let keep_emitting = t.keep_emitting;
            let verdict = self.change(table, key, ordinal, ChangeKind::Put, row);
            let done = self.ranges(table).is_some_and(|r| matches!(r.state(key), RangeState::Done(_)));
            return if keep_emitting && !done { Verdict::Drop(DropRule::Unread) } else { verdict };
        };
        let forget_older = self.rules.hold(Broken::ForgetOlder);
        let by_lw = self.lw_applies();
        let Some(c) = self.chunks.get_mut(&chunk) else { return Verdict::Drop(DropRule::Unread) };
        match c.judge_patch(key, ChangeOrigin { txn: gtid, by_lw, forget_older }, based, row, onto) {
            Judged::InLowWatermark => Verdict::Drop(DropRule::InLowWatermark),
            Judged::Held => Verdict::Drop(DropRule::Held),
            Judged::Unknown => {
                self.abandon(chunk);
                Verdict::Drop(DropRule::Unread)
            }
        }
    }

    /// Ends the current transaction at `position`.
    pub fn commit(&mut self, position: Position) {
        self.commit_at(&position);
    }

    pub(crate) fn commit_at(&mut self, position: &Position) {
        if let Some(txn) = self.current.take() {
            self.processed.pass(&txn, position);
        }
        self.advance_to(position);
        if self.index.ahead.is_empty() {
            return;
        }
        let processed = &self.processed;
        for table in
            self.index.ahead.extract_if(.., |(place, _)| place.is_reached_by(processed)).flat_map(|(_, tables)| tables)
        {
            if let Some(t) = self.tables.get_mut(table) {
                t.ahead = None;
            }
        }
    }

    /// Whether the table still drops some binlog changes because a finished chunk already contains them.
    #[must_use]
    pub fn has_watermarks(&self, table: GroupId) -> bool {
        self.tables.get(table).is_some_and(|t| t.ranges.watermarks() > 0)
    }

    /// Removes the watermarks that the stream has passed, so that Done ranges can be joined. Call this periodically
    /// between transactions. Returns whether any were removed.
    pub fn settle(&mut self) -> bool {
        let Self { tables, index, processed, position, .. } = self;
        let passed = |hw: &Watermark| match hw {
            Watermark::Position(hw) => position.as_ref().is_some_and(|at| at >= hw),
            Watermark::Set(set) => processed.is_superset(set),
        };
        let mut any = false;
        index.marked.retain(|table| {
            let Some(t) = tables.get_mut(*table) else { return false };
            any |= t.ranges.settle(passed);
            t.ranges.watermarks() > 0
        });
        any
    }

    /// Reports, between transactions, that the stream continues in the file of `position`. A pipeline without GTIDs can
    /// then restart there even if the previous file was purged.
    pub fn rotated(&mut self, position: Position) {
        self.processed.reach(&position);
        self.advance(position);
    }

    /// Reports that the stream reads `file`, whose FORMAT_DESCRIPTION has the timestamp `created`.
    ///
    /// # Errors
    /// Returns the earlier timestamp if a file with that name had a different one.
    pub fn file_created(&mut self, file: &str, created: u32) -> Result<(), u32> {
        self.processed.file_created(file, created)
    }

    /// Advances the stream to `position` without a transaction, as after a rotate event, a heartbeat or skipped events.
    pub fn advance(&mut self, position: Position) {
        self.advance_to(&position);
    }

    #[inline]
    pub(crate) fn advance_to(&mut self, position: &Position) {
        match &mut self.position {
            Some(at) if std::sync::Arc::ptr_eq(&at.file, &position.file) => at.offset = at.offset.max(position.offset),
            Some(at) if *at >= *position => {}
            at => *at = Some(position.clone()),
        }
    }

    /// Returns the next chunk that enters the output at this transaction boundary, and marks it as Done. The caller
    /// must emit its rows before asking for the next one.
    pub fn entry(&mut self) -> Option<Entry<R>> {
        let chunk = loop {
            let chunk = self.due()?;
            if self.chunks.get(&chunk).is_none_or(Chunk::is_complete) {
                break chunk;
            }
            self.abandon(chunk);
        };
        let c = self.chunks.remove(&chunk)?;
        if let Some(t) = self.tables.get_mut(c.table) {
            // Keep no watermark with `keep_emitting`: a sink that holds older rows may need even the changes that the
            // SELECT saw.
            let watermark = c.watermark(self.rules.hold(Broken::SpentWatermark));
            let watermark =
                watermark.filter(|_| self.lw_covers_xa && !t.keep_emitting && t.ranges.watermarks() < WATERMARKS);
            t.ranges.release(chunk, &RangeState::Done(watermark));
            if t.ranges.is_live() {
                t.keep_emitting = false;
            }
        }
        self.reindex(c.table);
        Some(Entry { table: c.table, chunk, range: c.range.clone(), rows: c.normalize() })
    }

    /// Returns the table of the chunk that [`Merge::entry`] would return now.
    #[must_use]
    pub fn entry_due(&self) -> Option<GroupId> {
        self.chunks.get(&self.due()?).map(|c| c.table)
    }

    fn due(&self) -> Option<ChunkId> {
        if self.chunks.is_empty() || !self.is_between() {
            return None;
        }
        let mut at = self.position.clone();
        if let Some(at) = at.as_mut().filter(|_| !self.rules.hold(Broken::EntryAtHw)) {
            at.offset = at.offset.saturating_add(1);
        }
        self.chunks.iter().find(|(_, c)| c.is_due(at.as_ref())).map(|(id, _)| *id)
    }
}

#[cfg(test)]
mod allocations;
#[cfg(test)]
#[allow(clippy::arithmetic_side_effects, reason = "an overflow in a test is a failure")]
mod skip_backfill_tests;
#[cfg(test)]
mod tests;
