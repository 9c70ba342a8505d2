//! Handles the work tables that a rebuild has left behind by starting again.
//!
//! While the old table is frozen, they have the only copy in Doris of the changes since then. They stay until the swap if
//! the source can remove such rows without row events.

use millstream_doris_sink::SinkError;
use millstream_doris_sink::internal::RowSet;

use super::StepJob;
use crate::checkpoint::SwapProof;
use crate::name::QualifiedName;
use crate::schema::shape::DELETED_AT;
use crate::sink::doris::empty::{drop_if_allowed, supersede, sweep};
use crate::sink::removal::{Archive, FullPermit, Permit, Reason, grant};

fn permit() -> Option<FullPermit> {
    grant(Reason::ReadAgain, Archive::NONE).and_then(Permit::full)
}

impl StepJob {
    /// Oldest first.
    pub(super) fn earlier_attempts(&self) -> impl Iterator<Item = &QualifiedName> {
        self.destination.rebuild.iter().flat_map(|rebuild| &rebuild.earlier).map(|leftover| &leftover.table)
    }

    fn key_log_name(&self) -> Option<QualifiedName> {
        Some(QualifiedName::new(&self.plan.database, &self.key_log()?.table))
    }

    /// Frees their space early, if the table has neither partitions nor marks.
    pub(super) async fn drop_unneeded_attempts(&self) -> Result<(), SinkError> {
        let is_needed = self.notes.partitions.is_some() || !self.notes.keeps_no_rows(self.plan.mode);
        let Some(permit) = permit() else { return Ok(()) };
        if !is_needed {
            for table in self.earlier_attempts() {
                drop_if_allowed(&self.client, table, permit).await?;
            }
        }
        Ok(())
    }

    /// Applies a TRUNCATE to them, if `keep_deleted` keeps its rows.
    pub(super) async fn mark_earlier_attempts(&self) -> Result<(), SinkError> {
        for table in self.earlier_attempts() {
            let archive = self.archive(&self.columns_of(&table.table).await?);
            let marks = Archive { has_marks: true, mark: archive.mark, ..Archive::NONE };
            if let (Some(_), Some(permit)) = (archive.mark, grant(Reason::RemovedInSource, marks)) {
                sweep(&self.client, RowSet::new(table.parts(), self.plan.mode, None), permit).await?;
            }
        }
        Ok(())
    }

    /// Removes them and the key log before the swap. One that may have rows which exist nowhere else stays, and gets a dated name later.
    pub(super) async fn supersede_earlier_attempts(&self, has_moved_rows: bool) -> Result<(), SinkError> {
        let Some(permit) = permit() else { return Ok(()) };
        if let Some(log) = self.key_log_name() {
            supersede(&self.client, &log, &self.plan.table, permit).await?;
        }
        if self.target_notes().missed_drop().is_some() && !has_moved_rows || self.notes.keeps_rows {
            return Ok(());
        }

        let is_marked = format!("{DELETED_AT} IS NOT NULL");
        for table in self.earlier_attempts() {
            let marked = RowSet::new(table.parts(), self.plan.mode, None).matching(&is_marked);
            let has_marks = self.archive(&self.columns_of(&table.table).await?).has_marks;
            if !(has_marks && self.client.sql().has_any(marked).await?) {
                supersede(&self.client, table, &self.plan.table, permit).await?;
            }
        }
        Ok(())
    }

    /// Finishes that removal if it was interrupted while the new table had the name of an earlier one.
    pub(super) async fn restore_new_name(&self) -> Result<(), SinkError> {
        let Some(SwapProof::Partitions { new: new @ Some(_), .. }) = self.change.proof else { return Ok(()) };
        let Some(permit) = permit() else { return Ok(()) };
        for table in self.earlier_attempts().chain(&self.key_log_name()) {
            if self.last_partition_id(&table.table).await? == new {
                supersede(&self.client, table, &self.plan.table, permit).await?;
            }
        }
        Ok(())
    }
}
