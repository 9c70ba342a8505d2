//! Divides a table's key space into disjoint ranges, each of which is Unread, Reading or Done.

use core::ops::RangeInclusive;

use millstream_binlog::Position;

use crate::delivery::{SourceOffset, TxnId};
use crate::key::{Key, KeyRange};
use crate::merge::ChunkId;

/// The changes to a Done range that the sink already has.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Watermark {
    /// Everything at or below this position of the stream.
    Position(Position),
    /// The changes of exactly this set of transactions.
    Set(SourceOffset),
}

impl Watermark {
    /// Whether a transaction that ends at `position` is covered.
    #[must_use]
    pub fn covers(&self, position: &Position, txn: Option<&TxnId>) -> bool {
        match self {
            Self::Position(hw) => position <= hw,
            Self::Set(set) => txn.is_some_and(|t| set.contains(t)),
        }
    }
}

/// What is known about the rows of a range.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RangeState {
    /// The snapshot has not read the range yet.
    Unread,
    /// A chunk is being read or waits for its high watermark.
    Reading(ChunkId),
    /// The range's rows were emitted. If there is a watermark, the rows already include the changes that it covers.
    Done(Option<Watermark>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Range {
    hi: Option<Key>,
    state: RangeState,
}

/// The first eight bytes as a zero-padded, big-endian number. Byte strings with different heads sort as their heads do.
#[inline]
fn head(bytes: &[u8]) -> u64 {
    if let Some(head) = bytes.first_chunk() {
        return u64::from_be_bytes(*head);
    }
    // Fast path for an INT key.
    if let Ok(four) = bytes.try_into() {
        return u64::from(u32::from_be_bytes(four)) << 32;
    }
    let mut head = [0; 8];
    head.iter_mut().zip(bytes).for_each(|(to, b)| *to = *b);
    u64::from_be_bytes(head)
}

/// The length of the common prefix.
fn shared(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

/// A linear model for interpolation search over the range bounds. It uses their eight-byte prefixes (*heads*), which
/// are almost evenly spaced for sequential keys.
#[derive(Clone, Copy, Debug, Default)]
struct Spread {
    least: u64,
    /// The model's slope: the number of range bounds per 2^64 prefix values.
    density: u64,
}

impl Spread {
    /// Fits the model to the bounds' eight-byte prefixes. The last one is a sentinel and is ignored.
    fn of(heads: &[u64]) -> Self {
        let [least, .., most, _] = *heads else { return Self::default() };
        let steps = u128::try_from(heads.len().saturating_sub(2)).unwrap_or(0);
        let density = (steps << 64).checked_div(u128::from(most.saturating_sub(least))).unwrap_or(0);
        Self { least, density: density.try_into().unwrap_or(u64::MAX) }
    }

    /// Estimates the index of the first range bound whose eight-byte prefix is at least `head`.
    #[inline]
    fn guess(self, head: u64) -> usize {
        let Some(above) = head.checked_sub(self.least).and_then(|above| above.checked_sub(1)) else { return 0 };
        let steps = u128::from(above).wrapping_mul(u128::from(self.density)) >> 64;
        usize::try_from(steps).unwrap_or(usize::MAX).saturating_add(1)
    }
}

/// Disjoint ranges that cover every key, in key order.
#[derive(Clone, Debug)]
pub struct RangeSet {
    // The ranges in key order; never empty. Each begins after the previous one's upper bound, and the last is
    // unbounded.
    ranges: Vec<Range>,
    /// The [`head`] of each range's `hi` after `prefix`; the last is `u64::MAX`. Most lookups need only this
    /// cache-friendly array.
    heads: Vec<u64>,
    spread: Spread,
    /// A prefix of all bounds, such as the tenant in a composite key. It may be shorter than possible, so that eight
    /// bytes remain for `heads`.
    prefix: Box<[u8]>,
}

impl PartialEq for RangeSet {
    fn eq(&self, other: &Self) -> bool {
        self.ranges.len() == other.ranges.len()
            && self.ranges.iter().zip(&other.ranges).all(|(a, b)| a.hi == b.hi && a.state == b.state)
    }
}

impl Eq for RangeSet {}

impl RangeSet {
    /// One range over all keys.
    #[must_use]
    pub fn whole(state: RangeState) -> Self {
        Self {
            ranges: vec![Range { hi: None, state }],
            heads: vec![u64::MAX],
            spread: Spread::default(),
            prefix: Box::default(),
        }
    }

    /// Creates a set in which the ranges `done` are Done and all other keys are Unread.
    #[must_use]
    pub fn with_done(done: &[KeyRange]) -> Self {
        let mut set = Self::whole(RangeState::Unread);
        for range in done {
            set.assign(range, RangeState::Done(None));
        }
        set
    }

    /// How many ranges there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.ranges.len()
    }

    /// Always `false`, because a set covers every key.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// Whether every key is Done.
    #[must_use]
    pub fn is_live(&self) -> bool {
        self.ranges.iter().all(|r| matches!(r.state, RangeState::Done(_)))
    }

    /// Whether the verdict for a change depends on its key. It does not if the set is a single Unread or Done range.
    #[inline]
    #[must_use]
    pub fn needs_key(&self) -> bool {
        !matches!(self.ranges.as_slice(), [Range { state: RangeState::Unread | RangeState::Done(_), .. }])
    }

    #[inline(always)]
    fn index(&self, key: &[u8]) -> usize {
        let last = self.ranges.len().saturating_sub(1);
        if last == 0 {
            return 0;
        }
        let rest = if self.prefix.is_empty() { Some(key) } else { key.strip_prefix(&*self.prefix) };
        match rest {
            Some(rest) => {
                let head = head(rest);
                let at = self.first_not_below(head);
                if self.heads.get(at) == Some(&head) { self.index_of_same_head(at, head, key) } else { at }
            }
            None if *key < *self.prefix => 0,
            None => last,
        }
    }

    #[inline]
    fn first_not_below(&self, head: u64) -> usize {
        let guess = self.spread.guess(head);
        match self.heads.get(guess.saturating_sub(1)..=guess) {
            Some([below, this]) if *below < head && head <= *this => guess,
            _ => self.heads.partition_point(|h| *h < head),
        }
    }

    /// Finds the range of `key` among those whose bounds have the same eight-byte prefix `head`. They start at index
    /// `at`.
    fn index_of_same_head(&self, at: usize, head: u64, key: &[u8]) -> usize {
        if self.ranges.get(at).and_then(|r| r.hi.as_deref()).is_none_or(|hi| key <= hi) {
            return at;
        }
        let same = self.heads.get(at..).unwrap_or_default().partition_point(|h| *h == head);
        let same = self.ranges.get(at..at.saturating_add(same)).unwrap_or_default();
        at.saturating_add(same.partition_point(|r| r.hi.as_deref().is_some_and(|hi| hi < key)))
    }

    /// The state of the range that holds `key`.
    #[inline]
    #[must_use]
    pub fn state(&self, key: &[u8]) -> &RangeState {
        const UNREAD: &RangeState = &RangeState::Unread;
        self.ranges.get(self.index(key)).map_or(UNREAD, |r| &r.state)
    }

    /// Whether `range` is exactly one range of the set, and has this state.
    #[must_use]
    pub fn is_one(&self, range: &KeyRange, state: &RangeState) -> bool {
        let at = range.hi.as_deref().map_or_else(|| self.ranges.len().saturating_sub(1), |hi| self.index(hi));
        let below = at.checked_sub(1).and_then(|below| self.ranges.get(below)).and_then(|r| r.hi.as_ref());
        below == range.lo.as_ref() && self.ranges.get(at).is_some_and(|r| r.hi == range.hi && r.state == *state)
    }

    /// All ranges with their bounds.
    pub fn iter(&self) -> impl Iterator<Item = (KeyRange, &RangeState)> {
        let mut lo: Option<Key> = None;
        self.ranges.iter().map(move |r| {
            let range = KeyRange { lo: lo.take(), hi: r.hi.clone() };
            lo.clone_from(&r.hi);
            (range, &r.state)
        })
    }

    /// The ranges in a state that `want` accepts.
    pub fn matching(&self, want: impl Fn(&RangeState) -> bool) -> Vec<KeyRange> {
        // Allocate exactly one element: a live table has one range, and each epoch keeps several copies of the result.
        let mut ranges = Vec::with_capacity(1);
        ranges.extend(self.iter().filter(|(_, s)| want(s)).map(|(r, _)| r));
        ranges
    }

    /// The Done ranges, for a checkpoint.
    #[must_use]
    pub fn done(&self) -> Vec<KeyRange> {
        self.matching(|s| matches!(s, RangeState::Done(_)))
    }

    /// Splits a range at `key` without changing any state.
    pub fn cut(&mut self, key: &Key) {
        let i = self.index(key);
        let Some(range) = self.ranges.get(i) else { return };
        if range.hi.as_ref() == Some(key) {
            return;
        }
        let state = range.state.clone();
        let share = if self.ranges.len() == 1 { key.len() } else { shared(key, &self.prefix) };
        let share = share.min(key.len().saturating_sub(size_of::<u64>()));
        self.ranges.insert(i, Range { hi: Some(key.clone()), state });
        self.heads.insert(i, 0);
        if share == self.prefix.len() && self.ranges.len() > 2 {
            self.set_heads(i..=i);
        } else {
            self.prefix = key.get(..share).unwrap_or_default().into();
            self.set_heads(0..=self.ranges.len());
        }
    }

    /// Recomputes the cached eight-byte prefixes of these ranges' upper bounds.
    fn set_heads(&mut self, which: RangeInclusive<usize>) {
        let passed = self.prefix.len();
        let ranges = self.heads.iter_mut().zip(&self.ranges).take(which.end().saturating_add(1)).skip(*which.start());
        for (slot, r) in ranges {
            *slot = r.hi.as_deref().map_or(u64::MAX, |hi| head(hi.get(passed..).unwrap_or_default()));
        }
        self.spread = Spread::of(&self.heads);
    }

    /// Sets the state of all keys in `range`.
    pub fn assign(&mut self, range: &KeyRange, state: RangeState) {
        for bound in [&range.lo, &range.hi].into_iter().flatten() {
            self.cut(bound);
        }
        let first = range.lo.as_deref().map_or(0, |lo| self.index(lo).saturating_add(1));
        let last = range.hi.as_deref().map_or_else(|| self.ranges.len().saturating_sub(1), |hi| self.index(hi));
        if first > last {
            return;
        }
        for r in self.ranges.iter_mut().take(last.saturating_add(1)).skip(first) {
            r.state = state.clone();
        }
        self.join(|a, b| a == b && !matches!(a, RangeState::Unread));
        // Adjacent ranges with the same state are now joined, except `Unread` ones, so explicit splits survive.
    }

    /// Sets the state of all ranges that `chunk` is reading.
    pub fn release(&mut self, chunk: ChunkId, state: &RangeState) {
        for r in &mut self.ranges {
            if r.state == RangeState::Reading(chunk) {
                r.state = state.clone();
            }
        }
        self.join(|a, b| a == b && !matches!(a, RangeState::Unread));
    }

    /// How many Done ranges have a watermark.
    #[must_use]
    pub fn watermarks(&self) -> usize {
        self.ranges.iter().filter(|r| matches!(r.state, RangeState::Done(Some(_)))).count()
    }

    /// Removes the watermark of the Done range that contains `key`.
    pub fn spend(&mut self, key: &[u8]) {
        let at = self.index(key);
        if let Some(Range { state: state @ RangeState::Done(Some(_)), .. }) = self.ranges.get_mut(at) {
            *state = RangeState::Done(None);
            self.join(|a, b| a == b && !matches!(a, RangeState::Unread));
        }
    }

    /// Removes the watermarks for which `passed` returns `true`. Returns whether there were any.
    pub fn settle(&mut self, passed: impl Fn(&Watermark) -> bool) -> bool {
        let mut any = false;
        for r in &mut self.ranges {
            if matches!(&r.state, RangeState::Done(Some(hw)) if passed(hw)) {
                r.state = RangeState::Done(None);
                any = true;
            }
        }
        if any {
            self.join(|a, b| a == b && !matches!(a, RangeState::Unread));
        }
        any
    }

    fn join(&mut self, same: impl Fn(&RangeState, &RangeState) -> bool) {
        let mut from = 0_usize;
        let mut to = 0_usize;
        // `dedup_by` passes the later range first. The earlier range is kept and extended to the later one's bound.
        self.ranges.dedup_by(|later, earlier| {
            let join = same(&earlier.state, &later.state);
            from = from.saturating_add(1);
            if join {
                earlier.hi = later.hi.take();
            } else {
                to = to.saturating_add(1);
            }
            self.heads.copy_within(from..=from, to);
            join
        });
        self.heads.truncate(self.ranges.len());
        self.spread = Spread::of(&self.heads);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn k(n: u8) -> Key {
        vec![n].into()
    }

    fn range(lo: Option<u8>, hi: Option<u8>) -> KeyRange {
        KeyRange { lo: lo.map(k), hi: hi.map(k) }
    }

    #[test]
    fn bounds_are_exclusive_below_and_inclusive_above() {
        let mut set = RangeSet::whole(RangeState::Unread);
        set.assign(&range(Some(10), Some(20)), RangeState::Done(None));
        for (key, done) in [(10, false), (11, true), (20, true), (21, false)] {
            assert_eq!(matches!(set.state(&[key]), RangeState::Done(_)), done, "{key}");
        }
        assert_eq!(set.len(), 3);
        assert_eq!(set.done(), [range(Some(10), Some(20))]);
    }

    /// Covers lengths around eight bytes, zero bytes that look like padding, and fully or partly shared prefixes.
    #[test]
    fn look_ups_agree_with_the_order_of_the_keys() {
        let mut keys: Vec<Key> = vec![Vec::new().into()];
        for first in [0, 1, 0xff] {
            for length in [1, 7, 8, 9, 16] {
                for last in [0, 1, 0xff] {
                    keys.push([vec![first; length], vec![last]].concat().into());
                }
            }
        }
        keys.sort_unstable();
        keys.dedup();
        for (from, step) in [(0, 2), (2, 3), (keys.len() / 2, 1), (keys.len() - 4, 1)] {
            let mut set = RangeSet::whole(RangeState::Unread);
            let mut bounds: Vec<&Key> = keys.iter().skip(from).step_by(step).collect();
            // Insert the bounds in neither ascending nor descending order.
            bounds.sort_by_key(|key| (key.len() % 3, key.first().copied()));
            for (bound, cut) in bounds.iter().zip(1..) {
                set.cut(bound);
                for key in &keys {
                    let below = bounds.iter().take(cut).filter(|bound| **bound < key).count();
                    assert_eq!(set.index(key), below, "{key:?} among {cut} bounds of {from}, {step}");
                }
            }
            // Joining adjacent ranges removes bounds.
            set.assign(&KeyRange { lo: None, hi: bounds.first().map(|b| (*b).clone()) }, RangeState::Done(None));
            for key in &keys {
                assert_eq!(matches!(set.state(key), RangeState::Done(_)), *key <= *bounds[0], "{key:?}");
            }
        }
    }

    #[test]
    fn done_neighbours_join_and_a_live_table_is_one_range() {
        let mut set = RangeSet::whole(RangeState::Unread);
        for (lo, hi) in [(Some(5), Some(9)), (None, Some(5)), (Some(9), None)] {
            set.assign(&range(lo, hi), RangeState::Done(None));
        }
        assert_eq!(set.len(), 1);
        assert!(set.is_live());
    }

    #[test]
    fn split_point_persists_without_changing_states() {
        let mut set = RangeSet::whole(RangeState::Unread);
        set.cut(&k(7));
        set.cut(&k(7));
        for (lo, hi, is) in [(None, Some(7), true), (Some(7), None, true), (None, None, false), (Some(6), None, false)]
        {
            assert_eq!(set.is_one(&range(lo, hi), &RangeState::Unread), is, "{lo:?} {hi:?}");
        }
        assert!(!set.is_one(&range(None, Some(7)), &RangeState::Done(None)));
        assert_eq!(set.matching(|s| *s == RangeState::Unread), [range(None, Some(7)), range(Some(7), None)]);
        set.assign(&range(None, Some(7)), RangeState::Reading(ChunkId(1)));
        set.release(ChunkId(1), &RangeState::Unread);
        assert_eq!(set.len(), 2);
    }

    #[test]
    fn each_range_drops_changes_up_to_its_own_watermark() {
        let at = |n: u64| Position::new("binlog.000001", n);
        let wide = |n: u32| -> Key { n.to_be_bytes().into() };
        let mut set = RangeSet::whole(RangeState::Unread);
        for (lo, hi, hw) in [(None, 999, 150), (Some(999), 1999, 280), (Some(1999), 3000, 350)] {
            set.assign(
                &KeyRange { lo: lo.map(wide), hi: Some(wide(hi)) },
                RangeState::Done(Some(Watermark::Position(at(hw)))),
            );
        }
        for (pos, pk, emit) in [(155, 500u32, true), (160, 1500, false), (290, 1500, true)] {
            let RangeState::Done(Some(hw)) = set.state(&wide(pk)) else { panic!("not done") };
            assert_eq!(!hw.covers(&at(pos), None), emit, "event {pos} of key {pk}");
        }
    }
}
