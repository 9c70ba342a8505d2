//! Checks that target tables still have their columns. If a column was dropped or renamed in Doris, loads succeed and
//! its values are silently discarded. All tables of an epoch are therefore checked together, before its checkpoint is
//! written.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use millstream_doris_sink::SinkError;
use millstream_doris_sink::client::{DorisClient, NameSum};
use millstream_doris_sink::table::ExistingTable;
use tokio::time::timeout;

use crate::delivery::TargetNo;
use crate::error::{RunError, chain};
use crate::sink::doris::patience::TABLE_TIMEOUT;
use crate::sink::doris::retry::with_retries;
use crate::sink::doris::txn::unanswered;

/// After this many failures, an epoch's other optional tables stay unconfirmed without being asked.
const MAX_FAILURES: usize = 3;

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
    pub(crate) role: TableRole,
    pub(crate) database: String,
    pub(crate) table: String,
    /// The expected checksum of its column names.
    pub(crate) names: NameSum,
}

/// A table whose columns are not those that were expected.
#[derive(Clone, Debug)]
pub(crate) struct Changed {
    pub(crate) role: TableRole,
    /// Its current definition, or `None` if it was dropped.
    pub(crate) now: Option<ExistingTable>,
    /// The checksum of its column names, if Doris returned one.
    pub(crate) names: Option<NameSum>,
}

/// The result of a check. A table that is not listed is as expected.
#[derive(Debug, Default)]
pub(crate) struct Checked {
    pub(crate) changed: BTreeMap<TableRole, Changed>,
    /// The tables about which nothing is known, each with the reason.
    pub(crate) unconfirmed: BTreeMap<TableRole, String>,
    /// Why the columns could not be read. The tables were then only checked for existence.
    pub(crate) degraded: Option<String>,
}

impl Checked {
    pub(crate) fn failed(watched: &[Watched], error: &str) -> Self {
        Self { unconfirmed: watched.iter().map(|it| (it.role, unreadable(error))).collect(), ..Self::default() }
    }
}

pub(crate) fn unreadable(error: &str) -> String {
    format!("its table in Doris cannot be checked: {error}")
}

/// The answer to a request, or why there was none within `limit`.
pub(super) async fn within<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, SinkError>>,
) -> Result<T, String> {
    timeout(limit, Box::pin(request)).await.map_err(|_| "no response".to_owned())?.map_err(|e| chain(&e))
}

/// Checks the column names of all tables, then describes each table that differs. An `optional` table stays unconfirmed
/// if its statements fail or hang. All other tables are waited for.
pub(crate) async fn check_columns(
    client: &DorisClient,
    watched: &[Watched],
    optional: &BTreeSet<TableRole>,
) -> Result<Checked, RunError> {
    with_retries("synchronizing with the master FE", || client.catch_up()).await.map_err(unanswered)?;

    let tables: Vec<(&str, &str)> = watched.iter().map(|w| (w.database.as_str(), w.table.as_str())).collect();
    // The query for many tables needs a BE and may wait in a queue. DESC needs only the FE.
    let limit = TABLE_TIMEOUT.saturating_add(Duration::from_secs(tables.len() as u64 / 50));
    let found = within(limit, client.name_sums(&tables)).await.unwrap_or_else(|reason| {
        tracing::debug!(reason, "describing the tables one at a time");
        vec![None; watched.len()]
    });

    let mut checked = Checked::default();
    // The marker tables are last. Begin with them, so that an outage is waited for.
    for (Watched { role, database, table, names: expected }, names) in watched.iter().zip(found).rev() {
        if names == Some(*expected) {
            continue;
        }

        let describe = || client.describe_table(database, table);
        let answer = if !optional.contains(role) {
            Ok(with_retries(&format!("describing {database}.{table}"), describe).await.map_err(unanswered)?)
        } else if checked.unconfirmed.len() < MAX_FAILURES {
            within(TABLE_TIMEOUT, describe()).await
        } else {
            Err("the checks of other tables have failed".to_owned())
        };
        match answer {
            Ok(now) => drop(checked.changed.insert(*role, Changed { role: *role, now, names })),
            Err(reason) => drop(checked.unconfirmed.insert(*role, unreadable(&reason))),
        }
    }
    Ok(checked)
}
