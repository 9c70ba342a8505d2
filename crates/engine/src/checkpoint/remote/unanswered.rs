//! ALTERs of columns that were sent and never answered. Pure.
//!
//! Doris may still carry one out, and nothing can fence it. It does no harm while its columns are what it found or what it makes of them,
//! so other changes of these columns wait, on whichever machine, until it is given up for lost.

use std::time::Duration;

use millstream_doris_sink::client::{Scope, TableStatement};
use serde::{Deserialize, Serialize};

/// One of them, as the state object has it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Statement {
    table: String,
    sql: String,
    columns: Vec<String>,
    /// When it was sent, since the beginning of the lease. A successor counts anew.
    #[serde(skip)]
    sent: Duration,
}

/// All of them.
#[derive(Clone, Debug, Default)]
pub struct Unanswered(pub(super) Vec<Statement>);

impl Unanswered {
    /// Notes a statement, which may be sent once that is durable.
    ///
    /// # Errors
    /// What it has to wait for.
    pub fn admit(&mut self, new: &TableStatement, now: Duration) -> Result<(), String> {
        let is_in_the_way = |old: &&Statement| match &new.scope {
            Scope::SingleUse => false,
            Scope::NewColumns => true,
            Scope::Columns(columns) => old.sql != new.sql && columns.iter().any(|column| old.columns.contains(column)),
        };
        if let Some(old) = self.0.iter().filter(|old| old.table == new.table).find(is_in_the_way) {
            return Err(format!(
                "an earlier ALTER of {} got no answer, and Doris may still carry it out",
                old.columns.join(" and ")
            ));
        }
        if let Scope::Columns(columns) = &new.scope {
            self.0.push(Statement {
                table: new.table.clone(),
                sql: new.sql.clone(),
                columns: columns.clone(),
                sent: now,
            });
        }
        Ok(())
    }

    /// The last try of a statement is over; earlier ones may not be.
    pub fn answered(&mut self, statement: &TableStatement) {
        if let Some(last) = self.0.iter().rposition(|old| old.sql == statement.sql) {
            self.0.remove(last);
        }
    }

    /// Gives up those that were sent before this time.
    pub fn expire(&mut self, before: Duration) {
        self.0.retain(|old| old.sent >= before);
    }
}
