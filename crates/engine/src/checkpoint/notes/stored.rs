//! The stored form of [`TableNotes`]. It lists the targets for each fact, as all released versions read it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::comparison::Comparison;
use super::target::{Alias, KeptColumns, Retry, TargetGap, TargetRecords};
use super::{LogPlace, TableNotes};
use crate::checkpoint::history_faults::Fault;
use crate::checkpoint::parking::{Departed, Parking};
use crate::checkpoint::resume::Stop;
use crate::delivery::{SourceOffset, TableMode, TargetNo};
use crate::schema::ident::QualifiedName;
use crate::schema::partitions::Partitions;
use crate::schema::shape::ColumnHistory;

/// See [`TableNotes`] and [`TargetNotes`](super::TargetNotes) for the meaning of the fields.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StoredNotes {
    excluded: Vec<String>,
    #[serde(skip_serializing_if = "ColumnHistory::is_empty")]
    shaped: ColumnHistory,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    adopted_keys: Vec<(QualifiedName, Vec<String>)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    shards: Vec<(QualifiedName, String)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    former_shards: Vec<(QualifiedName, String)>,
    kept_columns: Vec<String>,
    kept_in_history: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    kept_computed: Vec<String>,
    keeps_rows: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_kept: Option<i64>,
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    reuses_partition: bool,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    outdated: BTreeSet<QualifiedName>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    unmasked: BTreeSet<QualifiedName>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    aliases: Vec<StoredAlias>,
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    keeps_deleted: bool,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    without_keep_deleted: BTreeSet<QualifiedName>,
    history_lacks_rows: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    history_faults: Vec<OfTarget<Fault>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    marked_at: Option<i64>,
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    history_lacks_marker: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    keyless_since: Option<u64>,
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    has_lost_key: bool,
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    has_late_key: bool,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    requested_histories: BTreeSet<QualifiedName>,
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    could_be_mirror: bool,
    history_end: Option<(i64, i64)>,
    superseded: Vec<String>,
    since: Option<SourceOffset>,
    from_catalog: Option<LogPlace>,
    /// Present if the table was altered. Earlier versions stored the statement here, and show the text in `status`.
    last: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    frozen_columns: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    old_tables: Vec<(String, String)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    reload_tables: Vec<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    former_targets: BTreeSet<(QualifiedName, TableMode)>,
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    rebuild_refused: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    renames: Vec<(String, String)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    retries: Vec<Retry>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    stops: Vec<Stop>,
    #[serde(skip_serializing_if = "Option::is_none")]
    parked: Option<Box<Parking>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    departed: Option<Box<Departed>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    renamed_to: Option<QualifiedName>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    target_gaps: Vec<OfTarget<TargetGap>>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    reloaded_histories: BTreeSet<QualifiedName>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    reloaded_columns: Vec<(QualifiedName, Vec<String>)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reloaded_at: Option<u64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unreplaced_tables: Vec<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    of_dropped_table: BTreeSet<QualifiedName>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    unprepared: BTreeSet<QualifiedName>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    resumed_for_resync: Vec<TargetNo>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    emptied_at: Vec<(TargetNo, i64)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unchecked: Option<u64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    gaps: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mismatch: Option<u64>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    replaces: BTreeSet<QualifiedName>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    taken_over: BTreeSet<QualifiedName>,
    /// Earlier versions lack this key and the following ones, and discard them when they rewrite the value.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    per_target: Vec<PerTarget>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    comparisons: Vec<(QualifiedName, Comparison)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    partitions: Option<Box<Partitions>>,
}

/// What the other lists do not say about a target: its own kept columns, and its numbers.
#[derive(Debug, Serialize, Deserialize)]
struct PerTarget {
    target: QualifiedName,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    numbers: BTreeSet<TargetNo>,
    #[serde(default, skip_serializing_if = "KeptColumns::is_empty")]
    kept: KeptColumns,
}

#[derive(Debug, Serialize, Deserialize)]
struct OfTarget<T> {
    target: QualifiedName,
    #[serde(flatten)]
    fact: T,
}

#[derive(Debug, Serialize, Deserialize)]
struct StoredAlias {
    sink: QualifiedName,
    name: String,
    stored: String,
}

/// A target of the table whose notes are read. The oldest states know only the name of a detached one.
pub(crate) struct KnownTarget {
    pub(crate) name: QualifiedName,
    pub(crate) no: Option<TargetNo>,
    pub(crate) mode: Option<TableMode>,
}

impl StoredNotes {
    /// Whether an earlier version has stored facts that only the list of the table's targets can assign.
    pub(crate) const fn needs_targets(&self) -> bool {
        let has_kept = !self.kept_columns.is_empty() || !self.kept_in_history.is_empty();
        let has_numbers = !self.retries.is_empty()
            || !self.stops.is_empty()
            || !self.resumed_for_resync.is_empty()
            || !self.emptied_at.is_empty();
        self.per_target.is_empty() && (has_kept || has_numbers)
    }

    /// `targets` matters only if [`Self::needs_targets`].
    pub(crate) fn into_notes(mut self, targets: &[KnownTarget]) -> TableNotes {
        if self.needs_targets() {
            self.assign(targets);
        }

        let mut records = TargetRecords::default();
        self.read_numbered(&mut records);
        self.read_named(&mut records);
        TableNotes {
            targets: records,
            excluded: self.excluded,
            shaped: self.shaped,
            kept_computed: self.kept_computed,
            keeps_rows: self.keeps_rows,
            last_kept: self.last_kept,
            reuses_partition: self.reuses_partition,
            partitions: self.partitions,
            keeps_deleted: self.keeps_deleted,
            history_lacks_rows: self.history_lacks_rows,
            marked_at: self.marked_at,
            history_lacks_marker: self.history_lacks_marker,
            keyless_since: self.keyless_since,
            has_lost_key: self.has_lost_key,
            has_late_key: self.has_late_key,
            could_be_mirror: self.could_be_mirror,
            history_end: self.history_end,
            superseded: self.superseded,
            since: self.since,
            from_catalog: self.from_catalog,
            was_altered: self.last.is_some(),
            frozen_columns: self.frozen_columns,
            old_tables: self.old_tables,
            reload_tables: self.reload_tables,
            rebuild_refused: self.rebuild_refused,
            renames: self.renames,
            parked: self.parked,
            departed: self.departed,
            renamed_to: self.renamed_to,
            reloaded_at: self.reloaded_at,
            unreplaced_tables: self.unreplaced_tables,
            unchecked: self.unchecked,
            gaps: self.gaps,
            mismatch: self.mismatch,
        }
    }

    /// Earlier versions had one list of kept columns for each mode, and a history used both. So every target gets what it
    /// has used so far, and its next rebuild shows which of those columns it has.
    fn assign(&mut self, targets: &[KnownTarget]) {
        let current = targets.iter().map(|target| (&target.name, target.no, target.mode));
        let former = self.former_targets.iter().map(|(name, mode)| (name, None, Some(*mode)));

        for (name, no, mode) in former.chain(current) {
            let mut kept = KeptColumns { upsert: self.kept_columns.clone(), history: Vec::new() };
            if mode != Some(TableMode::Upsert) {
                kept.history.clone_from(&self.kept_in_history);
            }
            self.per_target.push(PerTarget { target: name.clone(), numbers: BTreeSet::from_iter(no), kept });
        }
    }

    fn read_numbered(&self, records: &mut TargetRecords) {
        for PerTarget { target, numbers, kept } in &self.per_target {
            let notes = records.get_mut(target);
            notes.kept = kept.clone();

            for stop in self.stops.iter().filter(|stop| numbers.contains(&stop.target)) {
                notes.stop = Some(stop.clone());
            }
            for retry in self.retries.iter().filter(|retry| numbers.contains(&retry.target)) {
                notes.retry = Some(*retry);
            }
            for no in self.resumed_for_resync.iter().filter(|no| numbers.contains(no)) {
                notes.resumed_for_resync = Some(*no);
            }
            notes.emptied_at.extend(self.emptied_at.iter().filter(|(no, _)| numbers.contains(no)).copied());
        }
    }

    fn read_named(&self, records: &mut TargetRecords) {
        for (sink, shard) in &self.shards {
            records.get_mut(sink).shard.get_or_insert_with(|| shard.clone());
        }
        for (sink, shard) in &self.former_shards {
            records.get_mut(sink).former_shards.push(shard.clone());
        }
        for StoredAlias { sink, name, stored } in &self.aliases {
            records.get_mut(sink).aliases.push(Alias { name: name.clone(), stored: stored.clone() });
        }
        for (sink, columns) in &self.adopted_keys {
            records.get_mut(sink).adopted_key.clone_from(columns);
        }
        for (sink, mode) in &self.former_targets {
            records.get_mut(sink).former_modes.insert(*mode);
        }
        for (sink, columns) in &self.reloaded_columns {
            records.get_mut(sink).reloaded_columns = Some(columns.clone());
        }
        for OfTarget { target, fact } in &self.target_gaps {
            records.get_mut(target).gap = Some(*fact);
        }
        for (sink, comparison) in &self.comparisons {
            records.get_mut(sink).comparison = comparison.clone();
        }
        for OfTarget { target, fact } in &self.history_faults {
            records.get_mut(target).history_faults.0.push(fact.clone());
        }

        self.requested_histories.iter().for_each(|sink| records.get_mut(sink).is_requested_history = true);
        self.without_keep_deleted.iter().for_each(|sink| records.get_mut(sink).lacks_keep_deleted = true);
        self.outdated.iter().for_each(|sink| records.get_mut(sink).is_outdated = true);
        self.unmasked.iter().for_each(|sink| records.get_mut(sink).is_unmasked = true);
        self.replaces.iter().for_each(|sink| records.get_mut(sink).awaits_replacement = true);
        self.taken_over.iter().for_each(|sink| records.get_mut(sink).has_earlier_shard_rows = true);
        self.unprepared.iter().for_each(|sink| records.get_mut(sink).is_unprepared = true);
        self.of_dropped_table.iter().for_each(|sink| records.get_mut(sink).is_of_dropped_table = true);
        self.reloaded_histories.iter().for_each(|sink| records.get_mut(sink).is_reloaded_history = true);
    }

    fn add(&mut self, sink: &QualifiedName, notes: super::TargetNotes) {
        let numbers = notes.numbers();
        if !numbers.is_empty() || !notes.kept.is_empty() {
            self.per_target.push(PerTarget { target: sink.clone(), numbers, kept: notes.kept.clone() });
        }
        super::add_names(&mut self.kept_columns, notes.kept.upsert);
        super::add_names(&mut self.kept_in_history, notes.kept.history);

        self.stops.extend(notes.stop);
        self.retries.extend(notes.retry);
        self.resumed_for_resync.extend(notes.resumed_for_resync);
        self.emptied_at.extend(notes.emptied_at);

        self.shards.extend(notes.shard.map(|shard| (sink.clone(), shard)));
        self.former_shards.extend(notes.former_shards.into_iter().map(|shard| (sink.clone(), shard)));
        for Alias { name, stored } in notes.aliases {
            self.aliases.push(StoredAlias { sink: sink.clone(), name, stored });
        }
        if !notes.adopted_key.is_empty() {
            self.adopted_keys.push((sink.clone(), notes.adopted_key));
        }
        self.former_targets.extend(notes.former_modes.into_iter().map(|mode| (sink.clone(), mode)));
        self.reloaded_columns.extend(notes.reloaded_columns.map(|columns| (sink.clone(), columns)));
        self.target_gaps.extend(notes.gap.map(|fact| OfTarget { target: sink.clone(), fact }));
        if notes.comparison != Comparison::default() {
            self.comparisons.push((sink.clone(), notes.comparison));
        }
        for fact in notes.history_faults.0 {
            self.history_faults.push(OfTarget { target: sink.clone(), fact });
        }

        let flags = [
            (notes.is_requested_history, &mut self.requested_histories),
            (notes.lacks_keep_deleted, &mut self.without_keep_deleted),
            (notes.is_outdated, &mut self.outdated),
            (notes.is_unmasked, &mut self.unmasked),
            (notes.awaits_replacement, &mut self.replaces),
            (notes.has_earlier_shard_rows, &mut self.taken_over),
            (notes.is_unprepared, &mut self.unprepared),
            (notes.is_of_dropped_table, &mut self.of_dropped_table),
            (notes.is_reloaded_history, &mut self.reloaded_histories),
        ];
        for (is_set, targets) in flags {
            if is_set {
                targets.insert(sink.clone());
            }
        }
    }
}

impl From<TableNotes> for StoredNotes {
    fn from(notes: TableNotes) -> Self {
        let mut stored = Self {
            excluded: notes.excluded,
            shaped: notes.shaped,
            kept_computed: notes.kept_computed,
            keeps_rows: notes.keeps_rows,
            last_kept: notes.last_kept,
            reuses_partition: notes.reuses_partition,
            partitions: notes.partitions,
            keeps_deleted: notes.keeps_deleted,
            history_lacks_rows: notes.history_lacks_rows,
            marked_at: notes.marked_at,
            history_lacks_marker: notes.history_lacks_marker,
            keyless_since: notes.keyless_since,
            has_lost_key: notes.has_lost_key,
            has_late_key: notes.has_late_key,
            could_be_mirror: notes.could_be_mirror,
            history_end: notes.history_end,
            superseded: notes.superseded,
            since: notes.since,
            from_catalog: notes.from_catalog,
            last: notes.was_altered.then(|| "it was altered".to_owned()),
            frozen_columns: notes.frozen_columns,
            old_tables: notes.old_tables,
            reload_tables: notes.reload_tables,
            rebuild_refused: notes.rebuild_refused,
            renames: notes.renames,
            parked: notes.parked,
            departed: notes.departed,
            renamed_to: notes.renamed_to,
            reloaded_at: notes.reloaded_at,
            unreplaced_tables: notes.unreplaced_tables,
            unchecked: notes.unchecked,
            gaps: notes.gaps,
            mismatch: notes.mismatch,
            ..Self::default()
        };

        for (sink, target) in notes.targets.iter() {
            stored.add(sink, target.clone());
        }
        stored
    }
}

#[cfg(test)]
mod tests;
