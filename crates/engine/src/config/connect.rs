//! Converts the configuration into connection options for the MySQL and Doris clients.

use millstream_doris_sink::internal::{Cluster, Replication};
use millstream_doris_sink::{ClientOptions, DorisClient, SinkError};
use millstream_wire::ConnectOptions;
use millstream_wire::internal::{with_pipeline_guard, with_tls_latch};

use super::source_url::READ_TIMEOUT;
use crate::config::{Address, Config, Delivery, Doris, Sink, Source};

impl Source {
    /// The addresses of the source, in the order in which they are tried.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = Address> {
        [self.address.clone()].into_iter().chain(self.others.iter().cloned().map(Address::Tcp))
    }

    /// The connection options for the first host.
    pub(crate) fn connect_options(&self) -> ConnectOptions {
        self.connect_options_to(&self.address)
    }

    /// The connection options for one of [`Self::addresses`].
    pub(crate) fn connect_options_to(&self, address: &Address) -> ConnectOptions {
        let options = match address {
            Address::Tcp(at) => ConnectOptions::tcp(at.host.as_str(), at.port),
            Address::Socket(path) => ConnectOptions::unix(path.as_path()),
        };
        let options = options
            .user(self.user.as_str())
            .password(self.password.reveal())
            .password_source(self.password.source())
            .login_guard(self.password.guard())
            .read_timeout(Some(READ_TIMEOUT))
            .ssl_mode(self.ssl_mode)
            .allow_public_key_retrieval(self.allow_public_key_retrieval)
            .client_certificate(self.login.certificate.clone())
            .allow_cleartext_password(self.login.allow_cleartext)
            .dialer(self.dialer.clone())
            .compression(self.compression)
            .attribute("program_name", "millstream");
        let options = with_pipeline_guard(options, self.password.pipeline_guard());
        let options = with_tls_latch(options, self.tls_latch.clone());
        let options = match &self.server_public_key {
            Some(path) => options.server_public_key(path.as_path()),
            None => options,
        };
        match &self.ssl_ca {
            Some(path) => options.ssl_ca(path.as_path()),
            None => options,
        }
    }
}

impl Config {
    /// Sets whether a denied login is retried like an outage. This also affects all clones of the configuration.
    pub(crate) fn retry_denied_logins(&self, retries: bool) {
        self.source.password.set_has_run(retries);
        if let Sink::Doris(doris) = &self.sink {
            doris.password.set_has_run(retries);
        }
    }

    /// Whether `source.start` is a binlog file and offset, which are valid only on one server.
    pub(crate) const fn has_start_offset(&self) -> bool {
        matches!(self.source.start, super::Start::Position(_))
    }

    /// Fails if a `password_command` does not give a password.
    pub(crate) async fn fetch_passwords(&self) -> std::io::Result<()> {
        self.fetch_source_password().await?;
        self.fetch_doris_password().await
    }

    pub(crate) async fn fetch_source_password(&self) -> std::io::Result<()> {
        self.source.password.source().password().await.map(drop)
    }

    pub(crate) async fn fetch_doris_password(&self) -> std::io::Result<()> {
        if let Sink::Doris(doris) = &self.sink {
            doris.password.source().password().await?;
        }
        Ok(())
    }

    /// Creates a client for the Doris cluster. Returns `None` if the sink is not Doris.
    ///
    /// # Errors
    /// A connection setting is invalid.
    pub(crate) fn doris_client(&self) -> Result<Option<DorisClient>, SinkError> {
        let Sink::Doris(doris) = &self.sink else { return Ok(None) };
        let client = self.doris_client_with(doris, doris.client_options())?;
        Ok(Some(client.with_idle_sessions(&doris.idle_sessions)))
    }

    /// Creates a Doris client with custom options, such as other addresses or timeouts.
    pub(crate) fn doris_client_with(&self, doris: &Doris, options: ClientOptions) -> Result<DorisClient, SinkError> {
        let login = &doris.login;
        let mut client = DorisClient::new(options)?
            .with_password_source(doris.password.source())
            .with_tls_latch(&doris.tls_latch)
            .allow_cleartext_password(login.allow_cleartext);
        if let Some(certificate) = &login.certificate {
            client = client.with_client_certificate(certificate)?;
        }
        if let Some(policy) = doris.redirect_policy {
            client = client.with_redirect_policy(policy)?;
        }
        let client = client.quoting_rows(self.log_values).with_compression(doris.compression);
        let in_properties = Replication::of(&self.layouts.sink_properties);
        let client = client.with_replication(in_properties.or_else(|| doris.replication_num.map(Replication::from)));
        match &doris.compute_group {
            Some(group) => client.in_compute_group(group),
            None => Ok(client),
        }
    }

    /// Whether `sink.delivery` is not set and defaults to `label`, as in compute-storage decoupled mode, which has no
    /// two-phase commit for upsert targets.
    pub(crate) fn defaults_to_labels(&self, cluster: Cluster) -> bool {
        let is_default = |doris: &Doris| doris.delivery == Delivery::ExactlyOnce && !doris.has_delivery;
        cluster.is_cloud() && matches!(&self.sink, Sink::Doris(doris) if is_default(doris) && doris.atomic.is_none())
    }

    /// `sink.string_limit`. Its default depends on the cluster's version.
    pub(crate) fn string_limit_on(&self, cluster: Cluster) -> u32 {
        self.sink.doris().and_then(|doris| doris.string_limit).unwrap_or_else(|| cluster.string_limit())
    }
}

impl Doris {
    /// The connection options for the Doris cluster.
    pub(crate) fn client_options(&self) -> ClientOptions {
        let texts = |list: &[crate::config::HttpEndpoint]| list.iter().map(ToString::to_string).collect();
        let sql: Vec<String> = self.sql.iter().map(ToString::to_string).collect();
        ClientOptions {
            be: texts(&self.be),
            sql_ssl_mode: self.sql_ssl_mode,
            ca_file: self.tls_ca.clone(),
            allow_plain_be: self.allow_plain_be,
            allow_hosts: self.allow_hosts.clone(),
            dialer: self.dialer.clone(),
            ..ClientOptions::new(texts(&self.fe), sql.join(","), self.user.as_str(), self.password.reveal())
        }
    }
}
