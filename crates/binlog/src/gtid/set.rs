use core::fmt;
use core::ops::{Deref, DerefMut};
use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Gtid, Intervals, Tsid};

/// A set of GTIDs, stored as intervals for each TSID.
///
/// The set is exact and preserves gaps. No operation takes quadratic time, regardless of insertion order.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct GtidSet {
    sids: Sids,
}

/// No TSID maps to an empty `Intervals`. Clones of a set share the intervals that neither has changed.
type Map = BTreeMap<Tsid, Arc<Intervals>>;

/// A copy-on-write map, so that cloning a set allocates nothing. `None` is an empty map.
#[derive(Clone, Default)]
struct Sids(Option<Arc<Map>>);

impl Deref for Sids {
    type Target = Map;

    fn deref(&self) -> &Map {
        static EMPTY: Map = Map::new();
        self.0.as_deref().unwrap_or(&EMPTY)
    }
}

impl DerefMut for Sids {
    fn deref_mut(&mut self) -> &mut Map {
        Arc::make_mut(self.0.get_or_insert_with(Arc::default))
    }
}

impl PartialEq for Sids {
    fn eq(&self, other: &Self) -> bool {
        core::ptr::eq::<Map>(&raw const **self, &raw const **other) || **self == **other
    }
}

impl Eq for Sids {}

impl fmt::Debug for Sids {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

impl GtidSet {
    /// The empty set.
    #[must_use]
    pub const fn new() -> Self {
        Self { sids: Sids(None) }
    }

    /// Whether nothing is in the set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.sids.is_empty()
    }

    /// How many transactions are in the set.
    #[must_use]
    pub fn count(&self) -> u128 {
        self.sids.values().map(|list| u128::from(list.count())).fold(0, u128::saturating_add)
    }

    /// The intervals `[start, end)` in order of TSID and number.
    pub fn iter(&self) -> impl Iterator<Item = (Tsid, u64, u64)> + '_ {
        self.sids.iter().flat_map(|(tsid, list)| list.iter().map(move |(start, end)| (*tsid, start, end)))
    }

    /// The TSIDs with their intervals, in order.
    pub fn tsids(&self) -> impl ExactSizeIterator<Item = (&Tsid, &Intervals)> + '_ {
        self.sids.iter().map(|(tsid, list)| (tsid, &**list))
    }

    /// Adds one transaction and returns whether it was new. Invalid transaction numbers (0, and 2^63 - 1 or higher) are
    /// ignored.
    pub fn insert(&mut self, gtid: Gtid) -> bool {
        self.insert_interval(gtid.tsid, gtid.gno, gtid.gno.saturating_add(1))
    }

    /// Adds `[start, end)` for one TSID, ignoring invalid transaction numbers. Returns whether the set changed.
    pub fn insert_interval(&mut self, tsid: Tsid, start: u64, end: u64) -> bool {
        if let Some(list) = self.sids.get_mut(&tsid) {
            return Arc::make_mut(list).insert(start, end);
        }
        let mut list = Intervals::default();
        let new = list.insert(start, end);
        if new {
            self.sids.insert(tsid, Arc::new(list));
        }
        new
    }

    /// Whether the transaction is in the set.
    #[must_use]
    pub fn contains(&self, gtid: &Gtid) -> bool {
        self.sids.get(&gtid.tsid).is_some_and(|list| list.contains(gtid.gno))
    }

    /// Whether every transaction of `other` is in this set.
    #[must_use]
    pub fn is_superset(&self, other: &Self) -> bool {
        other.sids.iter().all(|(tsid, theirs)| {
            self.sids.get(tsid).is_some_and(|ours| {
                Arc::ptr_eq(ours, theirs) || theirs.iter().all(|(start, end)| ours.covers(start, end))
            })
        })
    }

    /// Whether every transaction of this set is in `other`.
    #[must_use]
    pub fn is_subset(&self, other: &Self) -> bool {
        other.is_superset(self)
    }

    /// Adds everything in `other`.
    pub fn union(&mut self, other: &Self) {
        for (tsid, theirs) in other.sids.iter() {
            let ours = self.sids.entry(*tsid).or_insert_with(|| Arc::clone(theirs));
            if ours != theirs {
                let ours = Arc::make_mut(ours);
                for (start, end) in theirs.iter() {
                    ours.insert(start, end);
                }
            }
        }
    }

    /// Removes all transactions that are in `other`.
    pub fn subtract(&mut self, other: &Self) {
        for (tsid, theirs) in other.sids.iter() {
            if let Some(list) = self.sids.get_mut(tsid) {
                let same = list == theirs;
                if !same {
                    let list = Arc::make_mut(list);
                    theirs.iter().for_each(|(start, end)| list.remove(start, end));
                }
                if same || list.is_empty() {
                    self.sids.remove(tsid);
                }
            }
        }
    }

    /// Keeps only what is in `other` too.
    pub fn intersect(&mut self, other: &Self) {
        self.sids.retain(|tsid, list| {
            *list = other.sids.get(tsid).map(|theirs| Arc::new(list.intersection(theirs))).unwrap_or_default();
            !list.is_empty()
        });
    }
}

impl Extend<Gtid> for GtidSet {
    fn extend<T: IntoIterator<Item = Gtid>>(&mut self, iter: T) {
        for gtid in iter {
            self.insert(gtid);
        }
    }
}

impl FromIterator<Gtid> for GtidSet {
    fn from_iter<T: IntoIterator<Item = Gtid>>(iter: T) -> Self {
        let mut set = Self::new();
        set.extend(iter);
        set
    }
}

#[cfg(test)]
#[allow(clippy::arithmetic_side_effects, reason = "an overflow in a test is a failure")]
mod tests {
    use super::super::{GNO_END, Tag, Uuid};
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    const U: &str = "3e11fa47-71ca-11e1-9e33-c80aa9429562";

    fn set(intervals: &str) -> GtidSet {
        if intervals.is_empty() { GtidSet::new() } else { format!("{U}:{intervals}").parse().unwrap() }
    }

    fn gtid(gno: u64) -> Gtid {
        format!("{U}:{gno}").parse().unwrap()
    }

    #[test]
    fn inserts_merge_only_adjacent_or_overlapping_intervals() {
        for (before, gno, after, new) in [
            ("", 5, "5", true),
            ("1-4", 5, "1-5", true),
            ("1-4", 6, "1-4:6", true),
            ("1-4:6-9", 5, "1-9", true),
            ("3-4", 2, "2-4", true),
            ("3-4", 1, "1:3-4", true),
            ("1-4:8-9", 6, "1-4:6:8-9", true),
            ("1-4:8-9", 7, "1-4:7-9", true),
            ("1-4:8-9", 5, "1-5:8-9", true),
            ("1-4:8-9", 3, "1-4:8-9", false),
            ("1-4:8-9", 9, "1-4:8-9", false),
        ] {
            let mut s = set(before);
            assert_eq!(s.insert(gtid(gno)), new, "{before} + {gno}");
            assert_eq!(s, set(after), "{before} + {gno}");
        }
    }

    #[test]
    fn out_of_range_transaction_numbers_are_ignored() {
        let mut s = GtidSet::new();
        for gno in [0, GNO_END, u64::MAX] {
            assert!(!s.insert(Gtid { gno, ..gtid(1) }));
        }
        assert!(s.is_empty() && !s.insert_interval(gtid(1).tsid, 7, 7));
        assert!(s.insert_interval(gtid(1).tsid, 0, u64::MAX));
        assert_eq!(s, set("1-9223372036854775806"));
        assert_eq!(GtidSet::decode(&s.encode()).unwrap(), s);
    }

    #[test]
    fn a_copy_does_not_change_with_its_original() {
        let mut original = set("1-5");
        let copy = original.clone();
        assert!(original.insert(gtid(6)) && original != copy);
        original.subtract(&set("1-6"));
        assert_eq!((original, copy), (GtidSet::new(), set("1-5")));
    }

    /// Bug: 91
    #[test]
    fn a_gap_is_not_contained() {
        assert!(!set("1-5:7").is_superset(&set("6")));
        assert!(set("1-5:7").is_superset(&set("2-3:7")));
        assert!(!set("1-5:7").is_superset(&set("5-7")));
        assert!(set("1").is_superset(&GtidSet::new()));
        assert!(!GtidSet::new().is_superset(&set("1")));
    }

    /// The reference model: individual transaction numbers of nine TSIDs.
    type Model = BTreeSet<(Tsid, u64)>;

    fn tsid(which: usize) -> Tsid {
        let uuid = Uuid([[1; 16], [0x7f; 16], [0xfe; 16]][which / 3]);
        Tsid { uuid, tag: Tag::new([&b""[..], b"a", b"_b2"][which % 3]).unwrap() }
    }

    fn part() -> impl Strategy<Value = (Tsid, u64, u64)> {
        (0usize..9, 1u64..40, 0u64..6).prop_map(|(which, start, len)| (tsid(which), start, start + len))
    }

    fn parts() -> impl Strategy<Value = Vec<(Tsid, u64, u64)>> {
        proptest::collection::vec(part(), 0..40)
    }

    fn numbers(parts: &[(Tsid, u64, u64)]) -> Model {
        parts.iter().flat_map(|&(tsid, start, end)| (start..end).map(move |gno| (tsid, gno))).collect()
    }

    fn of(parts: &[(Tsid, u64, u64)]) -> GtidSet {
        let mut set = GtidSet::new();
        parts.iter().for_each(|&(tsid, start, end)| {
            set.insert_interval(tsid, start, end);
        });
        set
    }

    fn one_by_one(model: &Model) -> GtidSet {
        model.iter().rev().map(|&(tsid, gno)| Gtid { tsid, gno }).collect()
    }

    /// Checks that the set equals the model, is normalized, and round-trips through both encodings.
    fn check(set: &GtidSet, model: &Model) -> Result<(), TestCaseError> {
        prop_assert_eq!(&numbers(&set.iter().collect::<Vec<_>>()), model);
        prop_assert_eq!(set, &one_by_one(model));
        prop_assert_eq!(set.count(), model.len() as u128);
        prop_assert_eq!(set.is_empty(), model.is_empty());
        prop_assert_eq!(&set.to_string().parse::<GtidSet>().unwrap(), set);
        prop_assert_eq!(&format!("{set:#}").parse::<GtidSet>().unwrap(), set);
        prop_assert_eq!(&GtidSet::decode(&set.encode()).unwrap(), set);
        Ok(())
    }

    proptest! {
        /// Conformance: E4
        /// Bug: 91
        #[test]
        fn agrees_with_a_set_of_numbers(a in parts(), b in parts()) {
            let sa = of(&a);
            let sb = of(&b);
            let ma = numbers(&a);
            let mb = numbers(&b);
            check(&sa, &ma)?;
            let mut union = sa.clone();
            union.union(&sb);
            check(&union, &(&ma | &mb))?;
            let mut difference = sa.clone();
            difference.subtract(&sb);
            check(&difference, &(&ma - &mb))?;
            let mut both = sa.clone();
            both.intersect(&sb);
            check(&both, &(&ma & &mb))?;
            prop_assert_eq!(sa.is_superset(&sb), ma.is_superset(&mb));
            prop_assert_eq!(sa.is_subset(&sb), ma.is_subset(&mb));
            prop_assert!(both.is_subset(&sa) && both.is_subset(&sb) && sa.is_subset(&union));
            prop_assert_eq!(sa == sb, ma == mb);
            for which in 0..9 {
                for gno in 0..48 {
                    let gtid = Gtid { tsid: tsid(which), gno };
                    prop_assert_eq!(sa.contains(&gtid), ma.contains(&(gtid.tsid, gno)));
                }
            }
        }
    }
}
