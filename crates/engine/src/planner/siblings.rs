//! Keeps excluded and replaced columns hidden in a new shard. If it lacks such a column, it may have it under another
//! name, so it is treated as if one of the other shards had been altered without the binlog saying how.

use std::collections::BTreeSet;

use millstream_binlog::TableSchema;

use crate::checkpoint::TableNotes;
use crate::config::{Config, NameCase};
use crate::schema::hidden::{is_among, renamed_after_gap};
use crate::schema::lineage::Ancestry;
use crate::schema::shape::ColumnHistory;

#[derive(PartialEq)]
struct Sibling {
    columns: Vec<String>,
    excluded: Vec<String>,
    shaped: ColumnHistory,
}

/// The distinct definitions among the shards of a table's merged targets.
#[derive(Default)]
pub(crate) struct Siblings(Vec<Sibling>);

/// The merged tables that a source table is routed to.
pub(crate) fn merged_targets(config: &Config, case: NameCase, table: (&str, &str)) -> Vec<(String, String)> {
    let all = config.routes.targets(table.0, table.1, case).into_iter().map(|target| (target.database, target.table));
    all.filter(|sink| config.routes.shard_of(table, (&sink.0, &sink.1), case).is_some()).collect()
}

impl Siblings {
    pub(crate) fn add(&mut self, schema: &TableSchema, notes: &TableNotes) {
        let names = || schema.columns.iter().map(|column| &column.name);
        let is_same = |other: &Sibling| {
            other.columns.iter().eq(names()) && other.excluded == notes.excluded && other.shaped == notes.shaped
        };
        if !self.0.iter().any(is_same) {
            let (excluded, shaped) = (notes.excluded.clone(), notes.shaped.clone());
            self.0.push(Sibling { columns: names().cloned().collect(), excluded, shaped });
        }
    }

    pub(crate) fn have(&self, column: &str) -> bool {
        self.0.iter().any(|sibling| is_among(column, &sibling.columns))
    }

    /// The shards that have the column `name` or satisfy `remembers`, and all their columns.
    fn holders(&self, name: &str, remembers: impl Fn(&Sibling) -> bool) -> (Vec<&Sibling>, Vec<String>) {
        let holders: Vec<_> = self.0.iter().filter(|s| is_among(name, &s.columns) || remembers(s)).collect();
        let columns: BTreeSet<&String> = holders.iter().flat_map(|holder| &holder.columns).collect();
        (holders, columns.into_iter().cloned().collect())
    }

    /// Notes the columns of a new shard that may hold hidden values.
    pub(crate) fn protect(&self, config: &Config, case: NameCase, schema: &TableSchema, notes: &mut TableNotes) {
        let table = (&*schema.database, &*schema.table);
        let columns: Vec<String> = schema.columns.iter().map(|column| column.name.clone()).collect();
        let lacks = |name: &&String| !is_among(name, &columns);
        for name in config.table_rules.excluded_names(table.0, table.1, case).iter().filter(lacks) {
            let (holders, known) = self.holders(name, |sibling| is_among(name, &sibling.excluded));
            let renamed: Vec<String> = holders.iter().flat_map(|holder| holder.excluded.clone()).collect();
            notes.excluded.extend(renamed_after_gap((core::slice::from_ref(name), &renamed), &known, schema));
        }
        notes.excluded.sort_unstable();
        notes.excluded.dedup();
        let sections = config.shapes().of_table(table, case);
        for name in sections.iter().flat_map(|section| &section.columns).map(|(name, _)| name).filter(lacks) {
            let (holders, known) = self.holders(name, |sibling| sibling.shaped.knows(name));
            let histories: Vec<&ColumnHistory> = holders.iter().map(|holder| &holder.shaped).collect();
            notes.shaped.inherit(name, &histories, &known, schema);
        }
        // The new shard may also have both a retired column and the column that reuses its name.
        let mut ancestry = Ancestry::default();
        for Sibling { shaped, excluded, .. } in &self.0 {
            ancestry.learn(shaped, (config.table_rules.excluded_names(table.0, table.1, case), excluded));
        }
        super::protection::reload((config, case), (&[], schema), (&ancestry, false), notes);
    }
}
