//! Replaces a table atomically, either with an empty table to clear it, or with a table that was filled separately.
//!
//! If a statement's reply is lost, Doris may still run the statement much later. Each replacement table therefore has a
//! unique name, which one statement creates and one statement consumes. A delayed statement finds no table with that
//! name and has no effect.

use super::catalog::name;
use super::sql::literal;
use super::{DorisClient, Scope, TableStatement};
use crate::classify::FatalCause;
use crate::error::{Kind, SinkError};
use crate::table::{Mode, TargetTable, quote_name};

/// The statement of `SHOW CREATE TABLE` for a table of another name: with the columns and the key of `target`, if that is given, then the
/// columns `own`, and all else as it is. `None`: it is not written as expected.
fn shaped(create: &str, place: &str, target: Option<&TargetTable>, own: &[&str]) -> Option<String> {
    let columns = create.find("(\n")?.checked_add(2)?;
    let end = create.rfind("\n) ENGINE")?;
    let (inner, tail) = (create.get(columns..end)?, create.get(end..)?.trim_end().trim_end_matches(';'));
    let Some(target) = target else { return Some(format!("CREATE TABLE {place} (\n{inner}{tail}")) };
    let lines = definitions(inner, target, own);
    let keys: Vec<String> = target.keys().map(|column| quote_name(&column.name)).collect();
    let keys = keys.join(", ");
    let model = if target.mode == Mode::Upsert { "UNIQUE KEY" } else { "DUPLICATE KEY" };
    let same_key = tail.contains(&format!("{model}({keys})"));
    let tail: Vec<String> = tail
        .lines()
        .map(|line| {
            let buckets = || line.rsplit_once(" BUCKETS ").map_or_else(String::new, |(_, n)| format!(" BUCKETS {n}"));
            match line {
                _ if same_key => line.to_owned(),
                _ if line.starts_with(model) => format!("{model}({keys})"),
                _ if line.starts_with("DISTRIBUTED BY HASH") => format!("DISTRIBUTED BY HASH({keys}){}", buckets()),
                _ => line.to_owned(),
            }
        })
        .collect();
    Some(format!("CREATE TABLE {place} (\n{}{}", lines.join(",\n"), tail.join("\n")))
}

/// The columns and indexes of a table for `target`, of which `before` has those of its predecessor, one in each line.
fn definitions(before: &str, target: &TargetTable, own: &[&str]) -> Vec<String> {
    let before = || before.lines().map(|line| line.trim_end_matches(','));
    let line_of = |name: &str| before().find(|line| line.trim_start().starts_with(&format!("{} ", quote_name(name))));
    let mut lines = Vec::new();
    for (i, column) in target.columns.iter().enumerate() {
        let null = if i >= target.key_columns { "NULL" } else { "NOT NULL" };
        let comment = line_of(&column.name)
            .and_then(|line| line.get(line.find(" COMMENT \"").or_else(|| line.find(" COMMENT '"))?..));
        lines.push(format!(
            "  {} {} {null}{}",
            quote_name(&column.name),
            column.doris_type,
            comment.unwrap_or_default()
        ));
    }
    let planned = || target.columns.iter().map(|column| column.name.as_str());
    let own = || own.iter().copied().filter(|name| !planned().any(|planned| planned.eq_ignore_ascii_case(name)));
    // No load names these columns. One that was part of the old key is NOT NULL.
    let optional =
        |line: &str| if line.contains(" DEFAULT ") { line.to_owned() } else { line.replacen(" NOT NULL", " NULL", 1) };
    lines.extend(own().filter_map(line_of).map(optional));
    let has_column =
        |index: &str| planned().chain(own()).any(|name| index.contains(&format!("({})", quote_name(name))));
    lines
        .extend(before().filter(|line| line.trim_start().starts_with("INDEX ") && has_column(line)).map(str::to_owned));
    lines
}

impl DorisClient {
    /// Creates the empty table `made` in the same database as `like`, with the same partitions, distribution and
    /// properties. If `target` is given, it defines the columns and key. Does nothing if `made` already exists.
    ///
    /// # Errors
    /// Fails if an SQL statement fails or `like` does not exist.
    pub async fn create_like(
        &self,
        (database, like): (&str, &str),
        made: &str,
        target: Option<&TargetTable>,
    ) -> Result<(), SinkError> {
        self.create_shaped((database, like), made, target, &[]).await
    }

    /// Like `create_like`, but creates the table of `target`, and also copies the definitions of the columns `own` from
    /// `like`.
    ///
    /// # Errors
    /// Fails if an SQL statement fails or `like` does not exist.
    pub async fn create_successor(&self, like: &str, target: &TargetTable, own: &[&str]) -> Result<(), SinkError> {
        self.create_shaped((&target.database, like), &target.table, Some(target), own).await
    }

    async fn create_shaped(
        &self,
        (database, like): (&str, &str),
        made: &str,
        target: Option<&TargetTable>,
        own: &[&str],
    ) -> Result<(), SinkError> {
        let what = format!("creating {database}.{made} like {like}");
        if self.describe_table(database, made).await?.is_some() {
            return Ok(());
        }
        let shown = self.sql.query(&what, &format!("SHOW CREATE TABLE {}", name(database, like))).await?;
        let create = shown.text(0, "Create Table").unwrap_or_default();
        let Some(sql) = shaped(create, &name(database, made), target, own) else {
            let text = create.chars().take(200).collect();
            return Err(SinkError::new(Kind::Refused { what, cause: FatalCause::Unknown, text }));
        };
        match self.sql.create(&what, &sql, !sql.is_ascii()).await {
            // It may have been done before its answer was lost.
            Err(error) if self.describe_table(database, made).await?.is_none() => Err(error),
            _ => Ok(()),
        }
    }

    /// Replaces `table` with the table `by`, and drops the old table. If `by` no longer exists, the replacement counts
    /// as already done.
    ///
    /// # Errors
    /// Fails if an SQL statement fails.
    pub async fn replace_table(&self, database: &str, table: &str, by: &str) -> Result<(), SinkError> {
        self.replace(database, table, by, Scope::NewColumns).await
    }

    async fn replace(&self, database: &str, table: &str, by: &str, scope: Scope) -> Result<(), SinkError> {
        let what = format!("swapping in {database}.{by} to replace {table}");
        if self.describe_table(database, by).await?.is_none() {
            return Ok(());
        }
        let sql = if self.describe_table(database, table).await?.is_none() {
            format!("ALTER TABLE {} RENAME {}", name(database, by), quote_name(table))
        } else {
            let (table, by) = (name(database, table), quote_name(by));
            format!("ALTER TABLE {table} REPLACE WITH TABLE {by} PROPERTIES(\"swap\" = \"false\")")
        };
        let statement = TableStatement { table: format!("{database}.{table}"), sql, scope };
        let answer = self.change_table(&what, &statement, !statement.sql.is_ascii()).await;
        match answer {
            Err(error) if self.describe_table(database, by).await?.is_some() => Err(error),
            _ => Ok(()),
        }
    }

    /// Empties a table by replacing it with an empty copy. No load into the table may be in progress. Delayed
    /// statements from earlier attempts have no effect afterwards. `mark` is the name prefix for the temporary copies,
    /// and no other table may use it.
    ///
    /// # Errors
    /// Fails if an SQL statement fails.
    pub async fn empty_table(&self, database: &str, table: &str, mark: &str) -> Result<(), SinkError> {
        let empty = format!("{mark}{:08x}", self.rng().u32(..));
        self.create_like((database, table), &empty, None).await?;
        self.swap_in(database, table, mark, &empty).await
    }

    /// Puts `empty` in the place of `table`, behind everything that earlier tries may still do.
    pub(super) async fn swap_in(&self, database: &str, table: &str, mark: &str, empty: &str) -> Result<(), SinkError> {
        for left in self.drop_leftovers(database, mark, empty).await? {
            // Without the right to drop it, it is used up.
            self.replace(database, table, &left, Scope::SingleUse).await?;
        }
        self.replace(database, table, empty, Scope::SingleUse).await
    }

    /// Whether a table has rollups or synchronous materialized views. A replacement table does not inherit them.
    ///
    /// # Errors
    /// Fails if the SQL statement fails.
    pub async fn has_rollups(&self, database: &str, table: &str) -> Result<bool, SinkError> {
        let all = self
            .sql
            .query(&format!("describing {database}.{table}"), &format!("DESC {} ALL", name(database, table)))
            .await?;
        Ok((0..all.len()).filter(|row| all.text(*row, "IndexName").is_some_and(|index| !index.is_empty())).count() > 1)
    }

    /// Drops all tables whose names start with `mark`, except the table `but`. Returns the tables that Doris would not
    /// drop.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable or the tables cannot be listed.
    pub async fn drop_leftovers(&self, database: &str, mark: &str, but: &str) -> Result<Vec<String>, SinkError> {
        let what = format!("listing the tables {database}.{mark}*");
        // `_` stands for any character.
        let like = literal(&format!("{}%", mark.replace('_', "\\_")));
        let left = self.sql.query(&what, &format!("SHOW TABLES FROM {} LIKE {like}", quote_name(database))).await?;
        let column = format!("Tables_in_{database}");
        let names = (0..left.len()).filter_map(|row| left.text(row, &column));
        let names: Vec<&str> = names.filter(|old| !mark.is_empty() && old.starts_with(mark) && *old != but).collect();
        let mut stay = Vec::new();
        for old in names {
            match self.drop_table(database, old).await {
                Ok(()) => {}
                Err(error) if error.is_retryable() => return Err(error),
                Err(_) => stay.push(old.to_owned()),
            }
        }
        Ok(stay)
    }

    /// Drops a table if it exists.
    ///
    /// # Errors
    /// Fails if the SQL statement fails.
    pub async fn drop_table(&self, database: &str, table: &str) -> Result<(), SinkError> {
        let sql = format!("DROP TABLE IF EXISTS {}", name(database, table));
        let statement = TableStatement { table: format!("{database}.{table}"), sql, scope: Scope::SingleUse };
        self.change_table(&format!("dropping {database}.{table}"), &statement, false).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::{Source, TargetColumn};
    use crate::types::DorisType;

    const SHOWN: &str = "CREATE TABLE `orders` (\n  `id` int NOT NULL,\n  `note` varchar(40) NULL,\n  INDEX i (`note`) USING INVERTED\n) \
                         ENGINE=OLAP\nUNIQUE KEY(`id`)\nDISTRIBUTED BY HASH(`id`) BUCKETS 4\nPROPERTIES (\n\"light_schema_change\" = \
                         \"true\"\n);";

    #[test]
    fn a_table_like_another_keeps_all_but_its_name_and_what_is_to_be_new() {
        let same = shaped(SHOWN, "`ods`.`new`", None, &[]).unwrap();
        assert_eq!(same, SHOWN.trim_end_matches(';').replace("`orders`", "`ods`.`new`"));
        let column = |name: &str, doris_type| TargetColumn {
            name: name.to_owned(),
            doris_type,
            nullable: false,
            source: Source::Column(0),
        };
        let target = TargetTable {
            database: "ods".to_owned(),
            table: "new".to_owned(),
            mode: Mode::Upsert,
            columns: vec![
                column("shop", DorisType::Int),
                column("id", DorisType::BigInt),
                column("note", DorisType::VarChar(80)),
            ],
            key_columns: 2,
            staged: false,
        };
        assert_eq!(
            shaped(SHOWN, "`ods`.`new`", Some(&target), &[]).unwrap(),
            "CREATE TABLE `ods`.`new` (\n  `shop` INT NOT NULL,\n  `id` BIGINT NOT NULL,\n  `note` VARCHAR(80) NULL,\n  INDEX i (`note`) \
             USING INVERTED\n) ENGINE=OLAP\nUNIQUE KEY(`shop`, `id`)\nDISTRIBUTED BY HASH(`shop`, `id`) BUCKETS 4\nPROPERTIES (\n\
             \"light_schema_change\" = \"true\"\n)"
        );
        assert_eq!(shaped("CREATE VIEW x", "`new`", None, &[]), None);
    }
}
