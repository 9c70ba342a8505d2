//! Asking before a request leaves, for a client whose work another process may have taken over.

use core::pin::Pin;
use std::sync::Arc;

use super::DorisClient;
use crate::error::{Kind, SinkError};

/// The answer of a [`Fence`]; an error says why nothing may be sent now.
pub type Admission<'a> = Pin<Box<dyn Future<Output = Result<(), String>> + Send + 'a>>;

/// What a statement would meet if Doris carried it out long after it was sent.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "a fence must decide on each")]
pub enum Scope {
    /// Nothing: it needs a table whose name is used once.
    SingleUse,
    /// Nothing either, but the table gets other columns, which an earlier statement may meet.
    NewColumns,
    /// Whichever columns have these names then.
    Columns(Vec<String>),
}

/// A statement that alters, replaces or drops a table.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_structs, reason = "made by tests of fences")]
pub struct TableStatement {
    /// `database.table`.
    pub table: String,
    /// Its text.
    pub sql: String,
    /// What it concerns.
    pub scope: Scope,
}

/// Whoever knows whether a client's work is still its own.
pub trait Fence: core::fmt::Debug + Send + Sync {
    /// Asked before each try of a load or a commit; a recent answer will do.
    fn holds(&self) -> Admission<'_>;

    /// Asked right before a statement is sent, once. The work must have been the client's at some moment after this call.
    fn admit<'a>(&'a self, statement: &'a TableStatement) -> Admission<'a>;

    /// Doris has carried the statement out, or refused it for good.
    fn answered(&self, statement: &TableStatement);
}

impl DorisClient {
    /// The same client, which loads, commits, alters, replaces and drops only what `fence` lets through.
    #[must_use]
    pub fn fenced_by(self, fence: Arc<dyn Fence>) -> Self {
        Self { fence: Some(fence), ..self }
    }

    /// Whether it has a fence.
    #[must_use]
    pub const fn is_fenced(&self) -> bool {
        self.fence.is_some()
    }

    pub(super) async fn fence_holds(&self) -> Result<(), SinkError> {
        let Some(fence) = &self.fence else { return Ok(()) };
        fence.holds().await.map_err(|text| SinkError::new(Kind::GaveUp { what: "a request".to_owned(), text }))
    }

    /// Behind a fence a statement is sent once, in a new session: a session that broke says nothing of what became of it. `unicode`: it makes a name
    /// beyond ASCII.
    pub(super) async fn change_table(
        &self,
        what: &str,
        statement: &TableStatement,
        unicode: bool,
    ) -> Result<(), SinkError> {
        let Some(fence) = &self.fence else { return self.sql.create(what, &statement.sql, unicode).await };
        let failed = |error| self.sql.refused(&statement.sql, what, error);
        let mut session = self.sql.connect().await.map_err(failed)?;
        if unicode {
            session.execute(super::sql::UNICODE_NAMES).await.map_err(failed)?;
        }
        let admitted = fence.admit(statement).await;
        admitted.map_err(|text| SinkError::new(Kind::GaveUp { what: what.to_owned(), text }))?;
        let answer = session.execute(&statement.sql).await.map(drop).map_err(failed);
        if !answer.as_ref().is_err_and(SinkError::is_retryable) {
            fence.answered(statement);
        }
        session.close().await;
        answer
    }
}
