//! Sessions for reads that must not be stale. They see every load that was visible before they began.

use core::time::Duration;

use millstream_wire::{Connection, Error, ResultSet};
use tokio::time::Instant;

use super::{READ_TIMEOUT, Sql, SqlPort, SqlResult, is_missing};
use crate::mutex::lock;
use crate::sql_error::SqlFailure;

/// The timeout of a statement that may scan a whole table.
pub(crate) const SCAN_TIMEOUT: Duration = Duration::from_secs(1800);

/// Disables caches, and overrides global settings that could affect results.
const SETTINGS: [&str; 6] = [
    "enable_sql_cache = false",
    "enable_query_cache = false",
    // An asynchronous materialized view may be stale during its grace period.
    "enable_materialized_view_rewrite = false",
    "skip_missing_version = false",
    "enable_strict_cast = false",
    "sql_select_limit = 9223372036854775807",
];

/// Disables the caches of decoupled mode, which `SYNC` does not refresh.
const NOT_FORWARDED: [&str; 4] = [
    "query_freshness_tolerance_ms = -1",
    "enable_prefer_cached_rowset = false",
    "cloud_partition_version_cache_ttl_ms = 0",
    "cloud_table_version_cache_ttl_ms = 0",
];

/// Which rows of a merge-on-write table a query sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rows {
    Live,
    /// The live rows, and also the delete markers that compaction has not removed yet.
    WithDeleted,
}

/// Applies session settings. Returns `false` if the FE does not have one of them.
pub(crate) async fn set(session: &mut Connection, settings: &str) -> Result<bool, Error> {
    match session.execute(&format!("SET {settings}")).await {
        Err(e) if e.server_error().is_some_and(|e| SqlFailure::of(&e.message) == SqlFailure::Rejected) => Ok(false),
        result => result.map(|_| true),
    }
}

/// The setting that an error names first. Doris suggests similar variables after it.
fn first_named(message: &str, settings: &[&str]) -> Option<usize> {
    let place = |setting: &&str| message.find(setting.split(' ').next()?);
    settings.iter().enumerate().filter_map(|(at, setting)| Some((place(setting)?, at))).min().map(|(_, at)| at)
}

impl Sql<'_> {
    /// Logs in for a read of a small table that follows within a second. That read reports any failure.
    pub async fn prepare_spare_session(self) {
        let port = &self.client.port;
        let session = match port.idle.fresh.take() {
            Some((session, ())) => Ok(session),
            None => port.uncached_session("opening a session", Rows::Live, READ_TIMEOUT).await,
        };
        if let Ok(session) = session {
            port.keep_spare(session);
        }
    }

    /// The hint that keeps the SELECT of an INSERT fresh in decoupled mode. A follower forwards the statement to the
    /// master without these session settings.
    pub(crate) async fn fresh_hint(self, what: &str, session: &mut Connection) -> SqlResult<String> {
        let mut supported = Vec::new();
        if self.client.catalog().cluster().await?.is_cloud() {
            for setting in NOT_FORWARDED {
                let is_known = set(session, setting).await.map_err(|error| self.client.port.error(what, error))?;
                supported.extend(is_known.then_some(setting));
            }
        }
        Ok(if supported.is_empty() { String::new() } else { format!("/*+ SET_VAR({}) */ ", supported.join(", ")) })
    }
}

impl SqlPort {
    /// Opens a session that sees all visible loads. Send `SYNC` before reusing it later.
    pub(crate) async fn fresh_session(&self, what: &str, rows: Rows, timeout: Duration) -> SqlResult<Connection> {
        let mut session = self.uncached_session(what, rows, timeout).await?;
        session.execute("SYNC").await.map_err(|error| self.error(what, error))?;
        Ok(session)
    }

    async fn uncached_session(&self, what: &str, rows: Rows, timeout: Duration) -> SqlResult<Connection> {
        let mut session = self.session(what, timeout).await?;
        let own = format!("show_hidden_columns = {}, query_timeout = {}", rows == Rows::WithDeleted, timeout.as_secs());
        self.disable_caches(&mut session, &own).await.map_err(|error| self.error(what, error))?;
        Ok(session)
    }

    /// Also applies the `own` settings of the session. One unknown variable fails a whole SET, so the first session finds
    /// out which ones this version has.
    async fn disable_caches(&self, session: &mut Connection, own: &str) -> Result<(), Error> {
        let known = lock(&self.read_settings).clone();
        let mut settings = known.unwrap_or_else(|| [SETTINGS.as_slice(), &NOT_FORWARDED].concat());

        while let Err(error) =
            session.execute(&format!("SET {}", [&settings, [own].as_slice()].concat().join(", "))).await
        {
            let message = error.server_error().map(|error| error.message.as_str());
            let Some(unknown) = message.and_then(|message| first_named(message, &settings)) else { return Err(error) };
            settings.remove(unknown);
        }
        *lock(&self.read_settings) = Some(settings);
        Ok(())
    }

    /// A fresh session for statements on small tables. Pass it to [`Self::keep_spare`] afterwards.
    pub(crate) async fn spare_session(&self, what: &str) -> SqlResult<Connection> {
        if let Some((mut session, ())) = self.idle.fresh.take()
            && session.execute("SYNC").await.is_ok()
        {
            return Ok(session);
        }
        self.fresh_session(what, Rows::Live, READ_TIMEOUT).await
    }

    /// Closes the session, unless another statement needs it soon.
    pub(crate) fn keep_spare(&self, session: Connection) {
        self.idle.fresh.keep(session, (), Instant::now());
    }

    /// Runs one query that may scan a table.
    pub(crate) async fn read(&self, what: &str, rows: Rows, sql: &str) -> SqlResult<ResultSet> {
        let mut session = self.fresh_session(what, rows, SCAN_TIMEOUT).await?;
        let result = session.query_all(sql).await;
        session.close().await;
        result.map_err(|error| self.refused(sql, what, error))
    }

    /// Runs one query on a small table. Returns `None` if the table does not exist.
    pub(crate) async fn read_if_exists(&self, what: &str, sql: &str) -> SqlResult<Option<ResultSet>> {
        let mut session = self.spare_session(what).await?;
        let found = match session.query_all(sql).await {
            Err(error) if is_missing(&error) => None,
            result => Some(result.map_err(|error| self.refused(sql, what, error))?),
        };
        self.keep_spare(session);
        Ok(found)
    }
}
