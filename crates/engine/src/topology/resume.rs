//! Stores the positions from which quarantined targets can resume, and parks their tables there when they do.

use super::{Context, DestinationState, TargetFailure, Topology};
use crate::checkpoint::RetryPhase;
use crate::checkpoint::parking::Parking;
use crate::checkpoint::resume::{ResumePoint, Resuming, Stop};
use crate::checkpoint::{Doubt, DoubtCause, Step, TableUpdate};
use crate::delivery::{TargetNo, TargetState};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::notice::NoticeKind;
use crate::reason::StopReason;

/// The maximum number of loads with an unknown outcome in a resume point. Loads are committed in order, so later ones
/// are rarely in Doris.
const MAX_LOADS: usize = 64;

impl Topology {
    /// The resume point and related details of a target's current quarantine.
    pub(crate) fn stop_of(&self, no: TargetNo) -> Option<&Stop> {
        self.destination(no).ok()?.quarantine()?;
        self.source(self.source_of(no).ok()?).ok()?.notes.stop(no)
    }

    /// The quarantine record, if the target can resume from the binlog.
    pub(crate) fn resumable(&self, no: TargetNo) -> Option<&Stop> {
        self.stop_of(no).filter(|stop| stop.resuming.is_possible())
    }

    pub(crate) fn all_resumable(&self) -> impl Iterator<Item = &Stop> {
        self.sources.values().flat_map(|source| source.notes.stops()).filter_map(|stop| self.resumable(stop.target))
    }

    /// The tables that have or had a quarantined target.
    pub(crate) fn quarantined_sources(&self) -> impl Iterator<Item = &QualifiedName> {
        self.sources.iter().filter(|(_, source)| source.notes.stops().next().is_some()).map(|(name, _)| name)
    }

    pub(crate) fn resumable_of(&self, table: &QualifiedName) -> impl Iterator<Item = &Stop> + use<'_> {
        self.sources.get(table).into_iter().flat_map(|source| &source.targets).filter_map(|no| self.resumable(*no))
    }

    /// The targets whose automatic replay is due at `now`.
    pub(crate) fn due_replays(&self, now: u64) -> impl Iterator<Item = &Stop> {
        let retried =
            self.retry_times.iter().filter(move |(_, due)| **due <= now).filter_map(|(no, _)| self.resumable(*no));
        retried.chain(self.pending.iter().filter_map(|name| self.replay_before_rebuild(name)))
    }

    /// A quarantined target that gets one more replay before a resync, which could not read its missing changes.
    pub(super) fn replay_before_rebuild(&self, name: &QualifiedName) -> Option<&Stop> {
        let request = self.request(name);
        if !request.is_any() || request.truncate || request.discard {
            return None;
        }
        self.resumable_of(name).find(|stop| !stop.is_after_request && !self.is_reproducible(stop.target))
    }

    /// Whether a new process tries to resume a quarantined target at once.
    pub(crate) fn resumes_at_start(&self, no: TargetNo) -> bool {
        self.resumable(no).is_some_and(|stop| self.policy.retries || stop.is_paused || stop.point.definition.is_some())
    }

    /// Why a target that fails now could not resume from the binlog.
    fn resume_obstacle(
        &self,
        no: TargetNo,
        failure: &TargetFailure,
        point: Option<&ResumePoint>,
    ) -> Result<Option<&'static str>, RunError> {
        Ok(match failure.why {
            StopReason::TargetChanged => Some("its table or one of its columns was changed or dropped"),
            StopReason::LogPurged => Some("the source no longer has those binlogs"),
            StopReason::LoadRefused | StopReason::ValueRefused => self.unusable_point(no, point)?,
            _ => Some("it would stop again at the same change"),
        })
    }

    /// Why a target could not resume from `point`, whatever stops it now.
    fn unusable_point(&self, no: TargetNo, point: Option<&ResumePoint>) -> Result<Option<&'static str>, RunError> {
        let destination = self.destination(no)?;
        let is_scanned = self.source(self.source_of(no)?)?.is_scanned();

        let gets_every_change =
            |point: &ResumePoint| destination.mode.is_history() && point.progress.state.may_hold_more;

        Ok(match point {
            _ if destination.is_changing() => Some("it stopped during a rebuild, a resync or a schema change"),
            Some(point) if is_scanned && point.progress.state.done.is_empty() && !gets_every_change(point) => {
                Some("it stopped during a full table scan")
            }
            Some(_) if !destination.is_atomic(&self.policy) => None,
            _ => Some("its exact position is not known"),
        })
    }

    /// Whether a target that fails now would resume without a person.
    pub(crate) fn resumes_automatically(
        &self,
        no: TargetNo,
        failure: &TargetFailure,
        point: Option<&ResumePoint>,
    ) -> Result<bool, RunError> {
        Ok(failure.why == StopReason::LoadRefused
            && self.policy.first_retry.is_some()
            && self.resume_obstacle(no, failure, point)?.is_none())
    }

    /// Records the resume point of a target that is about to be quarantined.
    pub(super) fn note_stop(
        &mut self,
        no: TargetNo,
        failure: &TargetFailure,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        let name = self.source_of(no)?.clone();
        let point = (context.resume_point)(no);
        let source = self.source(&name)?;
        let obstacle = self.resume_obstacle(no, failure, point.as_ref())?;

        let mut point = point.unwrap_or_default();
        if self.unusable_point(no, Some(&point))?.is_some() {
            point.definition = None;
        }
        if let Some(parking) = &source.notes.parked {
            point.xa.clone_from(&parking.xa);
        }
        let last_sequence = point.progress.loads.iter().map(|load| load.seq.1).max().unwrap_or(0);
        point.progress.loads.truncate(if obstacle.is_some() { 0 } else { MAX_LOADS });
        let is_requested = self.request(&name).is_any();

        // After a failed rebuild, users still query the rows of the earlier stop.
        let before = source.notes.stop(no);
        let is_stale = self.destination(no)?.rebuild.as_ref().is_some_and(|rebuild| {
            self.is_rebuilding_after_quarantine(no) || rebuild.since == before.map(|stop| stop.point.progress.offset())
        });
        point.as_of = before.filter(|_| is_stale).and_then(|stop| stop.point.as_of).or(point.as_of);

        let notes = self.target_notes_mut(no)?;
        let earlier = notes.stop.take().filter(|stop| stop.target == no);
        let repeated = earlier.filter(|stop| stop.point.progress.offset() == point.progress.offset());
        // After a restart, the source time of this position may be unknown, so prefer the stored time.
        point.as_of = repeated.as_ref().and_then(|stop| stop.point.as_of).or(point.as_of);

        notes.stop = Some(Stop {
            target: no,
            point,
            resuming: obstacle.map_or(Resuming::Possible, |why| Resuming::Impossible(why.to_owned())),
            last_sequence,
            failures: repeated.map_or(0, |stop| stop.failures.saturating_add(1)),
            missed_cascades: false,
            is_paused: false,
            is_after_request: is_requested,
            schema: None,
        });
        Ok(())
    }

    /// Records which upsert targets an update begins to empty, so that a replay does not take them for emptied in Doris.
    pub(super) fn note_emptied(&mut self, update: &mut TableUpdate) {
        let Some(source) = self.sources.get_mut(&update.name) else { return };

        // The rows of a full table scan have lower numbers than earlier changes, so no number shows their absence.
        let is_scanned = source.is_scanned();
        let empties = |step: &Step| *step == Step::Empty || !is_scanned && matches!(step, Step::Create | Step::Reset);
        for target in update.targets.iter().filter(|target| target.mode.holds_current_rows() && target.state.is_some())
        {
            if target.altering.iter().flat_map(|change| &change.steps).any(empties) {
                let emptied_at = &mut source.notes.target_mut(&target.name).emptied_at;
                emptied_at.retain(|no, _| source.targets.contains(no));
                emptied_at.insert(target.no, self.sequence);
                update.notes.target_mut(&target.name).emptied_at.clone_from(emptied_at);
            }
        }
    }

    fn change_stop(&mut self, no: TargetNo, change: impl FnOnce(&mut Stop)) -> Result<(), RunError> {
        let name = self.source_of(no)?.clone();
        if let Some(stop) = self.source_mut(&name)?.notes.stops_mut().find(|stop| stop.target == no) {
            change(stop);
        }

        let update = self.build_update(&name, [])?;
        self.store_update(update);
        Ok(())
    }

    pub(super) fn cannot_resume(&mut self, no: TargetNo, why: &str) -> Result<(), RunError> {
        if self.resumable(no).is_none() {
            return Ok(());
        }
        tracing::warn!(table = %self.destination(no)?.name, "this target cannot resume from the binlog, because {why}");
        self.change_stop(no, |stop| {
            stop.resuming = Resuming::Impossible(why.to_owned());
            stop.is_paused = false;
        })
    }

    /// Lets a target resume that changed settings have stopped, because those are restored.
    pub(super) fn settings_restored(&mut self, no: TargetNo) -> Result<(), RunError> {
        if self.stop_of(no).is_none_or(|stop| stop.point.definition.is_none()) {
            return Ok(());
        }

        // Cascades are recorded only for targets that can resume.
        let may_lack_cascades = self.destination(no)?.mode.holds_current_rows();
        self.change_stop(no, |stop| {
            stop.resuming = Resuming::Possible;
            stop.missed_cascades |= may_lack_cascades;
        })
    }

    pub(super) fn cascades_missed(&mut self, no: TargetNo) -> Result<(), RunError> {
        if self.resumable(no).is_some() { self.change_stop(no, |stop| stop.missed_cascades = true) } else { Ok(()) }
    }

    pub(super) fn resumed(&mut self, no: TargetNo, state: TargetState, context: &Context<'_>) -> Result<(), RunError> {
        let Some(stop) = self.resumable(no).cloned() else {
            return Err(super::impossible(format_args!("target {} cannot resume", no.0)));
        };

        let attempts = self.retry_of(no).map_or(0, |retry| retry.attempts).saturating_add(1);
        self.set_retry(no, Some((attempts, RetryPhase::Recovered { since: context.now })))?;
        self.destination_mut(no)?.state = DestinationState::Open;

        let name = self.source_of(no)?.clone();
        let text = format!("{} resumes from the binlog", self.destination(no)?.name);
        self.announce(NoticeKind::Recovery, &name, text);

        let is_last = !self.targets_of(self.source(&name)?).any(|(_, destination)| destination.is_quarantined());
        if self.request(&name).is_any() {
            self.target_notes_mut(no)?.resumed_for_resync = Some(no);
        }

        if stop.missed_cascades {
            self.target_notes_mut(no)?.comparison.raise(Doubt::new(DoubtCause::Cascades));
        }

        let notes = &mut self.source_mut(&name)?.notes;
        // Restarts may have advanced the position from which the schema is valid. Move it back to the resume point.
        if let Some(since) = &mut notes.since {
            since.intersect(&stop.point.progress.offset().passed);
        }
        if is_last {
            notes.frozen_columns.clear();
        }

        let cause = "it resumes after a quarantine".to_owned();
        let parking =
            notes.parked.get_or_insert_with(|| Box::new(Parking { as_of: context.now, ..Parking::default() }));
        parking.xa.join(&stop.point.xa.clone().anchored(&stop.point.progress.offset().passed));
        parking.cause = cause;
        parking.as_of = parking.as_of.min(stop.point.as_of.unwrap_or(context.now));

        for own in notes.stops_mut().filter(|own| own.target == no) {
            own.resuming = Resuming::Done;
            own.schema = None;
        }

        let mut update = self.build_update(&name, [(no, Some(state.clone()))])?;
        for target in &mut update.targets {
            target.last = Some(stop.last_sequence).filter(|last| *last > 0);
        }
        self.store_update(update);
        self.attach_targets(&name, vec![(no, state)]);
        Ok(())
    }
}
