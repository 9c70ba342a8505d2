//! Stores the unfinished work on targets after a schema change in the source. Each kind of work has its own state key,
//! separate from the entry for its target or table.

use std::collections::{BTreeMap, BTreeSet};

use millstream_doris_sink::internal::{DorisType, SchemaStep};
use serde::{Deserialize, Serialize};

use super::metadata::MetadataKey;
use super::trigger::Trigger;
use crate::checkpoint::Leftover;
use crate::checkpoint::Overlap;
use crate::checkpoint::detached::{DetachedTable, Request};
use crate::checkpoint::new_table::{FormerTarget, NEW_TABLE, NewTable};
use crate::checkpoint::notes::TableNotes;
use crate::checkpoint::released::ReleasedTargets;
use crate::checkpoint::{
    Backend, NotFollowed, ResyncRequest, Store, StoreError, StoredState, StoredTable, StoredTarget, decode, encode,
    schema, state,
};
use crate::delivery::{SourceOffset, TargetNo, TargetOffset, TxnId};
use crate::name::QualifiedName;
use crate::schema::lineage::Lineage;
use crate::schema::migration::Migrations;
use crate::schema::partitions::condition::Condition;

pub(super) const ALTERING: &str = "altering/";
pub(super) const OLD_TABLE: &str = "old_table/";
pub(super) const REBUILD: &str = "rebuild/";
pub(super) const SWEEP: &str = "sweep/";
pub(super) const SWEEP_REQUEST: &str = "sweep_request/";
pub(super) const REBUILD_REQUEST: &str = "rebuild_request/";
pub(super) const LAYOUT_REQUEST: &str = "layout_request/";
pub(super) const DETACHED: &str = "detached/";
pub(super) const RECOVER: &str = "recover/";
pub(super) const LEFTOVER: &str = "leftover/";
pub(super) const OVERLAP: &str = "overlap/";
pub(super) const REMOVAL: &str = "removal/";
pub(super) const NOTES: &str = "notes/";
pub(super) const MIGRATIONS: &str = "migrations";
pub(super) const BEFORE: &str = "before/";
/// The maximum number of stored schema versions per table. They must cover one epoch plus the time that a target may
/// lag.
const VERSIONS: usize = 100;

/// One step of a target's schema change. Whether a step was applied can be determined by inspecting the Doris table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Step {
    /// Reads the table's definition, and adapts the following steps to its columns.
    Describe,
    Add {
        name: String,
        ty: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        default: Option<String>,
    },
    Drop {
        name: String,
    },
    Rename {
        name: String,
        to: String,
    },
    /// Renames a column in the target's dropped table. The new table of a rebuild has that name already.
    RenameDropped {
        name: String,
        to: String,
    },
    Modify {
        name: String,
        ty: String,
        #[serde(default)]
        nullable: bool,
    },
    /// Rewrites the table if one of these columns needs its new type. Doris computes the values during that copy. A
    /// shard only checks the types, and leaves the copy to its [`Adopt`](Self::Adopt).
    Cast(Vec<NewType>),
    /// Rewrites the table, and lets Doris compute the values that these columns have under new settings.
    Convert(Vec<Converted>),
    /// Replaces the table with an empty one.
    Empty,
    /// Creates the new table for a rebuild.
    Create,
    /// Swaps the rebuilt table in.
    Replace,
    /// Truncates the table on request. It is created if missing, and replaced if its columns differ from the source's.
    Reset,
    /// Removes the rows of an interrupted full table scan.
    Clear,
    /// Uses the existing table, or creates it. An append target also gets its missing columns.
    Adopt,
    /// Runs the target's [`Sweep`].
    Sweep,
    /// Copies the rows into the new table `table` and swaps it in, for a change that Doris cannot make in place. If
    /// `change` is `None`, the new table has the column types that a shard needs.
    Rewrite {
        table: String,
        change: Option<Box<Self>>,
        attempt: u32,
    },
    /// Rewrites the table if its layout differs from the configured one.
    Layout,
    /// Adds a row to an append target, recording that its source table was truncated or replaced.
    Mark(Marker),
    /// Adds that row before the rows of a full table scan, unless it would directly follow another one.
    MarkScan(Marker),
    /// Disposes of the rows of dropped partitions as `drops` says. Without a condition, these are all rows.
    Move {
        marker: Marker,
        condition: Option<Condition>,
    },
    /// Copies these columns into a dated table, with the key.
    Save(Vec<String>),
    /// Like [`Save`](Self::Save), for those rows of a merged table that no shard has saved.
    SaveRest(Vec<String>),
    /// Gets the rows that the source table had under its former name. `is_renamed` takes that Doris table as it is.
    Fill {
        from: FormerTarget,
        is_renamed: bool,
        /// Copies the live rows with this sequence number, so that none of the target's kept rows can hide them.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        renumbered: Option<i64>,
    },
    /// Appends a delete to a history for each current row that meets the condition. They all have the marker's number.
    AppendDeletes {
        marker: Marker,
        condition: Condition,
        key: Vec<String>,
    },
    /// Compares the target with the work table of a shadow table, inside Doris.
    Compare(FormerTarget),
    /// Gives that Doris table a dated name, if its rows were copied.
    Retire(QualifiedName),
}

/// A column of a [`Step::Cast`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NewType {
    pub(crate) name: String,
    pub(crate) ty: String,
}

/// A column of a [`Step::Convert`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Converted {
    pub(crate) name: String,
    pub(crate) by: Computation,
}

/// How a column's new values follow from the stored ones. `from` is the UTC offset of stored times in seconds, and `to` is
/// the name of a zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Computation {
    Cast {
        ty: String,
    },
    Shift {
        from: i32,
        to: String,
    },
    /// The column is new, and is the fold of the TIMESTAMP `of`.
    Fold {
        of: String,
        from: i32,
        to: String,
    },
}

/// The sequence number and the time of a statement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Marker {
    pub(crate) sequence: i64,
    /// In microseconds since 1970 UTC.
    pub(crate) time: u64,
}

impl Step {
    /// Whether the column with this name in lower case may be another one after this step.
    pub(crate) fn may_replace(&self, column: &str) -> bool {
        let is = |name: &String| name.to_lowercase() == column;
        match self {
            Self::Add { name, .. } | Self::Drop { name } | Self::Modify { name, .. } => is(name),
            Self::Rename { name, to } => is(name) || is(to),
            Self::Adopt | Self::Reset | Self::Create | Self::Replace => true,
            _ => false,
        }
    }

    /// The sequence number of the rows that this step appends to a history. No load accounts for them.
    pub(crate) const fn appended_sequence(&self) -> Option<i64> {
        match self {
            Self::Mark(marker) | Self::MarkScan(marker) | Self::AppendDeletes { marker, .. } => Some(marker.sequence),
            _ => None,
        }
    }

    pub(crate) fn fills_from_shadow(&self) -> bool {
        matches!(self, Self::Fill { from, .. } if crate::config::shadows::is_work_table(&from.sink))
    }

    pub(crate) const fn is_fill(&self) -> bool {
        matches!(self, Self::Fill { .. })
    }

    pub(crate) fn is_layout(&self) -> bool {
        matches!(self, Self::Layout) || matches!(self, Self::Rewrite { change: Some(change), .. } if change.is_layout())
    }

    /// Whether the step rescues data that the source has dropped, so that no rebuild can replace it.
    pub(crate) const fn is_rescue(&self) -> bool {
        matches!(self, Self::Move { .. } | Self::Save(_))
    }

    /// What remains of a rename if a rebuild replaces it.
    pub(crate) fn rename_in_rebuild(&self) -> Option<Self> {
        match self {
            Self::Rename { name, to } | Self::RenameDropped { name, to } => {
                Some(Self::RenameDropped { name: name.clone(), to: to.clone() })
            }
            Self::Rewrite { change: Some(change), .. } => change.rename_in_rebuild(),
            _ => None,
        }
    }

    pub(crate) fn is_conversion(&self) -> bool {
        matches!(self, Self::Convert(_))
            || matches!(self, Self::Rewrite { change: Some(change), .. } if change.is_conversion())
    }

    /// Whether Doris computes values during the copy.
    pub(crate) fn is_cast(&self) -> bool {
        matches!(self, Self::Cast(_) | Self::Convert(_))
            || matches!(self, Self::Rewrite { change: Some(change), .. } if change.is_cast())
    }

    /// Returns the step as a column change that Doris makes in place, if it is one.
    pub(crate) fn of_columns(&self) -> Option<SchemaStep> {
        let parse = |ty: &String| DorisType::parse(ty);
        Some(match self {
            Self::Add { name, ty, default } => {
                SchemaStep::Add { name: name.clone(), doris_type: parse(ty)?, default: default.clone() }
            }
            Self::Drop { name } => SchemaStep::Drop { name: name.clone() },
            Self::Rename { name, to } => SchemaStep::Rename { name: name.clone(), to: to.clone() },
            Self::Modify { name, ty, nullable } => {
                SchemaStep::Modify { name: name.clone(), doris_type: parse(ty)?, nullable: *nullable }
            }
            Self::Describe
            | Self::RenameDropped { .. }
            | Self::Cast(_)
            | Self::Convert(_)
            | Self::Empty
            | Self::Create
            | Self::Replace
            | Self::Reset
            | Self::Clear
            | Self::Adopt
            | Self::Rewrite { .. }
            | Self::Layout
            | Self::Mark(_)
            | Self::MarkScan(_)
            | Self::Move { .. }
            | Self::Save(_)
            | Self::SaveRest(_)
            | Self::Fill { .. }
            | Self::AppendDeletes { .. }
            | Self::Compare(_)
            | Self::Retire(_)
            | Self::Sweep => {
                return None;
            }
        })
    }
}

/// A schema change in progress. The target gets no loads until the last step is done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Altering {
    pub(crate) steps: Vec<Step>,
    /// The index of the first step that is not known to be done.
    #[serde(default)]
    pub(crate) next: usize,
    #[serde(default)]
    pub(crate) trigger: Trigger,
    /// The name of the dated backup table for the data that the step would lose, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) keep_as: Option<String>,
    /// The sequence number up to which the step has copied rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) carried: Option<i64>,
    /// The key up to which the step has copied the rows of an upsert table, as SQL literals.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) copied_key: Vec<String>,
    /// Whether a swap has taken the rows of dropped partitions out of the tables that it replaces.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) has_moved_rows: bool,
    /// Whether a user requested a resync of this shard, which permits rewriting a table shared with other pipelines.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) requested: bool,
    /// The schema change job that the step has started in Doris.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) job: Option<String>,
    /// How far a table swap has got, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) proof: Option<SwapProof>,
}

/// Shows whether the new table of a rebuild has lost its name by the swap, or was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SwapProof {
    NotBegun,
    /// A partition ID of each table that has a partition.
    Partitions {
        old: Option<u64>,
        new: Option<u64>,
    },
}

impl Altering {
    /// Whether the target gets the rows of another table.
    pub(crate) fn fills(&self) -> bool {
        self.steps.iter().any(Step::is_fill)
    }

    pub(crate) fn step(&self) -> Option<&Step> {
        self.steps.get(self.next)
    }
}

/// A rebuild in progress: a new Doris table is being filled to replace the target's current table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Rebuild {
    /// The new table, which is stored as the target's table during the rebuild.
    #[serde(skip)]
    pub(crate) table: String,
    /// The binlog position up to which the old table was loaded.
    pub(crate) since: Option<TargetOffset>,
    /// Whether a user requested the rebuild, in which case it needs no further confirmation.
    pub(crate) requested: bool,
    /// Whether the new table has kept no partition or column that the source has dropped.
    pub(crate) is_reproducible: bool,
    /// Whether a delete may have reached neither table. The age of an old row then does not show that it is kept.
    pub(crate) has_gap: bool,
    /// If the old table was not claimed for a time: the last sequence number that this pipeline loaded into it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_own: Option<i64>,
    /// The target that loads the old table meanwhile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) feed: Option<Feed>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key_log: Option<KeyLog>,
    /// Whether a key log is to begin at `since`, which the stream may have passed.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub(crate) wants_key_log: bool,
    /// If the old table has been fed: the first sequence number that both tables may have.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fed_from: Option<i64>,
    /// The new tables of earlier attempts, oldest first. They may have the only copy of rows that the source drops
    /// before this attempt has read them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) earlier: Vec<Leftover>,
    /// For each frozen table, the renames of columns that it has missed, as (old, new) and oldest first.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) missed_renames: BTreeMap<String, Vec<(String, String)>>,
}

/// A stored target that has no route. It keeps the old table of a [`Rebuild`] current.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Feed {
    pub(crate) target: TargetNo,
    /// False if the old table has rows that only the rebuild corrects.
    pub(crate) is_exact: bool,
}

/// A work table with the key and the operation of each change that the frozen old table of a [`Rebuild`] misses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyLog {
    pub(crate) table: String,
    pub(crate) state: KeyLogState,
    /// For the table of each earlier attempt: the first sequence number that it has missed.
    pub(crate) frozen_at: BTreeMap<String, i64>,
    /// Whether a frozen table has missed changes before those that the log has for it.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) has_gap: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum KeyLogState {
    /// This stored target, which has no route, loads it.
    Running(TargetNo),
    /// It has every change up to the swap.
    Complete,
    Incomplete,
}

impl Rebuild {
    /// The target that loads the key log.
    pub(crate) fn logger(&self) -> Option<TargetNo> {
        if let KeyLogState::Running(no) = self.key_log.as_ref()?.state { Some(no) } else { None }
    }

    /// The target that gets every change beside the new table: the feed, or else that of the key log.
    pub(crate) fn follower(&self) -> Option<TargetNo> {
        self.feed.map(|feed| feed.target).or_else(|| self.logger())
    }
}

/// The removal of the rows that a refill has not written again. It is stored when the refill begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sweep {
    /// The last sequence number before the refill.
    pub(crate) up_to: i64,
    /// True if a shape change caused the sweep, so the stale rows may still exist in the source. False if a resync
    /// requested it.
    pub(crate) reshaped: bool,
    /// Set with `reshaped` if the settings are unchanged but deletes may have been missed. `keep_deleted` then marks
    /// the stale rows as deleted.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) missed_deletes: bool,
    /// Whether the target has missed changes before the refill. The age of a row then does not show that it is kept.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) has_gap: bool,
}

impl Sweep {
    /// Creates the sweep for a refill whose sequence numbers start at `next`.
    pub(crate) const fn before(next: i64) -> Self {
        Self { up_to: next.saturating_sub(1), reshaped: false, missed_deletes: false, has_gap: false }
    }

    /// Like [`Self::before`], for a refill after the target's shape has changed.
    pub(crate) const fn after_reshape(next: i64) -> Self {
        Self { reshaped: true, ..Self::before(next) }
    }
}

/// All unfinished work on tables and targets.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingChanges {
    pub(crate) altering: BTreeMap<TargetNo, Altering>,
    /// For each target that is being rebuilt, the table that it will replace.
    pub(crate) old_table: BTreeMap<TargetNo, String>,
    pub(crate) detached: Vec<DetachedTable>,
    pub(crate) notes: BTreeMap<QualifiedName, TableNotes>,
    pub(crate) migrations: Migrations,
    pub(crate) lineage: Lineage,
    pub(crate) released: ReleasedTargets,
    /// Whether a resync of all tables is pending that may skip a part of the binlog.
    pub(crate) may_skip_binlog: bool,
    pub(crate) rebuilds: BTreeMap<TargetNo, Rebuild>,
    pub(crate) sweeps: BTreeMap<TargetNo, Sweep>,
    pub(crate) requests: BTreeMap<QualifiedName, Request>,
    pub(crate) refusals: Vec<NotFollowed>,
    /// Tables of abandoned rebuilds that are still to be dropped.
    pub(crate) leftovers: BTreeSet<Leftover>,
    /// The overlaps that are still to be removed, by dated table.
    pub(crate) overlaps: BTreeMap<QualifiedName, Overlap>,
    pub(crate) removals: BTreeMap<u32, super::Removal>,
    pub(crate) new_tables: BTreeMap<u64, NewTable>,
}

impl PendingChanges {
    pub(crate) fn notes(&self, database: &str, table: &str) -> TableNotes {
        self.notes.get(&QualifiedName::new(database, table)).cloned().unwrap_or_default()
    }

    /// The Doris table that users query. During a rebuild, this is the old table.
    pub(crate) fn visible(&self, target: &StoredTarget) -> QualifiedName {
        match self.old_table.get(&target.target) {
            Some(old) => QualifiedName::new(&target.sink.database, old),
            None => target.sink.clone(),
        }
    }

    pub(crate) fn is_logger(&self, no: TargetNo) -> bool {
        self.rebuilds.values().any(|rebuild| rebuild.logger() == Some(no))
    }

    /// For each [follower](Rebuild::follower), the target whose rebuild it belongs to.
    pub(crate) fn feeds(&self) -> BTreeMap<TargetNo, TargetNo> {
        self.rebuilds.iter().filter_map(|(no, rebuild)| Some((rebuild.follower()?, *no))).collect()
    }

    /// A target's shard name, if it is in a merged table.
    pub(crate) fn shard(&self, target: &StoredTarget) -> Option<&str> {
        self.notes.get(&target.source)?.shard(&target.sink)
    }

    /// Whether a target's table is emptied or created before it gets its next row.
    pub(crate) fn begins_empty(&self, target: &StoredTarget) -> bool {
        let empties = |step: &Step| matches!(step, Step::Reset | Step::Clear | Step::Create);
        let request = self.requests.get(&target.source);
        target.emptying
            || self.notes.get(&target.source).is_some_and(|notes| notes.must_replace(target))
            || request.is_some_and(|request| request.truncate)
            || self.altering.get(&target.target).is_some_and(|change| change.steps.iter().any(empties))
    }

    /// The highest target number in use, including the numbers reserved for tables that are currently not captured.
    pub(crate) fn last_target(&self, state: &StoredState) -> u32 {
        let detached = self.detached.iter().flat_map(|renewal| &renewal.detached).map(|target| target.no);
        state.targets.iter().map(|target| target.target).chain(detached).map(|no| no.0).max().unwrap_or(0)
    }
}

/// A table's schema before a DDL statement that needed no change in Doris. A restart from an earlier position needs it,
/// and then replays the statement.
#[derive(Serialize, Deserialize)]
struct Before {
    txn: TxnId,
    table: schema::StoredSchema,
}

/// A table's schema as of the binlog position at which the run starts.
#[derive(Clone, Debug)]
pub(crate) struct Rewind {
    pub(crate) name: QualifiedName,
    /// The schema at that position, if it differs from the latest stored schema.
    pub(crate) table: Option<StoredTable>,
    /// The position from which that schema is valid, if a schema change precedes it.
    pub(crate) since: Option<SourceOffset>,
}

pub(super) fn numbered(kind: &str, target: TargetNo) -> String {
    format!("{kind}{:010}", target.0)
}

pub(super) fn named(kind: &str, database: &str, table: &str) -> String {
    format!("{kind}{database}\0{table}")
}

/// The state keys that store a target's unfinished schema change, rebuild and sweep.
pub(crate) fn keys_of(target: TargetNo) -> [String; 4] {
    [ALTERING, OLD_TABLE, REBUILD, SWEEP].map(|kind| numbered(kind, target))
}

/// The state keys that store a table's metadata and its earlier schemas.
pub(crate) fn keys_of_table(database: &str, table: &str) -> [String; 2] {
    [named(NOTES, database, table), named(BEFORE, database, table)]
}

/// Encodes a table and its `TableNotes`. Returns the values to write and the keys to remove.
#[allow(clippy::type_complexity, reason = "as a backend takes it")]
pub(super) fn written(
    table: &StoredTable,
    notes: &TableNotes,
) -> Result<(Vec<(String, String)>, Vec<String>), StoreError> {
    let database = &table.schema.database;
    let name = &table.schema.table;
    let mut batch = vec![encode(&state::table_key(database, name), &schema::to_stored(table))?];
    let key = named(NOTES, database, name);
    if *notes == TableNotes::default() {
        return Ok((batch, vec![key]));
    }
    batch.push(encode(&key, notes)?);
    Ok((batch, Vec::new()))
}

impl<B: Backend + ?Sized> Store<B> {
    /// Stores the lineage. Without `passed`, its position stays the same.
    pub(crate) fn set_lineage(
        &mut self,
        era: u32,
        lineage: &Lineage,
        passed: Option<&SourceOffset>,
    ) -> Result<(), StoreError> {
        if passed.is_none() && self.metadata::<Lineage>(MetadataKey::Lineage)?.unwrap_or_default() == *lineage {
            return Ok(());
        }

        let mut batch = vec![encode(MetadataKey::Lineage.key(), lineage)?];
        if let Some(passed) = passed {
            batch.push(encode(MetadataKey::LineagePosition.key(), passed)?);
        }
        self.own(era)?;
        self.apply(&batch, &[])
    }

    /// Stores the online schema migrations in progress.
    pub(crate) fn set_migrations(&mut self, era: u32, migrations: &Migrations) -> Result<(), StoreError> {
        self.own(era)?;
        self.apply(&[encode(MIGRATIONS, migrations)?], &[])
    }

    /// Reads a captured table's schema and metadata.
    pub(crate) fn table(&self, database: &str, table: &str) -> Result<(StoredTable, TableNotes), StoreError> {
        let key = state::table_key(database, table);
        let missing = || StoreError::Corrupt { key: key.clone(), reason: "it is missing".to_owned() };
        let stored = schema::from_stored(self.decoded(&key)?.ok_or_else(missing)?, &key)?;
        Ok((stored, self.notes(&QualifiedName::new(database, table))?))
    }

    /// Reads the stored entry for a table that is no longer captured.
    pub(crate) fn detached_table(&self, database: &str, table: &str) -> Result<Option<DetachedTable>, StoreError> {
        self.decoded(&named(DETACHED, database, table))
    }

    /// Reads a table's stored metadata, or the default if there is none.
    pub(crate) fn notes(&self, QualifiedName { database, table }: &QualifiedName) -> Result<TableNotes, StoreError> {
        Ok(self.decoded(&named(NOTES, database, table))?.unwrap_or_default())
    }

    pub(crate) fn pending_changes(&self) -> Result<PendingChanges, StoreError> {
        let mut found = PendingChanges::default();
        let number = |key: &str, kind: &str| key.strip_prefix(kind).and_then(|n| n.parse().ok()).map(TargetNo);
        let name = |key: &str, kind: &str| {
            key.strip_prefix(kind)?.split_once('\0').map(|(database, table)| QualifiedName::new(database, table))
        };
        found.refusals = self.not_followed()?;

        for (key, text) in self.backend.read()? {
            if let Some(target) = number(&key, ALTERING) {
                found.altering.insert(target, decode(&key, &text)?);
            } else if let Some(target) = number(&key, OLD_TABLE) {
                found.old_table.insert(target, decode(&key, &text)?);
            } else if let Some(target) = number(&key, REBUILD) {
                found.rebuilds.insert(target, decode(&key, &text)?);
            } else if let Some(table) = name(&key, state::RESYNC) {
                let truncate = decode::<ResyncRequest>(&key, &text)?.truncate;
                found.requests.entry(table).or_default().join(if truncate {
                    Request::TRUNCATE
                } else {
                    Request::REFILL
                });
            } else if let Some(target) = number(&key, SWEEP) {
                found.sweeps.insert(target, decode(&key, &text)?);
            } else if let Some(table) = name(&key, SWEEP_REQUEST) {
                found.requests.entry(table).or_default().join(Request::SWEEP);
            } else if let Some(table) = name(&key, REBUILD_REQUEST) {
                found.requests.entry(table).or_default().join(Request::REBUILD);
            } else if let Some(table) = name(&key, LAYOUT_REQUEST) {
                found.requests.entry(table).or_default().layout = true;
            } else if let Some(table) = name(&key, RECOVER) {
                found.requests.entry(table).or_default().join(Request::recover(decode(&key, &text)?));
            } else if let Some(id) = key.strip_prefix(REMOVAL).and_then(|id| id.parse().ok()) {
                found.removals.insert(id, decode(&key, &text)?);
            } else if let Some(id) = key.strip_prefix(NEW_TABLE).and_then(|id| id.parse().ok()) {
                found.new_tables.insert(id, decode(&key, &text)?);
            } else if let Some(table) = name(&key, OVERLAP) {
                found.overlaps.insert(table, decode(&key, &text)?);
            } else if let Some(table) = name(&key, LEFTOVER) {
                found.leftovers.insert(Leftover { table, rescue: decode(&key, &text)? });
            } else if key == MetadataKey::Lineage.key() {
                found.lineage = decode(&key, &text)?;
            } else if key == MetadataKey::Rebuild.key() {
                found.may_skip_binlog = true;
            } else if key == MIGRATIONS {
                found.migrations = decode(&key, &text)?;
            } else if key.starts_with(DETACHED) {
                found.detached.push(decode(&key, &text)?);
            } else if let Some(table) = name(&key, NOTES) {
                found.notes.insert(table, decode(&key, &text)?);
            }
        }

        found.released = self.metadata(MetadataKey::Released)?.unwrap_or_default();
        Ok(found)
    }

    /// Returns the state key for a table's earlier schemas, if storing `notes` makes all those schemas obsolete.
    pub(super) fn outdated_schemas(
        &self,
        name: &QualifiedName,
        notes: &TableNotes,
    ) -> Result<Option<String>, StoreError> {
        let key = named(BEFORE, &name.database, &name.table);
        let is_followed = |before: &Before| notes.since.as_ref().is_some_and(|since| since.contains(&before.txn));
        Ok(self.decoded::<Vec<Before>>(&key)?.is_some_and(|all| all.iter().all(is_followed)).then_some(key))
    }

    /// Stores a schema change that needs no ALTER in Doris and lies beyond every target's position. `before` is the old
    /// schema. Returns `false`, without writing, if too many versions are stored.
    pub(crate) fn evolve_at(
        &mut self,
        era: u32,
        before: &StoredTable,
        table: &StoredTable,
        notes: &TableNotes,
        txn: &TxnId,
    ) -> Result<bool, StoreError> {
        let key = named(BEFORE, &table.schema.database, &table.schema.table);
        let mut all: Vec<Before> = self.decoded(&key)?.unwrap_or_default();
        if all.len() >= VERSIONS {
            return Ok(false);
        }
        all.push(Before { txn: txn.clone(), table: schema::to_stored(before) });
        self.own(era)?;
        let (mut batch, gone) = written(table, notes)?;
        batch.push(encode(&key, &all)?);
        self.stage(&batch, &gone)?;
        Ok(true)
    }

    /// Undoes the changes of [`Self::evolve_at`] that follow `place`. Returns whether there were any.
    pub(crate) fn undo_after(
        &mut self,
        era: u32,
        name: &QualifiedName,
        place: &SourceOffset,
    ) -> Result<bool, StoreError> {
        let key = named(BEFORE, &name.database, &name.table);
        let mut all: Vec<Before> = self.decoded(&key)?.unwrap_or_default();
        let passed = all.iter().take_while(|before| place.contains(&before.txn)).count();
        let Some(before) = all.drain(passed..).next() else { return Ok(false) };
        self.own(era)?;
        let (mut batch, gone) = written(&schema::from_stored(before.table, &key)?, &self.notes(name)?)?;
        batch.push(encode(&key, &all)?);
        self.stage(&batch, &gone).map(|()| true)
    }

    /// Returns the table's schema as of the binlog position `place`, if earlier schemas are stored.
    pub(crate) fn as_of(&self, name: &QualifiedName, place: &SourceOffset) -> Result<Option<Rewind>, StoreError> {
        let key = named(BEFORE, &name.database, &name.table);
        let Some(all) = self.decoded::<Vec<Before>>(&key)? else { return Ok(None) };
        // If a schema change precedes `place`, record that the schema is valid only from `place`. Older rows may be
        // read again when another table needs that part of the binlog.
        let since = all.iter().any(|before| place.contains(&before.txn)).then(|| place.clone());
        let before = all.into_iter().find(|before| !place.contains(&before.txn));
        let table = before.map(|before| schema::from_stored(before.table, &key)).transpose()?;
        Ok(Some(Rewind { name: name.clone(), table, since }))
    }
}
