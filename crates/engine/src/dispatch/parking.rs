//! Takes tables out of the stream, and tracks how far they are committed. `docs/internals/parking.md` has the rules.

use std::collections::BTreeSet;

use super::Dispatcher;
use super::statements::PendingStatement;
use crate::checkpoint::parking::Floor;
use crate::delivery::{EpochRecord, SourceOffset, TargetNo, TargetOffset};
use crate::dispatch::cursor::CursorId;
use crate::merge::{GroupId, XaCheckpoint};
use crate::name::QualifiedName;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::index::{TableIndex, TargetIndex};

/// Which cursor reads a parked table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Waiting,
    CatchingUp,
    /// The main cursor reads it again, but a crash could still return it to an earlier position.
    Rejoined,
}

pub(super) struct Parked {
    pub(super) role: Role,
    /// The position of its earliest target when it last left or rejoined a cursor.
    pub(super) at: SourceOffset,
    pub(super) next: Option<Milestone>,
    /// Where its other targets were when one of them resumed.
    pub(super) displaced: Option<Milestone>,
    /// It gets no rows in this epoch, whose labels it may have used for discarded loads.
    pub(super) spent_epoch: Option<u64>,
}

/// The XA state that replaces the stored one when a table has committed up to `offset`.
#[derive(Clone)]
pub(crate) struct Milestone {
    pub(super) offset: SourceOffset,
    pub(crate) xa: XaCheckpoint,
    /// The source time of `offset` in microseconds, if it is known.
    pub(crate) time: Option<u64>,
}

pub(super) fn earliest<'o>(mut offsets: impl Iterator<Item = &'o SourceOffset>) -> Option<SourceOffset> {
    let mut least = offsets.next()?.clone();
    for offset in offsets {
        least.intersect(offset);
    }
    Some(least)
}

impl Dispatcher {
    pub(crate) fn role(&self, table: TableIndex) -> Option<Role> {
        Some(self.parked.get(&table)?.role)
    }

    pub(crate) fn parked(&self) -> impl Iterator<Item = (TableIndex, Role)> {
        self.parked.iter().map(|(table, parked)| (*table, parked.role))
    }

    pub(crate) fn has_parked(&self) -> bool {
        !self.parked.is_empty()
    }

    pub(crate) fn follows_main(&self, table: TableIndex) -> bool {
        self.role(table).is_none_or(|role| role == Role::Rejoined)
    }

    /// Whether the active cursor reads a table.
    pub(super) fn reads(&self, table: TableIndex) -> bool {
        if self.cursor.is_main() { self.follows_main(table) } else { self.role(table) == Some(Role::CatchingUp) }
    }

    pub(crate) fn targets_of_table(&self, table: TableIndex) -> impl Iterator<Item = &AttachedTarget> {
        self.target_indexes(table).into_iter().filter_map(|index| self.target(index))
    }

    pub(crate) fn groups_of(&self, table: TableIndex) -> Vec<GroupId> {
        self.table(table).map_or_else(Vec::new, |t| t.groups.iter().map(|group| group.id).collect())
    }

    /// JSON Lines and an atomic database need their tables at one position.
    pub(crate) fn may_park(&self, table: TableIndex) -> bool {
        !self.statements.writes_lines
            && (self.role(table) == Some(Role::CatchingUp)
                || self.targets_of_table(table).all(|target| target.staging.is_none()))
    }

    /// Whether a table has received part of a transaction. It can then be parked only by discarding its rows.
    pub(crate) fn is_partly_changed(&self, table: TableIndex) -> bool {
        self.offset_of(table).partial.is_some_and(|partial| partial.rows > 0)
    }

    /// The position of a table's earliest target at the end of the last closed epoch.
    pub(crate) fn closed_offset(&self, table: TableIndex) -> SourceOffset {
        let offsets = self.targets_of_table(table).map(|t| &t.last.ahead.as_ref().unwrap_or(&self.closed_at).passed);
        earliest(offsets).unwrap_or_else(|| self.closed_at.passed.clone())
    }

    /// The XA state from which a table can be read again, wherever a crash leaves it.
    pub(crate) fn restart_point(&self, table: TableIndex) -> XaCheckpoint {
        let stored = self.table(table).and_then(|t| self.topology.parking(&QualifiedName::of(&t.schema)));
        let xa = &self.cursor_of(CursorId::Main).0.xa;
        let closed = self.closed_offset(table);
        let own = |offset| xa.without_others(&self.qualified_name(table).ok()?, offset);
        match stored {
            Some(parking) => parking.xa.clone(),
            None if self.is_durable(table) => {
                own(Some(&closed)).unwrap_or_else(|| xa.places.at(&closed)).anchored(&closed)
            }
            None => own(None).unwrap_or_else(|| xa.places.oldest()),
        }
    }

    /// Whether a restart would find a table at its [`Self::closed_offset`].
    fn is_durable(&self, table: TableIndex) -> bool {
        self.delivery.is_idle() && self.targets_of_table(table).all(|t| !self.delivery.is_unsettled(t.no))
    }

    pub(super) fn mark_dirty(&mut self, table: TableIndex) {
        for index in self.target_indexes(table) {
            if let Some(target) = self.target_mut(index) {
                target.dirty = true;
            }
        }
    }

    /// Has the closing epoch store the parked targets that the stream leaves behind with it, and returns them. After
    /// a discard they have a position in memory, while the state may still say that they follow the stream.
    pub(super) fn mark_unplaced(&mut self) -> BTreeSet<TargetIndex> {
        let is_left = |t: &AttachedTarget| {
            t.last.ahead.as_ref() == Some(&self.closed_at)
                && *self.merge.processed() != self.closed_at.passed
                && !self.delivery.is_late(t.no)
        };
        let all = self.parked.keys().flat_map(|table| self.target_indexes(*table));
        let left = BTreeSet::from_iter(all.filter(|index| self.target(*index).is_some_and(is_left)));

        for index in &left {
            if let Some(target) = self.target_mut(*index) {
                target.dirty = true;
            }
        }
        left
    }

    /// Whether a table's cursor has reached the position of its earliest target.
    pub(super) fn has_reached(&self, table: TableIndex) -> bool {
        self.groups_of(table).into_iter().any(|group| self.merge.ahead(group).is_none())
    }

    /// Stops reading a table before its cursor's open transaction or pending statement. The rows that it has received
    /// still commit. It must already be stored as parked.
    pub(crate) fn park(&mut self, table: TableIndex) {
        if self.role(table) == Some(Role::Waiting) {
            return;
        }

        self.on_cursor(self.cursor_for(table), |this| {
            let here = this.merge.processed().clone();
            let groups = this.groups_of(table);
            this.history.note(&TargetOffset::boundary(here.clone()));

            let is_unaffected = this.cursor.is_main()
                && this.qualified_name(table).is_ok_and(|name| !this.cursor.xa.has_changed(&name));
            let own = this.cursor.xa.tracker.place_without_rows(&here).filter(|_| is_unaffected);
            let next = this.milestone().filter(|_| this.has_reached(table));
            let next = next.map(|next| Milestone { xa: own.unwrap_or(next.xa), ..next });

            for group in &groups {
                this.merge.leave_stream(*group, &here);
            }
            let at =
                earliest(groups.iter().filter_map(|group| Some(&this.merge.ahead(*group)?.passed))).unwrap_or(here);

            this.cursor.release(table, "parked");
            if let Some(held) = &mut this.cursor.statements.held {
                held.tables.retain(|changed| this.names.tables.get(&changed.name) != Some(&table));
            }
            if this.cursor.is_main() && this.cursor.statements.questioned.contains(&table) {
                this.end_question();
            }

            let displaced = this.parked.remove(&table).and_then(|parked| parked.displaced);
            this.parked.insert(table, Parked { role: Role::Waiting, at, next, displaced, spent_epoch: None });
        });
        self.mark_dirty(table);
    }

    /// Parks a table for targets that are about to be attached or reset at `offset`. It must be on no cursor.
    pub(crate) fn park_at(&mut self, table: TableIndex, mut offset: SourceOffset) {
        if let Some(parked) = self.parked.get(&table) {
            offset.intersect(&parked.at);
        }

        // The table may have been quarantined while the catch-up cursor waited at its statement.
        if let Some(held) = self.other.as_mut().and_then(|other| other.cursor.statements.held.as_mut()) {
            held.tables.retain(|changed| self.names.tables.get(&changed.name) != Some(&table));
        }

        let spent_epoch = Some(self.delivery.filling());
        let displaced = self.parked.remove(&table).and_then(|parked| parked.displaced);
        self.parked.insert(table, Parked { role: Role::Waiting, at: offset, next: None, displaced, spent_epoch });
    }

    /// Remembers a waiting table's position before a target resumes from an earlier one.
    pub(crate) fn note_displaced(&mut self, table: TableIndex) {
        let closed = Milestone { offset: self.closed_offset(table), xa: self.restart_point(table), time: None };
        if let Some(parked) = self.parked.get_mut(&table) {
            parked.displaced.get_or_insert_with(|| parked.next.clone().unwrap_or(closed));
        }
    }

    /// The tables that no longer need the binlog before that position, usually because the target has failed again.
    pub(crate) fn needlessly_displaced(&self) -> BTreeSet<TableIndex> {
        let is_past = |table, to: &Milestone| {
            let is_ahead = |group| self.merge.ahead(group).is_some_and(|at| at.passed.is_superset(&to.offset));
            !self.follows_main(table)
                && !self.is_partly_changed(table)
                && self.groups_of(table).into_iter().all(is_ahead)
        };

        let mut tables = BTreeSet::new();
        for (table, parked) in &self.parked {
            if parked.displaced.as_ref().is_some_and(|former| is_past(*table, former)) {
                tables.insert(*table);
            }
        }
        tables
    }

    /// The targets of a table that cannot catch up after a purge. Those that a resumed target has displaced are spared
    /// if the source has the binlogs from their own position.
    pub(crate) fn behind_purge(&self, table: TableIndex, is_purged: impl Fn(&SourceOffset) -> bool) -> Vec<TargetNo> {
        let displaced = self.parked.get(&table).and_then(|parked| parked.displaced.as_ref());
        let safe = displaced.filter(|own| own.xa.read_from.as_ref().is_some_and(|from| !is_purged(from)));
        let is_safe = |target: &&AttachedTarget| {
            safe.zip(self.merge.ahead(target.group)).is_some_and(|(safe, at)| at.passed.is_superset(&safe.offset))
        };
        self.targets_of_table(table).filter(|target| !is_safe(target)).map(|target| target.no).collect()
    }

    /// Returns such a table to that position. It must be waiting.
    pub(crate) fn undo_displacement(&mut self, table: TableIndex) {
        if let Some(parked) = self.parked.get_mut(&table)
            && let Some(former) = parked.displaced.take()
        {
            parked.at.union(&former.offset);
            parked.next = parked.next.take().filter(|next| next.offset.is_superset(&former.offset)).or(Some(former));
        }
    }

    /// Adds the tables that share a load of the open epoch with these. Their rows can be discarded only together.
    pub(crate) fn with_shared_loads(&self, mut tables: BTreeSet<TableIndex>) -> BTreeSet<TableIndex> {
        let loaded = || self.outputs.active().map(|(_, t)| t).filter(|t| t.loads > 0);
        loop {
            let lanes = BTreeSet::from_iter(loaded().filter(|t| tables.contains(&t.source)).map(AttachedTarget::lane));
            let before = tables.len();
            tables.extend(loaded().filter(|t| lanes.contains(&t.lane())).map(|t| t.source));
            if tables.len() == before {
                return tables;
            }
        }
    }

    /// The active cursor's position. `None` while it does not know its prepared XA transactions.
    pub(super) fn milestone(&self) -> Option<Milestone> {
        if self.cursor.catch_up.as_ref().is_some_and(|catch_up| catch_up.reread.is_some()) {
            return None;
        }

        let offset = self.merge.processed();
        Some(Milestone {
            offset: offset.clone(),
            xa: self.cursor.xa.tracker.place(offset).anchored(offset),
            time: self.cursor.activity.times().map(|(_, latest)| latest),
        })
    }

    /// Takes the milestones that are committed. `None` stands for a table that is no longer parked.
    pub(crate) fn take_committed_milestones(&mut self) -> Vec<(TableIndex, Option<Milestone>)> {
        let mut reached = Vec::new();
        for (&table, parked) in &self.parked {
            let (goal, milestone) = match (parked.role, &parked.next) {
                (Role::Rejoined, _) => (&parked.at, None),
                (_, Some(next)) => (&next.offset, Some(next)),
                (_, None) => continue,
            };
            if self.is_durable(table) && self.closed_offset(table).is_superset(goal) {
                reached.push((table, milestone.cloned()));
            }
        }

        for (table, milestone) in &reached {
            match self.parked.get_mut(table).zip(milestone.as_ref()) {
                Some((parked, reached)) => {
                    parked.next = None;
                    parked.displaced.take_if(|former| reached.offset.is_superset(&former.offset));
                }
                None => drop(self.parked.remove(table)),
            }
        }
        reached
    }

    /// Whether a parked table can go on only after another checkpoint.
    pub(crate) fn awaits_checkpoint(&self, table: TableIndex) -> bool {
        self.parked.get(&table).is_some_and(|parked| match parked.role {
            Role::Waiting => {
                parked.next.is_some()
                    || parked.spent_epoch == Some(self.delivery.filling())
                    || !self.is_committed(table)
            }
            Role::CatchingUp => self.statement_tables(CursorId::CatchUp).any(|held| held == table),
            Role::Rejoined => true,
        })
    }

    /// The tables of the main or the catch-up cursor's pending statement.
    pub(crate) fn statement_tables(&self, id: CursorId) -> impl Iterator<Item = TableIndex> {
        let exists = id == CursorId::Main || self.other.is_some();
        let held = self.cursor_of(id).0.statements.held.as_ref().filter(|_| exists);
        held.into_iter().flat_map(|held| &held.tables).filter_map(|changed| self.table_index(&changed.name))
    }

    /// Whether a cursor's pending statement waits for a shadow table or a history, which cannot catch up meanwhile.
    pub(crate) fn statement_waits_in_vain(&self, id: CursorId) -> bool {
        let exists = id == CursorId::Main || self.other.is_some();
        let waits = |held: &PendingStatement| self.awaits_shadow(&held.tables) || self.awaits_history(&held.tables);
        exists && self.cursor_of(id).0.statements.held.as_ref().is_some_and(waits)
    }

    /// The tables about which the main or the catch-up cursor waits for the catalog. Once they are parked, the main
    /// cursor examines its statement again without them.
    pub(crate) fn questioned_tables(&self, id: CursorId) -> BTreeSet<TableIndex> {
        let (cursor, _) = self.cursor_of(id);
        if cursor.id() != id {
            return BTreeSet::new();
        }

        let is_parkable = |table: &TableIndex| {
            self.table(*table).is_some() && self.may_park(*table) && !self.is_partly_changed(*table)
        };
        cursor.statements.questioned.iter().copied().filter(is_parkable).collect()
    }

    /// The positions of parked tables that the state has or will get.
    pub(super) fn parked_positions(&self) -> impl Iterator<Item = &SourceOffset> {
        let next = self.parked.values().flat_map(|parked| parked.next.iter().chain(&parked.displaced)).map(|it| &it.xa);
        let states = self.topology.parked().map(|(_, parking)| &parking.xa).chain(next);
        states.filter_map(|xa| xa.read_from.as_ref()).chain(self.parked.values().map(|parked| &parked.at))
    }

    /// Where the stream can restart from `record` without the `waiting` tables.
    pub(crate) fn floor(&self, record: &EpochRecord, waiting: &BTreeSet<TableIndex>, as_of: u64) -> Floor {
        let counts = |t: &AttachedTarget| !waiting.contains(&t.source) && self.role(t.source).is_none();

        let mut offset = record.previous.passed.clone();
        for change in &record.targets {
            if self.target_by_number(change.target).is_some_and(counts)
                && let Some(at) = &change.previous.ahead
            {
                offset.intersect(&at.passed);
            }
        }
        for (_, t) in self.outputs.active().filter(|(_, t)| counts(t)) {
            for at in [t.last.ahead.as_ref(), self.delivery.late_place(t.no)].into_iter().flatten() {
                offset.intersect(&at.passed);
            }
        }

        Floor {
            end: record.next.passed.clone(),
            xa: self.cursor.xa.places.at(&offset).anchored(&offset),
            offset,
            as_of,
        }
    }
}
