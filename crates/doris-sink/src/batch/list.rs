//! The list of a batch's lines, stored in blocks so that it grows without copying.

use core::ops::Range;

use super::Line;

/// The number of lines per block. The first block grows by reallocation, so large blocks would be costly with thousands
/// of batches.
const BLOCK: usize = 128;
/// A list of at least this many lines becomes a block of its own instead of being copied.
const MIN_MOVED: usize = 16;

/// The lines of a batch in insertion order. They are stored in blocks, so a long list grows without copying.
///
/// Each block occupies [`BLOCK`] indexes, even if it has fewer lines.
#[derive(Debug, Default)]
pub(super) struct LineList {
    blocks: Vec<Vec<Line>>,
    len: usize,
    capacity: usize,
}

impl LineList {
    /// Returns the line's index.
    pub(super) fn push(&mut self, line: Line) -> usize {
        let at = self.end();
        match self.blocks.last_mut() {
            Some(last) if last.len() < last.capacity().min(BLOCK) => last.push(line),
            _ => self.room_for(1).into_iter().for_each(|last| last.push(line)),
        }
        self.len = self.len.saturating_add(1);
        at
    }

    /// Returns the indexes of the lines.
    pub(super) fn extend(&mut self, lines: Vec<Line>) -> Range<usize> {
        self.len = self.len.saturating_add(lines.len());
        let least = if self.blocks.is_empty() { 1 } else { MIN_MOVED };
        if lines.len() >= least && lines.capacity() <= BLOCK {
            let first = self.blocks.len().saturating_mul(BLOCK);
            self.capacity = self.capacity.saturating_add(lines.capacity());
            self.blocks.push(lines);
            return first..self.end();
        }
        let first = self.end();
        let mut rest = &*lines;
        while !rest.is_empty() {
            let Some(block) = self.room_for(rest.len()) else { break };
            let fitting;
            (fitting, rest) = rest.split_at(rest.len().min(BLOCK.saturating_sub(block.len())));
            block.extend_from_slice(fitting);
        }
        first..self.end()
    }

    /// Returns the last block, after reserving capacity for `more` lines or until the block is full.
    fn room_for(&mut self, more: usize) -> Option<&mut Vec<Line>> {
        let is_first = self.blocks.is_empty();
        let is_full = self.blocks.last().is_some_and(|last| last.len() >= BLOCK);
        if is_first || is_full {
            self.blocks.push(Vec::new());
        }
        let last = self.blocks.last_mut()?;
        // Start small: there may be thousands of batches with only a few rows each.
        let wanted = if is_full { BLOCK } else { last.len().saturating_add(more).min(BLOCK) };
        let before = last.capacity();
        if wanted > before {
            last.reserve_exact(wanted.next_power_of_two().saturating_sub(last.len()));
            self.capacity = self.capacity.saturating_sub(before).saturating_add(last.capacity());
        }
        Some(last)
    }

    /// The index after the last line.
    fn end(&self) -> usize {
        let before = self.blocks.len().saturating_sub(1).saturating_mul(BLOCK);
        self.blocks.last().map_or(0, |last| before.saturating_add(last.len()))
    }

    pub(super) const fn len(&self) -> usize {
        self.len
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    #[inline]
    pub(super) fn get(&self, at: usize) -> Option<&Line> {
        self.blocks.get(at / BLOCK)?.get(at % BLOCK)
    }

    pub(super) fn get_mut(&mut self, at: usize) -> Option<&mut Line> {
        self.blocks.get_mut(at / BLOCK)?.get_mut(at % BLOCK)
    }

    pub(super) fn last(&self) -> Option<&Line> {
        self.blocks.last()?.last()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Line> + Clone {
        self.blocks.iter().flatten()
    }

    /// Each line with its index.
    pub(super) fn indexed(&self) -> impl Iterator<Item = (usize, &Line)> {
        (0..).step_by(BLOCK).zip(&self.blocks).flat_map(|(first, block)| (first..).zip(block))
    }

    /// The allocated capacity, in lines.
    pub(super) const fn capacity(&self) -> usize {
        self.capacity
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returned_indexes_locate_their_lines() {
        let line = |seq| Line {
            start: 0,
            end: 0,
            key_start: 0,
            key_end: 0,
            seq,
            page: 0,
            shape: 0,
            hash: 0,
            live: true,
            deleted: false,
        };
        let mut list = LineList::default();
        assert!(list.is_empty() && list.last().is_none());
        for n in 0..3 * BLOCK {
            assert_eq!(list.push(line(i64::try_from(n).unwrap())), n);
            assert_eq!(list.len(), n + 1);
            let seq = |line: Option<&Line>| line.and_then(|line| usize::try_from(line.seq).ok());
            assert_eq!((seq(list.last()), seq(list.get(n)), seq(list.get(n + 1))), (Some(n), Some(n), None));
        }
        assert!(list.iter().map(|line| line.seq).eq(0..i64::try_from(list.len()).unwrap()));
        list.get_mut(BLOCK).unwrap().live = false;
        assert_eq!(list.iter().position(|line| !line.live), Some(BLOCK));
        assert_eq!(list.capacity(), 3 * BLOCK);

        let sizes = [0, 1, MIN_MOVED - 1, MIN_MOVED, 35, BLOCK, BLOCK + 1, 3 * BLOCK];
        for pair in sizes.into_iter().flat_map(|first| sizes.map(|second| [first, second])) {
            let mut list = LineList::default();
            let mut indexes = Vec::new();
            for size in pair.repeat(3) {
                let numbers = indexes.len()..indexes.len() + size;
                indexes.extend(list.extend(numbers.map(|n| line(i64::try_from(n).unwrap())).collect()));
                if size % 2 == 1 {
                    indexes.push(list.push(line(i64::try_from(indexes.len()).unwrap())));
                }
                assert_eq!(list.capacity(), list.blocks.iter().map(Vec::capacity).sum::<usize>());
            }
            let all = 0..i64::try_from(list.len()).unwrap();
            assert!(indexes.iter().map(|at| list.get(*at).unwrap().seq).eq(all.clone()), "{pair:?}");
            assert!(list.iter().map(|line| line.seq).eq(all) && list.is_empty() == indexes.is_empty(), "{pair:?}");
        }
    }
}
