//! Arithmetic for running totals of bytes and rows.

/// Subtracts from a total that must contain `amount`.
///
/// An underflow is a bug in the accounting. It fails a test, but does not stop a user's pipeline.
#[inline]
#[track_caller]
pub(crate) fn decrease(total: &mut usize, amount: usize) {
    #[cfg(any(test, feature = "mutants"))]
    assert!(*total >= amount, "a total of {total} cannot decrease by {amount}");
    *total = total.saturating_sub(amount);
}
