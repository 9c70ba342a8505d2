//! Represents all four values of `sink.on_existing`. Adding `Replace` to the public [`OnExisting`] would be a breaking
//! change.

use super::{Config, Doris, OnExisting, Sink, SnapshotMode};

/// What happens to rows that a new target already has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum ExistingRows {
    /// Reject the target
    Fail,
    /// Remove the rows first
    Truncate,
    /// Keep the rows, and write to the same table
    Keep,
    /// Fill a new table, and then swap it in
    Replace,
}

impl Config {
    pub(crate) const fn existing_rows(&self) -> ExistingRows {
        match &self.sink {
            _ if self.table_rules.capture().replaces => ExistingRows::Replace,
            Sink::Doris(Doris { on_existing: OnExisting::Truncate, .. }) => ExistingRows::Truncate,
            Sink::Doris(Doris { on_existing: OnExisting::Keep, .. }) => ExistingRows::Keep,
            _ => ExistingRows::Fail,
        }
    }

    /// Whether a new target may use a Doris table that has rows, either by keeping them or by truncating it.
    pub(crate) const fn accepts_existing_rows(&self) -> bool {
        matches!(self.existing_rows(), ExistingRows::Truncate | ExistingRows::Keep)
    }

    /// Overrides `sink.on_existing`, as `--on-existing` does.
    pub(crate) fn set_existing_rows(&mut self, mode: ExistingRows) -> Result<(), &'static str> {
        let Sink::Doris(doris) = &mut self.sink else { return Err("--on-existing needs sink.type = \"doris\"") };
        if mode == ExistingRows::Replace && self.snapshot.mode == SnapshotMode::Never {
            return Err("--on-existing replace needs a snapshot, so it cannot be used with snapshot.mode = \"never\"");
        }
        doris.on_existing = match mode {
            ExistingRows::Fail | ExistingRows::Replace => OnExisting::Fail,
            ExistingRows::Truncate => OnExisting::Truncate,
            ExistingRows::Keep => OnExisting::Keep,
        };
        self.table_rules.capture_mut().replaces = mode == ExistingRows::Replace;
        Ok(())
    }
}
