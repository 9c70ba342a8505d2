//! Merges full table scans into the stream. A table without a usable key is read with one SELECT, whose snapshot starts
//! while a lock blocks all writers.
//!
//! Such a table has no key ranges, and changes cannot be applied to its rows by key, so no changes are held. The lock
//! makes the binlog position exact: a transaction that changes the table is in the snapshot if and only if it ends at
//! or before `hw`. Later changes are emitted immediately, with higher sequence numbers than all snapshot rows, even
//! those that are sent later. The target is unusable until all rows have arrived. No range is Done before that, and if
//! the run ends early, the target is emptied and loaded again.
//!
//! A target that [keeps emitting](Merge::keeps_emitting) also gets the changes up to `hw`. The scan's rows must then be
//! numbered between those and the later ones.
//!
//! Call [`Merge::open_whole`] while the lock is held, and send the rows in any number of epochs. Call
//! [`Merge::whole_read`] after the last row, and [`Merge::finish_whole`] between transactions.

use std::collections::{BTreeMap, BTreeSet};

use millstream_binlog::Position;

use crate::merge::{Broken, DropRule, GroupId, KeyRange, Merge, RangeState, Verdict};
use crate::offset::Xid;

/// Which changes of a table are deferred until all its snapshot rows are in the output. They are then sent in their
/// original order. The policy depends on how the target handles the order of arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "each is something that a sink must do")]
pub enum DeferPolicy {
    /// No changes. The target keeps every row, and the sequence numbers give the order.
    Nothing,
    /// Only deletes. The target compares sequence numbers, but eventually forgets deleted rows. An older row that
    /// arrived after that would reappear permanently.
    Deletes,
    /// All changes. Consumers read the target in the order of arrival.
    Everything,
}

/// A full table scan in progress.
#[derive(Clone, Debug)]
pub(crate) struct Whole {
    /// The end of the binlog while the table was locked.
    hw: Position,
    /// Whether all scanned rows have been emitted.
    read: bool,
    /// XA transactions whose changes the snapshot includes, although their XA COMMIT is logged after `hw`. Each has
    /// the position at which another transaction has reused its ID, because a parked table reaches that later.
    seen: BTreeMap<Xid, Option<Position>>,
}

impl Whole {
    /// Whether the snapshot has the changes of an XA transaction whose commit is logged at `at`.
    fn has_seen(&self, xid: Option<&Xid>, at: &Position) -> bool {
        let reused = xid.and_then(|xid| self.seen.get(xid));
        reused.is_some_and(|reused| reused.as_ref().is_none_or(|reused| at < reused))
    }
}

impl<R> Merge<R> {
    /// Starts a full table scan. The table must be locked, its snapshot started, and `hw` the end of the binlog.
    /// Returns `false` if the table may not be read now.
    ///
    /// Unlike the calls for chunks, this one may be made inside a transaction. If the stream's open transaction changes
    /// the table, it is already in the binlog. It therefore ended before the lock was granted, and lies entirely at or
    /// before `hw`.
    pub fn open_whole(&mut self, table: GroupId, hw: Position) -> bool {
        self.open_whole_with(table, hw, BTreeSet::new())
    }

    /// Starts a full table scan on a server that may make rows visible before it writes them to the binlog. `seen`
    /// lists the XA transactions that were prepared while the lock was held. The lock is granted only after those that
    /// changed the table are visible.
    pub fn open_whole_with(&mut self, table: GroupId, hw: Position, seen: BTreeSet<Xid>) -> bool {
        let passed = self.is_start_passed();
        let Some(t) = self.tables.get_mut(table) else { return false };
        let unread = t.ranges.is_one(&KeyRange::default(), &RangeState::Unread);
        if !passed || !unread || t.ahead.is_some() || t.whole.is_some() {
            return false;
        }
        let seen = seen.into_iter().map(|xid| (xid, None)).collect();
        t.whole = Some(Whole { hw, read: false, seen });
        self.reindex(table);
        true
    }

    /// The tables with a full table scan in progress.
    pub(crate) fn scans(&self) -> impl Iterator<Item = GroupId> + '_ {
        self.index.whole.iter().copied()
    }

    /// Whether a full table scan of the table is in progress.
    #[must_use]
    pub fn reads_whole(&self, table: GroupId) -> bool {
        self.tables.get(table).is_some_and(|t| t.whole.is_some())
    }

    /// Returns the verdict for a change in an event that ends at `at`, or `None` if no full table scan of the table
    /// affects it. `ordinal` is as for [`Merge::change`].
    #[must_use]
    pub fn judge_whole(&self, table: GroupId, at: &Position, ordinal: u32) -> Option<Verdict> {
        let t = self.tables.get(table)?;
        let whole = t.whole.as_ref()?;
        if t.keep_emitting && *at <= whole.hw {
            return None;
        }

        // A catch-up may begin before the position at which the table was parked.
        if t.ahead.as_ref().zip(self.current.as_ref()).is_some_and(|(ahead, txn)| ahead.covers(txn, ordinal)) {
            return Some(Verdict::Drop(DropRule::AlreadyDelivered));
        }

        // `hw` is never inside a transaction, so all its events get the same verdict.
        let is_scanned = *at <= whole.hw || whole.has_seen(self.decides.as_ref(), at);
        Some(if is_scanned && !t.keep_emitting { Verdict::Drop(DropRule::BelowHighWatermark) } else { Verdict::Emit })
    }

    /// Whether the table's scan has the changes of the current transaction, although they are logged after its position.
    #[must_use]
    pub fn is_seen_whole(&self, table: GroupId, at: &Position) -> bool {
        let whole = self.tables.get(table).and_then(|t| t.whole.as_ref());
        whole.is_some_and(|whole| whole.has_seen(self.decides.as_ref(), at))
    }

    /// Whether a change that [`Self::judge_whole`] decided to emit must be deferred until the scan is complete.
    #[must_use]
    pub fn is_behind_rows(&self, waits: DeferPolicy, delete: bool) -> bool {
        match waits {
            DeferPolicy::Nothing => false,
            DeferPolicy::Deletes => delete && self.rules.hold(Broken::DeletesWait),
            DeferPolicy::Everything => true,
        }
    }

    /// Returns the XA transactions that are still prepared according to the stream, but whose changes the table's
    /// snapshot already contains.
    pub fn seen_whole(&self, table: GroupId) -> impl Iterator<Item = &Xid> {
        let all = self.tables.get(table).and_then(|t| t.whole.as_ref()).into_iter().flat_map(|whole| &whole.seen);
        all.filter(|(_, reused)| reused.is_none()).map(|(xid, _)| xid)
    }

    /// Reports an XA PREPARE of `xid` in an event that ends at `at`. If it comes after a snapshot, the ID was reused by
    /// a transaction that the snapshot did not see.
    pub fn prepared(&mut self, xid: &Xid, at: &Position) {
        for table in &self.index.whole {
            if let Some(whole) =
                self.tables.get_mut(*table).and_then(|t| t.whole.as_mut()).filter(|whole| whole.hw < *at)
                && let Some(reused) = whole.seen.get_mut(xid)
            {
                reused.get_or_insert_with(|| at.clone());
            }
        }
    }

    /// Reports that all rows of the table's snapshot are in the output.
    pub fn whole_read(&mut self, table: GroupId) {
        if let Some(whole) = self.tables.get_mut(table).and_then(|t| t.whole.as_mut()) {
            whole.read = true;
        }
    }

    /// Between transactions, returns the tables whose rows are all in the output and whose snapshot position the stream
    /// has reached. Emit their deferred changes, then call [`finish_whole`](Self::finish_whole).
    pub fn whole_due(&self) -> impl Iterator<Item = GroupId> + '_ {
        let reached = |whole: &Whole| self.position.as_ref().is_some_and(|at| whole.hw <= *at);
        let due = move |whole: &Whole| whole.read && reached(whole);
        let between = self.is_between();
        let whole = |id| self.tables.get(id)?.whole.as_ref();
        self.index.whole.iter().copied().filter(move |id| between && whole(*id).is_some_and(due))
    }

    /// Marks the whole table as Done.
    pub fn finish_whole(&mut self, table: GroupId) {
        if let Some(t) = self.tables.get_mut(table)
            && t.whole.take().is_some()
        {
            t.ranges.assign(&KeyRange::default(), RangeState::Done(None));
            t.keep_emitting = false;
            self.reindex(table);
        }
    }

    /// Returns the tables whose snapshot is ahead of the stream. Such a snapshot may be of a later table with this name.
    /// After a lost connection, the server may have lost the end of its binlog, so it may also contain transactions
    /// that no longer exist.
    pub fn whole_ahead(&self) -> impl Iterator<Item = GroupId> + '_ {
        let ahead = |whole: &Whole| self.position.as_ref().is_none_or(|at| *at < whole.hw);
        let whole = |id| self.tables.get(id)?.whole.as_ref();
        self.index.whole.iter().copied().filter(move |id| whole(*id).is_some_and(ahead))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::merge::ChangeKind;
    use crate::merge::tests::{at, gtid, merge};

    const T: GroupId = GroupId(1);

    fn judge(m: &mut Merge<u32>, end: u64) -> Option<Verdict> {
        let verdict = m.judge_whole(T, &at(end), 0);
        // Like the real caller, fall back to the normal verdict if no scan is running.
        verdict.or_else(|| Some(m.change(T, &[], 0, ChangeKind::Put, || (0, 1))))
    }

    #[test]
    fn changes_are_dropped_up_to_the_scan_position_and_emitted_after_it() {
        let mut m = merge();
        m.begin(gtid(2));
        assert_eq!(judge(&mut m, 18), Some(Verdict::Drop(DropRule::Unread)));
        // The lock is granted while the stream is inside a transaction.
        assert!(m.open_whole(T, at(40)) && !m.open_whole(T, at(50)));
        assert_eq!(judge(&mut m, 20), Some(Verdict::Drop(DropRule::BelowHighWatermark)));
        m.commit(at(20));
        assert!(m.whole_ahead().eq([T]));
        // Until the rows arrive, no range is Done and no chunk can be opened.
        assert!(m.durable_ranges(T).is_empty() && !m.is_live(T) && m.open(T, KeyRange::default()).is_none());
        m.whole_read(T);
        assert_eq!(m.whole_due().next(), None, "the stream has not reached the snapshot");
        m.begin(gtid(3));
        assert_eq!(judge(&mut m, 40), Some(Verdict::Drop(DropRule::BelowHighWatermark)));
        m.commit(at(40));
        assert!(m.whole_ahead().next().is_none());
        // An event after the snapshot's position is emitted, even if the stream skipped over that position.
        m.begin(gtid(4));
        assert_eq!(judge(&mut m, 41), Some(Verdict::Emit));
        assert_eq!(m.whole_due().next(), None, "inside of a transaction");
        m.commit(at(60));
        assert_eq!(m.whole_due().next(), Some(T));
        m.finish_whole(T);
        assert!(m.is_live(T) && m.whole_due().next().is_none() && m.durable_ranges(T) == [KeyRange::default()]);
        m.begin(gtid(5));
        assert_eq!(judge(&mut m, 61), Some(Verdict::Emit));
    }

    #[test]
    fn a_target_that_keeps_emitting_gets_the_changes_that_the_scan_has() {
        let mut m = merge();
        m.keep_emitting(T);
        let seen = Xid::new(1, b"seen", b"");
        assert!(m.open_whole_with(T, at(40), [seen.clone()].into()));

        m.begin(gtid(2));
        assert_eq!(m.judge_whole(T, &at(40), 0), None);
        assert_eq!(judge(&mut m, 40), Some(Verdict::Emit));
        m.commit(at(40));

        m.begin(gtid(3));
        assert!(!m.is_seen_whole(T, &at(50)));
        m.decides(seen);
        assert!(m.is_seen_whole(T, &at(50)));
        assert_eq!(m.judge_whole(T, &at(50), 0), Some(Verdict::Emit));
    }

    #[test]
    fn xa_commit_visible_before_it_is_logged_counts_as_scanned() {
        let mut m = merge();
        let seen = Xid::new(1, b"seen", b"");
        let other = Xid::new(1, b"other", b"");
        assert!(m.open_whole_with(T, at(40), [seen.clone()].into()));
        let commit = |m: &mut Merge<u32>, xid: &Xid, end| {
            m.begin(gtid(end));
            m.decides(xid.clone());
            let verdict = judge(m, end);
            m.commit(at(end));
            verdict
        };
        assert_eq!(commit(&mut m, &other, 50), Some(Verdict::Emit));
        assert_eq!(commit(&mut m, &seen, 60), Some(Verdict::Drop(DropRule::BelowHighWatermark)));
        // A new XA transaction reuses the ID. The snapshot has not seen this one, so its change is emitted.
        m.prepared(&seen, &at(65));
        assert_eq!(commit(&mut m, &seen, 70), Some(Verdict::Emit));
        // A parked table reads the first commit only now.
        assert_eq!(commit(&mut m, &seen, 60), Some(Verdict::Drop(DropRule::BelowHighWatermark)));
    }

    #[test]
    fn a_catch_up_repeats_no_change_that_a_scanned_table_has() {
        let mut m = merge();
        assert!(m.open_whole(T, at(10)));
        let mut ahead = merge();
        ahead.begin(gtid(2));
        ahead.commit(at(20));
        m.leave_stream(T, ahead.processed());

        m.begin(gtid(2));
        assert_eq!(judge(&mut m, 20), Some(Verdict::Drop(DropRule::AlreadyDelivered)));
        m.commit(at(20));
        m.begin(gtid(3));
        assert_eq!(judge(&mut m, 30), Some(Verdict::Emit));
    }

    #[test]
    fn resync_restarts_a_full_scan() {
        let mut m = merge();
        assert!(m.open_whole(T, at(10)));
        m.whole_read(T);
        m.restart(T, false);
        assert!(!m.reads_whole(T));
        m.advance(at(20));
        assert_eq!(m.whole_due().next(), None);
        assert!(m.open_whole(T, at(30)));
    }

    #[test]
    fn full_scan_waits_for_the_start_position() {
        let mut m =
            Merge::<u32>::new(crate::delivery::SourceOffset::default(), Some(at(100)), crate::merge::Rules::default());
        m.add_table(T, &[], false, None);
        m.advance(at(99));
        assert!(!m.open_whole(T, at(120)));
        m.advance(at(100));
        assert!(m.open_whole(T, at(120)));
    }
}
