//! Preflight checks that the cluster's servers are usable with the current configuration.

use std::collections::BTreeSet;

use http::Method;

use super::Checks;
use super::diagnose::{self, HEALTH_PATH, Role};
use super::known_path::KnownPath;
use super::path::{PROBE, PROBES_AT_ONCE, certificate_rejected};
use crate::classify::FatalCause;
use crate::client::endpoint::Endpoint;
use crate::client::http::Reply;
use crate::client::http::tls::explain_tls_error;
use crate::client::join::all;
use crate::error::{Kind, PathFault, SinkError};
use crate::request::BACKENDS_PATH;
use crate::response::{Backend, NoReply, backends, parse_frontend};

/// The result of probing a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The BEs that the FE considers alive.
    pub backends: Vec<Backend>,
    /// The version string from the SQL port, if available.
    pub version: Option<String>,
    /// Warnings about possible later problems, one sentence each.
    pub warnings: Vec<String>,
}

/// The result of test loads of which at least one has passed.
pub(crate) struct TestedPath {
    /// The servers that have answered.
    pub(crate) servers: Vec<Endpoint>,
    /// One for each BE that is down.
    pub(crate) warnings: Vec<String>,
}

/// Adds the fix to a failed connection to a BE.
fn explained(error: SinkError) -> SinkError {
    let error = explain_tls_error(error);
    let Some(cause) = core::error::Error::source(&error) else { return error };
    SinkError::path(
        PathFault::Unreachable,
        format!(
            "BE: {error}: {cause}; check that the BE is reachable from this host, or set other addresses in sink.be"
        ),
    )
}

/// The error for a redirect that is not followed, because credentials go only to the destinations of loads and commits.
/// `key` is the setting that names `from`.
fn moved(key: &str, from: &Endpoint, path: &str, reply: &Reply) -> Option<SinkError> {
    let to = reply.destination(from, path)?;
    let text = format!("{from} redirects to {to}; if that is Doris, use that address in {key}");
    Some(SinkError::path(PathFault::Answered(reply.status.as_u16()), text))
}

impl<'c> Checks<'c> {
    /// Lists the BEs that the FE considers alive.
    ///
    /// # Errors
    /// Fails if the FE is unreachable or rejects the account. The next call then uses the next FE.
    pub async fn backends(self) -> Result<Vec<Backend>, SinkError> {
        let frontend = self.client.frontend()?;
        let found = self.backends_of(frontend, BACKENDS_PATH).await;
        if found.is_err() {
            self.client.skip_frontend(frontend);
        }
        found
    }

    /// The number of BEs that can receive loads. A single configured address may be a load balancer for all of them.
    ///
    /// The FE lists the BEs of all compute groups, without their group. So in a group, only configured BEs count, or one.
    pub async fn usable_backends(self) -> Result<usize, SinkError> {
        let alive = self.backends().await?.iter().filter(|backend| backend.alive).count();
        let is_limited = self.client.backends.len() > 1 || self.client.compute_group.is_some();
        Ok(if is_limited { alive.min(self.client.backends.len().max(1)) } else { alive })
    }

    pub(crate) async fn backends_of(self, frontend: &Endpoint, path: &str) -> Result<Vec<Backend>, SinkError> {
        let headers = self.client.credentials.headers();
        let asked =
            self.client.transport.request(frontend, Method::GET, path, headers, self.client.options.reply_timeout);
        let what = || format!("asking the FE {frontend} for its BEs");
        let reply = asked.await.map_err(|error| match error.is_other_protocol() {
            true => SinkError::config(format!(
                "{frontend} is not an HTTP port; set sink.fe to the FE's http_port (8030 by default)"
            )),
            false => error.into_sink_error(),
        })?;
        if reply.rejects_certificate() {
            return Err(certificate_rejected(frontend));
        }
        if let Some(error) = moved("sink.fe", frontend, path, &reply) {
            return Err(error);
        }

        match parse_frontend(reply.status.as_u16(), &reply.body) {
            Ok(data) => Ok(backends(&data)),
            Err(NoReply::Frontend { code: Some(401 | 403), message }) => {
                Err(SinkError::new(Kind::Refused { what: what(), cause: FatalCause::Auth, text: message.to_string() }))
            }
            Err(NoReply::Http { status: 403, .. }) => Err(SinkError::path(
                PathFault::Answered(403),
                format!(
                    "{frontend} returned HTTP 403; check sink.user and sink.password, and the rules of any proxy there"
                ),
            )),
            Err(NoReply::Http { status: status @ 401, .. }) => {
                let text = format!("HTTP {status}");
                Err(SinkError::new(Kind::Refused { what: what(), cause: FatalCause::Auth, text }))
            }
            Err(NoReply::Http { status: status @ (429 | 500..), .. }) => {
                Err(SinkError::new(Kind::GaveUp { what: what(), text: format!("HTTP {status}") }))
            }
            Err(NoReply::Frontend { message, .. }) => {
                Err(SinkError::new(Kind::GaveUp { what: what(), text: message.to_string() }))
            }
            Err(_) => Err(SinkError::path(
                PathFault::Answered(reply.status.as_u16()),
                format!(
                    "{frontend} returned HTTP {} and does not appear to be an FE; set sink.fe to the FE's http_port \
                 (8030 by default), or check the route of a proxy there",
                    reply.status.as_u16()
                ),
            )),
        }
    }

    /// Checks every FE, the path of loads to the BEs, the SQL port, and the label retention limits that recovery depends
    /// on.
    ///
    /// The test loads are sent as those into `database` would be. Calls with the same `known` path repeat them only
    /// after a failure.
    ///
    /// # Errors
    /// Fails if no FE is usable, no BE is usable, or the SQL port is unusable. The error is `is_retryable` if the
    /// problem may be temporary.
    pub async fn probe(self, database: Option<&str>, known: &mut KnownPath) -> Result<Probe, SinkError> {
        let database = database.unwrap_or(PROBE);
        let mut warnings = Vec::new();
        let (frontend, listed) = self.probe_frontends(&mut warnings).await?;

        // A fault of the BEs is reported first, and without waiting for the SQL port.
        let backends = Box::pin(self.probe_backends(frontend, listed, database, known, &mut warnings));
        let (listed, sql) = tokio::try_join!(backends, async { Ok(Box::pin(self.probe_sql()).await) })?;
        let (version, kept) = sql?;

        for (name, value) in kept {
            let least = if name == "label_num_threshold" { 2000 } else { 3600 };
            if value.parse::<i64>().is_ok_and(|value| (0..least).contains(&value)) {
                warnings.push(format!(
                    "the FE setting {name} is only {value}, so Doris forgets finished loads quickly. After a \
                     restart, millstream may have to query the tables to find out which loads were committed"
                ));
            }
        }
        Ok(Probe { backends: listed, version, warnings })
    }

    /// Checks the path of loads, and returns the BEs. A suspended compute group is resumed.
    async fn probe_backends(
        self,
        frontend: &Endpoint,
        mut listed: Vec<Backend>,
        database: &str,
        known: &mut KnownPath,
        warnings: &mut Vec<String>,
    ) -> Result<Vec<Backend>, SinkError> {
        let mut loads = Box::pin(self.check_path(frontend, listed.len(), database, known)).await;
        let refusal = loads.as_ref().err().filter(|error| error.is_retryable()).map(SinkError::server_text);
        if (listed.is_empty() || refusal.is_some())
            && self.client.catalog().cluster().await.is_ok_and(|cluster| cluster.is_cloud())
        {
            match Box::pin(self.resume_compute_group(database, &refusal.unwrap_or_default())).await {
                Ok(()) => {
                    listed = self.backends_of(frontend, BACKENDS_PATH).await?;
                    *known = KnownPath::default();
                    loads = Box::pin(self.check_path(frontend, listed.len(), database, known)).await;
                }
                Err(error) => tracing::debug!(%error, "could not resume the compute group"),
            }
        }
        if self.client.backends.is_empty() && !listed.iter().any(|backend| backend.alive) {
            let text = "the FE reports that no BE is alive".to_owned();
            return Err(SinkError::new(Kind::GaveUp { what: "connecting to a BE".to_owned(), text }));
        }
        warnings.extend(loads?);
        warnings.extend(self.plain_backend());
        warnings.extend(self.unlisted_backend(&listed));
        Ok(listed)
    }

    /// The FE's version, and its settings that limit how long labels are kept.
    async fn probe_sql(self) -> Result<(Option<String>, Vec<(String, String)>), SinkError> {
        let catalog = self.client.catalog();
        let version = diagnose::with_diagnosis(catalog.version(), self.diagnose_sql()).await?;
        self.reject_mysql(version.as_deref()).await?;

        let names = ["label_num_threshold", "streaming_label_keep_max_second"];
        Ok((version, catalog.frontend_config_like("%label%", &names).await?))
    }

    /// The first FE that responds, and the BEs that it lists.
    async fn probe_frontends(self, warnings: &mut Vec<String>) -> Result<(&'c Endpoint, Vec<Backend>), SinkError> {
        let mut listed = None;
        let mut errors = Vec::new();
        for frontend in &self.client.frontends {
            match diagnose::with_diagnosis(
                self.backends_of(frontend, BACKENDS_PATH),
                self.diagnose_http(frontend, Role::Frontend),
            )
            .await
            {
                Ok(found) => listed = listed.or(Some((frontend, found))),
                Err(error) if error.is_retryable() => errors.push(explain_tls_error(error)),
                Err(error) => return Err(error),
            }
        }
        warnings.extend(errors.iter().map(ToString::to_string));
        // Prefer a retryable error, because that FE may recover.
        let error = errors.into_iter().max_by_key(SinkError::is_retryable);
        listed.ok_or_else(|| error.unwrap_or_else(|| SinkError::config("sink.fe: at least one FE is required")))
    }

    /// Probes each configured BE, or as many redirects as there are `listed` BEs. Fails if all BEs are down.
    pub(crate) async fn probe_loads(
        self,
        frontend: &Endpoint,
        listed: usize,
        database: &str,
    ) -> Result<TestedPath, SinkError> {
        let mut results = Vec::new();
        if self.client.backends.is_empty() {
            let probes =
                Vec::from_iter((0..listed.clamp(1, PROBES_AT_ONCE)).map(|_| self.probe_path(frontend, database)));
            results = all(probes.into_iter()).await;
        }
        for some in self.client.backends.chunks(PROBES_AT_ONCE) {
            let mut probes = Vec::new();
            for backend in some {
                probes.push(self.probe_configured(backend, database));
            }
            results.extend(all(probes.into_iter()).await);
        }

        let mut servers = Vec::new();
        let mut has_passed = false;
        let mut errors = Vec::new();
        for result in results {
            match result {
                Ok(server) if servers.contains(&server) => {}
                Ok(server) => {
                    has_passed = true;
                    servers.push(server);
                }
                // `may_load` reports a redirect that the settings forbid.
                Err(error) if error.fatal_cause() == Some(FatalCause::Redirect) => has_passed = true,
                Err(error) if error.is_retryable() => errors.push(explained(error)),
                Err(error) => return Err(error),
            }
        }

        let warnings = BTreeSet::from_iter(errors.iter().map(ToString::to_string));
        let error = errors.into_iter().max_by_key(SinkError::is_retryable).filter(|_| !has_passed);
        error.map_or_else(|| Ok(TestedPath { servers, warnings: warnings.into_iter().collect() }), Err)
    }

    async fn probe_configured(self, backend: &Endpoint, database: &str) -> Result<Endpoint, SinkError> {
        diagnose::with_diagnosis(self.probe_backend(backend), self.diagnose_http(backend, Role::Backend)).await?;
        self.probe_path(backend, database).await
    }

    pub(crate) async fn probe_backend(self, backend: &Endpoint) -> Result<(), SinkError> {
        match self.health(backend).await {
            // Loads follow only a redirect that keeps their method.
            Ok(reply) if reply.is_redirect() && reply.redirect().is_none() => {
                moved("sink.be", backend, HEALTH_PATH, &reply).map_or(Ok(()), Err)
            }
            Ok(reply) if reply.status.as_u16() < 500 => Ok(()),
            Ok(reply) => {
                let text = format!("it returned HTTP {}", reply.status.as_u16());
                Err(SinkError::new(Kind::GaveUp { what: format!("checking the BE {backend}"), text }))
            }
            Err(error) if error.is_other_protocol() => Err(SinkError::config(format!(
                "{backend} is not an HTTP port; set sink.be to the BE's webserver_port (8040 by default)"
            ))),
            Err(error) => Err(error.into_sink_error()),
        }
    }

    fn plain_backend(self) -> Option<String> {
        let plain = self.client.backends.iter().find(|backend| !backend.tls)?;
        (!self.client.options.allow_plain_be && self.client.frontends.iter().any(|frontend| frontend.tls)).then(|| {
            format!(
                "sink.be contains {plain}, so the user and password are sent unencrypted although sink.fe uses TLS. \
                 Use https://, or set sink.allow_plain_be = true to accept this"
            )
        })
    }

    /// Warns about a BE that is missing from `allow_hosts`. If all are missing, there is no warning, because redirects
    /// may use other host names for them.
    fn unlisted_backend(self, listed: &[Backend]) -> Option<String> {
        let is_allowed = |backend: &Backend| self.client.options.allow_hosts.contains(&backend.host);
        let host = &listed.iter().find(|backend| !is_allowed(backend))?.host;
        (self.client.backends.is_empty() && listed.iter().any(is_allowed)).then(|| {
            format!("the BE {host} is not in sink.allow_hosts; millstream will stop if a load is redirected to it")
        })
    }
}
