//! Chooses the replicas of new tables, and reads those of existing ones.

use std::collections::BTreeSet;

use super::Catalog;
use super::name;
use crate::error::{Kind, SinkError};
use crate::replication::Replication;
use crate::response::Backend;
use crate::table::quote_name;

/// Doris' own default.
const DEFAULT_REPLICAS: u16 = 3;

impl Catalog<'_> {
    /// Chooses the replicas for a new table in `database`.
    ///
    /// The client's setting takes precedence over the database's. Without either, there is one replica per BE host, up
    /// to three. BEs that are down count too, because a table keeps its replica count when they return.
    ///
    /// # Errors
    /// Fails if Doris is unreachable or has no BE.
    pub async fn replication(self, database: &str) -> Result<Replication, SinkError> {
        if let Some(configured) = &self.client.replication {
            return Ok(configured.clone());
        }

        let object = format!("DATABASE {}", quote_name(database));
        let (shown, backends) = tokio::join!(
            Box::pin(self.shown_replication(&object, "Create Database")),
            Box::pin(self.registered_backends())
        );
        match shown {
            Ok(Some(inherited)) => return Ok(inherited),
            Err(error) if error.is_retryable() => return Err(error),
            // If the account cannot see the database, CREATE TABLE reports that later.
            _ => {}
        }
        let hosts: BTreeSet<String> = backends?.into_iter().map(|be| be.host).collect();
        if hosts.is_empty() {
            let what = "choosing the number of replicas".to_owned();
            let text = "the FE lists no BE".to_owned();
            return Err(SinkError::new(Kind::GaveUp { what, text }));
        }
        Ok(u16::try_from(hosts.len()).unwrap_or(u16::MAX).min(DEFAULT_REPLICAS).into())
    }

    /// The replica setting of a table. `None` if the table does not exist or shows none, as in decoupled mode.
    ///
    /// # Errors
    /// Fails if the SQL statement fails.
    pub async fn replication_of(self, database: &str, table: &str) -> Result<Option<Replication>, SinkError> {
        self.shown_replication(&format!("TABLE {}", name(database, table)), "Create Table").await
    }

    async fn shown_replication(self, object: &str, column: &str) -> Result<Option<Replication>, SinkError> {
        let shown =
            self.client.port.query_if_exists("reading the replica setting", &format!("SHOW CREATE {object}")).await?;
        Ok(shown.and_then(|shown| Replication::in_statement(shown.text(0, column)?)))
    }

    /// Lists all BEs, including those that are down.
    ///
    /// # Errors
    /// Fails if no FE answers.
    pub async fn registered_backends(self) -> Result<Vec<Backend>, SinkError> {
        let mut others = 1..self.client.frontends.len();
        loop {
            let frontend = self.client.frontend()?;
            match self.client.checks().backends_of(frontend, "/api/backends").await {
                Err(error) if error.is_retryable() && others.next().is_some() => self.client.skip_frontend(frontend),
                listed => return listed,
            }
        }
    }
}
