//! Resolves the shape settings of a target against the columns of its source table.

use std::collections::BTreeMap;

use millstream_binlog::{Charset, Column, ColumnType, TableSchema};

use super::{ColumnHistory, DELETED_AT, Formula, Origin, Shape};
use crate::config::{Config, NameCase, Rule, ShapeSection, Sink, TableMode, column_names};
use crate::expr::{Program, Scope};
use crate::schema::default::ColumnDefault;
use crate::schema::hidden::is_among;

/// One version of a source table.
#[derive(Clone, Copy)]
pub(crate) struct SourceTable<'t> {
    pub(crate) schema: &'t TableSchema,
    pub(crate) defaults: &'t [ColumnDefault],
    /// The ordinals of the columns that no target gets, ascending.
    pub(crate) excluded: &'t [usize],
    pub(crate) history: &'t ColumnHistory,
    /// Its snapshot is a full table scan.
    pub(crate) whole: bool,
}

/// The entries of `columns` that apply to a table.
#[derive(Default)]
struct Entries {
    replacing: BTreeMap<usize, Formula>,
    new: Vec<(String, Formula)>,
    /// Names of columns that may hold the values of a replaced column.
    secret: Vec<String>,
}

fn same(a: &str, b: &str) -> bool {
    a.to_lowercase() == b.to_lowercase()
}

impl SourceTable<'_> {
    fn name(&self) -> String {
        format!("{}.{}", self.schema.database, self.schema.table)
    }

    /// The ordinal of the column that the configuration calls `name`.
    fn find(&self, name: &str) -> Result<usize, String> {
        use ColumnDefault::{RowEnd, RowStart, Unseen};
        let is_hidden = |at: usize| {
            matches!(self.defaults.get(at), Some(Unseen | RowStart { hidden: true } | RowEnd { hidden: true }))
        };
        let visible = || (0..self.schema.columns.len()).filter(|at| !is_hidden(*at));
        let present = self.history.present(name);
        visible().find(|at| self.schema.columns.get(*at).is_some_and(|c| same(&c.name, present))).ok_or_else(|| {
            format!("{} has no column \"{name}\"; its columns: {}", self.name(), column_names(self.schema, visible()))
        })
    }

    fn compile(&self, Rule { key, text, expr }: &Rule, is_condition: bool) -> Result<Formula, String> {
        let scope = Scope { table: self.schema, find: &|name| self.find(name) };
        let program = Program::compile(expr, scope, is_condition).map_err(|mistake| {
            let (table, mistake) = (self.name(), mistake.explain(text));
            format!("{key} does not fit {table}: {mistake}")
        })?;
        let canonical = expr.canonical(&|name| self.history.present(name).to_lowercase());
        Ok(Formula { key: key.clone(), program, canonical })
    }

    fn entries(&self, sections: &[&ShapeSection]) -> Result<Entries, String> {
        let mut entries = Entries::default();
        for section in sections {
            let is_general = !section.pattern.is_exact();
            for (name, rule) in &section.columns {
                entries.secret.extend_from_slice(self.history.secrets(name));
                match self.find(name) {
                    Ok(at) if entries.replacing.contains_key(&at) || is_general && self.excluded.contains(&at) => {}
                    Ok(at) if self.schema.key.contains(&at) => {
                        return Err(format!(
                            "{}: \"{name}\" is a key column of {}, which can be renamed but not replaced. Set \"key\" \
                             to another unique index, or give the result another name",
                            rule.key,
                            self.name()
                        ));
                    }
                    Ok(at) => drop(entries.replacing.insert(at, self.compile(rule, false)?)),
                    Err(_) if self.history.awaits(name) => {}
                    Err(_) if is_general && rule.expr.columns().iter().any(|read| same(read, name)) => {}
                    Err(_) if entries.new.iter().any(|(other, _)| same(other, name)) => {}
                    Err(_) => entries.new.push((name.clone(), self.compile(rule, false)?)),
                }
            }
        }
        Ok(entries)
    }

    /// The target names of renamed columns, by ordinal.
    fn renames(&self, sections: &[&ShapeSection]) -> Result<BTreeMap<usize, String>, String> {
        let mut names = BTreeMap::new();
        for section in sections {
            for (from, to) in &section.rename {
                match self.find(from) {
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

/// The shape of the target `sink` of a table, or `None` if no section has shape settings for it.
///
/// # Errors
/// The first setting that does not fit the table, with its key.
pub(crate) fn bind(
    config: &Config,
    case: NameCase,
    table: SourceTable<'_>,
    (sink, mode): ((&str, &str), TableMode),
) -> Result<Option<Shape>, String> {
    let source = table.schema;
    let sections = config.shapes().of_target((&source.database, &source.table), sink, case);
    if sections.is_empty() {
        return Ok(None);
    }
    let (Entries { mut replacing, new, secret }, mut renames) = (table.entries(&sections)?, table.renames(&sections)?);
    let (mut columns, mut origins) = (Vec::new(), Vec::new());
    for (at, column) in source.columns.iter().enumerate() {
        let name = renames.remove(&at).unwrap_or_else(|| column.name.clone());
        if let Some(formula) = replacing.remove(&at) {
            columns.push(formula.program.column(name));
            origins.push(Origin::Computed { formula: Box::new(formula), replaces: Some((at, column.name.clone())) });
        } else if !table.excluded.contains(&at) && !is_among(&column.name, &secret) {
            columns.push(Column { name, ..column.clone() });
            origins.push(Origin::Source(at, column.name.clone()));
        }
    }
    for (name, formula) in new {
        columns.push(formula.program.column(name));
        origins.push(Origin::Computed { formula: Box::new(formula), replaces: None });
    }
    let is_upsert = mode == TableMode::Upsert && matches!(config.sink, Sink::Doris(_));
    let condition = |rule: Option<&Rule>| rule.map(|rule| table.compile(rule, true)).transpose();
    let filter = condition(sections.iter().find_map(|section| section.filter.as_ref()))?;
    let keep_deleted = condition(sections.iter().find_map(|s| s.keep_deleted.as_ref()).filter(|_| is_upsert))?;
    if let Some(Formula { key, .. }) = keep_deleted.as_ref().filter(|_| table.whole) {
        return Err(format!(
            "{key}: {} is read by a full table scan, which empties its target if it is interrupted. Give the table \
             another key, or remove keep_deleted",
            table.name()
        ));
    }
    if keep_deleted.is_some() {
        let (name, ty) = (DELETED_AT.to_owned(), ColumnType::DateTime { fsp: 6 });
        columns.push(Column { name, ty, nullable: true, charset: Charset::Binary, collation: 63 });
        origins.push(Origin::DeletedAt);
    }
    let is_twice = |(i, column): &(usize, &Column)| columns.iter().take(*i).any(|c| same(&c.name, &column.name));
    if let Some((_, Column { name, .. })) = columns.iter().enumerate().find(is_twice) {
        let table = table.name();
        return Err(format!("{table}: two columns would be named \"{name}\"; change \"rename\" or \"columns\""));
    }
    let place = |key: &usize| origins.iter().position(|origin| matches!(origin, Origin::Source(at, _) if at == key));
    let key = source.key.iter().map(place).collect::<Option<_>>().ok_or_else(|| {
        format!(
            "{}: a key column may hold the values of a replaced column; update \"columns\" or \"key\"",
            table.name()
        )
    })?;
    let schema = TableSchema { database: source.database.clone(), table: source.table.clone(), columns, key };
    let settings = config.expression_settings((&source.database, &source.table), case);
    let types = sections.iter().flat_map(|section| section.types.clone()).collect();
    Ok(Some(Shape { schema, origins, filter, keep_deleted, extra_key: Vec::new(), settings, types }))
}
