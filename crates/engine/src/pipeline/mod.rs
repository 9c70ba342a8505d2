//! Runs a pipeline: starts it, recovers from lost connections, and stops it cleanly.
//!
//! [`run`] makes repeated attempts. Each attempt starts from the last checkpoint (`start`), then runs the main loop
//! (`driver`), which connects the source, the snapshot readers, the sink and the state. `dispatch` and `sink` turn
//! binlog events into loads.

#![deny(clippy::disallowed_types)]

mod driver;
pub(crate) mod process;
mod start;
pub(crate) mod tables;

use core::error::Error as _;
use std::io::IsTerminal as _;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use millstream_doris_sink::internal::Backoff;
use tokio::sync::watch;
use tokio::time::Instant;

pub use crate::error::{RunError, RunErrorKind};
pub use crate::metrics::{Quarantined, Report};
pub use crate::preflight::{Checked, Refused};
use crate::reason::StopReason;
use process::ending;
use process::events;
use process::pause;
use process::progress;
use process::session;
use process::signals;
use process::standby as shared;
use process::wait_for_servers as ready;

use crate::control;
use crate::error::{Fix, chain};
use crate::failpoint::Hooks;
use crate::notice::Notice;
use crate::status::{Board, Phase, Side};
use crate::tasks::supervise;
use process::session::RunContext;
use process::signals::{Signals, StopRequest};
pub use start::dry_run::check;
#[cfg(feature = "mutants")]
pub(crate) use start::facade;

use crate::checkpoint::{DynStore, FileBackend, Store, StoreError};
use crate::config::{Config, Locator, SnapshotMode, Until};
use crate::delivery::TxnId;
use crate::merge::Rules;
#[cfg(feature = "mutants")]
use crate::snapshot::dialect::ChunkReadMode;
use crate::snapshot::watermark::WatermarkReader;

/// Options for [`run`].
#[derive(Clone, Debug, Default)]
pub struct RunOptions {
    /// The position at which the run stops. With `None`, it has no end position.
    pub until: Option<Until>,
    /// Failpoints at which a test can observe, pause or fail the run. None are set by default.
    #[doc(hidden)]
    pub hooks: Hooks,
    /// Snapshot rules to break deliberately, for mutation tests.
    #[cfg(feature = "mutants")]
    pub rules: Rules,
    /// Forces this chunk read mode instead of the best available one. The server must support it.
    #[cfg(feature = "mutants")]
    pub dialect: Option<ChunkReadMode>,
    /// Reads chunks without waiting for the low watermark, for mutation tests ([`WatermarkReader::broken`]).
    #[cfg(feature = "mutants")]
    pub unfenced: bool,
}

impl RunOptions {
    /// The timeout for connecting at startup. Only a run with an end position, or a snapshot-only run, has one.
    fn connect_limit(&self, config: &Config) -> Option<Duration> {
        (self.until.is_some() || config.snapshot.mode == SnapshotMode::Only).then_some(config.connect_timeout)
    }

    #[cfg(feature = "mutants")]
    const fn rules(&self) -> Rules {
        self.rules
    }

    #[cfg(not(feature = "mutants"))]
    #[allow(clippy::unused_self, reason = "as with the feature")]
    const fn rules(&self) -> Rules {
        Rules::NONE_BROKEN
    }

    #[cfg(feature = "mutants")]
    pub(crate) const fn fence(&self, fence: WatermarkReader) -> WatermarkReader {
        match self.dialect {
            _ if self.unfenced => {
                WatermarkReader { dialect: ChunkReadMode::ExecutedSet, kind: fence.kind, broken: true }
            }
            Some(dialect) => WatermarkReader::new(dialect, fence.kind),
            None => fence,
        }
    }

    #[cfg(not(feature = "mutants"))]
    #[allow(clippy::unused_self, reason = "as with the feature")]
    pub(crate) const fn fence(&self, fence: WatermarkReader) -> WatermarkReader {
        fence
    }
}

/// Runs the pipeline until it reaches its end position, receives SIGTERM or SIGINT, or hits an error that needs
/// manual action.
///
/// It installs handlers for both signals, which stay for the life of the process; [`run_with_shutdown`] installs none.
/// The future is not `Send`, so await it in `block_on` or on a thread of its own.
///
/// # Errors
/// [`RunErrorKind::Refused`] if nothing was changed yet, otherwise [`RunErrorKind::Stopped`].
#[allow(clippy::manual_async_fn, reason = "rustc compiles an unused `pub async fn` too, as in the unit tests")]
pub fn run(config: &Config, options: &RunOptions) -> impl Future<Output = Result<Report, RunError>> {
    async move { run_boxed(config, options, None, Signals::listen()?.into_request()).await }
}

/// Like [`run`], but stops when `shutdown` completes, and leaves all signals to the calling program.
///
/// The run then commits its last changes, and returns within the configured `shutdown_timeout`.
///
/// # Errors
/// The same as for [`run`].
pub fn run_with_shutdown<'r>(
    config: &'r Config,
    options: &'r RunOptions,
    shutdown: impl Future<Output = ()> + 'r,
) -> impl Future<Output = Result<Report, RunError>> {
    run_boxed(config, options, None, Box::pin(shutdown))
}

/// Runs the pipeline over `store`, or over the configured state. The future is boxed because every crate that awaits an
/// `async fn` compiles its body again, with everything that it awaits.
#[inline(never)]
pub(crate) fn run_boxed<'r>(
    config: &'r Config,
    options: &'r RunOptions,
    store: Option<&'r mut DynStore<'r>>,
    request: StopRequest<'r>,
) -> LocalBoxFuture<'r, Result<Report, RunError>> {
    Box::pin(supervise(Box::pin(async move {
        let terminal = std::io::stderr().is_terminal();
        match (store, config.remote_state()) {
            (Some(store), _) => run_with_store(config, options, store, request, terminal).await,
            (None, Some(remote)) => {
                Ok(Box::pin(shared::run(&mut config.clone(), remote, options, request, terminal)).await?.report)
            }
            (None, None) => {
                run_with_store(config, options, &mut Store::new(open_state(config).await?), request, terminal).await
            }
        }
    })))
}

/// Runs preflight and then [`run`], as the CLI does. `terminal` allows a progress line on standard error.
pub(crate) async fn check_and_run(
    config: &mut Config,
    options: &RunOptions,
    terminal: bool,
) -> Result<session::Finished, RunError> {
    let request = Signals::listen()?.into_request();
    if let Some(remote) = config.remote_state().cloned() {
        return Box::pin(shared::run(config, &remote, options, request, terminal)).await;
    }

    let dir = &config.state_dir;
    let had_dir = dir.exists();
    let had_file = FileBackend::exists(dir);
    let mut store = Store::new(open_state(config).await?);

    let mut session = RunContext::open(config);
    let limit = options.connect_limit(config);
    let observer = session.control.observer().clone();
    let (sender, stop) = watch::channel(false);

    show_stored(&store, &session.board);
    let work = async {
        ready::wait(config, &mut store, &session.board, limit, stop.clone()).await?;
        attempts(config, options, &mut store, &mut session, stop).await
    };
    let ended = with_progress_and_stop(config, Box::pin(work), observer, request, sender, terminal).await;
    let board = session.board.clone();
    let ended = ended.map(|report| session.finish(report));

    match &ended {
        // Remove the state file if the pipeline never started.
        Err(_) if !had_file && matches!(store.read(), Ok(None)) => {
            FileBackend::discard(dir);
            if !had_dir {
                std::fs::remove_dir(dir).ok();
            }
        }
        Err(e) => ending::remember_stop(&mut store, &board, e),
        Ok(_) => {}
    }
    ended
}

async fn run_with_store(
    config: &Config,
    options: &RunOptions,
    store: &mut DynStore<'_>,
    request: StopRequest<'_>,
    terminal: bool,
) -> Result<Report, RunError> {
    if !ending::has_run(store) {
        config.fetch_passwords().await.map_err(|e| StopReason::Preflight.refused(e.to_string()))?;
    }

    let mut session = RunContext::open(config);
    let observer = session.control.observer().clone();
    let (sender, stop) = watch::channel(false);
    with_progress_and_stop(
        config,
        Box::pin(attempts(config, options, store, &mut session, stop)),
        observer,
        request,
        sender,
        terminal,
    )
    .await
}

/// Runs `work` while reporting its progress and enforcing the stop timeout.
async fn with_progress_and_stop(
    config: &Config,
    work: impl Future<Output = Result<Report, RunError>>,
    observer: control::Observer,
    request: StopRequest<'_>,
    stop: watch::Sender<bool>,
    terminal: bool,
) -> Result<Report, RunError> {
    tokio::select! {
        // A busy main loop must not starve the other futures.
        biased;
        error = signals::overdue(request, stop, observer.board(), config.shutdown_timeout) => Err(error),
        never = progress::report(observer.clone(), terminal) => match never {},
        ended = work => ended,
    }
}

/// Publishes the stored table states for `status`, until the main loop updates them.
fn show_stored(store: &DynStore<'_>, board: &Board) {
    if let Some(tables) = store.read().ok().flatten().and_then(|state| control::stored_tables(store, &state).ok()) {
        board.set_tables(tables);
    }
}

/// Reports why the pipeline is restarting. An error from the source or from Doris is reported as an outage of that
/// server.
fn report_retry(board: &Board, error: &RunError, pause: Duration) {
    let mut causes = core::iter::successors(error.source(), |cause| (*cause).source());
    let sides = if error.source().is_some_and(|cause| cause.is::<millstream_doris_sink::SinkError>()) {
        Some((Side::Doris, Side::Source))
    } else {
        (error.is_source_lost() || causes.any(|cause| cause.is::<millstream_wire::Error>()))
            .then_some((Side::Source, Side::Doris))
    };

    if sides.is_none() || board.phase() != Phase::Starting {
        let retry_in_ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
        tracing::warn!(reason = %error, retry_in_ms, "restarting from the last checkpoint");
    }

    match sides {
        // Startup connects to the source before Doris, so a Doris error means that the source was reachable.
        Some((Side::Doris, other)) => board.connected(other),
        Some((Side::Source, other)) => board.not_asked(other),
        _ => {}
    }

    if let Some((side, _)) = sides {
        if side == Side::Doris {
            board.restarted_by_doris();
        }
        let cause = error.source().filter(|_| side == Side::Doris).unwrap_or(error);
        board.outage(side, Duration::ZERO, &chain(cause), Fix::of(error));
    } else if error.better_host().is_none() {
        board.record(Notice::error("the pipeline restarts", error.reason(), error.problem()));
    }

    board.enter(Phase::Waiting, Some(format!("preparing to restart from the last checkpoint ({error})")));
}

async fn attempts(
    config: &Config,
    options: &RunOptions,
    store: &mut DynStore<'_>,
    session: &mut RunContext,
    stop: watch::Receiver<bool>,
) -> Result<Report, RunError> {
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(30));
    let mut carried = start::RetryState::new(&config.source);
    carried.hosts.is_patient = options.connect_limit(config).is_none();
    carried.hosts.has_end_offset = matches!(options.until, Some(Until::Position(_)));
    carried.total.guarantee = config.guarantee();
    // The start reports a state that cannot be used.
    pause::restore(store, &session.board, options.connect_limit(config).is_some()).ok();

    // The transaction that cannot be replicated, and why.
    let mut barrier: Option<(TxnId, RunError)> = None;
    loop {
        let began = Instant::now();
        session.barrier = barrier.as_ref().map(|(txn, _)| txn.clone());
        let attempt = start::run_once(config, options, store, session, &mut carried, stop.clone());
        let ended = tokio::select! {
            ended = Box::pin(attempt) => ended,
            () = options.hooks.death() => return Err(StopReason::Fault.stopped("a hook ended the run")),
        };

        let is_retried = |e: &RunError| {
            e.reason().is_some_and(|reason| !ending::ends_pipeline(reason))
                && options.connect_limit(config).is_none()
                && ending::has_run(store)
        };

        let error = match (ended, barrier.take()) {
            (Err(e), barred) if e.kind() == RunErrorKind::Away || is_retried(&e) => {
                barrier = barred;
                e
            }
            // Whatever the result, nothing after that transaction can be delivered.
            (_, Some((_, stopped))) => return Err(stopped),
            (Ok(()), None) => {
                ending::remember_clean_stop(store, &session.board);
                return Ok(carried.total);
            }
            (Err(e), None) => {
                let Some(txn) = e.stopped_inside() else { return Err(e) };
                // The batches mix this transaction's rows with earlier ones. Run again and stop just before it, so that the earlier ones
                // are delivered.
                barrier = Some((txn, e));
                continue;
            }
        };

        if core::mem::take(&mut session.is_switching_to_gtids) {
            session.board.interrupted((&carried.total).into());
            // The pause prevents a busy loop if the pipeline keeps restarting for a switch that cannot be made.
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        }

        if *stop.borrow() {
            return stop_instead_of_restart(error, store, &session.board).map(|()| carried.total);
        }

        if let Some(index) = error.better_host() {
            carried.hosts.switch_to(index);
        } else if error.is_source_lost() {
            carried.hosts.leave(&error);
        }

        if began.elapsed() > Duration::from_secs(60) {
            backoff.reset();
        }
        session.restarts_after(error.to_string());
        carried.total.restarts = carried.total.restarts.saturating_add(1);
        let delay = backoff.next(&mut fastrand::Rng::new());
        session.board.interrupted((&carried.total).into());
        report_retry(&session.board, &error, delay);
        // The next attempt reports a state that cannot be written.
        events::save(store, &session.board).and_then(|()| pause::save(store, &session.board)).ok();

        let mut stop = stop.clone();
        tokio::select! {
            () = tokio::time::sleep(delay) => {}
            _ = stop.changed() => return stop_instead_of_restart(error, store, &session.board).map(|()| carried.total),
        }
    }
}

/// Ends a run that is told to stop before it has restarted after `error`.
fn stop_instead_of_restart(error: RunError, store: &mut DynStore<'_>, board: &Board) -> Result<(), RunError> {
    if !error.is_planned_restart() {
        return Err(error.cut_short());
    }
    ending::remember_clean_stop(store, board);
    Ok(())
}

/// Opens the state. `millstream status` and `resync` lock it briefly while the pipeline is stopped.
async fn open_state(config: &Config) -> Result<FileBackend, RunError> {
    Locator::from(config).require_own_state().map_err(|why| StopReason::StateDirectory.refused(why))?;

    let mut tries = 0u32;
    loop {
        match FileBackend::open_to_run(config) {
            Err(StoreError::Locked { .. })
                if tries < 20 || tries < 200 && !control::is_listening(&config.state_dir) =>
            {
                tries = tries.saturating_add(1);
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            opened => return opened.map_err(|e| StopReason::StateDirectory.refused(e.to_string())),
        }
    }
}
