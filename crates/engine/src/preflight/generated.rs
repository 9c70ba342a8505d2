//! Omits the generated columns for which the binlog has no reliable values, and warns about them.

use millstream_doris_sink::{DorisClient, SinkError};

use super::Findings;
use crate::checkpoint::TableNotes;
use crate::config::{Address, Config, NameCase, Sink, Target};
use crate::name::QualifiedName;
use crate::planner::unlogged;
use crate::schema::catalog::{Catalog, CatalogTable};
use crate::schema::default::ColumnDefault;
use crate::schema::hidden;
use crate::schema::hidden::has_column_name;

/// Omits the generated columns of a table from the catalog, except those that a setting uses. One that is not volatile
/// also stays if a Doris table has it, unless Doris only keeps it after the source has dropped it.
pub(crate) async fn omit(
    config: &Config,
    case: NameCase,
    client: Option<&DorisClient>,
    table: &mut CatalogTable,
    notes: &TableNotes,
    omits_generated: bool,
) -> Result<(), SinkError> {
    let mut unused = unlogged::unused(config, case, &table.schema, &table.defaults, &notes.shaped, omits_generated);
    for target in config.possible_targets(&table.schema.database, &table.schema.table, case) {
        let Some(client) = client.filter(|_| !unused.is_empty()) else { break };
        let Some(found) = client.catalog().describe_table(&target.name.database, &target.name.table).await? else {
            continue;
        };
        let in_doris = Vec::from_iter(found.columns.into_iter().map(|column| column.name));
        let kept = notes.targets.get(&target.name).kept.all();
        unused.retain(|(at, name)| {
            unlogged::is_volatile(&table.defaults, *at)
                || !has_column_name(name, &in_doris)
                || has_column_name(name, &kept)
        });
    }

    for (ordinal, _) in unused {
        unlogged::omit(&mut table.defaults, ordinal);
    }
    Ok(())
}

/// Marks the columns in `catalog` that a run omits, and warns about the unreliable ones that are not excluded.
pub(super) async fn check(config: &Config, catalog: &mut Catalog, found: &mut Findings, omits_generated: bool) {
    let client = config.doris_client().ok().flatten();
    let mut can_ask_doris = true;

    for table in catalog.tables.iter_mut().filter(|table| table.defaults.iter().any(ColumnDefault::is_generated)) {
        let name = QualifiedName::of(&table.schema);
        let notes = found.notes.get(&name).cloned().unwrap_or_default();

        if let Some(stored) = found.columns.get(&name) {
            let omitted = found.omitted.get(&name).map_or(&[][..], Vec::as_slice);
            let mut unused =
                unlogged::unused(config, catalog.case, &table.schema, &table.defaults, &notes.shaped, omits_generated);
            unused.retain(|(at, name)| {
                unlogged::is_volatile(&table.defaults, *at)
                    || has_column_name(name, omitted)
                    || !has_column_name(name, stored)
            });
            unused.into_iter().for_each(|(ordinal, _)| unlogged::omit(&mut table.defaults, ordinal));

            // A column stays omitted, also if its logged values are reliable by now.
            for (column, default) in table.schema.columns.iter().zip(&mut table.defaults) {
                if default.is_generated() && has_column_name(&column.name, omitted) {
                    *default = ColumnDefault::Omitted;
                }
            }
        } else if can_ask_doris {
            // The checks of Doris report why it does not answer.
            can_ask_doris = omit(config, catalog.case, client.as_ref(), table, &notes, omits_generated).await.is_ok();
        }

        found.warnings.extend(unlogged::warning(&table.schema, &table.defaults));
        if can_ask_doris {
            let needed = omits_generated.then(|| needed_warning(config, catalog.case, table, found, &[])).flatten();
            found.warnings.extend(needed.into_iter().chain(volatile_warning(config, catalog.case, table)));
        }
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
    let is_needed = |name: &str, default: &ColumnDefault| default.is_generated() && !has_column_name(name, omitted);
    let names = replicated(config, case, table, is_needed)?;

    let schema = &table.schema;
    let name = QualifiedName::of(schema);
    let shaped = found.notes.get(&name).map(|notes| notes.shaped.clone()).unwrap_or_default();
    let omits_generated = true;
    let unused = unlogged::unused(config, case, schema, &table.defaults, &shaped, omits_generated);
    let is_used = |column: &str, default: &ColumnDefault| {
        is_needed(column, default) && unused.iter().all(|(_, name)| name != column)
    };
    let are_used = replicated(config, case, table, is_used).is_some();

    Some(format!(
        "{name} has generated columns that the binlog omits for an UPDATE or DELETE. {}. Remove them from keys and \
         expressions, and exclude them: [[table]] match = \"{name}\", exclude = [{names}]",
        consequence(config, table, &found.targets_of(config, schema, case), are_used)
    ))
}

/// The warning for a table with volatile columns that are neither excluded nor omitted.
fn volatile_warning(config: &Config, case: NameCase, table: &CatalogTable) -> Option<String> {
    let names = replicated(config, case, table, |_, default| matches!(default, ColumnDefault::Volatile { .. }))?;

    let name = QualifiedName::of(&table.schema);
    let is_in_key = table.schema.key.iter().any(|at| unlogged::is_volatile(&table.defaults, *at));
    let alternative = if is_in_key {
        "remove them from \"key\"".to_owned()
    } else {
        format!("exclude them: [[table]] match = \"{name}\", exclude = [{names}]")
    };
    Some(format!(
        "{name} has replicated virtual columns whose values in the binlog can be wrong, because they depend on an \
         AUTO_INCREMENT column, the time or the session. Make them ordinary columns, or {alternative}"
    ))
}

/// Lists the quoted names of the columns that are wanted and not excluded, if there are any.
fn replicated(
    config: &Config,
    case: NameCase,
    table: &CatalogTable,
    is_wanted: impl Fn(&str, &ColumnDefault) -> bool,
) -> Option<String> {
    let CatalogTable { schema, defaults, details, .. } = table;
    let excluded = hidden::excluded(&config.table_rules, schema, defaults, details, &[], &[], case).unwrap_or_default();

    let mut names = Vec::new();
    for (at, (column, default)) in table.schema.columns.iter().zip(&table.defaults).enumerate() {
        if is_wanted(&column.name, default) && !excluded.contains(&at) {
            names.push(format!("{:?}", column.name));
        }
    }
    (!names.is_empty()).then(|| names.join(", "))
}

/// What happens to the `targets` of a table when a change lacks a column that they have. A column that `is_used` by the key
/// or a setting cannot leave them.
fn consequence(config: &Config, table: &CatalogTable, targets: &[Target], is_used: bool) -> String {
    let Sink::Doris(doris) = &config.sink else { return "The first such change stops the run".to_owned() };
    let atomic = targets.iter().find(|target| doris.is_atomic(&target.name.database));
    let has_history = targets.iter().any(|target| target.mode.is_history());
    if !is_used && (atomic.is_some() || has_history || table.needs_full_scan) {
        return "Its targets therefore lose them, as if the source had dropped them".to_owned();
    }

    if let Some(target) = atomic {
        return format!("Such a change stops the run, because the database {} is atomic", target.name.database);
    }

    let stopped = targets.iter().filter(|target| table.needs_full_scan || target.mode.is_history());
    let stopped = Vec::from_iter(stopped.map(|target| format!("{}.{}", target.name.database, target.name.table)));
    if stopped.is_empty() {
        return "Each updated row is therefore read again from the source".to_owned();
    }
    format!("Such a change quarantines {}, or stops the run", stopped.join(", "))
}
