//! Turns a statement about captured tables into topology events, with a [plan](crate::sink::evolve::plan) for each
//! target.
//!
//! Everything before the statement is already committed. One durable write saves the table's new schema, the remaining
//! steps, and the targets' positions (after the statement, so that it is skipped if it is read again). Then the stream
//! continues. Only a target whose Doris table still has to be altered holds back its rows.

use millstream_binlog::ColumnType;
use millstream_doris_sink::{Mode, TargetTable};

use super::Core;
use crate::checkpoint::Marker;
use crate::checkpoint::MetadataKey;
use crate::checkpoint::new_table::FormerTarget;
use crate::checkpoint::{DoubtCause, LogPlace, StoredTable, TableNotes};
use crate::checkpoint::{Step, Sweep};
use crate::config::Reread;
use crate::config::SchemaPolicy;
use crate::delivery::{TargetNo, TargetOffset, TargetState, TxnId};
use crate::dispatch::Dispatcher;
use crate::dispatch::{ChangedTable, PendingStatement, TableVersion};
use crate::error::RunError;
use crate::merge::GroupId;
use crate::mutants::Broken;
use crate::name::QualifiedName;
use crate::notice::{Notice, NoticeKind};
use crate::pipeline::driver::snapshots::chunks::ChunkScheduler;
use crate::pipeline::tables::add_table::TablePreparer;
use crate::pipeline::tables::targets::encode_options;
use crate::planner::TableSpec;
use crate::planner::prefers_upsert;
use crate::planner::{copies, protection, unlogged, withholding};
use crate::reason::StopReason;
use crate::schema::ddl::partitions::PartitionChange;
use crate::schema::ddl::{Evolution, Follow, Rows};
use crate::schema::partitions::Removed;
use crate::schema::secret::without_values;
use crate::sink::batch::attached_target::{AttachedTarget, Writer};
use crate::sink::evolve::columns::Shape;
use crate::sink::evolve::plan::{Change, Plan, Read, TargetBefore};
use crate::sink::index::TableIndex;
use crate::topology::{AllCommitted, TableEvent, TargetPlan};

/// A table's definition after a DDL statement.
struct Evolved {
    table: TableSpec,
    version: TableVersion,
    notes: TableNotes,
    /// Each target's plan for applying the statement, or the reason why it needs manual action.
    plans: Vec<(TargetNo, Result<Plan, String>)>,
}

/// What is known of a target's rows at a statement.
#[derive(Clone, Copy)]
struct Standing<'a> {
    /// Whether it may have got rows after its last truncate marker.
    has_rows: bool,
    shadow: Option<&'a FormerTarget>,
}

impl Core<'_> {
    /// Applies the pending statement to each of its tables.
    pub(crate) fn apply_statement(&mut self, held: &PendingStatement, proof: AllCommitted) -> Result<(), RunError> {
        let behind = self.dispatcher.offset_after(held);
        if let Some(history) = self.dispatcher.history_with(&behind) {
            self.store.set_metadata(MetadataKey::History, &history)?;
        }

        let marker = Marker {
            sequence: self.dispatcher.outputs_mut().next_seq()?,
            time: held.time().unwrap_or_else(crate::sink::mapping::shaper::now),
        };

        for changed in &held.tables {
            // The table's targets may have been quarantined or detached while the statement waited for earlier loads to
            // commit.
            match (&changed.follow, self.dispatcher.table_index(&changed.name)) {
                (Follow::Replace | Follow::Drop, _) => {
                    self.hand_over(changed, held)?;
                    self.depart(&changed.name, &changed.departure(), changed.gone, proof)?
                }
                (_, None) => {}
                (Follow::Evolve(evolution), Some(table)) => {
                    self.keep_schema_for_stopped(&changed.name)?;
                    self.evolve(table, changed, evolution, (&behind, Some(held.txn())), marker.clone(), proof)?
                }
                (Follow::Renew, _) => self.renew(changed, &changed.what)?,
                (Follow::LeaveOut, Some(table)) => {
                    self.dispatcher.fail_table(table, StopReason::Statement, &changed.reason);
                    self.apply_table_events()?;
                }
            }
        }
        Ok(())
    }

    fn renew(&mut self, changed: &ChangedTable, why: &str) -> Result<(), RunError> {
        self.dispatcher.report_mut().followed();
        self.apply(TableEvent::RowsDoNotFit {
            table: changed.name.clone(),
            what: format!("{} ({why})", changed.statement),
        })
    }

    fn keep_schema_for_stopped(&mut self, name: &QualifiedName) -> Result<(), RunError> {
        let topology = self.dispatcher.topology();
        if !topology.outlasts_schema_change(name) {
            return Ok(());
        }

        // Which schema a resume point before a change in place needs depends on the loads that have arrived.
        for stop in topology.resumable_of(name).filter(|stop| stop.schema.is_none()) {
            if self.store.as_of(name, &stop.point.progress.offset().passed)?.is_some_and(|it| it.table.is_some()) {
                return Ok(());
            }
        }

        let (table, notes) = self.store.table(&name.database, &name.table)?;
        self.apply(TableEvent::SchemaEnds(Box::new(notes.schema_version(table))))
    }

    /// Applies `evolution` to a table. The new schema is valid from the position `behind`, which follows the statement `txn`.
    pub(super) fn evolve(
        &mut self,
        index: TableIndex,
        changed: &ChangedTable,
        evolution: &Evolution,
        (behind, txn): (&TargetOffset, Option<&TxnId>),
        marker: Marker,
        proof: AllCommitted,
    ) -> Result<(), RunError> {
        let (before, notes) = self.store.table(&changed.name.database, &changed.name.table)?;
        // A new storage engine can switch the table between chunked reads and a full table scan. Treat that like a
        // change of key order, which invalidates the chunks read so far.
        let is_read_differently =
            evolution.catalog.as_ref().is_some_and(|catalog| catalog.needs_full_scan != before.needs_full_scan);
        let evolution = &Evolution { reordered: evolution.reordered || is_read_differently, ..evolution.clone() };

        let Evolved { table, version, mut notes, plans } =
            match self.plan(index, marker.clone(), changed, evolution, &before, notes) {
                Ok(evolved) => evolved,
                Err(why) => return self.renew(changed, &format!("{}; {why}", changed.what)),
            };

        let has_first_key = before.schema.key.is_empty() && !evolution.schema.key.is_empty();
        let topology = self.dispatcher.topology();
        let ends_fallback = |(no, plan): &(TargetNo, Result<Plan, String>)| {
            plan.as_ref().is_ok_and(|plan| plan.read == Read::Rebuild)
                && topology.destination(*no).is_ok_and(|to| topology.has_fallback(&changed.name, &to.name))
        };
        if has_first_key && plans.iter().any(ends_fallback) {
            self.dispatcher.report_mut().followed();
            return self
                .apply(TableEvent::GainedKey { table: changed.name.clone(), statement: changed.statement.clone() });
        }

        self.interrupt_scans(&self.chunks.full_scans_of(&self.dispatcher, index), "the table was altered")?;
        let is_placed = self.rules.hold(Broken::SchemaPlace);
        notes.since = is_placed.then(|| behind.passed.clone());
        notes.was_altered = true;
        notes.last_change = txn.cloned().or(notes.last_change);

        let summary = Summary::of(&self.dispatcher, &plans);
        self.doubt_derived(&changed.name, &plans, &mut notes);

        let mut placed = Vec::new();
        for (no, plan) in plans {
            let target = self.target(no)?;
            let merge = self.dispatcher.merge();
            let ahead = is_placed.then(|| merge.place(target.group, behind.clone()));
            let now = TargetState { ahead, ..merge.checkpoint(target.group) };
            // The rows of a shadow table have the marker's number.
            let first_new =
                |plan: &Plan| marker.sequence.saturating_add((!plan.steps.iter().any(Step::is_fill)).into());
            let place = |plan: Plan| TargetPlan {
                state: plan.state(target.mode, now),
                reread: plan.read != Read::No,
                fits: plan.fits,
                gains_key: target.mode.is_history() && plan.read == Read::Rebuild && has_first_key,
                sweep: plan.needs_sweep.then(|| Sweep::before(first_new(&plan))),
                steps: plan.steps,
            };
            placed.push((no, plan.map(place)));
        }

        warn_of_omitted_columns(&before, &table);
        let table = Box::new(table.stored());
        let statement = changed.statement.clone();
        self.session.board.record(summary.notice(changed));
        self.apply(TableEvent::Changed { proof, table, notes: Box::new(notes.clone()), statement, plans: placed })?;
        summary.log(changed, &self.preparer, &notes);
        self.switch_schema(&changed.name, evolution, version, &notes)?;
        Ok(())
    }

    /// Applies a schema change without pausing the stream. Returns `false` and changes nothing if any target needs work.
    pub(crate) fn evolve_in_place(&mut self, changed: &ChangedTable) -> Result<bool, RunError> {
        // The statement's doubts must be stored before its new schema.
        self.apply_table_events()?;

        let Follow::Evolve(evolution) = &changed.follow else { return Ok(false) };
        let Some(txn) = self.dispatcher.open_transaction() else { return Ok(false) };
        let Some(index) = self.dispatcher.table_index(&changed.name) else { return Ok(false) };
        if self.dispatcher.topology().outlasts_schema_change(&changed.name) {
            return Ok(false);
        }

        let (before, known) = self.store.table(&changed.name.database, &changed.name.table)?;
        let Ok(Evolved { table, version, mut notes, plans }) =
            self.plan(index, Marker::default(), changed, evolution, &before, known.clone())
        else {
            return Ok(false);
        };

        // The `TableNotes` must be unchanged too, because a restart from a position before the statement restores only
        // the earlier schema.
        let is_idle = evolution.rows == Rows::Same
            && notes == known
            && plans.iter().all(|(_, plan)| plan.as_ref().is_ok_and(Plan::is_idle));
        if !is_idle || self.dispatcher.is_ahead(index) || !self.chunks.full_scans_of(&self.dispatcher, index).is_empty()
        {
            return Ok(false);
        }

        // A step that is under way ends by updating the list of kept columns, and would not know of this one.
        let drops_column = evolution.was.iter().flatten().count() < before.schema.columns.len();
        let is_changing = |no: TargetNo| self.dispatcher.topology().destination(no).is_ok_and(|to| to.is_changing());
        if drops_column && plans.iter().any(|(no, _)| is_changing(*no)) {
            return Ok(false);
        }

        // The checksums of a history's loads depend on the types of its columns, and are journaled at a pause.
        let is_history = |no: TargetNo| self.dispatcher.target_by_number(no).is_some_and(|it| it.mode.is_history());
        let is_retyped = evolution.pairs(&before.schema).any(|(was, now)| was.ty != now.ty && is_number(&was.ty));
        if is_retyped && plans.iter().any(|(no, _)| is_history(*no)) {
            return Ok(false);
        }

        self.dispatcher.drain_encoders()?;
        let moved = evolution.schema.columns.iter().map(|column| &column.name).ne(&before.column_names());
        // After an encoding failure, the plans may include a target that is about to be quarantined.
        if self.dispatcher.outputs().has_failed() || moved && !self.seal_old_rows(index)? {
            return Ok(false);
        }

        notes.was_altered = true;
        notes.forbid_resuming(TableNotes::SCHEMA_CHANGED);
        self.doubt_derived(&changed.name, &plans, &mut notes);
        if !self.store.evolve_at(self.era, &before, &table.stored(), &notes, &txn)? {
            return Ok(false);
        }

        let summary = Summary::of(&self.dispatcher, &plans);
        for (no, _) in plans {
            let index = self.index_of(no)?;
            let fresh = self.output(no, &table, TargetState::default())?;
            self.dispatcher.outputs_mut().set_encoder(index, fresh);
        }

        warn_of_omitted_columns(&before, &table);
        self.session.board.record(summary.notice(changed));
        self.apply(TableEvent::ChangedInPlace { schema: table.schema, notes: Box::new(notes.clone()) })?;
        summary.log(changed, &self.preparer, &notes);
        self.switch_schema(&changed.name, evolution, version, &notes)?;
        Ok(true)
    }

    /// Has the targets compared whose rows rely on rules about the statement, unless the settings forbid unasked reads.
    fn doubt_derived(&self, table: &QualifiedName, plans: &[(TargetNo, Result<Plan, String>)], notes: &mut TableNotes) {
        let topology = self.dispatcher.topology();
        if !self.verifier.is_periodic() || topology.must_ask(table) {
            return;
        }

        for (no, _) in plans.iter().filter(|(_, plan)| plan.as_ref().is_ok_and(|plan| plan.is_derived)) {
            if let Ok(destination) = topology.destination(*no) {
                notes.doubt(&destination.name, DoubtCause::DerivedValues);
            }
        }
    }

    /// Sends the batched rows that were encoded with the old column order or names. Returns `false` if they must wait
    /// for the end of the epoch.
    fn seal_old_rows(&mut self, table: TableIndex) -> Result<bool, RunError> {
        for index in self.dispatcher.target_indexes(table) {
            let waits =
                self.dispatcher.target(index).is_some_and(|target| target.partial_updates || target.gate.holds_loads());
            if waits && self.dispatcher.outputs().batch_bytes(index) > 0 {
                return Ok(false);
            }
        }

        for index in self.dispatcher.target_indexes(table) {
            self.dispatcher.seal_load(index)?;
        }
        self.commits.send_uploads(&mut self.dispatcher, &mut self.sink, &mut self.verifier)?;
        Ok(true)
    }

    /// Computes a table's schema after a statement and the plan for each target, or why the table can no longer be captured.
    fn plan(
        &self,
        index: TableIndex,
        marker: Marker,
        changed: &ChangedTable,
        evolution: &Evolution,
        before: &StoredTable,
        mut notes: TableNotes,
    ) -> Result<Evolved, String> {
        let config = &self.preparer.config;
        let case = self.preparer.case;
        let schema = &evolution.schema;

        let origins = self.dispatcher.ancestry(&QualifiedName::of(schema)).origins;
        if evolution.rows == Rows::Exchanged && !origins.is_subset(&notes.shaped.origins) {
            return Err("it gets the rows of a table with a mask, an exclusion or a filter".to_owned());
        }

        let is_exact = evolution.catalog.is_none();
        protection::follow(config, case, &before.column_names(), schema, &evolution.was, is_exact, &mut notes);
        if let Some(end) = evolution.catalog.as_ref().map(|catalog| &catalog.log_end) {
            let server = self.preparer.server_uuid.clone();
            notes.from_catalog = Some(LogPlace { server, file: end.file.to_string(), offset: end.offset });
        }

        let name = QualifiedName::of(schema);
        copies::withhold_added(self.dispatcher.originals(), schema, &evolution.was, &mut notes.withheld);
        withholding::withhold_generated(config, case, &name, &evolution.inputs, &mut notes);

        let removed = removed_rows(changed, evolution, &mut notes);
        if evolution.copied {
            // The copy that a migration tool has altered may have other partitions.
            let of_shadow =
                changed.shadow.as_deref().and_then(|(_, txn)| self.dispatcher.topology().shadow_partitions(txn));
            if notes.partitions.is_some() || of_shadow.is_some_and(|it| it.scheme.is_some()) {
                notes.partitions = Some(Box::new(of_shadow.cloned().unwrap_or_default()));
            }
        }

        let mut now = before.evolved(evolution);
        let unused =
            unlogged::unused(config, case, &now.schema, &now.defaults, &notes.shaped, self.preparer.omits_generated);
        if !unused.is_empty() {
            unlogged::follow(before, &mut now, &evolution.was, unused, &self.merged_columns(index));
        }

        let mut table = TableSpec::new(config, case, now, &notes).map_err(|e| e.to_string())?;
        let aliases = notes.aliases().count();
        for index in self.dispatcher.target_indexes(index) {
            let Some(shard) = self.dispatcher.target(index).filter(|target| target.shard().is_some()) else { continue };
            table.follow_key_renames(
                &QualifiedName::new(&shard.database, &shard.visible),
                shard.mode,
                &shard.mapping,
                &evolution.was,
                &mut notes,
            );
        }

        let version = table.version(config, case, &self.collations).map_err(|e| e.to_string())?;
        // An upsert target that cannot be a mirror waits for a statement that adds a key.
        let lacks_key = |target: &AttachedTarget| {
            let is_mirror = config.mirrors_keyless(&schema.database, &schema.table, case)
                && prefers_upsert(config, case, schema, &QualifiedName::new(&target.database, &target.visible));
            target.mode.has_unique_key() && !is_mirror
        };
        let mut targets = self.dispatcher.target_indexes(index).into_iter().filter_map(|it| self.dispatcher.target(it));
        if schema.key.is_empty() && targets.any(lacks_key) {
            let why =
                if before.schema.key.is_empty() { "it cannot be a mirror any more" } else { "it has no key any more" };
            return Err(why.to_owned());
        }
        notes.has_late_key &= !schema.key.is_empty();
        notes.could_be_mirror &= schema.key.is_empty();

        let change = Change {
            before: &before.schema,
            evolution,
            policy: policy(&self.preparer, &name),
            marker,
            removed,
            options: encode_options(config),
            needs_full_scan: table.needs_full_scan(),
            skips_backfill: config.skips_backfill(),
        };

        let mut plans = Vec::new();
        for index in self.dispatcher.target_indexes(index) {
            let Some(target) = self.dispatcher.target(index) else { continue };
            if let Some(logged) = self.dispatcher.topology().logged_by(target.no) {
                plans.push((target.no, plan_key_log(&change, target, &logged.name, &table)));
                continue;
            }

            let has_rows = self.may_have_current_rows(target, &notes);
            let standing = Standing { has_rows, shadow: self.shadow_rows(changed, target, &table) };
            let mut plan = plan_target(&self.dispatcher, &self.preparer, &change, target, standing, &table, &mut notes);
            if let Ok(Plan { done, read: Read::No, .. }) = &mut plan
                && target.shard().is_some()
                && notes.aliases().count() > aliases
            {
                *done = "gets the column's new name once all of its shards have renamed it";
            }
            plans.push((target.no, plan));
        }
        Ok(Evolved { table, version, notes, plans })
    }

    /// The columns that any shard loads into the merged tables of this table.
    pub(super) fn merged_columns(&self, table: TableIndex) -> Vec<String> {
        let own = self.dispatcher.target_indexes(table).into_iter().filter_map(|index| self.dispatcher.target(index));
        let lanes = Vec::from_iter(own.filter(|target| target.shard().is_some()).map(AttachedTarget::lane));

        let mut names = Vec::new();
        for shard in self.dispatcher.targets().filter(|target| lanes.contains(&target.lane())) {
            if let Writer::Doris { plan, .. } = &shard.writer {
                names.extend(plan.columns.iter().map(|column| column.name.clone()));
            }
        }
        names
    }

    /// Whether a target may have got rows after its last truncate marker. A shard's last number is stored with a delay.
    fn may_have_current_rows(&self, target: &AttachedTarget, notes: &TableNotes) -> bool {
        // The table's last marker may be that of another history.
        let is_empty = |last: Option<i64>| last.is_none() || last == notes.marked_at;
        target.shard().is_some() || !self.store.last_sequence(target.no).is_ok_and(is_empty)
    }

    /// Switches decoding and snapshot reads to the new schema. Chunks in flight may have been read with either schema.
    fn switch_schema(
        &mut self,
        name: &QualifiedName,
        evolution: &Evolution,
        version: TableVersion,
        notes: &TableNotes,
    ) -> Result<(), RunError> {
        self.dispatcher.report_mut().followed();

        super::protection::copy_masks(
            &mut self.background.claims,
            &self.preparer,
            self.store,
            &evolution.schema,
            notes,
        )?;
        self.dispatcher.note_original(&evolution.schema, notes);
        if evolution.copied || self.dispatcher.topology().has_incomplete_partitions(name) {
            self.partitions.request(name);
        }

        let Some(index) = self.dispatcher.table_index(name) else { return Ok(()) };
        for group in self.dispatcher.groups_of(index) {
            for chunk in self.chunks.abandon_all(group) {
                self.dispatcher.abandon_chunk(chunk);
            }
            self.chunks.altered.remove(&group);
        }

        self.dispatcher.evolve(index, version);
        if evolution.reordered {
            let gone = self.dispatcher.forget_splits(index);
            self.forget_groups(gone);
        }
        self.dispatcher.note_origin(index, notes, &self.preparer.server_uuid);
        Ok(())
    }
}

/// Applies a statement to a table's partitions, and returns the rows that it removes with them.
fn removed_rows(changed: &ChangedTable, evolution: &Evolution, notes: &mut TableNotes) -> Removed {
    let Some(statement) = &changed.partitions else { return Removed::Nothing };
    let removed = notes.partitions.get_or_insert_default().apply(statement);

    let loses_partition = matches!(evolution.rows, Rows::Dropped | Rows::Exchanged);
    let is_reorganized = matches!(statement.change, PartitionChange::Redefines { .. });
    if loses_partition || is_reorganized { removed } else { Removed::Nothing }
}

const fn is_number(ty: &ColumnType) -> bool {
    use ColumnType::{BigInt, Decimal, Int, MediumInt, SmallInt, TinyInt};
    matches!(ty, TinyInt { .. } | SmallInt { .. } | MediumInt { .. } | Int { .. } | BigInt { .. } | Decimal { .. })
}

/// Warns if a statement has changed which generated columns are omitted.
fn warn_of_omitted_columns(before: &StoredTable, now: &TableSpec) {
    let earlier = unlogged::warning(&before.schema, &before.defaults);
    if let Some(warning) = unlogged::warning(&now.schema, &now.defaults).filter(|it| Some(it) != earlier.as_ref()) {
        tracing::warn!("{warning}");
    }
}

/// What a statement does to the targets of a table.
struct Summary {
    done: String,
    /// Why the table is read again, or else why it need not be.
    reason: Option<String>,
}

impl Summary {
    fn of(dispatcher: &Dispatcher, plans: &[(TargetNo, Result<Plan, String>)]) -> Self {
        let targets = plans
            .iter()
            .filter(|(no, _)| !dispatcher.topology().is_feed(*no))
            .filter_map(|(no, plan)| Some((dispatcher.target_by_number(*no)?, plan.as_ref().ok()?.done)));
        let done = describe_effects(&Vec::from_iter(targets.map(|(target, done)| (target.name(), done))));

        let accepted = plans.iter().filter_map(|(_, plan)| plan.as_ref().ok());
        let decisive = accepted.max_by_key(|plan| (plan.read != Read::No, plan.why.is_some()));
        Self { done, reason: decisive.and_then(|plan| plan.why.clone()) }
    }

    fn log(&self, ChangedTable { name, statement, .. }: &ChangedTable, preparer: &TablePreparer, notes: &TableNotes) {
        // A default is the value of all existing rows.
        let protection = preparer.config.protection(name, &notes.shaped.origins, preparer.case);
        let hides_any = protection.hides_any() || !notes.withheld.columns.is_empty();
        let may_reveal = hides_any && statement.to_ascii_uppercase().contains("DEFAULT");
        let statement = if may_reveal { &without_values(statement) } else { statement };

        tracing::info!(table = %name, reason = self.reason.as_deref(), "schema change {statement:?}: {}", self.done);
    }

    fn notice(&self, ChangedTable { name, statement, .. }: &ChangedTable) -> Notice {
        Notice::new(NoticeKind::SchemaChange, format!("{}; {}", without_values(statement), self.done)).of_table(name)
    }
}

/// Joins what a statement does to each of the named targets. Of more than two, those with the same effect are listed together.
fn describe_effects(targets: &[(String, &str)]) -> String {
    if targets.is_empty() {
        return "not applied to any target".to_owned();
    }

    let mut groups = Vec::<(&str, &str, Vec<&str>)>::new();
    for (name, effect) in targets {
        match groups.iter_mut().find(|(_, known, _)| known == effect && targets.len() > 2) {
            Some((.., others)) => others.push(name),
            None => groups.push((name, effect, Vec::new())),
        }
    }

    let describe = |(first, effect, others): &(&str, &str, Vec<&str>)| match others.as_slice() {
        [] => format!("{first} {effect}"),
        others => format!("{first} {effect} (also {})", others.join(", ")),
    };
    Vec::from_iter(groups.iter().map(describe)).join(", and ")
}

impl ChunkScheduler {
    pub(crate) fn full_scans_of(&self, dispatcher: &Dispatcher, table: TableIndex) -> Vec<GroupId> {
        let is_read = |id: &GroupId| dispatcher.merge().reads_whole(*id) || self.full_scans.is_reading(*id);
        dispatcher.groups_of(table).into_iter().filter(is_read).collect()
    }
}

fn policy(preparer: &TablePreparer, name: &QualifiedName) -> SchemaPolicy {
    preparer.config.table_rules.schema(&name.database, &name.table, preparer.case)
}

/// A key log is never altered: it either continues or ends.
fn plan_key_log(
    change: &Change<'_>,
    log: &AttachedTarget,
    logged: &QualifiedName,
    table: &TableSpec,
) -> Result<Plan, String> {
    let describe = |plan: &TargetTable| Vec::from_iter(plan.columns.iter().map(|it| (it.name.clone(), it.doris_type)));
    let planned = table.mapping(logged, Mode::Upsert).and_then(|it| table.key_log(&it, logged, &log.table));

    match (&log.writer, planned) {
        (Writer::Doris { plan, .. }, Ok(new)) if describe(plan) == describe(&new) && change.continues_key_log() => {
            Ok(Plan::new(Vec::new(), Read::No))
        }
        _ => Err("the statement changes the table's keys".to_owned()),
    }
}

/// `has_rows` says whether the target got rows after its last truncate marker.
fn plan_target(
    dispatcher: &Dispatcher,
    preparer: &TablePreparer,
    change: &Change<'_>,
    target: &AttachedTarget,
    Standing { has_rows, shadow }: Standing<'_>,
    table: &TableSpec,
    notes: &mut TableNotes,
) -> Result<Plan, String> {
    let merge = dispatcher.merge();
    let mapping = table
        .mapping(&QualifiedName::new(&target.database, &target.visible), target.mode)
        .map_err(|e| e.to_string())?;
    let values = table.values(&mapping, target.mode);

    let new;
    let shapes = match &target.writer {
        Writer::Doris { plan, .. } => {
            new = table
                .plan(&mapping, &QualifiedName::new(&target.database, &target.table), target.mode)
                .map_err(|e| e.to_string())?;
            Some([
                Shape { table: plan, mapping: &target.mapping, values: target.writer.values() },
                Shape { table: &new, mapping: &mapping, values: &values },
            ])
        }
        Writer::Jsonl { .. } => None,
    };

    let name = QualifiedName::new(&target.database, &target.visible);
    let standing = TargetBefore {
        name: &name,
        mode: target.mode,
        shapes,
        partly_read: !merge.is_live(target.group)
            && (!merge.durable_ranges(target.group).is_empty()
                || change.needs_full_scan && merge.keeps_emitting(target.group)),
        has_watermarks: merge.has_watermarks(target.group),
        rebuilding: target.table != target.visible,
        has_feed: dispatcher.topology().destination(target.no).is_ok_and(|it| it.feed().is_some()),
        shadow,
    };
    let mut plan = change.plan(&standing, notes)?;

    if target.mode.is_history()
        && change.before.key.is_empty()
        && !table.schema.key.is_empty()
        && prefers_upsert(
            &preparer.config,
            preparer.case,
            &table.schema,
            &QualifiedName::new(&target.database, &target.visible),
        )
    {
        if notes.expects_key(change.marker.time / 1_000_000)
            && change.policy.reread != Reread::Ask
            && dispatcher.topology().may_replace_stand_in(&QualifiedName::of(&table.schema), &name)
        {
            return Ok(Plan {
                done: "is rebuilt as an upsert target, and its history gets a dated name",
                fits: plan.fits,
                ..Plan::rebuild()
            });
        }
        notes.has_late_key = true;
    }

    // Omit the truncate marker while a first full table scan is pending, because its rows have lower sequence numbers.
    let is_scan_pending = change.needs_full_scan && !merge.is_live(target.group) && !merge.keeps_emitting(target.group);
    plan.steps.retain(|step| !matches!(step, Step::Mark(_)) || !is_scan_pending);

    // A pending scan starts again, and replaces the rows that it has loaded.
    let keeps_earlier_rows = has_rows && !is_scan_pending && plan.read != Read::Rebuild;
    if target.mode.is_history()
        && keeps_earlier_rows
        && matches!(change.evolution.rows, Rows::Dropped | Rows::Exchanged)
    {
        notes.target_mut(&name).has_rows_of_partitions = true;
    }
    if target.mode.is_history() && keeps_earlier_rows && shapes.is_some() && change.outdates_history(&plan) {
        if ends_reload(change, &plan, &name, notes) {
            notes.supersede(shapes.iter().flat_map(|[old, _]| &old.table.columns).map(|column| column.name.clone()));
            // A running rebuild has already decided what becomes of the old table.
            if !standing.rebuilding {
                notes.target_mut(&name).is_reloaded_history = true;
            }
            return Ok(Plan { done: "is rebuilt, because the statement completes a reload", ..Plan::rebuild() });
        }
        let source = QualifiedName::of(&table.schema);
        if change.may_restate() && preparer.config.snapshots_all_rows(&source, preparer.case) {
            return Ok(change.restated(plan));
        }
        notes.doubt(&name, DoubtCause::Statement);
    }
    Ok(plan)
}

/// Whether a statement that outdates a stand-in `history` belongs to the job that reloads its table.
/// The history is then replaced once more, as if the table had been created in its final form.
fn ends_reload(change: &Change<'_>, plan: &Plan, history: &QualifiedName, notes: &TableNotes) -> bool {
    let changes_values = plan.lacks_values.is_some() || !matches!(change.evolution.rows, Rows::Emptied | Rows::Dropped);
    let is_keyless = change.before.key.is_empty() && change.evolution.schema.key.is_empty();

    changes_values
        && is_keyless
        && change.policy.reread != Reread::Ask
        && notes.shard(history).is_none()
        && notes.is_being_reloaded(change.marker.time / 1_000_000)
        && notes.is_replaceable(history, change.policy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_targets_with_the_same_effect_are_listed_together() {
        let targets = [("a", "stays"), ("b", "stays"), ("c", "goes"), ("d", "stays")];
        let targets = targets.map(|(name, effect)| (name.to_owned(), effect));

        assert_eq!(describe_effects(&targets[..2]), "a stays, and b stays");
        assert_eq!(describe_effects(&targets), "a stays (also b, d), and c goes");
    }
}
