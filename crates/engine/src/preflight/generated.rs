//! Omits the generated columns that MariaDB does not write to the binlog, and warns about them.

use millstream_doris_sink::SinkError;
use millstream_doris_sink::client::DorisClient;

use super::Findings;
use crate::checkpoint::TableNotes;
use crate::config::{Address, Config, NameCase, Sink, Target};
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
        let needed = needed_warning(config, catalog.case, table, found, &[]);
        found.warnings.extend(needed.filter(|_| can_ask_doris));
    }
}

/// Warns about the generated columns of `catalog`, which is that of a server that logs them, and which the host at
/// `address` would not log.
pub(super) fn check_upgrade(config: &Config, catalog: &Catalog, address: &Address, found: &mut Findings) {
    for table in &catalog.tables {
        let omitted = found.omitted.get(&QualifiedName::of(&table.schema)).map_or(&[][..], Vec::as_slice);
        let needed = needed_warning(config, catalog.case, table, found, omitted);
        found.warnings.extend(needed.map(|warning| format!("after a failover to {address}: {warning}")));
    }
}

/// The warning for a table with generated columns that are neither excluded nor omitted. `omitted` names those that
/// `table` does not mark as such.
fn needed_warning(
    config: &Config,
    case: NameCase,
    table: &CatalogTable,
    found: &Findings,
    omitted: &[String],
) -> Option<String> {
    let CatalogTable { schema, defaults, .. } = table;
    let excluded = hidden::excluded(&config.table_rules, schema, defaults, &[], case).unwrap_or_default();

    let mut names = Vec::new();
    for (at, column) in schema.columns.iter().enumerate() {
        let is_generated = matches!(defaults.get(at), Some(ColumnDefault::Generated { .. }));
        if is_generated && !excluded.contains(&at) && !has_column_name(&column.name, omitted) {
            names.push(format!("{:?}", column.name));
        }
    }
    if names.is_empty() {
        return None;
    }

    let name = QualifiedName::of(schema);
    Some(format!(
        "{name} has replicated generated columns that the server omits from the binlog for an UPDATE or DELETE. {}. To \
         avoid that, remove them from keys, filters and expressions, and exclude them: [[table]] match = \"{name}\", \
         exclude = [{}]",
        consequence(config, table, &found.targets_of(config, schema, case)),
        names.join(", ")
    ))
}

/// What happens to the `targets` of a table when a change lacks a column that they have.
fn consequence(config: &Config, table: &CatalogTable, targets: &[Target]) -> String {
    let Sink::Doris(doris) = &config.sink else { return "The first such change stops the run".to_owned() };
    if let Some(target) = targets.iter().find(|target| doris.is_atomic(&target.database)) {
        return format!("Such a change stops the run, because the database {} is atomic", target.database);
    }

    let stopped = targets.iter().filter(|target| table.whole || target.mode.is_history());
    let stopped = Vec::from_iter(stopped.map(|target| format!("{}.{}", target.database, target.table)));
    if stopped.is_empty() {
        return "Each updated row is therefore read again from the source".to_owned();
    }
    format!(
        "Such a change quarantines {} (or stops the run, if quarantine is disabled or no other target is left)",
        stopped.join(", ")
    )
}
