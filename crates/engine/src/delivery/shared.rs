//! Plans the recovery of loads that the shards of a merged table share. This module does no I/O.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::record::{EpochRecord, LoadRecord, TargetNo};
use super::recovery::{Inconsistent, LoadAction, LoadFate, RecoveryPlan, plan};

/// Like [`plan`], but loads of several targets may share a transaction. If one target must abort the transaction, it
/// counts as lost for all of them.
///
/// # Errors
/// As for [`plan`].
pub(crate) fn plan_shared(record: &EpochRecord, fates: &BTreeMap<u64, LoadFate>) -> Result<RecoveryPlan, Inconsistent> {
    let mut fates = fates.clone();
    let mut aborted = BTreeSet::new();
    loop {
        let mut found = plan(record, &fates)?;
        let with = |wanted: LoadAction| -> BTreeSet<u64> {
            let all = found.targets.iter().flat_map(|target| &target.actions);
            all.filter(|(_, action)| *action == wanted).map(|(txn, _)| *txn).collect()
        };
        let disputed = &with(LoadAction::Abort) & &with(LoadAction::Commit);
        if disputed.is_empty() {
            let all = found.targets.iter_mut().flat_map(|target| &mut target.actions);
            all.filter(|(txn, _)| aborted.contains(txn)).for_each(|(_, action)| *action = LoadAction::Abort);
            return Ok(found);
        }
        fates.extend(disputed.iter().map(|txn| (*txn, LoadFate::Lost { maybe: false })));
        aborted.extend(disputed);
    }
}

/// Lists the commits and aborts of a plan in an order that respects each target's load order. A shared transaction
/// appears once, with one of its targets.
pub(crate) fn in_order(plan: &RecoveryPlan) -> Vec<(TargetNo, u64, LoadAction)> {
    let due = |actions: &[(u64, LoadAction)]| actions.iter().copied().filter(|(_, a)| *a != LoadAction::Keep).collect();
    interleaved(plan.targets.iter().map(|t| (t.target, due(&t.actions))).collect())
}

/// Lists the loads of a checkpoint that are in the load log, in an order that respects each target's load order.
pub(crate) fn saved_in_order(record: &EpochRecord) -> Vec<&LoadRecord> {
    let mut queues = BTreeMap::<_, VecDeque<_>>::new();
    let mut parts = BTreeMap::<_, Vec<_>>::new();
    for load in record.loads.iter().filter(|load| load.txn == LoadRecord::AHEAD && !load.staged) {
        queues.entry(load.id.target).or_default().push_back((&load.label, ()));
        parts.entry(&load.label).or_default().push(load);
    }
    interleaved(queues.into_iter().collect())
        .into_iter()
        .filter_map(|(_, label, ())| parts.remove(label))
        .flatten()
        .collect()
}

/// Merges each target's queue of transactions, which `K` identifies.
fn interleaved<K: Copy + Ord, A: Copy>(mut queues: Vec<(TargetNo, VecDeque<(K, A)>)>) -> Vec<(TargetNo, K, A)> {
    let mut ordered = Vec::new();
    let mut done = BTreeSet::new();
    loop {
        let waiting: BTreeSet<K> =
            queues.iter().flat_map(|(_, queue)| queue.iter().skip(1)).map(|(txn, _)| *txn).collect();
        let firsts = || queues.iter().filter_map(|(no, queue)| queue.front().map(|(txn, action)| (*no, *txn, *action)));
        // Partial updates that were sealed from one batch have no order, so two targets may list them differently.
        let Some(next) = firsts().find(|(_, txn, _)| !waiting.contains(txn)).or_else(|| firsts().next()) else {
            return ordered;
        };
        let ready = firsts().filter(|(_, txn, _)| !waiting.contains(txn) || *txn == next.1);
        ordered.extend(ready.filter(|(_, txn, _)| done.insert(*txn)));
        queues.iter_mut().for_each(|(_, queue)| queue.retain(|(txn, _)| !done.contains(txn)));
    }
}
