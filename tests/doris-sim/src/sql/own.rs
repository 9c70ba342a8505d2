//! Dispatches statements about accounts, tables, views and connections to the modules that parse and run them.

use super::parse::Parser;
use super::{Fail, Outcome, Session, connections, database_properties, grant, tables, view};
use crate::Shared;

/// A statement that another module handles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Own {
    Accounts(grant::Grant),
    Tables(tables::Tables),
    Views(view::Views),
    Database(database_properties::Statement),
    Connections(connections::Asked),
}

/// Tries each module's parser.
pub(super) fn statement(p: &mut Parser) -> Result<Option<Own>, String> {
    if let Some(statement) = grant::statement(p)? {
        return Ok(Some(Own::Accounts(statement)));
    }
    if let Some(statement) = tables::statement(p)? {
        return Ok(Some(Own::Tables(statement)));
    }
    if let Some(statement) = view::statement(p)? {
        return Ok(Some(Own::Views(statement)));
    }
    if let Some(statement) = database_properties::statement(p)? {
        return Ok(Some(Own::Database(statement)));
    }
    Ok(connections::statement(p)?.map(Own::Connections))
}

pub(super) fn run(shared: &Shared, session: &Session, statement: Own) -> Result<Outcome, Fail> {
    match statement {
        Own::Accounts(statement) => grant::run(shared, session, statement),
        Own::Tables(statement) => tables::run(shared, session, &statement),
        Own::Views(statement) => view::run(shared, session, statement),
        Own::Database(statement) => database_properties::run(shared, session, statement),
        Own::Connections(asked) => connections::run(shared, session, &asked),
    }
}
