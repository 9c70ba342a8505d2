//! Says whether a failover to another host of `source.url` would work. The answer never prevents a start.

use millstream_wire::Connection;

use super::source::{another_server, explained};
use super::{Findings, generated, login};
use crate::config::{Address, Config};
use crate::connect::connect_pipelined;
use crate::error::chain;
use crate::schema::catalog::Catalog;
use crate::schema::hidden;
use crate::source::peer::Peer;
use crate::source::upstream::{Role, Upstream};

/// The warning about a host that cannot take over.
pub(super) fn warning(address: &Address, why: &str) -> String {
    format!("a failover to {address} would not work: {why}")
}

/// Adds a line or a warning about the host at `address`. `source` is the host that a run would use, and `logged` is
/// its catalog if it writes generated columns to the binlog.
pub(super) async fn check(
    config: &Config,
    source: &Peer,
    logged: Option<&Catalog>,
    address: &Address,
    found: &mut Findings,
) {
    let result = match connect_pipelined(&config.source.connect_options_to(address)).await {
        Ok(mut connection) => {
            let result = Box::pin(examine(config, source, address, &mut connection, found)).await;
            if let Some(catalog) = logged.filter(|_| hidden::omits_generated(connection.version())) {
                generated::check_upgrade(config, catalog, address, found);
            }
            connection.close().await;
            result
        }
        Err(e) => Err(login::source(config, address, &e)),
    };

    match result {
        Ok(server) => found.lines.push(format!("failover to {address} would work: {server}")),
        Err(why) => found.warnings.push(warning(address, &why)),
    }
}

/// Returns a description of the server, or why it could not take over.
async fn examine(
    config: &Config,
    source: &Peer,
    address: &Address,
    connection: &mut Connection,
    found: &mut Findings,
) -> Result<String, String> {
    let checked = another_server(config, address, connection).await.map_err(|e| explained(&e))?;
    checked.map_err(|refused| refused.problems().join("; "))?;

    let upstream = Upstream::read(connection).await.map_err(|e| explained(&e))?;
    let peer = Peer::with(connection, &upstream).await.map_err(|e| chain(&e))?;
    if peer.server == source.server {
        return Ok("it leads to the same server".to_owned());
    }

    if matches!(peer.role, Role::Replica | Role::Stalled)
        && let Some(extra) = peer.missing_on(source).filter(|missing| !missing.own.is_empty())
        && source.role == Role::Primary
    {
        found.warnings.push(format!(
            "{address} has errant transactions, which the source lacks ({}). After a failover, the tables that they \
             have changed must be compared",
            extra.own.join(",")
        ));
    }

    compare_histories(source, &peer, &upstream)?;

    if let Some(processed) = &found.processed {
        let mut unread = upstream.purged.clone();
        unread.subtract(processed);
        if !unread.is_empty() {
            return Err(format!("its binlog lacks transactions that the pipeline has not read yet ({unread})"));
        }
    }

    let role = match peer.role {
        Role::Primary => "a primary",
        Role::Replica => "a replica",
        Role::Member => "a cluster member",
        Role::ReadOnly => "read-only",
        Role::Stalled => "a replica that has stopped",
    };
    Ok(format!("{}, {role}", connection.version()))
}

/// Fails if `other` lacks transactions of the `source`, and is not going to get them.
fn compare_histories(source: &Peer, other: &Peer, upstream: &Upstream) -> Result<(), String> {
    let Some(missing) = source.missing_on(other) else {
        return Err(
            "it needs GTIDs on both servers. Set gtid_mode = ON on MySQL, or wsrep_gtid_mode = ON on Galera".to_owned()
        );
    };
    if missing.is_empty() {
        return Ok(());
    }

    let cause = match (other.role, &upstream.stall) {
        (Role::Replica | Role::Member, _) => return Ok(()),
        _ if source.role == Role::ReadOnly && other.missing_on(source).is_some_and(|newer| !newer.is_empty()) => {
            "it has newer ones. If it is the primary now, millstream cannot follow it: remove the old primary from \
             source.url, and the start says what it needs"
        }
        (_, Some(stall)) => stall,
        (Role::Primary, _) if source.role == Role::Replica => {
            "the source is a replica. If these are errant transactions, commit empty ones with their GTIDs on the primary"
        }
        _ => "it replicates from nowhere. Make it a replica of the source",
    };
    Err(format!("it lacks transactions of the source ({}), and {cause}", missing.text()))
}
