//! The queue of `.ci/run`: a seed orders the tests, and none starts after the deadline.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, SystemTime};

/// The reason that is reported for a test that did not start. `.ci/run` counts it.
pub(crate) const WAITED: &str = "waited: the deadline had passed";

/// Whether `MILLSTREAM_QUEUE_DEADLINE`, in seconds since 1970, has passed.
pub(crate) fn is_closed() -> bool {
    let Ok(text) = std::env::var("MILLSTREAM_QUEUE_DEADLINE") else {
        return false;
    };
    let seconds = text.parse().unwrap_or_else(|_| panic!("MILLSTREAM_QUEUE_DEADLINE must be a number, not {text:?}"));
    SystemTime::UNIX_EPOCH.elapsed().is_ok_and(|now| now >= Duration::from_secs(seconds))
}

/// A test's place in the order that `MILLSTREAM_QUEUE_SEED` gives. It does not depend on which other tests exist.
pub(crate) fn place(test: &str) -> Option<u64> {
    let seed = std::env::var_os("MILLSTREAM_QUEUE_SEED")?;
    let mut hasher = DefaultHasher::new();
    (seed, test).hash(&mut hasher);
    Some(hasher.finish())
}
