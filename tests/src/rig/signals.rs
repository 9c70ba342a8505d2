//! Checks each pair of statuses that a test reads: without a commit or a watermark, no signal improves.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;

/// Compares each status with the one before it.
#[derive(Debug, Default)]
pub struct Signals {
    /// The last status, and when it arrived.
    last: Mutex<Option<(Value, Instant)>>,
    comparisons: AtomicUsize,
}

/// The age of each table's watermark, if all tables simply follow the binlog.
fn ages(status: &Value) -> Option<Vec<f64>> {
    let tables = status["tables"].as_array().filter(|tables| !tables.is_empty())?;
    tables.iter().map(|table| table["age_seconds"].as_f64().filter(|_| table["state"] == "live")).collect()
}

impl Signals {
    /// How many pairs were checked. Only two fast answers during an outage can be, so a test that relies on this check
    /// must read the status until there is one.
    pub fn comparisons(&self) -> usize {
        self.comparisons.load(Ordering::Relaxed)
    }

    pub(super) fn observe(&self, now: &Value, asked: Instant) {
        // After a slow answer, the ages do not show whether a watermark has advanced.
        let latest = (asked.elapsed() < Duration::from_millis(250)).then(|| (now.clone(), Instant::now()));
        let is_timely = latest.is_some();
        let earlier = std::mem::replace(&mut *self.last.lock().unwrap(), latest);
        let Some((before, answered)) = earlier.filter(|(_, answered)| is_timely && *answered <= asked) else { return };
        let passed = asked.duration_since(answered).as_secs_f64();
        let has_no_proof = ["started", "last_commit", "durable", "paused"].iter().all(|key| before[key] == now[key])
            && ages(&before)
                .zip(ages(now))
                .is_some_and(|(old, new)| old.iter().zip(new).all(|(old, new)| new >= old + passed));
        if !has_no_proof || before["state"] != "waiting" {
            return;
        }

        self.comparisons.fetch_add(1, Ordering::Relaxed);
        assert!(now["health"] != "healthy", "healthy without proof:\n{before}\n{now}");
        let [old, new] =
            [&before, now].map(|status| status["backlog_bytes"].as_u64().zip(status["lag_seconds"].as_f64()));
        if let (Some(old), Some(new)) = (old, new) {
            // Each attempt starts within the events before the first transaction.
            assert!(new.1 <= old.1 || new.0 + 1024 >= old.0, "the backlog fell without a commit:\n{before}\n{now}");
        }
    }
}
