//! Tells the topology which tables a statement creates, alters, renames or drops, so that it can track the new ones.

use super::renamed;
use super::shadows::cut_over;
use crate::checkpoint::StoredTable;
use crate::checkpoint::new_table::{Definition, FirstDefinition};
use crate::dispatch::Dispatcher;
use crate::name::QualifiedName;
use crate::schema::ddl::{
    AlterTable, Classified, Context, Effect, LoggedStatement, SkipRule, Statement, TableName, create, has_keyword,
    partitions,
};
use crate::schema::partitions::Scheme;
use crate::sink::index::TableIndex;
use crate::topology::{NameChange, NamingStatement, TableEvent};

type Changes = Vec<(QualifiedName, NameChange)>;

/// The changes of an ALTER TABLE that leaves the table's name and rows as they are.
fn alterations(alter: &AlterTable, c: &Context<'_>) -> Vec<NameChange> {
    let mut changes = Vec::new();
    let renames = Vec::from_iter(alter.column_renames().into_iter().map(|(from, to)| (from.into(), to.into())));
    if alter.partitions.is_some() || !renames.is_empty() {
        changes.push(NameChange::Repartitioned(alter.partitions.clone().map(|it| c.in_session_zone(it)), renames));
    }
    if !alter.keeps_definition() {
        changes.push(NameChange::Altered(LoggedStatement::new(c.sql, &c.session)));
    }
    changes
}

impl Dispatcher {
    /// The changes of a statement on the main cursor. They must be computed before the lineage reflects it.
    pub(super) fn name_changes(&self, statement: &Statement, effect: &Effect, c: &Context<'_>) -> Changes {
        let name = |table: &TableName| self.spelled(&table.in_database(c.database));
        let logged = || LoggedStatement::new(c.sql, &c.session);
        let in_database = |database: &str| {
            let names = self.topology.new_table_names().filter(|it| self.names.case.same(&it.database, database));
            Vec::from_iter(names.cloned())
        };

        let mut changes = match statement {
            _ if cut_over(statement).is_some() => {
                let changes = |(table, shadow)| {
                    [(name(shadow), NameChange::Left(Some(name(table)))), (name(table), NameChange::Altered(None))]
                };
                cut_over(statement).into_iter().flat_map(changes).collect()
            }
            _ if !statement.renames().is_empty() => self.renames(statement, c.database),
            Statement::Create { table, like, replace, if_missing } => {
                let mut changes = Vec::from_iter(replace.then(|| (name(table), NameChange::Left(None))));
                changes.extend(self.creation(name(table), like.as_ref().map(name), *replace, *if_missing, c));
                changes
            }
            Statement::Drop(tables) => tables.iter().map(|table| (name(table), NameChange::Left(None))).collect(),
            Statement::DropDatabase(database) => in_database(database)
                .into_iter()
                .flat_map(|table| [(table.clone(), NameChange::Left(None)), (table, NameChange::CollationLost)])
                .collect(),
            Statement::Plain(Classified::Skip(SkipRule::Database)) if has_keyword(c.sql, 0, &["ALTER"]) => {
                self.topology.new_table_names().map(|table| (table.clone(), NameChange::CollationLost)).collect()
            }
            Statement::Truncate(table) => vec![(name(table), NameChange::Truncated)],
            Statement::Alter(alter) if !alter.adds_no_rows() => {
                [&alter.table].into_iter().chain(alter.others()).map(|it| (name(it), NameChange::Filled)).collect()
            }
            Statement::Alter(alter) if alter.loses_partition() => vec![(name(&alter.table), NameChange::LostPartition)],
            Statement::Alter(alter) => {
                alterations(alter, c).into_iter().map(|change| (name(&alter.table), change)).collect()
            }
            Statement::Index { table, lost } if lost.is_some() || has_keyword(c.sql, 0, &["UNIQUE"]) => {
                vec![(name(table), NameChange::Altered(logged()))]
            }
            Statement::Dml { .. } => effect.written.iter().map(|it| (self.spelled(it), NameChange::Filled)).collect(),
            Statement::Unknown => self.topology.new_table_names().map(|it| (it.clone(), NameChange::Filled)).collect(),
            _ => Vec::new(),
        };

        changes.retain(|(name, change)| match change {
            NameChange::Created { .. } | NameChange::RenamedFrom { .. } | NameChange::Left(_) => {
                self.wants(&name.database, &name.table) || self.topology.is_shadow(name)
            }
            NameChange::Filled if matches!(statement, Statement::Create { .. }) => {
                self.wants(&name.database, &name.table)
            }
            _ => self.topology.next_new_table(name).is_some(),
        });
        changes
    }

    /// A server that ignores the case of names keeps the spelling of the CREATE TABLE.
    fn spelled(&self, name: &QualifiedName) -> QualifiedName {
        self.topology.find(name).unwrap_or(name).clone()
    }

    /// Whether a restart reads the open transaction again, after it has given the captured table its name.
    fn is_named_already(&self, name: &QualifiedName) -> bool {
        self.table_index(name).is_some_and(|table| self.reads(table) && self.has_passed(table))
    }

    fn creation(
        &self,
        name: QualifiedName,
        like: Option<QualifiedName>,
        replaces: bool,
        may_exist: bool,
        c: &Context<'_>,
    ) -> Option<(QualifiedName, NameChange)> {
        let exists = !replaces && self.table_index(&name).is_some_and(|table| self.reads(table));
        if exists || self.is_named_already(&name) {
            return None;
        }
        if create::has_query(c.sql, c.session.sql_mode) {
            return Some((name, NameChange::Filled));
        }

        // MySQL adds these words to the statement that it logs before the rows of a query.
        let sql = c.sql.strip_suffix(b" START TRANSACTION").unwrap_or(c.sql);
        let written = |create| FirstDefinition::Statement { create, is_collation_lost: false }.into();
        let (definition, scheme) = match like {
            Some(original) => {
                let awaited =
                    self.open_transaction().is_some_and(|txn| self.topology.will_catch_up_with(&original, &txn));
                let awaited = awaited.then(|| FirstDefinition::Awaited(original.clone()).into());
                (self.definition_of(&original, &name).or(awaited), self.scheme_of(&original))
            }
            None => {
                let change = partitions::of_created(c.tokens()).map(|change| c.in_session_zone(change));
                (LoggedStatement::new(sql, &c.session).map(written), change.as_ref().and_then(Scheme::defined_by))
            }
        };
        Some((name, NameChange::Created { definition, scheme, may_exist }))
    }

    /// The definition that a table has at the main cursor's position, for its `copy`.
    fn definition_of(&self, name: &QualifiedName, copy: &QualifiedName) -> Option<Definition> {
        if self.topology.next_new_table(name).is_none() {
            return self.captured_definition(name).map(|table| FirstDefinition::Copied(table).into());
        }

        let table = self.topology.present_new_table(name).filter(|it| !it.is_altered)?;
        let mut definition = table.definition.clone().filter(|_| table.awaited_original().is_none())?;
        if let FirstDefinition::Statement { is_collation_lost, .. } = &mut definition.first {
            *is_collation_lost |= name.database != copy.database;
        }
        Some(definition)
    }

    /// A captured table whose state is that of the active cursor's position.
    fn current_table(&self, name: &QualifiedName) -> Option<TableIndex> {
        self.table_index(name).filter(|table| self.reads(*table) && !self.has_passed(*table))
    }

    fn captured_definition(&self, name: &QualifiedName) -> Option<Box<StoredTable>> {
        let index = self.current_table(name)?;
        let table = self.tables.get(index)?;
        let stored = StoredTable {
            schema: (*table.schema).clone(),
            index: table.index.clone(),
            defaults: table.defaults.to_vec(),
            details: (*table.details).clone(),
            needs_full_scan: table.access.is_whole(),
        };
        // The defaults of excluded columns are not known here.
        let is_exact = !stored.defaults.iter().any(|it| it.is_unread()) && self.is_exact(index);
        is_exact.then(|| Box::new(stored))
    }

    /// The partitions that a table has at the active cursor's position.
    fn scheme_of(&self, name: &QualifiedName) -> Option<Scheme> {
        if self.cursor.is_main() && self.topology.next_new_table(name).is_some() {
            return self.topology.present_new_table(name).filter(|it| it.is_blank())?.partitions.scheme.clone();
        }

        self.current_table(name).filter(|_| !self.has_events())?;
        self.topology.source(name).ok()?.notes.partitions.as_ref()?.scheme_at(self.merge.processed()).cloned()
    }

    /// On the catch-up cursor: passes a table's definition on to the copy that a statement creates.
    pub(super) fn notice_copy(&mut self, statement: &Statement, database: &str) {
        let Statement::Create { table, like: Some(original), .. } = statement else { return };
        let original = self.spelled(&original.in_database(database));
        let Some(txn) = self.current_table(&original).and_then(|_| self.open_transaction()) else { return };

        self.events.push_back(TableEvent::OriginalReached {
            copy: self.spelled(&table.in_database(database)),
            txn,
            definition: self.captured_definition(&original),
            scheme: self.scheme_of(&original).map(Box::new),
        });
    }

    /// What a statement does to each name, whatever names the tables have in between.
    fn renames(&self, statement: &Statement, database: &str) -> Changes {
        let pairs = statement.renames();
        let only_renames =
            !matches!(statement, Statement::Alter(alter) if !alter.keeps_definition() || alter.partitions.is_some());

        let mut left = Vec::new();
        let mut arrived = Vec::new();
        for (at, (from, _)) in pairs.iter().enumerate() {
            let from = self.spelled(&from.in_database(database));
            let is_passing = pairs.iter().take(at).any(|(_, to)| self.spelled(&to.in_database(database)) == from);
            let to = renamed(statement, database, &from, self.names.case).map(|to| self.spelled(&to));
            let Some(to) = to.filter(|to| !is_passing && *to != from && !self.is_named_already(to)) else { continue };

            left.push((from.clone(), NameChange::Left(Some(to.clone()))));
            let from = only_renames.then_some(from);
            let definition = from.as_ref().and_then(|from| self.definition_of(from, &to));
            arrived.push((to, NameChange::RenamedFrom { from, definition }));
        }
        [left, arrived].concat()
    }

    /// Queues the event for the `changes` of the open statement.
    pub(super) fn notice_naming(&mut self, changes: Changes, text: &str, time: u32) {
        let Some(open) = self.cursor.transaction.as_ref().filter(|_| !changes.is_empty()) else { return };
        let before = self.merge.processed().clone();
        let mut after = before.clone();
        after.pass(&open.origin.txn, &self.position());

        let begins = |(_, change): &(_, NameChange)| !matches!(change, NameChange::Left(_));
        if changes.iter().any(begins) {
            self.history.note_beginning(if open.begun { &before } else { &after }, open.begun);
        }

        let with_ancestry = |(name, change)| {
            let ancestry = self.ancestry(&name);
            (name, change, ancestry)
        };
        self.events.push_back(TableEvent::Naming(Box::new(NamingStatement {
            txn: open.origin.txn.clone(),
            time: open.origin.ts_micros.map_or_else(|| time.into(), |micros| micros / 1_000_000),
            text: text.to_owned(),
            before,
            after,
            has_rows: open.begun,
            changes: changes.into_iter().map(with_ancestry).collect(),
        })));
    }

    /// Notes the first change of a new table.
    pub(in crate::dispatch) fn notice_new_rows(&mut self, name: &QualifiedName) {
        if self.cursor.is_main() && self.topology.awaits_first_change(name) {
            self.events.push_back(TableEvent::NewTableWritten(name.clone()));
        }
    }

    /// Whether the open statement concerns a new table with this name, and not the one that the topology knows.
    pub(in crate::dispatch) fn concerns_new_table(&self, name: &QualifiedName) -> bool {
        self.open_transaction().is_some_and(|txn| self.topology.is_of_new_table(name, &txn))
    }
}
