//! Divides `sink.loads_per_minute` among the tables of one Doris database. Does no I/O; times are milliseconds on a
//! monotonic clock.
//!
//! The budget is a token bucket. If it cannot pay for all tables that are due, it prefers those with the highest product
//! of pending changes and time since their last load. Each table's frequency then follows the square root of its rate,
//! which gives the lowest mean lag for a fixed number of loads.

use std::collections::VecDeque;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::delivery::TargetNo;

pub(super) const MINUTE: u64 = 60_000;
/// The size of the bucket, as the time that it takes to refill.
const BURST: u64 = 45_000;
/// The most that the bucket holds once the last minute had 75 % of the limit. Larger epochs would take Doris so long that
/// they delay the busiest tables.
const BUSY_BURST: u64 = 6000;
/// Tables with their own interval may overdraw the bucket up to this size.
const OWN_INTERVAL_BURST: u64 = 60_000;
/// Loads that cannot wait overdraw the bucket without a limit, but only this much is remembered.
const MAX_SPENT: u64 = 75_000;
/// The first tables with their own interval get one in this many loads of the limit even if the bucket is overdrawn, and
/// so do the first of the others.
const RESERVED: u64 = 8;

/// A Doris table whose rows are due for a load.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoadRequest {
    pub(crate) lane: TargetNo,
    /// The number of changes that wait for the load.
    pub(crate) changes: u64,
    /// The time since the table's last load.
    pub(crate) waited: u64,
    pub(crate) has_own_interval: bool,
}

/// The recent loads of a database, and the tables that wait because of them.
#[derive(Debug, Default)]
pub(super) struct LoadBudget {
    /// The loads of the last minute.
    loads: VecDeque<(u64, TargetNo)>,
    /// The number of those loads for each table that had any.
    tables: FxHashMap<TargetNo, u32>,
    /// The tokens that are missing from the bucket. A load takes `MINUTE`, and each millisecond returns the limit.
    spent: u64,
    refilled_at: u64,
    allotted_at: u64,
    /// The tables that the last allotment left out.
    deferred: FxHashSet<TargetNo>,
    /// When a table was last left out.
    limited_at: Option<u64>,
}

impl LoadBudget {
    pub(super) fn new(now: u64) -> Self {
        Self { refilled_at: now, allotted_at: now, ..Self::default() }
    }

    pub(super) fn loaded(&mut self, lane: TargetNo, now: u64) {
        self.loads.push_back((now, lane));
        self.tables.entry(lane).and_modify(|count| *count = count.saturating_add(1)).or_insert(1);
        self.spent = self.spent.saturating_add(MINUTE);
    }

    /// Refills the bucket at `limit` loads per minute, and forgets what is older than a minute.
    pub(super) fn advance(&mut self, now: u64, limit: u64) {
        let elapsed = now.saturating_sub(core::mem::replace(&mut self.refilled_at, now));
        self.spent = self.spent.saturating_sub(elapsed.saturating_mul(limit)).min(MAX_SPENT.saturating_mul(limit));

        let is_old = |at: u64| now.saturating_sub(at) >= MINUTE;
        self.limited_at.take_if(|at| is_old(*at));
        while let Some((_, lane)) = self.loads.pop_front_if(|(at, _)| is_old(*at)) {
            if let Some(count @ 2..) = self.tables.remove(&lane) {
                self.tables.insert(lane, count.saturating_sub(1));
            }
        }

        if self.loads.len() as u64 >= limit.saturating_sub(limit / 4) {
            self.spent = self.spent.max(BURST.saturating_sub(BUSY_BURST).saturating_mul(limit));
        }
    }

    pub(super) fn is_unused(&self) -> bool {
        self.loads.is_empty()
    }

    /// Whether a table had to wait for the budget in the last minute.
    pub(super) const fn is_limited(&self) -> bool {
        self.limited_at.is_some()
    }

    pub(super) fn defers(&self, lane: TargetNo) -> bool {
        self.deferred.contains(&lane)
    }

    /// The time between a table's loads if all active tables got equal shares of `limit`; 0 without a limit.
    pub(super) fn equal_gap(&self, limit: u64) -> u64 {
        (self.tables.len() as u64).saturating_mul(MINUTE).checked_div(limit).unwrap_or(0)
    }

    /// The longest time that the budget puts between a table's loads: 1.5 times the wait with equal shares, when epochs
    /// close every `tick`. It is 0 if every active table can be loaded in every epoch.
    pub(super) fn longest_gap(&self, limit: u64, tick: u64) -> u64 {
        let equal = self.equal_gap(limit);
        if equal <= tick {
            return 0;
        }
        equal.checked_next_multiple_of(tick).unwrap_or(equal).saturating_mul(3) / 2
    }

    /// Decides which of the tables that are due must wait for a later epoch.
    pub(super) fn allot(&mut self, mut requests: Vec<LoadRequest>, now: u64, limit: u64, tick: u64) {
        let reserved_until = |time: u64| time.saturating_mul(limit) / MINUTE / RESERVED;
        let reserved = reserved_until(now).saturating_sub(reserved_until(self.allotted_at));
        self.allotted_at = now;
        self.deferred.clear();

        // Tables that cannot wait for another epoch are loaded in any case, and are paid for first.
        let longest_gap = self.longest_gap(limit, tick);
        let due = requests.len();
        requests.retain(|request| request.waited.saturating_add(tick) <= longest_gap);
        let forced = due.saturating_sub(requests.len()) as u64;
        let affordable =
            |burst: u64| (burst.saturating_mul(limit).saturating_sub(self.spent) / MINUTE).saturating_sub(forced);

        requests.sort_by_key(|request| {
            let urgency = request.changes.saturating_mul(request.waited.saturating_add(tick));
            core::cmp::Reverse((request.has_own_interval, urgency))
        });

        let with_own_interval = requests.partition_point(|request| request.has_own_interval) as u64;
        for (rank, request) in (0..).zip(requests) {
            let granted = if request.has_own_interval {
                affordable(OWN_INTERVAL_BURST).max(reserved)
            } else {
                affordable(BURST).max(with_own_interval.saturating_add(reserved))
            };
            if granted <= rank {
                self.deferred.insert(request.lane);
                self.limited_at = Some(now);
            }
        }
    }
}
