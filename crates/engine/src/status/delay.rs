//! Tracks failing operations on a table, so that retries that last too long are reported as a problem.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// How long retries must last to be reported as a problem. Shorter delays are normal, for example while a BE restarts.
const PROBLEM_AFTER: Duration = Duration::from_secs(20);

/// A series of failed attempts.
#[derive(Clone, Debug)]
pub(crate) struct Retrying {
    pub(crate) since: Instant,
    /// Why the last attempt failed.
    pub(crate) reason: String,
}

/// The duration and cause of retries that have lasted long enough to be reported.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Delay {
    pub(crate) seconds: u64,
    pub(crate) reason: String,
}

impl Retrying {
    /// Adds a failure to the `earlier` ones.
    pub(crate) fn after(earlier: Option<&Self>, reason: String, now: Instant) -> Self {
        Self { since: earlier.map_or(now, |earlier| earlier.since), reason }
    }

    pub(crate) fn delay(&self, now: Instant) -> Option<Delay> {
        let waited = now.saturating_duration_since(self.since);
        (waited >= PROBLEM_AFTER).then(|| Delay { seconds: waited.as_secs(), reason: self.reason.clone() })
    }
}
