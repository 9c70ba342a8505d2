//! Parses a statement according to its first keywords. A result of `None` means that the statement cannot be
//! classified.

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
    Create { table: TableName, like: Option<TableName>, replace: bool },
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

    /// The (from, to) table pairs between which the statement transfers rows or a definition, in order: renames,
    /// `CREATE TABLE … LIKE` and partition exchanges.
    pub(crate) fn derivations(&self) -> Vec<(&TableName, &TableName)> {
        let mut pairs = self.renames();
        match self {
            Self::Create { table, like: Some(like), .. } => pairs.push((like, table)),
            Self::Alter(alter) => {
                pairs.extend(alter.others().flat_map(|other| [(&alter.table, other), (other, &alter.table)]))
            }
            _ => {}
        }
        pairs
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
    // Skip MariaDB's `SET STATEMENT … FOR` prefix.
    while c.is("SET") && c.take_all(&["SET", "STATEMENT"]) {
        while !c.take("FOR") {
            c.step()?;
        }
    }
    let mut whole = c.clone();
    let Token::Word(head) = c.next()? else { return None };
    let head = core::str::from_utf8(head).ok()?.to_ascii_uppercase();
    let plain = match head.as_str() {
        "BEGIN" => {
            c.take("WORK");
            c.end()?;
            Classified::Begin
        }
        "START" => {
            c.all(&["TRANSACTION"])?;
            Classified::Begin
        }
        "COMMIT" => Classified::Commit,
        "ROLLBACK" => {
            c.take("WORK");
            if c.take("TO") { Classified::Savepoint } else { Classified::Rollback }
        }
        "SAVEPOINT" => Classified::Savepoint,
        "RELEASE" => c.all(&["SAVEPOINT"]).map(|()| Classified::Savepoint)?,
        "XA" => xa(&mut c)?,
        "GRANT" | "REVOKE" => Classified::Skip(SkipRule::Account),
        "SET" => {
            let account = c.take("PASSWORD") || c.take("ROLE") || (c.take("DEFAULT") && c.take("ROLE"));
            account.then_some(Classified::Skip(SkipRule::Account))?
        }
        "FLUSH" | "ANALYZE" | "OPTIMIZE" | "REPAIR" | "CHECK" | "CHECKSUM" | "INSTALL" | "UNINSTALL" | "RESET"
        | "PURGE" | "KILL" | "LOCK" | "UNLOCK" => Classified::Skip(SkipRule::Administration),
        "CREATE" => return create(&mut c),
        "ALTER" => return alter(&mut c),
        "DROP" => return drop_statement(&mut c),
        "RENAME" => return rename(&mut c),
        "TRUNCATE" => {
            c.take("TABLE");
            let table = c.table()?;
            c.lock_wait();
            c.end()?;
            return Some(Statement::Truncate(table));
        }
        _ => {
            const DML: [&str; 9] = ["INSERT", "UPDATE", "DELETE", "REPLACE", "LOAD", "WITH", "SELECT", "CALL", "DO"];
            let verb = DML.iter().find(|verb| **verb == head)?;
            return Some(Statement::Dml { verb, writes: dml::writes(&mut whole)? });
        }
    };
    Some(Statement::Plain(plain))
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

/// The skip rule for each kind of object other than tables and databases.
const KINDS: [(&str, SkipRule); 18] = [
    ("USER", SkipRule::Account),
    ("ROLE", SkipRule::Account),
    ("VIEW", SkipRule::View),
    ("PROCEDURE", SkipRule::Routine),
    ("FUNCTION", SkipRule::Routine),
    ("TRIGGER", SkipRule::Routine),
    ("EVENT", SkipRule::Routine),
    ("LIBRARY", SkipRule::Routine),
    ("PACKAGE", SkipRule::Routine),
    ("SERVER", SkipRule::OtherObject),
    ("TABLESPACE", SkipRule::OtherObject),
    ("LOGFILE", SkipRule::OtherObject),
    ("RESOURCE", SkipRule::OtherObject),
    ("REFERENCE", SkipRule::OtherObject),
    ("SEQUENCE", SkipRule::OtherObject),
    ("CATALOG", SkipRule::OtherObject),
    ("POLICY", SkipRule::OtherObject),
    ("INSTANCE", SkipRule::Administration),
];

/// Parses DDL on an object that is not a table.
///
/// New servers add modifiers (`JSON RELATIONAL DUALITY VIEW`) and object kinds, so unknown words are accepted unless a
/// keyword such as TABLE appears.
fn other_object(c: &mut Cursor<'_>) -> Option<Statement> {
    c.peek()?;
    while let Some(Token::Word(_)) = c.peek() {
        if c.is_any(&["TABLE", "TABLES", "DATABASE", "SCHEMA", "INDEX"]) {
            return None;
        }
        if let Some((_, rule)) = KINDS.iter().find(|(name, _)| c.is(name)) {
            return Some(skip(*rule));
        }
        c.next();
    }
    Some(skip(SkipRule::OtherObject))
}

const fn skip(rule: SkipRule) -> Statement {
    Statement::Plain(Classified::Skip(rule))
}

/// Skips `DEFINER = user`, `ALGORITHM = word` and `SQL SECURITY word` before the kind of object.
fn skip_attributes(c: &mut Cursor<'_>) -> Option<()> {
    loop {
        if c.take("DEFINER") {
            c.take_symbol(b'=');
            // 'user'@'host', user, or CURRENT_USER()
            c.next()?;
            if c.take_symbol(b'@') {
                c.next()?;
            } else if c.take_symbol(b'(') && !c.take_symbol(b')') {
                return None;
            }
        } else if c.take("ALGORITHM") {
            c.take_symbol(b'=');
            c.next()?;
        } else if c.take("SQL") {
            c.all(&["SECURITY"])?;
            c.next()?;
        } else {
            return Some(());
        }
    }
}

fn create(c: &mut Cursor<'_>) -> Option<Statement> {
    let replace = c.take_all(&["OR", "REPLACE"]);
    skip_attributes(c)?;
    let temporary = c.take("TEMPORARY");
    let mut table = c.clone();
    // `CREATE EXTERNAL TABLE`
    if table.take_any(&["TABLE", "TABLES"]) || table.next().is_some() && table.take("TABLE") {
        *c = table;
        c.if_exists()?;
        let table = c.table()?;
        let made = Statement::Temporary { tables: vec![table.clone()], made: true };
        let mut rest = c.clone();
        rest.take_symbol(b'(');
        let like = rest.take("LIKE").then(|| rest.table()).flatten();
        return Some(if temporary { made } else { Statement::Create { table, like, replace } });
    }
    if c.take_any(&["DATABASE", "SCHEMA"]) {
        // MariaDB's OR REPLACE drops an existing database.
        return if replace { database_name(c) } else { Some(skip(SkipRule::Database)) };
    }
    c.take_any(&["ONLINE", "OFFLINE"]);
    let mut index = c.clone();
    index.take_any(&["UNIQUE", "FULLTEXT", "SPATIAL"]);
    if index.take("INDEX") {
        *c = index;
        c.if_exists()?;
        let name = c.name()?;
        while !c.take("ON") {
            c.step()?;
        }
        return Some(Statement::Index { table: c.table()?, lost: replace.then_some(name) });
    }
    other_object(c)
}

fn database_name(c: &mut Cursor<'_>) -> Option<Statement> {
    c.if_exists()?;
    c.name().map(Statement::DropDatabase)
}

fn drop_statement(c: &mut Cursor<'_>) -> Option<Statement> {
    let temporary = c.take("TEMPORARY");
    if c.take_any(&["TABLE", "TABLES"]) {
        c.if_exists()?;
        let tables = c.tables()?;
        c.take_any(&["RESTRICT", "CASCADE"]);
        c.lock_wait();
        c.end()?;
        return Some(if temporary { Statement::Temporary { tables, made: false } } else { Statement::Drop(tables) });
    }
    if c.take_any(&["DATABASE", "SCHEMA"]) {
        let dropped = database_name(c)?;
        c.end()?;
        return Some(dropped);
    }
    c.take_any(&["ONLINE", "OFFLINE"]);
    if c.take("INDEX") {
        c.if_exists()?;
        let lost = Some(c.name()?);
        c.all(&["ON"])?;
        return Some(Statement::Index { table: c.table()?, lost });
    }
    other_object(c)
}

fn rename(c: &mut Cursor<'_>) -> Option<Statement> {
    if !c.take_any(&["TABLE", "TABLES"]) {
        return other_object(c);
    }
    c.if_exists()?;
    let mut pairs = Vec::new();
    loop {
        let from = c.table()?;
        c.lock_wait();
        c.all(&["TO"])?;
        pairs.push((from, c.table()?));
        if !c.take_symbol(b',') {
            c.end()?;
            return Some(Statement::Rename(pairs));
        }
    }
}

fn alter(c: &mut Cursor<'_>) -> Option<Statement> {
    skip_attributes(c)?;
    let mut ignore = false;
    while c.is_any(&["ONLINE", "OFFLINE", "IGNORE"]) {
        ignore |= c.is("IGNORE");
        c.next();
    }
    if c.take("TABLE") {
        return alter_table(c, ignore).map(Statement::Alter);
    }
    if c.take_any(&["DATABASE", "SCHEMA"]) { Some(skip(SkipRule::Database)) } else { other_object(c) }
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
