//! The status data that a run shares with its observers. It survives retries within the process, and can be read even
//! while the main loop is blocked.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use millstream_binlog::Position;
use serde::Serialize;
use tokio::time::Instant;

use crate::config::{Config, Sink};
use crate::delivery::TargetNo;
use crate::error::Fix;
use crate::mutex::lock;
use crate::notice::{Notice, NoticeKind};
use crate::status::backlog::Backlog;
use crate::status::events::Events;
use crate::status::failures::Task;
use crate::status::freshness::Reached;
use crate::status::gaps::Gap;
use crate::status::link::{Link, LinkState};
use crate::status::overview::{Counters, Disk, Overview, Paused, Phase, Table, TableState, Tables};
use crate::status::ownership::{Ownership, Role};
use crate::status::rereading::Rereading;
use crate::status::snapshot::Snapshots;
use crate::status::source_host::SourceHost;
use crate::status::time::Time;
use crate::status::verdict::Proofs;
use crate::status::watchdog::{Wait, Watchdog};
use crate::text::{rounded, span};

/// The interval between samples for the status page's plots, which cover one hour.
const SAMPLE_SECONDS: f64 = 5.0;
const SAMPLES: usize = 720;
/// The liveness check fails if the run's task has not called `Board::tick` for this long.
const STALLED: Duration = Duration::from_secs(60);
/// After this long without a report, the main loop counts as blocked in a request. Even when idle, it reports every
/// second or two.
const BLOCKED: Duration = Duration::from_secs(10);
/// A longer gap between two ticks means that the process was suspended. The excess does not count as a stall.
const LONGEST_TICK: Duration = Duration::from_secs(2);
/// How long a "caught up" report stays valid, in seconds.
const CAUGHT_UP_SECONDS: f64 = 2.0;

/// A server that a run needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Source,
    Doris,
    Store,
}

impl Side {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Source => "the source",
            Self::Doris => "Doris",
            Self::Store => "the state store",
        }
    }
}

/// The main loop's status report, sent several times a second.
#[derive(Debug, Default)]
pub(crate) struct Pulse {
    pub(crate) committed: Option<Reached>,
    /// How far the binlog was read.
    pub(crate) read: Option<Position>,
    /// The encoded rows that Doris has not received.
    pub(crate) unsent_bytes: u64,
    /// Whether rows only wait for their flush interval, or for `loads_per_minute`.
    pub(crate) keeps_up: bool,
    /// The source time up to which changes are visible in the sink.
    pub(crate) visible: Option<Time>,
    /// Whether all changes of the source are visible in the sink.
    pub(crate) caught_up: bool,
    /// Whether the stream has gone unread for several seconds. If so, it cannot show whether the source is reachable.
    pub(crate) blocked: bool,
    /// If the source is a replica, the seconds that the latest transaction took to reach it from the original primary.
    pub(crate) transit: f64,
    /// The server ID at which the latest change of a captured table originated.
    pub(crate) writer: Option<u32>,
    pub(crate) counters: Counters,
    /// What the main loop waits for; `None` if it is idle or paused.
    pub(crate) wait: Option<Wait>,
}

/// The binlog status that was last queried from the source.
#[derive(Clone, Debug, Default)]
pub(crate) struct SourceLog {
    /// The end position of each binlog file.
    pub(crate) files: Vec<Position>,
    pub(crate) retention_seconds: Option<u64>,
    /// Seconds by which the source's clock is ahead of this machine's.
    pub(crate) clock_ahead: f64,
}

impl SourceLog {
    fn bytes_behind(&self, at: &Position) -> Option<u64> {
        let first = self.files.iter().position(|end| end.file == at.file)?;
        Some(self.files.iter().skip(first).map(|end| end.offset).sum::<u64>().saturating_sub(at.offset))
    }
}

/// A point of the status page's plots.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Sample {
    time: f64,
    lag_seconds: Option<f64>,
    #[serde(flatten)]
    counters: Counters,
}

/// How the pause of this process relates to the stored one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PauseIs {
    Unread,
    Unsaved,
    Saved,
}

#[derive(Debug)]
struct Notes {
    pause_is: PauseIs,
    /// When a Doris error last restarted the pipeline, if no commit or watermark has followed.
    doris_restart: Option<Instant>,
    /// The lane whose load has caused that restart, and when. Until it works again, other tables prove nothing.
    failed_load: Option<(TargetNo, Instant)>,
    /// The time of the last outage or restart, until a commit or a watermark shows that replication works again.
    doubted: Option<Instant>,
    /// The stored part of the overview. `detail` and derived values such as the lag are filled in on each read.
    overview: Overview,
    detail: Tables,
    state_dir: PathBuf,
    protected_tables: Vec<String>,
    layout_settings: String,
    is_throttle_on: bool,
    table_metrics: usize,
    logs_values: bool,
    pulse: Pulse,
    rereading: Rereading,
    log: SourceLog,
    snapshots: Snapshots,
    proofs: Proofs,
    history: VecDeque<Sample>,
    events: Events,
    turned: Instant,
    /// When the main loop last reported its status.
    pulsed: Instant,
    watchdog: Watchdog,
    /// The seconds by which the source is behind its own upstream, and whether it is stalled.
    upstream: (f64, bool),
    /// See [`Board::set_source_notices`].
    source_warning: Option<String>,
    source_gap: Option<Gap>,
}

impl Notes {
    fn link(&mut self, side: Side) -> Option<&mut Link> {
        match side {
            Side::Source => Some(&mut self.overview.source),
            Side::Doris => self.overview.doris.as_mut(),
            Side::Store => self.overview.store.as_mut(),
        }
    }

    /// What the main loop is waiting for. `None` during an outage, which must not count as a stall.
    fn wait(&self) -> Option<Wait> {
        let is_working =
            matches!(self.overview.state, Phase::Running | Phase::Stopping) && self.overview.outages().is_empty();
        let request = Wait::Short("a request to the source or to Doris");
        let blocked = (self.pulsed.elapsed() >= BLOCKED).then_some(request);
        blocked.or(self.pulse.wait).filter(|_| is_working)
    }

    /// The stream's lag, or the age of a delayed target if that is greater.
    fn lag(&self, now: Time) -> Option<f64> {
        let delayed = self.proofs.verdicts(Instant::now()).filter_map(|(_, verdict)| verdict.lag());
        delayed.chain(self.stream_lag(now)).reduce(f64::max)
    }

    /// The last reported tables, with the present verdicts on their targets. Also returns whether any is unproven.
    fn judged_tables(&self) -> (Tables, bool) {
        let mut detail = self.detail.clone();
        let mut is_unproven = self.doubted.is_some();
        let mut ageless = Vec::new();
        for (source, verdict) in self.proofs.verdicts(Instant::now()) {
            let name = source.to_string();
            // The list of tables is out of date if the main loop does not answer.
            if let Err(at) = detail.tables.binary_search_by(|table| table.table.cmp(&name)) {
                detail.tables.insert(at, Table { table: name.clone(), state: TableState::Adding, ..Table::default() });
            }
            let Some(table) = detail.find(&name) else { continue };
            is_unproven |= verdict.is_unproven && verdict.delay.is_none();
            table.age_seconds = table.age_seconds.into_iter().chain(verdict.age).reduce(f64::max);
            table.lag_seconds = table.lag_seconds.into_iter().chain(verdict.lag()).reduce(f64::max);
            table.delayed = table.delayed.take().into_iter().chain(verdict.delay).max_by_key(|delay| delay.seconds);
            ageless.extend(verdict.age.is_none().then_some(name));
        }
        for name in ageless {
            detail.find(&name).into_iter().for_each(|table| table.age_seconds = None);
        }
        detail.gaps.extend(self.source_gap.clone());
        detail.warnings.extend(self.source_warning.clone().filter(|_| self.source_gap.is_none()));
        // An outage makes every task fail, and is reported itself.
        detail.warnings.extend(self.proofs.failures.warnings().filter(|_| self.overview.outages().is_empty()));
        (detail, is_unproven)
    }

    fn stream_lag(&self, now: Time) -> Option<f64> {
        let age = now.since(self.pulse.visible?);
        let own = if self.pulse.caught_up && age < CAUGHT_UP_SECONDS { 0.0 } else { age };
        // Use the maximum, not the sum: on some replicas, binlog timestamps come from the primary and so already
        // include the replication delay.
        Some((own + self.pulse.transit).max(self.upstream.0))
    }
}

/// A shared handle to the status data of a run.
#[derive(Clone, Debug)]
pub(crate) struct Board(Arc<Mutex<Notes>>);

impl Board {
    pub(crate) fn new(config: &Config) -> Self {
        let board = Self::named(&config.name, matches!(config.sink, Sink::Doris(_)), config.state_dir.clone());
        let role = Some(if config.remote_state().is_some() { Role::Waiting } else { Role::Alone });
        board.set_ownership(Ownership { role, ..Ownership::default() });
        board.notes().overview.store = config.remote_state().map(|_| Link::default());
        board.notes().overview.config_file = config.file.to_str().map(str::to_owned);
        board.notes().overview.weak_hash_key = config.hash_key_weakness();
        board.notes().table_metrics = config.http.table_metrics;
        board.notes().logs_values = config.log_values;
        board.notes().protected_tables = config.table_rules.protected_tables();
        config.layout_settings().clone_into(&mut board.notes().layout_settings);
        board
    }

    pub(crate) fn named(pipeline: &str, has_doris: bool, state_dir: PathBuf) -> Self {
        let overview = Overview {
            pipeline: pipeline.to_owned(),
            running: true,
            state: Phase::Starting,
            started: Some(Time::now()),
            host: Some(rustix::system::uname().nodename().to_string_lossy().into_owned()),
            version: Some(env!("CARGO_PKG_VERSION").to_owned()),
            doris: has_doris.then(Link::default),
            ..Overview::default()
        };
        Self(Arc::new(Mutex::new(Notes {
            pause_is: PauseIs::Unread,
            doris_restart: None,
            failed_load: None,
            doubted: None,
            overview,
            detail: Tables::default(),
            state_dir,
            protected_tables: Vec::new(),
            layout_settings: String::new(),
            is_throttle_on: true,
            table_metrics: usize::MAX,
            logs_values: false,
            pulse: Pulse::default(),
            rereading: Rereading::default(),
            log: SourceLog::default(),
            snapshots: Snapshots::default(),
            proofs: Proofs::default(),
            history: VecDeque::new(),
            events: Events::default(),
            turned: Instant::now(),
            pulsed: Instant::now(),
            watchdog: Watchdog::default(),
            upstream: (0.0, false),
            source_warning: None,
            source_gap: None,
        })))
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        lock(&self.0)
    }

    /// The tables that are named in the `exclude` rules of this process's configuration.
    pub(crate) fn protected_tables(&self) -> Vec<String> {
        self.notes().protected_tables.clone()
    }

    /// Whether the configured throttle of table reads applies. `millstream set` changes this.
    pub(crate) fn is_throttle_on(&self) -> bool {
        self.notes().is_throttle_on
    }

    pub(crate) fn set_throttle(&self, is_on: bool) {
        self.notes().is_throttle_on = is_on;
    }

    /// The layout settings with which this process was started.
    pub(crate) fn layout_settings(&self) -> String {
        self.notes().layout_settings.clone()
    }

    /// The setting `log_values`.
    fn logs_values(&self) -> bool {
        self.notes().logs_values
    }

    /// The maximum number of tables with per-table metrics (`http.table_metrics`).
    pub(crate) fn table_metrics(&self) -> usize {
        self.notes().table_metrics
    }

    /// The run's phase, ignoring outages and pauses.
    pub(crate) fn phase(&self) -> Phase {
        self.notes().overview.state
    }

    pub(crate) fn enter(&self, phase: Phase, doing: Option<String>) {
        let overview = &mut self.notes().overview;
        overview.state = phase;
        overview.doing = doing;
    }

    /// Records the current startup step.
    pub(crate) fn starting(&self, step: impl Into<String>) {
        self.enter(Phase::Starting, Some(step.into()));
    }

    /// Records that a server has been unavailable for `lasted`.
    pub(crate) fn report_outage(&self, side: Side, lasted: Duration, reason: &str) {
        self.outage(side, lasted, reason, Fix::of_reply(reason));
    }

    /// The same for an error whose kind is known.
    pub(crate) fn outage(&self, side: Side, lasted: Duration, reason: &str, fix: Fix) {
        let now = Time::now();
        let is_new = self.notes().link(side).is_some_and(|link| link.state != LinkState::Away);
        if is_new {
            let what = format!("{} is unavailable", side.name());
            let cause = reason.strip_prefix(&format!("{what}: ")).unwrap_or(reason);
            self.record(Notice::new(NoticeKind::Error, what).because(cause));
        }

        if let Some(link) = self.notes().link(side) {
            link.report_outage(Time(now.0 - lasted.as_secs_f64()), reason, fix);
        }
        self.notes().doubted = Some(Instant::now());
        self.report(side, now);
    }

    /// Sets the replication delay of a source that is a replica. If its replication has stalled, the source counts as
    /// unavailable even though it responds.
    pub(crate) fn set_upstream(&self, delay: f64, stall: Option<&str>) {
        self.notes().upstream = (delay, stall.is_some());
        if let Some(stall) = stall {
            self.report_outage(Side::Source, Duration::ZERO, stall);
        }
    }

    /// Sets the `warning` about a source that gets no changes, and the `gap` if they go to a host that the pipeline
    /// cannot move to.
    pub(crate) fn set_source_notices(&self, warning: Option<String>, gap: Option<Gap>) {
        let known = self.source_gap();
        if let Some(gap) = gap.as_ref().filter(|_| known.is_none()) {
            tracing::warn!(reason = gap.reason, "changes are missing; `millstream status -c FILE` shows the fix");
        }

        let mut notes = self.notes();
        notes.source_warning = warning;
        notes.source_gap = gap;
    }

    pub(crate) fn source_host(&self) -> Option<SourceHost> {
        self.notes().overview.source_host.clone()
    }

    pub(crate) fn set_source_host(&self, host: SourceHost) {
        self.notes().overview.source_host = Some(host);
    }

    pub(crate) fn source_gap(&self) -> Option<Gap> {
        self.notes().source_gap.clone()
    }

    pub(crate) fn is_source_stalled(&self) -> bool {
        self.notes().upstream.1
    }

    /// See [`Pulse::writer`].
    pub(crate) fn writer(&self) -> Option<u32> {
        self.notes().pulse.writer
    }

    pub(crate) fn connected(&self, side: Side) {
        // A start loads nothing, so it also succeeds while Doris still rejects loads.
        if side == Side::Source && self.is_source_stalled() || side == Side::Doris && self.is_retrying_doris() {
            return;
        }
        let outage = self.notes().link(side).and_then(|link| link.connected(Time::now()));
        if let Some(seconds) = outage {
            tracing::info!(away_seconds = rounded(seconds), "{} is available again", side.name());
            let text = format!("{} is available again after {}", side.name(), span(seconds));
            self.record(Notice::new(NoticeKind::Recovery, text));
        }
    }

    /// Resets a connected server to "unknown", because no requests are being sent to it.
    pub(crate) fn not_asked(&self, side: Side) {
        if let Some(link) = self.notes().link(side).filter(|link| link.state == LinkState::Connected) {
            *link = Link::default();
        }
    }

    fn report(&self, side: Side, now: Time) {
        let due = self.notes().link(side).and_then(|link| link.report(now).zip(link.reason.clone()));
        if let Some((seconds, reason)) = due {
            tracing::warn!(seconds = rounded(seconds), reason, "{} is unavailable; retrying", side.name());
        }
    }

    /// Stores the main loop's status report. Returns what is paused, and by how many seconds the source's clock is
    /// ahead.
    pub(crate) fn pulse(&self, mut pulse: Pulse) -> (Paused, f64) {
        let mut notes = self.notes();
        if let (Some(now), Some(before)) = (&mut pulse.committed, notes.pulse.committed.take()) {
            now.position = now.position.take().or(before.position);
        }
        notes.pulse = Pulse {
            visible: pulse.visible.or(notes.pulse.visible),
            writer: pulse.writer.or(notes.pulse.writer),
            ..pulse
        };
        notes.pulsed = Instant::now();
        notes.overview.paused = notes.overview.paused.at(Time::now());
        (notes.overview.paused, notes.log.clock_ahead)
    }

    /// Records that replication was interrupted, for example before a retry. Keeps the counters and resets snapshot
    /// progress.
    pub(crate) fn interrupted(&self, counters: Counters) {
        let mut notes = self.notes();
        notes.pulse.caught_up = false;
        notes.pulse.blocked = false;
        notes.pulse.counters = counters;
        notes.snapshots = Snapshots::default();
        notes.doubted = Some(Instant::now());
    }

    /// Stops counting transactions and changes, because a restart reads them again.
    pub(crate) fn begin_rereading(&self, counters: Counters) {
        self.notes().rereading.begin(counters);
    }

    pub(crate) fn end_rereading(&self, counters: Counters) {
        let mut notes = self.notes();
        notes.pulse.counters = counters;
        notes.rereading.end(counters);
    }

    pub(crate) fn set_ownership(&self, ownership: Ownership) {
        self.notes().overview.ownership = ownership;
    }

    /// Discards the main loop's status reports, because this process no longer owns the pipeline.
    pub(crate) fn stand_by(&self) {
        let mut notes = self.notes();
        (notes.pulse, notes.snapshots, notes.overview.paused, notes.overview.last_commit) = Default::default();
        (notes.upstream, notes.proofs, notes.doris_restart, notes.rereading) = Default::default();
        notes.pause_is = PauseIs::Unread;
        notes.failed_load = None;
        notes.source_warning = None;
        notes.source_gap = None;
        notes.overview.source_host = None;
        notes.overview.state = Phase::Standby;
        notes.overview.doing = None;
        notes.watchdog = Watchdog::default();
        notes.overview.ownership = Ownership { role: Some(Role::Waiting), ..Ownership::default() };
    }

    /// The error with which a standby rejects commands.
    pub(crate) fn refusal(&self) -> Option<String> {
        let Ownership { role, owner, .. } = &self.notes().overview.ownership;
        (*role == Some(Role::Waiting)).then(|| match owner {
            Some(owner) => {
                format!("this process is a standby. The active process is {owner}; run the command on that host")
            }
            None => "this process does not own the pipeline yet. Run `millstream status -c FILE` to see why".to_owned(),
        })
    }

    /// Records the current time as the time of the last commit.
    pub(crate) fn committed(&self) {
        let mut notes = self.notes();
        notes.overview.last_commit = Some(Time::now());
        notes.doubted = None;
        if notes.failed_load.is_none() {
            notes.doris_restart = None;
        }
    }

    /// Records that a target shows all changes that the source had logged at this time.
    pub(crate) fn watermark_proven(&self, probed: Instant) {
        let mut notes = self.notes();
        notes.doubted.take_if(|doubted| probed >= *doubted);
        if notes.failed_load.is_none() {
            notes.doris_restart.take_if(|last| probed >= *last);
        }
    }

    /// Records that a load of `lane` has ended the attempt.
    pub(crate) fn load_failed(&self, lane: TargetNo) {
        self.notes().failed_load = Some((lane, Instant::now()));
    }

    /// Forgets the failed load if `is_over` says so of its lane and its time.
    pub(crate) fn end_failed_load(&self, is_over: impl FnOnce(TargetNo, Instant) -> bool) {
        self.notes().failed_load.take_if(|(lane, failed)| is_over(*lane, *failed));
    }

    /// The time of the last outage or restart, if nothing has been proven since.
    pub(crate) fn doubted(&self) -> Option<Instant> {
        self.notes().doubted
    }

    /// Whether a Doris error has restarted the pipeline, and neither a commit nor a watermark has followed.
    pub(crate) fn is_retrying_doris(&self) -> bool {
        self.notes().doris_restart.is_some()
    }

    pub(crate) fn restarted_by_doris(&self) {
        self.notes().doris_restart = Some(Instant::now());
    }

    /// Changes the pause on a command, and returns the new one.
    pub(crate) fn pause(&self, change: impl FnOnce(Paused) -> Paused) -> Paused {
        let mut notes = self.notes();
        notes.overview.paused = change(notes.overview.paused.at(Time::now()));
        notes.pause_is = PauseIs::Unsaved;
        notes.overview.paused
    }

    /// Continues the pause of an earlier process, unless this one already knows its own. Returns whether it has.
    pub(crate) fn restore_pause(&self, stored: Paused) -> bool {
        let mut notes = self.notes();
        if notes.pause_is != PauseIs::Unread {
            return false;
        }

        notes.overview.paused = stored.at(Time::now());
        notes.pause_is = PauseIs::Saved;
        notes.overview.paused.is_any()
    }

    /// Returns the pause if a command has changed it, and counts it as saved.
    pub(crate) fn take_unsaved_pause(&self) -> Option<Paused> {
        let mut notes = self.notes();
        if notes.pause_is != PauseIs::Unsaved {
            return None;
        }

        notes.pause_is = PauseIs::Saved;
        Some(notes.overview.paused)
    }

    pub(crate) fn set_tables(&self, tables: Tables) {
        self.notes().detail = tables;
    }

    pub(crate) fn source_log<T>(&self, act: impl FnOnce(&mut SourceLog) -> T) -> T {
        act(&mut self.notes().log)
    }

    pub(crate) fn snapshots<T>(&self, act: impl FnOnce(&mut Snapshots) -> T) -> T {
        act(&mut self.notes().snapshots)
    }

    pub(crate) fn proofs<T>(&self, act: impl FnOnce(&mut Proofs) -> T) -> T {
        act(&mut self.notes().proofs)
    }

    /// Adds a recent event that happens now.
    pub(crate) fn record(&self, notice: Notice) {
        let mut notes = self.notes();
        let logs_values = notes.logs_values;
        notes.events.add(notice, logs_values, Time::now());
    }

    pub(crate) fn events<T>(&self, act: impl FnOnce(&mut Events) -> T) -> T {
        act(&mut self.notes().events)
    }

    /// Records the result of a background task's attempt, for the log and for `status`.
    pub(crate) fn note(&self, task: Task, result: Result<(), impl ToString>) {
        self.notes().proofs.failures.note(task, result.err().map(|e| e.to_string()), Instant::now());
    }

    /// Why the last attempt of a background task failed.
    pub(crate) fn failure(&self, task: Task) -> Option<String> {
        Some(self.notes().proofs.failures.of(task)?.reason.clone())
    }

    /// See [`Pulse::blocked`].
    pub(crate) fn is_stream_blocked(&self) -> bool {
        self.notes().pulse.blocked
    }

    /// Called periodically by the run's task. Logs ongoing outages and samples the history.
    pub(crate) fn tick(&self, now: Time) {
        self.report(Side::Source, now);
        self.report(Side::Doris, now);
        self.report(Side::Store, now);
        let mut notes = self.notes();
        let elapsed = core::mem::replace(&mut notes.turned, Instant::now()).elapsed().min(LONGEST_TICK);
        let progress = notes.pulse.counters.progress();
        let wait = notes.wait();
        let stall = notes.watchdog.observe(elapsed, progress, wait).then(|| notes.watchdog.stall()).flatten();
        if notes.history.back().is_none_or(|last| (now.0 - last.time).abs() >= SAMPLE_SECONDS) {
            if notes.history.len() >= SAMPLES {
                notes.history.pop_front();
            }
            let sample = Sample {
                time: now.0,
                lag_seconds: notes.lag(now),
                counters: notes.rereading.shown(notes.pulse.counters),
            };
            notes.history.push_back(sample);
        }
        drop(notes);
        if let Some(stall) = stall {
            tracing::warn!("{stall}");
        }
    }

    /// Why a supervisor should restart the process, or a standby take over.
    pub(crate) fn why_dead(&self) -> Option<String> {
        let notes = self.notes();
        if notes.turned.elapsed() >= STALLED {
            return Some("the main loop is not responding".to_owned());
        }
        notes.watchdog.stall().filter(|_| notes.watchdog.has_given_up())
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.why_dead().is_none()
    }

    pub(crate) fn history(&self) -> Vec<Sample> {
        self.notes().history.iter().copied().collect()
    }

    /// The estimated bytes that the snapshots have left to read or, without any, the stream.
    pub(crate) fn unread_bytes(&self) -> Option<u64> {
        let notes = self.notes();
        if notes.snapshots.is_empty() {
            notes.log.bytes_behind(notes.pulse.read.as_ref()?)
        } else {
            notes.snapshots.unread_bytes()
        }
    }

    /// The overview without the per-table details and the disk usage.
    pub(crate) fn summary(&self) -> Overview {
        let notes = self.notes();
        let lag_seconds = notes.lag(Time::now());
        let behind = || notes.log.bytes_behind(notes.pulse.committed.as_ref()?.position.as_ref()?);
        let paused = notes.overview.paused.at(Time::now());
        let state = match notes.overview.state {
            Phase::Starting | Phase::Running | Phase::Standby if !notes.overview.outages().is_empty() => Phase::Waiting,
            Phase::Running if paused.stream => Phase::Paused,
            state => state,
        };

        let source_delay_seconds = notes.upstream.0.max(notes.pulse.transit);
        let own_lag = notes.stream_lag(Time::now()).map_or(0.0, |lag| lag - source_delay_seconds);
        let unread_bytes = notes.pulse.read.as_ref().and_then(|read| notes.log.bytes_behind(read));
        let backlog = Backlog { unread_bytes, unsent_bytes: notes.pulse.unsent_bytes };
        Overview {
            state,
            paused,
            doing: notes.watchdog.stall().or_else(|| notes.overview.doing.clone()),
            paced: state == Phase::Running && notes.overview.doing.is_some() && notes.watchdog.stall().is_none(),
            lag_seconds,
            source_delay_seconds,
            backlog: (state == Phase::Running && !notes.pulse.keeps_up && backlog.is_notable(own_lag))
                .then_some(backlog),
            backlog_bytes: if notes.stream_lag(Time::now()) == Some(0.0) { Some(0) } else { behind() },
            log_retention_seconds: notes.log.retention_seconds,
            snapshot: notes.snapshots.progress(),
            counters: notes.rereading.shown(notes.pulse.counters),
            ..notes.overview.clone()
        }
    }

    /// The full overview, with the last reported table states.
    pub(crate) fn overview(&self) -> Overview {
        // The summary comes first: once it says "running", the targets are known.
        let summary = self.summary();
        let ((mut detail, unproven), committed, dir) = {
            let notes = self.notes();
            (notes.judged_tables(), notes.pulse.committed.clone(), notes.state_dir.clone())
        };
        if let Some(committed) = committed {
            detail.durable = committed.passed.to_string();
        }
        if !self.logs_values() {
            detail.hide_keys();
        }
        let disk = Disk::of(&dir);
        // During an outage, no setting helps.
        detail.bottleneck.take_if(|_| summary.state != Phase::Running || !summary.outages().is_empty());
        let events = self.notes().events.list().to_vec();
        Overview { detail, disk, unproven, events, ..summary }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ticks the board once a second. If `wait` is `Some`, the main loop's report is simulated before each tick.
    async fn pass(board: &Board, seconds: u32, wait: Option<Option<Wait>>) {
        for _ in 0..seconds {
            tokio::time::sleep(Duration::from_secs(1)).await;
            if let Some(wait) = wait {
                board.pulse(Pulse { wait, ..Pulse::default() });
            }
            board.tick(Time::now());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn restarts_are_one_outage_until_a_commit_or_a_later_watermark() {
        let proofs: [fn(&Board); 2] = [Board::committed, |board| board.watermark_proven(Instant::now())];
        for prove in proofs {
            let board = Board::named("p", true, PathBuf::new());
            let earlier = Instant::now();
            tokio::time::sleep(Duration::from_secs(1)).await;
            board.restarted_by_doris();
            board.report_outage(Side::Doris, Duration::ZERO, "denied");
            board.enter(Phase::Running, None);
            board.watermark_proven(earlier);
            board.connected(Side::Doris);
            assert_eq!((board.overview().state, board.overview().unproven), (Phase::Waiting, true));
            prove(&board);
            board.connected(Side::Doris);
            assert_eq!((board.overview().state, board.overview().unproven), (Phase::Running, false));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_run_without_progress_is_not_alive_unless_it_is_idle_or_a_server_is_unreachable() {
        let commit = Some(Wait::Short("a commit"));
        for (wait, unreachable, dead) in [
            (Some(commit), false, Some("waiting for a commit")),
            (None, false, Some("waiting for a request to the source or to Doris")),
            (Some(None), false, None),
            (Some(commit), true, None),
        ] {
            let board = Board::named("p", true, PathBuf::new());
            board.enter(Phase::Running, None);
            if unreachable {
                board.report_outage(Side::Doris, Duration::ZERO, "refused");
            }
            pass(&board, 120, wait).await;
            assert_eq!((board.is_alive(), board.summary().doing.is_some()), (true, dead.is_some()));
            pass(&board, 500, wait).await;
            assert_eq!(board.why_dead().as_deref().and_then(|why| Some(why.split_once(": ")?.1)), dead);
        }
    }
}
