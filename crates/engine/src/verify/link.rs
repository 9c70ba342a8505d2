//! Lets the verification task call into the pipeline's main loop. The loop retries a call in each iteration until it
//! returns a result.

use std::collections::VecDeque;
use std::sync::Arc;

use millstream_doris_sink::{DorisClient, EncodeOptions, Label, SinkError};
use millstream_wire::ConnectOptions;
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
use crate::snapshot::ReadError;
use crate::snapshot::pool::Failure;
use crate::snapshot::watermark::WatermarkReader;
use crate::source::throttle::ReadThrottle;

/// What stays the same during one attempt of a run.
pub(crate) struct Setup {
    pub(crate) throttle: ReadThrottle,
    pub(crate) config: Config,
    pub(crate) client: Arc<DorisClient>,
    pub(crate) claims: Option<Arc<Ledger>>,
    pub(crate) encoding: EncodeOptions,
    pub(crate) connect: ConnectOptions,
    pub(crate) server_uuid: String,
    pub(crate) fence: WatermarkReader,
    pub(crate) case: NameCase,
    pub(crate) era: u32,
}

impl Setup {
    /// Bytes for the tap, and as many for a ledger: together what snapshots may hold of changes.
    pub(crate) fn room(&self) -> usize {
        usize::try_from(self.config.memory / 8).unwrap_or(usize::MAX)
    }
}

/// The loop's state, for the time of a call.
pub(crate) struct Stream<'s> {
    pub(crate) dispatcher: &'s mut Dispatcher,
    pub(crate) sink: &'s Sink,
    pub(crate) collations: &'s Collations,
    /// No transaction is open, no table is about to change, and the run goes on.
    pub(crate) at_boundary: bool,
    /// The batches and uploads are within their share of the memory.
    pub(crate) has_room: bool,
}

/// What the loop keeps for calls.
#[derive(Default)]
pub(crate) struct Loads {
    /// The last ones that were committed.
    pub(crate) committed: VecDeque<(TargetNo, Label)>,
    /// For each lane, the target whose rows it waits for while they are in no load yet.
    pub(crate) awaited: [Option<usize>; LANES],
    /// `verify` waits for cascade rounds, so they do not pause.
    pub(crate) awaits_rounds: bool,
    /// Rows that cascade rounds have written or deleted, since the loop last took this count.
    pub(crate) repaired: u64,
}

/// `true`: it is answered.
pub(crate) type Call = Box<dyn FnMut(&mut Stream<'_>, &mut Loads) -> Result<bool, RunError> + Send + Sync>;

#[derive(Clone)]
pub(crate) struct Link {
    pub(crate) setup: Arc<Setup>,
    pub(crate) calls: mpsc::UnboundedSender<Call>,
    pub(crate) lane: Lane,
}

impl Link {
    /// This lane's share of [`Setup::room`].
    pub(crate) fn room(&self) -> usize {
        if self.lane == Lane::Verify { self.setup.room() } else { self.setup.room() / 4 }
    }

    /// Has the loop try `call` until it gives something. An error of it ends the attempt, and this task with it.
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

/// Why the sweep of a target does not go on. A server's words may repeat keys, so these texts reach no log.
#[derive(Debug)]
pub(crate) enum Halt {
    /// It may pass; what is settled stays.
    Away(String),
    /// The table is not what it was: its sweep begins again.
    Changed(String),
    /// A server refuses, which it also does for a moment when a table is altered.
    Failed(String),
    /// Another try is of no use.
    Final(String),
    /// The stored schema is not the source's, so rows are decoded wrongly or incompletely.
    Schema(String),
}

impl Halt {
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

impl From<Failure> for Halt {
    fn from(e: Failure) -> Self {
        if e.is_transient() || matches!(e, Failure::OtherServer(_)) {
            Self::Away(format!("the source is temporarily unavailable: {e}"))
        } else {
            Self::Failed(format!("cannot read the source: {e}"))
        }
    }
}

impl From<ReadError> for Halt {
    fn from(e: ReadError) -> Self {
        if e.is_locked() { Failure::Locked(e) } else { Failure::Read(e) }.into()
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
