//! The parts of a migration that need a server, the configuration or another file. Each has a key until it is done.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::old::Values;
use crate::checkpoint::{Backend, Store, StoreError};
use crate::delivery::TargetNo;
use crate::offset::history::BinlogFingerprint;
use crate::offset::{SourceOffset, XaCheckpoint};

/// A step that the migration leaves to a start. `pipeline/start/upgrade.rs` carries it out.
#[derive(Clone, Copy, Debug)]
pub(crate) enum UpgradeStep {
    /// Format 4 rewound the stream for resumed targets. They are parked, and the stream returns to its [`ReplayHead`].
    EndReplay,
    /// The stored shape settings lack `exclude`, so the present one counts as unchanged. Storing the settings ends it.
    StoreExcludes,
    /// The pipeline has so far stopped at every schema change.
    AnnounceSchemaChanges,
    /// The file with the results of verification may need [`convert`](super::verification::convert).
    ConvertVerification,
    /// The targets may have columns that should be hidden. They keep them, and `status` reports that.
    NoteClearText,
    /// The stored shape settings lack `sink.binary`, so the present one counts as unchanged. Storing the settings ends it.
    StoreBinary,
    /// No target depends on the time zone, so the present one counts as unchanged. Storing the settings ends it.
    AdoptZone,
    /// The columns in `ms_errors` count as accepted, and their wide decimals are read again.
    AcceptBadValues,
    /// No table's partitions are known. The main loop reads them.
    ReadPartitions,
}

impl UpgradeStep {
    pub(in crate::checkpoint) const fn key(self) -> &'static str {
        match self {
            Self::EndReplay => "upgrade/end_replay",
            Self::StoreExcludes => "upgrade/store_excludes",
            Self::AnnounceSchemaChanges => "upgrade/announce_schema_changes",
            Self::ConvertVerification => "upgrade/convert_verification",
            Self::NoteClearText => "upgrade/note_clear_text",
            Self::StoreBinary => "upgrade/store_binary",
            Self::AdoptZone => "upgrade/adopt_zone",
            Self::AcceptBadValues => "upgrade/accept_bad_values",
            Self::ReadPartitions => "upgrade/read_partitions",
        }
    }
}

/// The stream's position before it was rewound for the resumed `targets`.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct ReplayHead {
    pub(crate) offset: SourceOffset,
    pub(crate) xa: XaCheckpoint,
    pub(crate) history: BinlogFingerprint,
    pub(crate) targets: BTreeSet<TargetNo>,
}

/// Stores the steps that are due.
pub(super) fn list(values: &mut Values) {
    values.rename("remark/replay_head", UpgradeStep::EndReplay.key());

    if !values.remove("remark/with_excludes") {
        values.set(UpgradeStep::StoreExcludes.key(), &true.into());
    }
    if !values.remove("follows") {
        values.set(UpgradeStep::AnnounceSchemaChanges.key(), &true.into());
    }

    use UpgradeStep as S;
    for step in [S::ConvertVerification, S::NoteClearText, S::StoreBinary, S::AcceptBadValues, S::ReadPartitions] {
        values.set(step.key(), &true.into());
    }
}

impl<B: Backend + ?Sized> Store<B> {
    pub(crate) fn is_due(&self, step: UpgradeStep) -> Result<bool, StoreError> {
        Ok(self.backend.value(step.key())?.is_some())
    }

    /// Present while [`UpgradeStep::EndReplay`] is due.
    pub(crate) fn replay_head(&self) -> Result<Option<ReplayHead>, StoreError> {
        self.decoded(UpgradeStep::EndReplay.key())
    }

    /// Durably removes a step, if it is due.
    pub(crate) fn finish_step(&mut self, era: u32, step: UpgradeStep) -> Result<(), StoreError> {
        if !self.is_due(step)? {
            return Ok(());
        }
        self.own(era)?;
        self.apply(&[], &[step.key().to_owned()])
    }
}
