//! Decides which shadow tables of online migrations are replicated, and when their rows may be used.

use super::ChangedTable;
use crate::config::helper_names::{Role, belongs_to, original_of};
use crate::dispatch::Dispatcher;
use crate::name::QualifiedName;
use crate::schema::ddl::{Follow, Statement, TableName, has_keyword};

/// The original and the shadow table, if the statement is the cut-over of an online migration.
pub(super) fn cut_over(statement: &Statement) -> Option<(&TableName, &TableName)> {
    let Statement::Rename(pairs) = statement else { return None };
    let [(table, aside), (copy, to)] = pairs.as_slice() else { return None };
    let is_swap = belongs_to(&copy.table) == Some((&to.table, Role::Copy)) && belongs_to(&aside.table).is_some();
    (is_swap && table.table == to.table).then_some((table, copy))
}

impl Dispatcher {
    /// Decides whether a table that the main cursor sees created is replicated as a shadow table.
    pub(super) fn notice_shadow(&self, name: &QualifiedName) {
        let Some(original) = original_of(&name.table) else { return };
        let original = QualifiedName::new(&name.database, original);
        let is_suitable = |index| {
            let has_key = self.tables.get(index).is_some_and(|it| !it.access.is_whole());
            // The binlog would lack the cascades into the shadow table.
            has_key && self.follows_changes(index) && !self.cascades.is_child(&original)
        };

        let is_listed = self.wanted.names(&name.database, &name.table);
        self.topology.choose_shadow(name, !is_listed && self.table_index(&original).is_some_and(is_suitable));
    }

    /// The shadow table whose rows the statement's original may take. Call this before the migration is noted as ended.
    pub(super) fn usable_shadow(&self, statement: &Statement, database: &str) -> Option<QualifiedName> {
        let (original, shadow) = cut_over(statement)?;
        let shadow = shadow.in_database(database);
        let alters = self.cursor.statements.migrations.alters(&shadow)?;
        let may_cascade = alters.iter().any(|(sql, mode)| has_keyword(sql.as_bytes(), *mode, &["REFERENCES"]));
        (!may_cascade && !self.cascades.is_child(&original.in_database(database))).then_some(shadow)
    }

    /// Whether a table may get the rows of a shadow table that has another cursor.
    pub(super) fn has_shadow(&self, changed: &ChangedTable) -> bool {
        changed.shadow.as_deref().is_some_and(|(shadow, _)| self.topology.is_shadow(shadow))
    }

    /// Whether a cut-over that changes these `tables` must wait until its shadow table has caught up.
    pub(in crate::dispatch) fn awaits_shadow(&self, tables: &[ChangedTable]) -> bool {
        let evolved = tables.iter().filter(|it| matches!(it.follow, Follow::Evolve(_)));
        evolved.filter_map(|it| it.shadow.as_deref()).any(|(shadow, cut_over)| {
            tables.iter().all(|it| it.name != *shadow) && self.topology.awaits_shadow(shadow, cut_over)
        })
    }
}
