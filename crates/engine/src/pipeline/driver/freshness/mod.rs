//! Tracks each target's watermark, the point in the source up to which its visible table is current.
//!
//! The monitor probes the source. A probe becomes a target's watermark when the stream has passed it, the target's loads
//! up to there are visible ([`progress`]), and Doris has then shown that the table is intact ([`confirm`]). The target's
//! health ([`evidence`]), `millstream wait` ([`wait`]) and the table `ms_freshness` ([`publish`]) all come from it.

mod confirm;
mod evidence;
mod progress;
mod publish;
mod slow_versions;
mod versions;
mod wait;

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::parking::catch_up::CatchUp;
use crate::checkpoint::{DynStore, MetadataKey, RemovalCause};
use crate::config::fallback::is_fallback;
use crate::config::shadows::is_work_table;
use crate::delivery::TargetNo;
use crate::dispatch::Dispatcher;
use crate::error::RunError;
use crate::pipeline::driver::lifecycle::Background;
use crate::pipeline::driver::loads::deliver::CommitState;
use crate::pipeline::driver::report::Reporter;
use crate::pipeline::driver::stream::foreign_keys::ForeignKeyReader;
use crate::pipeline::driver::{Core, Driver};
use crate::pipeline::process::session::RunContext;
use crate::pipeline::tables::add_table::TablePreparer;
use crate::sink::Sink;
use crate::source::monitor::Monitor;
use crate::source::throttle::ReadThrottle;
use crate::status::verdict::{Activity, TargetName};
use crate::status::watermark::Watermarks;
use crate::topology::BEING_REMOVED;
use crate::verify::Verifier;
use progress::{Hold, Progress, Stages, View};

/// The shortest and the longest interval between updates of all targets. It grows with their number.
const REFRESH: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(5));
/// The interval between checks of the Doris tables, and between writes of `ms_freshness`.
const INTERVAL: Duration = Duration::from_secs(10);
/// How long the end of a run waits for a source that gives no watermark.
const FIRST_TIMEOUT: Duration = Duration::from_secs(5);

const NOT_READ: &str = "the binlog has not been read that far";
const NOT_VISIBLE: &str = "its last changes are not visible yet";
const NOT_CHECKED: &str = "its table in Doris has not been checked yet";
const NOT_LISTED: &str = "Doris has not listed its partitions yet, which would show a restore or a truncation";

fn is_due(last: Option<Instant>, interval: Duration, now: Instant) -> bool {
    last.is_none_or(|last| now.saturating_duration_since(last) >= interval)
}

#[derive(Default)]
pub(super) struct WatermarkTracker {
    pub(super) marks: Watermarks,
    targets: BTreeMap<TargetName, Progress>,
    refreshed: Option<Instant>,
    /// The topology's revision, if the pipeline was idle at the last refresh and no target was held.
    idle_revision: Option<u64>,
    /// When a bounded run began to wait for its first watermark.
    awaited_since: Option<Instant>,
    checks: confirm::Checks,
    pub(super) versions: versions::VersionChecks,
    positions: wait::Positions,
    publisher: publish::Publisher,
}

impl WatermarkTracker {
    /// Records which probes the stream has now reached. Call this between transactions, after the stream's table events
    /// are applied.
    pub(super) fn pass(&mut self, dispatcher: &Dispatcher) {
        let merge = dispatcher.merge();
        let cascades = dispatcher.cascades();
        if let Some(position) =
            merge.position().filter(|_| !dispatcher.statement_awaits_commits() && !cascades.is_waiting())
        {
            self.marks.pass(position, merge.processed(), dispatcher.activity().origin_time, cascades.now());
        }
    }

    /// Whether a run that has reached its goal still waits for a watermark. With nothing to load, it would otherwise end
    /// before its first probe, and leave `ms_freshness` as it was.
    pub(super) fn awaits_first(&mut self, now: Instant) -> bool {
        !self.marks.has_passed_any() && !is_due(Some(*self.awaited_since.get_or_insert(now)), FIRST_TIMEOUT, now)
    }

    /// Reads which unlogged transactions the user has accepted.
    pub(super) fn read_accepted(&mut self, store: &DynStore<'_>) -> Result<(), RunError> {
        let accepted: Vec<String> = store.metadata(MetadataKey::Accepted)?.unwrap_or_default();
        accepted.iter().filter_map(|text| text.parse().ok()).for_each(|set| self.marks.accept(&set));
        Ok(())
    }

    /// Why the last write of `ms_freshness` failed.
    pub(super) fn problem(&self) -> Option<String> {
        self.publisher.problem.clone()
    }
}

/// The tracker with the parts of the main loop that it observes. It does not change a table, the stream or the state.
pub(super) struct Tracking<'d> {
    watermarks: &'d mut WatermarkTracker,
    sink: &'d mut Sink,
    store: &'d mut DynStore<'d>,
    reporter: &'d mut Reporter,
    dispatcher: &'d Dispatcher,
    preparer: &'d TablePreparer,
    session: &'d RunContext,
    monitor: &'d Monitor,
    commits: &'d CommitState,
    background: &'d Background,
    verifier: &'d Verifier,
    throttle: &'d ReadThrottle,
    catch_up: &'d CatchUp,
    foreign_keys: &'d ForeignKeyReader,
}

impl<'d> Tracking<'d> {
    pub(super) fn of(driver: &'d mut Driver<'_>) -> Self {
        let Driver { core: Core { sink, reporter, dispatcher, preparer, session, .. }, watermarks, monitor, .. } =
            driver;
        let commits = &driver.core.commits;
        let background = &driver.core.background;
        let verifier = &driver.core.verifier;
        let throttle = &driver.throttle;
        Self {
            watermarks,
            sink,
            reporter,
            dispatcher,
            preparer,
            session,
            monitor,
            commits,
            background,
            verifier,
            throttle,
            store: driver.core.store,
            catch_up: &driver.catch_up,
            foreign_keys: &driver.cascades.reader,
        }
    }

    /// Does what is due. Returns the targets to quarantine, each with the damage that was found in Doris.
    pub(super) fn tick(&mut self, now: Instant, is_ending: bool) -> Vec<(TargetNo, String)> {
        let interval = Duration::from_millis(self.watermarks.targets.len() as u64).clamp(REFRESH.0, REFRESH.1);
        if self.collect_check() || is_due(self.watermarks.refreshed, interval, now) {
            self.update_watermarks(now);
        }
        self.take_damaged(is_ending)
    }

    /// Brings all watermarks up to date, passes them on, and starts the check of the Doris tables if it is due.
    pub(super) fn update_watermarks(&mut self, now: Instant) {
        self.collect_check();
        self.refresh_watermarks(now);
        self.check_if_due(now);
        self.ask_slow_if_due(now);
        self.report_evidence(now);
        self.publish_if_due(now);
    }

    fn refresh_watermarks(&mut self, now: Instant) {
        let tracker = &mut self.watermarks;
        // A table may have been emptied unnoticed, if the last refresh was long ago.
        if is_due(tracker.refreshed.replace(now), INTERVAL, now) {
            tracker.targets.values_mut().for_each(|progress| progress.complete = Stages::default());
        }

        // In an idle pipeline, only a table event or damage in Doris can add or hold a target.
        let dispatcher = self.dispatcher;
        let is_idle = dispatcher.is_live() && dispatcher.delivery().is_at_rest() && !dispatcher.outputs().has_emitted();
        let revision = Some(dispatcher.topology().revision()).filter(|_| is_idle && !tracker.checks.has_damage());
        if revision.is_none() || revision != tracker.idle_revision {
            self.list_targets();
        }

        let tracker = &mut self.watermarks;
        let view = View { dispatcher, sink: self.sink, committed: &self.reporter.freshness };
        let now = Instant::now();
        tracker.idle_revision = revision;
        for progress in tracker.targets.values_mut() {
            progress.advance(view, &tracker.marks, now);
            tracker.idle_revision.take_if(|_| progress.hold.is_some());
        }
    }

    /// Finds the present targets, and what holds each of them.
    fn list_targets(&mut self) {
        let Self { watermarks: tracker, dispatcher, sink, reporter, preparer, .. } = self;
        let view = View { dispatcher, sink, committed: &reporter.freshness };
        let topology = dispatcher.topology();
        let mut before = core::mem::take(&mut tracker.targets);

        for (name, source) in topology.sources().filter(|(name, _)| !topology.is_shadow(name)) {
            let captured = topology.targets_of(source).map(|(no, to)| {
                (
                    Some(no),
                    to.name.clone(),
                    tracker.checks.hold(to.feed().unwrap_or(no)).or_else(|| view.hold(no, name, source, to)),
                )
            });
            let routes = (!source.is_captured())
                .then(|| preparer.config.routes.targets(&name.database, &name.table, preparer.case));
            let hold = Some(Hold {
                why: "its source table is not replicated at present",
                is_incomplete: source.renewal.is_none() || topology.request(name).truncate,
                is_frozen: true,
                activity: if source.is_refused() { Activity::Stopped } else { Activity::Streaming },
            });
            let planned = routes.iter().flatten().map(|to| {
                let mut owned = source.renewal.iter().flat_map(|renewal| &renewal.targets);
                let history = owned.find(|sink| is_fallback(&to.name, sink) && topology.has_fallback(name, sink));
                (None, history.cloned().unwrap_or_else(|| to.name.clone()), hold)
            });
            for (no, table, hold) in captured.chain(planned) {
                let key = (table, name.clone());
                let feed = no.and_then(|no| topology.destination(no).ok()?.feed());
                let progress = Progress { no, feed, hold, ..before.remove(&key).unwrap_or_default() };
                tracker.targets.insert(key, progress);
            }
        }
        for (_, removal) in topology.removals().filter(|(_, removal)| !is_work_table(&removal.table)) {
            let is_incomplete = removal.cause != RemovalCause::Dropped;
            let hold = Some(Hold { why: BEING_REMOVED, is_incomplete, is_frozen: true, activity: Activity::Streaming });
            let key = (removal.table.clone(), removal.source.clone());
            tracker.targets.insert(key, Progress { hold, ..Progress::default() });
        }
    }
}
