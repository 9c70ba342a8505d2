//! Polls for a condition with a deadline. To also watch a running process, use [`crate::engine::Engine::wait_until`].

use std::time::{Duration, Instant};

/// How long a test waits for anything.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// The pause before the next poll. It grows with the cost of the condition and the time already waited, to leave most
/// of the CPU to the process under test.
fn pause(began: Instant, polled: Instant) -> Duration {
    (polled.elapsed() * 10).min(began.elapsed() / 10).clamp(Duration::from_millis(2), Duration::from_millis(250))
}

/// Whether the condition became true within `limit`.
#[must_use]
pub fn within(limit: Duration, mut reached: impl FnMut() -> bool) -> bool {
    let began = Instant::now();
    loop {
        let polled = Instant::now();
        if reached() {
            return true;
        }
        if began.elapsed() >= limit {
            return false;
        }
        std::thread::sleep(pause(began, polled));
    }
}

/// Panics if the condition does not become true.
#[track_caller]
pub fn until(what: &str, reached: impl FnMut() -> bool) {
    assert!(within(TIMEOUT, reached), "timeout while waiting for: {what}");
}

/// Like [`until`], without blocking the runtime.
pub async fn until_async(what: &str, mut reached: impl AsyncFnMut() -> bool) {
    let began = Instant::now();
    loop {
        let polled = Instant::now();
        if reached().await {
            return;
        }
        assert!(began.elapsed() < TIMEOUT, "timeout while waiting for: {what}");
        tokio::time::sleep(pause(began, polled)).await;
    }
}
