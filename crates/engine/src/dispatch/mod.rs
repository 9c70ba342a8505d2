//! Processes binlog events one at a time: tracks transactions, decides whether to emit, hold or drop each change, and
//! passes rows to the targets. It uses no sockets and no clock.

mod accessors;
mod activity;
mod bulk;
mod cascades;
mod catch_up;
mod chunk_size;
mod cursor;
mod epoch;
mod full_scan;
mod groups;
mod history;
mod pacing;
mod parking;
mod partial_rows;
mod prefetch;
mod witness;

mod missed;
mod rollback;
mod rows;
pub(crate) mod scan_blocks;
mod statements;
mod tables;
#[cfg(test)]
mod tests;
mod transaction;
pub(crate) mod verify;
mod xa;
pub(crate) mod xa_buffer;

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use millstream_binlog::event::{Event, EventBody, Inflater, MariaGtidEvent, TwoPhaseAlter};
use millstream_binlog::internal::SharedRow;
use millstream_binlog::{EventDecoder, Position, TableSchema};
use rustc_hash::FxHashMap;
use smallvec::SmallVec;

pub(crate) use accessors::{ReadChunk, StartSettings};
pub(crate) use cursor::CursorId;

use cursor::Cursor;
pub(crate) use groups::{Detached, LOGGED_TABLES};
pub(crate) use history::HistoryTracker;
pub(crate) use parking::Role;
use statements::StatementNotes;
pub(crate) use statements::{ChangedTable, PendingStatement};
use transaction::{GtidText, Names};
pub(crate) use xa::Xa;

use crate::config::{NameCase, TableRules};
use crate::delivery::{Delivery, SourceKind, TargetNo, TargetOffset, TxnId};
use crate::error::RunError;
use crate::key::collator::Collators;
use crate::key::weight_cache::Weights;
use crate::merge::{GroupId, Merge, Xid};
use crate::metrics::Report;
use crate::reason::StopReason;
use crate::schema::default::ColumnDefault;
use crate::schema::details::TableDetails;
use crate::schema::hidden::Unseen;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::batch::batcher::Batcher;
use crate::sink::batch::encoder_job::Origin;
use crate::sink::index::{Slab, TableIndex, TargetIndex};
use crate::snapshot::pool::TableReader;
use crate::source::events::EventRef;
use crate::source::unwanted;
use crate::topology::{TableEvent, Topology};

/// The maximum number of cached table maps.
const MAX_TABLE_MAPS: usize = 10_000;

/// A row that waits until its snapshot chunk is emitted. It comes from the chunk's SELECT or from the binlog.
#[derive(Clone, Debug)]
pub(crate) enum BufferedRow {
    /// From a chunk's SELECT.
    Select(millstream_wire::Row),
    /// A full row image, copied from the stream.
    Stream(Box<SharedRow>),
    /// An insert image that omits columns with default values.
    Inserted(Box<SharedRow>),
    /// An update with partial images. A column missing from one image is in the other, or is unchanged.
    Updated { before: Box<SharedRow>, after: Box<SharedRow> },
    /// A row (`base`) with a partial update (`by`) applied on top.
    Patched { base: Box<Self>, by: Box<Self> },
}

// A chunk's list of selected rows is then converted in place, and keeps the size for which it was accounted.
const _: () = assert!(size_of::<BufferedRow>() == size_of::<millstream_wire::Row>());

/// Targets of one table that have the same position.
pub(crate) struct Group {
    pub(crate) id: GroupId,
    pub(crate) targets: SmallVec<[TargetIndex; 2]>,
    /// Whether all changes in the current event can be emitted without looking up their keys in the snapshot's key
    /// ranges.
    emits_all: bool,
}

/// One schema version of a captured table: how its rows are decoded, completed and read. Its targets' encoders are built from the same
/// version.
#[derive(Clone)]
pub(crate) struct TableVersion {
    pub(crate) schema: Arc<TableSchema>,
    /// The unique index that identifies rows if the table has no primary key.
    pub(crate) index: Option<String>,
    /// Each column's default.
    pub(crate) defaults: Arc<[ColumnDefault]>,
    pub(crate) details: Arc<TableDetails>,
    /// The row end column of a system-versioned table.
    pub(crate) row_end: Option<usize>,
    /// Hidden columns, which appear only in the binlog.
    pub(crate) unseen: Unseen,
    pub(crate) access: Arc<TableReader>,
}

/// A captured table with at least one target that is not quarantined.
pub(crate) struct Captured {
    pub(crate) version: TableVersion,
    pub(crate) groups: SmallVec<[Group; 1]>,
    /// Rows read by snapshot chunks since the table was added to this dispatcher.
    pub(crate) snapshot_rows: u64,
}

impl core::ops::Deref for Captured {
    type Target = TableVersion;

    fn deref(&self) -> &TableVersion {
        &self.version
    }
}

/// The table that a table ID from a TABLE_MAP event refers to.
enum Mapped {
    Captured {
        table: TableIndex,
        schema: Arc<TableSchema>,
        /// The raw table map. An identical map need not be checked again.
        definition: Box<[u8]>,
    },
    /// The table matches the configuration but is not captured, for example because it has just been created.
    Late,
    /// The table's rows are skipped, for example because all of its targets are quarantined.
    Inactive,
    /// The table's rows are skipped by this rule, but an XA transaction buffers them: they may be needed at its commit.
    Deferred(&'static str),
    /// The table does not match the configuration, or is none of the catch-up cursor's.
    Other { definition: Box<[u8]> },
}

/// The open transaction.
struct Transaction {
    /// The source metadata of its rows.
    origin: Origin,
    /// Whether the transaction started with BEGIN. If so, it ends with XID, COMMIT, ROLLBACK or XA PREPARE, not with
    /// its first statement.
    begun: bool,
    /// Whether the transaction was processed before a restart, and is read again only to restore the XA state.
    is_reread: bool,
    /// Its phase in a MariaDB two-phase ALTER TABLE.
    alter: Option<TwoPhaseAlter>,
}

/// The server's maximum event size in bytes.
const MAX_EVENT: usize = 1 << 30;
/// The most buffered XA events to process before the driver polls its other inputs.
const INNER_EVENTS_PER_TURN: usize = 64;

/// The transaction state after an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransactionState {
    /// A transaction is open.
    Inside,
    /// No transaction is open.
    Boundary,
}

/// Matches the names of tables that appear during a run against `source.tables`.
pub(crate) trait Wanted: Send + Sync {
    fn wants(&self, database: &str, table: &str) -> bool;
    /// Whether the configuration names this table explicitly.
    fn names(&self, database: &str, table: &str) -> bool;
}

/// Turns binlog events and snapshot rows into loads, and groups the loads into epochs.
///
/// It owns the pure state of a running pipeline: the cursors, [`Merge`], [`Topology`], [`Batcher`] and [`Delivery`]. It
/// never waits. What it needs from outside, it leaves for the driver to collect, in this order:
///
/// 1. Pass an event to [`handle_event`](Self::handle_event). While the dispatcher
///    [`has_unfinished_event`](Self::has_unfinished_event), call [`resume`](Self::resume) instead.
/// 2. If it [`awaits_source_query`](Self::awaits_source_query), supply what the event needs: a decision on
///    [`proposed_change`](Self::proposed_change), an answer to [`take_question`](Self::take_question), or
///    collation weights.
/// 3. Apply its table events ([`next_event`](Self::next_event)), and send its sealed loads. A failed target must be
///    stored as quarantined before any checkpoint passes its row.
/// 4. Between transactions, call [`emit_ready_chunks`](Self::emit_ready_chunks), and
///    [`close_epoch`](Self::close_epoch) when an epoch is due.
/// 5. If a [`statement_awaits_commits`](Self::statement_awaits_commits), pass no more events. Once its tables are
///    committed, apply it and call [`finish_statement`](Self::finish_statement), or [`park`](Self::park) them.
///
/// Events go to the active cursor. That is the main one, except between two calls of [`switch`](Self::switch).
pub(crate) struct Dispatcher {
    /// A statement that brings another collation waits until that is among these.
    pub(crate) collators: Collators,
    /// The cursor that receives events.
    cursor: Cursor,
    other: Option<Box<cursor::Inactive>>,
    /// The tables that are stored as parked.
    parked: BTreeMap<TableIndex, parking::Parked>,
    /// Decompresses MariaDB's compressed events. It is taken out while an event borrows from it.
    inflater: Option<Inflater>,
    topology: Topology,
    /// Table events that the driver has not applied yet. The stream waits for them.
    events: VecDeque<TableEvent>,
    /// When this run has first seen each history in doubt after a lost [repair](witness), in Unix milliseconds.
    lost_repairs: BTreeMap<TargetNo, u64>,
    tables: Slab<TableIndex, Captured>,
    names: Names,
    /// The table of each group.
    table_of: FxHashMap<GroupId, TableIndex>,
    /// The next group ID. IDs are never reused, because a snapshot reader may still return rows for a removed group.
    next_group: GroupId,
    /// Groups that are not live and use a full table scan.
    full_scans: BTreeSet<GroupId>,
    scan_blocks: scan_blocks::ScanBlocks,
    /// Tables whose snapshot has started, emitted rows or finished since the last call of `take_progressed`.
    progressed: BTreeSet<TableIndex>,
    /// Whether the targets whose position is ahead of the stream are already marked for inclusion in this epoch's
    /// checkpoint.
    ahead_are_dirty: bool,
    merge: Merge<BufferedRow>,
    delivery: Delivery,
    outputs: Batcher,
    report: Report,
    gtid_text: GtidText,
    history: HistoryTracker,
    /// The stream's position at the last closed epoch.
    closed_at: TargetOffset,
    /// The end of the binlog at the start, which has the current base name of its files.
    log_end: Position,
    /// The stream ends before this transaction.
    barrier: Option<TxnId>,
    /// A checksum error that has repeated, so that the file is damaged rather than the transfer.
    damage: Option<String>,
    /// Whether the source prints whole-number doubles in JSON like integers, as MySQL 5.7 does. JSON values from the
    /// binlog must then be formatted the same way.
    plain_doubles: bool,
    wanted: Box<dyn Wanted>,
    /// Tables that match the configuration but have no usable key, and are skipped because of `sink.keyless`.
    skipped: BTreeSet<crate::name::QualifiedName>,
    key: Vec<u8>,
    statements: StatementNotes,

    /// Per-table settings.
    rules: TableRules,
    /// Set while a target is being verified or repaired.
    tap: Option<Box<verify::Taps>>,
    cascades: crate::cascades::Cascades,
}

/// An event that waits for collation weights or for a catalog query.
struct PendingEvent {
    raw: Bytes,
    /// Whether the event comes from a compressed transaction.
    inner: bool,
}

impl Dispatcher {
    #[allow(clippy::too_many_arguments, reason = "built in one place from the parts that outlive it")]
    pub(crate) fn new(
        decoder: EventDecoder,
        topology: Topology,
        merge: Merge<BufferedRow>,
        delivery: Delivery,
        outputs: Batcher,
        xa: Xa,
        closed_at: TargetOffset,
        wanted: Box<dyn Wanted>,
        case: NameCase,
        weights: Weights,
    ) -> Self {
        Self {
            cursor: Cursor::new(decoder, xa, weights),
            collators: Collators::default(),
            inflater: None,
            topology,
            events: VecDeque::new(),
            lost_repairs: BTreeMap::new(),
            tables: Slab::default(),
            names: Names { tables: HashMap::new(), case },
            next_group: GroupId(0),
            table_of: FxHashMap::default(),
            full_scans: BTreeSet::new(),
            scan_blocks: scan_blocks::ScanBlocks::default(),
            progressed: BTreeSet::new(),
            ahead_are_dirty: false,
            merge,
            delivery,
            outputs,
            report: Report::default(),
            gtid_text: GtidText::default(),

            history: HistoryTracker::default(),
            closed_at,
            log_end: Position::new("", 0),
            barrier: None,
            damage: None,
            plain_doubles: false,
            wanted,
            skipped: BTreeSet::new(),
            key: Vec::new(),
            statements: StatementNotes::default(),
            rules: TableRules::default(),
            tap: None,
            other: None,
            parked: BTreeMap::new(),
            cascades: crate::cascades::Cascades::default(),
        }
    }

    /// Whether a transaction is open, or was open when the connection was lost. One of the catch-up cursor counts once it
    /// has changed a table.
    pub(crate) fn is_inside(&self) -> bool {
        self.cursor.is_inside() || self.partly_caught_up().next().is_some()
    }

    /// Like [`Self::is_inside`], for the active cursor alone.
    pub(crate) const fn is_cursor_inside(&self) -> bool {
        self.cursor.is_inside()
    }

    /// Whether all processed changes are in a closed epoch.
    pub(crate) fn is_clean(&self) -> bool {
        self.is_clean_but(|_| false)
    }

    /// Like [`Self::is_clean`], but ignores targets whose tables are being altered.
    pub(crate) fn is_clean_except_altering(&self) -> bool {
        self.is_clean_but(|target| target.gate.holds_loads())
    }

    fn is_clean_but(&self, may_have_rows: impl Fn(&AttachedTarget) -> bool) -> bool {
        self.outputs.active().all(|(_, t)| !t.dirty || may_have_rows(t))
            && !self.outputs.has_emitted()
            && !self.delivery.has_loads()
            && self.closed_at.passed == *self.merge.processed()
    }

    /// Whether every table is live.
    pub(crate) fn is_live(&self) -> bool {
        self.merge.not_live().next().is_none()
    }

    /// How many tables are live.
    pub(crate) fn live_tables(&self) -> usize {
        let is_live = |table: &Captured| table.groups.iter().all(|group| self.merge.is_live(group.id));
        self.tables.iter().filter(|(_, table)| is_live(table)).count()
    }

    pub(crate) fn position(&self) -> Position {
        self.cursor.at.position().clone()
    }

    /// Handles a lost connection. The open transaction will be read again from its start.
    pub(crate) fn connection_lost(&mut self, decoder: EventDecoder) {
        self.cursor.decoder = decoder;
        self.cursor.activity.set_at_end(false);
        self.cursor.maps.clear();
        self.cursor.pending_event = None;
        self.cursor.weights.forget_wanted();
        self.cursor.statements.connection_lost();
        self.cursor.xa.connection_lost();

        if let Some(tap) = &mut self.tap {
            tap.connection_lost();
        }

        if self.cursor.transaction.as_ref().is_some_and(|t| t.is_reread) {
            // No change of the open transaction has been processed, so it can simply be forgotten.
            self.cursor.transaction = None;
        }
        if let Some(t) = self.cursor.transaction.take() {
            let mut processed = core::mem::take(&mut self.cursor.ordinals);
            if let Some((lost, before)) = &self.cursor.interrupted
                && *lost == t.origin.txn
            {
                // The connection was lost again before the previous position was reached.
                for (now, before) in processed.iter_mut().zip(before) {
                    *now = (*now).max(*before);
                }
            }
            self.cursor.interrupted = Some((t.origin.txn, processed));
            self.cursor.ordinals = vec![0; self.tables.capacity()];
        }
    }

    /// After an unsupported event, rewinds to the start of its transaction if none of its rows was processed. Returns whether the stream is
    /// now between transactions.
    pub(crate) fn discard_open_txn(&mut self) -> bool {
        if self.cursor.interrupted.is_none() && self.cursor.ordinals.iter().all(|n| *n == 0) {
            self.cursor.transaction = None;
            self.cursor.xa.drop_open();
        }
        !self.is_inside()
    }

    /// The transaction that is open.
    pub(crate) fn open_transaction(&self) -> Option<TxnId> {
        self.cursor.transaction.as_ref().map(|t| t.origin.txn.clone())
    }

    /// Processes one binlog event.
    #[inline(always)]
    pub(crate) fn handle_event(
        &mut self,
        raw: Result<EventRef<'_>, millstream_binlog::Error>,
    ) -> Result<TransactionState, RunError> {
        let raw = raw.map_err(|e| self.decode_error(e))?;
        let decoded = match raw {
            EventRef { inner: true, .. } => self.cursor.decoder.decode_inner(raw.bytes),
            EventRef { checked: true, .. } => self.cursor.decoder.decode_again(raw.bytes),
            _ => self.cursor.decoder.decode(raw.bytes),
        };

        // Borrow the event, because it is too large to move cheaply.
        let event = match decoded {
            Ok(ref event) => event,
            Err(e) => return self.handle_undecodable(raw, e),
        };

        // Events inside a compressed transaction have no binlog position of their own.
        if !raw.inner {
            crate::offset::renamed::follow(&mut self.cursor.at, event, &self.log_end);
        }

        if self.cursor.rollbacks.buffers {
            self.buffer_transaction(event);
        }
        let is_buffered = self.cursor.xa.is_open() && self.buffer_xa_event(&raw.share(), event, raw.inner)?;
        if !is_buffered {
            self.inflate_and_apply(event, raw.buffer)?;
            self.keep_if_waiting(raw);
        }

        self.advance();
        Ok(self.transaction_state())
    }

    /// Handles a decoding error. The event is corrupt, unless the reader has deliberately kept only its start.
    #[cold]
    fn handle_undecodable(
        &mut self,
        raw: EventRef<'_>,
        e: millstream_binlog::Error,
    ) -> Result<TransactionState, RunError> {
        let header = unwanted::skipped(raw.bytes).ok_or_else(|| self.decode_error(e))?;
        self.note_skipped(raw.bytes)?;
        if !raw.inner {
            self.cursor.at.follow(&Event { header, body: EventBody::Ignored { rule: "unwanted" } });
        }
        self.count(|report| &mut report.filtered_events);
        Ok(self.transaction_state())
    }

    /// Applies an event that borrows from `raw`, decompressing its body if needed.
    #[inline]
    fn inflate_and_apply(&mut self, event: &Event<'_>, raw: &Bytes) -> Result<(), RunError> {
        match event.body {
            EventBody::CompressedQuery(_) | EventBody::CompressedRows(_) => self.apply_compressed(event, raw),
            _ => self.apply(event, raw),
        }
    }

    fn apply_compressed(&mut self, event: &Event<'_>, raw: &Bytes) -> Result<(), RunError> {
        if let EventBody::CompressedRows(rows) = event.body
            && !self.cascades.is_parent(rows.table_id())
            && self.is_ignored(rows.table_id())
        {
            if self.cursor.is_main() {
                self.cascades.count(None);
            }
            return Ok(());
        }

        let mut inflater = self.inflater.take().unwrap_or_else(|| Inflater::new(MAX_EVENT));
        let done = match event.inflate(&mut inflater) {
            Ok(event) => self.apply(&event, raw),
            Err(e) => Err(self.decode_error(e)),
        };
        self.inflater = Some(inflater);
        done
    }

    const fn transaction_state(&self) -> TransactionState {
        if self.cursor.is_inside() { TransactionState::Inside } else { TransactionState::Boundary }
    }

    /// Whether an event is pending or buffered rows are being processed. If so, call [`Self::resume`] before the next event.
    pub(crate) const fn has_unfinished_event(&self) -> bool {
        self.cursor.has_unfinished_event()
    }

    /// Whether the stream is blocked on collation weights or on a catalog query.
    pub(crate) const fn awaits_source_query(&self) -> bool {
        self.cursor.awaits_source_query()
    }

    fn keep_if_waiting(&mut self, raw: EventRef<'_>) {
        if self.awaits_source_query() {
            self.cursor.pending_event = Some(PendingEvent { raw: raw.share(), inner: raw.inner });
        }
    }

    /// Processes the pending event, or the next buffered rows.
    pub(crate) fn resume(&mut self) -> Result<TransactionState, RunError> {
        if let Some(PendingEvent { raw, inner }) = self.cursor.pending_event.take() {
            let event =
                if inner { self.cursor.decoder.decode_inner(&raw) } else { self.cursor.decoder.decode_again(&raw) };
            let event = event.map_err(|e| self.decode_error(e))?;
            self.inflate_and_apply(&event, &raw)?;
            self.keep_if_waiting(EventRef::whole(&raw, inner));
        } else if self.cursor.xa.is_replaying() {
            self.replay()?;
        }
        Ok(self.transaction_state())
    }

    fn decode_error(&self, e: millstream_binlog::Error) -> RunError {
        let text = format!("cannot read the binlog after {}: {e}", self.cursor.at.position());
        let is_retried = e.is_checksum() && self.damage.as_ref() != Some(&text);
        if is_retried { RunError::retryable(text) } else { StopReason::UnreadableLog.stopped(text) }.with_source(e)
    }

    fn stop(&self, what: impl core::fmt::Display) -> RunError {
        self.stop_for(StopReason::UnreadableLog, what)
    }

    fn stop_for(&self, why: StopReason, what: impl core::fmt::Display) -> RunError {
        let open =
            self.cursor.transaction.as_ref().map_or_else(String::new, |t| format!(" (transaction {})", t.origin.txn));
        why.stopped(format!("stopped at {}{open}: {what}", self.cursor.at.position()))
    }

    /// The binlog position at which an event starts.
    fn event_start(&self, event: &Event<'_>) -> Position {
        let mut at = self.position();
        at.offset = at.offset.saturating_sub(u64::from(event.header.length));
        at
    }

    /// Handles a file's FORMAT_DESCRIPTION. After a RESET of the binlog, the same name can refer to a different file.
    fn file_begins(&mut self, created: u32) -> Result<(), RunError> {
        match self.merge.file_created(&self.cursor.at.position().file, created) {
            Ok(()) => Ok(()),
            Err(before) => Err(self.stop_for(StopReason::OtherSource, format_args!(
                "this binlog file was replaced (created at Unix time {created}, not {before}): the binlog was reset, \
                 or this is a different server"
            )).advising_rebuild("Point source.url at the right server, or")),
        }
    }

    fn apply(&mut self, event: &Event<'_>, raw: &Bytes) -> Result<(), RunError> {
        match event.body {
            EventBody::Rows(_) if self.cursor.transaction.as_ref().is_some_and(|t| t.is_reread) => {
                self.report.skip("judged_before");
                Ok(())
            }
            EventBody::Rows(ref rows) => {
                if self.cursor.is_main() {
                    self.note_cascades(rows)?;
                }
                self.rows(rows, raw)
            }
            EventBody::TableMap(ref map) => {
                self.history.table_map(event.header.timestamp);
                self.cursor.activity.written_by(event.header.server_id);
                if self.cursor.is_main() {
                    self.cascades.table_map(map);
                }
                self.table_map(map)
            }
            // The events inside the compressed payload arrive separately, after this one.
            EventBody::TransactionPayload(_) => Ok(()),
            EventBody::Gtid(ref gtid) => {
                let commit = gtid.immediate_commit_micros;
                let ts_micros = if commit > 0 { Some(commit) } else { written_at(event) };
                let id = match (self.merge.processed().kind(), gtid.gtid) {
                    (SourceKind::Position, _) => TxnId::At(self.event_start(event)),
                    (SourceKind::Gtid, Some(gtid)) => gtid.into(),
                    (SourceKind::Gtid, None) => {
                        return Err(self
                            .stop_for(
                                StopReason::GtidsTurnedOff,
                                format_args!(
                                    "found a transaction without a GTID, but the pipeline started with gtid_mode=ON"
                                ),
                            )
                            .advising_rebuild("Set gtid_mode=ON again, or"));
                    }
                };

                let offset = self.cursor.at.position().offset.saturating_sub(u64::from(event.header.length));
                self.history.begin(history::Id::MySql(gtid.gtid), gtid.original_commit_micros, offset);
                self.cursor.activity.set_transit(commit, gtid.original_commit_micros);
                let text = gtid.gtid.map(|gtid| self.gtid_text.of(gtid));
                self.begin(id, text, ts_micros)
            }
            EventBody::MariaGtid(ref gtid) if self.merge.processed().kind() == SourceKind::Position => {
                let begins = self.event_start(event);
                self.history.begin(history::Id::MariaDb(gtid.gtid), 0, begins.offset);

                // If this XA transaction is still prepared at a restart, the binlog is read again from here, so record
                // the GTID state.
                if gtid.flags & MariaGtidEvent::PREPARED_XA != 0
                    && !self.merge.processed().contains(&TxnId::At(begins.clone()))
                {
                    self.history.note(&TargetOffset::boundary(self.merge.processed().clone()));
                    self.history.note(&TargetOffset::boundary(begins.clone()));
                }

                self.begin(TxnId::At(begins), Some(gtid.gtid.to_string().into()), written_at(event))?;
                if let Some(open) = &mut self.cursor.transaction {
                    // MariaDB logs no BEGIN: the GTID event replaces it.
                    open.begun = !gtid.is_standalone();
                    open.alter = gtid.alter;
                }

                if gtid.flags & MariaGtidEvent::PREPARED_XA != 0 && !self.cursor.awaits_main() {
                    self.cursor.xa.start();
                }
                Ok(())
            }
            EventBody::Xid(_) => self.end(),
            EventBody::Query(ref query) | EventBody::ExecuteLoadQuery(ref query) => {
                // If the server logs no GTID events, not even anonymous ones, the first statement begins the
                // transaction.
                if self.cursor.transaction.is_none() && self.merge.processed().kind() == SourceKind::Position {
                    self.begin(TxnId::At(self.event_start(event)), None, written_at(event))?;
                    if self.cursor.awaits_main() {
                        return Ok(());
                    }
                }
                self.query(query, event.header.timestamp)
            }
            EventBody::XaPrepare(ref xa) => {
                if xa.one_phase {
                    return self.end();
                }
                let xid = Xid::new(i64::from(xa.xid.format_id), xa.xid.gtrid, xa.xid.bqual);
                self.xa_prepare(xid, u64::from(event.header.timestamp))
            }
            EventBody::Rotate(_) => {
                self.cursor.maps.clear();
                self.history.settle(self.merge.position());
                if self.cursor.transaction.is_none() {
                    self.merge.rotated(self.position());
                }
                Ok(())
            }
            EventBody::FormatDescription(ref fde) => {
                self.checksums(fde.checksum);
                self.cursor.statements.written_by(fde);
                self.history.file_begins(self.cursor.at.position(), event.header.timestamp);
                self.file_begins(event.header.timestamp)
            }
            EventBody::Heartbeat(_) => {
                self.cursor.activity.set_at_end(true);
                Ok(())
            }
            EventBody::PreviousGtids(_) => Ok(()),
            EventBody::GtidList(list) => {
                if self.merge.processed().place().is_some_and(|passed| passed.position <= *self.cursor.at.position()) {
                    self.history.state_is(list.state());
                }
                Ok(())
            }
            EventBody::Stop => {
                self.report.skip("stop");
                Ok(())
            }
            EventBody::RowsQuery(_) => {
                self.report.skip("rows_query");
                Ok(())
            }
            // Context for the QUERY or EXECUTE_LOAD_QUERY event that follows, which is where the statement is handled.
            EventBody::IntVar(_) | EventBody::Rand(_) | EventBody::UserVar(_) => {
                self.report.skip("statement-context");
                Ok(())
            }
            EventBody::BinlogCheckpoint(_) => {
                self.report.skip("binlog-checkpoint");
                Ok(())
            }
            EventBody::StartEncryption(_) => {
                self.report.skip("start-encryption");
                Ok(())
            }
            EventBody::Incident { number, message } => self.incident(event, number, message),
            EventBody::Ignored { rule } => {
                self.report.skip(rule);
                Ok(())
            }
            _ => Err(self.stop(format_args!("a {} event is not supported", event.header.event_type))),
        }
    }
}

/// When an event was written, in microseconds of Unix time: whole seconds, as the binlog has them.
fn written_at(event: &Event<'_>) -> Option<u64> {
    (event.header.timestamp > 0).then(|| u64::from(event.header.timestamp).saturating_mul(1_000_000))
}
