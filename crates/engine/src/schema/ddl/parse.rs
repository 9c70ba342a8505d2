//! Parses a statement according to its first keywords. A result of `None` means that the statement cannot be
//! classified.

use millstream_binlog::internal::cursor::Name;
use millstream_binlog::internal::head::{Head, Subject, head};

use crate::config::NameCase;
use crate::name::QualifiedName;
use crate::schema::ddl::alter::{AlterTable, Clause, alter_table};
use crate::schema::ddl::cursor::{Cursor, is_primary};
use crate::schema::ddl::dml::{self, Writes};
use crate::schema::ddl::token::{Token, Tokens};
use crate::schema::ddl::{Classified, SkipRule, TableName, Xid};

/// A parsed statement, reduced to what can affect captured tables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Statement {
    /// Transaction control, or another statement that cannot change columns or rows.
    Plain(Classified),
    /// CREATE TABLE. OR REPLACE drops an existing table.
    Create { table: TableName, like: Option<TableName>, replace: bool, if_missing: bool },
    /// Creates or drops temporary tables, which shadow permanent ones within their session.
    Temporary { tables: Vec<TableName>, made: bool },
    /// ALTER TABLE.
    Alter(AlterTable),
    /// CREATE INDEX or DROP INDEX. `lost` names the index that is dropped or replaced.
    Index { table: TableName, lost: Option<String> },
    /// DROP TABLE.
    Drop(Vec<TableName>),
    /// TRUNCATE TABLE.
    Truncate(TableName),
    /// RENAME TABLE, with `(old, new)` pairs in execution order.
    Rename(Vec<(TableName, TableName)>),
    /// DROP DATABASE.
    DropDatabase(String),
    /// A change that is logged as a statement.
    Dml { verb: &'static str, writes: Writes },
    /// A statement that cannot be parsed.
    Unknown,
}

/// The tables in the `UNION` option of a CREATE TABLE or ALTER TABLE statement, if it has that option.
pub(crate) fn union_members(sql: &[u8], sql_mode: u64) -> Option<Vec<TableName>> {
    let mut c = Cursor::new(Tokens::new(sql, sql_mode, true));
    while !c.take("UNION") {
        c.step()?;
    }
    c.take_symbol(b'=');
    c.take_symbol(b'(').then(|| c.tables().unwrap_or_default())
}

impl Statement {
    /// The old and new names of the tables that the statement renames, in order.
    pub(crate) fn renames(&self) -> Vec<(&TableName, &TableName)> {
        match self {
            Self::Rename(pairs) => pairs.iter().map(|(from, to)| (from, to)).collect(),
            Self::Alter(alter) => Vec::from_iter(alter.renamed().map(|to| (&alter.table, to))),
            _ => Vec::new(),
        }
    }

    /// Whether the statement ends by giving this name to a table. `database` is that of its session.
    pub(crate) fn gives_name(&self, database: &str, table: &QualifiedName, case: NameCase) -> bool {
        let is_it = |name: &TableName| {
            let name = name.in_database(database);
            case.same(&name.database, &table.database) && case.same(&name.table, &table.table)
        };
        let last = self.renames().into_iter().rfind(|(from, to)| is_it(from) || is_it(to));
        last.is_some_and(|(_, to)| is_it(to))
    }

    /// The tables that the statement creates, drops or renames, or whose columns or rows it may change.
    pub(crate) fn changed_tables(&self) -> Vec<&TableName> {
        match self {
            Self::Create { table, .. } | Self::Truncate(table) => vec![table],
            Self::Alter(alter) if !alter.is_harmless() => {
                [&alter.table].into_iter().chain(alter.renamed()).chain(alter.others()).collect()
            }
            Self::Drop(tables) => tables.iter().collect(),
            Self::Rename(pairs) => pairs.iter().flat_map(|(from, to)| [from, to]).collect(),
            _ => Vec::new(),
        }
    }

    /// Converts the statement to the public classification, which needs no schemas.
    pub(crate) fn classified(self, tokens: Tokens<'_>) -> Classified {
        let ddl = |verb, tables| Classified::Ddl { verb, tables };
        match self {
            Self::Plain(classified) => classified,
            Self::Temporary { .. } => Classified::Skip(SkipRule::TemporaryTable),
            Self::Create { table, replace: true, .. } => ddl("CREATE OR REPLACE TABLE", vec![table]),
            Self::Create { table, .. } => Classified::Create(table),
            Self::Alter(alter) if alter.is_harmless() => Classified::Skip(SkipRule::IndexOnly),
            Self::Alter(AlterTable { table, clauses, .. }) => {
                let others = clauses.into_iter().filter_map(|clause| match clause {
                    Clause::Renames(other) | Clause::Exchanges(other) | Clause::Extracts(other) => Some(other),
                    _ => None,
                });
                ddl("ALTER TABLE", [table].into_iter().chain(others).collect())
            }
            Self::Index { table, lost: Some(lost) } if is_primary(&lost) => ddl("DROP INDEX `PRIMARY`", vec![table]),
            Self::Index { .. } => Classified::Skip(SkipRule::IndexOnly),
            Self::Drop(tables) => ddl("DROP TABLE", tables),
            Self::Truncate(table) => ddl("TRUNCATE TABLE", vec![table]),
            Self::Rename(pairs) => ddl("RENAME TABLE", pairs.into_iter().flat_map(|(from, to)| [from, to]).collect()),
            Self::DropDatabase(database) => Classified::DropDatabase(database),
            Self::Dml { verb, .. } => match databases(tokens) {
                Some(databases) => Classified::Dml { verb, databases },
                None => Classified::Unclassifiable,
            },
            Self::Unknown => Classified::Unclassifiable,
        }
    }
}

pub(crate) fn statement(tokens: Tokens<'_>) -> Option<Statement> {
    from(Cursor::new(tokens))
}

fn from(mut c: Cursor<'_>) -> Option<Statement> {
    let name = TableName::of;
    let names = |tables: Vec<Name>| Vec::from_iter(tables.into_iter().map(name));
    Some(match head(&mut c)? {
        Head::Transaction => Statement::Plain(transaction_control(&mut c)?),
        Head::Other(subject) => Statement::Plain(Classified::Skip(skip_rule(subject))),
        Head::Create { table, like, replace, if_missing } => {
            Statement::Create { table: name(table), like: like.map(name), replace, if_missing }
        }
        Head::Temporary { tables, made } => Statement::Temporary { tables: names(tables), made },
        Head::Alter { ignore } => Statement::Alter(alter_table(&mut c, ignore)?),
        Head::Index { table, lost } => Statement::Index { table: name(table), lost },
        Head::Drop(tables) => Statement::Drop(names(tables)),
        Head::Truncate(table) => Statement::Truncate(name(table)),
        Head::Rename(pairs) => Statement::Rename(pairs.into_iter().map(|(from, to)| (name(from), name(to))).collect()),
        Head::DropDatabase(database) => Statement::DropDatabase(database),
        Head::Dml(verb) => Statement::Dml { verb, writes: dml::writes(&mut c)? },
    })
}

const fn skip_rule(subject: Subject) -> SkipRule {
    match subject {
        Subject::Account => SkipRule::Account,
        Subject::Administration => SkipRule::Administration,
        Subject::View => SkipRule::View,
        Subject::Routine => SkipRule::Routine,
        Subject::Database => SkipRule::Database,
        Subject::OtherObject => SkipRule::OtherObject,
    }
}

fn transaction_control(c: &mut Cursor<'_>) -> Option<Classified> {
    if c.take("BEGIN") {
        c.take("WORK");
        c.end().map(|()| Classified::Begin)
    } else if c.take_all(&["START", "TRANSACTION"]) {
        Some(Classified::Begin)
    } else if c.take("COMMIT") {
        Some(Classified::Commit)
    } else if c.take("ROLLBACK") {
        c.take("WORK");
        Some(if c.take("TO") { Classified::Savepoint } else { Classified::Rollback })
    } else if c.take("XA") {
        xa(c)
    } else {
        (c.take("SAVEPOINT") || c.take_all(&["RELEASE", "SAVEPOINT"])).then_some(Classified::Savepoint)
    }
}

/// `XA {START|BEGIN|END|COMMIT|ROLLBACK|PREPARE} gtrid[, bqual[, format]]`
fn xa(c: &mut Cursor<'_>) -> Option<Classified> {
    let Token::Word(verb) = c.next()? else { return None };
    let verb = core::str::from_utf8(verb).ok()?.to_ascii_uppercase();
    let Token::Text(gtrid) = c.next()? else { return None };
    let mut xid = Xid { format_id: 1, gtrid: gtrid.into_owned(), bqual: Vec::new() };
    if c.take_symbol(b',') {
        let Token::Text(bqual) = c.next()? else { return None };
        xid.bqual = bqual.into_owned();
        if c.take_symbol(b',') {
            let Token::Word(number) = c.next()? else { return None };
            xid.format_id = core::str::from_utf8(number).ok()?.parse().ok()?;
        }
    }
    let classified = match verb.as_str() {
        "START" | "BEGIN" => {
            c.take_any(&["JOIN", "RESUME"]);
            Classified::XaStart(xid)
        }
        "END" => {
            if c.take("SUSPEND") && c.take("FOR") {
                c.all(&["MIGRATE"])?;
            }
            Classified::XaEnd(xid)
        }
        "COMMIT" => {
            let one_phase = c.take("ONE");
            if one_phase {
                c.all(&["PHASE"])?;
            }
            Classified::XaCommit { xid, one_phase }
        }
        "ROLLBACK" => Classified::XaRollback(xid),
        _ => return None,
    };
    c.end()?;
    Some(classified)
}

/// Every identifier before a dot, since each may be a database name.
pub(crate) fn databases(tokens: Tokens<'_>) -> Option<Vec<String>> {
    let mut databases: Vec<String> = Vec::new();
    let mut before: Option<Token<'_>> = None;
    for token in tokens {
        match token {
            Token::Bad => return None,
            Token::Symbol(b'.') => {
                let name = match before.take() {
                    Some(Token::Word(word)) => String::from_utf8(word.to_vec()).ok()?,
                    Some(Token::Name(name)) => String::from_utf8(name.into_owned()).ok()?,
                    _ => continue,
                };
                if !databases.contains(&name) {
                    databases.push(name);
                }
            }
            token => before = Some(token),
        }
    }
    Some(databases)
}
