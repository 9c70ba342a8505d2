//! The statements of a full table scan: takes the lock under which the snapshot starts, and reads the rows.

use millstream_binlog::{Position, TableSchema};
use millstream_wire::{Connection, Row, Rows};

use crate::snapshot::ReadError;
use crate::snapshot::dialect::{ChunkReadMode, READER_PATIENCE};
use crate::snapshot::reader::{high_watermark, session_setup};
use crate::snapshot::sql::TableSql;
use crate::snapshot::values::{Mismatch, has_matching_types, select_values};

/// The lock wait timeout, in seconds. Writers to the table are blocked while the lock request waits.
pub(crate) const LOCK_PATIENCE: u32 = 2;
/// The seconds after which the server ends a scan whose client has disappeared. It is longer than for a chunk, because
/// the scan must then start again.
const SCAN_PATIENCE: u32 = 60;

/// Prepares a connection for locking tables. With autocommit off, `LOCK TABLES` also takes an InnoDB table lock, which
/// waits for open and prepared transactions that changed the table. On MySQL 5.6, where the server's own lock covers
/// only single statements, nothing else waits for them.
///
/// # Errors
/// The server rejects the statement, or the connection fails.
pub(crate) async fn lock_setup(connection: &mut Connection) -> Result<(), ReadError> {
    let statement = format!(
        "SET SESSION autocommit = 0, innodb_table_locks = 1, lock_wait_timeout = {LOCK_PATIENCE}, \
         innodb_lock_wait_timeout = {LOCK_PATIENCE}, wait_timeout = {READER_PATIENCE}, \
         net_write_timeout = {READER_PATIENCE}"
    );
    run(connection, &statement, "setting up a session to lock a table").await
}

/// Prepares a connection for a full table scan.
///
/// # Errors
/// As [`lock_setup`].
pub(crate) async fn read_setup(connection: &mut Connection) -> Result<(), ReadError> {
    // Reuse the session settings of `ExecutedSet`, which give non-locking, repeatable reads.
    session_setup(connection, ChunkReadMode::ExecutedSet).await?;
    limit_waits(connection).await
}

/// Sets the timeouts of a scan. It must not wait long for its metadata lock: it may be queued behind an ALTER that waits
/// for the scan's own table lock, and the server cannot see that deadlock.
pub(crate) async fn limit_waits(connection: &mut Connection) -> Result<(), ReadError> {
    let statement = format!(
        "SET SESSION lock_wait_timeout = 1, net_write_timeout = {SCAN_PATIENCE}, wait_timeout = {SCAN_PATIENCE}"
    );
    run(connection, &statement, "setting up a session to scan a table").await
}

/// Waits for the table's current writers, and blocks new ones.
///
/// # Errors
/// The lock wait times out ([`ReadError::is_locked`]), a privilege is missing, or the connection fails.
pub(crate) async fn lock(connection: &mut Connection, sql: &TableSql) -> Result<(), ReadError> {
    run(connection, &format!("LOCK TABLES {} READ", sql.table()), "locking a table").await
}

/// Releases the lock. Success confirms that the lock was held the whole time, because it would have ended with its
/// session.
///
/// # Errors
/// The connection fails, or had already failed.
pub(crate) async fn unlock(connection: &mut Connection) -> Result<(), ReadError> {
    run(connection, "UNLOCK TABLES", "unlocking a table").await?;
    // InnoDB's own lock ends with the transaction.
    run(connection, "COMMIT", "unlocking a table").await
}

/// Starts the snapshot on `reader` while `locker` holds the lock, and returns the end of the binlog. The snapshot
/// contains exactly the table's changes at or before that position. The table cannot be altered until the snapshot
/// ends.
///
/// # Errors
/// A connection fails, or a privilege is missing.
pub(crate) async fn begin(
    locker: &mut Connection,
    reader: &mut Connection,
    sql: &TableSql,
) -> Result<Position, ReadError> {
    const DURING: &str = "opening a snapshot";
    run(reader, "START TRANSACTION WITH CONSISTENT SNAPSHOT", DURING).await?;
    run(reader, &sql.none(), DURING).await?;
    high_watermark(locker).await
}

async fn run(connection: &mut Connection, statement: &str, during: &'static str) -> Result<(), ReadError> {
    connection.execute(statement).await.map(drop).map_err(|e| ReadError::wire(during, e))
}

/// Reads rows until `limit_rows` or `limit_bytes` is reached. Returns the rows, their size in bytes, and whether they
/// are the last ones.
///
/// # Errors
/// The connection fails, or a row does not match the schema.
pub(crate) async fn next_rows(
    rows: &mut Rows<'_>,
    schema: &TableSchema,
    limit_rows: u64,
    limit_bytes: usize,
) -> Result<(Vec<Row>, usize, bool), ReadError> {
    let needs_check = !has_matching_types(schema, rows.columns());
    let mut some = Vec::new();
    let mut bytes = 0_usize;
    while u64::try_from(some.len()).unwrap_or(u64::MAX) < limit_rows && bytes < limit_bytes {
        let Some(row) = rows.next().await.map_err(|e| ReadError::wire("reading a table", e))? else {
            return Ok((some, bytes, true));
        };
        if needs_check {
            check(schema, &row)?;
        }
        bytes = bytes.saturating_add(row.packet().len()).saturating_add(crate::snapshot::chunk::ROW_OVERHEAD);
        some.push(row);
    }
    Ok((some, bytes, false))
}

/// Checks that every value matches its column type, where the types of the result do not show that.
fn check(schema: &TableSchema, row: &Row) -> Result<(), ReadError> {
    match select_values(schema, row).find_map(Result::err) {
        None => Ok(()),
        Some(Mismatch { ordinal, what }) => {
            let column = schema.columns.get(ordinal).map_or("", |c| c.name.as_str());
            Err(ReadError::value(format!("{}.{}", schema.database, schema.table), column, what))
        }
    }
}
