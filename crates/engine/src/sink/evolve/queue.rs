//! The queue of schema change steps for Doris. Each target runs one step at a time, and a step is retried without a
//! time limit.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_doris_sink::retry::Backoff;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

use crate::delivery::TargetNo;
use crate::sink::evolve::run::StepResult;
use crate::status::delay::Retrying;

/// The delay before a failing step is first logged, and the interval after that.
const TELL: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(60));
/// Steps that run at the same time.
const CONCURRENT_STEPS: usize = 32;

#[derive(Default)]
pub(crate) struct Steps {
    all: BTreeMap<TargetNo, Attempt>,
    tasks: JoinSet<(TargetNo, StepResult)>,
}

struct Attempt {
    running: Option<AbortHandle>,
    /// Why the last attempt failed.
    hindrance: Option<Retrying>,
    again_at: Instant,
    tell_at: Instant,
    backoff: Backoff,
}

impl Steps {
    /// Queues a target's next step.
    pub(crate) fn add(&mut self, target: TargetNo, now: Instant) {
        self.remove(target);
        let backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
        let tell_at = now.checked_add(TELL.0).unwrap_or(now);
        self.all.insert(target, Attempt { running: None, hindrance: None, again_at: now, tell_at, backoff });
    }

    pub(crate) fn remove(&mut self, target: TargetNo) {
        if let Some(task) = self.all.remove(&target).and_then(|attempt| attempt.running) {
            task.abort();
        }
    }

    /// Targets whose steps can begin now, of those that are `ready`.
    pub(crate) fn due(&self, now: Instant, ready: impl Fn(TargetNo) -> bool) -> Vec<TargetNo> {
        let due = self.all.iter().filter(|(_, attempt)| attempt.running.is_none() && now >= attempt.again_at);
        due.map(|(no, _)| *no).filter(|no| ready(*no)).take(CONCURRENT_STEPS.saturating_sub(self.tasks.len())).collect()
    }

    pub(crate) fn spawn(&mut self, target: TargetNo, step: impl Future<Output = StepResult> + Send + 'static) {
        if let Some(attempt) = self.all.get_mut(&target) {
            attempt.running = Some(self.tasks.spawn(async move { (target, step.await) }));
        }
    }

    pub(crate) fn is_running(&self, target: TargetNo) -> bool {
        self.all.get(&target).is_some_and(|attempt| attempt.running.is_some())
    }

    /// Schedules a retry. Returns whether it is time to log that.
    pub(crate) fn retry(&mut self, target: TargetNo, why: &str, now: Instant) -> bool {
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
    pub(crate) async fn next(&mut self) -> (TargetNo, StepResult) {
        while let Some(ended) = self.tasks.join_next_with_id().await {
            let Ok((id, (target, result))) = ended else { continue };
            if self.all.get(&target).and_then(|attempt| attempt.running.as_ref()).is_some_and(|task| task.id() == id) {
                return (target, result);
            }
        }
        core::future::pending().await
    }

    /// Why a target's last attempt failed.
    pub(crate) fn hindrance(&self, target: TargetNo) -> Option<&Retrying> {
        self.all.get(&target)?.hindrance.as_ref()
    }
}
