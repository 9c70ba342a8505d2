//! At startup, commits or aborts a load of the last checkpoint that is still waiting for its commit.

use std::time::Duration;

use millstream_doris_sink::client::DorisClient;

use crate::error::{RunError, RunErrorKind};
use crate::sink::doris::txn::{commit, failed};

/// How long the other tables wait for it.
pub(crate) const PATIENCE: Duration = Duration::from_secs(10);

/// Commits it, or aborts it if Doris rejects the commit or does not commit it soon: then its rows come again from the source. An error says that it is to be
/// looked at again.
pub(crate) async fn finish(client: &DorisClient, database: &str, table: &str, txn: u64) -> Result<(), RunError> {
    match tokio::time::timeout(PATIENCE, commit(client, database, table, txn)).await {
        Ok(Err(e)) if e.kind() != RunErrorKind::Away => {
            tracing::warn!(reason = %e, "Doris rejected a commit; aborting it")
        }
        Ok(ended) => return ended,
        Err(_) => {}
    }
    let name = format!("{database}.{table}");
    client.abort(database, txn).await.map_err(|e| failed(&name, e))?;
    Err(RunError::away(format!("{name}: Doris did not commit transaction {txn}, so it was aborted")))
}
