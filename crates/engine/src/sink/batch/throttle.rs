//! Adjusts the frequency and size of a target's loads: less frequent if its table has too many versions, and smaller if
//! a load had too many segments. Does no I/O; times are milliseconds on a monotonic clock.

use std::collections::BTreeMap;

use crate::delivery::TargetNo;
use crate::sink::batch::load_budget::LoadRequest;

/// Why an epoch is closed. This determines which targets are flushed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Close {
    /// A scheduled close. Flushes the targets whose rows would exceed their flush interval before the next one.
    Regular,
    /// Flushes targets that were due but did not fit into the last epoch.
    Overflow,
    /// Flushes all targets: the run ends, or waits for everything to be committed.
    Flush,
}

/// The first and the greatest interval between two loads of a table that has too many versions (`-235`).
const FIRST_INTERVAL: u64 = 5_000;
const MAX_INTERVAL: u64 = 300_000;
/// The longest pause after a flush with many partial update loads.
const MAX_PARTIAL_WAIT: u64 = 60_000;
/// The lower bound of the load size limit.
const MIN_BYTES: usize = 64 << 10;
/// A lowered size limit is doubled after this many successful loads.
const CLEAN_LOADS: u32 = 64;

/// Limits one target's loads. By default, the target is loaded in every epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Throttle {
    /// Least time between two loads; 0: every epoch.
    interval: u64,
    /// The earliest time of the next load.
    held_until: u64,
    /// The load size limit in bytes, if it was lowered.
    bytes: Option<usize>,
    /// Successful loads since the size limit last changed.
    clean: u32,
    /// Whether epochs skip the target until Doris accepts its pending loads.
    behind: bool,
    /// The configured maximum time that the target's rows wait for a load.
    age: u64,
    /// Whether `age` comes from a `[[table]]` or `[[route]]`, and not from the sink.
    has_own_interval: bool,
    /// When the pending rows reach `age`.
    deadline: Option<u64>,
    /// Whether the pending rows were already due for a load at the last scheduled epoch close.
    overdue: bool,
    /// The number of partial update loads since the target was last flushed.
    partial_loads: u64,
    /// When the target was last flushed.
    taken: Option<u64>,
}

impl Throttle {
    /// A throttle for a target whose rows may wait for `age` milliseconds.
    pub(crate) fn every(age: u64) -> Self {
        Self { age, ..Self::default() }
    }

    /// Like [`every`](Self::every), for a target with its own interval.
    pub(crate) fn with_own_interval(age: u64) -> Self {
        Self { has_own_interval: true, ..Self::every(age) }
    }

    /// Whether the pending rows belong in the closing epoch. The next regular close is `tick` later. `gap` is the minimum interval between
    /// loads while Doris is overloaded.
    pub(crate) fn is_due(&mut self, close: Close, now: u64, tick: u64, gap: u64) -> bool {
        if close == Close::Regular {
            self.deadline = Some(self.deadline(now, tick));
            self.overdue = self.is_ready(now, tick, gap);
        }
        close == Close::Flush || self.overdue
    }

    fn deadline(&self, now: u64, tick: u64) -> u64 {
        // The rows may have arrived just after the previous epoch closed, so count their age from then.
        self.deadline.unwrap_or_else(|| now.saturating_add(self.age).saturating_sub(tick))
    }

    fn is_ready(&self, now: u64, tick: u64, gap: u64) -> bool {
        self.deadline(now, tick) < now.saturating_add(tick) && !self.rests(now, gap)
    }

    /// Whether the target is backing off, or its last load is too recent.
    fn rests(&self, now: u64, gap: u64) -> bool {
        let gap = gap.max(self.partial_wait());
        self.is_held(now) || self.taken.is_some_and(|taken| now < taken.saturating_add(gap))
    }

    /// Asks for a part of `loads_per_minute`, if a regular close would now load the `changes` that are pending.
    pub(crate) fn request(&self, lane: TargetNo, changes: u64, now: u64, tick: u64, gap: u64) -> Option<LoadRequest> {
        let waited = self.taken.map_or(u64::MAX, |taken| now.saturating_sub(taken));
        self.is_ready(now, tick, gap).then_some(LoadRequest {
            lane,
            changes,
            waited,
            has_own_interval: self.has_own_interval,
        })
    }

    /// Makes the pending rows due at a regular close, although they have not reached their age. Returns `false` if the
    /// target has its own interval or must wait.
    pub(crate) fn expedite(&mut self, now: u64, gap: u64) -> bool {
        let may = !self.has_own_interval && !self.rests(now, gap);
        if may {
            self.deadline = Some(now);
        }
        may
    }

    /// Partial updates need one load per set of columns. Waiting this long after several keeps the average at two loads
    /// per flush interval.
    fn partial_wait(&self) -> u64 {
        let intervals = if self.partial_loads > 1 { self.partial_loads.saturating_add(1).div_ceil(2) } else { 0 };
        self.age.saturating_mul(intervals).min(MAX_PARTIAL_WAIT)
    }

    /// The time between the target's loads while Doris accepts them.
    pub(crate) fn planned_interval(&self) -> u64 {
        self.age.max(self.partial_wait())
    }

    /// Makes the pending rows due now, unless the target is backing off or was loaded less than `gap` ago. Returns
    /// whether they are due.
    pub(crate) fn hurry(&mut self, now: u64, gap: u64) -> bool {
        let may = !self.behind && !self.is_held(now) && self.taken.is_none_or(|taken| now >= taken.saturating_add(gap));
        self.overdue |= may;
        may
    }

    /// Whether the target's rows are loaded when the next epoch closes, whatever the reason for closing.
    pub(crate) const fn is_hurried(&self) -> bool {
        self.overdue
    }

    /// Records that an epoch has flushed the target's rows.
    pub(crate) const fn taken(&mut self, now: u64) {
        self.deadline = None;
        self.overdue = false;
        self.taken = Some(now);
        self.partial_loads = 0;
    }

    pub(crate) const fn count_partial_load(&mut self) {
        self.partial_loads = self.partial_loads.saturating_add(1);
    }

    /// Adjusts the interval after a load that succeeded following `too_many_versions` rejections (`-235`).
    pub(crate) fn loaded(&mut self, too_many_versions: u32, now: u64, rng: &mut fastrand::Rng) {
        self.interval = if too_many_versions > 0 {
            self.interval.saturating_mul(2).clamp(FIRST_INTERVAL, MAX_INTERVAL)
        } else {
            let narrower = self.interval.saturating_mul(3) / 4;
            if narrower < FIRST_INTERVAL / 2 { 0 } else { narrower }
        };

        // Add jitter, so that tables rejected together do not retry together.
        let half = self.interval / 2;
        self.held_until = now.saturating_add(half).saturating_add(rng.u64(0..=half));

        self.clean = self.clean.saturating_add(1);
        if self.clean >= CLEAN_LOADS {
            self.clean = 0;
            self.bytes = self.bytes.map(|bytes| bytes.saturating_mul(2));
        }
    }

    /// Lowers the size limit to half of a load that had too many segments or bytes, but not below [`MIN_BYTES`]. Returns
    /// the new limit, or `None` if it would not make the load smaller.
    pub(crate) fn too_large(&mut self, bytes: usize) -> Option<usize> {
        let rejected = self.limit(bytes);
        self.clean = 0;
        self.bytes = Some((rejected / 2).max(MIN_BYTES));
        self.bytes.filter(|limit| *limit < rejected)
    }

    /// Whether Doris has rejected a load as too large.
    pub(crate) const fn is_limited(&self) -> bool {
        self.bytes.is_some()
    }

    /// Whether the table is to wait for a later epoch.
    pub(crate) const fn is_held(&self, now: u64) -> bool {
        self.interval > 0 && now < self.held_until
    }

    /// Whether epochs skip the target.
    pub(crate) const fn is_behind(&self) -> bool {
        self.behind
    }

    /// Sets whether epochs skip the target.
    pub(crate) const fn set_behind(&mut self, behind: bool) {
        self.behind = behind;
    }

    /// The greatest load in bytes, where `full` is what the configuration allows.
    pub(crate) fn limit(&self, full: usize) -> usize {
        self.bytes.map_or(full, |bytes| bytes.min(full))
    }

    /// Returns the state to keep when the run retries after an error. The clock restarts at 0 then.
    pub(crate) fn carried(&self) -> Self {
        Self { held_until: 0, behind: false, deadline: None, taken: None, ..self.clone() }
    }
}

/// The targets' throttles, which are kept when the run retries after an error.
pub(crate) type Throttles = BTreeMap<TargetNo, Throttle>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_many_versions_widen_the_interval_and_quiet_loads_narrow_it() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut throttle = Throttle::default();
        assert!(!throttle.is_held(0));
        throttle.loaded(0, 100, &mut rng);
        assert!(!throttle.is_held(100), "a load that goes well changes nothing");
        let mut now = 0;
        for interval in [5_000, 10_000, 20_000, 40_000, 80_000, 160_000, 300_000, 300_000] {
            throttle.loaded(1, now, &mut rng);
            assert_eq!(throttle.interval, interval);
            let waits = throttle.held_until - now;
            assert!((interval / 2..=interval).contains(&waits), "{waits} of {interval}");
            assert!(throttle.is_held(now + interval / 2 - 1) && !throttle.is_held(now + interval));
            now += interval;
        }
        let mut narrowed = Vec::new();
        while throttle.interval > 0 {
            throttle.loaded(0, now, &mut rng);
            narrowed.push(throttle.interval);
        }
        assert_eq!(narrowed[..3], [225_000, 168_750, 126_562]);
        assert_eq!(narrowed.len(), 17, "{narrowed:?}");
        assert!(!throttle.is_held(now));
        assert_eq!(throttle.carried(), Throttle { held_until: 0, ..throttle });
    }

    #[test]
    fn the_minimum_load_size_is_tried_before_giving_up() {
        for (bytes, limits) in
            [(MIN_BYTES + 1, &[MIN_BYTES][..]), (200 << 10, &[100 << 10, MIN_BYTES]), (MIN_BYTES, &[])]
        {
            let mut throttle = Throttle::default();
            assert_eq!(Vec::from_iter(core::iter::from_fn(|| throttle.too_large(bytes)).take(3)), limits);
        }
    }

    #[test]
    fn too_many_segments_halve_the_load_and_many_good_ones_double_it() {
        let mut rng = fastrand::Rng::with_seed(1);
        let full = 1 << 20;
        let mut throttle = Throttle::default();
        assert_eq!(throttle.limit(full), full);
        for half in [512 << 10, 256 << 10, 128 << 10, 64 << 10] {
            assert_eq!(throttle.too_large(full), Some(half));
            assert_eq!(throttle.limit(full), half);
        }
        assert_eq!(throttle.too_large(full), None, "smaller does not help");
        assert_eq!(throttle.limit(full), MIN_BYTES);
        for doubled in [128 << 10, 256 << 10, 512 << 10, 1 << 20, 1 << 20] {
            (0..CLEAN_LOADS).for_each(|_| throttle.loaded(0, 0, &mut rng));
            assert_eq!(throttle.limit(full), doubled);
        }
        assert_eq!(throttle.interval, 0);
    }
}
