//! Detects a stall: a run that has work but makes no progress although its servers answer. This module reads no clock;
//! the caller passes the elapsed time.

use std::time::Duration;

/// After this long without progress, log what the run is waiting for. The message repeats at the same interval.
const REPORT: Duration = Duration::from_secs(60);
/// After this long without progress the liveness check fails, unless a restart would not help.
const GIVE_UP: Duration = Duration::from_secs(600);

/// What the main loop is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// An operation that should finish quickly. A restart may help.
    Short(&'static str),
    /// An external job or lock, which may take hours. A restart would only repeat the wait.
    Long(&'static str),
}

impl Wait {
    pub(crate) const fn what(self) -> &'static str {
        match self {
            Self::Short(what) | Self::Long(what) => what,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Watchdog {
    progress: u64,
    wait: Option<Wait>,
    /// The time without progress. `overdue` is the latest part of it that was spent only in `Wait::Short`.
    stalled: Duration,
    overdue: Duration,
}

impl Watchdog {
    /// Advances the watchdog by `elapsed`. `progress` is any number that changes when work gets done. Returns whether
    /// to log the stall now.
    pub(super) fn observe(&mut self, elapsed: Duration, progress: u64, wait: Option<Wait>) -> bool {
        if wait.is_none() || progress != self.progress {
            *self = Self { progress, ..Self::default() };
            return false;
        }
        let reports = |stalled: Duration| stalled.as_secs().checked_div(REPORT.as_secs());
        let before = reports(self.stalled);
        self.wait = wait;
        self.stalled = self.stalled.saturating_add(elapsed);
        self.overdue =
            if let Some(Wait::Short(_)) = wait { self.overdue.saturating_add(elapsed) } else { Duration::ZERO };
        reports(self.stalled) > before
    }

    /// Describes the stall, once it has lasted long enough to be reported.
    pub(super) fn stall(&self) -> Option<String> {
        let wait = self.wait.filter(|_| self.stalled >= REPORT)?;
        Some(format!("no progress for {} s: waiting for {}", self.stalled.as_secs(), wait.what()))
    }

    pub(super) fn has_given_up(&self) -> bool {
        self.overdue >= GIVE_UP
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Advances the time by `seconds`, and returns how often the stall was logged.
    fn pass(watchdog: &mut Watchdog, seconds: u64, progress: u64, wait: Option<Wait>) -> usize {
        (0..seconds).filter(|_| watchdog.observe(Duration::from_secs(1), progress, wait)).count()
    }

    #[test]
    fn a_stall_is_logged_every_minute_and_ends_liveness_after_ten() {
        let mut watchdog = Watchdog::default();
        let wait = Some(Wait::Short("a commit"));
        assert_eq!((pass(&mut watchdog, 59, 0, wait), watchdog.stall()), (0, None));
        assert_eq!(pass(&mut watchdog, 540, 0, wait), 9);
        assert_eq!(watchdog.stall().unwrap(), "no progress for 599 s: waiting for a commit");
        assert!(!watchdog.has_given_up());
        pass(&mut watchdog, 1, 0, wait);
        assert!(watchdog.has_given_up());
        pass(&mut watchdog, 1, 1, wait);
        assert!(!watchdog.has_given_up() && watchdog.stall().is_none());
    }

    #[test]
    fn an_idle_run_and_a_long_wait_stay_alive() {
        let mut watchdog = Watchdog::default();
        assert_eq!(pass(&mut watchdog, 3600, 0, None), 0);
        assert_eq!(pass(&mut watchdog, 3600, 0, Some(Wait::Long("a schema change"))), 60);
        pass(&mut watchdog, 5, 0, Some(Wait::Short("a commit")));
        assert!(!watchdog.has_given_up());
    }
}
