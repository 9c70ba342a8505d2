//! Decides when to ask the other hosts of `source.url` whether they have taken over the writes, and when to move.

use std::time::Duration;

use millstream_binlog::Position;
use millstream_wire::Connection;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::peer::{Answer, Executed, Listed, Peer, ask_all};
use super::status_connection::{StatusConnection, StatusError, TIMEOUT, within};
use super::succession::{Rejection, Successor, Verdict, Way, judge};
use super::upstream::{Role, Upstream};
use crate::snapshot::ReadError;
use crate::status::Board;
use crate::status::failures::Task;
use crate::status::gaps::Gap;
use crate::tasks::supervised;

/// How long the source must be unreachable or superseded before another host is tried.
pub(crate) const FAILOVER_AFTER: Duration = Duration::from_secs(5);
/// How often the hosts are asked about an idle source that seems to work, and how long it may lack their transactions.
const IDLE_INTERVAL: Duration = Duration::from_secs(10);
/// How often they are asked once there is a finding.
const FINDING_INTERVAL: Duration = Duration::from_secs(4);

/// Compares a server with the `others` once, as a start does. Only one that receives no changes is compared.
pub(crate) async fn compare(
    connection: &mut Connection,
    others: Vec<Listed>,
    rejection: Option<&Rejection>,
) -> Result<Verdict, ReadError> {
    if others.is_empty() || !Peer::read(connection).await?.role.is_cut_off() {
        return Ok(Verdict::Current);
    }

    let answers = ask_all(others).await;
    let source = Peer::read(connection).await?;
    // A promoted replica that has kept its channel looks stalled, until the stream shows that it takes the writes.
    Ok(if source.takes_writes() { Verdict::Current } else { judge(&source, &answers, rejection) })
}

/// The hosts that are not in use, and what they have last shown about the source.
pub(crate) struct OtherHosts {
    hosts: Vec<Listed>,
    rejection: Option<Rejection>,
    /// How long to wait before leaving a stalled source for a host with nothing newer, or repeating a failed move.
    patience: Duration,
    /// The source's role and the end of its binlog at the last poll.
    last: Option<(Role, Position)>,
    asking: JoinSet<Vec<Answer>>,
    asked: Option<Instant>,
    /// The verdict unless it is `Current`, and since when there has been one.
    finding: Option<(Verdict, Instant)>,
    /// Since when the source has denied every poll.
    denied: Option<Instant>,
}

impl OtherHosts {
    pub(crate) fn new(hosts: Vec<Listed>, rejection: Option<Rejection>, patience: Duration) -> Self {
        Self {
            hosts,
            rejection,
            patience,
            last: None,
            asking: JoinSet::new(),
            asked: None,
            finding: None,
            denied: None,
        }
    }

    /// Updates the verdict after a poll of the source. `quota` is the shortest interval between logins.
    pub(super) async fn update(
        &mut self,
        source: &StatusConnection,
        upstream: &Upstream,
        end: &Position,
        quota: Duration,
        board: &Board,
    ) -> Result<(), StatusError> {
        let role = upstream.role();
        let last = self.last.replace((role, end.clone()));
        let has_advanced = last.as_ref().is_some_and(|(_, before)| before != end);
        let is_idle = last.is_some() && !has_advanced && !upstream.may_have_backlog();
        let is_suspect = role.is_cut_off() || is_idle && role != Role::Member;

        if !is_suspect || last.is_some_and(|(before, _)| before != role) {
            self.asking = JoinSet::new();
            self.asked = None;
            self.finding = None;
            self.rejection.take_if(|_| has_advanced && !role.is_cut_off());
            board.note(Task::OtherHosts, Ok::<_, StatusError>(()));
        }
        if !is_suspect || self.hosts.is_empty() {
            return Ok(());
        }

        let Some(answers) = self.answers(role, quota).await else { return Ok(()) };
        let mut lease = source.lease().await?;
        let peer = within(TIMEOUT, async { Ok(Box::pin(Peer::with(&mut lease.connection, upstream)).await?) }).await?;
        lease.release().await;

        let since = self.finding.take().map(|(_, since)| since).or(self.asked).unwrap_or_else(Instant::now);
        match judge(&peer, &answers, self.rejection.as_ref()) {
            Verdict::Current => {}
            verdict => self.finding = Some((verdict, since)),
        }

        let failure = answers.into_iter().find_map(|(host, peer)| Some((host.address, peer.err()?)));
        let failure = failure.filter(|_| role.is_cut_off());
        let result = failure.map_or(Ok(()), |(address, e)| Err(format!("{address}: {}", source.advise(e))));
        board.note(Task::OtherHosts, result);
        Ok(())
    }

    /// Returns the index of a primary that accepts the account, once the source has denied it for a while. An old
    /// primary misses a change of the password, and then cannot be asked whether it still gets the writes.
    pub(super) async fn replacement(&mut self, is_denied: bool, quota: Duration) -> Option<usize> {
        self.denied = is_denied.then(|| self.denied.unwrap_or_else(Instant::now));
        let patience = self.patience.max(quota);
        self.denied.take_if(|since| since.elapsed() >= patience)?;

        let is_primary = |peer: &Peer| peer.takes_writes() && !matches!(peer.executed, Executed::Unknown);
        let answers = ask_all(self.hosts.clone()).await;
        answers.into_iter().find(|(_, peer)| peer.as_ref().is_ok_and(is_primary)).map(|(host, _)| host.index)
    }

    /// Asks the hosts if that is due, and returns their answers once they are complete.
    ///
    /// The probe of a source that is cut off proves nothing without later answers, so it waits for them. Any other probe
    /// must not wait for a standby that is down.
    async fn answers(&mut self, role: Role, quota: Duration) -> Option<Vec<Answer>> {
        let interval = if self.finding.is_some() {
            FINDING_INTERVAL
        } else if role.is_cut_off() {
            Duration::ZERO
        } else {
            IDLE_INTERVAL
        };
        if self.asking.is_empty() && self.asked.is_none_or(|at| at.elapsed() >= interval.max(quota)) {
            self.asked = Some(Instant::now());
            self.asking.spawn(supervised(ask_all(self.hosts.clone())));
        }

        let joined = if role.is_cut_off() { self.asking.join_next().await } else { self.asking.try_join_next() };
        joined?.ok()
    }

    /// The verdict and its age. That on a source which seems to work counts only once it has lasted.
    fn confirmed(&self) -> Option<(&Verdict, Duration)> {
        let (verdict, since) = self.finding.as_ref()?;
        let is_cut_off = self.last.as_ref().is_some_and(|(role, _)| role.is_cut_off());
        (is_cut_off || since.elapsed() >= IDLE_INTERVAL).then(|| (verdict, since.elapsed()))
    }

    /// Whether the end of the source's binlog may lack changes that another host has.
    pub(super) fn casts_doubt(&self) -> bool {
        matches!(self.confirmed(), Some((Verdict::Superseded(_) | Verdict::Unknown(_), _)))
    }

    /// Why the source counts as stalled, although its own replication has not stopped.
    pub(super) fn stall(&self) -> Option<String> {
        match self.confirmed()?.0 {
            Verdict::Superseded(Successor { host, way: Way::Open }) => {
                Some(format!("it receives no changes, and {} has newer ones", host.address))
            }
            Verdict::Unknown(why) => Some(why.clone()),
            _ => None,
        }
    }

    /// The problem if another host has the changes, and the pipeline cannot move there.
    pub(super) fn gap(&self) -> Option<Gap> {
        match self.confirmed()?.0 {
            Verdict::Superseded(successor) if successor.way != Way::Open => Some(successor.gap()),
            _ => None,
        }
    }

    /// The index of the host to move to now.
    pub(super) fn better_host(&self) -> Option<usize> {
        let (verdict, age) = self.confirmed()?;
        let (index, patience) = match verdict {
            Verdict::Superseded(Successor { host, way: Way::Open }) => (host.index, FAILOVER_AFTER),
            Verdict::Superseded(Successor { host, way: Way::Retry(_) }) => (host.index, self.patience),
            Verdict::Replaceable(index) => (*index, self.patience),
            _ => return None,
        };
        (age >= patience).then_some(index)
    }
}
