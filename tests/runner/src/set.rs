//! The sets of tests, and which of them a command line selects.

use std::ops::RangeInclusive;

use libtest_mimic::Arguments;

/// When a test runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Set {
    /// `#[test(quick)]`: in every `cargo test`.
    Quick,
    /// `#[test(full)]`: in CI, with `--include-ignored` or `--ignored`, and when a filter matches its name.
    Full,
    /// `#[test(long)]`: only if [`is_long`].
    Long,
}

/// Whether to run the long tests, and the long variants of the others. The scripts of `.ci/long` set `MILLSTREAM_LONG`.
pub fn is_long() -> bool {
    std::env::var_os("MILLSTREAM_LONG").is_some()
}

pub(crate) fn selected(arguments: &Arguments, has_filter: bool) -> RangeInclusive<Set> {
    let first = if arguments.ignored { Set::Full } else { Set::Quick };
    if is_long() {
        first..=Set::Long
    } else if arguments.ignored || arguments.include_ignored || has_filter {
        first..=Set::Full
    } else {
        first..=Set::Quick
    }
}

/// Says how to run the tests that were omitted because of their set.
pub(crate) fn report_omitted(omitted: &[Set]) {
    for (set, name, advice) in [
        (Set::Full, "full", "to run them: cargo full"),
        (Set::Long, "long", "to run them, set MILLSTREAM_LONG=1 or see .ci/long"),
    ] {
        let count = omitted.iter().filter(|omitted| **omitted == set).count();
        if count > 0 {
            eprintln!("note: skipped {count} of the {name} set's tests; {advice}");
        }
    }
}
