//! Finds out what became of the saved loads of the last checkpoint, and aborts those that are still open.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use millstream_doris_sink::classify::AbortOutcome;
use millstream_doris_sink::client::{DorisClient, LoadedRows, UnansweredLoad};
use millstream_doris_sink::txn::TxnStatus;
use millstream_doris_sink::{Label, SinkError};

use crate::checkpoint::{DynStore, PendingChanges, StoredState, StoredTarget};
use crate::delivery::{ChoiceFact, LoadRecord, SavedFact, plan_saved, saved_in_order};
use crate::error::RunError;
use crate::reason::StopReason;
use crate::schema::ident::QualifiedName;
use crate::sink;
use crate::sink::doris::load_log::LoadLog;
use crate::sink::doris::unanswered::StoredUnanswered;

/// The number of labels that are looked up or aborted at once.
const AT_ONCE: usize = 32;

/// The rows that show whether a history has a load. `None` for an upsert target, whose rows may be overwritten.
pub(super) fn loaded_rows(target: &StoredTarget, pending: &PendingChanges, load: &LoadRecord) -> Option<LoadedRows> {
    let shard = pending.shard(target).map(str::to_owned);
    load.mode.is_history().then(|| LoadedRows::new(shard, load.seq))
}

pub(super) fn parse_label(load: &LoadRecord) -> Result<Label, RunError> {
    load.label.parse().map_err(|e| StopReason::StateDamaged.stopped(format!("{}: {e:?}", load.label)))
}

/// What is certain about the labels of the last checkpoint.
#[derive(Default)]
pub(super) struct Outcomes {
    pub(super) committed: BTreeSet<String>,
    /// The loads of mirrors that never got their choice, and those after them.
    pub(super) unsent: BTreeSet<String>,
}

/// Returns the labels whose outcome is known. Stores the loads that may still commit, also those of targets which do not
/// continue.
pub(super) async fn examine(
    client: &DorisClient,
    state: &StoredState,
    pending: &PendingChanges,
    load_log: &LoadLog,
    store: &mut DynStore<'_>,
) -> Result<(Outcomes, StoredUnanswered), RunError> {
    let mut stored = StoredUnanswered::restore(store, client)?;

    let mut outcomes = Outcomes::default();
    if let Some(record) = state.record.as_ref().filter(|record| !record.committed) {
        let loads = saved_in_order(record);
        let tables = tables_of(&loads, state, pending)?;
        let look_up = async |(label, (parsed, table)): (&&str, &(Label, QualifiedName))| {
            let fact = fact(client, &table.database, *parsed).await?;
            Ok::<_, SinkError>(((*label).to_owned(), fact))
        };
        let lookups = stream::iter(Vec::from_iter(tables.iter().map(look_up))).buffer_unordered(AT_ONCE);
        let facts: BTreeMap<String, SavedFact> = lookups.try_collect().await.map_err(sink::unanswered)?;

        let mirrors = state.mirrors();
        let mut choices = BTreeMap::new();
        for load in loads.iter().filter(|load| mirrors.contains(&load.id.target)) {
            choices.insert(load.label.as_str(), load_log.recover_choice(&load.label)?);
        }

        let plan = plan_saved(
            &loads,
            |label| facts.get(label).copied().unwrap_or(SavedFact::Unknown),
            |label| choices.get(label).copied().unwrap_or(ChoiceFact::NotNeeded),
        );
        outcomes.unsent = plan.unsent.iter().map(|label| (*label).to_owned()).collect();
        if !stored.covers(record) {
            for (label, table) in plan.unanswered.iter().filter_map(|label| tables.get(label)) {
                let (database, table) = table.parts();
                client.add_unanswered(&UnansweredLoad::new(database.to_owned(), table.to_owned(), *label, None));
            }
        }

        // The rows of a history are better evidence than the order of its loads.
        for load in loads.iter().filter(|load| plan.committed.contains(load.label.as_str())) {
            if load.mode.mirrors_source() || facts.get(&load.label) == Some(&SavedFact::Committed) {
                outcomes.committed.insert(load.label.clone());
            }
        }
    }

    if stored.update(store, client)? {
        store.flush()?;
    }
    Ok((outcomes, stored))
}

/// The Doris table of each label.
fn tables_of<'r>(
    loads: &[&'r LoadRecord],
    state: &StoredState,
    pending: &PendingChanges,
) -> Result<BTreeMap<&'r str, (Label, QualifiedName)>, RunError> {
    let detached = pending.renewals.iter().flat_map(|renewal| &renewal.detached).map(|it| (it.no, it.sink.clone()));
    let stored = state.targets.iter().map(|target| (target.target, target.sink_name()));
    let targets = BTreeMap::from_iter(detached.chain(stored));

    let mut tables = BTreeMap::new();
    for load in loads {
        if let Some(table) = targets.get(&load.id.target) {
            tables.insert(load.label.as_str(), (parse_label(load)?, table.clone()));
        }
    }
    Ok(tables)
}

/// Looks up a label. If its transaction is open, a process that is frozen or gone holds it, so it is aborted.
async fn fact(client: &DorisClient, database: &str, label: Label) -> Result<SavedFact, SinkError> {
    Ok(match client.label_status(database, label).await? {
        TxnStatus::Visible | TxnStatus::Committed => SavedFact::Committed,
        TxnStatus::Prepare | TxnStatus::PreCommitted => {
            tracing::info!(%label, "aborting a transaction that an earlier run left open");
            match client.abort_label(database, label).await? {
                AbortOutcome::AlreadyCommitted => SavedFact::Committed,
                _ => SavedFact::Missing,
            }
        }
        TxnStatus::Aborted => SavedFact::Missing,
        // A decoupled cluster keeps every label for days, much longer than a request can wait.
        _ if client.cluster().await?.is_cloud() => SavedFact::Missing,
        _ => SavedFact::Unknown,
    })
}
