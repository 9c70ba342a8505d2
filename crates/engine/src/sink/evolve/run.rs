//! Executes one step of a destination's schema change in Doris. Every step is safe to repeat.

mod shard;
mod swap;

use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::client::{Carried, DorisClient, Right};
use millstream_doris_sink::layout::TableLayout;
use millstream_doris_sink::table::{ExistingColumn, ExistingTable, Model, Source, TargetColumn};
use millstream_doris_sink::txn::TxnStatus;
use millstream_doris_sink::{DorisType, Label, Mode, SinkError, TargetTable};

use crate::checkpoint::{Altering, Step, Sweep, TableNotes};
use crate::error::chain;
use crate::failpoint::{Hooks, Point, Subject};
use crate::sink::doris::empty::{OldTable, empty, empty_for_snapshot, replace, sweep};
use crate::sink::evolve::fit::{ExtraColumns, fitted, for_another_table};
use crate::sink::removal::{Archive, Permit, Reason, grant};
use crate::sink::shards::Members;
use crate::topology::names::{rebuild_name, rebuild_prefix};
use crate::topology::{Destination, Outcome};

/// How long a job of Doris is waited for in one try; it goes on, and is found by the next one.
const JOB_PATIENCE: Duration = Duration::from_secs(10);

/// How a step ended, or why it has to be tried again.
pub(crate) type StepResult = Result<Outcome, String>;

/// The next step of a destination, with all that it needs.
pub(crate) struct Work {
    pub(crate) client: Arc<DorisClient>,
    pub(crate) pipeline: u64,
    pub(crate) destination: Destination,
    pub(crate) change: Altering,
    /// The table that loads go into.
    pub(crate) plan: TargetTable,
    pub(crate) notes: TableNotes,
    /// Of its merged table, if it is a shard.
    pub(crate) members: Members,
    /// With `keep_deleted`, the time with which rows are marked instead of being removed.
    pub(crate) mark: Option<String>,
    /// Its last load.
    pub(crate) last: Option<Label>,
    /// For a history that continues that of an earlier table: the sequence numbers of the present table's rows.
    pub(crate) present_rows: Option<Vec<(i64, i64)>>,
    /// If its source is read by a full table scan: the sequence number of the next such row.
    pub(crate) next_scan_row: Option<i64>,
    /// For a new table, and with the comments of new columns.
    pub(crate) layout: TableLayout,
}

impl Work {
    pub(crate) async fn take(&self, hooks: &Hooks) -> StepResult {
        let here = Subject::Target { database: &self.plan.database, table: &self.plan.table };
        hooks.at(Point::BeforeStep, here).await.map_err(|e| e.to_string())?;
        match self.run().await {
            Ok(Some(outcome)) => hooks.at(Point::AfterStep, here).await.map(|()| outcome).map_err(|e| e.to_string()),
            Ok(None) => Err("the last rows are committed but not visible yet".to_owned()),
            Err(e) if e.is_retryable() => Err(chain(&e)),
            Err(e) => Ok(Outcome::Refused(format!("{}{}", chain(&e), self.advice(&e)))),
        }
    }

    /// Whether the step may create a table or a column.
    pub(crate) fn may_create(&self) -> bool {
        matches!(
            self.change.steps.get(self.change.next),
            Some(Step::Add { .. } | Step::Create | Step::Reset | Step::Adopt)
        )
    }

    /// What to change in Doris if it rejects a copy of the table: a resync would send the same statement.
    fn advice(&self, error: &SinkError) -> String {
        let copies = matches!(
            self.change.steps.get(self.change.next),
            Some(Step::Create | Step::Reset | Step::Clear | Step::Empty)
        );
        if !copies || error.is_auth() || self.destination.shard.is_some() {
            return String::new();
        }
        format!(
            ". Before the resync, correct this in the definition of {} in Doris. Or rename that table, and the resync \
             creates a new one",
            self.destination.name
        )
    }

    /// `None`: it waits for the last load.
    async fn run(&self) -> Result<Option<Outcome>, SinkError> {
        let (client, database, table) = (&self.client, self.plan.database.as_str(), self.plan.table.as_str());
        let Some(step) = self.change.steps.get(self.change.next) else { return Ok(Some(Outcome::Done)) };
        if let Some(shard) = &self.destination.shard {
            return self.run_for_shard(shard, step).await;
        }
        let reads_rows = matches!(step, Step::Replace | Step::Reset | Step::Clear | Step::Sweep)
            || *step == Step::Empty && self.mark.is_some();
        if let Some(label) = self.last.filter(|_| reads_rows)
            && client.label_status(database, label).await? == TxnStatus::Committed
        {
            return Ok(None);
        }
        Ok(Some(match (step, step.of_columns()) {
            (_, Some(change)) => {
                let comment =
                    if let Step::Add { name, .. } = step { self.layout.comments.of_column(name) } else { None };
                client
                    .alter_table_commented((database, table), &change, comment.unwrap_or_default(), JOB_PATIENCE)
                    .await
                    .map(|_| Outcome::Done)?
            }
            (Step::Describe, _) => {
                let mut kept = self.kept();
                Outcome::Fitted { steps: fitted(&self.change.steps, self.columns_of(table).await?, &mut kept), kept }
            }
            (Step::Create, _) => self.create().await?,
            (Step::Replace, _) => self.replace().await?,
            (Step::Adopt, _) => self.adopt().await?,
            (Step::Empty | Step::Reset | Step::Clear | Step::Sweep, _) => {
                let Some(permit) = self.permit(step) else { return Ok(Some(Outcome::Denied)) };
                match step {
                    Step::Empty => empty(client, database, table, permit).await?,
                    Step::Reset => self.reset(permit).await?,
                    Step::Clear => self.clear(permit).await?,
                    _ => self.sweep(permit).await?,
                }
                Outcome::Done
            }
            _ => Outcome::Refused(format!("the state contains a schema change step that cannot be executed: {step:?}")),
        }))
    }

    fn kept(&self) -> Vec<String> {
        self.notes.clone().kept_mut(self.destination.mode).clone()
    }

    /// Empty if there is no such table.
    async fn columns_of(&self, table: &str) -> Result<Vec<ExistingColumn>, SinkError> {
        Ok(self.client.describe_table(&self.plan.database, table).await?.map_or_else(Vec::new, |found| found.columns))
    }

    async fn create_plain(&self, plan: &TargetTable) -> Result<(), SinkError> {
        self.client.ensure_database(&plan.database).await?;
        let layout = self.layout.clone().replicated(&self.client.replication(&plan.database).await?);
        self.client.create_table_with(plan, &layout).await
    }

    /// Creates `plan` with the partitions and properties of the `visible` table, and with its `extra` columns. Drops what earlier
    /// rebuilds have left.
    async fn create_beside(
        &self,
        visible: &ExistingTable,
        plan: &TargetTable,
        extra: &ExtraColumns,
    ) -> Result<(), SinkError> {
        let name = &self.destination.name.table;
        for table in
            self.client.drop_leftovers(&plan.database, &rebuild_prefix(self.pipeline, name), &plan.table).await?
        {
            tracing::warn!(
                database = plan.database,
                table,
                "a rebuild was cancelled, and the Doris user lacks the privilege to drop its temporary table; drop \
                 the table manually"
            );
        }
        if visible.model != if plan.mode == Mode::Upsert { Model::Unique } else { Model::Duplicate } {
            return self.create_plain(plan).await;
        }
        let mut carried = Carried::default();
        (carried.own, carried.kept, carried.renames) =
            (extra.carried(), extra.kept.clone(), self.notes.renames.clone());
        // A history keeps the partitions that it was created with.
        carried.partition = self.layout.partition.clone().filter(|_| plan.mode == Mode::Upsert);
        self.client.create_rebuilt(name, plan, &carried).await
    }

    fn is_requested(&self) -> bool {
        self.destination.rebuild.as_ref().is_some_and(|rebuild| rebuild.requested)
    }

    async fn create(&self) -> Result<Outcome, SinkError> {
        let Some(visible) = self.client.describe_table(&self.plan.database, &self.destination.name.table).await? else {
            return self.create_plain(&self.plan).await.map(|()| Outcome::Done);
        };
        let extra = ExtraColumns::of(&visible.columns, &self.plan, &self.notes);
        if !extra.own.is_empty() && !self.is_requested() {
            return Ok(Outcome::WouldLose(extra.own));
        }
        let kept = visible.columns.iter().filter(|column| extra.kept.contains(&column.name));
        let mut plan = self.plan.clone();
        for column in
            kept.filter(|kept| !self.plan.columns.iter().any(|planned| planned.name.eq_ignore_ascii_case(&kept.name)))
        {
            let (name, source) = (column.name.clone(), Source::Column(usize::MAX));
            plan.columns.extend(DorisType::parse(&column.type_text).map(|doris_type| TargetColumn {
                name,
                doris_type,
                nullable: true,
                source,
            }));
        }
        self.create_beside(&visible, &plan, &extra).await.map(|()| Outcome::Done)
    }

    async fn reset(&self, permit: Permit<'_>) -> Result<(), SinkError> {
        let (client, TargetTable { database, table, .. }) = (&self.client, &self.plan);
        let Some(found) = client.find_table(database, table).await? else {
            self.create_plain(&self.plan).await?;
            tracing::info!(table = %self.destination.name, "created");
            return Ok(());
        };
        let ExtraColumns { kept, superseded, own } = ExtraColumns::of(&found.table.columns, &self.plan, &self.notes);
        let (mut differences, former) = (self.plan.compare_found(&found), [kept, superseded].concat());
        if !former.is_empty() && client.missing_grant(database, &[Right::Create, Right::Alter]).await?.is_none() {
            differences.push(format!("columns dropped in the source or excluded: {}", former.join(", ")));
        }
        let Some(full) = permit.full().filter(|_| !differences.is_empty()) else { return self.clear(permit).await };
        let replacement =
            TargetTable { table: rebuild_name(self.pipeline, table, &mut fastrand::Rng::new()), ..self.plan.clone() };
        self.create_beside(&found.table, &replacement, &ExtraColumns { own, ..ExtraColumns::default() }).await?;
        replace(client, (database, table), &replacement.table, OldTable::Dropped(full)).await?;
        tracing::info!(table = %self.destination.name, "emptied and recreated the table: {}", differences.join("; "));
        Ok(())
    }

    async fn clear(&self, permit: Permit<'_>) -> Result<(), SinkError> {
        let (client, TargetTable { database, table, .. }) = (&self.client, &self.plan);
        let Some(ranges) = &self.present_rows else {
            empty_for_snapshot(client, database, table, permit).await?;
            tracing::info!(table = %self.destination.name, "emptied");
            return Ok(());
        };
        for numbers in ranges {
            client.empty_staging(database, table, *numbers).await?;
        }
        tracing::info!(
            table = %self.destination.name,
            "emptied the table, except for the history of the earlier table with the same name"
        );
        Ok(())
    }

    fn archive(&self) -> Archive<'_> {
        Archive {
            is_history: self.plan.mode == Mode::Append,
            mark: self.mark.as_deref(),
            has_unmarked: self.notes.keeps_rows,
        }
    }

    /// For a step that removes rows.
    fn permit(&self, step: &Step) -> Option<Permit<'_>> {
        let reason = match (step, self.destination.sweep) {
            (Step::Empty, _) => Reason::RemovedInSource,
            // These rows are those of the interrupted scan.
            (Step::Clear, _) => return grant(Reason::ReadAgain, Archive::default()),
            (Step::Reset, _) => Reason::Requested,
            // Only `resync --sweep` replaces the history of a shard.
            _ if self.plan.mode == Mode::Append => Reason::Requested,
            (_, Some(Sweep { reshaped: true, missed_deletes: false, .. })) => Reason::Reshaped,
            _ => Reason::ReadAgain,
        };
        grant(reason, self.archive())
    }

    async fn sweep(&self, permit: Permit<'_>) -> Result<(), SinkError> {
        let Some(Sweep { up_to, .. }) = self.destination.sweep else { return Ok(()) };
        let rows = sweep(&self.client, (&self.plan.database, &self.plan.table), up_to, permit).await?;
        tracing::info!(table = %self.destination.name, rows, "sweep done: the stale rows are removed");
        Ok(())
    }

    async fn adopt(&self) -> Result<Outcome, SinkError> {
        let columns = self.columns_of(&self.plan.table).await?;
        if columns.is_empty() {
            self.create_plain(&self.plan).await?;
            tracing::info!(table = %self.destination.name, "created");
        } else if self.plan.mode != Mode::Upsert {
            let mut kept = self.kept();
            return Ok(Outcome::Fitted { steps: for_another_table(&self.plan, columns, &mut kept), kept });
        }
        Ok(Outcome::Done)
    }
}

/// The name under which a swap has kept the old table, if it has.
pub(crate) async fn kept_table(
    client: &DorisClient,
    database: &str,
    swap: &Altering,
) -> Result<Option<String>, SinkError> {
    let Some(dated) = &swap.keep_as else { return Ok(None) };
    Ok(client.describe_table(database, dated).await?.map(|_| dated.clone()))
}
