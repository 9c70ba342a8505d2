//! A list whose entries keep their index and whose free slots are reused.

/// A slab of entries. Callers must discard an index when its entry is removed, because the index is reused.
#[derive(Debug)]
pub(crate) struct Slots<T> {
    all: Vec<Option<T>>,
    free: Vec<usize>,
}

impl<T> Default for Slots<T> {
    fn default() -> Self {
        Self { all: Vec::new(), free: Vec::new() }
    }
}

impl<T> Slots<T> {
    pub(crate) fn insert(&mut self, value: T) -> usize {
        if let Some((index, slot)) = self.free.pop().and_then(|index| Some((index, self.all.get_mut(index)?))) {
            *slot = Some(value);
            return index;
        }
        self.all.push(Some(value));
        self.all.len().saturating_sub(1)
    }

    pub(crate) fn remove(&mut self, index: usize) -> Option<T> {
        let value = self.all.get_mut(index)?.take()?;
        self.free.push(index);
        Some(value)
    }

    #[inline]
    pub(crate) fn get(&self, index: usize) -> Option<&T> {
        self.all.get(index)?.as_ref()
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        self.all.get_mut(index)?.as_mut()
    }

    /// One more than the greatest index that was ever used.
    pub(crate) const fn end(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = (usize, &T)> {
        self.all.iter().enumerate().filter_map(|(index, slot)| Some((index, slot.as_ref()?)))
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        self.all.iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_places_are_used_again_and_others_keep_theirs() {
        let mut slots = Slots::default();
        assert_eq!(['a', 'b', 'c'].map(|value| slots.insert(value)), [0, 1, 2]);
        assert_eq!((slots.remove(1), slots.remove(1), slots.get(1)), (Some('b'), None, None));
        assert_eq!(slots.entries().collect::<Vec<_>>(), [(0, &'a'), (2, &'c')]);
        assert_eq!((slots.insert('d'), slots.insert('e'), slots.end()), (1, 3, 4));
    }
}
