//! Fencing: asks for permission before sending a request, because another process may have taken over the pipeline.

use core::pin::Pin;

use super::Ownership;
use crate::classify::says;
use crate::client::DorisClient;
use crate::client::sql::{UNICODE_NAMES, database_of, rejects_name};
use crate::error::{Kind, SinkError};
use crate::sql_error::SqlFailure;
use crate::table::quote_name;

/// The decision of a [`Fence`]. An error explains why the request must not be sent now.
pub type Admission<'a> = Pin<Box<dyn Future<Output = Result<(), String>> + Send + 'a>>;

/// What a statement could affect if Doris ran it long after it was sent.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "a fence must decide on each")]
pub enum Scope {
    /// A delayed execution has no effect, because the statement needs a table whose name is never reused.
    SingleUse,
    /// A delayed execution has no effect, as for `SingleUse`. However, the statement replaces the table's columns, so
    /// an earlier delayed statement could alter the new ones.
    NewColumns,
    /// A delayed execution would affect whichever columns have these names at that time.
    Columns(Vec<String>),
}

/// A statement that alters, replaces or drops a table.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_structs, reason = "made by tests of fences")]
pub struct TableStatement {
    /// `database.table`.
    pub table: String,
    /// The SQL text.
    pub sql: String,
    /// What the statement can affect.
    pub scope: Scope,
}

/// Decides whether a client still owns its pipeline and may write to Doris.
pub trait Fence: core::fmt::Debug + Send + Sync {
    /// Called before each attempt of a load or commit. A recent cached result is sufficient.
    fn holds(&self) -> Admission<'_>;

    /// Called once, just before a statement is sent. It must confirm that the client was the owner at some time after
    /// this call.
    fn admit<'a>(&'a self, statement: &'a TableStatement) -> Admission<'a>;

    /// Called when Doris has run the statement or rejected it.
    fn answered(&self, statement: &TableStatement);
}

impl Ownership<'_> {
    /// Whether the client checks that it still owns its pipeline before it writes to Doris.
    #[must_use]
    pub const fn is_fenced(self) -> bool {
        self.client.fence.is_some()
    }
}

impl DorisClient {
    pub(crate) async fn fence_holds(&self) -> Result<(), SinkError> {
        let Some(fence) = &self.fence else { return Ok(()) };
        fence.holds().await.map_err(|text| SinkError::new(Kind::GaveUp { what: "a request".to_owned(), text }))
    }

    /// Runs a DDL statement. `unicode` is whether it creates a non-ASCII name.
    pub(crate) async fn change_table(
        &self,
        what: &str,
        statement: &TableStatement,
        unicode: bool,
    ) -> Result<(), SinkError> {
        let mut setup = Vec::from_iter(unicode.then(|| UNICODE_NAMES.to_owned()));
        let answer = match self.fence {
            Some(_) => Box::pin(self.send_once(what, statement, &setup)).await,
            None => self.port.create(what, &statement.sql, unicode).await,
        };
        match (answer, database_of(&statement.sql)) {
            // Doris 4.0 resolves the names in the table's synchronous materialized views in the session's database.
            (Err(error), Some(database)) if says(&error.server_text(), "current database is not set") => {
                setup.push(format!("USE {}", quote_name(database)));
                Box::pin(self.send_once(what, statement, &setup)).await
            }
            (Err(error), _) if self.fence.is_some() && !unicode && rejects_name(&error) => {
                Box::pin(self.send_once(what, statement, &[UNICODE_NAMES.to_owned()])).await
            }
            (answer, _) => answer,
        }
    }

    /// Runs `setup` and then the statement in a new session. It is not repeated: if the session breaks, the outcome is unknown.
    async fn send_once(&self, what: &str, statement: &TableStatement, setup: &[String]) -> Result<(), SinkError> {
        let failed = |error| self.port.refused(&statement.sql, what, error);
        let mut session = self.port.connect().await.map_err(failed)?;
        for sql in setup {
            session.execute(sql).await.map_err(failed)?;
        }
        if let Some(fence) = &self.fence {
            let admitted = fence.admit(statement).await;
            admitted.map_err(|text| SinkError::new(Kind::GaveUp { what: what.to_owned(), text }))?;
        }
        let answer = session.execute(&statement.sql).await.map(drop).map_err(failed);
        if let Some(fence) = &self.fence
            && !answer.as_ref().is_err_and(|error| error.sql_failure() == Some(SqlFailure::Interrupted))
        {
            fence.answered(statement);
        }
        session.close().await;
        answer
    }
}
