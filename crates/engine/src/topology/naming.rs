//! What the topology is told about [new tables](super::new_tables).

use crate::checkpoint::new_table::{Definition, FormerTarget};
use crate::delivery::{SourceOffset, TxnId};
use crate::name::QualifiedName;
use crate::schema::ddl::LoggedStatement;
use crate::schema::ddl::partitions::PartitionChange;
use crate::schema::lineage::Ancestry;
use crate::schema::partitions::Scheme;

/// A statement that the main cursor has read.
#[derive(Clone, Debug)]
pub(crate) struct NamingStatement {
    pub(crate) txn: TxnId,
    /// In Unix seconds.
    pub(crate) time: u64,
    /// Its text, for messages.
    pub(crate) text: String,
    /// The positions before and after its transaction.
    pub(crate) before: SourceOffset,
    pub(crate) after: SourceOffset,
    /// Whether the transaction goes on with rows, as that of `CREATE TABLE … SELECT` does.
    pub(crate) has_rows: bool,
    /// The changes, each with the table's ancestry afterwards. Those that end a name come first.
    pub(crate) changes: Vec<(QualifiedName, NameChange, Ancestry)>,
}

/// What a statement does to the table with a name.
#[derive(Clone, Debug)]
pub(crate) enum NameChange {
    /// With `may_exist`, the statement is also logged if it does nothing.
    Created {
        definition: Option<Definition>,
        scheme: Option<Scheme>,
        may_exist: bool,
    },
    /// The table comes from this name. Without one, it has changed on the way.
    RenamedFrom {
        from: Option<QualifiedName>,
        definition: Option<Definition>,
    },
    /// The table has this name now. Without one, it is dropped.
    Left(Option<QualifiedName>),
    /// Its definition changes.
    Altered(Option<LoggedStatement>),
    /// Its partitions change, or the names of its columns.
    Repartitioned(Option<PartitionChange>, Vec<(String, String)>),
    Truncated,
    /// One of its partitions was dropped or truncated.
    LostPartition,
    /// It gets rows that no row event shows.
    Filled,
    /// Its database may have another default collation now.
    CollationLost,
}

/// How the targets of a new table get the rows that it has at its position.
#[derive(Clone, Debug)]
pub(crate) struct Beginning {
    /// The ID of the new table.
    pub(crate) id: u64,
    pub(crate) targets: Vec<(QualifiedName, Begins)>,
    /// The routes whose table does not exist in Doris.
    pub(crate) absent: Vec<QualifiedName>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Begins {
    WithSnapshot,
    Empty,
    /// The Doris table of this former target gets the target's name, unless it has that already.
    AsRenamed(FormerTarget),
    WithCopy(FormerTarget),
}

impl Beginning {
    pub(crate) fn of(&self, route: &QualifiedName) -> &Begins {
        self.targets.iter().find(|(name, _)| name == route).map_or(&Begins::WithSnapshot, |(_, begins)| begins)
    }

    /// Whether the route leads to the Doris table that the table had under its former name.
    pub(crate) fn continues(&self, route: &QualifiedName) -> bool {
        matches!(self.of(route), Begins::AsRenamed(former) if former.sink == *route)
    }

    /// Whether an earlier table's state for this route has nothing to describe any more.
    pub(super) fn is_fresh(&self, route: &QualifiedName) -> bool {
        self.continues(route) || self.absent.contains(route)
    }
}
