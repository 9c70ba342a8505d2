//! What the state keeps so that a quarantined target can resume from the binlog.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::schema::{StoredTable, read_table, write_table};
use crate::delivery::{Progress, SourceOffset, TargetNo, TxnId};
use crate::offset::XaCheckpoint;
use crate::schema::partitions::Partitions;
use crate::schema::shape::ColumnHistory;
use crate::schema::withheld::Withheld;

/// The position from which a quarantined target can resume. It is valid only with the schema and the shape
/// of that position.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ResumePoint {
    pub(crate) progress: Progress,
    pub(crate) xa: XaCheckpoint,
    /// The source's time at this point, in Unix seconds.
    pub(crate) as_of: Option<u64>,
    /// Set if changed settings have stopped the target: a digest of its definition before that change. The target can
    /// resume when the settings produce this definition again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) definition: Option<u64>,
}

/// A target's last quarantine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stop {
    pub(crate) target: TargetNo,
    pub(crate) point: ResumePoint,
    pub(crate) resuming: Resuming,
    /// An upper bound on the sequence numbers loaded into the target.
    pub(crate) last_sequence: i64,
    /// The retries that have failed at this position.
    pub(crate) failures: u32,
    /// Whether the target missed a repair of foreign key cascades while it was quarantined.
    pub(crate) missed_cascades: bool,
    /// Whether the target was only paused, without a fault. It resumes at once, and its last load may be in flight.
    pub(crate) is_paused: bool,
    /// Whether the target failed after a resync was requested, so that the rebuild does not wait for a replay.
    #[serde(default)]
    pub(crate) is_after_request: bool,
    /// Set if the table has changed its schema without this target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) schema: Option<Box<SchemaVersion>>,
}

/// Everything of a table that its statements change, as of one position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SchemaVersion {
    #[serde(serialize_with = "write_table", deserialize_with = "read_table")]
    pub(crate) table: Box<StoredTable>,
    pub(super) last_change: Option<TxnId>,
    pub(super) since: Option<SourceOffset>,
    pub(super) excluded: Vec<String>,
    pub(super) shaped: ColumnHistory,
    pub(super) withheld: Withheld,
    pub(super) renames: Vec<(String, String)>,
    pub(super) partitions: Option<Box<Partitions>>,
}

/// Whether a quarantined target can resume from its [`ResumePoint`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Resuming {
    #[default]
    Possible,
    /// The text completes "it cannot resume, because".
    Impossible(String),
    Done,
}

impl Resuming {
    pub(crate) const fn is_possible(&self) -> bool {
        matches!(self, Self::Possible)
    }

    pub(crate) fn obstacle(&self) -> Option<&str> {
        match self {
            Self::Impossible(why) => Some(why),
            Self::Possible | Self::Done => None,
        }
    }
}

/// A request to resume quarantined targets.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ResumeRequest {
    pub(crate) targets: BTreeSet<TargetNo>,
    pub(crate) max_delay: Option<Duration>,
    /// Whether a user made the request. Such a request never falls back to a rebuild.
    pub(crate) is_manual: bool,
}
