//! Handles resync requests and barriers, the pauses at which tables are added and resynced.
//!
//! | request | targets that get rows | quarantined targets |
//! |---|---|---|
//! | `refill` | upsert targets are reloaded in place | rebuilt |
//! | `sweep` | the same, and then [swept](super::sweep) | rebuilt |
//! | `recover` | untouched | rebuilt; with `discard`, emptied |
//! | `rebuild` | rebuilt | rebuilt |
//! | `layout` | copied inside Doris | untouched |
//! | `truncate` | emptied | emptied |
//! | none, but a [retry](super::retry) is due | untouched | that one is rebuilt |
//!
//! While any target of the table gets rows, the schema tracked from the binlog is used. Otherwise, for `truncate`,
//! and if a [review](super::review) finds a difference, it is read from the catalog.

use millstream_binlog::Position;

use super::Topology;
use super::cause::RebuildCause;
use super::event::{Barrier, Context, FailureScope, TargetFailure};
use super::feed::Feeding;
use super::state::{CaptureState, Destination, DestinationState, Review, SourceTable};
use crate::checkpoint::Remedy;
use crate::checkpoint::Trigger;
use crate::checkpoint::{Request, Step, TableWrite, restarted};
use crate::checkpoint::{Sweep, TableUpdate};
use crate::config::Drops;
use crate::delivery::{TargetNo, TargetState};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::notice::NoticeKind;
use crate::reason::StopReason;

impl Topology {
    pub(super) fn resync_requested(
        &mut self,
        requests: Vec<(QualifiedName, Request)>,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        self.persist(TableWrite::Requests(requests.clone()));
        if requests.iter().any(|(name, request)| self.awaits_log_end(name, *request)) {
            self.actions.push(self.sweep_fence.renew());
        }

        for (name, request) in requests {
            self.give_up_new_tables(&name);
            let source = self.source_mut(&name)?;
            if request.truncate {
                source.notes.history_end = None;
            }
            let is_refused = source.is_refused();
            source.is_retried = false;

            self.requests.entry(name.clone()).or_default().join(request);
            if is_refused {
                self.describe(&name);
            }
            self.recover_if_unserved(&name, context)?;
        }
        Ok(())
    }

    /// Whether a resync starts only after the stream has passed its request. A rebuild gets every later change, and the
    /// earlier ones may still have the values that caused a quarantine.
    pub(super) fn awaits_log_end(&self, name: &QualifiedName, request: Request) -> bool {
        let recovers = |source| self.is_served(source) && self.targets_of(source).any(|(_, it)| it.is_quarantined());
        request.sweep
            || request.is_any()
                && !request.starts_over()
                && !request.discard
                && self.sources.get(name).is_some_and(recovers)
    }

    /// Starts a resync or retry immediately if it need not wait for the stream to pause.
    ///
    /// That is the case if all targets of the table are quarantined, or if a target to be truncated is being altered or parked, which may take hours.
    pub(super) fn recover_if_unserved(&mut self, name: &QualifiedName, context: &Context<'_>) -> Result<(), RunError> {
        let source = self.source(name)?;
        let request = self.request(name);
        let is_altered = |d: &Destination| {
            !d.is_atomic(&self.policy)
                && d.rewritten_table().is_none()
                && !d.is_exclusive()
                && d.altering().is_some_and(|c| !c.steps.contains(&Step::Replace))
        };

        let is_due = !self.is_served(source)
            || request.truncate && self.targets_of(source).any(|(_, d)| is_altered(d))
            || request.truncate && source.notes.parked.is_some() && !self.writers_of(source).any(|(_, d)| d.is_held());
        let is_wanted = request.is_any() || self.targets_of(source).any(|(_, d)| d.retry_due);
        if self.started && source.is_captured() && is_wanted && is_due && self.replay_before_rebuild(name).is_none() {
            self.release_for_resync(name, context)
        } else {
            Ok(())
        }
    }

    fn release_for_resync(&mut self, name: &QualifiedName, context: &Context<'_>) -> Result<(), RunError> {
        self.begin_retries(name, context.now)?;
        self.release_table(name, Trigger::Resync, context, |renewal| renewal.altered = true)
    }

    /// Discards the loads that Doris does not accept if a pending resync will replace the table's rows anyway.
    pub(super) fn blocked(&mut self, no: TargetNo, context: &Context<'_>) -> Result<(), RunError> {
        let name = self.source_of(no)?.clone();
        let has_history = self.targets_of(self.source(&name)?).any(|(_, it)| it.mode.is_history());
        let request = self.request(&name);
        let destination = self.destination(no)?;
        if destination.is_atomic(&self.policy) {
            return Ok(());
        }

        if let (DestinationState::Draining, Some(feed)) = (&destination.state, destination.follower()) {
            // The old table must not wait for the new one.
            for no in [feed, no] {
                self.destination_mut(no)?.state = DestinationState::Open;
                self.advance(no);
            }
            return Ok(());
        }

        // Changes that no snapshot can supply are kept: their loads either succeed in the end, or quarantine the target.
        if !request.truncate && !self.is_reproducible(no) {
            return Ok(());
        }
        if request.rebuild && !request.truncate && has_history {
            if destination.shard.is_none() {
                let text = "Doris does not accept its loads, and a resync will replace its rows".to_owned();
                let failure = TargetFailure { why: StopReason::LoadRefused, text, cause: FailureScope::Decision };
                self.failed(no, &failure, context)?;
            }
        } else if request.starts_over() {
            tracing::warn!(
                table = %name,
                "discarding the loads that Doris does not accept, because a resync will replace its rows"
            );
            self.release_for_resync(&name, context)?;
        }
        Ok(())
    }

    /// Whether a `resync --rebuild` has not begun yet.
    pub(crate) fn awaits_rebuilds(&self) -> bool {
        self.pending.iter().any(|name| self.request(name).rebuild)
    }

    /// Whether any table could be added or resynced if the stream paused at `here`.
    pub(crate) fn has_ready_table(&self, here: Option<&Position>, may_add: bool) -> bool {
        self.next_ready(here, may_add).is_some()
    }

    /// Whether a table is ready, or the key column of a merged table can be renamed.
    pub(crate) fn wants_barrier(&self, here: Option<&Position>, may_add: bool) -> bool {
        self.has_ready_table(here, may_add) || self.renamable().next().is_some()
    }

    fn next_ready(&self, here: Option<&Position>, may_add: bool) -> Option<(&QualifiedName, &SourceTable)> {
        self.pending.iter().filter_map(|name| self.sources.get_key_value(name)).find(|(name, source)| {
            let request = self.request(name);
            match &source.state {
                CaptureState::Prepared { .. } => may_add,
                _ if self.misses_barriers(name) || self.replay_before_rebuild(name).is_some() => false,
                CaptureState::Captured { .. }
                    if self.awaits_log_end(name, request) && !request.truncate && !self.sweep_fence.is_passed(here) =>
                {
                    false
                }
                CaptureState::Captured { .. } => match &source.review {
                    Some(Review::Asked(_)) => false,
                    Some(Review::Answered { fence: Some(fence), .. }) if here.is_none_or(|here| here < fence) => false,
                    _ => !self.writers_of(source).any(|(_, destination)| destination.is_held()),
                },
                _ => false,
            }
        })
    }

    /// Adds or resyncs one table that is ready. The caller repeats the event while
    /// [`wants_barrier`](Self::wants_barrier) is true.
    pub(super) fn barrier(&mut self, barrier: &Barrier, context: &Context<'_>) -> Result<(), RunError> {
        let Some((name, _)) = self.next_ready(barrier.here.as_ref(), barrier.may_add) else {
            return self.rename_key(barrier, context);
        };
        let name = name.clone();
        if self.request(&name).is_any() {
            self.accept_unread_rows(&name)?;
        }

        let source = self.source(&name)?;
        match &source.state {
            CaptureState::Prepared { description, keeps_rows } => {
                let mut description = (**description).clone();
                if *keeps_rows {
                    description.notes.keep_rows(barrier.sequence.change.saturating_sub(1));
                }
                self.attach(&name, description, barrier, context)
            }
            _ if matches!(source.review, Some(Review::Answered { agrees: true, .. })) => {
                self.read_again(&name, barrier, context)
            }
            _ if self.request(&name).starts_over() => self.release_for_resync(&name, context),
            _ if self.differing.contains_key(&name) => self.rebuild_differing(&name, context),
            _ if !self.requests.contains_key(&name) && source.targets.iter().any(|no| self.awaits_restatement(*no)) => {
                self.restate_histories(&name, barrier, context)
            }
            _ if !self.requests.contains_key(&name) && self.has_drops_to_settle(&name) => {
                self.settle_drops(&name, barrier, context)
            }
            _ => self.read_again(&name, barrier, context),
        }
    }

    /// Refills, recovers or rescans the targets of a table that stays captured.
    fn read_again(&mut self, name: &QualifiedName, barrier: &Barrier, context: &Context<'_>) -> Result<(), RunError> {
        let request = self.requests.remove(name).unwrap_or_default();
        let targets = self.source_mut(name)?.notes.targets.values_mut();
        let resumed = Vec::from_iter(targets.filter_map(|target| target.resumed_for_resync.take()));
        let retried = self.begin_retries(name, context.now)?;

        let source = self.source(name)?;
        let CaptureState::Captured { schema, needs_full_scan } = source.state.clone() else {
            return Err(super::impossible(format_args!("{name} is read again, and is not captured")));
        };

        let before = source.notes.clone();
        let served = self.targets_of(source).find(|(_, destination)| !destination.is_quarantined());
        let sibling = served.and_then(|(no, _)| (context.committed)(no).ahead);

        let mut rescanned = Vec::new();
        let mut refilled = Vec::new();
        let mut recovered = Vec::new();
        let mut leftovers = Vec::new();
        let mut copied = Vec::new();
        for no in source.targets.clone() {
            let own = before.target(&self.destination(no)?.name);
            let needs_new_table =
                own.comparison.difference.as_ref().is_some_and(|it| it.found.remedy == Remedy::NewTable);
            let cannot_be_swept = needs_new_table || self.cannot_be_swept(no)?;
            let rebuilds = request.rebuild || resumed.contains(&no);
            let sweeps = request.sweep || request.refill && (own.needs_sweep() || barrier.always_swept.contains(&no));

            let destination = self.destination_mut(no)?;
            let table = destination.name.clone();
            let mode = destination.mode;
            if destination.is_quarantined() {
                if request.discard && before.is_discarded(mode) {
                    destination.alter(vec![Step::Reset], Trigger::Truncate);
                } else if request.is_any() {
                    self.rebuild(no, RebuildCause::requested(Trigger::Resync), None, context)?;
                } else if retried.contains(&no) {
                    self.rebuild(no, RebuildCause::automatic(Trigger::other("an automatic retry")), None, context)?;
                } else {
                    continue;
                }

                tracing::info!(%table, "target released from quarantine");
                recovered.push((no, TargetState { ahead: sibling.clone(), ..TargetState::default() }));
            } else if rebuilds || sweeps && mode.holds_current_rows() && cannot_be_swept && !destination.interrupted {
                let empty = true;
                let state = restarted(mode, &(context.committed)(no), empty);
                let feeding = Feeding { at: state.ahead.clone(), is_exact: rebuilds };
                let trigger = if rebuilds { Trigger::Resync } else { Trigger::other("resync --sweep") };
                leftovers.extend(self.rebuild(no, RebuildCause::requested(trigger), Some(feeding), context)?);
                rescanned.push((no, state));
            } else if core::mem::take(&mut destination.interrupted) {
                let committed = (context.committed)(no);
                // A history that gets every change keeps its rows, and the next scan begins with a marker.
                let may_hold_more = mode.is_history() && committed.may_hold_more;
                if !may_hold_more {
                    destination.alter(vec![Step::Clear], Trigger::other("an interrupted full table scan"));
                }
                rescanned.push((no, TargetState { ahead: committed.ahead, done: Vec::new(), may_hold_more }));
            } else if request.refill && mode.has_unique_key() && !needs_full_scan {
                if sweeps {
                    let reshaped = false;
                    destination.add_sweep(Sweep { reshaped, ..Sweep::before(barrier.sequence.change) });
                }
                let steps = if request.layout { vec![Step::Adopt, Step::Layout] } else { vec![Step::Adopt] };
                destination.alter(steps, Trigger::Resync);
                let empty = false;
                refilled.push((no, restarted(mode, &(context.committed)(no), empty)));
            } else if request.layout && destination.rebuild.is_none() {
                destination.alter(vec![Step::Layout], Trigger::Layout);
                copied.push(no);
            }
        }

        if !recovered.is_empty() {
            let source = self.source(name)?;
            let is_last = !self.targets_of(source).any(|(_, destination)| destination.is_quarantined());
            let is_kept = |(no, d): (TargetNo, &Destination)| {
                d.mode.holds_current_rows() && recovered.iter().all(|(r, _)| *r != no)
            };
            let others_keep_rows = self.targets_of(source).any(is_kept);
            let columns: Vec<String> = schema.columns.iter().map(|column| column.name.clone()).collect();
            let sinks = recovered.iter().map(|(no, _)| Ok(self.destination(*no)?.name.clone()));
            let sinks = sinks.collect::<Result<Vec<_>, RunError>>()?;

            let notes = &mut self.source_mut(name)?.notes;
            let frozen = notes.frozen_columns.clone();
            notes.recovered(&sinks, &columns, (context.policy)(name).drops != Drops::Follow);
            notes.frozen_columns = if is_last { Vec::new() } else { frozen };
            notes.keeps_rows &= !request.discard || others_keep_rows;
        }

        tracing::info!(table = %name, "resync started");
        self.announce(NoticeKind::Rebuild, name, "resync started");
        let restarted =
            rescanned.iter().chain(&refilled).chain(&recovered).map(|(no, state)| (*no, Some(state.clone())));
        let unmoved = copied.iter().map(|no| (*no, None));
        let mut update = self.build_update(name, restarted.chain(unmoved))?;
        for target in update.targets.iter_mut().filter(|t| self.destination(t.no).is_ok_and(Destination::is_replaced)) {
            // Account for all sequence numbers used so far. A load shared with other shards may have written rows of a
            // quarantined shard that no checkpoint lists.
            target.last = target.rebuild.is_none().then(|| barrier.sequence.change.saturating_sub(1));
        }

        self.store_update(TableUpdate { leftovers, ..update });
        self.restart_snapshots(rescanned);
        self.restart_snapshots(refilled);
        self.attach_targets(name, recovered);
        for no in copied {
            self.advance(no);
        }
        Ok(())
    }
}
