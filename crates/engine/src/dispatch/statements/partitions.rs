//! Passes on the statements about partitions, in the order in which their tables reach them.

use super::ChangedTable;
use crate::dispatch::Dispatcher;
use crate::name::QualifiedName;
use crate::schema::ddl::{Context, Follow, Rows, Statement};
use crate::schema::partitions::PartitionStatement;
use crate::topology::TableEvent;

impl Dispatcher {
    /// The statement's change of partitions, if the active cursor applies it to a table.
    pub(super) fn partition_statement(
        &self,
        statement: &Statement,
        context: &Context<'_>,
    ) -> Option<(QualifiedName, Box<PartitionStatement>)> {
        let Statement::Alter(alter) = statement else { return None };
        let change = context.in_session_zone(alter.partitions.clone()?);
        let table = self.table_index(&alter.table.in_database(context.database))?;
        if self.has_passed(table) {
            return None;
        }

        let txn = self.open_transaction()?;
        let mut after = self.merge.processed().clone();
        after.pass(&txn, &self.position());
        Some((self.qualified_name(table).ok()?, Box::new(PartitionStatement { change, txn, after })))
    }

    /// A statement that changes rows is stored with its steps, because those depend on the partitions before it.
    pub(super) fn track_partitions(
        &mut self,
        found: Option<(QualifiedName, Box<PartitionStatement>)>,
        tables: &mut [ChangedTable],
    ) {
        let Some((name, statement)) = found else { return };
        let changes_rows =
            |follow: &Follow| matches!(follow, Follow::Evolve(evolution) if evolution.rows != Rows::Same);
        match tables.iter_mut().find(|table| table.name == name && changes_rows(&table.follow)) {
            Some(table) => table.partitions = Some(statement),
            None => self.events.push_back(TableEvent::PartitionsChanged(name, statement)),
        }
    }
}
