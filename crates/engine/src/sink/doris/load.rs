//! Sends loads to Doris: with two-phase commit, with one-phase commit, or into a staging table.

use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::classify::FatalCause;
use millstream_doris_sink::client::{DorisClient, Load, LoadBody, LoadStyle, Loaded, Pacing};
use millstream_doris_sink::request::TwoPhase;
use millstream_doris_sink::retry::Backoff;
use millstream_doris_sink::{Format, GroupCommit, Label, SinkError};
use tokio::time::Instant;

use super::slots::Kind;
use crate::delivery::{LoadId, LoadRecord};
use crate::error::RunError;
use crate::failpoint::{Point, Subject};
use crate::reason::StopReason;
use crate::sink::batch::attached_target::{AttachedTarget, Upload};
use crate::sink::doris::atomic::Staging;
use crate::sink::doris::load_log::{Head, LoadLog};
use crate::sink::doris::txn::visible;
use crate::sink::doris::{CommitStrategy, DorisSink};
use crate::sink::event::{Failed, SinkEvent, Uploaded};
use crate::tasks::supervised;

/// The maximum number of attempts for a load that Doris rejects with an error specific to its rows or table.
const TABLE_TRIES: u32 = 3;
/// A delayed load is spilled only if it uses more memory than this. Loads that are already spilled use less.
const SMALL: usize = 64 << 10;

/// A larger load gains nothing from group commit, and would hold its memory until the group is visible.
const MAX_GROUPED_BYTES: usize = 1 << 20;

/// How often the BEs are counted while loads are large or have to wait.
const COUNT_BACKENDS: Duration = Duration::from_secs(60);
const LARGE: u64 = 1 << 20;

/// What is known of a load in the load log without reading it.
#[derive(Clone, Copy)]
pub(super) struct Saved {
    pub(super) kind: Kind,
    pub(super) bytes: u64,
    pub(super) is_partial: bool,
}

impl DorisSink {
    /// Lets the concurrency follow the size of the cluster. If the FE does not answer, it stays as it is.
    pub(crate) fn count_backends(&mut self) {
        if self.backends_counted.is_some_and(|at| at.elapsed() < COUNT_BACKENDS) {
            return;
        }
        self.backends_counted = Some(Instant::now());
        let (client, flights) = (Arc::clone(&self.client), self.flights.clone());
        self.tasks.spawn(supervised(async move {
            match client.usable_backends().await {
                Ok(backends) => flights.set_backends(backends),
                Err(error) => tracing::debug!(%error, "could not count the BEs"),
            }
            SinkEvent::Swept
        }));
    }

    pub(crate) fn upload(&mut self, target: &AttachedTarget, mut upload: Upload) {
        let own = upload.header.get_or_insert_with(|| target.columns.clone()).clone();
        let (id, same) = (upload.id, upload.clone());
        let (client, saving) = (Arc::clone(&self.client), Arc::clone(&self.saving));
        let kind = if upload.is_bulk { Kind::Bulk } else { Kind::Load };
        if upload.is_bulk || upload.body.size() >= LARGE {
            self.count_backends();
        }
        let hooks = self.hooks.clone();
        let (database, table) = (target.database.clone(), target.table.clone());
        let partial = upload.columns.is_some();
        let own = || upload.shared.as_ref().map_or(own, |shared| shared.columns.clone());
        let columns = upload.columns.take().unwrap_or_else(own);
        if let Some(staging) = &target.staging {
            return self.stage(Arc::clone(staging), target, upload, columns);
        }
        if matches!(self.strategy, CommitStrategy::Ahead(_)) {
            self.saved.insert(id, Saved { kind, bytes: upload.body.size(), is_partial: partial });
        }
        // A partial update reads its missing columns from the table, so all earlier loads must be visible.
        let before = self.last.get(&target.lane()).filter(|_| partial).cloned();
        let strategy = self.strategy.clone();
        let format = upload.format();
        let records = self.errors.as_ref().and_then(|errors| errors.pending(&target.database, &target.visible));
        let flights = self.flights.clone();
        let task = self.tasks.spawn(supervised(async move {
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
                let _way = flights.begin(upload.id);
                if let Err(error) = visible(&client, database, *label).await {
                    return SinkEvent::Uploaded { id: upload.id, bytes, memory, result: Err(error.into()) };
                }
            }
            let way = flights.enqueue(upload.id, upload.lane, kind, upload.body.size());
            way.slot().await;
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
                let loaded = load_with_retries(&client, &load, style, &way).await;
                let loaded = loaded.map_err(|failed| way.attribute(failed))?;
                way.succeeded();
                hooks.at(Point::AfterLoad, here).await?;
                let txn = loaded.txn_id.ok_or_else(|| {
                    RunError::retryable(format!(
                        "{database}.{table}: Doris returned no transaction ID for load {}",
                        upload.label
                    ))
                })?;
                Ok(Uploaded { txn, too_many_versions: loaded.too_many_versions })
            };
            let result = result.await;
            SinkEvent::Uploaded { id: upload.id, bytes, memory, result }
        }));
        self.uploads.insert(id, (task, same));
    }

    /// Moves the request bodies of a slow target's uploads to disk with `spill`, and restarts the uploads from there.
    /// Returns the memory freed.
    pub(crate) fn spill_late_loads(
        &mut self,
        target: &AttachedTarget,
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
    fn stage(&mut self, staging: Arc<Staging>, target: &AttachedTarget, upload: Upload, columns: String) {
        let (client, hooks) = (Arc::clone(&self.client), self.hooks.clone());
        let (database, table) = (target.database.clone(), target.table.clone());
        let format = upload.format();
        let records = self.errors.as_ref().and_then(|errors| errors.pending(&target.database, &target.visible));
        let flights = self.flights.clone();
        self.tasks.spawn(supervised(async move {
            let bytes = usize::try_from(upload.body.size()).unwrap_or(usize::MAX);
            let memory = upload.weight();
            if let Some(records) = records
                && let Err(failed) = records.wait(&flights, upload.id).await
            {
                return SinkEvent::Uploaded { id: upload.id, bytes, memory, result: Err(failed) };
            }
            let way = flights.enqueue(upload.id, upload.lane, Kind::Load, upload.body.size());
            way.slot().await;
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
                let loaded = load_with_retries(&client, &load, style, &way).await?;
                way.succeeded();
                visible(&client, &database, upload.label).await?;
                hooks.at(Point::AfterLoad, here).await?;
                let txn = loaded.txn_id.unwrap_or(LoadRecord::AHEAD);
                Ok(Uploaded { txn, too_many_versions: loaded.too_many_versions })
            };
            SinkEvent::Uploaded { id: upload.id, bytes, memory, result: result.await }
        }));
    }
}

/// Saves a load in the load log.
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

/// Loads a batch. Table errors are retried a few times, since a running schema change can cause them. A missing table is not retried.
pub(super) async fn load_with_retries(
    client: &DorisClient,
    load: &Load<'_>,
    style: LoadStyle,
    pacing: &dyn Pacing,
) -> Result<Loaded, Failed> {
    let name = format!("{}.{}", load.database, load.table);
    let mut backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(5));
    loop {
        match client.load_paced(load, style, pacing).await {
            Ok(loaded) => return Ok(loaded),
            // Doris creates no partition and takes no partial update during a schema change job, which may take hours.
            Err(e) if e.waits_for_schema_change() => pacing.refused(&e.to_string()),
            // Such a load is already visible, so a retry would report success.
            Err(e) if e.is_row_count() && load.two_phase == TwoPhase::No => return Err(Failed::of(&name, e)),
            Err(e) if may_be_transient(&e) && backoff.tries().saturating_add(1) < TABLE_TRIES => {
                tracing::warn!(table = name, label = %load.label, reason = %e, "Doris rejected a load; retrying");
                pacing.refused(&e.to_string());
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
