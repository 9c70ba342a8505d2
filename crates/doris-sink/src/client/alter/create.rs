//! Creates databases and tables, from a plan or after the model of an existing table.

use super::Alter;
use crate::client::Remnant;
use crate::client::catalog::name;
use crate::cluster::needs_unicode;
use crate::definition::{Carried, Caution};
use crate::error::SinkError;
use crate::layout::{TableLayout, index_parts};
use crate::table::{TargetTable, quote_name};

/// Logs that another table gets the rows of `table`. This does not depend on whether there is a row policy, since
/// an ordinary account cannot find that out. Most tables have none, so it is not a warning.
pub fn report_copy((database, table): (&str, &str), copy: &str, is_permanent: bool) {
    const TEXT: &str = "any row policy of this table does not cover its copy; users with SELECT_PRIV on the whole \
                        database can read all rows there";
    let table = format!("{database}.{table}");
    tracing::info!(table, copy, is_permanent, "{TEXT}");
}

impl Alter<'_> {
    /// Creates a database if it does not exist.
    ///
    /// # Errors
    /// Fails if the SQL statement fails.
    pub async fn ensure_database(self, database: &str) -> Result<(), SinkError> {
        let sql = format!("CREATE DATABASE IF NOT EXISTS {}", quote_name(database));
        self.client.port.create("creating a database", &sql, !database.is_ascii()).await
    }

    /// Creates a target table with this layout if it does not exist.
    ///
    /// # Errors
    /// Fails if the SQL statement fails, the cluster does not support the names, or the layout has
    /// [problems](TableLayout::problems).
    pub async fn create_table(self, target: &TargetTable, layout: &TableLayout) -> Result<(), SinkError> {
        let what = format!("creating {}.{}", target.database, target.table);
        let cluster = self.client.catalog().cluster().await?;
        let refused = cluster.refused_names(target).into_iter().map(|name| name.to_string());
        let refused: Vec<String> = refused.chain(layout.problems(target)).collect();
        if !refused.is_empty() {
            return Err(SinkError::config(format!("{what}: {}", refused.join("; "))));
        }
        let unicode = needs_unicode(target)
            || layout.indexes.iter().filter_map(|index| index_parts(index)).any(|(name, _)| !name.is_ascii());
        let mut prepared = layout.clone();
        prepared.properties.extend(self.client.flexible.property(target, &layout.properties, cluster));
        let mut created = self.client.port.create(&what, &prepared.create_sql(target, cluster), unicode).await;
        if prepared != *layout {
            created = match created {
                // The version number does not always show whether the cluster supports the table property for flexible
                // updates.
                Err(error) if !error.is_retryable() => {
                    self.client.port.create(&what, &layout.create_sql(target, cluster), unicode).await
                }
                Ok(()) => self.client.catalog().find_table(&target.database, &target.table).await.map(drop),
                other => other,
            };
        }
        created.map_err(|error| error.for_new_table(&layout.properties))?;
        self.restore_backslashes((&target.database, &target.table), &layout.comments).await;
        Ok(())
    }

    /// Creates the empty table `made` in the same database as `like`, with the same partitions, distribution and
    /// properties. If `target` is given, it defines the columns and key. Does nothing if `made` already exists.
    ///
    /// # Errors
    /// Fails if an SQL statement fails or `like` does not exist.
    pub async fn create_like(
        self,
        (database, like): (&str, &str),
        made: &str,
        target: Option<&TargetTable>,
    ) -> Result<(), SinkError> {
        let carried = Carried::default();
        self.create_shaped((database, like), made, target.map(|target| (target, &carried))).await
    }

    /// Creates the table that `target` defines, modelled on the existing table `like`. Does nothing if the new table
    /// exists.
    ///
    /// Comments, defaults, NOT NULL, indexes, partitions, distribution and properties are copied where they are
    /// compatible with the new columns. Anything that cannot be kept is logged.
    ///
    /// # Errors
    /// Fails if an SQL statement fails or `like` does not exist.
    pub async fn create_rebuilt(self, like: &str, target: &TargetTable, carried: &Carried) -> Result<(), SinkError> {
        self.create_shaped((&target.database, like), &target.table, Some((target, carried))).await
    }

    async fn create_shaped(
        self,
        (database, like): (&str, &str),
        made: &str,
        rebuilt: Option<(&TargetTable, &Carried)>,
    ) -> Result<(), SinkError> {
        let what = format!("creating {database}.{made} like {like}");
        if self.client.catalog().describe_table(database, made).await?.is_some() {
            return Ok(());
        }
        let Some(old) = self.client.catalog().definition(&what, database, like).await? else {
            return Err(SinkError::config(format!("{what} failed: its SHOW CREATE TABLE output has an unknown form")));
        };
        let cluster = self.client.catalog().cluster().await?;
        let partition = rebuilt.and_then(|(_, carried)| carried.partition.as_ref());
        let layout = rebuilt.and_then(|(target, carried)| Some((target, carried.layout.as_ref()?)));
        let buckets = match layout {
            Some((_, layout)) => {
                old.wanted_buckets(layout, &self.client.catalog().partition_sizes(database, like).await?)
            }
            None => None,
        };
        let adapt = |caution| {
            let (mut table, lost) = old.adapted(rebuilt, caution);
            table.omit_formats();
            partition.into_iter().for_each(|partition| table.partition_by(partition, cluster));
            if let Some((target, layout)) = layout {
                table.apply(layout, buckets, cluster);
                if let Some(property) = self
                    .client
                    .flexible
                    .property(target, table.properties(), cluster)
                    .filter(|_| caution == Caution::Usual)
                {
                    table.set_property(property);
                }
            }
            (table, lost)
        };
        let mut adapted = adapt(Caution::Usual);
        let mut cautious = Some(adapt(Caution::High)).filter(|cautious| *cautious != adapted);
        loop {
            let unicode = adapted.0.has_unicode_names() || !made.is_ascii();
            let Err(error) =
                self.client.port.create(&what, &adapted.0.create_sql(&name(database, made)), unicode).await
            else {
                break;
            };
            // The statement may have succeeded even though its reply was lost.
            if self.client.catalog().describe_table(database, made).await?.is_some() {
                break;
            }
            if error.is_retryable() || error.is_auth() {
                return Err(error);
            }

            if let Some(key) = adapted.0.omit_rejected_property(&error.server_text()) {
                adapted.1.push(format!("the property {key}, which Doris rejects"));
            } else {
                adapted = cautious.take().ok_or(error)?;
            }
        }
        self.restore_backslashes((database, made), &adapted.0.comments()).await;
        if rebuilt.is_some() {
            report_copy((database, like), made, false);
        }
        let lost = [adapted.1, self.attachments(database, like).await].concat();
        if !lost.is_empty() {
            tracing::warn!(
                table = format!("{database}.{like}"),
                lost = lost.join("; "),
                "the table that replaces this one cannot keep all of its definition; add these parts again if you need \
                 them"
            );
        }
        Ok(())
    }

    /// Lists a table's rollups and constraints, which its CREATE TABLE statement omits. The list is only reported, so
    /// errors are ignored.
    async fn attachments(self, database: &str, table: &str) -> Vec<String> {
        let mut all = Vec::new();
        if self.client.catalog().has_rollups(database, table).await.unwrap_or(false) {
            all.push("its rollups and synchronous materialized views".to_owned());
            self.client.remnants.add(Remnant::LostRollups { database: database.to_owned(), table: table.to_owned() });
        }
        let sql = format!("SHOW CONSTRAINTS FROM {}", name(database, table));
        if let Ok(found) = self.client.port.query("listing constraints", &sql).await {
            let text = |row, column| found.text(row, column).unwrap_or_default();
            all.extend(
                (0..found.len()).map(|i| format!("the constraint `{}` {}", text(i, "Name"), text(i, "Definition"))),
            );
        }
        all
    }
}
