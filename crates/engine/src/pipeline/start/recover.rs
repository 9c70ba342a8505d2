//! Recovers the last epoch: finds the outcome of each load in the last checkpoint, then commits, aborts or resends it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use millstream_doris_sink::Label;
use millstream_doris_sink::classify::AbortOutcome;
use millstream_doris_sink::client::DorisClient;
use millstream_doris_sink::client::Shard;
use millstream_doris_sink::txn::TxnStatus;
use tokio::time::timeout;

use crate::checkpoint::PendingChanges;
use crate::checkpoint::{StoredState, StoredTarget};
use crate::delivery::{EpochRecord, LoadAction, LoadFate, LoadRecord, TableMode, TargetNo, TargetState, fate};
use crate::delivery::{in_order, plan_shared};
use crate::error::RunError;
use crate::failpoint::Hooks;
use crate::pipeline::start::executor::Executor;
use crate::reason::StopReason;
use crate::sink::doris::atomic::{Group, Moved, make_positions};
use crate::sink::doris::finish::PATIENCE;
use crate::sink::doris::load_log::LoadLog;
use crate::sink::doris::patience::Patience;
use crate::sink::doris::takeover::Owned;
use crate::sink::{self, Ahead, Failed};

/// The placeholder transaction ID for a load that Doris did not accept when it was resent from the load log. Its rows
/// are read from the source again.
const ABANDONED: u64 = u64::MAX;

/// Finds the outcome of the last checkpoint's loads, commits those that it can, and returns each target's position.
pub(crate) async fn recover(
    (state, pending): (&StoredState, &PendingChanges),
    (client, patience): (&DorisClient, &Patience),
    load_log: &LoadLog,
    hooks: &Hooks,
    owned: &Owned,
    executor: &mut Executor,
) -> Result<BTreeMap<TargetNo, TargetState>, RunError> {
    let included = state.targets.iter().filter(|t| t.quarantine.is_none());
    let mut targets: BTreeMap<TargetNo, TargetState> = included.map(|t| (t.target, t.state.clone())).collect();
    let Some(record) = state.record.as_ref().filter(|r| !r.committed) else { return Ok(targets) };
    let record = &without(record, executor);
    // The loads of a dropped table cannot be checked, so its target is quarantined.
    let mut exists = BTreeMap::new();
    for change in &record.targets {
        let Some(target) = state.targets.iter().find(|t| t.target == change.target) else { continue };
        let (database, table) = &target.sink;
        if !exists.contains_key(&target.sink) {
            let found = patience.ask(&(&target.sink).into(), || client.describe_table(database, table)).await;
            exists.insert(&target.sink, found.map_err(sink::unanswered)?.is_none_or(|found| found.is_some()));
        }
        if !executor.is_out(target.target) && exists.get(&target.sink) == Some(&false) {
            executor.fail(
                target.target,
                StopReason::TargetChanged,
                &format!("{database}.{table} no longer exists in Doris"),
            )?;
        }
    }
    let record = &without(record, executor);
    tracing::info!(epoch = record.epoch, loads = record.loads.len(), "finishing the last epoch");
    let record = &resend(record, (state, pending), (client, load_log), executor).await?;
    let record = &without(record, executor);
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
        let fates = fates(&without(record, executor), (state, pending), client, staged).await?;
        let plan = loop {
            let e = match plan_shared(&without(record, executor), &fates) {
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
        let mut again = false;
        for (no, txn, action) in in_order(&plan) {
            let Some(stored) = state.targets.iter().find(|t| t.target == no) else { continue };
            if action == LoadAction::Abort {
                let outcome = client.abort(&stored.sink.0, txn).await.map_err(sink::unanswered)?;
                again |= outcome == AbortOutcome::AlreadyCommitted;
            } else if let Err(e) = sink::finish(client, &stored.sink.0, &stored.sink.1, txn).await {
                tracing::warn!(reason = %e, "commit failed; reading transaction states again");
                again = true;
                // Later loads into the same table must not be committed before this one.
                break;
            }
        }
        let stored: BTreeSet<TargetNo> = state.targets.iter().map(|t| t.target).collect();
        targets.extend(plan.targets.into_iter().filter(|t| stored.contains(&t.target)).map(|t| (t.target, t.resume)));
        if !again {
            return Ok(targets);
        }
    }
    Err(RunError::away("the last epoch could not be finished"))
}

/// Resends the loads in the load log. Returns the checkpoint, with rejected loads marked as [`ABANDONED`].
async fn resend(
    record: &EpochRecord,
    (state, pending): (&StoredState, &PendingChanges),
    (client, load_log): (&DorisClient, &LoadLog),
    executor: &mut Executor,
) -> Result<EpochRecord, RunError> {
    let mut resent = record.clone();
    let (mut last, mut abandoned) = (BTreeMap::new(), BTreeSet::new());
    let mut loads: Vec<_> = resent.loads.iter_mut().filter(|l| l.txn == LoadRecord::AHEAD && !l.staged).collect();
    // Targets with delayed loads from earlier epochs come last, so that the other loads first show whether Doris works.
    let late: BTreeSet<TargetNo> = loads.iter().filter(|l| l.id.epoch < record.epoch).map(|l| l.id.target).collect();
    loads.sort_by_key(|load| late.contains(&load.id.target));
    // The shards of a merged table share loads. Each is sent once.
    let mut done: BTreeMap<String, Option<Label>> = BTreeMap::new();
    for load in loads {
        let no = load.id.target;
        let Some(target) = state.targets.iter().find(|t| t.target == no && !executor.is_out(no)) else {
            continue;
        };
        // Only a load for an upsert target may time out, since sending its rows twice is harmless. In an append target,
        // a request that is still in flight could cause duplicates.
        let patience = if load.mode == TableMode::Upsert {
            let bytes = load_log.size(&load.label)?;
            PATIENCE.saturating_add(Duration::from_secs(bytes >> 20))
        } else {
            Duration::MAX
        };
        let sent = if abandoned.contains(&no) {
            None
        } else if let Some(outcome) = done.get(&load.label) {
            outcome.map(Ok)
        } else {
            timeout(patience, Box::pin(finish_ahead(load, (target, pending), client, load_log, last.get(&no))))
                .await
                .ok()
        };
        match sent {
            Some(Ok(label)) => {
                done.insert(load.label.clone(), Some(label));
                last.insert(no, (target.sink.0.clone(), label));
            }
            Some(Err(Failed::GaveUp(reason, _))) if late.contains(&no) && last.keys().any(|other| *other != no) => {
                executor.fail(no, StopReason::LoadRefused, &reason)?;
            }
            Some(Err(Failed::Run(e) | Failed::GaveUp(_, e))) => return Err(e),
            Some(Err(Failed::TooLarge(reason) | Failed::OfTable(reason) | Failed::OfRows(reason))) => {
                executor.fail(no, StopReason::LoadRefused, &reason)?;
            }
            None => {
                tracing::warn!(
                    label = load.label,
                    "Doris does not accept a saved load; its rows are read from the source again"
                );
                abandoned.insert(no);
                done.insert(load.label.clone(), None);
                load.txn = ABANDONED;
            }
        }
    }
    Ok(resent)
}

/// Restricts the checkpoint to targets that have loads in it and are not quarantined. The others use their stored positions, which a
/// rebuild may have changed since.
fn without(record: &EpochRecord, executor: &Executor) -> EpochRecord {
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

/// Resends a load from the load log under its label, unless it is already committed.
async fn finish_ahead(
    load: &LoadRecord,
    (target, pending): (&StoredTarget, &PendingChanges),
    client: &DorisClient,
    load_log: &LoadLog,
    before: Option<&(String, Label)>,
) -> Result<Label, Failed> {
    let (database, table) = &target.sink;
    let label =
        load.label.parse::<Label>().map_err(|e| StopReason::StateDamaged.stopped(format!("{}: {e:?}", load.label)))?;
    let status = client.label_status(database, label).await.map_err(sink::unanswered)?;
    let range = has_rows(client, (target, pending), load);
    let seen =
        matches!(status, TxnStatus::Visible | TxnStatus::Committed) || load.mode == TableMode::Append && range.await?;
    tracing::debug!(label = load.label, ?status, seen, "load of the last epoch, written ahead");
    if !seen {
        let ahead = Ahead { database: database.clone(), table: table.clone(), label: load.label.clone() };
        ahead.send(client, load_log, before).await?;
    }
    Ok(label)
}

/// Whether an append target shows the rows of a load. Other pipelines may use the same sequence numbers in a merged
/// table.
async fn has_rows(
    client: &DorisClient,
    (target, pending): (&StoredTarget, &PendingChanges),
    load: &LoadRecord,
) -> Result<bool, RunError> {
    let (database, table) = &target.sink;
    let found = match pending.shard(target) {
        Some(name) => {
            client.count_shard_history(Shard::new((database, table), name), load.seq).await.map(|rows| rows > 0)
        }
        None => client.any_row_in_seq_range(database, table, load.seq.0, load.seq.1).await,
    };
    found.map_err(sink::unanswered)
}

async fn fates(
    record: &EpochRecord,
    (state, pending): (&StoredState, &PendingChanges),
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
        if load.txn == ABANDONED {
            fates.insert(load.txn, LoadFate::Lost { maybe: true });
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
        let database = &target.sink.0;
        let fact = sink::fact(client, database, &load.label, load.txn).await?;
        let mut found = fate(load.mode, fact, None);
        if found == LoadFate::AskData {
            let seen = has_rows(client, (target, pending), load).await?;
            found = fate(load.mode, fact, Some(seen));
        }
        tracing::debug!(label = load.label, txn = load.txn, ?fact, fate = ?found, "load of the last epoch");
        fates.insert(load.txn, found);
    }
    Ok(fates)
}
