//! Shortens the lock wait of statements that open one table. There may be many, and `LOCK TABLES` blocks them too.

use millstream_wire::{Connection, Error, Request, ResultSet};

const SHORTEN: &str = "SET @ms_wait = @@SESSION.lock_wait_timeout, SESSION lock_wait_timeout = 2";
const RESTORE: &str = "SET SESSION lock_wait_timeout = @ms_wait";

/// Runs a cheap query that waits at most two seconds for a table lock. If it has warnings, it runs a second time with the
/// session's usual lock wait.
pub(crate) async fn query(connection: &mut Connection, statement: &str) -> Result<ResultSet, Error> {
    connection.pipeline(&[SHORTEN, statement, RESTORE].map(Request::Query)).await?;
    scan(connection, statement).await
}

/// Like [`query`], for one that may read the whole table. It is not pipelined, so it runs only once.
pub(crate) async fn scan(connection: &mut Connection, statement: &str) -> Result<ResultSet, Error> {
    connection.execute(SHORTEN).await?;
    let rows = match connection.query_all(statement).await {
        Err(e) if !e.is_connection_usable() => return Err(e),
        rows => rows,
    };
    connection.execute(RESTORE).await?;
    rows
}
