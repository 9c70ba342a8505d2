//! Recovers the last epoch: finds the outcome of each load in the last checkpoint, then commits, aborts or resends it.

use std::collections::{BTreeMap, BTreeSet};

use millstream_doris_sink::{AbortOutcome, DorisClient};

use crate::checkpoint::PendingChanges;
use crate::checkpoint::StoredState;
use crate::delivery::{EpochRecord, LoadAction, LoadFate, LoadId, LoadRecord, TargetNo, TargetState, fate};
use crate::delivery::{RecoveryPlan, in_order, plan_shared};
use crate::error::RunError;
use crate::failpoint::Hooks;
use crate::name::QualifiedName;
use crate::pipeline::start::executor::Executor;
use crate::pipeline::start::resend::{ABANDONED, REJECTED, Resender, has_rows};
use crate::reason::StopReason;
use crate::sink;
use crate::sink::doris::commit::atomic::{Group, Moved, make_positions};
use crate::sink::doris::each_table::{StartStep, each_table};
use crate::sink::doris::patience::Patience;
use crate::topology::TableEvent;

/// Finds the outcome of the last checkpoint's loads, commits those that it can, and returns each target's position.
pub(crate) async fn recover(
    resender: &Resender<'_>,
    patience: &Patience,
    hooks: &Hooks,
    executor: &mut Executor,
) -> Result<BTreeMap<TargetNo, TargetState>, RunError> {
    let Resender { state, pending, client, owned, .. } = *resender;
    let included = state.targets.iter().filter(|t| t.quarantine.is_none());
    let mut targets: BTreeMap<TargetNo, TargetState> = included.map(|t| (t.target, t.state.clone())).collect();
    let Some(last) = &state.record else { return Ok(targets) };
    if last.committed {
        doubt_broken_ties(last, |_| Some(true), executor)?;
        return Ok(targets);
    }

    let record = &restricted(last, executor);

    // The loads of a dropped table cannot be checked, so its target is quarantined.
    let stored = BTreeMap::from_iter(state.targets.iter().map(|t| (t.target, t)));
    let loaded = Vec::from_iter(record.targets.iter().filter_map(|change| stored.get(&change.target).copied()));
    let sinks = Vec::from_iter(BTreeSet::from_iter(loaded.iter().map(|target| &target.sink)));
    let exists = each_table(client, StartStep::default(), sinks, |sink| async move {
        let found = patience.ask(sink, || client.catalog().describe_table(&sink.database, &sink.table)).await?;
        Ok((sink, found.is_none_or(|found| found.is_some())))
    });
    let exists = BTreeMap::from_iter(exists.await.map_err(sink::unanswered)?);

    for target in loaded {
        let QualifiedName { database, table } = &target.sink;
        if !executor.is_out(target.target) && exists.get(&target.sink) == Some(&false) {
            executor.fail(
                target.target,
                StopReason::TargetChanged,
                &format!("{database}.{table} no longer exists in Doris"),
            )?;
        }
    }

    let record = &restricted(record, executor);
    tracing::info!(epoch = record.epoch, loads = record.loads.len(), "finishing the loads of the last run");
    let record = &resender.resend(record, executor).await?;
    let record = &restricted(record, executor);

    let sink = |no| state.targets.iter().find(|t| t.target == no).map(|t| t.sink.clone());
    let staged = match Group::of(record, state.pipeline, sink)? {
        Some(group) => {
            make_positions(client, &group.database).await?;
            let moved = group.publish(client, hooks, owned).await?;
            tracing::debug!(database = group.database, epoch = group.epoch, ?moved, "staged rows of the last epoch");
            if moved == Moved::Lost { LoadFate::Lost { maybe: false } } else { LoadFate::Done }
        }
        None => LoadFate::Done,
    };

    // A transaction can change state between the lookup and the commit. All lookups are then repeated.
    for _ in 0..5 {
        let fates = fates(&restricted(record, executor), state, pending, client, staged).await?;
        let plan = loop {
            let e = match plan_shared(&restricted(record, executor), &fates) {
                Ok(plan) => break plan,
                Err(e) => e,
            };
            let text = format!(
                "load {} is visible in Doris, but the earlier load {} of the same table is not: Doris transactions \
                 were changed manually",
                e.visible, e.lost
            );
            // The shards of a merged table share loads.
            for load in record.loads.iter().filter(|load| load.label == e.lost) {
                executor.fail(load.id.target, StopReason::TransactionsChanged, &text)?;
            }
        };

        let mut by_table = BTreeMap::<_, Vec<_>>::new();
        for (no, txn, action) in in_order(&plan) {
            if let Some(target) = stored.get(&no) {
                by_table.entry(&target.sink).or_default().push((txn, action));
            }
        }

        let tables =
            Vec::from_iter(by_table.into_iter().map(|(sink, actions)| (&*sink.database, &*sink.table, actions)));
        let finished = each_table(client, StartStep::default(), tables, |(database, table, actions)| {
            finish_loads(client, database, table, actions)
        });
        let again = finished.await?.contains(&false);

        if !again {
            let outcomes = outcomes(&restricted(record, executor), &fates, &plan);
            doubt_broken_ties(last, |id| outcomes.get(&id).copied(), executor)?;
        }

        let resumed = plan.targets.into_iter().filter(|t| stored.contains_key(&t.target));
        targets.extend(resumed.map(|t| (t.target, t.resume)));
        if !again {
            return Ok(targets);
        }
    }
    Err(RunError::retryable("the last epoch could not be finished"))
}

/// Whether each load is visible after `plan` is carried out. Omits those for which that is unknown.
fn outcomes(record: &EpochRecord, fates: &BTreeMap<u64, LoadFate>, plan: &RecoveryPlan) -> BTreeMap<LoadId, bool> {
    let actions = plan.targets.iter().flat_map(|target| &target.actions);
    let aborted = BTreeSet::from_iter(actions.filter(|(_, action)| *action == LoadAction::Abort).map(|(txn, _)| *txn));

    let outcome = |load: &LoadRecord| match fates.get(&load.txn)? {
        LoadFate::Done => Some((load.id, true)),
        LoadFate::Commit => Some((load.id, !aborted.contains(&load.txn))),
        LoadFate::Lost { maybe: false } => Some((load.id, false)),
        LoadFate::Lost { maybe: true } | LoadFate::AskData => None,
    };
    record.loads.iter().filter_map(outcome).collect()
}

fn doubt_broken_ties(
    record: &EpochRecord,
    is_visible: impl Fn(LoadId) -> Option<bool>,
    executor: &mut Executor,
) -> Result<(), RunError> {
    let mut broken = record.ties.iter().filter(|tie| !tie.holds(record.epoch, &record.loads, &is_visible));
    broken.try_for_each(|tie| executor.apply(TableEvent::RepairLost(tie.history)))
}

/// Commits or aborts the transactions of one Doris table in order. Returns `false` if their states must be read again.
async fn finish_loads(
    client: &DorisClient,
    database: &str,
    table: &str,
    actions: Vec<(u64, LoadAction)>,
) -> Result<bool, RunError> {
    let mut is_as_planned = true;
    for (txn, action) in actions {
        if action == LoadAction::Abort {
            let outcome = client.abort(database, txn).await.map_err(sink::unanswered)?;
            is_as_planned &= outcome != AbortOutcome::AlreadyCommitted;
        } else if let Err(e) = sink::finish(client, database, table, txn).await {
            tracing::warn!(reason = %e, "commit failed; reading transaction states again");
            // Later loads into the same table must not be committed before this one.
            return Ok(false);
        }
    }
    Ok(is_as_planned)
}

/// Restricts the checkpoint to targets that have loads in it and are not quarantined. The others use their stored positions, which a
/// rebuild may have changed since.
fn restricted(record: &EpochRecord, executor: &Executor) -> EpochRecord {
    let loaded: BTreeSet<TargetNo> = record.loads.iter().map(|load| load.id.target).collect();
    EpochRecord {
        targets: record
            .targets
            .iter()
            .filter(|c| loaded.contains(&c.target) && !executor.is_out(c.target))
            .cloned()
            .collect(),
        loads: record.loads.iter().filter(|l| !executor.is_out(l.id.target)).cloned().collect(),
        ..record.clone()
    }
}

async fn fates(
    record: &EpochRecord,
    state: &StoredState,
    pending: &PendingChanges,
    client: &DorisClient,
    staged: LoadFate,
) -> Result<BTreeMap<u64, LoadFate>, RunError> {
    let mut fates = BTreeMap::new();
    for load in &record.loads {
        let Some(target) = state.targets.iter().find(|t| t.target == load.id.target) else { continue };

        if load.staged {
            fates.insert(load.txn, staged);
            continue;
        }
        if matches!(load.txn, ABANDONED | REJECTED) {
            fates.insert(load.txn, LoadFate::Lost { maybe: load.txn == ABANDONED });
            continue;
        }
        // A load from the load log has already been resent if it was missing.
        if load.txn == LoadRecord::AHEAD {
            fates.insert(load.txn, LoadFate::Done);
            continue;
        }
        // Shards of a merged table share loads, so this load's outcome may already be known from another shard.
        if fates.contains_key(&load.txn) {
            continue;
        }

        let database = &target.sink.database;
        let fact = sink::fact(client, database, &load.label, load.txn).await?;
        let mut found = fate(load.mode, fact, None);
        if found == LoadFate::AskData {
            let seen = has_rows(client, target, pending, load).await?;
            found = fate(load.mode, fact, Some(seen));
        }
        tracing::debug!(label = load.label, txn = load.txn, ?fact, fate = ?found, "load of the last epoch");
        fates.insert(load.txn, found);
    }
    Ok(fates)
}
