//! ALTER TABLE, its cancellation, and the list of its jobs.

mod check;
mod jobs;
mod properties;

use super::ddl::{self, WrittenColumn, names};
use super::errors::{Planner, sql_error};
use super::exec::db_of;
use super::lex::Token;
use super::parse::{Name, Parser};
use super::privileges::needs_on;
use super::{Fail, Outcome, Session, fail};
use crate::accounts::Privileges;
use crate::alter::{AlterContext, Position, Refused};
use crate::clock::millis;
use crate::knob::Fault;
use crate::world::Db;
use crate::{Release, Shared};
use std::time::Duration;

/// A statement that starts, cancels or lists table changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Alter {
    Change(Name, Vec<Written>),
    Cancel(Name),
    Show(jobs::Wanted),
}

/// A parsed clause of ALTER TABLE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Written {
    Add(WrittenColumn, Position),
    /// ADD COLUMN with a parenthesized list.
    AddAll(Vec<WrittenColumn>),
    Drop(String),
    Modify(WrittenColumn, Position),
    Order(Vec<String>),
    RenameColumn(String, String),
    Rename(String),
    Replace {
        with: String,
        properties: Vec<(String, String)>,
        force: bool,
    },
    Comment(String),
    ColumnComment(String, String),
    Set(Vec<(String, String)>),
    /// ADD CONSTRAINT: its name, kind and definition.
    Constraint([String; 3]),
    Distribution,
    EnableFlexibleUpdates,
}

impl Written {
    /// The operation type, which decides whether clauses conflict.
    fn kind(&self) -> &'static str {
        match self {
            Self::Add(..) | Self::AddAll(_) | Self::Drop(_) | Self::Modify(..) | Self::Order(_) => "SCHEMA_CHANGE",
            Self::RenameColumn(..) | Self::Rename(_) => "RENAME",
            Self::Replace { .. } => "REPLACE_TABLE",
            Self::Comment(_) => "MODIFY_TABLE_COMMENT",
            Self::ColumnComment(..) => "MODIFY_COLUMN_COMMENT",
            Self::Set(_) => "MODIFY_TABLE_PROPERTY",
            Self::Constraint(_) => "ADD_CONSTRAINT",
            Self::Distribution => "MODIFY_DISTRIBUTION",
            Self::EnableFlexibleUpdates => "ENABLE_FEATURE",
        }
    }
}

/// Parses the rest of ALTER TABLE.
pub(super) fn change(p: &mut Parser) -> Result<Alter, String> {
    let start = p.at - 2;
    let table = p.table_name()?;
    let mut clauses = Vec::new();
    loop {
        let at = p.at;
        clauses.push(clause(p).map_err(|e| if p.release < Release::V3_0 { unread(p, start, at, e) } else { e })?);
        if !p.symbol(",") {
            return Ok(Alter::Change(table, clauses));
        }
    }
}

/// Doris 2.1 parses ALTER TABLE with the old parser, but reports the new parser's syntax error.
fn unread(p: &mut Parser, start: usize, at: usize, e: String) -> String {
    if !e.starts_with('\n') {
        return e;
    }
    match p.tokens.get(at) {
        Some(Token::Word(word)) if word.eq_ignore_ascii_case("ADD") => {
            let next = if let Some(Token::Word(next)) = p.tokens.get(at + 1) { next } else { "" };
            format!("\nmismatched input '{next}' expecting {{'.', 'ADD', '-'}}{}\n", p.place(at + 1))
        }
        Some(Token::Word(word)) if !word.eq_ignore_ascii_case("DROP") => {
            p.at = at + 1;
            format!("\nno viable alternative at input '{}'{}\n", p.written(start), p.place(at))
        }
        _ => "the simulator does not say how 2.1 refuses this".into(),
    }
}

fn clause(p: &mut Parser) -> Result<Written, String> {
    if p.words("ADD COLUMN") {
        if p.symbol("(") {
            let mut columns = vec![column(p)?];
            while p.symbol(",") {
                columns.push(column(p)?);
            }
            p.expect_symbol(")")?;
            return Ok(Written::AddAll(columns));
        }
        return Ok(Written::Add(column(p)?, position(p)?));
    }
    if p.words("ADD CONSTRAINT") {
        let name = p.name()?;
        let kind = ["PRIMARY KEY", "UNIQUE"].into_iter().find(|kind| p.words(kind));
        let kind = kind.ok_or("the simulator does not have foreign keys")?;
        return Ok(Written::Constraint([name, kind.to_owned(), format!("{kind} ({})", names(p)?.join(", "))]));
    }
    if p.words("ENABLE FEATURE") {
        return match p.text()?.to_ascii_uppercase().as_str() {
            "UPDATE_FLEXIBLE_COLUMNS" => Ok(Written::EnableFlexibleUpdates),
            other => Err(format!("the simulator does not have the feature {other}")),
        };
    }
    if p.words("MODIFY DISTRIBUTION") {
        p.at = p.tokens.len();
        return Ok(Written::Distribution);
    }
    if p.words("DROP COLUMN") {
        return Ok(Written::Drop(p.name()?));
    }
    if p.words("MODIFY COLUMN") {
        let at = p.at;
        let name = p.name()?;
        if p.word("COMMENT") {
            return Ok(Written::ColumnComment(name, p.definition_text(str::to_owned)?));
        }
        p.at = at;
        return Ok(Written::Modify(column(p)?, position(p)?));
    }
    if p.words("MODIFY COMMENT") {
        return Ok(Written::Comment(p.definition_text(str::to_owned)?));
    }
    if p.words("ORDER BY") {
        return Ok(Written::Order(names(p)?));
    }
    if p.words("REPLACE WITH TABLE") {
        let with = bare_name(p)?;
        let properties = if p.word("PROPERTIES") { ddl::properties(p)? } else { Vec::new() };
        return Ok(Written::Replace { with, properties, force: p.release >= Release::V4_0 && p.word("FORCE") });
    }
    if p.words("RENAME COLUMN") {
        return Ok(Written::RenameColumn(p.name()?, p.name()?));
    }
    if p.word("RENAME") {
        return bare_name(p).map(Written::Rename);
    }
    if p.word("SET") {
        return ddl::properties(p).map(Written::Set);
    }
    match p.peek() {
        Some(Token::Word(word)) => Err(format!("the simulator does not know ALTER TABLE … {word} …")),
        _ => p.fail("a change"),
    }
}

fn column(p: &mut Parser) -> Result<WrittenColumn, String> {
    let start = p.at;
    let column = ddl::written_column(p)?;
    let taken = &p.tokens[start..p.at];
    let bare = |pair: &[Token]| match pair {
        [Token::Word(word), Token::Number(_) | Token::Symbol("-")] => word.eq_ignore_ascii_case("DEFAULT"),
        _ => false,
    };
    // The parser of Doris 2.1 rejects unquoted numeric defaults.
    if p.release < Release::V3_0 && taken.windows(2).any(bare) { Err("\n".into()) } else { Ok(column) }
}

fn position(p: &mut Parser) -> Result<Position, String> {
    if p.word("FIRST") {
        return Ok(Position::First);
    }
    if p.word("AFTER") { p.name().map(Position::After) } else { Ok(Position::Usual) }
}

/// Parses a table's new name, which must be unqualified.
fn bare_name(p: &mut Parser) -> Result<String, String> {
    let name = p.name()?;
    match p.peek() {
        Some(Token::Symbol(".")) => Err(format!("\nmismatched input '.' expecting {{<EOF>, ';'}}{}\n", p.place(p.at))),
        _ => Ok(p.stored.resolve(None, &name)),
    }
}

/// Parses the rest of CANCEL ALTER TABLE.
pub(super) fn cancel(p: &mut Parser) -> Result<Alter, String> {
    p.expect_word("COLUMN")?;
    p.expect_word("FROM")?;
    let table = p.table_name()?;
    if p.symbol("(") {
        // The list of job IDs is ignored.
        while !p.symbol(")") {
            let _: u64 = p.uint()?;
            let _ = p.symbol(",");
        }
    }
    Ok(Alter::Cancel(table))
}

/// Parses the rest of SHOW ALTER TABLE COLUMN.
pub(super) fn show(p: &mut Parser) -> Result<Alter, String> {
    jobs::wanted(p).map(Alter::Show)
}

/// Converts a rejection to the release's SQL error.
pub(super) fn refused(shared: &Shared, refused: Refused) -> Fail {
    match refused {
        Refused::Said(text) => sql_error(shared.release(), Planner::Commands, 1105, text),
        Refused::Coded(code, text) => sql_error(shared.release(), Planner::Commands, code, text),
        Refused::Thrown(code, text) => fail(code, if code == 1051 { "42S02" } else { "HY000" }, text),
    }
}

/// Runs `f` on a database, or fails if it does not exist.
pub(super) fn in_db<T>(
    shared: &Shared,
    db: &str,
    f: impl FnOnce(&mut Db, &mut i64) -> Result<T, Refused>,
) -> Result<T, Fail> {
    let mut world = shared.world();
    let done = match world.db_and_ids(db) {
        Some((db, ids)) => f(db, ids),
        None => Err(Refused::Coded(1049, format!("Unknown database '{db}'"))),
    };
    drop(world);
    done.map_err(|e| refused(shared, e))
}

pub(super) fn run(shared: &Shared, session: &Session, alter: Alter) -> Result<Outcome, Fail> {
    match alter {
        Alter::Change(name, clauses) => change_table(shared, session, &name, clauses)?,
        Alter::Cancel(name) => {
            let db = db_of(session, name.db.as_deref())?;
            needs_on(shared, session, Privileges::ALTER, "CANCEL ALTER TABLE", (&db, &name.table))?;
            let now = shared.clock.now_ms();
            in_db(shared, &db, |db, _| db.cancel_alter(&name.table, now))?;
        }
        Alter::Show(wanted) => return jobs::list(shared, session, &wanted),
    }
    Ok(Outcome::Ok(0))
}

fn check_sync_view(session: &Session, used: &str, clause: &Written) -> Result<(), String> {
    let (verb, column) = match clause {
        Written::Modify(column, _) => ("modify", &column.name),
        Written::Drop(column) => ("drop", column),
        _ => return Ok(()),
    };
    match session.db {
        None => Err("Current database is not set.".to_owned()),
        Some(_) if column == used => Err(format!("Can not {verb} column contained by mv, mv=mine")),
        Some(_) => Ok(()),
    }
}

fn change_table(shared: &Shared, session: &Session, name: &Name, clauses: Vec<Written>) -> Result<(), Fail> {
    let release = shared.release();
    let db_name = db_of(session, name.db.as_deref())?;
    let table = (db_name.as_str(), name.table.as_str());
    needs_on(shared, session, Privileges::ALTER, "ALTER TABLE", table)?;
    let view = |f: &Fault| if let Fault::SyncView { column } = f { Some(column.clone()) } else { None };
    if let Some(used) = shared.standing(&format!("{db_name}.{}", name.table), view).filter(|_| release >= Release::V4_0)
    {
        let allowed = clauses.iter().try_for_each(|clause| check_sync_view(session, &used, clause));
        allowed.map_err(|text| sql_error(release, Planner::Commands, 1105, text))?;
    }
    let checked = check::clauses(shared, session, table, &clauses)?;
    conflicts(&clauses).map_err(|text| sql_error(release, Planner::Commands, 1105, text))?;
    let heavy = |f: &Fault| if let Fault::HeavyJob { ms } = f { Some(*ms) } else { None };
    let takes = shared.standing(&format!("{db_name}.{}", name.table), heavy).unwrap_or_default();
    let takes = millis(Duration::from_millis(takes));
    let has_rollup = shared.standing(&name.table, |f| (*f == Fault::ListedRollup).then_some(())).is_some();
    let context = AlterContext { release, table, takes, has_rollup, now: shared.clock.now_ms() };
    in_db(shared, &db_name, |db, ids| match &clauses[0] {
        Written::RenameColumn(column, to) => db.rename_column(shared.opts(), table.1, column, to),
        Written::Rename(to) => db.rename(table.1, to),
        Written::Replace { with, properties, force } => {
            db.replace(release, table.1, with, check::swaps(properties)?, *force)
        }
        Written::Comment(text) => db.comment(table.1, text),
        Written::ColumnComment(..) => {
            let comment = |clause: &Written| match clause {
                Written::ColumnComment(column, text) if shared.opts().is_4_1() => {
                    Some((column.clone(), super::lex::unescaped(text)))
                }
                Written::ColumnComment(column, text) => Some((column.clone(), text.clone())),
                _ => None,
            };
            db.comment_columns(table.1, clauses.iter().filter_map(comment).collect())
        }
        Written::Constraint(constraint) => db.add_constraint(table.1, constraint),
        Written::Set(properties) => properties::set(db, context, properties),
        Written::EnableFlexibleUpdates => db.enable_flexible_updates(context, ids),
        _ => db.alter(checked, context, ids),
    })
}

/// A statement may combine only column changes, or only column comments.
fn conflicts(clauses: &[Written]) -> Result<(), String> {
    let mut before: Vec<&str> = Vec::new();
    for kind in clauses.iter().map(Written::kind) {
        let together = |other: &&str| *other == kind && matches!(kind, "SCHEMA_CHANGE" | "MODIFY_COLUMN_COMMENT");
        if let Some(other) = before.iter().find(|other| !together(other)) {
            return Err(format!("Alter operation {kind} conflicts with operation {other}"));
        }
        before.push(kind);
    }
    Ok(())
}
