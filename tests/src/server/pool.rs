//! Servers that a worker process lends to one test after another, because resetting a server is faster than starting one.

use std::sync::{Mutex, PoisonError};

use super::template::REPL_GRANT;
use super::{Flavor, Server, ServerOptions, Session, SessionError, StartError, mysql, or_skip};

/// How many servers of earlier tests a worker keeps running.
const MAX_IDLE: usize = 3;

/// The least recently used server is first.
static POOL: Mutex<Vec<Pooled>> = Mutex::new(Vec::new());

struct Pooled {
    server: &'static Server,
    /// The test that used it last.
    test: Option<&'static str>,
    /// Its process ID and [`settings`] when it was new.
    original: (Option<u32>, Vec<Vec<String>>),
}

/// [`lease_of`] with the flavor [`mysql`].
pub fn lease() -> Option<&'static Server> {
    lease_of(mysql())
}

/// [`lease_with`] with the default options of this flavor.
pub fn lease_of(flavor: Flavor) -> Option<&'static Server> {
    lease_with(ServerOptions::new().flavor(flavor))
}

/// A server that the current test has to itself, or `None` if it is unavailable ([`or_skip`]). It has no databases, users
/// or binlog events of earlier tests. Within a test, equal options give the same server.
///
/// A test may change its settings or restart it. The next test then gets a new server.
pub fn lease_with(options: ServerOptions) -> Option<&'static Server> {
    or_skip(options.flavor.admit())?;
    let test = millstream_test_runner::current_test().map(|test| test.path);
    let mut pool = POOL.lock().unwrap_or_else(PoisonError::into_inner);
    let found = pool.iter().position(|pooled| pooled.server.options == options).map(|index| pool.remove(index));
    let reusable = found.filter(|pooled| pooled.test == test || pooled.reset() == Ok(true));
    let mut pooled = reusable.or_else(|| or_skip(Pooled::start(options)))?;
    pooled.test = test;
    let server = pooled.server;
    pool.push(pooled);
    let idle = pool.iter().filter(|pooled| pooled.test != test).count();
    pool.drain(..idle.saturating_sub(MAX_IDLE));
    Some(server)
}

impl Pooled {
    fn start(options: ServerOptions) -> Result<Self, StartError> {
        let server = Server::start(options)?;
        let settings = server.session().and_then(|mut session| settings(&mut session));
        let original = (server.pid(), settings.map_err(|error| StartError::failed(error.to_string()))?);
        Ok(Self { server: Box::leak(Box::new(server)), test: None, original })
    }

    /// Removes what a test has left. Returns whether the server is as good as new.
    fn reset(&self) -> Result<bool, SessionError> {
        let mut session = self.server.session()?;
        if (self.server.pid(), settings(&mut session)?) != self.original {
            return Ok(false);
        }
        let others = "SELECT id FROM information_schema.processlist
            WHERE id <> CONNECTION_ID() AND user NOT IN ('system user', 'event_scheduler')";
        for id in session.sql(others)?.concat() {
            // The connection may have ended meanwhile, and an error ends the session.
            if session.sql(&format!("KILL {id}")).is_err() {
                session = self.server.session()?;
            }
        }
        let drops = session.sql(
            "SET sql_log_bin = 0, foreign_key_checks = 0, lock_wait_timeout = 10;
             SELECT CONCAT('DROP DATABASE `', REPLACE(schema_name, '`', '``'), '`;') FROM information_schema.schemata
                WHERE schema_name NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys');
             SELECT CONCAT('DROP USER ', QUOTE(user), '@', QUOTE(host), ';') FROM mysql.user
                WHERE user NOT IN ('root', 'repl', 'admin', 'mariadb.sys') AND user NOT LIKE 'mysql.%'",
        )?;
        let (drops, reset_binlog) = (drops.concat().concat(), self.server.flavor().reset_statement());
        session.sql(&format!(
            "{drops} REVOKE ALL PRIVILEGES, GRANT OPTION FROM repl; {REPL_GRANT};
             TRUNCATE mysql.general_log; FLUSH PRIVILEGES; {reset_binlog}"
        ))?;
        Ok(true)
    }
}

impl Drop for Pooled {
    fn drop(&mut self) {
        // The server itself is leaked, because tests hold it by a static reference.
        self.server.kill().ok();
        std::fs::remove_dir_all(self.server.data_dir()).ok();
    }
}

/// What a test can change, and a reset does not restore.
fn settings(session: &mut Session) -> Result<Vec<Vec<String>>, SessionError> {
    const POSITIONS: [&str; 5] =
        ["gtid_executed", "gtid_purged", "gtid_binlog_pos", "gtid_binlog_state", "gtid_current_pos"];
    let mut rows = session.sql(
        "SHOW GLOBAL VARIABLES; SHOW PLUGINS; XA RECOVER; SHOW GRANTS FOR admin;
         SELECT user, host, plugin, ssl_type, max_user_connections, HEX(authentication_string) FROM mysql.user
            WHERE user IN ('root', 'repl', 'admin') ORDER BY 1, 2",
    )?;
    rows.retain(|row| !POSITIONS.contains(&row[0].as_str()));
    Ok(rows)
}
