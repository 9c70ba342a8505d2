//! Passes the rows of parent tables to the tracker of foreign key cascades.

use millstream_binlog::event::RowsEvent;

use crate::cascades::Cascades;
use crate::checkpoint::DoubtCause;
use crate::delivery::TargetNo;
use crate::dispatch::{Dispatcher, Mapped};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::sink::index::TableIndex;
use crate::source::unwanted;
use crate::topology::TableEvent;

impl Dispatcher {
    pub(crate) const fn cascades(&self) -> &Cascades {
        &self.cascades
    }

    pub(crate) const fn cascades_mut(&mut self) -> &mut Cascades {
        &mut self.cascades
    }

    /// Looks up the index of a replicated table by the name that [`Cascades`] uses.
    pub(crate) fn find_table(&self, database: &str, table: &str) -> Option<TableIndex> {
        self.names.find(database, table)
    }

    /// Records that a table's quarantined upsert targets miss the upcoming repair of foreign key cascades. Cascaded
    /// changes are not in the binlog, so resuming cannot restore them.
    pub(crate) fn note_cascade_round(&mut self, table: &QualifiedName) {
        let stops = self.topology.find(table).into_iter().flat_map(|table| self.topology.resumable_of(table));
        let is_upsert =
            |no| self.topology.destination(no).is_ok_and(|destination| destination.mode.holds_current_rows());

        let missed = stops.filter(|stop| !stop.missed_cascades && is_upsert(stop.target));
        self.events.extend(missed.map(|stop| TableEvent::CascadesMissed(stop.target)));

        let new = self.topology.find(table).filter(|name| self.topology.next_new_table(name).is_some());
        self.events.extend(new.map(|name| TableEvent::NewTableDoubted(name.clone(), DoubtCause::Cascades)));
    }

    /// Puts the histories in doubt that have no witness while a round waits. Its snapshot can end before the round begins.
    pub(crate) fn note_waiting_round(&mut self, table: &QualifiedName) {
        // Rounds also read rows again for other reasons.
        if self.cascades.is_reread(table) && !self.cascades.is_child(table) {
            return;
        }
        let served = self.table_index(table).map(|index| self.witnessed_histories(index)).unwrap_or_default();
        self.note_missed_repair(table, served, DoubtCause::Cascades);
    }

    /// Has a mirror rebuilt, because a comparison has found a difference.
    pub(crate) fn note_mirror_differs(&mut self, no: TargetNo) {
        self.events.extend(Some(TableEvent::MirrorDiffers(no)));
    }

    #[inline]
    pub(super) fn note_cascades(&mut self, rows: &RowsEvent<'_>) -> Result<(), RunError> {
        self.cascades.count(Some(rows));
        if self.cascades.is_parent(rows.table_id) { self.parent_rows(rows) } else { Ok(()) }
    }

    fn parent_rows(&mut self, rows: &RowsEvent<'_>) -> Result<(), RunError> {
        let captured = match self.cursor.maps.get(&rows.table_id) {
            Some(Mapped::Captured { table, schema, .. }) => {
                Some((&**schema, self.tables.get(*table).and_then(|t| t.row_end)))
            }
            _ => None,
        };
        self.cascades.parent_rows(rows, captured).map_err(|e| self.decode_error(e))
    }

    /// Fails the captured tables that underlie a MERGE table, after a write to it. Returns whether the table is a MERGE
    /// table.
    pub(super) fn stop_members(&mut self, (database, table): (&str, &str)) -> bool {
        let members = self.cascades.members((database, table));
        for member in &members {
            let Some(index) = self.find_table(&member.database, &member.table).filter(|at| !self.has_passed(*at))
            else {
                continue;
            };
            let text = format!(
                "{member} may have been changed through the MERGE table {database}.{table}, and the binlog does not say \
                 which table gets such a change. Let the application write to {member} directly"
            );
            self.fail_table(index, StopReason::Statement, &text);
        }

        !members.is_empty()
    }

    /// Makes the cascade repair also remove duplicates from a target that retains rows which the source has dropped.
    ///
    /// Duplicates arise if Doris has extra key columns: a new row then does not overwrite a retained row with the same
    /// source key.
    pub(crate) fn watch_kept_keys(&mut self, no: TargetNo) {
        let Some(target) = self.target_by_number(no) else { return };
        if target.mapping.shape().is_none_or(|shape| shape.extra_key.is_empty()) {
            return;
        }

        if let Ok(name) = self.topology.source_of(no)
            && self.topology.source(name).is_ok_and(|source| source.notes.keeps_rows)
        {
            let is_read = !self.merge.is_live(target.group);
            self.cascades.watch_keys((&name.database, &name.table), is_read);
        }
    }

    /// Handles a large event of which the reader has kept only the start.
    pub(super) fn note_skipped(&mut self, head: &[u8]) -> Result<(), RunError> {
        let Some(table_id) = unwanted::table_id(head).filter(|_| self.cursor.is_main()) else { return Ok(()) };
        self.cascades.count(None);

        if self.cascades.is_parent(table_id) {
            // The table has become a foreign key parent, so its rows are needed. After a restart, the reader knows that
            // from the beginning and does not skip them.
            return Err(RunError::retryable(
                "a new foreign key needs rows that the binlog reader has skipped; reading them again",
            ));
        }
        Ok(())
    }
}
