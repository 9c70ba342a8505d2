//! Tasks that are repeated until they succeed, such as the steps of a schema change. Each key has one at a time.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt as _;
use millstream_doris_sink::internal::Backoff;
use tokio::task::Id;
use tokio::time::Instant;

use super::registry::{Registration, Registry, Retrying, Spec};
use super::set::Tasks;

/// The delay before a failing step is first logged, and the interval after that.
const TELL: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(60));
/// Steps that run at the same time.
const CONCURRENT_STEPS: usize = 32;

/// Why a step has to be repeated.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StepError {
    /// A job on the server has outlasted the attempt. A bounded run waits for it without a limit.
    #[error("{0}")]
    StillRunning(String),
    #[error("{0}")]
    Failed(String),
}

impl From<String> for StepError {
    fn from(reason: String) -> Self {
        Self::Failed(reason)
    }
}

/// `K` identifies the target, and `T` is the outcome of a step.
pub(crate) struct Steps<K, T> {
    all: BTreeMap<K, Attempt>,
    tasks: Tasks<(K, Result<T, StepError>)>,
}

struct Attempt {
    spec: Spec,
    running: Option<Id>,
    last_failure: Option<(Retrying, Registration)>,
    again_at: Instant,
    tell_at: Instant,
    backoff: Backoff,
}

impl<K, T> Default for Steps<K, T> {
    fn default() -> Self {
        Self { all: BTreeMap::new(), tasks: Tasks::default() }
    }
}

impl<K: Copy + Ord + Send + 'static, T: Send + 'static> Steps<K, T> {
    /// Queues a target's next step.
    pub(crate) fn add(&mut self, target: K, spec: Spec, now: Instant) {
        self.remove(target);
        let backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
        let tell_at = now.checked_add(TELL.0).unwrap_or(now);
        self.all.insert(target, Attempt { spec, running: None, last_failure: None, again_at: now, tell_at, backoff });
    }

    pub(crate) fn remove(&mut self, target: K) {
        if let Some(task) = self.all.remove(&target).and_then(|attempt| attempt.running) {
            self.tasks.cancel(task);
        }
    }

    /// Targets whose steps can begin now, of those that are `ready`.
    pub(crate) fn due(&self, now: Instant, ready: impl Fn(K) -> bool) -> Vec<K> {
        let due = self.all.iter().filter(|(_, attempt)| attempt.running.is_none() && now >= attempt.again_at);
        due.map(|(no, _)| *no).filter(|no| ready(*no)).take(CONCURRENT_STEPS.saturating_sub(self.tasks.len())).collect()
    }

    pub(crate) fn spawn(&mut self, target: K, step: impl Future<Output = Result<T, StepError>> + Send + 'static) {
        if let Some(attempt) = self.all.get_mut(&target) {
            attempt.running = Some(self.tasks.spawn(attempt.spec.clone(), step.map(move |result| (target, result))));
        }
    }

    /// The number of steps that run or wait.
    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn is_running(&self, target: K) -> bool {
        self.all.get(&target).is_some_and(|attempt| attempt.running.is_some())
    }

    /// Schedules a retry. Returns whether it is time to log that.
    pub(crate) fn retry(&mut self, target: K, why: &StepError, now: Instant) -> bool {
        let Some(attempt) = self.all.get_mut(&target) else { return false };
        let retrying = Retrying::after(attempt.last_failure.as_ref().map(|(earlier, _)| earlier), why.to_string(), now);
        let retry = Some((retrying.clone(), matches!(why, StepError::Failed(_))));
        attempt.last_failure = Some((retrying, Registry::current().add(attempt.spec.clone(), retry)));
        attempt.running.take().into_iter().for_each(|task| self.tasks.cancel(task));
        attempt.again_at = now.checked_add(attempt.backoff.next(&mut fastrand::Rng::new())).unwrap_or(now);
        let tell = now >= attempt.tell_at;
        if tell {
            attempt.tell_at = now.checked_add(TELL.1).unwrap_or(now);
        }
        tell
    }

    /// Waits for the next step to finish, ignoring cancelled ones. Never completes if no step is running. Cancel-safe.
    pub(crate) async fn next(&mut self) -> (K, Result<T, StepError>) {
        self.tasks.next().await
    }

    pub(crate) fn try_next(&mut self) -> Option<(K, Result<T, StepError>)> {
        self.tasks.try_next()
    }

    pub(crate) fn last_failure(&self, target: K) -> Option<&Retrying> {
        self.all.get(&target)?.last_failure.as_ref().map(|(retrying, _)| retrying)
    }
}
