//! Privilege checks of SQL statements, with the FE's error messages.

use super::errors::{Planner, sql_error};
use super::{Fail, Session};
use crate::accounts::{On, Privileges};
use crate::{Release, Shared};

/// The client address in messages.
pub(super) const ADDRESS: &str = "127.0.0.1";

impl Shared {
    /// Whether a session may see a table in lists.
    pub(super) fn shows(&self, session: &Session, db: &str, table: &str) -> bool {
        self.may(&session.who, Privileges::SHOW, On::Table(db, table))
    }
}

/// Fails unless the account has at least one of the privileges. The error message calls them `name`.
pub(super) fn needs(
    shared: &Shared,
    session: &Session,
    planner: Planner,
    (rights, name): (Privileges, &str),
    on: On<'_>,
) -> Result<(), Fail> {
    if shared.may(&session.who, rights, on) {
        return Ok(());
    }
    let release = shared.release();
    let name = if release < Release::V3_0 { name.to_owned() } else { format!("({name})") };
    let text = format!("Access denied; you need (at least one of) the {name} privilege(s) for this operation");
    Err(sql_error(release, planner, 1227, text))
}

/// Requires one of the privileges on a database.
pub(super) fn needs_database(shared: &Shared, session: &Session, rights: Privileges, db: &str) -> Result<(), Fail> {
    if shared.may(&session.who, rights, On::Database(db)) {
        return Ok(());
    }
    let text = format!("Access denied for user '{}' to database '{db}'", session.who.name);
    Err(sql_error(shared.release(), Planner::Commands, 1044, text))
}

/// Requires that the account may see a table.
pub(super) fn needs_table(
    shared: &Shared,
    session: &Session,
    command: &str,
    (db, table): (&str, &str),
) -> Result<(), Fail> {
    if shared.shows(session, db, table) {
        return Ok(());
    }
    let release = shared.release();
    let text = match command {
        // Doris 2.1 has no check here.
        "SHOW COLUMNS" if release < Release::V3_0 => return Ok(()),
        "SHOW COLUMNS" => {
            let rights = names(Privileges::SHOW);
            let text = format!("the ({rights}) privilege(s) on table {db}.{table} for this operation");
            return Err(sql_error(
                release,
                Planner::Commands,
                1224,
                format!("Access denied; you need (at least one of) {text}"),
            ));
        }
        "DESCRIBE" => format!("{db}.{table}"),
        _ => format!("{db}: {table}"),
    };
    let text = format!("{command} command denied to user '{}'@'{ADDRESS}' for table '{text}'", session.who.name);
    Err(sql_error(release, Planner::Commands, 1142, text))
}

/// Requires one of the privileges on a table.
pub(super) fn needs_on(
    shared: &Shared,
    session: &Session,
    rights: Privileges,
    command: &str,
    (db, table): (&str, &str),
) -> Result<(), Fail> {
    if shared.may(&session.who, rights, On::Table(db, table)) {
        return Ok(());
    }
    let who = &session.who.name;
    let text = format!("{command} command denied to user '{who}'@'{ADDRESS}' for table '{db}: {table}'");
    Err(sql_error(shared.release(), Planner::Commands, 1142, text))
}

pub(super) fn names(rights: Privileges) -> String {
    rights.list().map(|right| right.name()).collect::<Vec<_>>().join(",")
}

/// Requires the privilege to select these columns.
pub(super) fn needs_select(
    shared: &Shared,
    session: &Session,
    (db, table): (&str, &str),
    columns: &[&str],
) -> Result<(), Fail> {
    if shared.may(&session.who, Privileges::SELECT, On::Table(db, table)) {
        return Ok(());
    }
    let (release, rights) = (shared.release(), names(Privileges::SELECT));
    let text = match columns {
        _ if release < Release::V3_0 => {
            format!("SELECT command denied to user '{}'@'{ADDRESS}' for table '{db}.{table}'", session.who.name)
        }
        [] => format!(
            "Access denied; you need (at least one of) the ({rights}) privilege(s) on table {table} for this operation"
        ),
        [column, others @ ..] => {
            let column =
                if others.is_empty() { column } else { "a column of which the simulator does not know the name" };
            format!(
                "Permission denied: user [{}] does not have privilege for [priv predicate: OR, {rights}] command on \
                 [internal].[{db}].[{table}].[{column}]",
                session.who
            )
        }
    };
    Err(sql_error(release, Planner::Tables, 1142, text))
}
