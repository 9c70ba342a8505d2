//! Lets the tables of one merge follow two streams, of which one is active at a time.

use std::collections::BTreeSet;

use millstream_binlog::Position;

use super::{GroupId, Merge, Xid};
use crate::offset::{SourceOffset, TargetOffset, TxnId};

/// The inactive stream's values of the [`Merge`] fields with these names.
#[derive(Default)]
pub(crate) struct Stream {
    pub(crate) processed: SourceOffset,
    pub(crate) position: Option<Position>,
    current: Option<TxnId>,
    decides_xa: bool,
    decides: Option<Xid>,
    ahead: Vec<(TargetOffset, BTreeSet<GroupId>)>,
}

impl Stream {
    pub(crate) fn new(start: SourceOffset) -> Self {
        Self { processed: start, ..Self::default() }
    }
}

impl<R> Merge<R> {
    /// Exchanges the active stream with `other`.
    pub(crate) const fn switch(&mut self, other: &mut Stream) {
        core::mem::swap(&mut self.processed, &mut other.processed);
        core::mem::swap(&mut self.position, &mut other.position);
        core::mem::swap(&mut self.current, &mut other.current);
        core::mem::swap(&mut self.decides_xa, &mut other.decides_xa);
        core::mem::swap(&mut self.decides, &mut other.decides);
        core::mem::swap(&mut self.index.ahead, &mut other.ahead);
    }

    /// Takes a table out of the active stream at `here`. It keeps its position when a stream passes that.
    pub(crate) fn leave_stream(&mut self, table: GroupId, here: &SourceOffset) {
        let place = self.place(table, TargetOffset::boundary(here.clone()));
        self.index.set_ahead(table, None);
        if let Some(t) = self.tables.get_mut(table) {
            t.ahead = Some(place);
        }
    }

    /// Adds a table to the active stream, which must not have passed any change that the table lacks.
    pub(crate) fn join_stream(&mut self, table: GroupId) {
        if let Some(t) = self.tables.get_mut(table) {
            t.ahead.take_if(|place| place.is_reached_by(&self.processed));
            self.index.set_ahead(table, t.ahead.as_ref());
        }
    }

    /// Takes a table out of the active stream, and forgets that stream's position.
    pub(crate) fn hand_over(&mut self, table: GroupId) {
        self.index.set_ahead(table, None);
    }
}
