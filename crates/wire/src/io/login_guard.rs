//! Keeps a group of connections from locking their account with an outdated password.

use core::time::Duration;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

use crate::password::Password;

/// How long a login waits for the result of those before it.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(2);

/// Remembers the password that each server has denied to one account. Clones share the record.
///
/// Logins to a server run one at a time. A denied password is not sent again for 3 s, doubling up to a minute. While a
/// [`StreamMark`] exists, the pause is a minute, and then an hour. Any other password is tried at once. If the
/// server locks the account after a known number of failures, a denied password is never sent that often.
#[derive(Clone, Debug, Default)]
pub struct LoginGuard(Arc<Mutex<Servers>>);

/// Tells a [`LoginGuard`] that the most important connection is open, so that other logins can wait.
#[derive(Clone, Debug, Default)]
pub struct StreamMark(Arc<()>);

#[derive(Debug, Default)]
struct Servers {
    by_address: std::collections::BTreeMap<String, Arc<Server>>,
    streams: StreamMark,
    locks_after: Option<u32>,
}

/// What decides how often a denied password is sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Policy {
    is_streaming: bool,
    /// The number of consecutive failed logins that locks the account.
    locks_after: Option<u32>,
}

#[derive(Debug)]
pub(super) struct Server {
    turn: Semaphore,
    denial: Mutex<Option<Denial>>,
}

#[derive(Debug)]
struct Denial {
    password: Password,
    error: String,
    at: Instant,
    repeats: u32,
    /// The consecutive failed logins, with any password.
    failures: u32,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Policy {
    /// How long a denied password is not sent. `None` if another failure would lock the account.
    fn pause(self, repeats: u32, failures: u32) -> Option<Duration> {
        let until_lock = self.locks_after.map(|limit| limit.saturating_sub(failures));
        Some(Duration::from_secs(match (until_lock, self.is_streaming, repeats) {
            (Some(0 | 1), ..) => return None,
            // The last attempt waits longer, because the password change may be undone.
            (Some(2), false, _) => 600,
            (Some(2), true, _) | (_, true, 1..) => 3600,
            (_, true, 0) => 60,
            (_, false, _) => 2_u64.saturating_pow(repeats).saturating_mul(3).min(60),
        }))
    }
}

impl LoginGuard {
    pub(crate) fn mark_stream(&self) -> StreamMark {
        lock(&self.0).streams.clone()
    }

    pub(crate) fn set_failed_login_limit(&self, limit: Option<u32>) {
        lock(&self.0).locks_after = limit;
    }

    pub(super) fn policy(&self) -> Policy {
        let servers = lock(&self.0);
        Policy { is_streaming: Arc::strong_count(&servers.streams.0) > 1, locks_after: servers.locks_after }
    }

    pub(super) fn server(&self, address: String) -> Arc<Server> {
        let new = || Arc::new(Server { turn: Semaphore::new(1), denial: Mutex::default() });
        Arc::clone(lock(&self.0).by_address.entry(address).or_insert_with(new))
    }
}

impl Server {
    /// Waits for earlier logins, but not for one that hangs.
    pub(super) async fn turn(&self) -> Option<SemaphorePermit<'_>> {
        timeout(QUEUE_TIMEOUT, self.turn.acquire()).await.ok()?.ok()
    }

    /// The error with which the server has denied this password, unless another attempt is due.
    pub(super) fn recent_denial(&self, password: &Password, policy: Policy) -> Option<String> {
        let denial = lock(&self.denial);
        let denial = denial.as_ref().filter(|denial| denial.password.expose() == password.expose())?;
        match policy.pause(denial.repeats, denial.failures) {
            Some(pause) => (denial.at.elapsed() < pause).then(|| denial.error.clone()),
            None => Some(format!(
                "{}; this password is not sent again before a restart, because another failure would lock the account",
                denial.error
            )),
        }
    }

    pub(super) fn denied(&self, password: &Password, error: String) {
        let mut denial = lock(&self.denial);
        let failures = denial.as_ref().map_or(1, |earlier| earlier.failures.saturating_add(1));
        let earlier = denial.take().filter(|denial| denial.password.expose() == password.expose());
        let repeats = earlier.map_or(0, |earlier| earlier.repeats.saturating_add(1));
        *denial = Some(Denial { password: password.clone(), error, at: Instant::now(), repeats, failures });
    }

    pub(super) fn accepted(&self) {
        *lock(&self.denial) = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denial_holds_for_one_password_on_one_server() {
        let guard = LoginGuard::default();
        let old = Password::from("old");
        let new = Password::from("new");
        guard.server("a".into()).denied(&old, "denied".into());
        let is_held =
            |server: &str, password| guard.server(server.into()).recent_denial(password, guard.policy()).is_some();
        assert_eq!([is_held("a", &old), is_held("a", &new), is_held("b", &old)], [true, false, false]);
        guard.server("a".into()).accepted();
        assert!(!is_held("a", &old));
    }

    #[test]
    fn attempts_are_rare_while_a_stream_is_open() {
        let guard = LoginGuard::default();
        let pauses = || [0, 1, 99].map(|repeats| guard.policy().pause(repeats, repeats + 1).unwrap().as_secs());
        let mark = guard.mark_stream();
        assert_eq!(pauses(), [60, 3600, 3600]);
        drop(mark);
        assert_eq!(pauses(), [3, 6, 60]);
    }

    #[test]
    fn failures_with_any_password_stay_below_the_limit() {
        let guard = LoginGuard::default();
        guard.set_failed_login_limit(Some(4));
        let pauses = [1, 2, 3].map(|failures| guard.policy().pause(0, failures).map(|pause| pause.as_secs()));
        assert_eq!(pauses, [Some(3), Some(600), None]);
        let server = guard.server("a".into());
        for password in ["old", "old", "mistyped"] {
            server.denied(&password.into(), "denied".into());
        }
        assert!(server.recent_denial(&"mistyped".into(), guard.policy()).unwrap().contains("would lock"));
        assert_eq!(server.recent_denial(&"new".into(), guard.policy()), None);
    }
}
