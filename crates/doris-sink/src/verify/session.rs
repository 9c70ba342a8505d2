//! A session in which every SELECT sees all loads that were visible before it began.

use std::sync::Arc;

use millstream_wire::Connection;
use tokio::time::Instant;

use super::dialect::Evaluate;
use super::{Dialect, Layout, RowHash, RowText, SinkKey, SinkRange, Sums};
use crate::client::sql::fresh::{Rows, SCAN_TIMEOUT, set};
use crate::client::{DorisClient, IDLE};
use crate::error::{Kind, SinkError};
use crate::table::SEQUENCE_COL;

const WHAT: &str = "comparing rows";

/// Keeps a scan from evicting other data from a BE's caches. `disable_file_cache` still reads the file cache of decoupled
/// mode, but marks what it adds as disposable.
const WITHOUT_CACHING: [&str; 3] =
    ["enable_page_cache = false", "disable_file_cache = true", "enable_condition_cache = false"];

/// A row of an upsert target.
#[derive(Clone, Debug)]
pub struct StoredRow<V> {
    /// Its key.
    pub key: SinkKey,
    /// Its sequence number.
    pub seq: Option<i64>,
    /// The row's text, or its hash.
    pub value: V,
}

/// One connection to the SQL port, opened when it is needed.
#[derive(Debug)]
pub struct Session {
    client: Arc<DorisClient>,
    /// The open connection, and the time of its last statement.
    connection: Option<(Connection, Instant)>,
    /// Detected again for each connection, because the cluster may have been upgraded.
    dialect: Option<Dialect>,
    /// Whether queries use only one thread of each BE.
    is_gentle: bool,
    fills_caches: bool,
}

/// SUM over no rows is NULL.
pub(super) fn number<N: core::str::FromStr + Default>(field: Option<&[u8]>) -> Option<N> {
    field.map_or_else(|| Some(N::default()), |text| str::from_utf8(text).ok()?.parse().ok())
}

/// The text of a row, from its [parts](Layout::row_parts).
fn joined(parts: &[Option<&[u8]>]) -> Option<RowText> {
    let mut text = Vec::new();
    for part in parts {
        text.extend_from_slice((*part)?);
    }
    Some(RowText(text))
}

pub(super) fn unreadable() -> SinkError {
    SinkError::new(Kind::Unexpected {
        what: WHAT.to_owned(),
        text: "the result does not have the requested columns".to_owned(),
    })
}

impl Evaluate for Session {
    async fn evaluate(&mut self, expressions: &[String]) -> Result<Vec<Option<String>>, SinkError> {
        let sql = format!("SELECT {} FROM numbers(\"number\"=\"1\")", expressions.join(", "));
        self.texts(&sql).await?.pop().ok_or_else(unreadable)
    }
}

impl Session {
    /// Creates a session. It does not connect yet.
    #[must_use]
    pub const fn new(client: Arc<DorisClient>) -> Self {
        Self { client, connection: None, dialect: None, is_gentle: true, fills_caches: true }
    }

    /// Creates a session for queries that replication waits for. They may use all threads of a BE.
    #[must_use]
    pub const fn urgent(client: Arc<DorisClient>) -> Self {
        Self { client, connection: None, dialect: None, is_gentle: false, fills_caches: true }
    }

    /// Creates a session for scans of whole tables. They do not evict the data of other queries from Doris' caches.
    #[must_use]
    pub const fn for_scans(client: Arc<DorisClient>) -> Self {
        Self { client, connection: None, dialect: None, is_gentle: true, fills_caches: false }
    }

    /// Whether it has a connection that was used recently enough to be used again.
    #[must_use]
    pub fn is_reusable(&self) -> bool {
        self.connection.as_ref().is_some_and(|(_, used)| used.elapsed() < IDLE)
    }

    /// Detects how the cluster prints values.
    ///
    /// # Errors
    /// Fails if Doris is unreachable or rejects a query.
    pub async fn dialect(&mut self) -> Result<Dialect, SinkError> {
        let dialect = match self.dialect.take() {
            Some(dialect) => dialect,
            None => Dialect::ask(self).await?,
        };
        Ok(self.dialect.insert(dialect).clone())
    }

    /// Returns a connection whose FE has caught up with the master.
    async fn synced(&mut self) -> Result<Connection, SinkError> {
        if let Some((mut connection, used)) = self.connection.take()
            && used.elapsed() < IDLE
            && connection.execute("SYNC").await.is_ok()
        {
            return Ok(connection);
        }
        self.dialect = None;
        let port = &self.client.port;
        let mut connection = port.fresh_session(WHAT, Rows::Live, SCAN_TIMEOUT).await?;
        if self.is_gentle {
            connection.execute("SET parallel_pipeline_task_num = 1").await.map_err(|e| port.error(WHAT, e))?;
        }
        if !self.fills_caches {
            for setting in WITHOUT_CACHING {
                // Older versions lack some of these variables.
                set(&mut connection, setting).await.map_err(|e| port.error(WHAT, e))?;
            }
        }
        Ok(connection)
    }

    pub(crate) async fn select<T>(
        &mut self,
        sql: &str,
        mut read: impl FnMut(&[Option<&[u8]>]) -> Option<T>,
    ) -> Result<Vec<T>, SinkError> {
        let mut connection = self.synced().await?;
        let failed = |e| self.client.port.error(WHAT, e);
        let mut all = Vec::new();
        let mut rows = connection.query(sql).await.map_err(failed)?;
        while let Some(row) = rows.next().await.map_err(failed)? {
            let fields: Vec<_> = row.texts().collect::<Result<_, _>>().map_err(|_| unreadable())?;
            all.push(read(&fields).ok_or_else(unreadable)?);
        }
        drop(rows);
        self.connection = Some((connection, Instant::now()));
        Ok(all)
    }

    /// Runs any statement, and returns its rows as text.
    pub async fn texts(&mut self, sql: &str) -> Result<Vec<Vec<Option<String>>>, SinkError> {
        let text = |field: &Option<&[u8]>| field.map(|text| String::from_utf8_lossy(text).into_owned());
        self.select(sql, |row| Some(row.iter().map(text).collect())).await
    }

    /// Counts the rows in a key range.
    ///
    /// # Errors
    /// Fails if Doris is unreachable or rejects the query. The same applies to the other query methods.
    pub async fn count(&mut self, layout: &Layout, range: &SinkRange) -> Result<u64, SinkError> {
        let sql = format!("SELECT COUNT(*) FROM {} WHERE {}", layout.table, layout.in_range(range));
        self.select(&sql, |row| number(*row.first()?)).await?.pop().ok_or_else(unreadable)
    }

    /// Counts the rows that [`Layout::only_where_null`] ignores.
    pub async fn count_marked(&mut self, layout: &Layout) -> Result<u64, SinkError> {
        let Some(marker) = &layout.marker else { return Ok(0) };
        let sql =
            format!("SELECT COUNT(*) FROM {} WHERE {}", layout.table, layout.in_shard(format!("{marker} IS NOT NULL")));
        self.select(&sql, |row| number(*row.first()?)).await?.pop().ok_or_else(unreadable)
    }

    /// Returns ascending keys that split the table into ranges of `rows` rows on average.
    pub async fn bounds(&mut self, layout: &Layout, rows: u64) -> Result<Vec<SinkKey>, SinkError> {
        let key = layout.key_expression();
        let chosen = layout.in_shard(format!("murmur_hash3_32({key}) % {rows} = 0"));
        let sql = format!("SELECT {key} FROM {} WHERE {chosen}", layout.table);
        let mut keys = self.select(&sql, |row| layout.read_key((*row.first()?)?)).await?;
        keys.sort_unstable();
        keys.dedup();
        Ok(keys)
    }

    /// Returns the highest key, or `None` if the table is empty.
    pub async fn last_key(&mut self, layout: &Layout) -> Result<Option<SinkKey>, SinkError> {
        let key = layout.key_expression();
        let all = layout.in_range(&SinkRange::default());
        let sql =
            format!("SELECT {key} FROM {} WHERE {all} ORDER BY {} LIMIT 1", layout.table, layout.key_descending());
        Ok(self.select(&sql, |row| layout.read_key((*row.first()?)?)).await?.pop())
    }

    /// Like [`sums`](Self::sums) of the whole table, for the [normalized](Layout::normalized) rows. Doris sends every row.
    pub async fn normalized_sums(&mut self, layout: &Layout) -> Result<Sums, SinkError> {
        self.sum_rows(layout, &SinkRange::default(), |row| layout.normalized(row).hash()).await
    }

    /// Sums the hashes of a range's rows, which Doris sends.
    async fn sum_rows(
        &mut self,
        layout: &Layout,
        range: &SinkRange,
        hash: impl Fn(&RowText) -> RowHash,
    ) -> Result<Sums, SinkError> {
        let parts = layout.row_parts().join(", ");
        let sql = format!("SELECT {parts} FROM {} WHERE {}", layout.table, layout.in_range(range));

        let mut sums = Sums::default();
        let add = |row: &[Option<&[u8]>]| {
            sums = sums.plus(Sums::of(hash(&joined(row)?)));
            Some(())
        };
        self.select(&sql, add).await?;
        Ok(sums)
    }

    /// Computes the row count and hash sums of a key range.
    pub async fn sums(&mut self, layout: &Layout, range: &SinkRange) -> Result<Sums, SinkError> {
        let Some(hash) = layout.hash_expression() else { return self.sum_rows(layout, range, RowText::hash).await };

        let [high, low] = [1, 17].map(|at| format!("SUM(CAST(CONV(SUBSTR(h,{at},15),16,10) AS LARGEINT))"));
        let table = &layout.table;
        let range = layout.in_range(range);
        let sql = format!("SELECT COUNT(*), {high}, {low} FROM (SELECT {hash} h FROM {table} WHERE {range}) x");
        let read = |row: &[Option<&[u8]>]| match *row {
            [rows, high, low] => Some(Sums([number(rows)?, number(high)?, number(low)?])),
            _ => None,
        };
        self.select(&sql, read).await?.pop().ok_or_else(unreadable)
    }

    /// Returns the first `limit` rows of a key range, each with its hash.
    pub async fn hashes(
        &mut self,
        layout: &Layout,
        range: &SinkRange,
        limit: usize,
    ) -> Result<Vec<StoredRow<RowHash>>, SinkError> {
        let which = format!("{} ORDER BY {} LIMIT {limit}", layout.in_range(range), layout.key_names());
        self.stored_hashes(layout, &which).await
    }

    /// Returns the first `limit` rows after the key `after` that match a [condition](Layout::has_values), each with its hash.
    pub async fn matching(
        &mut self,
        layout: &Layout,
        condition: &str,
        after: Option<SinkKey>,
        limit: usize,
    ) -> Result<Vec<StoredRow<RowHash>>, SinkError> {
        let range = layout.in_range(&SinkRange { lo: after, hi: None });
        let which = format!("({condition}) AND {range} ORDER BY {} LIMIT {limit}", layout.key_names());
        self.stored_hashes(layout, &which).await
    }

    /// Returns up to `limit` distinct values of a [quoted](Layout::quoted_name) text column, without NULL.
    pub async fn distinct(&mut self, layout: &Layout, column: &str, limit: usize) -> Result<Vec<String>, SinkError> {
        let rows =
            format!("{} WHERE {} AND {column} IS NOT NULL", layout.table, layout.in_range(&SinkRange::default()));
        let sql = format!("SELECT {column} FROM {rows} GROUP BY {column} LIMIT {limit}");
        self.select(&sql, |row| Some(String::from_utf8_lossy((*row.first()?)?).into_owned())).await
    }

    /// Returns up to `limit` rows that match a [condition](Layout::has_values).
    pub async fn matching_rows(
        &mut self,
        layout: &Layout,
        condition: &str,
        limit: usize,
    ) -> Result<Vec<StoredRow<RowText>>, SinkError> {
        let which = format!("({condition}) ORDER BY {} LIMIT {limit}", layout.key_names());
        self.stored(layout, &layout.row_parts(), &which, joined).await
    }

    /// Passes the key and the text of every row that matches a [condition](Layout::has_values) to `take`, in any order.
    pub async fn each_matching_row(
        &mut self,
        layout: &Layout,
        condition: &str,
        mut take: impl FnMut(SinkKey, RowText),
    ) -> Result<(), SinkError> {
        let key = layout.key_expression();
        let sql = format!("SELECT {key}, {} FROM {} WHERE {condition}", layout.row_parts().join(", "), layout.table);
        let read = |row: &[Option<&[u8]>]| {
            let [Some(key), parts @ ..] = row else { return None };
            take(layout.read_key(key)?, joined(parts)?);
            Some(())
        };
        self.select(&sql, read).await.map(drop)
    }

    /// Returns the rows with these keys. `keys` must not be empty.
    pub async fn rows(&mut self, layout: &Layout, keys: &[SinkKey]) -> Result<Vec<StoredRow<RowText>>, SinkError> {
        self.stored(layout, &layout.row_parts(), &layout.is_among(keys), joined).await
    }

    async fn stored_hashes(&mut self, layout: &Layout, which: &str) -> Result<Vec<StoredRow<RowHash>>, SinkError> {
        match layout.hash_expression() {
            Some(hash) => self.stored(layout, &[hash], which, |fields| RowHash::from_hex((*fields.first()?)?)).await,
            None => self.stored(layout, &layout.row_parts(), which, |parts| Some(joined(parts)?.hash())).await,
        }
    }

    async fn stored<V>(
        &mut self,
        layout: &Layout,
        values: &[String],
        which: &str,
        read: impl Fn(&[Option<&[u8]>]) -> Option<V>,
    ) -> Result<Vec<StoredRow<V>>, SinkError> {
        let sql = format!(
            "SELECT {}, `{SEQUENCE_COL}`, {} FROM {} WHERE {which}",
            layout.key_expression(),
            values.join(", "),
            layout.table
        );
        self.select(&sql, |row| {
            let [Some(key), seq, values @ ..] = row else { return None };
            Some(StoredRow { key: layout.read_key(key)?, seq: seq.and_then(|_| number(*seq)), value: read(values)? })
        })
        .await
    }

    /// Deletes a row with SQL, bypassing Stream Load. This is safe only for a key that no load can contain.
    pub async fn delete(&mut self, layout: &Layout, key: &SinkKey) -> Result<(), SinkError> {
        let selected = format!("{} WHERE {}", layout.table, layout.is_key(key));
        self.client.sql().delete_rows("deleting a row", &layout.database, &selected).await
    }
}
