//! Sets up snapshot sessions, and reads watermarks and the server's identity over a connection.

use millstream_binlog::{GtidSet, Position};
use millstream_wire::statements::{self, Ask};
use millstream_wire::{Connection, Request, ServerVersion};

use crate::snapshot::ReadError;
pub use crate::snapshot::chunk::{ChunkRows, ChunkTable, read_chunk, read_key};
use crate::snapshot::dialect::ChunkReadMode;

pub(super) const GTID_EXECUTED: &str = "SELECT @@GLOBAL.gtid_executed";

/// Prepares a connection for reading chunks ([`ChunkReadMode::setup`]).
///
/// # Errors
/// The server rejects a statement, or the connection fails.
pub async fn session_setup(connection: &mut Connection, dialect: ChunkReadMode) -> Result<(), ReadError> {
    session_setup_before(connection, dialect, &[]).await
}

/// Like [`session_setup`], and pipelines the statements that the caller runs `next`.
pub(super) async fn session_setup_before(
    connection: &mut Connection,
    dialect: ChunkReadMode,
    next: &[&str],
) -> Result<(), ReadError> {
    let wire = |e| ReadError::wire("setting up a snapshot session", e);
    let setup = dialect.setup(connection.version());
    let requests = Vec::from_iter(setup.iter().map(String::as_str).chain(next.iter().copied()).map(Request::Query));
    connection.pipeline(&requests).await.map_err(wire)?;
    for statement in &setup {
        connection.execute(statement).await.map_err(wire)?;
    }
    Ok(())
}

/// Returns `@@GLOBAL.gtid_executed`: the transactions that are certain to be visible to statements that start after
/// this call.
///
/// # Errors
/// The connection fails, or the result is not a GTID set.
pub async fn low_watermark(connection: &mut Connection) -> Result<GtidSet, ReadError> {
    let text = scalar(connection, GTID_EXECUTED, "reading the low watermark").await?;
    text.parse().map_err(|_| ReadError::answer(GTID_EXECUTED, "did not return a GTID set"))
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
    scalar(connection, identity_statement(connection.version()), "reading the server's identity").await
}

pub(crate) fn identity_statement(version: ServerVersion) -> &'static str {
    if version.is_mariadb() {
        "SELECT CONCAT(@@GLOBAL.server_id, '@', @@GLOBAL.hostname, ':', @@GLOBAL.port)"
    } else {
        "SELECT @@GLOBAL.server_uuid"
    }
}

async fn scalar(
    connection: &mut Connection,
    statement: &'static str,
    during: &'static str,
) -> Result<String, ReadError> {
    let answer = connection.query_all(statement).await.map_err(|e| ReadError::wire(during, e))?;
    answer.scalar().map(str::to_owned).ok_or_else(|| ReadError::answer(statement, "returned no value"))
}
