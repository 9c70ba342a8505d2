//! Tracks failing operations on a table, so that retries that last too long are reported as a problem.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::tasks::Retrying;

/// How long retries must last to be reported as a problem. Shorter delays are normal, for example while a BE restarts.
const PROBLEM_AFTER: Duration = Duration::from_secs(20);

/// How the reason begins while a table waits after a lost state. All such delays are one problem.
pub(crate) const LOST_STATE: &str = "the state was lost, so millstream waits for late loads of the previous pipeline";

/// The duration and cause of retries that have lasted long enough to be reported.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Delay {
    pub(crate) seconds: u64,
    pub(crate) reason: String,
}

impl Retrying {
    pub(crate) fn delay(&self, now: Instant) -> Option<Delay> {
        let waited = now.saturating_duration_since(self.since);
        (waited >= PROBLEM_AFTER).then(|| Delay { seconds: waited.as_secs(), reason: self.reason.clone() })
    }
}
