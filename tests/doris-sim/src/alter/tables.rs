//! Renames, swaps, truncates, drops and recovers tables. Loads and jobs refer to a table by its ID.

use super::jobs::unknown;
use super::{Refused, columns};
use crate::Release;
use crate::table::Table;
use crate::txn::TxnState;
use crate::world::Db;
use std::sync::Arc;

impl Db {
    fn put(&mut self, mut table: Table, name: &str) {
        name.clone_into(&mut Arc::make_mut(&mut table.schema).name);
        self.tables.insert(name.to_owned(), table);
    }

    /// ALTER TABLE … RENAME.
    pub(crate) fn rename(&mut self, table: &str, name: &str) -> Result<(), Refused> {
        self.check_normal(table)?;
        if table == name {
            return Err("Same table name".into());
        }
        if self.has(name) {
            return Err(format!("Table name[{name}] is already used").into());
        }
        if let Some(found) = self.tables.remove(table) {
            self.put(found, name);
        }
        Ok(())
    }

    /// Whether a table or a view has the name.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.tables.contains_key(name) || self.views.contains_key(name)
    }

    /// ALTER TABLE … REPLACE WITH TABLE, which swaps or drops the old table. Only `table` is checked for a running
    /// schema change.
    pub(crate) fn replace(
        &mut self,
        release: Release,
        table: &str,
        with: &str,
        swap: bool,
        force: bool,
    ) -> Result<(), Refused> {
        self.check_normal(table)?;
        if !self.tables.contains_key(with) {
            let what = if release < Release::V3_0 { "unknown table" } else { "table not found" };
            let text = format!("errCode = 7, detailMessage = {what}, tableName={with}");
            return Err(if release < Release::V4_0 { Refused::Thrown(1051, text) } else { text.into() });
        }
        if table == with {
            return Err(format!("New name conflicts with rollup index name: {table}").into());
        }
        if let (Some(old), Some(new)) = (self.tables.remove(table), self.tables.remove(with)) {
            self.put(new, table);
            if swap {
                self.put(old, with);
            } else if !force && release >= Release::V3_0 {
                self.bin.push(old);
            }
        }
        Ok(())
    }

    /// DROP TABLE. Without FORCE, unpublished commits and schema changes prevent it, and the table is recoverable.
    pub(crate) fn drop_table(&mut self, name: &str, force: bool) -> Result<bool, Refused> {
        let Some(id) = self.tables.get(name).map(|t| t.id) else { return Ok(false) };
        if !force {
            let advice = "If you want to forcibly drop(cannot be recovered), please use \"DROP table FORCE\".";
            if self.txns.txns().any(|txn| txn.table_id == id && txn.state == TxnState::Committed) {
                return Err(format!(
                    "There are still some transactions in the COMMITTED state waiting to be completed. The table [{name}] \
                     cannot be dropped. {advice}"
                )
                .into());
            }
            if self.is_changing(id) {
                return Err(format!(
                    "The table [{name}]'s state is SCHEMA_CHANGE, cannot be dropped. please cancel the operation on olap \
                     table firstly. {advice}"
                )
                .into());
            }
        }
        if let Some(table) = self.tables.remove(name).filter(|_| !force) {
            self.bin.push(table);
        }
        Ok(true)
    }

    /// RECOVER TABLE: restores the table with this ID, or the most recently dropped one with this name.
    pub(crate) fn recover(&mut self, name: &str, id: Option<i64>, new: Option<&str>) -> Result<(), Refused> {
        let to = new.unwrap_or(name);
        if self.has(to) {
            return Err(Refused::Coded(1050, format!("Table '{to}' already exists")));
        }
        let found = self.bin.iter().rposition(|t| t.schema.name == name && id.is_none_or(|id| t.id == id));
        let Some(found) = found else {
            return Err(format!("Unknown table '{name}' or table id '{}' in db", id.unwrap_or(-1)).into());
        };
        let table = self.bin.remove(found);
        self.put(table, to);
        Ok(())
    }

    /// TRUNCATE TABLE replaces the partitions. A table without data keeps its partitions before Doris 4.0, or with
    /// FORCE.
    pub(crate) fn truncate(&mut self, release: Release, name: &str, force: bool) -> Result<(), Refused> {
        self.check_normal(name)?;
        let table = self.tables.get_mut(name).ok_or_else(|| unknown(name))?;
        if table.version > 1 || release >= Release::V4_0 && !force {
            if table.schema.has_partitions() {
                table.tablets = self.backends.place(&table.schema)?;
            }
            table.truncate();
        }
        Ok(())
    }

    /// ALTER TABLE … ADD CONSTRAINT. Constraints are hints for the planner, and SHOW CREATE TABLE omits them.
    pub(crate) fn add_constraint(&mut self, table: &str, constraint: &[String; 3]) -> Result<(), Refused> {
        self.tables.get_mut(table).ok_or_else(|| unknown(table))?.constraints.push(constraint.clone());
        Ok(())
    }

    /// ALTER TABLE … MODIFY COMMENT.
    pub(crate) fn comment(&mut self, table: &str, text: &str) -> Result<(), Refused> {
        self.check_normal(table)?;
        if let Some(table) = self.tables.get_mut(table) {
            text.clone_into(&mut Arc::make_mut(&mut table.schema).comment);
        }
        Ok(())
    }

    /// Runs ALTER TABLE … MODIFY COLUMN … COMMENT for one or more columns. It creates no schema change job.
    pub(crate) fn comment_columns(&mut self, table: &str, comments: Vec<(String, String)>) -> Result<(), Refused> {
        self.check_normal(table)?;
        let table = self.tables.get_mut(table).ok_or_else(|| unknown(table))?;
        for (i, (column, _)) in comments.iter().enumerate() {
            if table.schema.column(column).is_none() {
                return Err(format!("Unknown column: {column}").into());
            }
            if comments[..i].iter().any(|(other, _)| other == column) {
                return Err(format!("Duplicate column: {column}").into());
            }
        }
        let schema = Arc::make_mut(&mut table.schema);
        for (column, text) in comments {
            if let Some(i) = schema.column(&column) {
                schema.columns[i].comment = text;
            }
        }
        Ok(())
    }

    /// Runs ALTER TABLE … RENAME COLUMN, which takes effect immediately and creates no schema change job.
    pub(crate) fn rename_column(
        &mut self,
        options: &crate::SimOptions,
        table: &str,
        column: &str,
        name: &str,
    ) -> Result<(), Refused> {
        let release = options.release;
        let is_late_2_1 = release == Release::V2_1 && !options.is_2_1_0();
        self.check_normal(table)?;
        let table = self.tables.get_mut(table).ok_or_else(|| unknown(table))?;
        if column.eq_ignore_ascii_case(name) {
            return Err("Same column name".into());
        }
        let partitioned = table.schema.partitioning.iter().flat_map(|p| &p.columns);
        if (release >= Release::V4_0 || is_late_2_1) && partitioned.clone().any(|c| c.eq_ignore_ascii_case(column)) {
            return Err("Renaming partition columns has problems, forbidden in current Doris version".into());
        }
        if !columns::is_light(&table.schema) {
            return Err("not implemented for table without column unique id, which are created with property \
                        'light_schema_change'."
                .into());
        }
        if table.schema.column(name).is_some() {
            return Err(format!("Column name[{name}] is already used").into());
        }
        let schema = Arc::make_mut(&mut table.schema);
        let at = schema.column(column).ok_or_else(|| format!("Column[{column}] does not exists"))?;
        name.clone_into(&mut schema.columns[at].name);
        table.history.version += 1;
        let lists = schema.indexes.iter_mut().flat_map(|index| &mut index.columns);
        let lists = lists.chain(schema.partitioning.iter_mut().flat_map(|p| &mut p.columns));
        for other in lists.chain(&mut schema.distribution).chain(&mut schema.cluster) {
            if other.eq_ignore_ascii_case(column) {
                name.clone_into(other);
            }
        }
        for (key, value) in &mut schema.properties {
            if ["bloom_filter_columns", "function_column.sequence_col"].contains(&key.as_str()) {
                let renamed = |other| if column.eq_ignore_ascii_case(other) { name } else { other };
                *value = value.split(", ").map(renamed).collect::<Vec<_>>().join(", ");
            }
        }
        // Before 2.1.8 and in 3.0.3, the FE throws on a hidden sequence column, after it has applied the rename.
        let hidden = schema.sequence.is_some_and(|i| schema.columns[i].hidden);
        if hidden && release <= Release::V3_0 && !is_late_2_1 {
            return Err(Refused::Thrown(
                1105,
                "Unexpected exception: Cannot invoke \"String.equalsIgnoreCase(String)\" because the return value of \
                 \"org.apache.doris.catalog.OlapTable.getSequenceMapCol()\" is null"
                    .into(),
            ));
        }
        Ok(())
    }
}
