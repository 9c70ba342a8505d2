//! Plans a table that the binlog has created or renamed: its definition, and where each target gets its earlier rows.

use millstream_binlog::TableSchema;
use millstream_doris_sink::Mode;

use super::TableSpec;
use super::reshape::form;
use crate::checkpoint::StoredTable;
use crate::checkpoint::new_table::{Definition, EarlierRows, FirstDefinition, FormerTable, FormerTarget, NewTable};
use crate::config::{Config, NameCase};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::schema::catalog::CatalogTable;
use crate::schema::ddl::{Facts, Known, create};
use crate::schema::details::{Inputs, TableCollation, TableDetails};
use crate::schema::trusted_key;
use crate::topology::Begins;
use crate::topology::names::name_hash;

fn known(table: &StoredTable) -> Known<'_> {
    Known { schema: &table.schema, index: table.index.as_deref(), defaults: &table.defaults, details: &table.details }
}

/// The table as the catalog would show it, without the indexes that are not its key.
fn described(table: StoredTable, inputs: Inputs) -> CatalogTable {
    let StoredTable { mut schema, index, defaults, mut details, needs_full_scan } = table;
    let needs_full_scan = needs_full_scan && !schema.key.is_empty();
    schema.key.append(&mut details.unusable_key);

    let engine = "InnoDB".to_owned();
    CatalogTable {
        schema,
        defaults,
        details,
        inputs,
        engine,
        prefix_column: None,
        index,
        unique: Vec::new(),
        needs_full_scan,
    }
}

/// Predicts the definition of the table `name`. `collation` is the present default of its database.
pub(crate) fn predict(
    config: &Config,
    case: NameCase,
    name: &QualifiedName,
    Definition { first, alters }: &Definition,
    facts: &Facts,
    collation: Option<u16>,
) -> Option<CatalogTable> {
    let mut table = match first {
        FirstDefinition::Statement { create, is_collation_lost } => {
            let collation = TableCollation::of(collation.filter(|_| !is_collation_lost));
            let blank = StoredTable {
                schema: TableSchema {
                    database: String::new(),
                    table: String::new(),
                    columns: Vec::new(),
                    key: Vec::new(),
                },
                index: None,
                defaults: Vec::new(),
                details: TableDetails { collation, ..TableDetails::default() },
                needs_full_scan: false,
            };

            let (evolution, keys) = create::created(create, &known(&blank), facts)?;
            let mut table = described(blank.evolved(&evolution), evolution.inputs);
            table.set_indexes(&keys);
            table
        }
        // The state does not record which columns a generated one reads, and so whether it shows a masked value.
        FirstDefinition::Copied(table)
            if config.protects_any() && table.defaults.iter().any(|it| it.is_generated()) =>
        {
            return None;
        }
        FirstDefinition::Awaited(_) => return None,
        FirstDefinition::Copied(table) => described((**table).clone(), Inputs::new()),
    };

    for alter in alters {
        let CatalogTable { mut inputs, prefix_column, .. } = table.clone();
        let before = StoredTable::from(table);
        if prefix_column.is_some() {
            return None;
        }
        let evolution = create::altered(alter, &known(&before), facts)?;
        if !inputs.is_empty() && evolution.pairs(&before.schema).any(|(was, now)| was.name != now.name) {
            return None;
        }

        inputs.extend(evolution.inputs.clone());
        table = described(before.evolved(&evolution), inputs);
    }

    table.schema.database = name.database.to_string();
    table.schema.table = name.table.to_string();
    let configured = config.table_rules.key(&name.database, &name.table, case);
    let is_enforced =
        !trusted_key::is_trusted(table.index.as_deref()) && configured.is_none_or(|key| table.set_key(key));
    is_enforced.then_some(table)
}

/// Identifies how a target's rows are made from those of its table. It is the same for another table with the same
/// definition and settings.
pub(crate) fn form_of(config: &Config, table: &TableSpec, sink: &QualifiedName, mode: Mode) -> Result<u64, RunError> {
    let TableSchema { database, table: name, .. } = &*table.schema;
    let form = format!("{:?}", form(config, table, sink, mode)?);
    let condition = config.table_rules.filter(database, name, table.case);
    let reads_name = ["source_table(", "source_db("].iter().any(|call| form.to_lowercase().contains(call));
    Ok(name_hash(&format!("{form} {condition:?} {:?}", reads_name.then_some((database, name)))))
}

/// Chooses how each route begins. The `absent` ones have no table in Doris.
pub(crate) fn beginnings(
    config: &Config,
    new: &NewTable,
    table: &TableSpec,
    routes: &[(QualifiedName, Mode)],
    absent: &[QualifiedName],
) -> Result<Vec<(QualifiedName, Begins)>, RunError> {
    let former = match &new.rows {
        EarlierRows::None => return Ok(routes.iter().map(|(route, _)| (route.clone(), Begins::Empty)).collect()),
        EarlierRows::InDoris(former) => Some(former),
        EarlierRows::InSource | EarlierRows::OfShard | EarlierRows::Awaited(_) => None,
    };

    let mut unused = Vec::from_iter(new.former_targets());
    let mut all = Vec::new();
    for (route, mode) in routes {
        let form = form_of(config, table, route, *mode)?;
        let is_free = |it: &FormerTarget| it.sink == *route || routes.iter().all(|(other, _)| *other != it.sink);
        let fitting = unused.iter().enumerate().filter(|(_, it)| (it.mode, it.form) == (*mode, form) && is_free(it));
        let best = fitting.max_by_key(|(_, it)| it.sink == *route).map(|(at, _)| at);

        let found = former.zip(best.map(|at| unused.remove(at)));
        let begins = found.map(|(former, target)| from_former(former, target, route, absent.contains(route)));
        all.push((route.clone(), begins.unwrap_or(Begins::WithSnapshot)));
    }
    Ok(all)
}

fn from_former(former: &FormerTable, target: &FormerTarget, route: &QualifiedName, is_absent: bool) -> Begins {
    if !target.stays && (is_absent || target.sink == *route) {
        return Begins::AsRenamed(target.clone());
    }

    let is_plain = former.notes.keeps_no_rows(target.mode) && former.notes.target(&target.sink).is_plain();
    if is_plain && target.sink != *route { Begins::WithCopy(target.clone()) } else { Begins::WithSnapshot }
}
