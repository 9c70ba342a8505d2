//! Reads the settings that pause table reads while the source is busy.

use super::section::{Reading, Section};

/// `snapshot.max_threads_running` and `snapshot.throttle_query`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReadLimits {
    pub(crate) max_threads_running: Option<i64>,
    pub(crate) query: Option<String>,
}

impl ReadLimits {
    pub(super) fn read(r: &mut Reading<'_>, snapshot: &mut Section) -> Self {
        let max_threads_running = snapshot.integer(r, "max_threads_running", 0, 100_000).filter(|threads| *threads > 0);
        Self {
            max_threads_running,
            query: snapshot.string(r, "throttle_query").filter(|query| !query.trim().is_empty()),
        }
    }
}
