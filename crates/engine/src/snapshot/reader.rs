//! Sets up snapshot sessions, and reads watermarks and the server's identity over a connection.

use millstream_binlog::{GtidSet, Position};
use millstream_wire::Connection;
use millstream_wire::statements::{self, Ask};

use crate::snapshot::ReadError;
pub use crate::snapshot::chunk::{ChunkRows, ChunkTable, read_chunk, read_key};
use crate::snapshot::dialect::ChunkReadMode;

/// Prepares a connection for reading chunks ([`ChunkReadMode::setup`]).
///
/// # Errors
/// The server rejects a statement, or the connection fails.
pub async fn session_setup(connection: &mut Connection, dialect: ChunkReadMode) -> Result<(), ReadError> {
    for statement in dialect.setup(connection.version()) {
        connection.execute(&statement).await.map_err(|e| ReadError::wire("setting up a snapshot session", e))?;
    }
    Ok(())
}

/// Returns `@@GLOBAL.gtid_executed`: the transactions that are certain to be visible to statements that start after
/// this call.
///
/// # Errors
/// The connection fails, or the result is not a GTID set.
pub async fn low_watermark(connection: &mut Connection) -> Result<GtidSet, ReadError> {
    const STATEMENT: &str = "SELECT @@GLOBAL.gtid_executed";
    let text = scalar(connection, STATEMENT, "reading the low watermark").await?;
    text.parse().map_err(|_| ReadError::answer(STATEMENT, "did not return a GTID set"))
}

/// Returns the end of the binlog. Earlier statements cannot have seen anything after this position.
///
/// # Errors
/// The connection fails, the REPLICATION CLIENT privilege is missing, or the binlog is disabled.
pub async fn high_watermark(connection: &mut Connection) -> Result<Position, ReadError> {
    let statement = statements::statement(Ask::BinlogStatus, connection.version());
    let status =
        connection.query_all(statement).await.map_err(|e| ReadError::wire("reading the current binlog position", e))?;
    let file = status.text(0, "File").filter(|file| !file.is_empty());
    let offset = status.text(0, "Position").and_then(|offset| offset.parse().ok());
    match (file, offset) {
        (Some(file), Some(offset)) => Ok(Position::new(file, offset)),
        _ => Err(ReadError::answer(statement, "returned no binlog position; check that log_bin is ON")),
    }
}

/// Returns the server's identity: `@@server_uuid`, or the `server_id`, host and port on MariaDB, which has no UUID.
///
/// # Errors
/// The connection fails, or the result is empty.
pub async fn server_identity(connection: &mut Connection) -> Result<String, ReadError> {
    let statement = if connection.version().is_mariadb() {
        "SELECT CONCAT(@@GLOBAL.server_id, '@', @@GLOBAL.hostname, ':', @@GLOBAL.port)"
    } else {
        "SELECT @@GLOBAL.server_uuid"
    };
    scalar(connection, statement, "reading the server's identity").await
}

async fn scalar(
    connection: &mut Connection,
    statement: &'static str,
    during: &'static str,
) -> Result<String, ReadError> {
    let answer = connection.query_all(statement).await.map_err(|e| ReadError::wire(during, e))?;
    answer.scalar().map(str::to_owned).ok_or_else(|| ReadError::answer(statement, "returned no value"))
}
