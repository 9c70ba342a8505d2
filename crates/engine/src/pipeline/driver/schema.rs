//! Tables that a statement has changed: their targets follow, as [`plan`](crate::sink::evolve::plan) decides.
//!
//! Everything in front of the statement is committed. One durable write says what the table is from there on, where its targets stand (behind
//! the statement: whatever comes again of it is passed over) and what is left to do for them. Then the stream goes on; a target whose table
//! Doris has still to change waits with its rows, alone.

mod renew;
mod steps;

use tokio::time::Instant;

use crate::checkpoint::{Altering, Backend, LogPlace, StoredTable, StoredTarget, TableNotes, TargetEvolution};
use crate::config::SchemaPolicy;
use crate::delivery::{TableMode, TargetOffset, TargetState};
use crate::dispatch::{LeftOut, TableVersion};
use crate::error::RunError;
use crate::merge::GroupId;
use crate::mutants::Broken;
use crate::pipeline::driver::Driver;
use crate::pipeline::targets::{ToCapture, encode_options, output, planned};
use crate::reason::StopReason;
use crate::schema::ddl::{Evolution, Follow, Rows};
use crate::schema::hidden::renamed_after;
use crate::sink::evolve::columns::Shape;
use crate::sink::evolve::plan::{Change, Plan, Read, Standing};
pub(crate) use crate::sink::evolve::queue::Alters;
use crate::sink::evolve::run::rebuild_name;
use crate::sink::target::{Target, Writer};

/// A table behind a statement.
struct Evolved {
    table: ToCapture,
    version: TableVersion,
    notes: TableNotes,
    /// How each target follows.
    plans: Vec<(usize, Plan)>,
    /// Targets that wait for somebody, and why.
    waiting: Vec<(usize, String)>,
}

impl<B: Backend> Driver<'_, B> {
    /// A table is what `evolution` says from `behind` on.
    pub(crate) async fn evolve_table(
        &mut self,
        left: &LeftOut,
        evolution: &Evolution,
        behind: &TargetOffset,
    ) -> Result<(), RunError> {
        if evolution.reordered {
            let collations = self.preparer.collations(&evolution.schema).await?;
            self.collations.learn(&collations);
            self.weigher.learn(collations);
        }
        let (before, notes) = self.stored_table(left.table)?;
        let mut evolved = match self.plan_evolution(left.table, evolution, &before, notes) {
            Ok(evolved) => evolved,
            Err(why) => return self.renew_altered(left.table, &format!("{} ({}; {why})", left.statement, left.what)),
        };
        // First, as the next run must meet the statement again if this one ends here.
        for (index, why) in &evolved.waiting {
            self.wait_for_resync(*index, &left.statement, why)?;
        }
        self.begin_anew(&self.full_scans_of(left.table), "its table was altered")?;
        evolved.notes.since = self.rules.hold(Broken::SchemaPlace).then(|| behind.passed.clone());
        evolved.notes.last = Some(self.summary(&evolved.plans, &left.statement));
        self.carry_out(&evolved.table, &evolved.notes, &evolved.plans, &left.statement, behind)?;
        self.switch_schema(left, evolved);
        Ok(())
    }

    /// The same while the stream goes on, where no target has anything to do. Whether that was so; if not, nothing is done.
    pub(crate) fn evolve_quietly(&mut self, left: &LeftOut) -> Result<bool, RunError> {
        let (Follow::Evolve(evolution), Some(txn)) = (&left.follow, self.core.open_transaction()) else {
            return Ok(false);
        };
        let (before, notes) = self.stored_table(left.table)?;
        let Ok(mut evolved) = self.plan_evolution(left.table, evolution, &before, notes.clone()) else {
            return Ok(false);
        };
        // A restart in front of the statement goes back to the schema of before, and not to the notes.
        let is_idle = evolution.rows == Rows::Same
            && evolved.notes == notes
            && evolved.waiting.is_empty()
            && evolved.plans.iter().all(|(_, plan)| plan.is_idle());
        if !is_idle || self.core.late_places_of(left.table).is_some() || !self.full_scans_of(left.table).is_empty() {
            return Ok(false);
        }
        self.core.drain_encoders()?;
        if self.core.outputs().has_failed() {
            // The plans may be about a target that is to be quarantined.
            return Ok(false);
        }
        let moved = evolution.schema.columns.iter().map(|column| &column.name).ne(&before.column_names());
        if moved && !self.send_old_rows(left.table)? {
            return Ok(false);
        }
        evolved.notes.last = Some(self.summary(&evolved.plans, &left.statement));
        if !self.store.evolve_at(self.era, &before, &evolved.table.stored(), &evolved.notes, &txn)? {
            return Ok(false);
        }
        for (index, _) in &evolved.plans {
            let target = self.target_at(*index)?;
            let fresh = self.output_for(target, &evolved.table, &target.table, target.last.clone())?;
            self.core.outputs_mut().set_encoder(*index, fresh);
        }
        self.switch_schema(left, evolved);
        Ok(true)
    }

    /// Makes loads of the rows that have their columns in the old order or spelling. `false`: they have to wait for the end of the epoch.
    fn send_old_rows(&mut self, table: usize) -> Result<bool, RunError> {
        for index in self.core.outputs().of_table(table) {
            let target = self.target_at(index)?;
            if (target.patched || target.altering) && self.core.outputs().batch_bytes(index) > 0 {
                return Ok(false);
            }
            self.core.seal_load(index)?;
        }
        self.send_uploads();
        Ok(true)
    }

    /// What a table is behind a statement, and what becomes of its targets; or why it cannot be captured so.
    fn plan_evolution(
        &self,
        source: usize,
        evolution: &Evolution,
        before: &StoredTable,
        mut notes: TableNotes,
    ) -> Result<Evolved, String> {
        let (config, case, schema) = (&self.preparer.config, self.preparer.case, &evolution.schema);
        let excluded = (config.table_rules.excluded_names(&schema.database, &schema.table, case), &*notes.excluded);
        notes.excluded =
            renamed_after(excluded, &before.column_names(), schema, &evolution.was, evolution.catalog.is_none());
        if let Some(end) = evolution.catalog.as_ref().map(|catalog| &catalog.log_end) {
            let server = self.plan.server_uuid.clone();
            notes.from_catalog = Some(LogPlace { server, file: end.file.to_string(), offset: end.offset });
        }
        let table = ToCapture::new(config, case, before.evolved(evolution), &notes).map_err(|e| e.to_string())?;
        let version = table.version(config, case, &self.collations).map_err(|e| e.to_string())?;
        let change = Change {
            before: &before.schema,
            evolution,
            policy: self.policy(before),
            options: encode_options(config),
            whole: table.is_whole(),
            skips_backfill: config.skips_backfill(),
        };
        let (mut plans, mut waiting) = (Vec::new(), Vec::new());
        for (index, target) in self.core.targets().iter().enumerate().filter(|(_, t)| t.source == source && !t.out) {
            match self.plan_target(&change, target, &table, &mut notes) {
                Ok(plan) => plans.push((index, plan)),
                Err(why) => waiting.push((index, why)),
            }
        }
        Ok(Evolved { table, version, notes, plans, waiting })
    }

    fn plan_target(
        &self,
        change: &Change<'_>,
        target: &Target,
        table: &ToCapture,
        notes: &mut TableNotes,
    ) -> Result<Plan, String> {
        let (merge, shown) = (self.core.merge(), table.shown());
        let new;
        let shapes = match &target.writer {
            Writer::Doris { plan, .. } => {
                new = planned(Some(table), &stored(target, table, &target.table)).map_err(|e| e.to_string())?;
                Some([Shape { table: plan, shown: &target.shown }, Shape { table: &new, shown: &shown }])
            }
            Writer::Jsonl { .. } => None,
        };
        let standing = Standing {
            mode: target.mode,
            shapes,
            partly_read: !merge.is_live(target.group) && !merge.durable_ranges(target.group).is_empty(),
            has_watermarks: merge.has_watermarks(target.group),
            rebuilding: self.alters.place(target.no).is_some(),
        };
        change.plan(&standing, notes)
    }

    /// Writes down what a table is and what its targets have to do, which stand at `place`; then begins with it.
    fn carry_out(
        &mut self,
        table: &ToCapture,
        notes: &TableNotes,
        plans: &[(usize, Plan)],
        statement: &str,
        place: &TargetOffset,
    ) -> Result<(), RunError> {
        let mut all = Vec::new();
        for (index, plan) in plans {
            let (target, merge) = (self.target_at(*index)?, self.core.merge());
            let ahead = self.rules.hold(Broken::SchemaPlace).then(|| merge.place(target.group, place.clone()));
            let change = Altering { steps: plan.steps.clone(), next: 0, statement: statement.to_owned() };
            let beside = || rebuild_name(self.core.outputs().pipeline(), self.visible_name(target));
            all.push(TargetEvolution {
                target: target.no,
                state: plan.state(target.mode, TargetState { ahead, ..merge.checkpoint(target.group) }),
                altering: (!plan.steps.is_empty() && self.rules.hold(Broken::SchemaIntent)).then_some(change),
                beside: (plan.read == Read::Rebuild).then(beside),
            });
        }
        self.store.evolve(self.era, &table.stored(), notes, &all)?;
        for ((index, plan), TargetEvolution { target: no, state, altering, beside }) in plans.iter().zip(all) {
            if plan.read != Read::No {
                self.core.regroup(*index, state.may_hold_more);
            }
            let target = self.target_at(*index)?;
            let fresh = self.output_for(target, table, beside.as_ref().unwrap_or(&target.table), state)?;
            let place = beside.map(|_| self.visible_name(target).to_owned());
            self.alters.fills_beside(no, place);
            self.core.outputs_mut().forget_late(*index);
            self.core.outputs_mut().set_form(*index, fresh);
            if plan.read == Read::Rebuild {
                self.core.outputs_mut().write_off(*index);
            }
            if let Some(change) = altering {
                self.hold_target(*index, change, Instant::now());
            }
        }
        self.forget_closed_chunks();
        Ok(())
    }

    /// Rows are decoded and read by the new schema from here on. Chunks that are on their way may have been read on either side.
    fn switch_schema(&mut self, left: &LeftOut, Evolved { version, notes, .. }: Evolved) {
        let groups = self.groups_of(left.table);
        let chunks = self.chunks.tables.iter().filter(|(_, id)| groups.contains(id)).map(|(chunk, _)| *chunk);
        for chunk in chunks.collect::<Vec<_>>() {
            self.abandon_chunk(chunk);
        }
        self.chunks.altered.retain(|group, _| !groups.contains(group));
        if matches!(&left.follow, Follow::Evolve(evolution) if evolution.reordered) {
            self.core.forget_cuts(left.table);
        }
        self.core.evolve(left.table, version);
        self.core.note_origin(left.table, &notes, &self.plan.server_uuid);
        self.core.report_mut().followed();
        tracing::info!(table = self.core.table_name(left.table), "{}", notes.last.unwrap_or_default());
    }

    /// What is done for a statement, in one line.
    fn summary(&self, plans: &[(usize, Plan)], statement: &str) -> String {
        let targets = plans.iter().filter_map(|(index, plan)| Some((self.core.target(*index)?, plan.done)));
        let done: Vec<String> =
            targets.map(|(t, done)| format!("{}.{} {done}", t.database, self.visible_name(t))).collect();
        let done = if done.is_empty() { "no target follows".to_owned() } else { done.join(", and ") };
        format!("schema change {statement:?}: {done}")
    }

    /// A target cannot follow by itself: it stays as it is until somebody asks for a new one. The run goes on, even without any other.
    fn wait_for_resync(&mut self, index: usize, statement: &str, why: &str) -> Result<(), RunError> {
        let target = self.target_at(index)?;
        let (no, source) = (target.no, target.source);
        let has_history = self.core.targets().iter().any(|t| t.source == source && t.mode == TableMode::Append);
        let reason = format!(
            "{}.{} does not follow {statement:?}: {why}. Copy what is to be saved, then `millstream resync -c FILE --truncate {}`{}",
            target.database,
            self.visible_name(target),
            self.core.table_name(source),
            if has_history { ", which empties the table's append targets too" } else { "" }
        );
        let is_lines = matches!(target.writer, Writer::Jsonl { .. });
        if target.staging.is_some() || is_lines || self.core.outputs().stops_for_one() {
            return self.poisoned(index, StopReason::Statement, reason);
        }
        if let (Some(place), Some(target)) = (self.alters.forget(no), self.core.target_mut(index)) {
            target.table = place;
        }
        self.quarantine(index, StopReason::Statement.marked(&reason))?;
        Ok(self.store.give_up_change(self.era, no)?)
    }

    /// What a table's targets wait for since a statement has changed it.
    pub(crate) fn changing(&self, table: usize) -> Option<String> {
        self.core.targets().iter().filter(|t| t.source == table && !t.out).find_map(|t| self.alters.reason(t.no))
    }

    /// The table that readers of a target see.
    fn visible_name<'a>(&'a self, target: &'a Target) -> &'a str {
        self.alters.place(target.no).unwrap_or(&target.table)
    }

    fn target_at(&self, index: usize) -> Result<&Target, RunError> {
        self.core.target(index).ok_or_else(|| StopReason::Fault.stopped(format!("there is no target {index}")))
    }

    fn stored_table(&self, table: usize) -> Result<(StoredTable, TableNotes), RunError> {
        let found =
            self.core.table(table).ok_or_else(|| StopReason::Fault.stopped(format!("there is no table {table}")))?;
        Ok(self.store.table(&found.schema.database, &found.schema.table)?)
    }

    fn policy(&self, StoredTable { schema, .. }: &StoredTable) -> SchemaPolicy {
        self.preparer.config.table_rules.schema(&schema.database, &schema.table, self.preparer.case)
    }

    fn groups_of(&self, table: usize) -> Vec<GroupId> {
        self.core.table(table).map_or_else(Vec::new, |t| t.groups.iter().map(|g| g.id).collect())
    }

    fn full_scans_of(&self, table: usize) -> Vec<GroupId> {
        let is_read = |id: &GroupId| self.core.merge().reads_whole(*id) || self.chunks.in_one_piece.is_reading(*id);
        self.groups_of(table).into_iter().filter(is_read).collect()
    }

    /// A target as it writes rows of `table` into the table `name`.
    fn output_for(
        &self,
        target: &Target,
        table: &ToCapture,
        name: &str,
        state: TargetState,
    ) -> Result<Target, RunError> {
        let pipeline = self.core.outputs().pipeline();
        output(&self.preparer.config, pipeline, table, &stored(target, table, name), target.source, target.group, state)
    }
}

fn stored(target: &Target, table: &ToCapture, name: &str) -> StoredTarget {
    StoredTarget {
        target: target.no,
        source: (table.schema.database.clone(), table.schema.table.clone()),
        sink: (target.database.clone(), name.to_owned()),
        mode: target.mode,
        state: TargetState::default(),
        quarantine: None,
        emptying: false,
    }
}
