//! The tables that the binlog has created or renamed, from that statement until they are captured.

use millstream_doris_sink::Mode;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::notes::TableNotes;
use super::parking::Departed;
use super::schema::{StoredTable, from_stored, to_stored};
use crate::name::QualifiedName;
use crate::offset::{SourceOffset, TxnId};
use crate::schema::ddl::LoggedStatement;
use crate::schema::lineage::Ancestry;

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
    pub(crate) rows: EarlierRows,
    /// Whether it is a [shadow table](crate::config::shadows).
    pub(crate) is_shadow: bool,
    /// The tables whose masks it has inherited. The lineage forgets them when it loses the name.
    pub(crate) ancestry: Ancestry,
    /// Whether it has changes after `at`.
    pub(crate) has_changes: bool,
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
}

impl From<FirstDefinition> for Definition {
    fn from(first: FirstDefinition) -> Self {
        Self { first, alters: Vec::new() }
    }
}

fn write_table<S: Serializer>(table: &StoredTable, serializer: S) -> Result<S::Ok, S::Error> {
    to_stored(table).serialize(serializer)
}

fn read_table<'d, D: Deserializer<'d>>(deserializer: D) -> Result<Box<StoredTable>, D::Error> {
    from_stored(Deserialize::deserialize(deserializer)?, NEW_TABLE).map(Box::new).map_err(serde::de::Error::custom)
}

/// Where the rows are that a table has at its position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum EarlierRows {
    None,
    /// Only a snapshot can supply them.
    InSource,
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
}
