//! What the state keeps so that a quarantined target can resume from the binlog.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::delivery::{Progress, TargetNo};
use crate::offset::history::History;
use crate::offset::{SourceOffset, XaCheckpoint};

/// Where a quarantined target continues. It is valid only while the stored schema and shape are those at its position.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ResumePoint {
    pub(crate) progress: Progress,
    pub(crate) xa: XaCheckpoint,
    /// The source's time at this point, in Unix seconds.
    pub(crate) as_of: Option<u64>,
}

/// The last quarantine of a target. An earlier release drops this when it rewrites the notes, which means a rebuild.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stop {
    pub(crate) target: TargetNo,
    pub(crate) point: ResumePoint,
    /// Why the point cannot be used. It is empty after the target has resumed.
    pub(crate) obstacle: Option<String>,
    /// No load of the target has a higher sequence number.
    pub(crate) last_sequence: i64,
    /// The retries that have failed at this position.
    pub(crate) failures: u32,
    /// A cascade round has run without the target.
    pub(crate) missed_cascades: bool,
    /// Set between two slices of a replay: their length, which is also the pause between them.
    pub(crate) slice: Option<Duration>,
}

/// A request to resume these targets at the next start of an attempt.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ResumeRequest {
    pub(crate) targets: BTreeSet<TargetNo>,
    pub(crate) max_delay: Option<Duration>,
    /// A user made the request, so it never falls back to a rebuild.
    pub(crate) is_manual: bool,
    /// A running pipeline does not restart for it before this Unix time.
    pub(crate) not_before: u64,
    /// How often it was postponed.
    #[serde(default)]
    pub(crate) postponed: u32,
}

/// Where the stream was before it was rewound for resumed targets. Transactions before it affect only their tables.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ReplayHead {
    pub(crate) offset: SourceOffset,
    pub(crate) xa: XaCheckpoint,
    pub(crate) history: History,
    pub(crate) targets: BTreeSet<TargetNo>,
    pub(crate) max_delay: Duration,
}
