//! Mutants of the model's driver and server. `merge::Broken` has those inside the engine.

/// One broken rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flaw {
    None,
    /// LW is the binlog end position.
    LwIsPosition,
    /// A server that needs locking reads is read without locks.
    PlainRead,
    /// A consistent snapshot is paired with the binlog end instead of its own position.
    PositionBesideSnapshot,
    /// HW is gtid_executed, read after the SELECT.
    HwIsGtidSet,
    /// HW is read before the SELECT.
    HwBeforeSelect,
    /// A chunk's range is marked as being read only after LW and the stream's position were recorded.
    MarkAfterLw,
    /// A second chunk is read in the read view of the first.
    OneReadView,
    /// Startup assumes that the GTID set and the file position in one row of the binlog status are consistent.
    StartFromBothColumns,
    /// The range above the highest key is marked Done without reading a chunk.
    AboveMaxIsLive,
    /// A key-changing update is handled according to its old key alone.
    OldKeyOnly,
    /// A key-changing update is handled according to its new key alone.
    NewKeyOnly,
    /// A chunk with fewer rows than asked for covers only up to its last row, and the rest of its range is never read.
    ShortChunkEndsAtLastRow,
    /// Bounds and changes are compared bytewise instead of by collation.
    SpellingCounts,
    /// An update of only a key's spelling is not treated as a key change.
    SpellingIsNoChange,
    /// After a load is lost, its target still treats the key ranges of that load's epoch as copied.
    ReplayWithNewRanges,
    /// After a lost load the target's later loads are committed.
    CommitAfterLost,
    /// Recovery assumes that a load unknown to Doris was lost, without checking the rows.
    ForgottenIsLost,
    /// Recovery assumes that a load unknown to Doris was committed.
    ForgottenIsDone,
    /// A newly added table is forgotten if the epoch with its first load is lost.
    AddingNotDurable,
    /// The binlog end that was read from the old server at startup is still used after a failover.
    FenceOutlivesFailover,
    /// Rows of an XA transaction are processed at its PREPARE.
    RowsAtPrepare,
    /// Chunks do not wait for XA transactions that were prepared before the start.
    UndecidedAtStart,
    /// XA RECOVER runs only before the binlog end is read, and not again afterwards.
    ListedOnce,
    /// A restart forgets which older XA transactions the earlier snapshots have waited for.
    AwaitedIsForgotten,
    /// Chunks of an added table do not wait for XA transactions that are prepared at that time.
    UndecidedAtAdding,
    /// A restart resumes at the checkpoint without rereading prepared XA transactions.
    PreparedIsForgotten,
    /// On servers whose LW does not cover XA commits and rollbacks, a chunk does not wait until the processed ones are
    /// visible.
    DecidedIsVisible,
    /// A chunk does not wait until XA commits that an earlier run processed are visible.
    DecidedBeforeStart,
    /// On servers where XA commits are visible before they are logged, a chunk does not wait for those it may have
    /// seen.
    UnloggedEnters,
    /// A table is added or resynced while an epoch is in flight.
    ChangeAtOnce,
    /// A full resync stores its start position before it removes the tables that are no longer configured.
    RemovedAfterSkip,
    /// A target is emptied before everything committed is visible.
    EmptiedBeforeVisible,
    /// A full table scan starts without the table lock.
    WholeWithoutLock,
    /// A full table scan reads the binlog end after unlocking.
    WholeEndAfterUnlock,
    /// A full table scan notifies the merge after unlocking.
    WholeNotedLate,
    /// Rows of a full table scan get the same kind of sequence numbers as changes.
    WholeRowsAbove,
    /// The checkpoint is marked committed, and the next one written, while its commits are in flight.
    MarkBeforeCommits,
    /// Loads are committed as soon as they are precommitted.
    CommitBeforeRecord,
    /// A restart does not increase the era.
    EraStays,
    /// Startup reads the state before it raises the era.
    ReadBeforeEra,
    /// A checkpoint is written without checking the stored era.
    NoEraCheck,
    /// Startup chooses its era without regard to eras used by other copies of the state.
    OwnErasAlone,
    /// Startup does not check the targets for rows that are newer than the saved state.
    CopyIsTaken,
    /// Startup rejects an old copy of the state, but records it as accepted.
    RefusedOnce,
    /// The targets are checked before the takeover, but not after it.
    LookedOnce,
    /// A takeover does not abort the other engine's open transactions.
    OthersStayOpen,
    /// A takeover checks the targets before all committed loads are visible.
    LookedBeforeVisible,
    /// Upsert targets that are ahead of the state are not detected.
    HoldsNoMore,
    /// Upsert targets that another run has truncated are not detected.
    EmptiedUnnoticed,
    /// A target is truncated without first writing a new ownership mark.
    EmptiedUnmarked,
    /// An old copy of the state is recorded as accepted before the affected targets are flagged.
    AcceptedEarly,
    /// A checkpoint is written without checking who owns the pipeline.
    CommitsUnasked,
    /// A restart resumes at the stream's position, although a target is behind it.
    RestartAtStream,
    /// A target that is ahead of the stream does not skip the changes it already has.
    AheadIsForgotten,
    /// A load sealed inside a transaction records the position before that transaction.
    PartialIsForgotten,
    /// An update is filtered and partitioned by its after image alone.
    BeforeIsIgnored,
    /// A load is sealed between the delete and the insert that an update has become.
    CutBetweenHalves,
}
