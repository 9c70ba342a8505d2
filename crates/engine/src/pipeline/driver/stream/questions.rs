//! Runs the catalog queries that are needed to interpret a statement in the binlog.

use std::sync::Arc;

use crate::dispatch::{CursorId, Dispatcher};
use crate::error::RunError;
use crate::key::Collations;
use crate::pipeline::driver::Core;
use crate::pipeline::tables::add_table::{PrepareError, TablePreparer};
use crate::schema::ddl::{Facts, Question};
use crate::tasks::{Spec, Tasks};

pub(in crate::pipeline::driver) type Answer = Result<(Facts, Collations), PrepareError>;

/// Catalog queries in flight.
#[derive(Default)]
pub(crate) struct Questions {
    /// A query starts only when it is awaited. Its tables may be parked before, and MySQL blocks a host after many
    /// abandoned logins in a row (`max_connect_errors`).
    unsent: Option<Box<(Arc<TablePreparer>, Question)>>,
    tasks: Tasks<Answer>,
}

impl Questions {
    pub(crate) fn ask(&mut self, preparer: &Arc<TablePreparer>, question: Question) {
        *self = Self { unsent: Some(Box::new((Arc::clone(preparer), question))), tasks: Tasks::default() };
    }

    /// Whether a query is running. Cancels it if its statement no longer waits, because its tables were parked or the
    /// connection was lost.
    pub(crate) fn is_awaited(&mut self, dispatcher: &Dispatcher) -> bool {
        let is_open = self.unsent.is_some() || !self.tasks.is_empty();
        if is_open && !dispatcher.awaits_catalog() {
            *self = Self::default();
            return false;
        }
        is_open
    }

    /// Waits for the next result. Never completes if no query is running. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Answer {
        if let Some((preparer, question)) = self.unsent.take().map(|unsent| *unsent) {
            let spec = Spec::optional("the source to answer a catalog query").for_tables(question.named());
            self.tasks.spawn(spec, async move { preparer.answer(&question).await });
        }
        self.tasks.next().await
    }
}

/// Why a table is parked.
pub(in crate::pipeline::driver) const UNANSWERED: &str = "a statement had to wait for the source's catalog";

/// Like [`answered`], for the main cursor. A query that the source rejects delays only the tables that it is about.
pub(in crate::pipeline::driver) fn answered_or_parked(run: &mut Core<'_>, answer: Answer) -> Result<(), RunError> {
    let tables = run.dispatcher.questioned_tables(CursorId::Main);
    match answer {
        Err(PrepareError::Denied(_)) if !tables.is_empty() => run.park(&tables, Some(UNANSWERED)),
        answer => answered(run, answer),
    }
}

pub(in crate::pipeline::driver) fn answered(run: &mut Core<'_>, answer: Answer) -> Result<(), RunError> {
    match answer {
        Ok((facts, collations)) => {
            run.add_collations(collations);
            run.dispatcher.catalog_answered(facts);
        }
        Err(PrepareError::Later(reason) | PrepareError::Refused(reason) | PrepareError::Denied(reason)) => {
            return Err(RunError::retryable(format!(
                "cannot query the source for the effect of a statement: {reason}"
            ))
            .source_lost());
        }
        Err(PrepareError::Gone(_) | PrepareError::NoTable | PrepareError::Skipped | PrepareError::NeedsSnapshot(_)) => {
        }
    }
    Ok(())
}
