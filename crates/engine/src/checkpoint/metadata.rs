//! Small values of the state that have their own keys. Any of them may be absent.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::checkpoint::{Backend, DoubtCause, DoubtedTables, Store, StoreError, encode};
use crate::offset::{AwaitedXa, SourceOffset};

/// The key of a metadata value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum MetadataKey {
    /// Why the last run ended, unless a user stopped it.
    LastStop,
    /// When the last run stopped cleanly. It is null from the start of a run until then.
    CleanStop,
    /// What `millstream pause` has stopped.
    Pause,
    /// The warnings that `millstream dismiss` has ended.
    Dismissed,
    /// The recent events, for `status`.
    Events,
    /// The targets whose first snapshot may be unfinished. With at-least-once delivery, their stored positions look like
    /// those of a resync.
    FirstSnapshots,
    /// The number of rows read so far for each unfinished snapshot.
    SnapshotRows,
    /// Digests of the targets that passed validation at the last start.
    CheckedTargets,
    /// The checks of targets that a start has left to the main loop.
    PostponedChecks,
    /// The upsert targets with a load that a checkpoint lists, although their columns could not be checked.
    HeldCommits,
    /// With `state.url`, the process that last ran the pipeline.
    Worker,
    /// The source host of the last start and its last change, for `status`.
    SourceHost,
    /// The gap that `status` reports while the changes go to a host that the pipeline cannot move to.
    SourceGap,
    /// Why the hash key of the last start can be guessed, or null, for `status`.
    HashKeyWeakness,
    /// The tables that `exclude` rules named at the last start. Such a rule stays valid if its table disappears.
    ProtectedTables,
    /// The exclusions in `source.tables` at the last start. They stay valid whatever tables the source gets.
    TableExclusions,
    /// With `snapshot.mode = "never"`: the last start's `source.tables`, and the tables that get no snapshot.
    Selection,
    /// The [fingerprint](crate::offset::history) of the source's binlog at the last checkpoint, used to detect a reset
    /// or replaced binlog.
    History,
    /// The GTIDs that `millstream accept` has declared harmless.
    Accepted,
    /// The latest of those, until the main loop has requested a comparison of all targets for them.
    AcceptedGaps,
    /// The [`Acceptance`](super::Acceptance)s that the main loop has yet to apply.
    AcceptedTargets,
    /// With `state.url`, the progress of background verification, for the process that takes over.
    Verification,
    /// The rollups that replaced tables have lost, and the work tables that could not be dropped.
    Remnants,
    /// The minimum era for the next start. It is set if an existing Doris table that is to become a target contains
    /// higher sequence numbers than the current era's.
    LeastEra,
    /// The Doris tables that were created for source tables which are not captured yet.
    UnusedTables,
    /// The Doris databases in which the pipeline may have entries in `ms_claims`.
    ClaimDatabases,
    /// Which tables were renamed or copied from which others ([`Lineage`](crate::schema::lineage::Lineage)).
    Lineage,
    /// The transactions that the lineage reflects.
    LineagePosition,
    /// The same for the [new tables](super::new_table). They are void without it.
    NewTablesPosition,
    /// The settings of the last start that fail to hide a column, each with its fix.
    Leaks,
    /// The forms of values that give wrong answers until the file chooses, each with its fix.
    OldForms,
    /// The columns that were loaded in clear text before they were masked or excluded.
    Exposures,
    /// The [`ReleasedTargets`](super::released::ReleasedTargets).
    Released,
    /// A pending request to resume quarantined targets ([`ResumeRequest`](super::resume::ResumeRequest)).
    Resume,
    /// The shape settings under which resyncs were requested since the last start.
    RequestSettings,
    /// The [`Floor`](super::parking::Floor) of the last checkpoint, or null.
    Floor,
    /// Whether the pending [`Rebuild`](Self::Rebuild) was requested by `source.on_purged` rather than by a user.
    RebuildIsAutomatic,
    /// For each Doris table, the last load that may not yet have been visible at the last checkpoint.
    Unpublished,
    /// The database and label of each load that the last checkpoint has passed without listing it.
    PostponedLoads,
    /// Where the last few starts have searched for open transactions.
    LabelSearches,
    /// The one-phase loads that were sent without an answer, and may still commit.
    UnansweredLoads,
    /// The [`AwaitedXa`] since the stream began.
    AwaitedXa,
    /// The doubts that the main loop has yet to raise, each as a [`DoubtCause`] and [`DoubtedTables`].
    StartDoubts,
    /// For each standby, the GTIDs of its own that it had as a working replica.
    ErrantGtids,
    /// A pending [`Skip`].
    Skip,
    /// A pending request to rebuild all targets, stored as a [`RebuildWhen`].
    Rebuild,
}

/// The condition under which the next start skips to the current binlog position and rebuilds all targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RebuildWhen {
    /// Unconditionally, because the stream was found to be unable to continue.
    Always,
    /// `resync --all --rebuild`: only if the stream cannot continue. Otherwise each table gets a request of its own.
    Requested,
    /// Those requests are stored: only if the stream stops before they are carried out.
    Blocked,
    /// `resync --all --sweep`: only if the binlogs that a sweep needs were purged.
    Purged,
}

/// The permission to skip a binlog that cannot be read, and to compare the tables instead of rebuilding them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, serde::Deserialize)]
pub(crate) struct Skip {
    /// The permission ends when the stream leaves this position.
    pub(crate) from: SourceOffset,
    /// Where the stream continues, in the syntax of `source.start`.
    pub(crate) to: String,
}

impl MetadataKey {
    /// Whether losing the value is harmless, because it only informs users or avoids repeated work.
    const fn is_expendable(self) -> bool {
        match self {
            Self::LastStop
            | Self::FirstSnapshots
            | Self::CleanStop
            | Self::Events
            | Self::Pause
            | Self::Dismissed
            | Self::SnapshotRows
            | Self::CheckedTargets
            | Self::Worker
            | Self::SourceHost
            | Self::SourceGap
            | Self::ErrantGtids
            | Self::HashKeyWeakness
            | Self::ProtectedTables
            | Self::TableExclusions
            | Self::Leaks
            | Self::OldForms
            | Self::AcceptedGaps
            | Self::AcceptedTargets
            | Self::Verification
            | Self::Remnants
            | Self::Selection
            | Self::RequestSettings
            | Self::Floor
            | Self::LabelSearches
            | Self::PostponedLoads => true,
            Self::History
            | Self::Accepted
            | Self::LeastEra
            | Self::PostponedChecks
            | Self::HeldCommits
            | Self::UnusedTables
            | Self::ClaimDatabases
            | Self::Rebuild
            | Self::StartDoubts
            | Self::Skip
            | Self::Resume
            | Self::RebuildIsAutomatic
            | Self::Unpublished
            | Self::UnansweredLoads
            | Self::AwaitedXa
            | Self::Lineage
            | Self::LineagePosition
            | Self::NewTablesPosition
            | Self::Released
            | Self::Exposures => false,
        }
    }

    pub(crate) const fn key(self) -> &'static str {
        match self {
            Self::History => "remark/history",
            Self::Resume => "remark/resume",
            Self::RequestSettings => "remark/request_settings",
            Self::Floor => "remark/floor",
            Self::AwaitedXa => "remark/awaited_xa",
            Self::RebuildIsAutomatic => "remark/rebuild_is_automatic",
            Self::Unpublished => "remark/unpublished",
            Self::PostponedLoads => "remark/postponed_loads",
            Self::LabelSearches => "remark/label_searches",
            Self::UnansweredLoads => "remark/unanswered_loads",
            Self::Lineage => "remark/lineage",
            Self::LineagePosition => "remark/lineage_position",
            Self::NewTablesPosition => "remark/new_tables_position",
            Self::Leaks => "remark/leaks",
            Self::OldForms => "remark/old_forms",
            Self::Released => "remark/released",
            Self::Exposures => "remark/exposures",
            Self::Accepted => "remark/accepted",
            Self::AcceptedGaps => "remark/accepted_gaps",
            Self::AcceptedTargets => "remark/accepted_targets",
            Self::Verification => "remark/verification",
            Self::Remnants => "remark/remnants",
            Self::Rebuild => "remark/rebuild",
            Self::StartDoubts => "remark/start_doubts",
            Self::ErrantGtids => "remark/errant_gtids",
            Self::Skip => "remark/skip",
            Self::Pause => "remark/pause",
            Self::Dismissed => "remark/dismissed",
            Self::UnusedTables => "remark/unused_tables",
            Self::LeastEra => "remark/least_era",
            Self::ClaimDatabases => "remark/claim_databases",
            Self::Worker => "remark/worker",
            Self::SourceHost => "remark/source_host",
            Self::SourceGap => "remark/source_gap",
            Self::HashKeyWeakness => "remark/hash_key_weakness",
            Self::HeldCommits => "remark/held_commits",
            Self::Selection => "remark/selection",
            Self::ProtectedTables => "remark/protected_tables",
            Self::TableExclusions => "remark/table_exclusions",
            Self::LastStop => "remark/last_stop",
            Self::FirstSnapshots => "remark/first_snapshots",
            Self::Events => "remark/events",
            Self::CleanStop => "remark/clean_stop",
            Self::CheckedTargets => "remark/checked_targets",
            Self::PostponedChecks => "remark/postponed_checks",
            Self::SnapshotRows => "remark/snapshot_rows",
        }
    }
}

impl<B: Backend + ?Sized> Store<B> {
    /// Reads a metadata value. An unreadable value is an error, unless losing it is harmless.
    pub(crate) fn metadata<T: DeserializeOwned>(&self, metadata: MetadataKey) -> Result<Option<T>, StoreError> {
        match self.decoded(metadata.key()) {
            Err(_) if metadata.is_expendable() => Ok(None),
            read => read,
        }
    }

    /// Durably stores a doubt for the next main loop.
    pub(crate) fn doubt_at_start(&mut self, cause: DoubtCause, tables: DoubtedTables) -> Result<(), StoreError> {
        let mut all: Vec<(DoubtCause, DoubtedTables)> = self.metadata(MetadataKey::StartDoubts)?.unwrap_or_default();
        let new = (cause, tables);
        if all.contains(&new) {
            return Ok(());
        }

        all.push(new);
        self.set_metadata(MetadataKey::StartDoubts, &all)?;
        self.flush()
    }

    pub(crate) fn set_metadata<T: Serialize>(&mut self, metadata: MetadataKey, value: &T) -> Result<(), StoreError> {
        self.stage(&[encode(metadata.key(), value)?], &[])
    }

    /// Returns what [`Self::set_awaited_xa`] has stored since the stream began.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn awaited_xa(&self) -> Result<Option<AwaitedXa>, StoreError> {
        self.metadata(MetadataKey::AwaitedXa)
    }

    /// Writes immediately, because a load can be visible before the next checkpoint.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn set_awaited_xa(&mut self, era: u32, awaited: &AwaitedXa) -> Result<(), StoreError> {
        self.own(era)?;
        self.apply(&[encode(MetadataKey::AwaitedXa.key(), awaited)?], &[])
    }

    /// Waits until all staged writes are durable, and so is the migration of an old state.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn flush(&mut self) -> Result<(), StoreError> {
        self.backend.migrate()?;
        if self.lease().is_some() { self.backend.write(&[]) } else { Ok(()) }
    }

    pub(crate) fn clear_metadata(&mut self, metadata: MetadataKey) -> Result<(), StoreError> {
        if self.backend.value(metadata.key())?.is_none() {
            return Ok(());
        }
        self.backend.apply(&[], &[metadata.key().to_owned()])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkpoint::MemoryBackend;

    fn read_damaged(metadata: MetadataKey) -> Result<Option<serde_json::Value>, StoreError> {
        let mut backend = MemoryBackend::default();
        backend.write(&[(metadata.key().to_owned(), "{".to_owned())]).unwrap();
        Store::new(backend).metadata(metadata)
    }

    #[test]
    fn only_expendable_values_may_be_damaged() {
        for metadata in [
            MetadataKey::History,
            MetadataKey::Accepted,
            MetadataKey::LeastEra,
            MetadataKey::ClaimDatabases,
            MetadataKey::Rebuild,
        ] {
            assert!(matches!(read_damaged(metadata), Err(StoreError::Corrupt { key, .. }) if key == metadata.key()));
        }
        for metadata in [MetadataKey::LastStop, MetadataKey::SnapshotRows, MetadataKey::CheckedTargets] {
            assert!(matches!(read_damaged(metadata), Ok(None)), "{metadata:?}");
        }
    }
}
