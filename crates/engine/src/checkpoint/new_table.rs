//! The tables that the binlog has created or renamed, from that statement until they are captured.

use millstream_doris_sink::Mode;
use serde::{Deserialize, Serialize};

use super::notes::TableNotes;
use super::parking::Departed;
use super::schema::{StoredTable, read_table, write_table};
use crate::name::QualifiedName;
use crate::offset::{SourceOffset, TxnId};
use crate::schema::ddl::LoggedStatement;
use crate::schema::lineage::Ancestry;
use crate::schema::partitions::Partitions;

pub(super) const NEW_TABLE: &str = "new_table/";

/// A table that has got its name in the binlog. Several can wait with the same name, in the order of their IDs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NewTable {
    pub(crate) name: QualifiedName,
    /// The transaction that gave it the name, and its time in Unix seconds.
    pub(crate) txn: TxnId,
    pub(crate) time: u64,
    /// Its changes are read from here.
    pub(crate) at: SourceOffset,
    /// Its definition at that position, as far as the binlog tells it.
    pub(crate) definition: Option<Definition>,
    /// Its partitions before its first change. Those of a renamed table come with its rows.
    #[serde(default)]
    pub(crate) partitions: Partitions,
    pub(crate) rows: EarlierRows,
    /// Whether it is a [shadow table](crate::config::shadows).
    pub(crate) is_shadow: bool,
    /// The tables whose masks it has inherited. The lineage forgets them when it loses the name.
    pub(crate) ancestry: Ancestry,
    /// Whether it has changes after `at`.
    pub(crate) has_changes: bool,
    /// Whether one of these has dropped or truncated a partition.
    #[serde(default)]
    pub(crate) has_lost_partition: bool,
    /// Whether a later statement has changed its definition, so that the catalog shows another one.
    pub(crate) is_altered: bool,
    /// Whether its targets may lack rows that the binlog does not have, and why.
    pub(crate) doubt: Option<super::DoubtCause>,
    /// The statement that has taken the name away again.
    pub(crate) end: Option<Departed>,
}

impl NewTable {
    /// Whether the catalog still shows it as it was at `at`.
    pub(crate) const fn is_in_catalog(&self) -> bool {
        !self.is_altered && self.end.is_none()
    }

    /// Whether it has had no rows so far.
    pub(crate) const fn is_blank(&self) -> bool {
        matches!(self.rows, EarlierRows::None | EarlierRows::InSource) && !self.has_changes
    }

    /// The table that has yet to reach the statement which copies its definition.
    pub(crate) fn awaited_original(&self) -> Option<&QualifiedName> {
        if let FirstDefinition::Awaited(original) = &self.definition.as_ref()?.first { Some(original) } else { None }
    }

    /// Whether it can be described only when another table has reached its statement.
    pub(crate) fn awaits_other_table(&self) -> bool {
        matches!(self.rows, EarlierRows::Awaited(_)) || self.awaited_original().is_some() && !self.is_in_catalog()
    }

    pub(crate) fn former_targets(&self) -> &[FormerTarget] {
        if let EarlierRows::InDoris(former) = &self.rows { &former.targets } else { &[] }
    }
}

/// How a table has come to its definition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Definition {
    pub(crate) first: FirstDefinition,
    /// The statements that have altered it while it had no rows.
    pub(crate) alters: Vec<LoggedStatement>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FirstDefinition {
    /// A CREATE TABLE. The catalog tells the database's default collation, unless `is_collation_lost`.
    Statement { create: LoggedStatement, is_collation_lost: bool },
    /// That of a captured table.
    Copied(#[serde(serialize_with = "write_table", deserialize_with = "read_table")] Box<StoredTable>),
    /// That of this table, which is still catching up with the `CREATE TABLE … LIKE`.
    Awaited(QualifiedName),
}

impl From<FirstDefinition> for Definition {
    fn from(first: FirstDefinition) -> Self {
        Self { first, alters: Vec::new() }
    }
}

/// Where the rows are that a table has at its position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum EarlierRows {
    None,
    /// Only a snapshot can supply them.
    InSource,
    /// The merged table copies them from the shard's former name, and a snapshot then replaces them.
    OfShard,
    /// The table had this name before, and its targets have yet to reach the statement.
    Awaited(QualifiedName),
    InDoris(Box<FormerTable>),
}

/// What a table has left in Doris under its former name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FormerTable {
    pub(crate) name: QualifiedName,
    pub(crate) notes: TableNotes,
    /// Those of its targets that have all its rows.
    pub(crate) targets: Vec<FormerTarget>,
    /// Whether one of its histories was quarantined, and so has missed changes.
    #[serde(default)]
    pub(crate) has_stopped_history: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FormerTarget {
    pub(crate) sink: QualifiedName,
    pub(crate) mode: Mode,
    /// Identifies the settings by which its rows were made.
    pub(crate) form: u64,
    /// The label of its last load, which must be visible first.
    pub(crate) last_load: Option<String>,
    /// Whether another table has taken the former name, and keeps this Doris table.
    pub(crate) stays: bool,
}

/// The work table of a shadow table that has reached the cut-over of its migration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ShadowRows {
    pub(crate) original: QualifiedName,
    pub(crate) cut_over: TxnId,
    pub(crate) target: FormerTarget,
    #[serde(default)]
    pub(crate) partitions: Partitions,
}
