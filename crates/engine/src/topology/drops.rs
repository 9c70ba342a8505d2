//! Transitions for the rows of dropped partitions, from their statement until they have left the target.
//!
//! | Rule | Without it |
//! |---|---|
//! | A drop is recorded when the main cursor reads it, and stays so until its step is done | a rebuild in between loses its rows |
//! | A target that gives up the statement finds the rows by their keys, at its next sweep or swap | the same |
//! | So does the target of a partitioned table after a gap in the binlog | the same |
//! | A target that waits for the user's choice keeps all rows below a sequence number | an upgrade moves an archive |

use std::collections::BTreeMap;

use millstream_doris_sink::Mode;

use super::cause::RebuildCause;
use super::feed::Feeding;
use super::{Barrier, Context, Destination, DestinationState, SourceTable, Topology};
use crate::checkpoint::{Marker, Step, Sweep, TableUpdate, TableWrite, Trigger, restarted};
use crate::config::Drops;
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::notice::NoticeKind;
use crate::schema::hidden::has_column_name;
use crate::schema::partitions::{PartitionStatement, Partitions};

const SETTLING: &str = "the removal of dropped data";

impl Destination {
    pub(super) fn has_rows_to_move(&self) -> bool {
        let steps = self.altering().and_then(|change| change.steps.get(change.next..));
        steps.unwrap_or_default().iter().any(|step| matches!(step, Step::Move { .. }))
    }
}

impl Topology {
    fn marker_now(&self) -> Marker {
        Marker { sequence: self.sequence, time: self.now.saturating_mul(1_000_000) }
    }

    pub(super) fn partition_dropped(&mut self, name: &QualifiedName) -> Result<(), RunError> {
        let is_missed = false;
        self.note_drop(name, is_missed)
    }

    /// Assumes that a skipped part of the binlog has dropped partitions, if the table has any.
    pub(super) fn drops_skipped(&mut self, name: &QualifiedName) -> Result<(), RunError> {
        let Some(notes) = self.sources.get(name).map(SourceTable::current_or_detached_notes) else { return Ok(()) };
        let may_be_partitioned = notes.partitions.is_some() || notes.awaits_choice && notes.keeps_rows;
        if !may_be_partitioned {
            return Ok(());
        }

        self.change_notes(name, |notes| notes.partitions.iter_mut().for_each(|it| it.lose_track()))?;
        let is_missed = true;
        self.note_drop(name, is_missed)
    }

    fn note_drop(&mut self, name: &QualifiedName, is_missed: bool) -> Result<(), RunError> {
        let upserts = self.upserts_of(name);
        if upserts.is_empty() {
            return Ok(());
        }

        let marker = self.marker_now();
        match self.source(name)?.current_or_detached_notes().drops(self.schema_policy(name)) {
            Some(Drops::Follow) => Ok(()),
            Some(_) => self.change_notes(name, |notes| {
                for (_, sink, _) in &upserts {
                    if is_missed { notes.miss_drop(sink, &marker) } else { notes.expect_drop(sink, &marker) }
                }
            }),
            None => {
                // The rows that a renamed shard has passed on include those that were deleted since.
                if let Some(renewal) = &mut self.source_mut(name)?.renewal {
                    renewal.altered |= renewal.is_heir();
                }
                self.change_notes(name, |notes| notes.keep_rows(marker.sequence.saturating_sub(1)))
            }
        }
    }

    /// Ends the records of the drops that a table's targets have applied. The caller stores the notes.
    pub(super) fn forget_applied_drops(&mut self, name: &QualifiedName) -> Result<(), RunError> {
        let source = self.source(name)?;
        if source.notes.parked.is_some() || !source.notes.targets.any(|target| target.dropped.is_some()) {
            return Ok(());
        }

        let is_behind = |it: &Destination| it.is_quarantined() || it.has_rows_to_move();
        let behind =
            Vec::from_iter(self.writers_of(source).filter(|(_, it)| is_behind(it)).map(|(_, it)| it.name.clone()));
        for (sink, target) in self.source_mut(name)?.notes.targets.iter_mut() {
            if !behind.contains(sink) {
                target.dropped.take_if(|dropped| dropped.is_pending);
            }
        }
        Ok(())
    }

    /// Records that a column of a rebuild's new table has another name than in the frozen tables.
    pub(super) fn note_missed_rename(&mut self, no: TargetNo, old: &str, new: &str) -> Result<(), RunError> {
        // They have a dropped column under this name.
        if has_column_name(old, self.target_notes(no)?.kept.of(Mode::Upsert)) {
            return Ok(());
        }

        let Destination { name, rebuild: Some(rebuild), .. } = self.destination_mut(no)? else { return Ok(()) };
        let old_table = rebuild.feed.is_none().then_some(&*name);
        for frozen in rebuild.earlier.iter().map(|attempt| &attempt.table).chain(old_table) {
            rebuild.missed_renames.entry(frozen.table.to_string()).or_default().push((old.to_owned(), new.to_owned()));
        }
        Ok(())
    }

    /// Has the rows that a step has not found searched by their keys.
    pub(super) fn moved_in_part(&mut self, no: TargetNo, marker: &Marker) -> Result<(), RunError> {
        let name = self.source_of(no)?.clone();
        let sink = self.destination(no)?.name.clone();
        self.source_mut(&name)?.notes.miss_drop(&sink, marker);
        Ok(())
    }

    pub(crate) fn has_incomplete_partitions(&self, name: &QualifiedName) -> bool {
        self.sources.get(name).and_then(|source| source.notes.partitions.as_ref()).is_some_and(|it| it.is_incomplete())
    }

    pub(super) fn partitions_changed(
        &mut self,
        name: &QualifiedName,
        statement: &PartitionStatement,
    ) -> Result<(), RunError> {
        if !self.source(name).is_ok_and(SourceTable::is_captured) {
            return Ok(());
        }
        self.change_notes(name, |notes| {
            notes.partitions.get_or_insert_default().apply(statement);
        })
    }

    pub(super) fn partitions_read(&mut self, all: BTreeMap<QualifiedName, Partitions>) -> Result<(), RunError> {
        let mut updates = Vec::new();
        for (name, reading) in all {
            let partitions = reading.scheme.is_some().then(|| Box::new(reading));
            if self.sources.get(&name).is_some_and(|it| it.is_captured() && it.notes.partitions != partitions) {
                self.source_mut(&name)?.notes.partitions = partitions;
                updates.push(self.build_update(&name, [])?);
            }
        }

        if !updates.is_empty() {
            self.persist(TableWrite::Updates(updates));
        }
        Ok(())
    }

    /// Whether the user's choice of `drops` can now be applied to the data that a table's targets have kept.
    fn has_new_choice(&self, name: &QualifiedName, source: &SourceTable) -> bool {
        source.notes.awaits_choice
            && self.schema_policy(name).names_drops
            && self.is_served(source)
            && !self.targets_of(source).any(|(_, it)| it.is_changing() || it.interrupted)
    }

    /// The targets whose dropped rows no running refill or rebuild will find.
    pub(crate) fn with_missed_drops<'t>(&'t self, source: &'t SourceTable) -> impl Iterator<Item = TargetNo> {
        let is_idle = |it: &Destination| it.state == DestinationState::Open && !it.has_last_step() && !it.interrupted;
        let missed = move |it: &Destination| is_idle(it) && source.notes.target(&it.name).missed_drop().is_some();
        self.targets_of(source).filter(move |(_, it)| missed(it)).map(|(no, _)| no)
    }

    pub(super) fn has_drops_to_settle(&self, name: &QualifiedName) -> bool {
        self.sources.get(name).is_some_and(|source| {
            self.has_new_choice(name, source) || self.with_missed_drops(source).next().is_some() && !self.must_ask(name)
        })
    }

    /// Applies a new choice, or reads the targets again that have missed a drop.
    pub(super) fn settle_drops(
        &mut self,
        name: &QualifiedName,
        barrier: &Barrier,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        if self.has_new_choice(name, self.source(name)?) {
            return self.apply_choice(name);
        }

        let mut leftovers = Vec::new();
        let mut targets = Vec::new();
        for no in Vec::from_iter(self.with_missed_drops(self.source(name)?)) {
            let needs_new_table = self.cannot_be_swept(no)?;
            let state = restarted(self.destination(no)?.mode, &(context.committed)(no), needs_new_table);
            if needs_new_table {
                let feeding = Feeding { at: state.ahead.clone(), is_exact: false };
                let cause = RebuildCause::automatic(Trigger::other(SETTLING));
                leftovers.extend(self.rebuild(no, cause, Some(feeding), context)?);
            } else {
                let destination = self.destination_mut(no)?;
                destination.add_sweep(Sweep::before(barrier.sequence.change));
                destination.alter(vec![Step::Adopt], Trigger::other(SETTLING));
            }
            targets.push((no, state));
        }

        tracing::info!(table = %name, "reading the table again, to find the rows of its dropped partitions");
        self.announce(NoticeKind::Rebuild, name, "it is read again, to find the rows of its dropped partitions");
        let update = self.build_update(name, targets.iter().map(|(no, state)| (*no, Some(state.clone()))))?;
        self.store_update(TableUpdate { leftovers, ..update });
        self.restart_snapshots(targets);
        Ok(())
    }

    /// With `follow`, the kept data stays as it is: that setting has never applied to earlier drops.
    fn apply_choice(&mut self, name: &QualifiedName) -> Result<(), RunError> {
        let marker = self.marker_now();
        let is_moved = self.schema_policy(name).drops != Drops::Follow;
        let upserts = if is_moved { self.upserts_of(name) } else { Vec::new() };

        let mut altered = Vec::new();
        for (no, sink, shard) in upserts {
            let notes = &mut self.source_mut(name)?.notes;
            if notes.keeps_rows {
                notes.miss_drop(&sink, &marker);
            }

            let columns = notes.dropped_columns(&sink);
            if columns.is_empty() || self.destination(no)?.is_quarantined() {
                continue;
            }
            let mut steps = vec![Step::Save(columns.clone())];
            if shard.is_none() {
                steps.extend(columns.into_iter().map(|name| Step::Drop { name }));
            }
            self.destination_mut(no)?.alter(steps, Trigger::other(SETTLING));
            altered.push(no);
        }

        let notes = &mut self.source_mut(name)?.notes;
        notes.awaits_choice = false;
        if is_moved {
            notes.keeps_rows = false;
            notes.last_kept = None;
        }

        self.store_update(self.build_update(name, altered.iter().map(|no| (*no, None)))?);
        altered.into_iter().for_each(|no| self.advance(no));
        Ok(())
    }
}
