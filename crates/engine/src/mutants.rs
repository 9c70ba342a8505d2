//! Rules that model tests can deliberately break.

/// A snapshot or delivery rule that a model test can break, to show that the test detects the fault.
///
/// Without the `mutants` feature, no rule can be broken and all checks are resolved at compile time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Broken {
    /// LW is accepted although it does not cover D.
    LwCoversD,
    /// Changes of a Reading range are dropped instead of held.
    Normalize,
    /// A chunk enters one position before its HW.
    EntryAtHw,
    /// A chunk covers its planned range although it stopped at the row limit.
    CoverLastRow,
    /// A change in LW does not discard older held changes of its key.
    ForgetOlder,
    /// Chunks are opened before the stream has passed P0.
    StartFence,
    /// A checkpoint stores Reading ranges as Done.
    OnlyDoneDurable,
    /// Chunks of a table that is ahead of the stream are opened.
    BehindTable,
    /// Changes in Unread and Reading ranges of a resumed upsert table are not emitted.
    KeepEmitting,
    /// Changes delivered before a restart are dropped in every range, not only in Done ranges.
    DeliveredInDoneOnly,
    /// A Reading range is cut, and its upper part is given to another worker.
    CutUnreadOnly,
    /// Chunks are opened and enter inside a transaction that a lost connection interrupted.
    BetweenTransactions,
    /// Loads of one target are committed in any order.
    CommitInOrder,
    /// A range counts as marked only once its LW is known.
    MarkBeforeLw,
    /// LW is read after the SELECT.
    LwBeforeSelect,
    /// HW is read before the SELECT.
    HwAfterSelect,
    /// A range whose chunk had no HW keeps dropping changes in its LW after it has received a change outside LW.
    SpentWatermark,
    /// An XA decision counts as part of LW because of its position, although LW does not cover XA decisions.
    XaNotInLw,
    /// During a full table scan, deletes are sent to an upsert target before the snapshot rows.
    DeletesWait,
    /// The checkpoint of an epoch that continues without a target omits that target's position.
    LateHasPlace,
    /// A change that follows a late change is checkpointed without it.
    LateInOrder,
    /// A late change in one checkpoint is omitted from the next checkpoint.
    LateStaysRecorded,
    /// A checkpoint is marked as committed although one of its late loads is not committed.
    LateIsUnmarked,
    /// The shared loads of a merged table are committed in the order of one shard only.
    LaneCommitsInOrder,
    /// Only the shards whose loads block an epoch become late.
    LaneIsLateTogether,
    /// A late shard returns to a checkpoint before the other shards of its table.
    LaneReturnsTogether,
    /// Removing a shard aborts a load that other shards have rows in.
    LaneKeepsSharedLoads,
    /// After a DDL statement is applied, the table's position is still before the statement.
    SchemaPlace,
    /// The progress of a target's schema change is not stored.
    SchemaSteps,
    /// A target is loaded while its table is being altered.
    SchemaHolds,
    /// The remaining steps for a target are not stored.
    SchemaIntent,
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
