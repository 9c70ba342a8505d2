//! Executes the steps that remove rows. Rows that exist only in Doris but cannot stay in the target are first copied to
//! an archive table with a date in its name.

use millstream_doris_sink::internal::{APPEND_SEQ, ExistingColumn, Right, RowSet, Shard};
use millstream_doris_sink::{SinkError, TargetTable};

use super::StepJob;
use crate::checkpoint::{Step, Sweep, Trigger};
use crate::name::QualifiedName;
use crate::schema::shape::DELETED_AT;
use crate::sink::doris::copy::set_aside;
use crate::sink::doris::empty::{OldTable, empty, empty_for_snapshot, replace, sweep};
use crate::sink::doris::saved::unanswered::settle;
use crate::sink::evolve::fit::ExtraColumns;
use crate::sink::removal::{Archive, Permit, Reason, grant};
use crate::topology::Outcome;
use crate::topology::names::rebuild_name;

/// Sentinel values for the progress of a row copy: not started, and complete.
const NOT_COPIED: i64 = -1;
const COPIED: i64 = i64::MAX;

impl StepJob {
    /// Determines which rows exist only in Doris, for a table with these columns.
    pub(super) fn archive(&self, columns: &[ExistingColumn]) -> Archive<'_> {
        let has_marks = columns.iter().any(|column| column.name == DELETED_AT);
        let has_dropped_rows = self.target_notes().missed_drop().is_some();
        Archive {
            is_history: columns.iter().any(|column| column.name == APPEND_SEQ) || self.plan.mode.is_history(),
            has_marks,
            mark: self.mark.as_deref().filter(|_| has_marks),
            kept_up_to: if has_dropped_rows { Some(i64::MAX) } else { self.notes.kept_up_to() },
            has_gap: has_dropped_rows || self.has_gap(),
            is_foreign: self.target_notes().has_earlier_shard_rows
                || self.target_notes().is_of_dropped_table
                || self.target_notes().has_doubted_rows && self.destination.shard.is_some(),
            // Before a full table scan, existing rows also count as outdated: their sequence numbers could be higher
            // than those of the scanned rows.
            is_outdated: self.target_notes().is_outdated || self.next_scan_row.is_some(),
        }
    }

    /// The permit to remove rows of this target.
    pub(super) fn permit<'a>(&self, reason: Reason, archive: Archive<'a>) -> Option<Permit<'a>> {
        Some(grant(reason, archive)?.erasing(self.has_clear_text))
    }

    pub(super) fn has_gap(&self) -> bool {
        self.destination.sweep.is_some_and(|sweep| sweep.has_gap)
            || self.target_notes().gap.is_some()
            || self.target_notes().comparison.has_extra_rows()
    }

    pub(super) async fn remove(&self, step: &Step) -> Result<Outcome, SinkError> {
        // The rows of a late load must be there when this decides which rows to keep.
        settle(&self.client, &self.plan.database, &self.plan.table).await?;

        let reason = match (step, self.destination.sweep) {
            (Step::Empty, _) => Reason::RemovedInSource,
            (Step::Reset, _) if self.change.trigger == Trigger::Truncate => Reason::Requested,
            (Step::Sweep, Some(Sweep { reshaped: true, missed_deletes: false, .. })) => Reason::Reshaped,
            (Step::Sweep, None) => return Ok(Outcome::Done),
            _ => Reason::ReadAgain,
        };

        let rows = self.rows().up_to(self.destination.sweep.filter(|_| *step == Step::Sweep).map(|sweep| sweep.up_to));
        if *step == Step::Sweep && self.needs_marks() && self.target_notes().missed_drop().is_some() {
            return Ok(Outcome::NeedsMarks);
        }
        let has_moved = *step == Step::Sweep && Box::pin(self.move_stale_rows(rows)).await?;
        if *step == Step::Empty {
            self.mark_earlier_attempts().await?;
        }

        let mut archive = match step {
            // These rows come from an interrupted full table scan, so none needs to be preserved.
            Step::Clear => Archive::NONE,
            _ => self.archive(&self.columns_of(&self.plan.table).await?),
        };
        if has_moved {
            archive = Archive { kept_up_to: self.notes.kept_up_to(), has_gap: self.has_gap(), ..archive };
        }

        let former = if matches!(step, Step::Sweep | Step::Reset) { self.former_shard().await? } else { None };
        archive.is_outdated |= former.is_some();
        let rows = former.unwrap_or(rows);

        if grant(reason, archive).is_none() {
            let needs_all_rows = archive.is_history || archive.has_marks || archive.is_foreign;
            let rows = rows.up_to(if needs_all_rows { None } else { archive.kept_up_to });
            match (&self.change.keep_as, self.change.carried) {
                (None, _) if self.client.sql().has_any(rows).await? => return Ok(Outcome::NeedsDatedTable),
                (None, _) | (_, Some(COPIED)) => archive = Archive::NONE,
                (Some(dated), copied) => {
                    let progress = set_aside(&self.client, rows.after(copied), dated).await?;
                    return Ok(Outcome::Carried(progress.unwrap_or(COPIED)));
                }
            }
        }

        let Some(permit) = self.permit(reason, archive) else { return Ok(Outcome::denied()) };
        match (step, rows.shard) {
            _ if former.is_some() => {
                sweep(&self.client, rows, permit).await?;
                return Ok(Outcome::Carried(NOT_COPIED));
            }
            (Step::Empty, None) => empty(&self.client, rows.database, rows.table, permit).await?,
            (Step::Reset, None) => return self.reset(permit).await,
            (Step::Reset | Step::Clear, _) => return self.clear(permit).await,
            _ => {
                let shard = rows.shard;
                let rows = sweep(&self.client, rows, permit).await?;
                tracing::info!(table = %self.destination.name, shard, rows, "resync done: the stale rows are removed");
            }
        }
        Ok(Outcome::Done)
    }

    /// The rows that the table still has under an earlier shard name.
    async fn former_shard(&self) -> Result<Option<RowSet<'_>>, SinkError> {
        let own = self.rows();
        for name in &self.target_notes().former_shards {
            let rows = RowSet::new((own.database, own.table), own.mode, Some(name));
            if rows.shard != own.shard && self.client.sql().has_any(rows).await? {
                return Ok(Some(rows));
            }
        }
        Ok(None)
    }

    async fn reset(&self, permit: Permit<'_>) -> Result<Outcome, SinkError> {
        let client = &self.client;
        let TargetTable { database, table, .. } = &self.plan;
        let Some(found) = client.catalog().find_table(database, table).await? else {
            self.create_plain(&self.plan).await?;
            tracing::info!(table = %self.destination.name, "created");
            return Ok(Outcome::Done);
        };

        let ExtraColumns { kept, superseded, own } =
            ExtraColumns::of(&found.table.columns, &self.plan, &self.notes, &self.destination.name);
        let mut differences = self.plan.compare_found(&found);
        let former = [kept, superseded].concat();
        if !former.is_empty()
            && client.checks().missing_grant(database, &[Right::Create, Right::Alter]).await?.is_none()
        {
            differences.push(format!("columns dropped in the source or excluded: {}", former.join(", ")));
        }

        if differences.is_empty() {
            return self.clear(permit).await;
        }
        let Some(full) = permit.full() else { return self.clear(permit).await };

        let replacement =
            TargetTable { table: rebuild_name(self.pipeline, table, &mut fastrand::Rng::new()), ..self.plan.clone() };
        self.create_replacement(&found.table, &replacement, &ExtraColumns { own, ..ExtraColumns::default() }).await?;
        replace(client, &QualifiedName::new(database, table), &replacement.table, OldTable::Dropped(full)).await?;
        tracing::info!(table = %self.destination.name, reason = differences.first(), "emptied and recreated the table");
        Ok(Outcome::Done)
    }

    async fn clear(&self, permit: Permit<'_>) -> Result<Outcome, SinkError> {
        let client = &self.client;
        let rows @ RowSet { database, table, mode, shard, .. } = self.rows();

        if let Some(ranges) = &self.present_rows {
            for (first, last) in ranges {
                sweep(client, rows.after(first.checked_sub(1)).up_to(Some(*last)), permit).await?;
            }
            tracing::info!(
                table = %self.destination.name,
                "emptied the table, except for the history of the earlier table with the same name"
            );
            return Ok(Outcome::Done);
        }

        if let Some(name) = shard {
            let last = client.sql().max_shard_sequence(Shard::new((database, table), name), mode).await?;
            // A sweep up to this sequence number would also hide or remove the rows of the coming full table scan.
            if self.next_scan_row.is_some() && self.next_scan_row <= last {
                return Ok(Outcome::NeedsRestart);
            }
            sweep(client, rows.up_to(last), permit).await?;
        } else {
            empty_for_snapshot(client, database, table, permit).await?;
        }
        tracing::info!(table = %self.destination.name, shard, "emptied");
        Ok(Outcome::Done)
    }
}
