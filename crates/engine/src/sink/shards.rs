//! What the start and the lifecycle both do for one shard of a merged table.

use millstream_doris_sink::client::{Shard, StaleRows};
use millstream_doris_sink::merged::SHARD;
use millstream_doris_sink::{DorisClient, Mode, SinkError, TargetTable};

/// Removes the rows of a shard whose sequence numbers are at most `up_to`, and returns how many there were. Every load
/// with such numbers must be visible. A statement that Doris runs late removes no newer row.
pub(crate) async fn remove_rows(
    client: &DorisClient,
    (shard, mode): (Shard<'_>, Mode),
    up_to: i64,
    stale: StaleRows<'_>,
) -> Result<u64, SinkError> {
    match mode {
        Mode::Upsert => client.sweep_shard(shard, up_to, stale).await,
        Mode::Append => client.delete_shard_history(shard, (0, up_to)).await,
    }
}

/// Why a shard cannot be loaded into its merged table, and what to do about it.
pub(crate) fn does_not_fit(plan: &TargetTable, differences: &[String]) -> String {
    format!(
        "this shard does not fit the merged table {}.{}: {}. For another type, alter the column in Doris, or cast or \
         rename it with \"columns\" or \"rename\". For another key or mode, route the shard to another table",
        plan.database,
        plan.table,
        differences.join("; ")
    )
}

/// The message for a table in Doris that shards are routed to, and that is not a merged one.
pub(crate) fn not_merged(plan: &TargetTable) -> String {
    format!(
        "{}.{} already exists in Doris without the key column {SHARD}, so it cannot be a merged table. Drop it, or route \
         to a different table",
        plan.database, plan.table
    )
}
