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
        let to_abort = transactions_with(&found, LoadAction::Abort);
        let to_commit = transactions_with(&found, LoadAction::Commit);
        let disputed: BTreeSet<u64> = to_abort.intersection(&to_commit).copied().collect();

        if disputed.is_empty() {
            // These transactions were planned as lost, but they are still open.
            for (txn, action) in found.targets.iter_mut().flat_map(|target| &mut target.actions) {
                if aborted.contains(txn) {
                    *action = LoadAction::Abort;
                }
            }
            return Ok(found);
        }

        // Losing these transactions can force other targets to abort their later ones, so plan again.
        for txn in disputed {
            fates.insert(txn, LoadFate::Lost { maybe: false });
            aborted.insert(txn);
        }
    }
}

/// The transactions for which some target plans the action `wanted`.
fn transactions_with(plan: &RecoveryPlan, wanted: LoadAction) -> BTreeSet<u64> {
    let actions = plan.targets.iter().flat_map(|target| &target.actions);
    actions.filter(|(_, action)| *action == wanted).map(|(txn, _)| *txn).collect()
}

/// Lists the commits and aborts of a plan in an order that respects each target's load order. A shared transaction
/// appears once, with one of its targets.
pub(crate) fn in_order(plan: &RecoveryPlan) -> Vec<(TargetNo, u64, LoadAction)> {
    let mut queues = Vec::new();
    for target in &plan.targets {
        let due = target.actions.iter().copied().filter(|(_, action)| *action != LoadAction::Keep);
        queues.push((target.target, due.collect()));
    }
    interleaved(queues)
}

/// Lists the loads of a checkpoint that are in the load log, in an order that respects each target's load order.
pub(crate) fn saved_in_order(record: &EpochRecord) -> Vec<&LoadRecord> {
    let mut queues = BTreeMap::<_, VecDeque<_>>::new();
    let mut parts = BTreeMap::<_, Vec<_>>::new();
    for load in record.loads.iter().filter(|load| load.txn == LoadRecord::AHEAD && !load.staged) {
        queues.entry(load.id.target).or_default().push_back((&load.label, ()));
        parts.entry(&load.label).or_default().push(load);
    }

    let mut ordered = Vec::new();
    for (_, label, ()) in interleaved(queues.into_iter().collect()) {
        ordered.extend(parts.remove(label).unwrap_or_default());
    }
    ordered
}

/// Merges the targets' queues into one list that keeps the order of each. `K` identifies a transaction, which appears
/// once even if several queues have it.
fn interleaved<K: Copy + Ord, A: Copy>(mut queues: Vec<(TargetNo, VecDeque<(K, A)>)>) -> Vec<(TargetNo, K, A)> {
    let mut ordered = Vec::new();
    let mut done = BTreeSet::new();
    loop {
        // A transaction must wait while any target has an earlier one.
        let waiting: BTreeSet<K> =
            queues.iter().flat_map(|(_, queue)| queue.iter().skip(1)).map(|(txn, _)| *txn).collect();
        let firsts = || queues.iter().filter_map(|(no, queue)| queue.front().map(|(txn, action)| (*no, *txn, *action)));

        // If all are waiting, take the first. That happens because partial updates that were sealed from one batch have
        // no order, so two targets may list them differently.
        let Some((_, next, _)) = firsts().find(|(_, txn, _)| !waiting.contains(txn)).or_else(|| firsts().next()) else {
            return ordered;
        };
        for (target, txn, action) in firsts() {
            let is_ready = !waiting.contains(&txn) || txn == next;
            if is_ready && done.insert(txn) {
                ordered.push((target, txn, action));
            }
        }

        for (_, queue) in &mut queues {
            queue.retain(|(txn, _)| !done.contains(txn));
        }
    }
}
