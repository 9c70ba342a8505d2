//! The catch-up cursor: reads the binlog again for parked tables, and returns them to the main cursor.
//!
//! It never processes a transaction before the main cursor has. Only the main cursor discovers tables, and tracks
//! cascades and lineage. Call these methods while the main cursor is active.

use millstream_binlog::{EventDecoder, Position};

use super::cursor::{CatchUpState, Cursor, Inactive};
use super::rollback::Rollbacks;
use super::{Dispatcher, Role};
use crate::delivery::{SourceOffset, TargetOffset};
use crate::dispatch::cursor::CursorId;
use crate::key::weight_cache::Weights;
use crate::merge::{Stream, XaCheckpoint};
use crate::sink::index::TableIndex;

impl Dispatcher {
    /// Creates the cursor for these waiting tables. Returns the position from which it needs events.
    pub(crate) fn begin_catch_up(
        &mut self,
        tables: &[TableIndex],
        decoder: EventDecoder,
        weights: Weights,
    ) -> SourceOffset {
        let mut start = self.merge.processed().clone();
        let mut xa = XaCheckpoint::default();
        for table in tables {
            start.intersect(&self.offset_of(*table).passed);
            xa.join(&self.restart_point(*table));
        }

        let mut read_from = start.clone();
        if let Some(earlier) = &xa.read_from {
            read_from.intersect(earlier);
        }

        let mut cursor = Cursor::new(decoder, self.cursor.xa.fork(xa.without_rows), weights);
        let reread = (!read_from.is_superset(&start)).then(|| (read_from.clone(), start.clone()));
        cursor.catch_up = Some(Box::new(CatchUpState { reread, awaited: None }));
        cursor.ordinals = vec![0; self.tables.capacity()];
        cursor.rollbacks = Rollbacks::after(&self.report);
        cursor.statements.migrations.clone_from(self.migrations());
        cursor.statements.migrations.rewind(&start);
        self.other =
            Some(Box::new(Inactive { cursor, history: self.history.fork(&start), stream: Stream::new(start) }));

        self.on_cursor(CursorId::CatchUp, |this| {
            for table in tables {
                this.parked.entry(*table).and_modify(|parked| parked.role = Role::CatchingUp);
                for group in this.groups_of(*table) {
                    this.merge.join_stream(group);
                }
            }
        });
        read_from
    }

    /// Removes the cursor, after its last table has left it.
    pub(crate) fn end_catch_up(&mut self) {
        self.other = None;
    }

    pub(crate) fn catching_up(&self) -> impl Iterator<Item = TableIndex> {
        self.parked().filter(|(_, role)| *role == Role::CatchingUp).map(|(table, _)| table)
    }

    /// The tables that have received part of the cursor's open transaction.
    pub(crate) fn partly_caught_up(&self) -> impl Iterator<Item = TableIndex> {
        let open = self.other.as_ref().filter(|other| !other.cursor.is_main() && other.cursor.is_inside());
        let touched = open.map_or(&[][..], |other| other.cursor.activity.touched());
        touched.iter().copied().filter(|table| self.role(*table) == Some(Role::CatchingUp))
    }

    /// Whether the cursor is still before its tables, to find their prepared XA transactions.
    pub(crate) fn is_rereading(&self) -> bool {
        self.cursor_of(CursorId::CatchUp).0.catch_up.as_ref().is_some_and(|catch_up| catch_up.reread.is_some())
    }

    /// Whether both cursors are between transactions, apart from a statement for which this one waits for the catalog.
    pub(crate) fn may_end_catch_up(&self) -> bool {
        !self.is_inside()
            && (!self.cursor_of(CursorId::CatchUp).0.is_inside()
                || !self.questioned_tables(CursorId::CatchUp).is_empty())
    }

    /// Whether the catch-up cursor can process events.
    pub(crate) fn can_catch_up(&self) -> bool {
        let cursor = self.cursor_of(CursorId::CatchUp).0;
        !cursor.awaits_source_query() && cursor.statements.held.is_none()
    }

    /// Whether the catch-up cursor has an event that it has not processed completely.
    pub(crate) fn catch_up_has_unfinished_event(&self) -> bool {
        self.cursor_of(CursorId::CatchUp).0.has_unfinished_event()
    }

    /// Lets the cursor continue if the main one has advanced. Returns whether it was waiting for that.
    pub(crate) fn follow_main(&mut self) -> bool {
        let Some(catch_up) = self.other.as_mut().and_then(|other| other.cursor.catch_up.as_mut()) else { return false };
        let is_released = catch_up.awaited.take_if(|txn| self.merge.processed().contains(txn)).is_some();
        is_released || catch_up.awaited.is_some()
    }

    /// Prepares the cursor for a new connection, after it has read to the end of the binlog. Returns where that
    /// continues, or `None` if the dump has ended too early.
    pub(crate) fn catch_up_again(&mut self, decoder: EventDecoder) -> Option<SourceOffset> {
        let Inactive { cursor, stream, .. } = &mut **self.other.as_mut().filter(|other| !other.cursor.is_inside())?;

        // A server that shuts down ends a dump in the same way.
        if let Some((_, start)) = &cursor.catch_up.as_ref()?.reread
            && start.place().is_none_or(|start| cursor.at.position() < &start.position)
        {
            return None;
        }

        (cursor.decoder, cursor.catch_up.as_mut()?.reread) = (decoder, None);

        // The server would search a whole file for a GTID set. A request by position has only 32 bits.
        let is_usable = |at: &Position| cursor.activity.times().is_some() && u32::try_from(at.offset).is_ok();
        let position = stream.position.clone().filter(|at| stream.processed.gtids().is_some() && is_usable(at));
        Some(position.map_or_else(|| stream.processed.clone(), SourceOffset::from))
    }

    /// Lets the closing epoch store how far the cursor's tables have advanced.
    pub(super) fn note_caught_up(&mut self) {
        let Some(here) = self.other.as_ref().map(|other| TargetOffset::boundary(other.stream.processed.clone())) else {
            return;
        };
        self.on_cursor(CursorId::CatchUp, |this| this.history.note(&here));

        let advanced =
            Vec::from_iter(self.catching_up().filter(|table| !self.closed_offset(*table).is_superset(&here.passed)));
        for table in advanced {
            self.mark_dirty(table);
        }
    }

    /// Lets a restart continue from the cursor's position, once that is committed.
    pub(crate) fn set_milestones(&mut self) {
        self.on_cursor(CursorId::CatchUp, |this| {
            this.history.note(&TargetOffset::boundary(this.merge.processed().clone()));
            let milestone = this.milestone();

            for table in Vec::from_iter(this.catching_up().filter(|table| this.has_reached(*table))) {
                if let Some(parked) = this.parked.get_mut(&table)
                    && parked.next.is_none()
                {
                    parked.next = milestone.clone();
                }
            }
        });
    }

    /// Returns tables to the main cursor if both cursors have processed the same transactions. Returns whether they have.
    pub(crate) fn rejoin(&mut self) -> bool {
        let Some(other) = &self.other else { return false };

        let is_between = |cursor: &Cursor| !cursor.is_inside() && cursor.statements.held.is_none();
        let main = self.merge.processed().clone();
        let is_level = other.stream.processed.is_superset(&main)
            || main.place().zip(other.stream.position.as_ref()).is_some_and(|(main, own)| *own >= main.position);
        if !is_level || !is_between(&self.cursor) || !is_between(&other.cursor) || self.is_rereading() {
            return false;
        }

        let is_covered = |table: &TableIndex| {
            self.qualified_name(*table).is_ok_and(|name| self.cursor.xa.covers(&other.cursor.xa, &name))
        };
        for table in Vec::from_iter(self.catching_up().filter(is_covered)) {
            let groups = self.groups_of(table);

            self.on_cursor(CursorId::CatchUp, |this| {
                for group in &groups {
                    this.merge.hand_over(*group);
                }
                this.cursor.maps.clear();
            });
            for group in groups {
                self.merge.join_stream(group);
            }

            if let Some(parked) = self.parked.get_mut(&table) {
                parked.role = Role::Rejoined;
                parked.at = main.clone();
                parked.next = None;
            }
            self.mark_dirty(table);
        }
        true
    }
}
