//! The reason for a rebuild or refill.

use crate::checkpoint::Trigger;

/// The reason reported when the configuration forbids an automatic snapshot.
pub(crate) const MUST_ASK: &str = "it needs a new snapshot, and schema.reread = \"ask\"";

/// Why a target is rebuilt.
#[derive(Clone)]
pub(super) struct RebuildCause {
    /// Whether the user has asked for the rebuild.
    pub(super) requested: bool,
    pub(super) trigger: Trigger,
}

impl RebuildCause {
    pub(super) const fn requested(trigger: Trigger) -> Self {
        Self { requested: true, trigger }
    }

    pub(super) const fn automatic(trigger: Trigger) -> Self {
        Self { requested: false, trigger }
    }
}
