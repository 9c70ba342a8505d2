//! The runner of the integration test programs (`harness = false`). It adds four things to Rust's built-in one:
//!
//! - **Sets.** Each test belongs to a [`Set`], and `cargo test` runs only the quick one.
//! - **Skipping at run time.** A test that calls [`skip`] is reported as `ignored (reason)` and is not counted as passed.
//! - **Worker processes.** A worker runs one test at a time, and keeps statics such as a MySQL server for its next test.
//!   After a failure or a timeout it is replaced, which also ends every process that it started.
//! - **A queue.** CI can order the tests by a seed, and give a deadline after which none starts.
//!
//! A program starts with `#[macro_use] extern crate millstream_test_runner;`, which replaces `#[test]`, and calls [`run`].
//! Asynchronous tests are written `#[test] async fn`: the compiler drops a `#[tokio::test]` from such a program.

#![allow(clippy::print_stderr, clippy::panic, reason = "it reports to a developer, and fails tests")]

mod corpus;
mod current;
mod pool;
mod queue;
mod seeds;
mod set;
mod worker;

use std::process::ExitCode;
use std::sync::Arc;

use libtest_mimic::{Arguments, Trial};

pub use corpus::corpus;
pub use current::{current_test, missing, recordings, skip};
#[doc(hidden)]
pub use inventory::submit;
pub use millstream_test_macros::test;
pub use seeds::fuzz_seeds;
pub use set::{Set, is_long};

use pool::Pool;

/// Each worker may keep several servers, so memory limits their number on large machines.
const MAX_DEFAULT_WORKERS: usize = 12;

/// A test, as `#[test]` registers it.
#[derive(Debug)]
pub struct Test {
    /// The test function's full path: `program::topic::…::function`.
    pub path: &'static str,
    /// The set that its attribute names, as in `#[test(quick)]`.
    pub set: Option<Set>,
    /// The function.
    pub run: fn(),
}

inventory::collect!(Test);

impl Test {
    fn name(&self) -> &'static str {
        self.path.split_once("::").map_or(self.path, |(_, name)| name)
    }
}

/// Runs the tests that the command line selects, `threads_per_core` at a time per CPU core unless `--test-threads` or
/// `RUST_TEST_THREADS` sets the number. A test that names no set belongs to `default`.
///
/// Tests start in alphabetical order, except that those with a prefix in `first` come first: name the slow ones there, so
/// that the run does not end with one long test. A queue has its own order.
pub fn run(default: Set, threads_per_core: usize, first: &[&str]) -> ExitCode {
    if let Some(socket) = worker::socket_argument() {
        return worker::serve(&socket);
    }
    let (mut arguments, filters) = parse_arguments();
    let threads = std::env::var("RUST_TEST_THREADS").ok().and_then(|threads| threads.parse().ok());
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let default_threads = cores.saturating_mul(threads_per_core).min(MAX_DEFAULT_WORKERS);
    arguments.test_threads = arguments.test_threads.or(threads).or(Some(default_threads));

    let mut tests: Vec<&Test> = inventory::iter::<Test>.into_iter().collect();
    let rank = |test: &Test| first.iter().position(|prefix| test.name().starts_with(prefix)).unwrap_or(usize::MAX);
    tests.sort_by_cached_key(|test| (queue::place(test.name()), rank(test), test.name()));
    let sets = set::selected(&arguments, !filters.is_empty());
    let set_of = |test: &Test| test.set.unwrap_or(default);
    let is_named = |test: &Test| {
        let matches = |text: &String| if arguments.exact { test.name() == text } else { test.name().contains(text) };
        (filters.is_empty() || filters.iter().any(matches)) && !arguments.skip.iter().any(matches)
    };
    let named = tests.iter().filter(|test| is_named(test));
    let omitted: Vec<Set> = named.map(|test| set_of(test)).filter(|set| !sets.contains(set)).collect();
    let excluded = tests.iter().filter(|test| !is_named(test) || !sets.contains(&set_of(test)));
    let excluded = excluded.map(|test| test.name().to_owned()).collect();
    (arguments.skip, arguments.exact, arguments.ignored) = (excluded, true, false);

    let pool = Arc::new(Pool::new(!arguments.nocapture));
    let trial = |test: &&'static Test| {
        let (name, pool) = (test.name(), Arc::clone(&pool));
        Trial::ignorable_test(name, move || pool.run(name))
    };
    let conclusion = libtest_mimic::run(&arguments, tests.iter().map(trial).collect());
    set::report_omitted(&omitted);
    conclusion.exit_code()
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
