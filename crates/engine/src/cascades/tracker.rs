//! Tracks the source's foreign keys, and the rows that cascades may have changed, as the stream advances.

mod overdue;
mod unsent;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use millstream_binlog::event::{RowsEvent, TableMap};
use millstream_binlog::{Error, Position, TableSchema};
use rustc_hash::FxHashMap;

use super::moves::Moves;
use super::unions::Unions;
use crate::cascades::catalog::Definition;
use crate::cascades::graph::Graph;
use crate::cascades::rows::ParentEvent;
use crate::cascades::scope::{HiddenKeys, Scope, Unfollowed};
use crate::cascades::suspects::{Origins, Stored, Suspects, Value, Work};
use crate::name::QualifiedName;
use crate::schema::ddl::Action;
use crate::schema::ddl::{Classified, ForeignKey, SkipRule, Statement, TableName, has_keyword};

/// The maximum number of cached table maps.
const TABLE_MAPS: usize = 10_000;

/// A parent table as a TABLE_MAP describes it.
struct Parent {
    name: QualifiedName,
    /// Set only for an uncaptured table: its schema, and the row end column if it is system-versioned.
    schema: Option<(TableSchema, Option<usize>)>,
}

/// The binlog position at which a table's definition was read. The catalog is ahead of the stream, so the definition
/// may include statements up to `end`.
struct Reading {
    end: Arc<Position>,
    /// The value of [`Cascades::unlogged`] at the last DDL statement on the table or, without one, when its definition
    /// was read.
    unlogged: u64,
}

#[derive(Default)]
pub(crate) struct Cascades {
    /// Decides for which tables cascades are replicated. `None` in a default tracker; [`Self::new`] sets it.
    scope: Option<Scope>,
    tables: BTreeMap<QualifiedName, Definition>,
    readings: BTreeMap<QualifiedName, Reading>,
    /// Tables whose definitions must be read before the stream continues.
    unread: BTreeSet<QualifiedName>,
    /// Tables whose definitions are [overdue](overdue), each with whether it needs a comparison even without a key.
    overdue: BTreeMap<QualifiedName, bool>,
    /// Counts the events that may have outdated a definition.
    changes: u64,
    graph: Graph,
    /// The cached `TABLE_MAP` events by table ID: the raw definition, and the table if it is a foreign key's parent.
    maps: FxHashMap<u64, (Box<[u8]>, Option<Parent>)>,
    suspects: Suspects,
    moves: Moves,
    unions: Unions,
    /// Tables in which every inserted key is later checked against the source.
    watched: BTreeSet<QualifiedName>,
    /// Tables with [unsent] updates. They get rounds even if their cascades are ignored.
    reread: BTreeSet<QualifiedName>,
    /// The number of row events, of any table, that can have caused cascades that are not in the binlog.
    unlogged: u64,
    has_learned: bool,
    /// Whether the server writes cascades to the binlog.
    pub(crate) are_logged: bool,
    /// How many rounds of each table have ended.
    rounds: BTreeMap<QualifiedName, u64>,
    /// The time in Unix milliseconds. It never goes back.
    now: u64,
}

impl Cascades {
    /// Creates the tracker from definitions that were read when the binlog ended at `end`. `is_resumed` means that
    /// earlier runs may have seen cascades.
    pub(crate) fn new(
        scope: Scope,
        tables: BTreeMap<QualifiedName, Definition>,
        end: Position,
        stored: Stored,
        unions: Unions,
        is_resumed: bool,
    ) -> Self {
        let mut cascades = Self { scope: Some(scope), unions, suspects: Suspects::restore(stored), ..Self::default() };
        let suspects = &cascades.suspects;
        cascades.reread = suspects
            .tables()
            .into_iter()
            .filter(|table| suspects.has_unsent(table) || suspects.has_rereads(table))
            .cloned()
            .collect();

        cascades.learn(tables, end);
        cascades.unlogged = is_resumed.into();
        cascades
    }

    pub(crate) const fn scope(&self) -> Option<&Scope> {
        self.scope.as_ref()
    }

    pub(crate) fn name(&self, schema: &TableSchema) -> QualifiedName {
        self.scope
            .as_ref()
            .map_or_else(|| QualifiedName::of(schema), |scope| scope.name(&schema.database, &schema.table))
    }

    pub(crate) fn handles_cascades_of(&self, table: &QualifiedName) -> bool {
        self.watched.contains(table) || self.scope.as_ref().is_some_and(|scope| scope.handles_cascades_of(table))
    }

    /// The underlying tables of a MERGE table.
    pub(crate) fn members(&self, table: (&str, &str)) -> Vec<QualifiedName> {
        self.scope.as_ref().map(|scope| self.unions.members(scope, table)).unwrap_or_default()
    }

    /// Handles a write that was logged as a statement: any row of a descendant table may have changed.
    pub(crate) fn written_by_statement(&mut self, (database, table): (&str, &str)) {
        let Some(scope) = &self.scope else { return };
        self.suspects.note_whole(self.graph.descendants(&scope.name(database, table)), Origins::at(self.now));
    }

    /// Schedules a check against the source for every key inserted into the table. `is_read` means that a snapshot is
    /// in progress, so the whole table is compared.
    pub(crate) fn watch_keys(&mut self, (database, table): (&str, &str), is_read: bool) {
        let Some(name) = self.scope.as_ref().map(|scope| scope.name(database, table)) else { return };
        self.suspects.note_whole(is_read.then_some(&name), Origins::at(self.now));
        if self.watched.insert(name) {
            self.maps.retain(|_, (_, parent)| parent.is_some());
        }
    }

    /// The value that `ON UPDATE CASCADE` has recently put in the place of `old`.
    pub(crate) fn moved(&self, table: &TableSchema, column: &str, old: &str) -> Option<String> {
        self.moves.latest(&self.name(table), column, old)
    }

    pub(crate) fn set_time(&mut self, now: u64) {
        self.now = self.now.max(now);
    }

    pub(crate) const fn now(&self) -> u64 {
        self.now
    }

    /// Whether the stream must wait until table definitions are read from the source.
    #[inline]
    pub(crate) fn is_waiting(&self) -> bool {
        !self.unread.is_empty()
    }

    /// The tables to read, and the parents that need not be read again.
    pub(crate) fn question(&self) -> (BTreeSet<QualifiedName>, BTreeSet<QualifiedName>) {
        (self.unread.clone(), self.graph.parents().filter(|parent| self.tables.contains_key(parent)).cloned().collect())
    }

    /// Adds definitions that were read when the binlog ended at `end`.
    pub(crate) fn learn(&mut self, tables: BTreeMap<QualifiedName, Definition>, end: Position) {
        self.has_learned = true;
        let end = Arc::new(end);
        let late = Vec::from_iter(self.overdue.extract_if(.., |it, _| tables.contains_key(it)));
        for (name, table) in tables {
            self.unread.remove(&name);
            let unlogged = self.readings.get(&name).map_or(self.unlogged, |reading| reading.unlogged);
            self.readings.insert(name.clone(), Reading { end: Arc::clone(&end), unlogged });
            self.tables.insert(name, table);
        }
        self.graph =
            Graph::new(self.tables.values().flat_map(|table| &table.keys), |table| self.handles_cascades_of(table));
        self.maps.clear();
        late.iter().for_each(|(table, was_suspect)| self.learned_late(table, *was_suspect));
    }

    pub(crate) fn unfollowed(&self) -> Unfollowed {
        self.scope.as_ref().map(|scope| scope.unfollowed(&self.tables)).unwrap_or_default()
    }

    /// Returns the [hidden foreign keys](Scope::hidden_keys), if definitions were read since the last call.
    pub(crate) fn take_hidden_keys(&mut self) -> Option<HiddenKeys> {
        if !core::mem::take(&mut self.has_learned) {
            return None;
        }
        let scope = self.scope.as_ref()?;
        Some(if self.are_logged { HiddenKeys::new() } else { scope.hidden_keys(&self.tables) })
    }

    /// Registers a newly captured table.
    pub(crate) fn table_added(&mut self, schema: &TableSchema) {
        let name = self.name(schema);
        if !self.tables.contains_key(&name) && self.handles_cascades_of(&name) {
            self.read_again(name);
        }
    }

    fn read_again(&mut self, table: QualifiedName) {
        self.changes = self.changes.wrapping_add(1);
        if !self.overdue.contains_key(&table) {
            self.unread.insert(table);
        }
    }

    /// Handles a binlog statement that ends at `here`.
    pub(crate) fn statement(
        &mut self,
        statement: &Statement,
        database: &str,
        sql: &[u8],
        sql_mode: u64,
        here: &Position,
    ) {
        if *statement == Statement::Plain(Classified::Skip(SkipRule::Account)) {
            let hidden =
                Vec::from_iter(self.tables.iter().filter(|(_, it)| it.is_hidden).map(|(name, _)| name.clone()));
            hidden.into_iter().for_each(|name| self.read_again(name));
        }

        let Some(scope) = &self.scope else { return };
        self.unions.statement(scope, statement, database, sql, sql_mode);
        let name = |table: &TableName| scope.name(table.database.as_deref().unwrap_or(database), &table.table);
        let (named, renames): (Vec<QualifiedName>, bool) = match statement {
            Statement::Alter(alter) => {
                ([&alter.table].into_iter().chain(alter.renamed()).map(name).collect(), alter.renamed().is_some())
            }
            Statement::DropDatabase(dropped) => (
                self.tables.keys().filter(|table| scope.case().same(&table.database, dropped)).cloned().collect(),
                false,
            ),
            Statement::Truncate(_) => return,
            other => (other.changed_tables().into_iter().map(name).collect(), matches!(other, Statement::Rename(_))),
        };
        if named.is_empty() {
            return;
        }
        for table in &named {
            if self.suspects.has_unsent(table) {
                self.suspects.forget_values(table);
            }
        }

        let adds = has_keyword(sql, sql_mode, &["REFERENCES"]);
        let drops = has_keyword(sql, sql_mode, &["DROP"]) && has_keyword(sql, sql_mode, &["FOREIGN", "CONSTRAINT"]);
        let is_changed = |table: &QualifiedName| {
            self.graph.contains(table)
                || self.overdue.contains_key(table)
                || (adds && scope.captures(table))
                || ((drops || renames) && scope.handles_cascades_of(table))
        };
        let (changed, others): (Vec<_>, Vec<_>) = named.into_iter().partition(is_changed);
        if matches!(statement, Statement::Drop(_) | Statement::DropDatabase(_)) {
            for table in &others {
                self.tables.remove(table);
                self.readings.remove(table);
            }
        }
        for table in changed {
            self.table_changed(&table, drops, here);
        }
    }

    fn table_changed(&mut self, table: &QualifiedName, drops_key: bool, here: &Position) {
        // Reload the children too, because their foreign keys refer to this table and its columns by name.
        let affected: Vec<_> = self.graph.keys_to(table).iter().map(|key| &key.child).chain([table]).cloned().collect();
        let was_ahead = |reading: &Reading| *reading.end >= *here && reading.unlogged != self.unlogged;
        if affected.iter().filter_map(|name| self.readings.get(name)).any(was_ahead) {
            // The definitions were read from the source after this statement ran, but were used for earlier rows.
            // Cascades may therefore have been missed.
            let own = (drops_key || !self.graph.keys_of(table).is_empty()).then_some(table);
            self.suspects.note_whole(self.graph.descendants(table).into_iter().chain(own), Origins::at(self.now));
        }
        self.suspects.forget_values(table);
        for name in affected {
            self.readings.get_mut(&name).into_iter().for_each(|reading| reading.unlogged = self.unlogged);
            self.read_again(name);
        }
    }

    #[inline]
    pub(crate) fn table_map(&mut self, map: &TableMap<'_>) {
        if !(self.graph.is_empty() && self.watched.is_empty())
            && self.maps.get(&map.table_id).is_none_or(|(known, _)| **known != *map.definition())
        {
            self.new_table_map(map);
        }
    }

    fn new_table_map(&mut self, map: &TableMap<'_>) {
        let name = self.scope.as_ref().map(|scope| scope.name(map.database, map.table));
        let parent =
            name.filter(|name| !self.graph.keys_to(name).is_empty() || self.watched.contains(name)).map(|name| {
                let known = self.tables.get(&name).and_then(|table| table.schema.as_ref());
                // Use the binlog's primary key, which may differ from the catalog's. It does not matter for cascades.
                let key = map.schema().map(|logged| logged.key).unwrap_or_default();
                let schema = known.and_then(|(schema, row_end)| {
                    Some((map.resolve(&TableSchema { key, ..(**schema).clone() }).ok()?, *row_end))
                });
                Parent { name, schema }
            });
        if self.maps.len() >= TABLE_MAPS {
            // Keep the table maps of parent tables: row events of the current statement may still need them.
            self.maps.retain(|_, (_, parent)| parent.is_some());
        }
        self.maps.insert(map.table_id, (map.definition().into(), parent));
    }

    /// Clears the table map cache if it is full. Must be called between transactions.
    #[inline]
    pub(crate) fn trim_maps(&mut self) {
        if self.maps.len() >= TABLE_MAPS {
            self.maps.clear();
        }
    }

    /// Whether rows with this table id belong to a parent table.
    #[inline]
    pub(crate) fn is_parent(&self, table_id: u64) -> bool {
        !self.maps.is_empty() && self.maps.get(&table_id).is_some_and(|(_, parent)| parent.is_some())
    }

    /// The parents that are not captured. The stream must not skip their rows.
    pub(crate) fn other_parents(&self) -> Vec<QualifiedName> {
        self.graph
            .parents()
            .filter(|name| self.scope.as_ref().is_some_and(|scope| !scope.captures(name)))
            .cloned()
            .collect()
    }

    /// Counts a row event of any table if it may have caused cascades that are not in the binlog. An event that was not
    /// decoded (`None`) always counts.
    #[inline]
    pub(crate) fn count(&mut self, rows: Option<&RowsEvent<'_>>) {
        self.unlogged = self.unlogged.wrapping_add(rows.is_none_or(RowsEvent::may_cascade).into());
    }

    /// Records the values in a parent table's row event that may have cascaded to its children. `captured` is the
    /// parent's schema if it is captured.
    pub(crate) fn parent_rows(
        &mut self,
        rows: &RowsEvent<'_>,
        captured: Option<(&TableSchema, Option<usize>)>,
    ) -> Result<(), Error> {
        let Some((_, Some(parent))) = self.maps.get(&rows.table_id) else { return Ok(()) };
        let schema = captured.or_else(|| parent.schema.as_ref().map(|(schema, row_end)| (schema, *row_end)));
        let event = ParentEvent { table: &parent.name, rows, schema };
        if self.watched.contains(&parent.name) {
            event.note_new_keys(&mut self.suspects, self.now)?;
        }
        event.note(&self.graph, &mut self.suspects, &mut self.moves, self.now)
    }

    /// Schedules a check of a row's children before a repair deletes the row. `value` returns the text of a column, if
    /// that is part of the row's key.
    pub(crate) fn row_repaired(&mut self, table: &QualifiedName, value: impl Fn(&str) -> Option<String>) {
        let keys = self.graph.keys_to(table);
        if keys.is_empty() {
            return;
        }
        let origins = self.suspects.origins(&self.graph, table);
        for key in keys {
            let value: Option<Value> = key.referenced.iter().map(|column| value(column)).collect();
            self.suspects.parent_repaired(key, value, origins, self.now);
        }
    }

    /// Whether cascades can change the table and are replicated for it.
    pub(crate) fn is_child(&self, table: &QualifiedName) -> bool {
        !self.graph.keys_of(table).is_empty() && self.handles_cascades_of(table)
    }

    pub(crate) fn has_children(&self) -> bool {
        self.graph.children().next().is_some()
    }

    /// The tables with a pending or running repair of cascaded changes.
    pub(crate) fn suspect_tables(&self) -> BTreeSet<&QualifiedName> {
        self.suspects.tables()
    }

    pub(crate) fn has_suspects(&self) -> bool {
        !self.suspects.is_empty()
    }

    /// The time of the oldest parent change whose cascades are not yet applied to `table`, or to all tables.
    pub(crate) fn oldest(&self, table: Option<&QualifiedName>) -> Option<u64> {
        table.map_or_else(|| self.suspects.oldest(), |table| self.suspects.origins(&self.graph, table).oldest())
    }

    /// `None` while a round is due for the table. If this has the same value before and after a comparison, no cascade
    /// has affected that.
    pub(crate) fn calm(&self, table: &QualifiedName) -> Option<u64> {
        if self.oldest(Some(table)).is_some() {
            return None;
        }
        Some(self.rounds.get(table).copied().unwrap_or(0))
    }

    /// The ordinals of the columns that cascades may have changed, while a round has yet to repair them in some target.
    pub(crate) fn outdated_columns(&self, table: &TableSchema) -> Vec<usize> {
        let name = self.name(table);
        if !self.handles_cascades_of(&name) || !self.suspects.may_be_stale(&self.graph, &name) {
            return Vec::new();
        }

        let keys = self.graph.keys_of(&name).iter().filter(|key| key.updates_rows());
        let ordinal = |name: &String| table.columns.iter().position(|column| column.name.to_lowercase() == *name);
        keys.flat_map(|key| &key.columns).filter_map(ordinal).collect()
    }

    /// The tables that wait for a repair round, oldest first, each with whether it must be compared as a whole.
    pub(crate) fn waiting(&self) -> Vec<(QualifiedName, bool)> {
        let known = self.suspects.waiting().into_iter().filter(|(table, _)| self.overdue_ancestor(table).is_none());
        known.map(|(table, work)| (table.clone(), work.whole)).collect()
    }

    /// Schedules full comparisons where a cascade cannot be traced through an intermediate table. Call this in every
    /// iteration of the main loop, before tables are changed or chunks are emitted.
    pub(crate) fn check_traces(&mut self, is_traceable: impl Fn(&QualifiedName) -> bool) {
        let scope = &self.scope;
        self.suspects.check_traces(&self.graph, |table| {
            is_traceable(table) && scope.as_ref().is_some_and(|scope| scope.handles_cascades_of(table))
        });
    }

    /// Discards the pending lookup values of columns for which `is_withheld` is true in the child or its parent, so
    /// that they are not stored. The whole table is compared instead.
    pub(crate) fn withhold(&mut self, is_withheld: impl Fn(&QualifiedName, &str) -> bool) {
        let graph = &self.graph;
        self.suspects.withhold(|table, column| {
            let is_referenced = |key: &ForeignKey| {
                key.columns
                    .iter()
                    .zip(&key.referenced)
                    .any(|(own, referenced)| own == column && is_withheld(&key.parent, referenced))
            };
            is_withheld(table, column) || graph.keys_of(table).iter().any(is_referenced)
        });
    }

    pub(crate) fn discard(&mut self, table: &QualifiedName) {
        self.suspects.discard(table);
    }

    pub(crate) fn begin(&mut self, table: &QualifiedName) -> Option<Work> {
        let mut work = self.suspects.begin(table)?;
        for key in self.graph.keys_of(table).iter().filter(|key| key.updates_rows()) {
            for column in &key.columns {
                *work.updated.entry(column.clone()).or_default() |=
                    [key.on_update, key.on_delete].contains(&Action::Set);
                work.moved.extend((key.on_update == Action::Cascade).then(|| column.clone()));
            }
        }
        Some(work)
    }

    pub(crate) fn postpone(&mut self, table: &QualifiedName) {
        self.suspects.postpone(table);
    }

    pub(crate) fn requeue(&mut self, is_in_snapshot: impl Fn(&QualifiedName) -> bool) {
        self.suspects.requeue(is_in_snapshot);
    }

    pub(crate) fn abort(&mut self, table: &QualifiedName) {
        self.suspects.abort(table, false);
    }

    pub(crate) fn finish(&mut self, table: &QualifiedName) {
        let rounds = self.rounds.entry(table.clone()).or_default();
        *rounds = rounds.wrapping_add(1);

        self.suspects.finish(&self.graph, table);
        if self.suspects.is_empty() {
            self.moves = Moves::default();
        }
    }

    /// Returns the pending cascade checks for saving, if they have changed since the last call.
    pub(crate) fn take_unsaved(&mut self) -> Option<Stored> {
        core::mem::take(&mut self.suspects.is_unsaved).then(|| self.suspects.stored())
    }
}
