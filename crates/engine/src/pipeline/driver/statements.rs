//! What a statement needs that the stream does not have: an answer of the catalog, and tables that are left out in front of it.

use std::sync::Arc;

use tokio::task::JoinSet;

use crate::checkpoint::Backend;
use crate::dispatch::Held;
use crate::error::RunError;
use crate::failpoint::Point;
use crate::pipeline::add_table::{PrepareError, TablePreparer};
use crate::pipeline::driver::Driver;
use crate::reason::StopReason;
use crate::schema::ddl::{Facts, Follow, Question};

/// Questions on their way to the catalog.
#[derive(Default)]
pub(crate) struct Questions {
    tasks: JoinSet<Result<Facts, PrepareError>>,
}

impl Questions {
    pub(crate) fn ask(&mut self, preparer: &Arc<TablePreparer>, question: Question) {
        let preparer = Arc::clone(preparer);
        self.tasks.spawn(async move { preparer.answer(&question).await });
    }

    pub(crate) fn is_busy(&self) -> bool {
        !self.tasks.is_empty()
    }

    /// The next answer. Waits for ever when nothing is asked. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Result<Facts, PrepareError> {
        match self.tasks.join_next().await {
            Some(Ok(answer)) => answer,
            // A task never panics by itself.
            Some(Err(_)) | None => core::future::pending().await,
        }
    }
}

impl<B: Backend> Driver<'_, B> {
    pub(crate) fn answered(&mut self, answer: Result<Facts, PrepareError>) -> Result<(), RunError> {
        match answer {
            Ok(facts) => self.core.learn(facts),
            Err(PrepareError::Later(reason) | PrepareError::Refused(reason)) => {
                return Err(
                    RunError::away(format!("the source does not say what a statement led to: {reason}")).source_lost()
                );
            }
            Err(PrepareError::Gone(_) | PrepareError::NoTable) => {}
        }
        Ok(())
    }

    /// Everything in front of the statement that waits is committed: its tables are left out, and the stream goes on behind it.
    pub(crate) async fn pass_statement(&mut self, held: Held) -> Result<(), RunError> {
        self.at(Point::BeforeSchemaChange).await?;
        let behind = self.core.behind(&held);
        for left in &held.tables {
            // All of its targets may have been left out while the statement waited.
            if self.core.outputs().of_table(left.table).is_empty() {
                continue;
            }
            match &left.follow {
                Follow::Evolve(evolution) => self.evolve_table(left, evolution, &behind).await?,
                Follow::Replace | Follow::Drop => self.renew_replaced(left).await?,
                Follow::Renew => self.renew_altered(left.table, &format!("{} ({})", left.statement, left.what))?,
                Follow::LeaveOut => {
                    for target in self.core.outputs().of_table(left.table) {
                        self.core.outputs_mut().poison(target, StopReason::Statement, left.reason.clone())?;
                    }
                    self.quarantine_failed()?;
                }
            }
        }
        self.at(Point::AfterSchemaChange).await?;
        self.core.pass(held)
    }
}
