//! Recognizes a burst of statements that each park a table, as in a restored dump.
//!
//! Catching up and adding tables cost the main loop more than parking does. They wait for the end of a burst, so that the
//! main cursor keeps up with it.

use std::time::Duration;

use tokio::time::Instant;

/// The longest time between two statements of a burst.
const GAP: Duration = Duration::from_secs(1);
const MIN_STATEMENTS: u32 = 10;
/// After this time, the parked tables wait no longer.
const MAX_WAIT: Duration = Duration::from_secs(60);

pub(in crate::pipeline::driver) struct Burst {
    began: Instant,
    last: Instant,
    statements: u32,
}

impl Burst {
    pub(super) const fn new(now: Instant) -> Self {
        Self { began: now, last: now, statements: 0 }
    }

    pub(super) fn add(&mut self, now: Instant) {
        if now.duration_since(self.last) > GAP {
            *self = Self::new(now);
        }
        self.last = now;
        self.statements = self.statements.saturating_add(1);
    }

    pub(in crate::pipeline::driver) fn goes_first(&self, now: Instant) -> bool {
        self.statements >= MIN_STATEMENTS
            && now.duration_since(self.last) <= GAP
            && now.duration_since(self.began) <= MAX_WAIT
    }
}

#[cfg(test)]
#[allow(clippy::arithmetic_side_effects, reason = "an overflow in a test is a failure")]
mod tests {
    use super::*;

    #[test]
    fn a_burst_goes_first_from_its_tenth_statement_until_a_gap_or_for_a_minute() {
        let start = Instant::now();
        let at = |tenths: u32| start + Duration::from_millis(100) * tenths;
        let mut burst = Burst::new(start);

        let first = (0..1000).filter(|tenths| {
            burst.add(at(*tenths));
            burst.goes_first(at(*tenths))
        });
        assert_eq!(Vec::from_iter(first), Vec::from_iter(9..=600));

        (2000..2010).for_each(|tenths| burst.add(at(tenths)));
        assert_eq!([2019, 2020].map(|tenths| burst.goes_first(at(tenths))), [true, false]);
    }
}
