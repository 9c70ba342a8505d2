//! Restarts the pipeline so that quarantined targets can resume by replaying the binlog. The replay delays other
//! tables, so it runs in time slices of limited length.

use std::time::Duration;

use tokio::time::Instant;

use super::{Driver, StopCondition};
use crate::checkpoint::MetadataKey;
use crate::checkpoint::resume::ResumeRequest;
use crate::config::selection::Selected;
use crate::config::selection::select;
use crate::control::retry::add_request;
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::pipeline::clock::unix_seconds;
use crate::reason::StopReason;
use crate::status::Time;
use crate::topology::{Cause, Destination, Failure, TableEvent};

/// How long a restart waits for the last epoch to commit. If it takes longer, recovery at startup finishes it.
const FLUSH_TIME: Duration = Duration::from_secs(10);
/// An automatic replay starts only while the lag is below `CURRENT` seconds, or once it is overdue by `MAX_WAIT`
/// seconds.
const CURRENT: f64 = 10.0;
const MAX_WAIT: u64 = 1800;

pub(super) struct Replay {
    began: Instant,
    /// The Unix time from which the stored resume request is due, if there is one.
    pub(super) requested: Option<u64>,
    /// When the main loop began to shut down for a restart.
    pub(super) restarting: Option<Instant>,
}

impl Replay {
    pub(super) const fn new(began: Instant) -> Self {
        Self { began, requested: None, restarting: None }
    }

    /// Reads the stored resume request. A new process retries every resumable target, because the configuration may
    /// have been corrected.
    pub(super) fn start(driver: &mut Driver<'_>) -> Result<(), RunError> {
        if !core::mem::replace(&mut driver.session.has_retried, true) {
            let topology = driver.dispatcher.topology();
            let targets =
                topology.all_resumable().map(|stop| stop.target).filter(|no| topology.resumes_at_start(*no)).collect();
            add_request(driver.store, ResumeRequest { targets, ..ResumeRequest::default() })?;
        }
        driver.replay.requested =
            driver.store.metadata::<ResumeRequest>(MetadataKey::Resume)?.map(|request| request.not_before);
        Self::tick(driver, Instant::now())
    }

    pub(super) fn tick(driver: &mut Driver<'_>, now: Instant) -> Result<(), RunError> {
        if let Some(since) = driver.replay.restarting {
            let is_overdue = now.duration_since(since) > FLUSH_TIME && !driver.dispatcher.is_inside();
            return if is_overdue && !Self::postpone(driver) { Self::restart(driver) } else { Ok(()) };
        }
        let restarts = match driver.dispatcher.replay_head() {
            _ if driver.ending => false,
            Some(_) if driver.dispatcher.is_replaying() => Self::is_slice_over(driver, now),
            Some(head) => {
                if driver.reporter.freshness.committed().passed.is_superset(&head.offset) {
                    driver.store.end_replay(driver.era)?;
                    driver.dispatcher.set_replay_head(None);
                    tracing::info!("the replay for resumed targets has ended");
                }
                false
            }
            // A restart would discard the rows of full table scans.
            None => {
                driver.chunks.in_one_piece.count() == 0 && (Self::is_due(driver)? || Self::switches_to_gtids(driver))
            }
        };
        if restarts {
            (driver.ending, driver.replay.restarting) = (true, Some(now));
        }
        Ok(())
    }

    /// Whether to restart so that startup converts the stored positions to GTIDs.
    fn switches_to_gtids(driver: &mut Driver<'_>) -> bool {
        driver.session.gtid_switch.is_offered
            && driver.dispatcher.merge().judged().place().is_some()
            && driver.read_as_of().is_some_and(|as_of| Time::now().since(as_of) < CURRENT)
            && driver.sink.unpublished().is_empty()
            && driver.dispatcher.topology().all_resumable().next().is_none()
            && driver.session.gtid_switch.attempt()
    }

    fn is_due(driver: &mut Driver<'_>) -> Result<bool, RunError> {
        let (topology, now) = (driver.dispatcher.topology(), unix_seconds());
        if driver.replay.requested.is_some_and(|due| now < due) || driver.reporter.paused().stream {
            return Ok(false);
        }
        // Do not restart while committed loads are not visible yet. Startup may wait for them, and block all tables
        // meanwhile.
        if !driver.sink.unpublished().is_empty() {
            return Ok(false);
        }
        let is_current = driver.read_as_of().is_some_and(|as_of| Time::now().since(as_of) < CURRENT);
        let mut request = ResumeRequest::default();
        for stop in topology.due_replays(if is_current { now } else { now.saturating_sub(MAX_WAIT) }) {
            // Before the next time slice of the replay, the other tables run for as long as the last slice took.
            if stop.slice.is_some_and(|length| driver.replay.began.elapsed() < length) {
                continue;
            }
            // A table has only one current schema, so its targets must replay a DDL statement together.
            request.targets.extend(topology.resumable_of(topology.source_of(stop.target)?).map(|stop| stop.target));
            request.max_delay = request.max_delay.max(stop.slice);
        }
        Ok(add_request(driver.store, request)? || driver.replay.requested.is_some())
    }

    /// Extends the current time slice of the replay to `max_delay`. Returns `false` if none of these tables is
    /// replaying.
    pub(super) fn extend(driver: &mut Driver<'_>, tables: &[String], max_delay: Duration) -> Result<bool, RunError> {
        let topology = driver.dispatcher.topology();
        let names = Vec::from_iter(
            Self::targets(driver).into_iter().filter_map(|no| Some(topology.source_of(no).ok()?.to_string())),
        );
        let (selected, _) =
            select(tables, &Vec::from_iter(names.iter().map(|name| [name.as_str()])), driver.preparer.case);
        let is_selected = selected.iter().any(|how| matches!(how, Selected::ByName | Selected::ByPattern));
        let Some(mut head) = driver.dispatcher.replay_head().filter(|_| is_selected).cloned() else {
            return Ok(false);
        };
        head.max_delay = head.max_delay.max(max_delay);
        driver.store.set_metadata(MetadataKey::ReplayHead, &head)?;
        driver.dispatcher.set_replay_head(Some(head));
        Ok(true)
    }

    /// The resumed targets that are still replaying.
    fn targets(driver: &Driver<'_>) -> Vec<TargetNo> {
        let head = driver.dispatcher.replay_head().filter(|_| driver.dispatcher.is_replaying());
        head.into_iter()
            .flat_map(|head| &head.targets)
            .copied()
            .filter(|no| driver.dispatcher.numbered(*no).is_some())
            .collect()
    }

    /// Whether all of these targets can be quarantined now and resume from the binlog later.
    fn may_pause(driver: &Driver<'_>, targets: &[TargetNo]) -> bool {
        let topology = driver.dispatcher.topology();
        topology.may_quarantine(targets, Cause::Decision)
            && !targets.iter().any(|no| topology.destination(*no).is_ok_and(Destination::is_changing))
    }

    fn is_slice_over(driver: &Driver<'_>, now: Instant) -> bool {
        let (targets, dispatcher) = (Self::targets(driver), &driver.dispatcher);
        targets.is_empty()
            || dispatcher.replay_head().is_some_and(|head| now.duration_since(driver.replay.began) >= head.max_delay)
                // A time slice never ends before its first transaction, so that the replay always makes progress.
                && dispatcher.activity().times().is_some()
                && matches!(driver.goal, StopCondition::None)
                && dispatcher.targets().count() > targets.len()
                && !dispatcher.is_held()
                && Self::may_pause(driver, &targets)
    }

    /// Whether a replay is running or due. A run with a stop condition waits for it.
    pub(super) fn is_pending(driver: &Driver<'_>) -> bool {
        driver.dispatcher.replay_head().is_some() || driver.replay.requested == Some(0)
    }

    /// Cancels the restart for a new replay if a load has meanwhile failed to become visible. The request stays stored.
    pub(super) fn postpone(driver: &mut Driver<'_>) -> bool {
        let is_stopping = *driver.stop.borrow() || driver.stopped.is_some();
        let postpones = driver.replay.restarting.is_some()
            && !is_stopping
            && driver.dispatcher.replay_head().is_none()
            && !driver.sink.unpublished().is_empty();
        if postpones {
            (driver.ending, driver.replay.restarting) = (false, None);
        }
        postpones
    }

    /// If the main loop is ending to start or pause a replay, returns the error that triggers the restart.
    pub(super) fn restart(driver: &mut Driver<'_>) -> Result<(), RunError> {
        if driver.replay.restarting.is_none() || *driver.stop.borrow() || driver.stopped.is_some() {
            return Ok(());
        }
        let length = driver.dispatcher.replay_head().map(|head| head.max_delay).unwrap_or_default();
        for no in Some(Self::targets(driver)).filter(|targets| Self::may_pause(driver, targets)).unwrap_or_default() {
            let Some(target) = driver.dispatcher.numbered(no) else { continue };
            let (text, cause) = match driver.commits.why_stuck(target) {
                Some(text) => (text, Cause::Rejection),
                None => (
                    format!("the replay for {} is paused, so that the other tables can catch up", target.name()),
                    Cause::SliceEnded(length),
                ),
            };
            driver.lifecycle().apply(TableEvent::Failed(no, Failure { why: StopReason::LoadRefused, text, cause }))?;
        }
        driver.session.is_planned_restart = true;
        Err(RunError::away("the stream is moving for a replay"))
    }
}
