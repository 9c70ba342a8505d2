//! Records in the [`Lineage`] which tables the binlog renames, copies and drops, so that masks and filters stay with
//! the data.

use std::collections::BTreeSet;
use std::sync::Arc;

use millstream_binlog::TableSchema;

use crate::checkpoint::{TableNotes, Trigger};
use crate::config::{Config, NameCase};
use crate::delivery::SourceOffset;
use crate::dispatch::Dispatcher;
use crate::name::QualifiedName;
use crate::planner::originals::Originals;
use crate::planner::protection::{inherited_protection, mark_as_known};
use crate::schema::ddl::{AlterTable, Statement};

use crate::config::helper_names::original_of;
use crate::schema::lineage::{Ancestry, Lineage};
use crate::schema::withheld::FilteredTable;
use crate::topology::{CaptureState, Topology};

#[derive(Default)]
pub(super) struct LineageTracker {
    config: Option<Box<Config>>,
    lineage: Lineage,
    /// The statements that `lineage` reflects. It is stored before the checkpoint, so a restart reads some of them again.
    passed: Option<SourceOffset>,
    is_unsaved: bool,
    originals: Arc<Originals>,
}

impl LineageTracker {
    /// Whether a statement's text may have values that must not be logged.
    pub(super) fn hides_values(&self) -> bool {
        self.config.as_ref().is_some_and(|config| config.protects_any())
    }
}

/// Applies one statement to the lineage.
struct Change<'c> {
    config: &'c Config,
    case: NameCase,
    topology: &'c Topology,
    originals: &'c Originals,
    lineage: &'c mut Lineage,
    /// The names that the statement has already given to other tables.
    replaced: Vec<QualifiedName>,
    has_effect: bool,
}

impl Change<'_> {
    fn apply(&mut self, statement: &Statement, database: &str) {
        match statement {
            Statement::Create { table, like, if_missing, .. } => {
                let table = table.in_database(database);
                let like = like.as_ref().map(|like| like.in_database(database));
                self.create(&table, like.or_else(|| migrated_by(&table)), *if_missing);
            }
            Statement::Drop(tables) => {
                for table in tables {
                    self.has_effect |= self.lineage.end(&table.in_database(database), self.case);
                }
            }
            Statement::DropDatabase(database) => self.has_effect |= self.lineage.end_database(database, self.case),
            Statement::Alter(alter) => {
                let table = alter.table.in_database(database);
                self.add_aliases(&table, alter);
                self.rename_columns(&table, &alter.column_renames());
                for other in alter.others().map(|other| other.in_database(database)) {
                    self.add_rows(&table, &other);
                    self.add_rows(&other, &table);
                }
            }
            _ => {}
        }

        for (from, to) in statement.renames() {
            let from = from.in_database(database);
            let to = to.in_database(database);
            let ancestry = self.inheritance(&from);
            self.has_effect |= self.lineage.end(&from, self.case);
            self.has_effect |= self.lineage.set(self.config, self.case, &to, ancestry);
            self.replaced.push(to);
        }
    }

    fn create(&mut self, table: &QualifiedName, like: Option<QualifiedName>, if_missing: bool) {
        let mut ancestry = like.as_ref().map(|like| self.inheritance(like)).unwrap_or_default();

        // `IF NOT EXISTS` is logged even if it does nothing.
        if if_missing {
            if like.is_none() || self.columns_of(table).is_some() {
                return;
            }
            ancestry.origins.extend(self.lineage.of(table, self.case).origins);
        }
        self.has_effect |= self.lineage.set(self.config, self.case, table, ancestry);
    }

    /// Records the new names of hidden values at once, because a copy can be read before the altered table is.
    fn add_aliases(&mut self, table: &QualifiedName, alter: &AlterTable) {
        let derived = alter.derived_columns();
        if derived.is_empty() || !self.config.protects_any() {
            return;
        }

        let ancestry = self.inheritance(table);
        let is_captured = self.config.source.tables.captures(&table.database, &table.table, self.case);
        if !is_captured && !self.config.protection(table, &ancestry.origins, self.case).exists() {
            return;
        }

        let mut hidden = BTreeSet::from_iter(self.originals.hidden().into_keys());
        hidden.retain(|name| !ancestry.is_cleared(name));
        for (input, column) in derived {
            if hidden.contains(&input) && hidden.insert(column.clone()) {
                let name = self.lineage.aliases.get(&input).cloned().unwrap_or(input);
                self.lineage.aliases.insert(column, name);
                self.has_effect = true;
            }
        }
    }

    fn rename_columns(&mut self, table: &QualifiedName, renames: &[(&str, &str)]) {
        if renames.is_empty() {
            return;
        }

        let mut ancestry = self.inheritance(table);
        let protection = self.config.protection(table, &ancestry.origins, self.case);
        let hidden = self.originals.hidden().into_keys().chain(ancestry.withheld.keys().cloned());
        let named = [protection.named(), protection.partition_columns(), hidden.collect()].concat();
        ancestry.rename_columns(renames, &named);
        self.add(table, ancestry);
    }

    /// An exchange of partitions moves rows between two tables that have the same columns.
    fn add_rows(&mut self, from: &QualifiedName, to: &QualifiedName) {
        self.add(to, self.inheritance(from));
    }

    /// Adds what is known. A suspicion stays with its own table.
    fn add(&mut self, table: &QualifiedName, mut ancestry: Ancestry) {
        ancestry.withheld.clear();
        ancestry.copy_of = None;
        self.has_effect |= self.lineage.add(self.config, self.case, table, ancestry);
    }

    fn notes_of(&self, table: &QualifiedName) -> Option<&TableNotes> {
        let name = self.topology.find(table)?;
        if self.replaced.iter().any(|other| self.topology.find(other) == Some(name)) {
            return None;
        }
        Some(self.topology.source(name).ok()?.current_or_detached_notes())
    }

    /// The columns of the table that has this name now, if it is captured or is being read again.
    fn columns_of(&self, table: &QualifiedName) -> Option<Vec<String>> {
        if self.notes_of(table)?.departed.is_some() {
            return None;
        }

        let source = self.topology.source(self.topology.find(table)?).ok()?;
        if let CaptureState::Captured { schema, .. } = &source.state {
            return Some(column_names(schema));
        }
        let renewal = source.renewal.as_ref().filter(|renewal| !renewal.gone)?;
        (renewal.altered || renewal.trigger == Trigger::Resync).then(|| renewal.columns.clone())
    }

    fn inheritance(&self, table: &QualifiedName) -> Ancestry {
        let notes = self.notes_of(table);
        let mut ancestry = inherited_protection(self.config, self.case, self.lineage, table, notes);
        if let Some((notes, columns)) = notes.zip(self.columns_of(table)) {
            mark_as_known(self.config, self.case, self.originals, table, &columns, notes, &mut ancestry);
        }
        ancestry
    }
}

/// The table of which an online schema change tool makes this copy. pt-online-schema-change does not use `LIKE`.
fn migrated_by(copy: &QualifiedName) -> Option<QualifiedName> {
    original_of(&copy.table).map(|table| QualifiedName::new(&copy.database, table))
}

fn column_names(schema: &TableSchema) -> Vec<String> {
    schema.columns.iter().map(|column| column.name.clone()).collect()
}

impl Dispatcher {
    /// Restores the stored record of table renames and copies. Call this before the first event.
    pub(crate) fn trace_lineage(
        &mut self,
        config: &Config,
        lineage: Lineage,
        passed: Option<SourceOffset>,
        originals: Originals,
    ) {
        let config = Some(Box::new(config.clone()));
        let originals = Arc::new(originals);
        self.statements.lineage = LineageTracker { config, lineage, passed, is_unsaved: false, originals };
    }

    pub(super) fn notice_lineage(&mut self, statement: &Statement, database: &str) {
        let Some(txn) = self.open_transaction() else { return };
        let end = self.position();
        let LineageTracker { config: Some(config), lineage, passed, is_unsaved, originals } =
            &mut self.statements.lineage
        else {
            return;
        };
        if passed.as_ref().is_some_and(|passed| passed.contains(&txn)) {
            return;
        }

        let case = self.names.case;
        let topology = &self.topology;
        let aliases = lineage.aliases.clone();
        let mut change = Change { config, case, topology, originals, lineage, replaced: Vec::new(), has_effect: false };
        change.apply(statement, database);

        if change.has_effect {
            passed.insert(self.merge.processed().clone()).pass(&txn, &end);
            *is_unsaved = true;
        }
        if lineage.aliases != aliases {
            Arc::make_mut(originals).aliases.clone_from(&lineage.aliases);
        }
    }

    pub(crate) fn ancestry(&self, table: &QualifiedName) -> Ancestry {
        self.statements.lineage.lineage.of(table, self.names.case)
    }

    pub(crate) const fn originals(&self) -> &Arc<Originals> {
        &self.statements.lineage.originals
    }

    /// Records a new version of a captured table.
    pub(crate) fn note_original(&mut self, schema: &TableSchema, notes: &TableNotes) {
        let LineageTracker { config: Some(config), originals, .. } = &mut self.statements.lineage else { return };
        if config.protects_any() {
            let name = QualifiedName::of(schema);
            Arc::make_mut(originals).update(config, self.names.case, &name, &column_names(schema), notes);
        }
    }

    /// Records that a table waits as a likely copy of `original`.
    pub(crate) fn note_copy(&mut self, table: &QualifiedName, original: FilteredTable) {
        let LineageTracker { config: Some(config), lineage, is_unsaved, .. } = &mut self.statements.lineage else {
            return;
        };
        let mut ancestry = Ancestry::default();
        ancestry.copy_of = Some(original);
        *is_unsaved |= lineage.add(config, self.names.case, table, ancestry);
    }

    /// Returns the record of table renames and copies with its position, if it has changed since the last call.
    pub(crate) fn take_lineage(&mut self) -> Option<(&Lineage, Option<&SourceOffset>)> {
        let tracer = &mut self.statements.lineage;
        core::mem::take(&mut tracer.is_unsaved).then_some((&tracer.lineage, tracer.passed.as_ref()))
    }
}
