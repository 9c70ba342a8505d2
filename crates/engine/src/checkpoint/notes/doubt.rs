//! Why a target may differ from its source table, although it has every row event.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::name::QualifiedName;

/// The source table may have changed without row events, and the target was not compared since.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Doubt {
    /// Only a comparison that began with this ID ends the doubt.
    pub(crate) id: u64,
    pub(crate) cause: DoubtCause,
    /// Whether a comparison has ended without a result, or nothing corrects a history unasked.
    pub(crate) has_failed: bool,
    /// Whether only a command starts the comparison. The topology sets this from `schema.reread`.
    #[serde(skip)]
    pub(crate) must_ask: bool,
}

impl Doubt {
    pub(crate) fn new(cause: DoubtCause) -> Self {
        Self { id: fastrand::u64(..), cause, has_failed: false, must_ask: false }
    }

    /// Whether a comparison that is due will end it, without a command.
    pub(crate) const fn is_due(self) -> bool {
        !self.has_failed && !self.must_ask
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum DoubtCause {
    AcceptedTransactions,
    Migration,
    /// Rules have shown the values of existing rows after a schema change.
    DerivedValues,
    TableCopy,
    AlterIgnore,
    RepairTable,
    /// A partition may have rows outside its range, which the source omits from lookups by key.
    UnvalidatedExchange,
    UnseenWrites,
    Cascades,
    UncheckedLoad,
    /// A column was dropped and added again in Doris.
    ReplacedColumn,
    /// A newer copy of the state may have deleted rows of a mirror, and compaction removes all traces of that.
    OldState,
    SourceRestart,
    ReplicationSettings,
    /// The source has reported an incident, or the stream has skipped a part of the binlog.
    BinlogGap,
    UnmatchedSavepoint,
    /// The table may have existed before this statement.
    ConditionalCreate,
    /// A new host has a transaction of its own before ones that were already replicated.
    ErrantTransaction,
    Upgrade,
    /// The rows were loaded without cascades, or by comparing text as bytes. Queries may compensate for that.
    ChangedRules,
    /// A statement has changed the rows of a history's table without row events.
    Statement,
    /// A history has rows that were written with another key, filter or expression.
    Settings,
    /// Doris may have only a history's corrections, or only the repair of its witness.
    LostRepair,
}

impl DoubtCause {
    /// Completes "after …".
    pub(crate) const fn text(self) -> &'static str {
        match self {
            Self::AcceptedTransactions => "the accepted transactions",
            Self::Migration => "an online migration",
            Self::DerivedValues => "a schema change without a scan",
            Self::TableCopy => "a statement that copied the table",
            Self::AlterIgnore => "ALTER IGNORE",
            Self::ConditionalCreate => "CREATE TABLE IF NOT EXISTS",
            Self::RepairTable => "REPAIR TABLE",
            Self::UnvalidatedExchange => "EXCHANGE PARTITION without validation",
            Self::UnseenWrites => "a logged statement that can fire a trigger",
            Self::Cascades => "foreign key cascades",
            Self::UncheckedLoad => "a load during a change of its columns",
            Self::ReplacedColumn => "the replacement of one of its columns in Doris",
            Self::OldState => "a start from an old copy of the state",
            Self::SourceRestart => "a restart of the source",
            Self::ReplicationSettings => "a time in which the source's binlog omitted its changes",
            Self::BinlogGap => "a gap in the binlog",
            Self::UnmatchedSavepoint => "a rollback to a savepoint that is not in the binlog",
            Self::ErrantTransaction => "an errant transaction of the new source host",
            Self::Upgrade | Self::ChangedRules => "an upgrade",
            Self::Statement => "a statement that changed rows without row events",
            Self::Settings => "a change of its settings",
            Self::LostRepair => "a lost load of a repair",
        }
    }

    /// Whether differences are repaired without a command.
    pub(crate) const fn allows_repair(self) -> bool {
        !matches!(self, Self::UnvalidatedExchange | Self::ChangedRules)
    }

    /// Whether the application's ordinary work may raise it all the time.
    pub(crate) const fn recurs(self) -> bool {
        matches!(self, Self::Cascades | Self::UnseenWrites)
    }

    /// Whether it is raised for upsert targets only, although their differences would be those of histories too.
    pub(crate) const fn extends_to_histories(self) -> bool {
        matches!(self, Self::Migration | Self::DerivedValues)
    }

    /// Whether the target may have changed, and not the source table.
    pub(crate) const fn is_in_doris(self) -> bool {
        matches!(self, Self::UncheckedLoad | Self::ReplacedColumn)
    }

    pub(crate) const fn is_found_at_start(self) -> bool {
        matches!(self, Self::SourceRestart | Self::Upgrade)
    }

    /// Whether the target may already have been wrong at its earlier watermarks.
    pub(crate) const fn reaches_back(self) -> bool {
        matches!(self, Self::AcceptedTransactions | Self::ReplicationSettings | Self::BinlogGap | Self::ReplacedColumn)
    }
}

/// The tables that a start has found a reason to doubt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum DoubtedTables {
    All,
    Only(BTreeSet<QualifiedName>),
}

/// A table or routine that logged statements write to or call, and whose triggers or body are hidden.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Suspect {
    pub(crate) object: QualifiedName,
    /// Its statements that the target was not compared after.
    pub(super) statements: Statements,
    /// `None` until the first comparison has ended, and `Some(false)` for good once one has found a difference.
    pub(super) is_harmless: Option<bool>,
}

impl Suspect {
    /// Whether its statements raise no doubt any more.
    pub(crate) fn is_trusted(&self) -> bool {
        self.is_harmless == Some(true)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Statements {
    None,
    /// One, which has raised the target's doubt.
    One,
    /// More. They do not restart the comparison, which would then never end.
    More,
}
