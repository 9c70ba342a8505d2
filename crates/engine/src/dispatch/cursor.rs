//! The state that belongs to one binlog connection.

use millstream_binlog::{EventDecoder, Position, PositionTracker};
use rustc_hash::FxHashMap;

use super::activity::Activity;
use super::rollback::Rollbacks;
use super::statements::Statements;
use super::{Mapped, PendingEvent, Transaction, Xa};
use crate::delivery::TxnId;
use crate::key::weight_cache::Weights;

pub(super) struct Cursor {
    pub(super) decoder: EventDecoder,
    pub(super) maps: FxHashMap<u64, Mapped>,
    pub(super) at: PositionTracker,
    pub(super) transaction: Option<Transaction>,
    /// Per table: changes of the open transaction seen so far.
    pub(super) ordinals: Vec<u32>,
    pub(super) activity: Activity,
    /// After a lost connection: the transaction that was open, and how many changes of each table were processed.
    pub(super) again: Option<(TxnId, Vec<u32>)>,
    /// Prepared XA transactions, and their rows.
    pub(super) xa: Xa,
    pub(super) rollbacks: Rollbacks,
    /// Collation weights of text keys.
    pub(super) weights: Weights,
    pub(super) unweighed: Option<PendingEvent>,
    pub(super) statements: Statements,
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
            again: None,
            xa,
            rollbacks: Rollbacks::default(),
            weights,
            unweighed: None,
            statements: Statements::default(),
        }
    }
}
