//! The pipeline's main loop, which is rebuilt at every restart. It connects the source, the snapshot readers, the sink
//! and the state.

mod barrier;
mod bottleneck;
pub(super) mod cascades;
mod changed_rules;
mod control;
mod earlier_bad_values;
mod ending;
mod idle;
mod lifecycle;
mod loads;
mod missing;
mod old_forms;
mod parking;
mod snapshots;
mod stream;

mod freshness;
mod remnants;
mod report;
mod verify;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use millstream_binlog::event::Checksum;
use millstream_binlog::{DecoderOptions, EventDecoder, Position};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::dispatch::{Dispatcher, TransactionState};
use crate::error::{RunError, RunErrorKind};
use crate::failpoint::{Hooks, Point, Subject};
use crate::key::Collations;
use crate::metrics::Report;
use crate::mutants::Rules;
use crate::name::QualifiedName;
use crate::pipeline::tables::add_table::TablePreparer;
use ending::incomplete;
use loads::deliver;
use loads::slow;
use parking::blockers;
use parking::catch_up;
use parking::resume;
use stream::partitions;
use stream::questions;
use stream::source;

use crate::pipeline::driver::freshness::{Tracking, WatermarkTracker};
use crate::pipeline::process::session::RunContext;
use crate::reason::StopReason;
use crate::sink::Sink;
use crate::sink::batch::schedule::{Schedule, millis};
use crate::sink::batch::throttle::Throttles;
use crate::sink::doris::reporting::error_log::ErrorLog;
use crate::snapshot::pool::{JobError, Workers};
use crate::snapshot::weights::{Answers, WeightFetcher};
use crate::snapshot::xa_recover::XaPoller;
use crate::source::throttle::ReadThrottle;
use crate::status::Phase;
use crate::tasks::Registry;
use crate::verify::Verifier;
use ending::shutdown::Shutdown;
use idle::{TickWait, Ticks};
use lifecycle::Background;
pub(crate) use lifecycle::Inherited;
use loads::deliver::CommitState;
use report::Reporter;
use snapshots::chunks::ChunkScheduler;
use stream::questions::Questions;
use stream::source::StreamState;

use crate::checkpoint::DynStore;
use crate::delivery::{SourceOffset, TargetNo};
use crate::source::events::Events;
use crate::source::monitor::Monitor;
use crate::source::unwanted::Unwanted;
use crate::source::{SourceReader, StreamPlan};
use stream::xa::XaTimers;

/// The most events to handle before the main loop polls its other inputs.
const EVENTS_PER_TURN: usize = 4096;

/// While an event waits for collation weights: how many later events to scan, and how many strings to request in one query.
const LOOK_AHEAD_EVENTS: usize = 2000;
const LOOK_AHEAD_TEXTS: usize = 500;

/// The condition that ends a run automatically.
#[derive(Clone, Debug)]
pub(crate) enum StopCondition {
    /// The run has no end.
    None,
    /// Stop when every table is live and these transactions are visible in the sink.
    Reached(SourceOffset),
    /// Stop when every table is live and everything up to this binlog position is visible in the sink.
    Position(Position),
    /// Stop when every table is live.
    Live,
}

impl StopCondition {
    /// Whether the stream has reached the run's end.
    fn is_passed(&self, dispatcher: &Dispatcher) -> bool {
        match self {
            Self::None => false,
            Self::Live => true,
            Self::Reached(wanted) => dispatcher.merge().processed().is_superset(wanted),
            Self::Position(at) => dispatcher.merge().position().is_some_and(|here| here >= at),
        }
    }
}

/// The main loop's memory, size and time limits.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// The memory limit for binlog events that are read ahead, in bytes.
    pub(crate) packets: usize,
    /// The memory limit for changes that are held until their snapshot chunk is emitted, in bytes. A catch-up cursor borrows
    /// three quarters of it.
    pub(crate) held: usize,
    /// The memory limit for snapshot rows that are being read or wait for their high watermark, in bytes.
    pub(crate) chunks: usize,
    /// The memory limit for open batches and for load bodies that are being uploaded, in bytes.
    pub(crate) output: usize,
    /// The memory limit for rows in prepared XA transactions, in bytes. The excess is spilled.
    pub(crate) xa: usize,
    /// The memory limit for cached collation weights, in bytes.
    pub(crate) weights: usize,
    /// The maximum number of rows in a snapshot chunk.
    pub(crate) chunk_rows: u64,
    /// The size limit of a snapshot chunk, in bytes.
    pub(crate) chunk_bytes: usize,
    /// How long the source may be unreachable before its next host is tried. `None` if there is only one host.
    pub(crate) failover_after: Option<Duration>,
}

/// The size limit of a chunk when `workers` readers share a budget of `chunks` bytes.
pub(crate) fn chunk_bytes(chunks: usize, workers: usize) -> usize {
    chunks.checked_div(workers.max(1).saturating_mul(2)).unwrap_or(0).max(64 * 1024)
}

/// The components of the main loop, built at startup.
pub(crate) struct Parts<'r> {
    pub(crate) dispatcher: Dispatcher,
    pub(crate) sink: Sink,
    pub(crate) store: &'r mut DynStore<'r>,
    pub(crate) era: u32,
    pub(crate) plan: StreamPlan,
    pub(crate) workers: Workers,
    pub(crate) weight_fetcher: WeightFetcher,
    pub(crate) xa_poller: XaPoller,
    pub(crate) monitor: Monitor,
    pub(crate) limits: Limits,
    pub(crate) goal: StopCondition,
    pub(crate) stop: watch::Receiver<bool>,
    pub(crate) hooks: Hooks,
    pub(crate) session: &'r mut RunContext,
    pub(crate) preparer: Arc<TablePreparer>,
    /// The collations of text key columns.
    pub(crate) collations: Collations,
    pub(crate) rules: Rules,
    pub(crate) inherited: Inherited,
}

/// The result of the main loop, and the state to carry over if the pipeline restarts.
pub(crate) struct Ended {
    pub(crate) result: Result<(), RunError>,
    pub(crate) report: Report,
    pub(crate) throttles: Throttles,
    /// Targets that have received partial row images from the binlog.
    pub(crate) partial_updates: BTreeSet<TargetNo>,
}

/// The main loop of one attempt. It does the I/O for the [`Dispatcher`], which does none.
///
/// A start builds it with [`new`](Self::new), passes the table events of that start to [`begin`](Self::begin), and
/// calls [`run`](Self::run). An error ends the attempt, and the next one is built from the last checkpoint.
///
/// Each iteration of [`run_loop`](Self::run_loop) does what is due, in this order:
///
/// 1. It applies table events, so that a quarantine is stored before any checkpoint.
/// 2. It serves `verify` and the cascade rounds, and parks the tables that block the stream.
/// 3. Between transactions, it emits finished chunks, starts new ones, and closes the epoch.
/// 4. It sends sealed loads, and takes the next step of the closed epoch: checkpoint, commit or mark.
/// 5. It applies a held statement, and adds or resyncs tables, if their earlier rows are committed.
/// 6. It advances resumed targets and parked tables.
///
/// It then waits for one input in [`poll_once`](Self::poll_once). Work that waits for a server on behalf of one table
/// belongs in a task, whose result is such an input.
pub(crate) struct Driver<'r> {
    core: Core<'r>,
    plan: StreamPlan,
    workers: Workers,
    xa_poller: XaPoller,
    monitor: Monitor,
    limits: Limits,
    goal: StopCondition,
    shutdown: Shutdown,
    throttle: ReadThrottle,
    stream: StreamState,
    xa: XaTimers,
    tasks: Registry,
    questions: Questions,
    blocking: blockers::Blocking,
    catch_up: catch_up::CatchUp,
    resumer: resume::Resumer,
    remnants: remnants::RemnantWatch,
    missing: missing::MissingWatch,
    old_forms_listed: Option<Instant>,
    /// The tables that `status` last listed as waiting for a choice of `drops`.
    undecided_drops: Vec<QualifiedName>,
    watermarks: WatermarkTracker,
    cascades: cascades::CascadeState,
    /// Whether the stream is paused until all loads are committed, so that a table can be changed. During the pause, no
    /// event is processed, and no chunk is started or emitted.
    pausing: bool,
}

/// The parts of the [`Driver`] that table events change. They can be borrowed together while its other parts are in use.
/// Its methods in [`lifecycle`] apply the events and carry out their actions.
struct Core<'r> {
    dispatcher: Dispatcher,
    sink: Sink,
    store: &'r mut DynStore<'r>,
    era: u32,
    weight_fetcher: WeightFetcher,
    reporter: Reporter,
    verifier: Verifier,
    partitions: partitions::PartitionReader,
    hooks: Hooks,
    session: &'r mut RunContext,
    preparer: Arc<TablePreparer>,
    collations: Collations,
    rules: Rules,
    chunks: ChunkScheduler,
    commits: CommitState,
    background: Background,
    inherited: Inherited,
}

impl<'r> Driver<'r> {
    pub(crate) fn new(parts: Parts<'r>) -> Self {
        let now = Instant::now();
        let Parts {
            mut dispatcher,
            sink,
            store,
            era,
            plan,
            workers,
            weight_fetcher,
            xa_poller,
            limits,
            goal,
            stop,
            hooks,
            session,
            ..
        } = parts;

        let config = &parts.preparer.config;
        dispatcher.outputs_mut().use_encoder_threads(config.threads.unwrap_or(1));
        if let Some(client) = parts.preparer.client.clone() {
            dispatcher.outputs_mut().accepts_flexible =
                Box::new(move |database, table| client.accepts_flexible_updates(database, table));
        }

        let throttle = ReadThrottle::start(workers.sessions(), &config.snapshot.read_limits, session.board.clone());
        let stream = StreamState::new(now, config.shortest_interval());
        let mut schedule = Schedule::new(millis(config.shortest_interval()), config.loads_per_minute());
        if config.closes_epochs_early() {
            tracing::info!("flushing every 2 s, and sooner while there are few loads");
            schedule.allow_early_closes();
        }

        let verifier = verify::verifier(&parts.preparer, &workers, throttle.clone(), session.board.clone(), era);
        let reporter = Reporter::new(dispatcher.closed_at().passed.clone(), now);

        let core = Core {
            dispatcher,
            sink,
            store,
            era,
            weight_fetcher,
            hooks,
            session,
            preparer: parts.preparer,
            collations: parts.collations,
            rules: parts.rules,
            chunks: ChunkScheduler::new(),
            commits: CommitState::new(now, schedule),
            background: Background::default(),
            inherited: parts.inherited,
            verifier,
            partitions: partitions::PartitionReader::new(workers.sessions()),
            reporter,
        };
        Self {
            core,
            throttle,
            watermarks: WatermarkTracker::default(),
            plan,
            workers,
            xa_poller,
            limits,
            goal,
            shutdown: Shutdown::new(stop),
            monitor: parts.monitor,
            stream,
            xa: XaTimers::new(now),
            tasks: Registry::current(),
            questions: Questions::default(),
            cascades: cascades::CascadeState::default(),
            blocking: blockers::Blocking::new(now),
            catch_up: catch_up::CatchUp::default(),
            resumer: resume::Resumer::default(),
            remnants: remnants::RemnantWatch::default(),
            missing: missing::MissingWatch::default(),
            old_forms_listed: None,
            undecided_drops: Vec::new(),
            pausing: false,
        }
    }

    /// Runs the main loop until it finishes or fails.
    pub(crate) async fn run(mut self) -> Ended {
        tracing::debug!(era = self.core.era, "attempt started");
        tracing::info!(
            tables = self.core.dispatcher.tables().count(),
            live = self.core.dispatcher.live_tables(),
            begins_at = %crate::text::short_position(&self.core.dispatcher.merge().processed().to_string()),
            chunks = self.core.preparer.dialect.describe(),
            "{}",
            if self.core.session.board.is_retrying_doris() { "trying Doris again" } else { "running" }
        );

        self.core.preparer.config.retry_denied_logins(true);
        for lane in &self.core.session.without_bulk {
            self.core.dispatcher.outputs_mut().bulk.exclude(*lane);
        }
        self.core.session.began_to_run(&self.monitor.connection);

        self.core.session.totals.loaded.begin(self.core.dispatcher.report());
        let result = self.run_loop().await;
        self.core.session.totals.loaded.discard(self.core.dispatcher.report());

        if let Some(doris) = self.core.sink.doris_mut()
            && let Err(error) = doris.close(self.core.store, self.core.era).await
        {
            // The next start then treats the run as if it had crashed.
            tracing::debug!(%error, "could not store the unanswered loads");
        }
        Tracking::of(&mut self).withdraw_watermarks_if_retired(&result).await;
        self.monitor.connection.close().await;

        self.cascades.warn_now();
        self.warn_of_pending_cascades();
        self.core.dispatcher.finish_report();
        self.core.reporter.refresh_quarantines(&mut self.core.dispatcher);
        self.core.reporter.carry_counts(&self.core.dispatcher, &mut self.core.session.totals);
        self.core.session.board.begin_rereading(self.core.dispatcher.report().into());

        let throttles = self.core.dispatcher.targets().map(|t| (t.no, t.throttle.carried())).collect();
        let partial_updates = self.core.dispatcher.targets().filter(|t| t.partial_updates).map(|t| t.no).collect();
        Ended { result, report: core::mem::take(self.core.dispatcher.report_mut()), throttles, partial_updates }
    }
}

pub(crate) fn stream_decoder() -> EventDecoder {
    EventDecoder::new(DecoderOptions { stream_checksum: Some(Checksum::Crc32), ..DecoderOptions::default() })
}

/// Requests the collation weights for the waiting event and for the events after it.
fn ask_for_weights(dispatcher: &mut Dispatcher, backlog: &Events, fetcher: &mut WeightFetcher) {
    for raw in backlog.iter().take(LOOK_AHEAD_EVENTS) {
        if dispatcher.weights_wanted() >= LOOK_AHEAD_TEXTS {
            break;
        }
        dispatcher.look_ahead(raw);
    }

    fetcher.ask(|| dispatcher.weight_questions());
}

impl Driver<'_> {
    /// Runs the main loop until the stop condition is met, a stop is requested, or an error occurs.
    async fn run_loop(&mut self) -> Result<(), RunError> {
        Box::pin(self.accept_earlier_bad_values()).await?;
        self.prepare_loop()?;
        self.doubt_changed_rules()?;

        let mut ticks = Ticks::new();
        loop {
            self.write_pieces().await?;
            let now = Instant::now();
            self.core.reporter.waits.resume(now);

            // 1. Apply table events, so that a quarantine is stored before any checkpoint.
            self.watermarks.versions.store(&mut self.core)?;
            self.core.apply_table_events()?;
            self.core.reporter.refresh_quarantines(&mut self.core.dispatcher);

            // 2. Serve `verify` and the cascade rounds, and park the tables that block the stream.
            self.serve_verifier()?;
            self.serve_cascades()?;
            self.blocking.park_blockers(
                &mut self.core,
                &mut self.catch_up,
                self.limits.output,
                self.shutdown.has_begun(),
                now,
            )?;

            // 3. Between transactions: emit finished chunks, start new ones, and close the epoch.
            if !self.core.dispatcher.is_inside() {
                self.failpoint(Point::Boundary).await?;
                self.between_transactions(now).await?;
            }

            // 4. Send the sealed loads, and take the next step of the closed epoch.
            self.make_room()?;
            if self.core.sink.is_visible_before_checkpoint() && self.core.dispatcher.outputs().has_uploads() {
                self.save_suspects_now()?;
            }
            self.core.commits.send_uploads(&mut self.core.dispatcher, &mut self.core.sink, &mut self.core.verifier)?;
            self.deliver().await?;
            let drains = self.core.dispatcher.outputs().bulk.is_active() && self.core.wants_barrier();
            self.core.dispatcher.update_bulk(|no| self.core.commits.is_held_up(no), drains);
            self.core.reporter.report_commits(&mut self.core.dispatcher, &mut self.core.session.totals.loaded);

            // 5. Apply a pending statement, and add or resync tables, if their earlier rows are committed.
            self.change_tables().await?;

            // 6. Advance resumed targets and parked tables.
            self.resumer.resume_examined(&mut self.core, self.shutdown.has_begun())?;
            let has_parked = self.core.dispatcher.has_parked() || self.catch_up.is_running();
            if has_parked && (self.shutdown.has_begun() || !self.blocking.burst.goes_first(now)) {
                Box::pin(self.advance_parked(now)).await?;
            }

            if self.is_finished().await? && !self.postpone_switch() {
                return self.finish_loop(now).await;
            }

            self.cascades.reader.ask(&self.core.preparer, self.core.dispatcher.cascades());
            self.pace_reader();
            self.poll_once(&mut ticks).await?;
        }
    }

    /// Publishes the first status, and requests the quarantined targets that resume.
    fn prepare_loop(&mut self) -> Result<(), RunError> {
        super::process::ending::remember_start(self.core.store, &self.core.session.board)?;
        self.core.record_notices();
        super::process::ending::remember_source_gap(self.core.store, &self.core.session.board)?;
        // Most runs with an end position finish before the first regular probe, and need none.
        if matches!(self.goal, StopCondition::None) || self.core.sink.freshness().is_some() {
            self.monitor.request(None);
        }

        self.remnants.known = self.core.store.metadata(crate::checkpoint::MetadataKey::Remnants)?.unwrap_or_default();
        self.core.verifier.note_routes(&self.core.dispatcher);
        self.core.verifier.note_edits(&self.core.dispatcher);
        self.core.apply_comparisons()?;
        self.apply_accepted()?;
        self.raise_start_doubts()?;
        self.core.request_partitions()?;
        Tracking::of(self).update_watermarks(Instant::now());
        self.report_tables(Instant::now())?;
        self.core.session.board.enter(Phase::Running, None);

        let is_new_process = !core::mem::replace(&mut self.core.session.has_retried, true);
        self.resumer.resume_at_start(&mut self.core, &mut self.catch_up, is_new_process)
    }

    /// Makes the last reports once everything is delivered, and returns the loop's result.
    async fn finish_loop(&mut self, now: Instant) -> Result<(), RunError> {
        if self.core.dispatcher.delivery().is_at_rest() && self.core.dispatcher.is_clean() {
            self.core.session.totals.loaded.closed(self.core.dispatcher.report());
            self.core.session.totals.loaded.committed();
        }
        self.remnants.update(&mut self.core, now)?;

        self.check_before_stop().await;
        self.report_snapshots(now)?;
        let is_all_visible = self.shutdown.is_patient();
        self.announce_live(is_all_visible);
        self.restart_for_gtids()?;

        if !self.shutdown.is_requested() {
            Box::pin(Tracking::of(self).publish_last_watermarks()).await;
        }
        self.watermarks.versions.store(&mut self.core)?;
        let has_reached_goal = self.shutdown.has_reached_goal();
        Box::pin(Tracking::of(self).read_last_versions(has_reached_goal)).await;
        self.watermarks.versions.store(&mut self.core)?;
        if has_reached_goal {
            Box::pin(self.core.close_missing()).await?;
        }
        self.report_open_gaps();

        self.shutdown.finish()
    }

    /// Triggers a failpoint of the driver.
    pub(crate) async fn failpoint(&self, point: Point) -> Result<(), RunError> {
        Ok(self.core.hooks.at(point, Subject::Stream { position: self.core.dispatcher.merge().position() }).await?)
    }

    /// Waits for one input, and handles it.
    async fn poll_once(&mut self, ticks: &mut Ticks) -> Result<(), RunError> {
        let may_read = self.may_read();
        let has_backlog = !self.stream.backlog.is_empty() || self.core.dispatcher.has_unfinished_event();
        let wants_batch = may_read && !has_backlog && self.stream.source.is_some();
        let has_events = may_read && has_backlog && !self.core.dispatcher.awaits_source_query();
        let (wants_past_batch, has_past_events) = self.catch_up_wants();
        let is_catch_up_turn = self.catch_up.has_turn;
        let awaits_answer = self.questions.is_awaited(&self.core.dispatcher);

        let has_work = has_events || has_past_events;
        let wait = if has_work { TickWait::No } else { self.next_wait(ticks) };
        let mut ticked = false;
        if matches!(wait, TickWait::Traffic(_)) {
            // Update the status now, because no tick follows soon.
            self.pulse(Instant::now());
        }
        bottleneck::before_wait(self, has_work);

        // The first arm that is ready wins. Binlog events are always ready during a backlog, so they come last.
        tokio::select! {
            biased;

            // A full table scan may hold a table lock on the source until its event is handled.
            (table, event) = self.core.chunks.full_scans.next(), if self.core.chunks.full_scans.count() > 0 => {
                self.on_scan_event(table, event)?;
            }

            // A written checkpoint and Doris' replies advance the epoch, and free the memory that new rows need.
            permit = self.core.commits.written_checkpoint() => self.on_checkpoint_written(permit?).await?,
            event = self.core.sink.next(), if self.core.sink.is_busy() => self.on_sink_event(event)?,

            // Results of tasks, and commands. A backlog must not delay them, and the stream may be waiting for one.
            outcome = self.workers.next() => self.core.chunks.outcomes.push_back(outcome),
            answers = self.core.weight_fetcher.next(), if self.core.weight_fetcher.is_busy() => on_weights(&mut self.core.dispatcher, answers)?,
            asked = self.core.session.control.next() => self.on_request(asked)?,
            finished = self.core.background.next() => self.core.on_task_finished(finished)?,
            answer = self.xa_poller.next(), if self.xa_poller.is_busy() => self.xa_listed(answer)?,
            answer = self.questions.next(), if awaits_answer => questions::answered_or_parked(&mut self.core, answer)?,
            answer = self.cascades.reader.next() => self.on_foreign_keys(answer)?,
            () = self.core.verifier.next(), if self.core.verifier.has_tasks() => {}
            examined = self.resumer.tasks.next() => self.resumer.examined.push(examined),

            // An idle loop has no regular ticks, so the end of any other task must wake it.
            () = self.tasks.task_ended(), if wait == TickWait::Rest => {}

            // Ticks precede events, so that stops and timeouts take effect during a backlog. To keep a slow loop from
            // starving the binlog, `Ticks::next` yields between two overdue ticks.
            () = ticks.next(wait, &mut self.shutdown.request) => {
                ticked = true;
                self.on_tick()?;
            }

            // The two cursors take turns: the catch-up cursor goes first only if the main cursor went last.
            input = self.catch_up.next(wants_past_batch) => self.catch_up.on_input(&mut self.core, input)?,
            () = core::future::ready(()), if has_past_events && is_catch_up_turn => self.catch_up_events()?,
            () = core::future::ready(()), if has_events => self.process_backlog()?,

            // The next batch is wanted only after the previous one is processed.
            batch = source::next_batch(&mut self.stream.source), if wants_batch => {
                if wait == TickWait::Rest {
                    // The source was idle until now. Record that, so that the lag is measured from this moment.
                    self.pulse(Instant::now());
                }
                self.on_batch(batch).await?;
            }

            // The catch-up cursor also continues out of turn while the main cursor has nothing to do.
            () = core::future::ready(()), if has_past_events => self.catch_up_events()?,
        }

        ticks.end_wait(ticked);
        Ok(())
    }

    /// Whether more of the stream may be processed now.
    fn may_read(&self) -> bool {
        let may_begin = || !self.is_closing() && !self.core.dispatcher.is_inside() && !self.catch_up.pauses_main();
        (self.core.dispatcher.is_cursor_inside() || may_begin()) && self.has_room()
    }

    /// Whether no further transaction may begin for now.
    fn is_closing(&self) -> bool {
        self.shutdown.has_begun()
            || self.core.reporter.paused().stream
            || self.pausing
            || self.core.dispatcher.outputs().wants_close()
            || self.core.dispatcher.outputs().bulk.pressure.pauses_stream
    }

    /// Whether the resources that all tables share allow another event.
    fn has_room(&self) -> bool {
        self.output_bytes() < self.limits.output
            && !self.core.dispatcher.outputs().bulk.pressure.pauses_transaction
            && !self.blocking.lacks_disk
            && self.core.hooks.may_process_events()
            && !self.core.sink.errors().is_some_and(ErrorLog::is_full)
            && !self.core.dispatcher.cascades().is_waiting()
    }

    fn output_bytes(&self) -> usize {
        self.core.dispatcher.outputs().memory().saturating_add(self.core.sink.memory())
    }

    /// Processes buffered events until other work is due.
    fn process_backlog(&mut self) -> Result<(), RunError> {
        let processed = self.process_events();
        self.note_stream_progress();
        self.catch_up.has_turn = true;

        if processed.is_err() || self.shutdown.failed_at().is_some() {
            // Report an encoding error of an earlier row before the error of this event.
            self.core.dispatcher.drain_encoders()?;
        } else {
            self.core.dispatcher.collect_encoded()?;
        }

        self.core.apply_table_events()?;
        if self.stream.backlog.is_empty() && !self.core.dispatcher.has_unfinished_event() {
            self.stream.backlog = Events::default();
            self.stream.memory = None;
        }
        processed
    }

    fn process_events(&mut self) -> Result<(), RunError> {
        // Epochs close, bulk loads are sealed and the cursors take turns only between transactions. In a backlog, the
        // buffered events seldom end there.
        let yields = self.core.dispatcher.is_cursor_inside()
            && (self.catch_up.is_running() || self.core.commits.awaits_boundary(&self.core.dispatcher));
        let held = if self.catch_up.is_running() { self.limits.held / 4 } else { self.limits.held };

        let mut turn = 0..EVENTS_PER_TURN;
        while turn.next().is_some() {
            let next = if self.core.dispatcher.has_unfinished_event() {
                self.core.dispatcher.resume()
            } else {
                let Some(raw) = self.stream.backlog.pop() else { break };
                self.core.dispatcher.handle_event(raw)
            };

            let flow = match next {
                Ok(flow) => flow,
                Err(e) if e.kind() == RunErrorKind::Stopped && self.core.dispatcher.discard_open_txn() => {
                    // Deliver everything before the failed event first.
                    self.shutdown.fail(e);
                    self.stream.backlog = Events::default();
                    break;
                }
                Err(e) => return Err(e.in_transaction(self.core.dispatcher.open_transaction())),
            };

            if self.core.session.totals.counted.is_some() && !self.core.dispatcher.is_cursor_inside() {
                self.resume_counting();
            }
            if self.core.reporter.freshness.lacks_position() && self.core.dispatcher.is_cursor_inside() {
                self.core.reporter.freshness.began_at(self.core.dispatcher.position());
            }

            if let Some(changed) = self.core.dispatcher.proposed_change() {
                if self.core.evolve_in_place(&changed)? {
                    self.core.dispatcher.proposal_applied();
                } else {
                    self.core.dispatcher.proposal_needs_pause();
                }
                // The table must not be parked with its new schema before the statement is passed.
                turn.start = turn.start.saturating_sub(1);
                continue;
            }

            if let Some(question) = self.core.dispatcher.take_question() {
                self.questions.ask(&self.core.preparer, question);
                break;
            }
            if self.core.dispatcher.awaits_source_query() {
                ask_for_weights(&mut self.core.dispatcher, &self.stream.backlog, &mut self.core.weight_fetcher);
                break;
            }

            let outputs = self.core.dispatcher.outputs();
            if outputs.has_uploads()
                || outputs.has_pieces()
                || self.core.dispatcher.has_events()
                || self.core.dispatcher.cascades().is_waiting()
            {
                break;
            }
            if flow == TransactionState::Boundary
                && (yields
                    || !self.core.chunks.outcomes.is_empty()
                    || self.core.dispatcher.merge().entry_due().is_some()
                    || self.core.dispatcher.outputs().wants_close()
                    || self.shutdown.has_begun()
                    || self.core.dispatcher.statement_awaits_commits()
                    || self.core.dispatcher.topology().watches_boundaries())
            {
                break;
            }

            if self.core.dispatcher.merge().held_bytes() > held {
                self.abandon_youngest_chunk();
            }
        }
        Ok(())
    }

    fn on_tick(&mut self) -> Result<(), RunError> {
        let now = Instant::now();

        if self.stream.reconnect_at.is_some_and(|at| now >= at)
            && (!self.shutdown.has_begun() || self.core.dispatcher.is_inside())
        {
            self.stream.reconnect_at = None;
            let processed = self.core.dispatcher.xa_tracker().read_from(self.core.dispatcher.merge().processed());
            let history = self.core.dispatcher.history();
            let unwanted = Unwanted::but(self.core.preparer.config.source.tables.clone(), self.core.preparer.case)
                .with_parents(self.core.dispatcher.cascades().other_parents());
            // The start has read the settings for the first connection.
            let settings = self.stream.lost_at.is_some().then(|| self.stream.settings.clone());
            self.stream.source = Some(SourceReader::open(
                StreamPlan { settings, ..self.plan.clone() },
                processed,
                history,
                self.limits.packets,
                Some(unwanted),
                Some(self.core.dispatcher.outputs().pipeline()),
            ));
        }

        if let (Some(since), Some(limit)) = (self.stream.lost_at, self.limits.failover_after)
            && now.duration_since(since) > limit
        {
            return Err(RunError::retryable("the source is unreachable; trying the next host").source_lost());
        }

        self.check_monitor()?;
        self.handle_stop(now)?;
        self.handle_stuck_loads(now)?;
        self.store_unanswered()?;
        super::process::pause::save(self.core.store, &self.core.session.board)?;
        super::process::events::save_if_due(self.core.store, &self.core.session.board, now)?;

        slow::observe_lookups(&mut self.core);
        if self.shutdown.is_requested() {
            slow::postpone_slow_mirrors(&mut self.core);
        } else if !self.shutdown.has_begun() {
            slow::postpone_slow_loads(&mut self.core);
        }
        deliver::follow_capacity(&mut self.core.dispatcher, &mut self.core.sink);

        self.advance_changes(now)?;
        self.resumer.examine_quarantined(&mut self.core, self.shutdown.has_begun(), now)?;
        self.consider_gtids(now)?;
        self.catch_up.is_due = true;

        let is_ending = self.shutdown.has_begun();
        for (no, damage) in Tracking::of(self).tick(now, is_ending) {
            if self.core.dispatcher.target_by_number(no).is_some() {
                self.fail(no, StopReason::TargetChanged, damage)?;
            }
        }

        self.core.commits.check_precommit_age(&self.core.dispatcher, now)?;
        if let Some(doris) = self.core.sink.doris_mut() {
            doris.abort_leftovers(now);
            doris.cancel_idle_early(now);
        }

        self.remnants.update(&mut self.core, now)?;
        self.report_xa(now);
        self.pulse(now);
        let is_all_visible = false;
        self.announce_live(is_all_visible);
        self.report_snapshots_if_due(now)?;
        self.report_unread(now)
    }

    /// Does the work that is only allowed between transactions.
    async fn between_transactions(&mut self, now: Instant) -> Result<(), RunError> {
        while let Some(outcome) = self.core.chunks.outcomes.pop_front() {
            self.on_chunk(outcome, now)?;
            self.failpoint(Point::Read).await?;
        }
        self.release_xa_chunks(now);

        self.consider_pause()?;
        if self.core.dispatcher.statement_needs_no_epoch() {
            self.change_tables().await?;
            if self.core.dispatcher.is_inside() {
                return Ok(());
            }
        }

        let pausing = self.pausing;
        if !pausing && self.core.dispatcher.merge().entry_due().is_some() {
            self.failpoint(Point::BeforeEntry).await?;
        }

        let was_live = self.core.dispatcher.is_live();
        let room = self.limits.output.saturating_sub(self.core.sink.memory());
        let pausing = pausing || self.core.sink.errors().is_some_and(ErrorLog::is_full);
        let entered = if pausing { 0 } else { self.core.dispatcher.emit_ready_chunks(room)? };
        let finished = !pausing && self.advance_full_scans(now)?;
        self.write_pieces().await?;

        let open = self.core.dispatcher.merge();
        // A resync discards open chunks without notifying the chunk scheduler, so remove their entries here.
        self.core.chunks.pending.retain(|chunk, _| open.is_open(*chunk));
        if entered > 0 || finished {
            let merge = self.core.dispatcher.merge();
            self.core.chunks.pending.retain(|chunk, _| merge.is_open(*chunk));
            self.core.chunks.tables.retain(|chunk, _| merge.is_open(*chunk));
            if !was_live && self.core.dispatcher.is_live() {
                let seconds =
                    self.core.chunks.snapshot_began.take().map_or(0.0, |at| now.duration_since(at).as_secs_f64());
                self.core.dispatcher.report_mut().snapshot_seconds += seconds;
                self.core.session.snapshot_read = Some((seconds, now));
            }
            self.failpoint(Point::AfterEntry).await?;
        }

        self.core.apply_table_events()?;
        if !self.shutdown.has_begun() {
            if self.goal_reached(now)?
                && self.cascades.are_cascades_followed(&self.core.dispatcher)
                && self.is_final_verification_over()
            {
                self.shutdown.goal_reached();
            } else if self.goal.is_passed(&self.core.dispatcher)
                && !self.resumer.is_pending()
                && let Some(error) = incomplete::give_up(self, now)
            {
                self.shutdown.fail(error);
            } else if !pausing && !self.core.reporter.paused().is_any() {
                self.ask_for_xa(now);
                if self.core.dispatcher.is_live() || self.throttle.allows_read() {
                    self.assign_readers(now);
                    self.start_full_scans(now);
                }
            }
        }

        if self.shutdown.has_begun() {
            // The next start empties the targets of unfinished full table scans.
            self.core.chunks.full_scans.give_up();
        }

        self.watermarks.pass(&self.core.dispatcher);
        self.close_epoch(now)
    }

    fn goal_reached(&mut self, now: Instant) -> Result<bool, RunError> {
        if !self.goal.is_passed(&self.core.dispatcher)
            || !self.core.dispatcher.is_live()
            || self.core.dispatcher.has_parked()
            || self.core.sink.freshness().is_some() && self.watermarks.awaits_first(now)
        {
            return Ok(false);
        }

        // The registry knows only of work that has started.
        self.advance_tasks(now)?;
        let topology = self.core.dispatcher.topology();
        let is_compared =
            topology.awaiting_comparison().next().is_some() || topology.in_doubt().any(|(.., doubt)| doubt.is_due());
        let is_changing = topology.is_busy() || is_compared || self.resumer.is_pending();
        Ok(!is_changing && !self.tasks.blocks_goal())
    }
}

fn on_weights(dispatcher: &mut Dispatcher, answers: Answers) -> Result<(), RunError> {
    match answers {
        Ok(answers) => dispatcher.weights_answered(answers),
        Err(failure @ JobError::OtherServer(_)) => return Err(RunError::retryable(failure.to_string())),
        Err(failure) if failure.is_transient() => {
            return Err(RunError::retryable(failure.to_string()).source_lost());
        }
        Err(failure) => {
            return Err(StopReason::KeyOrder
                .stopped(format!("cannot read the collation weights of text keys from the source: {failure}")));
        }
    }
    Ok(())
}
