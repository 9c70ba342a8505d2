//! Tracks the loads in progress: when each one started, and why Doris has not accepted it. This keeps one table's loads
//! from blocking other tables, and from failing unnoticed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use millstream_doris_sink::classify::says;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use crate::delivery::LoadId;
use crate::sink::doris::retry::LogThrottle;
use crate::sink::event::Failed;

/// Epochs stop waiting for a load that has been rejected for this long.
pub(super) const REFUSED: Duration = Duration::from_secs(2);
/// Epochs stop waiting for a load without a response after this time, plus one second per MiB.
const SILENT: Duration = Duration::from_secs(12);
/// A load without a response is reported as an outage after this time, plus one second per MiB.
pub(super) const OUTAGE: Duration = Duration::from_secs(7);
/// The extra response time allowed for a load with group commit: Doris' default commit interval plus a margin.
const GROUP_COMMIT: Duration = Duration::from_secs(15);

/// If Doris still rejects a load this long after it committed another one, the error counts as specific to the load's
/// table. Any sooner, the cause may be a general outage that has just ended.
const AFTERWARDS: Duration = Duration::from_secs(60);

/// The times of recent commits, thinned out so that they reach further back than [`AFTERWARDS`].
#[derive(Debug, Default)]
struct Commits(VecDeque<Instant>);

impl Commits {
    const SPACING: Duration = Duration::from_secs(10);
    const KEPT: usize = 8;

    fn add(&mut self, now: Instant) {
        if self.0.front().is_none_or(|last| now.saturating_duration_since(*last) >= Self::SPACING) {
            self.0.push_front(now);
            self.0.truncate(Self::KEPT);
        }
    }

    /// Whether Doris committed other loads in the second half of the time from `since` to `now`, during which one load
    /// was rejected. If the other tables were idle, an outage cannot be ruled out.
    fn single_out(&self, since: Instant, now: Instant) -> bool {
        let half = now.saturating_duration_since(since).div_f32(2.0);
        self.0.iter().any(|at| (AFTERWARDS..half).contains(&now.saturating_duration_since(*at)))
    }
}

/// A load, or its commit, in flight.
#[derive(Debug)]
struct Flight {
    /// The task that sends the request. An earlier task for the same load may be cancelled after this one has begun,
    /// and must not remove this entry.
    task: Option<tokio::task::Id>,
    began: Instant,
    /// How long Doris may take to respond before the request counts as stuck.
    allowed: Duration,
    /// The time of the first rejection, and the latest reason.
    refused: Option<(Instant, String)>,
    /// The request's slot in the concurrency limit. It is released when Doris first rejects the request.
    turn: Option<OwnedSemaphorePermit>,
    telling: LogThrottle,
}

/// All loads and commits in flight.
#[derive(Clone, Debug, Default)]
pub(crate) struct Flights {
    flights: Arc<Mutex<BTreeMap<LoadId, Flight>>>,
    commits: Arc<Mutex<Commits>>,
}

/// A load or commit that Doris does not accept.
#[derive(Clone, Debug)]
pub(crate) struct Stuck {
    pub(crate) load: LoadId,

    /// Doris' error message, if any.
    pub(crate) reason: Option<String>,
    /// How many seconds the request has been stuck, if it is time to log that.
    pub(crate) told: Option<u64>,
}

impl Flights {
    fn with<T>(&self, act: impl FnOnce(&mut BTreeMap<LoadId, Flight>) -> T) -> T {
        act(&mut self.flights.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Records that Doris committed a load at `now`.
    pub(super) fn committed(&self, now: Instant) {
        self.commits.lock().unwrap_or_else(PoisonError::into_inner).add(now);
    }

    /// Starts tracking a load or its commit.
    pub(crate) fn begin(&self, load: LoadId, bytes: u64, turn: Option<OwnedSemaphorePermit>) -> InFlightGuard {
        let began = Instant::now();
        let allowed = SILENT.saturating_add(Duration::from_secs(bytes >> 20));
        let task = tokio::task::try_id();
        let flight = Flight { began, task, allowed, refused: None, turn, telling: LogThrottle::since(began) };
        self.with(|flights| flights.insert(load, flight));
        InFlightGuard { load, task, flights: self.clone() }
    }

    /// The loads and commits that epochs should no longer wait for.
    pub(crate) fn stuck(&self, now: Instant) -> Vec<Stuck> {
        self.with(|flights| {
            let stuck = flights.iter_mut().filter_map(|(load, flight)| {
                let (since, limit) = match &flight.refused {
                    Some((since, _)) => (*since, REFUSED),
                    None => (flight.began, flight.allowed),
                };
                if now.saturating_duration_since(since) < limit {
                    return None;
                }
                flight.turn = None;
                let reason = flight.refused.as_ref().map(|(_, reason)| reason.clone());
                Some(Stuck { load: *load, reason, told: flight.telling.due(now) })
            });
            stuck.collect()
        })
    }

    /// Returns the start and reason of the oldest persistent rejection or missing response since `last_commit`.
    pub(super) fn outage(&self, last_commit: Instant, now: Instant) -> Option<(Instant, String)> {
        self.with(|flights| {
            let troubles = flights.values().filter_map(|flight| {
                let (since, limit, reason) = match &flight.refused {
                    // A "too many versions" error affects only one table, and shows that Doris is up.
                    Some((_, reason)) if says(reason, "[e-235]") || says(reason, "err=-235") => return None,
                    Some((since, reason)) => (*since, REFUSED.saturating_mul(2), reason.as_str()),
                    None => (
                        flight.began,
                        flight.allowed.saturating_sub(SILENT).saturating_add(OUTAGE),
                        "no response to a load or commit",
                    ),
                };
                (since >= last_commit && now.saturating_duration_since(since) >= limit).then_some((since, reason))
            });
            troubles.min().map(|(since, reason)| (since, reason.to_owned()))
        })
    }

    /// Whether requests are in flight and Doris accepts none of them.
    pub(crate) fn is_all_refused(&self) -> bool {
        self.with(|flights| !flights.is_empty() && flights.values().all(|flight| flight.refused.is_some()))
    }
}

/// A guard that tracks a request as in flight until it is dropped.
#[derive(Debug)]
pub(crate) struct InFlightGuard {
    load: LoadId,
    task: Option<tokio::task::Id>,
    flights: Flights,
}

impl InFlightGuard {
    /// Attributes a refusal that outlasted all retries to the load's table, if Doris accepted other tables meanwhile.
    pub(crate) fn attribute(&self, failed: Failed) -> Failed {
        let since = self.flights.with(|flights| Some(flights.get(&self.load)?.refused.as_ref()?.0));
        let commits = self.flights.commits.lock().unwrap_or_else(PoisonError::into_inner);
        match failed {
            Failed::GaveUp(text, _) if since.is_some_and(|since| commits.single_out(since, Instant::now())) => {
                Failed::OfTable(text)
            }
            other => other,
        }
    }

    fn update(&self, change: impl FnOnce(&mut Flight)) {
        self.flights.with(|flights| flights.get_mut(&self.load).map(change));
    }

    pub(crate) fn expect_group_commit(&self) {
        self.update(|flight| flight.allowed = flight.allowed.saturating_add(GROUP_COMMIT));
    }

    /// Records that Doris has received the rows, so another load can be sent while this one waits for its group commit.
    pub(crate) fn accepted(&self) {
        self.update(|flight| (flight.began, flight.refused, flight.turn) = (Instant::now(), None, None));
    }

    /// Records that Doris rejected this request. Frees its concurrency slot, so that other loads are sent while it
    /// waits for its retry.
    pub(crate) fn refused(&self, reason: &str) {
        self.update(|flight| {
            let since = flight.refused.as_ref().map_or_else(Instant::now, |(since, _)| *since);
            (flight.refused, flight.turn) = (Some((since, reason.to_owned())), None);
        });
    }
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        self.flights.with(|flights| {
            if flights.get(&self.load).is_some_and(|flight| flight.task == self.task) {
                flights.remove(&self.load);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::Semaphore;

    use super::*;
    use crate::delivery::TargetNo;

    #[tokio::test(start_paused = true)]
    async fn a_refusal_is_attributed_to_its_table_only_if_others_were_committed_meanwhile() {
        // Each case lists the seconds at which other loads commit while one load is rejected for 900 s.
        for (commits, is_of_table) in
            [(0..0, false), (0..30, false), (890..900, false), (600..601, true), (0..900, true)]
        {
            let flights = Flights::default();
            let way = flights.begin(LoadId { epoch: 1, target: TargetNo(1), part: 0 }, 0, None);
            for second in 0..900 {
                way.refused("something new");
                if commits.contains(&second) {
                    flights.committed(Instant::now());
                }
                tokio::time::advance(Duration::from_secs(1)).await;
            }
            let failed = way.attribute(Failed::GaveUp(String::new(), crate::error::RunError::away("")));
            assert_eq!(matches!(failed, Failed::OfTable(_)), is_of_table, "{commits:?}");
        }
    }

    #[tokio::test]
    async fn a_rejected_load_releases_its_permit_and_is_reported() {
        let (flights, turns) = (Flights::default(), Arc::new(Semaphore::new(2)));
        let id = |part| LoadId { epoch: 1, target: TargetNo(1), part };
        let turn = async || Some(Arc::clone(&turns).acquire_owned().await.unwrap());
        let (slow, refused) = (flights.begin(id(0), 5 << 20, turn().await), flights.begin(id(1), 1, turn().await));
        assert!(flights.stuck(Instant::now()).is_empty() && !flights.is_all_refused());
        refused.refused("busy");
        refused.refused("still busy");
        assert_eq!(turns.available_permits(), 1);
        let seen = |after| {
            let stuck = flights.stuck(Instant::now() + Duration::from_secs(after));
            stuck.into_iter().map(|s| (s.load.part, s.reason, s.told)).collect::<Vec<_>>()
        };
        let why = Some("still busy".to_owned());
        assert_eq!(seen(2), [(1, why.clone(), None)]);
        assert_eq!(seen(12), [(1, why.clone(), Some(12))]);
        assert_eq!(seen(26), [(0, None, Some(26)), (1, why, None)]);
        assert_eq!(turns.available_permits(), 2, "whoever hears nothing does not keep the others either");
        drop(slow);
        assert!(flights.is_all_refused());
        drop(refused);
        assert!(!flights.is_all_refused() && seen(99).is_empty());
    }
}
