//! Cleans up after rebuilds, in the background: disposes of abandoned tables, and of changes that two histories have.

use std::time::Duration;

use millstream_doris_sink::internal::{APPEND_SEQ, RowSet};
use millstream_doris_sink::{DorisClient, Label, Mode, SinkError, TxnStatus};

use crate::checkpoint::{Leftover, Overlap, Rescue};
use crate::error::chain;
use crate::name::QualifiedName;
use crate::schema::shape::DELETED_AT;
use crate::sink::doris::empty::discard;
use crate::topology::names::pipeline_of;

const PAUSE: Duration = Duration::from_secs(1);

/// Drops a table, unless it has rows that exist nowhere else. Returns its name if it is kept.
///
/// `unseen` lists the loads of its database that may not be visible yet.
pub(crate) async fn dispose(
    client: &DorisClient,
    Leftover { table, rescue }: &Leftover,
    unseen: &[Label],
) -> Option<String> {
    // The swap of a later attempt may have removed it.
    if let Some(Rescue { dated, .. }) = rescue
        && is_missing(client, &table.database, &table.table).await
        && is_missing(client, &table.database, dated).await
    {
        return None;
    }

    while let Some(rescue) = rescue {
        match keep_as_dated(client, table, rescue, unseen).await {
            Ok(true) => return Some(rescue.dated.clone()),
            Ok(false) => break,
            Err(e) if e.is_retryable() => tokio::time::sleep(PAUSE).await,
            Err(e) => {
                tracing::warn!(%table, reason = chain(&e), "cannot give the table of an abandoned rebuild a dated name");
                return Some(table.table.to_string());
            }
        }
    }

    let pipeline = pipeline_of(&table.table).unwrap_or_default();
    while discard(client, pipeline, &table.database, &table.table).await.is_err() {
        tokio::time::sleep(PAUSE).await;
    }
    None
}

async fn is_missing(client: &DorisClient, database: &str, table: &str) -> bool {
    client.catalog().describe_table(database, table).await.is_ok_and(|found| found.is_none())
}

/// Renames the table unless the source can supply all its rows again. Returns whether the dated table exists. Safe to repeat.
#[allow(clippy::disallowed_methods, reason = "no table has the dated name, so none is replaced")]
async fn keep_as_dated(
    client: &DorisClient,
    QualifiedName { database, table }: &QualifiedName,
    rescue: &Rescue,
    unseen: &[Label],
) -> Result<bool, SinkError> {
    let Some(found) = client.catalog().describe_table(database, table).await? else {
        return Ok(client.catalog().describe_table(database, &rescue.dated).await?.is_some());
    };

    let has = |name: &str| found.columns.iter().any(|column| column.name == name);
    let all = RowSet::new((database, table), if has(APPEND_SEQ) { Mode::Append } else { Mode::Upsert }, None);
    let is_marked = format!("{DELETED_AT} IS NOT NULL");
    let rows = match all.mode {
        _ if !rescue.is_reproducible => all,
        Mode::Append => all.matching("_ms_op <> 'r'"),
        Mode::Upsert if has(DELETED_AT) => all.matching(&is_marked),
        Mode::Upsert => return Ok(false),
    };

    if let Some((original, fed_from)) = &rescue.original
        && client.catalog().describe_table(database, original).await?.is_some()
    {
        // A history that was emptied or created again has none of its earlier rows.
        let earlier = fed_from.filter(|_| all.mode.is_history()).map(|first| first.saturating_sub(1));
        if client.sql().has_any(RowSet::new((database, original), all.mode, None).up_to(earlier)).await? {
            return Ok(false);
        }
    }

    for label in unseen {
        while client.label_status(database, *label).await? == TxnStatus::Committed {
            tokio::time::sleep(PAUSE).await;
        }
    }
    if !client.sql().has_any(rows).await? {
        return Ok(false);
    }
    client.removal().replace_table(database, &rescue.dated, table).await?;
    Ok(true)
}

/// Deletes from a dated table the changes that the new history has too.
pub(crate) async fn remove_overlap(client: &DorisClient, dated: &QualifiedName, overlap: &Overlap) {
    let mut from = overlap.from;
    loop {
        match client.removal().delete_shared_changes((&dated.database, &dated.table), &overlap.history, from).await {
            Ok(Some(next)) => from = next,
            Ok(None) => return,
            Err(e) if e.is_retryable() => tokio::time::sleep(PAUSE).await,
            Err(e) => {
                return tracing::warn!(table = %dated, from_ms_seq = from, reason = chain(&e), "this table keeps changes that the new history has too");
            }
        }
    }
}
