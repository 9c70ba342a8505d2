//! Measures what the pipeline has mostly waited for in the last seconds. This module reads no clock.

use core::fmt;
use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// After this time, a wait counts half as much.
const HALF_LIFE: Duration = Duration::from_secs(3);
/// Slots count as too few for this long after they were last full. They empty while each epoch is checked and committed.
const SLOTS_MEMORY: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Resource {
    Source,
    Cpu,
    Disk,
    Doris,
}

/// What limits the speed, and which setting helps.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Bottleneck {
    pub(crate) resource: Resource,
    pub(crate) advice: String,
}

impl Bottleneck {
    /// The advice if the source waits for the user's own limit.
    pub(crate) const RATE_LIMIT: &str = "raise snapshot.rows_per_second";
}

impl fmt::Display for Bottleneck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let resource = match self.resource {
            Resource::Source if self.advice == Self::RATE_LIMIT => "your rate limit",
            Resource::Source => "the source",
            Resource::Cpu => "the CPU",
            Resource::Disk => "the disk",
            Resource::Doris => "Doris",
        };
        write!(f, "limited by {resource}: {}", self.advice)
    }
}

/// Charges each moment to one resource.
#[derive(Debug)]
pub(crate) struct Waits {
    seconds: BTreeMap<Resource, f64>,
    current: (Option<Resource>, Instant),
    halved: Instant,
    /// When all slots for loads or commits were last in use.
    slots_full_at: Option<Instant>,
    /// What the main loop's own work is charged to. While loads queue up for Doris, more CPU time would not help.
    pub(crate) working: Resource,
}

impl Waits {
    pub(crate) const fn new(now: Instant) -> Self {
        Self {
            seconds: BTreeMap::new(),
            current: (None, now),
            halved: now,
            slots_full_at: None,
            working: Resource::Cpu,
        }
    }

    /// Charges the time from `now` on to `resource`, or to none while the pipeline is idle.
    pub(crate) fn enter(&mut self, resource: Option<Resource>, now: Instant) {
        let (last, since) = core::mem::replace(&mut self.current, (resource, now));
        if let Some(last) = last {
            *self.seconds.entry(last).or_default() += now.saturating_duration_since(since).as_secs_f64();
        }
        if now.saturating_duration_since(self.halved) >= HALF_LIFE {
            self.halved = now;
            self.seconds.values_mut().for_each(|seconds| *seconds /= 2.0);
        }
    }

    /// Records that the main loop works again.
    pub(crate) fn resume(&mut self, now: Instant) {
        self.enter(Some(self.working), now);
    }

    /// Records that this much of the main loop's work was a wait for the disk.
    pub(crate) fn waited_for_disk(&mut self, time: Duration) {
        if self.working == Resource::Cpu {
            *self.seconds.entry(Resource::Cpu).or_default() -= time.as_secs_f64();
            *self.seconds.entry(Resource::Disk).or_default() += time.as_secs_f64();
        }
    }

    pub(crate) const fn slots_are_full(&mut self, now: Instant) {
        self.slots_full_at = Some(now);
    }

    /// Whether more slots would have helped recently.
    pub(crate) fn lacks_slots(&self, now: Instant) -> bool {
        self.slots_full_at.is_some_and(|at| now.saturating_duration_since(at) < SLOTS_MEMORY)
    }

    pub(crate) fn longest(&self) -> Option<Resource> {
        self.seconds.iter().max_by(|a, b| a.1.total_cmp(b.1)).map(|(resource, _)| *resource)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_count_as_too_few_for_a_while_after_they_were_full() {
        let now = Instant::now();
        let mut waits = Waits::new(now);
        assert!(!waits.lacks_slots(now));

        waits.slots_are_full(now);
        assert!(waits.lacks_slots(now + Duration::from_secs(30)));
        assert!(!waits.lacks_slots(now + Duration::from_secs(90)));
    }

    #[test]
    fn recent_waits_outweigh_long_earlier_ones() {
        let mut now = Instant::now();
        let mut waits = Waits::new(now);
        for (resource, seconds, disk_ms, longest) in [
            (Resource::Source, 3600, 0, Resource::Source),
            (Resource::Doris, 1, 0, Resource::Source),
            (Resource::Doris, 5, 0, Resource::Doris),
            (Resource::Cpu, 9, 300, Resource::Cpu),
            (Resource::Cpu, 9, 700, Resource::Disk),
        ] {
            for _ in 0..seconds {
                waits.enter(Some(resource), now);
                now += Duration::from_secs(1);
                waits.waited_for_disk(Duration::from_millis(disk_ms));
                waits.resume(now);
            }
            assert_eq!(waits.longest(), Some(longest));
        }
    }
}
