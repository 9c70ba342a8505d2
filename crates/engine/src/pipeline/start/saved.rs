//! Finds out what became of the saved loads of the last checkpoint, and aborts those that are still open.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use millstream_doris_sink::internal::{KnownPath, LoadedRows, UnansweredLoad};
use millstream_doris_sink::{AbortOutcome, DorisClient, Label, SinkError, TxnStatus};
use tokio::time::{sleep, timeout};

use crate::checkpoint::{DynStore, PendingChanges, StoredState, StoredTarget};
use crate::delivery::{ChoiceFact, LoadRecord, SavedFact, plan_saved, saved_in_order};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::sink;
use crate::sink::doris::commit::finish::PATIENCE;
use crate::sink::doris::saved::load_log::LoadLog;
use crate::sink::doris::saved::unanswered::StoredUnanswered;

/// The number of labels that are looked up or aborted at once.
const AT_ONCE: usize = 32;
const RETRY_PAUSES: [Duration; 3] = [Duration::from_millis(200), Duration::from_secs(1), Duration::from_secs(3)];

/// The rows that show whether a history has a load. `None` for an upsert target, whose rows may be overwritten.
pub(super) fn loaded_rows(target: &StoredTarget, pending: &PendingChanges, load: &LoadRecord) -> Option<LoadedRows> {
    let shard = pending.shard(target).map(str::to_owned);
    load.mode.is_history().then(|| LoadedRows::new(shard, load.seq))
}

pub(super) fn parse_label(load: &LoadRecord) -> Result<Label, RunError> {
    load.label.parse().map_err(|e| StopReason::StateDamaged.stopped(format!("{}: {e:?}", load.label)))
}

/// Whether an FE and a BE answer, so that a failure is likely to be that of one table.
pub(super) async fn is_doris_up(client: &DorisClient, database: &str) -> bool {
    matches!(
        timeout(PATIENCE, Box::pin(client.checks().probe(Some(database), &mut KnownPath::default()))).await,
        Ok(Ok(_))
    )
}

/// Makes a request about one table's load. The inner error means that it keeps failing although Doris is up.
pub(super) async fn with_retries<T, F: Future<Output = Result<T, SinkError>>>(
    client: &DorisClient,
    database: &str,
    request: impl Fn() -> F,
) -> Result<Result<T, String>, RunError> {
    let mut pauses = RETRY_PAUSES.into_iter();
    loop {
        let error = match request().await {
            Ok(answer) => return Ok(Ok(answer)),
            Err(error) => error,
        };
        if error.is_auth() || !is_doris_up(client, database).await {
            return Err(sink::unanswered(error));
        }

        let Some(pause) = pauses.next() else { return Ok(Err(error.to_string())) };
        sleep(pause).await;
    }
}

/// What is certain about the labels of the last checkpoint.
#[derive(Default)]
pub(super) struct Outcomes {
    pub(super) committed: BTreeSet<String>,
    /// The loads of mirrors that never got their choice, and those after them.
    pub(super) unsent: BTreeSet<String>,
    /// The labels that Doris could not look up or abort, each with the error. No load of their tables may be sent.
    pub(super) unexamined: BTreeMap<String, String>,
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
            let fact = with_retries(client, &table.database, || fact(client, &table.database, *parsed)).await?;
            Ok::<_, RunError>(((*label).to_owned(), fact))
        };
        let mut lookups = stream::iter(Vec::from_iter(tables.iter().map(look_up))).buffer_unordered(AT_ONCE);
        let mut facts = BTreeMap::new();
        while let Some((label, fact)) = lookups.try_next().await? {
            match fact {
                Ok(fact) => drop(facts.insert(label, fact)),
                Err(why) => drop(outcomes.unexamined.insert(label, why)),
            }
        }

        let kinds = state.kinds();
        let mut choices = BTreeMap::new();
        for load in loads.iter().filter(|load| kinds.of(load.id.target, load.mode).is_mirror()) {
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
                let two_phase = load_log.two_phase(&label.to_string());
                client.add_unanswered(&UnansweredLoad::new(
                    database.to_owned(),
                    table.to_owned(),
                    *label,
                    None,
                    two_phase,
                ));
            }
        }

        // The rows of a history are better evidence than the order of its loads.
        for load in loads.iter().filter(|load| plan.committed.contains(load.label.as_str())) {
            if load.mode.holds_current_rows() || facts.get(&load.label) == Some(&SavedFact::Committed) {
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
    let detached = pending.detached.iter().flat_map(|renewal| &renewal.detached).map(|it| (it.no, it.sink.clone()));
    let stored = state.targets.iter().map(|target| (target.target, target.sink.clone()));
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
        _ if client.catalog().cluster().await?.is_cloud() => SavedFact::Missing,
        _ => SavedFact::Unknown,
    })
}
