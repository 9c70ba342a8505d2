//! The counters of each source table that must survive a restart of the pipeline within the process.

use std::collections::BTreeMap;

use super::Time;
use super::zero_dates::ZeroDates;

/// What has been read from one table.
#[derive(Clone, Copy, Default)]
pub(crate) struct TableCounts {
    pub(crate) snapshot_rows: u64,
    pub(crate) changes: u64,
    pub(crate) last_change: Option<Time>,
}

#[derive(Default)]
pub(crate) struct TableTotals {
    pub(crate) loaded: super::loaded::Loaded,
    /// The totals of each captured table at the latest restart.
    pub(crate) at_restart: BTreeMap<String, TableCounts>,
    /// How far the stream was read before a restart, until it is there again.
    pub(crate) counted: Option<crate::delivery::SourceOffset>,
    pub(crate) zero_dates: ZeroDates,
}

impl TableTotals {
    /// A table's counts since the process started, given those since the latest restart.
    pub(crate) fn of(&self, table: &str, recent: TableCounts) -> TableCounts {
        let earlier = self.at_restart.get(table).copied().unwrap_or_default();
        TableCounts {
            snapshot_rows: earlier.snapshot_rows.saturating_add(recent.snapshot_rows),
            changes: earlier.changes.saturating_add(recent.changes),
            last_change: recent.last_change.or(earlier.last_change),
        }
    }
}
