//! Connection options of the Doris client.

use core::fmt;
use core::time::Duration;
use std::path::PathBuf;

use millstream_wire::{Dialer, SslMode};

/// Connection options for a Doris cluster. [`ClientOptions::new`] provides defaults for everything except the addresses
/// and the account.
#[derive(Clone)]
pub struct ClientOptions {
    /// HTTP addresses of the FEs, `http://host:8030`. At least one.
    pub fe: Vec<String>,
    /// HTTP addresses of BEs, `http://host:8040`. If set, loads go to these instead of the BEs that the FE chooses.
    /// Usually empty.
    pub be: Vec<String>,
    /// Comma-separated SQL addresses of FEs, `host:9030`. If one is unreachable, the next is tried.
    pub sql: String,
    /// Whether and how TLS is used on the SQL port. (An FE offers it with `enable_ssl`.)
    pub sql_ssl_mode: SslMode,
    /// Account.
    pub user: String,
    /// Its password. Never printed.
    pub password: String,
    /// A PEM file with trusted CA certificates or self-signed ones. It replaces the public CAs for HTTPS, and is used on
    /// the SQL port by the TLS modes that verify certificates. It is read for each new connection.
    pub ca_file: Option<PathBuf>,
    /// Follow redirects from HTTPS to HTTP. The FE redirects loads to BEs over plain HTTP even if it uses HTTPS itself.
    pub allow_plain_be: bool,
    /// The hosts that redirects may point to. An empty list allows any host.
    pub allow_hosts: Vec<String>,
    /// Opens HTTP and SQL connections to FEs and BEs. The default uses the operating system's sockets.
    pub dialer: Dialer,
    /// The timeout for connecting, including the TLS handshake.
    pub connect_timeout: Duration,
    /// The timeout for an FE's reply, and for a commit on an FE or BE.
    pub reply_timeout: Duration,
    /// The timeout for a load to become PRECOMMITTED. One second is added for each MiB of the body. It is also sent to
    /// the server.
    pub load_timeout: Duration,
    /// How long a call keeps retrying before it returns a retryable error.
    pub give_up: Duration,
    /// How long to wait for an earlier attempt with the same label that is still running, before aborting it.
    pub running_wait: Duration,
    /// The delay before the first retry. It doubles with each further retry.
    pub retry_base: Duration,
    /// The maximum delay between retries.
    pub retry_cap: Duration,
    /// Seed of the jitter, for tests.
    pub seed: Option<u64>,
}

impl ClientOptions {
    /// Creates options with defaults that suit a reliable network.
    #[must_use]
    pub fn new(fe: Vec<String>, sql: impl Into<String>, user: impl Into<String>, password: impl Into<String>) -> Self {
        Self {
            fe,
            be: Vec::new(),
            sql: sql.into(),
            user: user.into(),
            password: password.into(),
            sql_ssl_mode: SslMode::Preferred,
            ca_file: None,
            allow_plain_be: false,
            allow_hosts: Vec::new(),
            dialer: Dialer::default(),
            connect_timeout: Duration::from_secs(10),
            reply_timeout: Duration::from_secs(60),
            load_timeout: Duration::from_secs(600),
            give_up: Duration::from_secs(900),
            running_wait: Duration::from_secs(15),
            retry_base: Duration::from_millis(100),
            retry_cap: Duration::from_secs(10),
            seed: None,
        }
    }
}

impl fmt::Debug for ClientOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientOptions")
            .field("fe", &self.fe)
            .field("be", &self.be)
            .field("sql", &self.sql)
            .field("user", &self.user)
            .finish_non_exhaustive()
    }
}
