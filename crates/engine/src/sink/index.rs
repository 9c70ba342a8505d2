//! The indexes of a run's tables and targets. They are never stored, and an index is reused after a removal.

use core::marker::PhantomData;

macro_rules! index {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub(crate) struct $name(usize);

        impl $name {
            /// The position in a vector that has one element for each index.
            pub(crate) const fn slot(self) -> usize {
                self.0
            }
        }

        impl From<usize> for $name {
            #[inline]
            fn from(slot: usize) -> Self {
                Self(slot)
            }
        }

        impl From<$name> for usize {
            #[inline]
            fn from(index: $name) -> Self {
                index.0
            }
        }
    };
}

index! {
    /// A captured source table.
    TableIndex
}

index! {
    /// An attached target. Its permanent number is a [`TargetNo`](crate::delivery::TargetNo).
    TargetIndex
}

/// A slab that only accepts its own type of index.
pub(crate) struct Slab<I, T>(slab::Slab<T>, PhantomData<I>);

impl<I, T> Default for Slab<I, T> {
    fn default() -> Self {
        Self(slab::Slab::new(), PhantomData)
    }
}

impl<I: From<usize> + Into<usize>, T> Slab<I, T> {
    pub(crate) fn insert(&mut self, value: T) -> I {
        self.0.insert(value).into()
    }

    pub(crate) fn try_remove(&mut self, index: I) -> Option<T> {
        self.0.try_remove(index.into())
    }

    pub(crate) fn contains(&self, index: I) -> bool {
        self.0.contains(index.into())
    }

    #[inline]
    pub(crate) fn get(&self, index: I) -> Option<&T> {
        self.0.get(index.into())
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, index: I) -> Option<&mut T> {
        self.0.get_mut(index.into())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (I, &T)> {
        self.0.iter().map(|(slot, value)| (slot.into(), value))
    }

    /// More than the slot of every index.
    pub(crate) fn capacity(&self) -> usize {
        self.0.capacity()
    }
}
