//! The events that a sink reports to the main loop.

use millstream_doris_sink::SinkError;
use millstream_doris_sink::classify::FatalCause;

use crate::delivery::LoadId;
use crate::error::RunError;
use crate::sink::doris::atomic::{Group, Moved};
use crate::sink::doris::look::Changed;
use crate::sink::doris::txn::failed;

/// Something a sink finished.
#[derive(Debug)]
pub(crate) enum SinkEvent {
    /// A load is PRECOMMITTED under this transaction, or failed for good. It had so many bytes, and `memory` of them took
    /// memory since it was cut.
    Uploaded { id: LoadId, bytes: usize, memory: usize, result: Result<Uploaded, Failed> },
    /// A transaction is committed, or cannot be.
    Committed { id: LoadId, result: Result<Option<u64>, Failed> },
    /// The rows of an atomic database are moved, or cannot be.
    Moved { group: Box<Group>, result: Result<Moved, RunError> },
    /// Tables that do not have the columns that they had, before an epoch's record.
    Looked(Result<Vec<Changed>, RunError>),
    /// A transaction was aborted.
    Aborted,
    /// Old transactions were looked for.
    Swept,
}

/// A load that is PRECOMMITTED.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Uploaded {
    pub(crate) txn: u64,
    /// How often the table had too many versions.
    pub(crate) too_many_versions: u32,
}

/// Why a load or a commit did not work.
#[derive(Debug)]
pub(crate) enum Failed {
    /// It is nothing that the table did.
    Run(RunError),
    /// Doris has not taken it for as long as it is tried, nor refused it for good.
    GaveUp(String, RunError),
    /// The load must be smaller.
    TooLarge(String),
    /// The table: again and again.
    OfTable(String),
    /// What is in the rows: again and again.
    OfRows(String),
}

impl Failed {
    pub(crate) fn of(table: &str, e: SinkError) -> Self {
        if e.wants_split() {
            Self::TooLarge(format!("{table}: {e}"))
        } else if matches!(
            e.fatal_cause(),
            Some(FatalCause::DataQuality | FatalCause::TooManyPartitions | FatalCause::VariantPaths)
        ) {
            Self::OfRows(format!("{table}: {e}"))
        } else if e.is_of_table() {
            Self::OfTable(format!("{table}: {e}"))
        } else if e.fatal_cause() == Some(FatalCause::WrongState) {
            // Recovery aborts the transaction, and its rows are sent again.
            Self::Run(RunError::away(format!("{table}: {e}")))
        } else if e.is_retryable() {
            Self::GaveUp(format!("{table}: {e}"), failed(table, e))
        } else {
            Self::Run(failed(table, e))
        }
    }
}

impl<E: Into<RunError>> From<E> for Failed {
    fn from(e: E) -> Self {
        Self::Run(e.into())
    }
}
