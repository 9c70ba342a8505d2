//! Decides whether the pipeline starts for the first time, resumes from a checkpoint, or begins a full resync.

use crate::checkpoint::{ResyncRequest, StoredState, StoredTable};
use crate::config::{Config, NameCase};

/// How the pipeline starts, depending on its stored state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StartMode {
    /// The pipeline is new and has no state.
    New,
    /// Resumes from the last checkpoint.
    Kept,
    /// A full resync: every target is truncated and gets a new snapshot. The stream starts at the current binlog
    /// position, regardless of purged binlogs, resets or schema changes.
    Dropped,
}

impl StartMode {
    pub(crate) fn of(config: &Config, state: Option<&StoredState>, case: NameCase) -> Self {
        let Some(state) = state.filter(|s| s.source.is_some()) else { return Self::New };
        let captured = |t: &&StoredTable| config.source.tables.captures(&t.schema.database, &t.schema.table, case);
        let emptied = |t: &StoredTable| {
            let is_same = |r: &&ResyncRequest| r.database == t.schema.database && r.table == t.schema.table;
            state.resync.iter().find(is_same).is_some_and(|r| r.truncate)
        };
        let mut tables = state.tables.iter().filter(captured).peekable();
        // A running pipeline stops capturing a table as soon as its truncation is requested. The state may therefore
        // contain truncate requests but no tables.
        let is_any = tables.peek().is_some() || !state.resync.is_empty() && state.resync.iter().all(|r| r.truncate);
        if is_any && tables.all(emptied) { Self::Dropped } else { Self::Kept }
    }
}
