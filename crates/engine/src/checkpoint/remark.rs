//! Optional values in the state, which inform users or avoid repeated work. The state is valid without them.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::checkpoint::{Backend, Store, StoreError, encode};

/// Which remark.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Remark {
    /// Why the last run ended, if not by request.
    LastStop,
    /// How many rows are read of tables whose snapshot is not done.
    SnapshotRows,
    /// Digests of the targets that the last start found fit.
    CheckedTargets,
    /// With `state.url`: the engine that ran the pipeline last.
    Worker,
    /// The tables that `exclude` rules named at the last start. Such a rule stays valid if its table disappears.
    ProtectedTables,
    /// The [history](crate::offset::history) of the binlog, as of the last checkpoint.
    History,
    /// The GTIDs that `millstream accept` has declared harmless.
    Accepted,
    /// The least era of the next start, because a table that is to be added has higher sequence numbers.
    LeastEra,
    /// The Doris databases in which the pipeline may have claims.
    ClaimDatabases,
    /// A [`RebuildWhen`].
    Rebuild,
}

/// When the next start skips to the current binlog position and rebuilds all targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RebuildWhen {
    /// `resync --all --rebuild`.
    Always,
    /// `resync --all --sweep`: only if the binlogs that a sweep needs were purged.
    Purged,
}

impl Remark {
    pub(super) const fn key(self) -> &'static str {
        match self {
            Self::History => "remark/history",
            Self::Accepted => "remark/accepted",
            Self::Rebuild => "remark/rebuild",
            Self::LeastEra => "remark/least_era",
            Self::ClaimDatabases => "remark/claim_databases",
            Self::Worker => "remark/worker",
            Self::ProtectedTables => "remark/protected_tables",
            Self::LastStop => "remark/last_stop",
            Self::CheckedTargets => "remark/checked_targets",
            Self::SnapshotRows => "remark/snapshot_rows",
        }
    }
}

impl<B: Backend> Store<B> {
    /// One that cannot be read counts as none.
    pub(crate) fn remark<T: DeserializeOwned>(&self, remark: Remark) -> Option<T> {
        serde_json::from_str(&self.backend.value(remark.key()).ok()??).ok()
    }

    pub(crate) fn set_remark<T: Serialize>(&mut self, remark: Remark, value: &T) -> Result<(), StoreError> {
        self.stage(&[encode(remark.key(), value)?], &[])
    }

    /// Waits until everything that was set is durable.
    pub(crate) fn flush(&mut self) -> Result<(), StoreError> {
        if self.lease().is_some() { self.backend.write(&[]) } else { Ok(()) }
    }

    pub(crate) fn clear_remark(&mut self, remark: Remark) -> Result<(), StoreError> {
        if self.backend.value(remark.key())?.is_none() {
            return Ok(());
        }
        self.backend.apply(&[], &[remark.key().to_owned()])
    }
}
