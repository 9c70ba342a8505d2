//! Finishes a rebuild by replacing the old table with the new one. Data that exists only in the old table is copied
//! first, or else the old table is kept under another name.

use millstream_doris_sink::internal::{Copied, ExistingTable, ROW_ID, RowSet, SEQUENCE_COL, StaleRows};
use millstream_doris_sink::{DorisClient, Mode, SinkError};

use super::{StepJob, kept_table};
use crate::checkpoint::{Altering, SwapProof};
use crate::error::chain;
use crate::name::QualifiedName;
use crate::schema::hidden::has_column_name;
use crate::schema::shape::DELETED_AT;
use crate::sink::doris::copy::reloaded;
use crate::sink::doris::empty::{OldTable, replace};
use crate::sink::evolve::fit::{ExtraColumns, unfit_rows};
use crate::sink::removal::{Archive, Permit, Reason, grant};
use crate::topology::Outcome;

/// Whether the new table of a `swap`, which no longer has its own name, has that of the target.
pub(crate) async fn is_swapped(
    client: &DorisClient,
    target: &QualifiedName,
    swap: &Altering,
) -> Result<bool, SinkError> {
    let Some(partitions) = client.catalog().partition_versions(&target.database, &target.table).await? else {
        return Ok(false);
    };
    let has = |id| partitions.iter().any(|partition| partition.id == id);
    Ok(match swap.proof {
        None => true,
        Some(SwapProof::NotBegun) => false,
        Some(SwapProof::Partitions { old, new }) => !old.is_some_and(has) && new.is_none_or(has),
    })
}

impl StepJob {
    /// The ID of the partition that a retention drops last.
    pub(super) async fn last_partition_id(&self, table: &str) -> Result<Option<u64>, SinkError> {
        let partitions =
            self.client.catalog().partition_versions(&self.plan.database, table).await?.unwrap_or_default();
        Ok(partitions.iter().max_by_key(|partition| &partition.name).map(|partition| partition.id))
    }

    pub(super) async fn identify(&self, old: &str, new: &str) -> Result<Outcome, SinkError> {
        Ok(Outcome::Identified(SwapProof::Partitions {
            old: self.last_partition_id(old).await?,
            new: self.last_partition_id(new).await?,
        }))
    }

    pub(super) async fn replace(&self) -> Result<Outcome, SinkError> {
        let client = &self.client;
        let database = &self.plan.database;
        self.restore_new_name().await?;
        if let Some(new) = client.catalog().describe_table(database, &self.plan.table).await?
            && let Some(unfinished) = self.swap(&new).await?
        {
            return Ok(unfinished);
        }

        if !is_swapped(client, &self.destination.name, &self.change).await? {
            return Ok(Outcome::NewTableLost(kept_table(client, database, &self.change).await?));
        }

        let names = self.columns_of(&self.destination.name.table).await?.into_iter().map(|column| column.name);
        let extra = names
            .filter(|name| !self.plan.columns.iter().any(|planned| planned.name.eq_ignore_ascii_case(name)))
            .collect();
        Ok(Outcome::Swapped { extra, old: kept_table(client, database, &self.change).await? })
    }

    /// Whether the new table has exactly the keys of the `old` one, as after a dump was imported again.
    async fn has_same_keys(&self, old: &ExistingTable, rows: RowSet<'_>) -> Result<bool, SinkError> {
        Ok(self.plan.keys().map(|key| &key.name).eq(&old.keys)
            && self.client.sql().checksum(rows, &old.keys).await?
                == self.client.sql().checksum(self.rows(), &old.keys).await?)
    }

    /// Whether an old upsert table has rows that are not known to come from the present source table.
    async fn has_foreign_rows(&self, old: &ExistingTable) -> Result<bool, SinkError> {
        let rows = RowSet::new((&self.plan.database, &self.destination.name.table), self.plan.mode, None);
        let is_kept = self.target_notes().is_unprepared
            || self.target_notes().is_of_dropped_table && !self.has_same_keys(old, rows).await?;
        if self.target_notes().awaits_replacement || is_kept || old.sequence_type.is_none() {
            return self.client.sql().has_any(rows).await;
        }

        self.has_rows_of_others(rows).await
    }

    /// Whether someone else has written to the old table since the pipeline's last change.
    async fn has_rows_of_others(&self, rows: RowSet<'_>) -> Result<bool, SinkError> {
        let last = self.destination.rebuild.as_ref().and_then(|rebuild| rebuild.last_own);
        Ok(last.is_some() && self.client.sql().has_any(rows.after(last)).await?)
    }

    /// Whether the old table is a stand-in history with only the rows of a table that was reloaded since.
    async fn is_reloaded_history(&self) -> Result<bool, SinkError> {
        let name = &self.destination.name;
        let may_be_foreign = self.target_notes().awaits_replacement || self.target_notes().is_unprepared;
        // The user may have asked for the history since its rebuild began.
        let is_requested = self.target_notes().is_requested_history;
        if !self.target_notes().is_reloaded_history || may_be_foreign || is_requested {
            return Ok(false);
        }

        let rows = RowSet::new((&self.plan.database, &name.table), Mode::Append, None);
        Ok(!self.has_rows_of_others(rows).await?)
    }

    async fn can_copy_kept_rows(&self, old: &ExistingTable, new: &ExistingTable) -> Result<bool, SinkError> {
        let Some(unfit) = unfit_rows(old, new, &self.notes) else { return Ok(false) };
        let rows = RowSet::new((&self.plan.database, &self.destination.name.table), self.plan.mode, None);
        Ok(unfit.is_empty()
            || self.change.carried.is_some()
            || !self.change.copied_key.is_empty()
            || !self.client.sql().has_any(rows.matching(&unfit.join(" OR "))).await?)
    }

    /// Copies the next batch of rows that `permit` preserves into the new table. Rows from the new snapshot have higher
    /// sequence numbers, so they are not overwritten.
    async fn copy_kept_rows(&self, old: &ExistingTable, permit: Permit<'_>) -> Result<Option<Outcome>, SinkError> {
        let rows = RowSet::new((&self.plan.database, &self.destination.name.table), self.plan.mode, None)
            .after(self.change.carried);

        let is_kept = format!("{DELETED_AT} IS NOT NULL OR {SEQUENCE_COL} <= {}", permit.spared().unwrap_or(-1));
        let fed_from = self.destination.rebuild.as_ref().and_then(|rebuild| rebuild.fed_from);
        // The new table has all later changes. Copies of those would tie with them, and mark rows that still exist. But a
        // TRUNCATE has marked only the rows that the new table had by then.
        let is_missing = fed_from.map(|first| format!("{SEQUENCE_COL} < {first} OR {DELETED_AT} IS NOT NULL"));

        let (rows, changed) = match permit.rows() {
            StaleRows::Mark { column, value } => {
                (is_missing.as_ref().map_or(rows, |it| rows.matching(it)), Some((column, Copied::OrElse(value))))
            }
            StaleRows::Delete => (rows.up_to(permit.spared()), None),
            _ => (rows.matching(&is_kept), None),
        };
        self.copy_part(rows, &old.columns, &self.plan.table, &reloaded(&old.columns, changed)).await
    }

    /// Replaces the old table with the new one. Returns `None` on completion, or else the progress or obstacle.
    async fn swap(&self, new: &ExistingTable) -> Result<Option<Outcome>, SinkError> {
        let client = &self.client;
        let database = &*self.plan.database;
        let visible = &*self.destination.name.table;

        if self.change.proof == Some(SwapProof::NotBegun) {
            return self.identify(visible, &self.plan.table).await.map(Some);
        }

        let mut archive = Archive::NONE;
        let mut has_own_values = false;
        let mut saved_columns = None;
        let has_moved = self.change.has_moved_rows;
        let has_copied = self.change.carried.is_some() || !self.change.copied_key.is_empty();
        if !has_moved && !has_copied && Box::pin(self.move_missing_rows(new)).await? {
            return Ok(Some(Outcome::MovedRows));
        }
        if let Some(old) = client.catalog().describe_table(database, visible).await? {
            let extra = ExtraColumns::of(&old.columns, &self.plan, &self.notes, &self.destination.name);
            // A user may have added a column while the new table was filled.
            let added =
                Vec::from_iter(extra.own.iter().filter(|name| new.columns.iter().all(|c| c.name != **name)).cloned());
            if !added.is_empty() && !self.is_requested() {
                return Ok(Some(Outcome::WouldLose(added)));
            }

            archive = self.archive(&old.columns);
            if has_moved {
                archive = Archive { kept_up_to: self.notes.kept_up_to(), has_gap: self.has_gap(), ..archive };
            }
            archive.has_gap |= self.destination.rebuild.as_ref().is_none_or(|rebuild| rebuild.has_gap);
            // Without a source key, a copied row would not be overwritten by the same row of the new snapshot.
            archive.has_gap |= old.keys.iter().chain(&new.keys).any(|key| key == ROW_ID);
            archive.is_foreign = !archive.is_history && self.has_foreign_rows(&old).await?;
            if archive.is_history && self.is_reloaded_history().await? {
                archive = Archive::NONE;
            }

            let mut carried = extra.carried();
            carried.retain(|name| name != DELETED_AT);
            // Kept rows still need their values.
            if grant(Reason::ReadAgain, archive).and_then(Permit::full).is_some() {
                let reloaded = self.target_notes().reloaded_columns.as_deref().unwrap_or_default();
                carried.retain(|name| !has_column_name(name, reloaded));
            }

            // A dated table with these columns is enough, unless the whole table is needed.
            let mut saved = self.saved_at_swap(&extra);
            saved.retain(|name| carried.contains(name));
            carried.retain(|name| !saved.contains(name));
            let dropped = self.saved_at_swap(&extra);
            let whole = old;
            let mut old = whole.clone();
            old.columns.retain(|column| column.key || !dropped.contains(&column.name));

            let reuses_name = self.plan.columns.iter().any(|column| has_column_name(&column.name, &carried));
            if let Some(permit) = grant(Reason::ReadAgain, archive).filter(|permit| permit.full().is_none())
                && !reuses_name
                && self.can_copy_kept_rows(&old, new).await?
            {
                match self.copy_kept_rows(&old, permit).await {
                    Ok(Some(progress)) => return Ok(Some(progress)),
                    Ok(None) => archive = Archive::NONE,
                    Err(e) if e.is_retryable() => return Err(e),
                    Err(e) => tracing::warn!(
                        reason = chain(&e),
                        "cannot copy the rows that only Doris has into the rebuilt table"
                    ),
                }
            }

            has_own_values = !archive.is_history && client.sql().has_values(database, visible, &carried).await?;
            if self.target_notes().has_doubted_rows && !has_own_values {
                let rows = RowSet::new((database, visible), self.plan.mode, None);
                has_own_values = client.sql().has_any(rows).await? && !self.has_same_keys(&old, rows).await?;
            }
            saved_columns = Some((whole, saved));
        }

        let old = match (self.permit(Reason::ReadAgain, archive).and_then(Permit::full), &self.change.keep_as) {
            (None, Some(dated)) => OldTable::KeptAs(dated),
            (_, Some(dated)) if has_own_values => OldTable::KeptAs(dated),
            (Some(permit), _) => OldTable::Dropped(permit),
            (None, None) => return Ok(Some(Outcome::denied())),
        };
        if let (OldTable::Dropped(_), Some((table, columns))) = (old, &saved_columns) {
            Box::pin(self.save_old_columns(table, columns)).await?;
        }

        self.supersede_earlier_attempts(has_moved).await?;
        replace(client, &QualifiedName::new(database, visible), &self.plan.table, old).await?;
        Ok(None)
    }
}
