//! The queue of steps in Doris, for schema changes and removals. Each target runs one step at a time, and a step is
//! retried without a time limit.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_doris_sink::retry::Backoff;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

use crate::status::delay::Retrying;

/// The delay before a failing step is first logged, and the interval after that.
const TELL: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(60));
/// Steps that run at the same time.
const CONCURRENT_STEPS: usize = 32;

/// `K` identifies the target, and `T` is the outcome of a step.
pub(crate) struct Steps<K, T> {
    all: BTreeMap<K, Attempt>,
    tasks: JoinSet<(K, Result<T, String>)>,
}

struct Attempt {
    running: Option<AbortHandle>,
    /// Why the last attempt failed.
    hindrance: Option<Retrying>,
    again_at: Instant,
    tell_at: Instant,
    backoff: Backoff,
}

impl<K, T> Default for Steps<K, T> {
    fn default() -> Self {
        Self { all: BTreeMap::new(), tasks: JoinSet::new() }
    }
}

impl<K: Copy + Ord + Send + 'static, T: Send + 'static> Steps<K, T> {
    /// Queues a target's next step.
    pub(crate) fn add(&mut self, target: K, now: Instant) {
        self.remove(target);
        let backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
        let tell_at = now.checked_add(TELL.0).unwrap_or(now);
        self.all.insert(target, Attempt { running: None, hindrance: None, again_at: now, tell_at, backoff });
    }

    pub(crate) fn remove(&mut self, target: K) {
        if let Some(task) = self.all.remove(&target).and_then(|attempt| attempt.running) {
            task.abort();
        }
    }

    /// Targets whose steps can begin now, of those that are `ready`.
    pub(crate) fn due(&self, now: Instant, ready: impl Fn(K) -> bool) -> Vec<K> {
        let due = self.all.iter().filter(|(_, attempt)| attempt.running.is_none() && now >= attempt.again_at);
        due.map(|(no, _)| *no).filter(|no| ready(*no)).take(CONCURRENT_STEPS.saturating_sub(self.tasks.len())).collect()
    }

    pub(crate) fn spawn(&mut self, target: K, step: impl Future<Output = Result<T, String>> + Send + 'static) {
        if let Some(attempt) = self.all.get_mut(&target) {
            attempt.running = Some(self.tasks.spawn(async move { (target, step.await) }));
        }
    }

    pub(crate) fn is_running(&self, target: K) -> bool {
        self.all.get(&target).is_some_and(|attempt| attempt.running.is_some())
    }

    /// Schedules a retry. Returns whether it is time to log that.
    pub(crate) fn retry(&mut self, target: K, why: &str, now: Instant) -> bool {
        let Some(attempt) = self.all.get_mut(&target) else { return false };
        (attempt.running, attempt.hindrance) =
            (None, Some(Retrying::after(attempt.hindrance.as_ref(), why.to_owned(), now)));
        attempt.again_at = now.checked_add(attempt.backoff.next(&mut fastrand::Rng::new())).unwrap_or(now);
        let tell = now >= attempt.tell_at;
        if tell {
            attempt.tell_at = now.checked_add(TELL.1).unwrap_or(now);
        }
        tell
    }

    /// Waits for the next step to finish, ignoring cancelled ones. Never completes if no step is running. Cancel-safe.
    pub(crate) async fn next(&mut self) -> (K, Result<T, String>) {
        while let Some(ended) = self.tasks.join_next_with_id().await {
            let Ok((id, (target, result))) = ended else { continue };
            if self.all.get(&target).and_then(|attempt| attempt.running.as_ref()).is_some_and(|task| task.id() == id) {
                return (target, result);
            }
        }
        core::future::pending().await
    }

    /// Why a target's last attempt failed.
    pub(crate) fn hindrance(&self, target: K) -> Option<&Retrying> {
        self.all.get(&target)?.hindrance.as_ref()
    }
}
