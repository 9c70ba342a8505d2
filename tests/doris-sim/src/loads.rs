//! The steps of loads and SQL transactions that involve both tables and the transaction manager.

use super::accounts::{Identity, On, Privileges};
use super::alter::not_normal;
use super::row::Batch;
use super::table::Schema;
use super::txn::{Begin, Selector, Step, Txn, TxnError, TxnState};
use super::txn_messages::{LoadRefused, TIMEOUTS, Wording};
use super::world::{Db, World};
use std::sync::Arc;

/// The parameters of a new load.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NewLoad<'a> {
    pub(crate) label: &'a str,
    pub(crate) two_phase: bool,
    pub(crate) coordinator: &'a str,
    pub(crate) timeout_ms: i64,
    /// The Doris release and deployment mode, which decide whether the label is valid.
    pub(crate) wording: Wording,
    /// A quota that `Fault::Quota` reports as exhausted.
    pub(crate) full: Option<Quota>,
}

impl NewLoad<'_> {
    pub(crate) fn transaction(self, id: i64, table: &str, table_id: i64) -> Begin {
        Begin {
            id,
            label: self.label.to_owned(),
            table: table.to_owned(),
            table_id,
            two_phase: self.two_phase,
            coordinator: self.coordinator.to_owned(),
            timeout_ms: self.timeout_ms,
        }
    }
}

/// A per-database quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Quota {
    Data,
    Running,
}

/// Whether `db` is a system database.
pub(crate) fn is_system_database(db: &str) -> bool {
    matches!(db, "information_schema" | "mysql" | "__internal_schema")
}

impl Db {
    /// Creates the partitions that a transaction's rows need, and checks that enough replicas can store them.
    pub(crate) fn write(&mut self, name: &str, txn: i64, rows: &Batch) -> Result<(), TxnError> {
        let is_changing = self.tables.get(name).is_some_and(|table| self.is_changing(table.id));
        let Some(table) = self.tables.get_mut(name) else { return Ok(()) };
        let before = table.schema.clone();
        if let Some(count) = table.make_partitions(rows) {
            let after = std::mem::replace(&mut table.schema, before);
            let limit = self.txns.limits.auto_partitions;
            let check_limit = || if count > limit { Err(TxnError::TooManyPartitions(count, limit)) } else { Ok(()) };
            if self.txns.limits.counts_partitions_first {
                check_limit()?;
            }
            let placed = if is_changing { Err(not_normal(name)) } else { self.backends.place(&after) };
            table.tablets.extend(placed.map_err(TxnError::PartitionNotCreated)?);
            table.schema = after;
            check_limit()?;
        }
        self.backends.missing_quorum(table).map_or(Ok(()), |tablet| Err(TxnError::NoQuorum(tablet.at_commit(txn))))
    }
}

impl World {
    /// The planner rejects a load if any tablet of the table lacks a quorum.
    pub(crate) fn check_quorum(&self, db: &str, table: &str) -> Result<(), String> {
        let tablet = self.table(db, table).and_then(|table| self.backends.missing_quorum(table));
        tablet.map_or(Ok(()), |tablet| Err(tablet.at_plan()))
    }

    /// Begins a load. Checks, in order: database, table, timeout, data quota, label format, duplicate label, limits.
    pub(crate) fn begin(
        &mut self,
        db: &str,
        table: &str,
        load: NewLoad<'_>,
        now: i64,
    ) -> Result<(i64, Arc<Schema>), LoadRefused> {
        let id = self.last_txn + 1;
        let entry = self.dbs.get_mut(db).ok_or_else(|| match is_system_database(db) {
            true => LoadRefused::UnknownTable(table.to_owned()),
            false => LoadRefused::UnknownDb(db.to_owned()),
        })?;
        let found = entry.tables.get(table).ok_or_else(|| LoadRefused::UnknownTable(table.to_owned()))?;
        let seconds = load.timeout_ms / 1000;
        if !TIMEOUTS.contains(&seconds) {
            return Err(LoadRefused::Timeout(seconds));
        }
        if entry.quota_full || load.full == Some(Quota::Data) {
            return Err(LoadRefused::DataQuota(db.to_owned()));
        }
        if !load.wording.accepts_label(load.label) {
            return Err(LoadRefused::LabelFormat(load.label.to_owned()));
        }
        let schema = found.schema.clone();
        let begin = load.transaction(id, table, found.id);
        let db_id = entry.id;
        let limits = entry.txns.limits;
        if load.full == Some(Quota::Running) {
            entry.txns.limits.running = entry.txns.running();
        }
        let begun = entry.txns.begin(begin, now);
        entry.txns.limits = limits;
        begun.map_err(|e| LoadRefused::Begin(e, load.label.to_owned(), db_id))?;
        self.last_txn = id;
        Ok((id, schema))
    }

    /// After an FE restart, transaction IDs continue at the next thousand.
    pub(crate) fn renumber(&mut self) {
        self.last_txn = (self.last_txn - 1).div_euclid(1000) * 1000 + 1001;
    }

    fn db_of(&mut self, db: &str) -> Result<&mut Db, TxnError> {
        self.dbs.get_mut(db).ok_or_else(|| TxnError::UnknownDb(db.to_owned()))
    }

    /// Runs another client's load into an unrelated table to completion.
    pub(crate) fn finish_foreign(&mut self, db: &str, label: &str, now: i64) {
        let id = self.last_txn + 1;
        self.last_txn = id;
        let Some(db) = self.dbs.get_mut(db) else { return };
        let begin = Begin {
            id,
            label: label.to_owned(),
            table: "others".into(),
            table_id: -1,
            two_phase: false,
            coordinator: String::new(),
            timeout_ms: 600_000,
        };
        if db.txns.begin(begin, now).is_ok() && db.txns.finish_body(id, false, Arc::default(), now).is_ok() {
            db.txns.publish_at(id, now);
            db.tick(now);
        }
    }

    /// Pre-commits or commits a load whose body has arrived. The table is looked up by name again.
    pub(crate) fn finish_body(
        &mut self,
        db: &str,
        id: i64,
        two_phase: bool,
        data: Batch,
        now: i64,
    ) -> Result<TxnState, TxnError> {
        let db = self.db_of(db)?;
        if let Some(txn) = db.txns.txn(id).filter(|txn| !db.tables.contains_key(&txn.table)) {
            return Err(TxnError::TableName(txn.table.clone()));
        }
        if let Some(table) = db.txns.txn(id).map(|txn| txn.table.clone()) {
            db.write(&table, id, &data)?;
        }
        db.txns.finish_body(id, two_phase, Arc::new(data), now)
    }

    /// COMMIT of a SQL transaction: the tables must still be there.
    pub(crate) fn commit_sql(
        &mut self,
        db: &str,
        id: i64,
        data: Vec<(i64, Arc<Batch>)>,
        now: i64,
    ) -> Result<(), TxnError> {
        let db = self.db_of(db)?;
        if let Some((table_id, _)) = data.iter().find(|(id, _)| db.table_by_id(*id).is_none()) {
            return Err(TxnError::TableId(*table_id));
        }
        db.txns.finish_sql(id, data, now)
    }

    /// Commits or aborts a two-phase load. A commit needs the table to exist, in any transaction state. If it exists,
    /// the caller needs the LOAD privilege on it.
    pub(crate) fn second_phase(
        &mut self,
        db: &str,
        selector: &Selector,
        step: Step,
        who: &Result<Identity, String>,
        now: i64,
    ) -> Result<i64, TxnError> {
        let Self { dbs, accounts, .. } = self;
        let entry = dbs.get_mut(db).ok_or_else(|| match selector {
            // System databases exist, but have no transactions.
            Selector::Id(id) if is_system_database(db) => TxnError::NotFound(*id, step),
            Selector::Label(label) if is_system_database(db) => TxnError::UnknownLabel(label.clone()),
            _ => TxnError::UnknownDb(db.to_owned()),
        })?;
        let table_id = entry.txns.select(selector, step)?.table_id;
        if let Some(table) = entry.table_by_id(table_id) {
            let who = who.as_ref().map_err(|text| TxnError::Denied(Some(text.clone())))?;
            if !accounts.may(who, Privileges::LOAD, On::Table(db, &table.schema.name)) {
                return Err(TxnError::Denied(None));
            }
        } else if step == Step::SecondPhase {
            return Err(TxnError::TableId(table_id));
        }
        match step {
            Step::SecondPhase => entry.txns.commit(selector, now),
            _ => entry.txns.abort(selector, "User Abort", now),
        }
    }

    pub(crate) fn abort(&mut self, db: &str, selector: &Selector, reason: &str, now: i64) -> Result<i64, TxnError> {
        self.db_of(db)?.txns.abort(selector, reason, now)
    }

    pub(crate) fn txn(&self, db: &str, id: i64) -> Option<&Txn> {
        self.dbs.get(db)?.txns.txn(id)
    }
}
