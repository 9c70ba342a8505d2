//! The source server of a fixture, and statements on it.

use std::sync::atomic::Ordering;

use millstream_test_runner::is_long;

use super::Rig;
use crate::server::{self, Endpoint, Flavor, Server, Session, SessionError};

/// The servers to test: the default one, and with `MILLSTREAM_LONG` also MariaDB 11.8.
pub fn servers() -> impl Iterator<Item = &'static Server> {
    let more = Some(Flavor::Mariadb118).filter(|flavor| is_long() && *flavor != server::any());
    [server::any()].into_iter().chain(more).filter_map(server::lease_of)
}

/// SQL for tables with the key `id`, the integers `v` and `w`, and two rows.
pub fn plain(tables: &[&str]) -> String {
    let create = |t| {
        format!(
            "CREATE TABLE {t} (id INT PRIMARY KEY, v INT, w INT); INSERT INTO {t} VALUES (1, 10, 100), (2, 20, 200);"
        )
    };
    tables.iter().map(create).collect()
}

/// A handle to a [`Server`] that does not borrow it.
#[derive(Clone, Debug)]
pub struct SourceServer {
    endpoint: Endpoint,
    port: u16,
}

impl From<&Server> for SourceServer {
    fn from(server: &Server) -> Self {
        Self { endpoint: server.endpoint(), port: server.port() }
    }
}

impl SourceServer {
    /// See [`Server::endpoint`].
    pub fn endpoint(&self) -> Endpoint {
        self.endpoint.clone()
    }

    /// See [`Server::port`].
    pub fn port(&self) -> u16 {
        self.port
    }

    /// See [`Server::flavor`].
    pub fn flavor(&self) -> Flavor {
        self.endpoint.flavor()
    }

    /// See [`Server::session`].
    pub fn session(&self) -> Result<Session, SessionError> {
        self.endpoint.session()
    }

    /// See [`Server::sql`].
    #[track_caller]
    pub fn sql(&self, statements: &str) -> Vec<Vec<String>> {
        match self.session().and_then(|mut session| session.sql(statements)) {
            Ok(rows) => rows,
            Err(message) => panic!("{message}\nin: {statements}"),
        }
    }

    /// See [`Server::value`].
    #[track_caller]
    pub fn value(&self, query: &str) -> String {
        self.sql(query).into_iter().flatten().next().expect(query)
    }

    /// The server itself. Panics unless it came from [`server::lease`] or [`server::lease_of`].
    #[track_caller]
    pub fn leased(&self) -> &'static Server {
        server::lease_of(self.flavor()).filter(|server| server.port() == self.port).expect("a leased server")
    }
}

impl Rig {
    /// Removes the binlogs that a stopped pipeline has not read.
    pub fn purge_binlogs(&self) {
        self.server.sql("FLUSH BINARY LOGS");
        // A server keeps a file that a dump reads or that crash recovery needs.
        crate::wait::until("the purge", || {
            let files = self.server.sql("SHOW BINARY LOGS");
            self.server.sql(&format!("PURGE BINARY LOGS TO '{}'", files[files.len() - 1][0]));
            files.len() == 1
        });
    }

    /// Runs statements in the source database.
    #[track_caller]
    pub fn source_sql(&self, statements: &str) -> Vec<Vec<String>> {
        self.server.sql(&self.expand(&format!("USE $db; {statements}")))
    }

    /// The rows of a query in the source database, sorted, with spaces between the values.
    #[track_caller]
    pub fn sorted_source(&self, query: &str) -> Vec<String> {
        let mut lines = Vec::from_iter(self.source_sql(query).iter().map(|row| row.join(" ")));
        lines.sort();
        lines
    }

    /// Like [`source_sql`](Self::source_sql), but outside strict mode. A change of a type that Doris cannot make in place then has
    /// the table read again, instead of copied inside Doris.
    #[track_caller]
    pub fn source_sql_with_scan(&self, statements: &str) -> Vec<Vec<String>> {
        self.source_sql(&format!("SET sql_mode = ''; {statements}"))
    }

    /// Runs statements that create and fill `table` in a database that is not replicated, and then moves it to the test
    /// database. It needs a snapshot there.
    #[track_caller]
    pub fn create_for_snapshot(&self, table: &str, statements: &str) {
        let statements = statements.trim().trim_end_matches(';');
        self.source_sql(&format!(
            "CREATE DATABASE IF NOT EXISTS $db_elsewhere; USE $db_elsewhere; {statements}; RENAME TABLE {table} TO $db.{table}"
        ));
    }

    /// Returns 0, 1, 2 and so on, for the keys of new rows.
    pub fn next_number(&self) -> u32 {
        self.counter.fetch_add(1, Ordering::Relaxed)
    }
}
