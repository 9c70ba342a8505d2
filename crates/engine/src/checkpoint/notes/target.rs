//! What the state records about one target of a table.

use std::collections::{BTreeMap, BTreeSet};

use millstream_doris_sink::Mode;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::comparison::Comparison;
use super::drops::DroppedRows;
use super::missing::MissingValues;
use crate::checkpoint::Marker;
use crate::checkpoint::is_default;
use crate::checkpoint::resume::Stop;
use crate::delivery::TargetNo;
use crate::name::QualifiedName;
use crate::schema::hidden::has_column_name;
use crate::schema::shape::DELETED_AT;

/// The effects of earlier DDL, settings and failures on one Doris table or shard. The record outlasts the target's route.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TargetNotes {
    /// The source table's shard name, if the Doris table is a merged table.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) shard: Option<String>,
    /// The shard names used before a `resync --truncate`. They are kept until their rows are removed.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) former_shards: Vec<String>,
    /// Key and partition columns that still have an earlier name in a merged table.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) aliases: Vec<Alias>,
    /// The columns that the key of a user-created table has beyond the source's key.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) adopted_key: Vec<String>,
    /// The modes that the Doris table had under earlier routes.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) former_modes: BTreeSet<Mode>,
    /// Whether the configuration asks for a history here, or has asked for one since the history began.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_requested_history: bool,
    /// Whether this upsert target lacks `keep_deleted`, although another target of the table has it.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) lacks_keep_deleted: bool,

    #[serde(skip_serializing_if = "is_default")]
    pub(crate) kept: KeptColumns,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) dropped: Option<DroppedRows>,
    /// Whether an upsert target has rows that were written under earlier settings, until a rebuild or sweep.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_outdated: bool,
    /// Whether the current settings would load a formerly masked or excluded column in clear text. The target stays
    /// stopped until a resync.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_unmasked: bool,
    /// Set if the target lacks earlier changes, until it is read again.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) gap: Option<TargetGap>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) comparison: Comparison,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) missing: MissingValues,
    /// The next sequence number when the pipeline last emptied an upsert target. A feed has its own target number.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) emptied_at: BTreeMap<TargetNo, i64>,

    /// The target's last quarantine.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) stop: Option<Stop>,
    /// Set if that quarantine had a cause in Doris.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) retry: Option<Retry>,
    /// Set if the target has resumed while a resync was pending, which still rebuilds it.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) resumed_for_resync: Option<TargetNo>,

    /// Whether the Doris table existed before, and waits to be replaced. Nothing is loaded into it.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) awaits_replacement: bool,
    /// Whether a merged table had rows of this shard before the pipeline, until a sweep has moved them to a dated table.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) has_earlier_shard_rows: bool,
    /// Whether a new shard's history has the rows of another pipeline. It is set only until the shard is added.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) continues_history: bool,
    /// Whether an automatic rebuild replaces rows that differed from the source. Doris may have their only copy.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) has_doubted_rows: bool,
    /// Whether a start has left a new target's table to the main loop. It may exist, and have anyone's rows.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_unprepared: bool,

    /// Whether the target still has the kept rows of a dropped table with the same name.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_of_dropped_table: bool,
    /// Whether this history has rows of partitions that were dropped or exchanged.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) has_rows_of_partitions: bool,
    /// Whether this is the stand-in history of a replaced table, which `schema.reloads = "replace"` lets a rebuild drop.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_reloaded_history: bool,
    /// While the target is rebuilt after a reload with `schema.reloads = "replace"`: the columns that the new source
    /// table had at first. Their old values are replaced, even if they are dropped again.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) reloaded_columns: Option<Vec<String>>,
}

impl TargetNotes {
    /// Whether the rows that the Doris table had before it became a target are still to be replaced.
    pub(crate) const fn is_taken_over(&self) -> bool {
        self.awaits_replacement || self.has_earlier_shard_rows
    }

    /// The part that describes the Doris table, and so moves with it.
    pub(crate) fn of_renamed_table(&self) -> Self {
        Self { stop: None, retry: None, resumed_for_resync: None, emptied_at: BTreeMap::new(), ..self.clone() }
    }

    /// Keeps only what the configuration decides, because the Doris table is gone.
    pub(crate) fn forget_table(&mut self) {
        *self = Self {
            is_requested_history: self.is_requested_history,
            lacks_keep_deleted: self.lacks_keep_deleted,
            ..Self::default()
        };
    }

    /// Whether the target has the source's rows and nothing else, as far as is known.
    pub(crate) fn is_plain(&self) -> bool {
        self.kept.all().is_empty()
            && self.dropped.is_none()
            && !self.is_outdated
            && !self.needs_sweep()
            && self.missing == MissingValues::default()
    }

    /// Why the target lacks changes, or may lack them.
    pub(crate) fn gap_cause(&self) -> Option<GapCause> {
        self.gap.map(|gap| gap.cause)
    }

    /// Whether a refill must end with a sweep, because the target may have missed changes.
    pub(crate) const fn needs_sweep(&self) -> bool {
        self.gap.is_some() || self.comparison.difference.is_some() || self.missed_drop().is_some()
    }

    /// The drop whose rows only a comparison of keys can find.
    pub(crate) const fn missed_drop(&self) -> Option<&Marker> {
        if let Some(DroppedRows { marker, is_pending: false, .. }) = &self.dropped { Some(marker) } else { None }
    }

    /// Whether the table may have marked rows, although its settings give it no column for that.
    pub(crate) fn has_marks(&self) -> bool {
        self.kept.upsert.iter().any(|name| name == DELETED_AT)
    }

    pub(crate) fn add_gap(&mut self, cause: GapCause, found_at: i64) {
        self.gap = Some(TargetGap::new(cause, found_at));
    }

    /// Records that a target without a gap was replaced in Doris.
    pub(crate) fn suspect_gap(&mut self, found_at: i64) {
        self.gap = Some(TargetGap { is_suspected: true, ..TargetGap::new(GapCause::WentBack, found_at) });
    }

    /// Forgets what was recorded about the earlier rows, after a sweep, a swap or a truncation.
    pub(crate) fn rows_replaced(&mut self) {
        self.former_shards.clear();
        self.dropped.take_if(|dropped| !dropped.is_pending);
        self.is_outdated = false;
        self.is_unmasked = false;
        self.has_earlier_shard_rows = false;
        self.has_doubted_rows = false;
        self.is_unprepared = false;
        self.is_of_dropped_table = false;
        self.has_rows_of_partitions = false;
        self.is_reloaded_history = false;
        self.reloaded_columns = None;
    }
}

/// The columns that a Doris table keeps, although it gets no values for them any more. A table that changes its mode
/// has both lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct KeptColumns {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) upsert: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    history: Vec<String>,
}

impl KeptColumns {
    /// The columns that were kept while the target had this mode.
    pub(crate) const fn of(&self, mode: Mode) -> &Vec<String> {
        match mode {
            Mode::Upsert => &self.upsert,
            Mode::Append => &self.history,
        }
    }

    pub(crate) const fn of_mut(&mut self, mode: Mode) -> &mut Vec<String> {
        match mode {
            Mode::Upsert => &mut self.upsert,
            Mode::Append => &mut self.history,
        }
    }

    pub(crate) fn all(&self) -> Vec<String> {
        let all = BTreeSet::from_iter(self.upsert.iter().chain(&self.history));
        all.into_iter().cloned().collect()
    }

    /// Records that the column `name` is kept under the name `to`.
    pub(crate) fn rename(&mut self, mode: Mode, name: &str, to: &str) {
        let kept = self.of_mut(mode);
        kept.retain(|kept| kept.to_lowercase() != name.to_lowercase() && kept != to);
        kept.push(to.to_owned());
    }

    /// Forgets the columns that are not among those that the Doris table is `found` to have.
    pub(crate) fn retain_found(&mut self, found: &[String]) {
        self.upsert.retain(|kept| has_column_name(kept, found));
        self.history.retain(|kept| has_column_name(kept, found));
    }
}

/// A table's records by Doris table. A missing record counts as an empty one. The records are boxed, because a map
/// reserves room for many.
#[derive(Clone, Debug, Default)]
pub(crate) struct TargetRecords(BTreeMap<QualifiedName, Box<TargetNotes>>);

impl TargetRecords {
    pub(crate) fn get(&self, sink: &QualifiedName) -> &TargetNotes {
        self.0.get(sink).map_or_else(|| empty(), Box::as_ref)
    }

    pub(crate) fn get_mut(&mut self, sink: &QualifiedName) -> &mut TargetNotes {
        self.0.entry(sink.clone()).or_default()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&QualifiedName, &TargetNotes)> {
        self.0.iter().map(|(sink, notes)| (sink, &**notes))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&QualifiedName, &mut TargetNotes)> {
        self.0.iter_mut().map(|(sink, notes)| (sink, &mut **notes))
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &TargetNotes> {
        self.0.values().map(|notes| &**notes)
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut TargetNotes> {
        self.0.values_mut().map(|notes| &mut **notes)
    }

    pub(crate) fn any(&self, has: impl Fn(&TargetNotes) -> bool) -> bool {
        self.values().any(has)
    }

    /// Whether each target has the same `fact` here and in `other`.
    pub(crate) fn agree<T: PartialEq>(&self, other: &Self, fact: impl Fn(&TargetNotes) -> &T) -> bool {
        self.0.keys().chain(other.0.keys()).all(|sink| fact(self.get(sink)) == fact(other.get(sink)))
    }
}

impl PartialEq for TargetRecords {
    fn eq(&self, other: &Self) -> bool {
        self.agree(other, |notes| notes)
    }
}

impl Eq for TargetRecords {}

/// A list of pairs, without the empty records.
impl Serialize for TargetRecords {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(self.iter().filter(|(_, notes)| *notes != empty()))
    }
}

impl<'de> Deserialize<'de> for TargetRecords {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let pairs: Vec<_> = Vec::deserialize(from)?;
        Ok(Self(pairs.into_iter().collect()))
    }
}

fn empty() -> &'static TargetNotes {
    static EMPTY: std::sync::LazyLock<TargetNotes> = std::sync::LazyLock::new(TargetNotes::default);
    &EMPTY
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TargetGap {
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

impl TargetGap {
    fn new(cause: GapCause, found_at: i64) -> Self {
        Self { cause, found_at, id: fastrand::u64(1..), is_suspected: false }
    }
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

/// A shard's column `name` is loaded into the column `stored` of the merged table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Alias {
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
