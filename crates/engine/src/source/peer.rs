//! Reads a host's role and transactions, so that the hosts of `source.url` can be compared.

use std::sync::Arc;

use futures_util::future::join_all;
use millstream_binlog::GtidSet;
use millstream_wire::{ConnectOptions, Connection};
use tokio::sync::Mutex;

use super::mariadb;
use super::status_connection::{StatusError, TIMEOUT, within};
use super::upstream::{Role, Upstream};
use crate::connect::connect;
use crate::snapshot::ReadError;
use crate::snapshot::reader::server_identity;

/// A host of `source.url`.
#[derive(Clone)]
pub(crate) struct Listed {
    /// Its position in the list.
    pub(crate) index: usize,
    pub(crate) address: String,
    pub(crate) connect: ConnectOptions,
    /// Where the connection stays between questions. Without this, each one logs in.
    pub(crate) kept: Option<Arc<Mutex<Option<Connection>>>>,
}

impl Listed {
    async fn take_connection(&self) -> Option<Connection> {
        self.kept.as_ref()?.lock().await.take()
    }

    pub(super) async fn log_out(&self) {
        if let Some(connection) = self.take_connection().await {
            connection.close().await;
        }
    }
}

/// What a host has said about itself, or why it could not be asked.
pub(super) type Answer = (Listed, Result<Peer, StatusError>);

/// The transactions that a server has executed.
pub(super) enum Executed {
    MySql(GtidSet),
    MariaDb(mariadb::Server),
    /// The server has no GTIDs that are valid on other servers.
    Unknown,
}

/// The GTIDs that one server has and another lacks.
#[derive(Default)]
pub(crate) struct Missing {
    /// Those that originated on the server that has them.
    pub(crate) own: Vec<String>,
    pub(crate) replicated: Vec<String>,
}

impl Missing {
    pub(crate) const fn is_empty(&self) -> bool {
        self.own.is_empty() && self.replicated.is_empty()
    }

    pub(crate) fn text(&self) -> String {
        [&self.own[..], &self.replicated].concat().join(",")
    }
}

/// A server's role and transactions at one moment.
pub(crate) struct Peer {
    /// See [`server_identity`].
    pub(crate) server: String,
    pub(crate) role: Role,
    pub(super) is_read_only: bool,
    pub(super) cluster: Option<String>,
    pub(super) has_filters: bool,
    /// Whether it is a replica that does not tell the account how far it is behind.
    pub(super) hides_delay: bool,
    pub(super) executed: Executed,
}

impl Peer {
    pub(crate) async fn read(connection: &mut Connection) -> Result<Self, ReadError> {
        let upstream = Upstream::read(connection).await.map_err(unread)?;
        Self::with(connection, &upstream).await
    }

    /// Like [`Self::read`], for a server whose replication status is known.
    pub(crate) async fn with(connection: &mut Connection, upstream: &Upstream) -> Result<Self, ReadError> {
        let server = server_identity(connection).await?;
        let executed = read_executed(connection, upstream).await.map_err(unread)?;
        Ok(Self {
            server,
            role: upstream.role(),
            is_read_only: upstream.is_read_only,
            cluster: upstream.cluster.clone(),
            has_filters: upstream.filters().is_some(),
            hides_delay: upstream.role() == Role::Replica && upstream.missing_privilege.is_some(),
            executed,
        })
    }

    /// Whether the server accepts writes, and is not a working replica.
    pub(super) fn takes_writes(&self) -> bool {
        !self.is_read_only && self.role != Role::Replica
    }

    /// Whether this server may have got `gtid` and filtered it out. MariaDB then logs nothing, unlike MySQL.
    pub(super) fn has_filtered(&self, gtid: &str) -> bool {
        let Executed::MariaDb(server) = &self.executed else { return false };
        self.has_filters && gtid.parse().is_ok_and(|gtid| server.has_passed(gtid))
    }

    /// The transactions of this server that `other` lacks. `None` if the two cannot be compared.
    pub(crate) fn missing_on(&self, other: &Self) -> Option<Missing> {
        let mut missing = Missing::default();
        let mut add = |gtids: String, is_own: bool| {
            if is_own { missing.own.push(gtids) } else { missing.replicated.push(gtids) }
        };

        match (&self.executed, &other.executed) {
            (Executed::MySql(here), Executed::MySql(there)) => {
                let mut only_here = here.clone();
                only_here.subtract(there);
                for gtids in only_here.to_string().split_terminator(',').map(str::trim) {
                    add(gtids.to_owned(), gtids.starts_with(&self.server));
                }
            }
            (Executed::MariaDb(here), Executed::MariaDb(there)) => {
                for gtid in there.lacks(&here.logged) {
                    add(gtid.to_string(), self.server.starts_with(&format!("{}@", gtid.server)));
                }
            }
            _ => return None,
        }
        Some(missing)
    }
}

pub(super) fn unread(e: millstream_wire::Error) -> ReadError {
    ReadError::wire("reading the server's replication status", e)
}

async fn read_executed(connection: &mut Connection, upstream: &Upstream) -> Result<Executed, millstream_wire::Error> {
    if connection.version().is_mariadb() {
        let server = mariadb::Server::read(connection).await?;
        return Ok(if server.has_shared_gtids { Executed::MariaDb(server) } else { Executed::Unknown });
    }
    if !upstream.has_gtids {
        return Ok(Executed::Unknown);
    }

    let answer = connection.query_all("SELECT @@GLOBAL.gtid_executed").await?;
    Ok(answer.scalar().and_then(|text| text.parse().ok()).map_or(Executed::Unknown, Executed::MySql))
}

async fn ask(host: &Listed) -> Result<Peer, StatusError> {
    let mut answered = None;
    if let Some(mut connection) = host.take_connection().await {
        // If the error persists, the new connection reports it.
        answered = Peer::read(&mut connection).await.ok().map(|peer| (peer, connection));
    }

    let (peer, connection) = if let Some(answered) = answered {
        answered
    } else {
        let mut connection = connect(&host.connect).await?;
        (Peer::read(&mut connection).await?, connection)
    };
    match &host.kept {
        Some(slot) => *slot.lock().await = Some(connection),
        None => connection.close().await,
    }
    Ok(peer)
}

/// Asks all of `hosts` at once.
pub(super) async fn ask_all(hosts: Vec<Listed>) -> Vec<Answer> {
    let answer = |host: Listed| async move {
        let peer = within(TIMEOUT, Box::pin(ask(&host))).await;
        (host, peer)
    };
    join_all(hosts.into_iter().map(answer)).await
}
