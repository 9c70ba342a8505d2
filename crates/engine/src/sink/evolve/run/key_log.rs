//! Builds the conditions that look the rows of a frozen table up in the key log of its rebuild.

use millstream_doris_sink::internal::{APPEND_SEQ, ExistingTable, Meta, RowSet, quote_name};
use millstream_doris_sink::{Mode, SinkError};

use super::StepJob;
use super::dropped::prints_alike;
use crate::checkpoint::{KeyLog, KeyLogState};
use crate::sink::doris::dropped::key_hash;

/// Some of the changes in a key log.
#[derive(Clone, Copy)]
pub(super) struct Changes<'a> {
    pub(super) rows: RowSet<'a>,
    keys: &'a [String],
}

/// A key log that exists in Doris.
pub(super) struct FoundLog<'a> {
    stored: &'a KeyLog,
    database: &'a str,
    table: ExistingTable,
    keys: Vec<String>,
}

impl FoundLog<'_> {
    pub(super) fn has_every_change(&self) -> bool {
        !self.stored.has_gap && self.stored.state != KeyLogState::Incomplete
    }

    /// The changes that a frozen table has missed. `None` if it lacks the logged columns.
    pub(super) fn missed_by(&self, name: &str, frozen: &ExistingTable) -> Option<Changes<'_>> {
        let first = self.stored.frozen_at.get(name);
        let rows = RowSet::new((self.database, &self.stored.table), Mode::Append, None);
        let has_keys = self.keys.iter().all(|key| prints_alike(frozen, &self.table, key));
        has_keys.then(|| Changes { rows: rows.after(first.map(|it| it.saturating_sub(1))), keys: &self.keys })
    }
}

impl Changes<'_> {
    /// Selects the rows whose keys have not changed.
    pub(super) fn is_unchanged(&self) -> String {
        let key = key_hash(self.keys);
        format!("{key} NOT IN (SELECT {key} FROM {})", self.rows.sql())
    }

    /// Selects the rows whose keys were free before their first change.
    pub(super) fn is_inserted_first(&self) -> String {
        format!("{} IN ({})", key_hash(self.keys), self.keys_with("MIN", 'c'))
    }

    /// Selects the rows whose keys are in use after their last change, or have not changed.
    pub(super) fn is_not_deleted_last(&self) -> String {
        format!("{} NOT IN ({})", key_hash(self.keys), self.keys_with("MAX", 'd'))
    }

    /// A query for the keys whose first or last change, as the `aggregate` says, has this operation.
    fn keys_with(&self, aggregate: &str, op: char) -> String {
        let key = key_hash(self.keys);
        let columns = Vec::from_iter(self.keys.iter().map(|name| quote_name(name))).join(", ");
        let of_all = format!("{aggregate}({APPEND_SEQ}) AS _ms_all");
        let of_op = format!("{aggregate}(IF(`_ms_op` = '{op}', {APPEND_SEQ}, NULL)) AS _ms_some");
        let keys = format!("SELECT {columns}, {of_all}, {of_op} FROM {} GROUP BY {columns}", self.rows.sql());
        format!("SELECT {key} FROM ({keys}) t WHERE _ms_all = _ms_some")
    }
}

impl StepJob {
    pub(super) fn key_log(&self) -> Option<&KeyLog> {
        self.destination.rebuild.as_ref()?.key_log.as_ref()
    }

    pub(super) async fn find_key_log(&self) -> Result<Option<FoundLog<'_>>, SinkError> {
        let Some(stored) = self.key_log() else { return Ok(None) };
        let Some(table) = self.describe(&stored.table).await? else { return Ok(None) };

        let keys = table.columns.iter().skip(Meta::ALL.len()).map(|column| column.name.clone()).collect();
        Ok(Some(FoundLog { stored, database: &self.plan.database, table, keys }))
    }
}
