//! Runs statements.

use super::parse::{Name, Parser, Statement};
use super::proto::ColumnDef;
use super::select::{self, kind};
use super::{
    Fail, Outcome, Session, Token, ddl, delegated, delete, fail, show, show_transaction, transaction, union, variables,
};
use crate::table::Table;
use crate::table_case::StoredNames;
use crate::{Shared, lock};

pub(super) fn detail(text: impl Into<String>) -> Fail {
    fail(1105, "HY000", format!("errCode = 2, detailMessage = {}", text.into()))
}

pub(super) fn unknown_db(db: &str) -> Fail {
    fail(1049, "42000", format!("errCode = 2, detailMessage = Unknown database '{db}'"))
}

pub(super) fn unknown_table(db: &str, table: &str) -> Fail {
    let text = format!("errCode = 2, detailMessage = Table [{table}] does not exist in database [{db}].");
    fail(1051, "42S02", text)
}

/// The given database, or else the session's.
pub(super) fn db_of(session: &Session, db: Option<&str>) -> Result<String, Fail> {
    db.map(str::to_owned)
        .or_else(|| session.db.clone())
        .ok_or_else(|| fail(1046, "3D000", "errCode = 2, detailMessage = No database selected"))
}

/// Checks that a database exists.
pub(super) fn known_db(shared: &Shared, session: &Session, db: Option<&str>) -> Result<String, Fail> {
    let db = db_of(session, db)?;
    if super::schemata::is_system(&db) || lock(&shared.world).dbs.contains_key(&db) {
        Ok(db)
    } else {
        Err(unknown_db(&db))
    }
}

pub(super) fn use_db(shared: &Shared, session: &mut Session, db: &str) -> Result<(), Fail> {
    let bare = db.rsplit_once('.').map_or(db, |(_, d)| d);
    session.db = Some(known_db(shared, session, Some(bare))?);
    Ok(())
}

/// Runs `f` on a table.
pub(super) fn with_table<T>(
    shared: &Shared,
    session: &Session,
    name: &Name,
    f: impl FnOnce(&str, &mut Table) -> T,
) -> Result<T, Fail> {
    let db = db_of(session, name.db.as_deref())?;
    let mut world = shared.world();
    let entry = world.dbs.get_mut(&db).ok_or_else(|| unknown_db(&db))?;
    let table = entry.tables.get_mut(&name.table).ok_or_else(|| unknown_table(&db, &name.table))?;
    Ok(f(&db, table))
}

pub(super) fn field_list(shared: &Shared, session: &Session, table: &str) -> Result<Vec<ColumnDef>, Fail> {
    let name = Name { db: None, table: table.to_owned() };
    with_table(shared, session, &name, |_, t| {
        t.schema.visible().map(|c| ColumnDef { name: c.name.clone(), kind: kind(&c.ty) }).collect()
    })
}

pub(super) fn run(shared: &Shared, session: &mut Session, sql: &str) -> Result<Outcome, Fail> {
    let p = Parser::new(shared.release(), sql)?;
    match union::parts(&p.tokens) {
        Some(parts) => union::run(shared, session, parts),
        None => parsed(shared, session, p),
    }
}

fn parsed(shared: &Shared, session: &mut Session, mut p: Parser) -> Result<Outcome, Fail> {
    p.stored = StoredNames::new(shared, session.db.as_deref());
    let statement = p.parse()?;
    execute(shared, session, statement)
}

pub(super) fn run_tokens(
    shared: &Shared,
    session: &mut Session,
    tokens: Vec<Token>,
    shown: &str,
) -> Result<Outcome, Fail> {
    parsed(shared, session, Parser::prepared(shared.release(), tokens, shown))
}

fn execute(shared: &Shared, session: &mut Session, statement: Statement) -> Result<Outcome, Fail> {
    if session.txn.is_some() && !transaction::is_acceptable(&statement) {
        return Err(detail("This is in a transaction, only insert, update, delete, commit, rollback is acceptable"));
    }
    match statement {
        Statement::Begin { label } => Ok(transaction::begin(session, label)),
        Statement::Commit => transaction::commit(shared, session),
        Statement::Rollback => Ok(transaction::rollback(shared, session, "user rollback")),
        Statement::Insert(insert) => transaction::insert(shared, session, &insert),
        Statement::Delete { table, filter } => {
            transaction::may_delete(session, &table)?;
            delete::run(shared, session, &table, filter)
        }
        Statement::Delegated(statement) => delegated::run(shared, session, statement),
        Statement::CreateDatabase { name, if_not_exists, properties } => {
            ddl::create_database(shared, session, &name, if_not_exists, properties)
        }
        Statement::DropDatabase { name, if_exists } => ddl::drop_database(shared, session, &name, if_exists),
        Statement::CreateTable(definition) => ddl::create_table(shared, session, &definition),
        Statement::Use(db) => use_db(shared, session, &db).map(|()| Outcome::Ok(0)),
        Statement::Set(assignments) => variables::set(shared, session, &assignments),
        Statement::UseComputeGroup => {
            shared.resume_compute_group();
            Ok(Outcome::Ok(0))
        }
        Statement::Sync => {
            shared.world().replayed.clear();
            Ok(Outcome::Ok(0))
        }
        Statement::Alter(alter) => super::alter::run(shared, session, alter),
        Statement::Select(select) => select::run(shared, session, &select),
        Statement::Explain(select) => Err(select::explain(shared, session, &select)),
        Statement::Show(show) => show::run(shared, session, &show),
        Statement::ShowTransaction { db, which } => show_transaction::run(shared, session, db.as_deref(), &which),
    }
}
