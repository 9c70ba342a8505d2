//! Resolves the shape settings of a target against the columns of its source table.

use std::collections::BTreeMap;
use std::collections::{BTreeSet, btree_map};

use millstream_binlog::{Charset, Column, ColumnType, TableSchema};
use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::Conversion;
use millstream_doris_sink::internal::LOADED_AT;

use super::{ColumnHistory, DELETED_AT, Formula, Origin, Shape, keeps_values};
use crate::config::{Config, NameCase, Rule, ShapeSection, Sink, column_names};
use crate::config::{Protection, TableValues};
use crate::expr::{Dialect, Expr};
use crate::expr::{Program, Scope};
use crate::key::collator::Collators;
use crate::name::QualifiedName;
use crate::schema::default::ColumnDefault;
use crate::schema::details::TableDetails;
use crate::schema::hidden::END_INHERITANCE;
use crate::schema::hidden::has_column_name;

/// One version of a source table.
#[derive(Clone, Copy)]
pub(crate) struct SourceTable<'t> {
    pub(crate) schema: &'t TableSchema,
    pub(crate) defaults: &'t [ColumnDefault],
    pub(crate) details: &'t TableDetails,
    /// The ordinals of the columns that are not replicated to any target, in ascending order.
    pub(crate) excluded: &'t [usize],
    pub(crate) history: &'t ColumnHistory,
    /// Whether the table's snapshot is a full table scan.
    pub(crate) needs_full_scan: bool,
}

/// The compiled expressions from the `columns` setting that apply to a table.
#[derive(Default)]
struct Entries {
    replacing: BTreeMap<usize, Formula>,
    new: Vec<(String, Formula)>,
    /// The columns that may contain a masked column's values, for example after a rename. They must not be loaded in
    /// clear text.
    secret: Vec<String>,
}

fn same(a: &str, b: &str) -> bool {
    a.to_lowercase() == b.to_lowercase()
}

/// The context for resolving one target's shape settings.
struct Binder<'b> {
    table: SourceTable<'b>,
    protection: Protection<'b>,
    sections: Vec<&'b ShapeSection>,
    dialect: Dialect,
    values: TableValues,
    collators: &'b Collators,
}

impl<'b> Binder<'b> {
    /// Resolves the column name `name` in an expression to an ordinal.
    fn input(&self, name: &str) -> Result<usize, String> {
        let SourceTable { history, schema, excluded, .. } = self.table;
        let [latest, first] =
            [history.input(name, schema), history.present(name)].map(|column| self.table.find(name, column));
        // A masked or excluded column must not become readable by being renamed to a name that an expression uses.
        let is_excluded = |column: &Result<usize, String>| column.as_ref().is_ok_and(|at| excluded.contains(at));
        let is_hidden = history.is_taken_by_secret(name) || is_excluded(&latest) && !is_excluded(&first);
        if self.dialect.legacy || is_hidden { first } else { latest }
    }

    /// The columns to which a setting for `name` applies: the column with that name, and one that was renamed from it.
    fn covered(&self, name: &str) -> [Option<usize>; 2] {
        [self.input(name).ok(), self.table.find(name, self.table.history.present(name)).ok()]
    }

    /// Compiles `expr`, which combines `rules`. `own` binds one column name to a fixed ordinal.
    fn compile(
        &self,
        rules: &[&Rule],
        expr: &Expr,
        own: Option<(&str, usize)>,
        is_condition: bool,
    ) -> Result<Formula, String> {
        let SourceTable { schema, details, .. } = self.table;
        let find =
            |name: &str| own.filter(|(own, _)| same(own, name)).map_or_else(|| self.input(name), |(_, at)| Ok(at));
        let column = |name: &str| schema.columns.get(find(name).ok()?);
        let is_text = |c: &Column| self.values.conversion(&c.name, false, c, &[]) == Some(Conversion::Text);
        let dialect =
            Dialect { binary_is_text: expr.columns().into_iter().filter_map(column).any(is_text), ..self.dialect };
        let scope = Scope {
            table: schema,
            find: &find,
            dialect,
            declared: &|at| details.format(at),
            collators: self.collators,
        };
        let parts = Vec::from_iter(rules.iter().map(|rule| rule.key.clone()));
        let program = Program::compile(expr, scope, is_condition).map_err(|mistake| {
            let alone = |rule: &&'_ Rule| {
                Some((rule.key.clone(), Program::compile(&rule.expr, scope, is_condition).err()?.explain(&rule.text)))
            };
            let together = || (parts.join(" with "), mistake.explain(rules.last().map_or("", |rule| &rule.text)));
            let (key, why) = rules.iter().find_map(alone).unwrap_or_else(together);
            format!("{key} does not fit {}: {why}", self.table.name())
        })?;
        let canonical = expr.canonical(&|name| column(name).map_or(name, |column| &column.name).to_lowercase());
        let reads =
            expr.columns().into_iter().filter_map(|name| find(name).ok()).map(|at| (at, details.format(at))).collect();
        Ok(Formula { key: parts.join(" with "), program, canonical, parts, reads })
    }

    fn filter(&self) -> Result<Option<Formula>, String> {
        let filters = self.protection.filters(&self.sections);
        let rules = self.adding_up(filters.iter());
        let expr = rules
            .iter()
            .map(|rule| rule.expr.clone())
            .reduce(|all, next| if is_same(&all, &next) { all } else { all.and(&next) });
        expr.map(|expr| self.compile(&rules, &expr, None, true)).transpose()
    }

    /// Selects the rules to combine: the table's and the route's. The legacy dialect ignores the route's rule if the
    /// table has one.
    fn adding_up<'r>(&self, rules: impl Iterator<Item = &'r Rule>) -> Vec<&'r Rule> {
        rules.take(if self.dialect.legacy { 1 } else { 2 }).collect()
    }

    /// Compiles a column's mask. If the table and the route have different expressions, the route's is applied to the
    /// result of the table's.
    fn replacement(&self, rules: &[&Rule], name: &str, at: usize) -> Result<Formula, String> {
        let expr = match rules {
            [table, route] if !is_same(&table.expr, &route.expr) => {
                let composed = route.expr.substituted(&|read| same(read, name).then(|| table.expr.clone()));
                composed.map_err(|why| format!("{}: {why}", route.key))?
            }
            _ => rules.first().ok_or("no expression")?.expr.clone(),
        };

        let formula = self.compile(rules, &expr, Some((name, at)), false)?;
        if self.table.schema.key.contains(&at) {
            self.check_key(&formula.key, &expr, name, at)?;
        }
        Ok(formula)
    }

    /// Rejects an expression for a key column that could give two rows the same key.
    fn check_key(&self, setting: &str, expr: &Expr, name: &str, at: usize) -> Result<(), String> {
        let can_be_hashed = self.table.schema.columns.get(at).is_some_and(|column| has_distinct_hashes(&column.ty));
        if expr.is_copy_of(name) || can_be_hashed && expr.is_hash_of(name) {
            return Ok(());
        }

        let rule = if can_be_hashed {
            format!("so only hash({name}) can replace it")
        } else {
            "and a key can be hashed only if it is a number, a string, a UUID or an IP address".to_owned()
        };
        Err(format!(
            "{setting}: \"{name}\" is a key column of {}, {rule}. Otherwise, set \"key\" to another unique index, or \
             give the result another name",
            self.table.name()
        ))
    }

    fn entries(&self) -> Result<Entries, String> {
        let mut entries = Entries::default();
        let mut seen = BTreeSet::new();
        let mut retired = Vec::new();
        let SourceTable { history, excluded, .. } = self.table;
        let of_section = |section: &&'b ShapeSection| {
            let path = section.path.as_str();
            section.columns.iter().map(move |(name, rule)| ((path, name.to_lowercase()), rule))
        };
        let rules_by_name = BTreeMap::from_iter(self.sections.iter().flat_map(of_section));

        let names = self.sections.iter().flat_map(|section| &section.columns).map(|(name, _)| name);
        for name in names.filter(|name| seen.insert(name.to_lowercase())) {
            entries.secret.extend_from_slice(history.secrets(name));
            let [column, former] = self.covered(name);
            let applying = |section: &'b ShapeSection| {
                let rule = *rules_by_name.get(&(section.path.as_str(), name.to_lowercase()))?;
                let is_inherited = self.protection.is_inherited(section);
                let is_general = !section.pattern.is_exact();
                let is_skipped = match column.or(former) {
                    Some(at) => is_general && excluded.contains(&at),
                    None => is_inherited || is_general && rule.expr.columns().iter().any(|read| same(read, name)),
                };
                (!is_skipped).then_some(rule)
            };
            let rules =
                self.adding_up(self.protection.first(&self.sections, applying).into_iter().map(|(_, rule)| rule));
            let Some(first) = rules.first() else { continue };
            match (column, former) {
                (Some(at), _) if entries.replacing.contains_key(&at) => {}
                (Some(at), _) => match self.replacement(&rules, name, at) {
                    // The masked column was renamed, and another column now has its name. The mask does not compile for
                    // that column's type, so omit that column from the target.
                    Err(_) if former.is_some_and(|former| former != at) => entries.secret.push(name.clone()),
                    formula => drop(entries.replacing.insert(at, formula?)),
                },
                (None, None) if !history.awaits(name) => {
                    entries.new.push((name.clone(), self.compile(&[first], &first.expr, None, false)?))
                }
                (None, _) => {}
            }
            retired.extend(former.filter(|at| !excluded.contains(at)).map(|at| (rules, name, at)));
        }
        for (rules, name, at) in retired {
            if let btree_map::Entry::Vacant(entry) = entries.replacing.entry(at) {
                entry.insert(self.replacement(&rules, name, at)?);
            }
        }
        Ok(entries)
    }

    /// The ordinals of the columns that `include` leaves out.
    fn omitted(&self) -> Result<BTreeSet<usize>, String> {
        let schema = self.table.schema;
        let mut omitted = BTreeSet::new();
        for (section, names) in self.protection.first(&self.sections, |section| section.include.as_ref()) {
            let included = BTreeSet::from_iter(names.iter().flat_map(|name| self.covered(name)).flatten());
            if let Some(key) = schema.key.iter().find(|at| !included.contains(at)) {
                let path = &section.path;
                let table = self.table.name();
                let column = column_names(schema, [*key]);
                return Err(format!("{path}.include: add \"{column}\", which is a key column of {table}"));
            }
            omitted.extend((0..schema.columns.len()).filter(|at| !included.contains(at)));
        }
        Ok(omitted)
    }
}

/// Whether `hash()` keeps all values of this type apart. Invalid dates share one text, and so do the repeated times of a
/// zone, close floating-point numbers and equal labels.
const fn has_distinct_hashes(ty: &ColumnType) -> bool {
    use ColumnType as T;
    matches!(
        ty,
        T::TinyInt { .. }
            | T::SmallInt { .. }
            | T::MediumInt { .. }
            | T::Int { .. }
            | T::BigInt { .. }
            | T::Decimal { .. }
            | T::Char { .. }
            | T::VarChar { .. }
            | T::Text { .. }
            | T::Binary { .. }
            | T::VarBinary { .. }
            | T::Blob { .. }
            | T::Uuid
            | T::Inet4
            | T::Inet6
    )
}

fn is_same(a: &Expr, b: &Expr) -> bool {
    a.canonical(&str::to_lowercase) == b.canonical(&str::to_lowercase)
}

impl SourceTable<'_> {
    fn name(&self) -> String {
        format!("{}.{}", self.schema.database, self.schema.table)
    }

    /// The ordinal of the column `present`, which the configuration calls `name`.
    fn find(&self, name: &str, present: &str) -> Result<usize, String> {
        use ColumnDefault::{RowEnd, RowStart, Unseen};
        let is_hidden = |at: usize| {
            matches!(self.defaults.get(at), Some(Unseen | RowStart { hidden: true } | RowEnd { hidden: true }))
        };
        let visible = || (0..self.schema.columns.len()).filter(|at| !is_hidden(*at));
        visible().find(|at| self.schema.columns.get(*at).is_some_and(|c| same(&c.name, present))).ok_or_else(|| {
            format!("{} has no column \"{name}\"; its columns: {}", self.name(), column_names(self.schema, visible()))
        })
    }

    /// The target names of renamed columns, by ordinal.
    fn renames(&self, sections: &[&ShapeSection]) -> Result<BTreeMap<usize, String>, String> {
        let mut names = BTreeMap::new();
        for section in sections {
            for (from, to) in &section.rename {
                match self.find(from, self.history.present(from)) {
                    Ok(at) => drop(names.entry(at).or_insert_with(|| to.clone())),
                    Err(why) if section.pattern.is_exact() && !self.history.awaits(from) => {
                        return Err(format!("{}.rename.{from}: {why}", section.path));
                    }
                    Err(_) => {}
                }
            }
        }
        Ok(names)
    }
}

/// Builds the shape for the target `sink`; `None` if the configuration has no shape settings for that target.
///
/// # Errors
/// Describes the first setting that is invalid for the table, including its configuration key.
pub(crate) fn bind(
    config: &Config,
    case: NameCase,
    table: SourceTable<'_>,
    sink: &QualifiedName,
    mode: Mode,
) -> Result<Option<Shape>, String> {
    let source = table.schema;
    let protection = config.protection(&QualifiedName::of(source), &table.history.origins, case);
    let sections = protection.of_target(sink);
    if sections.is_empty() {
        return Ok(None);
    }
    let dialect = Dialect {
        legacy: config.shapes().is_legacy,
        legacy_hashes: config.shapes().hash_version == Some(1),
        binary_is_text: false,
    };
    let binder = Binder {
        table,
        protection,
        sections,
        dialect,
        collators: &config.shapes().collators,
        values: config.values().of(&source.database, &source.table, case),
    };
    let explained =
        |why: String| if binder.protection.inherits_any() { format!("{why}. {END_INHERITANCE}") } else { why };
    let Entries { mut replacing, new, secret } = binder.entries().map_err(explained)?;
    let filter = binder.filter().map_err(explained)?;
    let omitted = binder.omitted().map_err(explained)?;
    // The remaining settings are not inherited from other tables, so use only this table's own sections.
    let sections = config.shape_sections(&QualifiedName::new(&source.database, &source.table), sink, case);
    let mut renames = table.renames(&sections)?;
    let mut columns = Vec::new();
    let mut origins = Vec::new();
    let mut clear_keys = Vec::new();
    for (at, column) in source.columns.iter().enumerate().filter(|(at, _)| !omitted.contains(at)) {
        let name = renames.remove(&at).unwrap_or_else(|| column.name.clone());
        match replacing.remove(&at) {
            Some(formula) if source.key.contains(&at) && keeps_values(&formula.canonical, &column.name) => {
                clear_keys.push((column.name.clone(), formula));
            }
            Some(formula) => {
                columns.push(formula.program.column(name));
                let replaces = Some((at, column.name.clone()));
                origins.push(Origin::Computed { formula: Box::new(formula), replaces });
                continue;
            }
            None if table.excluded.contains(&at) || has_column_name(&column.name, &secret) => continue,
            None => {}
        }
        columns.push(Column { name, ..column.clone() });
        origins.push(Origin::Source(at, column.name.clone()));
    }
    for (name, formula) in new {
        columns.push(formula.program.column(name));
        origins.push(Origin::Computed { formula: Box::new(formula), replaces: None });
    }
    let is_upsert = mode.has_unique_key() && matches!(config.sink, Sink::Doris(_));
    let keep_deleted = sections.iter().find_map(|section| section.keep_deleted.as_ref()).filter(|_| is_upsert);
    let keep_deleted = keep_deleted.map(|rule| binder.compile(&[rule], &rule.expr, None, true)).transpose()?;
    if let Some(Formula { key, .. }) = keep_deleted.as_ref().filter(|_| table.needs_full_scan) {
        return Err(format!(
            "{key}: {} is read by a full table scan, which empties its target if it is interrupted. Give the table \
             another key, or remove keep_deleted",
            table.name()
        ));
    }
    let has_load_time = sections.iter().find_map(|section| section.load_time) == Some(true);
    let times = [(keep_deleted.is_some(), DELETED_AT, Origin::DeletedAt), (has_load_time, LOADED_AT, Origin::LoadedAt)];
    for (_, name, origin) in times.into_iter().filter(|(is_wanted, ..)| *is_wanted) {
        let ty = ColumnType::DateTime { fsp: 6 };
        columns.push(Column { name: name.to_owned(), ty, nullable: true, charset: Charset::Binary, collation: 63 });
        origins.push(origin);
    }
    let mut names = BTreeSet::new();
    if let Some(Column { name, .. }) = columns.iter().find(|column| !names.insert(column.name.to_lowercase())) {
        let table = table.name();
        return Err(format!("{table}: two columns would be named \"{name}\"; change \"rename\" or \"columns\""));
    }
    let place = |key: &usize| origins.iter().position(|origin| origin.source_ordinal() == Some(*key));
    let key = source.key.iter().map(place).collect::<Option<_>>().ok_or_else(|| {
        format!(
            "{}: a key column may hold the values of a replaced column; update \"columns\" or \"key\"",
            table.name()
        )
    })?;
    let schema = TableSchema { database: source.database.clone(), table: source.table.clone(), columns, key };
    let settings = config.expression_settings(&QualifiedName::new(&source.database, &source.table), case);
    let types = sections.iter().flat_map(|section| section.types.clone()).collect();
    let omitted = omitted.iter().filter_map(|at| Some(source.columns.get(*at)?.name.clone())).collect();
    Ok(Some(Shape {
        tolerates_faults: false,
        has_bytewise_rows: false,
        checked_keys: Vec::new(),
        key_report: None,
        omitted,
        schema,
        origins,
        filter,
        keep_deleted,
        extra_key: Vec::new(),
        clear_keys,
        settings,
        types,
    }))
}
