//! The list of a batch's lines, stored in blocks so that it grows without copying.

use super::Line;

/// Lines of a block. The first block grows by copying, which is costly for thousands of batches if blocks are large.
const BLOCK: usize = 128;

/// The lines of a batch in the order in which they came. They lie in blocks, so that a long list grows without being copied.
#[derive(Debug, Default)]
pub(super) struct LineList {
    /// All but the last have [`BLOCK`] lines.
    blocks: Vec<Vec<Line>>,
}

impl LineList {
    pub(super) fn push(&mut self, line: Line) {
        match self.blocks.last_mut() {
            Some(last) if last.len() < last.capacity().min(BLOCK) => last.push(line),
            _ => self.room_for(1).into_iter().for_each(|last| last.push(line)),
        }
    }

    pub(super) fn extend(&mut self, lines: Vec<Line>) {
        if self.blocks.is_empty() && (1..=BLOCK).contains(&lines.len()) && lines.capacity() <= BLOCK {
            self.blocks = vec![lines];
            return;
        }
        let mut rest = &*lines;
        while !rest.is_empty() {
            let Some(block) = self.room_for(rest.len()) else { return };
            let fitting;
            (fitting, rest) = rest.split_at(rest.len().min(BLOCK.saturating_sub(block.len())));
            block.extend_from_slice(fitting);
        }
    }

    /// The last block, with room for as many of `more` lines as belong into it.
    fn room_for(&mut self, more: usize) -> Option<&mut Vec<Line>> {
        if self.blocks.last().is_none_or(|last| last.len() >= BLOCK) {
            // Of thousands of batches most have a few rows.
            self.blocks.push(Vec::with_capacity(if self.blocks.is_empty() { 0 } else { BLOCK }));
        }
        let last = self.blocks.last_mut()?;
        let wanted = last.len().saturating_add(more).min(BLOCK);
        if wanted > last.capacity() {
            last.reserve_exact(wanted.next_power_of_two().saturating_sub(last.len()));
        }
        Some(last)
    }

    pub(super) fn len(&self) -> usize {
        let whole = self.blocks.len().saturating_sub(1).saturating_mul(BLOCK);
        self.blocks.last().map_or(0, |last| whole.saturating_add(last.len()))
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

    /// Lines that there is room for.
    pub(super) fn capacity(&self) -> usize {
        if let [only] = &*self.blocks { only.capacity() } else { self.blocks.len().saturating_mul(BLOCK) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_found_where_they_were_put() {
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
            list.push(line(i64::try_from(n).unwrap()));
            assert_eq!(list.len(), n + 1);
            let seq = |line: Option<&Line>| line.and_then(|line| usize::try_from(line.seq).ok());
            assert_eq!((seq(list.last()), seq(list.get(n)), seq(list.get(n + 1))), (Some(n), Some(n), None));
        }
        assert!(list.iter().map(|line| line.seq).eq(0..i64::try_from(list.len()).unwrap()));
        list.get_mut(BLOCK).unwrap().live = false;
        assert_eq!(list.iter().position(|line| !line.live), Some(BLOCK));
        assert_eq!(list.capacity(), 3 * BLOCK);

        for size in [1, 35, BLOCK, BLOCK + 1, 3 * BLOCK] {
            let mut list = LineList::default();
            for first in (0..7 * size).step_by(size) {
                list.extend((first..first + size).map(|n| line(i64::try_from(n).unwrap())).collect());
                assert_eq!(list.capacity(), list.blocks.iter().map(Vec::capacity).sum::<usize>());
            }
            assert!(
                (0..7 * size).all(|n| usize::try_from(list.get(n).unwrap().seq) == Ok(n)) && list.len() == 7 * size
            );
        }
    }
}
