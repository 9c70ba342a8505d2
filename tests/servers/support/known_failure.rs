//! Reports a fault of the product that is known and not fixed yet.

/// Makes the current test appear as `ignored (known failure: …)`, so that it is never counted as passed.
///
/// # Panics
/// If the fault has not occurred. The test must then require the correct behavior.
#[track_caller]
pub(crate) fn known_failure(has_occurred: bool, fault: &str) {
    assert!(has_occurred, "this known failure no longer occurs, so remove it: {fault}");
    millstream_test_runner::skip(&format!("known failure: {fault}"));
}
