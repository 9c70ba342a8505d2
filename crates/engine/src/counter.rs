//! Arithmetic for running totals of bytes and rows.

use core::fmt::Display;

/// An integer type that holds a running total.
pub(crate) trait Total: Copy + Ord + Display {
    /// Subtracts, and stops at zero.
    fn saturating_sub(self, amount: Self) -> Self;
}

impl Total for usize {
    #[inline]
    fn saturating_sub(self, amount: Self) -> Self {
        Self::saturating_sub(self, amount)
    }
}

impl Total for u64 {
    #[inline]
    fn saturating_sub(self, amount: Self) -> Self {
        Self::saturating_sub(self, amount)
    }
}

/// Subtracts from a total that must contain `amount`.
///
/// An underflow is a bug in the accounting. It fails a test, but does not stop a user's pipeline.
#[inline]
#[track_caller]
pub(crate) fn decrease<T: Total>(total: &mut T, amount: T) {
    #[cfg(any(test, feature = "mutants"))]
    assert!(*total >= amount, "a total of {total} cannot decrease by {amount}");
    *total = Total::saturating_sub(*total, amount);
}
