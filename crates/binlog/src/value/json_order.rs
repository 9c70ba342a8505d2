//! Tracks the order of a JSON container's members across insertions and removals. Memory use depends on the number of
//! changes, not on the number of members.

use core::ops::Range;

/// Adjacent members with consecutive ids. `index` is the position of the first.
#[derive(Clone)]
struct Run {
    index: usize,
    ids: Range<usize>,
}

/// A sequence of member ids. An original member's id is its original index, and an inserted member gets the next unused
/// id.
#[derive(Clone)]
pub(super) struct Order {
    runs: Vec<Run>,
    len: usize,
    next: usize,
}

impl Order {
    pub(super) fn new(len: usize) -> Self {
        Self { runs: vec![Run { index: 0, ids: 0..len }], len, next: len }
    }

    pub(super) const fn len(&self) -> usize {
        self.len
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = usize> {
        self.runs.iter().flat_map(|run| run.ids.clone())
    }

    /// The number of runs that start at or before `index`.
    fn up_to(&self, index: usize) -> usize {
        self.runs.partition_point(|run| run.index <= index)
    }

    pub(super) fn id_at(&self, index: usize) -> Option<usize> {
        let run = self.runs.get(self.up_to(index).checked_sub(1)?)?;
        run.ids.clone().nth(index.saturating_sub(run.index))
    }

    /// The number of runs that an insertion or removal at `index` shifts.
    pub(super) fn moved_by(&self, index: usize) -> usize {
        self.runs.len().saturating_sub(self.up_to(index))
    }

    /// Splits the run that spans `index`, if any. Returns the number of runs before `index`.
    fn cut(&mut self, index: usize) -> usize {
        let before = self.runs.partition_point(|run| run.index < index);
        if let Some(run) = before.checked_sub(1).and_then(|last| self.runs.get_mut(last)) {
            let rest = run.ids.start.saturating_add(index.saturating_sub(run.index))..run.ids.end;
            if !rest.is_empty() {
                run.ids.end = rest.start;
                self.runs.insert(before, Run { index, ids: rest });
            }
        }
        before
    }

    /// Inserts a member at `index`, which is at most the length. Returns its id.
    pub(super) fn insert(&mut self, index: usize) -> usize {
        let at = self.cut(index);
        let id = self.next;
        self.len = self.len.saturating_add(1);
        self.next = id.saturating_add(1);
        self.runs.iter_mut().skip(at).for_each(|run| run.index = run.index.saturating_add(1));
        self.runs.insert(at, Run { index, ids: id..self.next });
        id
    }

    /// Removes the member at `index`, and returns its id.
    pub(super) fn remove(&mut self, index: usize) -> Option<usize> {
        let id = self.id_at(index)?;
        let at = self.cut(index);
        let end = self.cut(index.saturating_add(1));
        self.runs.drain(at..end);
        self.runs.iter_mut().skip(at).for_each(|run| run.index = run.index.saturating_sub(1));
        self.len = self.len.saturating_sub(1);
        Some(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inserts_and_removals_match_a_vec_model() {
        let mut rng = fastrand::Rng::with_seed(21);
        for len in (0..12).cycle().take(600) {
            let mut order = Order::new(len);
            let mut plain = Vec::from_iter(0..len);
            for _ in 0..30 {
                let index = rng.usize(..=plain.len());
                if rng.bool() {
                    let id = order.insert(index);
                    assert!(id >= len && !plain.contains(&id));
                    plain.insert(index, id);
                } else {
                    assert_eq!(order.remove(index), (index < plain.len()).then(|| plain.remove(index)));
                }
                assert_eq!((order.len(), &order.ids().collect()), (plain.len(), &plain));
                assert!((0..=plain.len()).all(|index| order.id_at(index) == plain.get(index).copied()));
            }
        }
    }
}
