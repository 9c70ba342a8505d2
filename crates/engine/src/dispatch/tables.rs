//! Connects the stream to the topology: collects the table events found in the binlog. This is the only place where the
//! dispatcher applies them.

use crate::checkpoint::resume::ResumePoint;
use crate::config::helper_names::{belongs_to, original_of};
use crate::delivery::{TargetNo, TargetState, TxnId};
use crate::dispatch::cursor::Cursor;
use crate::dispatch::{Dispatcher, Group};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::schema::ddl::{Statement, TableName};
use crate::sink::index::TableIndex;
use crate::topology::{Context, TableAction, TableEvent, Topology};

impl Dispatcher {
    pub(crate) const fn topology(&self) -> &Topology {
        &self.topology
    }

    /// Whether any table event is waiting to be applied to the topology.
    pub(crate) fn has_events(&self) -> bool {
        !self.events.is_empty() || self.outputs.has_failed()
    }

    /// Takes the next table event. For a target failure, also returns the transaction before which the run must stop if
    /// the target cannot be quarantined.
    pub(crate) fn next_event(&mut self) -> Option<(TableEvent, Option<TxnId>)> {
        while let Some((no, failure, txn)) = self.outputs.next_failed() {
            // An earlier event may have quarantined or removed the target.
            if self.topology.gate(no).takes_rows() {
                return Some((TableEvent::Failed(no, failure), txn.or_else(|| self.open_transaction())));
            }
        }
        Some((self.events.pop_front()?, None))
    }

    /// Takes what the transitions have reported as recent events.
    pub(crate) fn take_notices(&mut self) -> impl Iterator<Item = crate::notice::Notice> + use<> {
        self.topology.take_notices().into_iter()
    }

    /// Applies an event at `now`, in seconds of Unix time. The actions must be carried out before anything else happens.
    pub(crate) fn transition(
        &mut self,
        event: TableEvent,
        now: u64,
        as_of: &dyn Fn(TargetNo) -> Option<u64>,
    ) -> Result<Vec<TableAction>, RunError> {
        let Self { topology, delivery, outputs, closed_at, rules, names, cursor, other, .. } = self;
        let Cursor { xa, activity, .. } = match other {
            Some(other) if other.cursor.is_main() => &other.cursor,
            _ => &*cursor,
        };

        let committed = &|no: TargetNo| {
            let last = || Some(outputs.target(outputs.index_of(no)?)?.last.clone());
            let state = delivery.committed_state(no).or_else(last).unwrap_or_default();
            TargetState { ahead: Some(state.ahead.unwrap_or_else(|| closed_at.clone())), ..state }
        };

        let resume_point = &|no: TargetNo| {
            let last = outputs.target(outputs.index_of(no)?)?.last.clone();
            let progress = delivery
                .progress(no, TargetState { ahead: Some(last.ahead.unwrap_or_else(|| closed_at.clone())), ..last });
            let table = QualifiedName::of(outputs.target(outputs.index_of(no)?)?.mapping.schema());
            let at = progress.offset().passed;
            let mut state = xa.without_others(&table, Some(&at)).unwrap_or_else(|| xa.places.at(&at));
            // The stream has read everything before the resume point and found no XA PREPARE, so a replay need not
            // start earlier.
            state.read_from.take_if(|_| !xa.has_prepared && activity.times().is_some());
            Some(ResumePoint { progress, xa: state, as_of: as_of(no), definition: None })
        };

        let policy = &|name: &QualifiedName| rules.schema(&name.database, &name.table, names.case);
        topology.apply(
            event,
            &Context { now, sequence: outputs.sequence().upcoming().change, committed, resume_point, policy },
        )
    }

    /// Queues table events for a statement that creates, alters, renames or drops tables which match the configuration
    /// but are not being replicated.
    pub(crate) fn track_ddl(&mut self, statement: &Statement, default_database: &str, time: u32) {
        if let Statement::Create { table, .. } = statement {
            let name = table.in_database(default_database);
            if self.wants(&name.database, &name.table) {
                self.events.push_back(TableEvent::CreatedInSource(name, time.into()));
            }
        }

        let mut appears = |name: &TableName| {
            self.table_created(name.database.as_deref().unwrap_or(default_database), &name.table);
        };
        match statement {
            Statement::Create { table, .. } | Statement::Truncate(table) | Statement::Index { table, .. } => {
                appears(table)
            }
            Statement::Alter(alter) => match alter.renamed() {
                Some(name) => {
                    self.table_vanished(&alter.table, default_database);
                    self.table_created(name.database.as_deref().unwrap_or(default_database), &name.table);
                }
                None => {
                    appears(&alter.table);
                    alter.others().for_each(appears);
                    let name = self.topology.find(&alter.table.in_database(default_database));
                    // A table may be quarantined before it applies this statement.
                    let misses = |name| {
                        self.topology.is_idle(name)
                            || self.table_index(name).is_some_and(|table| !self.reads(table) || !self.has_passed(table))
                    };
                    // A renamed shard may turn out to be unable to catch up.
                    let may_catch_up = |name| self.concerns_new_table(name) && !self.topology.is_heir(name);
                    let idle = name.filter(|name| alter.loses_partition() && misses(name) && !may_catch_up(name));
                    self.events.extend(idle.cloned().map(TableEvent::PartitionDropped));
                }
            },
            Statement::Rename(pairs) => {
                for (from, to) in pairs {
                    self.table_vanished(from, default_database);
                    self.table_created(to.database.as_deref().unwrap_or(default_database), &to.table);
                }
            }
            Statement::Drop(names) => {
                for name in names {
                    self.table_vanished(name, default_database);
                }
            }
            Statement::DropDatabase(database) => self.events.push_back(TableEvent::DatabaseDropped(database.clone())),
            _ => {}
        }
    }

    fn table_vanished(&mut self, name: &TableName, default_database: &str) {
        let name = name.in_database(default_database);
        self.migration_table_gone(&name);
        self.skipped.remove(&name);

        // Tables whose targets are all quarantined or detached need no event here: the statement is held and applied to
        // them as to replicated tables.
        if self.wanted.wants(&name.database, &name.table)
            && !self.topology.find(&name).is_some_and(|name| self.topology.is_idle(name))
        {
            self.events.push_back(TableEvent::Vanished(name));
        }
    }

    /// Whether a table matches the configuration. Helper tables of an online migration match only if they are listed by
    /// name, or are shadow tables that are replicated.
    pub(crate) fn wants(&self, database: &str, table: &str) -> bool {
        if original_of(table).is_some() && self.topology.is_shadow(&QualifiedName::new(database, table)) {
            return self.topology.find(&QualifiedName::new(database, table)).is_some();
        }

        let helps = || {
            let is_known = |(of, _)| self.topology.find(&QualifiedName::new(database, of)).is_some();
            belongs_to(table).is_some_and(is_known) && !self.wanted.names(database, table)
        };
        self.wanted.wants(database, table) && !helps()
    }

    /// Ignores the rows of a table without a usable key. A later DDL statement on the table still reloads its schema.
    pub(crate) fn skip_table(&mut self, name: &QualifiedName) {
        tracing::info!(table = %name, "table skipped: it has no usable key (sink.keyless = \"skip\")");
        self.skipped.insert(name.clone());
    }

    pub(super) fn is_skipped(&self, database: &str, table: &str) -> bool {
        !self.skipped.is_empty() && self.skipped.contains(&QualifiedName::new(database, table))
    }

    /// Queues an `Appeared` event for a table seen in the binlog, if it matches the configuration and is not being
    /// replicated.
    pub(crate) fn table_created(&mut self, database: &str, table: &str) {
        if self.names.find(database, table).is_none()
            && !self.leaves_to_migration(database, table)
            && self.wants(database, table)
        {
            self.events.push_back(TableEvent::Appeared(QualifiedName::new(database, table)));
        }
    }

    /// Whether a table may be added now, which requires a transaction boundary. A table without a snapshot (`live`) must also wait for
    /// prepared XA transactions whose rows were skipped. Other tables wait for these before their snapshot.
    pub(crate) fn may_add_table(&self, live: bool) -> bool {
        !self.is_inside() && (!live || self.cursor.xa.tracker.undecided().next().is_none())
    }

    /// XA transactions that are prepared and not yet committed or rolled back.
    pub(crate) fn undecided(&self) -> Vec<String> {
        self.cursor.xa.tracker.undecided().map(ToString::to_string).collect()
    }

    /// Whether all targets of a table already contain the open transaction, which is being read again after a restart.
    /// Also true if the active cursor does not read the table.
    pub(crate) fn has_passed(&self, table: TableIndex) -> bool {
        let Some(open) = &self.cursor.transaction else { return false };
        let passed = |group: &Group| self.merge.ahead(group.id).is_some_and(|at| at.passed.contains(&open.origin.txn));
        open.is_reread
            || !self.reads(table)
            || self.is_before_schema(table)
            || self.tables.get(table).is_some_and(|t| t.groups.iter().all(passed))
    }
}
