//! Tracks the order of a JSON container's members across insertions and removals. Memory use depends on the number of
//! changes, not on the number of members.

use core::ops::Range;

/// Members that follow each other, and the place of the first.
#[derive(Clone)]
struct Run {
    place: usize,
    numbers: Range<usize>,
}

/// Members by their numbers: those that were there have their old places as numbers, new ones the next.
#[derive(Clone)]
pub(super) struct Order {
    runs: Vec<Run>,
    len: usize,
    next: usize,
}

impl Order {
    pub(super) fn new(len: usize) -> Self {
        Self { runs: vec![Run { place: 0, numbers: 0..len }], len, next: len }
    }

    pub(super) const fn len(&self) -> usize {
        self.len
    }

    pub(super) fn numbers(&self) -> impl Iterator<Item = usize> {
        self.runs.iter().flat_map(|run| run.numbers.clone())
    }

    /// How many runs begin at a place or before it.
    fn up_to(&self, place: usize) -> usize {
        self.runs.partition_point(|run| run.place <= place)
    }

    pub(super) fn number_at(&self, place: usize) -> Option<usize> {
        let run = self.runs.get(self.up_to(place).checked_sub(1)?)?;
        run.numbers.clone().nth(place.saturating_sub(run.place))
    }

    /// The work of an insertion or a removal at a place.
    pub(super) fn moved_by(&self, place: usize) -> usize {
        self.runs.len().saturating_sub(self.up_to(place))
    }

    /// Lets no run reach over the beginning of a place. Gives how many lie before it.
    fn cut(&mut self, place: usize) -> usize {
        let before = self.runs.partition_point(|run| run.place < place);
        if let Some(run) = before.checked_sub(1).and_then(|last| self.runs.get_mut(last)) {
            let rest = run.numbers.start.saturating_add(place.saturating_sub(run.place))..run.numbers.end;
            if !rest.is_empty() {
                run.numbers.end = rest.start;
                self.runs.insert(before, Run { place, numbers: rest });
            }
        }
        before
    }

    /// Makes room at a place, which is at most the length. Gives the new member's number.
    pub(super) fn insert(&mut self, place: usize) -> usize {
        let (at, number) = (self.cut(place), self.next);
        (self.len, self.next) = (self.len.saturating_add(1), number.saturating_add(1));
        self.runs.iter_mut().skip(at).for_each(|run| run.place = run.place.saturating_add(1));
        self.runs.insert(at, Run { place, numbers: number..self.next });
        number
    }

    /// Takes the member at a place out; gives its number.
    pub(super) fn remove(&mut self, place: usize) -> Option<usize> {
        let number = self.number_at(place)?;
        let (at, behind) = (self.cut(place), self.cut(place.saturating_add(1)));
        self.runs.drain(at..behind);
        self.runs.iter_mut().skip(at).for_each(|run| run.place = run.place.saturating_sub(1));
        self.len = self.len.saturating_sub(1);
        Some(number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_a_vector_of_the_numbers() {
        let mut rng = fastrand::Rng::with_seed(21);
        for len in (0..12).cycle().take(600) {
            let (mut order, mut plain) = (Order::new(len), Vec::from_iter(0..len));
            for _ in 0..30 {
                let place = rng.usize(..=plain.len());
                if rng.bool() {
                    let number = order.insert(place);
                    assert!(number >= len && !plain.contains(&number));
                    plain.insert(place, number);
                } else {
                    assert_eq!(order.remove(place), (place < plain.len()).then(|| plain.remove(place)));
                }
                assert_eq!((order.len(), &order.numbers().collect()), (plain.len(), &plain));
                assert!((0..=plain.len()).all(|place| order.number_at(place) == plain.get(place).copied()));
            }
        }
    }
}
