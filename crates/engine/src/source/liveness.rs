//! Shows on the source whether a pipeline is running. Its binlog connection holds a named lock, which the server
//! releases when that connection ends.

use millstream_wire::{Connection, Error};

use super::scan::{ScanError, SourceServer};
use crate::error::RunError;
use crate::reason::StopReason;

/// How long to wait for a lock. The server notices a closed binlog connection, and releases its lock, only when it
/// sends a heartbeat.
const PATIENCE_SECONDS: u32 = 5;

/// The pipeline's two lock names. It uses the second if its previous connection still holds the first.
fn locks(pipeline: u64) -> [String; 2] {
    [0, 1].map(|n| format!("'millstream.{pipeline:016x}.{n}'"))
}

/// Acquires the pipeline's lock on `connection`. Does nothing if the server has no named locks.
pub(crate) async fn announce(connection: &mut Connection, pipeline: u64) -> Result<(), Error> {
    let [first, second] = locks(pipeline);
    match connection.execute(&format!("SELECT IF(GET_LOCK({first}, 0), 1, GET_LOCK({second}, 0))")).await {
        Err(e) if e.server_error().is_none() => Err(e),
        _ => Ok(()),
    }
}

/// Returns the id of the pipeline's binlog connection, or `None` if no connection holds its locks.
async fn reader_of(source: SourceServer<'_>, pipeline: u64) -> Result<Option<String>, ScanError> {
    let mut connection = source.connect().await?;
    let mut reader = None;
    for lock in locks(pipeline) {
        let sql = format!("SELECT IF(GET_LOCK({lock}, {PATIENCE_SECONDS}), NULL, IS_USED_LOCK({lock}))");
        match connection.query_all(&sql).await {
            Ok(rows) => reader = reader.or_else(|| rows.scalar().map(str::to_owned)),
            Err(e) if e.server_error().is_none() => return Err(e.into()),
            Err(_) => {}
        }
    }
    connection.close().await;
    Ok(reader)
}

/// Fails if `pipeline` is still running, so that a new pipeline does not take over its targets.
pub(crate) async fn require_ended(source: SourceServer<'_>, pipeline: u64) -> Result<(), RunError> {
    let reader = reader_of(source, pipeline).await.map_err(|e| {
        RunError::retryable(format!("cannot ask the source whether an earlier pipeline is running: {e}")).source_lost()
    })?;
    let Some(connection) = reader else { return Ok(()) };
    Err(StopReason::Claimed.refused(format!(
        "a pipeline with the same name and source is running with another state (id {pipeline:016x}, connection \
         {connection} of the source), and owns the targets. Check state.dir. To start over, stop that process first; \
         if its machine has failed, run `KILL {connection}` on the source"
    )))
}
