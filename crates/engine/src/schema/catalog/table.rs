//! The captured tables as the catalog describes them, and how each of them is read.

use std::collections::HashSet;

use millstream_binlog::{Column, ColumnType, TableSchema};

use crate::config::helper_names::belongs_to;
use crate::config::{Config, NameCase, TablePatterns};
use crate::key::{Collations, KeyCodec, UnsupportedKey};
use crate::name::QualifiedName;
use crate::schema::default::ColumnDefault;
use crate::schema::details::{Inputs, TableDetails};
use crate::schema::{hidden, storage};

/// The tables that are currently captured.
#[derive(Clone, Debug)]
pub struct Catalog {
    /// Whether the server's table names are case-sensitive.
    pub case: NameCase,
    /// The tables, sorted by database and name.
    pub tables: Vec<CatalogTable>,
    /// The collations of key columns whose sort order only the server can compute.
    pub collations: Collations,
    /// Problems that do not prevent a run, such as patterns that match nothing and views that were skipped.
    pub warnings: Vec<String>,
    /// The exclusions of `source.tables` that match nothing, each with a captured table whose name is nearly the same.
    pub misspelled: Vec<(String, QualifiedName)>,
    /// The tables that [`read_known`](super::read_known) skipped because they cannot be captured, each with the
    /// reasons.
    pub left_out: Vec<(String, String, Vec<String>)>,
}

/// One captured table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogTable {
    /// The columns, including invisible and generated ones, and the key.
    pub schema: TableSchema,
    /// The value of each column when the row image of an INSERT omits it.
    pub defaults: Vec<ColumnDefault>,
    /// The rest of the table's definition.
    pub details: TableDetails,
    /// What the generated columns read.
    pub inputs: Inputs,
    /// The storage engine.
    pub engine: String,
    /// A key column of which only a prefix is indexed, if there is one.
    pub prefix_column: Option<String>,
    /// The name of the unique index on NOT NULL columns that is used as the key, if the key is not the primary key.
    pub index: Option<String>,
    /// The unique indexes on NOT NULL columns, sorted by name.
    pub unique: Vec<UniqueIndex>,
    /// Whether the snapshot uses a full table scan because the table has no usable key ([`Catalog::read_whole`]).
    pub needs_full_scan: bool,
}

impl Catalog {
    /// The helper tables of online schema change tools, except those that `patterns` list by exact name.
    pub(crate) fn migration_helpers(&self, patterns: &TablePatterns) -> HashSet<QualifiedName> {
        let names = || self.tables.iter().map(|t| QualifiedName::of(&t.schema));
        let all: HashSet<_> = names().chain(self.left_out.iter().map(|(d, t, _)| QualifiedName::new(d, t))).collect();
        let helps = |QualifiedName { database, table }: &QualifiedName| {
            belongs_to(table).is_some_and(|(of, _)| all.contains(&QualifiedName::new(database, of)))
                && !patterns.names(database, table, self.case)
        };
        names().filter(helps).collect()
    }

    /// Decides how each table is read. Removes the tables that `sink.keyless` skips, unless they are `captured` already, and returns them.
    pub(crate) fn configure(&mut self, config: &Config, captured: impl Fn(&str, &str) -> bool) -> Vec<CatalogTable> {
        let case = self.case;
        for table in self.tables.iter_mut().filter(|table| config.mirrors_wide_key(&table.schema, case)) {
            table.details.unusable_key = core::mem::take(&mut table.schema.key);
        }
        self.read_whole(|database, table| config.may_lack_key(database, table, case));
        for table in &mut self.tables {
            table.needs_full_scan |= storage::needs_read_lock(&table.engine)
                && table.has_identity()
                && table.engine_problem(config, case).is_none();
        }
        let is_skipped = |t: &mut CatalogTable| {
            let database = &t.schema.database;
            let table = &t.schema.table;
            !t.has_identity() && config.skips_keyless(database, table, case) && !captured(database, table)
        };
        self.tables.extract_if(.., is_skipped).collect()
    }

    /// Selects a full table scan for tables that cannot be read in key ranges. This applies if the key still identifies
    /// each row, or if `may_lack_key` returns true because the table's targets keep every change.
    pub fn read_whole(&mut self, may_lack_key: impl Fn(&str, &str) -> bool) {
        for table in &mut self.tables {
            if table.key_codec(&self.collations).is_ok() && !self.collations.may_misorder(&table.schema) {
                continue;
            }
            if table.has_identity() {
                table.needs_full_scan = true;
            } else if may_lack_key(&table.schema.database, &table.schema.table) {
                table.needs_full_scan = true;
                table.schema.key.clear();
                table.index = None;
                table.prefix_column = None;
            }
        }
    }
}

/// A unique index on NOT NULL columns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UniqueIndex {
    /// The index name.
    pub name: String,
    /// The ordinals of its columns, in index order.
    pub columns: Vec<usize>,
    /// A column of which only a prefix is indexed, if there is one.
    pub prefix_column: Option<String>,
}

impl CatalogTable {
    /// Returns the codec for the table's key.
    ///
    /// # Errors
    /// Fails if the table has no key, or if the key has no byte encoding that is known to preserve its sort order.
    pub fn key_codec(&self, collations: &Collations) -> Result<KeyCodec, UnsupportedKey> {
        match &self.prefix_column {
            _ if self.needs_full_scan => Ok(KeyCodec::none()),
            Some(column) => Err(UnsupportedKey::prefix(&self.schema, column)),
            None => KeyCodec::new(&self.schema, collations),
        }
    }

    /// Why the table's storage engine prevents its capture, if it does.
    pub(crate) fn engine_problem(&self, config: &Config, case: NameCase) -> Option<String> {
        let database = &self.schema.database;
        let table = &self.schema.table;
        storage::problem(
            &self.engine,
            &QualifiedName::new(database, table),
            config.table_rules.capture().allows_read_lock(database, table, case),
        )
    }

    /// Whether the table has columns on which the user has no privileges.
    pub(crate) fn has_denied_columns(&self) -> bool {
        hidden::has_denied_columns(&self.defaults, &self.details)
    }

    /// Whether the key identifies each row, even if its sort order is unknown.
    ///
    /// A unique prefix implies unique values. Floating-point columns do not qualify: Doris rejects them as keys, and
    /// their text is ambiguous.
    pub(crate) fn has_identity(&self) -> bool {
        let columns = || self.schema.key.iter().filter_map(|i| self.schema.columns.get(*i));
        !self.schema.key.is_empty() && columns().all(is_identity)
    }
}

pub(super) const fn is_identity(column: &Column) -> bool {
    !matches!(column.ty, ColumnType::Float | ColumnType::Double)
}
