//! Decides whether another host of `source.url` has taken over the writes, and whether the pipeline can move there.
//! This module does no I/O.
//!
//! The pipeline leaves a source that works only for a host with strictly more transactions, so it cannot move back and
//! forth.

use std::collections::BTreeMap;

use super::peer::{Answer, Listed, Peer};
use super::upstream::Role;
use crate::status::gaps::Gap;

/// By server, the GTIDs of its own that it had while it was a working replica. They are no writes of the application.
pub(crate) type Errant = BTreeMap<String, Vec<String>>;

/// The host that the pipeline last tried to move to, and why the start did not use it.
#[derive(Clone)]
pub(crate) struct Rejection {
    pub(crate) index: usize,
    pub(crate) reason: String,
}

/// How the pipeline can get to a host, from the best to the worst.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Way {
    Open,
    /// The last attempt failed for this reason.
    Retry(String),
    Blocked(String),
}

/// A host with transactions that the source lacks.
#[derive(Clone)]
pub(crate) struct Successor {
    pub(crate) host: Box<Listed>,
    pub(crate) way: Way,
}

impl Successor {
    /// The problem to report while the pipeline stays on its source.
    pub(crate) fn gap(&self) -> Gap {
        let address = &self.host.address;
        let why = match &self.way {
            Way::Open => "a binlog file and offset in --until or source.start are valid only on this source",
            Way::Retry(why) | Way::Blocked(why) => why,
        };
        let way_out = if matches!(self.way, Way::Retry(_)) {
            format!(
                "Correct that on {address}. millstream tries again within five minutes, or at a restart. If it cannot \
                 be corrected there, first remove the old primary from source.url and restart millstream; the start \
                 says what it needs."
            )
        } else {
            format!(
                "If {address} is the primary now, remove the old primary from source.url and restart millstream; the \
                 start says if it needs more. Otherwise remove {address} from source.url."
            )
        };

        let reason =
            format!("{address} has changes that the source does not receive, and millstream cannot move there: {why}");
        Gap { reason, way_out, ..Gap::default() }
    }
}

/// What the other hosts show about the source.
#[derive(Clone, Default)]
pub(crate) enum Verdict {
    /// No host is known to have anything newer.
    #[default]
    Current,
    Superseded(Successor),
    /// The source is stalled, and the host at this index is not.
    Replaceable(usize),
    /// The source receives no changes, and a host that may have them cannot be asked. The text says so.
    Unknown(String),
}

/// Notes the errant GTIDs of the `others`. While the source gets no changes, they may be the application's.
pub(super) fn note_errant(source: &Peer, others: &[Answer], errant: &mut Errant) {
    if source.role.is_cut_off() {
        return;
    }

    for peer in others.iter().filter_map(|(_, peer)| peer.as_ref().ok()).filter(|peer| peer.role == Role::Replica) {
        match peer.missing_on(source) {
            Some(missing) if !missing.own.is_empty() => errant.insert(peer.server.clone(), missing.own),
            _ => errant.remove(&peer.server),
        };
    }
}

/// Compares the `source` with the `others`. They must have answered first, or a replica could seem to be ahead.
pub(super) fn judge(source: &Peer, others: &[Answer], rejection: Option<&Rejection>, errant: &Errant) -> Verdict {
    let answered = || {
        let peers = others.iter().filter_map(|(host, peer)| Some((host, peer.as_ref().ok()?)));
        peers.filter(|(_, peer)| peer.server != source.server)
    };

    let mut successors = Vec::new();
    for (host, peer) in answered().filter(|(_, peer)| is_ahead(peer, source, errant)) {
        let rejected = rejection.filter(|rejection| rejection.index == host.index);
        let way = match (obstacle(source, peer), rejected) {
            (Some(why), _) => Way::Blocked(why),
            (None, Some(rejection)) => Way::Retry(rejection.reason.clone()),
            (None, None) => Way::Open,
        };
        successors.push((way, peer.takes_writes(), host));
    }
    let best = successors.into_iter().min_by_key(|(way, takes_writes, _)| (way.clone(), !takes_writes));
    if let Some((way, _, host)) = best {
        if source.hides_delay {
            return Verdict::Unknown(format!(
                "it is a replica that lacks changes of {}. To tell a delay from a switchover, the source user needs the \
                 privilege SLAVE MONITOR",
                host.address
            ));
        }
        return Verdict::Superseded(Successor { host: Box::new(host.clone()), way });
    }

    if source.role == Role::Stalled {
        let working = answered().find(|(_, peer)| !peer.role.is_cut_off());
        return working.map_or(Verdict::Current, |(host, _)| Verdict::Replaceable(host.index));
    }

    let is_primary_unknown = source.role == Role::ReadOnly && !answered().any(|(_, peer)| peer.takes_writes());
    match others.iter().find_map(|(host, peer)| Some((&host.address, peer.as_ref().err()?))) {
        Some((address, failure)) if is_primary_unknown => Verdict::Unknown(format!(
            "it is read-only, and {address} may be the primary now, but cannot be asked ({failure}). Make that host \
             usable, or remove it from source.url"
        )),
        _ => Verdict::Current,
    }
}

/// Whether `other` has writes of the application that `source` lacks.
fn is_ahead(other: &Peer, source: &Peer, errant: &Errant) -> bool {
    // The members of a cluster are briefly ahead of each other in normal use.
    if source.role == Role::Member && source.cluster == other.cluster {
        return false;
    }

    let Some(mut newer) = other.missing_on(source) else {
        return source.role == Role::ReadOnly && other.takes_writes();
    };
    if let Some(known) = errant.get(&other.server) {
        newer.own.retain(|gtids| !known.contains(gtids));
    }
    if source.role == Role::Replica {
        newer.own.retain(|gtid| !source.has_filtered(gtid));
        newer.replicated.retain(|gtid| !source.has_filtered(gtid));
    }

    match (source.role, other.role) {
        _ if other.takes_writes() => !newer.is_empty(),
        (Role::Primary | Role::Replica | Role::Member, _) => false,
        // Replicas that have lost their primary stop at different points.
        (Role::Stalled, Role::Stalled) => false,
        // A read-only replica's own transactions are errant ones, as from FLUSH PRIVILEGES.
        (_, Role::Replica) if other.is_read_only => !newer.replicated.is_empty(),
        _ => !newer.is_empty(),
    }
}

/// Why the pipeline must not move from `source` to a host that is ahead.
fn obstacle(source: &Peer, other: &Peer) -> Option<String> {
    let Some(lost) = source.missing_on(other) else {
        return Some("the two servers have no GTIDs that can be compared".to_owned());
    };

    // A stalled source is left for any working host. The start then decides, and knows what the user has accepted.
    if source.role == Role::Stalled && other.role != Role::Stalled {
        None
    } else if source.role == Role::Replica && source.has_filters {
        Some("the source has replication filters, so that host may have other tables".to_owned())
    } else if !lost.is_empty() {
        Some(format!("that host lacks transactions of the source ({})", lost.text()))
    } else if !source.is_read_only && source.role != Role::Stalled {
        Some("both servers accept writes".to_owned())
    } else if other.is_read_only && other.role == Role::Stalled {
        Some("that host is a read-only replica that has stopped".to_owned())
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use millstream_wire::ConnectOptions;

    use super::super::peer::Executed;
    use super::super::status_connection::StatusError;
    use super::*;

    fn uuid(host: usize) -> String {
        format!("00000000-0000-0000-0000-{host:012}")
    }

    /// `text` is a kind of server, and the number of transactions that it has from each host.
    fn peer(host: usize, text: &str) -> Result<Peer, StatusError> {
        let mut words = text.split(' ');
        let kind = words.next().unwrap();
        let cluster = kind.split_once('-').filter(|(_, rest)| rest.starts_with("of")).map(|(_, name)| name.to_owned());
        let (role, is_read_only) = match kind {
            "writer-of-a" | "writer-of-b" => (Role::Member, false),
            "reader-of-a" => (Role::Member, true),
            "primary" => (Role::Primary, false),
            "read-only" => (Role::ReadOnly, true),
            "replica" | "filtered" | "unmonitored" => (Role::Replica, true),
            "writable-replica" => (Role::Replica, false),
            "stopped" => (Role::Stalled, true),
            "promoted" => (Role::Stalled, false),
            _ => return Err(StatusError::Unreachable("refused".to_owned())),
        };

        let counts = words.enumerate().filter(|(_, count)| *count != "0");
        let gtids = Vec::from_iter(counts.map(|(origin, count)| format!("{}:1-{count}", uuid(origin))));
        let executed =
            if gtids.is_empty() { Executed::Unknown } else { Executed::MySql(gtids.join(",").parse().unwrap()) };
        let has_filters = kind == "filtered";
        let hides_delay = kind == "unmonitored";
        Ok(Peer { server: uuid(host), role, is_read_only, cluster, has_filters, hides_delay, executed })
    }

    /// The first of `hosts`, and the answers of the others.
    fn answers(hosts: &str) -> (Peer, Vec<Answer>) {
        let connect = ConnectOptions::tcp("127.0.0.1", 1);
        let listed = |index| Listed { index, address: String::new(), connect: connect.clone(), kept: None };
        let mut answers = Vec::from_iter(hosts.split(", ").enumerate().map(|(at, text)| (listed(at), peer(at, text))));
        (answers.remove(0).1.unwrap(), answers)
    }

    /// The verdict on the first of `hosts`. Earlier states of the hosts come before a semicolon.
    fn verdict(hosts: &str, rejection: Option<&Rejection>) -> String {
        let mut errant = Errant::new();
        for state in hosts.split("; ") {
            let (source, answers) = answers(state);
            note_errant(&source, &answers, &mut errant);
        }

        let (source, answers) = answers(hosts.rsplit("; ").next().unwrap());
        match judge(&source, &answers, rejection, &errant) {
            Verdict::Current => "stay".to_owned(),
            Verdict::Superseded(Successor { host, way }) => format!("{} {way:?}", host.index),
            Verdict::Replaceable(index) => format!("{index} works"),
            Verdict::Unknown(_) => "unknown".to_owned(),
        }
    }

    #[test]
    fn the_pipeline_moves_only_to_a_host_with_more_transactions() {
        for (hosts, want) in [
            ("read-only 5, primary 5 1", "1 Open"),
            ("read-only 5, promoted 5 1", "1 Open"),
            ("read-only 5, read-only 5 1", "1 Open"),
            ("read-only 5, replica 5 0 1, down", "1 Open"),
            ("read-only 5, replica 5 0 1, primary 5 0 1", "2 Open"),
            ("read-only 5, primary 4 1, replica 5 0 0 1", "2 Open"),
            ("stopped 5, primary 5 1", "1 Open"),
            ("stopped 5, primary 4 1", "1 Open"),
            ("replica 5, primary 5 1", "1 Open"),
            ("read-only 5, primary 5", "stay"),
            ("read-only 5, read-only 5", "stay"),
            ("read-only 5, replica 5 1", "stay"),
            ("read-only 5, primary 5, down", "stay"),
            ("stopped 5, read-only 5", "stay"),
            ("stopped 4, stopped 5", "stay"),
            ("replica 5, writable-replica 5 1", "stay"),
            ("primary 5, read-only 5 1", "stay"),
            ("primary 5, down", "stay"),
            ("primary, primary", "stay"),
            ("stopped 5, down, primary 5", "2 works"),
            ("stopped, primary", "1 works"),
            ("read-only 5, down", "unknown"),
            ("unmonitored 5, primary 5", "stay"),
            ("unmonitored 5, primary 5 1", "unknown"),
            ("filtered 5, primary 5", "stay"),
            ("filtered 5, primary 5 1", "replication filters"),
            ("read-only 5, primary 4 1", "000000000000:5)"),
            ("read-only 5, stopped 5 1", "replica that has stopped"),
            ("primary 5, primary 5 1", "both servers accept writes"),
            ("read-only, primary", "no GTIDs"),
            ("reader-of-a 5, primary 5 1", "1 Open"),
            ("reader-of-a 5, writer-of-b 5 1", "1 Open"),
            ("reader-of-a 5, writer-of-a 6", "stay"),
            ("primary 5, promoted 5 1", "both servers accept writes"),
            ("primary 5, writable-replica 5 1; primary 5, promoted 5 1", "stay"),
            ("primary 5, writable-replica 5 1; primary 5, promoted 5 2", "both servers accept writes"),
            ("read-only 5, writable-replica 5 1; read-only 5, promoted 5 1", "1 Open"),
        ] {
            let found = verdict(hosts, None);
            assert!(found.contains(want), "{hosts}: {found}");
        }
    }

    #[test]
    fn a_rejected_host_is_the_last_choice() {
        let rejection = Rejection { index: 1, reason: "denied".to_owned() };
        assert_eq!(verdict("read-only 5, primary 5 1", Some(&rejection)), "1 Retry(\"denied\")");
        assert_eq!(verdict("read-only 5, primary 5 1, replica 5 1", Some(&rejection)), "2 Open");
    }
}
