//! Empties a target in such a way that a statement which Doris runs late cannot remove newer rows.

use millstream_doris_sink::SinkError;
use millstream_doris_sink::client::{DorisClient, Right};

use crate::topology::names::name_hash;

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
            "emptying the table drops its rollups and synchronous materialized views; create them again"
        );
    }
    empty(client, database, table).await
}
