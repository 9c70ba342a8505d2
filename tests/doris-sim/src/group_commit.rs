//! Group commit: the loads of one table on one BE share a transaction, which stays in PREPARE until its interval ends.
//!
//! Asynchronous loads are also in the BE's write-ahead log (WAL). If the transaction fails, the BE replays them later under
//! the same label, so ABORTED and UNKNOWN do not mean that their rows will never appear.

use crate::loads::NewLoad;
use crate::row::Batch;
use crate::table::Schema;
use crate::txn::{Begin, Selector, TxnState};
use crate::txn_messages::{LoadRefused, Wording};
use crate::world::{Db, World};
use std::sync::{Arc, OnceLock};

/// `group_commit_replay_wal_retry_interval_seconds`, in milliseconds.
const REPLAY_MS: i64 = 5000;
/// The default of `group_commit_data_bytes`.
const DATA_BYTES: u64 = 128 << 20;

/// A load that joins a group.
#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) rows: Batch,
    pub(crate) bytes: u64,
    pub(crate) is_async: bool,
    /// The error that its rows will cause in the tablet writer. It fails the whole group.
    pub(crate) error: Option<String>,
    /// Milliseconds between the commit and its publication.
    pub(crate) publish_delay: i64,
}

/// The transaction and outcome of a group commit, shared by the loads in the group.
#[derive(Debug)]
pub(crate) struct Receipt {
    pub(crate) txn: Begin,
    /// Set when the first attempt to commit has ended.
    pub(crate) outcome: OnceLock<Result<(), String>>,
}

/// A group that is open, or waits to be replayed.
#[derive(Debug)]
pub(crate) struct Group {
    receipt: Arc<Receipt>,
    be: usize,
    wording: Wording,
    /// The table's schema when the transaction was planned.
    schema: Arc<Schema>,
    due_ms: i64,
    members: Vec<Member>,
}

impl Group {
    pub(crate) fn add(&mut self, member: Member, now: i64) -> Arc<Receipt> {
        self.members.push(member);
        let limit = self.schema.property("group_commit_data_bytes").and_then(|bytes| bytes.parse().ok());
        if self.members.iter().map(|member| member.bytes).sum::<u64>() >= limit.unwrap_or(DATA_BYTES) {
            self.due_ms = now;
        }
        self.receipt.clone()
    }

    pub(crate) fn release_publish(&mut self) {
        self.members.iter_mut().for_each(|member| member.publish_delay = 0);
    }
}

impl World {
    /// Returns the open group of a table on a BE. If there is none, `load` begins one.
    pub(crate) fn open_group(
        &mut self,
        (db, table): (&str, &str),
        be: usize,
        load: NewLoad<'_>,
        default_interval_ms: i64,
        now: i64,
    ) -> Result<&mut Group, LoadRefused> {
        let found = self.table(db, table).ok_or_else(|| LoadRefused::UnknownTable(table.to_owned()))?;
        let table_id = found.id;
        let open = self.dbs[db].groups.iter().position(|group| {
            (group.be, group.receipt.txn.table_id) == (be, table_id)
                && group.receipt.outcome.get().is_none()
                && group.schema.columns == found.schema.columns
                && self.txn(db, group.receipt.txn.id).is_none_or(|txn| !txn.coordinator_restarted)
        });
        let begun = open.is_none().then(|| self.begin(db, table, load, now)).transpose()?;
        let groups = &mut self.dbs.get_mut(db).ok_or_else(|| LoadRefused::UnknownDb(db.to_owned()))?.groups;
        let index = open.unwrap_or(groups.len());
        if let Some((id, schema)) = begun {
            let interval = schema.property("group_commit_interval_ms").and_then(|ms| ms.parse().ok());
            let due_ms = now.saturating_add(interval.unwrap_or(default_interval_ms));
            let receipt = Arc::new(Receipt { txn: load.transaction(id, table, table_id), outcome: OnceLock::new() });
            groups.push(Group { receipt, be, wording: load.wording, schema, due_ms, members: Vec::new() });
        }
        Ok(&mut groups[index])
    }
}

impl Db {
    /// Commits or replays the groups that are due.
    pub(crate) fn tick_groups(&mut self, now: i64, last_txn: &mut i64) {
        for mut group in std::mem::take(&mut self.groups) {
            if group.due_ms <= now && self.backends.is_alive(group.be) {
                let outcome = self.commit_group(&mut group, now, last_txn);
                if let Err(reason) = &outcome {
                    // Ignore errors: the FE may have aborted or purged the transaction already.
                    drop(self.txns.abort(&Selector::Label(group.receipt.txn.label.clone()), reason, now));
                }
                group.receipt.outcome.get_or_init(|| outcome);
                group.members.retain(|member| member.is_async);
                group.due_ms = now + REPLAY_MS;
            }
            if !group.members.is_empty() {
                self.groups.push(group);
            }
        }
    }

    /// Commits a group. Its loads stay in the group if they must be replayed from the WAL.
    fn commit_group(&mut self, group: &mut Group, now: i64, last_txn: &mut i64) -> Result<(), String> {
        let Begin { mut id, table_id, .. } = group.receipt.txn;
        let Some(schema) = self.table_by_id(table_id).map(|table| table.schema.clone()) else {
            group.members.clear();
            return Err(format!("table not found, tableId={table_id}"));
        };
        if group.receipt.outcome.get().is_some() {
            *last_txn += 1;
            (id, group.schema) = (*last_txn, schema.clone());
            self.txns
                .begin(Begin { id, ..group.receipt.txn.clone() }, now)
                .map_err(|_| "the replay could not begin")?;
        }
        if self.txns.txn(id).is_none_or(|txn| txn.state != TxnState::Prepare) {
            // For `sync_mode` loads, the BE reports only whether the rows were written, not whether the FE committed
            // them.
            group.receipt.outcome.get_or_init(|| Ok(()));
            return Err(format!("transaction [{id}] not found."));
        }
        for member in &mut group.members {
            member.error.clone().map_or(Ok(()), Err)?;
            self.write(&schema.name, id, &member.rows).map_err(|error| group.wording.failed(&error).text)?;
            // All rows go to the partitions in the group's plan, even if TRUNCATE has replaced them since.
            if let Some(planned) = &mut member.rows.planned_for {
                Arc::make_mut(planned).truncated = group.schema.truncated;
            }
        }
        let delay = group.members.iter().map(|member| member.publish_delay).max().unwrap_or(0);
        let rows = group.members.drain(..).map(|member| (table_id, Arc::new(member.rows))).collect();
        self.txns.finish_sql(id, rows, now).map_err(|error| group.wording.failed(&error).text)?;
        self.txns.publish_at(id, now.saturating_add(delay));
        Ok(())
    }
}
