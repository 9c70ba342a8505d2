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
/// [`StreamMark`] exists, the pause is a minute, and then an hour. Any other password is tried at once.
#[derive(Clone, Debug, Default)]
pub struct LoginGuard(Arc<Mutex<Servers>>);

/// Tells a [`LoginGuard`] that the most important connection is open, so that other logins can wait.
#[derive(Clone, Debug, Default)]
pub struct StreamMark(Arc<()>);

#[derive(Debug, Default)]
struct Servers {
    by_address: std::collections::BTreeMap<String, Arc<Server>>,
    streams: StreamMark,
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
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn pause(repeats: u32, is_streaming: bool) -> Duration {
    Duration::from_secs(match (is_streaming, repeats) {
        (true, 0) => 60,
        (true, _) => 3600,
        (false, _) => 2_u64.saturating_pow(repeats).saturating_mul(3).min(60),
    })
}

impl LoginGuard {
    pub(crate) fn mark_stream(&self) -> StreamMark {
        lock(&self.0).streams.clone()
    }

    pub(super) fn is_streaming(&self) -> bool {
        Arc::strong_count(&lock(&self.0).streams.0) > 1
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
    pub(super) fn recent_denial(&self, password: &Password, is_streaming: bool) -> Option<String> {
        let denial = lock(&self.denial);
        let denial = denial.as_ref().filter(|denial| denial.password.expose() == password.expose())?;
        (denial.at.elapsed() < pause(denial.repeats, is_streaming)).then(|| denial.error.clone())
    }

    pub(super) fn denied(&self, password: &Password, error: String) {
        let mut denial = lock(&self.denial);
        let earlier = denial.take().filter(|denial| denial.password.expose() == password.expose());
        let repeats = earlier.map_or(0, |earlier| earlier.repeats.saturating_add(1));
        *denial = Some(Denial { password: password.clone(), error, at: Instant::now(), repeats });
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
        let (guard, old, new) = (LoginGuard::default(), Password::from("old"), Password::from("new"));
        guard.server("a".into()).denied(&old, "denied".into());
        let is_held = |server: &str, password| guard.server(server.into()).recent_denial(password, true).is_some();
        assert_eq!([is_held("a", &old), is_held("a", &new), is_held("b", &old)], [true, false, false]);
        guard.server("a".into()).accepted();
        assert!(!is_held("a", &old));
    }

    #[test]
    fn attempts_are_rare_while_a_stream_is_open() {
        let guard = LoginGuard::default();
        let pauses = || [0, 1, 99].map(|repeats| pause(repeats, guard.is_streaming()).as_secs());
        let mark = guard.mark_stream();
        assert_eq!(pauses(), [60, 3600, 3600]);
        drop(mark);
        assert_eq!(pauses(), [3, 6, 60]);
    }
}
