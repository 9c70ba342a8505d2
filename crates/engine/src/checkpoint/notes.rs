//! Stores a table's metadata beyond its schema: dropped columns, rows that exist only in Doris, and the position from
//! which the schema is valid.

mod comparison;
mod doubt;
mod drops;
mod missing;
mod summary;
mod target;

use std::collections::BTreeSet;

use millstream_binlog::Column;
use millstream_doris_sink::Mode;
use serde::{Deserialize, Serialize};

pub(crate) use comparison::{Acceptance, Comparison, Difference, Found, Remedy};
pub(crate) use doubt::{Doubt, DoubtCause, DoubtedTables, Suspect};
pub(crate) use missing::Missing;
pub(crate) use target::{Alias, GapCause, Retry, RetryPhase, TargetNotes, TargetRecords};

use super::is_default;
use super::parking::{Departed, Parking};
use super::resume::{Resuming, SchemaVersion, Stop};
use crate::checkpoint::state::StoredTarget;
use crate::config::{Drops, Reloads, SchemaPolicy};
use crate::delivery::{SourceOffset, TargetNo, TxnId};
use crate::name::QualifiedName;
use crate::schema::hidden::has_column_name;
use crate::schema::partitions::Partitions;
use crate::schema::shape::ColumnHistory;
use crate::schema::withheld::Withheld;

/// A position in one server's binlog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogPlace {
    pub(crate) server: String,
    pub(crate) file: String,
    pub(crate) offset: u64,
}

/// A table's stored metadata beyond its schema, mainly the effects of earlier DDL and failures. A fact about one target
/// belongs in [`TargetNotes`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TableNotes {
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) targets: TargetRecords,
    /// Names of excluded columns that were renamed or dropped ([`renamed_after`](crate::schema::hidden::renamed_after)).
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) excluded: Vec<String>,
    /// The renames and drops of the columns that shape settings refer to.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) shaped: ColumnHistory,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) withheld: Withheld,
    /// The kept columns that the configuration computed, and that were never source columns.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) kept_computed: Vec<String>,
    /// Whether upsert targets keep rows that are missing from the source but not marked as deleted: rows that predate
    /// the pipeline, or with `awaits_choice` those of dropped partitions.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) keeps_rows: bool,
    /// The highest sequence number that a kept row (see `keeps_rows`) can have, if it is known.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) last_kept: Option<i64>,
    /// Whether the targets keep dropped rows or columns until the configuration sets `drops`.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) awaits_choice: bool,
    /// When the source created the table, in Unix seconds, if the binlog has shown that.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) created_at: Option<u64>,
    /// Whether the table is the old one of a swap. Its rows were replaced under another name.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_swapped_out: bool,
    /// The table's former name, if the configuration has settings that match only that one.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) renamed_from: Option<QualifiedName>,
    /// Set if the source table is partitioned.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) partitions: Option<Box<Partitions>>,
    /// Whether any upsert target has `keep_deleted`. Each start sets this from the configuration.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) keeps_deleted: bool,
    /// The sequence number of the last truncate marker, unless a snapshot has begun since.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) marked_at: Option<i64>,
    /// When the first targets were created, in Unix seconds, if the table had no key then.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) keyless_since: Option<u64>,
    /// Whether an upsert target became a history because the table had lost its key.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) has_lost_key: bool,
    /// Whether a target is a history only because the table once had no key.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) has_late_key: bool,
    /// Whether a history that `sink.keyless` chose would be a mirror if it were created now.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) could_be_mirror: bool,
    /// Set if append targets hold the history of an earlier table with this name, which a restarted full scan must
    /// preserve. The values are the current table's first sequence numbers for snapshot rows and for changes.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) history_end: Option<(i64, i64)>,
    /// Doris columns that a rebuild may omit, because they were renamed or are to be dropped.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) superseded: Vec<String>,
    /// The position after a DDL statement. Earlier rows are already in the targets, and may have a different schema.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) since: Option<SourceOffset>,
    /// The last statement that was applied with a pause. It identifies the [`SchemaVersion`].
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) last_change: Option<TxnId>,
    /// Set if the schema was read from the catalog. The schema may already reflect statements up to this position.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) from_catalog: Option<LogPlace>,
    /// Whether a DDL statement or a change of the settings was applied.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) was_altered: bool,
    /// The source's column names at the time of a quarantine. The quarantined Doris tables still have these columns.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) frozen_columns: Vec<String>,
    /// The old Doris tables that were kept after rebuilds, as (database, table).
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) old_tables: Vec<QualifiedName>,
    /// The names of the `old_tables` that were kept because the source table was created again.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) reload_tables: Vec<String>,
    /// Whether Doris rejected a rebuild, so that a target can be recovered only by truncating it.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) rebuild_refused: bool,
    /// The latest column renames as (old, new), oldest first. A rebuild needs the renames that were not applied to the
    /// old Doris table.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) renames: Vec<(String, String)>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) parked: Option<Box<Parking>>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) departed: Option<Box<Departed>>,
    /// The new name of a table that is gone.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) renamed_to: Option<QualifiedName>,
    /// When a reload last began a stand-in history in place of one that it could drop, in Unix seconds.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) reloaded_at: Option<u64>,
    /// The names of the `old_tables` that a reload has kept in spite of `schema.reloads = "replace"`.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) unreplaced_tables: Vec<String>,
    /// The tables whose foreign keys may lead to this one, and whose definitions the source user cannot read.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) hidden_keys: Vec<QualifiedName>,
    /// Why the source does not write the table's changes to its binlog.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) omitted: Option<String>,
    /// The time and position of each skipped part of the binlog. Append targets lack the changes from these parts.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) gaps: Vec<String>,
    /// A digest of the last mismatch between the binlog's rows and the schema.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) mismatch: Option<u64>,
}

/// How many renames are remembered.
const RENAMES: usize = 32;

/// For this many seconds after a table is created, a statement may still belong to the job that has created it.
const DAY: u64 = 86_400;

fn add_names(to: &mut Vec<String>, names: impl IntoIterator<Item = String>) {
    for name in names {
        if !to.contains(&name) {
            to.push(name);
        }
    }
}

impl TableNotes {
    pub(crate) const SCHEMA_CHANGED: &str = "the table's schema or settings have changed for its other targets";

    pub(crate) fn target(&self, sink: &QualifiedName) -> &TargetNotes {
        self.targets.get(sink)
    }

    pub(crate) fn target_mut(&mut self, sink: &QualifiedName) -> &mut TargetNotes {
        self.targets.get_mut(sink)
    }

    /// The table's shard name in a target, if that is a merged table.
    pub(crate) fn shard(&self, sink: &QualifiedName) -> Option<&str> {
        self.targets.get(sink).shard.as_deref()
    }

    /// Whether the table is loaded into any merged table.
    pub(crate) fn is_shard(&self) -> bool {
        self.targets.any(|target| target.shard.is_some())
    }

    /// Records a target's key columns beyond the configured ones.
    pub(crate) fn adopt_key(&mut self, sink: &QualifiedName, columns: Vec<String>) {
        if self.targets.get(sink).adopted_key != columns {
            self.target_mut(sink).adopted_key = columns;
        }
    }

    /// The aliases of all targets, each with its merged table.
    pub(crate) fn aliases(&self) -> impl Iterator<Item = (&QualifiedName, &Alias)> {
        self.targets.iter().flat_map(|(sink, target)| target.aliases.iter().map(move |alias| (sink, alias)))
    }

    /// The Doris tables of earlier routes, each with its mode.
    pub(crate) fn former_targets(&self) -> impl Iterator<Item = (QualifiedName, Mode)> {
        self.targets.iter().flat_map(|(sink, target)| target.former_modes.iter().map(|mode| (sink.clone(), *mode)))
    }

    /// The columns that are kept in at least one present or former target.
    pub(crate) fn all_kept(&self) -> Vec<String> {
        let all = BTreeSet::from_iter(self.targets.values().flat_map(|target| target.kept.all()));
        all.into_iter().collect()
    }

    /// The last quarantine of each target.
    pub(crate) fn stops(&self) -> impl Iterator<Item = &Stop> {
        self.targets.values().filter_map(|target| target.stop.as_ref())
    }

    pub(crate) fn stops_mut(&mut self) -> impl Iterator<Item = &mut Stop> {
        self.targets.values_mut().filter_map(|target| target.stop.as_mut())
    }

    pub(crate) fn stop(&self, no: TargetNo) -> Option<&Stop> {
        self.stops().find(|stop| stop.target == no)
    }

    /// The next sequence number when the pipeline last emptied this target or feed.
    pub(crate) fn emptied_at(&self, no: TargetNo) -> Option<i64> {
        self.targets.values().find_map(|target| target.emptied_at.get(&no).copied())
    }

    /// Replaces one part of each target's record with that of `newer`, which keeps changing while a copy is being updated.
    pub(crate) fn take_from<T: Default>(&mut self, newer: &mut Self, part: impl Fn(&mut TargetNotes) -> &mut T) {
        for target in self.targets.values_mut() {
            *part(target) = T::default();
        }
        for (sink, target) in newer.targets.iter_mut() {
            *part(self.target_mut(sink)) = core::mem::take(part(target));
        }
    }

    /// The target whose suspected gap has this ID.
    pub(crate) fn suspected_target(&self, id: u64) -> Option<&QualifiedName> {
        let is_it = |target: &TargetNotes| target.gap.is_some_and(|gap| gap.is_suspected && gap.id == id);
        self.targets.iter().find(|(_, target)| is_it(target)).map(|(sink, _)| sink)
    }

    /// Whether the source can supply all rows of a target again. Only then may its undelivered changes be discarded unasked.
    pub(crate) fn keeps_no_rows(&self, mode: Mode) -> bool {
        mode.holds_current_rows()
            && !self.keeps_rows
            && !self.keeps_deleted
            && !self.targets.any(|target| target.dropped.is_some() || target.has_marks())
            && self.departed.as_ref().is_none_or(|it| !it.is_dropped)
    }

    /// Clears what is recorded about the gaps of append targets, once they begin with a new snapshot.
    pub(crate) fn history_restarted(&mut self) {
        self.gaps.clear();
    }

    /// Clears what is recorded about the targets' content after a truncation.
    pub(crate) fn emptied(&mut self) {
        self.history_restarted();
        for target in self.targets.values_mut() {
            target.awaits_replacement = false;
            target.has_earlier_shard_rows = false;
            target.is_outdated = false;
            target.is_unmasked = false;
            target.dropped = None;
            add_names(&mut self.superseded, core::mem::take(&mut target.kept).all());
        }

        self.history_end = None;
        self.keeps_rows = false;
        self.awaits_choice = false;
        self.rebuild_refused = false;
        self.was_altered = false;
    }

    /// Takes over what is known about the rows of a `former` table, whose Doris tables are renamed.
    pub(crate) fn inherit_rows(&mut self, former: &Self) {
        self.keeps_rows = former.keeps_rows;
        self.last_kept = former.last_kept;
        self.awaits_choice = former.awaits_choice;
        self.created_at = former.created_at;
        self.keyless_since = former.keyless_since;
        self.history_end = former.history_end;
        self.gaps.clone_from(&former.gaps);
        self.kept_computed.clone_from(&former.kept_computed);
        self.old_tables.clone_from(&former.old_tables);
        self.was_altered = true;
    }

    /// Records that upsert targets keep rows that are missing from the source, with sequence numbers up to `up_to`.
    pub(crate) fn keep_rows(&mut self, up_to: i64) {
        self.last_kept = self.last_kept.max(Some(up_to));
        self.keeps_rows = true;
    }

    /// Whether a key that arrives at `time` turns the histories that `sink.keyless` chose into upsert targets. Dumps add
    /// keys after the rows, and nobody relies on so young a history. A former upsert target always expects its key.
    pub(crate) fn expects_key(&self, time: u64) -> bool {
        let is_young = self.keyless_since.is_some_and(|since| time.saturating_sub(since) < DAY);
        !self.is_shard() && (is_young || self.has_lost_key)
    }

    /// Whether a statement at `time` counts as a part of the table's last reload.
    pub(crate) fn is_being_reloaded(&self, time: u64) -> bool {
        self.reloaded_at.is_some_and(|at| time.saturating_sub(at) < DAY)
    }

    /// Whether the history in `sink` becomes an upsert target as soon as the configuration allows that. It does if an
    /// edit or a lost key has made it a history, but not if `sink.keyless` has chosen it from the beginning.
    pub(crate) fn awaits_upsert(&self, sink: &QualifiedName) -> bool {
        let target = self.target(sink);
        let may_change = !self.has_late_key && target.shard.is_none();
        let was_upsert = target.former_modes.contains(&Mode::Upsert);
        may_change && (was_upsert || self.has_lost_key || target.is_requested_history)
    }

    /// Whether nothing has happened to the table. The configuration alone requests histories.
    pub(crate) fn is_untouched(&self) -> bool {
        let mut untouched = Self {
            partitions: self.partitions.clone(),
            withheld: self.withheld.clone(),
            created_at: self.created_at,
            ..Self::default()
        };
        untouched.take_from(&mut self.clone(), |target| &mut target.is_requested_history);
        *self == untouched
    }

    /// Whether `schema.reloads = "replace"` may drop a stand-in history: it has no rows that are kept for another reason.
    pub(crate) fn is_replaceable(&self, history: &QualifiedName, policy: SchemaPolicy) -> bool {
        let target = self.target(history);
        let is_kept = target.has_rows_of_partitions && policy.drops != Drops::Follow
            || target.is_requested_history
            || target.is_of_dropped_table;
        policy.reloads == Reloads::Replace && !is_kept
    }

    /// Records whether a history of the table would be an upsert target if it were created now.
    pub(crate) fn note_could_upsert(&mut self, could_upsert: bool, table: &millstream_binlog::TableSchema) {
        self.has_late_key = could_upsert && !table.key.is_empty();
        self.could_be_mirror = could_upsert && table.key.is_empty();
    }

    pub(crate) fn kept_up_to(&self) -> Option<i64> {
        self.keeps_rows.then_some(self.last_kept.unwrap_or(i64::MAX))
    }

    /// Whether `resync --truncate --quarantined` empties a quarantined target. If Doris retains rows that the source
    /// has dropped, an append target is rebuilt instead, which preserves the old table.
    pub(crate) fn is_discarded(&self, mode: Mode) -> bool {
        mode.holds_current_rows() || !self.keeps_rows || self.rebuild_refused
    }

    /// Whether a target that has no rows yet is to be filled in a new table (`sink.on_existing = "replace"`).
    pub(crate) fn must_replace(&self, target: &StoredTarget) -> bool {
        self.targets.get(&target.sink).awaits_replacement && target.state.done.is_empty()
    }

    /// Schedules the existing Doris table `sink` for replacement by a table with `columns`. The list includes all
    /// columns of the existing table; the source may rename or drop them before the swap.
    pub(crate) fn replace(&mut self, sink: &QualifiedName, columns: impl IntoIterator<Item = String>) {
        self.target_mut(sink).awaits_replacement = true;
        self.supersede(columns);
    }

    /// Prevents the table's quarantined targets from resuming from the binlog.
    pub(crate) fn forbid_resuming(&mut self, why: &str) {
        self.forbid_resuming_until_undone(why);
        for stop in self.stops_mut() {
            stop.point.definition = None;
            stop.schema = None;
        }
    }

    /// Like `forbid_resuming`, for the targets that lack a schema of their own.
    pub(crate) fn miss_schema_change(&mut self) {
        for stop in self.stops_mut() {
            stop.point.definition = None;
            if stop.resuming.is_possible() && stop.schema.is_none() {
                stop.resuming = Resuming::Impossible(Self::SCHEMA_CHANGED.to_owned());
            }
        }
    }

    pub(crate) fn schema_version(&self, table: super::schema::StoredTable) -> SchemaVersion {
        let Self { last_change, since, excluded, shaped, withheld, renames, partitions, .. } = self.clone();
        SchemaVersion { table: Box::new(table), last_change, since, excluded, shaped, withheld, renames, partitions }
    }

    /// Whether the table has the schema of this version.
    pub(crate) fn is_at(&self, version: &SchemaVersion) -> bool {
        self.last_change == version.last_change
    }

    pub(crate) fn return_to(&mut self, version: SchemaVersion) {
        let SchemaVersion { last_change, since, excluded, shaped, withheld, renames, partitions, .. } = version;
        *self = Self { last_change, since, excluded, shaped, withheld, renames, partitions, ..core::mem::take(self) };
    }

    /// Like `forbid_resuming`, but a target that changed settings have stopped still resumes if they are restored.
    pub(crate) fn forbid_resuming_until_undone(&mut self, why: &str) {
        for stop in self.stops_mut() {
            if stop.resuming.is_possible() {
                stop.resuming = Resuming::Impossible(why.to_owned());
            }
        }
    }

    /// Records that the target `sink` may differ from the source.
    pub(crate) fn doubt(&mut self, sink: &QualifiedName, cause: DoubtCause) {
        self.target_mut(sink).comparison.raise(Doubt::new(cause));
    }

    /// Records that these columns came from the source, so a rebuild may omit them.
    pub(crate) fn supersede(&mut self, columns: impl IntoIterator<Item = String>) {
        add_names(&mut self.superseded, columns);
    }

    /// Records the renames of a statement. `was` has, for each column of `now`, its ordinal in `before`.
    pub(crate) fn note_renames(&mut self, before: &[String], now: &[Column], was: &[Option<usize>]) {
        let pairs = now.iter().zip(was).filter_map(|(now, was)| Some((before.get((*was)?)?, &now.name)));
        self.add_renames(
            pairs.filter(|(a, b)| a.to_lowercase() != b.to_lowercase()).map(|(a, b)| (a.clone(), b.clone())),
        );
    }

    /// Records renames as (old, new).
    pub(crate) fn add_renames(&mut self, renames: impl Iterator<Item = (String, String)>) {
        let renames = Vec::from_iter(renames);
        self.targets.values_mut().for_each(|target| target.missing.rename(&renames));
        if let Some(partitions) = &mut self.partitions {
            partitions.rename(&renames);
        }
        self.renames.extend(renames);
        self.renames.drain(..self.renames.len().saturating_sub(RENAMES));
    }

    /// Records and logs that a rebuild kept the old Doris table under the name `old`. Does nothing for `None`.
    pub(crate) fn keep_old_table(&mut self, database: &str, old: Option<String>) {
        let Some(old) = old.map(|old| QualifiedName::new(database, &old)).filter(|old| !self.old_tables.contains(old))
        else {
            return;
        };
        tracing::warn!(
            table = format!("{database}.{}", &old.table),
            "kept the old data under this name, because the target may lack some of its values; drop the table \
             when you no longer need them"
        );
        self.old_tables.push(old);
    }

    /// Records the source's columns when a target is quarantined.
    pub(crate) fn froze(&mut self, columns: impl IntoIterator<Item = String>) {
        add_names(&mut self.frozen_columns, columns);
    }

    /// Records that the source's columns changed from `before` to `now` while these `targets` did not follow it. With
    /// `keep`, they keep the dropped columns.
    pub(crate) fn reconcile(&mut self, targets: &[QualifiedName], before: &[String], now: &[String], keep: bool) {
        let dropped = before.iter().filter(|name| keep && !has_column_name(name, now));
        for sink in targets {
            add_names(&mut self.target_mut(sink).kept.upsert, dropped.clone().cloned());
        }

        // The source may also drop or rename the remaining columns before the old table is replaced.
        self.supersede(before.iter().cloned());
    }

    /// Records how the source's columns have changed during the quarantine of `targets`, which is now ending.
    pub(crate) fn recovered(&mut self, targets: &[QualifiedName], now: &[String], keep: bool) {
        let frozen = core::mem::take(&mut self.frozen_columns);
        self.reconcile(targets, &frozen, now, keep);

        // A shape may give a dropped column another name, which only the targets that have followed the drop know. Each
        // rebuild then shows which columns its table has.
        if keep && frozen.iter().any(|name| !has_column_name(name, now)) {
            let known = self.all_kept();
            for sink in targets {
                add_names(&mut self.target_mut(sink).kept.upsert, known.iter().cloned());
            }
        }
    }
}
