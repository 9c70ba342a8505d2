//! Looks up, commits and aborts Doris transactions, and waits for them to become visible.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use millstream_doris_sink::internal::{Backoff, MANY_RUNS, TxnFact as Seen, TxnRef};
use millstream_doris_sink::{CommitOutcome, DorisClient, Label, SinkError, TxnStatus};
use serde::{Deserialize, Serialize};

use crate::checkpoint::{DynStore, MetadataKey, StoredState, StoredTarget};
use crate::delivery::{LoadId, TargetNo, TxnFact, is_leftover};
use crate::error::RunError;
use crate::reason::StopReason;

/// The target number in the label of an atomic database's transaction. Real targets start at 1.
pub(crate) const ALL_TARGETS: u32 = 0;

/// The number of concurrent label lookups.
pub(in crate::sink::doris) const AT_ONCE: usize = 8;
/// How long the end of a run waits for its last transactions to become visible.
const VISIBLE_TIMEOUT: Duration = Duration::from_secs(120);
/// How long the commit of a bulk load waits for its predecessor to become visible.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit on label lookups when searching for leftover transactions that cannot be listed. Each combination of
/// target, epoch and earlier run needs one lookup.
const RUNS: usize = 2000;
/// The most epochs to search if the state is in an object store, which may lack the last checkpoints without loads.
const DEFERRED_EPOCHS: usize = 32;
/// The most earlier starts whose searches are repeated.
const EARLIER_STARTS: usize = 8;
/// Doris aborts a pre-committed load after this many seconds.
const PRECOMMIT_SECONDS: u64 = 3600;

/// The first label of each target, epoch and run, by database.
type FirstLabels = BTreeMap<String, Vec<Label>>;

/// Where a start searches for open transactions.
#[derive(Debug, Serialize, Deserialize)]
struct Search {
    /// The era and epoch of the last checkpoint.
    era: u32,
    epoch: u64,
    /// The era of the last run.
    last_era: u32,
    /// How many epochs after the checkpoint may have loads.
    epochs: usize,
    /// The database and label of each load of an earlier epoch.
    postponed: Vec<(String, String)>,
}

impl Search {
    fn after_checkpoint(state: &StoredState, own_era: u32) -> Self {
        let (era, epoch) = state.record.as_ref().map_or((1, 0), |record| (record.era, record.epoch));
        Self { era, epoch, last_era: own_era.saturating_sub(1).min(state.era), epochs: 2, postponed: Vec::new() }
    }

    fn stored(store: &DynStore<'_>, state: &StoredState, targets: &[StoredTarget], era: u32) -> Result<Self, RunError> {
        let most = if store.lease().is_some() { DEFERRED_EPOCHS } else { 2 };
        let epochs = RUNS.checked_div(targets.len()).unwrap_or(0).clamp(2, most);

        let mut postponed: Vec<(String, String)> = store.metadata(MetadataKey::PostponedLoads)?.unwrap_or_default();
        // Recovery skips the loads of quarantined targets.
        let active = BTreeSet::from_iter(targets.iter().filter(|t| t.quarantine.is_none()).map(|t| t.target));
        for load in state.record.iter().flat_map(|record| &record.loads).filter(|l| !active.contains(&l.id.target)) {
            let target = state.targets.iter().find(|target| target.target == load.id.target);
            postponed.extend(target.map(|target| (target.sink.database.to_string(), load.label.clone())));
        }
        Ok(Self { epochs, postponed, ..Self::after_checkpoint(state, era) })
    }

    fn labels(&self, state: &StoredState, targets: &[StoredTarget]) -> FirstLabels {
        let targets = BTreeSet::from_iter(targets.iter().chain(&state.targets).map(|t| (&*t.sink.database, t.target)));

        let most = RUNS.checked_div(targets.len().saturating_mul(self.epochs)).unwrap_or(RUNS).clamp(2, 64);
        let eras = || core::iter::once(self.era).chain((self.era.saturating_add(1)..=self.last_era).rev().take(most));

        let databases: BTreeSet<&str> = targets.iter().map(|(database, _)| *database).collect();
        let all = databases.into_iter().map(|database| (database, TargetNo(ALL_TARGETS)));
        let mut first = FirstLabels::new();
        for (database, target) in targets.into_iter().chain(all) {
            let labels = first.entry(database.to_owned()).or_default();
            for era in eras() {
                for offset in 1..=self.epochs as u64 {
                    labels.extend(Label::new(state.pipeline, target.0, era, self.epoch.saturating_add(offset), 0).ok());
                }
            }
        }

        for (database, label) in &self.postponed {
            first.entry(database.clone()).or_default().extend(label.parse::<Label>());
        }
        first
    }
}

/// The labels of a pipeline's loads, and those that earlier runs may have left open.
///
/// A run aborts leftover transactions before it uploads, so at most one run has left any: the one that wrote the last checkpoint, or a
/// later one. Its loads belong to the two epochs after the checkpoint, or their labels are stored with the checkpoint.
/// The exception is a request that was delayed in a proxy or a BE, and has begun its transaction after that search.
#[derive(Clone, Debug)]
pub(crate) struct Labels {
    pipeline: u64,
    era: u32,
    /// The labels that earlier runs may have left open.
    before: FirstLabels,
    /// The labels that earlier starts have searched, perhaps too early.
    delayed: FirstLabels,
}

impl Labels {
    const fn new(pipeline: u64, era: u32, before: FirstLabels) -> Self {
        Self { pipeline, era, before, delayed: FirstLabels::new() }
    }

    /// The labels for a run in `era`; all eras before it are earlier runs.
    pub(crate) fn of(state: &StoredState, targets: &[StoredTarget], era: u32) -> Self {
        Self::new(state.pipeline, era, Search::after_checkpoint(state, era).labels(state, targets))
    }

    /// Like `of`, and also with the loads of earlier epochs.
    pub(crate) fn stored(
        store: &DynStore<'_>,
        state: &StoredState,
        targets: &[StoredTarget],
        era: u32,
    ) -> Result<Self, RunError> {
        Ok(Self::new(state.pipeline, era, Search::stored(store, state, targets, era)?.labels(state, targets)))
    }

    /// Adds the searches of recent starts, and stores that of this start. `now` is in Unix seconds.
    pub(crate) fn carry_over(
        &mut self,
        store: &mut DynStore<'_>,
        state: &StoredState,
        targets: &[StoredTarget],
        now: u64,
    ) -> Result<(), RunError> {
        let own = Search::stored(store, state, targets, self.era)?;
        let mut searches: Vec<(u64, Search)> = store.metadata(MetadataKey::LabelSearches)?.unwrap_or_default();
        searches.retain(|(at, search)| now.saturating_sub(*at) < PRECOMMIT_SECONDS && search.era != own.era);
        let lookups = targets.len().saturating_mul(own.epochs);
        searches.truncate(RUNS.checked_div(lookups).unwrap_or(0).clamp(2, EARLIER_STARTS));

        for (database, labels) in searches.iter().flat_map(|(_, search)| search.labels(state, targets)) {
            self.delayed.entry(database).or_default().extend(labels);
        }

        if own.last_era > 0 {
            searches.insert(0, (now, own));
            store.set_metadata(MetadataKey::LabelSearches, &searches)?;
        }
        Ok(())
    }

    /// Returns a target database and a label that no load uses, for health check queries.
    pub(in crate::sink::doris) fn unused(&self) -> Option<(String, Label)> {
        self.before.keys().next().cloned().zip(Label::new(self.pipeline, ALL_TARGETS, 0, 0, 0).ok())
    }

    /// The label of one of this run's loads.
    pub(crate) fn label(&self, id: LoadId) -> Option<Label> {
        Label::new(self.pipeline, id.target.0, self.era, id.epoch, id.part).ok()
    }
}

/// Waits until none of these loads, given by database and label, is still being published.
pub(crate) async fn wait_published(
    client: &DorisClient,
    loads: impl Iterator<Item = (String, Label)>,
) -> Result<(), RunError> {
    let waits: Vec<_> = loads.map(|(database, label)| async move { visible(client, &database, label).await }).collect();
    stream::iter(waits).buffer_unordered(AT_ONCE).try_collect().await
}

pub(crate) async fn all_visible(
    client: &DorisClient,
    loads: impl Iterator<Item = (String, Label)>,
) -> Result<(), RunError> {
    let wait = wait_published(client, loads);
    match tokio::time::timeout(VISIBLE_TIMEOUT, wait).await {
        Ok(result) => result,
        Err(_) => Err(RunError::retryable("the last transactions are committed but not visible yet")),
    }
}

/// Waits until a load's rows can be read. COMMITTED becomes VISIBLE automatically, and Doris forgets only finished transactions.
pub(crate) async fn visible(client: &DorisClient, database: &str, label: Label) -> Result<(), RunError> {
    let mut backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(1));
    while client.label_status(database, label).await.map_err(unanswered)? == TxnStatus::Committed {
        tokio::time::sleep(backoff.next_exact()).await;
    }
    Ok(())
}

/// Gives Doris time to publish a load before the next bulk load of its table is committed.
///
/// A merge-on-write table publishes its versions in order, and a BE retries an early one without a pause. Only CPU time
/// is at stake, so the wait is limited, and an error ends it.
pub(in crate::sink::doris) async fn let_publish(client: &DorisClient, database: &str, label: Label) {
    let mut backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(100));
    let published = async {
        while matches!(client.label_status(database, label).await, Ok(TxnStatus::Committed)) {
            tokio::time::sleep(backoff.next_exact()).await;
        }
    };
    tokio::time::timeout(PUBLISH_TIMEOUT, published).await.ok();
}

/// Returns once the FE shows that a load is committed. That can be long before a busy or distant BE has said so.
pub(in crate::sink::doris) async fn until_committed(client: &DorisClient, database: &str, label: Label) {
    let mut backoff = Backoff::new(Duration::from_millis(40), Duration::from_secs(5));
    loop {
        tokio::time::sleep(backoff.next_exact()).await;
        if matches!(client.label_status(database, label).await, Ok(TxnStatus::Committed | TxnStatus::Visible)) {
            return;
        }
    }
}

/// Converts the error of a Doris query. A missing privilege is not retryable.
pub(crate) fn unanswered(e: SinkError) -> RunError {
    if e.is_auth() {
        StopReason::DorisRefuses.stopped(e.to_string())
    } else {
        RunError::retryable(format!("Doris is unavailable: {e}"))
    }
    .with_source(e)
}

/// Converts the error of a load or a commit.
pub(crate) fn failed(table: &str, e: SinkError) -> RunError {
    let text = format!("{table}: {e}");
    if e.is_retryable() {
        RunError::retryable(text).with_source(e)
    } else {
        StopReason::DorisRefuses.stopped(text).with_source(e)
    }
}

/// Commits a transaction by ID, and classifies a failure.
pub(crate) async fn commit(client: &DorisClient, database: &str, table: &str, txn: u64) -> Result<(), RunError> {
    let name = format!("{database}.{table}");
    let outcome = client.commit(database, txn).await.map_err(|e| failed(&name, e))?;
    is_committed(&name, txn, outcome)
}

pub(crate) fn is_committed(table: &str, txn: u64, outcome: CommitOutcome) -> Result<(), RunError> {
    let reason = match outcome {
        CommitOutcome::Done | CommitOutcome::AlreadyDone => return Ok(()),
        CommitOutcome::Aborted { message } => message,
        CommitOutcome::NotFound => "Doris no longer knows this transaction".to_owned(),
        other => format!("{other:?}"),
    };
    // The checkpoint is durable, so recovery finds out what happened to the transaction.
    Err(RunError::retryable(format!(
        "{table}: could not commit transaction {txn} ({reason}); recovering from the last checkpoint"
    )))
}

/// Looks up the state of a checkpointed load's transaction.
pub(crate) async fn fact(client: &DorisClient, database: &str, label: &str, txn: u64) -> Result<TxnFact, RunError> {
    let status = match label.parse::<Label>() {
        Ok(label) => client.label_status(database, label).await.map_err(unanswered)?,
        Err(_) => TxnStatus::Unknown,
    };
    if status != TxnStatus::Unknown {
        return Ok(fact_of(status));
    }

    // With group commit, Doris assigns its own labels, so look up the ID.
    match client.transaction(database, TxnRef::Id(txn)).await {
        Ok(Seen::Visible(_)) => Ok(TxnFact::Visible),
        Ok(Seen::Committed(_)) => Ok(TxnFact::Committed),
        Ok(_) => Ok(TxnFact::Gone),
        Err(e) if e.is_auth() => Ok(TxnFact::Gone),
        Err(e) => Err(unanswered(e)),
    }
}

pub(crate) const fn fact_of(status: TxnStatus) -> TxnFact {
    match status {
        TxnStatus::Visible => TxnFact::Visible,
        TxnStatus::Committed => TxnFact::Committed,
        TxnStatus::PreCommitted => TxnFact::PreCommitted,
        TxnStatus::Prepare => TxnFact::Prepare,
        TxnStatus::Aborted => TxnFact::Aborted,
        _ => TxnFact::Gone,
    }
}

/// Aborts every open transaction of earlier runs, except those that the last checkpoint commits.
pub(crate) async fn sweep(client: &DorisClient, labels: &Labels, record: &[Label]) -> Result<u64, RunError> {
    let mut aborted = 0u64;
    for (database, runs) in &labels.before {
        let mut open =
            BTreeSet::from_iter(client.open_labels(database, labels.pipeline, runs).await.map_err(unanswered)?);
        open.retain(|label| is_leftover(TxnFact::PreCommitted, label.era() < labels.era, record.contains(label)));
        aborted = aborted.saturating_add(open.len() as u64);

        let abort = |label: Label| async move {
            tracing::info!(%label, "aborting a transaction that an earlier run left open");
            client.abort_label(database, label).await.map(drop).map_err(unanswered)
        };
        let aborts = Vec::from_iter(open.into_iter().map(abort));
        stream::iter(aborts).buffer_unordered(AT_ONCE).try_collect::<()>().await?;
    }
    Ok(aborted)
}

/// Repeats [`sweep`] during a run. `round` counts from 0, and the second round follows the lifetime of a request.
pub(in crate::sink::doris) async fn sweep_again(
    client: &DorisClient,
    labels: &Labels,
    round: u32,
) -> Result<(), RunError> {
    let only = |first| Labels::new(labels.pipeline, labels.era, first);

    if round == 0 {
        // With many tables, only this finds a load that Doris received before the first one of its target and epoch.
        // It needs too many lookups for a start.
        for (database, runs) in &labels.before {
            for some in runs.chunks(MANY_RUNS) {
                sweep(client, &only([(database.clone(), some.to_vec())].into()), &[]).await?;
            }
        }
    } else {
        sweep(client, labels, &[]).await?;
    }

    if round < 2 {
        sweep(client, &only(labels.delayed.clone()), &[]).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery::{EpochRecord, TargetOffset, TargetState, XaChange};
    use crate::name::QualifiedName;
    use millstream_doris_sink::Mode;

    fn target(no: u32, database: &str) -> StoredTarget {
        StoredTarget {
            target: TargetNo(no),
            source: QualifiedName::new("shop", &format!("t{no}")),
            sink: QualifiedName::new(database, &format!("t{no}")),
            mode: Mode::Upsert,
            state: TargetState::default(),
            quarantine: None,
            emptying: false,
        }
    }

    #[test]
    fn labels_of_crashed_runs_are_derived_from_the_state() {
        let mut state = StoredState::new(7, "uuid".into(), "p".into());
        state.era = 9;
        state.record = None;
        let targets = [target(1, "a"), target(2, "b"), target(3, "a")];
        let eras = |labels: &Labels| labels.before["a"].iter().map(|l| l.era()).collect::<BTreeSet<_>>();
        assert_eq!(eras(&Labels::of(&state, &targets, 9)), (1..9).collect());
        state.record = Some(EpochRecord {
            epoch: 40,
            era: 6,
            committed: true,
            previous: TargetOffset::default(),
            next: TargetOffset::default(),
            targets: Vec::new(),
            loads: Vec::new(),
            ties: Vec::new(),
            output_bytes: None,
            xa: XaChange::default(),
        });
        let labels = Labels::of(&state, &targets, 9);
        assert_eq!(eras(&labels), (6..9).collect());
        assert_eq!(eras(&Labels::of(&state, &targets, u32::MAX)), (6..=9).collect());
        let of_a: BTreeSet<(u32, u64, u16)> =
            labels.before["a"].iter().map(|l| (l.target(), l.epoch(), l.part())).collect();
        assert_eq!(of_a, [0, 1, 3].into_iter().flat_map(|t| [(t, 41, 0), (t, 42, 0)]).collect());
        // After 1,000 failed starts with many tables, only the latest runs and the checkpoint's run are checked.
        state.era = 1000;
        let many: Vec<StoredTarget> = (1..=400).map(|no| target(no, "a")).collect();
        assert_eq!(eras(&Labels::of(&state, &many, 1000)), [6, 998, 999].into());
        let id = LoadId { epoch: 41, target: TargetNo(3), part: 2 };
        assert_eq!(labels.label(id), Label::new(7, 3, 9, 41, 2).ok());
    }
}
