//! Corrects a table's histories with the repairs of an upsert target, after a foreign key cascade or a doubt.
//!
//! That target, the *witness*, tells which rows have changed and what they were.
//!
//! | Rule | Without it |
//! |---|---|
//! | The witness has every row of the table, and changes only through loads | a history misses a change |
//! | Its repair and the rows of the histories are sealed into the same epoch | a crash loses or repeats a row |
//! | If Doris gets only some of these loads, the history is in doubt | the same |
//! | It then takes no corrections until the witness has made up for its part | a row is repeated |
//! | A repair waits for the chunks that a history began to read before it | an older row follows the correction |
//! | A history that cannot take the rows is in doubt | it differs in silence |
//! | So is one whose witness is read again during a doubt, or before the repair of a cascade | the snapshot hides what has changed |

use millstream_binlog::ColumnValue;
use millstream_doris_sink::{Op, RowMeta};

use super::Dispatcher;
use crate::checkpoint::{Altering, Doubt, DoubtCause};
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::merge::ChunkId;
use crate::name::QualifiedName;
use crate::schema::default::ColumnDefault;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::index::{TableIndex, TargetIndex};
use crate::sink::mapping::shaper::now;
use crate::topology::{Correction, Destination, TableEvent};

pub(crate) type Image<'r, 'v> = Option<&'r [(usize, ColumnValue<'v>)]>;

fn has_filter(target: &AttachedTarget) -> bool {
    target.mapping.shape().is_some_and(|shape| shape.filter.is_some())
}

/// Whether an upsert target shows each change that `history` would get.
fn shows_changes_of(upsert: &AttachedTarget, history: &AttachedTarget, columns: usize) -> bool {
    let has_column = |at| upsert.mapping.ordinal(at).is_some() || history.mapping.ordinal(at).is_none();
    upsert.mode.holds_current_rows()
        && !has_filter(upsert)
        && upsert.mapping.shape().is_none_or(|shape| shape.keep_deleted.is_none())
        && (0..columns).all(has_column)
}

impl Dispatcher {
    /// The targets that can be the witness of a history once they have their snapshot.
    fn possible_witnesses<'d>(&'d self, history: &'d AttachedTarget) -> impl Iterator<Item = &'d AttachedTarget> {
        let source = self.table(history.source).filter(|it| !it.access.is_whole() && !it.access.sql.is_filtered());
        self.targets_of_table(history.source).filter(move |upsert| {
            // A filter may read an old value that the witness hides.
            let has_old_values = !has_filter(history) || upsert.mapping.shape().is_none_or(|it| !it.hides_values());
            source.is_some_and(|source| {
                upsert.mode.has_unique_key()
                    && !upsert.partial_updates
                    && has_old_values
                    && shows_changes_of(upsert, history, source.schema.columns.len())
                    && source.schema.key.iter().all(|at| upsert.mapping.ordinal(*at).is_some())
            })
        })
    }

    fn witness<'d>(&'d self, history: &'d AttachedTarget) -> Option<&'d AttachedTarget> {
        self.possible_witnesses(history).find(|it| self.merge.is_live(it.group))
    }

    fn histories_of(&self, table: TableIndex) -> impl Iterator<Item = &AttachedTarget> {
        self.targets_of_table(table).filter(|it| it.mode.is_history())
    }

    /// Why the source table may have changed without row events, if a repair of this target would show that.
    fn cause_of_repair(&self, target: &AttachedTarget, is_round: bool) -> Option<DoubtCause> {
        // The foreign key may have been dropped since its cascade.
        if is_round {
            return Some(DoubtCause::Cascades);
        }
        let doubt = self.topology.doubt_of(target.no)?;
        Some(doubt.cause).filter(|cause| !cause.is_in_doris())
    }

    /// Whether a history waits for its snapshot after a broken tie.
    fn has_lost_repair(&self, history: TargetNo) -> bool {
        self.topology.doubt_of(history).is_some_and(|it| it.cause == DoubtCause::LostRepair)
            && self.topology.may_restate(history)
    }

    /// Whether the witness may yet repeat a repair whose rows the history already has.
    fn may_repeat_repair(&self, history: &AttachedTarget) -> bool {
        let Some((since, table)) = self.lost_repairs.get(&history.no).zip(self.table(history.source)) else {
            return false;
        };
        let doubt = self.witness(history).and_then(|witness| self.topology.doubt_of(witness.no));
        let oldest_cascade = self.cascades.oldest(Some(&self.cascades.name(&table.schema)));
        doubt.is_some_and(Doubt::is_due) || oldest_cascade.is_some_and(|oldest| oldest <= *since)
    }

    /// The histories that get the repairs of this target. `None` while one of them cannot take rows. `later` is the first
    /// chunk that was opened after the repair had read the source.
    pub(crate) fn histories_of_witness(
        &mut self,
        target: TargetIndex,
        is_round: bool,
        later: ChunkId,
    ) -> Option<Vec<TargetIndex>> {
        let Some((own, cause)) = self.target(target).and_then(|it| Some((it, self.cause_of_repair(it, is_round)?)))
        else {
            return Some(Vec::new());
        };
        let table = own.source;

        let is_served = |history: &&AttachedTarget| {
            self.witness(history).is_some_and(|it| it.no == own.no) && !self.has_lost_repair(history.no)
        };
        let late = self.delivery.late_lanes();
        let is_ready = |history: &AttachedTarget| {
            !history.gate.holds_loads()
                && !late.contains(&history.lane())
                && self.topology.may_read(history.no)
                && self.merge.ahead(history.group).is_none()
                && !self.merge.has_watermarks(history.group)
                && !self.merge.has_chunk_before(history.group, later)
        };
        if !self.histories_of(table).filter(is_served).all(is_ready) {
            return None;
        }

        let served = Vec::from_iter(self.histories_of(table).filter(is_served).map(|it| (it.no, it.group)));
        let witnessed = self.histories_of(table).filter(|it| self.witness(it).is_some()).map(|it| it.no).collect();
        self.note_missed_repair(&self.qualified_name(table).ok()?, witnessed, cause);

        // A later delete of an appended row must arrive, also if the snapshot has not read its key yet.
        for (_, group) in &served {
            self.merge.keep_emitting(*group);
        }
        Some(served.into_iter().filter_map(|(no, _)| self.find_target(no)).collect())
    }

    /// The histories that will get the rows which a cascade has changed in this table.
    pub(super) fn witnessed_histories(&self, table: TableIndex) -> Vec<TargetNo> {
        // A history has the rows of a witness with which it shares its snapshot.
        let is_witnessed = |history: &&AttachedTarget| {
            self.possible_witnesses(history).any(|it| self.merge.is_live(it.group) || it.group == history.group)
        };
        self.histories_of(table).filter(is_witnessed).map(|it| it.no).collect()
    }

    /// Puts a table's histories in doubt, except those that are `served`.
    pub(crate) fn note_missed_repair(&mut self, table: &QualifiedName, served: Vec<TargetNo>, cause: DoubtCause) {
        let name = self.topology.find(table).filter(|it| !self.topology.unaware_histories(it, &served).is_empty());
        self.events.extend(name.cloned().map(|table| TableEvent::HistoriesDoubted { table, served, cause }));
    }

    /// The doubt for the histories of an upsert target whose new snapshot hides what a migration or a waiting cascade has
    /// changed. Those that are rebuilt with it show these changes too.
    pub(crate) fn doubt_after_refill(&self, upsert: TargetNo) -> Option<TableEvent> {
        let table = self.target_by_number(upsert).filter(|it| it.mode.holds_current_rows())?.source;
        let name = self.cascades.name(&self.table(table)?.schema);
        let cause = if self.topology.doubt_of(upsert).is_some_and(|it| it.cause == DoubtCause::Migration) {
            DoubtCause::Migration
        } else if self.cascades.is_child(&name) && self.cascades.oldest(Some(&name)).is_some() {
            DoubtCause::Cascades
        } else {
            return None;
        };

        let is_unaffected = |history: &&AttachedTarget| {
            self.topology.destination(history.no).is_ok_and(Destination::has_last_step)
                || self.topology.is_feed(history.no)
                || cause == DoubtCause::Cascades && self.possible_witnesses(history).all(|it| it.no != upsert)
        };
        let served = self.histories_of(table).filter(is_unaffected).map(|it| it.no).collect();
        Some(TableEvent::HistoriesDoubted { table: self.qualified_name(table).ok()?, served, cause })
    }

    /// Whether a comparison of `upsert` that finds no difference proves that `history` has missed nothing.
    fn vouches_for(&self, upsert: &AttachedTarget, history: &AttachedTarget) -> bool {
        let is_filled = |it: &Destination| it.rebuild.is_some() || it.altering().is_some_and(Altering::fills);
        // A mirror also deletes a row whose generated columns differ, but the counts of a history then do not add up.
        let matches_loosely = self
            .table(upsert.source)
            .is_some_and(|it| it.schema.key.is_empty() && it.defaults.iter().any(ColumnDefault::is_generated));

        self.merge.is_live(upsert.group)
            && !matches_loosely
            && self.topology.destination(upsert.no).is_ok_and(|it| !is_filled(it))
            && self.table(upsert.source).is_some_and(|it| shows_changes_of(upsert, history, it.schema.columns.len()))
    }

    /// The histories whose doubt ends with that of this upsert target.
    pub(crate) fn vouched_histories(&self, upsert: TargetNo, was_repaired: bool) -> Vec<TargetNo> {
        let Some(upsert) = self.target_by_number(upsert) else { return Vec::new() };
        let is_vouched = |history: &&AttachedTarget| {
            let has_repairs = self.witness(history).is_some_and(|it| it.no == upsert.no);
            self.vouches_for(upsert, history) && (has_repairs || !was_repaired)
        };
        self.histories_of(upsert.source).filter(is_vouched).map(|it| it.no).collect()
    }

    /// Tells the topology how the doubt of each history will end, where that has changed.
    pub(crate) fn review_histories(&mut self) {
        if self.has_events() {
            return;
        }

        let lost = self.topology.doubted_histories().filter(|(_, doubt)| doubt.cause == DoubtCause::LostRepair);
        let since = |no| self.lost_repairs.get(&no).copied().unwrap_or_else(|| self.cascades.now());
        self.lost_repairs = lost.map(|(no, _)| (no, since(no))).collect();

        let mut events = Vec::new();
        for (no, doubt) in self.topology.doubted_histories() {
            // A start attaches its targets one table at a time.
            let Some(history) = self.target_by_number(no) else { continue };
            let correction = self.correction(history, doubt);
            events.extend(self.topology.is_news(no, correction).then_some(TableEvent::HistoryReviewed(no, correction)));
        }
        self.events.extend(events);
    }

    fn correction(&self, history: &AttachedTarget, doubt: Doubt) -> Correction {
        let vouching = self.targets_of_table(history.source).filter(|upsert| self.vouches_for(upsert, history));
        if let Some(shared) = vouching.filter_map(|it| self.topology.doubt_of(it.no)).find(|it| it.id == doubt.id) {
            return Correction::ByComparison { has_failed: shared.has_failed };
        }

        // Without a witness, each recurrence would add a copy of the table.
        let needs_witness = doubt.cause.recurs() || doubt.cause == DoubtCause::LostRepair;
        let is_busy = !self.merge.is_live(history.group) || !self.topology.is_open(history.no);
        if self.topology.is_plain_log(history.no) {
            Correction::Needless
        } else if !self.topology.may_restate(history.no)
            || needs_witness && self.possible_witnesses(history).next().is_none()
        {
            Correction::OnRequest
        } else if is_busy || needs_witness && self.witness(history).is_none() || self.may_repeat_repair(history) {
            Correction::Later
        } else {
            Correction::BySnapshot
        }
    }

    /// Seals a history's corrections, and ties them to the loads of the witness in this epoch.
    pub(crate) fn seal_corrections(&mut self, history: TargetIndex, witness: TargetNo) -> Result<(), RunError> {
        if let Some(no) = self.target(history).map(|it| it.no) {
            self.delivery.tie(no, witness);
        }
        self.seal_load(history)
    }

    /// Appends the change that a repair has found in a source row of about `bytes`. `row` numbers the changes of a repair.
    pub(crate) fn append_correction(
        &mut self,
        history: TargetIndex,
        [before, after]: [Image<'_, '_>; 2],
        row: u32,
        bytes: usize,
    ) -> Result<(), RunError> {
        let op = match (before, after) {
            (Some(_), Some(_)) => Op::Update,
            (None, Some(_)) => Op::Create,
            (Some(_), None) => Op::Delete,
            (None, None) => return Ok(()),
        };

        let seq = self.outputs.next_seq()?;
        let at = self.cursor.at.position();
        let ts_micros = Some(now());
        let meta = RowMeta { seq, op, gtid: None, file: &at.file, pos: at.offset, row, ts_micros };

        self.outputs.accept(history, 1);
        let before = || Some(before?.iter().copied());
        self.outputs.emit_sized(history, &meta, bytes, before, || Some(after?.iter().copied()))
    }
}
