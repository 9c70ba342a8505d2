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
    #[serde(default, rename = "obstacle")]
    pub(crate) resuming: Resuming,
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

/// Whether a quarantined target can resume from its [`ResumePoint`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Option<String>", into = "Option<String>")]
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

impl From<Option<String>> for Resuming {
    fn from(stored: Option<String>) -> Self {
        match stored {
            None => Self::Possible,
            Some(why) if why.is_empty() => Self::Done,
            Some(why) => Self::Impossible(why),
        }
    }
}

impl From<Resuming> for Option<String> {
    fn from(resuming: Resuming) -> Self {
        match resuming {
            Resuming::Possible => None,
            Resuming::Impossible(why) => Some(why),
            Resuming::Done => Some(String::new()),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resuming_keeps_the_form_that_released_versions_stored() {
        for (resuming, stored) in [
            (Resuming::Possible, "null"),
            (Resuming::Impossible("why".to_owned()), r#""why""#),
            (Resuming::Done, r#""""#),
        ] {
            assert_eq!(serde_json::to_string(&resuming).unwrap(), stored);
            assert_eq!(serde_json::from_str::<Resuming>(stored).unwrap(), resuming);
        }
    }
}
