//! Looks up databases and tables, and reads the cluster's version and settings.

pub(crate) mod column_ids;
pub(crate) mod names;
pub(crate) mod partitions;
pub(crate) mod replicas;
pub(crate) mod stored_names;

use millstream_wire::ResultSet;

use super::DorisClient;
use super::sql::{described, literal};
use crate::buckets::PartitionSize;
use crate::cluster::Cluster;
use crate::definition::{Definition, Described};
use crate::error::SinkError;
use crate::layout::{Comments, TableLayout};
use crate::replication::Replication;
use crate::table::{ExistingTable, FoundTable, TargetTable, quote_name};

pub(crate) fn name(database: &str, table: &str) -> String {
    format!("{}.{}", quote_name(database), quote_name(table))
}

/// Whether TLS or the authentication method failed, so that the statement never reached the FE.
fn has_no_session(error: &SinkError) -> bool {
    let cause = core::error::Error::source(error).and_then(|cause| cause.downcast_ref::<millstream_wire::Error>());
    cause.is_some_and(|cause| cause.is_tls() || cause.is_auth())
}

/// Parses the results of DESC and SHOW CREATE TABLE.
fn definition(columns: &ResultSet, create: &ResultSet) -> Option<Definition> {
    let column = |row| Some(Described { name: columns.text(row, "Field")?, default: columns.text(row, "Default") });
    let columns: Vec<_> = (0..columns.len()).filter_map(column).collect();
    Definition::parse(create.text(0, "Create Table")?, &columns)
}

/// Reads the definitions of databases and tables, and the properties of the cluster.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Catalog<'c> {
    pub(super) client: &'c DorisClient,
}

impl Catalog<'_> {
    /// The cluster's mode, and the Doris version whose features it has. The result is cached for each SQL session.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable.
    pub async fn cluster(self) -> Result<Cluster, SinkError> {
        self.client.port.begin();
        if let Some(known) = self.client.port.cluster.lock().ok().and_then(|known| *known) {
            return Ok(known);
        }
        let version = self.version().await?.unwrap_or_default();
        let cluster =
            match self.client.port.query("probing the Doris version", "SHOW VARIABLES LIKE 'enable_strict_cast'").await
            {
                Ok(found) => Cluster::probed(&version, !found.is_empty()),
                Err(error) if error.is_retryable() || error.is_auth() || has_no_session(&error) => return Err(error),
                Err(_) => Cluster::of(&version),
            };
        if let Ok(mut known) = self.client.port.cluster.lock() {
            *known = Some(cluster);
        }
        Ok(cluster)
    }

    /// Whether Doris treats table names that differ only in case as different tables.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable.
    pub async fn distinguishes_case(self) -> Result<bool, SinkError> {
        let sql = "SHOW GLOBAL VARIABLES LIKE 'lower_case_table_names'";
        let found = self.client.port.query("asking whether table names are case-sensitive", sql).await?;
        Ok(found.text(0, "Value") == Some("0"))
    }

    /// The FE's version string. It is not read with SELECT, which would need a live BE.
    pub(crate) async fn version(self) -> Result<Option<String>, SinkError> {
        if let Some(known) = self.client.port.version() {
            return Ok(known);
        }
        let found =
            match self.client.port.query("reading the Doris version", "SHOW VARIABLES LIKE 'version_comment'").await {
                Ok(result) => result.text(0, "Value").map(str::to_owned),
                Err(error) if error.is_retryable() || error.is_auth() || has_no_session(&error) => return Err(error),
                Err(_) => None,
            };
        self.client.port.learn(found.clone());
        Ok(found)
    }

    /// The tables of a database whose names start with `prefix`.
    ///
    /// # Errors
    /// Fails if the SQL statement fails.
    pub async fn tables(self, database: &str, prefix: &str) -> Result<Vec<String>, SinkError> {
        let what = format!("listing the tables {database}.{prefix}*");
        // Doris 4.0 reads escapes in this pattern differently from earlier versions, and it rejects characters
        // such as `$`. So the pattern has a wildcard for each special character, and extra matches are removed below.
        let like = literal(&format!("{}%", prefix.replace(|c: char| !c.is_ascii_alphanumeric(), "_")));
        let found =
            self.client.port.query(&what, &format!("SHOW TABLES FROM {} LIKE {like}", quote_name(database))).await?;
        let column = format!("Tables_in_{database}");
        let names = (0..found.len()).filter_map(|row| found.text(row, &column));
        Ok(names.filter(|name| name.starts_with(prefix)).map(str::to_owned).collect())
    }

    /// The table's current definition, or `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable.
    pub async fn describe_table(self, database: &str, table: &str) -> Result<Option<ExistingTable>, SinkError> {
        Ok(self.find_table(database, table).await?.map(|found| found.table))
    }

    /// Like `describe_table`, with the other properties that determine whether loads can succeed.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable.
    pub async fn find_table(self, database: &str, table: &str) -> Result<Option<FoundTable>, SinkError> {
        let what = "describing a table";
        let name = name(database, table);
        let Some(columns) = self.client.port.query_if_exists(what, &format!("DESC {name}")).await? else {
            return Ok(None);
        };
        let create = self.client.port.query_if_exists(what, &format!("SHOW CREATE TABLE {name}")).await?;
        let Some(create) = create else { return Ok(None) };
        self.client.stored_names.note(database, table, create.text(0, "Table").unwrap_or(table));
        let known_clauses = || Definition::parse_known_clauses(create.text(0, "Create Table").unwrap_or_default());
        let definition = definition(&columns, &create).unwrap_or_else(known_clauses);
        let found = definition.found(described(&columns));
        self.client.flexible.note((database, table), &definition, &found.table);
        Ok(Some(found))
    }

    /// The whole definition of an existing table. `None` if Doris prints it in an unknown form.
    pub(crate) async fn definition(
        self,
        what: &str,
        database: &str,
        table: &str,
    ) -> Result<Option<Definition>, SinkError> {
        let columns = self.client.port.query(what, &format!("DESC {}", name(database, table))).await?;
        let create = self.client.port.query(what, &format!("SHOW CREATE TABLE {}", name(database, table))).await?;
        Ok(definition(&columns, &create))
    }

    /// Whether two tables of a database have the same definition, apart from comments, and no rollups.
    ///
    /// # Errors
    /// Fails if an SQL statement fails.
    pub async fn are_alike(self, database: &str, one: &str, other: &str) -> Result<bool, SinkError> {
        let what = format!("comparing {database}.{one} with {other}");
        let mut found = Vec::new();
        for table in [one, other] {
            if self.has_rollups(database, table).await? {
                return Ok(false);
            }
            found.extend(self.definition(&what, database, table).await?.map(Definition::without_comments));
        }
        Ok(matches!(found.as_slice(), [one, other] if one == other))
    }

    /// The settings of `layout` that an existing table does not have, one phrase each.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable or the table does not exist.
    pub async fn layout_differences(
        self,
        target: &TargetTable,
        layout: &TableLayout,
    ) -> Result<Vec<String>, SinkError> {
        let definition = self.definition("describing a table", &target.database, &target.table).await?;
        Ok(definition.map_or_else(Vec::new, |definition| definition.layout_differences(layout)))
    }

    /// The size and the number of buckets of each partition of a table.
    pub async fn partition_sizes(self, database: &str, table: &str) -> Result<Vec<PartitionSize>, SinkError> {
        let all = self
            .client
            .port
            .query("listing partitions", &format!("SHOW PARTITIONS FROM {}", name(database, table)))
            .await?;
        let size = |row| {
            PartitionSize::parse(
                ["Buckets", "DataSize", "ReplicationNum"].map(|name| all.text(row, name).unwrap_or_default()),
            )
        };
        Ok((0..all.len()).map(size).collect())
    }

    /// Reads FE settings by name. Omits settings that the FE does not have or that this account may not read.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable.
    pub async fn frontend_config(self, names: &[&str]) -> Result<Vec<(String, String)>, SinkError> {
        let mut out = Vec::new();
        for name in names {
            out.extend(self.frontend_config_like(name, &[name]).await?);
        }
        Ok(out)
    }

    /// Like [`Self::frontend_config`], with one statement for `names` that all match a pattern.
    pub(crate) async fn frontend_config_like(
        self,
        pattern: &str,
        names: &[&str],
    ) -> Result<Vec<(String, String)>, SinkError> {
        let sql = format!("ADMIN SHOW FRONTEND CONFIG LIKE {}", literal(pattern));
        let found = match self.client.port.query("reading the FE's settings", &sql).await {
            Ok(found) => found,
            // Needs the ADMIN privilege, which a replication account mostly lacks.
            Err(error) if !error.is_outage() => return Ok(Vec::new()),
            Err(error) => return Err(error),
        };

        let setting = |row| {
            let name = found.text(row, "Key").filter(|name| names.contains(name))?;
            Some((name.to_owned(), found.text(row, "Value")?.to_owned()))
        };
        Ok((0..found.len()).filter_map(setting).collect())
    }

    /// Runs `SYNC`, so that a non-master FE catches up with the master. Otherwise it could return stale table metadata.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable.
    pub async fn catch_up(self) -> Result<(), SinkError> {
        match self.client.port.query("synchronizing with the master FE", "SYNC").await {
            Err(error) if error.is_retryable() => Err(error),
            _ => Ok(()),
        }
    }

    /// The databases that the account can see, without Doris' own.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable.
    pub async fn databases(self) -> Result<Vec<String>, SinkError> {
        self.catch_up().await?;
        let result = self.client.port.query("listing databases", "SHOW DATABASES").await?;
        let names = (0..result.len()).filter_map(|row| result.text(row, "Database"));
        let is_own = |name: &str| ["information_schema", "mysql", "__internal_schema"].contains(&name);
        Ok(names.filter(|name| !is_own(name)).map(str::to_owned).collect())
    }

    /// The comments of a table and of all its columns. `None` if Doris prints the table in an unknown form.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable or the table does not exist.
    pub async fn comments(self, database: &str, table: &str) -> Result<Option<Comments>, SinkError> {
        let definition =
            self.definition(&format!("reading the comments of {database}.{table}"), database, table).await?;
        Ok(definition.map(|definition| definition.comments()))
    }

    /// The default of a column as DESC shows it: `Some(None)` for NULL, and `None` if there is no such column.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable or the table does not exist.
    #[allow(clippy::option_option, reason = "no column, no default and a default are three answers")]
    pub async fn column_default(
        self,
        (database, table): (&str, &str),
        column: &str,
    ) -> Result<Option<Option<String>>, SinkError> {
        let all = self.client.port.query("describing a table", &format!("DESC {}", name(database, table))).await?;
        let is_it = |row: &usize| all.text(*row, "Field").is_some_and(|field| field.eq_ignore_ascii_case(column));
        Ok((0..all.len())
            .find(is_it)
            .map(|row| all.text(row, "Default").filter(|text| *text != "NULL").map(str::to_owned)))
    }

    /// Whether a table has rollups or synchronous materialized views. A replacement table does not inherit them.
    ///
    /// # Errors
    /// Fails if the SQL statement fails.
    pub async fn has_rollups(self, database: &str, table: &str) -> Result<bool, SinkError> {
        let all = self
            .client
            .port
            .query(&format!("describing {database}.{table}"), &format!("DESC {} ALL", name(database, table)))
            .await?;
        Ok((0..all.len()).filter(|row| all.text(*row, "IndexName").is_some_and(|index| !index.is_empty())).count() > 1)
    }

    /// Whether recreating the table with `layout` would change its current layout, such as its buckets or replicas.
    pub async fn has_other_layout(
        self,
        (database, table): (&str, &str),
        layout: &TableLayout,
    ) -> Result<bool, SinkError> {
        let Some(present) = self.definition("describing a table", database, table).await? else { return Ok(true) };
        let mut layout = layout.clone();
        layout.buckets = present.wanted_buckets(&layout, &self.partition_sizes(database, table).await?);
        if Replication::of(&layout.properties).is_none() && !self.cluster().await?.is_cloud() {
            layout.properties.extend(layout.replicas.map(|count| Replication::Count(count).property()));
        }
        Ok(!present.layout_differences(&layout).is_empty())
    }
}
