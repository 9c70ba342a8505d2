//! Receives the binlog stream, and handles its errors and reconnections.

use std::time::Duration;

use millstream_doris_sink::internal::Backoff;
use millstream_wire::StreamMark;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::Instant;

use crate::checkpoint::MetadataKey;
use crate::config::OnPurged;
use crate::connect::{is_permanent, plugin_advice, way_on};
use crate::delivery::SourceOffset;
use crate::error::{Fix, KEEP_LONGER, RunError, SKIP_HINT, accept_hint, chain};
use crate::offset::renamed::needs_mark;
use crate::pipeline::driver::{Driver, StopCondition, stream_decoder};
use crate::pipeline::process::ending::{remember_errant, remember_source_gap};
use crate::reason::StopReason;
use crate::schema::account::Object;
use crate::source::events::Events;
use crate::source::identity::missing_set;
use crate::source::late_gtids::ALLOW_ANONYMOUS;
use crate::source::monitor::{Finding, poll};
use crate::source::status_connection::within;
use crate::source::upstream::Upstream;
use crate::source::{ReadAhead, SourceReader, StreamEnd, is_at_anonymous, pacer};
use crate::status::Side;
use crate::status::watermark::Clock;
use millstream_binlog::GtidSet;

/// ER_SOURCE_FATAL_ERROR_READING_BINLOG.
const DUMP_REFUSED: u16 = 1236;
/// A dump that the source has refused before works again if it still sends events after this long.
const PROBATION: Duration = Duration::from_secs(1);

/// Waits for the next batch of events. Never completes without a stream. Cancel-safe.
pub(crate) async fn next_batch(source: &mut Option<SourceReader>) -> Option<Result<ReadAhead, StreamEnd>> {
    match source {
        Some(source) => source.next_events().await,
        None => core::future::pending().await,
    }
}

/// The binlog stream and its unprocessed events.
pub(in crate::pipeline::driver) struct StreamState {
    pub(in crate::pipeline::driver) source: Option<SourceReader>,
    pub(in crate::pipeline::driver) reconnect_at: Option<Instant>,
    /// When the stream was lost.
    pub(in crate::pipeline::driver) lost_at: Option<Instant>,
    pub(in crate::pipeline::driver) backoff: Backoff,
    /// The position at which the source has refused the last dump, until another one works.
    refused_at: Option<SourceOffset>,
    /// When the current dump sent its first events.
    first_batch: Option<Instant>,
    /// How long the reader may let live traffic accumulate.
    max_delay: Duration,
    /// The transactions that were last reported as missing from the binlog.
    unlogged: GtidSet,
    /// The privilege that is needed to read the source's own delay, and the object to grant it on.
    pub(in crate::pipeline::driver) missing_privilege: Option<(&'static str, Object<'static>)>,
    /// The source's settings at the last new connection, until they are checked.
    pub(in crate::pipeline::driver) settings: watch::Sender<Option<Upstream>>,
    /// Makes logins with a denied password rare, while the stream delivers the changes anyway.
    mark: Option<StreamMark>,
    /// Whether the source receives no changes, so that another host must be reached soon.
    is_cut_off: bool,
    /// The unprocessed events of the current batch, and the batch's share of the memory budget.
    pub(in crate::pipeline::driver) backlog: Events,
    pub(in crate::pipeline::driver) memory: Option<OwnedSemaphorePermit>,
}

impl StreamState {
    pub(in crate::pipeline::driver) fn new(now: Instant, flush_interval: Duration) -> Self {
        Self {
            max_delay: pacer::max_delay(flush_interval),
            source: None,
            reconnect_at: Some(now),
            lost_at: None,
            refused_at: None,
            first_batch: None,
            unlogged: GtidSet::new(),
            missing_privilege: None,
            mark: None,
            is_cut_off: false,
            settings: watch::Sender::new(None),
            backoff: Backoff::new(Duration::from_millis(100), Duration::from_secs(5)),
            backlog: Events::default(),
            memory: None,
        }
    }

    /// Records a batch, and returns whether the stream works. Even a dump that is about to be refused sends a few events.
    fn note_batch(&mut self, processed: &SourceOffset) -> bool {
        let has_lasted = self.first_batch.get_or_insert_with(Instant::now).elapsed() >= PROBATION;
        self.refused_at.take_if(|refused_at| has_lasted || refused_at != processed);
        if self.refused_at.is_some() {
            return false;
        }

        self.backoff.reset();
        self.lost_at = None;
        true
    }
}

impl Driver<'_> {
    pub(crate) async fn on_batch(&mut self, batch: Option<Result<ReadAhead, StreamEnd>>) -> Result<(), RunError> {
        self.check_settings()?;
        match batch {
            Some(Ok((events, memory))) => {
                if self.stream.mark.is_none() && !self.stream.is_cut_off {
                    self.stream.mark = Some(self.plan.connect.mark_stream());
                }
                if self.stream.note_batch(self.core.dispatcher.merge().processed()) {
                    self.heard();
                }
                self.core.dispatcher.prefetch(&events);
                // The previous batch is fully processed.
                self.stream.backlog = events;
                self.stream.memory = Some(memory);
                Ok(())
            }
            Some(Err(StreamEnd::OtherServer(uuid))) => Err(RunError::retryable(format!(
                "the source is now a different server ({uuid} instead of {})",
                self.plan.server_uuid
            ))),
            // Restart the pipeline. Startup then checks whether the changed binlog affects committed data.
            Some(Err(StreamEnd::BinlogChanged(how))) => Err(RunError::retryable(how)),
            Some(Err(StreamEnd::Read(e))) => {
                self.source_lost(&e.to_string(), e.connection().map_or(Fix::Server, |e| Fix::of(e)))
            }
            Some(Err(StreamEnd::Wire(e))) => self.on_stream_error(e).await,
            None => self.source_lost("the source closed the binlog stream", Fix::Server),
        }
    }

    /// Ends the outage of a refused dump as soon as the stream has passed that position. The next batch may take seconds.
    pub(in crate::pipeline::driver) fn note_stream_progress(&mut self) {
        let is_on_probation = self.stream.refused_at.is_some() && self.stream.source.is_some();
        if is_on_probation && self.stream.note_batch(self.core.dispatcher.merge().processed()) {
            self.heard();
        }
    }

    /// Whether something waits for the stream to reach a position: the end of the run, a snapshot, a schema change or `verify`.
    pub(in crate::pipeline::driver) fn is_stream_awaited(&self) -> bool {
        !matches!(self.goal, StopCondition::None)
            || self.shutdown.has_begun()
            || !self.core.dispatcher.is_live()
            || self.core.dispatcher.topology().is_busy()
            || self.core.verifier.is_busy()
            || self.catch_up.is_running()
    }

    /// Lets the reader batch live traffic while nothing waits for it.
    pub(in crate::pipeline::driver) fn pace_reader(&self) {
        let Some(source) = &self.stream.source else { return };
        let schedule = &self.core.commits.schedule;
        let until_early = schedule.until_early(self.core.commits.clock(Instant::now()));

        source.set_max_delay(if self.is_stream_awaited() {
            Duration::ZERO
        } else if until_early.is_some_and(|wait| wait < schedule.tick()) {
            self.stream.max_delay.min(pacer::BEFORE_EARLY_CLOSE)
        } else {
            self.stream.max_delay
        });
    }

    /// Checks the settings of a new connection, before any of its events.
    fn check_settings(&mut self) -> Result<(), RunError> {
        if self.stream.settings.borrow().is_none() {
            return Ok(());
        }
        let Some(upstream) = self.stream.settings.send_replace(None) else { return Ok(()) };
        self.check_source(&upstream)
    }

    fn check_source(&mut self, upstream: &Upstream) -> Result<(), RunError> {
        self.check_omissions(upstream)?;
        if upstream.omits_generated && !self.core.preparer.omits_generated {
            return Err(RunError::planned_restart("the source was upgraded to a version that omits generated columns"));
        }

        match &upstream.file {
            Some(file) if needs_mark(file, self.core.dispatcher.log_end()) => {
                Err(RunError::planned_restart(format!("the source's binlog files are now named like {}", file.file)))
            }
            _ => Ok(()),
        }
    }

    /// Takes new probes, or restarts the pipeline if the current source host should no longer be used. Startup then checks
    /// the host that it connects to.
    pub(in crate::pipeline::driver) fn check_monitor(&mut self) -> Result<(), RunError> {
        self.monitor.note_read(self.core.dispatcher.merge().position());
        let Some(finding) = self.monitor.take() else { return Ok(()) };

        let result = match finding {
            Finding::Moved(server) => Err(RunError::retryable(format!(
                "the source's address now leads to a different server ({server} instead of {})",
                self.plan.server_uuid
            ))),
            Finding::BetterHost(index, why) => {
                Err(RunError::retryable(format!("trying another source host, because this one is stale: {why}"))
                    .with_better_host(index))
            }
            Finding::Behind(how) => Err(RunError::retryable(how)),
            Finding::NoBinlog => self.note_omissions(&Upstream::without_binlog()),
            Finding::Errant(errant) => {
                remember_errant(self.core.store, &errant)?;
                return self.check_monitor();
            }
            Finding::Polled { polled, is_doubtful } => {
                remember_source_gap(self.core.store, &self.core.session.board)?;

                let (probe, upstream) = *polled;
                self.core.session.gtid_switch.is_offered = upstream.has_gtids;
                self.stream.missing_privilege = upstream.missing_privilege;
                self.stream.is_cut_off = upstream.role().is_cut_off();
                if self.stream.is_cut_off {
                    self.stream.mark = None;
                }
                self.warn_of_unlogged(upstream.purged.clone());
                let checked = self.check_source(&upstream);
                if checked.is_ok() {
                    if matches!(probe.clock, Clock::Own(_)) {
                        self.core.session.primary_seen = Some(probe.began);
                    }
                    if !is_doubtful {
                        self.probe_succeeded();
                        self.watermarks.marks.add(probe);
                    }
                    return self.check_monitor();
                }
                checked
            }
        };

        // A run that is ending needs no other host.
        if self.shutdown.has_begun() { Ok(()) } else { result }
    }

    /// Warns if `gtid_purged` contains transactions that the connected stream never received. They would make the next
    /// start fail.
    fn warn_of_unlogged(&mut self, mut purged: GtidSet) {
        let Some(passed) = self.core.dispatcher.merge().processed().gtids() else { return };
        purged.subtract(passed);
        if !purged.is_empty() && self.stream.lost_at.is_none() && self.stream.unlogged != purged {
            tracing::warn!(
                "the source's gtid_purged has new transactions that are not in its binlog, as from a dump. First {}, \
                 which compares the tables. Otherwise the next start stops with E0103",
                accept_hint(&purged)
            );
            self.stream.unlogged = purged;
        }
    }

    /// Checks for transactions that are missing from the binlog when the user stops the run. A short timeout keeps the
    /// shutdown fast.
    pub(in crate::pipeline::driver) async fn check_before_stop(&mut self) {
        if self.shutdown.is_requested() && self.core.dispatcher.merge().processed().gtids().is_some() {
            match within(Duration::from_millis(500), poll(&self.monitor.connection)).await {
                Ok((probe, _)) => self.warn_of_unlogged(probe.purged),
                Err(reason) => tracing::info!(%reason, "cannot look for unlogged transactions; the next start does"),
            }
        }
    }

    async fn on_stream_error(&mut self, e: millstream_wire::Error) -> Result<(), RunError> {
        if e.server_error().is_some_and(|e| e.message.contains("more GTIDs than")) {
            // The source can send a transaction before adding it to `gtid_executed`. Restart the pipeline: startup
            // waits for the GTID to appear, and stops with a specific error if it never does.
            return Err(RunError::retryable(format!(
                "the source has not yet listed as executed all transactions that it sent: {e}"
            ))
            .with_source(e));
        }

        if e.is_position_lost() {
            return Err(self.lose_position(e).await?);
        }

        if e.is_auth() || e.is_access_denied() {
            return Err(StopReason::SourceRefuses
                .stopped(format!(
                    "the source denied access to the binlog: {e}{}",
                    way_on(&e, self.core.dispatcher.topology().account(), None)
                ))
                .with_source(e));
        }

        if e.is_duplicate_replica() {
            tracing::warn!(
                server_id = self.plan.server_id,
                replica_uuid = self.plan.replica_uuid,
                "another replica uses the same server_id or UUID; retrying. If this pipeline was started twice, stop \
                 one process. Otherwise set source.server_id"
            );
        }

        if is_permanent(&e) {
            return Err(StopReason::SourceRefuses
                .stopped(format!("the source closed the binlog stream: {e}"))
                .with_source(e));
        }
        if e.is_duplicate_replica() {
            let why = format!("{}. Stop the other replica, or set another source.server_id", chain(&e));
            return self.source_lost(&why, Fix::ServerId);
        }

        if e.server_error().is_some_and(|refusal| refusal.code == DUMP_REFUSED) {
            self.stream.refused_at = Some(self.core.dispatcher.merge().processed().clone());
        }
        if is_at_anonymous(&e) {
            return self
                .source_lost(&format!("{}. {ALLOW_ANONYMOUS}", chain(&e).trim_end_matches('.')), Fix::Statement);
        }
        if let Some(advice) = plugin_advice(&chain(&e), self.core.dispatcher.topology().account()) {
            return self.source_lost(&(chain(&e) + &advice), Fix::Statement);
        }
        self.source_lost(&chain(&e), Fix::of(&e))
    }

    /// The error for a position that the source no longer has. It is retryable if a new start may be able to continue.
    async fn lose_position(&self, e: millstream_wire::Error) -> Result<RunError, RunError> {
        let retry = || {
            RunError::retryable(format!("the source has purged binlogs that this pipeline still needs: {e}"))
                .source_lost()
        };
        if self.limits.failover_after.is_some() {
            return Ok(retry());
        }

        let from = self.core.dispatcher.xa_tracker().read_from(self.core.dispatcher.merge().processed());
        let missing = missing_set(&self.plan, &from).await;
        if missing.as_deref() == Some("") && e.is_purged() {
            // The GTIDs do not show this, so a start would find nothing wrong.
            let text = format!("a binlog file that this pipeline still needs was deleted. To recover, {SKIP_HINT}");
            return Ok(StopReason::LogPurged.stopped(text).found_only_by_stream().with_source(e));
        }

        if self.core.preparer.config.source.on_purged != OnPurged::Stop
            || self.core.store.metadata::<Vec<String>>(MetadataKey::Accepted)?.is_some()
        {
            return Ok(retry());
        }

        let missing = missing.filter(|missing| !missing.is_empty());
        let text = format!(
            "the source has purged binlogs that this pipeline still needs (missing {}). To recover, {SKIP_HINT}, and \
             {KEEP_LONGER}",
            missing.as_deref().unwrap_or("transactions: unknown")
        );
        Ok(StopReason::LogPurged.stopped(text).with_source(e))
    }

    /// Schedules a reconnection. The stream resumes after the last complete transaction, and open chunks are read
    /// again.
    pub(crate) fn source_lost(&mut self, why: &str, fix: Fix) -> Result<(), RunError> {
        // A full scan that the stream has not reached may have seen transactions that the server has since lost.
        let ahead: Vec<_> = self.core.dispatcher.merge().whole_ahead().collect();
        self.core.interrupt_scans(&ahead, why)?;

        self.stream.source = None;
        self.stream.mark = None;
        self.stream.first_batch = None;
        self.core.dispatcher.connection_lost(stream_decoder());
        for chunk in self.core.dispatcher.abandon_chunks() {
            self.abandon_chunk(chunk);
            self.core.dispatcher.count(|report| &mut report.chunks_abandoned);
        }

        // Two replicas with the same server ID disconnect each other, so limit the reconnection rate.
        let least = if fix == Fix::ServerId { Duration::from_secs(5) } else { Duration::ZERO };
        let pause = self.stream.backoff.next(&mut fastrand::Rng::new()).max(least);
        self.core.session.board.outage(Side::Source, Duration::ZERO, why, fix);
        let now = Instant::now();
        self.stream.lost_at.get_or_insert(now);
        self.stream.reconnect_at = now.checked_add(pause);
        Ok(())
    }
}
