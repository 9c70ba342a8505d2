//! Statements between rows: what they do to captured tables, and how those are left out that the log does not show any more.
//!
//! A table is left out exactly in front of the statement: that waits until everything before it is committed, and only then is
//! passed. Where rows of its transaction are judged already, the table is left out where its last epoch ended.

use std::collections::{BTreeMap, BTreeSet};

use millstream_binlog::event::{FormatDescription, Query, TwoPhaseAlter};

use crate::config::{Changes, NameCase};
use crate::delivery::{TableMode, TargetOffset};
use crate::dispatch::transaction::Names;
use crate::dispatch::{Captured, Dispatcher, Transaction};
use crate::error::{RESYNC_HINT, RunError};
use crate::reason::StopReason;
use crate::schema::ddl::{
    self, Context, Effect, Facts, Follow, Known, Name, NewDefault, Question, SkipRule, Statement, TableName,
    Tables as _, Unseen,
};
use crate::schema::migration::{Role, belongs_to};
use crate::schema::secret::redacted;
use crate::snapshot::sql::quoted;

/// A statement as a line of JSON, with the members of a row's line.
#[derive(serde::Serialize)]
struct Event<'a> {
    op: &'static str,
    db: &'a str,
    table: &'a str,
    statement: &'a str,
    source: EventSource<'a>,
    seq: String,
}

#[derive(serde::Serialize)]
struct EventSource<'a> {
    gtid: Option<&'a str>,
    file: &'a str,
    pos: u64,
    ts_ms: Option<u64>,
}

/// Characters of a statement that a message shows.
const SHOWN: usize = 300;
/// Migrations that are remembered.
const MIGRATIONS: usize = 100;
/// Tables that a message names.
const NAMED: usize = 20;

/// What the judging of statements remembers.
#[derive(Default)]
pub(crate) struct Statements {
    /// A MariaDB writes the log.
    mariadb: bool,
    /// The server logs the rows that foreign keys change: MySQL since 9.6.
    logs_cascades: bool,
    /// What the catalog said since the last change of a schema.
    facts: Facts,
    /// What the statement that waits has to know.
    asked: Option<Question>,
    waits: bool,
    /// The statement that waits, which perhaps needs no change of any target; and whether that was so.
    proposed: Option<LeftOut>,
    quiet: Option<bool>,
    held: Option<Held>,
    /// Temporary tables that have the name of a captured one, by session.
    temporary: BTreeSet<(u32, Name)>,
    /// What was warned of.
    told: BTreeSet<Name>,
    /// What was altered of the copies by which tools change captured tables: text and `sql_mode`.
    migrations: Migrations,
    /// That is another one since the driver took it.
    migrates: bool,
}

pub(crate) type Migrations = BTreeMap<Name, Vec<(String, u64)>>;

impl Statements {
    /// Who writes the log.
    pub(crate) fn written_by(&mut self, log: &FormatDescription<'_>) {
        self.mariadb = log.is_mariadb();
        let mut version = log.server_version.split(|c: char| !c.is_ascii_digit()).map_while(|n| n.parse::<u32>().ok());
        self.logs_cascades = !self.mariadb && (version.next(), version.next()) >= (Some(9), Some(6));
    }

    pub(crate) const fn is_mariadb(&self) -> bool {
        self.mariadb
    }

    /// Whether a statement waits for the catalog.
    pub(crate) const fn is_waiting(&self) -> bool {
        self.waits
    }

    pub(crate) fn connection_lost(&mut self) {
        (self.asked, self.waits, self.held) = (None, false, None);
        (self.proposed, self.quiet) = (None, None);
        self.temporary.clear();
    }
}

/// A statement that waits until everything before it is committed.
pub(crate) struct Held {
    transaction: Transaction,
    pub(crate) tables: Vec<LeftOut>,
    pub(crate) defaults: Vec<NewDefault>,
}

/// A table that the stream goes on without.
#[derive(Clone, Debug)]
pub(crate) struct LeftOut {
    pub(crate) table: usize,
    pub(crate) reason: String,
    /// The source has it no more: its targets are right as they are.
    pub(crate) gone: bool,
    /// How its targets can follow.
    pub(crate) follow: Follow,
    /// What the statement is to the table.
    pub(crate) what: String,
    /// Its text.
    pub(crate) statement: String,
    /// `db.table`
    name: String,
}

impl LeftOut {
    fn new(table: usize, name: String, reason: String) -> Self {
        let (what, statement) = (String::new(), String::new());
        Self { table, reason, gone: false, follow: Follow::LeaveOut, what, statement, name }
    }

    /// How it is followed again, if it is left out.
    pub(crate) fn way_on(&self) -> String {
        way_on(&self.name, true)
    }
}

/// The captured tables, as statements are judged by them.
struct ByName<'a> {
    names: &'a Names,
    tables: &'a [Captured],
}

impl ByName<'_> {
    fn known(&self, index: usize) -> Option<Known<'_>> {
        let captured = self.tables.get(index)?;
        Some(Known { schema: &captured.schema, index: captured.index.as_deref(), defaults: &captured.defaults })
    }
}

impl ddl::Tables for ByName<'_> {
    fn case(&self) -> NameCase {
        self.names.case
    }

    fn find(&self, database: &str, table: &str) -> Option<Known<'_>> {
        self.known(self.names.find(database, table)?)
    }

    fn all(&self) -> Box<dyn Iterator<Item = Known<'_>> + '_> {
        Box::new(self.names.tables.values().filter_map(|index| self.known(*index)))
    }
}

impl Dispatcher {
    /// A statement that neither begins nor ends a transaction.
    pub(crate) fn statement(&mut self, statement: &Statement, query: &Query<'_>, sql: &[u8]) -> Result<(), RunError> {
        let database = String::from_utf8_lossy(query.schema).into_owned();
        if let Some(rule) = self.is_passed_over(statement, query, sql, &database) {
            self.report.skip(rule);
            return self.statement_done();
        }
        let accessed: Option<Vec<String>> = query
            .status
            .databases()
            .and_then(|d| d.names().map(|names| names.map(|n| String::from_utf8_lossy(n).into_owned()).collect()));
        let context = Context {
            sql,
            sql_mode: query.status.sql_mode().unwrap_or(0),
            mariadb: self.statements.mariadb,
            database: &database,
            accessed: accessed.as_deref(),
            facts: &self.statements.facts,
            migrations: &self.statements.migrations,
        };
        let tables = ByName { names: &self.names, tables: &self.tables };
        let effect = match ddl::judge(statement, &context, &tables) {
            Ok(effect) => effect,
            Err(question) => {
                (self.statements.asked, self.statements.waits) = (Some(question), true);
                return Ok(());
            }
        };
        let is_change = matches!(statement, Statement::Dml { .. });
        if !is_change {
            self.statements.facts = Facts::default();
        }
        self.track_ddl(statement, &database);
        self.notice_migration(statement, &database, sql, query.status.sql_mode().unwrap_or(0));
        // What is not known may be about accounts, and a table may have a connection of its own.
        let may_tell = matches!(statement, Statement::Unknown | Statement::Alter(_));
        let shown = if may_tell { redacted(sql) } else { sql.into() };
        let text: String = String::from_utf8_lossy(&shown).chars().take(SHOWN).collect();
        if effect.harms.is_empty() {
            self.report.skip(effect.rule.name());
        }
        if effect.rule == SkipRule::NotUnderstood && effect.harms.is_empty() {
            tracing::warn!(
                statement = text,
                "a statement that is not understood is passed over: it names no captured table"
            );
        }
        if let Some(unseen) = &effect.unseen {
            self.warn_of(unseen, &text);
        }
        if effect.cascades && !self.statements.logs_cascades {
            tracing::warn!(
                statement = text,
                "from now on this foreign key changes rows that the server does not log: the target drifts away from them. Make it RESTRICT \
                 and change the rows by statements, or use MySQL 9.6 or later"
            );
        }
        self.leave_out_for(effect, &text, is_change)?;
        if self.statements.waits {
            return Ok(());
        }
        // The answer was about this one.
        self.statements.quiet = None;
        self.statement_done()
    }

    /// Remembers what tools do to the copies by which they change captured tables.
    fn notice_migration(&mut self, statement: &Statement, database: &str, sql: &[u8], sql_mode: u64) {
        let copy_of = |name: &TableName| {
            let database = name.database.as_deref().unwrap_or(database);
            let (of, role) = belongs_to(&name.table)?;
            self.names.find(database, of).filter(|_| role == Role::Copy)?;
            Some((database.to_owned(), name.table.clone()))
        };
        let migrations = &mut self.statements.migrations;
        match statement {
            Statement::Create { table, .. } => {
                let Some(copy) = copy_of(table) else { return };
                if migrations.len() >= MIGRATIONS {
                    migrations.pop_first();
                }
                migrations.insert(copy, Vec::new());
            }
            Statement::Alter(alter) => {
                let known = copy_of(&alter.table).and_then(|copy| migrations.get_mut(&copy));
                let Some(known) = known.filter(|known| known.len() < 2) else { return };
                known.push((String::from_utf8_lossy(sql).into_owned(), sql_mode));
            }
            Statement::Drop(names) => {
                let gone: Vec<Name> =
                    names.iter().filter_map(copy_of).filter(|copy| migrations.contains_key(copy)).collect();
                if gone.is_empty() {
                    return;
                }
                migrations.retain(|copy, _| !gone.contains(copy));
            }
            _ => return,
        }
        self.statements.migrates = true;
    }

    /// What is remembered of migrations, if that has changed.
    pub(crate) fn take_migrations(&mut self) -> Option<Migrations> {
        core::mem::take(&mut self.statements.migrates).then(|| self.statements.migrations.clone())
    }

    /// What an earlier run has seen of them.
    pub(crate) fn set_migrations(&mut self, migrations: Migrations) {
        self.statements.migrations = migrations;
    }

    /// A statement outside of a transaction is one.
    fn statement_done(&mut self) -> Result<(), RunError> {
        match &self.transaction {
            Some(t) if !t.begun => self.commit(),
            _ => Ok(()),
        }
    }

    /// Whether a statement does nothing whatever it says, and by which rule.
    fn is_passed_over(
        &mut self,
        statement: &Statement,
        query: &Query<'_>,
        sql: &[u8],
        database: &str,
    ) -> Option<&'static str> {
        match self.transaction.as_ref().and_then(|t| t.alter) {
            // The table is as before, and rows of it may follow.
            Some(TwoPhaseAlter::Start) => return Some("alter_begun"),
            Some(TwoPhaseAlter::Rollback { .. }) => return Some("alter_failed"),
            Some(TwoPhaseAlter::Commit { .. }) | None => {}
        }
        let tables = ByName { names: &self.names, tables: &self.tables };
        let full = |name: &TableName| {
            let known = tables.find(name.database.as_deref().unwrap_or(database), &name.table)?;
            Some((query.thread_id, (known.schema.database.clone(), known.schema.table.clone())))
        };
        let named: Vec<&TableName> = match statement {
            Statement::Temporary { tables: named, made } => {
                let named: Vec<_> = named.iter().filter_map(full).collect();
                for name in named {
                    if *made {
                        self.statements.temporary.insert(name)
                    } else {
                        self.statements.temporary.remove(&name)
                    };
                }
                return Some(SkipRule::TemporaryTable.name());
            }
            // After a restart the server says so of each table in memory. Whoever deletes rows does it in a transaction.
            Statement::Dml { writes, .. }
                if self.transaction.as_ref().is_some_and(|t| !t.begun)
                    && writes.tables.iter().all(|t| full(&t.table).is_none() && sql == emptied(&t.table)) =>
            {
                return Some("memory_table");
            }
            _ if self.statements.temporary.is_empty() => return None,
            Statement::Alter(alter) => vec![&alter.table],
            Statement::Truncate(table) | Statement::Index { table, .. } => vec![table],
            Statement::Dml { writes, .. } => writes.tables.iter().map(|target| &target.table).collect(),
            _ => return None,
        };
        let is_temporary = |name: &&TableName| full(name).is_some_and(|name| self.statements.temporary.contains(&name));
        (!named.is_empty() && named.iter().all(is_temporary)).then_some(SkipRule::TemporaryTable.name())
    }

    fn warn_of(&mut self, Unseen { of: (database, table), may }: &Unseen, text: &str) {
        if self.statements.told.insert((database.clone(), table.clone())) {
            tracing::warn!(
                statement = text,
                "a change is logged as a statement, and this account may not see what {database}.{table} triggers: changes that this \
                 makes to captured tables are not followed (it could reach {}). To have it judged: GRANT TRIGGER, SHOW VIEW ON {}.* TO \
                 the user of source.url",
                listed(may.iter().map(|(d, t)| format!("{d}.{t}"))),
                quoted(database)
            );
        }
    }

    /// Goes on without the tables that a statement has changed in ways that rows do not show; stops where that cannot be.
    fn leave_out_for(&mut self, effect: Effect, text: &str, is_change: bool) -> Result<(), RunError> {
        let Effect { mut harms, defaults, .. } = effect;
        // A restart may begin in front of a statement that a table has followed.
        harms.retain(|harm| self.names.find(&harm.table.0, &harm.table.1).is_some_and(|table| !self.has_passed(table)));
        if harms.is_empty() && defaults.is_empty() {
            return Ok(());
        }
        let way = if is_change { "" } else { NEW_FORM };
        let mut tables = Vec::new();
        for harm in &harms {
            if let Some(table) = self.names.find(&harm.table.0, &harm.table.1) {
                let (database, name) = &harm.table;
                if !is_change && self.rules.schema(database, name, self.names.case).changes == Changes::Stop {
                    return Err(self.stop_for(StopReason::Statement, format_args!(
                        "{}: {text:?}. Schema changes are not followed (schema.changes = \"stop\"): {way}{RESYNC_HINT}, or set \
                         schema.changes = \"follow\"",
                        harm.what
                    )));
                }
                let reason = format!("{}: {text:?}. {}", harm.what, way_on(&format!("{database}.{name}"), !is_change));
                let mut left = LeftOut::new(table, format!("{database}.{name}"), reason);
                (left.gone, left.follow) = (harm.gone, harm.follow.clone());
                (left.what, left.statement) = (harm.what.clone(), text.to_owned());
                if left.follow == Follow::Renew && self.keeps_history(table) {
                    // What it has cannot be taken back, nor read again.
                    left.follow = Follow::LeaveOut;
                }
                tables.push(left);
            }
        }
        if !self.may_go_without(&tables) {
            let what = listed(harms.iter().map(|harm| harm.what.clone()));
            return Err(self.stop_for(StopReason::Statement, format_args!(
                "{what}: {text:?}. Schema changes and changes that are logged as statements are not followed: {way}{RESYNC_HINT}"
            )));
        }
        // Many need nothing of Doris, and so no pause.
        let alone = match tables.as_slice() {
            [left] if defaults.is_empty() && matches!(left.follow, Follow::Evolve(_)) => Some(left),
            _ => None,
        };
        if let Some(left) = alone.filter(|_| !self.rules.has_events()) {
            match self.statements.quiet.take() {
                None => {
                    (self.statements.proposed, self.statements.waits) = (Some(left.clone()), true);
                    return Ok(());
                }
                Some(true) => return Ok(()),
                Some(false) => {}
            }
        }
        let untouched = self.again.is_none() && self.ordinals.iter().all(|n| *n == 0) && !self.xa.is_open();
        if untouched && let Some(transaction) = self.transaction.take() {
            self.statements.held = Some(Held { transaction, tables, defaults });
            return Ok(());
        }
        for table in tables {
            if matches!(table.follow, Follow::LeaveOut) || self.keeps_history(table.table) {
                self.leave_out_now(table.table, &table.reason)?;
            } else {
                self.misfits.push((table.table, table.statement));
            }
        }
        Ok(())
    }

    /// Whether a target of the table keeps every change, so that no row may come twice.
    fn keeps_history(&self, table: usize) -> bool {
        self.outputs.of_table(table).iter().filter_map(|i| self.outputs.target(*i)).any(|t| t.mode == TableMode::Append)
    }

    /// The targets that have to be at rest before the statement that waits can be followed.
    pub(crate) fn is_ready_for_held(&self) -> bool {
        let tables = self.statements.held.iter().flat_map(|held| &held.tables);
        tables
            .flat_map(|left| self.outputs.of_table(left.table))
            .all(|i| self.outputs.target(i).is_none_or(|t| !t.altering))
    }

    /// A line of JSON about the statement, in its place among those of the rows.
    pub(crate) fn write_event(&mut self, held: &Held, left: &LeftOut) -> Result<(), RunError> {
        if !self.rules.has_events() || !self.outputs.of_table(left.table).iter().any(|i| self.outputs.keeps_rows(*i)) {
            return Ok(());
        }
        let Some(schema) = self.tables.get(left.table).map(|t| &t.schema) else { return Ok(()) };
        let (at, origin) = (self.at.position(), &held.transaction.origin);
        let event = Event {
            op: "ddl",
            db: &schema.database,
            table: &schema.table,
            statement: &left.statement,
            source: EventSource {
                gtid: origin.gtid.as_deref(),
                file: &at.file,
                pos: at.offset,
                ts_ms: origin.ts_micros.map(|micros| micros / 1000),
            },
            seq: self.outputs.next_seq()?.to_string(),
        };
        let line = serde_json::to_string(&event).map_err(|e| StopReason::Fault.stopped(e.to_string()))?;
        self.outputs.push_line(line.as_bytes());
        Ok(())
    }

    /// Where a table stands that has followed the statement.
    pub(crate) fn behind(&self, held: &Held) -> TargetOffset {
        let mut passed = self.merge.judged().clone();
        passed.pass(&held.transaction.origin.txn, &self.position());
        TargetOffset::boundary(passed)
    }

    /// Whether the run goes on without these tables.
    fn may_go_without(&self, tables: &[LeftOut]) -> bool {
        let tables: Vec<&LeftOut> = tables.iter().filter(|t| !t.gone && t.follow == Follow::LeaveOut).collect();
        let leaves = |source: usize| tables.iter().find(|t| t.table == source);
        let targets = || self.outputs.targets().iter().filter(|t| !t.out);
        let atomic = targets().any(|t| t.staging.is_some() && leaves(t.source).is_some());
        let others = targets().any(|t| leaves(t.source).is_none());
        let stops = self.outputs.stops_for_one() && tables.iter().any(|t| !t.gone);
        tables.is_empty() || others && !atomic && !stops
    }

    /// Leaves out a table whose rows cannot be read any more, or stops.
    pub(crate) fn leave_out_changed(&mut self, table: usize, what: &str) -> Result<(), RunError> {
        let atomic =
            self.outputs.of_table(table).iter().any(|i| self.outputs.target(*i).is_some_and(|t| t.staging.is_some()));
        let follows = self.tables.get(table).is_some_and(|t| {
            self.rules.schema(&t.schema.database, &t.schema.table, self.names.case).changes == Changes::Follow
        });
        if follows && !atomic && !self.keeps_history(table) {
            self.misfits.push((table, what.to_owned()));
            return Ok(());
        }
        let left = LeftOut::new(table, self.table_name(table), String::new());
        if !self.may_go_without(&[left]) {
            return Err(self.stop_for(StopReason::Statement, format_args!("{what}. To go on, {RESYNC_HINT}")));
        }
        let reason = format!("{what}. {}", way_on(&self.table_name(table), true));
        self.leave_out_now(table, &reason)
    }

    /// Leaves out a table where its last epoch ended.
    fn leave_out_now(&mut self, table: usize, reason: &str) -> Result<(), RunError> {
        for target in self.outputs.of_table(table) {
            self.outputs.poison(target, StopReason::Statement, reason.to_owned())?;
        }
        Ok(())
    }

    /// What the catalog has to be asked before the stream can go on.
    pub(crate) fn take_question(&mut self) -> Option<Question> {
        self.statements.asked.take()
    }

    /// A statement that perhaps needs no change of any target.
    pub(crate) fn take_proposed(&mut self) -> Option<LeftOut> {
        self.statements.proposed.take()
    }

    /// Whether its table has followed it.
    pub(crate) const fn proposed(&mut self, quiet: bool) {
        (self.statements.quiet, self.statements.waits) = (Some(quiet), false);
    }

    /// The catalog has answered.
    pub(crate) fn learn(&mut self, facts: Facts) {
        self.statements.facts.learn(facts);
        self.statements.waits = false;
    }

    /// Whether a statement waits until everything before it is committed.
    pub(crate) const fn is_held(&self) -> bool {
        self.statements.held.is_some()
    }

    /// The tables of the statement that waits.
    pub(crate) fn held_tables(&self) -> &[LeftOut] {
        self.statements.held.as_ref().map_or(&[], |held| &held.tables)
    }

    /// The statement that waits. Once its tables are left out, [`pass`](Self::pass) goes on behind it.
    pub(crate) fn take_held(&mut self) -> Option<Held> {
        self.statements.held.take()
    }

    pub(crate) fn pass(&mut self, held: Held) -> Result<(), RunError> {
        self.transaction = Some(held.transaction);
        self.statement_done()
    }
}

/// How a server says that a table in memory is empty.
fn emptied(TableName { database, table }: &TableName) -> Vec<u8> {
    format!("DELETE FROM {}.{}", quoted(database.as_deref().unwrap_or_default()), quoted(table)).into_bytes()
}

const NEW_FORM: &str = "if its columns are others now, change the target's too (or drop it), then ";

/// How a table that is left out is followed again.
fn way_on(table: &str, new_form: bool) -> String {
    let first = if new_form { NEW_FORM } else { "" };
    format!(
        "To go on with it: {first}`millstream resync -c FILE --truncate {table}`; to do without it, exclude it in source.tables"
    )
}

/// Some of them, and how many there are besides.
fn listed(all: impl ExactSizeIterator<Item = String>) -> String {
    let more = all.len().saturating_sub(NAMED);
    let some = all.take(NAMED).collect::<Vec<_>>().join(", ");
    if more > 0 { format!("{some} and {more} more") } else { some }
}
