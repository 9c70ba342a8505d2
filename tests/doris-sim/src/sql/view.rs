//! Views. Reading a view needs no privileges on its tables.

use super::alter::in_db;
use super::errors::{Planner, sql_error};
use super::exec::db_of;
use super::expr::Expr;
use super::parse::{Name, Parser};
use super::privileges::needs;
use super::query::{From, Select, select};
use super::tables::wrong_object;
use super::{Fail, Outcome, Session};
use crate::Shared;
use crate::accounts::{Identity, On, Privileges};
use crate::alter::Refused;

#[derive(Clone, Debug)]
pub(crate) struct View {
    /// The query, with `*` expanded at creation time.
    sql: String,
}

/// A statement about views.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Views {
    Create { name: Name, if_not_exists: bool, sql: String, select: Box<Select> },
    Drop { name: Name, if_exists: bool },
}

/// Parses CREATE VIEW or DROP VIEW. Returns `None` for any other statement.
pub(super) fn statement(p: &mut Parser) -> Result<Option<Views>, String> {
    Ok(Some(if p.words("CREATE VIEW") {
        let if_not_exists = p.words("IF NOT EXISTS");
        let name = p.table_name()?;
        p.expect_word("AS")?;
        let start = p.at;
        p.expect_word("SELECT")?;
        let select = Box::new(select(p)?);
        Views::Create { name, if_not_exists, sql: p.written(start), select }
    } else if p.words("DROP VIEW") {
        let if_exists = p.words("IF EXISTS");
        Views::Drop { name: p.table_name()?, if_exists }
    } else {
        return Ok(None);
    }))
}

pub(super) fn run(shared: &Shared, session: &Session, statement: Views) -> Result<Outcome, Fail> {
    let release = shared.release();
    match statement {
        Views::Create { name: Name { db, table }, if_not_exists, sql, select } => {
            let db = db_of(session, db.as_deref())?;
            needs(shared, session, Planner::Tables, (Privileges::CREATE, "CREATE"), On::Table(&db, &table))?;
            let view = View { sql: expanded(shared, session, sql, &select)? };
            // The creator must be allowed to run the query.
            let read = view.select(shared)?;
            super::select::run(shared, session, &read)?;
            let mut world = shared.world();
            let found = world.dbs.get_mut(&db);
            let found =
                found.ok_or_else(|| sql_error(release, Planner::Tables, 1049, format!("Unknown database '{db}'")))?;
            if found.has(&table) && !if_not_exists {
                return Err(sql_error(release, Planner::Tables, 1050, format!("Table '{table}' already exists")));
            }
            if !found.has(&table) {
                found.views.insert(table, view);
            }
        }
        Views::Drop { name: Name { db, table }, if_exists } => {
            let db = db_of(session, db.as_deref())?;
            needs(shared, session, Planner::Commands, (Privileges::DROP, "DROP"), On::Table(&db, &table))?;
            in_db(shared, &db, |found, _| match found.views.remove(&table) {
                None if found.tables.contains_key(&table) => Err(wrong_object(release, (&db, &table), "VIEW", "TABLE")),
                None if !if_exists => Err(Refused::Coded(1109, format!("Unknown table '{table}' in {db}"))),
                _ => Ok(()),
            })?;
        }
    }
    Ok(Outcome::Ok(0))
}

/// Expands `SELECT *` to the table's current columns.
fn expanded(shared: &Shared, session: &Session, sql: String, select: &Select) -> Result<String, Fail> {
    let (From::Table { name, .. }, [item]) = (&select.from, select.items.as_slice()) else { return Ok(sql) };
    if item.expr != Expr::Star {
        return Ok(sql);
    }
    let db = db_of(session, name.db.as_deref())?;
    let found = shared.world().table(&db, &name.table).map(|t| t.schema.clone());
    let Some(schema) = found else { return Ok(sql) };
    let columns: Vec<_> =
        schema.visible().map(|c| format!("`internal`.`{db}`.`{}`.`{}`", name.table, c.name)).collect();
    Ok(sql.replacen('*', &columns.join(", "), 1))
}

impl View {
    /// Parses the view's query.
    pub(super) fn select(&self, shared: &Shared) -> Result<Select, Fail> {
        let mut p = Parser::new(shared.release(), &self.sql)?;
        let read = p.expect_word("SELECT").and_then(|()| select(&mut p));
        read.map_err(|text| sql_error(shared.release(), Planner::Tables, 1105, text))
    }

    /// The privileged session in which the view's query runs.
    pub(super) fn reader(&self, of: &Session) -> Session {
        Session { is_direct: of.is_direct, variables: of.variables.clone(), ..Session::new(Identity::anywhere("root")) }
    }
}
