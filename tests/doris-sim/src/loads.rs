//! The steps of a load or of a SQL transaction that change a table's database and its transactions together.

use super::accounts::{Identity, On, Rights};
use super::parted::MAX_AUTO_PARTITIONS;
use super::row::Batch;
use super::table::Schema;
use super::txn::{Begin, Selector, Step, Txn, TxnError, TxnState};
use super::words::{LoadRefused, Speaker, TIMEOUTS};
use super::world::{Db, World};
use std::sync::Arc;

/// What a load says of itself when it begins.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NewLoad<'a> {
    pub(crate) label: &'a str,
    pub(crate) two_phase: bool,
    pub(crate) coordinator: &'a str,
    pub(crate) timeout_ms: i64,
    /// Whose rules for labels and times count.
    pub(crate) speaker: Speaker,
    /// F14: a quota that counts as used up.
    pub(crate) full: Option<Quota>,
}

/// What a database has only so much of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Quota {
    Data,
    Running,
}

/// A database that every cluster has.
pub(crate) fn is_of_the_system(db: &str) -> bool {
    matches!(db, "information_schema" | "mysql" | "__internal_schema")
}

impl World {
    /// Begins a load: database, table, timeout, data quota, label rule, duplicate label, limits.
    pub(crate) fn begin(
        &mut self,
        db: &str,
        table: &str,
        load: NewLoad<'_>,
        now: i64,
    ) -> Result<(i64, Arc<Schema>), LoadRefused> {
        let id = self.last_txn + 1;
        let entry = self.dbs.get_mut(db).ok_or_else(|| match is_of_the_system(db) {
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
        if !load.speaker.takes_label(load.label) {
            return Err(LoadRefused::LabelFormat(load.label.to_owned()));
        }
        let schema = found.schema.clone();
        let begin = Begin {
            id,
            label: load.label.to_owned(),
            table: table.to_owned(),
            table_id: found.id,
            two_phase: load.two_phase,
            coordinator: load.coordinator.to_owned(),
            timeout_ms: load.timeout_ms,
        };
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

    /// Whether a table has as many versions as it may have.
    pub(crate) fn too_many_versions(&mut self, db: &str, table: &str, now: i64) -> bool {
        let Some(db) = self.dbs.get_mut(db) else { return false };
        let limits = db.txns.limits;
        let found = db.tables.get_mut(table);
        found.is_some_and(|t| t.versions(now, limits.compaction_per_second) >= limits.max_versions)
    }

    /// A front end that restarts goes on at the next thousand.
    pub(crate) fn renumber(&mut self) {
        self.last_txn = (self.last_txn - 1).div_euclid(1000) * 1000 + 1001;
    }

    fn db_of(&mut self, db: &str) -> Result<&mut Db, TxnError> {
        self.dbs.get_mut(db).ok_or_else(|| TxnError::UnknownDb(db.to_owned()))
    }

    /// A load of somebody else, into a table that does not matter here, comes and is visible.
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

    /// The body of a load arrived. Its table is looked up by name once more.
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
        let table = db.txns.txn(id).map(|txn| txn.table.clone());
        if let Some(table) = table.and_then(|name| db.tables.get_mut(&name))
            && let Some(count) = table.make_partitions(&data).filter(|count| *count > MAX_AUTO_PARTITIONS)
        {
            return Err(TxnError::TooManyPartitions(count));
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

    /// The second phase. A commit needs its table (4.3), whatever the transaction's state is. Who asks is looked at where
    /// there is a table: he must be allowed to load it.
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
            // Nothing is loaded there, but it is there.
            Selector::Id(id) if is_of_the_system(db) => TxnError::NotFound(*id, step),
            Selector::Label(label) if is_of_the_system(db) => TxnError::UnknownLabel(label.clone()),
            _ => TxnError::UnknownDb(db.to_owned()),
        })?;
        let table_id = entry.txns.select(selector, step)?.table_id;
        if let Some(table) = entry.table_by_id(table_id) {
            let who = who.as_ref().map_err(|text| TxnError::Denied(Some(text.clone())))?;
            if !accounts.may(who, Rights::LOAD, On::Table(db, &table.schema.name)) {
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
