//! Named points in a run where a test can observe, pause, or inject a failure.
//!
//! A test passes [`Hooks`] to [`crate::pipeline::run`]. The hook is called at every [`Point`] and decides how the run
//! continues. While it waits, only the calling task is blocked. Only a caller of the library can set a hook;
//! configuration and environment variables cannot. Without a hook, a point costs one comparison, and there are no
//! points in the per-row path.

use core::fmt;
use core::pin::Pin;
use std::sync::Arc;

use millstream_binlog::Position;
use tokio::sync::Notify;

use crate::delivery::LoadId;
use crate::merge::{ChunkId, KeyRange};

use crate::error::RunError;

/// A named point in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Point {
    /// A chunk's key range is marked as Reading, but its low watermark (LW) is not read yet. This point and all up to
    /// `AfterHighWatermark` block the chunk's reader.
    BeforeLowWatermark,
    /// The chunk's low watermark has been read. It covers all transactions processed before the chunk was opened.
    AfterLowWatermark,
    /// Just before the SELECT.
    BeforeSelect,
    /// The chunk's rows have been read.
    AfterSelect,
    /// Just before HW is read.
    BeforeHighWatermark,
    /// HW is known, but the main loop has not received the chunk yet.
    AfterHighWatermark,
    /// The main loop has received a chunk's rows. This point and the following ones block the main loop, except those
    /// that a background task reaches.
    Read,
    /// A chunk's rows are about to be emitted.
    BeforeEntry,
    /// The rows of all ready chunks have been emitted.
    AfterEntry,
    /// A load is about to be sent. Blocks the load's task.
    BeforeLoad,
    /// A load is PRECOMMITTED, but the main loop has not been notified.
    AfterLoad,
    /// Every load of the epoch is PRECOMMITTED.
    BeforeRecord,
    /// The checkpoint is durable, but no load is committed.
    AfterRecord,
    /// A load is about to be committed. Blocks the commit's task.
    BeforeCommit,
    /// A load is committed, but the main loop has not been notified.
    AfterCommit,
    /// An SQL transaction has moved an atomic database's rows from the staging tables to the targets, but is not
    /// committed. Blocks the transaction's task.
    BeforeSqlCommit,
    /// An atomic database's SQL transaction is committed, but the main loop has not been notified.
    AfterSqlCommit,
    /// Every load of the epoch is committed.
    BeforeMark,
    /// The checkpoint is marked as committed.
    AfterMark,
    /// The collation weights of text keys are about to be fetched. Blocks the fetching task while a binlog event waits
    /// for the result.
    BeforeWeights,
    /// The main loop is between two source transactions. This point is reached very often.
    Boundary,
    /// Everything before a DDL statement is committed, and nothing about the statement is stored yet.
    BeforeSchemaChange,
    /// The table's new schema and the planned changes to its Doris tables are saved in the state.
    AfterSchemaChange,
    /// A target table is about to be altered. This point and the next block the task that alters it.
    BeforeStep,
    /// The target table is altered, but the main loop has not been notified.
    AfterStep,
}

/// The object that a [`Place`] refers to.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Subject<'a> {
    /// A chunk of a source table.
    Chunk {
        /// The chunk.
        chunk: ChunkId,
        /// The source database.
        database: &'a str,
        /// The source table.
        table: &'a str,
        /// The requested range, which is marked as Reading.
        range: &'a KeyRange,
        /// Rows read; 0 before the SELECT.
        rows: usize,
        /// The size of the rows read, in bytes.
        bytes: usize,
    },
    /// A load of a target table.
    Load {
        /// The load.
        load: LoadId,
        /// The target's database.
        database: &'a str,
        /// The target table.
        table: &'a str,
    },
    /// The checkpoint of an epoch.
    Record {
        /// The epoch.
        epoch: u64,
    },
    /// A target table.
    Target {
        /// The target's database.
        database: &'a str,
        /// The table.
        table: &'a str,
    },
    /// A request for the collation weights of text keys.
    Weights {
        /// The number of texts.
        texts: usize,
    },
    /// The binlog stream, and the chunks that are merged into it.
    Stream {
        /// The stream's position, or `None` before its first event.
        position: Option<&'a Position>,
    },
}

/// A failpoint that a run has reached, and what the run is working on there.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Place<'a> {
    /// The point.
    pub point: Point,
    /// The chunk, load or other object that is being processed.
    pub subject: Subject<'a>,
}

/// How a run continues from a [`Place`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// Continue as if there were no hook.
    GoOn,
    /// Fail the operation as if the connection were lost or, for a checkpoint, the disk were full.
    Fail,
    /// Simulate a crash: the run stops, and [`crate::pipeline::run`] immediately returns an error. Tasks that it
    /// started end with their runtime.
    Die,
}

/// A future that resolves to an [`Action`].
pub type Pause<'a> = Pin<Box<dyn Future<Output = Action> + Send + 'a>>;

/// The callbacks that a test passes to a run.
pub trait Hook: Send + Sync {
    /// Called when a point is reached. The calling task waits for the result.
    fn at<'a>(&'a self, place: Place<'a>) -> Pause<'a>;

    /// Whether the snapshot may start reading this key range now. Polled repeatedly until it returns `true`.
    fn may_open(&self, database: &str, table: &str, range: &KeyRange) -> bool {
        let _ = (database, table, range);
        true
    }

    /// Whether the stream's next events may be processed now. Polled repeatedly; chunks and loads continue in the
    /// meantime.
    fn may_judge(&self) -> bool {
        true
    }
}

/// A run's hook, if it has one.
#[derive(Clone, Default)]
pub struct Hooks {
    hook: Option<Arc<dyn Hook>>,
    died: Arc<Notify>,
}

impl Hooks {
    /// Wraps a hook for one call of [`crate::pipeline::run`].
    #[must_use]
    pub fn new(hook: Arc<dyn Hook>) -> Self {
        Self { hook: Some(hook), died: Arc::default() }
    }

    /// Calls the hook, if there is one. Returns an error if the hook injects a failure, and never returns if it
    /// simulates a crash.
    pub(crate) async fn at(&self, point: Point, subject: Subject<'_>) -> Result<(), Broken> {
        let Some(hook) = &self.hook else { return Ok(()) };
        match hook.at(Place { point, subject }).await {
            Action::GoOn => Ok(()),
            Action::Fail => Err(Broken(point)),
            Action::Die => {
                self.died.notify_one();
                core::future::pending().await
            }
        }
    }

    pub(crate) const fn is_set(&self) -> bool {
        self.hook.is_some()
    }

    pub(crate) fn may_open(&self, database: &str, table: &str, range: &KeyRange) -> bool {
        self.hook.as_ref().is_none_or(|hook| hook.may_open(database, table, range))
    }

    pub(crate) fn may_process_events(&self) -> bool {
        self.hook.as_ref().is_none_or(|hook| hook.may_judge())
    }

    /// Waits until a hook returns [`Action::Die`].
    pub(crate) async fn death(&self) {
        self.died.notified().await;
    }
}

impl fmt::Debug for Hooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hooks").field("is_set", &self.hook.is_some()).finish_non_exhaustive()
    }
}

/// A failure that a hook injected at this point.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Broken(Point);

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a test hook injected a failure at {:?}", self.0)
    }
}

impl From<Broken> for RunError {
    fn from(broken: Broken) -> Self {
        match broken.0 {
            Point::BeforeRecord | Point::AfterRecord | Point::BeforeMark | Point::AfterMark => {
                Self::stopped(broken.to_string())
            }
            _ => Self::retryable(broken.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Answer(Action);

    impl Hook for Answer {
        fn at<'a>(&'a self, place: Place<'a>) -> Pause<'a> {
            assert!(matches!(place.subject, Subject::Weights { texts: 3 }), "{place:?}");
            Box::pin(core::future::ready(self.0))
        }
    }

    async fn ask(hooks: &Hooks) -> Option<Result<(), Broken>> {
        tokio::select! {
            biased;
            answer = hooks.at(Point::BeforeWeights, Subject::Weights { texts: 3 }) => Some(answer),
            () = hooks.death() => None,
        }
    }

    #[tokio::test]
    async fn a_run_goes_on_fails_or_dies() {
        assert!(matches!(ask(&Hooks::default()).await, Some(Ok(()))));
        let of = |action| Hooks::new(Arc::new(Answer(action)));
        assert!(matches!(ask(&of(Action::GoOn)).await, Some(Ok(()))));
        assert!(matches!(ask(&of(Action::Fail)).await, Some(Err(Broken(Point::BeforeWeights)))));
        assert!(ask(&of(Action::Die)).await.is_none());
    }
}
