//! Asks the server for the keys at which a range is split between readers.

use millstream_wire::Connection;

use crate::key::{Key, KeyRange};
use crate::snapshot::ReadError;
use crate::snapshot::chunk::{ChunkTable, read_keys};
use crate::snapshot::sql::{Bounds, TableSql};

/// The fewest chunks in each part, by the server's estimate. InnoDB often estimates twice the real number of rows.
const CHUNKS_PER_PIECE: u64 = 2;

/// Estimates into how many parts a range is worth splitting. Returns 0 if the server has no estimate.
async fn worthwhile_pieces(
    connection: &mut Connection,
    table: ChunkTable<'_>,
    bounds: Bounds<'_>,
    chunk_rows: u64,
) -> Result<usize, ReadError> {
    let explain = table.sql.explain(bounds).map_err(|e| table.bad_key(e))?;
    let plan = match connection.query_all(&explain).await {
        // MySQL's hypergraph optimizer rejects this format. A problem of the table also fails its next chunk.
        Err(e) if e.server_error().is_some() && e.is_connection_usable() => return Ok(0),
        plan => plan.map_err(|e| ReadError::wire("estimating a range's rows", e))?,
    };

    let rows = plan.text(0, "rows").and_then(|rows| rows.parse::<u64>().ok()).unwrap_or(0);
    let pieces = rows.checked_div(chunk_rows.saturating_mul(CHUNKS_PER_PIECE)).unwrap_or(0);
    Ok(usize::try_from(pieces).unwrap_or(usize::MAX))
}

/// Finds existing keys that split a range into at most `pieces` parts. Empty if no such key is found, or if `chunk_rows`
/// is given and the range seems to have only a few chunks.
pub(super) async fn split_keys(
    connection: &mut Connection,
    table: ChunkTable<'_>,
    KeyRange { lo, hi }: KeyRange,
    mut pieces: usize,
    chunk_rows: Option<u64>,
) -> Result<Vec<Key>, ReadError> {
    if let Some(rows) = chunk_rows {
        pieces = pieces.min(worthwhile_pieces(connection, table, (lo.as_ref(), hi.as_ref()), rows).await?);
    }
    if pieces < 2 {
        return Ok(Vec::new());
    }
    let is_open = lo.is_none() || hi.is_none();
    let ends = if is_open { read_keys(connection, table, &table.sql.ends()).await? } else { Vec::new() };
    let first = lo.or_else(|| ends.iter().min().cloned());
    let last = hi.or_else(|| ends.into_iter().max());
    let Some(first) = first else { return Ok(Vec::new()) };
    let Some(last) = last else { return Ok(Vec::new()) };

    // If the keys are skewed, several points lie in one gap and find the same key. The near side of that gap ends a
    // denser range, which is split in its turn.
    let mut keys = Vec::new();
    for lookup in [TableSql::split_points, TableSql::gap_edges] {
        if let Some(statement) = lookup(table.sql, &first, &last, pieces).map_err(|e| table.bad_key(e))? {
            keys.extend(read_keys(connection, table, &statement).await?);
        }

        keys.sort_unstable();
        keys.dedup();
        keys.retain(|key| first < *key && *key < last);
        if keys.len() >= pieces.saturating_sub(1) {
            break;
        }
    }
    Ok(spread(keys, pieces))
}

/// Picks evenly spaced keys that split a range into `pieces` parts.
fn spread(keys: Vec<Key>, pieces: usize) -> Vec<Key> {
    let wanted = pieces.saturating_sub(1);
    if keys.len() <= wanted {
        return keys;
    }
    let at = |i: usize| i.saturating_mul(keys.len()).checked_div(pieces.max(1));
    (1..=wanted).filter_map(at).filter_map(|i| keys.get(i)).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_spread_evenly() {
        let keys = |n: u8| (0..n).map(|k| Key::from([k])).collect::<Vec<_>>();
        assert_eq!(spread(keys(2), 4), keys(2));
        assert_eq!(spread(keys(40), 4), [10, 20, 30].map(|k| Key::from([k])));
        assert_eq!(spread(keys(9), 1), Vec::new());
    }
}
