//! The test that a worker is running, and how it reports that it did not run, or ran only in part.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::Test;

struct Running {
    test: &'static Test,
    skip_reasons: Vec<String>,
}

fn running() -> MutexGuard<'static, Option<Running>> {
    static RUNNING: Mutex<Option<Running>> = Mutex::new(None);
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs a test on this thread and returns the reasons it gave to [`skip`].
pub(crate) fn run(test: &'static Test) -> Vec<String> {
    *running() = Some(Running { test, skip_reasons: Vec::new() });
    (test.run)();
    running().take().map(|running| running.skip_reasons).unwrap_or_default()
}

/// The test that this process is running, or `None` outside a worker.
pub fn current_test() -> Option<&'static Test> {
    running().as_ref().map(|running| running.test)
}

/// Reports the current test as ignored instead of passed. The test keeps running and can still fail, so a loop over several
/// servers checks those that are available.
///
/// # Panics
/// Outside a test of this runner, where the skip could not be reported.
pub fn skip(reason: &str) {
    match running().as_mut().map(|running| &mut running.skip_reasons) {
        Some(reasons) if reasons.iter().any(|known| known == reason) => {}
        Some(reasons) => reasons.push(reason.to_owned()),
        None => panic!("cannot skip outside a test of millstream-test-runner: {reason}"),
    }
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
/// If it is missing and `MILLSTREAM_REQUIRE_RECORDINGS` is set, as `.ci/run` does if `../shared` exists.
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
