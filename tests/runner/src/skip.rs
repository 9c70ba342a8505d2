//! How a test reports that it did not run, or ran only in part.

use std::cell::RefCell;
use std::path::{Path, PathBuf};

thread_local! {
    /// Why the test of this thread was skipped; `None` on a thread that runs no test.
    static REASONS: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

/// Runs a test on this thread and returns the reasons it gave to [`skip`].
pub(crate) fn reasons_of(test: fn()) -> Vec<String> {
    REASONS.set(Some(Vec::new()));
    test();
    REASONS.take().unwrap_or_default()
}

/// Reports the current test as ignored instead of passed. The test keeps running and can still fail, so a loop over several
/// servers checks those that are available.
///
/// # Panics
/// Outside the thread of a test of this runner, where the skip could not be reported.
pub fn skip(reason: &str) {
    REASONS.with_borrow_mut(|reasons| match reasons {
        Some(reasons) if reasons.iter().any(|known| known == reason) => {}
        Some(reasons) => reasons.push(reason.to_owned()),
        None => panic!("cannot skip outside the thread of a millstream-test-runner test: {reason}"),
    });
}

/// Skips the current test because a server or a tool is unavailable. `reason` also says how to get it.
///
/// # Panics
/// If `MILLSTREAM_REQUIRE_SERVERS` is set, as in CI.
pub fn missing(reason: &str) {
    skip_unless_set("MILLSTREAM_REQUIRE_SERVERS", reason);
}

/// A directory of recordings in `../shared`, which is not part of the repository. Without it the current test is skipped.
///
/// # Panics
/// If it is missing and `MILLSTREAM_REQUIRE_RECORDINGS` is set, as in CI.
pub fn recordings(directory: &str) -> Option<PathBuf> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../shared").join(directory);
    if path.is_dir() {
        return Some(path);
    }
    let reason = format!("needs ../shared/{directory} next to the repository: see \"Recordings\" in CONTRIBUTING.md");
    skip_unless_set("MILLSTREAM_REQUIRE_RECORDINGS", &reason);
    None
}

fn skip_unless_set(variable: &str, reason: &str) {
    assert!(std::env::var_os(variable).is_none(), "{reason} (not skipped because {variable} is set)");
    skip(reason);
}
