//! Access to the FE's SQL port, for what the HTTP API does not provide. It is a thin layer over `millstream_wire`, plus
//! parsers for Doris' output.

pub(crate) mod copy;
pub(crate) mod fresh;
pub(crate) mod idle;
pub(crate) mod key_ranges;
pub(crate) mod optional;
pub(crate) mod queries;
pub(crate) mod sessions;
pub(crate) mod shards;
pub(crate) mod write;

use core::time::Duration;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Once};

use millstream_wire::{ConnectOptions, Connection, Error, ResultSet};
use tokio::time::Instant;

use self::idle::IdleSessions;
use self::sessions::Sessions;
use super::DorisClient;
use super::endpoint::host_port;
use super::{ClientOptions, IDLE, SQL_PORT};
use crate::classify::{FatalCause, says};
use crate::cluster::Cluster;
use crate::error::{Kind, SinkError};
use crate::privileges;
use crate::response::Message;
use crate::secrets::Secrets;
use crate::sql_error::{SqlFailure, says_missing};
use crate::table::{ExistingColumn, quote_name};
use crate::txn::{TxnRow, TxnStatus};

/// The read timeout for a statement.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a statement may keep others waiting.
const TURN: Duration = Duration::from_secs(1);

pub(crate) const UNICODE_NAMES: &str = "SET enable_unicode_name_support = true";

/// Quotes `text` as an SQL string literal. Like MySQL, Doris treats backslashes as escapes.
#[must_use]
pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// Queries and copies the rows of tables with SQL.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Sql<'c> {
    pub(super) client: &'c DorisClient,
}

/// An SQL session that reconnects after a failure.
#[derive(Debug)]
pub(crate) struct SqlPort {
    /// The first FE: its address for messages, and its connection options.
    first: (String, ConnectOptions),
    /// The remaining FEs.
    others: Vec<(String, ConnectOptions)>,
    /// The index of the current FE; 0 means `first`.
    current: AtomicUsize,
    pub(crate) sessions: Box<Sessions>,
    user: String,
    pub(crate) secrets: Arc<Secrets>,
    /// The compute group that each new session selects.
    pub(crate) compute_group: Option<String>,
    /// The cached version string of the main session's FE. `Some(None)` if the FE reports none.
    version: Mutex<Option<Option<String>>>,
    /// The cached result of probing the FE.
    pub(crate) cluster: Mutex<Option<Cluster>>,
    /// The cached list of session settings that prevent stale reads and that this FE supports.
    pub(crate) read_settings: Mutex<Option<Vec<&'static str>>>,
    pub(crate) idle: Arc<IdleSessions>,
    begun: Once,
}

pub(crate) type SqlResult<T> = Result<T, SinkError>;

pub(crate) fn is_missing(error: &Error) -> bool {
    let error = error.server_error().filter(|error| !privileges::is_denied(&error.message));
    error.is_some_and(|error| matches!(error.code, 1049 | 1051 | 1109 | 1146) || says_missing(&error.message))
}

impl SqlPort {
    pub(crate) fn new(options: &ClientOptions) -> SqlResult<Self> {
        let one = |text: &str| {
            let at = host_port(text, SQL_PORT)?;
            let connect = ConnectOptions::tcp(at.host.as_str(), at.port)
                .user(options.user.as_str())
                .password(options.password.as_str())
                .ssl_mode(options.sql_ssl_mode)
                .allow_extra_values(true)
                .dialer(options.dialer.clone())
                .connect_timeout(options.connect_timeout)
                .read_timeout(Some(READ_TIMEOUT));
            let connect = match &options.ca_file {
                Some(path) => connect.ssl_ca(path.as_path()),
                None => connect,
            };
            Some((at.to_string(), connect))
        };
        let bad = || SinkError::config("sink.sql: must have the form \"host:9030\" or \"[::1]:9030\"");
        let mut servers = millstream_wire::internal::split_hosts(&options.sql).map(one);
        let first = servers.next().flatten().ok_or_else(bad)?;
        let others = servers.collect::<Option<Vec<_>>>().ok_or_else(bad)?;
        Ok(Self {
            first,
            others,
            current: AtomicUsize::new(0),
            sessions: Box::default(),
            user: options.user.clone(),
            secrets: Arc::new(Secrets::new(&options.user, &options.password)),
            compute_group: None,
            version: Mutex::default(),
            cluster: Mutex::default(),
            read_settings: Mutex::default(),
            idle: Arc::default(),
            begun: Once::new(),
        })
    }

    /// Takes over an earlier client's session and what is known of its FE, unless this client has had a session.
    pub(crate) fn begin(&self) {
        self.begun.call_once(|| self.inherit_session());
    }

    /// Changes the connection options of every FE.
    pub(crate) fn configure(&mut self, change: impl Fn(ConnectOptions) -> ConnectOptions) {
        for (_, options) in core::iter::once(&mut self.first).chain(&mut self.others) {
            *options = change(options.clone());
        }
    }

    fn server(&self) -> &(String, ConnectOptions) {
        let all = self.others.len().saturating_add(1);
        let at = self.current.load(Ordering::Relaxed).checked_rem(all).unwrap_or(0);
        at.checked_sub(1).and_then(|at| self.others.get(at)).unwrap_or(&self.first)
    }

    /// Connects to the current FE, or to the next one that can be reached.
    pub(crate) async fn connect(&self) -> Result<Connection, Error> {
        self.connect_for(READ_TIMEOUT).await
    }

    /// Like `connect`, with a custom read timeout.
    async fn connect_for(&self, read_timeout: Duration) -> Result<Connection, Error> {
        self.connect_with(|options| options.read_timeout(Some(read_timeout))).await
    }

    /// Like `connect`, with changed options.
    pub(crate) async fn connect_with(
        &self,
        change: impl Fn(ConnectOptions) -> ConnectOptions,
    ) -> Result<Connection, Error> {
        let mut left = self.others.len();
        loop {
            let options = change(self.server().1.clone());
            match Box::pin(Connection::connect(&options)).await {
                Err(error) if left > 0 && error.is_retryable() => {
                    self.current.fetch_add(1, Ordering::Relaxed);
                    left = left.saturating_sub(1);
                }
                Err(error) => return Err(error),
                Ok(mut session) => {
                    if let Some(group) = &self.compute_group {
                        session.execute(&format!("USE @{}", quote_name(group))).await?;
                    }
                    return Ok(session);
                }
            }
        }
    }

    /// A session for a transaction.
    pub(crate) async fn session(&self, what: &str, read_timeout: Duration) -> SqlResult<Connection> {
        self.connect_for(read_timeout).await.map_err(|error| self.error(what, error))
    }

    pub(crate) fn error(&self, what: &str, source: Error) -> SinkError {
        self.refused("", what, source)
    }

    /// Converts the error of a statement. The GRANT hint takes the database from `sql` if the error does not name it.
    pub(crate) fn refused(&self, sql: &str, what: &str, source: Error) -> SinkError {
        let what = format!("{what} ({})", self.server().0);
        let mut failure = SqlFailure::Rejected;
        if let Some(error) = source.server_error() {
            let text = Message::parse(&error.message).to_string();
            let refused = |cause, text| privileges::refusal(what.clone(), cause, text, &self.user, database_of(sql));
            if source.is_auth() || source.is_access_denied() || privileges::is_denied(&text) {
                return refused(FatalCause::Auth, self.secrets.hide(&text));
            }
            if says(&text, "not supported in cloud mode") {
                return refused(FatalCause::TransactionUnsupported, self.secrets.hide(&text));
            }
            failure = SqlFailure::of(&error.message);
        }
        if source.is_retryable() {
            failure = SqlFailure::Interrupted;
        }
        SinkError::new(Kind::Sql { what, failure, source: self.secrets.hide_in_error(source) })
    }

    /// Runs a statement. If the session is broken, it reconnects and retries once, so the statement must be idempotent.
    ///
    /// Statements take turns on one session, so that each sees the earlier ones even behind a load balancer. A slow one
    /// keeps its session but gives up its turn, so that one table cannot block the statements of all others.
    async fn run(&self, sql: &str) -> Result<ResultSet, Error> {
        self.begin();
        let mut turn = self.sessions.current().lock().await;
        // Take the session out while it is in use, so that a cancelled call drops it.
        let mut idle = turn.take().filter(|(session, used)| session.is_usable() && used.elapsed() < IDLE);
        loop {
            let is_new = idle.is_none();
            let mut session = match idle.take() {
                Some((session, _)) => session,
                None => self.connect().await?,
            };
            if is_new && self.sessions.is_on_main() {
                // The new session may have reached another FE, or an upgraded one.
                self.forget();
            }

            let result = {
                let mut query = core::pin::pin!(session.query_all(sql));
                if let Ok(result) = tokio::time::timeout(TURN, &mut query).await {
                    result
                } else {
                    drop(turn);
                    let result = query.await;
                    turn = self.sessions.current().lock().await;
                    result
                }
            };
            if session.is_usable() {
                *turn = Some((session, Instant::now()));
                return result;
            }
            if is_new {
                return result;
            }
        }
    }

    /// Runs a statement in a session of its own, after a setting that must not outlive it.
    async fn run_with(&self, setting: &str, sql: &str) -> Result<ResultSet, Error> {
        let mut session = self.connect().await?;
        session.execute(setting).await?;
        let result = session.query_all(sql).await;
        session.close().await;
        result
    }

    /// Runs a CREATE statement. `non_ascii` is whether it has non-ASCII names.
    ///
    /// Such names need a session setting, which every version has and every account may change. The setting is enabled
    /// only when needed, because it can make Doris reject other names. Since 4.0, names such as `a b` need it too. It is
    /// the default there, but not after an upgrade.
    pub(crate) async fn create(&self, what: &str, sql: &str, non_ascii: bool) -> SqlResult<()> {
        if !non_ascii {
            match Box::pin(self.run(sql)).await.map_err(|error| self.refused(sql, what, error)) {
                Err(error) if rejects_name(&error) => {}
                made => return made.map(drop),
            }
        }
        self.run_with(UNICODE_NAMES, sql).await.map(drop).map_err(|error| self.refused(sql, what, error))
    }

    /// See [`Self::version`](field@Self::version).
    pub(crate) fn version(&self) -> Option<Option<String>> {
        self.version.lock().ok()?.clone()
    }

    pub(crate) fn learn(&self, version: Option<String>) {
        if let Ok(mut known) = self.version.lock() {
            *known = Some(version);
        }
    }

    fn forget(&self) {
        if let Ok(mut known) = self.cluster.lock() {
            *known = None;
        }
        if let Ok(mut known) = self.version.lock() {
            *known = None;
        }
        if let Ok(mut known) = self.read_settings.lock() {
            *known = None;
        }
    }

    pub(crate) async fn query(&self, what: &str, sql: &str) -> SqlResult<ResultSet> {
        Box::pin(self.run(sql)).await.map_err(|error| self.refused(sql, what, error))
    }

    /// Runs a query. Returns `None` if the database or table does not exist.
    pub(crate) async fn query_if_exists(&self, what: &str, sql: &str) -> SqlResult<Option<ResultSet>> {
        match Box::pin(self.run(sql)).await {
            Ok(result) => Ok(Some(result)),
            Err(error) if is_missing(&error) => Ok(None),
            Err(error) => Err(self.refused(sql, what, error)),
        }
    }
}

/// Extracts the database of the first table in a statement that this crate generated.
pub(crate) fn database_of(sql: &str) -> Option<&str> {
    sql.split_once("`.`")?.0.rsplit('`').next()
}

/// The rows of `SHOW TRANSACTION`.
pub(crate) fn txn_rows(result: &ResultSet) -> Vec<TxnRow> {
    let one = |row: usize| {
        Some(TxnRow {
            id: result.text(row, "TransactionId")?.parse().ok()?,
            label: result.text(row, "Label")?.to_owned(),
            status: TxnStatus::parse(result.text(row, "TransactionStatus")?),
        })
    };
    (0..result.len()).filter_map(one).collect()
}

pub(crate) fn rejects_name(error: &SinkError) -> bool {
    says(&error.server_text(), "incorrect … name")
}

fn yes(text: Option<&str>) -> bool {
    text.is_some_and(|text| text.eq_ignore_ascii_case("yes") || text.eq_ignore_ascii_case("true"))
}

/// Parses the result of `DESC`. The flag says whether a load can omit the column even if it is NOT NULL.
pub(crate) fn described(result: &ResultSet) -> Vec<(ExistingColumn, bool)> {
    let one = |row: usize| {
        let name = result.text(row, "Field").filter(|name| !name.is_empty() && !name.starts_with("__DORIS_"))?;
        let numbered = result.text(row, "Extra").is_some_and(|extra| extra.contains("AUTO_INCREMENT"));
        let column = ExistingColumn {
            name: name.to_owned(),
            type_text: result.text(row, "Type")?.to_owned(),
            nullable: yes(result.text(row, "Null")),
            key: yes(result.text(row, "Key")),
        };
        Some((column, numbered || result.value(row, "Default").is_some()))
    };
    (0..result.len()).filter_map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_are_quoted() {
        assert_eq!(literal("a'b\\_%"), "'a''b\\\\_%'");
    }
}
