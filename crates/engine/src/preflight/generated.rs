//! Omits the generated columns that MariaDB does not write to the binlog, and warns about them.

use millstream_doris_sink::SinkError;
use millstream_doris_sink::client::DorisClient;

use super::Findings;
use crate::checkpoint::TableNotes;
use crate::config::{Config, NameCase, TableRules};
use crate::planner::unlogged;
use crate::schema::catalog::{Catalog, CatalogTable};
use crate::schema::default::ColumnDefault;
use crate::schema::hidden::{self, has_column_name};
use crate::schema::ident::QualifiedName;

/// Omits the generated columns of a table from the catalog, except those that a setting uses or a Doris table has.
/// A column that Doris only keeps after the source has dropped it does not count.
pub(crate) async fn omit(
    config: &Config,
    case: NameCase,
    client: Option<&DorisClient>,
    table: &mut CatalogTable,
    notes: &TableNotes,
) -> Result<(), SinkError> {
    let mut unused = unlogged::unused(config, case, &table.schema, &table.defaults, &notes.shaped);
    for target in config.possible_targets(&table.schema.database, &table.schema.table, case) {
        let Some(client) = client.filter(|_| !unused.is_empty()) else { break };
        let Some(found) = client.describe_table(&target.database, &target.table).await? else { continue };
        let in_doris = Vec::from_iter(found.columns.into_iter().map(|column| column.name));
        let kept = notes.targets.named((&target.database, &target.table)).kept.all();
        unused.retain(|(_, name)| !has_column_name(name, &in_doris) || has_column_name(name, &kept));
    }

    for (ordinal, _) in unused {
        unlogged::omit(&mut table.defaults, ordinal);
    }
    Ok(())
}

/// Marks the columns in `catalog` that a run omits, and warns about all generated columns that are not excluded.
pub(super) async fn check(config: &Config, catalog: &mut Catalog, found: &mut Findings) {
    let client = config.doris_client().ok().flatten();
    let mut can_ask_doris = true;

    for table in &mut catalog.tables {
        let name = QualifiedName::of(&table.schema);
        let notes = found.notes.get(&name).cloned().unwrap_or_default();

        if let Some(stored) = found.columns.get(&name) {
            let omitted = found.omitted.get(&name).map_or(&[][..], Vec::as_slice);
            let mut unused = unlogged::unused(config, catalog.case, &table.schema, &table.defaults, &notes.shaped);
            unused.retain(|(_, name)| has_column_name(name, omitted) || !has_column_name(name, stored));
            unused.into_iter().for_each(|(ordinal, _)| unlogged::omit(&mut table.defaults, ordinal));
        } else if can_ask_doris {
            // The checks of Doris report why it does not answer.
            can_ask_doris = omit(config, catalog.case, client.as_ref(), table, &notes).await.is_ok();
        }

        found.warnings.extend(unlogged::warning(&table.schema, &table.defaults));
        found.warnings.extend(needed_warning(&config.table_rules, catalog.case, table).filter(|_| can_ask_doris));
    }
}

/// The warning for a table with generated columns that are neither omitted nor excluded.
fn needed_warning(rules: &TableRules, case: NameCase, table: &CatalogTable) -> Option<String> {
    let CatalogTable { schema, defaults, .. } = table;
    let excluded = hidden::excluded(rules, schema, defaults, &[], case).unwrap_or_default();
    let is_needed =
        |at: &usize| matches!(defaults.get(*at), Some(ColumnDefault::Generated { .. })) && !excluded.contains(at);
    let columns = schema.columns.iter().enumerate().filter(|(at, _)| is_needed(at));
    let names = Vec::from_iter(columns.map(|(_, column)| format!("{:?}", column.name)));

    (!names.is_empty()).then(|| {
        let name = QualifiedName::of(schema);
        format!(
            "{name} has generated columns that this server omits from the binlog for an UPDATE, but that Doris already \
             has or a setting uses. Upsert targets of a table with a key read each updated row from the source. Any \
             other target is quarantined at the first UPDATE (or the run stops, if quarantine is disabled or not \
             possible). To avoid both, remove them from keys, filters and expressions, and exclude them: [[table]] \
             match = \"{name}\", exclude = [{}]",
            names.join(", ")
        )
    })
}
