//! Interprets the statements in the binlog's QUERY events.
//!
//! `read` parses a statement, and `judge` decides how it affects the captured tables. Either it has no effect and is
//! skipped under a named rule, or it changes rows or columns in a way that row events do not show. A statement that
//! cannot be parsed is assumed to affect every table that it names. [`classify`] and [`concerns`] use only table names,
//! not schemas.

mod alter;
mod bodies;
mod column;
pub(crate) mod create;
mod cursor;
mod dml;
mod evolve;
mod facts;
#[cfg(any(test, feature = "fuzzing"))]
mod fixture;
mod foreign_key;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
mod judge;
mod literal;
mod long_unique;
mod old_rows;
mod parse;
pub(crate) mod partitions;
mod resolve;
mod session;
mod side_effects;
mod token;
mod values;

use core::fmt;

pub(crate) use alter::AlterTable;
use millstream_binlog::event::Query;
use millstream_binlog::internal::cursor::Name;
use millstream_binlog::internal::secret::{Scope, without_secrets};
pub(crate) use millstream_binlog::internal::statement_text;

use crate::config::{NameCase, TablePatterns};
use crate::name::QualifiedName;
pub(crate) use evolve::{Evolution, Rows};
pub(crate) use facts::{Definition, Facts, Known, Moment, Object, Question, Routine, View};
pub(crate) use foreign_key::{Action, ForeignKey, foreign_keys, has_keyword};
pub(crate) use judge::{Certainty, Context, Effect, Follow, Tables, Unseen, judge};
pub(crate) use parse::{Statement, union_members};
pub(crate) use session::{LoggedStatement, Session, Writer};
pub(crate) use side_effects::SideEffect;
pub(crate) use values::Kept;
pub(crate) use volatile::{StoredColumns, Words, is_timestamp};

/// A table name as written in a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TableName {
    /// The database, if the statement names one.
    pub database: Option<String>,
    /// The table name.
    pub table: String,
}

impl TableName {
    fn of(Name { database, table }: Name) -> Self {
        Self { database, table }
    }

    /// Returns (database, table), using the database `default` for an unqualified name.
    pub(crate) fn in_database(&self, default: &str) -> QualifiedName {
        QualifiedName::new(self.database.as_deref().unwrap_or(default), &self.table)
    }
}

/// The id of an XA transaction.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Xid {
    /// The format id; 1 if the statement does not specify one.
    pub format_id: i32,
    /// The global transaction id.
    pub gtrid: Vec<u8>,
    /// The branch qualifier.
    pub bqual: Vec<u8>,
}

/// The reason why a statement cannot affect captured rows. Each rule has a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub(crate) enum SkipRule {
    /// BEGIN, COMMIT, SAVEPOINT and similar statements.
    TransactionControl,
    /// XA statements, which are handled as part of their transaction.
    Xa,
    /// Users, roles, grants.
    Account,
    /// FLUSH, ANALYZE, OPTIMIZE, INSTALL and similar statements.
    Administration,
    /// DDL that does not change a table's columns, key or rows: indexes, foreign keys, checks, partitioning, storage
    /// options and comments.
    IndexOnly,
    /// Views.
    View,
    /// Procedures, functions, triggers, events.
    Routine,
    /// Tablespaces, servers, resource groups and other objects that are not tables.
    OtherObject,
    /// CREATE DATABASE and ALTER DATABASE.
    Database,
    /// A temporary table.
    TemporaryTable,
    /// DDL that names no captured table.
    OtherTable,
    /// DML logged as a statement in a database that is not captured.
    OtherDml,
    /// A CREATE TABLE for a name that is captured. Its changes are not replicated until the table is added to the
    /// pipeline.
    NewTable,
    /// A statement that cannot be parsed and names no captured table.
    NotUnderstood,
}

impl SkipRule {
    /// Returns the name of the rule's counter.
    #[must_use]
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::TransactionControl => "transaction_control",
            Self::Xa => "xa_control",
            Self::Account => "account_statement",
            Self::Administration => "administration_statement",
            Self::IndexOnly => "index_only_ddl",
            Self::View => "view_ddl",
            Self::Routine => "routine_ddl",
            Self::OtherObject => "other_object_ddl",
            Self::Database => "database_ddl",
            Self::TemporaryTable => "temporary_table",
            Self::OtherTable => "other_table_ddl",
            Self::OtherDml => "other_statement_dml",
            Self::NewTable => "new_table",
            Self::NotUnderstood => "not_understood",
        }
    }
}

impl fmt::Display for SkipRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The kind of a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub(crate) enum Classified {
    /// BEGIN, START TRANSACTION.
    Begin,
    /// COMMIT.
    Commit,
    /// ROLLBACK of the whole transaction.
    Rollback,
    /// SAVEPOINT, ROLLBACK TO, RELEASE SAVEPOINT. (A rollback to a savepoint is logged only after changes that cannot
    /// be rolled back.)
    Savepoint,
    /// XA START.
    XaStart(Xid),
    /// XA END.
    XaEnd(Xid),
    /// XA COMMIT.
    XaCommit {
        /// The transaction id.
        xid: Xid,
        /// Whether ONE PHASE was specified. If so, the rows are in the same event group.
        one_phase: bool,
    },
    /// XA ROLLBACK.
    XaRollback(Xid),
    /// A statement that affects no table rows.
    Skip(SkipRule),
    /// CREATE TABLE without OR REPLACE.
    Create(TableName),
    /// DDL that changes the schema or the rows of the tables that it names.
    Ddl {
        /// The leading keywords in upper case, such as `ALTER TABLE`.
        verb: &'static str,
        /// Every table it names.
        tables: Vec<TableName>,
    },
    /// DROP DATABASE.
    DropDatabase(String),
    /// DML logged as a statement.
    Dml {
        /// The first keyword in upper case.
        verb: &'static str,
        /// Every database that it names explicitly.
        databases: Vec<String>,
    },
    /// A statement that cannot be classified.
    Unclassifiable,
}

/// Reports which tables and databases are captured.
pub(crate) trait Captured {
    /// Returns whether changes to this table are captured.
    fn table(&self, database: &str, table: &str) -> bool;
    /// Returns whether any table in this database is or may be captured.
    fn database(&self, database: &str) -> bool;
}

impl Captured for (&TablePatterns, NameCase) {
    fn table(&self, database: &str, table: &str) -> bool {
        self.0.captures(database, table, self.1)
    }

    fn database(&self, database: &str) -> bool {
        self.0.may_capture_in(database, self.1)
    }
}

/// What to do with a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "the stream must handle both answers")]
pub(crate) enum Verdict {
    /// Skip the statement and count it under this rule.
    Skip(SkipRule),
    /// Stop at the statement. The text describes the statement and what it affects.
    Stop(String),
}

/// Classifies a statement. Names in `sql` must be UTF-8. `sql_mode` is the session's SQL mode, or 0 if it is unknown.
#[must_use]
pub(crate) fn classify(sql: &[u8], sql_mode: u64) -> Classified {
    // The server flavor is unknown, so read MariaDB's executable comments too. A false positive is safer than a missed
    // change.
    let tokens = token::Tokens::new(sql, sql_mode, true);
    parse::statement(tokens.clone()).map_or(Classified::Unclassifiable, |statement| statement.classified(tokens))
}

/// Parses a statement in the dialect of the server that executed it. `sql` is as for [`classify`].
pub(crate) fn read(sql: &[u8], sql_mode: u64, mariadb: bool) -> Statement {
    parse::statement(token::Tokens::new(sql, sql_mode, mariadb)).unwrap_or(Statement::Unknown)
}

/// Returns the savepoint name in a SAVEPOINT or ROLLBACK TO statement, and `true` for ROLLBACK TO.
pub(crate) fn savepoint(sql: &[u8], sql_mode: u64) -> Option<(String, bool)> {
    let mut tokens = token::Tokens::new(sql, sql_mode, false);
    let token::Token::Word(verb) = tokens.next()? else { return None };
    let is_rollback = verb.eq_ignore_ascii_case(b"ROLLBACK");
    let name = match tokens.last()? {
        token::Token::Word(word) => String::from_utf8_lossy(word).into_owned(),
        token::Token::Name(name) => String::from_utf8_lossy(&name).into_owned(),
        _ => return None,
    };
    (is_rollback || verb.eq_ignore_ascii_case(b"SAVEPOINT")).then_some((name, is_rollback))
}

/// The start of a statement, for messages. Secrets are redacted, and so are possible row values unless `values` is set.
pub(crate) fn excerpt(statement: &Statement, c: &Context<'_>, values: bool) -> String {
    /// The maximum number of characters shown in a message.
    const SHOWN: usize = 300;
    let tokens = c.tokens();
    let has_values = match statement {
        Statement::Dml { .. } | Statement::Unknown => true,
        Statement::Create { .. } => tokens.clone().any(|token| token.is_word("SELECT") || token.is_word("VALUES")),
        _ => false,
    };
    let text = match statement {
        _ if has_values && !values => tokens.without_literals(SHOWN * 4).into(),
        Statement::Dml { .. } => c.sql.into(),
        // An unknown statement may concern accounts, and table options may contain a connection string.
        _ => without_secrets(tokens, Scope::Account),
    };
    String::from_utf8_lossy(&text).chars().take(SHOWN).collect()
}

/// Classifies the statement of a QUERY event, using the event's character set and SQL mode.
#[must_use]
pub(crate) fn classify_query(query: &Query<'_>) -> Classified {
    // Fast path: nearly every transaction starts with this.
    if query.sql == b"BEGIN" {
        return Classified::Begin;
    }
    classify(&statement_text(query), query.status.sql_mode().unwrap_or(0))
}

/// Decides whether a classified statement affects a captured table.
#[must_use]
pub(crate) fn concerns(classified: &Classified, default_database: &str, captured: &dyn Captured) -> Verdict {
    let full = |name: &TableName| {
        let database = name.database.as_deref().unwrap_or(default_database);
        (database.to_owned(), name.table.clone())
    };
    match classified {
        Classified::Begin | Classified::Commit | Classified::Rollback | Classified::Savepoint => {
            Verdict::Skip(SkipRule::TransactionControl)
        }
        Classified::XaStart(_) | Classified::XaEnd(_) | Classified::XaCommit { .. } | Classified::XaRollback(_) => {
            Verdict::Skip(SkipRule::Xa)
        }
        Classified::Skip(rule) => Verdict::Skip(*rule),
        Classified::Create(name) => {
            let (database, table) = full(name);
            Verdict::Skip(if captured.table(&database, &table) { SkipRule::NewTable } else { SkipRule::OtherTable })
        }
        Classified::Ddl { verb, tables } => {
            let named = tables.iter().map(full).find(|(database, table)| captured.table(database, table));
            match named {
                Some((database, table)) => Verdict::Stop(format!("{verb} of the captured table {database}.{table}")),
                None => Verdict::Skip(SkipRule::OtherTable),
            }
        }
        Classified::DropDatabase(database) if captured.database(database) => {
            Verdict::Stop(format!("DROP DATABASE of the captured database {database}"))
        }
        Classified::DropDatabase(_) => Verdict::Skip(SkipRule::OtherTable),
        Classified::Dml { verb, databases } => {
            let databases = databases.iter().map(String::as_str).chain([default_database]);
            match databases.into_iter().find(|database| captured.database(database)) {
                Some(database) => Verdict::Stop(format!(
                    "{verb} was logged as a statement (the session's binlog_format was not ROW) in the captured \
                     database {database}"
                )),
                None => Verdict::Skip(SkipRule::OtherDml),
            }
        }
        Classified::Unclassifiable => {
            Verdict::Stop("an unrecognized statement that may affect a captured table".to_owned())
        }
    }
}

#[cfg(test)]
mod fuzz_tests;
#[cfg(test)]
mod tests;
mod volatile;
