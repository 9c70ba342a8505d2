//! The I/O layer of the snapshot: sets up sessions, and reads watermarks and chunks over a connection.

use millstream_binlog::{ColumnValue, GtidSet, Position, TableSchema};
use millstream_wire::statements::{self, Ask};
use millstream_wire::{Connection, Row, Value};

use crate::key::KeyCodec;
use crate::merge::{Covered, Key};
use crate::snapshot::ReadError;
use crate::snapshot::dialect::ChunkReadMode;
use crate::snapshot::sql::TableSql;
use crate::snapshot::values::{Mismatch, convert, select_values};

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

/// The rows of a chunk.
#[derive(Debug)]
pub struct ChunkRows {
    /// Encoded key and row, in key order.
    pub rows: Vec<(Key, Row)>,
    /// How much of the requested key range was read.
    pub covered: Covered,
    /// Bytes of all rows and keys.
    pub bytes: usize,
    /// Whether part of the result is unread. If so, drop the connection instead of reading the rest.
    pub abandon_connection: bool,
}

/// The memory overhead of a buffered row, in addition to its packet and key.
pub(crate) const ROW_OVERHEAD: usize = 96;

/// The table that a chunk is read from.
#[derive(Clone, Copy, Debug)]
pub struct ChunkTable<'t> {
    /// The table.
    pub schema: &'t TableSchema,
    /// The table's key codec.
    pub codec: &'t KeyCodec,
    /// The table's SQL statements.
    pub sql: &'t TableSql,
    /// How chunks are read.
    pub dialect: ChunkReadMode,
}

/// Reads the rows of (low, high] in key order. Stops after `limit_rows` rows or once the rows reach `limit_bytes`, but
/// reads at least one row if there is one.
///
/// # Errors
/// The connection fails, a row does not match the schema, or the keys are out of order.
pub async fn read_chunk(
    connection: &mut Connection,
    table: ChunkTable<'_>,
    low: Option<&Key>,
    high: Option<&Key>,
    limit_rows: u64,
    limit_bytes: usize,
) -> Result<ChunkRows, ReadError> {
    const DURING: &str = "reading a chunk";
    let ChunkTable { schema, codec, sql, dialect } = table;
    let name = || format!("{}.{}", schema.database, schema.table);
    let end = match sql.end_of_chunk(low, high, limit_rows).map_err(|e| ReadError::key(name(), e))? {
        Some(statement) => read_key(connection, table, &statement).await?,
        None => None,
    };
    let high = end.as_ref().or(high);
    let mut text = sql.chunk(low, high, limit_rows).map_err(|e| ReadError::key(name(), e))?;
    text.push_str(dialect.suffix(connection.version()));
    let statement = connection.prepare(&text).await.map_err(|e| ReadError::wire(DURING, e))?;
    let mut result = connection.execute_statement(&statement, &[]).await.map_err(|e| ReadError::wire(DURING, e))?;
    let mut rows: Vec<(Key, Row)> = Vec::new();
    let mut bytes = 0_usize;
    let mut key = Vec::new();
    let mut cut_by_bytes = false;
    while let Some(row) = result.next().await.map_err(|e| ReadError::wire(DURING, e))? {
        key.clear();
        encode_key(schema, codec, &row, &mut key)?;
        let above = rows.last().map_or(low, |(last, _)| Some(last));
        if above.is_some_and(|above| above.order() >= key.as_slice())
            || high.is_some_and(|high| high.order() < key.as_slice())
        {
            return Err(ReadError::order(name()));
        }
        bytes = bytes.saturating_add(row.packet().len()).saturating_add(key.len()).saturating_add(ROW_OVERHEAD);
        rows.push((key.as_slice().into(), row));
        if bytes >= limit_bytes {
            cut_by_bytes = true;
            break;
        }
    }
    let full = u64::try_from(rows.len()).unwrap_or(u64::MAX) >= limit_rows;
    let covered = match rows.last() {
        Some((last, row)) if full || cut_by_bytes => {
            let mut parts = KeyParts::new(schema);
            let parts = parts.read(schema, row).ok().map(|()| parts);
            Covered::UpTo(codec.bound(last, |ordinal| parts.as_ref().and_then(|p| p.get(ordinal))))
        }
        _ => end.map_or(Covered::ToEnd, Covered::UpTo),
    };
    sql.found(u64::try_from(rows.len()).unwrap_or(u64::MAX), limit_rows);
    // If the row limit was reached, only the end-of-result packet remains, so the connection can be reused.
    let abandon_connection = cut_by_bytes && !full;
    if !abandon_connection {
        connection.close_statement(statement).await.map_err(|e| ReadError::wire(DURING, e))?;
    }
    Ok(ChunkRows { rows, covered, bytes, abandon_connection })
}

/// MySQL's limit of columns in a key.
const MAX_KEY_COLUMNS: usize = 16;

/// Encodes the key of a row, and checks every value against the catalog: after this, [`select_values`] of the row gives no
/// error.
fn encode_key(schema: &TableSchema, codec: &KeyCodec, row: &Row, key: &mut Vec<u8>) -> Result<(), ReadError> {
    let name = || format!("{}.{}", schema.database, schema.table);
    let mut parts = KeyParts::new(schema);
    parts.read(schema, row).map_err(|Mismatch { ordinal, what }| {
        ReadError::value(name(), schema.columns.get(ordinal).map_or("", |c| c.name.as_str()), what)
    })?;
    // Parse collation weights lazily, because most keys have none.
    let mut weights = None;
    let weight = |_, _: &[u8]| match weights.get_or_insert_with(|| row.values().skip(schema.columns.len())).next() {
        Some(Ok(Value::Bytes(weight))) => Some(weight),
        _ => None,
    };
    codec.encode(|ordinal| parts.get(ordinal), weight, key).map_err(|e| ReadError::key(name(), e))
}

/// The values of a row's key columns.
struct KeyParts<'r> {
    key: &'r [usize],
    values: [Option<ColumnValue<'r>>; MAX_KEY_COLUMNS],
}

impl<'r> KeyParts<'r> {
    fn new(schema: &'r TableSchema) -> Self {
        Self { key: &schema.key, values: [None; MAX_KEY_COLUMNS] }
    }

    /// Checks all values of a row and keeps those of the key. It works in place, because `Self` is large.
    #[inline]
    fn read(&mut self, schema: &'r TableSchema, row: &'r Row) -> Result<(), Mismatch> {
        for (ordinal, value) in select_values(schema, row).enumerate() {
            let value = value?;
            for (slot, part) in self.values.iter_mut().zip(self.key) {
                if *part == ordinal {
                    *slot = Some(value);
                }
            }
        }
        Ok(())
    }

    fn get(&self, ordinal: usize) -> Option<ColumnValue<'r>> {
        self.values.iter().zip(self.key).find(|(_, k)| **k == ordinal).and_then(|(v, _)| *v)
    }
}

/// Runs a statement from [`TableSql::first`], [`TableSql::last`] or `TableSql::dives`, and returns the selected key as
/// a bound. Returns `None` if there is no row.
///
/// # Errors
/// As [`read_chunk`].
pub async fn read_key(
    connection: &mut Connection,
    table: ChunkTable<'_>,
    statement: &str,
) -> Result<Option<Key>, ReadError> {
    const DURING: &str = "looking up a chunk boundary";
    let ChunkTable { schema, codec, .. } = table;
    let name = || format!("{}.{}", schema.database, schema.table);
    let statement = connection.prepare(statement).await.map_err(|e| ReadError::wire(DURING, e))?;
    let mut rows = connection.execute_statement(&statement, &[]).await.map_err(|e| ReadError::wire(DURING, e))?;
    let mut found = None;
    while let Some(row) = rows.next().await.map_err(|e| ReadError::wire(DURING, e))? {
        let mut parts: Vec<(usize, ColumnValue<'_>)> = Vec::new();
        for (ordinal, value) in codec.ordinals().zip(row.values()) {
            let column = schema.columns.get(ordinal);
            let part = column.zip(value.ok()).and_then(|(column, value)| convert(column, value));
            let part = part.ok_or_else(|| {
                ReadError::value(
                    name(),
                    column.map_or("", |c| c.name.as_str()),
                    "the value does not match the column type",
                )
            })?;
            parts.push((ordinal, part));
        }
        let mut weights = row.values().skip(codec.ordinals().len());
        let weight = |_, _: &[u8]| match weights.next() {
            Some(Ok(Value::Bytes(weight))) => Some(weight),
            _ => None,
        };
        let value = |ordinal: usize| parts.iter().find(|(i, _)| *i == ordinal).map(|(_, v)| *v);
        let mut order = Vec::new();
        codec.encode(value, weight, &mut order).map_err(|e| ReadError::key(name(), e))?;
        found = Some(codec.bound(&order, value));
    }
    connection.close_statement(statement).await.map_err(|e| ReadError::wire(DURING, e))?;
    Ok(found)
}
