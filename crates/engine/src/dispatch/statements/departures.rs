//! Notes for the topology what becomes of parked tables in the part of the binlog that only the main cursor has read.

use super::{ChangedTable, renamed};
use crate::checkpoint::parking::Departed;
use crate::config::helper_names::{Role, belongs_to};
use crate::dispatch::Dispatcher;
use crate::name::QualifiedName;
use crate::schema::ddl::{Follow, Statement, TableName};
use crate::topology::TableEvent;

impl Dispatcher {
    fn is_same(&self, name: &QualifiedName, (database, table): (&str, &str)) -> bool {
        self.names.case.same(&name.database, database) && self.names.case.same(&name.table, table)
    }

    /// Whether a statement of the open transaction that ends this table must wait for a target to resume.
    pub(super) fn is_behind_with_history(&self, name: &QualifiedName) -> bool {
        let Some(txn) = self.open_transaction() else { return false };
        let mut awaited = self.topology.awaited_by_departure(name);
        !self.concerns_new_table(name) && awaited.any(|stop| !stop.point.progress.offset().passed.contains(&txn))
    }

    /// Whether a held statement ends a running table, and must wait for another of its targets to resume.
    pub(in crate::dispatch) fn awaits_history(&self, tables: &[ChangedTable]) -> bool {
        tables.iter().any(|changed| {
            matches!(changed.follow, Follow::Replace | Follow::Drop)
                && self.topology.awaited_by_departure(&changed.name).next().is_some()
                && self.table_index(&changed.name).is_some_and(|table| self.may_park(table))
        })
    }

    /// The departures that precede the open transaction. A restart reads earlier transactions again.
    fn earlier_departures(&self) -> impl Iterator<Item = (&QualifiedName, &Departed)> {
        let is_new = self.cursor.is_main() && self.cursor.transaction.as_ref().is_some_and(|open| !open.is_reread);
        self.topology
            .departures()
            .filter(move |(_, it)| is_new && it.txn.as_ref().is_none_or(|txn| self.merge.processed().contains(txn)))
    }

    pub(super) fn notice_departures(&mut self, statement: &Statement, database: &str, text: &str) {
        let Some(txn) = self.cursor.transaction.as_ref().filter(|open| !open.is_reread).map(|open| &open.origin.txn)
        else {
            return;
        };

        let follow = |table: &QualifiedName, before: Departed| {
            let now = before.name.as_ref().unwrap_or(table);
            let is_it = |name: &TableName| self.is_same(now, name.in_database(database).parts());
            let is_dropped = match statement {
                Statement::Drop(names) => names.iter().any(is_it),
                Statement::DropDatabase(dropped) => self.names.case.same(&now.database, dropped),
                Statement::Create { table, replace: true, .. } => is_it(table),
                _ => false,
            };

            // After an online migration, the copy counts as the same table.
            let is_copy = |name: &TableName| belongs_to(&name.table).is_some_and(|(_, role)| role == Role::Copy);
            let is_migrated = statement.renames().into_iter().any(|(from, to)| is_it(to) && is_copy(from));
            let name = renamed(statement, database, now, self.names.case).filter(|new| new != now && !is_migrated);
            if before.is_dropped || !is_dropped && name.is_none() {
                return None;
            }

            let name = name.or(before.name);
            let statement = text.to_owned();
            let txn = Some(txn.clone());
            Some(TableEvent::Departed(table.clone(), Box::new(Departed { name, is_dropped, statement, txn, ..before })))
        };

        let parked =
            self.parked().map(|(table, _)| table).filter(|table| !self.reads(*table) && !self.is_before_schema(*table));
        let stopped = self.topology.quarantined_sources();
        let stopped = stopped.filter(|name| self.topology.is_idle(name) && self.is_behind_with_history(name));
        let present = parked
            .filter_map(|table| self.qualified_name(table).ok())
            .chain(stopped.cloned())
            .filter(|name| self.topology.departure(name).is_none());
        let mut events = Vec::from_iter(present.filter_map(|name| follow(&name, Departed::default())));
        events.extend(self.earlier_departures().filter_map(|(name, departed)| follow(name, departed.clone())));
        self.events.extend(events);
    }

    /// Notes changes that no cursor will deliver: those of a departed table, and those of a new table with its name.
    #[cold]
    pub(in crate::dispatch) fn notice_unread_changes(&mut self, written: (&str, &str)) {
        let mut events = Vec::new();
        for (table, before) in self.earlier_departures() {
            let is_renamed = !before.is_dropped && before.name.as_ref().is_some_and(|name| self.is_same(name, written));
            let has_unread_changes = before.has_unread_changes || is_renamed;
            let is_name_reused = before.is_name_reused || self.is_same(table, written);

            if has_unread_changes != before.has_unread_changes || is_name_reused != before.is_name_reused {
                let departed = Departed { has_unread_changes, is_name_reused, ..before.clone() };
                events.push(TableEvent::Departed(table.clone(), Box::new(departed)));
            }
        }
        self.events.extend(events);
    }
}
