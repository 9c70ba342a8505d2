//! Dispatches statements about accounts, tables, views and connections to the modules that parse and run them.

use super::parse::Parser;
use super::{Fail, Outcome, Session, connections, database_properties, grant, tables, view};
use crate::Shared;

/// A statement that another module handles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Delegated {
    Accounts(grant::Grant),
    Tables(tables::Tables),
    Views(view::Views),
    Database(database_properties::Statement),
    Connections(connections::Command),
}

/// Tries each module's parser.
pub(super) fn statement(p: &mut Parser) -> Result<Option<Delegated>, String> {
    if let Some(statement) = grant::statement(p)? {
        return Ok(Some(Delegated::Accounts(statement)));
    }
    if let Some(statement) = tables::statement(p)? {
        return Ok(Some(Delegated::Tables(statement)));
    }
    if let Some(statement) = view::statement(p)? {
        return Ok(Some(Delegated::Views(statement)));
    }
    if let Some(statement) = database_properties::statement(p)? {
        return Ok(Some(Delegated::Database(statement)));
    }
    Ok(connections::statement(p)?.map(Delegated::Connections))
}

pub(super) fn run(shared: &Shared, session: &Session, statement: Delegated) -> Result<Outcome, Fail> {
    match statement {
        Delegated::Accounts(statement) => grant::run(shared, session, statement),
        Delegated::Tables(statement) => tables::run(shared, session, &statement),
        Delegated::Views(statement) => view::run(shared, session, statement),
        Delegated::Database(statement) => database_properties::run(shared, session, statement),
        Delegated::Connections(asked) => connections::run(shared, session, &asked),
    }
}
