//! Handles SQL statements in the binlog: finds their effect on captured tables, and quarantines tables whose changes
//! the row events no longer show.
//!
//! A table is quarantined exactly before the statement, which waits until everything before it is committed. If rows of
//! the same transaction were already processed, the table is quarantined at the end of its last epoch instead.

mod committed;
mod departures;
mod doubts;
mod empty_tables;
mod events;
mod idle;
mod lineage;
mod naming;
mod partitions;
mod past;
mod shadows;

use std::collections::BTreeSet;

use millstream_binlog::event::{FormatDescription, Query, TwoPhaseAlter};

use crate::checkpoint::parking::Departed;
use crate::config::{Changes, Drops, NameCase};
use crate::delivery::TargetNo;
use crate::delivery::{TargetOffset, TxnId};
use crate::dispatch::{Dispatcher, Transaction};
use crate::error::RunError;
use crate::key::Collations;
use crate::key::collator::Collators;
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::schema::account::Object;
use crate::schema::ddl::{
    self, Certainty, Context, Effect, Evolution, Facts, Follow, Known, Question, Rows, Session, SkipRule, Statement,
    TableName, Unseen, Writer,
};
use crate::schema::migration::Migrations;
use crate::schema::partitions::PartitionStatement;
use crate::sink::index::TableIndex;
use crate::snapshot::sql::quoted;
use crate::topology::{FailureScope, TableEvent, TargetFailure};
use past::SchemaOrigins;

/// The most tables that one message lists.
const MAX_LISTED: usize = 20;

/// A cursor's state of statement processing.
#[derive(Default)]
pub(crate) struct Statements {
    writer: Writer,
    /// Catalog results cached since the last schema change.
    facts: Facts,
    /// The catalog query that the pending statement needs.
    asked: Option<Question>,
    /// The cursor's tables that the query is about, until it is answered.
    pub(super) questioned: Vec<TableIndex>,
    waits: bool,
    /// Set if the pending statement may need no change to any target.
    proposal: Option<Proposal>,
    pub(super) held: Option<PendingStatement>,
    /// The temporary tables that have the same name as a captured table, each with the ID of its source session.
    temporary: BTreeSet<(u32, QualifiedName)>,
    /// The tables that the binlog has shown to be empty, oldest first.
    empty: Vec<QualifiedName>,
    pub(super) migrations: Migrations,
    /// Whether the migrations have changed since the driver last stored them.
    unsaved: bool,
}

/// What statement processing knows of the tables.
#[derive(Default)]
pub(crate) struct StatementNotes {
    /// Whether the sink is JSON Lines.
    pub(super) writes_lines: bool,
    /// Targets whose source tables were altered, perhaps only in their comments.
    altered: BTreeSet<TargetNo>,
    /// The names that a warning was already logged for.
    warned: BTreeSet<QualifiedName>,
    pub(super) past: SchemaOrigins,
    lineage: lineage::LineageTracker,
}

/// A statement that the driver is asked to apply without pausing the stream.
enum Proposal {
    Made(ChangedTable),
    Followed,
    NeedsPause(ChangedTable),
}

impl Statements {
    /// Records which server version wrote the binlog.
    pub(crate) fn written_by(&mut self, log: &FormatDescription<'_>) {
        let mut numbers = log.server_version.split(|c: char| !c.is_ascii_digit()).map_while(|n| n.parse().ok());
        let version = [(); 3].map(|()| numbers.next().unwrap_or(0)).into();
        self.writer = Writer { mariadb: log.is_mariadb(), version };
    }

    pub(crate) const fn is_mariadb(&self) -> bool {
        self.writer.mariadb
    }

    /// Whether a statement waits for the catalog.
    pub(crate) const fn is_waiting(&self) -> bool {
        self.waits
    }

    pub(crate) fn connection_lost(&mut self) {
        self.asked = None;
        self.waits = false;
        self.held = None;
        self.proposal = None;
        self.questioned = Vec::new();
        self.temporary.clear();
        self.empty.clear();
    }
}

/// A statement that is held until everything before it is committed.
pub(crate) struct PendingStatement {
    transaction: Transaction,
    pub(crate) tables: Vec<ChangedTable>,
    /// The JSON Lines events to write for the statement.
    events: events::Events,
}

impl PendingStatement {
    pub(crate) const fn txn(&self) -> &TxnId {
        &self.transaction.origin.txn
    }

    /// When the source committed it, in microseconds since 1970 UTC.
    pub(crate) fn time(&self) -> Option<u64> {
        self.transaction.origin.ts_micros
    }
}

/// A captured table that a statement has changed.
#[derive(Clone, Debug)]
pub(crate) struct ChangedTable {
    pub(crate) name: QualifiedName,
    pub(crate) reason: String,
    /// Whether no table has its name afterwards. If so, its targets miss no changes.
    pub(crate) gone: bool,
    /// Its new name, if it was renamed.
    pub(crate) renamed: Option<QualifiedName>,
    /// Whether the same statement gives its name to another table.
    pub(crate) is_swapped: bool,
    /// At the cut-over of an online migration: the shadow table whose rows it may take, and the transaction.
    pub(crate) shadow: Option<Box<(QualifiedName, TxnId)>>,
    /// How its targets can apply the change.
    pub(crate) follow: Follow,
    /// A description of the statement's effect on the table.
    pub(crate) what: String,
    /// The statement's SQL text.
    pub(crate) statement: String,
    /// Set if it removes rows through a change of partitions.
    pub(crate) partitions: Option<Box<PartitionStatement>>,
}

impl ChangedTable {
    /// A table that keeps its name through the statement with this `text`.
    pub(crate) fn new(name: QualifiedName, text: &str, follow: Follow) -> Self {
        Self {
            name,
            reason: text.to_owned(),
            gone: false,
            renamed: None,
            is_swapped: false,
            shadow: None,
            follow,
            what: String::new(),
            statement: text.to_owned(),
            partitions: None,
        }
    }

    /// What the statement does to a table that it drops, renames or replaces.
    pub(crate) fn departure(&self) -> Departed {
        let name = self.renamed.clone();
        let statement = self.statement.clone();
        Departed {
            is_dropped: name.is_none() && (self.follow == Follow::Drop || !self.gone),
            name,
            statement,
            ..Departed::default()
        }
    }
}

/// Looks up the tables of the active cursor by name for statement analysis.
struct ByName<'a> {
    dispatcher: &'a Dispatcher,
}

impl ByName<'_> {
    fn known(&self, index: TableIndex) -> Option<Known<'_>> {
        let captured = self.dispatcher.tables.get(index).filter(|_| self.dispatcher.reads(index))?;
        Some(Known {
            schema: &captured.schema,
            index: captured.index.as_deref(),
            defaults: &captured.defaults,
            details: &captured.details,
        })
    }
}

impl ddl::Tables for ByName<'_> {
    fn case(&self) -> NameCase {
        self.dispatcher.names.case
    }

    fn find(&self, database: &str, table: &str) -> Option<Known<'_>> {
        self.known(self.dispatcher.names.find(database, table)?)
    }

    fn all(&self) -> Box<dyn Iterator<Item = Known<'_>> + '_> {
        Box::new(self.dispatcher.names.tables.values().filter_map(|index| self.known(*index)))
    }

    fn is_empty(&self, table: &QualifiedName) -> bool {
        self.dispatcher.is_known_empty(table)
    }

    fn follows_drop(&self, known: Known<'_>) -> bool {
        self.dispatcher.topology.schema_policy(&known.name()).drops == Drops::Follow
    }

    fn certainty(&self, known: Known<'_>) -> Certainty {
        let dispatcher = self.dispatcher;
        let Some(index) = dispatcher.names.find(&known.schema.database, &known.schema.table) else {
            return Certainty::Sure;
        };

        if dispatcher.statements.past.is_ahead(index, dispatcher.cursor.at.position()) {
            Certainty::Ahead
        } else if !dispatcher.is_exact(index) {
            Certainty::HiddenColumns
        } else {
            Certainty::Sure
        }
    }
}

impl Dispatcher {
    /// Handles a statement that neither begins nor ends a transaction.
    pub(crate) fn statement(
        &mut self,
        statement: &Statement,
        query: &Query<'_>,
        timestamp: u32,
        sql: &[u8],
    ) -> Result<(), RunError> {
        let database = String::from_utf8_lossy(query.schema).into_owned();
        let truncate = self.implicit_truncate(statement, sql);
        let statement = truncate.as_ref().unwrap_or(statement);
        let events = self.events_of(statement, &database, sql);

        match self.cursor.statements.proposal.take() {
            Some(Proposal::Followed) => return self.hold_for(Vec::new(), events),
            Some(Proposal::NeedsPause(left) | Proposal::Made(left)) => return self.hold_for(vec![left], events),
            None => {}
        }
        if let Some(rule) = self.skip_rule(statement, query, sql, &database) {
            self.report.skip(rule);
            return self.statement_done();
        }

        let accessed: Option<Vec<String>> = query
            .status
            .databases()
            .and_then(|d| d.names().map(|names| names.map(|n| String::from_utf8_lossy(n).into_owned()).collect()));
        let context = Context {
            sql,
            session: Session::of(query, timestamp, self.cursor.statements.writer),
            database: &database,
            accessed: accessed.as_deref(),
            facts: &self.cursor.statements.facts,
            migrations: &self.cursor.statements.migrations,
        };
        let tables = ByName { dispatcher: self };
        let effect = match with_collations(ddl::judge(statement, &context, &tables), context.facts, &self.collators) {
            Ok(effect) => effect,
            Err(question) => {
                let question = Question { at: Some(self.cursor.at.position().clone()), ..question };
                let named = question.named();
                let named = named.filter_map(|QualifiedName { database, table }| self.names.find(database, table));
                self.cursor.statements.questioned = named.filter(|table| self.reads(*table)).collect();
                self.cursor.statements.asked = Some(question);
                self.cursor.statements.waits = true;
                return Ok(());
            }
        };

        let text =
            ddl::excerpt(statement, &context, self.outputs.logs_values() && !self.statements.lineage.hides_values());
        let is_change = matches!(statement, Statement::Dml { .. });
        let partitions = self.partition_statement(statement, &context);
        let shadow = self.usable_shadow(statement, &database).zip(self.open_transaction());
        if let Statement::Create { table, .. } = statement
            && self.cursor.is_main()
        {
            self.notice_shadow(&table.in_database(&database));
        }
        let name_changes =
            if self.cursor.is_main() { self.name_changes(statement, &effect, &context) } else { Vec::new() };
        if self.cursor.is_main() && doubts::changes_hidden_objects(&effect, &context) {
            self.events.push_back(TableEvent::HiddenObjectsChanged);
        }
        if !is_change {
            self.cursor.statements.facts = Facts::default();
        }

        let is_new = self.cursor.is_main();
        if is_new {
            self.notice_lineage(statement, &database);
            self.notice_naming(name_changes, &text, timestamp);
            self.notice_departures(statement, &database, &text);
            self.track_ddl(statement, &database, timestamp);
            self.cascades.statement(
                statement,
                &database,
                sql,
                query.status.sql_mode().unwrap_or(0),
                self.cursor.at.position(),
            );
        } else {
            self.notice_copy(statement, &database);
        }
        self.notice_empty_tables(statement, &database, effect.emptied.as_ref());
        self.notice_migration(statement, &database, sql, query.status.sql_mode().unwrap_or(0));

        if let Statement::Alter(alter) = statement
            && let Some(table) =
                self.names.find(alter.table.database.as_deref().unwrap_or(&database), &alter.table.table)
            && self.reads(table)
        {
            let targets = self.numbers_of(table);
            self.statements.altered.extend(targets);
        }

        for QualifiedName { database, table } in &effect.written {
            self.stop_members((database, table));
            if is_change && is_new {
                self.cascades.written_by_statement((database, table));
            }
        }
        if is_new {
            self.report_effect(&effect, &text);
        }
        self.raise_doubts(&effect);

        let mut tables = self.changed_tables(effect, &text, is_change)?;
        if is_new {
            tables.extend(self.idle_tables(statement, &database, &text));
        }
        for table in &mut tables {
            table.renamed =
                renamed(statement, &database, &table.name, self.names.case).filter(|new| *new != table.name);
            table.is_swapped = statement.gives_name(&database, &table.name, self.names.case);
            table.shadow = shadow.clone().filter(|_| table.is_swapped).map(Box::new);
        }
        // A shadow table offers its rows first.
        tables.sort_by_key(|table| table.shadow.is_some());
        self.track_partitions(partitions, &mut tables);

        // Many schema changes need no work in Doris, and therefore no pause.
        if let [changed @ ChangedTable { follow: Follow::Evolve(_), .. }] = tables.as_slice()
            && !self.has_shadow(changed)
        {
            self.cursor.statements.proposal = tables.pop().map(Proposal::Made);
            self.cursor.statements.waits = true;
            return Ok(());
        }
        self.hold_for(tables, events)
    }

    /// Recognizes the DELETE that older servers log for a MEMORY table emptied by a restart, and converts it to a
    /// TRUNCATE.
    fn implicit_truncate(&self, statement: &Statement, sql: &[u8]) -> Option<Statement> {
        let Statement::Dml { writes, .. } = statement else { return None };
        let name = &writes.tables.first()?.table;
        let may_be_in_memory =
            self.rules.capture().allows_read_lock(name.database.as_deref()?, &name.table, self.names.case);
        (may_be_in_memory && sql == memory_table_delete(name)).then(|| Statement::Truncate(name.clone()))
    }

    fn report_effect(&mut self, effect: &Effect, text: &str) {
        if effect.impacts.is_empty() && effect.defaults.is_none() {
            self.report.skip(effect.rule.name());
        }
        if effect.rule == SkipRule::NotUnderstood && effect.impacts.is_empty() {
            tracing::warn!(statement = text, "skipped an unrecognized statement; it names no captured table");
        }
        // Doris tables are compared instead.
        if let Some(unseen) = &effect.unseen
            && self.statements.writes_lines
        {
            self.warn_of(unseen, text);
        }
    }

    /// Finishes a statement. Outside BEGIN, it is a transaction of its own.
    fn statement_done(&mut self) -> Result<(), RunError> {
        match &self.cursor.transaction {
            Some(t) if !t.begun => self.commit(),
            _ => Ok(()),
        }
    }

    /// Returns the name of the rule by which a statement is skipped, if any.
    fn skip_rule(
        &mut self,
        statement: &Statement,
        query: &Query<'_>,
        sql: &[u8],
        database: &str,
    ) -> Option<&'static str> {
        match self.cursor.transaction.as_ref().and_then(|t| t.alter) {
            // The ALTER has only started, so later row events still use the old schema.
            Some(TwoPhaseAlter::Start) => return Some("alter_begun"),
            Some(TwoPhaseAlter::Rollback { .. }) => return Some("alter_failed"),
            Some(TwoPhaseAlter::Commit { .. }) | None => {}
        }

        let names = &self.names;
        let tables = &self.tables;
        let full = |name: &TableName| {
            let known = tables.get(names.find(name.database.as_deref().unwrap_or(database), &name.table)?)?;
            Some((query.thread_id, QualifiedName::of(&known.schema)))
        };

        let named: Vec<&TableName> = match statement {
            Statement::Temporary { tables: named, made } => {
                let named: Vec<_> = named.iter().filter_map(full).collect();
                for name in named {
                    if *made {
                        self.cursor.statements.temporary.insert(name)
                    } else {
                        self.cursor.statements.temporary.remove(&name)
                    };
                }
                return Some(SkipRule::TemporaryTable.name());
            }
            // After a restart, the source logs a standalone DELETE for each MEMORY table. A user's DELETE would be
            // inside a transaction.
            Statement::Dml { writes, .. }
                if self.cursor.transaction.as_ref().is_some_and(|t| !t.begun)
                    && writes
                        .tables
                        .iter()
                        .all(|t| full(&t.table).is_none() && sql == memory_table_delete(&t.table)) =>
            {
                return Some("memory_table");
            }
            _ if self.cursor.statements.temporary.is_empty() => return None,
            Statement::Alter(alter) => vec![&alter.table],
            Statement::Truncate(table) | Statement::Index { table, .. } => vec![table],
            Statement::Dml { writes, .. } => writes.tables.iter().map(|target| &target.table).collect(),
            _ => return None,
        };

        let is_temporary =
            |name: &&TableName| full(name).is_some_and(|name| self.cursor.statements.temporary.contains(&name));
        (!named.is_empty() && named.iter().all(is_temporary)).then_some(SkipRule::TemporaryTable.name())
    }

    fn warn_of(&mut self, Unseen { of: of @ QualifiedName { database, table }, may }: &Unseen, text: &str) {
        if self.statements.warned.insert(of.clone()) {
            tracing::warn!(
                statement = text,
                "a change was logged as a statement, and the source user cannot see the triggers or view definition of \
                 {database}.{table}. Their changes are not replicated (possibly affected: {}). Run: {}",
                abbreviated_list(may.iter().map(ToString::to_string)),
                self.topology().account().grant("TRIGGER, SHOW VIEW", Object::Database(database))
            );
        }
    }

    /// Returns the tables that a statement changed without row events. Fails if the run cannot continue past the statement.
    fn changed_tables(&self, effect: Effect, text: &str, is_change: bool) -> Result<Vec<ChangedTable>, RunError> {
        let mut tables = Vec::from_iter(effect.defaults.and_then(|evolution| self.with_defaults(evolution, text)));
        // Even in ROW format, MariaDB logs the text of a statement that changes no row but makes a system-versioned table
        // add a partition. The binlog does not tell it from one that has changed rows.
        let is_versioned = |name: &QualifiedName| {
            let table = self.names.find(&name.database, &name.table).and_then(|index| self.tables.get(index));
            table.is_some_and(|table| table.row_end.is_some())
        };
        let may_be_routine = is_change && effect.impacts.iter().any(|harm| is_versioned(&harm.table));

        for harm in effect.impacts {
            let QualifiedName { database, table: name } = &harm.table;
            // A restart may read a statement again that was already applied to the table.
            let Some(table) = self.names.find(database, name).filter(|table| !self.has_passed(*table)) else {
                continue;
            };

            // A new table is read from the beginning of a `CREATE OR REPLACE TABLE … SELECT`.
            let named_by = self.topology.parking(&harm.table).and_then(|parking| parking.named_by.clone());
            if named_by.is_some() && named_by == self.open_transaction() {
                continue;
            }

            let is_only_copied = matches!(&harm.follow, Follow::Evolve(e)
                if e.copied && e.rows == Rows::Same && self.tables.get(table).is_some_and(|t| *t.schema == e.schema));
            let stops = !is_change && !is_only_copied && !self.follows_changes(table);
            // A requested rebuild takes the table's new schema from the catalog.
            if stops && !self.topology.request(&self.qualified_name(table)?).rebuild {
                return Err(self
                    .stop_for(
                        StopReason::Statement,
                        format_args!(
                            "{}: {text:?}. Schema changes are not applied (schema.changes = \"stop\")",
                            harm.what
                        ),
                    )
                    .advising_rebuild("Set schema.changes = \"follow\", or"));
            }

            // A shadow table is given up rather than read.
            let is_given_up =
                self.topology.is_shadow(&harm.table) && matches!(harm.follow, Follow::LeaveOut | Follow::Renew);
            let follow = match harm.follow {
                _ if is_given_up => Follow::Drop,
                _ if stops && !harm.gone => Follow::LeaveOut,
                Follow::LeaveOut if may_be_routine && self.may_rebuild(table) => Follow::Renew,
                follow => follow,
            };
            let reason = format!("{}: {text:?}", harm.what);
            let gone = harm.gone || is_given_up;
            tables.push(ChangedTable {
                reason,
                gone,
                what: harm.what,
                ..ChangedTable::new(self.qualified_name(table)?, text, follow)
            });
        }

        let lost = tables.iter().filter(|t| t.follow == Follow::LeaveOut).filter_map(|t| self.table_index(&t.name));
        let lost: Vec<TableIndex> = lost.collect();
        if !self.may_continue_without(&lost) {
            let what = abbreviated_list(tables.into_iter().map(|table| table.what));
            return Err(self
                .stop_for(
                    StopReason::Statement,
                    format_args!("{what}: {text:?}. Changes that are logged as statements cannot be replicated"),
                )
                .advising_rebuild("To recover,"));
        }
        Ok(tables)
    }

    /// Builds the `ChangedTable` for a statement that changes only column defaults.
    fn with_defaults(&self, evolution: Box<Evolution>, text: &str) -> Option<ChangedTable> {
        let table = self.names.find(&evolution.schema.database, &evolution.schema.table);
        let table = table.filter(|table| !self.has_passed(*table))?;
        Some(ChangedTable::new(self.qualified_name(table).ok()?, text, Follow::Evolve(evolution)))
    }

    /// Holds the statement until everything before it is committed. If `tables` is empty, continues at once.
    fn hold_for(&mut self, tables: Vec<ChangedTable>, events: events::Events) -> Result<(), RunError> {
        let before_loss = self.cursor.interrupted.iter().flat_map(|(_, processed)| processed);
        let untouched = self.cursor.ordinals.iter().chain(before_loss).all(|n| *n == 0) && !self.cursor.xa.is_open();
        if !tables.is_empty()
            && untouched
            && let Some(transaction) = self.cursor.transaction.take()
        {
            self.cursor.interrupted = None;
            self.cursor.statements.held = Some(PendingStatement { transaction, tables, events });
            return Ok(());
        }

        for changed in tables {
            match self.table_index(&changed.name) {
                Some(table) if changed.follow == Follow::LeaveOut => {
                    self.fail_table(table, StopReason::Statement, &changed.reason)
                }
                Some(table) if changed.follow == Follow::Renew && self.may_rebuild(table) => {
                    self.events.push_back(TableEvent::RowsDoNotFit { table: changed.name, what: changed.reason })
                }
                Some(table) => self.handle_schema_mismatch(table, &changed.statement)?,
                None if changed.gone => self.events.push_back(TableEvent::Vanished(changed.name)),
                None => {}
            }
        }

        if untouched {
            self.write_events(&events)?;
        }
        self.statement_done()
    }

    fn follows_changes(&self, table: TableIndex) -> bool {
        self.tables.get(table).is_some_and(|t| {
            self.rules.schema(&t.schema.database, &t.schema.table, self.names.case).changes == Changes::Follow
        })
    }

    pub(crate) fn qualified_name(&self, table: TableIndex) -> Result<QualifiedName, RunError> {
        let found = self
            .tables
            .get(table)
            .ok_or_else(|| crate::topology::impossible(format_args!("there is no table {table:?}")))?;
        Ok(QualifiedName::of(&found.schema))
    }

    /// A table's position after it has applied the statement.
    pub(crate) fn offset_after(&self, held: &PendingStatement) -> TargetOffset {
        let mut passed = self.merge.processed().clone();
        passed.pass(&held.transaction.origin.txn, &self.position());
        TargetOffset::boundary(passed)
    }

    /// Whether the run can continue without these tables.
    fn may_continue_without(&self, tables: &[TableIndex]) -> bool {
        let targets: Vec<_> = tables.iter().flat_map(|table| self.numbers_of(*table)).collect();
        targets.is_empty() || self.topology.may_quarantine(&targets, FailureScope::Source)
    }

    /// Whether a table has an upsert target that may be rebuilt without a command.
    fn may_rebuild(&self, table: TableIndex) -> bool {
        let indexes = self.target_indexes(table);
        let targets = || indexes.iter().filter_map(|index| self.target(*index));
        let can_rebuild = targets().all(|t| t.staging.is_none()) && targets().any(|t| t.mode.holds_current_rows());
        can_rebuild && self.follows_changes(table)
    }

    /// Handles a table whose rows can no longer be decoded: reloads its schema, quarantines it, or stops the run.
    pub(crate) fn handle_schema_mismatch(&mut self, table: TableIndex, what: &str) -> Result<(), RunError> {
        if self.may_rebuild(table) {
            self.events
                .push_back(TableEvent::RowsDoNotMatch { table: self.qualified_name(table)?, what: what.to_owned() });
        } else if self.may_continue_without(&[table]) {
            self.fail_table(table, StopReason::Statement, what);
        } else {
            return Err(self.stop_for(StopReason::Statement, what).advising_rebuild("To recover,"));
        }
        Ok(())
    }

    /// Fails all targets of a table.
    pub(crate) fn fail_table(&mut self, table: TableIndex, why: StopReason, text: &str) {
        for target in self.target_indexes(table) {
            self.outputs.fail(target, TargetFailure { why, text: text.to_owned(), cause: FailureScope::Source }, None);
        }
    }

    /// The targets whose source tables were altered since the last call.
    pub(crate) fn take_altered_targets(&mut self) -> BTreeSet<TargetNo> {
        core::mem::take(&mut self.statements.altered)
    }

    /// Takes the catalog query that the stream is waiting for.
    pub(crate) fn take_question(&mut self) -> Option<Question> {
        self.cursor.statements.asked.take()
    }

    /// Takes the schema change that may need no work in any target.
    #[inline(always)]
    pub(crate) fn proposed_change(&self) -> Option<ChangedTable> {
        if let Some(Proposal::Made(left)) = &self.cursor.statements.proposal { Some(left.clone()) } else { None }
    }

    /// Reports that the proposed schema change was applied.
    pub(crate) fn proposal_applied(&mut self) {
        self.cursor.statements.waits = false;
        self.cursor.statements.proposal = Some(Proposal::Followed);
    }

    /// Reports that the proposed schema change cannot be applied without pausing the stream.
    pub(crate) fn proposal_needs_pause(&mut self) {
        self.cursor.statements.waits = false;
        self.cursor.statements.proposal = match self.cursor.statements.proposal.take() {
            Some(Proposal::Made(left)) => Some(Proposal::NeedsPause(left)),
            _ => Some(Proposal::Followed),
        };
    }

    /// Stores the result of a catalog query.
    pub(crate) fn catalog_answered(&mut self, facts: Facts) {
        self.cursor.statements.facts.learn(facts);
        self.end_question();
    }

    /// Stops waiting for the catalog. The statement asks again for what it still needs.
    pub(super) fn end_question(&mut self) {
        let statements = &mut self.cursor.statements;
        statements.waits = false;
        statements.asked = None;
        statements.questioned = Vec::new();
    }

    pub(crate) const fn awaits_catalog(&self) -> bool {
        self.cursor.statements.waits
    }

    /// Whether a statement waits until everything before it is committed.
    pub(crate) const fn statement_awaits_commits(&self) -> bool {
        self.cursor.statements.held.is_some()
    }

    /// The tables that the pending statement changes.
    pub(crate) fn statement_changes(&self) -> &[ChangedTable] {
        self.cursor.statements.held.as_ref().map_or(&[], |held| &held.tables)
    }

    /// The pending statement, if it drops, renames or replaces this table.
    pub(crate) fn pending_departure(&self, table: &QualifiedName) -> Option<Departed> {
        let held = self.cursor.statements.held.as_ref()?;
        let changed =
            held.tables.iter().find(|it| it.name == *table && matches!(it.follow, Follow::Replace | Follow::Drop))?;
        Some(Departed { txn: Some(held.txn().clone()), ..changed.departure() })
    }

    /// Takes the pending statement. After its tables are handled, [`Self::finish_statement`] continues past it.
    pub(crate) fn take_statement(&mut self) -> Option<PendingStatement> {
        self.cursor.statements.held.take()
    }

    pub(crate) fn finish_statement(&mut self, held: PendingStatement) -> Result<(), RunError> {
        self.cursor.transaction = Some(held.transaction);
        self.write_events(&held.events)?;
        self.statement_done()
    }
}

/// Asks for the collations of the keys and columns that a statement may have changed, unless they were read.
#[allow(clippy::result_large_err, reason = "a question is rare, and taken apart at once")]
fn with_collations(effect: Result<Effect, Question>, facts: &Facts, collators: &Collators) -> Result<Effect, Question> {
    let effect = effect?;
    let mut question = Question::default();
    for impact in &effect.impacts {
        let Follow::Evolve(evolution) = &impact.follow else { continue };
        let missing = collators.missing(&evolution.schema);
        if !missing.is_empty() {
            question.tables.insert(impact.table.clone());
            question.text_collations.extend(missing);
        }
        if evolution.reordered || evolution.catalog.is_some() {
            question.tables.insert(impact.table.clone());
            question.key_collations.extend(Collations::needed([&evolution.schema]).difference(&facts.key_collations));
        }
    }
    if question.key_collations.is_empty() && question.text_collations.is_empty() { Ok(effect) } else { Err(question) }
}

/// The name that a table has after a statement which renames it.
fn renamed(statement: &Statement, database: &str, table: &QualifiedName, case: NameCase) -> Option<QualifiedName> {
    let pairs = statement.renames();
    if pairs.is_empty() {
        return None;
    }

    let mut now = table.clone();
    for (from, to) in pairs {
        let from = from.in_database(database);
        if case.same(&from.database, &now.database) && case.same(&from.table, &now.table) {
            now = to.in_database(database);
        }
    }
    Some(now)
}

/// The statement that a server logs for a MEMORY table emptied by a restart.
fn memory_table_delete(TableName { database, table }: &TableName) -> Vec<u8> {
    format!("DELETE FROM {}.{}", quoted(database.as_deref().unwrap_or_default()), quoted(table)).into_bytes()
}

/// Formats the first few items and the number of remaining ones.
fn abbreviated_list(all: impl ExactSizeIterator<Item = String>) -> String {
    let more = all.len().saturating_sub(MAX_LISTED);
    let some = all.take(MAX_LISTED).collect::<Vec<_>>().join(", ");
    if more > 0 { format!("{some} and {more} more") } else { some }
}
