//! Properties of databases: ALTER DATABASE, SHOW CREATE DATABASE, and what tables inherit.

use super::alter::in_db;
use super::errors::{Planner, sql_error};
use super::parse::Parser;
use super::{Fail, Outcome, Session, ddl, privileges, show};
use crate::Shared;
use crate::accounts::{On, Privileges};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Statement {
    Set(String, Vec<(String, String)>),
    Show(String),
}

/// Parses ALTER DATABASE or SHOW CREATE DATABASE. Returns `None` for any other statement.
pub(super) fn statement(p: &mut Parser) -> Result<Option<Statement>, String> {
    if p.words("SHOW CREATE DATABASE") || p.words("SHOW CREATE SCHEMA") {
        return Ok(Some(Statement::Show(p.name()?)));
    }
    if !p.words("ALTER DATABASE") {
        return Ok(None);
    }
    let name = p.name()?;
    p.expect_word("SET")?;
    p.expect_word("PROPERTIES")?;
    Ok(Some(Statement::Set(name, ddl::properties(p)?)))
}

pub(super) fn run(shared: &Shared, session: &Session, statement: Statement) -> Result<Outcome, Fail> {
    match statement {
        Statement::Set(name, properties) => {
            if !shared.may(&session.who, Privileges::ADMIN, On::Cluster) {
                let text = format!("Access denied for user '{}' to database '{name}'", session.who.name);
                return Err(sql_error(shared.release(), Planner::Commands, 1044, text));
            }
            // The FE does not validate replica settings until a table inherits them.
            in_db(shared, &name, |db, _| {
                db.properties.extend(properties);
                Ok(Outcome::Ok(0))
            })
        }
        Statement::Show(name) => show_create(shared, session, name),
    }
}

fn show_create(shared: &Shared, session: &Session, name: String) -> Result<Outcome, Fail> {
    if !shared.may(&session.who, Privileges::SHOW, On::Database(&name)) {
        let text = format!(
            "Access denied; you need (at least one of) the ({}) privilege(s) on database {name} for this operation",
            privileges::names(Privileges::SHOW)
        );
        return Err(sql_error(shared.release(), Planner::Commands, 1225, text));
    }
    let properties = in_db(shared, &name, |db, _| Ok(db.properties.clone()))?;
    let lines: Vec<_> = properties.iter().map(|(key, value)| format!("\"{key}\" = \"{value}\"")).collect();
    let mut text = format!("CREATE DATABASE `{name}`");
    if !lines.is_empty() {
        text += &format!("\nPROPERTIES (\n{}\n)", lines.join(",\n"));
    }
    Ok(show::table(&["Database", "Create Database"], vec![vec![Some(name), Some(text)]]))
}

/// Adds the database's replica settings to the properties of a new table that has none.
pub(super) fn inherit(shared: &Shared, db: &str, table: &mut Vec<(String, String)>) {
    let is_inherited = |key: &str| matches!(key, "replication_allocation" | "replication_num");
    if !table.iter().any(|(key, _)| is_inherited(key))
        && let Some(db) = shared.world().dbs.get(db)
    {
        table.extend(db.properties.clone().into_iter().filter(|(key, value)| is_inherited(key) && !value.is_empty()));
    }
}
