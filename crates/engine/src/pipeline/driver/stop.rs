//! From a signal to the end of the loop.

use std::time::Duration;

use tokio::time::Instant;

use crate::checkpoint::Backend;
use crate::error::RunError;
use crate::pipeline::driver::Driver;
use crate::reason::StopReason;
use crate::status::Phase;

/// How long a sink is waited for that takes nothing.
const REFUSED_PATIENCE: Duration = Duration::from_secs(10);

impl<B: Backend> Driver<'_, B> {
    /// Begins to end where a stop is asked for, says what that waits for, and gives up where waiting is of no use.
    pub(super) fn heed_stop(&mut self, now: Instant) -> Result<(), RunError> {
        if *self.stop.borrow() && self.stop_seen.is_none() {
            let within = humantime::format_duration(self.preparer.config.operation().shutdown_timeout);
            tracing::info!(%within, "stopping: finishing the epoch");
            self.stop_seen = Some(now);
            self.ending = true;
        }
        let Some(seen) = self.stop_seen else { return Ok(()) };
        let awaited = match self.sink.outage(now) {
            Some((_, reason)) => format!("Doris ({reason})"),
            None if self.core.is_inside() => "the end of the source's open transaction".to_owned(),
            None if !self.commits.committing.is_empty() => {
                format!("Doris to commit {} load(s)", self.commits.committing.len())
            }
            None if !self.core.delivery().is_at_rest() => "Doris to take the last loads".to_owned(),
            None => "the last rows to become visible".to_owned(),
        };
        self.session.board.enter(Phase::Stopping, Some(format!("waiting for {awaited}")));
        if self.sink.is_refused() && now.duration_since(seen) > REFUSED_PATIENCE {
            return Err(StopReason::StoppedInside.stopped(format!(
                "stopped while waiting for {awaited}: what it has not committed is sent again at the next start"
            )));
        }
        Ok(())
    }
}
