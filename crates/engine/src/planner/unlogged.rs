//! Decides which generated columns are omitted: the volatile ones, and all on a server that does not write them to the
//! binlog.
//!
//! The decision is stored as [`ColumnDefault::Omitted`].

use std::collections::BTreeMap;

use millstream_binlog::TableSchema;

use crate::checkpoint::StoredTable;
use crate::config::{Config, NameCase};
use crate::name::QualifiedName;
use crate::schema::catalog::Catalog;
use crate::schema::default::ColumnDefault;
use crate::schema::hidden::{self, has_column_name};
use crate::schema::shape::ColumnHistory;

/// The generated columns with unreliable values in the binlog that are not in the key, and that no setting names: each
/// with its ordinal. `omits_generated` is the result of [`hidden::omits_generated`].
pub(crate) fn unused(
    config: &Config,
    case: NameCase,
    schema: &TableSchema,
    defaults: &[ColumnDefault],
    history: &ColumnHistory,
    omits_generated: bool,
) -> Vec<(usize, String)> {
    let is_unreliable = |at: usize| match defaults.get(at) {
        Some(ColumnDefault::Generated { .. }) => omits_generated,
        _ => is_volatile(defaults, at),
    };
    let columns = schema.columns.iter().enumerate().filter(|(at, _)| is_unreliable(*at) && !schema.key.contains(at));
    let mut generated = Vec::from_iter(columns.map(|(at, column)| (at, column.name.clone())));
    if generated.is_empty() {
        return generated;
    }

    let protection = config.protection(&QualifiedName::of(schema), &history.origins, case);
    let mut used = [protection.named(), protection.partition_columns()].concat();
    let renamed = Vec::from_iter(used.iter().map(|name| history.present(name).to_owned()));
    used.extend(renamed);

    generated.retain(|(_, name)| !has_column_name(name, &used));
    generated
}

pub(crate) fn is_volatile(defaults: &[ColumnDefault], ordinal: usize) -> bool {
    matches!(defaults.get(ordinal), Some(ColumnDefault::Volatile { .. }))
}

/// The volatile columns of each table that has any. The state does not tell them from other generated columns.
pub(crate) fn volatile_columns(catalog: &Catalog) -> BTreeMap<QualifiedName, Vec<String>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for table in &catalog.tables {
        for (_, column) in table.schema.columns.iter().enumerate().filter(|(at, _)| is_volatile(&table.defaults, *at)) {
            all.entry(QualifiedName::of(&table.schema)).or_default().push(column.name.clone());
        }
    }
    all
}

pub(crate) fn omit(defaults: &mut [ColumnDefault], ordinal: usize) {
    if let Some(default) = defaults.get_mut(ordinal) {
        *default = ColumnDefault::Omitted;
    }
}

pub(crate) fn omitted_names(schema: &TableSchema, defaults: &[ColumnDefault]) -> Vec<String> {
    hidden::omitted(schema, defaults).map(|(_, column)| column.name.clone()).collect()
}

/// Omits those `unused` columns of `now` that are volatile, that a statement has added, or that were omitted before it.
/// `was` has each column's ordinal in `before`, and `in_targets` lists the columns that other shards load.
pub(crate) fn follow(
    before: &StoredTable,
    now: &mut StoredTable,
    was: &[Option<usize>],
    unused: Vec<(usize, String)>,
    in_targets: &[String],
) {
    let omitted = omitted_names(&before.schema, &before.defaults);
    let mut replicated = before.column_names();
    replicated.retain(|name| !omitted.contains(name));

    for (at, name) in unused {
        let is_omitted = match was.get(at).copied().flatten() {
            Some(earlier) => before.defaults.get(earlier) == Some(&ColumnDefault::Omitted),
            None => !has_column_name(&name, &replicated) && !has_column_name(&name, in_targets),
        };
        if is_omitted || is_volatile(&now.defaults, at) {
            omit(&mut now.defaults, at);
        }
    }
}

/// The warning for a table with omitted columns.
pub(crate) fn warning(schema: &TableSchema, defaults: &[ColumnDefault]) -> Option<String> {
    let names = omitted_names(schema, defaults);
    (!names.is_empty()).then(|| {
        format!(
            "generated columns of {}.{} are not replicated, because this server omits them from the binlog or can log \
             wrong values: {}. To get them, compute them in a Doris view, or under other names in \"columns\" of a \
             [[table]] section",
            schema.database,
            schema.table,
            names.join(", ")
        )
    })
}
