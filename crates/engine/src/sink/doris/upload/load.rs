//! Sends loads to Doris: with two-phase commit, with one-phase commit, or into a staging table.

use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::internal::{Backoff, FatalCause, Pacing, mirror};
use millstream_doris_sink::{
    DorisClient, Format, GroupCommit, Label, Load, LoadBody, LoadStyle, Loaded, SinkError, TwoPhase,
};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::flight::Flights;
use super::open_loads::{OpenLoad, Stage};
use super::slots::Kind;
use crate::delivery::LoadRecord;
use crate::error::RunError;
use crate::failpoint::{Hooks, Point, Subject};
use crate::reason::StopReason;
use crate::sink::batch::attached_target::{AttachedTarget, Upload};
use crate::sink::doris::commit::atomic::Staging;
use crate::sink::doris::commit::txn::visible;
use crate::sink::doris::saved::load_log::{Head, LoadLog};
use crate::sink::doris::{CommitStrategy, DorisSink};
use crate::sink::event::{Failed, SinkEvent, Uploaded};
use crate::tasks::supervised;

/// The maximum number of attempts for a load that Doris rejects with an error specific to its rows or table.
const TABLE_TRIES: u32 = 3;
/// A delayed load is spilled only if it uses more memory than this. Loads that are already spilled use less.
const SMALL: usize = 64 << 10;

/// A larger load gains nothing from group commit, and would hold its memory until the group is visible.
const MAX_GROUPED_BYTES: u64 = 1 << 20;

/// How often the BEs are counted while loads are large or have to wait.
const COUNT_BACKENDS: Duration = Duration::from_secs(60);
const LARGE: u64 = 1 << 20;

impl DorisSink {
    /// Lets the concurrency follow the size of the cluster. If the FE does not answer, it stays as it is.
    pub(crate) fn count_backends(&mut self) {
        if self.backends_counted.is_some_and(|at| at.elapsed() < COUNT_BACKENDS) {
            return;
        }
        self.backends_counted = Some(Instant::now());
        let client = Arc::clone(&self.client);
        let flights = self.flights.clone();
        self.tasks.spawn(supervised(async move {
            match client.checks().usable_backends().await {
                Ok(backends) => flights.set_backends(backends),
                Err(error) => tracing::debug!(%error, "could not count the BEs"),
            }
            SinkEvent::HousekeepingDone
        }));
    }

    /// Keeps a partial update until [`Self::take_ready`] returns it.
    pub(crate) fn hold_upload(&mut self, target: &AttachedTarget, upload: Upload) {
        let load = OpenLoad::new(target, &upload, Stage::Waiting(upload.clone()));
        self.loads.insert(upload.id, load);
    }

    pub(crate) const fn has_waiting_uploads(&self) -> bool {
        self.loads.has_waiting()
    }

    /// Takes the partial updates that need not wait any longer.
    pub(crate) fn take_ready(&mut self, must_wait: impl Fn(&Upload) -> bool) -> Vec<Upload> {
        let is_ready = |_, load: &OpenLoad| matches!(&load.stage, Stage::Waiting(upload) if !must_wait(upload));
        let mut ready = Vec::new();
        for id in self.loads.ids_where(is_ready) {
            if let Some(OpenLoad { stage: Stage::Waiting(upload), .. }) = self.loads.remove(id) {
                ready.push(upload);
            }
        }
        ready
    }

    /// Starts to send a load to Doris, or to copy it into the load log.
    pub(crate) fn upload(&mut self, target: &AttachedTarget, mut upload: Upload) {
        if upload.is_bulk || upload.body.size() >= LARGE {
            self.count_backends();
        }

        self.cancelled.retain(|load| load.label != upload.label);

        let header = upload.header.get_or_insert_with(|| target.columns.clone());
        let shared_header = upload.shared.as_ref().map(|shared| &shared.columns);
        let columns = upload.columns.as_ref().or(shared_header).unwrap_or(header).clone();
        let job = Job {
            client: Arc::clone(&self.client),
            hooks: self.hooks.clone(),
            flights: self.flights.clone(),
            database: target.database.clone(),
            table: target.table.clone(),
            columns,
            has_row_id: target.kind().is_mirror(),
            precommits: self.uses_two_phase_commit(),
            upload: upload.clone(),
        };

        let route = self.route(target, &upload);
        let bad_values = self.errors.as_ref().and_then(|errors| errors.pending(&target.database, &target.visible));
        let is_one_phase = matches!(route, Route::Table { two_phase: TwoPhase::No, .. });
        let tracked = is_one_phase
            .then(|| self.client.track_load((&target.database, &target.table), upload.label, TwoPhase::No, None));
        let id = upload.id;
        let bytes = usize::try_from(upload.body.size()).unwrap_or(usize::MAX);
        let task = self.tasks.spawn(supervised(async move {
            let _tracked = tracked;
            let result = async {
                if let Some(bad_values) = bad_values {
                    bad_values.wait(&job.flights, id).await?;
                }
                job.run(route).await
            };
            SinkEvent::Uploaded { id, bytes, result: result.await }
        }));
        self.loads.insert(id, OpenLoad::new(target, &upload, Stage::Uploading(task, upload.clone())));
    }

    fn route(&self, target: &AttachedTarget, upload: &Upload) -> Route {
        if let Some(staging) = &target.staging {
            return Route::Staging(Arc::clone(staging));
        }

        let is_partial = upload.columns.is_some();
        let after = self.last.get(&target.lane()).filter(|_| is_partial).cloned();
        match (self.strategy.load_log_of(target), &self.strategy) {
            (Some(load_log), _) => Route::LoadLog(load_log.clone(), Arc::clone(&self.saving)),
            (None, CommitStrategy::AtLeastOnce(mode)) => {
                // Doris ignores the `group_commit` header for partial updates.
                let is_grouped = !is_partial && upload.body.size() <= MAX_GROUPED_BYTES;
                let group_commit = if is_grouped { *mode } else { GroupCommit::Off };
                Route::Table { after, two_phase: TwoPhase::No, group_commit }
            }
            (None, _) => Route::Table { after, two_phase: TwoPhase::Yes, group_commit: GroupCommit::Off },
        }
    }

    /// Moves the request bodies of a slow target's uploads to disk with `spill`, and restarts the uploads from there.
    pub(crate) fn spill_late_loads(
        &mut self,
        target: &AttachedTarget,
        mut spill: impl FnMut(LoadBody) -> Result<LoadBody, RunError>,
    ) -> Result<(), RunError> {
        let is_worth_spilling = |_, load: &OpenLoad| match &load.stage {
            Stage::Uploading(task, upload) => {
                load.lane == target.lane() && !load.is_abandoned && upload.weight() > SMALL && !task.is_finished()
            }
            _ => false,
        };
        for id in self.loads.ids_where(is_worth_spilling) {
            // The retry finds any open transaction by its label and aborts it.
            if let Some(OpenLoad { stage: Stage::Uploading(_, upload), .. }) = self.loads.cancel(id) {
                let body = spill(upload.body)?;
                self.upload(target, Upload { body, huge: 0, ..upload });
            }
        }
        Ok(())
    }
}

/// Where an upload goes.
enum Route {
    /// The staging table of an atomic database, where the transaction that moves the rows will find them.
    Staging(Arc<Staging>),
    /// The load log. The semaphore lets one bulk load at a time be copied.
    LoadLog(LoadLog, Arc<Semaphore>),
    Table {
        /// A partial update reads its missing columns from the table, so this earlier load must be visible.
        after: Option<(String, Label)>,
        two_phase: TwoPhase,
        group_commit: GroupCommit,
    },
}

/// What the task of an upload works with.
struct Job {
    client: Arc<DorisClient>,
    hooks: Hooks,
    flights: Flights,
    database: String,
    table: String,
    /// The `columns` header.
    columns: String,
    has_row_id: bool,
    /// See [`Head::precommits`].
    precommits: bool,
    upload: Upload,
}

impl Job {
    async fn run(&self, route: Route) -> Result<Uploaded, Failed> {
        match route {
            Route::Staging(staging) => self.stage(&staging).await,
            Route::LoadLog(load_log, saving) => self.save(load_log, &saving).await,
            Route::Table { after, two_phase, group_commit } => {
                if let Some((database, label)) = after {
                    let _flight = self.flights.begin(self.upload.id);
                    visible(&self.client, &database, label).await?;
                }
                self.send(two_phase, group_commit).await
            }
        }
    }

    async fn failpoint(&self, point: Point) -> Result<(), Failed> {
        let here = Subject::Load { load: self.upload.id, database: &self.database, table: &self.table };
        Ok(self.hooks.at(point, here).await?)
    }

    fn load(&self, two_phase: TwoPhase) -> Load<'_> {
        Load {
            database: &self.database,
            table: &self.table,
            label: self.upload.label,
            columns: &self.columns,
            partial: self.upload.columns.is_some(),
            body: self.upload.body.clone(),
            rows: self.upload.rows,
            two_phase,
        }
    }

    async fn save(&self, load_log: LoadLog, saving: &Semaphore) -> Result<Uploaded, Failed> {
        let upload = &self.upload;
        self.failpoint(Point::BeforeLoad).await?;

        let head = Head {
            columns: self.columns.clone(),
            csv: upload.format()? == Format::Csv,
            partial: upload.columns.is_some(),
            rows: upload.rows,
            needs_choice: false,
            precommits: self.precommits,
        };
        let _turn = if upload.is_bulk { saving.acquire().await.ok() } else { None };
        let needs_choice = save_in_log(load_log, upload.label, head, upload.body.clone(), self.has_row_id).await?;

        self.failpoint(Point::AfterLoad).await?;
        Ok(Uploaded { txn: LoadRecord::AHEAD, too_many_versions: 0, needs_choice })
    }

    async fn send(&self, two_phase: TwoPhase, group_commit: GroupCommit) -> Result<Uploaded, Failed> {
        let Self { database, table, upload, .. } = self;
        let kind = if upload.is_bulk { Kind::Bulk } else { Kind::Load };
        let flight = self.flights.enqueue(upload.id, upload.lane, kind, upload.body.size());
        flight.slot().await;
        if group_commit != GroupCommit::Off {
            flight.expect_group_commit();
        }
        self.failpoint(Point::BeforeLoad).await?;

        let style = LoadStyle { format: upload.format()?, group_commit };
        let loaded = load_with_retries(&self.client, &self.load(two_phase), style, &flight).await;
        let loaded = loaded.map_err(|failed| flight.attribute(failed))?;
        flight.succeeded();
        self.failpoint(Point::AfterLoad).await?;

        let txn = loaded.txn_id.ok_or_else(|| {
            let label = upload.label;
            RunError::retryable(format!("{database}.{table}: Doris returned no transaction ID for load {label}"))
        })?;
        Ok(Uploaded { txn, too_many_versions: loaded.too_many_versions, needs_choice: false })
    }

    async fn stage(&self, staging: &Staging) -> Result<Uploaded, Failed> {
        let Self { client, database, table, upload, .. } = self;
        let flight = self.flights.enqueue(upload.id, upload.lane, Kind::Load, upload.body.size());
        flight.slot().await;
        self.failpoint(Point::BeforeLoad).await?;

        let style = LoadStyle { format: upload.format()?, ..LoadStyle::default() };
        staging.make(client, table).await.map_err(|e| Failed::of(&format!("{database}.{table}"), e))?;
        let load = Load { table: staging.name(), partial: false, ..self.load(TwoPhase::No) };
        let loaded = load_with_retries(client, &load, style, &flight).await?;
        flight.succeeded();

        visible(client, database, upload.label).await?;
        self.failpoint(Point::AfterLoad).await?;
        let txn = loaded.txn_id.unwrap_or(LoadRecord::AHEAD);
        Ok(Uploaded { txn, too_many_versions: loaded.too_many_versions, needs_choice: false })
    }
}

/// Saves a load in the load log. Returns whether it needs a choice.
async fn save_in_log(
    load_log: LoadLog,
    label: Label,
    mut head: Head,
    body: LoadBody,
    has_row_id: bool,
) -> Result<bool, RunError> {
    let failed = |e: std::io::Error| {
        StopReason::StateDirectory.stopped(format!("could not save a load in the state directory: {e}")).with_source(e)
    };
    let kept = tokio::task::spawn_blocking(move || {
        head.needs_choice = has_row_id && mirror::has_deletes(&head.columns, &body).map_err(failed)?;
        load_log.keep(&label.to_string(), &head, &body).map_err(failed)?;
        load_log.upload(&label.to_string())?;
        Ok(head.needs_choice)
    });
    kept.await.map_err(|e| failed(std::io::Error::other(e)))?
}

/// Loads a batch. Table errors are retried a few times, since a running schema change can cause them. A missing table is not retried.
pub(in crate::sink::doris) async fn load_with_retries(
    client: &DorisClient,
    load: &Load<'_>,
    style: LoadStyle,
    pacing: &dyn Pacing,
) -> Result<Loaded, Failed> {
    let name = format!("{}.{}", load.database, load.table);
    let mut backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(5));
    loop {
        match client.sender().paced_by(pacing).load(load, style).await {
            Ok(loaded) => return Ok(loaded),
            // Doris creates no partition and takes no partial update during a schema change job, which may take hours.
            Err(e) if e.waits_for_schema_change() => pacing.refused(&e.to_string()),
            // Such a load is already visible, so a retry would report success.
            Err(e) if e.is_row_count() && load.two_phase == TwoPhase::No => return Err(Failed::of(&name, e)),
            Err(e) if may_be_transient(&e) && backoff.tries().saturating_add(1) < TABLE_TRIES => {
                let error = e.to_string();
                let reason = error.strip_prefix(&format!("load {} into {name} failed: ", load.label)).unwrap_or(&error);
                tracing::warn!(table = name, label = %load.label, %reason, "Doris rejected a load; retrying");
                pacing.refused(&error);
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
