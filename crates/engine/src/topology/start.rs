//! Transitions at startup, before replication begins: removing tables, capturing them for the first time, and a full
//! resync.

use std::sync::Arc;

use super::cause::RebuildCause;
use super::event::{Context, NewTarget, Origin, Planned};
use super::resumption::marker_before;
use super::state::{CaptureState, Destination, SourceTable};
use super::{Topology, impossible};
use crate::checkpoint::Comparison;
use crate::checkpoint::Trigger;
use crate::checkpoint::{DetachedTable, Rewind, Step, StoredTable, TableUpdate, TableWrite};
use crate::delivery::{TargetNo, TargetOffset};
use crate::error::RunError;
use crate::name::QualifiedName;

fn captured(table: &StoredTable) -> CaptureState {
    CaptureState::Captured { schema: Arc::new(table.schema.clone()), needs_full_scan: table.needs_full_scan }
}

impl Topology {
    pub(super) fn unrouted(
        &mut self,
        tables: Vec<QualifiedName>,
        targets: Vec<TargetNo>,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        self.forget_targets(tables.clone(), targets, context)?;
        for name in &tables {
            self.requests.remove(name);
            self.forget(name);
        }
        Ok(())
    }

    /// Removes `targets` from the topology, and both `targets` and `tables` from the stored state.
    fn forget_targets(
        &mut self,
        tables: Vec<QualifiedName>,
        targets: Vec<TargetNo>,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        let mut leftovers = Vec::new();
        for no in &targets {
            let name = self.source_of(*no)?.clone();
            let source = self.source_mut(&name)?;
            source.targets.retain(|other| other != no);
            for target in source.notes.targets.values_mut() {
                target.retry.take_if(|retry| retry.target == *no);
                target.stop.take_if(|stop| stop.target == *no);
            }

            let is_copy = self.end_feed(*no, context)?;
            leftovers.extend(self.abandon_rebuild(*no, is_copy)?);
            let table = self.remove_target(*no)?.name;
            let notes = self.source_mut(&name)?.notes.target_mut(&table);
            notes.gap = None;
            notes.comparison = Comparison::default();
            self.outdated.remove(no);
        }

        self.persist(TableWrite::Forgotten { tables, targets, leftovers: leftovers.clone() });
        self.drop_leftovers(leftovers);
        Ok(())
    }

    pub(super) fn rewound(&mut self, Rewind { name, table, since }: Rewind) -> Result<(), RunError> {
        let source = self.source_mut(&name)?;
        if let Some(since) = since {
            source.notes.since.get_or_insert_with(|| since.clone()).union(&since);
        }
        if let Some(table) = &table {
            source.state = captured(table);
        }

        let update = TableUpdate { table, ..self.build_update(&name, [])? };
        self.persist(TableWrite::Rewound(Box::new(update)));
        Ok(())
    }

    pub(super) fn planned(&mut self, planned: Planned, context: &Context<'_>) -> Result<(), RunError> {
        let Planned { table, is_new, is_reset, mut notes, targets } = planned;
        let name = QualifiedName::of(&table.schema);
        if self.started {
            return Err(impossible(format_args!("{name} is planned after the start")));
        }

        let known = self.sources.get(&name).filter(|source| source.is_captured()).map(|source| source.targets.clone());
        if known.is_none() && table.schema.key.is_empty() {
            notes.keyless_since = Some(self.now);
        }
        if is_reset && let Some(known) = known {
            let had_current_rows =
                known.iter().any(|no| self.destination(*no).is_ok_and(|it| it.mode.holds_current_rows()));
            notes.has_lost_key |= had_current_rows && table.schema.key.is_empty();
            self.forget_targets(vec![name.clone()], known, context)?;
        }

        self.sources.entry(name.clone()).or_insert_with(|| SourceTable::new(captured(&table)));
        let source = self.source_mut(&name)?;
        if is_new {
            source.state = captured(&table);
            source.renewal = None;
        }

        // Keep the current retry and quarantine records: targets may have been quarantined since the planner copied
        // `notes`.
        notes.take_from(&mut source.notes, |target| &mut target.retry);
        notes.take_from(&mut source.notes, |target| &mut target.stop);
        notes.parked = source.notes.parked.take();
        notes.departed = source.notes.departed.take();
        notes.take_from(&mut source.notes, |target| &mut target.gap);
        let planned =
            Vec::from_iter(notes.targets.iter().filter_map(|(sink, it)| Some((sink.clone(), it.comparison.doubt?))));
        notes.take_from(&mut source.notes, |target| &mut target.comparison);
        for (sink, doubt) in planned.into_iter().filter(|(_, doubt)| doubt.cause.is_found_at_start()) {
            notes.target_mut(&sink).comparison.raise(doubt);
        }

        if is_new || !targets.is_empty() {
            notes.forbid_resuming("the table has got another target or key");
        }
        notes.since = source.notes.since.take();
        notes.frozen_columns = core::mem::take(&mut source.notes.frozen_columns);
        if is_reset {
            notes.parked = None;
            notes.departed = None;
            notes.since = None;
            notes.from_catalog = None;
            notes.partitions = None;
            notes.frozen_columns = Vec::new();
        }
        if targets.iter().any(|target| target.origin == Origin::Resynced) {
            // A full resync empties only the stored targets. The rows of a new one are still to be replaced.
            let before = notes.targets.clone();
            notes.emptied();
            for NewTarget { name, .. } in targets.iter().filter(|target| target.origin == Origin::New) {
                notes.target_mut(name).awaits_replacement = before.get(name).awaits_replacement;
                notes.target_mut(name).has_earlier_shard_rows = before.get(name).has_earlier_shard_rows;
                notes.target_mut(name).continues_history = before.get(name).continues_history;
            }
        }

        source.notes = notes;
        self.stale_refusals |= source.refusal.take().is_some();

        self.rename_shards(&name)?;
        for target in &targets {
            self.add_planned(&name, target)?;
        }

        let update = self.build_update(&name, targets.into_iter().map(|target| (target.no, Some(target.state))))?;
        self.store_update(TableUpdate { table: is_new.then_some(table), ..update });
        Ok(())
    }

    /// Applies changed shard names. The name of a shard may change when it is about to be emptied.
    fn rename_shards(&mut self, name: &QualifiedName) -> Result<(), RunError> {
        let source = self.source(name)?;
        let renamed = self.targets_of(source).filter_map(|(no, destination)| {
            let shard = source.notes.shard(&destination.name);
            (shard != destination.shard.as_deref()).then(|| (no, shard.map(Arc::from)))
        });
        for (no, shard) in renamed.collect::<Vec<_>>() {
            let destination = Destination { shard, ..self.remove_target(no)? };
            self.source_mut(name)?.targets.retain(|other| *other != no);
            self.add_target(name, no, destination);
        }
        Ok(())
    }

    fn add_planned(&mut self, name: &QualifiedName, target: &NewTarget) -> Result<(), RunError> {
        let notes = &self.source(name)?.notes;
        let mut destination = Destination::new(target.name.clone(), target.mode, notes);
        match target.origin {
            Origin::Resynced => destination.alter(vec![Step::Reset], Trigger::Truncate),
            Origin::OtherMode => {
                self.begin_rebuild(
                    name,
                    &mut destination,
                    TargetOffset::default(),
                    RebuildCause::requested(Trigger::other("a change of its mode")),
                );
            }
            Origin::New if notes.target(&target.name).awaits_replacement => {
                self.begin_replacement(name, &mut destination)
            }
            Origin::New if notes.target(&target.name).has_earlier_shard_rows => {
                let needs_full_scan = self.source(name)?.is_scanned();
                destination.take_shard_over(needs_full_scan, self.sequence);
            }
            Origin::New if notes.target(&target.name).continues_history => {
                let marker = self.schema_policy(name).marks_truncates.then(|| marker_before(self.sequence, self.now));
                let notes = &mut self.source_mut(name)?.notes;
                notes.target_mut(&target.name).continues_history = false;
                destination.take_history_over(marker, notes);
            }
            Origin::New if notes.target(&target.name).is_unprepared => {
                destination.alter(vec![Step::Adopt], Trigger::NewRoute)
            }
            Origin::New => {}
        }

        self.add_target(name, target.no, destination);
        Ok(())
    }

    pub(super) fn renewal_changed(&mut self, renewal: Box<DetachedTable>) {
        let name = renewal.name.clone();
        if let Some(source) = self.sources.get_mut(&name).filter(|source| source.renewal.is_some()) {
            source.renewal = Some(renewal.clone());
        }
        self.persist(TableWrite::Released { renewal, leftovers: Vec::new() });
    }

    pub(super) fn resync_begun(&mut self, tables: Vec<QualifiedName>) {
        for name in &tables {
            self.requests.remove(name);
            self.touched.insert(name.clone());
            // The source no longer has this table, and the full resync skips the statement that removed it.
            if self.sources.get(name).is_some_and(|source| !source.is_captured()) {
                self.persist(TableWrite::Gone(name.clone()));
                self.forget(name);
            }
        }
        self.persist(TableWrite::RequestsDone(tables));
    }
}
