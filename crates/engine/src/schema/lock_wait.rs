//! Limits how long a statement that opens a table waits for its metadata lock. The servers' default is a day or more.
//!
//! The limit is not set for the sessions that read table definitions, because `information_schema` silently omits a
//! table when it expires.

use millstream_wire::{Connection, Error, ResultSet};

/// Runs a query that waits at most two seconds for a table lock.
pub(crate) async fn query(connection: &mut Connection, statement: &str) -> Result<ResultSet, Error> {
    connection.execute("SET @ms_wait = @@SESSION.lock_wait_timeout, SESSION lock_wait_timeout = 2").await?;
    let rows = match connection.query_all(statement).await {
        Err(e) if !e.is_connection_usable() => return Err(e),
        rows => rows,
    };
    connection.execute("SET SESSION lock_wait_timeout = @ms_wait").await?;
    rows
}
