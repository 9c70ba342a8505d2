//! The stored state of a table that is currently not captured, and the pending requests for a table.

use serde::{Deserialize, Serialize};

use crate::checkpoint::notes::{KnownTarget, StoredNotes, TableNotes};
use crate::checkpoint::state::Quarantine;
use crate::checkpoint::trigger::Trigger;
use crate::delivery::{TableMode, TargetNo, TargetOffset};
use crate::schema::ident::QualifiedName;

/// The pending user requests for a table. They accumulate until they are executed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Request {
    /// Whether to take a new snapshot that overwrites the existing rows in the table's upsert targets.
    pub(crate) refill: bool,
    /// Whether to remove, after the refill, the rows that the refill did not overwrite.
    pub(crate) sweep: bool,
    /// Whether to rebuild all targets, using the schema in the source's catalog.
    pub(crate) rebuild: bool,
    /// Whether to apply the configured layout to the table's targets. This does not read the source or authorize any
    /// other change.
    pub(crate) layout: bool,
    /// Whether to empty all of the table's targets first.
    pub(crate) truncate: bool,
    /// Whether to recover the table's quarantined targets. Every other request does that too.
    pub(crate) recover: bool,
    /// Whether to empty the quarantined targets instead of rebuilding them.
    pub(crate) discard: bool,
}

impl Request {
    pub(crate) const REFILL: Self = Self {
        refill: true,
        sweep: false,
        rebuild: false,
        layout: false,
        truncate: false,
        recover: false,
        discard: false,
    };
    pub(crate) const SWEEP: Self = Self { sweep: true, ..Self::REFILL };
    pub(crate) const REBUILD: Self = Self { rebuild: true, ..Self::REFILL };
    pub(crate) const TRUNCATE: Self = Self { truncate: true, ..Self::REFILL };

    pub(crate) const fn recover(discard: bool) -> Self {
        Self { refill: false, recover: true, discard, ..Self::REFILL }
    }

    pub(crate) const fn is_any(self) -> bool {
        self.refill || self.recover
    }

    /// Whether the request detaches the table and then captures it from scratch.
    pub(crate) const fn starts_over(self) -> bool {
        self.truncate || self.rebuild
    }

    pub(crate) const fn join(&mut self, other: Self) {
        self.refill |= other.refill;
        self.sweep |= other.sweep;
        self.layout |= other.layout;
        self.rebuild |= other.rebuild;
        self.truncate |= other.truncate;
        self.recover |= other.recover;
        self.discard |= other.discard;
    }
}

/// Requested work on a target that was interrupted. It restarts when a source table with the same name is captured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Unfinished {
    Reset,
    Rebuild,
}

/// A target of a table that is not captured at present.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DetachedTarget {
    pub(crate) no: TargetNo,
    /// The Doris table that users query, not the new table of a rebuild.
    pub(crate) sink: QualifiedName,
    pub(crate) mode: TableMode,
    /// The position up to which the target is loaded.
    pub(crate) at: TargetOffset,
    pub(crate) quarantine: Option<Quarantine>,
    pub(crate) unfinished: Option<Unfinished>,
    /// The target's highest checkpointed sequence number.
    pub(crate) last: Option<i64>,
}

/// A table that is detached until its schema can be reloaded from the catalog. Its targets then get a new snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredDetachedTable")]
pub(crate) struct DetachedTable {
    pub(crate) database: String,
    pub(crate) table: String,
    /// What has detached the table.
    #[serde(rename = "statement")]
    pub(crate) trigger: Trigger,
    /// The Doris tables that belong to this source table, regardless of their content.
    pub(crate) targets: Vec<QualifiedName>,
    /// The state of those targets. Earlier releases did not store it.
    pub(crate) detached: Vec<DetachedTarget>,
    /// The source columns that the targets have.
    pub(crate) columns: Vec<String>,
    pub(crate) notes: TableNotes,
    /// Whether the table was altered rather than replaced. If so, missing columns count as dropped.
    pub(crate) altered: bool,
    /// A pending [`Request::TRUNCATE`], in the form that earlier releases stored.
    pub(crate) asked: bool,
    /// Whether the table no longer exists in the source. It may still be recreated.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub(crate) gone: bool,
    /// Whether a part of the binlog was skipped after the table was detached.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub(crate) has_gap: bool,
}

/// A [`DetachedTable`] whose notes are not assigned to its targets yet.
#[derive(Deserialize)]
struct StoredDetachedTable {
    database: String,
    table: String,
    #[serde(rename = "statement")]
    trigger: Trigger,
    targets: Vec<QualifiedName>,
    #[serde(default)]
    detached: Vec<DetachedTarget>,
    #[serde(default)]
    columns: Vec<String>,
    #[serde(default)]
    notes: StoredNotes,
    #[serde(default)]
    altered: bool,
    #[serde(default)]
    asked: bool,
    #[serde(default)]
    gone: bool,
    #[serde(default)]
    has_gap: bool,
}

impl From<StoredDetachedTable> for DetachedTable {
    fn from(stored: StoredDetachedTable) -> Self {
        let StoredDetachedTable {
            database,
            table,
            trigger,
            targets,
            detached,
            columns,
            notes,
            altered,
            asked,
            gone,
            has_gap,
        } = stored;

        let mut known = Vec::new();
        for name in &targets {
            let target = detached.iter().find(|target| target.sink == *name);
            known.push(KnownTarget { name: name.clone(), no: target.map(|it| it.no), mode: target.map(|it| it.mode) });
        }

        let notes = notes.into_notes(&known);
        Self { database, table, trigger, targets, detached, columns, notes, altered, asked, gone, has_gap }
    }
}

impl DetachedTable {
    /// Creates the entry, without targets, for a table that `trigger` has detached.
    pub(crate) fn new(name: &QualifiedName, columns: Vec<String>, notes: TableNotes, trigger: Trigger) -> Self {
        let (database, table) = name.pair();
        Self {
            database,
            table,
            trigger,
            targets: Vec::new(),
            detached: Vec::new(),
            columns,
            notes: TableNotes { since: None, from_catalog: None, partitions: None, ..notes },
            altered: false,
            asked: false,
            gone: false,
            has_gap: false,
        }
    }

    /// Returns the `TableNotes` to use when the table is captured again.
    pub(crate) fn next_notes(&self) -> TableNotes {
        TableNotes { was_altered: true, renamed_to: None, ..self.notes.clone() }
    }

    /// Whether the table was never captured, and only has the rows of the shard that was renamed to it.
    pub(crate) const fn is_heir(&self) -> bool {
        self.columns.is_empty() && !self.detached.is_empty()
    }

    /// Whether another table has taken this one's name, as opposed to a new snapshot of the same table.
    pub(crate) const fn is_replaced(&self) -> bool {
        self.gone || !self.altered && !self.is_heir()
    }

    pub(crate) fn add(&mut self, target: DetachedTarget) {
        self.targets.retain(|sink| *sink != target.sink);
        self.targets.push(target.sink.clone());
        self.detached.push(target);
    }

    /// Whether the Doris table `destination` belongs to this source table.
    pub(crate) fn owns(&self, destination: &QualifiedName) -> bool {
        // Earlier releases stored the temporary table name from an abandoned rebuild instead of the target's name.
        let is_it = |table: &str| table == &*destination.table || self.asked && table.starts_with("ms_new_");
        self.targets.iter().any(|target| target.database == destination.database && is_it(&target.table))
    }

    pub(crate) fn detached(&self, destination: &QualifiedName) -> Option<&DetachedTarget> {
        self.detached.iter().find(|target| target.sink == *destination)
    }
}
