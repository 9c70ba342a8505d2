//! Removes rows of a target in bulk, in such a way that a statement which Doris runs late cannot remove newer rows.
//!
//! The loads of those rows must be visible, and none may be in progress. A load that was given up can still arrive, so
//! each function first waits for the table's [unanswered](super::saved::unanswered) loads.

#![allow(clippy::disallowed_methods, reason = "these functions take a permit")]

use millstream_doris_sink::internal::verify::{Layout, Session, SinkKey};
use millstream_doris_sink::internal::{Right, RowSet, Shard, report_copy};
use millstream_doris_sink::{DorisClient, Mode, SinkError};

use super::saved::unanswered::settle;
use crate::error::chain;
use crate::name::QualifiedName;
use crate::sink::removal::{FullPermit, Permit};
use crate::topology::names::{abandoned_name, dated_prefix, name_hash, rebuild_prefix, scratch_tag, scratch_tag_of};

/// Replaces a table that has no load in progress with an empty copy.
///
/// If Doris rejects that, falls back to TRUNCATE, but only if no standby can take over. If the permit protects some
/// rows, the table is swept instead.
pub(crate) async fn empty(
    client: &DorisClient,
    database: &str,
    table: &str,
    permit: Permit<'_>,
) -> Result<(), SinkError> {
    let Some(full) = permit.full() else {
        return sweep(client, RowSet::new((database, table), Mode::Upsert, None), permit).await.map(drop);
    };

    settle(client, database, table).await?;
    let prefix = format!("ms_empty_{:016x}_", name_hash(table));
    let removal = client.removal().erasing(full.erases());
    match removal.empty_table(database, table, &prefix).await {
        Err(e) if !e.is_retryable() && !client.ownership().is_fenced() => {
            tracing::warn!(
                table = format!("{database}.{table}"),
                reason = chain(&e),
                "cannot replace the table with an empty copy; using TRUNCATE"
            );
            removal.drop_leftovers(database, &prefix, "").await?;
            removal.truncate(database, table).await
        }
        other => other,
    }
}

/// Empties a table before a new snapshot. If no standby can take over, uses TRUNCATE when the table has rollups to
/// preserve, or when the account lacks the CREATE or ALTER privilege.
pub(crate) async fn empty_for_snapshot(
    client: &DorisClient,
    database: &str,
    table: &str,
    permit: Permit<'_>,
) -> Result<(), SinkError> {
    if let Some(full) = permit.full()
        && !client.ownership().is_fenced()
        && (client.catalog().has_rollups(database, table).await?
            || client.checks().missing_grant(database, &[Right::Create, Right::Alter]).await?.is_some())
    {
        settle(client, database, table).await?;
        return client.removal().erasing(full.erases()).truncate(database, table).await;
    }
    empty(client, database, table, permit).await
}

/// Deletes or marks rows, and returns how many there were.
pub(crate) async fn sweep(client: &DorisClient, rows: RowSet<'_>, permit: Permit<'_>) -> Result<u64, SinkError> {
    let RowSet { database, table, mode, .. } = rows;
    let rows = rows.after(permit.spared());
    settle(client, database, table).await?;

    let shard = rows.shard.map(|name| Shard::new((database, table), name));
    let last = match (rows.up_to, shard) {
        (Some(last), _) => Some(last),
        (None, Some(shard)) => client.sql().max_shard_sequence(shard, mode).await?,
        (None, None) => client.sql().max_sequence(database, table, mode).await?,
    };
    let Some(last) = last else { return Ok(0) };
    let numbers = (rows.after.map_or(0, |after| after.saturating_add(1)), last);
    match (mode, shard) {
        (Mode::Upsert, _) => client.removal().sweep(rows, last, permit.rows()).await,
        (Mode::Append, Some(shard)) => client.removal().delete_shard_history(shard, numbers).await,
        (Mode::Append, None) => client.removal().empty_staging(database, table, numbers).await.map(|()| 0),
    }
}

/// Deletes or marks the row of an upsert table that has this key and this sequence number.
pub(crate) async fn sweep_key(
    client: &DorisClient,
    table: &QualifiedName,
    layout: &Layout,
    key: &SinkKey,
    sequence: i64,
    permit: Permit<'_>,
) -> Result<(), SinkError> {
    if permit.spared() >= Some(sequence) {
        return Ok(());
    }
    client.removal().sweep_key(table.parts(), (layout, key), sequence, permit.rows()).await.map(drop)
}

/// Deletes a row with SQL, for a key that cannot be sent in a load.
pub(crate) async fn delete_key(
    session: &mut Session,
    layout: &Layout,
    key: &SinkKey,
    _: FullPermit,
) -> Result<(), SinkError> {
    session.delete(layout, key).await
}

/// Deletes the rows that meet all `terms`. A table that gets loads needs a term that limits the sequence numbers.
pub(crate) async fn delete_where(
    client: &DorisClient,
    table: &QualifiedName,
    terms: &[String],
    _: FullPermit,
) -> Result<(), SinkError> {
    settle(client, &table.database, &table.table).await?;
    client.removal().delete_where(&table.database, &table.table, terms).await
}

/// Drops the temporary tables of unfinished rebuilds of `table`, except the one named `but`. Users have never seen
/// their rows, so no removal `Permit` is needed.
pub(crate) async fn drop_unfinished(
    client: &DorisClient,
    pipeline: u64,
    table: &QualifiedName,
    but: &str,
) -> Result<(), SinkError> {
    let unfinished = client.catalog().tables(&table.database, &rebuild_prefix(pipeline, &table.table)).await?;
    for work_table in unfinished.iter().filter(|name| *name != but) {
        discard(client, pipeline, &table.database, work_table).await?;
    }
    Ok(())
}

/// Removes the work table of an abandoned rebuild. Only a temporary error is returned, and `status` reports a table that
/// remains.
pub(crate) async fn discard(
    client: &DorisClient,
    pipeline: u64,
    database: &str,
    work_table: &str,
) -> Result<(), SinkError> {
    match client.removal().discard_table(database, work_table, &abandoned_name(pipeline)).await {
        Err(e) if !e.is_retryable() => {
            tracing::warn!(
                table = format!("{database}.{work_table}"),
                reason = chain(&e),
                "cannot drop the table of an abandoned rebuild; `millstream status` names the table that remains"
            );
            Ok(())
        }
        other => other,
    }
}

/// What becomes of a table that is replaced.
#[derive(Clone, Copy)]
pub(crate) enum OldTable<'n> {
    Dropped(FullPermit),
    /// The old table is first renamed to this name, so the target's name briefly does not exist. An atomic swap is not
    /// used because it would be undone if Doris ran it twice.
    KeptAs(&'n str),
}

/// Replaces `table` with the table `new`, which is renamed to `table`.
pub(crate) async fn replace(
    client: &DorisClient,
    target: &QualifiedName,
    new: &str,
    old: OldTable<'_>,
) -> Result<(), SinkError> {
    let QualifiedName { database, table } = target;
    settle(client, database, table).await?;

    if let OldTable::KeptAs(dated) = old
        && client.catalog().describe_table(database, table).await?.is_some()
    {
        let is_permanent = true;
        report_copy(target.parts(), dated, is_permanent);
        client.removal().replace_table(database, dated, table).await?;
    }
    let erases = matches!(old, OldTable::Dropped(permit) if permit.erases());
    client.removal().erasing(erases).replace_table(database, table, new).await
}

/// Gives a target a dated name. Safe to repeat.
pub(crate) async fn give_dated_name(
    client: &DorisClient,
    target: &QualifiedName,
    dated: &str,
) -> Result<(), SinkError> {
    settle(client, &target.database, &target.table).await?;
    if client.catalog().describe_table(&target.database, dated).await?.is_none() {
        client.removal().replace_table(&target.database, dated, &target.table).await?;
    }
    Ok(())
}

/// If `dated` is that of a scratch table, drops the earlier dated tables with the same content. It must be complete.
pub(crate) async fn drop_older_scratch(
    client: &DorisClient,
    target: &QualifiedName,
    dated: &str,
) -> Result<(), SinkError> {
    let Some(tag) = scratch_tag_of(dated) else { return Ok(()) };
    let all = client.catalog().tables(&target.database, &dated_prefix(&target.table)).await?;
    let column_names = async |table: &str| {
        let found = client.catalog().describe_table(&target.database, table).await?;
        Ok::<_, SinkError>(Vec::from_iter(found.into_iter().flat_map(|it| it.columns).map(|it| it.name)))
    };

    for older in all.iter().filter(|name| name.len() == dated.len() && name.as_str() < dated) {
        // The copies of two sets of columns can have the same tag.
        let is_same = scratch_tag_of(older) == Some(tag)
            && (tag == scratch_tag(&target.table) || column_names(older).await? == column_names(dated).await?);
        if is_same {
            client.removal().supersede_table(&target.database, older, dated).await?;
        }
    }
    Ok(())
}

/// Drops the work table of an earlier attempt, whose rows are all in the table `new` or saved elsewhere.
pub(crate) async fn supersede(
    client: &DorisClient,
    earlier: &QualifiedName,
    new: &str,
    _: FullPermit,
) -> Result<(), SinkError> {
    client.removal().supersede_table(&earlier.database, &earlier.table, new).await
}

/// Like [`supersede`], for a table whose rows the source can supply again. It stays if the account cannot drop it.
pub(crate) async fn drop_if_allowed(
    client: &DorisClient,
    earlier: &QualifiedName,
    _: FullPermit,
) -> Result<(), SinkError> {
    client.removal().drop_if_allowed(&earlier.database, &earlier.table).await.map(drop)
}
