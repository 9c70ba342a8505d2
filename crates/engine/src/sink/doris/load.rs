//! Sends loads to Doris: with two-phase commit, with one-phase commit, from the load log, or into a staging table.

use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::classify::FatalCause;
use millstream_doris_sink::client::{DorisClient, Load, LoadBody, LoadStyle, Loaded};
use millstream_doris_sink::request::TwoPhase;
use millstream_doris_sink::retry::Backoff;
use millstream_doris_sink::{Format, GroupCommit, Label, SinkError};
use tokio::sync::Semaphore;

use super::retry::OnRetry;
use crate::delivery::{LoadId, LoadRecord};
use crate::error::RunError;
use crate::failpoint::{Point, Subject};
use crate::reason::StopReason;
use crate::sink::batch::open_load::{OpenLoad, Upload};
use crate::sink::doris::atomic::Staging;
use crate::sink::doris::load_log::{Head, LoadLog};
use crate::sink::doris::retry::retry_logger;
use crate::sink::doris::txn::visible;
use crate::sink::doris::{CommitStrategy, DorisSink};
use crate::sink::event::{Failed, SinkEvent, Uploaded};

/// The maximum number of attempts for a load that Doris rejects with an error specific to its rows or table.
const TABLE_TRIES: u32 = 3;
/// A delayed load is spilled only if it uses more memory than this. Loads that are already spilled use less.
const SMALL: usize = 64 << 10;

/// A larger load gains nothing from group commit, and would hold its memory until the group is visible.
const MAX_GROUPED_BYTES: usize = 1 << 20;

impl DorisSink {
    fn slots(&self, is_bulk: bool) -> Arc<Semaphore> {
        Arc::clone(if is_bulk { &self.bulk_slots } else { &self.slots })
    }

    pub(crate) fn upload(&mut self, target: &OpenLoad, mut upload: Upload) {
        let own = upload.header.get_or_insert_with(|| target.columns.clone()).clone();
        let (id, same) = (upload.id, upload.clone());
        let (client, slots) = (Arc::clone(&self.client), self.slots(upload.is_bulk));
        let saving = Arc::clone(&self.saving);
        if upload.is_bulk && matches!(self.strategy, CommitStrategy::Ahead(_)) {
            self.saved_bulk.insert(id, upload.body.size());
        }
        let hooks = self.hooks.clone();
        let (database, table) = (target.database.clone(), target.table.clone());
        let partial = upload.columns.is_some();
        let own = || upload.shared.as_ref().map_or(own, |shared| shared.columns.clone());
        let columns = upload.columns.take().unwrap_or_else(own);
        if let Some(staging) = &target.staging {
            return self.stage(Arc::clone(staging), target, upload, columns);
        }
        // A partial update reads its missing columns from the table, so all earlier loads must be visible.
        let before = self.last.get(&target.lane()).filter(|_| partial).cloned();
        let strategy = self.strategy.clone();
        let format = upload.format();
        let records = self.errors.as_ref().and_then(|errors| errors.pending(&target.database, &target.visible));
        let flights = self.flights.clone();
        let task = self.tasks.spawn(async move {
            let bytes = usize::try_from(upload.body.size()).unwrap_or(usize::MAX);
            let memory = upload.weight();
            if let Some(records) = records
                && let Err(failed) = records.wait(&flights, upload.id).await
            {
                return SinkEvent::Uploaded { id: upload.id, bytes, memory, result: Err(failed) };
            }
            if let CommitStrategy::Ahead(load_log) = strategy {
                let here = Subject::Load { load: upload.id, database: &database, table: &table };
                let result = async {
                    hooks.at(Point::BeforeLoad, here).await?;
                    let head = Head { columns, csv: format? == Format::Csv, partial, rows: upload.rows };
                    let _turn = if upload.is_bulk { saving.acquire().await.ok() } else { None };
                    keep(load_log, upload.label, head, upload.body).await?;
                    hooks.at(Point::AfterLoad, here).await?;
                    Ok(Uploaded { txn: LoadRecord::AHEAD, too_many_versions: 0 })
                };
                let result = result.await;
                return SinkEvent::Uploaded { id: upload.id, bytes, memory, result };
            }
            if let Some((database, label)) = &before {
                let _way = flights.begin(upload.id, 0, None);
                if let Err(error) = visible(&client, database, *label).await {
                    return SinkEvent::Uploaded { id: upload.id, bytes, memory, result: Err(error.into()) };
                }
            }
            let way = flights.begin(upload.id, upload.body.size(), slots.acquire_owned().await.ok());
            let load = Load {
                database: &database,
                table: &table,
                label: upload.label,
                columns: &columns,
                partial,
                body: upload.body,
                rows: upload.rows,
                two_phase: if matches!(strategy, CommitStrategy::TwoPhases) { TwoPhase::Yes } else { TwoPhase::No },
            };
            let group_commit = match strategy {
                // Doris ignores the `group_commit` header for partial updates.
                CommitStrategy::AtLeastOnce(mode)
                    if mode != GroupCommit::Off && !partial && bytes <= MAX_GROUPED_BYTES =>
                {
                    way.expect_group_commit();
                    mode
                }
                _ => GroupCommit::Off,
            };
            let here = Subject::Load { load: upload.id, database: &database, table: &table };
            let result = async {
                hooks.at(Point::BeforeLoad, here).await?;
                let style = LoadStyle { format: format?, group_commit };
                let loaded =
                    load_with_retries(&client, &load, style, &|reason| way.refused(reason), &|| way.accepted()).await;
                let loaded = loaded.map_err(|failed| way.attribute(failed))?;
                hooks.at(Point::AfterLoad, here).await?;
                let txn = loaded.txn_id.ok_or_else(|| {
                    RunError::away(format!(
                        "{database}.{table}: Doris returned no transaction ID for load {}",
                        upload.label
                    ))
                })?;
                Ok(Uploaded { txn, too_many_versions: loaded.too_many_versions })
            };
            let result = result.await;
            SinkEvent::Uploaded { id: upload.id, bytes, memory, result }
        });
        self.uploads.insert(id, (task, same));
    }

    /// Moves the request bodies of a slow target's uploads to disk with `spill`, and restarts the uploads from there.
    /// Returns the memory freed.
    pub(crate) fn spill_late_loads(
        &mut self,
        target: &OpenLoad,
        mut spill: impl FnMut(LoadBody) -> Result<LoadBody, RunError>,
    ) -> Result<usize, RunError> {
        let ours = self.uploads.iter().filter(|(id, (task, upload))| {
            upload.lane == target.lane()
                && upload.weight() > SMALL
                && !task.is_finished()
                && !self.orphans.contains_key(id)
        });
        let ours: Vec<LoadId> = ours.map(|(id, _)| *id).collect();
        let mut freed = 0_usize;
        for id in ours {
            let Some((task, upload)) = self.uploads.remove(&id) else { continue };
            // The retry finds any open transaction by its label and aborts it.
            task.abort();
            let before = upload.weight();
            let body = spill(upload.body)?;
            freed = freed.saturating_add(before.saturating_sub(body.memory()));
            self.upload(target, Upload { body, huge: 0, ..upload });
        }
        Ok(freed)
    }

    /// Loads rows into a staging table, where the transaction that moves them will find them.
    fn stage(&mut self, staging: Arc<Staging>, target: &OpenLoad, upload: Upload, columns: String) {
        let (client, hooks, slots) = (Arc::clone(&self.client), self.hooks.clone(), Arc::clone(&self.slots));
        let (database, table) = (target.database.clone(), target.table.clone());
        let format = upload.format();
        let records = self.errors.as_ref().and_then(|errors| errors.pending(&target.database, &target.visible));
        let flights = self.flights.clone();
        self.tasks.spawn(async move {
            let bytes = usize::try_from(upload.body.size()).unwrap_or(usize::MAX);
            let memory = upload.weight();
            if let Some(records) = records
                && let Err(failed) = records.wait(&flights, upload.id).await
            {
                return SinkEvent::Uploaded { id: upload.id, bytes, memory, result: Err(failed) };
            }
            let way = flights.begin(upload.id, upload.body.size(), slots.acquire_owned().await.ok());
            let load = Load {
                database: &database,
                table: staging.name(),
                label: upload.label,
                columns: &columns,
                partial: false,
                body: upload.body,
                rows: upload.rows,
                two_phase: TwoPhase::No,
            };
            let here = Subject::Load { load: upload.id, database: &database, table: &table };
            let result = async {
                hooks.at(Point::BeforeLoad, here).await?;
                let style = LoadStyle { format: format?, ..LoadStyle::default() };
                staging.make(&client, &table).await.map_err(|e| Failed::of(&format!("{database}.{table}"), e))?;
                let loaded = load_with_retries(&client, &load, style, &|reason| way.refused(reason), &|| ()).await?;
                visible(&client, &database, upload.label).await?;
                hooks.at(Point::AfterLoad, here).await?;
                let txn = loaded.txn_id.unwrap_or(LoadRecord::AHEAD);
                Ok(Uploaded { txn, too_many_versions: loaded.too_many_versions })
            };
            SinkEvent::Uploaded { id: upload.id, bytes, memory, result: result.await }
        });
    }

    /// Sends a load whose label and bytes are durable.
    pub(crate) fn load_ahead(&mut self, load_log: LoadLog, target: &OpenLoad, id: LoadId, label: String) {
        let bulk_bytes = self.saved_bulk.remove(&id);
        let (client, hooks, slots) = (Arc::clone(&self.client), self.hooks.clone(), self.slots(bulk_bytes.is_some()));
        let (before, owned) = (self.last.get(&target.lane()).cloned(), Arc::clone(&self.owned));
        let ahead = Ahead { database: target.database.clone(), table: target.table.clone(), label };
        let flights = self.flights.clone();
        let task = self.tasks.spawn(async move {
            let way = flights.begin(id, bulk_bytes.unwrap_or(0), slots.acquire_owned().await.ok());
            let here = Subject::Load { load: id, database: &ahead.database, table: &ahead.table };
            let result = async {
                hooks.at(Point::BeforeCommit, here).await?;
                owned.confirm_recent(&client, &ahead.database).await?;
                let txn =
                    ahead.send_reporting(&client, &load_log, before.as_ref(), &|reason| way.refused(reason)).await;
                let txn = txn.map_err(|failed| way.attribute(failed))?;
                hooks.at(Point::AfterCommit, here).await?;
                Ok(txn)
            };
            SinkEvent::Committed { id, result: result.await }
        });
        self.commits.insert(id, task);
    }
}

async fn keep(load_log: LoadLog, label: Label, head: Head, body: LoadBody) -> Result<(), RunError> {
    let failed = |e: std::io::Error| {
        StopReason::StateDirectory.stopped(format!("could not save a load in the state directory: {e}")).with_source(e)
    };
    let kept = tokio::task::spawn_blocking(move || {
        load_log.keep(&label.to_string(), &head, &body).map_err(failed)?;
        Ok(load_log.upload(&label.to_string())?)
    });
    kept.await.map_err(|e| failed(std::io::Error::other(e)))?
}

/// A load stored in the load log.
pub(crate) struct Ahead {
    pub(crate) database: String,
    pub(crate) table: String,
    pub(crate) label: String,
}

impl Ahead {
    /// Sends the load with one-phase commit; its label makes retries idempotent. Returns the transaction ID if known. `before` is the
    /// target's previous load, which must be visible before a partial update reads its missing columns.
    pub(crate) async fn send(
        &self,
        client: &DorisClient,
        load_log: &LoadLog,
        before: Option<&(String, Label)>,
    ) -> Result<Option<u64>, Failed> {
        let what =
            format!("{}.{}: Doris has not accepted a load of the last epoch; retrying", self.database, self.table);
        load_log.download(&self.label).map_err(RunError::from)?;
        self.send_reporting(client, load_log, before, &retry_logger(what)).await
    }

    /// Like `send`, but calls `tell` with the reason for each retry.
    async fn send_reporting(
        &self,
        client: &DorisClient,
        load_log: &LoadLog,
        before: Option<&(String, Label)>,
        tell: OnRetry<'_>,
    ) -> Result<Option<u64>, Failed> {
        let name = format!("{}.{}", self.database, self.table);
        let (head, body) = load_log.body(&self.label).map_err(|e| {
            StopReason::StateDirectory
                .stopped(format!("{name}: could not read the saved load {} from the state directory: {e}", self.label))
        })?;
        let label =
            self.label.parse::<Label>().map_err(|e| StopReason::StateDamaged.stopped(format!("{name}: {e}")))?;
        if let Some((database, before)) = before.filter(|_| head.partial) {
            visible(client, database, *before).await?;
        }
        let format = if head.csv { Format::Csv } else { Format::Json };
        let load = Load {
            database: &self.database,
            table: &self.table,
            label,
            columns: &head.columns,
            partial: head.partial,
            body,
            rows: head.rows,
            two_phase: TwoPhase::No,
        };
        let style = LoadStyle { format, ..LoadStyle::default() };
        load_with_retries(client, &load, style, tell, &|| ()).await.map(|loaded| loaded.txn_id)
    }
}

/// Loads a batch. Table errors are retried a few times, since a running schema change can cause them. A missing table is not retried.
async fn load_with_retries(
    client: &DorisClient,
    load: &Load<'_>,
    style: LoadStyle,
    tell: OnRetry<'_>,
    accepted: &(dyn Fn() + Send + Sync),
) -> Result<Loaded, Failed> {
    let name = format!("{}.{}", load.database, load.table);
    let mut backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(5));
    loop {
        match client.load_awaiting_group(load, style, tell, accepted).await {
            Ok(loaded) => return Ok(loaded),
            // Doris creates no partition and takes no partial update during a schema change job, which may take hours.
            Err(e) if e.waits_for_schema_change() => tell(&e.to_string()),
            Err(e) if may_be_transient(&e) && backoff.tries().saturating_add(1) < TABLE_TRIES => {
                tracing::warn!(table = name, label = %load.label, reason = %e, "Doris rejected a load; retrying");
                tell(&e.to_string());
                tokio::time::sleep(backoff.next(&mut fastrand::Rng::new())).await;
            }
            Err(e) => return Err(Failed::of(&name, e)),
        }
    }
}

/// Whether a table error is worth a retry. "Too many partitions" is not retried: the FE creates partitions before it
/// counts them, so a retry would bypass its limit.
fn may_be_transient(e: &SinkError) -> bool {
    e.is_of_table() && !matches!(e.fatal_cause(), Some(FatalCause::UnknownTable | FatalCause::TooManyPartitions))
}
