//! What the state keeps so that a quarantined target can resume from the binlog.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::delivery::{Progress, TargetNo};
use crate::offset::history::BinlogFingerprint;
use crate::offset::{SourceOffset, XaCheckpoint};

/// The position from which a quarantined target can resume. It is valid only while the stored schema and shape still
/// match that position.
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

/// A target's last quarantine. Earlier releases discard this entry when they rewrite `TableNotes`; the target then
/// needs a rebuild.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stop {
    pub(crate) target: TargetNo,
    pub(crate) point: ResumePoint,
    /// Why the target cannot resume from `point`: `None` if it can, and an empty string if it has already resumed.
    pub(crate) obstacle: Option<String>,
    /// An upper bound on the sequence numbers loaded into the target.
    pub(crate) last_sequence: i64,
    /// The retries that have failed at this position.
    pub(crate) failures: u32,
    /// Whether the target missed a repair of foreign key cascades while it was quarantined.
    pub(crate) missed_cascades: bool,
    /// Set by earlier releases, which paused a replay by quarantining its targets. Such a target resumes at once.
    pub(crate) slice: Option<Duration>,
    /// Whether the target failed after a resync was requested, so that the rebuild does not wait for a replay.
    #[serde(default)]
    pub(crate) is_after_request: bool,
}

/// A request to resume quarantined targets.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ResumeRequest {
    pub(crate) targets: BTreeSet<TargetNo>,
    pub(crate) max_delay: Option<Duration>,
    /// Whether a user made the request. Such a request never falls back to a rebuild.
    pub(crate) is_manual: bool,
    /// Unused, but earlier releases require it.
    pub(crate) not_before: u64,
}

/// In format 4: the stream's position before it was rewound for the resumed `targets`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ReplayHead {
    pub(crate) offset: SourceOffset,
    pub(crate) xa: XaCheckpoint,
    pub(crate) history: BinlogFingerprint,
    pub(crate) targets: BTreeSet<TargetNo>,
}
