//! Keeps the transactions that a restart reads again out of the counters of `status` and the metrics.

use super::overview::Counters;

#[derive(Debug, Default)]
pub(super) struct Rereading {
    /// The counters at the restart, until the stream is back where it was.
    frozen: Option<Counters>,
    transactions: u64,
    changes: u64,
}

impl Rereading {
    pub(super) fn begin(&mut self, counters: Counters) {
        self.frozen.get_or_insert(counters);
    }

    pub(super) fn end(&mut self, now: Counters) {
        let shown = self.shown(now);
        let transactions = now.transactions.saturating_sub(shown.transactions);
        *self = Self { frozen: None, transactions, changes: now.changes.saturating_sub(shown.changes) };
    }

    pub(super) fn shown(&self, now: Counters) -> Counters {
        let read = self.frozen.unwrap_or(now);
        let transactions = read.transactions.saturating_sub(self.transactions);
        Counters { transactions, changes: read.changes.saturating_sub(self.changes), ..now }
    }
}
