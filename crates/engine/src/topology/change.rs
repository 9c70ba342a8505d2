//! Transitions for schema changes of Doris tables: their steps, rebuilds, and the table swap that ends a rebuild.

use std::sync::Arc;

use millstream_binlog::TableSchema;
use millstream_doris_sink::Mode;

use super::cause::RebuildCause;
use super::event::{Context, FailureScope, Outcome, TableAction, TargetPlan};
use super::failure::visible_up_to;
use super::feed::Feeding;
use super::names::{dated_name, rebuild_name};
use super::shard::ShardRefill;
use super::state::{CaptureState, Destination, DestinationState};
use super::{Topology, impossible};
use crate::checkpoint::{Altering, DoubtCause, Rebuild, Step, StoredTable, SwapProof, TableNotes, TableUpdate};
use crate::checkpoint::{Leftover, Overlap, Trigger};
use crate::config::Reread;
use crate::delivery::{TargetNo, TargetOffset, TargetState};
use crate::error::RunError;
use crate::mutants::Broken;
use crate::name::QualifiedName;
use crate::notice::NoticeKind;
use crate::reason::StopReason;
use crate::schema::hidden::has_column_name;
use crate::schema::shape::DELETED_AT;

impl Destination {
    /// Adds those `steps` to a rebuild that fill it or concern dropped data. A shard runs them before its rows are replaced.
    fn add_to_rebuild(&mut self, steps: &[Step]) {
        let DestinationState::Altering(change) = &mut self.state else { return };
        let at = if self.shard.is_some() { 0 } else { change.steps.len() };
        let is_needed = |step: &&Step| step.is_rescue() || step.is_fill() || matches!(step, Step::RenameDropped { .. });
        change.steps.splice(at..at, steps.iter().filter(is_needed).cloned());

        // Its new table then has every row, and gets every later change.
        if let Some(rebuild) = &mut self.rebuild
            && steps.iter().any(Step::is_fill)
        {
            rebuild.has_gap = false;
        }
    }

    pub(super) fn alter(&mut self, steps: Vec<Step>, trigger: Trigger) {
        if steps.iter().any(|step| matches!(step, Step::Create | Step::Reset | Step::Clear)) {
            // Cancel the sweep: these steps leave no stale rows, and it would delete the rows of a full table scan,
            // whose sequence numbers are below its limit.
            self.sweep = None;
        }

        self.state = if steps.is_empty() {
            DestinationState::Open
        } else {
            DestinationState::Altering(Altering { steps, trigger, ..Altering::default() })
        };
    }
}

impl Topology {
    /// Redirects a target's loads to a new Doris table. An earlier rebuild must have been abandoned.
    pub(super) fn begin_rebuild<'d>(
        &mut self,
        source: &QualifiedName,
        destination: &'d mut Destination,
        since: TargetOffset,
        RebuildCause { requested, trigger }: RebuildCause,
    ) -> &'d mut Rebuild {
        self.announce(NoticeKind::Rebuild, source, format!("the rebuild of {} has begun", destination.name));

        let table = rebuild_name(self.pipeline, &destination.name.table, &mut self.rng);
        destination.interrupted = false;
        destination.alter(vec![Step::Create], trigger);
        destination.rebuild.insert(Rebuild {
            table,
            since: Some(since),
            requested,
            is_reproducible: true,
            has_gap: true,
            ..Rebuild::default()
        })
    }

    /// Starts a rebuild that replaces a pre-existing Doris table (`sink.on_existing`).
    pub(super) fn begin_replacement(&mut self, source: &QualifiedName, destination: &mut Destination) {
        self.begin_rebuild(
            source,
            destination,
            TargetOffset::default(),
            RebuildCause::automatic(Trigger::other("sink.on_existing = replace")),
        );
    }

    /// Starts a rebuild for a target of a captured table. A feed continues, and `feeding` allows a new one.
    pub(super) fn rebuild(
        &mut self,
        no: TargetNo,
        cause: RebuildCause,
        feeding: Option<Feeding>,
        context: &Context<'_>,
    ) -> Result<Vec<Leftover>, RunError> {
        let name = self.source_of(no)?.clone();
        let source = self.source(&name)?;
        let mut destination = self.destination(no)?.clone();
        let needs_full_scan = source.is_scanned();
        let keeps_rows = source.notes.keeps_rows;
        let is_open = destination.state == DestinationState::Open;
        let since = visible_up_to(no, &destination, context);

        let running = self.destination_mut(no)?.rebuild.as_mut();
        let key_log = running.and_then(|it| it.pass_key_log_on(context.sequence));
        let mut leftovers = self.abandon_rebuild(no, destination.feed().is_some())?;
        if destination.is_quarantined() || destination.has_rows_to_move() {
            self.source_mut(&name)?.notes.give_up_drops(&destination.name);
        }
        if destination.shard.is_some() {
            // Before the `Started` event, only changed settings cause a rebuild, so the shard has missed no deletes.
            let refill = ShardRefill {
                is_scanned: needs_full_scan,
                next_sequence: context.sequence,
                missed_deletes: self.started,
                has_gap: !is_open,
            };
            destination.refill_shard(refill, cause);
        } else {
            let earlier = destination.rebuild.take();
            let requested = cause.requested || earlier.as_ref().is_some_and(|earlier| earlier.requested);
            let feed = match (&earlier, feeding.filter(|_| is_open)) {
                (Some(earlier), _) => earlier.feed,
                (None, Some(feeding)) => self.begin_feed(no, feeding, context)?,
                (None, None) => None,
            };

            let is_upsert = destination.mode.holds_current_rows();
            let is_held = |it: &mut Leftover| is_upsert && it.rescue.as_ref().is_some_and(|it| it.is_reproducible);
            let rebuild = self.begin_rebuild(&name, &mut destination, since, RebuildCause { requested, ..cause });
            rebuild.earlier.extend(leftovers.extract_if(.., is_held));
            // The new table of a target with kept rows gets every delete, also for keys that are not read yet.
            rebuild.has_gap = feed.is_none() && !(is_open && earlier.is_none() && keeps_rows);
            (rebuild.feed, rebuild.fed_from) = (feed, feed.map(|_| context.sequence));
            rebuild.key_log = key_log;
            if let Some(earlier) = earlier {
                rebuild.last_own = earlier.last_own;
                rebuild.missed_renames = earlier.missed_renames;
            }
        }

        *self.destination_mut(no)? = destination;
        Ok(leftovers)
    }

    pub(super) fn set_schema(
        &mut self,
        schema: Arc<TableSchema>,
        needs_full_scan: Option<bool>,
    ) -> Result<(), RunError> {
        let name = QualifiedName::of(&schema);
        let CaptureState::Captured { schema: known, needs_full_scan: was } = &mut self.source_mut(&name)?.state else {
            return Err(impossible(format_args!("{name} has a new schema, and is not captured")));
        };

        *known = schema;
        *was = needs_full_scan.unwrap_or(*was);
        self.source_mut(&name)?.review = None;
        Ok(())
    }

    pub(super) fn changed_in_place(&mut self, schema: Arc<TableSchema>, notes: TableNotes) -> Result<(), RunError> {
        let name = QualifiedName::of(&schema);
        self.report_missed_change(&name)?;
        self.source_mut(&name)?.notes = notes;
        self.set_schema(schema, None)
    }

    /// Warns of the quarantined targets that could resume until this schema change.
    fn report_missed_change(&self, name: &QualifiedName) -> Result<(), RunError> {
        for (_, target) in self
            .targets_of(self.source(name)?)
            .filter(|(no, _)| self.resumable(*no).is_some_and(|stop| stop.schema.is_none()))
        {
            tracing::warn!(
                table = %target.name,
                "this quarantined target misses a schema change, and can no longer resume from the binlog. \
                 `millstream status` shows how to recover it"
            );
        }
        Ok(())
    }

    /// One write stores the new schema, each target's position after the statement, and the steps that are left to do.
    pub(super) fn apply_schema_change(
        &mut self,
        table: StoredTable,
        mut notes: TableNotes,
        statement: &str,
        plans: Vec<(TargetNo, Result<TargetPlan, String>)>,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        let name = QualifiedName::of(&table.schema);
        let (of_feeds, mut plans): (Vec<_>, Vec<_>) = plans.into_iter().partition(|(no, _)| self.is_feed(*no));
        let source = self.source(&name)?;
        let current = Vec::from_iter(self.targets_of(source).filter(|(_, it)| it.is_current()).map(|(no, _)| no));

        // First quarantine the targets that cannot apply the statement. If that stops the run, the new schema is not
        // stored yet, and the next run reads the statement again.
        for (no, why) in plans.iter().filter_map(|(no, plan)| Some((*no, plan.as_ref().err()?))) {
            self.wait_for_resync(no, statement, why, context)?;
        }
        for (feed, plan) in of_feeds {
            if let Some(plan) = self.plan_feed(feed, plan, context)? {
                plans.push((feed, Ok(plan)));
            }
        }

        self.report_missed_change(&name)?;
        // At startup, only the settings change.
        let is_starting = !self.started;
        let source = self.source_mut(&name)?;
        notes.frozen_columns = core::mem::take(&mut source.notes.frozen_columns);
        notes.take_from(&mut source.notes, |target| &mut target.retry);
        notes.take_from(&mut source.notes, |target| &mut target.stop);
        notes.parked = source.notes.parked.take();
        if is_starting {
            notes.forbid_resuming_until_undone(TableNotes::SCHEMA_CHANGED);
        } else {
            notes.miss_schema_change();
        }

        let before = core::mem::replace(&mut source.notes, notes);
        for no in source.targets.clone() {
            let notes = &self.source(&name)?.notes;
            let sink = &self.destination(no)?.name;
            let keeps_columns =
                self.destination(no)?.mode.is_history() || notes.drops(self.schema_policy(&name)).is_none();
            let keeps_more = notes.last_kept != before.last_kept
                || keeps_columns && notes.target(sink).kept.all() != before.target(sink).kept.all();
            if let Some(rebuild) = &mut self.destination_mut(no)?.rebuild {
                rebuild.is_reproducible &= !keeps_more;
            }
        }

        self.set_schema(Arc::new(table.schema.clone()), Some(table.needs_full_scan))?;

        let mut accepted = Vec::new();
        for (no, plan) in plans {
            if let Ok(plan) = plan {
                accepted.push((no, self.sweep_or_rebuild(no, plan)?));
            }
        }
        let plans = accepted;

        let mut leftovers = Vec::new();
        for (no, plan) in &plans {
            let destination = self.destination_mut(*no)?;
            if let DestinationState::Altering(change) = &mut destination.state
                && destination.mode.is_history()
                && plan.steps.first() != Some(&Step::Create)
                && is_starting
            {
                // A history's new settings follow the steps that an earlier run has left.
                change.steps.extend(plan.steps.iter().cloned());
                continue;
            }

            // The target must be `Open`, with two exceptions. It may be `Draining`, because a rebuild in the atomic
            // database can have its swap delayed by this change. It may be `Altering` if the plan is a rebuild, which
            // replaces the unfinished steps of an earlier run.
            let is_ready = matches!(destination.state, DestinationState::Open | DestinationState::Draining);
            if !is_ready && (destination.is_quarantined() || plan.steps.first() != Some(&Step::Create)) {
                return Err(impossible(format_args!(
                    "{} is changed while it is {:?}",
                    destination.name, destination.state
                )));
            }

            if plan.steps.first() == Some(&Step::Create) {
                let feeding = plan.fits.then(|| Feeding { at: plan.state.ahead.clone(), is_exact: false });
                let requested = plan.gains_key || !self.started && self.request(&name).is_any();
                let cause = RebuildCause { requested, trigger: Trigger::other(statement) };
                leftovers.extend(self.rebuild(*no, cause, feeding, context)?);
                if plan.gains_key {
                    self.destination_mut(*no)?.mode = Mode::Upsert;
                }
                self.destination_mut(*no)?.add_to_rebuild(&plan.steps);
            } else {
                if let Some(sweep) = plan.sweep {
                    destination.add_sweep(sweep);
                }
                destination.alter(plan.steps.clone(), Trigger::other(statement));
            }

            // A log that begins after a drop without a condition would hide the keys that were used again meanwhile.
            let dropped = &before.target(&self.destination(*no)?.name).dropped;
            let is_too_late = dropped.as_ref().is_some_and(|it| !it.compared.is_empty());
            let has_gap = !current.contains(no);
            let freezes_table = !has_gap || plan.steps.first() == Some(&Step::Create);
            if freezes_table && !is_too_late && !is_starting {
                self.begin_key_log(*no, plan.state.ahead.clone(), has_gap)?;
            }
        }

        if !is_starting {
            self.forget_applied_drops(&name)?;
        }
        let mut update = self.build_update(&name, plans.iter().map(|(no, plan)| (*no, Some(plan.state.clone()))))?;
        for target in &mut update.targets {
            if target.altering.as_ref().is_some_and(Altering::fills) {
                target.last = Some(context.sequence.saturating_sub(1));
            }
        }
        if !self.policy.rules.hold(Broken::SchemaIntent) {
            for target in &mut update.targets {
                target.altering = None;
            }
        }
        self.store_update(TableUpdate { table: Some(table), leftovers, ..update });

        for (no, TargetPlan { reread, state, .. }) in plans {
            self.reconfigure(vec![(no, state)], reread);
        }
        self.recover_if_unserved(&name, context)
    }

    /// Lets these targets use the table's stored schema, and starts their snapshots again.
    pub(super) fn restart_snapshots(&mut self, targets: Vec<(TargetNo, TargetState)>) {
        let reread = true;
        self.reconfigure(targets, reread);
    }

    pub(super) fn reconfigure(&mut self, targets: Vec<(TargetNo, TargetState)>, reread: bool) {
        let advance: Vec<_> = targets.iter().map(|(no, _)| TableAction::Advance(*no)).collect();
        if !targets.is_empty() {
            self.actions.push(TableAction::Reconfigure { targets, reread });
        }
        self.actions.extend(advance);
    }

    pub(super) fn filled(&mut self, no: TargetNo) -> Result<(), RunError> {
        let destination = self.destination_mut(no)?;
        if destination.state != DestinationState::Open || !destination.has_last_step() || destination.interrupted {
            return Err(impossible(format_args!("{} is filled, and is neither rebuilt nor swept", destination.name)));
        }

        for no in destination.follower().into_iter().chain([no]) {
            self.destination_mut(no)?.state = DestinationState::Draining;
            self.actions.push(TableAction::Advance(no));
        }
        Ok(())
    }

    /// Stores the swap step. If it were stored earlier, a restart could swap in a partly filled table.
    pub(super) fn drained(&mut self, no: TargetNo, context: &Context<'_>) -> Result<(), RunError> {
        let old = dated_name(&self.destination(no)?.name.table.clone(), context.now, &mut self.rng);
        let destination = self.destination_mut(no)?;
        if destination.state != DestinationState::Draining {
            return Err(impossible(format_args!("{} is drained, and was not draining", destination.name)));
        }

        if destination.sweep.is_some() {
            return self.begin_sweep(no);
        }

        self.complete_key_log(no)?;
        let was_fed = self.end_feed(no, context)?;
        let destination = self.destination_mut(no)?;
        if let Some(rebuild) = &mut destination.rebuild {
            rebuild.has_gap &= !was_fed;
        }

        let swap = Altering {
            steps: vec![Step::Replace],
            trigger: Trigger::Swap,
            keep_as: Some(old),
            proof: Some(SwapProof::NotBegun),
            ..Altering::default()
        };
        destination.state = DestinationState::Altering(swap);
        self.store_and_advance(no)
    }

    /// Stores a target's state, and then lets the target continue from it.
    pub(super) fn store_and_advance(&mut self, no: TargetNo) -> Result<(), RunError> {
        let update = self.build_update(self.source_of(no)?, [(no, None)])?;
        self.store_update(update);
        self.advance(no);
        Ok(())
    }

    /// Lets a target continue from its new state, without storing that state.
    pub(super) fn advance(&mut self, no: TargetNo) {
        self.actions.push(TableAction::Advance(no));
    }

    pub(super) fn step_ended(&mut self, no: TargetNo, outcome: Outcome, context: &Context<'_>) -> Result<(), RunError> {
        if self.logged_by(no).is_some() {
            return self.key_log_created(no, outcome);
        }

        let name = self.source_of(no)?.clone();
        let destination = self.destination(no)?;
        let Some(mut change) = destination.altering().cloned() else {
            return Err(impossible(format_args!(
                "a step of {} has ended, and it is not being altered",
                destination.name
            )));
        };

        let is_swap = change.steps.get(change.next) == Some(&Step::Replace);
        let has_moved_rows = matches!(change.step(), Some(Step::Move { .. }));
        match outcome {
            Outcome::Damaged(members) => {
                self.damaged(members, context)?;
                if self.gate(no).takes_rows() {
                    self.advance(no);
                }
                return Ok(());
            }
            Outcome::WentBack if is_swap => {
                self.old_table_went_back(no, context)?;
                self.advance(no);
                return Ok(());
            }
            Outcome::WentBack => {
                let members = self.shards_of(&destination.name).map(|(no, _)| no).chain([no]);
                for member in std::collections::BTreeSet::from_iter(members) {
                    self.replaced_in_doris(member, context)?;
                }
                if self.gate(no).takes_rows() {
                    self.advance(no);
                }
                return Ok(());
            }
            Outcome::Refused(why) | Outcome::Shared(why) if self.is_feed(no) => {
                return self.freeze_old_table(no, &why, context);
            }
            Outcome::NeedsRewrite if self.is_feed(no) => {
                return self.freeze_old_table(no, "Doris cannot alter it in place", context);
            }
            Outcome::Refused(why) | Outcome::Shared(why) if change.trigger == Trigger::Layout => {
                return self.keep_layout(no, &why);
            }
            Outcome::NeedsRefill => return self.needs_refill(no, change.trigger, context),
            Outcome::NeedsRewrite => return self.begin_rewrite(no, Altering { proof: None, ..change }),
            Outcome::NeedsDatedTable => {
                change.keep_as = Some(dated_name(&destination.name.table.clone(), context.now, &mut self.rng))
            }
            Outcome::SavesIn(dated) => change.keep_as = Some(dated),
            Outcome::NeedsMarks => {
                let kept = self.target_notes_mut(no)?.kept.of_mut(Mode::Upsert);
                kept.push(DELETED_AT.to_owned());
            }
            Outcome::Differs => {
                let table = destination.name.clone();
                self.source_mut(&name)?.notes.doubt(&table, DoubtCause::Migration);
                return self.step_ended(no, Outcome::Done, context);
            }
            Outcome::DoneInPart => {
                if let Some(Step::Move { marker, .. }) = change.step() {
                    self.moved_in_part(no, marker)?;
                }
                return self.step_ended(no, Outcome::Done, context);
            }
            Outcome::Done if !is_swap => {
                // A former table's dated name is none of this target's.
                let dated = change.keep_as.take().filter(|_| !matches!(change.step(), Some(Step::Retire(_))));
                self.note_removal(no, change.step(), dated)?;
                if change.step() == Some(&Step::Sweep) {
                    return self.end_sweep(no, context.now);
                }

                if let Some(Step::Rename { name, to } | Step::RenameDropped { name, to }) = change.step() {
                    self.note_missed_rename(no, name, to)?;
                }
                if change.step().is_some_and(Step::is_conversion) {
                    let table = self.destination(no)?.name.clone();
                    self.source_mut(&name)?.notes.target_mut(&table).is_outdated = false;
                }

                change.copied_key = Vec::new();
                change.proof = None;
                change.next = change.next.saturating_add(1);
                change.carried = None;
                change.job = None;
            }
            Outcome::Fitted { steps, kept } if !is_swap => {
                let mode = destination.mode;
                let table = destination.name.clone();
                let notes = self.source_mut(&name)?.notes.target_mut(&table);
                // `kept` may lack what the target's feed has recorded during the step, so only the renames are applied.
                for step in &steps {
                    if let Step::Rename { name, to } = step
                        && has_column_name(to, &kept)
                    {
                        notes.kept.rename(mode, name, to);
                    }
                }

                change.steps = steps;
                change.next = 0;
            }
            Outcome::JobStarted { job, .. } => change.job = Some(job),
            Outcome::Identified(proof) => change.proof = Some(proof),
            Outcome::NewTableLost(dated) if is_swap => {
                let table = destination.name.clone();
                self.source_mut(&name)?.notes.keep_old_table(&table.database, dated);
                let text = format!("the rebuilt table of {table} was dropped in Doris");
                let failure =
                    super::TargetFailure { why: StopReason::TargetChanged, text, cause: FailureScope::Rejection };
                return self.failed(no, &failure, context);
            }
            Outcome::CopiedRange(end) => change.copied_key = end,
            Outcome::MovedRows => change.has_moved_rows = true,
            Outcome::Carried(up_to) => change.carried = Some(up_to),
            Outcome::Swapped { extra, old } if is_swap => return self.swapped(no, &extra, old, context.now),
            Outcome::WouldLose(columns) => {
                let why = format!(
                    "it must be rebuilt, and has columns that the source does not have ({})",
                    columns.join(", ")
                );
                self.wait_for_resync(no, change.trigger.as_str(), &why, context)?;
                return self.recover_if_unserved(&name, context);
            }
            Outcome::Shared(why) => {
                // The other pipeline that shares a merged table may replace it with a copy that has the new types, after which a retry succeeds.
                let cause = if destination.shard.is_some() { FailureScope::Rejection } else { FailureScope::Decision };
                self.stop_at(no, change.trigger.as_str(), &why, cause, context)?;
                return self.recover_if_unserved(&name, context);
            }
            Outcome::Refused(why) => return self.step_refused(no, &change, &why, context),
            other => return Err(impossible(format_args!("{other:?} does not end a step of {}", destination.name))),
        }

        let is_done = change.next >= change.steps.len();
        if is_done && change.trigger == Trigger::Layout {
            let text = format!("`resync --layout` of {} is complete", self.destination(no)?.name);
            self.announce(NoticeKind::Rebuild, &name, text);
        }

        self.destination_mut(no)?.state =
            if is_done { DestinationState::Open } else { DestinationState::Altering(change) };
        if has_moved_rows {
            self.forget_applied_drops(&name)?;
        }
        if is_done || self.policy.rules.hold(Broken::SchemaSteps) {
            return self.store_and_advance(no);
        }
        self.advance(no);
        Ok(())
    }

    fn swapped(&mut self, no: TargetNo, extra: &[String], old: Option<String>, now: u64) -> Result<(), RunError> {
        self.end_retry(no, now)?;
        let name = self.source_of(no)?.clone();

        let destination = self.destination_mut(no)?;
        destination.state = DestinationState::Open;
        let rebuild = destination.rebuild.take().unwrap_or_default();
        let table = destination.name.clone();
        let mode = destination.mode;
        tracing::info!(%table, "rebuild done: the new table has replaced the old one");
        self.announce(NoticeKind::Rebuild, &name, format!("the rebuild of {table} is complete"));

        if mode.is_history()
            && let (Some(dated), Some(from)) = (&old, rebuild.fed_from)
        {
            self.remove_overlap(
                QualifiedName::new(&table.database, dated),
                Overlap { history: table.table.to_string(), from },
            );
        }

        let is_behind = |d: &Destination| d.mode == mode && (d.is_changing() || d.is_quarantined());
        let is_last = !self.targets_of(self.source(&name)?).any(|(_, destination)| is_behind(destination));
        let is_any_out = self.targets_of(self.source(&name)?).any(|(_, destination)| destination.is_quarantined());
        let is_only_upsert = mode.holds_current_rows() && self.upserts_of(&name).len() == 1;

        let notes = &mut self.source_mut(&name)?.notes;
        notes.rebuild_refused &= is_any_out;
        // After a gap, the kept rows are in the dated table.
        notes.keeps_rows &= !(is_only_upsert && rebuild.has_gap && rebuild.is_reproducible && old.is_some());
        notes.target_mut(&table).awaits_replacement = false;
        notes.target_mut(&table).kept.retain_found(extra);
        if is_last && mode.is_history() {
            notes.history_restarted();
        }

        self.note_removal(no, Some(&Step::Replace), old)?;

        // The swap has removed the work tables of earlier attempts, unless they have rows that exist nowhere else.
        let mut leftovers = Vec::from_iter(rebuild.unused_key_log(&table.database));
        leftovers.extend(rebuild.earlier);
        for rescue in leftovers.iter_mut().filter_map(|leftover| leftover.rescue.as_mut()) {
            rescue.is_reproducible = false;
            rescue.original = None;
        }
        self.store_update(TableUpdate { leftovers, ..self.build_update(&name, [(no, None)])? });
        self.advance(no);
        Ok(())
    }

    /// Handles a step that Doris has rejected. After a rejected column change, the table is rebuilt instead if that
    /// loses no data.
    fn step_refused(
        &mut self,
        no: TargetNo,
        change: &Altering,
        why: &str,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        let name = self.source_of(no)?.clone();
        let destination = self.destination(no)?;
        let table = destination.name.clone();
        let mode = destination.mode;
        let is_upsert = mode.holds_current_rows();
        let is_shard = destination.shard.is_some();
        // A shard's retry would submit the job again. A rebuild discards the changes that have waited for it.
        let awaits_user = why.contains("user cancelled") && (destination.shard.is_some() || !self.is_reproducible(no));
        let may_reread = (context.policy)(&name).reread != Reread::Ask && !awaits_user;

        let notes = &mut self.source_mut(&name)?.notes;
        // Any step may have taken effect, even the rejected one. A column that was being renamed to preserve its data
        // may therefore have its old or its new name.
        for step in &change.steps {
            match step {
                Step::Rename { name, to } if has_column_name(to, notes.target(&table).kept.of(mode)) => {
                    notes.target_mut(&table).kept.of_mut(mode).push(name.clone())
                }
                Step::Rename { to: name, .. } | Step::Add { name, .. } => notes.supersede([name.clone()]),
                _ => {}
            }
        }

        let is_alter = |step: &Step| step.of_columns().is_some() || step.is_layout() || step.is_cast();
        let only_alters = change.steps.iter().all(|step| is_alter(step) || matches!(step, Step::Save(_)))
            && !(is_shard && matches!(change.step(), Some(Step::Save(_))));
        if !(is_upsert && may_reread && only_alters) {
            notes.rebuild_refused |= matches!(change.steps.get(change.next), Some(Step::Create | Step::Replace));
            let cause = if awaits_user { FailureScope::Decision } else { FailureScope::Rejection };
            self.stop_at(no, change.trigger.as_str(), &format!("Doris rejected the change: {why}"), cause, context)?;
            return self.recover_if_unserved(&name, context);
        }

        let what = if change.step().is_some_and(Step::is_cast) {
            "the copy inside Doris has failed"
        } else {
            "Doris rejected a schema change"
        };
        tracing::warn!(%table, reason = why, "{what}; rebuilding the target in a new table");
        // Doris may quote the statement with its defaults, so the event omits `why`.
        self.announce(NoticeKind::Error, &name, format!("{what}, so {table} needs a rebuild"));

        self.rebuild_now(no, change.trigger.clone(), context)
    }

    /// Begins to rebuild a target whose loads are held.
    pub(super) fn rebuild_now(
        &mut self,
        no: TargetNo,
        trigger: Trigger,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        let name = self.source_of(no)?.clone();
        let destination = self.destination(no)?;
        let is_first = destination.rebuild.is_none();
        let has_own_table = destination.shard.is_none() && destination.mode.holds_current_rows();
        let unfinished = destination.altering().and_then(|change| change.steps.get(change.next..));
        let renames = Vec::from_iter(unfinished.into_iter().flatten().filter_map(Step::rename_in_rebuild));

        let leftovers = self.rebuild(no, RebuildCause::automatic(trigger), None, context)?;
        if has_own_table {
            self.destination_mut(no)?.add_to_rebuild(&renames);
            self.expect_key_log(no, is_first)?;
        }

        let state = TargetState { ahead: (context.committed)(no).ahead, ..TargetState::default() };
        let update = self.build_update(&name, [(no, Some(state.clone()))])?;
        self.store_update(TableUpdate { leftovers, ..update });
        self.restart_snapshots(vec![(no, state)]);
        Ok(())
    }
}
