//! Rules that model tests can deliberately break.

/// A snapshot or delivery rule that a model test can break, to show that the test detects the fault.
///
/// Each variant is named after the rule, and its comment describes the faulty behavior. A target is *late* if an epoch
/// was checkpointed without waiting for its loads.
///
/// Without the `mutants` feature, no rule can be broken and all checks are resolved at compile time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Broken {
    /// A chunk's low watermark (LW) is accepted although it does not cover the transactions that the stream has
    /// processed.
    LwCoversD,
    /// Changes in a key range that is being read are dropped instead of held for its chunk.
    Normalize,
    /// A chunk is emitted one binlog position before its high watermark (HW).
    EntryAtHw,
    /// A chunk's whole planned range counts as read, although its SELECT stopped at the row limit.
    CoverLastRow,
    /// A change that LW covers does not discard the older held changes to the same key.
    ForgetOlder,
    /// Chunks are read too early: the stream has not yet reached the position at which the binlog ended when the
    /// pipeline first used this server.
    StartFence,
    /// A checkpoint records key ranges as copied while they are still being read.
    OnlyDoneDurable,
    /// Chunks are opened for a table whose saved position is still ahead of the stream.
    BehindTable,
    /// After a restart, changes in key ranges that are not copied yet are dropped, although the upsert target may
    /// already have rows in them.
    KeepEmitting,
    /// Changes delivered before a restart are dropped in every key range, instead of only in ranges that are fully
    /// copied.
    DeliveredInDoneOnly,
    /// A key range is split while it is being read, and its upper part is given to another worker.
    CutUnreadOnly,
    /// Chunks are opened and emitted in the middle of a transaction that a lost connection interrupted.
    BetweenTransactions,
    /// Loads of one target are committed in any order.
    CommitInOrder,
    /// A range is marked as Reading only after its LW is read, instead of before.
    MarkBeforeLw,
    /// LW is read after the SELECT.
    LwBeforeSelect,
    /// HW is read before the SELECT.
    HwAfterSelect,
    /// A chunk that was emitted without waiting for HW keeps suppressing the changes that its LW covers.
    ///
    /// That must stop once a change in its range is emitted, since the change may overwrite newer values from the
    /// chunk.
    SpentWatermark,
    /// An XA COMMIT or XA ROLLBACK before the low watermark is assumed to be visible to the chunk's SELECT, although
    /// the server does not guarantee that.
    XaNotInLw,
    /// During a full table scan, deletes are sent to an upsert target before the snapshot rows.
    DeletesWait,
    /// A checkpoint that does not wait for a target's loads omits that target's binlog position.
    LateHasPlace,
    /// A target's progress is checkpointed out of order, ahead of earlier progress that was postponed because its loads
    /// were unfinished.
    LateInOrder,
    /// A late target's uncommitted loads are stored in one checkpoint but omitted from the next.
    LateStaysRecorded,
    /// A checkpoint is marked as committed although it contains an uncommitted load that the epoch did not wait for.
    LateIsUnmarked,
    /// Loads into a merged table are committed in order only per shard, although several shards share each load.
    LaneCommitsInOrder,
    /// An epoch stops waiting only for the shards whose loads block it, instead of all shards of the merged table.
    LaneIsLateTogether,
    /// A shard that epochs stopped waiting for is checkpointed again before the other shards of its merged table.
    LaneReturnsTogether,
    /// Removing a shard aborts a load that other shards have rows in.
    LaneKeepsSharedLoads,
    /// After a DDL statement is applied, the table's position is still before the statement.
    SchemaPlace,
    /// The progress of a target's schema change is not stored.
    SchemaSteps,
    /// A target is loaded while its table is being altered.
    SchemaHolds,
    /// The remaining schema change steps for a target are not stored.
    SchemaIntent,
    /// A resync with truncation is stored without the step that empties the target.
    TruncateIntent,
    /// Startup keeps the rows of an interrupted full table scan.
    PartialScanIsCleared,
}

/// Which rules are broken, if any.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rules {
    #[cfg(feature = "mutants")]
    broken: [Option<Broken>; 2],
}

impl Rules {
    /// Every rule holds.
    pub const NONE_BROKEN: Self = Self {
        #[cfg(feature = "mutants")]
        broken: [None; 2],
    };

    /// Returns rules in which `broken` does not hold.
    #[cfg(feature = "mutants")]
    #[must_use]
    pub const fn without(broken: Broken) -> Self {
        Self { broken: [Some(broken), None] }
    }

    /// Breaks a second rule, because some rules compensate for each other.
    #[cfg(feature = "mutants")]
    #[must_use]
    pub const fn and_without(self, broken: Broken) -> Self {
        let [first, _] = self.broken;
        Self { broken: [first, Some(broken)] }
    }

    /// Whether `rule` holds.
    #[cfg(feature = "mutants")]
    #[inline]
    #[must_use]
    pub fn hold(self, rule: Broken) -> bool {
        !self.broken.contains(&Some(rule))
    }

    /// Whether `rule` holds: always.
    #[cfg(not(feature = "mutants"))]
    #[inline]
    #[must_use]
    pub const fn hold(self, rule: Broken) -> bool {
        let _ = rule;
        true
    }
}
