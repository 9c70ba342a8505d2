//! Counts the snapshot rows and changes that a process has committed, for the last line of a run.

use crate::metrics::Report;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rows {
    pub(crate) snapshot_rows: u64,
    pub(crate) changes: u64,
}

impl Rows {
    const fn sent(report: &Report) -> Self {
        Self { snapshot_rows: report.snapshot_rows, changes: report.changes_emitted }
    }
}

/// Rows count once an epoch is committed in every target. If some may have been discarded, none of their epoch counts.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Loaded {
    pub(crate) rows: Rows,
    /// Whether rows were sent that `rows` omits. Some of them may be committed.
    pub(crate) is_lower_bound: bool,
    /// The report's counters up to which rows are counted or omitted, and those at the end of the closed epoch.
    settled: Rows,
    closed: Option<Rows>,
    quarantined: usize,
}

impl Loaded {
    /// Begins to count from this report, at a start or restart.
    pub(crate) const fn begin(&mut self, report: &Report) {
        self.settled = Rows::sent(report);
    }

    pub(crate) const fn closed(&mut self, report: &Report) {
        self.closed = Some(Rows::sent(report));
    }

    /// Counts the rows up to the end of the closed epoch.
    pub(crate) const fn committed(&mut self) {
        let Some(closed) = self.closed.take() else { return };
        let snapshot_rows = closed.snapshot_rows.saturating_sub(self.settled.snapshot_rows);
        let changes = closed.changes.saturating_sub(self.settled.changes);

        self.rows.snapshot_rows = self.rows.snapshot_rows.saturating_add(snapshot_rows);
        self.rows.changes = self.rows.changes.saturating_add(changes);
        self.settled = closed;
    }

    /// Omits the rows that were sent and are not counted yet.
    pub(crate) fn discard(&mut self, report: &Report) {
        self.is_lower_bound |= Rows::sent(report) != self.settled;
        self.settled = Rows::sent(report);
        self.closed = None;
    }

    /// A new quarantine discards its target's uncommitted rows.
    pub(crate) fn note_quarantines(&mut self, report: &Report) {
        if core::mem::replace(&mut self.quarantined, report.quarantined.len()) < self.quarantined {
            self.discard(report);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_committed_rows_count_and_a_restart_counts_none_twice() {
        let sent = |changes_emitted| Report { changes_emitted, ..Report::default() };
        let mut loaded = Loaded::default();
        loaded.closed(&sent(5));
        loaded.committed();
        assert_eq!((loaded.rows.changes, loaded.is_lower_bound), (5, false));

        loaded.closed(&sent(8));
        loaded.discard(&sent(9));
        loaded.committed();
        assert_eq!((loaded.rows.changes, loaded.is_lower_bound), (5, true));

        loaded.begin(&sent(9));
        loaded.closed(&sent(13));
        loaded.committed();
        assert_eq!(loaded.rows.changes, 9);
    }
}
