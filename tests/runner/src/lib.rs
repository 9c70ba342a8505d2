//! The runner of the integration test programs (`harness = false`). It adds two things to Rust's built-in one:
//!
//! - **Skipping at run time.** A test that calls [`skip`] is reported as `ignored (reason)` and is not counted as passed.
//! - **One process per suite.** A suite is a top-level module of the program. Its tests share statics, such as a MySQL
//!   server, with each other and with no other suite. The process ends, and its servers with it, after its last test.
//!
//! A program starts with `#[macro_use] extern crate millstream_test_runner;`, which replaces `#[test]`, and calls [`run`].
//! Asynchronous tests are written `#[test] async fn`: the compiler drops a `#[tokio::test]` from such a program.

#![allow(clippy::print_stderr, clippy::panic, reason = "it reports to a developer, and fails tests")]

mod skip;
mod suite;
mod worker;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Arc;

use libtest_mimic::{Arguments, Trial};

#[doc(hidden)]
pub use inventory::submit;
pub use millstream_test_macros::test;
pub use skip::{missing, recordings, skip};

use suite::Suite;

/// A test, as `#[test]` registers it.
#[doc(hidden)]
#[derive(Debug)]
pub struct Test {
    /// The test function's full path: `program::suite::…::function`.
    pub path: &'static str,
    /// The function.
    pub run: fn(),
}

inventory::collect!(Test);

impl Test {
    fn name(&self) -> &'static str {
        self.path.split_once("::").map_or(self.path, |(_, name)| name)
    }

    fn suite(&self) -> &'static str {
        self.name().split_once("::").map_or("", |(suite, _)| suite)
    }
}

/// Runs the tests that the command line selects, `threads_per_core` at a time per CPU core unless `--test-threads` or
/// `RUST_TEST_THREADS` sets the number. Suites start in alphabetical order, except that those in `first` come first: name the
/// slow ones there, so that the run does not end with one long test.
pub fn run(threads_per_core: usize, first: &[&str]) -> ExitCode {
    if let Some(socket) = worker::socket_argument() {
        return worker::serve(&socket);
    }
    let (mut arguments, filters) = parse_arguments();
    let threads = std::env::var("RUST_TEST_THREADS").ok().and_then(|threads| threads.parse().ok());
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    arguments.test_threads = arguments.test_threads.or(threads).or_else(|| cores.checked_mul(threads_per_core));

    let mut tests: Vec<&Test> = inventory::iter::<Test>.into_iter().collect();
    tests
        .sort_by_key(|test| (first.iter().position(|suite| *suite == test.suite()).unwrap_or(usize::MAX), test.name()));
    let is_selected = |test: &Test| {
        let matches = |text: &String| if arguments.exact { test.name() == text } else { test.name().contains(text) };
        (filters.is_empty() || filters.iter().any(matches)) && !arguments.skip.iter().any(matches)
    };
    let excluded = tests.iter().filter(|test| !is_selected(test)).map(|test| test.name().to_owned()).collect();
    (arguments.skip, arguments.exact) = (excluded, true);

    // Each test holds an `Arc` of its suite, so the suite's process stops when its last test finishes.
    let mut suites = BTreeMap::new();
    let trial = |test: &&'static Test| {
        let name = test.name();
        let suite = suites.entry(test.suite()).or_insert_with(|| Arc::new(Suite::new(!arguments.nocapture)));
        let suite = Arc::clone(suite);
        Trial::ignorable_test(name, move || suite.run(name))
    };
    let trials = tests.iter().map(trial).collect();
    drop(suites);
    libtest_mimic::run(&arguments, trials).exit_code()
}

/// Parses the command line. Test name filters are returned separately, because `libtest-mimic` accepts only one.
fn parse_arguments() -> (Arguments, Vec<String>) {
    const WITH_VALUE: [&str; 6] = ["--skip", "--test-threads", "--color", "--format", "--logfile", "-Z"];
    let (mut options, mut filters) = (Vec::<String>::new(), Vec::new());
    let mut words = std::env::args();
    options.extend(words.next());
    while let Some(word) = words.next() {
        if WITH_VALUE.contains(&word.as_str()) {
            options.push(word);
            options.extend(words.next());
        } else if word == "--no-capture" {
            options.push("--nocapture".to_owned());
        } else if word.starts_with('-') {
            options.push(word);
        } else {
            filters.push(word);
        }
    }
    (Arguments::from_iter(options), filters)
}
