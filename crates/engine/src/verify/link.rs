//! Lets the verification task call into the pipeline's main loop. The loop retries a call in each iteration until it
//! returns a result.

use std::collections::VecDeque;
use std::sync::Arc;

use millstream_doris_sink::{DorisClient, EncodeOptions, Label, SinkError};
use tokio::sync::{mpsc, oneshot};

use crate::config::{Config, NameCase};
use crate::delivery::TargetNo;
use crate::dispatch::Dispatcher;
use crate::dispatch::verify::LANES;
use crate::dispatch::verify::Lane;
use crate::dispatch::verify::TapBroken;
use crate::error::RunError;
use crate::key::Collations;
use crate::sink::Sink;
use crate::sink::doris::claims::Ledger;
use crate::sink::index::TargetIndex;
use crate::snapshot::ReadError;
use crate::snapshot::pool::JobError;
use crate::snapshot::sessions::Sessions;
use crate::snapshot::watermark::WatermarkReader;
use crate::source::throttle::ReadThrottle;
use crate::status::Board;
use crate::topology::TableEvent;

/// Settings and clients that stay the same until the run ends or retries after an error.
pub(crate) struct Setup {
    pub(crate) throttle: ReadThrottle,
    pub(crate) board: Board,
    pub(crate) config: Config,
    pub(crate) client: Arc<DorisClient>,
    pub(crate) claims: Option<Arc<Ledger>>,
    pub(crate) encoding: EncodeOptions,
    pub(crate) sessions: Sessions,
    pub(crate) fence: WatermarkReader,
    pub(crate) case: NameCase,
    pub(crate) era: u32,
}

impl Setup {
    /// The memory limit in bytes for a verification's buffered binlog changes, and separately for its ledger. Together
    /// they equal the budget for changes held during snapshots.
    pub(crate) fn room(&self) -> usize {
        usize::try_from(self.config.memory / 8).unwrap_or(usize::MAX)
    }
}

/// The main loop's state, borrowed for one call.
pub(crate) struct Stream<'s> {
    pub(crate) dispatcher: &'s mut Dispatcher,
    pub(crate) sink: &'s Sink,
    pub(crate) collations: &'s Collations,
    /// Whether the stream is between transactions, no table is about to change, and the run is not stopping.
    pub(crate) at_boundary: bool,
    /// Whether batches and uploads are within their memory budget, so that repaired rows may be added.
    pub(crate) has_room: bool,
}

/// State that the main loop keeps between calls.
#[derive(Default)]
pub(crate) struct Loads {
    /// The most recently committed loads.
    pub(crate) committed: VecDeque<(TargetNo, Label)>,
    /// For each lane, the index of the target whose next load it is waiting for.
    pub(crate) awaited: [Option<TargetIndex>; LANES],
    /// Whether `verify` is waiting for foreign key cascades to be repaired. If so, the repairs run without pauses.
    pub(crate) awaits_rounds: bool,
    /// The number of rows that repairs of foreign key cascades have written or deleted since the main loop last
    /// collected this count.
    pub(crate) repaired: u64,
    /// What finished comparisons mean for the topology, until the main loop has applied it.
    pub(crate) events: Vec<TableEvent>,
    /// What the last call has left for the journal of load checksums.
    pub(crate) journal_lines: String,
}

impl Loads {
    /// Records whether a lane waits for cascades. The background does not hurry their rounds.
    pub(crate) fn hurry_rounds(&mut self, lane: Lane, waits: bool) {
        if lane == Lane::Verify {
            self.awaits_rounds = waits;
        }
    }
}

/// A closure that the main loop runs until it returns `true`.
pub(crate) type Call = Box<dyn FnMut(&mut Stream<'_>, &mut Loads) -> Result<bool, RunError> + Send + Sync>;

#[derive(Clone)]
pub(crate) struct Link {
    pub(crate) setup: Arc<Setup>,
    pub(crate) calls: mpsc::UnboundedSender<Call>,
    pub(crate) lane: Lane,
}

impl Link {
    /// This task's memory limit: all of [`Setup::room`] for `verify`, and a quarter of it for a background queue or a
    /// repair of foreign key cascades.
    pub(crate) fn room(&self) -> usize {
        if self.lane == Lane::Verify { self.setup.room() } else { self.setup.room() / 4 }
    }

    /// Runs `call` in the main loop until it returns `Some`. An error stops the main loop, and this task with it.
    pub(crate) async fn call<T: Send + 'static>(
        &self,
        mut call: impl FnMut(&mut Stream<'_>, &mut Loads) -> Result<Option<T>, RunError> + Send + Sync + 'static,
    ) -> T {
        let (reply, answer) = oneshot::channel();
        let mut reply = Some(reply);
        let call: Call = Box::new(move |stream, loads| {
            let Some(answer) = call(stream, loads)? else { return Ok(false) };
            drop(reply.take().map(|reply| reply.send(answer)));
            Ok(true)
        });
        drop(self.calls.send(call));
        match answer.await {
            Ok(answer) => answer,
            Err(_) => core::future::pending().await,
        }
    }
}

/// Why the verification of a target was interrupted. Server messages may contain keys, so these texts are never logged.
#[derive(Debug)]
pub(crate) enum Halt {
    /// A transient error. The progress so far is kept.
    Away(String),
    /// The table was altered, replaced or resynced, so its verification restarts.
    Changed(String),
    /// A server rejected a query. This also happens briefly while a table is altered.
    Failed(String),
    /// A permanent error.
    Final(String),
    /// The stored schema differs from the source's schema, so rows are decoded wrongly or incompletely.
    Schema(String),
}

impl Halt {
    pub(crate) fn into_reason(self) -> String {
        let (Self::Away(reason)
        | Self::Changed(reason)
        | Self::Failed(reason)
        | Self::Final(reason)
        | Self::Schema(reason)) = self;
        reason
    }

    pub(crate) fn too_many() -> Self {
        Self::Final("more than 10,000 differences".to_owned())
    }
}

impl From<SinkError> for Halt {
    fn from(e: SinkError) -> Self {
        if e.is_retryable() {
            Self::Away(format!("Doris is unavailable: {e}"))
        } else {
            Self::Failed(format!("Doris: {e}"))
        }
    }
}

impl From<JobError> for Halt {
    fn from(e: JobError) -> Self {
        if e.is_transient() || matches!(e, JobError::OtherServer(_)) {
            Self::Away(format!("the source is temporarily unavailable: {e}"))
        } else {
            Self::Failed(format!("cannot read the source: {e}"))
        }
    }
}

impl From<ReadError> for Halt {
    fn from(e: ReadError) -> Self {
        if e.is_locked() { JobError::Locked(e) } else { JobError::Read(e) }.into()
    }
}

impl From<TapBroken> for Halt {
    fn from(broken: TapBroken) -> Self {
        match broken {
            TapBroken::Overflow => {
                Self::Away("the table changes too fast to verify; increase `memory` in the configuration".to_owned())
            }
            TapBroken::TableChanged => Self::Changed("the table was altered or is being resynced".to_owned()),
        }
    }
}
