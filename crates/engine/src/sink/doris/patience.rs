//! Retries calls to Doris, and logs long waits at increasing intervals.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use millstream_doris_sink::SinkError;
use millstream_doris_sink::retry::Backoff;
use tokio::time::Instant;

/// When something that goes on is told of for the first time; then each time after three times as long.
const FIRST: Duration = Duration::from_secs(10);

/// Receives Doris' reason before each retry.
pub(crate) type Tell<'t> = &'t (dyn Fn(&str) + Send + Sync);

/// Says when it is time to tell of something that goes on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Telling {
    since: Instant,
    next: Duration,
}

impl Telling {
    /// Of what began at `since`.
    pub(crate) const fn since(since: Instant) -> Self {
        Self { since, next: FIRST }
    }

    /// Its age in seconds, if that is to be told now.
    pub(crate) fn due(&mut self, now: Instant) -> Option<u64> {
        let age = now.saturating_duration_since(self.since);
        (age >= self.next).then(|| {
            while self.next <= age {
                self.next = self.next.saturating_mul(3);
            }
            age.as_secs()
        })
    }
}

/// Tells the log why something goes on, whenever it is time to.
pub(crate) fn spoken(what: String) -> impl Fn(&str) + Send + Sync {
    let telling = Mutex::new(Telling::since(Instant::now()));
    move |reason| {
        let due = telling.lock().unwrap_or_else(PoisonError::into_inner).due(Instant::now());
        if let Some(seconds) = due {
            tracing::warn!(seconds, reason, "{what}");
        }
    }
}

/// Makes a call again and again until it succeeds, or fails for good.
pub(crate) async fn tried<T, F: Future<Output = Result<T, SinkError>>>(
    what: &str,
    mut call: impl FnMut() -> F,
) -> Result<T, SinkError> {
    let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(5));
    let tell = spoken(format!("{what} failed; retrying"));
    loop {
        match call().await {
            Err(e) if e.is_retryable() => {
                tell(&crate::error::chain(&e));
                tokio::time::sleep(backoff.next(&mut fastrand::Rng::new())).await;
            }
            other => return other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_goes_on_is_told_once_and_then_ever_more_rarely() {
        let began = Instant::now();
        let mut telling = Telling::since(began);
        let told: Vec<u64> = (0..1000).filter_map(|s| telling.due(began + Duration::from_secs(s))).collect();
        assert_eq!(told, [10, 30, 90, 270, 810]);
        // Whoever looks rarely hears of it once.
        let mut telling = Telling::since(began);
        let late = began + Duration::from_secs(100);
        assert_eq!((telling.due(late), telling.due(late)), (Some(100), None));
    }
}
