//! The state that belongs to one binlog connection.
//!
//! There is a main cursor, and a catch-up cursor while parked tables catch up. The main cursor is the active one,
//! except inside [`Dispatcher::on_cursor`] and its counterpart in the main loop.

use millstream_binlog::{EventDecoder, Position, PositionTracker};
use rustc_hash::FxHashMap;

use super::activity::Activity;
use super::rollback::Rollbacks;
use super::statements::Statements;
use super::{Dispatcher, HistoryTracker, Mapped, PendingEvent, Transaction, Xa};
use crate::delivery::{SourceOffset, TxnId};
use crate::key::weight_cache::Weights;
use crate::merge::Stream;
use crate::sink::index::TableIndex;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CursorId {
    Main,
    CatchUp,
}

pub(super) struct Cursor {
    pub(super) decoder: EventDecoder,
    pub(super) maps: FxHashMap<u64, Mapped>,
    pub(super) at: PositionTracker,
    pub(super) transaction: Option<Transaction>,
    /// Per table: changes of the open transaction seen so far.
    pub(super) ordinals: Vec<u32>,
    pub(super) activity: Activity,
    /// After a lost connection: the transaction that was open, and how many changes of each table were processed.
    pub(super) interrupted: Option<(TxnId, Vec<u32>)>,
    /// Prepared XA transactions, and their rows.
    pub(super) xa: Xa,
    pub(super) rollbacks: Rollbacks,
    /// Collation weights of text keys.
    pub(super) weights: Weights,
    pub(super) pending_event: Option<PendingEvent>,
    pub(super) statements: Statements,
    /// `None` in the main cursor.
    pub(super) catch_up: Option<Box<CatchUpState>>,
}

/// The state that only the catch-up cursor has.
pub(super) struct CatchUpState {
    /// What has been read again for its XA state, while that is less than the start position, which follows.
    pub(super) reread: Option<(SourceOffset, SourceOffset)>,
    /// The next transaction, if the main cursor has not processed it yet.
    pub(super) awaited: Option<TxnId>,
}

/// The inactive cursor, with its parts of the merge and of the binlog fingerprint.
pub(super) struct Inactive {
    pub(super) cursor: Cursor,
    pub(super) stream: Stream,
    pub(super) history: HistoryTracker,
}

impl Cursor {
    pub(super) fn new(decoder: EventDecoder, xa: Xa, weights: Weights) -> Self {
        Self {
            decoder,
            maps: FxHashMap::default(),
            at: PositionTracker::new(Position::new("", 0)),
            transaction: None,
            ordinals: Vec::new(),
            activity: Activity::default(),
            interrupted: None,
            xa,
            rollbacks: Rollbacks::default(),
            weights,
            pending_event: None,
            statements: Statements::default(),
            catch_up: None,
        }
    }

    pub(super) const fn id(&self) -> CursorId {
        if self.is_main() { CursorId::Main } else { CursorId::CatchUp }
    }

    pub(super) const fn is_main(&self) -> bool {
        self.catch_up.is_none()
    }

    /// Whether a transaction is open, or was open when the connection was lost.
    pub(super) const fn is_inside(&self) -> bool {
        self.transaction.is_some() || self.interrupted.is_some()
    }

    pub(super) const fn awaits_main(&self) -> bool {
        matches!(&self.catch_up, Some(catch_up) if catch_up.awaited.is_some())
    }

    pub(super) const fn has_unfinished_event(&self) -> bool {
        self.pending_event.is_some() || self.xa.is_replaying()
    }

    pub(super) const fn awaits_source_query(&self) -> bool {
        self.weights.is_waiting() || self.statements.is_waiting() || self.awaits_main()
    }

    /// How many of the open transaction's changes to a table were processed.
    pub(super) fn processed(&self, table: TableIndex) -> u32 {
        let before = self.interrupted.as_ref().and_then(|(_, processed)| processed.get(table.slot()));
        let now = if self.is_inside() { self.ordinals.get(table.slot()) } else { None };
        now.max(before).copied().unwrap_or(0)
    }

    /// Skips the rest of a table's rows in the open transaction.
    pub(super) fn release(&mut self, table: TableIndex, rule: &'static str) {
        for mapped in self.maps.values_mut() {
            if matches!(mapped, Mapped::Captured { table: mapped, .. } if *mapped == table) {
                *mapped = Mapped::Deferred(rule);
            }
        }
    }
}

impl Dispatcher {
    /// Makes a cursor the active one, if it exists. Returns the one that was active, which the caller must restore.
    pub(crate) fn activate(&mut self, cursor: CursorId) -> CursorId {
        let before = self.cursor.id();
        let Some(other) = self.other.as_mut().filter(|_| cursor != before) else { return before };

        core::mem::swap(&mut self.cursor, &mut other.cursor);
        self.cursor.activity.take_counts(&mut other.cursor.activity);
        self.merge.switch(&mut other.stream);
        self.history.switch(&mut other.history);
        before
    }

    /// The cursor that delivers a table's changes.
    pub(super) fn cursor_for(&self, table: TableIndex) -> CursorId {
        if self.follows_main(table) { CursorId::Main } else { CursorId::CatchUp }
    }

    /// Runs `act` with the main or the catch-up cursor active.
    pub(super) fn on_cursor<T>(&mut self, cursor: CursorId, act: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.activate(cursor);
        let result = act(self);
        self.activate(before);
        result
    }

    /// The main or the catch-up cursor, and the transactions that it has processed.
    pub(super) fn cursor_of(&self, cursor: CursorId) -> (&Cursor, &SourceOffset) {
        match &self.other {
            Some(other) if cursor != self.cursor.id() => (&other.cursor, &other.stream.processed),
            _ => (&self.cursor, self.merge.processed()),
        }
    }
}
