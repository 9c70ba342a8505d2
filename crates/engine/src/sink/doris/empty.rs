//! Emptying a target so that a statement which Doris carries out late removes no later row.

use millstream_doris_sink::SinkError;
use millstream_doris_sink::client::{DorisClient, Right};

use crate::checkpoint::{Backend, Store, StoredTarget, TableNotes};
use crate::delivery::TableMode;
use crate::error::RunError;
use crate::sink::doris::txn::failed;
use crate::sink::sequence::Sequence;

/// A table's name as a part of other names, which have 64 bytes at most. FNV-1a: it must be the same in every release.
pub(crate) fn name_hash(table: &str) -> u64 {
    table.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |h, b| (h ^ u64::from(b)).wrapping_mul(0x100_0000_01b3))
}

/// Puts an empty table in the place of one of which no load is on its way.
pub(crate) async fn empty(client: &DorisClient, database: &str, table: &str) -> Result<(), SinkError> {
    client.empty_table(database, table, &format!("ms_empty_{:016x}_", name_hash(table))).await
}

/// The same before a table is read anew. An engine that nobody can supersede uses TRUNCATE where that keeps rollups, or is all that its
/// account may do.
pub(crate) async fn empty_for_snapshot(client: &DorisClient, database: &str, table: &str) -> Result<(), SinkError> {
    let has_rollups = client.has_rollups(database, table).await?;
    if !client.is_fenced()
        && (has_rollups || client.missing_grant(database, &[Right::Create, Right::Alter]).await?.is_some())
    {
        return client.truncate(database, table).await;
    }
    if has_rollups {
        tracing::warn!(
            table = format!("{database}.{table}"),
            "emptying drops the table's rollups and synchronous views; create them again"
        );
    }
    empty(client, database, table).await
}

/// Removes what a target holds of its table. What goes wrong is tried again from the state, which says that it is to be emptied.
pub(crate) async fn begin_anew<B: Backend>(
    client: &DorisClient,
    store: &mut Store<B>,
    (era, sequence): (u32, &Sequence),
    target: &StoredTarget,
) -> Result<(), RunError> {
    let ((database, table), source) = (&target.sink, (&*target.source.0, &*target.source.1));
    let (name, history_end) = (format!("{database}.{table}"), store.notes(source)?.history_end);
    let failed = |e| failed(&format!("emptying {name}"), e);
    if let Some(end) = history_end.filter(|_| target.mode == TableMode::Append) {
        for numbers in sequence.given_since(end) {
            client.empty_staging(database, table, numbers).await.map_err(failed)?;
        }
        tracing::info!(table = name, "emptied, but for the history of the table that had this name before");
        return Ok(());
    }
    if history_end.is_none() {
        store.note(era, source, TableNotes::emptied)?;
    }
    empty_for_snapshot(client, database, table).await.map_err(failed)?;
    tracing::info!(table = name, "emptied");
    Ok(())
}
