//! Watches the source from separate connections. Heartbeats keep a binlog stream alive even if its server receives no
//! changes any more, or if the host name leads to another server by now.

use std::collections::VecDeque;

use std::time::Duration;

use millstream_wire::ConnectOptions;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::connect::connect;

use crate::snapshot::reader::server_identity;
use crate::source::upstream::{Queue, Upstream};
use crate::status::Board;

const INTERVAL: Duration = Duration::from_secs(5);
/// The number of consecutive failed checks (about a minute) before a warning. The stream reports shorter outages.
const FAILURES_BEFORE_WARNING: u32 = 12;
/// The timeout for polling one host.
const POLL_TIMEOUT: Duration = Duration::from_secs(4);

/// An observation that the monitor sends to the main loop.
#[derive(Debug)]
pub(crate) enum Finding {
    /// The host name now leads to a different server, which has this identity.
    Moved(String),
    /// The current host no longer receives changes. Contains the index of a host that does, and the reason for the
    /// stall.
    BetterHost(usize, String),
    /// The source's current replication settings.
    Settings(Upstream),
}

/// The monitor's settings: the hosts of `source.url`, and which of them is in use.
pub(crate) struct Watched {
    pub(crate) hosts: Vec<ConnectOptions>,
    pub(crate) current: usize,
    /// How long the current host's replication may be stalled before the monitor suggests another host.
    pub(crate) patience: Duration,
}

/// A handle to the monitor task. Dropping it ends the task.
pub(crate) struct Monitor {
    findings: mpsc::Receiver<Finding>,
    task: JoinHandle<()>,
}

impl Drop for Monitor {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Monitor {
    /// Starts the task. `first` is the replication status read from `server` at startup.
    pub(crate) fn start(watched: Watched, server: String, first: &Upstream, board: Board) -> Self {
        let (sender, findings) = mpsc::channel(4);
        let mut delay = Delay::default();
        delay.observe(first, Instant::now());
        delay.report(&board);
        Self { findings, task: tokio::spawn(watch(watched, server, delay, board, sender)) }
    }

    pub(crate) fn take(&mut self) -> Option<Finding> {
        self.findings.try_recv().ok()
    }
}

/// Reads a host's identity and replication status. `None` on failure; the stream reports outages.
pub(crate) async fn look(host: &ConnectOptions) -> Option<(String, Upstream)> {
    let ask = async {
        let mut connection = connect(host).await.ok()?;
        let seen = (server_identity(&mut connection).await.ok()?, Upstream::read(&mut connection).await.ok()?);
        connection.close().await;
        Some(seen)
    };
    timeout(POLL_TIMEOUT, Box::pin(ask)).await.ok()?
}

async fn watch(watched: Watched, server: String, mut delay: Delay, board: Board, findings: mpsc::Sender<Finding>) {
    let Watched { hosts, current, patience } = watched;
    let (mut was_other, mut failures) = (false, 0_u32);
    while let Some(host) = hosts.get(current) {
        sleep(INTERVAL).await;
        let Some((identity, upstream)) = look(host).await else {
            failures = failures.saturating_add(1);
            if failures == FAILURES_BEFORE_WARNING {
                tracing::warn!(
                    "cannot read the source's replication status, so a stopped replica or a new replication filter is \
                     not noticed. If the source is reachable, check that the account can open one more connection"
                );
            }
            continue;
        };
        failures = 0;
        // Require two consecutive results, because a host name may alternate between servers during a DNS change.
        if core::mem::replace(&mut was_other, identity != server) && identity != server {
            findings.try_send(Finding::Moved(identity)).ok();
        }
        if was_other {
            continue;
        }
        let upstream = upstream.last_written_by(board.writer());
        delay.observe(&upstream, Instant::now());
        delay.report(&board);
        findings.try_send(Finding::Settings(upstream)).ok();
        let Some(stall) = delay.stalled_for(patience) else { continue };
        for (index, other) in hosts.iter().enumerate().cycle().skip(current).take(hosts.len()).skip(1) {
            let is_better = |(identity, upstream): (String, Upstream)| identity != server && upstream.stall.is_none();
            if look(other).await.is_some_and(is_better) {
                findings.try_send(Finding::BetterHost(index, stall.to_owned())).ok();
                break;
            }
        }
    }
}

/// Estimates how far the source lags behind its own primary or cluster, from successive observations.
#[derive(Default)]
struct Delay {
    seconds: f64,
    /// Why the source is stalled, when that was first seen, and its delay in seconds before the stall.
    stall: Option<(String, Instant, f64)>,
    /// Earlier observations of a cluster member, with the number of transactions that it had received.
    received: VecDeque<(Instant, u64)>,
}

impl Delay {
    fn observe(&mut self, upstream: &Upstream, now: Instant) {
        let (since, before) = self.stall.take().map_or((now, self.seconds), |(_, since, before)| (since, before));
        self.stall = upstream.stall.clone().map(|why| (why, since, before));
        self.seconds = match (&self.stall, upstream.queue) {
            (Some(_), _) => before + INTERVAL.saturating_add(now.duration_since(since)).as_secs_f64(),
            (None, Some(Queue { applied, waiting })) => {
                // The delay is at least the age of the oldest observation that still has unapplied transactions.
                self.received.retain(|(_, received)| *received > applied && waiting > 0);
                let received = applied.saturating_add(waiting);
                if self.received.back().is_none_or(|(_, last)| *last < received) {
                    self.received.push_back((now, received));
                }
                let oldest = self.received.front().map_or(now, |(at, _)| *at);
                upstream.delay + now.duration_since(oldest).as_secs_f64()
            }
            (None, None) => upstream.delay,
        };
    }

    fn stalled_for(&self, time: Duration) -> Option<&str> {
        self.stall.as_ref().filter(|(_, since, _)| since.elapsed() >= time).map(|(why, ..)| why.as_str())
    }

    /// Publishes the delay in the run's status. A stall is reported only after two polls have seen it, so that a brief
    /// restart of replication raises no alarm.
    fn report(&self, board: &Board) {
        board.set_upstream(self.seconds, self.stalled_for(INTERVAL));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_source_that_cannot_be_asked_is_reported_once_after_a_minute() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("log");
        let _logging = tracing::subscriber::set_default(
            tracing_subscriber::fmt().with_writer(std::fs::File::create(&log).unwrap()).finish(),
        );
        let hosts = vec![ConnectOptions::unix(dir.path().join("absent.sock"))];
        let watched = Watched { hosts, current: 0, patience: Duration::ZERO };
        let _monitor = Monitor::start(
            watched,
            String::new(),
            &Upstream::default(),
            Board::named("p", true, dir.path().to_owned()),
        );
        let mut warnings = Vec::new();
        for seconds in [55, 60, 600] {
            sleep(Duration::from_secs(seconds)).await;
            warnings
                .push(std::fs::read_to_string(&log).unwrap().matches("cannot read the source's replication").count());
        }
        assert_eq!(warnings, [0, 1, 1]);
    }

    #[test]
    fn the_delay_grows_during_a_stall_and_while_a_queue_is_not_applied() {
        let (start, mut delay) = (Instant::now(), Delay::default());
        let mut see = |seconds, change: &dyn Fn(&mut Upstream)| {
            let mut upstream = Upstream::default();
            change(&mut upstream);
            delay.observe(&upstream, start.checked_add(Duration::from_secs(seconds)).unwrap());
            delay.seconds
        };
        let queue = |applied, waiting| move |upstream: &mut Upstream| upstream.queue = Some(Queue { applied, waiting });
        let stall = |upstream: &mut Upstream| upstream.stall = Some("stopped".to_owned());
        let seen = [
            see(0, &|upstream| upstream.delay = 7.0),
            see(5, &stall),
            see(10, &stall),
            see(15, &queue(100, 10)),
            see(20, &queue(105, 20)),
            see(25, &queue(109, 30)),
            see(30, &queue(130, 30)),
            see(35, &queue(160, 0)),
        ];
        assert_eq!(seen, [7.0, 12.0, 17.0, 0.0, 5.0, 10.0, 5.0, 0.0]);
    }
}
