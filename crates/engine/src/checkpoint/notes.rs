//! Stores a table's metadata beyond its schema: dropped columns, rows that exist only in Doris, and the position from
//! which the schema is valid.

use std::collections::BTreeSet;

use millstream_binlog::Column;
use serde::{Deserialize, Serialize};

use super::history_faults::{FaultCause, HistoryFaults};
use super::parking::{Departed, Parking};
use super::resume::{Resuming, Stop};
use crate::checkpoint::state::StoredTarget;
use crate::config::{Drops, Reloads, SchemaPolicy};
use crate::delivery::{SourceOffset, TableMode, TargetNo};
use crate::schema::hidden::has_column_name;
use crate::schema::ident::QualifiedName;
use crate::schema::migration::{Migrations, belongs_to};
use crate::schema::shape::ColumnHistory;
use crate::text::advice::argument;

/// A position in one server's binlog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogPlace {
    pub(crate) server: String,
    pub(crate) file: String,
    pub(crate) offset: u64,
}

/// A table's stored metadata beyond its schema, mainly the effects of earlier DDL and failures on its targets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TableNotes {
    /// Names of excluded columns that were renamed or dropped ([`renamed_after`](crate::schema::hidden::renamed_after)).
    pub(crate) excluded: Vec<String>,
    /// The renames and drops of the columns that shape settings refer to.
    #[serde(skip_serializing_if = "ColumnHistory::is_empty")]
    pub(crate) shaped: ColumnHistory,
    /// The user-created targets whose key has more columns than the source's key, and the extra columns for each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) adopted_keys: Vec<(QualifiedName, Vec<String>)>,
    /// The merged Doris tables that this table is loaded into, and its shard name in each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) shards: Vec<(QualifiedName, String)>,
    /// The shard names used before a `resync --truncate`. They are kept until their rows are removed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) former_shards: Vec<(QualifiedName, String)>,
    /// Columns that were dropped in the source but are kept in upsert targets.
    pub(crate) kept_columns: Vec<String>,
    /// Columns that were dropped in the source but are kept in append targets.
    pub(crate) kept_in_history: Vec<String>,
    /// The kept columns that the configuration computed, and that were never source columns.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) kept_computed: Vec<String>,
    /// Whether upsert targets keep rows that are missing from the source but not marked as deleted: rows from dropped
    /// partitions, or rows that predate the pipeline.
    pub(crate) keeps_rows: bool,
    /// The highest sequence number that a kept row (see `keeps_rows`) can have. Earlier releases did not store it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_kept: Option<i64>,
    /// Whether some kept rows come from a partition that was truncated or exchanged, and so can be filled again.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub(crate) reuses_partition: bool,
    /// Upsert targets with rows that were written under earlier settings. A rebuild or sweep removes the entry.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) outdated: BTreeSet<QualifiedName>,
    /// Targets into which the current settings would load a formerly masked or excluded column in clear text. They stay
    /// stopped until a resync.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) unmasked: BTreeSet<QualifiedName>,
    /// Key and partition columns that still have an earlier name in a merged table.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) aliases: Vec<Alias>,
    /// Whether an upsert target has `keep_deleted`. Each start sets this from the configuration.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub(crate) keeps_deleted: bool,
    /// If so, the upsert targets that do not have it.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) without_keep_deleted: BTreeSet<QualifiedName>,
    /// Whether append targets lack rows that `EXCHANGE PARTITION` added.
    pub(crate) history_lacks_rows: bool,
    #[serde(skip_serializing_if = "HistoryFaults::is_empty")]
    pub(crate) history_faults: HistoryFaults,
    /// The sequence number of the last truncate marker, unless a snapshot has begun since.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) marked_at: Option<i64>,
    /// What earlier releases stored instead of a fault with the cause `MissingMarker`.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub(crate) history_lacks_marker: bool,
    /// When the first targets were created, in Unix seconds, if the table had no key then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) keyless_since: Option<u64>,
    /// Whether an upsert target became a history because the table had lost its key.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub(crate) has_lost_key: bool,
    /// Whether a target is a history only because the table once had no key.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub(crate) has_late_key: bool,
    /// The Doris tables with a history that the configuration asks for, or has asked for since it began.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) requested_histories: BTreeSet<QualifiedName>,
    /// Whether a history that `sink.keyless` chose would be a mirror if it were created now.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) could_be_mirror: bool,
    /// Set if append targets hold the history of an earlier table with this name, which a restarted full scan must
    /// preserve. The values are the current table's first sequence numbers for snapshot rows and for changes.
    pub(crate) history_end: Option<(i64, i64)>,
    /// Doris columns that a rebuild may omit, because they were renamed or are to be dropped.
    pub(crate) superseded: Vec<String>,
    /// The position after a DDL statement. Earlier rows are already in the targets, and may have a different schema.
    pub(crate) since: Option<SourceOffset>,
    /// Set if the schema was read from the catalog. The schema may already reflect statements up to this position.
    pub(crate) from_catalog: Option<LogPlace>,
    /// The last DDL statement that was applied, and the action taken.
    pub(crate) last: Option<String>,
    /// The source's column names at the time of a quarantine. The quarantined Doris tables still have these columns.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) frozen_columns: Vec<String>,
    /// The old Doris tables that were kept after rebuilds, as (database, table).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) old_tables: Vec<(String, String)>,
    /// The names of the `old_tables` that were kept because the source table was created again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) reload_tables: Vec<String>,
    /// The Doris tables of earlier routes, each with its mode.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) former_targets: BTreeSet<(QualifiedName, TableMode)>,
    /// Whether Doris rejected a rebuild, so that a target can be recovered only by truncating it.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub(crate) rebuild_refused: bool,
    /// The latest column renames as (old, new), oldest first. A rebuild needs the renames that were not applied to the
    /// old Doris table.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) renames: Vec<(String, String)>,
    /// The automatic retry state of each target that was quarantined because of a problem in Doris.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) retries: Vec<Retry>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) stops: Vec<Stop>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) parked: Option<Box<Parking>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) departed: Option<Box<Departed>>,
    /// The new name of a table that is gone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) renamed_to: Option<QualifiedName>,
    /// The targets that lack earlier changes, until they are read again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) target_gaps: Vec<TargetGap>,
    /// Stand-in histories of a replaced table, which `schema.reloads = "replace"` allows a rebuild to drop.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) reloaded_histories: BTreeSet<QualifiedName>,
    /// The targets that are being rebuilt after a reload with `schema.reloads = "replace"`, each with the columns that
    /// the new source table had at first. The old values of these columns are replaced, even if they are dropped again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) reloaded_columns: Vec<(QualifiedName, Vec<String>)>,
    /// When a reload last began a stand-in history in place of one that it could drop, in Unix seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reloaded_at: Option<u64>,
    /// The names of the `old_tables` that a reload has kept in spite of `schema.reloads = "replace"`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) unreplaced_tables: Vec<String>,
    /// Targets that still have the kept rows of a dropped table with the same name.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) of_dropped_table: BTreeSet<QualifiedName>,
    /// New targets whose tables a start has left to the main loop. They may exist, and have anyone's rows.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) unprepared: BTreeSet<QualifiedName>,
    /// Quarantined targets that have resumed while a resync was pending. It still rebuilds them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) resumed_for_resync: Vec<TargetNo>,
    /// The upsert targets that the pipeline has emptied, each with the next sequence number at that time.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) emptied_at: Vec<(TargetNo, i64)>,
    /// Set while the upsert targets must be compared with the source. The value is the ID of the comparison request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unchecked: Option<u64>,
    /// The time and position of each skipped part of the binlog. Append targets lack the changes from these parts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) gaps: Vec<String>,
    /// A digest of the last mismatch between the binlog's rows and the schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) mismatch: Option<u64>,
    /// Pre-existing Doris tables that are waiting to be replaced, as (database, table). Nothing is loaded into them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) replaces: Vec<QualifiedName>,
    /// Merged tables that had rows of this shard before the pipeline, until a sweep has moved those to a dated table.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) taken_over: BTreeSet<QualifiedName>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TargetGap {
    pub(crate) target: QualifiedName,
    pub(crate) cause: GapCause,
    /// The next sequence number when it was found. Only a refill that begins there or later closes it.
    pub(crate) found_at: i64,
    /// Tells it from the target's other gaps, so that only a comparison that began later closes it.
    #[serde(default)]
    pub(crate) id: u64,
    /// Whether the table was replaced in Doris, and a comparison has yet to show whether it lacks anything.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) is_suspected: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum GapCause {
    /// The table was restored, swapped or truncated in Doris.
    WentBack,
    /// The source table of a history or of marked rows was changed while it waited for a parked table to give up its
    /// name or its rows.
    Unread,
}

/// A shard's column `name` is loaded into the column `stored` of the merged table `sink`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Alias {
    pub(crate) sink: QualifiedName,
    pub(crate) name: String,
    pub(crate) stored: String,
}

/// The automatic retries of one target. Times are in Unix seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Retry {
    pub(crate) target: TargetNo,
    /// The number of retries since the target was last healthy for a day.
    pub(crate) attempts: u32,
    pub(crate) phase: RetryPhase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RetryPhase {
    /// The target was quarantined at `since`, after a failed attempt that took `spent` seconds.
    Waiting {
        since: u64,
        spent: u64,
    },
    Rebuilding {
        since: u64,
    },
    Recovered {
        since: u64,
    },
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
    /// The text that follows a target's name in `last` when the target's rebuild begins.
    pub(crate) const REBUILDING: &str =
        "is being rebuilt in a new table (the old table keeps its last consistent rows until the rebuild finishes)";

    /// The columns that were dropped in the source but are kept in targets of this mode.
    pub(crate) const fn kept_mut(&mut self, mode: TableMode) -> &mut Vec<String> {
        match mode {
            TableMode::Upsert => &mut self.kept_columns,
            TableMode::Append => &mut self.kept_in_history,
        }
    }

    /// Records that a target keeps its column `name` under the name `to`.
    pub(crate) fn rename_kept(&mut self, mode: TableMode, name: &str, to: &str) {
        let kept = self.kept_mut(mode);
        kept.retain(|kept| kept.to_lowercase() != name.to_lowercase() && kept != to);
        kept.push(to.to_owned());
    }

    pub(crate) fn adopted_key(&self, sink: (&str, &str)) -> &[String] {
        let found = self.adopted_keys.iter().find(|(name, _)| name.parts() == sink);
        found.map_or(&[], |(_, columns)| columns)
    }

    /// The table's shard name in a target, if that is a merged table.
    pub(crate) fn shard(&self, sink: (&str, &str)) -> Option<&str> {
        self.shards.iter().find(|(name, _)| name.parts() == sink).map(|(_, name)| &**name)
    }

    /// Records a target's key columns beyond the configured ones.
    pub(crate) fn adopt_key(&mut self, sink: (&str, &str), columns: Vec<String>) {
        if self.adopted_key(sink) == columns {
            return;
        }
        self.adopted_keys.retain(|(name, _)| name.parts() != sink);
        self.adopted_keys.extend((!columns.is_empty()).then(|| (QualifiedName::new(sink.0, sink.1), columns)));
    }

    /// The columns that were dropped in the source but are kept in at least one target.
    pub(crate) fn all_kept(&self) -> Vec<String> {
        let all: BTreeSet<&String> = self.kept_columns.iter().chain(&self.kept_in_history).collect();
        all.into_iter().cloned().collect()
    }

    pub(crate) fn gap(&self, target: &QualifiedName) -> Option<&TargetGap> {
        self.target_gaps.iter().find(|gap| gap.target == *target)
    }

    /// Why a target lacks changes, or may lack them.
    pub(crate) fn gap_of(&self, target: &QualifiedName) -> Option<GapCause> {
        self.gap(target).map(|gap| gap.cause)
    }

    pub(crate) fn add_gap(&mut self, target: QualifiedName, cause: GapCause, found_at: i64) {
        self.target_gaps.retain(|gap| gap.target != target);
        self.target_gaps.push(TargetGap { target, cause, found_at, id: fastrand::u64(1..), is_suspected: false });
    }

    /// Records that a target without a gap was replaced in Doris.
    pub(crate) fn suspect_gap(&mut self, target: QualifiedName, found_at: i64) {
        self.add_gap(target, GapCause::WentBack, found_at);
        if let Some(gap) = self.target_gaps.last_mut() {
            gap.is_suspected = true;
        }
    }

    /// The target whose suspected gap has this ID.
    pub(crate) fn suspected_target(&self, id: u64) -> Option<&QualifiedName> {
        self.target_gaps.iter().find(|gap| gap.is_suspected && gap.id == id).map(|gap| &gap.target)
    }

    /// Whether the source can supply all rows of a target again. Only then may its undelivered changes be discarded unasked.
    pub(crate) fn keeps_no_rows(&self, mode: TableMode) -> bool {
        mode.holds_current_rows()
            && !self.keeps_rows
            && !self.keeps_deleted
            && self.departed.as_ref().is_none_or(|it| !it.is_dropped)
    }

    /// Clears what is recorded about the gaps of append targets, once they begin with a new snapshot.
    pub(crate) fn history_restarted(&mut self) {
        self.history_lacks_rows = false;
        self.history_lacks_marker = false;
        self.gaps.clear();
    }

    /// Clears what is recorded about the targets' content after a truncation.
    pub(crate) fn emptied(&mut self) {
        self.history_restarted();
        self.history_faults = HistoryFaults::default();
        self.replaces.clear();
        self.taken_over.clear();
        self.outdated.clear();
        self.unmasked.clear();
        self.history_end = None;
        add_names(&mut self.superseded, self.kept_columns.drain(..).chain(self.kept_in_history.drain(..)));
        self.keeps_rows = false;
        self.rebuild_refused = false;
        self.last = None;
    }

    /// Records that upsert targets keep rows that are missing from the source, with sequence numbers up to `up_to`.
    pub(crate) fn keep_rows(&mut self, up_to: i64) {
        self.last_kept = self.last_kept.max(Some(up_to));
        self.reuses_partition &= self.keeps_rows;
        self.keeps_rows = true;
    }

    /// Whether a key that arrives at `time` turns the histories that `sink.keyless` chose into upsert targets. Dumps add
    /// keys after the rows, and nobody relies on so young a history. A former upsert target always expects its key.
    pub(crate) fn expects_key(&self, time: u64) -> bool {
        let is_young = self.keyless_since.is_some_and(|since| time.saturating_sub(since) < DAY);
        self.shards.is_empty() && (is_young || self.has_lost_key)
    }

    /// Whether a statement at `time` counts as a part of the table's last reload.
    pub(crate) fn is_being_reloaded(&self, time: u64) -> bool {
        self.reloaded_at.is_some_and(|at| time.saturating_sub(at) < DAY)
    }

    /// The columns whose old values a reload replaces in `target`. `None` unless it is being rebuilt for one.
    pub(crate) fn reloaded_columns_of(&self, target: &QualifiedName) -> Option<&[String]> {
        self.reloaded_columns.iter().find(|(name, _)| name == target).map(|(_, columns)| &**columns)
    }

    /// Whether the history in `sink` becomes an upsert target as soon as the configuration allows that. It does if an
    /// edit or a lost key has made it a history, but not if `sink.keyless` has chosen it from the beginning.
    pub(crate) fn awaits_upsert(&self, sink: &QualifiedName) -> bool {
        let may_change = !self.has_late_key && self.shard(sink.parts()).is_none();
        let was_upsert = self.former_targets.contains(&(sink.clone(), TableMode::Upsert));
        may_change && (was_upsert || self.has_lost_key || self.requested_histories.contains(sink))
    }

    /// Whether nothing has happened to the table. The configuration alone makes the entries of `requested_histories`.
    pub(crate) fn is_untouched(&self) -> bool {
        *self == Self { requested_histories: self.requested_histories.clone(), ..Self::default() }
    }

    /// Whether `schema.reloads = "replace"` may drop a stand-in history: it has no rows that are kept for another reason.
    pub(crate) fn is_replaceable(&self, history: &QualifiedName, policy: SchemaPolicy) -> bool {
        let has_partitions = self.history_lacks_rows
            || self.history_faults.of(history).any(|cause| *cause == FaultCause::DroppedPartition);
        let is_kept = has_partitions && policy.drops == Drops::Keep
            || self.requested_histories.contains(history)
            || self.of_dropped_table.contains(history);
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
    pub(crate) fn is_discarded(&self, mode: TableMode) -> bool {
        mode.holds_current_rows() || !self.keeps_rows || self.rebuild_refused
    }

    /// Whether a target that has no rows yet is to be filled in a new table (`sink.on_existing = "replace"`).
    pub(crate) fn must_replace(&self, target: &StoredTarget) -> bool {
        self.replaces.contains(&target.sink_name()) && target.state.done.is_empty()
    }

    /// Whether the rows that `sink` had before it became a target are still to be replaced.
    pub(crate) fn is_taken_over(&self, sink: &QualifiedName) -> bool {
        self.replaces.contains(sink) || self.taken_over.contains(sink)
    }

    /// Schedules the existing Doris table `sink` for replacement by a table with `columns`. The list includes all
    /// columns of the existing table; the source may rename or drop them before the swap.
    pub(crate) fn replace(&mut self, sink: QualifiedName, columns: impl IntoIterator<Item = String>) {
        self.replaces.retain(|name| *name != sink);
        self.replaces.push(sink);
        self.supersede(columns);
    }

    /// Prevents the table's quarantined targets from resuming from the binlog.
    pub(crate) fn forbid_resuming(&mut self, why: &str) {
        self.forbid_resuming_until_undone(why);
        for stop in &mut self.stops {
            stop.point.definition = None;
        }
    }

    /// Like `forbid_resuming`, but a target that changed settings have stopped still resumes if they are restored.
    pub(crate) fn forbid_resuming_until_undone(&mut self, why: &str) {
        for stop in &mut self.stops {
            if stop.resuming.is_possible() {
                stop.resuming = Resuming::Impossible(why.to_owned());
            }
        }
    }

    /// Asks for the upsert targets to be compared with the source.
    pub(crate) fn request_check(&mut self) {
        self.unchecked = Some(fastrand::u64(..));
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
        self.renames.extend(renames);
        self.renames.drain(..self.renames.len().saturating_sub(RENAMES));
    }

    /// Records and logs that a rebuild kept the old Doris table under the name `old`. Does nothing for `None`.
    pub(crate) fn keep_old_table(&mut self, database: &str, old: Option<String>) {
        let Some(old) = old.map(|old| (database.to_owned(), old)).filter(|old| !self.old_tables.contains(old)) else {
            return;
        };
        tracing::warn!(
            table = format!("{database}.{}", old.1),
            "kept the old table under this name, because it may have values that the rebuilt table lacks; drop it \
             when you no longer need them"
        );
        self.old_tables.push(old);
    }

    /// Records the source's columns when a target is quarantined.
    pub(crate) fn froze(&mut self, columns: impl IntoIterator<Item = String>) {
        add_names(&mut self.frozen_columns, columns);
    }

    /// Records that the source's columns changed from `before` to `now`. With `keep`, upsert targets keep the dropped
    /// ones.
    pub(crate) fn reconcile(&mut self, before: &[String], now: &[String], keep: bool) {
        add_names(&mut self.kept_columns, before.iter().filter(|name| keep && !has_column_name(name, now)).cloned());
        // The source may also drop or rename the remaining columns before the old table is replaced.
        self.supersede(before.iter().cloned());
    }

    /// Records how the source's columns have changed during a quarantine that is now ending.
    pub(crate) fn recovered(&mut self, now: &[String], keep: bool) {
        let frozen = core::mem::take(&mut self.frozen_columns);
        self.reconcile(&frozen, now, keep);
    }

    /// Describes the last statement and how the targets differ from the source, for `status`. It is not shown during a
    /// rebuild.
    pub(crate) fn summary(&self, name: &QualifiedName, migrations: &Migrations) -> Option<String> {
        let belongs = |other: &&QualifiedName| {
            other.database == name.database && belongs_to(&other.table).is_some_and(|(of, _)| *of == *name.table)
        };
        let of_tools: Vec<String> = migrations.left_out.iter().filter(belongs).map(ToString::to_string).collect();
        let old: Vec<String> = self.old_tables.iter().map(|(database, table)| format!("{database}.{table}")).collect();
        let parts = [
            self.last.as_ref().map(|last| last.replace(Self::REBUILDING, "needed a rebuild")),
            self.unchecked.map(|_| "its upsert targets are being compared with the source".to_owned()),
            listed("its targets keep columns that were dropped in the source or replaced", &self.all_kept()),
            listed("old tables kept after a rebuild, which you can drop unless you need what only they have", &old),
            self.keeps_rows.then(|| {
                "its targets keep rows that are not in the source (dropped partitions, sink.on_existing)".to_owned()
            }),
            self.history_lacks_rows.then(|| "its histories lack rows that EXCHANGE PARTITION added".to_owned()),
            self.has_late_key.then(|| format!("it has a key now, but its target stays a history: `millstream resync -c FILE --rebuild {}` makes it an \
                     upsert target, and keeps the history as a separate table", argument(name))),
            self.could_be_mirror.then(|| {
                format!(
                    "its target stays a history: `millstream resync -c FILE --rebuild {}` makes it a mirror, and keeps the \
                     history under a dated name",
                    argument(name)
                )
            }),
            listed("its histories lack the changes of binlog gaps, which ended at", &self.gaps),
            listed(
                "its merged table keeps the earlier name of",
                &Vec::from_iter(self.aliases.iter().map(|alias| alias.name.clone())),
            ),
            listed(
                "unless it has inherit = false, it keeps the masks, exclusions and filters of",
                &Vec::from_iter(self.shaped.origins.iter().map(|(database, table)| format!("{database}.{table}"))),
            ),
            listed("columns excluded under their old and new names", &self.excluded),
            listed("the configuration has outdated column names", &self.shaped.stale_names()),
            self.shaped
                .stale_names()
                .iter()
                .any(|name| name.contains("withheld"))
                .then(|| "correct the name, or give a withheld column its own entry in \"columns\"".to_owned()),
            listed("skipped helper tables of its online schema migration", &of_tools),
        ];
        parts.into_iter().flatten().reduce(|all, part| format!("{all}; {part}"))
    }
}

fn listed(what: &str, names: &[String]) -> Option<String> {
    (!names.is_empty()).then(|| format!("{what}: {}", names.join(", ")))
}
