//! Applies the column clauses of ALTER TABLE to a draft schema, and decides whether the change is light (metadata
//! only), heavy (a background job rewrites the data) or a no-op.

use super::{Origin, types};
use crate::Release;
use crate::clock::format_ms;
use crate::flexible;
use crate::table::{Column, Model, Schema, Table};
use crate::types::ColType;

/// A column clause of ALTER TABLE.
#[derive(Clone, Debug)]
pub(crate) enum Clause {
    /// Enables flexible partial updates. Doris adds a hidden column for them; the simulator stores only the table
    /// property.
    AddSkipBitmap,
    Add(Column, Position),
    Drop(String),
    Modify(Column, Position),
    Order(Vec<String>),
}

/// The position of an added or modified column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Position {
    /// Neither FIRST nor AFTER.
    Usual,
    First,
    After(String),
}

/// The result of a schema change.
#[derive(Debug)]
pub(super) struct Changed {
    pub(super) schema: Schema,
    /// Whether the change needs no background job.
    pub(super) light: bool,
    pub(super) next_column: u32,
}

struct Draft<'a> {
    release: Release,
    old: &'a Schema,
    new: Schema,
    /// The IDs of columns whose change needs a data rewrite. The FE hides these columns under another name until the
    /// schema change job is done.
    hidden: Vec<u32>,
    light: bool,
    next_column: u32,
    /// The current time.
    now: String,
}

/// Applies the clauses in order.
pub(super) fn change(
    (release, db, now): (Release, &str, i64),
    table: &Table,
    clauses: Vec<Clause>,
) -> Result<Changed, String> {
    let old = &*table.schema;
    let light = is_light(old);
    let (next_column, now) = (table.history.next_column, format_ms(now));
    let mut draft = Draft { release, old, new: old.clone(), hidden: Vec::new(), light: true, next_column, now };
    for clause in clauses {
        draft.light &= match clause {
            Clause::AddSkipBitmap => {
                draft.new.properties.retain(|(key, _)| key != flexible::PROPERTY);
                draft.new.properties.push((flexible::PROPERTY.into(), "true".into()));
                return Ok(Changed { schema: draft.new, light, next_column });
            }
            Clause::Add(column, position) => draft.add(column, &position)? && light,
            Clause::Drop(name) => draft.drop(&name)? && light,
            Clause::Modify(column, position) => draft.modify(column, &position)? && light,
            Clause::Order(names) => draft.order(&names)?,
        };
    }
    draft.end(db)
}

/// Whether the table has column IDs. Without them, every schema change is heavy.
pub(super) fn is_light(schema: &Schema) -> bool {
    schema.property("light_schema_change") != Some("false")
}

/// The user column that serves as the sequence column, if any.
fn sequence_column(schema: &Schema) -> Option<&str> {
    schema.property("function_column.sequence_col")
}

/// Whether the FE considers two columns equal.
fn same(a: &Column, b: &Column) -> bool {
    a.name.eq_ignore_ascii_case(&b.name)
        && a.default.clone().flatten() == b.default.clone().flatten()
        && (a.key, a.nullable, a.hidden, a.ty) == (b.key, b.nullable, b.hidden, b.ty)
        && a.auto_increment.is_some() == b.auto_increment.is_some()
        && a.comment == b.comment
        && a.origin.altered == b.origin.altered
}

impl Draft<'_> {
    /// The index of the named column, unless an earlier clause that needs a data rewrite has hidden it.
    fn at(&self, name: &str) -> Option<usize> {
        let hidden = |c: &Column| self.hidden.contains(&c.origin.id);
        self.new.columns.iter().position(|c| c.name.eq_ignore_ascii_case(name) && !hidden(c))
    }

    fn is_duplicate(&self) -> bool {
        self.old.model == Model::Duplicate
    }

    /// The value of a new column in existing rows.
    fn older(&self, column: &Column) -> Option<String> {
        let default = column.default.clone().flatten()?;
        let default = match (&column.ty, default.as_str()) {
            (ColType::Date, "CURRENT_DATE") => self.now.chars().take(10).collect(),
            (ColType::DateTime(_), text) if text.starts_with("CURRENT_TIMESTAMP") => self.now.clone(),
            (ColType::Double, "PI") => std::f64::consts::PI.to_string(),
            (ColType::Double, "E") => std::f64::consts::E.to_string(),
            _ => default,
        };
        let mut out = Vec::new();
        column.ty.cast(default.as_bytes(), &mut out).ok()?;
        String::from_utf8(out).ok()
    }

    /// ADD COLUMN.
    fn add(&mut self, mut new: Column, position: &Position) -> Result<bool, String> {
        let name = new.name.clone();
        let old = self.release < Release::V3_0;
        if new.auto_increment.is_some() {
            return Err(if old {
                "the simulator does not say what 2.1 does with a new column of numbers".into()
            } else {
                format!("Can not add auto-increment column {name}")
            });
        }
        if new.key && self.is_duplicate() && self.old.keys == 0 {
            return Err("Duplicate table without keys do not support add key column!".into());
        }
        if new.ty == ColType::Hll {
            return Err(format!("HLL type column can only be in Aggregation data model table: {name}"));
        }
        if self.old.column(&name).is_some() {
            let what = match name.to_ascii_uppercase().as_str() {
                "__DORIS_DELETE_SIGN__" => "batch delete",
                "__DORIS_SEQUENCE_COL__" => "sequence column",
                "__DORIS_VERSION_COL__" => "version column",
                _ => return Err(format!("Can not add column which already exists in base table: {name}")),
            };
            return Err(format!("Can not enable {what} support, already supported {what}."));
        }
        let implicit = self.is_duplicate() || !self.old.merge_on_write();
        new.origin = Origin { id: self.next_column, altered: old || !new.key && implicit, older: self.older(&new) };
        if let Some(at) = self.at(&name) {
            // The statement adds this column twice.
            let twin = &self.new.columns[at];
            return match same(twin, &new) {
                true => Ok(!new.key),
                false => Err(format!("Repeatedly add same column with different definition: {name}")),
            };
        }
        let columns = &self.new.columns;
        let after = |of: fn(&Column) -> bool| columns.iter().rposition(of).map_or(0, |i| i + 1);
        let at = match position {
            Position::First => 0,
            Position::After(last) => self.at(last).ok_or_else(|| format!("Column[{last}] does not found"))? + 1,
            Position::Usual if new.key => after(|c| c.key),
            Position::Usual => after(|c| !c.hidden),
        };
        self.next_column += 1;
        let light = !new.key;
        self.new.columns.insert(at, new);
        Ok(light)
    }

    /// DROP COLUMN, with its indexes.
    fn drop(&mut self, name: &str) -> Result<bool, String> {
        let at = self.at(name);
        let is_key = at.is_some_and(|i| self.new.columns[i].key);
        let mut light = true;
        if self.is_duplicate() {
            light = !is_key;
        } else if is_key {
            return Err("Can not drop key column in Unique data model table".into());
        } else if self.is_cluster_key(name) {
            return Err("Can not drop cluster key column in Unique data model table".into());
        } else if sequence_column(self.old).is_some_and(|column| column.eq_ignore_ascii_case(name)) {
            let table = &self.old.name;
            return Err(format!("Can not drop sequence mapping column[{name}] in Unique data model table[{table}]"));
        }
        let at = at.ok_or_else(|| format!("Column does not exists: {name}"))?;
        self.new.columns.remove(at);
        self.new.indexes.retain(|index| !index.columns.iter().any(|column| column.eq_ignore_ascii_case(name)));
        let others = |list: &str| {
            let others = list.split(", ").filter(|column| !column.eq_ignore_ascii_case(name));
            others.collect::<Vec<_>>().join(", ")
        };
        for (key, value) in &mut self.new.properties {
            if key == "bloom_filter_columns" {
                *value = others(value);
            }
        }
        self.new.properties.retain(|(key, value)| key != "bloom_filter_columns" || !value.is_empty());
        Ok(light)
    }

    fn is_cluster_key(&self, name: &str) -> bool {
        self.old.cluster.iter().any(|column| column.eq_ignore_ascii_case(name))
    }

    /// MODIFY COLUMN.
    fn modify(&mut self, mut new: Column, position: &Position) -> Result<bool, String> {
        let (release, name) = (self.release, new.name.clone());
        new.origin.altered = !new.key || release < Release::V3_0;
        let at = self.at(&name).ok_or_else(|| format!("Column[{name}] does not exists"))?;
        let old = self.new.columns[at].clone();
        new.name.clone_from(&old.name);
        // Doris 3.0 sees no change when MODIFY repeats the definition from CREATE TABLE.
        if release == Release::V3_0 {
            new.origin.altered = old.origin.altered;
        }
        let changes = !same(&old, &new);
        let mut light = false;
        if changes {
            let texts = matches!((old.ty, new.ty), (ColType::Varchar(_), ColType::Varchar(_)));
            if *position == Position::Usual && texts {
                if release < Release::V4_0 {
                    types::check(release, &old, &new)?;
                } else {
                    types::shorter(release, &old.ty, &new.ty)?;
                }
                light = release >= Release::V3_0 || !old.key && !new.key;
            }
            if self.is_cluster_key(&name) {
                return Err(format!("Can not modify cluster key column: {}", old.name));
            }
        }
        // AFTER also finds the columns in `self.hidden`, by their original names.
        let last = match position {
            Position::After(last) => {
                let found = self.new.columns.iter().position(|c| c.name.eq_ignore_ascii_case(last));
                Some(found.ok_or_else(|| format!("Column[{last}] does not exists"))?)
            }
            _ => None,
        };
        if changes && sequence_column(self.old).is_some_and(|column| column.eq_ignore_ascii_case(&name)) {
            return Err(format!("Can not alter sequence column[{name}]"));
        }
        if changes && release >= Release::V3_0 && old.auto_increment.is_some() != new.auto_increment.is_some() {
            return Err(format!("Can't modify the column[{}]'s auto-increment attribute.", old.name));
        }
        (new.origin.id, new.origin.older) = (old.origin.id, self.older(&new));
        if changes && !(light && is_light(self.old)) {
            self.hidden.push(old.origin.id);
        }
        let columns = &mut self.new.columns;
        match (position, last) {
            (Position::Usual, _) => columns[at] = new,
            (_, Some(last)) if last == at => {
                return Err(format!("Column[{}] modify position is invalid", columns[last].name));
            }
            (_, last) => {
                columns.remove(at);
                let after = last.map_or(0, |last| if last > at { last } else { last + 1 });
                columns.insert(after, new);
            }
        }
        Ok(light)
    }

    /// ORDER BY.
    fn order(&mut self, names: &[String]) -> Result<bool, String> {
        let mut columns: Vec<Column> = Vec::new();
        for name in names {
            let found = self.at(name).map(|i| &self.new.columns[i]).filter(|c| !c.hidden);
            let found = found.ok_or_else(|| format!("Column[{name}] not exists"))?;
            if columns.iter().any(|c| c.origin.id == found.origin.id) {
                return Err(format!("Reduplicative column[{name}]"));
            }
            columns.push(found.clone());
        }
        if !self.is_duplicate() {
            columns.extend(self.new.columns.iter().filter(|c| c.hidden).cloned());
        }
        if columns.len() != self.new.columns.len() {
            return Err("Reorder stmt should contains all columns".into());
        }
        self.new.columns = columns;
        Ok(false)
    }

    /// Validates the resulting schema.
    fn check(&self) -> Result<(), String> {
        let (table, columns) = (&self.old.name, &self.new.columns);
        let values = columns.iter().position(|c| !c.key).unwrap_or(columns.len());
        if columns[values..].iter().any(|c| c.key) {
            return Err(format!("Invalid column order. value should be after key. index[{table}]"));
        }
        if values == 0 && self.old.keys > 0 {
            return Err(format!("No key column left. index[{table}]"));
        }
        if !self.light {
            for new in columns {
                let old = self.old.columns.iter().find(|c| c.origin.id == new.origin.id);
                if let Some(old) = old.filter(|old| !same(old, new)) {
                    types::check(self.release, old, new)?;
                }
            }
        }
        let partitioned = self.old.partitioning.iter().flat_map(|p| &p.columns).map(|name| ("Partition", name));
        for (what, name) in partitioned.chain(self.old.distribution.iter().map(|name| ("Distribution", name))) {
            let find = |s: &Schema| s.column(name).map(|i| s.columns[i].clone());
            let Some(new) = find(&self.new) else {
                return Err(format!("{what} column[{name}] cannot be dropped. index[{table}]"));
            };
            if !self.light && find(self.old).is_some_and(|old| !same(&old, &new)) {
                return Err(format!("Can not modify {} column[{name}]. index[{table}]", what.to_lowercase()));
            }
        }
        Ok(())
    }

    fn end(mut self, db: &str) -> Result<Changed, String> {
        if self.light {
            self.check().map_err(|_| format!("Table {db}.{} check failed", self.old.name))?;
        } else {
            let (old, new) = (&self.old.columns, &self.new.columns);
            let unchanged = self.hidden.is_empty()
                && (old.len() == new.len() && old.iter().zip(new).all(|(a, b)| same(a, b)))
                && (&self.old.indexes, &self.old.properties) == (&self.new.indexes, &self.new.properties);
            if unchanged {
                return Err("Nothing is changed. please check your alter stmt.".into());
            }
            self.check()?;
        }
        let sequence = self.old.sequence.map(|i| self.old.columns[i].origin.id);
        self.new.sequence = sequence.and_then(|id| self.new.columns.iter().position(|c| c.origin.id == id));
        self.new.keys = self.new.columns.iter().take_while(|c| c.key).count();
        Ok(Changed { schema: self.new, light: self.light, next_column: self.next_column })
    }
}
