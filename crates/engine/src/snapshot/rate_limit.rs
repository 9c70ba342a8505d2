//! Limits the number of snapshot rows per second, across all readers.

use std::time::Duration;

/// Tokens are millionths of a row, so that even a slow rate adds some between two calls.
const PARTS: i128 = 1_000_000;
/// How long a reader counts as waiting after the rate limit denied its request. A reader that still needs rows retries
/// within this time.
const AGAIN: Duration = Duration::from_millis(500);

/// The kind of reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reads {
    /// Chunked reads of key ranges.
    Ranges,
    /// Full table scans.
    Pieces,
}

/// A token bucket for rows. The caller passes in the time.
///
/// A chunk is charged its row limit up front, and unread rows are refunded. A chunk may start only while the bucket is
/// not in debt, so the mean never exceeds the rate. The bucket holds one second of rows. The two kinds of readers
/// alternate when both are waiting.
#[derive(Clone, Debug)]
pub(crate) struct RowRate {
    /// 0 means no limit.
    rows_per_second: u64,
    /// The available tokens, in millionths of a row. Negative while in debt.
    balance: i128,
    at: Duration,
    /// The kind of reader that was last granted rows. `refused` records which kind was last made to wait, and when.
    last: Option<Reads>,
    refused: Option<(Reads, Duration)>,
}

impl RowRate {
    /// Creates a full bucket. `now` may come from any monotonic clock.
    pub(crate) fn new(rows_per_second: u64, now: Duration) -> Self {
        Self {
            rows_per_second,
            balance: i128::from(rows_per_second).saturating_mul(PARTS),
            at: now,
            last: None,
            refused: None,
        }
    }

    /// The rate; 0 means no limit.
    pub(crate) const fn rows_per_second(&self) -> u64 {
        self.rows_per_second
    }

    /// Changes the rate. Existing debt is capped at one second of the new rate.
    pub(crate) fn set(&mut self, rows_per_second: u64, now: Duration) {
        self.fill(now);
        self.rows_per_second = rows_per_second;
        let second = i128::from(rows_per_second).saturating_mul(PARTS);
        self.balance = self.balance.clamp(second.saturating_neg(), second);
    }

    fn fill(&mut self, now: Duration) {
        let passed = now.saturating_sub(self.at);
        self.at = self.at.max(now);
        let micros = i128::try_from(passed.as_micros()).unwrap_or(i128::MAX);
        let rate = i128::from(self.rows_per_second);
        // One row per second is one token per microsecond.
        self.balance = self.balance.saturating_add(micros.saturating_mul(rate)).min(rate.saturating_mul(PARTS));
    }

    /// Grants and charges up to `wanted` rows. Returns `None` if the reader must wait.
    pub(crate) fn take(&mut self, who: Reads, wanted: u64, now: Duration) -> Option<u64> {
        if self.rows_per_second == 0 {
            return Some(wanted);
        }
        self.fill(now);
        let others_turn = self.last == Some(who)
            && self.refused.is_some_and(|(other, at)| other != who && now.saturating_sub(at) < AGAIN);
        if others_turn {
            return None;
        }
        if self.balance <= 0 {
            // Record only the kind of reader whose turn is next as waiting, so that the other kind cannot displace it.
            if self.last != Some(who) {
                self.refused = Some((who, now));
            }
            return None;
        }
        self.last = Some(who);
        self.refused = None;
        // Cap a chunk at one second of rows, to avoid bursts.
        let rows = wanted.min(self.rows_per_second).max(1);
        self.balance = self.balance.saturating_sub(i128::from(rows).saturating_mul(PARTS));
        Some(rows)
    }

    /// Refunds rows that were charged but not read.
    pub(crate) fn give_back(&mut self, rows: u64) {
        let second = i128::from(self.rows_per_second).saturating_mul(PARTS);
        self.balance = self.balance.saturating_add(i128::from(rows).saturating_mul(PARTS)).min(second);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(n: u64) -> Duration {
        Duration::from_millis(n)
    }

    #[test]
    fn chunk_reads_and_full_scans_alternate() {
        let mut rate = RowRate::new(100, ms(0));
        let mut got = Vec::new();
        // In every tick, the full table scan requests rows first, and more than the rate allows.
        for tick in 0..200 {
            for who in [Reads::Pieces, Reads::Ranges] {
                got.extend(rate.take(who, 1_000_000, ms(tick * 50)).map(|_| who));
            }
        }
        assert!(
            got.len() >= 9 && got.chunks(2).all(|pair| pair[0] != *pair.last().unwrap() || pair.len() == 1),
            "{got:?}"
        );
        // A reader that stops asking does not block the other kind.
        let alone = (200..400).filter(|tick| rate.take(Reads::Pieces, 1_000_000, ms(tick * 50)).is_some());
        assert!(alone.count() >= 9);
    }

    #[test]
    fn zero_rate_is_unlimited() {
        let mut rate = RowRate::new(0, ms(0));
        for _ in 0..3 {
            assert_eq!(rate.take(Reads::Ranges, 16_384, ms(0)), Some(16_384));
        }
    }

    #[test]
    fn chunks_are_capped_at_one_second_and_wait_for_tokens() {
        let mut rate = RowRate::new(100, ms(0));
        assert_eq!(rate.take(Reads::Ranges, 16_384, ms(0)), Some(100), "the bucket is full at first");
        assert_eq!(rate.take(Reads::Ranges, 16_384, ms(0)), None);
        assert_eq!(rate.take(Reads::Ranges, 30, ms(9)), Some(30), "a look earns what passed, however little");
        assert_eq!(rate.take(Reads::Ranges, 30, ms(299)), None);
        assert_eq!(rate.take(Reads::Ranges, 30, ms(301)), Some(30));
        // A long pause accumulates only one second of rows.
        assert_eq!(rate.take(Reads::Ranges, 500, ms(100_000)), Some(100));
        assert_eq!(rate.take(Reads::Ranges, 500, ms(100_000)), None);
        // A clock that goes backwards adds no tokens.
        assert_eq!(rate.take(Reads::Ranges, 500, ms(99_000)), None);
    }

    #[test]
    fn unread_rows_are_refunded() {
        let mut rate = RowRate::new(100, ms(0));
        assert_eq!(rate.take(Reads::Ranges, 80, ms(0)), Some(80));
        rate.give_back(79);
        assert_eq!(rate.take(Reads::Ranges, 90, ms(0)), Some(90));
        assert_eq!(rate.take(Reads::Ranges, 1, ms(0)), Some(1), "nine were left");
        rate.give_back(1000);
        assert_eq!(rate.take(Reads::Ranges, 200, ms(0)), Some(100));
        assert_eq!(rate.take(Reads::Ranges, 1, ms(0)), None, "giving back earns no more than a second");
    }

    #[test]
    fn mean_rate_is_independent_of_the_polling_interval() {
        for step in [1, 7, 50, 333] {
            let mut rate = RowRate::new(1000, ms(0));
            let mut read = 0;
            for at in (0..60_000).step_by(step) {
                while let Some(rows) = rate.take(Reads::Ranges, 64, ms(at)) {
                    read += rows;
                }
            }
            assert!((60_000..=61_100).contains(&read), "{step}: {read}");
        }
    }

    #[test]
    fn rate_change_applies_immediately() {
        let mut rate = RowRate::new(1_000_000, ms(0));
        assert_eq!(rate.take(Reads::Ranges, 1_000_000, ms(0)), Some(1_000_000));
        rate.set(10, ms(0));
        assert_eq!(rate.rows_per_second(), 10);
        assert_eq!(rate.take(Reads::Ranges, 100, ms(0)), None);
        assert_eq!(rate.take(Reads::Ranges, 100, ms(101)), Some(10), "an old debt is no burden of the new rate");
        rate.set(0, ms(101));
        assert_eq!(rate.take(Reads::Ranges, 100, ms(101)), Some(100));
        rate.set(10, ms(101));
        assert_eq!(rate.take(Reads::Ranges, 100, ms(101)), None, "no limit leaves no riches");
    }
}
