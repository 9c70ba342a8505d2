//! Checks `filter`, `rename`, `columns` and `keep_deleted` against the source's tables, and lists each shaped target's
//! columns.

use millstream_doris_sink::TargetTable;
use millstream_doris_sink::internal::Source;

use super::effects::Effects;
use super::{Findings, Plan, collations};
use crate::config::{Config, NameCase, ShapeSection, Target};
use crate::name::QualifiedName;
use crate::schema::catalog::{Catalog, CatalogTable};
use crate::schema::hidden::has_column_name;
use crate::schema::shape::{self, Origin, Shape, SourceTable};
use crate::sink::mapping::RowMapping;
use crate::sink::mapping::names::with_valid_names;
use crate::sink::mapping::values;

const OLD_HASH: &str = "hashes its argument as earlier releases computed it, which differs from MySQL for some values. Set \
    sink.hash_version = 2 to correct that; it changes those hashes";

/// Resolves a target's shape against the source table's current definition.
pub(super) fn bind(
    config: &Config,
    case: NameCase,
    table: &CatalogTable,
    target: &Target,
    found: &Findings,
) -> Result<Option<Shape>, String> {
    let CatalogTable { schema, defaults, details, needs_full_scan, .. } = table;
    let name = QualifiedName::of(schema);
    let history = found.notes.get(&name).map(|notes| notes.shaped.clone()).unwrap_or_default();
    if config.protection(&name, &history.origins, case).sections().is_empty() {
        return Ok(None);
    }
    let excluded = found.excluded(config, case, table).unwrap_or_default();
    let table = SourceTable {
        schema,
        defaults,
        details,
        excluded: &excluded.of_target(&target.name),
        history: &history,
        needs_full_scan: *needs_full_scan,
    };
    shape::bind(config, case, table, &target.name, target.mode)
}

pub(super) fn check(config: &Config, catalog: &Catalog, plans: &[Plan], found: &mut Findings) {
    let is_merged = plans.iter().any(|plan| {
        let source = catalog.tables.get(plan.table).map(|table| QualifiedName::of(&table.schema));
        source.is_some_and(|source| config.routes.shard_of(&source, &plan.target.name, catalog.case).is_some())
    });
    for section in &config.shapes().sections {
        check_section(catalog, section, is_merged, found);
    }

    let mut warned = std::collections::BTreeSet::new();
    let mut effects = Effects::default();
    let mut described = std::collections::BTreeSet::new();
    for Plan { table, target } in plans {
        let Some(table) = catalog.tables.get(*table) else { continue };
        let database = &table.schema.database;
        let name = &table.schema.table;
        let shape = match bind(config, catalog.case, table, target, found) {
            Ok(Some(shape)) => shape,
            Ok(None) => continue,
            // The mismatch may come from an ALTER that the stream has not reached yet. A run uses the stored schema.
            Err(problem) if is_altered(table, found) => {
                found.warnings.push(format!("{problem} (the table's columns have changed; the other tables continue)"));
                continue;
            }
            Err(problem) => {
                found.table_problem(database, name, problem);
                continue;
            }
        };
        let image = found.row_image.clone().filter(|image| !matches!(image.as_str(), "" | "FULL" | "FULL_NODUP"));
        if let Some((setting, image)) = shape.needs_full_images().zip(image) {
            let problem = format!(
                "{database}.{name}: {setting} requires full row images, but the source has binlog_row_image = \
                 '{image}'. To fix this: {}, then reconnect the writers",
                found.full_images
            );
            found.table_problem(database, name, problem);
        }
        let former = || bind(found.former.as_deref().unwrap_or(config), catalog.case, table, target, found).ok()?;
        let inexact = collations::inexact(&table.schema, &shape, former);
        collations::check(&table.schema, target, &shape, inexact, found);
        for formula in shape.formulas() {
            let is_old = formula.program.has_legacy_hash() && config.shapes().hash_version == Some(1);
            let warnings =
                Vec::from_iter(formula.program.warnings().iter().map(String::as_str).chain(is_old.then_some(OLD_HASH)));
            if !warnings.is_empty() && warned.insert(formula.key.clone()) {
                found.warnings.extend(warnings.iter().map(|warning| format!("{} {warning}", formula.key)));
            }
        }
        effects.add(&config.shape_sections(&QualifiedName::new(database, name), &target.name, catalog.case), &shape);
        // Describe a merged table only once, using its first shard.
        if !found.is_unchanged(config, catalog.case, &table.schema) && described.insert(target) {
            let settings = config.values().of(database, name, catalog.case);
            let mut mapping = RowMapping::shaped(shape.clone());
            if let Some(naming) = config.naming() {
                mapping = with_valid_names(mapping, naming);
            }
            let shape = mapping.to_shape();
            if target.mode.holds_current_rows() && shape.schema.key.is_empty() {
                mapping = mapping.with_row_id().unwrap_or(mapping);
            }
            let rules = values::rules(&settings, &table.schema, &table.details, &mapping, target.mode);
            let mode = target.mode;
            let plan = values::plan(&mapping, &rules, &target.name, mode).ok();
            describe(&shape, target, plan.as_ref(), &mut found.lines);
        }
    }
    found.warnings.extend(effects.warnings(config, catalog, plans));
}

/// Whether an ALTER of this captured table could explain why the shape settings do not match its columns.
pub(super) fn is_altered(table: &CatalogTable, found: &Findings) -> bool {
    let name = QualifiedName::of(&table.schema);
    found.columns.get(&name).is_some_and(|stored| {
        found.has_same_shapes || table.schema.columns.iter().map(|column| &column.name).ne(stored)
    })
}

/// Rejects a section that matches no table, and an entry of a wildcard section that matches no column. Otherwise a typo
/// could leave a column unmasked. `is_merged` says that other servers may have them.
fn check_section(catalog: &Catalog, section: &ShapeSection, is_merged: bool, found: &mut Findings) {
    let ShapeSection { path, pattern, .. } = section;
    let case = catalog.case;
    let elsewhere = if is_merged {
        ". If another server of a merged table has it, start the pipeline of that server first"
    } else {
        ""
    };

    // A dropped table must not prevent an unattended restart, and a refused table has its own message.
    let is_known = catalog.tables.iter().any(|t| pattern.matches(&t.schema.database, &t.schema.table, case))
        || found.seen.iter().any(|seen| pattern.matches_name(seen, case))
        || catalog.left_out.iter().any(|(database, table, _)| pattern.matches(database, table, case));
    if !is_known {
        let problem = format!(
            "{path}.match: no captured table matches \"{pattern}\"{}, so its filter and columns would apply to \
             nothing. Correct the name or remove the section{elsewhere}",
            pattern.suggestion(catalog.tables.iter().map(|t| QualifiedName::of(&t.schema)))
        );
        // A recurring job may have dropped its tables, or the pipeline of the server that had them may have been retired.
        let is_new = |former: &Config| former.shapes().sections.iter().all(|earlier| earlier.pattern != *pattern);
        let is_edit = found.former.as_deref().is_some_and(is_new);
        found.leak(is_edit, problem);
    }

    for (key, name) in absent_columns(catalog, section, found) {
        found.problems.push(format!(
            "{path}.{key}.{name}: no captured table that matches \"{pattern}\" has a column \"{name}\". Correct \
             the name or remove the entry{elsewhere}"
        ));
    }
}

/// The columns that new settings of a section name, and that none of its tables is known to have. Each comes with the
/// key of its setting.
pub(super) fn absent_columns<'s>(
    catalog: &Catalog,
    section: &'s ShapeSection,
    found: &Findings,
) -> Vec<(&'static str, &'s String)> {
    let pattern = &section.pattern;
    let matches = |name: &QualifiedName| pattern.matches(&name.database, &name.table, catalog.case);
    let tables = catalog.tables.iter().filter(|t| pattern.matches(&t.schema.database, &t.schema.table, catalog.case));
    let tables = Vec::from_iter(tables);
    if tables.is_empty() || found.has_same_shapes {
        return Vec::new();
    }

    let exists = |name: &String| {
        let has =
            |t: &&CatalogTable| t.schema.columns.iter().any(|c| has_column_name(&c.name, core::slice::from_ref(name)));
        let had = found.columns.iter().any(|(table, columns)| matches(table) && has_column_name(name, columns))
            || found.notes.iter().any(|(table, notes)| {
                matches(table)
                    && (notes.shaped.knows(name)
                        || has_column_name(name, &notes.superseded)
                        || has_column_name(name, &notes.all_kept()))
            });
        had || tables.iter().any(has)
    };
    let exists_elsewhere = |name: &String| {
        let renamed = section.rename.iter().filter(|(from, _)| from.to_lowercase() == name.to_lowercase());
        let mut names_in_doris = renamed.map(|(_, to)| to).chain([name]);
        let others = found.columns_elsewhere.iter().filter(|(table, _)| matches(table));
        names_in_doris.any(|name| others.clone().any(|(_, columns)| has_column_name(name, columns)))
    };

    let reads_itself = |(name, rule): &&(String, crate::config::Rule)| {
        rule.expr.columns().iter().any(|read| has_column_name(read, core::slice::from_ref(name)))
    };
    let mut named = Vec::new();
    // Without wildcards, unknown names in `columns` and `rename` are reported when the table's shape is resolved.
    if !pattern.is_exact() {
        named.extend(section.columns.iter().filter(reads_itself).map(|(name, _)| ("columns", name)));
        named.extend(section.rename.iter().map(|(name, _)| ("rename", name)));
    }
    named.extend(section.include.iter().flatten().map(|name| ("include", name)));
    named.retain(|(_, name)| !exists(name) && !exists_elsewhere(name));
    named
}

/// Lists a shaped target's filters and columns. `plan` is `None` if no Doris table could be planned for it.
fn describe(shape: &Shape, target: &Target, plan: Option<&TargetTable>, lines: &mut Vec<String>) {
    let mut title = format!("shape    {}.{}", target.name.database, target.name.table);
    for (what, condition) in [("rows where", &shape.filter), ("keeps deleted rows where", &shape.keep_deleted)] {
        title.extend(condition.iter().map(|condition| format!("; {what} {}", condition.canonical)));
    }
    lines.push(crate::text::one_line(&title).to_string());
    for (at, (column, origin)) in shape.schema.columns.iter().zip(&shape.origins).enumerate() {
        let planned = plan.and_then(|plan| plan.columns.iter().find(|planned| planned.source == Source::Column(at)));
        let ty = planned.map_or_else(String::new, |planned| planned.doris_type.to_string());
        let origin = match origin {
            Origin::Source(_, name) => format!("copy of {name}"),
            Origin::Computed { formula, replaces: Some((_, name)) } => {
                format!("{}, replaces {name}", formula.canonical)
            }
            Origin::Computed { formula, replaces: None } => format!("{}, new", formula.canonical),
            Origin::DeletedAt => "when the source deleted the row".to_owned(),
            Origin::LoadedAt => "when the row was loaded, in UTC".to_owned(),
            Origin::Fold(_) => "whether the local time has occurred before".to_owned(),
            Origin::RowId => "the number of the row".to_owned(),
        };
        lines.push(format!("           {}", crate::text::one_line(&format!("{} {ty}: {origin}", column.name))));
    }
}
