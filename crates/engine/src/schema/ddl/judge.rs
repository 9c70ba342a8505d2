//! Decides how a statement affects the captured tables. It does no I/O: if it needs catalog information, it returns a
//! request, and the caller calls it again with the result.

use millstream_binlog::TableSchema;
use millstream_binlog::internal::text::folded_name;

use crate::config::NameCase;
use crate::config::helper_names::{Role, belongs_to};
use crate::name::QualifiedName;
use crate::schema::ddl::alter::{AlterTable, Clause};
use crate::schema::ddl::column::{Definition, Place};
use crate::schema::ddl::cursor::is_primary;
use crate::schema::ddl::dml::Writes;
use crate::schema::ddl::evolve::{Evolution, Rows, evolve, keeps_generated, proof_of_definition};
use crate::schema::ddl::facts::{Facts, Known, Question};
use crate::schema::ddl::long_unique::may_add_hashes;
use crate::schema::ddl::old_rows::unknown_offsets;
use crate::schema::ddl::parse::Statement;
use crate::schema::ddl::partitions::PartitionChange;
use crate::schema::ddl::resolve::Resolver;
use crate::schema::ddl::session::Session;
use crate::schema::ddl::side_effects::{Rewrite, SideEffect};
use crate::schema::ddl::token::{Token, Tokens};
use crate::schema::ddl::{SkipRule, TableName, bodies};
use crate::schema::default::ColumnDefault;
use crate::schema::migration::Migrations;
use crate::schema::versioned;

/// The currently captured tables.
pub(crate) trait Tables {
    fn case(&self) -> NameCase;
    fn find(&self, database: &str, table: &str) -> Option<Known<'_>>;
    fn all(&self) -> Box<dyn Iterator<Item = Known<'_>> + '_>;
    fn certainty(&self, _: Known<'_>) -> Certainty {
        Certainty::Sure
    }
    /// Whether the binlog has shown that a table has no rows. It need not be captured.
    fn is_empty(&self, _: &QualifiedName) -> bool {
        false
    }
    /// Whether a DROP removes the table's rows from Doris at once.
    fn follows_drop(&self, _: Known<'_>) -> bool {
        false
    }
}

/// How reliably a table's schema is known at the stream's position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Certainty {
    /// The schema is exact, so a statement's result can be predicted.
    Sure,
    /// The table has system versioning columns, or columns that appear only in the binlog.
    HiddenColumns,
    /// The schema was read from the catalog at a later position, so it may already include the statement.
    Ahead,
}

/// A statement's text and the context needed to interpret it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Context<'a> {
    /// The statement's text, converted to UTF-8 if its character set is known.
    pub(crate) sql: &'a [u8],
    pub(crate) session: Session<'a>,
    /// The session's database.
    pub(crate) database: &'a str,
    /// The databases that the statement accessed, directly or indirectly; `None` if the event does not list them.
    pub(crate) accessed: Option<&'a [String]>,
    pub(crate) facts: &'a Facts,
    /// The ALTERs applied to the shadow tables of online schema change tools.
    pub(crate) migrations: &'a Migrations,
}

impl<'a> Context<'a> {
    pub(crate) fn tokens(&self) -> Tokens<'a> {
        Tokens::new(self.sql, self.session.sql_mode, self.session.mariadb)
    }

    pub(crate) fn in_session_zone(&self, change: PartitionChange) -> PartitionChange {
        let system_is_utc = false;
        change.in_zone(self.session.fixed_offset(system_is_utc))
    }
}

/// What a statement does to captured tables, if anything.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Effect {
    /// The rule under which the statement is counted if it affects no captured table.
    pub(crate) rule: SkipRule,
    /// The tables whose targets no longer match the source.
    pub(crate) impacts: Vec<TableImpact>,
    /// The table's new definition, if the statement changes only defaults.
    pub(crate) defaults: Option<Box<Evolution>>,
    /// What the statement may have done to rows and columns that it does not name.
    pub(crate) side_effects: Vec<(QualifiedName, SideEffect)>,
    /// Possible writes by triggers or routines that cannot be inspected.
    pub(crate) unseen: Option<Unseen>,
    /// The tables whose rows the statement changes without row events, whether or not they are captured.
    pub(crate) written: Vec<QualifiedName>,
    /// The table that certainly has no rows after the statement, whether or not it is captured.
    pub(crate) emptied: Option<QualifiedName>,
}

/// A change to a captured table that row events do not show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TableImpact {
    pub(crate) table: QualifiedName,
    pub(crate) what: String,
    /// Whether no table has the name after the statement. Its targets then stay valid, but receive no more changes.
    pub(crate) gone: bool,
    pub(crate) follow: Follow,
}

/// How a statement is applied to a table's targets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Follow {
    /// Switch to this new definition.
    Evolve(Box<Evolution>),
    /// Reload the schema from the catalog, and take a new snapshot.
    Renew,
    /// Another table has taken the name.
    Replace,
    /// The table was dropped. Its name may have been reused since.
    Drop,
    /// Quarantine the targets: rows changed without row events, which may recur at any time.
    LeaveOut,
}

impl Follow {
    fn rows(known: Known<'_>, rows: Rows) -> Self {
        Self::Evolve(Box::new(Evolution::of_rows(known.schema, rows)))
    }
}

/// A statement reached triggers or a routine body that the user cannot read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unseen {
    /// The table with the triggers, or the routine.
    pub(crate) of: QualifiedName,
    /// The captured tables that the triggers or the routine could write to.
    pub(crate) may: Vec<QualifiedName>,
}

impl Effect {
    const fn none(rule: SkipRule) -> Self {
        Self {
            rule,
            impacts: Vec::new(),
            defaults: None,
            side_effects: Vec::new(),
            unseen: None,
            written: Vec::new(),
            emptied: None,
        }
    }
}

/// Returns a statement's effect on captured tables, or the catalog information that is needed first.
#[allow(clippy::result_large_err, reason = "a question is rare, and taken apart at once")]
pub(crate) fn judge(statement: &Statement, c: &Context<'_>, tables: &dyn Tables) -> Result<Effect, Question> {
    let mut judge = Judge { c, tables, effect: Effect::none(SkipRule::OtherTable), ask: Question::default() };
    judge.statement(statement);
    judge.side_effects(statement);
    judge.effect.emptied = emptied(statement, c);
    let Judge { effect, ask, .. } = judge;
    if ask == Question::default() { Ok(effect) } else { Err(ask) }
}

/// Computes [`Effect::emptied`].
fn emptied(statement: &Statement, c: &Context<'_>) -> Option<QualifiedName> {
    match statement {
        Statement::Truncate(table) => Some(table.in_database(c.database)),
        Statement::Create { table, .. } => {
            // The table may exist already, or get the rows of a query.
            let may_have_rows =
                c.tokens().any(|token| ["EXISTS", "SELECT", "VALUES"].iter().any(|it| token.is_word(it)))
                    || c.tokens().filter(|token| token.is_word("TABLE")).count() > 1;
            (!may_have_rows).then(|| table.in_database(c.database))
        }
        _ => None,
    }
}

/// What an ALTER TABLE changes.
enum Altered {
    /// Nothing, or only column defaults.
    Defaults(Box<Evolution>),
    /// The columns, key or rows change. The string describes the change for messages.
    Table(String, Follow),
}

struct Judge<'a> {
    c: &'a Context<'a>,
    tables: &'a dyn Tables,
    effect: Effect,
    ask: Question,
}

impl<'a> Judge<'a> {
    fn full(&self, name: &TableName) -> QualifiedName {
        name.in_database(self.c.database)
    }

    fn captured(&self, name: &TableName) -> Option<Known<'a>> {
        let QualifiedName { database, table } = self.full(name);
        self.tables.find(&database, &table)
    }

    fn harm(&mut self, known: Known<'_>, what: String, follow: Follow) {
        let gone = false;
        self.lost(known, what, gone, follow);
    }

    fn lost(&mut self, known: Known<'_>, what: String, gone: bool, follow: Follow) {
        let table = known.name();
        if !self.effect.impacts.iter().any(|h| h.table == table) {
            self.effect.impacts.push(TableImpact { table, what, gone, follow });
        }
    }

    /// The targets of a table that exists again are not emptied: its readers keep the old rows until the new ones are there.
    fn dropped(&mut self, verb: &str, known: Known<'_>) {
        let exists = self.c.facts.tables.get(&known.name()).copied();
        let may_return = self.tables.follows_drop(known);
        if may_return && exists.is_none() {
            self.ask.tables.insert(known.name());
        } else {
            self.lost(known, of_captured(verb, known), !may_return || exists == Some(false), Follow::Drop);
        }
    }

    /// Handles a name that a statement takes away or gives to another table, if it is captured.
    fn name_changed(&mut self, verb: &str, name: &TableName, is_given: bool) {
        if let Some(known) = self.captured(name) {
            self.lost(known, of_captured(verb, known), !is_given, Follow::Replace);
        }
    }

    fn statement(&mut self, statement: &Statement) {
        match statement {
            Statement::Plain(classified) => {
                if let crate::schema::ddl::Classified::Skip(rule) = classified {
                    self.effect.rule = *rule;
                }
            }
            Statement::Temporary { .. } => self.effect.rule = SkipRule::TemporaryTable,
            Statement::Create { table, replace: true, .. } => {
                if let Some(known) = self.captured(table) {
                    self.harm(known, of_captured("CREATE OR REPLACE TABLE", known), Follow::Replace);
                }
            }
            Statement::Create { table, .. } => {
                if self.captured(table).is_some() {
                    self.effect.rule = SkipRule::NewTable;
                }
            }
            Statement::Index { table, lost } => {
                self.effect.rule = SkipRule::IndexOnly;
                match (self.captured(table), lost) {
                    (Some(known), Some(lost)) if is_primary(lost) => {
                        let follow = self.seen(known, &[], Rows::Same);
                        self.harm(known, of_captured("DROP INDEX `PRIMARY`", known), follow);
                    }
                    (Some(known), Some(lost)) => {
                        if let Some(what) = lost_key(known, lost) {
                            let follow = self.seen(known, &[], Rows::Same);
                            self.harm(known, what, follow);
                        }
                    }
                    (Some(known), None) => {
                        if let Some(follow) = self.gained_key(known, &[], known.schema) {
                            self.harm(known, of_captured("CREATE INDEX", known), follow);
                        }
                    }
                    (None, _) => {}
                }

                if let Some(known) = self.captured(table).filter(|_| self.effect.impacts.is_empty()) {
                    let mut evolution = Evolution::of_rows(known.schema, Rows::Same);
                    let adds_unique = self.c.tokens().any(|token| token.is_word("UNIQUE"));
                    self.expect_hashes(known, adds_unique, &mut evolution);
                    self.effect.defaults = evolution.may_add_hashes.then(|| Box::new(evolution));
                }
            }
            Statement::Alter(alter) => self.alter(alter),
            Statement::Drop(names) => {
                for known in Vec::from_iter(names.iter().filter_map(|name| self.captured(name))) {
                    self.dropped("DROP TABLE", known);
                }
            }
            Statement::Truncate(name) => {
                self.effect.written.push(self.full(name));
                if let Some(known) = self.captured(name) {
                    self.harm(known, of_captured("TRUNCATE TABLE", known), Follow::rows(known, Rows::Emptied));
                }
            }
            Statement::Rename(pairs) => {
                let migrated = self.migrated(pairs);
                for name in pairs.iter().flat_map(|(from, to)| [from, to]) {
                    if migrated != Some(self.full(name)) {
                        let is_given = statement.gives_name(self.c.database, &self.full(name), self.tables.case());
                        self.name_changed("RENAME TABLE", name, is_given);
                    }
                }
            }
            Statement::DropDatabase(database) => {
                let tables = self.tables;
                for known in tables.all().filter(|k| tables.case().same(&k.schema.database, database)) {
                    self.dropped("DROP DATABASE", known);
                }
            }
            Statement::Dml { verb, writes } => self.dml(verb, writes),
            Statement::Unknown => {
                self.effect.rule = SkipRule::NotUnderstood;
                let tables = self.tables;
                let c = self.c;
                let case = tables.case();
                for known in tables.all().filter(|k| is_named(c, case, *k)) {
                    let what = of_captured("an unrecognized statement that may be a change", known);
                    let follow = self.seen(known, &[], Rows::Other);
                    self.harm(known, what, follow);
                }
            }
        }
    }

    fn side_effects(&mut self, statement: &Statement) {
        let Some(rewrite) = Rewrite::of(statement, self.c.tokens()) else { return };
        for name in &rewrite.tables {
            let Some(known) = self.captured(name) else { continue };
            let Some(effect) = rewrite.effect(known, &self.c.session, self.c.facts, &mut self.ask) else { continue };

            // A rebuild reads the rows anyway.
            let table = known.name();
            match self.effect.impacts.iter_mut().find(|impact| impact.table == table).map(|impact| &mut impact.follow) {
                Some(Follow::Evolve(evolution)) if evolution.rows == Rows::Other => {
                    evolution.may_lose_rows = effect == SideEffect::Ignored;
                }
                Some(Follow::Evolve(_)) | None => self.effect.side_effects.push((table, effect)),
                Some(_) => {}
            }
        }
    }

    /// Falls back to the catalog's definition if the result cannot be predicted. `rows` is the minimum effect on
    /// existing rows.
    fn seen(&mut self, known: Known<'_>, clauses: &[Clause], rows: Rows) -> Follow {
        let name = known.name();
        let Some(found) = self.c.facts.definitions.get(&name) else {
            self.ask.definitions.insert(name);
            return Follow::Renew;
        };
        let Some(now) = found else { return Follow::Renew };
        let (clauses, rows) = match rows {
            // The stored schema was read at a later binlog position, so rows since the last DDL may have been decoded
            // with the wrong columns.
            _ if self.tables.certainty(known) == Certainty::Ahead => (&[][..], Rows::Other),
            Rows::Same if now.schema != *known.schema => (clauses, Rows::Changed),
            rows => (clauses, rows),
        };
        Follow::Evolve(Box::new(Evolution::seen(&known, now, clauses, rows)))
    }

    /// Adopts the catalog's key if a table has none after a statement, because the stored schema lacks its unique indexes.
    /// If the catalog has other columns than `after`, the table stays without a key, which loses no change.
    fn gained_key(&mut self, known: Known<'_>, clauses: &[Clause], after: &TableSchema) -> Option<Follow> {
        if !known.schema.key.is_empty() || !after.key.is_empty() {
            return None;
        }
        let Follow::Evolve(seen) = self.seen(known, clauses, Rows::Same) else { return None };
        (!seen.schema.key.is_empty() && seen.schema.columns == after.columns).then_some(Follow::Evolve(seen))
    }

    fn alter(&mut self, alter: &AlterTable) {
        for other in alter.renamed().into_iter().chain(alter.others()) {
            let is_given = true;
            self.name_changed("ALTER TABLE", other, is_given);
        }
        let Some(known) = self.captured(&alter.table) else { return };
        if alter.renamed().is_some() {
            let is_given = false;
            self.name_changed("ALTER TABLE", &alter.table, is_given);
        } else {
            match self.altered(known, alter, self.c.session) {
                Altered::Table(what, follow) => self.harm(known, what, follow),
                Altered::Defaults(evolution) => {
                    self.effect.defaults =
                        (*evolution != Evolution::of_rows(known.schema, Rows::Same)).then_some(evolution);
                }
            }
        }
    }

    /// What an ALTER TABLE does to its table.
    fn altered(&mut self, known: Known<'_>, alter: &AlterTable, session: Session<'_>) -> Altered {
        let mut altered = self.altered_by_clauses(known, alter, session);
        if let Altered::Defaults(after) | Altered::Table(_, Follow::Evolve(after)) = &mut altered {
            self.expect_hashes(known, alter.adds_unique_index(), after);
        }

        if let Altered::Defaults(after) | Altered::Table(_, Follow::Evolve(after)) = &altered
            && alter.may_add_unique_key()
            && let Some(follow) = self.gained_key(known, &alter.clauses, &after.schema)
        {
            return Altered::Table(of_captured("ALTER TABLE", known), follow);
        }
        altered
    }

    /// Lets the rows after a statement have hash columns, if it may have added some. The catalog shows them itself.
    fn expect_hashes(&self, known: Known<'_>, adds_unique: bool, after: &mut Evolution) {
        after.may_add_hashes = self.c.session.mariadb
            && after.catalog.is_none()
            && known.details.trailing.is_none()
            && may_add_hashes(self.c.tokens(), adds_unique, known.schema, after);
    }

    fn altered_by_clauses(&mut self, known: Known<'_>, alter: &AlterTable, session: Session<'_>) -> Altered {
        self.effect.rule = SkipRule::IndexOnly;
        let needs_facts = |c: &Clause| {
            matches!(c, Clause::Adds { .. } | Clause::Defines { .. } | Clause::Converts(_) | Clause::Collates(_))
        };
        let mut offsets = unknown_offsets(alter, &session);
        offsets.retain(|moment| !self.c.facts.offsets.contains_key(moment));
        let lacks_facts = !self.c.facts.tables.contains_key(&known.name()) || !offsets.is_empty();
        if alter.clauses.iter().any(needs_facts) && lacks_facts {
            self.ask.tables.insert(known.name());
            self.ask.offsets.extend(offsets);
            return Altered::Table(String::new(), Follow::Renew);
        }
        let resolver = Resolver::new(self.c.facts, session, &known, alter);
        let mut defaults =
            Evolution { collation: resolver.new_collation(&known), ..Evolution::of_rows(known.schema, Rows::Same) };
        let mut keeps = true;
        let mut key = None;
        for clause in &alter.clauses {
            keeps &= self.keeps(known, clause, alter.ignore, &resolver, &mut defaults);
            if let Clause::DropsIndex(lost) = clause {
                key = key.or_else(|| lost_key(known, lost));
            }
        }
        let mut follow = match key {
            None if keeps => return Altered::Defaults(Box::new(defaults)),
            None => self.follow(known, alter, resolver),
            Some(_) => self.seen(known, &alter.clauses, if keeps { Rows::Same } else { Rows::Changed }),
        };
        if let Follow::Evolve(evolution) = &mut follow {
            // IGNORE deletes the rows that violate a constraint.
            let skipped = alter.ignore && (alter.checks_rows() || evolution.merges_values(known.schema));
            if skipped || alter.clauses.contains(&Clause::Changes) {
                evolution.rows = Rows::Other;
                evolution.doubt = Some("the statement may have removed or changed rows".to_owned());
            }
        }
        Altered::Table(key.unwrap_or_else(|| of_captured("ALTER TABLE", known)), follow)
    }

    /// Decides how an ALTER TABLE that changes columns or rows is applied to the targets.
    fn follow(&mut self, known: Known<'_>, alter: &AlterTable, resolver: Resolver<'_>) -> Follow {
        // Only options such as ALGORITHM can precede a partition operation.
        match alter.clauses.last() {
            Some(Clause::DropsPartitions | Clause::TruncatesPartitions | Clause::Extracts(_)) => {
                return Follow::rows(known, Rows::Dropped);
            }
            Some(Clause::Exchanges(other)) if self.tables.is_empty(&self.full(other)) => {
                return Follow::rows(known, Rows::Dropped);
            }
            Some(Clause::Exchanges(_)) => return Follow::rows(known, Rows::Exchanged),
            _ => {}
        }
        let sure = self.tables.certainty(known) == Certainty::Sure;
        match evolve(&known, alter, resolver).filter(|_| sure) {
            Some(evolution) => Follow::Evolve(Box::new(evolution)),
            None => self.seen(known, &alter.clauses, Rows::Changed),
        }
    }

    /// Treats the swap of an online schema change as an ALTER of the original table. Returns that table.
    fn migrated(&mut self, pairs: &[(TableName, TableName)]) -> Option<QualifiedName> {
        let [(table, aside), (copy, to)] = pairs else { return None };
        let of = self.full(table);
        let from = self.full(copy);
        let is_copy = belongs_to(&from.table) == Some((&*of.table, Role::Copy))
            && self.full(to) == of
            && from.database == of.database;
        let known = self.captured(table).filter(|_| is_copy && belongs_to(&aside.table).is_some())?;
        let mut follow = match self.alter_of_copy(&from) {
            Some((alter, session)) => match self.altered(known, &alter, session) {
                Altered::Table(_, follow) => follow,
                Altered::Defaults(evolution) => Follow::Evolve(evolution),
            },
            // The shadow table's ALTER is unknown: the migration began before the pipeline, or does not match what
            // gh-ost and pt-online-schema-change do. Assume that any row may be missing.
            None => self.seen(known, &[], Rows::Other),
        };
        if let Follow::Evolve(evolution) = &mut follow {
            mark_as_copied(evolution, known);
        }
        self.harm(known, of_captured("an online migration", known), follow);
        Some(of)
    }

    /// Returns the ALTER TABLE that was applied to a shadow table, if that single statement explains how it differs
    /// from the original.
    fn alter_of_copy(&self, copy: &QualifiedName) -> Option<(AlterTable, Session<'static>)> {
        let mariadb = self.c.session.mariadb;
        let read = |(sql, mode): (&str, u64)| match crate::schema::ddl::read(sql.as_bytes(), mode, mariadb) {
            // Online migration tools skip rows that violate a constraint, as IGNORE does.
            Statement::Alter(alter) => Some((AlterTable { ignore: true, ..alter }, Session::with_mode(mode, mariadb))),
            _ => None,
        };
        let mut alters = self.c.migrations.alters(copy)?.into_iter().map(read);
        let first = alters.next()??;
        // gh-ost sets `AUTO_INCREMENT` in a second ALTER.
        let is_idle = |(alter, _): (AlterTable, _)| alter.clauses.iter().all(|c| *c == Clause::Same { checks: false });
        alters.all(|alter| alter.is_some_and(is_idle)).then_some(first)
    }

    /// Whether a clause leaves the table's columns and rows as they are. A changed default is recorded in `evolution`.
    fn keeps(
        &self,
        known: Known<'_>,
        clause: &Clause,
        ignore: bool,
        resolver: &Resolver<'_>,
        evolution: &mut Evolution,
    ) -> bool {
        let columns = &known.schema.columns;
        let find =
            |name: &String| columns.iter().enumerate().find(|(_, c)| c.name.to_lowercase() == name.to_lowercase());
        let mut set_default = |ordinal: usize, default: ColumnDefault| {
            let differs = |was: &ColumnDefault| *was != default && !was.is_unread();
            if let Some(slot) =
                evolution.defaults.get_mut(ordinal).filter(|_| known.defaults.get(ordinal).is_some_and(differs))
            {
                *slot = Some(default);
            }
            true
        };
        // A schema from the catalog may already include this statement, which then only seems to change nothing.
        let is_current = self.tables.certainty(known) != Certainty::Ahead;
        match clause {
            Clause::Same { checks } => !(ignore && *checks),
            Clause::ForeignKey => !ignore,
            Clause::AddsIndex { unique } => !(ignore && *unique),
            Clause::Adds { columns, if_missing } => *if_missing && columns.iter().all(|c| find(&c.name).is_some()),
            Clause::DropsColumn { column, if_exists } | Clause::Names { column, if_exists, .. } => {
                *if_exists && find(column).is_none()
            }
            Clause::Default { column, default } => find(column)
                .is_none_or(|(ordinal, column)| set_default(ordinal, default.stored(column, &resolver.session))),
            Clause::Defines { column, if_exists, definition } => {
                let Some((ordinal, _)) = find(column) else { return *if_exists };
                let same = same_column(known, ordinal, definition, resolver).filter(|_| is_current);
                same.is_some_and(|default| !(ignore && definition.unique) && set_default(ordinal, default))
            }
            Clause::DropsIndex(_) | Clause::Collates(_) => true,
            Clause::DropsPrimaryKey
            | Clause::AddsKey(_)
            | Clause::Converts(_)
            | Clause::DropsPartitions
            | Clause::TruncatesPartitions
            | Clause::Renames(_)
            | Clause::Exchanges(_)
            | Clause::Extracts(_)
            | Clause::Changes => false,
        }
    }

    fn dml(&mut self, verb: &str, writes: &Writes) {
        self.effect.rule = SkipRule::OtherDml;
        self.effect.written = writes.tables.iter().map(|target| self.full(&target.table)).collect();
        let case = self.tables.case();
        let reached = |database: &str| self.c.accessed.is_none_or(|all| all.iter().any(|d| case.same(d, database)));
        if !self.tables.all().any(|k| reached(&k.schema.database)) {
            return;
        }
        let found = bodies::follow(writes, self.c.database, self.c.facts, |name| {
            self.tables.find(&name.database, &name.table).map(|known| known.schema)
        });
        let what = |does: &str, known: Known<'_>| {
            let QualifiedName { database, table } = known.name();
            let other_cause = versioned::row_end(known.defaults).map_or("", |_| "it added a history partition, or ");
            format!(
                "{verb} was logged as a statement ({other_cause}the session's binlog_format was not ROW) and {does} the \
                 captured table {database}.{table}"
            )
        };
        let tables = self.tables;
        for name in &found.written {
            self.effect.written.push(name.clone());
            if let Some(known) = tables.find(&name.database, &name.table) {
                self.harm(known, what("changed", known), Follow::LeaveOut);
            }
        }
        if found.ask != Question::default() {
            self.ask = found.ask;
            return;
        }
        // Look for accessed databases that neither the statement nor any visible body names.
        let mut named: Vec<String> = found.named;
        named.extend(databases(self.c));
        let unnamed = |database: &str| {
            self.c.accessed.is_some_and(|all| all.iter().any(|d| case.same(d, database)))
                && !named.iter().any(|d| case.same(d, database))
        };
        let of_view = |database: &str| found.views.iter().any(|d| case.same(d, database));
        let hidden: Vec<Known<'_>> = tables
            .all()
            .filter(|k| {
                let database = k.schema.database.as_str();
                let is_known = self.effect.impacts.iter().any(|h| case.same(&h.table.database, database));
                !is_known && reached(database) && (unnamed(database) || of_view(database) || found.any_view)
            })
            .collect();
        for known in hidden {
            let what = what("may have changed, through a trigger, view or function,", known);
            self.harm(known, what, Follow::LeaveOut);
        }
        if let (Some(of), true) = (found.unseen, self.effect.impacts.is_empty()) {
            let may = tables.all().filter(|k| reached(&k.schema.database)).map(|k| k.name()).collect();
            self.effect.unseen = Some(Unseen { of, may });
        }
    }
}

/// Returns an error message if the index `lost` is the one that identifies the table's rows.
fn lost_key(known: Known<'_>, lost: &str) -> Option<String> {
    let index = known.index.filter(|index| index.eq_ignore_ascii_case(lost))?;
    let QualifiedName { database, table } = known.name();
    Some(format!(
        "rows of {database}.{table} are identified by the unique index {index}, which this statement drops, renames \
         or makes invisible"
    ))
}

/// The column's new default, if `definition` changes nothing else about it.
fn same_column(
    known: Known<'_>,
    ordinal: usize,
    definition: &Definition,
    resolver: &Resolver<'_>,
) -> Option<ColumnDefault> {
    let columns = &known.schema.columns;
    let (mut now, default) = resolver.column(definition)?;
    let was = columns.get(ordinal)?;
    if known.details.is_boolean(ordinal) != definition.is_boolean() {
        return None;
    }

    now.nullable &= !(known.index.is_none() && known.schema.key.contains(&ordinal));
    let stays = match &definition.place {
        None => true,
        Some(Place::First) => ordinal == 0,
        Some(Place::After(name)) => columns.get(ordinal.checked_sub(1)?)?.name.eq_ignore_ascii_case(name),
    };
    let was_generated =
        known.defaults.get(ordinal).is_some_and(|default| default.is_generated() || *default == ColumnDefault::Omitted);
    let is_same = stays
        && known.details.format(ordinal) == definition.format()
        && now == *was
        && !definition.primary
        && !was_generated;
    (is_same
        && proof_of_definition(&known, ordinal, definition, &now, resolver.conversion).is_some()
        && keeps_generated(&known, was, &now))
    .then_some(default)
}

/// Records that an online migration copied the table. The tools copy columns by name and recognize only some forms of
/// rename, so the rows must be read again if a column was renamed.
fn mark_as_copied(evolution: &mut Evolution, known: Known<'_>) {
    let renames = evolution.pairs(known.schema).any(|(was, now)| was.name != now.name);
    if evolution.rows == Rows::Same && (renames || evolution.reuses_a_name(known.schema)) {
        evolution.rows = Rows::Changed;
        evolution.doubt = Some("the migration tool may not have copied a renamed column".to_owned());
    }
    evolution.copied = true;
}

/// Whether an unparsable statement mentions the table.
fn is_named(c: &Context<'_>, case: NameCase, known: Known<'_>) -> bool {
    let database = known.schema.database.as_str();
    let table = known.schema.table.as_str();
    let text = |token: &Token<'_>| match token {
        Token::Word(word) => Some(String::from_utf8_lossy(word).into_owned()),
        Token::Name(name) => Some(String::from_utf8_lossy(name).into_owned()),
        _ => None,
    };
    // A name in an unknown character set may match any non-ASCII name.
    let is = |name: &str| case.same(name, table) || name.contains('\u{fffd}') && !table.is_ascii();
    let mut tokens = c.tokens().peekable();
    let mut of = None;
    while let Some(token) = tokens.next() {
        if token == Token::Bad {
            // After an unclosed quote or comment, strings and identifiers cannot be distinguished, so search the raw
            // text.
            return folded_name(&String::from_utf8_lossy(c.sql)).contains(&folded_name(table));
        }
        let name = text(&token);
        if tokens.next_if(|t| t.is_symbol(b'.')).is_some() {
            of = name;
            continue;
        }
        let of = of.take();
        if name.is_some_and(|name| is(&name)) && case.same(of.as_deref().unwrap_or(c.database), database) {
            return true;
        }
    }
    false
}

fn of_captured(verb: &str, known: Known<'_>) -> String {
    format!("{verb} of the captured table {}.{}", known.schema.database, known.schema.table)
}

/// The databases that a statement names, plus its default database.
fn databases(c: &Context<'_>) -> Vec<String> {
    let mut all = crate::schema::ddl::parse::databases(c.tokens()).unwrap_or_default();
    all.push(c.database.to_owned());
    all
}
