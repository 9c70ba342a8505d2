//! Decides when to ask the other hosts of `source.url` whether they have taken over the writes, and when to move.

use std::sync::Arc;
use std::time::Duration;

use millstream_binlog::Position;
use millstream_wire::Connection;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::peer::{Answer, Executed, Listed, Peer, ask_all, unread};
use super::status_connection::{StatusConnection, StatusError, TIMEOUT, within};
use super::succession::{Errant, Rejection, Successor, Verdict, Way, judge, note_errant};
use super::upstream::{Role, Upstream};
use crate::snapshot::ReadError;
use crate::status::Board;
use crate::status::failures::Task;
use crate::status::gaps::Gap;
use crate::tasks::supervised;

/// How long the source must be unreachable or superseded before another host is tried.
pub(crate) const FAILOVER_AFTER: Duration = Duration::from_secs(5);
/// How often the hosts are asked about a source that seems to work, and how long it may lack their transactions.
const INTERVAL: Duration = Duration::from_secs(10);
/// How often they are asked once there is a finding.
const FINDING_INTERVAL: Duration = Duration::from_secs(4);
/// How long a start waits for a replica or a cluster member to get the transactions of another host.
const ARRIVAL_TIME: Duration = Duration::from_secs(3);
const ARRIVAL_PAUSE: Duration = Duration::from_millis(100);

/// Compares a server with the `others` once, as a start does.
pub(crate) async fn compare(
    connection: &mut Connection,
    others: Vec<Listed>,
    rejection: Option<&Rejection>,
    errant: &mut Errant,
) -> Result<Verdict, ReadError> {
    if others.is_empty() {
        return Ok(Verdict::Current);
    }

    let answers = ask_all(others).await;
    let answered = Instant::now();
    loop {
        let upstream = Upstream::read(connection).await.map_err(unread)?;
        let mut source = Peer::with(connection, &upstream).await?;

        // A promoted replica that has kept its channel looks stalled, until the stream shows that it takes the writes.
        let lacks_its_writes = |peer: &Peer| source.missing_on(peer).is_some_and(|missing| !missing.own.is_empty());
        let has_written = answers.iter().any(|(_, peer)| peer.as_ref().is_ok_and(lacks_its_writes));
        if source.role == Role::Stalled && source.takes_writes() && has_written {
            source.role = Role::Primary;
        }

        note_errant(&source, &answers, errant);
        // Only the monitor has the time to see whether a replica with an unknown delay catches up.
        if upstream.may_have_backlog() || source.hides_delay {
            return Ok(Verdict::Current);
        }

        let verdict = judge(&source, &answers, rejection, errant);
        let may_arrive = matches!(source.role, Role::Replica | Role::Member) && answered.elapsed() < ARRIVAL_TIME;
        if !may_arrive || matches!(verdict, Verdict::Current) {
            return Ok(verdict);
        }
        sleep(ARRIVAL_PAUSE).await;
    }
}

/// A verdict other than `Current`.
struct Finding {
    verdict: Verdict,
    since: Instant,
    /// The answers with which it began. A source that gets their transactions later was only behind.
    evidence: Vec<Answer>,
    /// Whether the start has found it, so that it counts at once.
    is_of_start: bool,
}

/// The hosts that are not in use, and what they have last shown about the source.
pub(crate) struct OtherHosts {
    hosts: Vec<Listed>,
    rejection: Option<Rejection>,
    /// How long to wait before leaving a stalled source for a host with nothing newer, or repeating a failed move.
    patience: Duration,
    pub(super) errant: Errant,
    /// The source's role and the end of its binlog at the last poll.
    last: Option<(Role, Position)>,
    asking: JoinSet<Vec<Answer>>,
    asked: Option<Instant>,
    finding: Option<Finding>,
    /// Since when the source has denied every poll.
    denied: Option<Instant>,
}

impl OtherHosts {
    /// `verdict` is that of the start.
    pub(crate) fn new(
        mut hosts: Vec<Listed>,
        rejection: Option<Rejection>,
        patience: Duration,
        errant: Errant,
        verdict: Verdict,
    ) -> Self {
        for host in &mut hosts {
            host.kept = Some(Arc::default());
        }

        let is_superseded = matches!(verdict, Verdict::Superseded(_));
        let finding = Finding { verdict, since: Instant::now(), evidence: Vec::new(), is_of_start: true };
        Self {
            hosts,
            rejection,
            patience,
            errant,
            last: None,
            asking: JoinSet::new(),
            asked: None,
            finding: is_superseded.then_some(finding),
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
        if self.hosts.is_empty() {
            return Ok(());
        }

        let role = upstream.role();
        let last = self.last.replace((role, end.clone()));
        if last.as_ref().is_some_and(|(before, _)| *before != role) {
            self.asking = JoinSet::new();
            self.asked = None;
            self.finding = None;
            board.note(Task::OtherHosts, Ok::<_, StatusError>(()));
        }
        if upstream.may_have_backlog() {
            self.finding = None;
        }

        let answers = self.answers(role, quota).await;
        if answers.is_none() && self.finding.is_none() {
            return Ok(());
        }

        let mut lease = source.lease().await?;
        let peer = within(TIMEOUT, async { Ok(Box::pin(Peer::with(&mut lease.connection, upstream)).await?) }).await?;
        lease.release().await;

        let has_arrived = |finding: &mut Finding| {
            !finding.is_of_start && matches!(judge(&peer, &finding.evidence, None, &self.errant), Verdict::Current)
        };
        if !role.is_cut_off() {
            self.finding.take_if(has_arrived);
        }
        let Some(answers) = answers else { return Ok(()) };

        // Another address of the source would use one of the account's connections.
        for (host, answer) in &answers {
            if answer.as_ref().is_ok_and(|other| other.server == peer.server) {
                host.log_out().await;
            }
        }

        let failure = answers.iter().find_map(|(host, peer)| Some((&host.address, peer.as_ref().err()?)));
        let result = match failure {
            Some((address, e)) if role.is_cut_off() => Err(format!("{address}: {}", source.with_fix(e))),
            _ => Ok(()),
        };
        board.note(Task::OtherHosts, result);

        note_errant(&peer, &answers, &mut self.errant);
        if !upstream.may_have_backlog() {
            self.conclude(&peer, answers);
        }

        let has_advanced = last.is_some_and(|(_, before)| before != *end);
        if has_advanced && !role.is_cut_off() && self.finding.is_none() {
            self.rejection = None;
        }
        Ok(())
    }

    fn conclude(&mut self, source: &Peer, answers: Vec<Answer>) {
        let verdict = judge(source, &answers, self.rejection.as_ref(), &self.errant);
        self.finding = match self.finding.take() {
            _ if matches!(verdict, Verdict::Current) => None,
            Some(earlier) => Some(Finding { verdict, ..earlier }),
            None => {
                let since = self.asked.unwrap_or_else(Instant::now);
                Some(Finding { verdict, since, evidence: answers, is_of_start: false })
            }
        };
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
            INTERVAL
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
        let Finding { verdict, since, is_of_start, .. } = self.finding.as_ref()?;
        let is_cut_off = self.last.as_ref().is_some_and(|(role, _)| role.is_cut_off());
        (is_cut_off || *is_of_start || since.elapsed() >= INTERVAL).then(|| (verdict, since.elapsed()))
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
