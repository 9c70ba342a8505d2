//! Executes one step of a target's schema change in Doris. Every step is safe to repeat.

mod attempts;
mod dropped;
mod former;
mod job;
mod key_log;
mod missing;
mod removal;
mod rewrite;
mod shard;
mod swap;

pub(crate) use swap::is_swapped;

use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::internal::{
    APPEND_SEQ, Carried, Copied, DorisType, ExistingColumn, ExistingTable, LOADED_AT, Model, RowSet, SHARD, Source,
    TableLayout, TargetColumn, load_clock,
};
use millstream_doris_sink::{DorisClient, Label, SinkError, TargetTable, TxnStatus};

use crate::checkpoint::versions::Versions;
use crate::checkpoint::{Altering, Step, SwapProof, TableNotes, TargetNotes, Trigger};
use crate::config::Drops;
use crate::error::chain;
use crate::failpoint::{Hooks, Point, Subject};
use crate::name::QualifiedName;
use crate::sink::doris::checks::versions;
use crate::sink::doris::checks::versions::Question;
use crate::sink::doris::claims::Ledger;
use crate::sink::doris::copy::ROWS_PER_COPY;
use crate::sink::doris::empty::drop_unfinished;
use crate::sink::evolve::fit::{ExtraColumns, fitted, for_another_table};
use crate::sink::shards::Members;
use crate::tasks::StepError;
use crate::topology::{Destination, Outcome};

/// How long one attempt waits for a Doris job. The job keeps running, and the next attempt finds it.
const JOB_WAIT: Duration = Duration::from_secs(10);

/// The number and interval of polls in one attempt while waiting for a merged table's last load to become visible.
const POLLS: (u32, Duration) = (100, Duration::from_millis(100));

/// How a step ended, or why it has to be tried again.
pub(crate) type StepResult = Result<StepEnd, StepError>;

pub(crate) struct StepEnd {
    pub(crate) outcome: Outcome,
    /// The table that the change has replaced, with its versions before any new load.
    pub(crate) baseline: Option<(QualifiedName, Versions)>,
}

impl From<Outcome> for StepEnd {
    fn from(outcome: Outcome) -> Self {
        Self { outcome, baseline: None }
    }
}

/// A target's next schema change step, with the data needed to execute it.
pub(crate) struct StepJob {
    /// Whether an optional copy is given up at its next error, because it has kept failing while changes wait for it.
    pub(crate) is_overdue: bool,
    /// For how long the step has kept failing.
    pub(crate) failing_for: Duration,
    /// Whether a requested rebuild makes the change unnecessary.
    pub(crate) is_superseded: bool,
    pub(crate) client: Arc<DorisClient>,
    pub(crate) pipeline: u64,
    pub(crate) destination: Destination,
    pub(crate) change: Altering,
    /// The table that loads go into.
    pub(crate) plan: TargetTable,
    pub(crate) notes: TableNotes,
    pub(crate) versions: Question,
    /// The question about the table that readers see, which a rebuild replaces.
    pub(crate) old_versions: Question,
    /// If the target is a shard: the shards that have rows in its merged table.
    pub(crate) members: Members,
    /// With `keep_deleted`: the deletion time that is stored in rows instead of removing them.
    pub(crate) mark: Option<String>,
    /// The time of the statement whose rows the step marks or moves, as Doris reads a DATETIME.
    pub(crate) marker_time: Option<String>,
    /// What becomes of dropped data; see [`TableNotes::drops`].
    pub(crate) drops: Option<Drops>,
    /// Whether the configuration says so.
    pub(crate) names_drops: bool,
    /// Whether the table that loads go into has its whole snapshot.
    pub(crate) is_filled: bool,
    /// If the target is a shard: the columns that any shard loads, and the names of all shards.
    pub(crate) merged_columns: Vec<String>,
    pub(crate) shards: Vec<String>,
    pub(crate) claims: Option<Arc<Ledger>>,
    /// The labels of the last committed loads of the target and of its key log.
    pub(crate) last: Vec<Label>,
    /// If an append target also holds the history of an earlier source table: the sequence ranges of the current source
    /// table's rows.
    pub(crate) present_rows: Option<Vec<(i64, i64)>>,
    /// If the source table needs a full table scan: the sequence number that the next scanned row will receive.
    pub(crate) next_scan_row: Option<i64>,
    pub(crate) has_source_key: bool,
    /// Whether the table of an earlier rebuild may have rows that exist nowhere else.
    pub(crate) has_leftover: bool,
    /// Whether the target may have clear text of a column that is now masked or excluded.
    pub(crate) has_clear_text: bool,
    /// The layout for any table that the step creates. It also provides the comments of added columns.
    pub(crate) layout: TableLayout,
}

impl StepJob {
    pub(crate) async fn execute(&self, hooks: &Hooks) -> StepResult {
        let here = Subject::Target { database: &self.plan.database, table: &self.plan.table };
        hooks.at(Point::BeforeStep, here).await.map_err(|e| e.to_string())?;

        if let Some(why) = Box::pin(self.obstacle()).await.map_err(|e| chain(&e))? {
            return Err(why.into());
        }

        match Box::pin(self.run_with_job()).await {
            Ok(Some(outcome)) => {
                let baseline = self.baseline(&outcome).await;
                hooks.at(Point::AfterStep, here).await.map_err(|e| e.to_string())?;
                Ok(StepEnd { outcome, baseline })
            }
            Ok(None) => Err("the last rows are committed but not visible yet".to_owned().into()),
            Err(e) if e.is_job_running() => Err(StepError::StillRunning(chain(&e))),
            Err(e) if e.is_retryable() => Err(StepError::Failed(chain(&e))),
            // A rebuild would need the same privileges. Only a new layout is not worth the wait.
            Err(e) if e.is_auth() && self.change.trigger != Trigger::Layout => Err(StepError::Failed(chain(&e))),
            Err(e) => Ok(Outcome::Refused(format!("{}{}", chain(&e), self.advice(&e))).into()),
        }
    }

    async fn baseline(&self, outcome: &Outcome) -> Option<(QualifiedName, Versions)> {
        let Altering { steps, next, .. } = &self.change;
        let replaces = |step: &Step| match step {
            Step::Rewrite { .. } => true,
            Step::Empty | Step::Reset | Step::Clear => self.destination.shard.is_none(),
            // A sweep starts from whatever the table has, so it has forgotten the earlier versions.
            Step::Adopt => self.destination.shard.is_none() && self.destination.sweep.is_some(),
            _ => false,
        };
        let is_last = next.saturating_add(1) == steps.len() && self.versions.before.is_none();

        let table = match outcome {
            Outcome::Swapped { .. } => &self.destination.name,
            Outcome::Done if is_last && steps.iter().any(replaces) => &self.versions.table,
            _ => return None,
        };
        Some((table.clone(), versions::baseline(&self.client, table).await?))
    }

    /// Whether the step may create a table or a column.
    pub(crate) fn may_create(&self) -> bool {
        matches!(
            self.change.steps.get(self.change.next),
            Some(Step::Add { .. } | Step::Create | Step::Reset | Step::Adopt)
        )
    }

    /// Returns advice for the user if Doris rejects creating a copy of the table. A resync alone would not help, since
    /// it sends the same statement.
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

    /// Executes the step. Returns `None` if it must wait for the target's last load to become visible.
    async fn run(&self) -> Result<Option<Outcome>, SinkError> {
        let Some(step) = self.change.step() else { return Ok(Some(Outcome::Done)) };

        let only_alters = matches!(step, Step::Describe | Step::Create | Step::Adopt | Step::RenameDropped { .. })
            || step.of_columns().is_some();
        let swaps_in_empty_table = *step == Step::Empty
            && self.destination.shard.is_none()
            && self.mark.is_none()
            && !self.notes.keeps_rows
            && self.target_notes().dropped.is_none()
            && self.kept().is_empty();
        if !(only_alters || swaps_in_empty_table || self.is_last_load_visible().await?) {
            return Ok(None);
        }

        if let Some(outcome) = self.run_for_shard(step).await? {
            return Ok(Some(outcome));
        }

        Ok(Some(match step {
            Step::Add { .. } | Step::Drop { .. } | Step::Rename { .. } | Step::Modify { .. } => {
                self.alter(step).await?
            }
            Step::RenameDropped { name, to } => match self.rename_dropped(name, to).await {
                // A rejection may be what has caused the rebuild. The values stay under their old name.
                Err(e) if !e.is_retryable() && !e.is_auth() => {
                    tracing::warn!(table = %self.destination.name, reason = chain(&e), "cannot rename a column of the dropped rows");
                    Outcome::Done
                }
                result => result.map(|()| Outcome::Done)?,
            },
            Step::Describe => {
                let mut kept = self.kept();
                let remaining = self.change.steps.get(self.change.next..).unwrap_or_default();
                let columns = self.columns_of(&self.plan.table).await?;
                Outcome::Fitted { steps: fitted(remaining, columns, &mut kept), kept }
            }
            Step::Create => self.create().await?,
            Step::Replace if self.has_old_table_gone_back().await? => Outcome::WentBack,
            Step::Replace => self.replace().await?,
            Step::Adopt => self.adopt().await?,
            Step::Empty | Step::Reset | Step::Clear | Step::Sweep => self.remove(step).await?,
            Step::Rewrite { table, change: None, attempt } => self.widen_merged_table(table, *attempt).await?,
            Step::Rewrite { table, change, attempt } => self.rewrite(table, change.as_deref(), *attempt).await?,
            Step::Cast(wanted) => self.compare_types(wanted).await?,
            Step::Convert(_) => Outcome::NeedsRewrite,
            Step::Layout => self.compare_layout().await?,
            Step::Mark(marker) => self.mark_truncation(marker.sequence).await?,
            Step::MarkScan(marker) => Box::pin(self.mark_scan(marker.sequence)).await?,
            Step::Move { marker, condition } => Box::pin(self.move_rows(marker, condition.as_ref())).await?,
            Step::Fill { from, is_renamed, renumbered } => {
                return Box::pin(self.fill(from, *is_renamed, *renumbered)).await;
            }
            Step::AppendDeletes { marker, condition, key } => {
                Box::pin(self.append_deletes(marker, condition, key)).await?
            }
            Step::Compare(shadow) => return Box::pin(self.compare_with(shadow)).await,
            Step::Retire(table) => Box::pin(self.retire(table)).await?,
            Step::Save(columns) | Step::SaveRest(columns) => Box::pin(self.save_columns(columns)).await?,
        }))
    }

    /// Whether the table that a rebuild replaces has an unnoticed gap, so that deleted rows would pass for kept ones.
    async fn has_old_table_gone_back(&self) -> Result<bool, SinkError> {
        let is_due = self.change.proof == Some(SwapProof::NotBegun)
            && self.notes.keeps_rows
            && self.target_notes().gap.is_none();
        Ok(is_due && versions::ask(&self.client, &self.old_versions).await?.may_have_lost_data())
    }

    async fn is_last_load_visible(&self) -> Result<bool, SinkError> {
        for label in &self.last {
            if !self.is_load_visible(*label).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// For a shard, polls for a while: other shards keep loading, so each retry would have a newer load to wait for.
    async fn is_load_visible(&self, label: Label) -> Result<bool, SinkError> {
        let polls = if self.destination.shard.is_some() { POLLS.0 } else { 1 };
        for _ in 0..polls {
            if self.client.label_status(&self.plan.database, label).await? != TxnStatus::Committed {
                return Ok(true);
            }
            tokio::time::sleep(POLLS.1).await;
        }
        Ok(false)
    }

    /// The target's rows in the table that loads go into.
    fn rows(&self) -> RowSet<'_> {
        RowSet::new((&self.plan.database, &self.plan.table), self.plan.mode, self.destination.shard.as_deref())
    }

    /// Copies the next part of `rows`, whose table has these `columns`. Returns the progress, or `None` after the last part.
    async fn copy_part(
        &self,
        rows: RowSet<'_>,
        columns: &[ExistingColumn],
        into: &str,
        values: &[(&str, Copied<'_>)],
    ) -> Result<Option<Outcome>, SinkError> {
        let to = (into, values);
        if rows.mode.is_history() {
            return Ok(self.client.sql().copy_rows(rows, to, ROWS_PER_COPY).await?.map(Outcome::Carried));
        }

        let range = self.client.sql().key_range(rows, columns, &self.change.copied_key, ROWS_PER_COPY).await?;
        self.client.sql().copy_all(rows.within(range.condition.as_deref()), to).await?;
        Ok(range.end.map(Outcome::CopiedRange))
    }

    async fn alter(&self, step: &Step) -> Result<Outcome, SinkError> {
        let Some(change) = step.of_columns() else {
            return Ok(Outcome::Refused(format!(
                "the state contains a schema change step that cannot be executed: {step:?}"
            )));
        };

        if let Step::Rename { name, to } = step {
            self.rename_dropped(name, to).await?;
        }

        let comment = if let Step::Add { name, .. } = step { self.layout.comments.of_column(name) } else { None };
        let table = (&*self.plan.database, &*self.plan.table);
        match self.client.alter().alter_table(table, &change, comment.unwrap_or_default(), JOB_WAIT).await {
            Err(e) if !e.is_retryable() && rewrite::is_about_layout(&e) => Ok(Outcome::NeedsRewrite),
            result => result.map(|_| Outcome::Done),
        }
    }

    async fn mark_scan(&self, sequence: i64) -> Result<Outcome, SinkError> {
        let current = self.client.sql().since_truncation(self.rows().up_to(Some(sequence))).await?;
        if self.client.sql().has_any(current).await? { self.mark_truncation(sequence).await } else { Ok(Outcome::Done) }
    }

    async fn mark_truncation(&self, sequence: i64) -> Result<Outcome, SinkError> {
        let time = self.marker_time.as_deref().unwrap_or_default();

        let value = |column: &ExistingColumn| match (&*column.name, DorisType::parse(&column.type_text)) {
            (APPEND_SEQ, _) => Some(sequence.to_string()),
            ("_ms_op", _) => Some("t".to_owned()),
            ("_ms_ts", _) => Some(time.to_owned()),
            (LOADED_AT, _) => Some(load_clock::text(load_clock::now())),
            (SHARD, _) => self.destination.shard.as_deref().map(str::to_owned),
            // A NOT NULL date column, such as the partition column, needs a value. Use the date of the TRUNCATE.
            (_, Some(DorisType::Date | DorisType::DateTime { .. })) if !column.nullable => {
                time.get(..10).map(str::to_owned)
            }
            _ => None,
        };

        let columns = self.columns_of(&self.plan.table).await?;
        if columns.is_empty() {
            return Ok(Outcome::Done);
        }

        let values = Vec::from_iter(columns.iter().filter_map(|column| Some((column.name.clone(), value(column)?))));
        let row = self.rows().after(sequence.checked_sub(1)).up_to(Some(sequence));
        self.client.sql().append_once(row, &values).await?;
        Ok(Outcome::Done)
    }

    fn target_notes(&self) -> &TargetNotes {
        self.notes.target(&self.destination.name)
    }

    fn kept(&self) -> Vec<String> {
        self.target_notes().kept.of(self.destination.mode).clone()
    }

    /// Returns a Doris table's columns, or an empty list if the table does not exist.
    async fn columns_of(&self, table: &str) -> Result<Vec<ExistingColumn>, SinkError> {
        Ok(self
            .client
            .catalog()
            .describe_table(&self.plan.database, table)
            .await?
            .map_or_else(Vec::new, |found| found.columns))
    }

    async fn create_plain(&self, plan: &TargetTable) -> Result<(), SinkError> {
        self.client.alter().ensure_database(&plan.database).await?;
        let layout = self.layout.clone().replicated(&self.client.catalog().replication(&plan.database).await?);
        self.client.alter().create_table(plan, &layout).await
    }

    /// Creates `plan` with the partitions and properties of the `visible` table, and with its `extra` columns. Drops what earlier
    /// rebuilds have left.
    async fn create_replacement(
        &self,
        visible: &ExistingTable,
        plan: &TargetTable,
        extra: &ExtraColumns,
    ) -> Result<(), SinkError> {
        let name = &self.destination.name.table;
        self.drop_unneeded_attempts().await?;
        if !self.has_leftover && self.earlier_attempts().next().is_none() {
            drop_unfinished(&self.client, self.pipeline, &self.destination.name, &plan.table).await?;
        }
        let model = if plan.mode.holds_current_rows() { Model::Unique } else { Model::Duplicate };
        if visible.model != model {
            return self.create_plain(plan).await;
        }

        let mut carried = Carried::default();
        carried.own = extra.carried();
        carried.kept = extra.kept.clone();
        carried.missed_renames = self.renames_missed_by_old_table();
        carried.renames = self.notes.renames.clone();
        carried.layout = Some(self.layout.clone());
        self.client.alter().create_rebuilt(name, plan, &carried).await
    }

    fn is_requested(&self) -> bool {
        self.destination.rebuild.as_ref().is_some_and(|rebuild| rebuild.requested)
    }

    async fn create(&self) -> Result<Outcome, SinkError> {
        let Some(visible) =
            self.client.catalog().describe_table(&self.plan.database, &self.destination.name.table).await?
        else {
            self.create_plain(&self.plan).await?;
            return Ok(Outcome::Done);
        };

        let mut extra = ExtraColumns::of(&visible.columns, &self.plan, &self.notes, &self.destination.name);
        let saved = self.saved_at_swap(&extra);
        extra.kept.retain(|name| !saved.contains(name));
        // A migration must not wait for a person. The old table keeps the values of these columns.
        let is_migrated = self.change.steps.iter().any(Step::fills_from_shadow);
        if !extra.own.is_empty() && !self.is_requested() && !is_migrated {
            return Ok(Outcome::WouldLose(extra.own));
        }

        let mut plan = self.plan.clone();
        for column in visible.columns.iter().filter(|column| extra.kept.contains(&column.name)) {
            let is_planned = self.plan.columns.iter().any(|planned| planned.name.eq_ignore_ascii_case(&column.name));
            if !is_planned && let Some(doris_type) = DorisType::parse(&column.type_text) {
                let source = Source::Column(usize::MAX);
                plan.columns.push(TargetColumn { name: column.name.clone(), doris_type, nullable: true, source });
            }
        }

        self.create_replacement(&visible, &plan, &extra).await?;
        Ok(Outcome::Done)
    }

    /// Whether an append target holds changes of an earlier source table whose sequence numbers would sort after the
    /// current table's full table scan.
    async fn is_ahead_of_scan(&self) -> Result<bool, SinkError> {
        let Some(next) = self.next_scan_row else { return Ok(false) };
        let Some((_, end)) = self.notes.history_end else { return Ok(false) };
        if !self.has_source_key || self.present_rows.is_none() || next >= end {
            return Ok(false);
        }

        self.client.sql().has_any(self.rows().after(next.checked_sub(1)).up_to(end.checked_sub(1))).await
    }

    async fn adopt(&self) -> Result<Outcome, SinkError> {
        let columns = self.columns_of(&self.plan.table).await?;
        if columns.is_empty() {
            self.create_plain(&self.plan).await?;
            tracing::info!(table = %self.destination.name, "created");
        } else if self.destination.is_unprepared() {
            let found = self.client.catalog().find_table(&self.plan.database, &self.plan.table).await?;
            if found.is_some_and(|found| !self.plan.compare_found(&found).is_empty())
                || self.client.sql().has_any(self.rows()).await?
            {
                return Ok(Outcome::Shared("the table exists in Doris, with rows or with other columns".to_owned()));
            }
        } else if self.is_ahead_of_scan().await? {
            return Ok(Outcome::NeedsRestart);
        } else if self.plan.mode.is_history() {
            let mut kept = self.kept();
            let mut steps = for_another_table(&self.plan, columns, &mut kept);
            steps.extend(self.change.steps.iter().skip(self.change.next.saturating_add(1)).cloned());
            return Ok(Outcome::Fitted { steps, kept });
        }
        Ok(Outcome::Done)
    }
}

/// Returns the archive name of the old table, if the table swap kept it.
pub(crate) async fn kept_table(
    client: &DorisClient,
    database: &str,
    swap: &Altering,
) -> Result<Option<String>, SinkError> {
    let Some(dated) = &swap.keep_as else { return Ok(None) };
    Ok(client.catalog().describe_table(database, dated).await?.map(|_| dated.clone()))
}
