//! Tracks state that statement handling needs from earlier statements and runs: online schema migrations in progress,
//! and the position from which each schema is valid.

use std::collections::BTreeMap;

use millstream_binlog::Position;

use crate::checkpoint::TableNotes;
use crate::config::helper_names::{Role, belongs_to};
use crate::delivery::SourceOffset;
use crate::dispatch::Dispatcher;
use crate::name::QualifiedName;
use crate::schema::ddl::Statement;
use crate::schema::migration::Migrations;
use crate::sink::index::TableIndex;

#[derive(Default)]
pub(crate) struct SchemaOrigins {
    /// Tables whose schema is valid only after this position, which is later than the stream's start.
    since: BTreeMap<TableIndex, SourceOffset>,
    /// Tables whose schema was read from the catalog at this position. `None`: the position is in another server's binlog.
    from_catalog: BTreeMap<TableIndex, Option<Position>>,
}

impl SchemaOrigins {
    pub(crate) fn forget(&mut self, table: TableIndex) {
        self.since.remove(&table);
        self.from_catalog.remove(&table);
    }

    /// Whether a table's schema may already include the statement that ends at `here`.
    pub(super) fn is_ahead(&self, table: TableIndex, here: &Position) -> bool {
        self.from_catalog.get(&table).is_some_and(|end| end.as_ref().is_none_or(|end| here <= end))
    }
}

impl Dispatcher {
    /// Takes over the migrations that earlier runs have stored, before the first event.
    pub(crate) fn restore_migrations(&mut self, stored: &Migrations) {
        let past = &mut self.cursor.statements;
        past.migrations = stored.clone();
        past.migrations.rewind(self.merge.processed());
        if self.topology.parked().next().is_none() {
            past.migrations.forget_ended();
        }

        // Helper tables that still exist are discovered again at startup.
        past.migrations.left_out.clear();
        past.unsaved = past.migrations != *stored;
    }

    /// Records the position from which a table's schema is valid, if the stream has not reached it yet.
    pub(crate) fn note_since(&mut self, table: TableIndex, notes: &TableNotes) {
        let since =
            notes.since.as_ref().filter(|since| notes.parked.is_some() || !self.merge.processed().is_superset(since));
        match since {
            Some(since) => self.statements.past.since.insert(table, since.clone()),
            None => self.statements.past.since.remove(&table),
        };
    }

    /// Records the binlog position at which a table's schema was read from the catalog, if it was. `server` is the
    /// current source server.
    pub(crate) fn note_origin(&mut self, table: TableIndex, notes: &TableNotes, server: &str) {
        let all = &mut self.statements.past.from_catalog;
        match &notes.from_catalog {
            Some(at) => all.insert(table, (at.server == server).then(|| Position::new(at.file.as_str(), at.offset))),
            None => all.remove(&table),
        };
    }

    /// Whether a table's schema is that of the cursor's position, and has all its columns.
    pub(super) fn is_exact(&self, table: TableIndex) -> bool {
        !self.statements.past.is_ahead(table, self.cursor.at.position())
            && self.tables.get(table).is_some_and(|it| it.row_end.is_none() && !it.unseen.has_denied_columns())
    }

    /// Whether the open transaction precedes a statement that was already applied to the table, or is that statement. Its rows are in the
    /// targets, and would be decoded by the wrong schema.
    pub(crate) fn is_before_schema(&self, table: TableIndex) -> bool {
        let since = self.statements.past.since.get(&table);
        since.zip(self.cursor.transaction.as_ref()).is_some_and(|(since, open)| since.contains(&open.origin.txn))
    }

    /// Tracks statements on the table copies that online schema change tools create.
    pub(super) fn notice_migration(&mut self, statement: &Statement, database: &str, sql: &[u8], sql_mode: u64) {
        let Some(txn) = &self.open_transaction() else { return };
        let super::Statements { migrations, unsaved, .. } = &mut self.cursor.statements;
        let is_copy = |QualifiedName { database, table }: &QualifiedName| {
            belongs_to(table).is_some_and(|(of, role)| role == Role::Copy && self.names.find(database, of).is_some())
        };

        match statement {
            Statement::Create { table, .. } if is_copy(&table.in_database(database)) => {
                migrations.created(table.in_database(database), txn);
                *unsaved = true;
            }
            Statement::Alter(alter) if is_copy(&alter.table.in_database(database)) => {
                *unsaved |= migrations.altered(&alter.table.in_database(database), txn, sql, sql_mode);
            }
            Statement::Index { table, .. } => *unsaved |= migrations.ended(&table.in_database(database), txn),
            _ => {
                for table in statement.changed_tables() {
                    *unsaved |= migrations.ended(&table.in_database(database), txn);
                }
            }
        }
    }

    /// Whether a matching table is a helper table of a captured table's online migration. Logs this once.
    pub(crate) fn leaves_to_migration(&mut self, database: &str, table: &str) -> bool {
        let is_shadow = self.topology.is_shadow(&QualifiedName::new(database, table));
        let belongs = self.wanted.wants(database, table) && !self.wants(database, table) && !is_shadow;
        let past = &mut self.cursor.statements;
        if belongs && past.migrations.left_out.insert(QualifiedName::new(database, table)) {
            past.unsaved = true;
            tracing::info!(
                table = format!("{database}.{table}"),
                "table skipped: its name marks it as a table of gh-ost, pt-online-schema-change or Alibaba DMS. To \
                 capture it, list its full name in source.tables"
            );
        }
        belongs
    }

    /// Forgets a migration's helper table that no longer exists.
    pub(crate) fn migration_table_gone(&mut self, name: &QualifiedName) {
        let past = &mut self.cursor.statements;
        past.unsaved |= past.migrations.left_out.remove(name);
    }

    pub(crate) const fn migrations(&self) -> &Migrations {
        &self.cursor.statements.migrations
    }

    /// Returns the migration state if it has changed since the last call.
    pub(crate) fn take_migrations(&mut self) -> Option<&Migrations> {
        let past = &mut self.cursor.statements;
        core::mem::take(&mut past.unsaved).then_some(&past.migrations)
    }
}
