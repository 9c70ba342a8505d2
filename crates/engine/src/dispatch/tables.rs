//! The set of captured tables while the stream goes on.

use std::sync::Arc;

use millstream_binlog::TableSchema;

use crate::delivery::TargetOffset;
use crate::dispatch::{Captured, Dispatcher, TableVersion};
use crate::merge::GroupId;
use crate::schema::ddl::{Statement, TableName};
use crate::schema::migration::belongs_to;
use crate::sink::target::Target;

impl Dispatcher {
    /// Notes tables that a statement makes, changes or drops, which the configuration wants and which are not captured.
    pub(crate) fn track_ddl(&mut self, statement: &Statement, default_database: &str) {
        let mut appears = |name: &TableName| {
            self.table_created(name.database.as_deref().unwrap_or(default_database), &name.table);
        };
        match statement {
            Statement::Create { table, .. } | Statement::Truncate(table) | Statement::Index { table, .. } => {
                appears(table)
            }
            Statement::Alter(alter) => match alter.renamed() {
                Some(name) => {
                    appears(name);
                    self.vanish(&alter.table, default_database);
                }
                None => {
                    appears(&alter.table);
                    alter.others().for_each(appears);
                }
            },
            Statement::Rename(pairs) => {
                for (from, to) in pairs {
                    self.vanish(from, default_database);
                    self.table_created(to.database.as_deref().unwrap_or(default_database), &to.table);
                }
            }
            Statement::Drop(names) => names.iter().for_each(|name| self.vanish(name, default_database)),
            Statement::DropDatabase(database) => {
                let case = self.names.case;
                self.appeared.retain(|(d, _)| !case.same(d, database));
                self.late.retain(|(d, _)| !case.same(d, database));
                self.vanished.push((database.clone(), String::new()));
            }
            _ => {}
        }
    }

    /// A table's name is gone: nothing is left to be looked at.
    fn vanish(&mut self, name: &TableName, default_database: &str) {
        let key = name.in_database(default_database);
        self.migration_table_gone(&key);
        let case = self.names.case;
        let is = |(d, t): &(String, String)| case.same(d, &key.0) && case.same(t, &key.1);
        self.appeared.retain(|key| !is(key));
        self.vanished.extend(self.late.extract_if(.., |key| is(key)));
        if self.wants(&key.0, &key.1) {
            self.vanished.push(key);
        }
    }

    /// Whether the configuration wants a table that is no help to change a captured one.
    pub(crate) fn wants(&self, database: &str, table: &str) -> bool {
        let helps = || {
            let (of, _) = belongs_to(table)?;
            let key = (database.to_owned(), of.to_owned());
            let is_wanted =
                self.names.find(database, of).is_some() || self.late.contains(&key) || self.asleep.contains(&key);
            (is_wanted && !self.wanted.names(database, table)).then_some(())
        };
        self.wanted.wants(database, table) && helps().is_none()
    }

    /// Notes a table of a statement or of rows, if the configuration wants it and it is not captured.
    pub(crate) fn table_created(&mut self, database: &str, table: &str) {
        if self.names.find(database, table).is_none()
            && !self.leaves_to_migration(database, table)
            && self.wants(database, table)
        {
            let key = (database.to_owned(), table.to_owned());
            self.vanished.retain(|gone| *gone != key);
            // Of a table whose targets are all left out, only a resync makes anything.
            if !self.asleep.contains(&key) {
                self.late.insert(key.clone());
                self.appeared.push(key);
            }
        }
    }

    /// Tables that appeared, or were the subject of another statement, since the last call.
    pub(crate) fn take_appeared(&mut self) -> Vec<(String, String)> {
        core::mem::take(&mut self.appeared)
    }

    /// Tables that are gone since the last call, and were not captured. Without a table: all of the database.
    pub(crate) fn take_vanished(&mut self) -> Vec<(String, String)> {
        core::mem::take(&mut self.vanished)
    }

    /// A target takes no part any more: no epoch waits for it, or speaks of it.
    pub(crate) fn retire(&mut self, index: usize) {
        self.outputs.leave(index);
        self.outputs.write_off(index);
        if let Some(target) = self.outputs.target_mut(index) {
            (target.altering, target.held, target.last.ahead) = (false, false, None);
        }
        self.quarantine(index);
    }

    /// Forgets a table that the source has dropped, and of which no target is left. Its name is free for another one.
    pub(crate) fn forget(&mut self, table: usize) {
        let Some(captured) = self.tables.get_mut(table) else { return };
        self.asleep.remove(&(captured.schema.database.clone(), captured.schema.table.clone()));
        captured.version.schema =
            Arc::new(TableSchema { database: String::new(), table: String::new(), ..(*captured.schema).clone() });
        for target in self.outputs.targets_mut().iter_mut().filter(|t| t.source == table) {
            (target.database, target.table) = (String::new(), String::new());
        }
    }

    /// The place of a captured table.
    pub(crate) fn find(&self, database: &str, table: &str) -> Option<usize> {
        let case = self.names.case;
        let is = |t: &Captured| case.same(&t.schema.database, database) && case.same(&t.schema.table, table);
        self.tables.iter().position(is)
    }

    /// Whether a table may be added here: between transactions. One that is not read (`live`), only while nothing is prepared
    /// whose rows have passed by; others wait for it themselves.
    pub(crate) fn may_add_table(&self, live: bool) -> bool {
        !self.is_inside() && (!live || self.xa.book.undecided().next().is_none())
    }

    /// XA transactions that are prepared and not decided.
    pub(crate) fn undecided(&self) -> Vec<String> {
        self.xa.book.undecided().map(ToString::to_string).collect()
    }

    /// Adds a table between transactions. Its rows are Unread, or (`live`) followed from here on without being read. That it is
    /// captured must be durable.
    pub(crate) fn add_table(&mut self, mut table: Captured, id: GroupId, targets: Vec<Target>, live: bool) {
        let done = if live { vec![crate::merge::KeyRange::default()] } else { Vec::new() };
        self.merge.add_table(id, &done, false, None);
        if !live {
            self.xa.book.fence(id);
        }
        let source = self.tables.len();
        let first = self.outputs.targets().len();
        let count = targets.len();
        self.outputs.add_targets(targets.into_iter().map(|target| Target { source, group: id, ..target }));
        table.groups = vec![crate::dispatch::Group::new(id, (first..first.saturating_add(count)).collect())];
        let key = (table.schema.database.clone(), table.schema.table.clone());
        let case = self.names.case;
        self.late.retain(|(d, t)| !(case.same(d, &key.0) && case.same(t, &key.1)));
        self.names.tables.insert(key, source);
        self.tables.push(table);
        self.ordinals.push(0);
        // Every table is named again before its rows.
        self.maps.clear();
        self.refresh_groups();
    }

    /// A table is another one from here on, between transactions.
    pub(crate) fn evolve(&mut self, table: usize, version: TableVersion) {
        if let Some(captured) = self.tables.get_mut(table) {
            captured.version = version;
        }
        // Every table is named again before its rows.
        self.maps.clear();
    }

    /// Where a table stands if that is elsewhere than the stream.
    pub(crate) fn late_places_of(&self, table: usize) -> Option<&TargetOffset> {
        let mut groups = self.tables.get(table)?.groups.iter();
        groups.find_map(|group| self.merge.ahead(group.id))
    }

    /// A target's rows are read again, and for it alone: as those of a group of its own.
    pub(crate) fn regroup(&mut self, target: usize, keep_emitting: bool) {
        let id = self.next_group();
        let Some(source) = self.outputs.target(target).map(|t| t.source) else { return };
        let ahead = self.outputs.target(target).and_then(|t| self.merge.ahead(t.group)).cloned();
        let Some(captured) = self.tables.get_mut(source) else { return };
        let merge = &mut self.merge;
        captured.groups.retain_mut(|group| {
            group.targets.retain(|t| *t != target);
            if group.targets.is_empty() {
                merge.drop_table(group.id);
            }
            !group.targets.is_empty()
        });
        captured.groups.push(crate::dispatch::Group::new(id, vec![target]));
        merge.add_table(id, &[], keep_emitting, ahead);
        self.xa.book.fence(id);
        if let Some(target) = self.outputs.target_mut(target) {
            target.group = id;
        }
        self.refresh_groups();
    }

    /// Forgets where a table of which nothing is read was cut, or is being cut, into ranges: its key has another order now.
    pub(crate) fn forget_cuts(&mut self, table: usize) {
        for index in self.outputs.of_table(table) {
            if let Some(group) = self.outputs.target(index).map(|t| t.group).filter(|id| !self.merge.is_live(*id)) {
                self.regroup(index, self.merge.keeps_emitting(group));
            }
        }
    }

    /// A table that is not captured any more is to be looked at again.
    pub(crate) fn appears(&mut self, database: &str, table: &str) {
        self.late.insert((database.to_owned(), table.to_owned()));
    }

    /// Whether everything up to the open transaction has reached all targets of a table before a restart.
    pub(crate) fn has_passed(&self, table: usize) -> bool {
        let Some(open) = &self.transaction else { return false };
        let passed = |group: &crate::dispatch::Group| {
            self.merge.ahead(group.id).is_some_and(|at| at.passed.contains(&open.origin.txn))
        };
        open.known
            || self.is_before_schema(table)
            || self.tables.get(table).is_some_and(|t| !t.groups.is_empty() && t.groups.iter().all(passed))
    }

    /// Tables whose rows do not fit what was predicted, and in what.
    pub(crate) fn take_misfits(&mut self) -> Vec<(usize, String)> {
        core::mem::take(&mut self.misfits)
    }

    pub(crate) const fn has_misfits(&self) -> bool {
        !self.misfits.is_empty()
    }

    /// Everything of a table's groups is Unread again, between transactions. That this is so must be durable, and no epoch may
    /// be on its way. `keep_emitting`: its targets keep what they hold.
    pub(crate) fn restart_table(&mut self, table: usize, keep_emitting: bool) {
        let Some(captured) = self.tables.get(table) else { return };
        for group in &captured.groups {
            self.merge.restart(group.id, keep_emitting);
            for target in &group.targets {
                let state = self.merge.checkpoint(group.id);
                self.outputs.forget_late(*target);
                if let Some(target) = self.outputs.target_mut(*target) {
                    target.last = state;
                    target.dirty = false;
                }
            }
        }
        self.refresh_groups();
    }

    /// The id of the next group.
    pub(crate) fn next_group(&self) -> GroupId {
        // Those of targets that are left out count too: a reader may still answer for them.
        let greatest = self.outputs.targets().iter().map(|t| t.group.0).max();
        GroupId(greatest.map_or(0, |n| n.saturating_add(1)))
    }

    /// The name of a table.
    pub(crate) fn name_of(&self, table: GroupId) -> String {
        let of = self.tables.iter().position(|t| t.groups.iter().any(|g| g.id == table));
        of.map_or_else(String::new, |table| self.table_name(table))
    }

    /// The name of a captured table.
    pub(crate) fn table_name(&self, table: usize) -> String {
        self.tables.get(table).map_or_else(String::new, |t| {
            let schema = Arc::clone(&t.schema);
            format!("{}.{}", schema.database, schema.table)
        })
    }
}
