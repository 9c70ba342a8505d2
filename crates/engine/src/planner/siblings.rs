//! Keeps excluded and masked columns hidden in a new shard. A shard that lacks such a column may have it under another
//! name. It is therefore treated like a copy of another shard that was altered by an unknown statement.

use std::collections::{BTreeMap, BTreeSet};

use millstream_binlog::TableSchema;

use super::originals::merged_targets;
use crate::checkpoint::TableNotes;
use crate::config::{Config, NameCase};
use crate::name::QualifiedName;
use crate::schema::hidden::{has_column_name, renamed_after_gap};
use crate::schema::lineage::Ancestry;
use crate::schema::shape::ColumnHistory;
use crate::topology::{CaptureState, Topology};

#[derive(PartialEq)]
struct Sibling {
    columns: Vec<String>,
    excluded: Vec<String>,
    shaped: ColumnHistory,
}

/// The distinct table definitions among the shards that share a merged table with a given source table.
#[derive(Default)]
pub(crate) struct Siblings(Vec<Sibling>);

impl Siblings {
    /// The captured shards of the merged tables that `table` is routed to.
    pub(crate) fn of(config: &Config, case: NameCase, topology: &Topology, table: &QualifiedName) -> Self {
        let merged = merged_targets(config, case, &QualifiedName::new(&table.database, &table.table));
        let mut siblings = Self::default();
        for (_, source) in topology.sources().take_while(|_| !merged.is_empty()) {
            if let CaptureState::Captured { schema, .. } = &source.state
                && merged.iter().any(|sink| source.notes.target(sink).shard.is_some())
            {
                siblings.add(schema, &source.notes);
            }
        }
        siblings
    }

    /// Like [`Self::of`], from the stored `columns` and `notes` of all tables.
    pub(crate) fn stored(
        config: &Config,
        case: NameCase,
        table: &QualifiedName,
        columns: &BTreeMap<QualifiedName, Vec<String>>,
        notes: &BTreeMap<QualifiedName, TableNotes>,
    ) -> Self {
        let mut siblings = Self::default();
        for sink in merged_targets(config, case, table) {
            for (name, notes) in notes.iter().filter(|(_, notes)| notes.shard(&sink).is_some()) {
                siblings.add_columns(|| columns.get(name).into_iter().flatten(), notes);
            }
        }
        siblings
    }

    pub(crate) fn add(&mut self, schema: &TableSchema, notes: &TableNotes) {
        self.add_columns(|| schema.columns.iter().map(|column| &column.name), notes);
    }

    fn add_columns<'n, I: Iterator<Item = &'n String>>(&mut self, names: impl Fn() -> I, notes: &TableNotes) {
        let is_same = |other: &Sibling| {
            other.columns.iter().eq(names()) && other.excluded == notes.excluded && other.shaped == notes.shaped
        };
        if !self.0.iter().any(is_same) {
            let excluded = notes.excluded.clone();
            let shaped = notes.shaped.clone();
            self.0.push(Sibling { columns: names().cloned().collect(), excluded, shaped });
        }
    }

    pub(crate) fn have(&self, column: &str) -> bool {
        self.0.iter().any(|sibling| has_column_name(column, &sibling.columns))
    }

    /// Returns the shards that have the column `name` or satisfy `remembers`, and the union of their column names.
    fn holders(&self, name: &str, remembers: impl Fn(&Sibling) -> bool) -> (Vec<&Sibling>, Vec<String>) {
        let holders: Vec<_> = self.0.iter().filter(|s| has_column_name(name, &s.columns) || remembers(s)).collect();
        let columns: BTreeSet<&String> = holders.iter().flat_map(|holder| &holder.columns).collect();
        (holders, columns.into_iter().cloned().collect())
    }

    /// Records in `notes` which columns of a new shard may be masked or excluded columns under another name.
    pub(crate) fn protect(&self, config: &Config, case: NameCase, schema: &TableSchema, notes: &mut TableNotes) {
        let columns: Vec<String> = schema.columns.iter().map(|column| column.name.clone()).collect();
        let lacks = |name: &&String| !has_column_name(name, &columns);
        for name in config.table_rules.excluded_names(&schema.database, &schema.table, case).iter().filter(lacks) {
            let (holders, known) = self.holders(name, |sibling| has_column_name(name, &sibling.excluded));
            let renamed: Vec<String> = holders.iter().flat_map(|holder| holder.excluded.clone()).collect();
            notes.excluded.extend(renamed_after_gap(core::slice::from_ref(name), &renamed, &known, schema));
        }
        notes.excluded.sort_unstable();
        notes.excluded.dedup();
        let sections = config.shapes().of_table(&QualifiedName::of(schema), case);
        for name in sections.iter().flat_map(|section| &section.columns).map(|(name, _)| name).filter(lacks) {
            let (holders, known) = self.holders(name, |sibling| sibling.shaped.knows(name));
            // Without another shard, what an earlier table with this name has left is all that is known.
            if holders.is_empty() {
                continue;
            }

            let histories: Vec<&ColumnHistory> = holders.iter().map(|holder| &holder.shaped).collect();
            notes.shaped.inherit(name, &histories, &known, schema);
        }
        // The new shard may also have both a hidden column that was renamed and a new column with the old name.
        let mut ancestry = Ancestry::default();
        ancestry.origins.clone_from(&notes.shaped.origins);
        for Sibling { shaped, excluded, .. } in &self.0 {
            ancestry.learn(shaped, &config.table_rules.excluded_names(&schema.database, &schema.table, case), excluded);
        }
        super::protection::reload(config, case, &[], schema, &ancestry, false, notes);
    }
}
