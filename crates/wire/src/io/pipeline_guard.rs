//! Suspends pipelining for all connections to a server once it has failed on one of them.

use core::time::Duration;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::time::Instant;

use crate::error::Error;

/// How long the response to a pipelined command may take to begin. A proxy that drops a command never answers it.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// The pause after a failure that an outage can cause too.
const SHORT_PAUSE: Duration = Duration::from_secs(60);
/// The pause after a timeout, which would cost as much time again.
const LONG_PAUSE: Duration = Duration::from_secs(3600);

/// Limits the wait for a response to pipelined commands, and suspends pipelining after a failure. Clones share their
/// state.
#[derive(Clone, Debug, Default)]
pub struct PipelineGuard {
    suspended_until: Arc<Mutex<Option<Instant>>>,
}

impl PipelineGuard {
    /// Whether commands must be sent one at a time.
    #[must_use]
    pub fn is_suspended(&self) -> bool {
        let until = *self.suspended_until.lock().unwrap_or_else(PoisonError::into_inner);
        until.is_some_and(|until| Instant::now() < until)
    }

    /// Suspends pipelining for a minute.
    pub fn suspend(&self) {
        self.suspend_for(SHORT_PAUSE);
    }

    /// Records that the connection has failed before the response to a pipelined command began.
    pub(super) fn failed(&self, error: &Error) {
        if !self.is_suspended() {
            tracing::info!(reason = %error, "a pipelined command got no response; sending one command at a time");
        }
        self.suspend_for(if error.is_timeout() { LONG_PAUSE } else { SHORT_PAUSE });
    }

    fn suspend_for(&self, pause: Duration) {
        let mut until = self.suspended_until.lock().unwrap_or_else(PoisonError::into_inner);
        *until = Instant::now().checked_add(pause).max(*until);
    }
}
