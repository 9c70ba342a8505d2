//! Detects that a state directory is an old copy, or that another copy of it was used since. This module does no I/O.
//!
//! Every start writes an ownership mark, the [`Mark`], to Doris, where all copies of the state can see it. A start
//! replaces the mark that it read with one that has a higher era. Only one start can succeed in this, so eras are
//! unique across copies. Within a known era, sequence numbers reveal the rows written from another copy, because the
//! state stores each target's highest checkpointed sequence number.

use core::fmt;
use core::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The number of low bits in a sequence number. The era is stored above them.
pub(crate) const SEQUENCE_BITS: u32 = 44;

/// Half the number of sequence numbers in an era. An era's upper half is reserved for the next era, which uses it for
/// rows that must sort before its own binlog changes.
const HALF: i64 = 1 << (SEQUENCE_BITS - 1);

/// Returns the lowest sequence number that the run of `era` can assign.
#[must_use]
pub(crate) const fn first_number(era: u32) -> i64 {
    // Subtracting first avoids an overflow for the era after the last one.
    ((era as i64).saturating_sub(1) << SEQUENCE_BITS).saturating_add(HALF)
}

/// Returns the era of the run that assigned a sequence number.
#[must_use]
pub(crate) fn era_of(number: i64) -> u32 {
    u32::try_from(number.saturating_add(HALF) >> SEQUENCE_BITS).unwrap_or(0)
}

/// A block of sequence numbers has this many bits. A full table scan can reserve one, and use it out of turn.
pub(crate) const BLOCK_BITS: u32 = 34;

/// An ownership mark that identifies one start. It is stored in Doris as a column name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(clippy::exhaustive_structs, reason = "made by starts")]
pub struct Mark {
    /// The era of the startup that wrote this ownership mark.
    pub era: u32,
    /// Random bits that make the mark unique.
    pub bits: u64,
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "era_{:05x}_{:016x}", self.era, self.bits)
    }
}

/// The error returned when a text is not a valid [`Mark`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid start marker")]
#[non_exhaustive]
pub struct NoMark;

impl FromStr for Mark {
    type Err = NoMark;

    fn from_str(text: &str) -> Result<Self, NoMark> {
        let parts = text.strip_prefix("era_").and_then(|rest| rest.split_once('_'));
        let (era, bits) = parts.filter(|(era, bits)| (era.len(), bits.len()) == (5, 16)).ok_or(NoMark)?;
        let era = u32::from_str_radix(era, 16).map_err(|_| NoMark)?;
        Ok(Self { era, bits: u64::from_str_radix(bits, 16).map_err(|_| NoMark)? })
    }
}

impl Serialize for Mark {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Mark {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        String::deserialize(from)?.parse().map_err(de::Error::custom)
    }
}

/// How an ownership mark found in Doris relates to this state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(clippy::exhaustive_enums, reason = "each has its consequence")]
pub enum Standing {
    /// The ownership mark is older than this state: Doris was restored from a backup.
    Beyond,
    /// A process that used this state wrote the ownership mark.
    Current,
    /// A process has since started from another copy of the state.
    Behind,
}

/// The maximum number of ownership marks that are remembered from startups that failed their checks.
const TRIES: usize = 32;

/// The eras and ownership marks that processes using this state have taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Eras {
    /// Rows in Doris with a lower sequence number are trusted: this state accounts for them, or an earlier startup has
    /// checked them.
    pub known: i64,
    /// The era of the last start.
    pub begun: u32,
    /// The ownership marks that this state may have written to Doris.
    pub marks: Vec<Mark>,
    /// Whether the last start found that another copy of the state had been used. `accept` clears this.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub behind: bool,
    /// Whether the last run made loads visible before their checkpoint. If so, targets may hold rows that no checkpoint
    /// covers.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub early: bool,
}

impl Eras {
    /// Returns the fencing history for a state whose last start, in `era`, wrote no ownership marks. All
    /// rows up to that era are assumed to be accounted for.
    #[must_use]
    pub const fn without(era: u32) -> Self {
        let known = first_number(era.saturating_add(1));
        Self { known, begun: era, marks: Vec::new(), behind: false, early: false }
    }

    /// Compares `mark`, which was found in a Doris database, with this state.
    #[must_use]
    pub fn standing(&self, mark: &Mark) -> Standing {
        if self.marks.contains(mark) {
            Standing::Current
        } else if mark.era < era_of(self.known) {
            Standing::Beyond
        } else {
            Standing::Behind
        }
    }

    /// Returns an era higher than every era written so far, given the ownership marks (`marks`) and the highest sequence
    /// number (`greatest`) found in Doris.
    #[must_use]
    pub fn next_era<'m>(&self, marks: impl IntoIterator<Item = &'m Mark>, greatest: Option<i64>) -> u32 {
        let seen = marks.into_iter().map(|mark| mark.era).chain(greatest.map(era_of));
        seen.fold(self.begun, u32::max).saturating_add(1)
    }

    /// Records an ownership mark before it is written to Doris.
    pub(crate) fn claim(&mut self, mark: Mark, behind: bool) {
        self.behind |= behind;
        self.begun = mark.era;
        if self.marks.len() >= TRIES {
            // Keep the first ownership mark, which belongs to the last run that passed its startup checks.
            self.marks.remove(1);
        }
        self.marks.push(mark);
    }

    /// Records that the startup checks have passed. `left` lists the earlier ownership marks that remain in Doris
    /// because they could not be replaced.
    pub(crate) fn accept(&mut self, early: bool, left: &[Mark]) {
        self.known = first_number(self.begun);
        let begun = self.begun;
        self.marks.retain(|mark| mark.era == begun || left.contains(mark));
        self.behind = false;
        self.early = early;
    }
}

/// Which rows in a target are covered by this state's checkpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_structs, reason = "both are needed together")]
pub struct Reach {
    /// The highest sequence number that the state accounts for.
    pub number: i64,
    /// Whether a checkpoint has recorded rows for the target. Rows that were loaded without an ownership
    /// mark do not count.
    pub rows: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn mark(era: u32, bits: u64) -> Mark {
        Mark { era, bits }
    }

    #[test]
    fn mark_round_trips_as_a_column_name() {
        let name = mark(0x1f, 0xabc).to_string();
        assert_eq!(name, "era_0001f_0000000000000abc");
        assert_eq!(name.parse(), Ok(mark(0x1f, 0xabc)));
        for other in ["k", "", "era_1f_abc", "era_0001f_0000000000000abg", "era_0001f_0000000000000abc0"] {
            assert_eq!(other.parse::<Mark>(), Err(NoMark), "{other}");
        }
    }

    #[test]
    fn sequence_numbers_map_to_the_era_that_assigned_them() {
        assert!(first_number(0) < 0);
        for era in [0, 1, 7, crate::checkpoint::MAX_ERA] {
            let first = first_number(era);
            assert_eq!((era_of(first), era_of(first_number(era + 1) - 1)), (era, era));
            assert_eq!(era_of((i64::from(era) << SEQUENCE_BITS) | 1), era);
        }
    }

    #[test]
    fn state_copy_is_outdated_once_another_copy_starts() {
        let mut state = Eras::without(4);
        assert_eq!(state.standing(&mark(5, 9)), Standing::Behind, "of a newer version, on a copy");
        let first = mark(state.next_era([], None), 1);
        state.claim(first, false);
        state.accept(false, &[]);
        let copy = state.clone();
        for (mut own, other, bits) in [(state.clone(), &copy, 2), (copy.clone(), &state, 3)] {
            let next = mark(own.next_era([&first], None), bits);
            own.claim(next, true);
            assert!(own.behind);
            assert_eq!((own.standing(&next), own.standing(&first)), (Standing::Current, Standing::Current));
            own.accept(false, &[]);
            assert_eq!((other.standing(&next), own.standing(&first)), (Standing::Behind, Standing::Beyond));
            assert_eq!(other.next_era([&next], None), next.era + 1);
        }
        assert_eq!(state.next_era([], Some((9 << SEQUENCE_BITS) | 5)), 10, "rows tell as well");
    }

    #[test]
    fn rejected_start_does_not_advance_the_known_sequence() {
        let mut state = Eras::without(4);
        let known = state.known;
        for bits in 0..100 {
            let next = mark(state.next_era([], None), bits);
            state.claim(next, false);
            assert_eq!((state.known, state.standing(&next)), (known, Standing::Current));
        }
        assert_eq!(state.marks.len(), TRIES);
        let left = state.marks[9];
        state.accept(true, &[left]);
        assert_eq!((state.known, state.begun, state.early), (first_number(104), 104, true));
        assert_eq!(state.marks, [left, mark(104, 99)]);
    }
}
