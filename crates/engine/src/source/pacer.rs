//! Decides how long a reader sleeps once it has read all that the source has sent. Does no I/O.
//!
//! A wake-up costs far more CPU time than a small transaction does. Under steady traffic, the reader therefore lets
//! transactions accumulate in the socket. The sleep gets shorter as the traffic grows, so the socket's buffer does not
//! fill up and the source is not slowed down. The same goes for a backlog, which a source sends in pieces of 16 KiB.

use std::time::Duration;

use tokio::time::Instant;

/// The bytes that should accumulate during one sleep. The buffers of a TCP connection hold more.
const TARGET_BYTES: u32 = 256 * 1024;
/// Fewer bytes say nothing about the rate of a backlog.
const BACKLOG_BYTES: u32 = 4 * 1024;
/// The minimum sleep after catching up. The runtime's timers are not precise enough for shorter ones.
const SHORTEST: Duration = Duration::from_millis(2);
const LONGEST: Duration = Duration::from_millis(400);
/// The longest sleep while `flush.interval = "auto"` can close epochs early.
pub(crate) const BEFORE_EARLY_CLOSE: Duration = Duration::from_millis(50);

/// The longest sleep for a pipeline with this flush interval.
pub(crate) fn max_delay(flush_interval: Duration) -> Duration {
    flush_interval.checked_div(5).unwrap_or_default().min(LONGEST)
}

/// How long to sleep at an empty socket, if `bytes` have arrived in the time since it was last empty. `None` unless that is the
/// rate of a backlog. The sleep is too short to matter for the lag.
pub(super) fn backlog_sleep(elapsed: Duration, bytes: u64) -> Option<Duration> {
    let bytes = Some(u32::try_from(bytes).unwrap_or(u32::MAX)).filter(|bytes| *bytes >= BACKLOG_BYTES)?;
    elapsed.saturating_mul(TARGET_BYTES).checked_div(bytes).filter(|sleep| *sleep < SHORTEST)
}

/// Measures the traffic since the reader last caught up.
#[derive(Debug)]
pub(super) struct Pacer {
    since: Instant,
    bytes: usize,
}

impl Pacer {
    pub(super) const fn new(now: Instant) -> Self {
        Self { since: now, bytes: 0 }
    }

    pub(super) const fn received(&mut self, bytes: usize) {
        self.bytes = self.bytes.saturating_add(bytes);
    }

    /// The reader has caught up. Returns how long to sleep, which is at most `limit`.
    pub(super) fn caught_up(&mut self, now: Instant, limit: Duration) -> Option<Duration> {
        let elapsed = now.saturating_duration_since(core::mem::replace(&mut self.since, now));
        let bytes = u32::try_from(core::mem::take(&mut self.bytes)).unwrap_or(u32::MAX);
        // With sparse traffic, a sleep would only add a wake-up.
        if elapsed > limit.saturating_mul(2) {
            return None;
        }
        let time_to_fill = elapsed.saturating_mul(TARGET_BYTES).checked_div(bytes)?;
        Some(time_to_fill.min(limit)).filter(|sleep| *sleep >= SHORTEST)
    }
}

#[cfg(test)]
#[allow(clippy::arithmetic_side_effects, reason = "small numbers")]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Simulates ten seconds of evenly spaced 400-byte transactions. Returns the number of reads and the longest sleep.
    fn follow(per_second: u32, limit: Duration) -> (u32, Duration) {
        let start = Instant::now();
        let gap = Duration::from_secs(1) / per_second;
        let mut pacer = Pacer::new(start);
        let mut now = Duration::ZERO;
        let mut read = 0;
        let mut reads = 0;
        let mut longest = Duration::ZERO;
        while read < per_second * 10 {
            now = now.max(gap * (read + 1));
            let arrived = u32::try_from(now.as_nanos() / gap.as_nanos()).unwrap();
            pacer.received(usize::try_from(arrived - read).unwrap() * 400);
            let sleep = pacer.caught_up(start + now, limit).unwrap_or_default();
            now += sleep;
            read = arrived;
            reads += 1;
            longest = longest.max(sleep);
        }
        (reads, longest)
    }

    #[test]
    fn steady_traffic_is_read_in_batches_within_the_limit() {
        assert_eq!(follow(1000, 100 * MS), (101, 100 * MS));
        assert_eq!(follow(1000, 20 * MS), (501, 20 * MS));
        let (reads, longest) = follow(10_000, 100 * MS);
        assert!(reads < 160 && longest < 66 * MS, "{reads}, {longest:?}");
    }

    #[test]
    fn no_sleep_with_sparse_traffic_a_backlog_or_a_zero_limit() {
        assert_eq!(follow(2, 100 * MS).1, Duration::ZERO);
        assert_eq!(follow(400_000, 100 * MS).1, Duration::ZERO);
        assert_eq!(follow(1000, Duration::ZERO), (10_000, Duration::ZERO));
    }

    #[test]
    fn a_backlog_is_read_in_batches_and_slower_traffic_at_once() {
        let sleep = |bytes, micros| backlog_sleep(Duration::from_micros(micros), bytes).map(|sleep| sleep.as_micros());

        assert_eq!(sleep(16 << 10, 20), Some(320));
        assert_eq!(sleep(512 << 10, 1000), Some(500));
        assert_eq!(sleep(16 << 10, 200), None, "80 MB/s");
        assert_eq!(sleep(400, 1), None, "two transactions that arrive together");
    }

    #[test]
    fn the_delay_is_a_small_part_of_the_flush_interval() {
        assert_eq!([10 * MS, 200 * MS, 60_000 * MS].map(max_delay), [2 * MS, 40 * MS, 400 * MS]);
    }
}
