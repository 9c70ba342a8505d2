//! Commits an epoch in an atomic database: one transaction moves the rows from the staging tables to their targets.
//! `delivery::next_move` chooses each step, and this module executes it.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_doris_sink::internal::{
    Backoff, Begun, DorisType, FatalCause, PositionRow, SqlTransaction, StagedRows, report_copy,
};
use millstream_doris_sink::{DorisClient, Label, SinkError, TargetTable};
use tokio::sync::OnceCell;

use crate::config;
use crate::delivery::{EpochRecord, PublishStep, TargetNo, Waiting, next_move};
use crate::error::RunError;
use crate::failpoint::{Hooks, Point, Subject};
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::sink::doris::commit::txn::{ALL_TARGETS, fact_of, unanswered};
use crate::sink::doris::dropped::planned;
use crate::sink::doris::takeover::Owned;
use crate::topology::names::staging_name;

/// The attempts before the run restarts from its last checkpoint. They take a few minutes.
const TRIES: u32 = 60;

/// The staging table of a target. The first load creates it.
pub(crate) struct Staging {
    table: TargetTable,
    buckets: Option<u32>,
    made: OnceCell<()>,
}

impl Staging {
    /// The staging table of `target`, if its database is atomic. The columns in `nulls` never get a value.
    pub(crate) fn of(
        doris: &config::Doris,
        pipeline: u64,
        no: TargetNo,
        target: &TargetTable,
        nulls: &[String],
    ) -> Option<Self> {
        if !doris.is_atomic(&target.database) {
            return None;
        }

        let mut table = target.staging(&staging_name(pipeline, no));
        table.columns.extend(nulls.iter().map(|name| planned(name, DorisType::String, true)));
        Some(Self { table, buckets: doris.buckets.map(u32::from), made: OnceCell::new() })
    }

    #[cfg(test)]
    pub(crate) fn for_test(target: &TargetTable) -> Self {
        Self { table: target.staging("staging"), buckets: None, made: OnceCell::new() }
    }

    pub(crate) fn name(&self) -> &str {
        &self.table.table
    }

    /// Creates the staging table, once per run. Any existing rows belong to finished epochs.
    pub(crate) async fn make(&self, client: &DorisClient, target: &str) -> Result<(), SinkError> {
        let make = async {
            let replicas = client.catalog().replication(&self.table.database).await?;
            client.create_positions(&self.table.database, replicas.clone()).await?;
            let is_permanent = false;
            report_copy((&self.table.database, target), self.name(), is_permanent);
            client.create_staging(&self.table, replicas, self.buckets).await
        };
        self.made.get_or_try_init(|| make).await?;
        Ok(())
    }
}

/// Creates the positions table if it does not exist.
pub(crate) async fn make_positions(client: &DorisClient, database: &str) -> Result<(), RunError> {
    let make = async { client.create_positions(database, client.catalog().replication(database).await?).await };
    make.await.map_err(unanswered)
}

/// The staged rows of one epoch.
#[derive(Clone, Debug)]
pub(crate) struct Group {
    pub(crate) epoch: u64,
    pub(crate) database: String,
    pub(crate) label: Label,
    pipeline: u64,
    place: String,
    /// The staged rows of each target. The map is never empty.
    rows: BTreeMap<TargetNo, StagedRows>,
}

impl Group {
    /// The staged rows of `record`; `None` if it has none. `sink` gives the database and the table of a target.
    pub(crate) fn of(
        record: &EpochRecord,
        pipeline: u64,
        sink: impl Fn(TargetNo) -> Option<QualifiedName>,
    ) -> Result<Option<Self>, RunError> {
        let mut rows: BTreeMap<TargetNo, StagedRows> = BTreeMap::new();
        let mut database = None;
        for load in record.loads.iter().filter(|load| load.staged) {
            let target = load.id.target;
            let Some(QualifiedName { database: of, table }) = sink(target) else { continue };
            database = Some(of.to_string());
            let all = rows.entry(target).or_insert_with(|| StagedRows {
                table: table.to_string(),
                staging: staging_name(pipeline, target),
                mode: load.mode,
                seq: load.seq,
                rows: 0,
            });
            all.seq = (all.seq.0.min(load.seq.0), all.seq.1.max(load.seq.1));
            all.rows = all.rows.saturating_add(load.rows);
        }

        let Some(database) = database else { return Ok(None) };
        let label = Label::new(pipeline, ALL_TARGETS, record.era, record.epoch, 0)
            .map_err(|e| StopReason::Fault.stopped(e.to_string()))?;
        let place = record.next.passed.to_string();
        Ok(Some(Self { epoch: record.epoch, database, label, pipeline, place, rows }))
    }

    /// Returns each target of the epoch with its staged rows.
    pub(crate) fn rows(&self) -> impl Iterator<Item = (TargetNo, &StagedRows)> {
        self.rows.iter().map(|(no, rows)| (*no, rows))
    }

    /// Publishes all rows atomically, unless they are already visible.
    pub(crate) async fn publish(&self, client: &DorisClient, hooks: &Hooks, owned: &Owned) -> Result<Moved, RunError> {
        let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(5));
        loop {
            let reason = match self.try_publish(client, hooks, owned).await? {
                Ok(Some(moved)) => return Ok(moved),
                Ok(None) => None,
                Err(e) => {
                    let unknown = e.fatal_cause() == Some(FatalCause::Unknown) || e.doris_says("sql block rule");
                    if !e.is_retryable() && !unknown {
                        return Err(StopReason::DorisRefuses.stopped(format!("{}: {e}", self.database)).with_source(e));
                    }
                    Some(e)
                }
            };

            if backoff.tries() >= TRIES {
                let text = format!("{}: could not commit epoch {} in this atomic database", self.database, self.epoch);
                return Err(match reason {
                    Some(e) => RunError::retryable(format!("{text}: {e}")).with_source(e),
                    None => RunError::retryable(text),
                });
            }
            if let Some(reason) = reason {
                tracing::debug!(database = self.database, epoch = self.epoch, %reason, "retrying the transaction");
            }
            tokio::time::sleep(backoff.next(&mut fastrand::Rng::new())).await;
        }
    }

    /// Attempts the transaction once. An inner `None` means that it should be retried.
    async fn try_publish(
        &self,
        client: &DorisClient,
        hooks: &Hooks,
        owned: &Owned,
    ) -> Result<Result<Option<Moved>, SinkError>, RunError> {
        // The epoch's highest sequence number is written to the positions table.
        let Some(last) = self.rows.values().max_by_key(|rows| rows.seq.1) else { return Ok(Ok(None)) };
        let row = PositionRow { pipeline: self.pipeline, epoch: self.epoch, place: &self.place };
        let mut txn = match client.begin_transaction(&self.database, self.label, row, last).await {
            Ok(Begun::Open(txn)) => txn,
            Ok(Begun::Taken { txn_id }) => return Ok(self.on_label_taken(client, txn_id).await),
            Err(e) => return Ok(Err(e)),
        };
        let id = txn.txn_id();

        // A process that takes over aborts the transactions that are open at that time. This one may have begun later,
        // so check that this process is still the active one.
        if let Err(e) = owned.holds(client, &self.database).await {
            txn.rollback().await;
            return Err(e);
        }

        let step = match self.move_rows(client, &mut txn).await {
            Ok(step) => step,
            Err(e) => {
                txn.rollback().await;
                return Ok(Err(e));
            }
        };
        if step != PublishStep::Commit {
            txn.rollback().await;
            return Ok(Ok(Some(if step == PublishStep::Done { Moved::Visible(None) } else { Moved::Lost })));
        }

        let here = Subject::Record { epoch: self.epoch };
        hooks.at(Point::BeforeSqlCommit, here).await?;
        if let Err(e) = txn.commit().await {
            return Ok(Err(e));
        }
        hooks.at(Point::AfterSqlCommit, here).await?;
        Ok(Ok(Some(Moved::Visible(id))))
    }

    /// Moves the rows, unless the epoch is already visible.
    async fn move_rows(&self, client: &DorisClient, txn: &mut SqlTransaction) -> Result<PublishStep, SinkError> {
        let shown = client.shown_epoch(&self.database, self.pipeline).await?;
        let shown = shown.is_some_and(|epoch| epoch >= self.epoch);
        let step = next_move(None, shown, Waiting::Unknown);
        if step != PublishStep::Move {
            return Ok(step);
        }

        for rows in self.rows.values() {
            let moved = txn.insert(client, rows).await?;
            if moved != rows.rows {
                tracing::error!(
                    table = format!("{}.{}", self.database, rows.staging),
                    rows = moved,
                    expected = rows.rows,
                    "a staging table was modified outside this pipeline; reading its rows from the source again"
                );
                return Ok(next_move(None, shown, Waiting::Wrong));
            }
        }
        Ok(next_move(None, shown, Waiting::All))
    }

    /// Handles the case that another transaction holds the label.
    async fn on_label_taken(&self, client: &DorisClient, id: Option<u64>) -> Result<Option<Moved>, SinkError> {
        let status = client.label_status(&self.database, self.label).await?;
        let shown = false;
        match next_move(Some(fact_of(status)), shown, Waiting::Unknown) {
            PublishStep::Done => Ok(Some(Moved::Visible(id))),
            PublishStep::Abort => {
                tracing::info!(label = %self.label, "aborting a transaction that an earlier session left open");
                client.abort_label(&self.database, self.label).await.map(|_| None)
            }
            _ => Ok(None),
        }
    }
}

/// The outcome of publishing a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moved {
    /// The rows are committed, and are or will become visible. Has the transaction ID if it is known.
    Visible(Option<u64>),
    /// The staged rows did not reach their targets, and can no longer be moved there.
    Lost,
}
