//! Finds the rows of a dropped partition that no condition selects: they are missing from a new snapshot.

use millstream_doris_sink::SinkError;
use millstream_doris_sink::internal::{ExistingTable, ROW_ID, RowSet};

use super::StepJob;
use super::dropped::prints_alike;
use super::key_log::FoundLog;
use crate::checkpoint::KeyLogState;
use crate::config::Drops;
use crate::error::chain;
use crate::sink::doris::copy::ROWS_PER_COPY;
use crate::sink::doris::dropped::{DroppedRows, add_marks, key_hash};

/// Whether a row has the same [`key_hash`] in both tables.
fn has_same_keys(old: &ExistingTable, new: &ExistingTable) -> bool {
    old.keys == new.keys && old.keys.iter().all(|key| key != ROW_ID && prints_alike(old, new, key))
}

impl StepJob {
    /// Turns a permanent error into `false`. The caller then keeps the rows in a dated table.
    fn or_dated_table(&self, moved: Result<bool, SinkError>) -> Result<bool, SinkError> {
        match moved {
            Err(e) if !e.is_retryable() && !e.is_auth() => {
                let reason = chain(&e);
                tracing::warn!(table = %self.destination.name, reason, "cannot move dropped rows; using a dated table");
                Ok(false)
            }
            other => other,
        }
    }

    /// After a missed drop, takes out the `stale` rows of a sweep. Returns whether it has.
    pub(super) async fn move_stale_rows(&self, stale: RowSet<'_>) -> Result<bool, SinkError> {
        let notes = self.target_notes();
        let Some(marker) = notes.missed_drop() else { return Ok(false) };
        let is_foreign = notes.is_outdated || notes.is_taken_over() || notes.is_of_dropped_table;
        let Some(table) = self.describe(stale.table).await? else { return Ok(false) };
        if is_foreign || self.change.keep_as.is_some() {
            return Ok(false);
        }

        let rows = self.replicated_rows(stale.table).up_to(stale.up_to);
        self.or_dated_table(self.dropped_rows(marker).take_out(&table, rows, None).await.map(|_| true))
    }

    /// After a missed drop, takes the rows that the `new` table lacks out of the tables that it replaces. Returns
    /// whether it has.
    pub(super) async fn move_missing_rows(&self, new: &ExistingTable) -> Result<bool, SinkError> {
        let Some(marker) = self.target_notes().missed_drop() else { return Ok(false) };
        let notes = self.target_notes();
        if notes.is_outdated || notes.awaits_replacement || notes.is_unprepared || notes.is_of_dropped_table {
            return Ok(false);
        }

        let mut tables = Vec::new();
        for name in self.replaced_tables() {
            tables.extend(self.describe(name).await?.map(|table| (name, table)));
        }
        let compared = if self.is_exchanged() { self.compared_columns() } else { &[] };
        for (name, table) in &tables {
            let comparable = self.with_present_names(name, table);
            let is_renamed =
                |column: &String| prints_alike(table, new, column) && !prints_alike(&comparable, new, column);
            if table.sequence_type.is_none() || !has_same_keys(&comparable, new) || compared.iter().any(is_renamed) {
                return Ok(false);
            }
        }

        let log = self.find_key_log().await?;
        let needs_log = self.key_log().is_some() || !self.compared_columns().is_empty();
        if needs_log && !self.is_conclusive(log.as_ref(), &tables).await? {
            return Ok(false);
        }

        let was_fed = self.destination.rebuild.as_ref().is_some_and(|it| it.fed_from.is_some() && !it.has_gap);
        let mut dropped = self.dropped_rows(marker);
        dropped.may_be_deleted |= !was_fed && !log.as_ref().is_some_and(FoundLog::has_every_change);
        let moved = self.take_out_missing(&dropped, &tables, new, log.as_ref()).await;
        self.or_dated_table(moved.map(|()| true))
    }

    fn compared_columns(&self) -> &[String] {
        self.target_notes().dropped.as_ref().map_or(&[], |dropped| &dropped.compared)
    }

    fn is_exchanged(&self) -> bool {
        self.target_notes().dropped.as_ref().is_some_and(|dropped| dropped.is_exchanged)
    }

    /// Whether the key log tells which rows of the frozen `tables` were dropped.
    async fn is_conclusive(
        &self,
        log: Option<&FoundLog<'_>>,
        tables: &[(&str, ExistingTable)],
    ) -> Result<bool, SinkError> {
        if self.key_log().is_none_or(|log| log.state != KeyLogState::Complete) {
            return Ok(false);
        }

        for (name, table) in tables {
            let Some(changes) = log.and_then(|log| log.missed_by(name, table)) else { return Ok(false) };
            // Such a change can be one of the old row, or of a row with its key that the exchange has brought.
            if self.is_exchanged() && self.client.sql().has_any(changes.rows.matching("`_ms_op` <> 'c'")).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Works in ranges of keys, so that Doris joins only a bounded number of them.
    async fn take_out_missing(
        &self,
        dropped: &DroppedRows<'_>,
        tables: &[(&str, ExistingTable)],
        new: &ExistingTable,
        log: Option<&FoundLog<'_>>,
    ) -> Result<(), SinkError> {
        if dropped.drops == Drops::Keep {
            add_marks(&self.client, (&self.plan.database, &self.plan.table)).await?;
        }

        // Each table may have another row with the same key, since each further drop restarts the rebuild.
        let mut compared = self.compared_columns().to_vec();
        compared.retain(|column| tables.iter().all(|(_, table)| prints_alike(table, new, column)));
        let dropped = DroppedRows { compared: &compared, ..*dropped };
        let key = key_hash(&[&*new.keys, if self.is_exchanged() { &compared } else { &[] }].concat());

        for (name, table) in tables {
            let rows = self.replicated_rows(name);
            let changes = log.and_then(|log| log.missed_by(name, table));

            let mut after = Some(Vec::new());
            while let Some(last) = after {
                let range = self.client.sql().key_range(rows, &table.columns, &last, ROWS_PER_COPY).await?;
                let within = range.condition.as_deref();
                let mut is_missing = format!("{key} NOT IN (SELECT {key} FROM {})", self.rows().within(within).sql());
                if let Some(mut changes) = changes {
                    changes.rows = changes.rows.within(within);
                    dropped.take_out(table, rows.within(within), Some(&changes.is_inserted_first())).await?;
                    is_missing = format!("{is_missing} AND {}", changes.is_unchanged());
                }
                dropped.take_out(table, rows.within(within), Some(&is_missing)).await?;
                after = range.end;
            }
        }
        Ok(())
    }
}
