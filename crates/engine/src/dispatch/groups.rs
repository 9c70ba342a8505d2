//! The tables and targets that receive rows. Targets of one table at the same position form a group. The lifecycle
//! attaches and detaches them.

use std::collections::BTreeSet;

use smallvec::SmallVec;

use crate::delivery::{TargetNo, TargetOffset, TargetState};
use crate::dispatch::cursor::CursorId;
use crate::dispatch::{Captured, Dispatcher, Group, Role, TableVersion};
use crate::merge::GroupId;
use crate::name::QualifiedName;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::index::{TableIndex, TargetIndex};

/// With more tables than this, the log has summaries at INFO level instead of a line for each table.
pub(crate) const LOGGED_TABLES: usize = 20;

/// The result of detaching a target.
pub(crate) struct Detached {
    pub(crate) target: AttachedTarget,
    /// The IDs of the target's transactions that are still open in Doris.
    pub(crate) open: Vec<u64>,
    /// The target's group, if it was removed because this was its last target. `table` is set if the source table was
    /// removed for the same reason.
    pub(crate) group: Option<GroupId>,
    pub(crate) table: Option<TableIndex>,
}

impl Dispatcher {
    /// The index of a table, if at least one of its targets is attached.
    pub(crate) fn table_index(&self, name: &QualifiedName) -> Option<TableIndex> {
        self.names.tables.get(name).copied()
    }

    /// Adds a table without targets, between transactions.
    pub(crate) fn add_table(&mut self, version: TableVersion) -> TableIndex {
        let name = QualifiedName::of(&version.schema);
        self.cascades.table_added(&version.schema);
        let index = self.tables.insert(Captured { version, groups: SmallVec::new(), snapshot_rows: 0 });

        self.names.tables.insert(name, index);
        self.cursor.ordinals.resize(self.tables.capacity(), 0);
        // Clearing the cache is safe, because every transaction repeats its table maps.
        self.cursor.maps.clear();
        index
    }

    /// Adds targets of a table between transactions. Each starts from the position and snapshot progress in its `last`
    /// field, which must be durable.
    pub(crate) fn attach(&mut self, table: TableIndex, targets: Vec<AttachedTarget>) {
        let targets =
            targets.into_iter().map(|target| self.outputs.add_target(AttachedTarget { source: table, ..target }));
        let targets: Vec<TargetIndex> = targets.collect();
        for target in targets.iter().filter_map(|index| self.outputs.target(*index)) {
            if let Some(lane) = target.shared_lane {
                self.delivery.join_lane(target.no, lane);
            }
        }

        self.form_groups(table, &targets);
    }

    /// Resets these targets of a table to the position and snapshot progress in their `last` fields. Returns the groups
    /// that no longer exist.
    pub(crate) fn regroup(&mut self, table: TableIndex, targets: &[TargetIndex]) -> Vec<GroupId> {
        let gone = targets.iter().filter_map(|target| self.leave_group(*target)).collect();
        self.form_groups(table, targets);
        gone
    }

    /// Groups targets by position. Targets in a group share snapshot chunks, and the decision to emit, hold or drop
    /// each change.
    fn form_groups(&mut self, table: TableIndex, targets: &[TargetIndex]) {
        let mut groups: Vec<(TargetState, Vec<TargetIndex>)> = Vec::new();
        for &index in targets {
            let Some(target) = self.outputs.target(index) else { continue };
            let state = &target.last;
            match groups.iter_mut().find(|(other, _)| other == state) {
                Some((_, members)) => members.push(index),
                None => groups.push((state.clone(), vec![index])),
            }
        }

        for (state, members) in groups {
            self.add_group(table, state, members);
        }
        self.progressed.insert(table);
    }

    fn add_group(
        &mut self,
        table: TableIndex,
        TargetState { ahead, done, may_hold_more }: TargetState,
        members: Vec<TargetIndex>,
    ) {
        let id = self.next_group;
        let is_main = self.follows_main(table);
        self.next_group = GroupId(id.0.wrapping_add(1));

        let is_passed =
            |at: &TargetOffset| at.partial.is_none() && self.cursor_of(CursorId::Main).1.is_superset(&at.passed);
        let is_outdated = !is_main || ahead.as_ref().is_some_and(is_passed);

        if is_main {
            self.on_cursor(CursorId::Main, |this| {
                this.merge.add_table(id, &done, may_hold_more, ahead.filter(|_| !is_outdated))
            });
        } else {
            self.merge.add_table(id, &done, may_hold_more, Some(ahead.unwrap_or_else(|| self.closed_at.clone())));
            self.merge.leave_stream(id, &self.offset_of(table).passed);
            if self.role(table) == Some(Role::CatchingUp) {
                self.on_cursor(CursorId::CatchUp, |this| this.merge.join_stream(id));
            }
        }

        if done.is_empty()
            && let Some(captured) = self.tables.get(table)
        {
            let name = QualifiedName::of(&captured.schema);
            self.on_cursor(CursorId::Main, |this| this.cursor.xa.fence(id, &name));
        }

        let Some(captured) = self.tables.get_mut(table) else { return };
        if captured.access.is_whole() && !self.merge.is_live(id) {
            self.full_scans.insert(id);
        }
        for index in &members {
            if let Some(target) = self.outputs.target_mut(*index) {
                target.group = id;
                target.dirty = target.dirty || is_outdated;
            }
        }
        self.table_of.insert(id, table);
        captured.groups.push(Group { id, targets: members.into(), emits_all: false });
    }

    /// Removes a target from its group. If the group becomes empty, removes it too and returns its ID.
    fn leave_group(&mut self, target: TargetIndex) -> Option<GroupId> {
        let AttachedTarget { source, group: id, .. } = *self.outputs.target(target)?;
        let groups = &mut self.tables.get_mut(source)?.groups;
        for group in groups.iter_mut() {
            group.targets.retain(|other| *other != target);
        }
        let emptied = groups.iter().position(|group| group.targets.is_empty())?;
        groups.remove(emptied);

        self.on_cursor(self.cursor_for(source), |this| this.merge.drop_table(id));
        self.on_cursor(CursorId::Main, |this| this.cursor.xa.tracker.forget(id));
        self.table_of.remove(&id);
        self.full_scans.remove(&id);
        self.scan_blocks.forget(id);
        self.progressed.insert(source);
        Some(id)
    }

    /// Removes a target from the stream and from the current and closed epochs. Its quarantine or removal must already
    /// be stored.
    pub(crate) fn detach(&mut self, no: TargetNo) -> Option<Detached> {
        let index = self.outputs.index_of(no)?;
        let group = self.leave_group(index);
        let target = self.outputs.remove_target(index)?;

        for other in self.target_indexes(target.source).into_iter().filter_map(|index| self.outputs.target(index)) {
            // A rebuild may continue without its feed.
            if self.topology.destination(other.no).is_ok_and(|it| it.loads_into() == other.table)
                && matches!(self.topology.takes_every_change(other.no), Ok(true))
            {
                self.merge.keep_emitting(other.group);
            }
        }

        let table = Some(target.source).filter(|table| self.tables.get(*table).is_some_and(|t| t.groups.is_empty()));
        if let Some(Captured { version, .. }) = table.and_then(|table| self.tables.try_remove(table)) {
            self.names.tables.remove(&QualifiedName::of(&version.schema));
            self.cursor.activity.forget(target.source);
            self.statements.past.forget(target.source);
            self.on_cursor(self.cursor_for(target.source), |this| this.cursor.release(target.source, "quarantined"));
            self.parked.remove(&target.source);
        }

        Some(Detached { open: self.delivery.drop_target(no).0, target, group, table })
    }

    /// Switches a table to a new schema, between transactions or while no cursor reads it.
    pub(crate) fn evolve(&mut self, table: TableIndex, version: TableVersion) {
        if let Some(captured) = self.tables.get_mut(table) {
            captured.version = version;
            for Group { id, .. } in &captured.groups {
                if captured.access.is_whole() && !self.merge.is_live(*id) {
                    self.full_scans.insert(*id);
                } else {
                    self.full_scans.remove(id);
                }
            }
        }

        // Clearing the cache is safe, because every transaction repeats its table maps.
        if self.reads(table) {
            self.cursor.maps.clear();
        }
    }

    /// Discards the key ranges into which an unfinished snapshot was split, after the table's key order has changed.
    /// Returns the target groups that no longer exist.
    pub(crate) fn forget_splits(&mut self, table: TableIndex) -> Vec<GroupId> {
        let is_unread = |index: &TargetIndex| self.target(*index).is_some_and(|t| !self.merge.is_live(t.group));
        let unread: Vec<TargetIndex> = self.target_indexes(table).into_iter().filter(is_unread).collect();
        self.regroup(table, &unread)
    }

    /// The indexes of a table's targets.
    pub(crate) fn target_indexes(&self, table: TableIndex) -> Vec<TargetIndex> {
        self.tables.get(table).into_iter().flat_map(|t| &t.groups).flat_map(|group| &group.targets).copied().collect()
    }

    /// The numbers of a table's targets.
    pub(crate) fn numbers_of(&self, table: TableIndex) -> Vec<TargetNo> {
        self.target_indexes(table).into_iter().filter_map(|index| Some(self.target(index)?.no)).collect()
    }

    /// Whether any target of a table already contains changes that the stream has not reached, as can happen after a
    /// restart.
    pub(crate) fn is_ahead(&self, table: TableIndex) -> bool {
        self.tables.get(table).is_some_and(|t| t.groups.iter().any(|group| self.merge.ahead(group.id).is_some()))
    }

    pub(super) fn note_progress(&mut self, group: GroupId) {
        self.progressed.extend(self.table_of.get(&group));
    }

    /// The tables whose snapshot progress may have changed since the last call.
    pub(crate) fn take_progressed(&mut self) -> BTreeSet<TableIndex> {
        core::mem::take(&mut self.progressed)
    }

    /// Looks up a group, with its table and the table's index.
    pub(crate) fn group(&self, id: GroupId) -> Option<(TableIndex, &Captured, &Group)> {
        let index = *self.table_of.get(&id)?;
        let table = self.tables.get(index)?;
        Some((index, table, table.groups.iter().find(|group| group.id == id)?))
    }

    /// Whether the Doris tables of all targets in a group are ready for snapshot rows.
    pub(super) fn may_fill(&self, group: &Group) -> bool {
        // While a chunk is open, a history that gets the changes of unread keys would get delivered ones again.
        let repeats = |t: &AttachedTarget| {
            !t.mode.has_unique_key() && self.merge.keeps_emitting(group.id) && self.merge.ahead(group.id).is_some()
        };

        group.targets.iter().all(|index| {
            self.target(*index)
                .is_some_and(|t| self.topology.may_read(t.no) && self.follows_main(t.source) && !repeats(t))
        })
    }

    /// The groups that are not live and may be read now by a full table scan.
    pub(crate) fn groups_to_scan(&self) -> impl Iterator<Item = (&Captured, GroupId)> {
        let candidates = self.merge.is_start_passed().then(|| self.full_scans.iter().copied());
        candidates.into_iter().flatten().filter_map(|id| {
            let (_, table, group) = self.group(id)?;
            (table.access.is_whole() && self.may_read_group(id, group)).then_some((table, id))
        })
    }

    /// The groups that are not live and may be read now in chunks.
    pub(crate) fn groups_to_read_in_chunks(&self) -> impl Iterator<Item = (&Captured, GroupId)> {
        let has_any = self.merge.is_start_passed() && self.merge.not_live().len() > self.full_scans.len();
        let candidates = has_any.then(|| self.merge.not_live());
        candidates.into_iter().flatten().filter_map(|id| {
            let (_, table, group) = self.group(id)?;
            (!table.access.is_whole() && self.may_read_group(id, group)).then_some((table, id))
        })
    }

    fn may_read_group(&self, id: GroupId, group: &Group) -> bool {
        self.may_fill(group) && self.merge.may_open(id) && self.cursor.xa.tracker.may_open(id)
    }

    /// Records that a group's snapshot is fully emitted. Its targets are flushed without waiting for their intervals.
    pub(super) fn became_live(&mut self, id: GroupId) {
        for index in self.targets_of(id) {
            if let Some(target) = self.outputs.target_mut(index) {
                target.has_just_finished_snapshot = true;
                target.dirty = true;
            }
        }
        if self.is_live() {
            self.outputs.close_soon();
        }

        if self.names.tables.len() <= LOGGED_TABLES {
            tracing::info!(table = self.name_of(id), "table is read; loading its last rows");
        } else {
            tracing::debug!(table = self.name_of(id), "table is read; loading its last rows");
        }
    }

    /// The name of a group's table.
    pub(crate) fn name_of(&self, group: GroupId) -> String {
        self.table_of.get(&group).map_or_else(String::new, |table| self.table_name(*table))
    }

    pub(crate) fn table_name(&self, table: TableIndex) -> String {
        self.tables.get(table).map_or_else(String::new, |t| QualifiedName::of(&t.schema).to_string())
    }
}
