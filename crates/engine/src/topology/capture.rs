//! Transitions for adding and removing source tables: discovery, reading the schema, attaching targets, and DROP or
//! RENAME.

use std::sync::Arc;

use millstream_binlog::Position;
use millstream_doris_sink::Mode;

use super::Topology;
use super::cause::RebuildCause;
use super::event::{Barrier, Context, Described, Description, NotCreated, TableAction};
use super::naming::Begins;
use super::resumption::{Resumption, marker_before, note_reload, note_replaced_history, note_replaced_upsert};
use super::shard::ShardRefill;
use super::state::{CaptureState, Destination, DestinationState, SourceTable};
use crate::checkpoint::Trigger;
use crate::checkpoint::new_table::EarlierRows;
use crate::checkpoint::parking::Departed;
use crate::checkpoint::{DetachedTable, NotFollowed, Step, TableUpdate, TableWrite};
use crate::config::{Drops, Reread};
use crate::delivery::{TargetNo, TargetState};
use crate::error::RunError;
use crate::key::KeyRange;
use crate::mutants::Broken;
use crate::name::QualifiedName;
use crate::notice::{Notice, NoticeKind};
use crate::schema::account::Object;

impl Topology {
    pub(super) fn appeared(&mut self, name: &QualifiedName) {
        let name = self.find(name).unwrap_or(name).clone();
        if self.is_shadow(&name) {
            return;
        }
        if !self.sources.contains_key(&name) {
            tracing::info!(table = %name, "found a new table that matches source.tables");
        }

        let is_described_as_new = self.sources.contains_key(&name) && self.next_new_table(&name).is_some();
        if !self.sources.get(&name).is_some_and(SourceTable::is_captured) && !is_described_as_new {
            self.describe(&name);
            if let Some(source) = self.sources.get_mut(&name) {
                source.is_retried = false;
            }
        }
    }

    pub(super) fn created_in_source(&mut self, name: QualifiedName, time: u64) {
        let name = self.find(&name).cloned().unwrap_or(name);
        self.preexisting.remove(&name);
        if !self.sources.get(&name).is_some_and(SourceTable::is_captured) {
            self.created.insert(name, time);
        }
    }

    pub(super) fn retry_refused(&mut self, name: &QualifiedName) -> Result<(), RunError> {
        if self.sources.get(name).is_some_and(|source| matches!(source.state, CaptureState::Refused { .. })) {
            self.describe(name);
            self.source_mut(name)?.is_retried = true;
        }
        Ok(())
    }

    /// Requests the schema of a table without targets from the source's catalog. This supersedes any earlier request or
    /// result.
    pub(super) fn describe(&mut self, name: &QualifiedName) {
        self.last_ticket = self.last_ticket.wrapping_add(1);
        let state = CaptureState::Describing { ticket: self.last_ticket };
        self.sources.entry(name.clone()).or_insert_with(|| SourceTable::new(CaptureState::REFUSED)).state = state;
        self.touched.insert(name.clone());
        self.actions.push(TableAction::Describe { table: name.clone(), ticket: self.last_ticket });
    }

    /// Handles a dropped or renamed table. A table that is still replicated is left to
    /// [`TableEvent::Replaced`](super::TableEvent::Replaced), which waits until its loads are committed.
    pub(super) fn vanished(&mut self, name: &QualifiedName, context: &Context<'_>) -> Result<(), RunError> {
        let Some(name) = self.find(name).cloned() else { return Ok(()) };
        let source = self.source(&name)?;

        if self.next_new_table(&name).is_some() {
            // Its catch-up applies the statement.
        } else if !source.is_captured() {
            self.persist(TableWrite::Gone(name.clone()));
            self.forget(&name);
        } else if !self.is_served(source) {
            self.release_table(&name, Trigger::other("DROP or RENAME of a quarantined table"), context, |renewal| {
                renewal.gone = true;
                renewal.altered = true;
            })?;
        }
        Ok(())
    }

    /// The write that releases the table stores this.
    pub(super) fn renamed(&mut self, from: &QualifiedName, to: QualifiedName) {
        if let Some(SourceTable { notes, renewal, .. }) = self.sources.get_mut(from) {
            renewal.as_mut().map_or(notes, |renewal| &mut renewal.notes).renamed_to = Some(to);
        }
    }

    /// Handles a dropped database. Replicated and [idle](Self::is_idle) tables are handled later, once their loads are
    /// committed.
    pub(super) fn database_dropped(&mut self, database: &str, context: &Context<'_>) -> Result<(), RunError> {
        let names =
            self.sources.keys().filter(|name| self.policy.case.same(&name.database, database) && !self.is_idle(name));
        for name in Vec::from_iter(names.cloned()) {
            self.vanished(&name, context)?;
        }
        Ok(())
    }

    /// Removes a table that has no targets.
    pub(super) fn forget(&mut self, name: &QualifiedName) {
        self.touched.insert(name.clone());
        self.created.remove(name);
        if self.sources.remove(name).is_some_and(|source| source.refusal.is_some()) {
            self.persist_refusals();
        }
    }

    pub(super) fn refusals(&self) -> Vec<NotFollowed> {
        let refused = |(name, source): (&QualifiedName, &SourceTable)| {
            Some(NotFollowed {
                database: name.database.to_string(),
                table: name.table.to_string(),
                reason: source.refusal.clone()?,
            })
        };
        self.sources.iter().filter_map(refused).collect()
    }

    pub(super) fn persist_refusals(&mut self) {
        self.persist(TableWrite::Refusals(self.refusals()));
    }

    fn refuse(&mut self, name: &QualifiedName, reason: String) -> Result<(), RunError> {
        // The table may be acceptable as the catalog shows it now.
        if self.next_new_table(name).is_some() {
            self.needs_snapshot(name, "it was refused");
            return Ok(());
        }

        let source = self.source_mut(name)?;
        source.state = CaptureState::REFUSED;
        if core::mem::take(&mut source.is_retried) && source.refusal.as_ref() == Some(&reason) {
            return Ok(());
        }

        tracing::warn!(
            table = %name,
            reason,
            "this table cannot be replicated and is quarantined, so its rows are skipped. It is retried after a DDL \
             statement changes it, and at the next start"
        );
        if source.refusal.replace(reason.clone()).as_ref() != Some(&reason) {
            self.add_notice(Notice::new(NoticeKind::Error, "it was quarantined").because(&reason).of_table(name));
            self.persist_refusals();
        }
        self.actions.push(TableAction::CountRefusal);
        Ok(())
    }

    pub(super) fn described(
        &mut self,
        name: &QualifiedName,
        ticket: u64,
        renewal: Option<Box<DetachedTable>>,
        found: Described,
    ) -> Result<(), RunError> {
        if !self.awaits(name, ticket) {
            return Ok(());
        }

        let source = self.source_mut(name)?;
        if source.is_captured() {
            return self.reviewed(name, found);
        }
        source.renewal = renewal;

        if let Some(reason) = self.lost_changes(name) {
            if matches!(found, Described::Table(_)) && self.may_replace_incomplete(name) {
                return self.replace_incomplete(name);
            }
            return self.refuse(name, reason);
        }

        let source = self.source_mut(name)?;
        match found {
            Described::Table(description) => {
                let spelled = QualifiedName::of(&description.table.schema);
                if spelled == *name {
                    source.state = CaptureState::Described(description);
                } else {
                    // The statement spelled the name in a different letter case. The table's state is stored under the
                    // catalog's spelling.
                    self.give_up_new_tables(name);
                    self.forget(name);
                    self.appeared(&spelled);
                }
            }
            Described::Missing(until) => source.state = CaptureState::Invisible { until, is_absent: false },
            Described::Absent(until) => source.state = CaptureState::Invisible { until, is_absent: true },
            Described::NoTable => {
                self.give_up_new_tables(name);
                self.forget(name);
            }
            Described::NeedsSnapshot(reason) => self.needs_snapshot(name, &reason),
            Described::Refused(reason) => self.refuse(name, reason)?,
        }
        Ok(())
    }

    /// Tables that are not in the catalog, and that the binlog has not dropped up to `here`.
    pub(crate) fn hidden_at<'t>(&'t self, here: &'t Position) -> impl Iterator<Item = &'t QualifiedName> {
        let is_hidden = move |source: &SourceTable| {
            matches!(&source.state, CaptureState::Invisible { until, .. } if here >= until)
                && source.current_or_detached_notes().departed.is_none()
        };
        self.pending.iter().filter(move |name| self.sources.get(*name).is_some_and(is_hidden))
    }

    pub(super) fn passed(&mut self, here: &Position, context: &Context<'_>) -> Result<(), RunError> {
        for name in self.hidden_at(here).cloned().collect::<Vec<_>>() {
            if self.next_new_table(&name).is_some() {
                self.needs_snapshot(&name, "the catalog does not show it");
                continue;
            }

            if let SourceTable { state: CaptureState::Invisible { is_absent, .. }, renewal, .. } = self.source(&name)?
                && (*is_absent || self.is_vacated(&name))
            {
                if renewal.as_ref().is_none_or(|renewal| renewal.gone) {
                    self.vanished(&name, context)?;
                } else {
                    let statement = "a DROP or RENAME that was not read".to_owned();
                    self.note_departure(
                        &name,
                        Box::new(Departed { is_dropped: true, statement, ..Departed::default() }),
                    )?;
                }
                continue;
            }

            let reason = format!(
                "the table appears in the binlog, but the source user cannot see it. Exclude it with \"!{name}\" in \
                 source.tables, or run: {}",
                self.account().grant("SELECT", Object::Table(&name.database, &name.table))
            );
            self.refuse(&name, reason)?;
        }
        Ok(())
    }

    /// The tables whose schema is valid at `here`, and whose Doris tables can be prepared.
    pub(crate) fn creatable<'t>(
        &'t self,
        here: Option<&'t Position>,
    ) -> impl Iterator<Item = (&'t QualifiedName, &'t Description)> {
        self.pending.iter().filter_map(move |name| {
            let SourceTable { state: CaptureState::Described(found), renewal, .. } = self.sources.get(name)? else {
                return None;
            };
            // A new shard may match the merged table's schema only after the other shards' schema changes have finished.
            let waits = |(table, _): &_| {
                renewal.is_none() && self.is_any_shard_held(table)
                    || self.awaits_removal(table, found, renewal.as_deref())
                    || self.awaits_parked(table, found)
                    || self.awaits_departure(table, name)
                    || self.awaits_move(table, name)
            };
            (*here? >= found.fence && !found.routes.iter().any(waits)).then_some((name, &**found))
        })
    }

    /// The tables whose Doris tables are being prepared, or are prepared.
    pub(crate) fn joining(&self) -> impl Iterator<Item = &Description> {
        self.pending.iter().filter_map(|name| match &self.sources.get(name)?.state {
            CaptureState::Creating(description) | CaptureState::Prepared { description, .. } => Some(&**description),
            _ => None,
        })
    }

    pub(crate) fn is_creating(&self, name: &QualifiedName) -> bool {
        self.sources.get(name).is_some_and(|source| matches!(source.state, CaptureState::Creating(_)))
    }

    pub(super) fn create(&mut self, name: &QualifiedName, context: &Context<'_>) -> Result<(), RunError> {
        let Some(SourceTable { state: CaptureState::Described(description), renewal, .. }) = self.sources.get(name)
        else {
            return Ok(());
        };
        let description = description.clone();
        let renewal = renewal.as_deref();

        let request = self.request(name);
        let must_ask = (context.policy)(name).reread == Reread::Ask;
        let undecided = description.undecided.as_ref().map(|undecided| undecided.reason.clone());
        let mut refusal = undecided.or_else(|| self.route_conflict(&description));
        if refusal.is_none()
            && let Some(renewal) = renewal
        {
            refusal = Self::needs_decision(renewal, &description, request, must_ask, context.now);
        }
        if let Some(reason) = refusal {
            return self.refuse(name, reason);
        }

        let is_new = |(route, _): &&(QualifiedName, Mode)| {
            renewal.is_none_or(|renewal| !renewal.owns(route))
                && !description.beginning.as_ref().is_some_and(|it| it.continues(route))
        };
        let destinations = description.routes.iter().filter(is_new).cloned().collect();
        self.source_mut(name)?.state = CaptureState::Creating(description.clone());
        self.actions.push(TableAction::Create { description, destinations });
        Ok(())
    }

    fn route_conflict(&self, description: &Description) -> Option<String> {
        let mut own = std::collections::BTreeSet::new();
        for (route, _) in &description.routes {
            let shard = description.notes.shard(&QualifiedName::new(&route.database, &route.table));
            let other = self.tables.clash(&route.to_string(), shard).and_then(|no| self.source_of(*no).ok());
            if let (Some(other), Some(shard)) = (other, shard) {
                return Some(format!("its shard name {shard:?} in {route} clashes with the table {other}"));
            }
            if other.is_some() || !own.insert(route.folded()) {
                return Some(format!(
                    "its target {route} belongs to another table; give it another one with a [[route]]"
                ));
            }
        }
        None
    }

    pub(super) fn created(&mut self, name: &QualifiedName, result: Result<bool, NotCreated>) -> Result<(), RunError> {
        let Some(SourceTable { state: CaptureState::Creating(description), .. }) = self.sources.get(name) else {
            return Ok(());
        };

        match result {
            Ok(keeps_rows) => {
                self.source_mut(name)?.state = CaptureState::Prepared { description: description.clone(), keeps_rows };
                Ok(())
            }
            Err(NotCreated::Refused(reason)) => self.refuse(name, reason),
            Err(NotCreated::Owned(reason, awaited)) => {
                self.refuse(name, reason)?;
                if self.source(name)?.is_refused() {
                    self.source_mut(name)?.state = CaptureState::Refused { awaited };
                }
                Ok(())
            }
            Err(NotCreated::Later) => {
                self.describe(name);
                Ok(())
            }
        }
    }

    /// Captures a table. One state write stores the table, its targets, and the steps to run on Doris tables that it
    /// used before.
    pub(super) fn attach(
        &mut self,
        name: &QualifiedName,
        mut description: Description,
        barrier: &Barrier,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        let new_table = self.take_new_table(name, &mut description);
        let Description { table, mut notes, routes, excluded, beginning, .. } = description;
        let was_new = beginning.as_ref().map(|it| it.id);
        let new_table = new_table.as_ref().zip(beginning.as_ref().filter(|it| !it.targets.is_empty()));
        let request = self.requests.remove(name).unwrap_or_default();
        for target in notes.targets.values_mut() {
            target.resumed_for_resync = None;
        }
        // An altered or stuck target lags behind, so a restart may read the binlog from an earlier position. Record
        // from which position this table's schema is valid.
        notes.since = (self.is_altering() || !self.stuck.is_empty()).then(|| barrier.offset.passed.clone());

        let source = self.source_mut(name)?;
        let renewal = source.renewal.take();
        let was_refused = source.refusal.take().is_some();
        source.is_retried = false;
        source.state =
            CaptureState::Captured { schema: Arc::new(table.schema.clone()), needs_full_scan: table.needs_full_scan };

        if let Some(renewal) = &renewal {
            let keeps = (context.policy)(name).drops != Drops::Follow;
            let old = Vec::from_iter(routes.iter().map(|(route, _)| route.clone()).filter(|route| renewal.owns(route)));
            notes.reconcile(&old, &renewal.columns, &table.column_names(), keeps && renewal.altered);
            notes.recovered(&old, &table.column_names(), keeps);
            notes.supersede(excluded);
            self.end_fallbacks(renewal, &routes, &mut notes);
        }
        let created_at = self.created.remove(name);
        if renewal.as_ref().is_none_or(|renewal| renewal.is_replaced()) {
            notes.created_at = created_at;
        }
        let is_keyless = table.schema.key.is_empty();
        if renewal.is_none() && is_keyless {
            notes.keyless_since = Some(context.now);
        }

        let was_swapped_out = core::mem::take(&mut notes.is_swapped_out);
        let position = new_table.and_then(|(table, beginning)| Self::begin_new_table(table, beginning, &mut notes));
        let mut complete = Vec::new();
        let mut lasts = Vec::new();
        let mut kept_modes = Vec::new();
        let mut continued = Vec::new();

        for (route, mode) in routes {
            let old = renewal.as_deref().filter(|renewal| renewal.owns(&route));
            let detached = old.and_then(|renewal| renewal.detached(&route));
            let no = detached.map_or_else(|| TargetNo(self.last_target.saturating_add(1)), |target| target.no);
            let is_undisturbed = detached.is_none_or(|it| it.quarantine.is_none() && it.unfinished.is_none());
            let is_fresh = is_undisturbed && new_table.is_some_and(|(_, beginning)| beginning.is_fresh(&route));
            if is_fresh && old.is_some() {
                notes.target_mut(&route).forget_table();
            }
            notes.give_up_drops(&route);
            let mut destination = Destination::new(route, mode, &notes);
            let is_scanned = table.needs_full_scan
                && new_table.is_none_or(|(_, beginning)| *beginning.of(&destination.name) != Begins::Empty);

            if !is_fresh && let Some(renewal) = old {
                let since = detached.map_or(&barrier.offset, |target| &target.at).clone();
                let may_stand_in = destination.shard.is_none() && self.has_stand_in(name, &destination.name);
                let is_stand_in = may_stand_in && mode.is_history();
                let had_current_rows = detached.is_some_and(|target| target.mode.holds_current_rows());
                notes.has_lost_key |= is_stand_in && had_current_rows;

                let resumption = match Resumption::of(renewal, &destination.name, mode, request) {
                    // No truncate marker can separate the old rows from those of a full table scan.
                    Resumption::Continue if is_stand_in && table.needs_full_scan => {
                        Resumption::Rebuild { requested: true }
                    }
                    other => other,
                };
                let is_rebuilt = matches!(resumption, Resumption::Rebuild { .. });
                if is_stand_in && is_rebuilt && is_keyless && renewal.is_replaced() {
                    notes.keyless_since = Some(context.now);
                }

                match resumption {
                    Resumption::Reset => destination.alter(vec![Step::Reset], Trigger::Truncate),
                    Resumption::Rebuild { requested } if destination.shard.is_some() => {
                        let catches_up = new_table.is_some() && !table.needs_full_scan && !renewal.lacks_changes;
                        let refill = ShardRefill {
                            is_scanned: table.needs_full_scan,
                            next_sequence: barrier.sequence.change,
                            missed_deletes: true,
                            // Unless an heir catches up, it misses the deletes since the rename. Only earlier kept rows stay in it.
                            has_gap: !(renewal.is_heir() && (notes.keeps_rows || catches_up)) || renewal.altered,
                        };
                        destination.refill_shard(refill, RebuildCause { requested, trigger: renewal.trigger.clone() });
                        lasts.push((no, Some(barrier.sequence.change.saturating_sub(1))));
                    }
                    Resumption::Rebuild { requested } => {
                        let cause = RebuildCause { requested, trigger: renewal.trigger.clone() };
                        let rebuild = self.begin_rebuild(name, &mut destination, since, cause);
                        rebuild.last_own = detached.filter(|_| renewal.gone).and_then(|target| target.last);
                    }
                    Resumption::Continue => {
                        let marks = (context.policy)(name).marks_truncates;
                        let has_rows = detached.is_none_or(|target| target.last.is_some());
                        let marker = marks.then(|| marker_before(barrier.sequence.change, context.now));
                        destination.continue_history(marker, has_rows, renewal.trigger.clone(), &mut notes);

                        // Without markers, the rows of an interrupted scan must be found and removed.
                        if is_scanned && !marks {
                            notes.history_end = Some((barrier.sequence.scan_row, barrier.sequence.change));
                        } else {
                            notes.history_end = None;
                            continued.push(no);
                        }
                        let last = match detached {
                            Some(target) => target.last,
                            None => Some(barrier.sequence.change.saturating_sub(1)),
                        };
                        lasts.push((no, last));
                    }
                    Resumption::Wait(why) => destination.state = DestinationState::Quarantined(why.clone()),
                }

                let is_emptied = destination.altering().is_some_and(|change| change.trigger == Trigger::Truncate);
                if !is_emptied {
                    kept_modes.push(mode);
                }

                if renewal.is_replaced() {
                    let policy = (context.policy)(name);
                    let was_history = detached.is_some_and(|target| target.mode.is_history());
                    if is_rebuilt && destination.shard.is_none() {
                        note_reload(&mut notes, &destination.name, table.column_names(), policy);
                    }
                    if is_rebuilt && was_history && may_stand_in {
                        note_replaced_history(&mut notes, &destination.name, renewal, policy);
                        notes.reloaded_at = notes.target(&destination.name).is_reloaded_history.then_some(context.now);
                    } else if mode.holds_current_rows() && !was_swapped_out {
                        note_replaced_upsert(&mut notes, &destination.name, renewal, policy);
                    }
                }

                if destination.is_quarantined() {
                    notes.froze(renewal.notes.frozen_columns.iter().chain(&renewal.columns).cloned());
                }
                if detached.is_some_and(|target| target.quarantine.is_some()) && !destination.is_quarantined() {
                    tracing::info!(table = %destination.name, "target released from quarantine");
                }
            }

            let is_loaded_as_it_is =
                destination.rebuild.is_none() && !destination.is_reset() && !destination.is_quarantined();
            if is_loaded_as_it_is && notes.target(&destination.name).awaits_replacement {
                self.begin_replacement(name, &mut destination);
            } else if old.is_none() && notes.target(&destination.name).has_earlier_shard_rows {
                destination.take_shard_over(table.needs_full_scan, barrier.sequence.change);
                lasts.push((no, Some(barrier.sequence.change.saturating_sub(1))));
            } else if core::mem::take(&mut notes.target_mut(&destination.name).continues_history) {
                let marker =
                    (context.policy)(name).marks_truncates.then(|| marker_before(barrier.sequence.change, context.now));
                destination.take_history_over(marker, &mut notes);
                continued.push(no);
                lasts.push((no, Some(barrier.sequence.change.saturating_sub(1))));
            }

            if let Some((table, beginning)) = new_table {
                if self.begin_target(table, beginning, &mut destination, &mut notes) {
                    complete.push(no);
                } else if matches!(table.rows, EarlierRows::InDoris(_)) && mode.has_unique_key() && !is_scanned {
                    // Its former target has the earlier rows, so a drop during the snapshot need not lose any.
                    continued.push(no);
                }
                if matches!(beginning.of(&destination.name), Begins::AsRenamed(_) | Begins::WithCopy(_)) {
                    lasts.insert(0, (no, Some(barrier.sequence.change.saturating_sub(1))));
                }
            }

            self.add_target(name, no, destination);
        }

        if (request.truncate || request.discard) && kept_modes.is_empty() {
            notes.emptied();
        }
        notes.keeps_rows &= !request.discard || kept_modes.iter().any(|mode| mode.holds_current_rows());

        if renewal.is_none() && !notes.shaped.origins.is_empty() {
            let from = Vec::from_iter(
                notes.shaped.origins.iter().map(|QualifiedName { database, table }| format!("{database}.{table}")),
            )
            .join(", ");
            tracing::warn!(table = %name, from, "unless it has inherit = false, the table inherits masks, exclusions and filters");
        }
        for (column, cause) in &notes.withheld.columns {
            tracing::warn!(table = %name, column, "column withheld, because it {}", cause.describe());
        }
        // The rows of a full table scan can have lower sequence numbers than the last marker.
        notes.marked_at = None;
        self.source_mut(name)?.notes = notes;

        let is_preexisting = self.preexisting.remove(name) && renewal.is_none();
        let source = self.source(name)?;
        // A replacement table always gets a snapshot, whatever the snapshot mode.
        let is_filled = |d: &Destination| d.is_replaced() || d.is_reset();
        let live = barrier.skips_snapshot && is_preexisting && !self.targets_of(source).any(|(_, d)| is_filled(d));

        // A history that continues also gets the changes of rows that the snapshot has not read yet.
        let state = |no| TargetState {
            done: Vec::from_iter((live || complete.contains(&no)).then(KeyRange::default)),
            may_hold_more: continued.contains(&no) && !complete.contains(&no),
            ahead: position.clone(),
        };

        let mut update = self.build_update(name, source.targets.iter().map(|no| (*no, Some(state(*no)))))?;
        for target in &mut update.targets {
            target.last = lasts.iter().find(|(no, _)| *no == target.no).and_then(|(_, last)| *last);
            if request.truncate && !self.policy.rules.hold(Broken::TruncateIntent) {
                target.altering = None;
            }
        }
        let served = self.targets_of(source).filter(|(_, d)| !d.is_quarantined());
        let targets: Vec<_> = served.map(|(no, _)| (no, state(no))).collect();

        self.store_update(TableUpdate { table: Some(table), was_new, ..update });
        if was_refused {
            self.persist_refusals();
        }

        let done = match &renewal {
            None => "table added",
            Some(_) if request.is_any() => "resync started",
            Some(_) if complete.len() == targets.len() => "table added again, from the binlog",
            Some(_) => "table added again; starting a new snapshot",
        };
        tracing::info!(table = %name, live, "{done}");
        let is_read_again = request.is_any() || renewal.is_some();
        self.announce(if is_read_again { NoticeKind::Rebuild } else { NoticeKind::SchemaChange }, name, done);
        self.attach_targets(name, targets);
        Ok(())
    }

    pub(super) fn attach_targets(&mut self, name: &QualifiedName, targets: Vec<(TargetNo, TargetState)>) {
        let advance: Vec<_> = targets.iter().map(|(no, _)| TableAction::Advance(*no)).collect();
        if !targets.is_empty() {
            self.actions.push(TableAction::Attach { table: name.clone(), targets });
        }
        self.actions.extend(advance);
    }
}
