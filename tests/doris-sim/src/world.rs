//! The cluster's state behind one lock: databases, tables and transactions.

use super::accounts::{Accounts, COMPUTE_GROUP, Identity, Place, Privilege, Privileges, STORAGE_VAULT};
use super::alter::{Job, current};
use super::backends::Backends;
use super::group_commit::Group;
use super::options::SimOptions;
use super::sql::{Connections, Globals, View};
use super::table::{Data, Schema, Table};
use super::txn::{Limits, TxnManager};
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Debug)]
pub(crate) struct Db {
    pub(crate) id: i64,
    pub(crate) tables: BTreeMap<String, Table>,
    pub(crate) txns: TxnManager,
    pub(crate) groups: Vec<Group>,
    /// Whether the data quota is exhausted, so that loads cannot begin.
    pub(crate) quota_full: bool,
    /// Schema change jobs, oldest first.
    pub(crate) jobs: Vec<Job>,
    /// The recycle bin of dropped tables, oldest first.
    pub(crate) bin: Vec<Table>,
    pub(crate) views: BTreeMap<String, View>,
    pub(crate) properties: BTreeMap<String, String>,
    pub(crate) backends: Arc<Backends>,
}

impl Db {
    pub(crate) fn table_by_id(&mut self, id: i64) -> Option<&mut Table> {
        self.tables.values_mut().find(|t| t.id == id)
    }

    fn tables_without_quorum(&self) -> Vec<i64> {
        if self.backends.all().iter().all(|be| be.is_alive()) {
            return Vec::new();
        }
        self.tables
            .values()
            .filter(|table| self.backends.missing_quorum(table).is_some())
            .map(|table| table.id)
            .collect()
    }

    /// Publishes the transactions that are due.
    pub(crate) fn tick(&mut self, now: i64) {
        let blocked = self.tables_without_quorum();
        while let Some(data) = self.txns.take_due(now, blocked.clone()) {
            for (table_id, data) in data {
                // Rows for a dropped table are discarded.
                let limits = self.txns.limits;
                if let Some(table) = self.table_by_id(table_id) {
                    if let Some(batch) = current(&data, &table.schema) {
                        table.apply(&batch);
                        table.record_load(&batch, now, &limits);
                    }
                    table.remove_expired_rows();
                    if limits.forgets_deletes {
                        table.forget_deletes(&data);
                    }
                }
            }
        }
    }
}

/// The cluster's mutable state.
#[derive(Debug)]
pub(crate) struct World {
    pub(crate) dbs: BTreeMap<String, Db>,
    pub(crate) accounts: Accounts,
    pub(crate) backends: Arc<Backends>,
    /// Global system variables.
    pub(crate) globals: Globals,
    /// Connections to the SQL port.
    pub(crate) connections: Connections,
    /// The stale table snapshots that `Fault::FollowerBehind` serves, by `db.table`.
    pub(crate) replayed: BTreeMap<String, (Arc<Schema>, Data, u64)>,
    /// Tables by ID, at the version in the FE's cache.
    pub(crate) cached: BTreeMap<i64, (Arc<Schema>, Data, u64)>,
    /// How often scans of `information_schema.columns` have described each `db.table`.
    pub(crate) described: BTreeMap<String, u64>,
    pub(crate) next_retention_ms: i64,
    pub(crate) next_report_ms: i64,
    pub(crate) next_id: i64,
    /// The newest transaction ID. It is independent of `next_id`.
    pub(crate) last_txn: i64,
    limits: Limits,
}

impl World {
    pub(crate) fn new(limits: Limits) -> Self {
        Self {
            dbs: BTreeMap::new(),
            accounts: Accounts::default(),
            backends: Arc::default(),
            globals: Globals::default(),
            connections: Connections::default(),
            replayed: BTreeMap::new(),
            cached: BTreeMap::new(),
            described: BTreeMap::new(),
            next_retention_ms: 0,
            next_report_ms: 0,
            next_id: 10_000,
            last_txn: limits.txns_before,
            limits,
        }
    }

    /// Adds the test account.
    pub(crate) fn with_account(mut self, opts: &SimOptions) -> Self {
        self.accounts.add(&opts.user, &opts.password, &opts.databases);
        if opts.cloud {
            for place in [Place::ComputeGroup(COMPUTE_GROUP.into()), Place::StorageVault(STORAGE_VAULT.into())] {
                self.accounts.grant(&Identity::anywhere(&opts.user), place, Privileges::of(&[Privilege::Usage]));
            }
        }
        self
    }

    pub(crate) fn next_id(&mut self) -> i64 {
        self.next_id += 1;
        self.next_id
    }

    /// Borrows a database and the ID counter together.
    pub(crate) fn db_and_ids(&mut self, db: &str) -> Option<(&mut Db, &mut i64)> {
        Some((self.dbs.get_mut(db)?, &mut self.next_id))
    }

    /// Creates a database. Returns false if it already exists.
    pub(crate) fn create_db(&mut self, name: &str) -> bool {
        if self.dbs.contains_key(name) {
            return false;
        }
        let id = self.next_id();
        let mut txns = TxnManager::default();
        txns.limits = self.limits;
        let db = Db {
            id,
            tables: BTreeMap::new(),
            txns,
            groups: Vec::new(),
            quota_full: false,
            jobs: Vec::new(),
            bin: Vec::new(),
            views: BTreeMap::new(),
            properties: BTreeMap::new(),
            backends: self.backends.clone(),
        };
        self.dbs.insert(name.to_owned(), db);
        true
    }

    pub(crate) fn table(&self, db: &str, table: &str) -> Option<&Table> {
        self.dbs.get(db)?.tables.get(table)
    }

    /// Advances group commits, publishing and schema change jobs in all databases.
    pub(crate) fn tick(&mut self, now: i64) {
        for db in self.dbs.values_mut() {
            db.tick_groups(now, &mut self.last_txn);
            if db.txns.has_committed() {
                db.tick(now);
            }
            db.tick_jobs(now, &mut self.last_txn);
        }
    }

    /// Runs periodic tasks: timeouts, retention and tablet reports.
    pub(crate) fn clean(&mut self, now: i64) {
        self.tick(now);
        self.apply_retention(now);
        self.report_sizes(now);
        for db in self.dbs.values_mut() {
            db.txns.clean(now);
            for be in self.backends.all().iter().filter(|be| be.is_lost(now)) {
                db.txns.abort_unfinished(&be.address.to_string(), "coordinate BE is down", now);
            }
        }
    }

    /// An immutable snapshot of a table: schema, data and live row count.
    pub(crate) fn snapshot(&self, db: &str, table: &str) -> Option<(Arc<Schema>, Data, u64)> {
        self.table(db, table).map(|t| (t.schema.clone(), t.data.clone(), t.rows))
    }
}
