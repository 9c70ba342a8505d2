//! The Doris client. It performs the network I/O that the state machine and the reply classifiers decide on.
//!
//! [`DorisClient`] holds the connections, and runs loads and transactions (`load`). Each other job has a folder, and a
//! handle that borrows the client: [`Catalog`], [`Alter`], [`Sql`], [`Ownership`], [`Removal`] and [`Checks`].

mod account;
pub(crate) mod alter;
pub(crate) mod catalog;
pub(crate) mod checks;
mod endpoint;
mod http;
mod join;
pub(crate) mod load;
mod options;
pub(crate) mod ownership;
pub(crate) mod removal;
pub(crate) mod sql;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

pub(crate) use alter::Alter;
pub(crate) use catalog::Catalog;
pub(crate) use checks::Checks;
pub(crate) use endpoint::Endpoint;
pub(crate) use http::pool::IDLE;
pub use load::body::LoadBody;
pub(crate) use load::body::{Parts, Stored};
pub use load::compression::Compression;
pub(crate) use load::sender::Sender;
pub(crate) use load::transaction::POSITIONS;
pub use load::{Load, LoadStyle, Loaded};
pub use options::ClientOptions;
pub(crate) use ownership::Ownership;
pub(crate) use ownership::claims::CLAIMS;
pub(crate) use ownership::fence::{Fence, Scope, TableStatement};
pub(crate) use removal::Removal;
pub(crate) use removal::remnants::Remnant;
pub(crate) use sql::Sql;
pub(crate) use sql::copy::RowSet;
pub(crate) use sql::shards::Shard;
pub(crate) use sql::shards::is_shard;

use ::http::{HeaderMap, HeaderName, HeaderValue};
use millstream_wire::ClientCertificate;
use millstream_wire::PasswordSource;
use millstream_wire::internal::{TlsLatch, with_tls_latch};

use crate::error::SinkError;
use crate::label::Label;
use crate::mutex::lock;
use crate::replication::Replication;
use crate::request::Credentials;

/// A client for one Doris cluster. Calls can run concurrently. Cancelling a call can at worst leave a load in an
/// unknown state. Repeat the call with the same label to resolve it.
#[derive(Debug)]
pub struct DorisClient {
    options: ClientOptions,
    credentials: Credentials,
    frontends: Vec<Endpoint>,
    backends: Vec<Endpoint>,
    transport: http::Transport,
    pub(crate) port: sql::SqlPort,
    rng: Mutex<fastrand::Rng>,
    frontend: AtomicUsize,
    backend: AtomicUsize,
    /// Loads take turns on the BEs separately, or commits between them could keep them from some BEs.
    load_backend: AtomicUsize,
    /// The compute group to use in compute-storage decoupled mode.
    compute_group: Option<HeaderValue>,
    redirect_policy: Option<HeaderValue>,
    /// Set when a load suggests that a proxy removes headers. No rows are sent while a probe confirms that.
    distrusts_path: AtomicBool,
    compression: Compression,
    replication: Option<Replication>,
    /// Whether to quote a dotted column name as one identifier. Set once the FE has rejected separately quoted parts.
    whole_names: AtomicBool,
    /// The name of the position table.
    positions: String,
    /// Whether error messages may include data from rejected rows.
    quotes_rows: bool,
    /// Set once the account is known to lack the privilege to list transactions.
    unlisted: AtomicBool,
    /// The transaction ids and labels of recent loads.
    seen: Mutex<VecDeque<(u64, Label)>>,
    unanswered: load::unanswered::Unanswered,
    spellings: load::spelling::Spellings,
    flexible: load::flexible::FlexibleTables,
    fence: Option<Arc<dyn Fence>>,
    stored_names: catalog::stored_names::StoredNames,
    remnants: removal::remnants::Remnants,
}

/// HTTP port of an FE.
const FE_PORT: u16 = 8030;
/// HTTP port of a BE.
const BE_PORT: u16 = 8040;
/// SQL port of an FE.
const SQL_PORT: u16 = 9030;

fn endpoints(urls: &[String], default_port: u16, key: &str) -> Result<Vec<Endpoint>, SinkError> {
    let one = |(i, url): (usize, &String)| {
        Endpoint::parse(url, default_port).ok_or_else(|| {
            // The address may contain credentials, so the error gives only its position in the list.
            let place = i.saturating_add(1);
            SinkError::config(format!(
                "sink.{key}: entry {place} must have the form \"http://host:{default_port}\", without credentials or \
                 a path"
            ))
        })
    };
    urls.iter().enumerate().map(one).collect()
}

impl DorisClient {
    /// Creates a client. It does not connect yet.
    ///
    /// # Errors
    /// Fails if an address is invalid or the CA file cannot be read.
    pub fn new(options: ClientOptions) -> Result<Self, SinkError> {
        let frontends = endpoints(&options.fe, FE_PORT, "fe")?;
        if frontends.is_empty() {
            return Err(SinkError::config("sink.fe: at least one FE is required"));
        }
        let backends = endpoints(&options.be, BE_PORT, "be")?;
        let port = sql::SqlPort::new(&options)?;
        let transport = http::Transport::new(
            options.dialer.clone(),
            options.connect_timeout,
            options.ca_file.as_deref(),
            Arc::clone(&port.secrets),
        )?;
        let rng = options.seed.map_or_else(fastrand::Rng::new, fastrand::Rng::with_seed);
        Ok(Self {
            credentials: Credentials::new(&options.user, &options.password),
            frontends,
            backends,
            transport,
            port,
            rng: Mutex::new(rng),
            frontend: AtomicUsize::new(0),
            backend: AtomicUsize::new(0),
            load_backend: AtomicUsize::new(0),
            options,
            compute_group: None,
            redirect_policy: None,
            distrusts_path: AtomicBool::new(false),
            compression: Compression::None,
            replication: None,
            positions: POSITIONS.to_owned(),
            quotes_rows: true,
            whole_names: AtomicBool::new(false),
            unlisted: AtomicBool::new(false),
            seen: Mutex::default(),
            unanswered: load::unanswered::Unanswered::default(),
            spellings: load::spelling::Spellings::default(),
            flexible: load::flexible::FlexibleTables::default(),
            fence: None,
            stored_names: catalog::stored_names::StoredNames::default(),
            remnants: removal::remnants::Remnants::default(),
        })
    }

    /// Selects the compute group that runs loads and statements in compute-storage decoupled mode. Without this, Doris
    /// uses the account's default group.
    ///
    /// # Errors
    /// Fails if the name is empty or is not a valid HTTP header value.
    pub fn in_compute_group(mut self, name: &str) -> Result<Self, SinkError> {
        let header = HeaderValue::from_str(name).ok().filter(|_| !name.is_empty());
        self.compute_group =
            Some(header.ok_or_else(|| SinkError::config("sink.compute_group: must be the name of a compute group"))?);
        self.port.compute_group = Some(name.to_owned());
        Ok(self)
    }

    /// Sends the header `redirect-policy`, which tells the FE which address of a BE to redirect to.
    ///
    /// # Errors
    /// Fails if `policy` is not a valid HTTP header value.
    pub fn with_redirect_policy(self, policy: &str) -> Result<Self, SinkError> {
        let header =
            HeaderValue::from_str(policy).map_err(|e| SinkError::config(format!("sink.redirect_policy: {e}")))?;
        Ok(Self { redirect_policy: Some(header), ..self })
    }

    /// Sets whether errors quote the rows that Doris rejects, which is the default. If false, they give only the column
    /// and the reason.
    #[must_use]
    pub fn quoting_rows(self, quotes_rows: bool) -> Self {
        Self { quotes_rows, ..self }
    }

    /// Compresses the bodies of loads. JSON is compressed only for Doris 4.0 and later.
    #[must_use]
    pub fn with_compression(self, compression: Compression) -> Self {
        Self { compression, ..self }
    }

    /// The compression that [`with_compression`](Self::with_compression) has set.
    #[must_use]
    pub const fn compression(&self) -> Compression {
        self.compression
    }

    /// Sets a client certificate for HTTPS and the SQL port.
    ///
    /// # Errors
    /// Fails if the certificate or key file is unreadable or invalid.
    pub fn with_client_certificate(mut self, certificate: &ClientCertificate) -> Result<Self, SinkError> {
        certificate.check().map_err(|e| SinkError::config(format!("sink.tls_cert, sink.tls_key: {e}")))?;
        self.transport.show(certificate.clone());
        self.port.configure(|options| options.client_certificate(Some(certificate.clone())));
        Ok(self)
    }

    /// Asks `source` for the password at each login and HTTP request, instead of using that of the options.
    #[must_use]
    pub fn with_password_source(mut self, source: Arc<dyn PasswordSource>) -> Self {
        let account = Arc::new(account::Account {
            user: self.options.user.clone(),
            source,
            secrets: Arc::clone(&self.port.secrets),
        });
        self.port.configure(|options| options.password_source(account.clone()));
        self.transport.account = Some(account);
        self
    }

    /// Makes the connections to the SQL port set and obey `latch`.
    #[doc(hidden)]
    #[must_use]
    pub fn with_tls_latch(mut self, latch: &TlsLatch) -> Self {
        self.port.configure(|options| with_tls_latch(options, latch.clone()));
        self
    }

    /// Shares idle SQL sessions with other clients. All of them must have the same settings.
    #[doc(hidden)]
    #[must_use]
    pub fn with_idle_sessions(mut self, idle: &Arc<sql::idle::IdleSessions>) -> Self {
        self.port.idle = Arc::clone(idle);
        self
    }

    /// Allows sending the password in cleartext to the SQL port if the account requires it (LDAP). This happens only
    /// over TLS.
    #[must_use]
    pub fn allow_cleartext_password(mut self, allow: bool) -> Self {
        self.port.configure(|options| options.allow_cleartext_password(allow));
        self
    }

    /// Adds the redirect policy to `headers`, and the compute group under its current and its former header name.
    fn in_group(&self, mut headers: HeaderMap) -> HeaderMap {
        headers.extend(self.redirect_policy.clone().map(|policy| (HeaderName::from_static("redirect-policy"), policy)));
        if let Some(group) = &self.compute_group {
            for name in ["compute_group", "cloud_cluster"] {
                headers.insert(HeaderName::from_static(name), group.clone());
            }
        }
        headers
    }

    fn rng(&self) -> fastrand::Rng {
        // The lock is never held across anything that can panic.
        lock(&self.rng).fork()
    }

    /// The current FE. [`skip_frontend`](Self::skip_frontend) advances to the next one.
    fn frontend(&self) -> Result<&Endpoint, SinkError> {
        pick(&self.frontends, self.frontend.load(Ordering::Relaxed)).ok_or_else(|| SinkError::config("no FE"))
    }

    /// Switches to the FE after `failed`. If several concurrent calls fail on the same FE, the client switches only
    /// once.
    fn skip_frontend(&self, failed: &Endpoint) {
        let next = |now: usize| (pick(&self.frontends, now) == Some(failed)).then(|| now.wrapping_add(1));
        self.frontend.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next).ok();
    }

    /// The next of the BEs that are configured, if any.
    fn configured_backend(&self) -> Option<&Endpoint> {
        pick(&self.backends, self.backend.fetch_add(1, Ordering::Relaxed))
    }

    /// Whether a redirect from `from` to `to` may be followed with credentials.
    fn allows(&self, from: &Endpoint, to: &Endpoint) -> Result<(), String> {
        if from.tls && !to.tls && !self.options.allow_plain_be {
            return Err(format!(
                "{from} redirects to {to} without TLS; set sink.allow_plain_be = true, or list the BEs in sink.be"
            ));
        }
        let known = self.options.allow_hosts.is_empty() || self.options.allow_hosts.contains(&to.host);
        if known { Ok(()) } else { Err(format!("{from} redirects to {to}, which is not in sink.allow_hosts")) }
    }
}

/// What the other crates of millstream use: the handles for the client's other jobs, and the settings that they need.
#[doc(hidden)]
impl DorisClient {
    pub const fn sender(&self) -> Sender<'_> {
        Sender::new(self)
    }

    pub const fn catalog(&self) -> Catalog<'_> {
        Catalog { client: self }
    }

    pub const fn alter(&self) -> Alter<'_> {
        Alter { client: self }
    }

    pub const fn ownership(&self) -> Ownership<'_> {
        Ownership { client: self }
    }

    pub const fn removal(&self) -> Removal<'_> {
        Removal { client: self, erases: false }
    }

    pub const fn sql(&self) -> Sql<'_> {
        Sql { client: self }
    }

    pub const fn checks(&self) -> Checks<'_> {
        Checks { client: self }
    }

    /// Records the positions of multi-table transactions in this table instead of [`POSITIONS`].
    #[must_use]
    pub fn with_positions_table(self, positions: String) -> Self {
        Self { positions, ..self }
    }

    /// Sets the result of [`Catalog::replication`] for all databases.
    #[must_use]
    pub fn with_replication(self, replication: Option<Replication>) -> Self {
        Self { replication, ..self }
    }

    /// Sets a fence. The client then loads, commits, alters, replaces and drops only when `fence` allows it.
    #[must_use]
    pub fn fenced_by(self, fence: Arc<dyn Fence>) -> Self {
        Self { fence: Some(fence), ..self }
    }
}

fn pick<T>(list: &[T], n: usize) -> Option<&T> {
    list.get(n.checked_rem(list.len())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(change: impl FnOnce(&mut ClientOptions)) -> DorisClient {
        let mut options = ClientOptions::new(vec!["http://fe:8030".into()], "fe:9030", "root", "");
        change(&mut options);
        DorisClient::new(options).unwrap()
    }

    #[test]
    fn redirects_require_tls_and_an_allowed_host() {
        let at = |tls, host: &str| Endpoint { tls, host: host.into(), port: 8040 };
        let plain = at(false, "fe");
        let secret = at(true, "fe");
        let strict = client(|_| {});
        assert!(strict.allows(&plain, &at(false, "be")).is_ok());
        assert!(strict.allows(&plain, &at(true, "be")).is_ok());
        assert!(strict.allows(&secret, &at(true, "be")).is_ok());
        assert!(strict.allows(&secret, &at(false, "be")).unwrap_err().contains("without TLS"));
        assert!(client(|o| o.allow_plain_be = true).allows(&secret, &at(false, "be")).is_ok());
        let listed = client(|o| o.allow_hosts = vec!["be1".into()]);
        assert!(listed.allows(&plain, &at(false, "be1")).is_ok());
        assert!(listed.allows(&plain, &at(false, "be")).is_err());
    }

    #[test]
    fn invalid_addresses_fail_client_creation() {
        let error = |change: fn(&mut ClientOptions)| {
            let mut options = ClientOptions::new(vec!["http://fe:8030".into()], "fe:9030", "root", "");
            change(&mut options);
            DorisClient::new(options).unwrap_err().to_string()
        };
        assert!(error(|o| o.fe.clear()).contains("sink.fe"));
        assert!(error(|o| o.be = vec!["http://a".into(), "x y".into()]).contains("sink.be: entry 2"));
        assert!(error(|o| o.sql = "fe:port".into()).contains("sink.sql"));
        assert!(error(|o| o.ca_file = Some("/nonexistent/ca.pem".into())).contains("sink.tls_ca"));
    }
}
