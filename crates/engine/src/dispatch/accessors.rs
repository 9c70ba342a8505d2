//! The methods through which the main loop reads and changes the dispatcher. They can be called in any order, and each
//! leaves the state consistent.

use std::collections::BTreeSet;
use std::sync::Arc;

use millstream_binlog::Position;
use millstream_wire::Row;

use crate::checkpoint::parking::Floor;
use crate::delivery::EpochRecord;
use crate::delivery::LoadId;
use crate::delivery::{Delivery, SourceOffset, TargetNo, TargetOffset, TxnId};
use crate::dispatch::HistoryTracker;
use crate::dispatch::activity::Activity;
use crate::dispatch::{BufferedRow, Captured, Dispatcher};
use crate::error::RunError;
use crate::key::Key;
use crate::key::weight_cache::Question;
use crate::merge::{ChunkId, Covered, GroupId, KeyRange, Merge, Opening, XaTracker, Xid};
use crate::metrics::Report;
use crate::offset::AwaitedXa;
use crate::offset::history::BinlogFingerprint;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::batch::batcher::Batcher;
use crate::sink::index::{TableIndex, TargetIndex};

/// The settings and carried-over state that the dispatcher gets before its first event.
pub(crate) struct StartSettings {
    /// The counters from before the pipeline restarted.
    pub(crate) report: Report,
    /// The stream ends before this transaction.
    pub(crate) barrier: Option<TxnId>,
    pub(crate) damage: Option<String>,
    /// Per-table settings.
    pub(crate) rules: crate::config::TableRules,
    /// Whether the sink is JSON Lines, to which DDL statements can be written as well as rows.
    pub(crate) writes_lines: bool,
    /// Whether the source prints whole-number doubles in JSON like integers, as MySQL 5.7 does.
    pub(crate) plain_doubles: bool,
    /// Whether the source may log an XA COMMIT after the transaction's rows have become visible.
    pub(crate) xa_is_logged_late: bool,
    pub(crate) history: HistoryTracker,
    pub(crate) log_end: Position,
}

/// The result of reading a chunk.
pub(crate) struct ReadChunk {
    pub(crate) lw: SourceOffset,
    pub(crate) rows: Vec<(Key, Row)>,
    pub(crate) covered: Covered,
    /// The high watermark, or `None` if the chunk does not wait for one.
    pub(crate) hw: Option<Position>,
}

impl Dispatcher {
    pub(crate) fn initialize(&mut self, settings: StartSettings) {
        let StartSettings {
            report,
            barrier,
            damage,
            rules,
            writes_lines,
            plain_doubles,
            xa_is_logged_late,
            history,
            log_end,
        } = settings;

        self.log_end = log_end;
        self.history = history;
        self.statements.writes_lines = writes_lines;
        self.cursor.rollbacks = super::rollback::Rollbacks::after(&report);
        self.damage = damage;
        self.report = report;
        self.barrier = barrier;
        self.rules = rules;
        self.plain_doubles = plain_doubles;
        self.cursor.xa.logged_late = xa_is_logged_late;
    }

    pub(crate) const fn log_end(&self) -> &Position {
        &self.log_end
    }

    /// The tables that are being replicated, with their indexes.
    pub(crate) fn tables(&self) -> impl Iterator<Item = (TableIndex, &Captured)> {
        self.tables.iter()
    }

    pub(crate) fn table(&self, index: TableIndex) -> Option<&Captured> {
        self.tables.get(index)
    }

    /// The attached targets, which excludes quarantined ones.
    pub(crate) fn targets(&self) -> impl Iterator<Item = &AttachedTarget> {
        self.outputs.targets()
    }

    pub(crate) fn target(&self, index: TargetIndex) -> Option<&AttachedTarget> {
        self.outputs.target(index)
    }

    pub(crate) fn target_mut(&mut self, index: TargetIndex) -> Option<&mut AttachedTarget> {
        self.outputs.target_mut(index)
    }

    /// The index of a target, or `None` if it is not attached.
    pub(crate) fn find_target(&self, no: TargetNo) -> Option<TargetIndex> {
        self.outputs.index_of(no)
    }

    pub(crate) fn target_by_number(&self, no: TargetNo) -> Option<&AttachedTarget> {
        self.target(self.outputs.index_of(no)?)
    }

    /// A target that has rows in `load`. If several shards share the load, returns any one of them.
    pub(crate) fn target_of(&self, load: LoadId) -> Option<&AttachedTarget> {
        self.delivery.parts(load).find_map(|part| self.target_by_number(part.target))
    }

    /// The state that merges snapshot chunks with the stream, including each table's snapshot progress.
    pub(crate) const fn merge(&self) -> &Merge<BufferedRow> {
        &self.merge
    }

    /// Loads and epochs in flight.
    pub(crate) const fn delivery(&self) -> &Delivery {
        &self.delivery
    }

    /// Mutable access is safe because [`Delivery`] enforces the order of its steps.
    pub(crate) const fn delivery_mut(&mut self) -> &mut Delivery {
        &mut self.delivery
    }

    /// The batches of rows that are not yet in loads.
    pub(crate) const fn outputs(&self) -> &Batcher {
        &self.outputs
    }

    /// Mutable access to the batches. It cannot lose rows, because the batcher passes on every row that it has
    /// received.
    pub(crate) const fn outputs_mut(&mut self) -> &mut Batcher {
        &mut self.outputs
    }

    pub(crate) const fn activity(&self) -> &Activity {
        &self.cursor.activity
    }

    pub(crate) const fn report(&self) -> &Report {
        &self.report
    }

    pub(crate) const fn report_mut(&mut self) -> &mut Report {
        &mut self.report
    }

    /// Increments a counter of the report.
    pub(crate) fn count(&mut self, of: impl FnOnce(&mut Report) -> &mut u64) {
        let count = of(&mut self.report);
        *count = count.saturating_add(1);
    }

    /// The stream's position at the last closed epoch.
    pub(crate) const fn closed_at(&self) -> &TargetOffset {
        &self.closed_at
    }

    /// The fingerprint of the source's binlog up to the stream's position.
    pub(crate) fn history(&self) -> BinlogFingerprint {
        self.history.at(self.merge.position())
    }

    /// The binlog fingerprint and MariaDB GTID states to store with a checkpoint.
    pub(crate) fn history_for(&mut self, record: &EpochRecord, floor: Option<&Floor>) -> BinlogFingerprint {
        let floor = floor.and_then(|floor| floor.xa.read_from.as_ref());
        let mut parked = Vec::from_iter(self.parked_positions().chain(floor).cloned().map(TargetOffset::boundary));
        parked.extend(self.topology().new_table_positions().cloned().map(TargetOffset::boundary));
        // A catch-up can track GTIDs, and so survive a failover, only if it knows those of its start.
        for point in self.topology().all_resumable().map(|stop| &stop.point) {
            parked.push(point.progress.offset());
            parked.extend(point.xa.read_from.clone().map(TargetOffset::boundary));
        }

        let standing = self.outputs.active().filter_map(|(_, target)| target.last.ahead.as_ref());
        self.history.checkpoint(record, standing.chain(self.delivery.late_places()).chain(&parked))
    }

    /// The binlog fingerprint and GTID states to store before any table's position advances to `end`, the end of the
    /// pending statement.
    pub(crate) fn history_with(&mut self, end: &TargetOffset) -> Option<BinlogFingerprint> {
        self.history.note_end(end)
    }

    /// The same before a new table is added, if the stored ones may lack its position.
    pub(crate) fn unsaved_history(&mut self) -> Option<BinlogFingerprint> {
        self.history.take_unsaved()
    }

    /// Frees memory by sealing or spilling the largest batch. Returns `false` if no memory can be freed until the epoch
    /// is closed.
    pub(crate) fn make_room(&mut self) -> Result<bool, RunError> {
        self.drain_encoders()?;
        let Some(target) = self.outputs.largest() else { return Ok(false) };
        if self.outputs.target(target).is_some_and(|t| t.partial_updates) && !self.is_inside() {
            self.outputs.close_soon();
            return Ok(false);
        }

        if !self.outputs.spill(target)? {
            self.seal_load(target)?;
        }
        Ok(true)
    }

    /// Passes a chunk's rows to `Merge`, which orders them with the binlog changes. Returns `false` if the chunk was
    /// abandoned.
    pub(crate) fn chunk_read(&mut self, chunk: ChunkId, read: ReadChunk) -> bool {
        let ReadChunk { lw, rows, covered, hw } = read;
        let rows: Vec<(Key, BufferedRow)> =
            rows.into_iter().map(|(key, row): (Key, Row)| (key, BufferedRow::Select(row))).collect();

        if !self.merge.fence(chunk, lw) {
            return false;
        }
        match hw {
            Some(hw) => self.merge.read(chunk, rows, covered, hw),
            None => self.merge.read_at_once(chunk, rows, covered),
        }
    }

    /// Holds a chunk that waits for an XA COMMIT to appear in the binlog.
    pub(crate) fn hold_chunk(&mut self, chunk: ChunkId) {
        self.merge.hold_back(chunk, true);
    }

    /// Ends the wait that [`Self::hold_chunk`] began.
    pub(crate) fn release_chunk(&mut self, chunk: ChunkId) {
        self.merge.hold_back(chunk, false);
    }

    pub(crate) fn abandon_chunk(&mut self, chunk: ChunkId) {
        if self.merge.abandon(chunk) {
            self.count(|report| &mut report.chunks_abandoned);
        }
    }

    pub(crate) fn abandon_chunks(&mut self) -> Vec<ChunkId> {
        self.merge.abandon_all()
    }

    /// Splits a table's range at `key`.
    pub(crate) fn split_range(&mut self, table: GroupId, key: &Key) {
        self.merge.cut(table, key);
    }

    pub(crate) fn open_chunk(&mut self, table: GroupId, range: KeyRange) -> Option<Opening> {
        self.merge.open(table, range)
    }

    pub(crate) fn open_full_scan(&mut self, table: GroupId, hw: Position, seen: BTreeSet<Xid>) -> bool {
        self.merge.open_whole_with(table, hw, seen)
    }

    /// Records that the last row of a full table scan was emitted.
    pub(crate) fn full_scan_read(&mut self, table: GroupId) {
        self.merge.whole_read(table);
    }

    /// Prepared XA transactions.
    pub(crate) const fn xa_tracker(&self) -> &XaTracker {
        &self.cursor.xa.tracker
    }

    /// Reports the answer to XA RECOVER, or `None` if it was denied. Returns what must be stored before a chunk is opened.
    pub(crate) fn xa_listed(&mut self, answer: Option<(BTreeSet<Xid>, Position)>) -> Option<AwaitedXa> {
        match answer {
            Some((xids, end)) => self.cursor.xa.tracker.listed(xids, end),
            None => self.cursor.xa.tracker.not_listed(),
        }
        self.cursor.xa.tracker.update_awaited(self.merge.processed())
    }

    pub(crate) fn recent_xa_decisions(&self) -> Arc<BTreeSet<Xid>> {
        self.cursor.xa.decided.recent()
    }

    /// The number of key strings whose collation weights must be fetched.
    pub(crate) const fn weights_wanted(&self) -> usize {
        self.cursor.weights.wanted()
    }

    pub(crate) fn weight_questions(&self) -> Vec<Question> {
        self.cursor.weights.questions()
    }

    pub(crate) fn weights_answered(&mut self, answers: Vec<(Question, Box<[u8]>)>) {
        self.cursor.weights.answered(answers);
    }
}
