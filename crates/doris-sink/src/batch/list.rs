//! The list of a batch's lines, stored in blocks so that it grows without copying.

use super::Line;

/// Lines of a block.
const BLOCK: usize = 4096;

/// The lines of a batch in the order in which they came. They lie in blocks, so that a long list grows without being copied.
#[derive(Debug, Default)]
pub(super) struct LineList {
    /// All but the last have [`BLOCK`] lines.
    blocks: Vec<Vec<Line>>,
}

impl LineList {
    pub(super) fn push(&mut self, line: Line) {
        match self.blocks.last_mut() {
            Some(last) if last.len() < BLOCK => last.push(line),
            // Of thousands of batches most have a few rows.
            None => self.blocks.push(vec![line]),
            Some(_) => {
                let mut next = Vec::with_capacity(BLOCK);
                next.push(line);
                self.blocks.push(next);
            }
        }
    }

    pub(super) fn extend(&mut self, mut lines: &[Line]) {
        if self.blocks.is_empty() && !lines.is_empty() {
            self.blocks.push(Vec::with_capacity(lines.len().next_power_of_two().min(BLOCK)));
        }
        while let Some((first, rest)) = lines.split_first() {
            self.push(*first);
            let Some(last) = self.blocks.last_mut() else { return };
            let (fitting, rest) = rest.split_at(rest.len().min(BLOCK.saturating_sub(last.len())));
            last.extend_from_slice(fitting);
            lines = rest;
        }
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
        self.blocks.iter().fold(0, |sum, block| sum.saturating_add(block.capacity()))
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
    }
}
