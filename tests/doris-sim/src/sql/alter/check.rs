//! Validates ALTER TABLE before anything changes. Before 4.0, most of these errors arise only while the change is
//! applied.

use super::Written;
use crate::alter::{Clause, Position, may_become};
use crate::sql::ddl::{Rules, WrittenColumn};
use crate::sql::errors::{Planner, sql_error};
use crate::sql::{Fail, Session};
use crate::table::{Column, Model, Schema};
use crate::{Release, Shared};
use std::sync::Arc;

struct Check<'a> {
    release: Release,
    rules: Rules,
    db: &'a str,
    table: &'a str,
    /// The current schema, if the table exists.
    schema: Option<Arc<Schema>>,
}

/// Validates each clause, and returns those that change columns.
pub(super) fn clauses(
    shared: &Shared,
    session: &Session,
    (db, table): (&str, &str),
    clauses: &[Written],
) -> Result<Vec<Clause>, Fail> {
    let release = shared.release();
    let schema = shared.world().table(db, table).map(|t| t.schema.clone());
    let check = Check { release, rules: Rules::of_alter(shared.opts(), session), db, table, schema };
    let mut changes = Vec::new();
    for clause in clauses {
        check.clause(shared, clause, &mut changes)?;
    }
    Ok(changes)
}

/// Whether REPLACE WITH TABLE leaves the old table under the other name.
pub(super) fn swaps(properties: &[(String, String)]) -> Result<bool, String> {
    let others: Vec<&str> = properties.iter().map(|(key, _)| key.as_str()).filter(|key| *key != "swap").collect();
    if !others.is_empty() {
        return Err(format!("Unknown properties: [{}]", others.join(", ")));
    }
    Ok(properties.iter().all(|(_, value)| value.eq_ignore_ascii_case("true")))
}

impl Check<'_> {
    fn said(&self, text: impl Into<String>) -> Fail {
        self.coded(1105, text)
    }

    fn coded(&self, code: u16, text: impl Into<String>) -> Fail {
        sql_error(self.release, Planner::Commands, code, text)
    }

    fn is_new(&self) -> bool {
        self.release >= Release::V4_0
    }

    /// The schema, or the error for a missing table.
    fn schema(&self, shared: &Shared) -> Result<&Schema, Fail> {
        match &self.schema {
            Some(schema) => Ok(schema),
            None if shared.world().dbs.contains_key(self.db) => {
                Err(self.coded(1051, format!("Unknown table '{}'", self.table)))
            }
            None => Err(self.coded(1049, format!("Unknown database '{}'", self.db))),
        }
    }

    fn clause(&self, shared: &Shared, clause: &Written, changes: &mut Vec<Clause>) -> Result<(), Fail> {
        match clause {
            Written::Add(column, position) => {
                let schema = self.schema(shared)?;
                let column = self.added(column)?;
                if self.is_new() {
                    self.place(schema, &column, position)?;
                }
                changes.push(Clause::Add(column, position.clone()));
            }
            Written::AddAll(columns) => {
                self.schema(shared)?;
                let columns: Vec<Column> = columns.iter().map(|c| self.added(c)).collect::<Result<_, _>>()?;
                let late = columns.iter().skip_while(|c| c.key).find(|c| c.key);
                if let Some(key) = late.filter(|_| self.is_new()) {
                    return Err(self.said(format!("Cannot add key column {} after value column", key.name)));
                }
                changes.extend(columns.into_iter().map(|column| Clause::Add(column, Position::Usual)));
            }
            Written::Drop(name) => {
                let schema = self.schema(shared)?;
                if self.is_new() {
                    self.dropped(schema, name)?;
                }
                changes.push(Clause::Drop(name.clone()));
            }
            Written::Modify(column, position) => {
                let schema = self.schema(shared)?;
                changes.push(Clause::Modify(self.modified(schema, column, position)?, position.clone()));
            }
            Written::Order(names) => {
                let schema = self.schema(shared)?;
                let columns = names.iter().filter_map(|name| Some((name, &schema.columns[schema.column(name)?])));
                let late = columns.skip_while(|(_, c)| c.key).find(|(_, c)| c.key);
                if let Some((name, _)) = late.filter(|_| self.is_new()) {
                    return Err(self.said(format!("Cannot add key column {name} after value column")));
                }
                changes.push(Clause::Order(names.clone()));
            }
            Written::RenameColumn(name, new) => {
                if self.is_new() && name.starts_with("__DORIS_") {
                    return Err(self.said("Do not support rename hidden column"));
                }
                self.rules.column_name(new)?;
            }
            Written::Distribution => {
                return Err(self.said(match self.schema(shared)?.partitioning {
                    None => "Only support change partitioned table's distribution.",
                    Some(_) => "the simulator does not change the buckets of future partitions",
                }));
            }
            Written::Rename(new) => self.rules.table_name(new)?,
            Written::Replace { properties, .. } => {
                let _ = swaps(properties).map_err(|text| self.said(text))?;
            }
            Written::Set(properties) => super::properties::check(self.release, properties).map_err(|e| self.said(e))?,
            Written::Comment(_)
            | Written::ColumnComment(..)
            | Written::Constraint(_)
            | Written::EnableFlexibleUpdates => {}
        }
        Ok(())
    }

    fn added(&self, written: &WrittenColumn) -> Result<Column, Fail> {
        let column = self.rules.added(written, None)?;
        if !column.nullable && column.default.is_none() {
            return Err(self.coded(1364, format!("Field '{}' doesn't have a default value", column.name)));
        }
        Ok(column)
    }

    /// Checks that value columns stay after key columns.
    fn place(&self, schema: &Schema, new: &Column, position: &Position) -> Result<(), Fail> {
        let name = &new.name;
        let last = match position {
            Position::Usual => return Ok(()),
            Position::First if new.key => return Ok(()),
            Position::First => return Err(self.said(format!("Can't add value column {name} as First column"))),
            Position::After(last) => last,
        };
        if schema.column(name).is_some() {
            return Err(self.said(format!("column {name} already exists in table {}", self.table)));
        }
        // AFTER may name a column that the same statement adds, which is not in the schema yet.
        let Some(at) = schema.column(last) else { return Ok(()) };
        let (after, before) = (&schema.columns[at], schema.columns.get(at + 1));
        match before {
            Some(before) if after.key && !new.key && before.key => {
                Err(self.said(format!("can't add value column {name} before key column {}", before.name)))
            }
            _ if !after.key && new.key => {
                Err(self.said(format!("can't add key column {name} after value column {}", after.name)))
            }
            _ => Ok(()),
        }
    }

    fn dropped(&self, schema: &Schema, name: &str) -> Result<(), Fail> {
        if name.starts_with("__DORIS_") {
            return Err(self.said("Do not support drop hidden column"));
        }
        let partitioned = schema.partitioning.iter().flat_map(|p| &p.columns);
        if partitioned.chain(&schema.distribution).any(|column| column.eq_ignore_ascii_case(name)) {
            return Err(self.said(format!("Can not drop partition or distribution column : {name}")));
        }
        let is_key = schema.column(name).is_some_and(|i| schema.columns[i].key);
        if is_key && schema.model == Model::Unique {
            return Err(self.said(format!("Can not drop key column {name} in unique data model table")));
        }
        Ok(())
    }

    fn modified(&self, schema: &Schema, written: &WrittenColumn, position: &Position) -> Result<Column, Fail> {
        if !self.is_new() {
            return self.rules.added(written, None);
        }
        let old = schema.column(written.name()).map(|i| &schema.columns[i]);
        let new = self.rules.added(written, old.map(|old| old.key))?;
        match position {
            Position::First if !new.key => {
                return Err(self.said(format!("Can't add value column {} as First column", new.name)));
            }
            Position::After(last) => self.moved(schema, &new, last, old)?,
            _ => {}
        }
        if let Some(old) = old {
            may_become(self.release, old, &new).map_err(|text| self.said(text))?;
        }
        Ok(new)
    }

    fn moved(&self, schema: &Schema, new: &Column, last: &str, old: Option<&Column>) -> Result<(), Fail> {
        if new.name.eq_ignore_ascii_case(last) {
            return Err(self.said("Can not modify column position after itself"));
        }
        let others = schema.columns.iter().filter(|c| !c.name.eq_ignore_ascii_case(&new.name));
        let mut columns: Vec<&Column> = others.collect();
        if let Some(old) = old {
            let at = columns.iter().position(|c| c.name.eq_ignore_ascii_case(last));
            columns.insert(at.ok_or_else(|| self.said(format!("Column[{last}] does not exist")))? + 1, old);
        }
        match columns.iter().skip_while(|c| c.key).find(|c| c.key) {
            Some(key) => Err(self.said(format!("Can not modify key column {} after value column", key.name))),
            None => Ok(()),
        }
    }
}
