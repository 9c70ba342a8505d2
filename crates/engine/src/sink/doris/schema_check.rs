//! Checks that target tables still have their columns. If a column was dropped or renamed in Doris, loads succeed and
//! its values are silently discarded. All tables of an epoch are therefore checked together, before its checkpoint is
//! written.

use millstream_doris_sink::client::{DorisClient, NameSum};
use millstream_doris_sink::table::ExistingTable;

use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::sink::doris::retry::tried;
use crate::sink::doris::txn::unanswered;

/// The role of a checked table, which determines how a change to it is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TableRole {
    /// A target table.
    Target(TargetNo),
    /// The pipeline's marker table in a database. If its column name changes, another process has taken over.
    Mark,
}

/// A table to check.
#[derive(Clone, Debug)]
pub(crate) struct Watched {
    pub(crate) matter: TableRole,
    pub(crate) database: String,
    pub(crate) table: String,
    /// The expected checksum of its column names.
    pub(crate) names: NameSum,
}

/// A table whose columns are not those that were expected.
#[derive(Clone, Debug)]
pub(crate) struct Changed {
    pub(crate) matter: TableRole,
    /// Its current definition, or `None` if it was dropped.
    pub(crate) now: Option<ExistingTable>,
    /// The checksum of its column names, if Doris returned one.
    pub(crate) names: Option<NameSum>,
}

/// Checks the column names of all tables, then describes each table that differs.
pub(crate) async fn look(client: &DorisClient, watched: &[Watched]) -> Result<Vec<Changed>, RunError> {
    tried("synchronizing with the master FE", || client.catch_up()).await.map_err(unanswered)?;
    let tables: Vec<(&str, &str)> = watched.iter().map(|w| (w.database.as_str(), w.table.as_str())).collect();
    // The query for many tables needs a BE and may wait in a queue. DESC needs only the FE.
    let found = client.name_sums(&tables).await;
    let found = found.unwrap_or_else(|e| {
        tracing::debug!(reason = %e, "describing the tables one at a time");
        vec![None; watched.len()]
    });
    let mut changed = Vec::new();
    for (Watched { matter, database, table, names: expected }, names) in watched.iter().zip(found) {
        if names != Some(*expected) {
            let name = format!("{database}.{table}");
            let described = tried(&format!("describing {name}"), || client.describe_table(database, table)).await;
            changed.push(Changed { matter: *matter, now: described.map_err(unanswered)?, names });
        }
    }
    Ok(changed)
}
