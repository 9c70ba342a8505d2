//! Decides when a target's next schema change step starts, and when its rebuilt table is ready to be swapped in.

use tokio::time::{Instant, timeout};

use super::Core;
use super::background::Finished;
use super::creations::members;
use crate::checkpoint::exposure::Exposure;
use crate::checkpoint::{Altering, MetadataKey, Rebuild, Step};
use crate::delivery::TargetNo;
use crate::dispatch::CursorId;
use crate::error::RunError;
use crate::merge::KeyRange;
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::schema::shape::deletion_mark;
use crate::sink::Sink;
use crate::sink::batch::attached_target::Writer;
use crate::sink::doris::checks::versions::Question;
use crate::sink::doris::dropped::plain_layout;
use crate::sink::evolve::run::{StepEnd, StepJob, StepResult};
use crate::sink::mapping::layout::ColumnNames;
use crate::tasks::{Spec, StepError};
use crate::topology::{
    AllCommitted, Destination, DestinationState, FailureScope, NextNumbers, Outcome, TableEvent, TargetFailure,
};
use std::sync::Arc;
use std::time::Duration;

/// The most targets whose steps take turns on the main SQL session.
const FEW_STEPS: usize = 4;
const SOURCE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a rebuild waits for an old table whose loads Doris does not take.
const OLD_TABLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether a target's next step empties its table. After that, an older copy of the state directory no longer matches
/// Doris.
fn empties(destination: &Destination) -> bool {
    destination
        .altering()
        .is_some_and(|change| matches!(change.steps.get(change.next), Some(Step::Reset | Step::Clear)))
}

impl Core<'_> {
    /// Updates the background work and the output after a target's state has changed.
    pub(super) fn advance(&mut self, no: TargetNo) -> Result<(), RunError> {
        let index = self.index_of(no)?;
        let topology = self.dispatcher.topology();
        let gate = topology.gate(no);
        let destination = topology.destination(no)?;

        self.background.markers.cancel(no);
        if destination.altering().is_some() {
            self.background.steps.add(
                no,
                Spec::required("Doris to change its table").for_targets([no]),
                Instant::now(),
            );
            self.background.is_due = true;
            if empties(destination) {
                self.background.markers.request(no);
            }
        } else {
            self.background.steps.remove(no);
            self.background.comments.add(no);
        }

        let table = destination.loads_into().to_owned();
        if let Some(client) = &self.preparer.client {
            client.forget_columns(&destination.name.database, &table);
            if destination.altering().is_none() && self.target(no)?.partial_updates {
                // Check before the next flush whether the table accepts flexible partial updates. If this fails, the
                // first partial load checks again.
                let client = Arc::clone(client);
                let database = destination.name.database.clone();
                let table = table.clone();
                self.background.others.spawn(Spec::optional("the columns of a changed table"), async move {
                    if let Err(reason) = client.catalog().find_table(&database, &table).await {
                        tracing::info!(table, %reason, "cannot describe a changed table; its next partial update does");
                    }
                    Finished::Nothing
                });
            }
        }

        let lane = self.target(no)?.lane();
        self.reporter.altered.insert(lane);
        if let Sink::Doris(doris) = &mut self.sink {
            doris.tablets.forget(lane);
        }
        if let Some(lane) = self.target(no)?.shared_lane
            && let Some(doris) = self.sink.doris_mut()
        {
            doris.forget_names(lane);
        }

        self.dispatcher.outputs_mut().set_gate(index, gate, &table);
        self.dispatcher.watch_kept_keys(no);
        Ok(())
    }

    /// Whether a target has no load in flight or about to be sent. A target in the atomic database qualifies only while
    /// the stream is paused with all loads committed.
    fn has_no_loads(&self, no: TargetNo, all_committed: Option<AllCommitted>) -> bool {
        let delivery = self.dispatcher.delivery();
        self.dispatcher.target_by_number(no).is_some_and(|target| match target.staging {
            Some(_) => all_committed.is_some(),
            None => target.loads == 0 && !delivery.has_uncommitted(no) && !self.sink.is_sending(target),
        })
    }

    /// Whether the loads of a target and of its feed end at the same position. If not, has the next epoch flush both.
    fn align(&mut self, no: TargetNo, feed: TargetNo) -> Result<bool, RunError> {
        let new = self.target(no)?;
        let old = self.target(feed)?;
        let [here, there] = [new, old].map(|it| it.last.ahead.as_ref().unwrap_or_else(|| self.dispatcher.closed_at()));
        if !self.dispatcher.topology().may_read(feed) {
            return Ok(false);
        }
        if here == there {
            return Ok(new.loads == 0 && old.loads == 0);
        }

        for index in [self.index_of(no)?, self.index_of(feed)?] {
            if let Some(target) = self.dispatcher.outputs_mut().target_mut(index) {
                target.has_just_finished_snapshot = true;
                target.dirty = true;
            }
        }
        Ok(false)
    }

    /// Stops loading the old table of a rebuild if Doris keeps rejecting those loads, and they hold up the rebuild. The
    /// loads of a target with rows that only Doris has are never given up.
    fn freeze_blocked_old_table(&mut self, no: TargetNo) -> Result<(), RunError> {
        let topology = self.dispatcher.topology();
        let Some(feed) = topology.destination(no).ok().and_then(Destination::follower) else { return Ok(()) };
        let Some(refused) = self.commits.refused.get(&feed) else { return Ok(()) };
        let Some(target) = self.dispatcher.target_by_number(no) else { return Ok(()) };

        let is_held_up = self.dispatcher.merge().is_live(target.group) || self.dispatcher.role(target.source).is_some();
        let is_only_old_table = !self.commits.refused.contains_key(&no)
            && target.staging.is_none()
            && !self.sink.doris().is_some_and(|doris| doris.is_unreachable());
        if !(is_held_up && is_only_old_table && topology.is_reproducible(no))
            || refused.since.elapsed() < OLD_TABLE_TIMEOUT
        {
            return Ok(());
        }

        let text = refused.reason.clone();
        let failure = TargetFailure { why: StopReason::LoadRefused, text, cause: FailureScope::Decision };
        self.apply(TableEvent::Failed(feed, failure))
    }

    /// Starts the final step of rebuilds (the table swap) and refills (the sweep) whose snapshot is complete.
    pub(crate) fn finish_rebuilds(&mut self, all_committed: Option<AllCommitted>) -> Result<(), RunError> {
        let rebuilt = self.dispatcher.topology().changing().filter(|(_, destination)| destination.has_last_step());
        for no in rebuilt.map(|(no, _)| no).collect::<Vec<_>>() {
            self.freeze_blocked_old_table(no)?;
            let Some(target) = self.dispatcher.target_by_number(no) else { continue };
            let is_filled = target.last.done == [KeyRange::default()]
                && (self.dispatcher.merge().ahead(target.group).is_none()
                    && self.dispatcher.role(target.source).is_none()
                    || self.dispatcher.catch_up_awaits_swap(target.source));
            let feed = self.dispatcher.topology().destination(no)?.follower();
            if is_filled
                && (feed.is_none() || !self.commits.refused.contains_key(&no))
                && self.dispatcher.topology().may_read(no)
                && feed.map_or(Ok(true), |feed| self.align(no, feed))?
            {
                if let Some(doubt) = self.dispatcher.doubt_after_refill(no) {
                    self.apply(doubt)?;
                }
                self.apply(TableEvent::Filled(no))?;
            }

            let is_draining =
                self.dispatcher.topology().destination(no).is_ok_and(|d| d.state == DestinationState::Draining);
            let has_ended = |feed| {
                self.has_no_loads(feed, all_committed)
                    && self.target(feed).is_ok_and(|it| self.sink.shows_commits(it, Instant::now()))
            };
            if is_draining && self.has_no_loads(no, all_committed) && feed.is_none_or(has_ended) {
                self.apply(TableEvent::Drained(no))?;
            }
        }
        Ok(())
    }

    /// Starts the catalog queries and schema change steps that are due.
    pub(crate) fn begin_work(&mut self, all_committed: Option<AllCommitted>) -> Result<(), RunError> {
        let now = Instant::now();
        self.background.is_due = false;
        self.begin_descriptions(now)?;
        self.begin_creations()?;

        // The permission lasts only until each rebuild has begun, or its table was refused or dropped.
        if self.inherited.may_skip_binlog && !self.dispatcher.topology().awaits_rebuilds() {
            self.store.clear_metadata(MetadataKey::Rebuild)?;
            self.inherited.may_skip_binlog = false;
        }

        self.background.begin_removals(self.dispatcher.topology(), &self.preparer, self.store);
        self.background.markers.begin(&mut self.sink, self.store)?;

        let unlogged = self.catch_up_key_logs()?;
        let waits = |no| self.background.markers.holds(no) || unlogged.contains(&no);
        let topology = self.dispatcher.topology();
        let has_turn = |no| {
            let Ok(destination @ Destination { name, .. }) = topology.destination(no) else { return true };
            if destination.is_unprepared()
                && !topology.is_being_copied(name, &|_| false)
                && topology.removal_in(name).is_some()
            {
                return false;
            }
            let step = destination.altering().and_then(Altering::step);
            if !matches!(step, Some(Step::Create | Step::Fill { .. } | Step::Retire(_)))
                && topology.is_being_taken(name)
            {
                return false;
            }
            let is_quiet = |(other, shard): (TargetNo, &Destination)| {
                shard.is_quarantined()
                    || self.has_no_loads(other, all_committed) && !self.background.steps.is_running(other)
            };
            topology.exclusive_shard(name).is_none_or(|owner| {
                owner == no
                    && !self.background.creations.changes(name)
                    && (topology.removal_in(name).is_none() || topology.is_being_copied(name, &|_| false))
                    && topology.shards_of(name).all(is_quiet)
            })
        };

        let due =
            self.background.steps.due(now, |no| self.has_no_loads(no, all_committed) && !waits(no) && has_turn(no));
        // The loads of other tables need the main session for their checks.
        let is_crowded = self.background.steps.len() > FEW_STEPS;
        self.background.has_extra_sessions |= is_crowded;
        self.background.close_extra_sessions(self.preparer.client.as_ref());

        for no in due {
            let work = self.work(no)?;
            let hooks = self.hooks.clone();
            let preparer = Arc::clone(&self.preparer);
            let source = self.dispatcher.topology().source_of(no)?.clone();
            let force = false;
            let stored = self.store.lease().map(|lease| lease.write_soon(force));
            let destination = self.dispatcher.topology().destination(no)?;
            let reset = self
                .sink
                .freshness()
                .filter(|_| empties(destination))
                .map(|table| table.reset(&destination.name.to_string()));

            self.background.steps.spawn(no, async move {
                if let Some(stored) = stored {
                    stored.await.map_err(|e| e.to_string())?;
                }
                let Some((mut work, names)) = work else { return Ok(Outcome::Done.into()) };
                let client = Arc::clone(&work.client);
                let step = Box::pin(async move {
                    if let Some(outcome) = super::claims::forbidden(&preparer, &source, &work).await? {
                        return Ok(outcome.into());
                    }

                    if let Some(reset) = reset {
                        reset.await?;
                    }
                    // The step continues if the source does not respond: comments are copied later, and the size estimate
                    // is optional.
                    if work.may_create()
                        && let Ok(Ok(all)) = timeout(
                            SOURCE_TIMEOUT,
                            preparer.comments_and_sizes(&[QualifiedName::new(&source.database, &source.table)]),
                        )
                        .await
                    {
                        names.annotate(&mut work.layout, all.get(&source));
                    }

                    work.execute(&hooks).await
                });

                if !is_crowded {
                    return step.await;
                }
                client.sql().beside_main(no.0 as usize, step).await.map_err(|e| crate::error::chain(&e))?
            });
        }
        Ok(())
    }

    /// Collects the inputs for a target's next schema change step. Returns `None` for the JSON Lines sink, which has no
    /// table to change.
    fn work(&self, no: TargetNo) -> Result<Option<(StepJob, ColumnNames)>, RunError> {
        let target = self.target(no)?;
        let topology = self.dispatcher.topology();
        let destination = topology.destination(no)?;
        let Writer::Doris { plan, .. } = &target.writer else { return Ok(None) };
        let Some(client) = &self.preparer.client else { return Ok(None) };
        let Some(change) = destination.altering() else { return Ok(None) };

        let (table, mut notes) = self.stored(topology.source_of(no)?)?;
        notes.supersede(table.excluded_names());
        let continues =
            destination.mode.is_history() && destination.rebuild.is_none() && !change.steps.contains(&Step::Reset);

        let outputs = self.dispatcher.outputs();
        let source = QualifiedName::of(&table.schema);
        let sink = &destination.name;
        let mut layout = self.preparer.config.layout(&source, sink, self.preparer.case);
        layout.partition = target.mapping.partition_by();
        if topology.logged_by(no).is_some() {
            layout = plain_layout(&layout);
        }
        let logger = destination.rebuild.as_ref().and_then(Rebuild::logger).and_then(|it| self.target(it).ok());

        let policy = topology.schema_policy(&source);
        let settings = self.preparer.config.expression_settings(&source, self.preparer.case);
        let marker = match change.step() {
            Some(
                Step::Mark(marker)
                | Step::MarkScan(marker)
                | Step::Move { marker, .. }
                | Step::AppendDeletes { marker, .. },
            ) => Some(marker),
            _ => notes.target(sink).missed_drop(),
        };
        let drops_column = matches!(change.step(), Some(Step::Drop { .. } | Step::SaveRest(_)));
        let shards = drops_column.then(|| topology.shards_of(sink)).into_iter().flatten();
        let shards = shards.filter_map(|(_, shard)| Some(shard.shard.as_deref()?.to_owned()));
        let exposures: Vec<Exposure> = self.store.metadata(MetadataKey::Exposures)?.unwrap_or_default();

        Ok(Some((
            StepJob {
                is_overdue: self.background.steps.last_failure(no).is_some()
                    && (notes.parked.is_some()
                        || self.dispatcher.statement_tables(CursorId::Main).any(|table| table == target.source)),
                failing_for: self.background.steps.last_failure(no).map(|it| it.since.elapsed()).unwrap_or_default(),
                is_superseded: topology.request(topology.source_of(no)?).rebuild
                    && topology.is_reproducible(no)
                    && destination.shard.is_none(),
                client: client.clone(),
                claims: self.preparer.claims.clone(),
                marker_time: marker.and_then(|marker| deletion_mark(&settings, marker.time)),
                drops: notes.drops(policy),
                names_drops: policy.names_drops,
                is_filled: target.last.done == [KeyRange::default()],
                merged_columns: if drops_column { self.merged_columns(target.source) } else { Vec::new() },
                shards: shards.collect(),
                pipeline: outputs.pipeline(),
                destination: destination.clone(),
                change: change.clone(),
                plan: (**plan).clone(),
                present_rows: notes
                    .history_end
                    .filter(|_| continues)
                    .map(|(scan_row, change)| outputs.sequence().given_since(NextNumbers { scan_row, change })),
                notes,
                versions: Question::of(no, topology, self.store)?,
                old_versions: Question::of_old_table(&destination.name, self.store)?,
                members: members(&self.dispatcher, &destination.name),
                mark: target.mapping.shape().and_then(|shape| shape.mark(crate::sink::mapping::shaper::now())),
                last: [target].into_iter().chain(logger).filter_map(|it| self.sink.last_label(it.lane())).collect(),
                has_leftover: topology.has_leftover(topology.source_of(no)?),
                has_clear_text: exposures.iter().any(|it| it.sink == *sink && !it.is_unmasked),
                has_source_key: !table.schema.key.is_empty(),
                next_scan_row: table.needs_full_scan().then(|| outputs.sequence().upcoming().scan_row),
                layout,
            },
            ColumnNames::of(&table.schema, &target.mapping, plan, target.writer.values()),
        )))
    }

    pub(super) fn step_ended(&mut self, no: TargetNo, result: StepResult) -> Result<(), RunError> {
        // While an epoch with this target is in flight, retry the step instead of starting a rebuild or refill. That
        // epoch's checkpoint would undo the reset of the snapshot progress.
        let is_in_epoch = self.dispatcher.delivery().committed_state(no).is_some();

        let (result, baseline) = match result {
            Ok(StepEnd { outcome, baseline }) => (Ok(outcome), baseline),
            Err(e) => (Err(e), None),
        };
        let result = match result {
            Ok(Outcome::Refused(why) | Outcome::Shared(why)) if is_in_epoch => Err(why.into()),
            Ok(Outcome::NeedsRefill) if is_in_epoch => Err("its loads are being committed".to_owned().into()),
            Ok(Outcome::NeedsRefill) => {
                // A history's truncate marker gets this number.
                self.dispatcher.outputs_mut().next_seq()?;
                Ok(Outcome::NeedsRefill)
            }
            Ok(Outcome::NeedsRestart) => {
                let table = self.dispatcher.topology().source_of(no)?;
                return Err(RunError::planned_restart(format!(
                    "the full table scan of {table} needs higher sequence numbers than its earlier rows in Doris have"
                )));
            }
            other => other,
        };

        match result {
            Ok(Outcome::JobStarted { job, reason }) => {
                self.apply(TableEvent::StepEnded(no, Outcome::JobStarted { job, reason: reason.clone() }))?;
                return self.step_ended(no, Err(StepError::StillRunning(reason)));
            }
            Ok(outcome) => {
                self.apply(TableEvent::StepEnded(no, outcome))?;
                let is_open =
                    self.dispatcher.topology().destination(no).is_ok_and(|it| it.state == DestinationState::Open);
                if is_open && let Some((table, versions)) = baseline {
                    self.store.set_versions(&[(table, Some(versions))])?;
                }
            }
            Err(reason) if self.background.steps.retry(no, &reason, Instant::now()) => {
                let table = &self.dispatcher.topology().destination(no)?.name;
                tracing::warn!(
                    %table,
                    %reason,
                    "a change of the table in Doris has not finished; its rows are delayed until it does"
                );
            }
            Err(_) => {}
        }
        Ok(())
    }
}
