//! Replaces a table atomically, either with an empty table to clear it, or with a table that was filled separately.
//!
//! If a statement's reply is lost, Doris may still run the statement much later. Each replacement table therefore has a
//! unique name, which one statement creates and one statement consumes. A delayed statement finds no table with that
//! name and has no effect.

use super::Removal;
use crate::client::catalog::name;
use crate::client::{Remnant, Scope, TableStatement};
use crate::error::SinkError;
use crate::table::quote_name;

impl Removal<'_> {
    /// Replaces `table` with the table `by`, and drops the old table. If `by` no longer exists, the replacement counts
    /// as already done.
    ///
    /// # Errors
    /// Fails if an SQL statement fails.
    pub async fn replace_table(self, database: &str, table: &str, by: &str) -> Result<(), SinkError> {
        self.replace(database, table, by, Scope::NewColumns).await
    }

    async fn replace(self, database: &str, table: &str, by: &str, scope: Scope) -> Result<(), SinkError> {
        let what = &format!("swapping in {database}.{by} to replace {table}");
        if self.client.catalog().describe_table(database, by).await?.is_none() {
            return Ok(());
        }

        let run = |sql: String| {
            let statement = TableStatement { table: format!("{database}.{table}"), sql, scope: scope.clone() };
            async move { self.client.change_table(what, &statement, !statement.sql.is_ascii()).await }
        };
        let answer = if self.client.catalog().describe_table(database, table).await?.is_none() {
            run(format!("ALTER TABLE {} RENAME {}", name(database, by), quote_name(table))).await
        } else {
            let table = name(database, table);
            let by = quote_name(by);
            let sql = format!("ALTER TABLE {table} REPLACE WITH TABLE {by} PROPERTIES(\"swap\" = \"false\")");
            Box::pin(self.bypassing_bin(&sql, run)).await
        };
        match answer {
            Err(error) if self.client.catalog().describe_table(database, by).await?.is_some() => Err(error),
            _ => Ok(()),
        }
    }

    /// Empties a table by replacing it with an empty copy. No load into the table may be in progress. Delayed
    /// statements from earlier attempts have no effect afterwards. `mark` is the name prefix for the temporary copies,
    /// and no other table may use it.
    ///
    /// # Errors
    /// Fails if an SQL statement fails.
    pub async fn empty_table(self, database: &str, table: &str, mark: &str) -> Result<(), SinkError> {
        let empty = format!("{mark}{:08x}", self.client.rng().u32(..));
        self.client.alter().create_like((database, table), &empty, None).await?;
        self.swap_in(database, table, mark, &empty).await
    }

    /// Replaces `table` with `empty`, so that delayed statements from earlier attempts have no effect afterwards.
    pub(crate) async fn swap_in(self, database: &str, table: &str, mark: &str, empty: &str) -> Result<(), SinkError> {
        for left in self.drop_leftovers(database, mark, empty).await? {
            // A leftover table cannot be dropped without the DROP privilege. Swap it in instead, so that the next
            // replacement removes it.
            self.replace(database, table, &left, Scope::SingleUse).await?;
        }
        self.replace(database, table, empty, Scope::SingleUse).await
    }

    /// Drops all tables whose names start with `mark`, except the table `but`. Returns the tables that Doris would not
    /// drop.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable or the tables cannot be listed.
    pub async fn drop_leftovers(self, database: &str, mark: &str, but: &str) -> Result<Vec<String>, SinkError> {
        let mut names = self.client.catalog().tables(database, mark).await?;
        names.retain(|old| !mark.is_empty() && old != but);
        let mut stay = Vec::new();
        for old in names {
            match self.drop_table(database, &old).await {
                Ok(()) => {}
                Err(error) if error.is_retryable() => return Err(error),
                Err(_) => stay.push(old),
            }
        }
        Ok(stay)
    }

    /// Drops a table if it exists.
    ///
    /// # Errors
    /// Fails if the SQL statement fails.
    pub async fn drop_table(self, database: &str, table: &str) -> Result<(), SinkError> {
        let dropped = self.try_to_drop(database, table).await;
        if dropped.as_ref().is_err_and(|error| !error.is_retryable()) {
            self.client.remnants.add(Remnant::NotDropped { database: database.to_owned(), table: table.to_owned() });
        }
        dropped
    }

    /// Drops a table that will never be used again. Without the DROP privilege, it replaces the table `bin` instead and is
    /// truncated, so that only one empty table remains.
    ///
    /// # Errors
    /// Fails if the table or its rows remain.
    pub async fn discard_table(self, database: &str, table: &str, bin: &str) -> Result<(), SinkError> {
        if self.drop_if_allowed(database, table).await? {
            return Ok(());
        }

        let mut moved = self.replace(database, bin, table, Scope::SingleUse).await;
        if moved.as_ref().is_err_and(|error| !error.is_retryable()) {
            // Another table may have become the first `bin` at the same time.
            moved = self.replace(database, bin, table, Scope::SingleUse).await;
        }

        let left = if moved.is_ok() { bin } else { table };
        if moved.is_ok() && self.client.catalog().describe_table(database, bin).await?.is_some() {
            moved = self.truncate(database, bin).await;
        }
        if moved.as_ref().is_err_and(|error| !error.is_retryable()) {
            self.client.remnants.add(Remnant::NotDropped { database: database.to_owned(), table: left.to_owned() });
        }
        moved
    }

    /// Drops a table if the account may do that. Returns whether it did.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable.
    pub async fn drop_if_allowed(self, database: &str, table: &str) -> Result<bool, SinkError> {
        match self.try_to_drop(database, table).await {
            Err(error) if error.is_retryable() => Err(error),
            result => Ok(result.is_ok()),
        }
    }

    /// Drops the table `old`. Without the DROP privilege, the table `new` replaces it, and then gets its own name back.
    /// If `new` is missing, `old` is taken to be that table.
    ///
    /// # Errors
    /// Fails if an SQL statement fails.
    pub async fn supersede_table(self, database: &str, old: &str, new: &str) -> Result<(), SinkError> {
        if self.client.catalog().describe_table(database, old).await?.is_none() {
            return Ok(());
        }

        if self.client.catalog().describe_table(database, new).await?.is_some() {
            if self.drop_if_allowed(database, old).await? {
                return Ok(());
            }
            self.replace(database, old, new, Scope::SingleUse).await?;
        }
        self.replace(database, new, old, Scope::SingleUse).await
    }

    async fn try_to_drop(self, database: &str, table: &str) -> Result<(), SinkError> {
        let sql = format!("DROP TABLE IF EXISTS {}", name(database, table));
        let statement = TableStatement { table: format!("{database}.{table}"), sql, scope: Scope::SingleUse };
        self.client.change_table(&format!("dropping {database}.{table}"), &statement, false).await
    }
}
