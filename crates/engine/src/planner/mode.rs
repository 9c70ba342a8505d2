//! Decides whether a start is the first one, continues, or begins a full resync.

use crate::checkpoint::{ResyncRequest, StoredState, StoredTable};
use crate::config::{Config, NameCase};

/// The state from which a start continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StartMode {
    /// Nothing: the pipeline is new.
    New,
    /// The last durable record.
    Kept,
    /// Nothing any more: every table is to be read again into emptied targets. Whatever the source has purged, reset or altered
    /// since, and whatever cannot be followed, it begins at the source's position of now.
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
        // An engine releases a table as soon as it is to be emptied.
        let is_any = tables.peek().is_some() || !state.resync.is_empty() && state.resync.iter().all(|r| r.truncate);
        if is_any && tables.all(emptied) { Self::Dropped } else { Self::Kept }
    }
}
