//! Transitions for targets that fail, and for tables that are detached from their targets until their schema is
//! reloaded.

use millstream_doris_sink::Mode;

use super::event::{Context, FailureScope, TableAction, TargetFailure};
use super::state::{CaptureState, Destination, DestinationState, SourceTable};
use super::{QuarantinedTarget, Topology, impossible};
use crate::checkpoint::GapCause;
use crate::checkpoint::{DetachedTable, DetachedTarget, Quarantine, Removal, TableUpdate, TableWrite, Unfinished};
use crate::checkpoint::{Request, Trigger};
use crate::config::Drops;
use crate::delivery::{TargetNo, TargetOffset};
use crate::error::RunError;
use crate::metrics::Quarantined;
use crate::name::QualifiedName;
use crate::notice::{Notice, NoticeKind};
use crate::reason::StopReason;
use crate::text::advice::argument;
use crate::topology::names::name_hash;

/// The position up to which the Doris table that users query is current. During a rebuild, that is the old table.
pub(super) fn visible_up_to(no: TargetNo, destination: &Destination, context: &Context<'_>) -> TargetOffset {
    let frozen = destination.quarantine().map(|why| &why.at).or_else(|| destination.rebuild.as_ref()?.since.as_ref());
    frozen.cloned().or_else(|| (context.committed)(no).ahead).unwrap_or_default()
}

/// Removes the binlog positions from a message, because they differ between two occurrences of the same fault.
fn without_positions(message: &str) -> String {
    message.split("position ").map(|part| part.trim_start_matches(|c: char| c.is_ascii_digit())).collect()
}

impl Topology {
    /// Whether a table has at least one target that is not quarantined.
    pub(crate) fn is_served(&self, source: &SourceTable) -> bool {
        self.targets_of(source).any(|(_, destination)| !destination.is_quarantined())
    }

    /// Whether a source table has targets, but all of them are quarantined or detached.
    pub(crate) fn is_idle(&self, name: &QualifiedName) -> bool {
        self.sources
            .get(name)
            .is_some_and(|source| (source.is_captured() || source.renewal.is_some()) && !self.is_served(source))
    }

    /// The upsert targets of a table, also while it is not captured, each with its shard name in a merged table.
    pub(crate) fn upserts_of(&self, name: &QualifiedName) -> Vec<(TargetNo, QualifiedName, Option<String>)> {
        let Some(source) = self.sources.get(name) else { return Vec::new() };

        let mut upserts = Vec::new();
        let mut add = |no, table: &QualifiedName, mode: Mode, notes: &crate::checkpoint::TableNotes| {
            if mode.holds_current_rows() {
                let shard = notes.shard(&QualifiedName::new(&table.database, &table.table)).map(str::to_owned);
                upserts.push((no, table.clone(), shard));
            }
        };

        for (no, destination) in self.targets_of(source) {
            add(no, &destination.name, destination.mode, &source.notes);
        }
        if let Some(renewal) = &source.renewal {
            for target in &renewal.detached {
                add(target.no, &target.sink, target.mode, &renewal.notes);
            }
        }
        upserts
    }

    /// Whether these targets may be quarantined. If not, their failure stops the run. This is decided nowhere else.
    pub(crate) fn may_quarantine(&self, targets: &[TargetNo], cause: FailureScope) -> bool {
        let source = |no: &TargetNo| self.targets.get(no).map(|target| &target.source);
        if !self.started && targets.iter().all(|no| self.is_feed(*no)) {
            return true;
        }

        // If one target of an atomic database were quarantined, queries would see partial transactions.
        let is_atomic = targets.iter().any(|no| self.destination(*no).is_ok_and(|d| d.is_atomic(&self.policy)));
        // Quarantine is allowed if a pending resync is about to recover all of these targets.
        let is_recovered = |name: &QualifiedName| {
            self.request(name).rebuild || self.request(name).is_any() && !(is_atomic && self.started)
        };
        if targets.iter().all(|no| source(no).is_some_and(is_recovered)) {
            return true;
        }
        if self.policy.stops_for_one || is_atomic {
            return false;
        }

        let is_spared = |no: &TargetNo| match cause {
            FailureScope::Source => !targets.iter().any(|failed| source(failed) == source(no)),
            _ => !targets.contains(no),
        };
        // If nothing else is left to replicate, stop the run: the user can then fix the cause without a resync. If the
        // failure recurs during the next startup, the target is quarantined.
        !self.started
            || matches!(cause, FailureScope::Decision | FailureScope::Rejection)
            || self.all_resumable().any(|stop| stop.is_paused)
            || self.targets.keys().any(|no| is_spared(no) && !self.is_feed(*no) && self.gate(*no).takes_rows())
            || self.pending.iter().any(|name| self.sources.get(name).is_some_and(|source| source.renewal.is_some()))
    }

    pub(super) fn failed(
        &mut self,
        no: TargetNo,
        failure: &TargetFailure,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        if self.retired.contains(&no) {
            return Ok(());
        }

        let name = self.source_of(no)?.clone();
        if self.is_failed_beginning(&name, failure) {
            return self.begin_again(&name, &failure.text, context);
        }
        self.quarantine(no, failure, context)?;
        self.recover_if_unserved(&name, context)
    }

    pub(super) fn quarantine(
        &mut self,
        no: TargetNo,
        failure: &TargetFailure,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        if self.is_feed(no) && !self.keep_failed_history(no, failure)? {
            return self.freeze_old_table(no, &failure.text, context);
        }

        let name = self.source_of(no)?.clone();
        let is_of_new_table = matches!(failure.cause, FailureScope::Destination | FailureScope::Rejection);
        if self.destination(no)?.is_quarantined() || is_of_new_table && self.keep_history(no, &failure.text)? {
            return Ok(());
        }

        // Even the last target need not stop the run if it resumes automatically. Nor may a damaged table stop it: only the
        // quarantine remembers the lost values once someone has added the column or the table again.
        let is_damaged = failure.why == StopReason::TargetChanged && failure.cause == FailureScope::Destination;
        let cause = if is_damaged || self.resumes_automatically(no, failure, (context.resume_point)(no).as_ref())? {
            FailureScope::Rejection
        } else {
            failure.cause
        };
        if !self.may_quarantine(&[no], cause) {
            let error = failure.why.stopped(&failure.text);
            let resync = format!("`millstream resync -c FILE --rebuild {}`", argument(&name));
            return Err(match failure.why {
                StopReason::Statement => error.with_advice(format!("Run {resync}")),
                _ if self.started => error,
                _ => error.with_advice(format!("Fix the cause, or run {resync}")),
            });
        }

        let is_copy = self.end_feed(no, context)?;
        let destination = self.destination(no)?;
        let at = visible_up_to(no, destination, context);
        let why = Quarantine { at, reason: failure.why.marked(&failure.text), since: context.now };
        let target = Quarantined::new(name.to_string(), destination.name.to_string(), &why.at, why.reason.clone());

        self.note_stop(no, failure, context)?;
        let mut leftovers = self.abandon_rebuild(no, is_copy)?;
        self.protect_dropped_rows(no, &mut leftovers)?;
        let destination = self.destination_mut(no)?;
        destination.state = DestinationState::Quarantined(why);
        destination.interrupted = false;
        destination.sweep = None;

        let source = self.source_mut(&name)?;
        if let CaptureState::Captured { schema, .. } = &source.state {
            source.notes.froze(schema.columns.iter().map(|column| column.name.clone()));
        }
        let is_inside_doris = matches!(failure.cause, FailureScope::Destination | FailureScope::Rejection);
        self.schedule_retry(no, is_inside_doris, context.now)?;
        if !self.is_served(self.source(&name)?) {
            self.abandon_parking(&name)?;
        }

        let what = format!("{} was quarantined", target.target);
        self.add_notice(Notice::error(&what, Some(failure.why), &failure.text).of_table(&name));

        let advice = self.recovery_advice(no, &name, self.source(&name)?, &target.reason);
        let resumable = self.resumable(no).map(|_| no);
        QuarantinedTarget { advice, target, as_of: None, resumable, retry: self.next_retry(no) }.log();

        // The quarantine must be durable before any checkpoint that omits the target.
        let update = self.build_update(&name, [(no, Some((context.committed)(no)))])?;
        self.persist(TableWrite::Update(Box::new(TableUpdate { leftovers: leftovers.clone(), ..update })));

        // Giving up a rebuild may just have reopened this target.
        self.actions.retain(|action| !matches!(action, TableAction::Advance(other) if *other == no));
        self.actions.push(TableAction::Detach(no));
        self.drop_leftovers(leftovers);
        Ok(())
    }

    /// Quarantines a target that cannot apply a statement automatically. It keeps its rows until the user requests a resync.
    pub(super) fn wait_for_resync(
        &mut self,
        no: TargetNo,
        statement: &str,
        why: &str,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        self.stop_at(no, statement, why, FailureScope::Decision, context)
    }

    pub(super) fn stop_at(
        &mut self,
        no: TargetNo,
        statement: &str,
        why: &str,
        cause: FailureScope,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        let text = format!("{} stopped at {statement:?}: {why}", self.destination(no)?.name);
        self.quarantine(no, &TargetFailure { why: StopReason::Statement, text, cause }, context)
    }

    pub(super) fn replaced(
        &mut self,
        name: &QualifiedName,
        statement: &str,
        gone: bool,
        emptied: bool,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        let departed = self.departure(name).cloned();
        let is_accepted = self.request(name).is_any();
        let has_successor = self.next_new_table(name).is_some();
        let apply = |renewal: &mut DetachedTable| {
            renewal.gone = gone;
            renewal.notes.departed = None;
            renewal.notes.keeps_rows &= !emptied;
            let is_reused = departed.as_ref().is_some_and(|it| it.is_name_reused) && !has_successor;
            // A snapshot has neither the single changes nor the rows that were inserted and deleted meanwhile.
            let lacks_marked = renewal.notes.keeps_deleted && !is_accepted;
            if !is_reused {
                return;
            }
            for target in &renewal.detached {
                if target.mode.is_history() || lacks_marked && !renewal.notes.target(&target.sink).lacks_keep_deleted {
                    renewal.notes.target_mut(&target.sink).add_gap(GapCause::Unread, context.sequence);
                }
            }
        };

        if self.sources.get(name).is_some_and(SourceTable::is_captured) {
            // If all of the table's targets were quarantined, DDL was not applied to it, so its stored schema may be
            // out of date.
            let was_idle = self.is_idle(name);
            return self.release_table(name, Trigger::other(statement), context, |renewal| {
                renewal.altered = was_idle;
                apply(renewal);
            });
        }

        // A resync detached the table from its targets while the statement waited for earlier loads to commit.
        if let Some(mut renewal) = self.sources.get(name).and_then(|source| source.renewal.clone()) {
            let was_gone = renewal.gone;
            apply(&mut renewal);
            renewal.gone |= was_gone;
            self.renewal_changed(renewal);
        }

        if gone {
            self.vanished(name, context)?;
        }
        // The main cursor may have passed the creation of another table with this name.
        if departed.is_some() {
            self.describe(name);
        } else if !gone {
            self.appeared(name);
        }
        Ok(())
    }

    /// Handles a table whose changes can no longer be decoded: rebuilds its upsert targets and quarantines its append
    /// targets.
    pub(super) fn rows_do_not_fit(
        &mut self,
        name: &QualifiedName,
        what: &str,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        if !self.sources.get(name).is_some_and(SourceTable::is_captured) {
            self.appeared(name);
            return Ok(());
        }
        if self.has_never_caught_up(name) {
            return self.begin_again(name, what, context);
        }

        let histories = self.targets_of(self.source(name)?).filter(|(_, d)| d.mode.is_history());
        for no in histories.map(|(no, _)| no).collect::<Vec<_>>() {
            let why = "later changes cannot be decoded, so its history would have a gap";
            self.wait_for_resync(no, what, why, context)?;
        }
        if !self.is_served(self.source(name)?) {
            return self.recover_if_unserved(name, context);
        }

        tracing::warn!(table = %name, reason = what, "reloading the table's schema and rebuilding its targets");
        self.announce(NoticeKind::SchemaChange, name, "its new schema must be read from the source's catalog");
        self.release_table(name, Trigger::other(what), context, |renewal| renewal.altered = true)
    }

    /// Like `rows_do_not_fit`, but quarantines the targets if the same mismatch recurs after a schema reload. Otherwise
    /// every change would trigger another rebuild.
    pub(super) fn rows_do_not_match(
        &mut self,
        name: &QualifiedName,
        what: &str,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        if let Some(SourceTable { state: CaptureState::Captured { schema, .. }, notes, targets, .. }) =
            self.sources.get_mut(name)
        {
            let columns: Vec<_> =
                schema.columns.iter().map(|c| format!("{} {:?} {}", c.name, c.ty, c.collation)).collect();
            let digest = name_hash(&format!("{} {}", without_positions(what), columns.join(",")));
            if notes.mismatch.replace(digest) == Some(digest) {
                let why = "this happened again after its schema was reloaded, so the source's catalog and binlog disagree. \
                           Exclude the table, or change the column in the source";
                for no in targets.clone() {
                    self.wait_for_resync(no, what, why, context)?;
                }
                return Ok(());
            }
        }

        self.rows_do_not_fit(name, what, context)
    }

    /// Handles a skipped part of the binlog: reloads the table's schema from the catalog, and records that its append
    /// targets lack those changes.
    pub(super) fn changes_lost(
        &mut self,
        name: &QualifiedName,
        gap: String,
        is_automatic: bool,
        gone: bool,
        emptied: bool,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        if !gone {
            self.drops_skipped(name)?;
        }
        if !self.source(name)?.is_captured() {
            if gone {
                return self.vanished(name, context);
            }

            // The table is still detached, for example by an earlier gap.
            if let Some(mut renewal) = self.source(name)?.renewal.clone() {
                renewal.has_gap = true;
                if renewal.detached.iter().any(|target| target.mode.is_history()) {
                    renewal.notes.gaps.push(gap);
                }
                self.renewal_changed(renewal);
            }
            return Ok(());
        }

        let histories =
            Vec::from_iter(self.targets_of(self.source(name)?).filter(|(_, d)| d.mode.is_history()).map(|(no, _)| no));
        let has_history = !histories.is_empty();
        if is_automatic {
            let text = "the source has purged binlogs, so this history would have a gap".to_owned();
            let failure = TargetFailure { why: StopReason::LogPurged, text, cause: FailureScope::Decision };
            for no in histories {
                self.quarantine(no, &failure, context)?;
            }
        } else {
            self.persist(TableWrite::Requests(vec![(name.clone(), Request::REFILL)]));
        }

        let statement = if is_automatic { "purged binlogs" } else { "resync --rebuild" };
        self.release_table(name, Trigger::other(statement), context, |renewal| {
            renewal.altered = true;
            renewal.gone = gone;
            renewal.has_gap = true;
            renewal.notes.keeps_rows &= !emptied;
            if has_history {
                renewal.notes.gaps.push(gap);
            }
        })
    }

    /// Cancels this event's actions for targets that it now removes, since actions run in the state after the event. Returns whether the
    /// targets were attached before the event.
    fn cancel_actions_for(&mut self, name: &QualifiedName, targets: &[TargetNo]) -> bool {
        let attaches = |action: &TableAction| matches!(action, TableAction::Attach { table, .. } if table == name);
        let was_attached = !self.actions.iter().any(attaches);
        self.actions.retain(|action| match action {
            TableAction::Reconfigure { targets: some, .. } => !some.iter().any(|(no, _)| targets.contains(no)),
            TableAction::Advance(no) => !targets.contains(no),
            other => !attaches(other),
        });
        was_attached
    }

    /// Ends the capture of a table. A `DetachedTable` remembers its targets until a table with this name is added
    /// again.
    pub(super) fn release_table(
        &mut self,
        name: &QualifiedName,
        trigger: Trigger,
        context: &Context<'_>,
        adjust: impl FnOnce(&mut DetachedTable),
    ) -> Result<(), RunError> {
        let mut copies = Vec::new();
        let was_parked = self.abandon_parking(name)? || self.departure(name).is_some();
        for no in self.source(name)?.targets.clone() {
            if self.end_feed(no, context)? {
                copies.push(no);
            }
        }

        let source = self.source_mut(name)?;
        let CaptureState::Captured { schema, .. } = &source.state else {
            return Err(impossible(format_args!("{name} is released, and is not captured")));
        };
        let columns = schema.columns.iter().map(|column| column.name.clone()).collect();
        source.notes.forbid_resuming("its source table was renamed, replaced or reloaded");
        let mut renewal = DetachedTable::new(name, columns, core::mem::take(&mut source.notes), trigger);

        let mut leftovers = Vec::new();
        let mut detach = Vec::new();
        let targets = core::mem::take(&mut source.targets);
        let was_attached = self.cancel_actions_for(name, &targets);
        for no in targets {
            let destination = self.destination(no)?.clone();
            let at = visible_up_to(no, &destination, context);
            let quarantine = destination.quarantine().cloned();
            if quarantine.is_none() && was_attached {
                detach.push(TableAction::Detach(no));
            }

            let is_recovered = destination.rebuild.as_ref().is_some_and(|rebuild| rebuild.requested);
            let is_recovered = is_recovered
                || destination.mode.is_history() && (destination.sweep.is_some() || destination.is_reset());
            let unfinished = if destination.altering().is_some_and(|change| change.trigger == Trigger::Truncate) {
                Some(Unfinished::Reset)
            } else {
                is_recovered.then_some(Unfinished::Rebuild)
            };

            leftovers.extend(self.abandon_rebuild(no, copies.contains(&no))?);
            self.remove_target(no)?;
            let sink = destination.name.clone();
            let mode = destination.mode;
            renewal.add(DetachedTarget { no, sink, mode, at, quarantine, unfinished, last: None });
        }

        adjust(&mut renewal);
        if self.is_shadow(name) {
            renewal.gone = true;
            for DetachedTarget { sink, .. } in &renewal.detached {
                self.queue_removal(Removal::of_work_table(name, sink, None));
            }
        }
        if renewal.gone {
            renewal.notes.departed = None;
        } else if let Some(departed) = &mut renewal.notes.departed {
            departed.has_unread_changes = true;
        }
        let has_dropped_rows = renewal.notes.targets.any(|target| target.dropped.is_some());
        let keeps_table = has_dropped_rows || renewal.gone && (context.policy)(name).drops != Drops::Follow;
        for rescue in leftovers.iter_mut().filter_map(|leftover| leftover.rescue.as_mut()) {
            rescue.is_reproducible &= !keeps_table;
        }

        self.persist(TableWrite::Released { renewal: Box::new(renewal.clone()), leftovers: leftovers.clone() });
        self.actions.extend(detach);
        self.drop_leftovers(leftovers);

        if renewal.gone {
            self.forget(name);
            if was_parked {
                self.describe(name);
            }
        } else {
            self.source_mut(name)?.renewal = Some(Box::new(renewal));
            self.describe(name);
        }
        Ok(())
    }
}
