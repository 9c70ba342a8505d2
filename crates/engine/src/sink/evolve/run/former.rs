//! Executes the steps by which a renamed table gets the rows that Doris has under its former name.

use millstream_doris_sink::internal::{Copied, ExistingTable, LOADED_AT, RowSet, SEQUENCE_COL};
use millstream_doris_sink::{SinkError, TxnStatus};

use super::StepJob;
use crate::checkpoint::SwapProof;
use crate::checkpoint::new_table::FormerTarget;
use crate::clock::unix_seconds;
use crate::name::QualifiedName;
use crate::schema::hidden::has_column_name;
use crate::schema::shape::DELETED_AT;
use crate::sink::doris::copy::{ROWS_PER_COPY, reloaded};
use crate::sink::doris::dropped::obstacle;
use crate::sink::doris::empty::{OldTable, drop_older_scratch, give_dated_name, replace};
use crate::sink::doris::saved::unanswered::settle;
use crate::sink::removal::{Archive, Permit, Reason, grant};
use crate::topology::Outcome;
use crate::topology::names::{dropped_name, scratch_tag, tagged_name};

impl StepJob {
    /// Returns `None` while the last load of the former target is not visible.
    pub(super) async fn fill(
        &self,
        from: &FormerTarget,
        is_renamed: bool,
        renumbered: Option<i64>,
    ) -> Result<Option<Outcome>, SinkError> {
        let QualifiedName { database, table } = &from.sink;
        if !self.is_visible(from).await? {
            return Ok(None);
        }
        if from.sink == self.destination.name {
            return Ok(Some(Outcome::Done));
        }

        settle(&self.client, database, table).await?;
        let Some(former) = self.client.catalog().describe_table(database, table).await? else {
            return self.confirm_taken(from, is_renamed).await.map(Some);
        };
        if renumbered.is_some() || self.change.proof.is_none() && !self.may_take_table(from, is_renamed).await? {
            return self.copy_former(from, &former, is_renamed, renumbered).await.map(Some);
        }
        if self.change.proof.is_none() {
            let new = self.last_partition_id(table).await?;
            return Ok(Some(Outcome::Identified(SwapProof::Partitions { old: None, new })));
        }

        // The table that it replaces was created for this step, and is empty.
        let Some(permit) = grant(Reason::ReadAgain, Archive::NONE).and_then(Permit::full) else {
            return Ok(Some(Outcome::denied()));
        };
        let own = QualifiedName::new(database, &self.plan.table);
        replace(&self.client, &own, table, OldTable::Dropped(permit)).await?;
        self.confirm_taken(from, is_renamed).await.map(Some)
    }

    async fn is_visible(&self, from: &FormerTarget) -> Result<bool, SinkError> {
        let Some(label) = from.last_load.as_ref().and_then(|label| label.parse().ok()) else { return Ok(true) };
        Ok(self.client.label_status(&from.sink.database, label).await? != TxnStatus::Committed)
    }

    /// Compares the live rows of the target with those of a `shadow` table. Returns `None` while they are not visible.
    pub(super) async fn compare_with(&self, shadow: &FormerTarget) -> Result<Option<Outcome>, SinkError> {
        if !self.is_visible(shadow).await? {
            return Ok(None);
        }
        let Some(work) = self.client.catalog().describe_table(&shadow.sink.database, &shadow.sink.table).await? else {
            return Ok(Some(Outcome::Differs));
        };

        let is_live = format!("{DELETED_AT} IS NULL");
        let mut names = Vec::from_iter(work.columns.iter().map(|column| column.name.clone()));
        names.retain(|name| name != DELETED_AT && name != LOADED_AT);

        let mut sums = Vec::new();
        for table in [&*self.plan.table, &*shadow.sink.table] {
            let has_marks = self.columns_of(table).await?.iter().any(|column| column.name == DELETED_AT);
            let rows = RowSet::new((&self.plan.database, table), shadow.mode, None);
            sums.push(
                self.client.sql().checksum(if has_marks { rows.matching(&is_live) } else { rows }, &names).await?,
            );
        }
        Ok(Some(if sums.first() == sums.last() { Outcome::Done } else { Outcome::Differs }))
    }

    /// Whether the former table itself can become the one that loads go into.
    async fn may_take_table(&self, from: &FormerTarget, is_renamed: bool) -> Result<bool, SinkError> {
        let has_begun_copy = self.change.carried.is_some() || !self.change.copied_key.is_empty();
        // Readers of this name have not seen the rows, so those need a new load time.
        let has_load_time = self.plan.columns.iter().any(|column| column.name == LOADED_AT);
        if from.stays || *from.sink.database != self.plan.database || has_begun_copy || has_load_time {
            return Ok(false);
        }
        let catalog = self.client.catalog();
        Ok(!self.client.sql().has_any(self.rows()).await?
            && (is_renamed || catalog.are_alike(&self.plan.database, &from.sink.table, &self.plan.table).await?))
    }

    /// Checks that the former table, which has lost its name, is the target's now.
    async fn confirm_taken(&self, from: &FormerTarget, is_renamed: bool) -> Result<Outcome, SinkError> {
        let Some(SwapProof::Partitions { new, .. }) = self.change.proof else { return Ok(Outcome::NeedsRefill) };
        let partitions = self.client.catalog().partition_versions(&self.plan.database, &self.plan.table).await?;
        if new.is_some_and(|id| partitions.iter().flatten().all(|partition| partition.id != id)) {
            return Ok(Outcome::NeedsRefill);
        }

        if is_renamed {
            let dropped = QualifiedName::new(&from.sink.database, &dropped_name(&from.sink.table));
            give_dated_name(&self.client, &dropped, &dropped_name(&self.plan.table)).await?;
        }
        Ok(Outcome::Done)
    }

    /// Copies the next part of the rows. After the last one, checks that they are all there.
    async fn copy_former(
        &self,
        from: &FormerTarget,
        former: &ExistingTable,
        is_renamed: bool,
        renumbered: Option<i64>,
    ) -> Result<Outcome, SinkError> {
        let own = Vec::from_iter(self.columns_of(&self.plan.table).await?.into_iter().map(|column| column.name));
        let kept = self.kept();
        // A renamed table in another database has yet to get the columns that only Doris has.
        if let Some(column) =
            former.columns.iter().find(|it| !has_column_name(&it.name, &own) && has_column_name(&it.name, &kept))
            && is_renamed
        {
            let add =
                crate::checkpoint::Step::Add { name: column.name.clone(), ty: column.type_text.clone(), default: None };
            self.alter(&add).await?;
            return Ok(Outcome::CopiedRange(Vec::new()));
        }
        if self.change.copied_key.is_empty() && obstacle(&self.client, &from.sink).await?.is_some() {
            return Ok(Outcome::NeedsRefill);
        }

        let is_live = format!("{DELETED_AT} IS NULL");
        let has_marks = renumbered.is_some() && former.columns.iter().any(|column| column.name == DELETED_AT);
        let rows = RowSet::new(from.sink.parts(), from.mode, None);
        let rows = if has_marks { rows.matching(&is_live) } else { rows };

        let number = renumbered.map(|number| number.to_string());
        let shared = Vec::from_iter(former.columns.iter().filter(|it| has_column_name(&it.name, &own)).cloned());
        let mut values = reloaded(&shared, None);
        values.extend(number.as_deref().map(|number| (SEQUENCE_COL, Copied::Computed(number))));
        let into = (&*self.plan.database, &*self.plan.table);
        let sql = self.client.sql();

        if from.mode.is_history() {
            let rows = rows.after(self.change.carried);
            let last = sql.last_of_batch(rows, ROWS_PER_COPY).await?;
            sql.copy_into(rows.up_to(last), into, &values).await?;
            if let Some(last) = last {
                return Ok(Outcome::Carried(last));
            }
        } else {
            let range = sql.key_range(rows, &former.columns, &self.change.copied_key, ROWS_PER_COPY).await?;
            sql.copy_into(rows.within(range.condition.as_deref()), into, &values).await?;
            if let Some(end) = range.end {
                return Ok(Outcome::CopiedRange(end));
            }
        }

        let is_complete = sql.count_all(self.rows()).await? >= sql.count_all(rows).await?;
        Ok(if is_complete { Outcome::Done } else { Outcome::NeedsRefill })
    }

    /// Gives a former table whose rows were copied a dated name. Only the newest one of each name stays.
    pub(super) async fn retire(&self, table: &QualifiedName) -> Result<Outcome, SinkError> {
        let Some(dated) = &self.change.keep_as else {
            let exists = self.client.catalog().describe_table(&table.database, &table.table).await?.is_some();
            let dated = tagged_name(&table.table, unix_seconds(), &scratch_tag(&table.table));
            return Ok(if exists { Outcome::SavesIn(dated) } else { Outcome::Done });
        };

        give_dated_name(&self.client, table, dated).await?;
        drop_older_scratch(&self.client, table, dated).await?;
        Ok(Outcome::Done)
    }
}
