//! Chooses the host of `source.url` that is checked.

use std::collections::VecDeque;

use millstream_wire::Connection;

use super::source::{examine, explained};
use super::{Findings, failover, login};
use crate::config::{Address, Config};
use crate::connect::prepare_pipelined;
use crate::error::chain;
use crate::schema::catalog::Catalog;
use crate::schema::hidden;
use crate::source::failover::Hosts;
use crate::source::other_hosts::compare;
use crate::source::peer::Peer;
use crate::source::succession::{Errant, Successor, Verdict, Way};
use crate::source::upstream::{Role, Upstream};
use crate::status::Side;

/// The index of the host that a start would move to from the one at `index`.
async fn successor(config: &Config, index: usize, connection: &mut Connection) -> Option<usize> {
    let others = Hosts::new(&config.source).others(index);
    // The checks that follow report why the server does not answer. A start does not move away from a working primary.
    if others.is_empty() || Upstream::read(connection).await.ok()?.role() == Role::Primary {
        return None;
    }

    match Box::pin(compare(connection, others, None, &mut Errant::new())).await {
        Ok(Verdict::Superseded(Successor { host, way: Way::Open })) => Some(host.index),
        _ => None,
    }
}

/// The line for a running pipeline that has moved away from the host that a start would choose.
fn running_elsewhere(chosen: &Address, found: &Findings) -> Option<String> {
    let current = found.last_host.as_ref().filter(|host| found.running && **host != chosen.to_string())?;
    Some(format!("         the running pipeline reads from {current}; a restart would use {chosen}"))
}

/// Says of each of the `others` whether it could take over from the server of `connection`.
async fn check_failovers(
    config: &Config,
    connection: &mut Connection,
    catalog: Option<&Catalog>,
    others: &[&Address],
    found: &mut Findings,
) {
    if others.is_empty() {
        return;
    }

    let logged = catalog.filter(|_| !hidden::omits_generated(connection.version()));
    match Peer::read(connection).await {
        Ok(source) => {
            for address in others {
                failover::check(config, &source, logged, address, found).await;
            }
        }
        Err(e) => found.warnings.push(format!("cannot compare the source with its other hosts: {}", chain(&e))),
    }
}

/// Checks the first reachable host, or the one that has taken over its writes. A pipeline that has run before also
/// skips unusable hosts. `check` then tries all other hosts.
pub(super) async fn choose(config: &Config, found: &mut Findings) -> Option<Catalog> {
    let has_choice = found.has_run && !config.source.others.is_empty();
    let mut passed_over = Vec::new();
    let mut outages = Vec::new();
    let mut may_move = found.has_run || !config.has_start_offset();
    let mut queue = VecDeque::from_iter(config.source.addresses().enumerate());
    while let Some((index, address)) = queue.pop_front() {
        let options = config.source.connect_options_to(&address);
        let connected = match Connection::connect(&options).await {
            Ok(connection) if connection.server_version() == login::DORIS_VERSION => {
                connection.close().await;
                found.problems.push(login::source_is_doris(&address));
                return None;
            }
            Ok(connection) => prepare_pipelined(connection, &options).await,
            Err(e) => Err(e),
        };
        let mut connection = match connected {
            Ok(connection) => connection,
            Err(e) => {
                let problem = login::source(config, &address, &e);
                if found.is_outage(&e) {
                    outages.push(problem.clone());
                }
                passed_over.push((address, problem));
                continue;
            }
        };

        if core::mem::take(&mut may_move)
            && let Some(newer) = successor(config, index, &mut connection).await
        {
            connection.close().await;
            queue.push_back((index, address));
            queue.make_contiguous().sort_by_key(|(index, _)| *index != newer);
            continue;
        }

        let before = (found.lines.len(), found.warnings.len(), found.problems.len(), found.outages.len());
        let of_servers = found.of_servers.len();
        let catalog = match examine(config, &address, &mut connection, found).await {
            Ok(catalog) => {
                if found.is_check && found.problems.len() == before.2 {
                    found.lines.extend(running_elsewhere(&address, found));
                    let untried = Vec::from_iter(queue.iter().map(|(_, address)| address));
                    Box::pin(check_failovers(config, &mut connection, catalog.as_ref(), &untried, found)).await;
                }
                connection.close().await;
                catalog
            }
            Err(e) => {
                let problem = format!("the source {address} returned an error: {}", explained(&e));
                found.failed(Side::Source, found.is_outage(&e), problem);
                None
            }
        };
        if !has_choice || found.problems.len() == before.2 {
            found.warnings.extend(passed_over.iter().map(|(address, why)| failover::warning(address, why)));
            return catalog;
        }

        found.lines.truncate(before.0);
        found.warnings.truncate(before.1);
        outages.extend(found.outages.drain(before.3..).map(|(_, problem)| problem));
        let of_host = |problem: &str| format!("{address}: {problem}");
        found.of_servers.iter_mut().skip(of_servers).for_each(|(_, problem)| *problem = of_host(problem));
        passed_over.extend(found.problems.drain(before.2..).map(|problem| (address.clone(), of_host(&problem))));
    }

    // With failover, the pipeline needs only one host to recover. So if any host has an outage, treat the problems of
    // all hosts as temporary.
    let is_outage = |problem: &String| outages.contains(problem) || has_choice && !outages.is_empty();
    for (_, problem) in passed_over {
        found.login_failed(Side::Source, is_outage(&problem), problem);
    }
    None
}
