//! Rewinds the stream for quarantined targets that resume, and moves it forward again when they stop.
//!
//! The stream restarts at the resumed target's position, as it does for a lagging target after a crash. The other
//! targets skip the changes that they already have.

use std::collections::BTreeMap;

use super::continuity::{Candidate, Continuation, Stored, check};
use super::identify::Known;
use super::layout::Layout;
use super::uncertain::{Content, content};
use super::uncertain::{Verdict, settle};
use crate::checkpoint::DynStore;
use crate::checkpoint::MetadataKey;
use crate::checkpoint::Relocation;
use crate::checkpoint::resume::{ReplayHead, ResumeRequest, Stop};
use crate::delivery::{TargetNo, TargetState, resume};
use crate::error::{RunError, chain};
use crate::offset::{SourceOffset, TargetOffset, XaCheckpoint};
use crate::pipeline::clock::unix_seconds;
use crate::reason::StopReason;
use crate::topology::TableEvent;

/// An upsert target below this compressed size in bytes (about 1 GiB in the source) is rebuilt after
/// `FAILURES_BEFORE_REBUILD` failed replays.
///
/// A rebuild can succeed because the row that Doris rejects may have been corrected in the source since.
const SMALL_TABLE: u64 = 200 << 20;
const FAILURES_BEFORE_REBUILD: u32 = 3;

/// Returns the positions with target `no` added at `state`.
fn rewound(from: &Relocation, no: TargetNo, state: &TargetState, xa: &XaCheckpoint) -> Relocation {
    let mut to = Relocation { notes: BTreeMap::new(), ..from.clone() };
    to.targets.insert(no, state.clone());
    to.stream = resume(&from.stream, &mut to.targets);
    for state in to.targets.values_mut() {
        state.ahead.get_or_insert_with(|| to.stream.clone());
    }
    let mut read_from = to.stream.passed.clone();
    from.xa.read_from.iter().chain(&xa.read_from).for_each(|earlier| read_from.intersect(earlier));
    to.xa.read_from = Some(read_from).filter(|from| !from.is_superset(&to.stream.passed));
    to.xa.without_rows.extend(xa.without_rows.iter().cloned());
    to
}

async fn judge(
    known: &Known,
    layout: &mut Layout,
    store: &DynStore<'_>,
    stop: &Stop,
    is_manual: bool,
) -> Result<Verdict, RunError> {
    let topology = layout.executor.topology();
    let destination = topology.destination(stop.target)?;
    let Some(client) = &known.doris else { return Ok(Verdict::Never("it is not a Doris table".to_owned())) };
    let last = store.last_sequence(stop.target)?;
    let emptied = &topology.source(topology.source_of(stop.target)?)?.notes.emptied_at;
    let emptied_at = emptied.iter().find(|(no, _)| *no == stop.target).map(|(_, at)| *at);
    let mut found = Content::Intact;
    let verdict = async {
        if !is_manual && stop.failures >= FAILURES_BEFORE_REBUILD && topology.is_rebuilt_automatically(stop.target) {
            let sizes = client.partition_sizes(&destination.name.database, &destination.name.table).await?;
            if sizes.iter().map(|size| size.bytes).sum::<u64>() < SMALL_TABLE {
                return Ok(Verdict::Never(format!("{} replays have failed at the same position", stop.failures)));
            }
        }
        found = content(client, destination, stop, (last, emptied_at)).await?;
        settle(client, destination, stop, found).await
    };
    let verdict = verdict.await.unwrap_or_else(|error| Verdict::Later(chain(&error)));
    if found == Content::Emptied {
        layout.executor.apply(TableEvent::CascadesMissed(stop.target))?;
    }
    Ok(verdict)
}

/// Rewinds the stream for the stored resume request. The `stored` positions must be valid on this server. Returns
/// whether startup must be repeated.
pub(super) async fn begin(
    known: &mut Known,
    layout: &mut Layout,
    store: &mut DynStore<'_>,
    stored: &Stored,
) -> Result<bool, RunError> {
    let Some(mut request) = store.metadata::<ResumeRequest>(MetadataKey::Resume)? else { return Ok(false) };
    // A changed configuration is applied first, because it may invalidate resume points. The main loop then restarts
    // the pipeline for the replay.
    let survey = &layout.survey;
    let is_reconfigured =
        survey.former.is_some() || survey.new_targets().next().is_some() || !survey.plan.routing.released.is_empty();
    if is_reconfigured || store.metadata::<ReplayHead>(MetadataKey::ReplayHead)?.is_some() {
        return Ok(false);
    }
    let (mut positions, mut resumed) = (stored.positions.clone(), BTreeMap::new());
    for no in core::mem::take(&mut request.targets) {
        let topology = layout.executor.topology();
        let Some(stop) = topology.resumable(no).cloned() else { continue };
        let table = topology.destination(no)?.name.clone();
        let why = match judge(known, layout, store, &stop, request.is_manual).await? {
            Verdict::Resume(state) => {
                // The saved XA state is valid at the resume point, which may precede `state`. In that case, read the
                // binlog from the resume point.
                let from = stop.point.progress.offset();
                let read_from = stop
                    .point
                    .xa
                    .read_from
                    .clone()
                    .or_else(|| (state.ahead.as_ref() != Some(&from)).then_some(from.passed));
                let candidate =
                    Stored::of(rewound(&positions, no, &state, &XaCheckpoint { read_from, ..stop.point.xa }));
                let Known { control, connect, facts, config, .. } = known;
                if matches!(
                    check(&mut Candidate { control, connect, facts, config }, &candidate).await?,
                    Ok(Continuation::Same(_))
                ) {
                    tracing::info!(%table, "resuming a quarantined target from the binlog");
                    positions = candidate.positions;
                    resumed.insert(no, state);
                    continue;
                }
                "the source no longer has those binlogs".to_owned()
            }
            Verdict::Later(reason) => {
                tracing::warn!(%table, reason, "this target cannot resume yet; retrying later");
                request.targets.insert(no);
                continue;
            }
            Verdict::Never(why) => why,
        };
        layout.executor.apply(TableEvent::CannotResume(no, why))?;
    }
    let Relocation { stream, xa, history, .. } = stored.positions.clone();
    let max_delay = request.max_delay.unwrap_or_else(|| known.config.recovery().retry_max_delay);
    let head = ReplayHead { offset: stream.passed, xa, history, targets: resumed.keys().copied().collect(), max_delay };
    resumed.into_iter().try_for_each(|(no, state)| layout.executor.apply(TableEvent::Resumed(no, state)))?;
    if head.targets.is_empty() {
        layout.executor.persist(store)?;
    } else {
        store.begin_replay(layout.era, &positions, &head, &layout.executor.take_writes())?;
    }
    if request.targets.is_empty() {
        store.clear_metadata(MetadataKey::Resume)?;
    } else {
        store.set_metadata(
            MetadataKey::Resume,
            &ResumeRequest {
                not_before: unix_seconds().saturating_add(60 << request.postponed.min(2)),
                postponed: request.postponed.saturating_add(1),
                ..request
            },
        )?;
    }
    Ok(!head.targets.is_empty())
}

/// Ends a replay that no target needs any more. Returns whether startup must be repeated.
pub(super) fn end(
    known: &Known,
    layout: &Layout,
    store: &mut DynStore<'_>,
    begin: &SourceOffset,
) -> Result<bool, RunError> {
    let Some(head) = store.metadata::<ReplayHead>(MetadataKey::ReplayHead)? else { return Ok(false) };
    if behind(layout, begin, &head).next().is_some() {
        return Ok(false);
    }
    if !begin.is_superset(&head.offset) || !known.state.stream.passed.is_superset(&head.offset) {
        let mut to = Stored::read(store, &known.state, begin, &layout.recovered)?.positions;
        // Targets that were added during the replay have no position of their own, and start where the stream was
        // before the rewind.
        to.targets.values_mut().for_each(|state| drop(state.ahead.take_if(|at| !at.passed.is_superset(&head.offset))));
        to.stream = TargetOffset::boundary(begin.clone());
        to.stream.passed.union(&head.offset);
        let read_from = head.xa.read_from.or_else(|| (!head.offset.is_superset(begin)).then_some(head.offset));
        (to.xa, to.history, to.notes) = (XaCheckpoint { read_from, ..head.xa }, head.history, BTreeMap::new());
        store.relocate(layout.era, &to)?;
    }
    store.end_replay(layout.era)?;
    Ok(true)
}

/// The resumed targets that have not yet reached `head`, the stream's position before the rewind.
fn behind(layout: &Layout, begin: &SourceOffset, head: &ReplayHead) -> impl Iterator<Item = TargetNo> {
    let is_behind =
        move |state: &TargetState| !state.ahead.as_ref().map_or(begin, |at| &at.passed).is_superset(&head.offset);
    head.targets.iter().copied().filter(move |no| layout.recovered.get(no).is_some_and(is_behind))
}

/// Abandons a replay whose binlogs the source cannot provide. Quarantines the replaying targets, so that the others
/// continue. Returns whether the state has changed.
pub(super) fn abandon(layout: &mut Layout, store: &mut DynStore<'_>, begin: &SourceOffset) -> Result<bool, RunError> {
    let Some(head) = store.metadata::<ReplayHead>(MetadataKey::ReplayHead)? else { return Ok(false) };
    for no in Vec::from_iter(behind(layout, begin, &head)) {
        layout.executor.fail(
            no,
            StopReason::LogPurged,
            "the source lost the binlogs from which this target was resuming",
        )?;
    }
    layout.executor.persist(store)
}

/// Discards resume points that precede a schema change which needed no DDL in Doris. A replay from them would need the
/// earlier schema, which is deleted during this startup.
pub(super) fn forget_outdated_points(layout: &mut Layout, store: &DynStore<'_>) -> Result<(), RunError> {
    let points = layout.executor.topology().all_resumable().map(|stop| (stop.target, stop.point.progress.offset()));
    for (no, at) in Vec::from_iter(points) {
        if store
            .as_of(layout.executor.topology().source_of(no)?, &at.passed)?
            .is_some_and(|rewind| rewind.table.is_some())
        {
            layout
                .executor
                .apply(TableEvent::CannotResume(no, "its table was altered while its loads were waiting".to_owned()))?;
        }
    }
    Ok(())
}
