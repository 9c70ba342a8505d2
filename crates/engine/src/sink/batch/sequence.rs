//! Assigns sequence numbers to rows.

use core::ops::Range;

use crate::checkpoint::BLOCK_BITS;
use crate::error::RunError;
use crate::topology::NextNumbers;

/// Bits of a sequence number below the era.
const SEQUENCE_BITS: u32 = 44;

/// Half of an era's numbers.
const HALF: i64 = 1 << (SEQUENCE_BITS - 1);

/// Generates strictly increasing numbers: `era << 44 | n`. Changes use the lower half of an era's range. Full scan rows use the upper half
/// of the previous era's range, which is above all rows of earlier eras and below every change of this one.
#[derive(Debug)]
pub(crate) struct Sequence {
    era: u32,
    n: i64,
    /// The counter for full scan rows.
    below: i64,
}

impl Sequence {
    pub(crate) const fn new(era: u32) -> Self {
        Self { era, n: 0, below: 0 }
    }

    /// The next number. When an era's numbers are used up the run begins again with the next era.
    pub(crate) fn next(&mut self) -> Result<i64, RunError> {
        self.n = self.n.saturating_add(1);
        self.number(self.n)
    }

    /// Reserves `count` numbers for full scan rows and returns the first. They are below all numbers from [`next`](Self::next).
    pub(crate) fn next_for_scan(&mut self, count: u32) -> Result<i64, RunError> {
        let first = self.number(self.below.saturating_add(1))?;
        self.below = self.below.saturating_add(i64::from(count));
        self.number(self.below).map(|_| first.saturating_sub(HALF))
    }

    /// Reserves `count` consecutive sequence numbers and returns the first.
    pub(crate) fn next_of(&mut self, count: u32) -> Result<i64, RunError> {
        let first = self.number(self.n.saturating_add(1))?;
        self.n = self.n.saturating_add(i64::from(count));
        self.number(self.n).map(|_| first)
    }

    /// Reserves a whole block, which is above all earlier numbers and below all later ones.
    pub(crate) fn next_block(&mut self) -> Result<Range<i64>, RunError> {
        let size = 1 << BLOCK_BITS;
        let first = (self.n >> BLOCK_BITS).saturating_add(1).saturating_mul(size);
        self.n = first.saturating_add(size);
        Ok(self.number(first)?..self.number(self.n)?)
    }

    /// The next numbers for full scan rows and for changes.
    pub(crate) fn upcoming(&self) -> NextNumbers {
        let first = (i64::from(self.era) << SEQUENCE_BITS).saturating_add(1);
        NextNumbers {
            scan_row: first.saturating_add(self.below).saturating_sub(HALF),
            change: first.saturating_add(self.n),
        }
    }

    /// The inclusive ranges of numbers issued since [`upcoming`](Self::upcoming) returned `earlier`.
    pub(crate) fn given_since(&self, earlier: NextNumbers) -> Vec<(i64, i64)> {
        let NextNumbers { scan_row: row, change } = earlier;
        let NextNumbers { scan_row: next_row, change: next_change } = self.upcoming();
        let [then, now] = [change, next_change].map(|number| staged_range(number).0);
        let ranges = [(row, next_row.min(then)), (change, next_row), (change.max(now), next_change)];
        ranges
            .into_iter()
            .filter(|(first, end)| first < end)
            .map(|(first, end)| (first, end.saturating_sub(1)))
            .collect()
    }

    fn number(&self, n: i64) -> Result<i64, RunError> {
        if n >= HALF {
            return Err(RunError::retryable(
                "the current range of sequence numbers is exhausted; continuing with a new range",
            ));
        }
        Ok((i64::from(self.era) << SEQUENCE_BITS) | n)
    }
}

/// The lowest era whose numbers are all above `seq`.
pub(crate) fn era_above(seq: i64) -> u32 {
    u32::try_from(seq >> SEQUENCE_BITS).unwrap_or(u32::MAX).saturating_add(1)
}

/// Returns the range of sequence numbers that are published no later than the staged row `seq`. Full table scan rows
/// and changes use separate ranges.
pub(crate) const fn staged_range(seq: i64) -> (i64, i64) {
    (seq & !(HALF - 1), seq)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn given_since_covers_exactly_the_numbers_issued() {
        let take = |sequence: &mut Sequence| [sequence.next_for_scan(1).unwrap(), sequence.next().unwrap()];
        let mut first = Sequence::new(3);
        let mut second = Sequence::new(5);
        let before = take(&mut first);
        let mark = first.upcoming();
        let mut since = Vec::new();
        for sequence in [&mut first, &mut second] {
            since.extend(take(sequence));
            let ranges = sequence.given_since(mark);
            let has = |n: &i64| ranges.iter().any(|(first, last)| (first..=last).contains(&n));
            assert!(since.iter().all(has) && !before.iter().chain(&take(sequence)).any(has), "{ranges:?}");
        }
    }

    #[test]
    fn sequence_numbers_of_a_later_era_are_greater() {
        let mut old = Sequence::new(3);
        let mut new = Sequence::new(4);
        let last = (0..1000).map(|_| old.next().unwrap()).last().unwrap();
        let first = new.next().unwrap();
        assert!(last < first);
        assert_eq!(era_above(last), 4);
        assert_eq!(era_above(first), 5);
        assert_eq!(era_above(0), 1);
    }

    #[test]
    fn full_scan_rows_sort_between_earlier_eras_and_current_changes() {
        let mut old = Sequence { era: 3, n: HALF - 2, below: 0 };
        let mut new = Sequence::new(4);
        let last = old.next().unwrap();
        let change = new.next().unwrap();
        let rows = [new.next_for_scan(1).unwrap(), new.next_for_scan(1).unwrap()];
        assert!(last < rows[0] && rows[0] < rows[1] && rows[1] < change, "{last} {rows:?} {change}");
        assert!(
            (last..rows[0]).contains(&staged_range(rows[1]).0) && (rows[1]..change).contains(&staged_range(change).0)
        );
    }

    #[test]
    fn a_block_lies_between_earlier_and_later_changes() {
        let mut sequence = Sequence::new(4);
        let earlier = sequence.next().unwrap();
        let block = sequence.next_block().unwrap();
        let later = sequence.next().unwrap();

        let first = earlier >> BLOCK_BITS;
        let blocks = [earlier, block.start, block.end - 1, later].map(|number| (number >> BLOCK_BITS) - first);
        assert_eq!(blocks, [0, 1, 1, 2]);
        assert!((0..1 << 9).any(|_| sequence.next_block().is_err()));
    }

    #[test]
    fn an_era_ends_instead_of_running_into_the_next() {
        let mut s = Sequence { era: 1, n: HALF - 2, below: HALF - 2 };
        assert_eq!(s.next().unwrap(), (1 << 44) + HALF - 1);
        assert_eq!(s.next_for_scan(1).unwrap(), (1 << 44) - 1);
        assert!(s.next().is_err() && s.next_for_scan(1).is_err());
    }
}
