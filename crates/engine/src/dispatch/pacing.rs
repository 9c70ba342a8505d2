//! Chooses which targets are loaded in an epoch, and postpones the loads that Doris does not accept.

use std::collections::BTreeMap;

use super::Dispatcher;
use crate::delivery::TargetNo;
use crate::sink::batch::load_budget::LoadRequest;
use crate::sink::batch::schedule::Schedule;
use crate::sink::batch::throttle::Close;
use crate::sink::index::TargetIndex;

/// The combined state of a merged table's shards, which decides whether the closing epoch loads that table.
#[derive(Default)]
struct Lane {
    database: String,
    /// The number of loads that the merged table already has in this epoch.
    loads: usize,
    has_rows: bool,
    is_urgent: bool,
    /// Whether at least one shard must be flushed without waiting for the table's flush interval.
    is_hurried: bool,
    /// The shards that are not held by a schema change.
    shards: Vec<TargetIndex>,
}

impl Dispatcher {
    /// Returns the database and the number of pending changes of each Doris table that waits only for its next regular
    /// load.
    fn waiting_lanes(&self) -> BTreeMap<TargetNo, (String, u64)> {
        let mut lanes = BTreeMap::new();
        for (_, t) in self.outputs.active() {
            let is_held = t.gate.holds_loads() || t.throttle.is_behind();
            let is_paced = t.loads == 0 && t.staging.is_none() && !self.outputs.bulk.has(t.lane());
            if is_paced && !is_held && t.account.pending() > t.deferred.count() {
                let (_, changes) = lanes.entry(t.lane()).or_insert_with(|| (t.database.clone(), 0_u64));
                *changes = changes.saturating_add(t.account.pending());
            }
        }
        lanes
    }

    /// Divides `loads_per_minute` among the tables that are due. Call this before a regular close.
    pub(crate) fn allot_loads(&mut self, schedule: &mut Schedule, now: u64) {
        let lanes = if schedule.needs_allotment() { self.waiting_lanes() } else { BTreeMap::new() };

        let mut requests = BTreeMap::<String, Vec<LoadRequest>>::new();
        for (lane, (database, changes)) in lanes {
            let Some(throttle) = self.outputs.throttle_of(lane) else { continue };
            let request = throttle.request(lane, changes, now, schedule.tick(), schedule.table_gap(lane));
            requests.entry(database).or_default().extend(request);
        }
        schedule.allot(requests);
    }

    /// Makes all tables due that use the sink's interval, so that an early close splits no source transaction. Returns
    /// whether any of them can be loaded now.
    pub(crate) fn expedite_loads(&mut self, schedule: &Schedule, now: u64) -> bool {
        let mut is_any_due = false;
        for (lane, (database, _)) in self.waiting_lanes() {
            let gap = schedule.gap(&database, lane);
            is_any_due |= self.outputs.throttle_of(lane).is_some_and(|throttle| throttle.expedite(now, gap));
        }
        is_any_due
    }

    /// Selects the targets that the next epoch skips: those that are not due and, in rotation, those that would exceed a database's open
    /// transactions. Returns whether that limit was hit.
    pub(crate) fn select_throttled(&mut self, schedule: &Schedule, close: Close, now: u64) -> bool {
        let mut open: BTreeMap<String, usize> = BTreeMap::new();
        for (_, t) in self.outputs.active() {
            if t.loads == 0 || t.staging.is_some() || t.shared_lane.is_some() {
                continue;
            }
            let n = open.entry(t.database.clone()).or_default();
            // Add one for the load that is sealed when the epoch closes.
            *n = n.saturating_add(t.loads).saturating_add(1);
        }

        let mut first_refused = None;
        let close_soon = self.outputs.wants_close();
        let late = self.delivery.late_lanes();
        let mut lanes = BTreeMap::<TargetNo, Lane>::new();
        let bulk = self.select_bulk(close, &late);
        for i in self.outputs.turns() {
            let waits = self.outputs.batch_bytes(i) > 0;
            let Some(t) = self.outputs.target_mut(i) else { continue };
            t.throttle.set_behind(late.contains(&t.lane()));

            if let Some(is_due) = bulk.get(&t.lane()) {
                t.is_skipped_by_epoch = match t.loads {
                    0 => t.gate.holds_loads() || !is_due && (waits || t.throttle.is_behind()),
                    _ => t.may_be_held() && !t.gate.holds_loads() && !is_due && waits,
                };
                if !t.is_skipped_by_epoch {
                    t.throttle.taken(now);
                }
                continue;
            }

            let urgent = close_soon && t.partial_updates;
            t.is_skipped_by_epoch = if t.loads > 0 {
                // A target that already has loads in this epoch cannot be skipped.
                false
            } else if t.gate.holds_loads() || t.throttle.is_behind() && !urgent {
                // The target's rows wait until its schema change ends or Doris accepts its postponed loads.
                true
            } else if !waits || t.staging.is_some() || t.shared_lane.is_some() {
                // Never skip a target in an atomic database: an epoch must become visible there as a whole, and its
                // loads leave no transaction open.
                false
            } else if urgent
                || t.has_just_finished_snapshot
                || t.throttle.is_due(close, now, schedule.tick(), schedule.gap(&t.database, t.no))
            {
                let n = open.entry(t.database.clone()).or_default();
                *n = n.saturating_add(1);
                let refused = *n > schedule.open_loads() && !urgent;
                if refused {
                    first_refused.get_or_insert(i);
                }
                refused
            } else {
                true
            };
            if t.is_skipped_by_epoch || !waits && t.loads == 0 {
                continue;
            }

            if let Some(no) = t.shared_lane {
                let lane = lanes.entry(no).or_insert_with(|| Lane { database: t.database.clone(), ..Lane::default() });
                lane.loads = lane.loads.max(t.loads);
                lane.has_rows |= waits;
                lane.is_urgent |= urgent;
                lane.is_hurried |= t.has_just_finished_snapshot || t.throttle.is_due(Close::Overflow, now, 0, 0);
                lane.shards.push(i);
            } else {
                t.throttle.taken(now);
            }
        }

        for (no, lane) in lanes {
            let Some(throttle) = self.outputs.lane_throttle(no) else { continue };
            let must_go = lane.loads > 0 || lane.is_urgent;
            let mut goes = must_go
                || lane.is_hurried
                || throttle.is_due(close, now, schedule.tick(), schedule.gap(&lane.database, no));
            if goes {
                let n = open.entry(lane.database).or_default();
                *n = n.saturating_add(lane.loads).saturating_add(lane.has_rows.into());
                // Merged tables are considered last. Load them even if another table has already hit the limit on open
                // transactions, or they would starve.
                goes = must_go || first_refused.is_some() || *n <= schedule.open_loads();
                if !goes && first_refused.is_none() {
                    first_refused = lane.shards.first().copied();
                }
            }

            if goes {
                throttle.taken(now);
            }
            for i in lane.shards {
                let Some(t) = self.outputs.target_mut(i) else { continue };
                t.is_skipped_by_epoch = !goes;
                if goes {
                    t.throttle.taken(now);
                }
            }
        }

        self.outputs.next_turn(first_refused);
        first_refused.is_some()
    }

    /// Postpones the loads of a target, and of the other shards of its table, so that the closed epoch can commit
    /// without them. Returns the target's index, or `None` if it does not block the epoch.
    pub(crate) fn postpone_loads(&mut self, target: TargetNo) -> Option<TargetIndex> {
        let index = self.outputs.index_of(target)?;
        let all = self.delivery.put_off_lane(target);
        let is_any = !all.is_empty();

        for (no, off) in all {
            if self.target_by_number(no).is_some_and(|target| self.reads(target.source)) {
                self.cursor.xa.places.stands(&off.stands.passed);
            }
            let Some(target) = self.outputs.index_of(no).and_then(|index| self.outputs.target_mut(index)) else {
                continue;
            };

            target.last = off.next;
            target.dirty = true;
            target.throttle.set_behind(true);
        }
        is_any.then_some(index)
    }

    /// If one shard of a merged table has postponed loads, postpones the other shards too. Called after an epoch
    /// closes.
    pub(super) fn keep_lanes_late(&mut self) {
        if !self.delivery.has_late() {
            return;
        }

        let late = self.outputs.active().filter(|(_, t)| self.delivery.is_late(t.no));
        let one_of_each: BTreeMap<TargetNo, TargetNo> =
            late.filter_map(|(_, t)| Some((t.shared_lane?, t.no))).collect();
        for no in one_of_each.into_values() {
            self.postpone_loads(no);
        }
    }
}
