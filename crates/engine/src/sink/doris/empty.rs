//! Removes rows of a target in bulk, in such a way that a statement which Doris runs late cannot remove newer rows.
//!
//! The loads of those rows must be visible, and none may be in progress.

use millstream_doris_sink::client::{DorisClient, Right, Shard};
use millstream_doris_sink::{Mode, SinkError};

use crate::error::chain;
use crate::sink::removal::{FullPermit, Permit};
use crate::topology::names::name_hash;

/// Replaces a table that has no load in progress with an empty copy. If Doris rejects that, a process that no standby can
/// replace uses TRUNCATE. If the permit spares rows, the table is swept instead.
pub(crate) async fn empty(
    client: &DorisClient,
    database: &str,
    table: &str,
    permit: Permit<'_>,
) -> Result<(), SinkError> {
    if permit.full().is_none() {
        return sweep_all(client, (database, table), permit).await;
    }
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
pub(crate) async fn empty_for_snapshot(
    client: &DorisClient,
    database: &str,
    table: &str,
    permit: Permit<'_>,
) -> Result<(), SinkError> {
    if permit.full().is_some()
        && !client.is_fenced()
        && (client.has_rollups(database, table).await?
            || client.missing_grant(database, &[Right::Create, Right::Alter]).await?.is_some())
    {
        return client.truncate(database, table).await;
    }
    empty(client, database, table, permit).await
}

/// Deletes or marks all rows of an upsert table.
pub(crate) async fn sweep_all(
    client: &DorisClient,
    (database, table): (&str, &str),
    permit: Permit<'_>,
) -> Result<(), SinkError> {
    let Some(last) = client.max_sequence(database, table, Mode::Upsert).await? else { return Ok(()) };
    sweep(client, (database, table), last, permit).await.map(drop)
}

/// The same for the rows whose sequence numbers are at most `up_to`. Returns how many there were.
pub(crate) async fn sweep(
    client: &DorisClient,
    table: (&str, &str),
    up_to: i64,
    permit: Permit<'_>,
) -> Result<u64, SinkError> {
    client.sweep(table, up_to, permit.rows()).await
}

/// Like [`sweep`], for one shard of a merged table.
pub(crate) async fn sweep_shard(
    client: &DorisClient,
    (shard, mode): (Shard<'_>, Mode),
    up_to: i64,
    permit: Permit<'_>,
) -> Result<u64, SinkError> {
    match mode {
        Mode::Upsert => client.sweep_shard(shard, up_to, permit.rows()).await,
        Mode::Append => client.delete_shard_history(shard, (0, up_to)).await,
    }
}

/// Like [`sweep_all`], for one shard of a merged table.
pub(crate) async fn empty_shard(
    client: &DorisClient,
    (shard, mode): (Shard<'_>, Mode),
    permit: Permit<'_>,
) -> Result<(), SinkError> {
    let Some(last) = client.max_shard_sequence(shard, mode).await? else { return Ok(()) };
    sweep_shard(client, (shard, mode), last, permit).await.map(drop)
}

/// What becomes of a table that is replaced.
#[derive(Clone, Copy)]
pub(crate) enum OldTable<'n> {
    Dropped(FullPermit),
    /// It gets this name first, so that for a moment neither table has its name. An atomic exchange would be undone if
    /// Doris ran it twice.
    KeptAs(&'n str),
}

/// Gives the name of `table` to the table `new`.
pub(crate) async fn replace(
    client: &DorisClient,
    (database, table): (&str, &str),
    new: &str,
    old: OldTable<'_>,
) -> Result<(), SinkError> {
    if let OldTable::KeptAs(dated) = old
        && client.describe_table(database, table).await?.is_some()
    {
        client.replace_table(database, dated, table).await?;
    }
    client.replace_table(database, table, new).await
}
