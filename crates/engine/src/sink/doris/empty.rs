//! Empties a target in such a way that a statement which Doris runs late cannot remove newer rows.

use millstream_doris_sink::client::{DorisClient, Right, StaleRows};
use millstream_doris_sink::{Mode, SinkError};

use crate::error::chain;
use crate::topology::names::name_hash;

/// Replaces a table that has no load in progress with an empty copy. If Doris rejects that, a process that no standby can
/// replace uses TRUNCATE.
pub(crate) async fn empty(client: &DorisClient, database: &str, table: &str) -> Result<(), SinkError> {
    let prefix = format!("ms_empty_{:016x}_", name_hash(table));
    match client.empty_table(database, table, &prefix).await {
        Err(e) if !e.is_retryable() && !client.is_fenced() => {
            tracing::warn!(
                table = format!("{database}.{table}"),
                reason = chain(&e),
                "cannot replace the table with an empty copy; using TRUNCATE"
            );
            client.drop_leftovers(database, &prefix, "").await?;
            client.truncate(database, table).await
        }
        other => other,
    }
}

/// The same before a new snapshot. A process that no standby can replace uses TRUNCATE where that keeps rollups, or is all
/// that its account may do.
pub(crate) async fn empty_for_snapshot(client: &DorisClient, database: &str, table: &str) -> Result<(), SinkError> {
    if !client.is_fenced()
        && (client.has_rollups(database, table).await?
            || client.missing_grant(database, &[Right::Create, Right::Alter]).await?.is_some())
    {
        return client.truncate(database, table).await;
    }
    empty(client, database, table).await
}

/// Deletes or marks all rows of an upsert table. Its loads must be visible, and none may be in progress.
pub(crate) async fn sweep_all(
    client: &DorisClient,
    (database, table): (&str, &str),
    rows: StaleRows<'_>,
) -> Result<(), SinkError> {
    let Some(last) = client.max_sequence(database, table, Mode::Upsert).await? else { return Ok(()) };
    client.sweep((database, table), last, rows).await.map(drop)
}
