//! Opens the captured MEMORY tables after each restart of the source, so that the source logs that they are empty.

use std::sync::Arc;
use std::time::Duration;

use crate::pipeline::add_table::TablePreparer;
use crate::schema::catalog::{self, CatalogError};
use crate::schema::storage;

/// The interval of pings, and of attempts to connect.
const INTERVAL: Duration = Duration::from_secs(2);

/// Runs until it is cancelled. A restart is noticed as the end of an idle connection.
pub(crate) async fn watch(preparer: Arc<TablePreparer>) -> ! {
    loop {
        if let Err(e) = Box::pin(open_and_wait(&preparer)).await {
            tracing::debug!(reason = %e, "the connection that watches MEMORY tables has ended");
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

async fn open_and_wait(preparer: &TablePreparer) -> Result<(), CatalogError> {
    let mut connection = crate::connect::connect(&preparer.connect).await?;
    for (database, table) in
        catalog::memory_tables(&mut connection, &preparer.config.source.tables, preparer.case).await?
    {
        storage::open(&mut connection, &database, &table).await?;
    }
    loop {
        tokio::time::sleep(INTERVAL).await;
        connection.execute("DO 0").await?;
    }
}
