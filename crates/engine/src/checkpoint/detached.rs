//! The stored state of a table that is currently not captured, and the pending requests for a table.

use millstream_doris_sink::Mode;
use serde::{Deserialize, Serialize};

use crate::checkpoint::notes::TableNotes;
use crate::checkpoint::state::Quarantine;
use crate::checkpoint::trigger::Trigger;
use crate::delivery::{TargetNo, TargetOffset};
use crate::name::QualifiedName;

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
    pub(crate) mode: Mode,
    /// The position up to which the target is loaded.
    pub(crate) at: TargetOffset,
    pub(crate) quarantine: Option<Quarantine>,
    pub(crate) unfinished: Option<Unfinished>,
    /// The target's highest checkpointed sequence number.
    pub(crate) last: Option<i64>,
}

/// A table that is detached until its schema can be reloaded from the catalog. Its targets then get a new snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct DetachedTable {
    pub(crate) name: QualifiedName,
    /// What has detached the table.
    pub(crate) trigger: Trigger,
    /// The Doris tables that belong to this source table, regardless of their content.
    pub(crate) targets: Vec<QualifiedName>,
    /// The Doris databases in which it has a target of unknown name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unnamed_in: Vec<String>,
    /// The state of those targets, as far as it is known.
    pub(crate) detached: Vec<DetachedTarget>,
    /// The source columns that the targets have.
    #[serde(default)]
    pub(crate) columns: Vec<String>,
    #[serde(default)]
    pub(crate) notes: TableNotes,
    /// Whether the table was altered rather than replaced. If so, missing columns count as dropped.
    #[serde(default)]
    pub(crate) altered: bool,
    /// Whether the table no longer exists in the source. It may still be recreated.
    #[serde(default)]
    pub(crate) gone: bool,
    /// Whether a part of the binlog was skipped after the table was detached.
    #[serde(default)]
    pub(crate) has_gap: bool,
    /// Whether the rows that a renamed shard has passed on lack later changes.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) lacks_changes: bool,
}

impl DetachedTable {
    /// Creates the entry, without targets, for a table that `trigger` has detached.
    pub(crate) fn new(name: &QualifiedName, columns: Vec<String>, notes: TableNotes, trigger: Trigger) -> Self {
        // It stays known that the table is partitioned.
        let partitions = notes.partitions.as_ref().map(|_| Box::default());
        Self {
            name: name.clone(),
            trigger,
            targets: Vec::new(),
            unnamed_in: Vec::new(),
            detached: Vec::new(),
            columns,
            notes: TableNotes { since: None, from_catalog: None, partitions, ..notes },
            altered: false,
            gone: false,
            has_gap: false,
            lacks_changes: false,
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
        self.targets.contains(destination) || self.unnamed_in.iter().any(|database| **database == *destination.database)
    }

    pub(crate) fn detached(&self, destination: &QualifiedName) -> Option<&DetachedTarget> {
        self.detached.iter().find(|target| target.sink == *destination)
    }
}
