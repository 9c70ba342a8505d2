//! The cluster an end-to-end suite runs against: a real one when the environment names it, else the simulator.

use std::net::ToSocketAddrs;

use millstream_doris_sim::{DorisSim, Role, SimOptions};

/// A cluster with its addresses and its login.
#[derive(Debug)]
pub struct DorisTarget {
    /// `http://host:port` of the FE.
    pub fe_url: String,
    /// `host:port` of the SQL port.
    pub sql_addr: String,
    /// User.
    pub user: String,
    /// Password.
    pub password: String,
    /// User and password of the administrator that tests use to prepare and inspect the cluster.
    pub admin: (String, String),
    sim: Option<DorisSim>,
}

impl DorisTarget {
    /// Uses the real cluster at the URL `MILLSTREAM_DORIS_FE`. If that is unset, starts a simulator with default
    /// options.
    ///
    /// The other settings are `MILLSTREAM_DORIS_SQL` (host:port, default port 9030 of the same host),
    /// `MILLSTREAM_DORIS_USER` (default root) and `MILLSTREAM_DORIS_PASSWORD` (default empty). If that user is not an
    /// administrator, set `MILLSTREAM_DORIS_ADMIN` and `MILLSTREAM_DORIS_ADMIN_PASSWORD` for preparing and inspecting
    /// databases.
    pub async fn from_env_or_sim() -> std::io::Result<Self> {
        Self::from_env_or_sim_with(SimOptions::default()).await
    }

    /// Like [`Self::from_env_or_sim`], with options for the simulator. Its FE is never the master, as is usual behind a
    /// load balancer.
    pub async fn from_env_or_sim_with(opts: SimOptions) -> std::io::Result<Self> {
        let var = |name: &str| std::env::var(name).ok().filter(|v| !v.is_empty());
        match var("MILLSTREAM_DORIS_FE") {
            Some(fe_url) => {
                let host = host_of(&fe_url);
                let sql_addr = var("MILLSTREAM_DORIS_SQL").unwrap_or_else(|| format!("{host}:9030"));
                let user = var("MILLSTREAM_DORIS_USER").unwrap_or_else(|| "root".into());
                let password = var("MILLSTREAM_DORIS_PASSWORD").unwrap_or_default();
                let admin = match var("MILLSTREAM_DORIS_ADMIN") {
                    Some(admin) => (admin, var("MILLSTREAM_DORIS_ADMIN_PASSWORD").unwrap_or_default()),
                    None => (user.clone(), password.clone()),
                };
                Ok(Self { fe_url: fe_url.trim_end_matches('/').to_owned(), sql_addr, user, password, admin, sim: None })
            }
            None => {
                let fe_role = if opts.fe_role == Role::Master { Role::Follower } else { opts.fe_role };
                let sim = DorisSim::start(SimOptions { fe_role, ..opts }).await?;
                Ok(Self {
                    fe_url: sim.fe_url(),
                    sql_addr: sim.sql_addr().to_string(),
                    user: sim.user().to_owned(),
                    password: sim.password().to_owned(),
                    admin: if sim.user() == "root" {
                        ("root".into(), sim.password().to_owned())
                    } else {
                        ("root".into(), String::new())
                    },
                    sim: Some(sim),
                })
            }
        }
    }

    /// The simulator, for tests that need its faults or its clock. On a real cluster this says that `test` is skipped
    /// and returns None.
    pub fn sim_or_skip(&self, test: &str) -> Option<&DorisSim> {
        if self.sim.is_none() {
            millstream_test_runner::skip(&format!("{test} needs the simulator: unset MILLSTREAM_DORIS_FE"));
        }
        self.sim.as_ref()
    }

    /// Whether this is a real cluster.
    pub fn is_real(&self) -> bool {
        self.sim.is_none()
    }

    /// The first socket address of the SQL port.
    pub fn sql_socket(&self) -> std::io::Result<std::net::SocketAddr> {
        self.sql_addr.to_socket_addrs()?.next().ok_or_else(|| std::io::ErrorKind::AddrNotAvailable.into())
    }
}

fn host_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, r)| r);
    let authority = rest.split('/').next().unwrap_or(rest);
    match authority.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|b| b.is_ascii_digit()) => host,
        _ => authority,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn host_is_extracted_from_url() {
        for (url, host) in [("http://h:8030", "h"), ("https://h/", "h"), ("http://[::1]:8030", "[::1]"), ("h", "h")] {
            assert_eq!(super::host_of(url), host);
        }
    }
}
