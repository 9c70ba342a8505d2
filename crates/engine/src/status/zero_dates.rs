//! Counts the zero dates that were written as NULL, for each source table.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use crate::delivery::TargetNo;
use crate::mutex::lock;

/// The zero date counters of one target. Each encoder has its own, and a schema change creates a new encoder.
#[derive(Default)]
struct OfTarget {
    /// The total count of the encoders that have been dropped.
    earlier: u64,
    counters: Vec<Arc<AtomicU64>>,
}

impl OfTarget {
    fn total(&self) -> u64 {
        self.counters.iter().map(|counter| counter.load(Ordering::Relaxed)).fold(self.earlier, u64::saturating_add)
    }
}

#[derive(Default)]
pub(crate) struct ZeroDates(Mutex<BTreeMap<String, BTreeMap<TargetNo, OfTarget>>>);

impl ZeroDates {
    /// Registers the counter of a new encoder.
    pub(crate) fn watch(&self, table: String, target: TargetNo, counter: &Arc<AtomicU64>) {
        let mut tables = lock(&self.0);
        let of_target = tables.entry(table).or_default().entry(target).or_default();
        for unused in of_target.counters.extract_if(.., |counter| Arc::strong_count(counter) == 1) {
            of_target.earlier = of_target.earlier.saturating_add(unused.load(Ordering::Relaxed));
        }
        of_target.counters.push(Arc::clone(counter));
    }

    /// Drops the counters of a detached target. A count above 0 is kept, since the target may be attached again.
    pub(crate) fn forget(&self, table: &str, target: TargetNo) {
        let mut tables = lock(&self.0);
        let Some(targets) = tables.get_mut(table) else { return };
        targets.retain(|no, of_target| *no != target || of_target.total() > 0);
        if targets.is_empty() {
            tables.remove(table);
        }
    }

    /// Returns a table's zero date count, or `None` if it is 0. All its targets receive the same values, so this is
    /// their maximum rather than their sum.
    pub(crate) fn of(&self, table: &str) -> Option<u64> {
        let tables = lock(&self.0);
        tables.get(table)?.values().map(OfTarget::total).max().filter(|count| *count > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_detached_target_leaves_only_a_count_above_zero() {
        let dates = ZeroDates::default();
        let counters = [0, 0, 0, 2].map(|count| Arc::new(AtomicU64::new(count)));
        for (no, table) in [(0, "d.dropped"), (1, "d.two"), (2, "d.two"), (3, "d.counted")] {
            dates.watch(table.to_owned(), TargetNo(no), &counters[usize::try_from(no).unwrap()]);
        }
        for (no, table) in [(0, "d.dropped"), (1, "d.two"), (3, "d.counted")] {
            dates.forget(table, TargetNo(no));
        }
        counters[2].store(5, Ordering::Relaxed);
        assert!(dates.0.lock().unwrap().keys().eq(["d.counted", "d.two"]));
        assert_eq!([dates.of("d.counted"), dates.of("d.two")], [Some(2), Some(5)]);
    }
}
