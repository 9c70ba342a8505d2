//! Row accounting: every row that a target accepts must be accounted for before a checkpoint moves past it.
//!
//! The dispatcher counts rows as they enter. The batcher counts them independently when it turns batches into loads. A
//! difference means a bug between the two, so the run stops instead of writing the checkpoint.

/// Row counts of one target.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RowAccount {
    /// Changes, snapshot rows and repairs that were handed to the target.
    accepted: u64,
    /// Rows in sealed loads, or in the output of JSON lines.
    sealed: u64,
    /// Rows that a later row of the same key replaced within one load.
    replaced: u64,
    /// Rows that the target's filter rejected.
    filtered: u64,
    /// Rows that were discarded because the stored state has the target quarantined or due for a new snapshot.
    given_up: u64,
}

impl RowAccount {
    #[inline]
    pub(crate) const fn accept(&mut self, rows: u64) {
        self.accepted = self.accepted.saturating_add(rows);
    }

    pub(crate) const fn seal(&mut self, rows: u64, replaced: u64) {
        self.sealed = self.sealed.saturating_add(rows);
        self.replaced = self.replaced.saturating_add(replaced);
    }

    pub(crate) const fn filter(&mut self, rows: u64) {
        self.filtered = self.filtered.saturating_add(rows);
    }

    pub(crate) const fn give_up(&mut self, rows: u64) {
        self.given_up = self.given_up.saturating_add(rows);
    }

    /// Counts every row that is not accounted for yet as discarded.
    pub(crate) const fn write_off(&mut self) {
        self.give_up(self.pending());
    }

    const fn settled(&self) -> u64 {
        self.sealed.saturating_add(self.replaced).saturating_add(self.filtered).saturating_add(self.given_up)
    }

    /// The rows that wait for a load, including those that a later row of the same key will replace.
    pub(crate) const fn pending(&self) -> u64 {
        self.accepted.saturating_sub(self.settled())
    }

    /// Whether the counts agree while this many rows wait for a later load.
    pub(crate) const fn balances(&self, waiting: u64) -> bool {
        self.accepted == self.settled().saturating_add(waiting)
    }

    pub(crate) fn describe(&self, waiting: u64) -> String {
        let Self { accepted, sealed, replaced, filtered, given_up } = self;
        let given_up = given_up.saturating_add(*filtered);
        format!(
            "{accepted} accepted, but {sealed} written, {replaced} replaced, {waiting} waiting and {given_up} \
             discarded"
        )
    }
}

/// Converts a row count to `u64`.
pub(crate) fn count(rows: usize) -> u64 {
    u64::try_from(rows).unwrap_or(u64::MAX)
}
