//! Rules of the driver and of the server that a run can break (those inside the engine: `merge::Broken`).

/// One broken rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flaw {
    None,
    /// LW is what the binlog end position stands for.
    LwIsPosition,
    /// A server that needs locking reads is read without locks.
    PlainRead,
    /// The position beside a consistent snapshot is the binlog's end, not the snapshot's own.
    PositionBesideSnapshot,
    /// HW is gtid_executed, read after the SELECT.
    HwIsGtidSet,
    /// HW is read before the SELECT.
    HwBeforeSelect,
    /// The range is marked only after LW (and D) were read.
    MarkAfterLw,
    /// A second chunk is read in the read view of the first.
    OneReadView,
    /// S0 is both columns of one status row: the set for D, the position for the dump.
    StartFromBothColumns,
    /// (max, inf) is Done without a chunk.
    AboveMaxIsLive,
    /// A key-changing update is judged by its old key alone.
    OldKeyOnly,
    /// A key-changing update is judged by its new key alone.
    NewKeyOnly,
    /// A chunk with fewer rows than asked for covers only up to its last row, and the gap is nobody's.
    ShortChunkEndsAtLastRow,
    /// Bounds and changes are compared with their key's spelling.
    SpellingCounts,
    /// An update that changes a key's spelling alone is an update of one row.
    SpellingIsNoChange,
    /// After a lost load the target resumes with the ranges of the lost epoch.
    ReplayWithNewRanges,
    /// After a lost load the target's later loads are committed.
    CommitAfterLost,
    /// A restart takes a load whose transaction is forgotten for lost without asking the data.
    ForgottenIsLost,
    /// A restart takes a load whose transaction is forgotten for committed.
    ForgottenIsDone,
    /// A table's adding is lost along with the epoch of its first load.
    AddingNotDurable,
    /// P0 of the old server is the fence on the new one.
    FenceOutlivesFailover,
    /// Rows of an XA transaction are judged at its PREPARE.
    RowsAtPrepare,
    /// Chunks do not wait for what was prepared before the start.
    UndecidedAtStart,
    /// XA RECOVER is read before the log's end alone, not after it too.
    ListedOnce,
    /// Chunks of a table that is added do not wait for what is prepared then.
    UndecidedAtAdding,
    /// A restart goes on at its place, whatever is prepared.
    PreparedIsForgotten,
    /// Where LW says nothing about XA decisions, a chunk does not wait until those in D are visible.
    DecidedIsVisible,
    /// The same of those that an earlier run saw decided.
    DecidedBeforeStart,
    /// Where XA decisions are visible before they are in the log, nothing waits for those that a SELECT may have seen.
    UnloggedEnters,
    /// A table is added or read again while an epoch is on its way.
    ChangeAtOnce,
    /// That a target is to be emptied is not durable.
    EmptyingNotDurable,
    /// A target is emptied before everything committed is visible.
    EmptiedBeforeVisible,
    /// A table in one piece: without its lock.
    WholeWithoutLock,
    /// The log's end is read when the lock is gone.
    WholeEndAfterUnlock,
    /// The merge hears of it when the lock is gone.
    WholeNotedLate,
    /// Its rows are numbered as changes are.
    WholeRowsAbove,
    /// A start goes on with a target that was filled in part.
    WholePartStays,
    /// The record is marked committed (and the next one written) while its commits are on their way.
    MarkBeforeCommits,
    /// Loads are committed as soon as they are precommitted.
    CommitBeforeRecord,
    /// A new start keeps the era.
    EraStays,
    /// A new start reads the state before it raises the era.
    ReadBeforeEra,
    /// A record is written whatever the stored era.
    NoEraCheck,
    /// A start takes the era above its own last one, whatever another copy of the state has used.
    OwnErasAlone,
    /// A start does not look for rows that its state does not know of.
    CopyIsTaken,
    /// A start that was refused counts as one that was let go on.
    RefusedOnce,
    /// It looks before it has taken the pipeline over, and not again.
    LookedOnce,
    /// It leaves open what another engine has.
    OthersStayOpen,
    /// It looks before everything committed is visible.
    LookedBeforeVisible,
    /// Upsert targets that hold more than the state says count as others.
    HoldsNoMore,
    /// Those that another run has emptied count as others.
    EmptiedUnnoticed,
    /// A target is emptied without another mark before.
    EmptiedUnmarked,
    /// That what they hold is known is durable before they are marked so.
    AcceptedEarly,
    /// A record is written without a look at who owns the pipeline.
    CommitsUnasked,
    /// A restart goes on where the stream stood, although a target stands before that.
    RestartAtStream,
    /// A target that is ahead of the stream does not drop what it has.
    AheadIsForgotten,
    /// A load that is cut inside a transaction ends before it.
    PartialIsForgotten,
    /// An update is filtered and partitioned by its after image alone.
    BeforeIsIgnored,
    /// A load is cut between the delete and the insert that an update has become.
    CutBetweenHalves,
}
