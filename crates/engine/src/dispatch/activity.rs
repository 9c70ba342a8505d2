//! Counts each table's changes and records their commit times, for status reports.

use crate::sink::index::TableIndex;

/// Row changes of one table.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TableActivity {
    pub(crate) changes: u64,
    /// When the last change was committed, in microseconds of the source's Unix time.
    pub(crate) last: Option<u64>,
}

/// Change counts and commit times of the whole stream.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    tables: Vec<TableActivity>,
    /// The tables that the open transaction has changed.
    touched: Vec<TableIndex>,
    /// When the first and the latest transaction were committed.
    times: Option<(u64, u64)>,
    /// Whether the source has reported the end of its binlog, and no transaction has arrived since.
    at_end: bool,
    /// The replication delay of the latest transaction from its origin server to the source, in microseconds.
    transit: u64,
    /// If the source is a replica: the commit time of the latest replicated transaction on its origin server.
    pub(crate) origin_time: Option<u64>,
    /// The server ID of the latest table map, and of the latest transaction that changed a captured table.
    writer: (u32, Option<u32>),
}

impl Activity {
    /// Starts a transaction, and resets `ordinals`, the per-table change counts.
    pub(super) fn begin(&mut self, ordinals: &mut [u32], time: Option<u64>) {
        for table in self.touched.drain(..) {
            if let Some(ordinal) = ordinals.get_mut(table.slot()) {
                *ordinal = 0;
            }
        }

        self.at_end = false;
        if let Some(time) = time {
            self.times.get_or_insert((time, time)).1 = time;
        }
    }

    /// Call this before counting a table's rows in `ordinals`.
    pub(super) fn touch(&mut self, table: TableIndex, ordinals: &[u32]) {
        if ordinals.get(table.slot()) == Some(&0) && self.touched.last() != Some(&table) {
            self.touched.push(table);
        }
    }

    pub(super) fn commit(&mut self, ordinals: &[u32], time: Option<u64>) {
        if self.tables.len() < ordinals.len() {
            self.tables.resize(ordinals.len(), TableActivity::default());
        }

        for table in &self.touched {
            self.writer.1 = Some(self.writer.0);
            if let (Some(of), Some(changes)) = (self.tables.get_mut(table.slot()), ordinals.get(table.slot())) {
                *of = TableActivity { changes: of.changes.saturating_add(u64::from(*changes)), last: time };
            }
        }
    }

    /// Clears a table's state so that its index can be reused.
    pub(super) fn forget(&mut self, table: TableIndex) {
        if let Some(of) = self.tables.get_mut(table.slot()) {
            *of = TableActivity::default();
        }
    }

    /// Takes over the tables' counts from the cursor that was active.
    pub(super) const fn take_counts(&mut self, other: &mut Self) {
        core::mem::swap(&mut self.tables, &mut other.tables);
    }

    /// The tables that the last transaction has changed.
    pub(super) fn touched(&self) -> &[TableIndex] {
        &self.touched
    }

    pub(super) const fn set_at_end(&mut self, at_end: bool) {
        self.at_end = at_end;
    }

    pub(super) const fn written_by(&mut self, server_id: u32) {
        self.writer.0 = server_id;
    }

    /// The server at which the latest change of a captured table originated.
    pub(crate) const fn writer(&self) -> Option<u32> {
        self.writer.1
    }

    /// Records a transaction's commit times on the source and on its origin server. 0 means unknown.
    pub(super) const fn set_transit(&mut self, immediate: u64, original: u64) {
        if original != 0 && original != immediate {
            self.origin_time = Some(original);
        }
        self.transit = if original == 0 { 0 } else { immediate.saturating_sub(original) };
    }

    /// The replication delay from the origin server to the source, rounded down to seconds because their clocks differ
    /// slightly.
    pub(crate) const fn transit(&self) -> f64 {
        (self.transit / 1_000_000) as f64
    }

    pub(crate) const fn is_at_end(&self) -> bool {
        self.at_end
    }

    /// When the first and the latest transaction were committed.
    pub(crate) const fn times(&self) -> Option<(u64, u64)> {
        self.times
    }

    pub(crate) fn of(&self, table: TableIndex) -> TableActivity {
        self.tables.get(table.slot()).copied().unwrap_or_default()
    }
}
