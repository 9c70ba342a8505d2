//! Warns about generated columns that MariaDB omits from the row events of updates.

use millstream_wire::{Flavor, ServerVersion};

use crate::config::TableRules;
use crate::schema::catalog::Catalog;
use crate::schema::default::ColumnDefault;
use crate::schema::hidden;

/// From this version on, MariaDB logs updated and deleted rows without their generated columns, virtual and stored,
/// regardless of `binlog_row_image`. (10.11 logs them, 11.8 does not; the versions between are untested.)
const OMITTED_SINCE: (u16, u16, u16) = (11, 0, 0);

/// The names of the generated non-key columns that this server omits from row events.
pub(crate) fn unlogged_columns(version: ServerVersion, table: &crate::schema::catalog::CatalogTable) -> Vec<String> {
    let omits = version.is_at_least(Flavor::MariaDb, OMITTED_SINCE);
    let columns = table.schema.columns.iter().zip(&table.defaults).enumerate();
    let unlogged = columns.filter(|(i, (_, default))| {
        omits && matches!(default, ColumnDefault::Generated { .. }) && !table.schema.key.contains(i)
    });
    unlogged.map(|(_, (column, _))| column.name.clone()).collect()
}

/// One warning for each captured table with generated columns that the binlog omits, unless they are excluded.
pub(crate) fn warnings(version: ServerVersion, rules: &TableRules, catalog: &Catalog) -> Vec<String> {
    if !version.is_at_least(Flavor::MariaDb, OMITTED_SINCE) {
        return Vec::new();
    }
    let mut told = Vec::new();
    for table in &catalog.tables {
        let schema = &table.schema;
        let excluded = hidden::excluded(rules, schema, &table.defaults, &[], catalog.case).unwrap_or_default();
        let columns: Vec<&str> = schema
            .columns
            .iter()
            .zip(&table.defaults)
            .enumerate()
            .filter(|(i, (_, default))| {
                matches!(default, ColumnDefault::Generated { .. }) && excluded.binary_search(i).is_err()
            })
            .map(|(_, (column, _))| column.name.as_str())
            .collect();
        if columns.is_empty() {
            continue;
        }
        let list: Vec<String> = columns.iter().map(|name| format!("{name:?}")).collect();
        told.push(format!(
            "{}.{} has generated columns ({}), which this server omits from the binlog for an UPDATE. At the first \
             UPDATE, the table is quarantined (or the run stops, if quarantine is disabled or not possible). Exclude \
             the columns: [[table]] match = \"{}.{}\", exclude = [{}]",
            schema.database,
            schema.table,
            columns.join(", "),
            schema.database,
            schema.table,
            list.join(", ")
        ));
    }
    told
}
