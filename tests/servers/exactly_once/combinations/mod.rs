//! Enumerates every [`kind`] of target in every [`condition`] with each of the [`events`], against the real binary.
//!
//! Each combination is a test case, or [`cell`], with its own tables, and is named `condition/event/kind`. Many cells
//! share one pipeline ([`batch`]), which [`run`] takes through the condition, the events, the recovery and a restart.
//! In every cell:
//!
//! - the target equals its source ([`oracle`]), or `status` reports a problem with it;
//! - after the advice of `status` is followed, it equals its source, also after more writes and after a restart ([`settle`]);
//! - rows marked as deleted and rows of append targets stay, unless a command removes them ([`kept`]);
//! - no masked value is in Doris, the state directory or any output ([`secrets`]);
//! - a target that can resume from the binlog does so, and its history has no gap ([`recovery`]);
//! - `wait` and `ms_freshness` never report a target as complete while it differs ([`completeness`]);
//! - other tables keep running;
//! - `check` predicts whether each start succeeds, and which tables it reads or stops ([`prediction`]).
//!
//! Each test in [`slices`] runs a fixed subset. The long test runs a [`pairwise`] choice. Cells that fail are listed in
//! `known_failures.txt`.
//!
//! | Variable | Effect |
//! |---|---|
//! | `COMBINATIONS` | makes the long test run all cells that match these [patterns](lists), separated by spaces; after the word `pairwise`, only the chosen ones |
//! | `COMBINATIONS_WORKERS` | how many pipelines run at a time, each with its own server |
//! | `COMBINATIONS_DONE` | how many batches an interrupted run has done; this one continues after them |
//! | `COMBINATIONS_PATIENCE` | seconds without progress until a cell fails |

mod batch;
mod cell;
mod completeness;
mod condition;
mod config;
mod events;
mod kept;
mod kind;
mod large;
mod lists;
mod oracle;
mod pairwise;
mod planted;
mod prediction;
mod recovery;
mod report;
mod requests;
mod run;
mod secrets;
mod settle;
mod slices;
mod supervisor;
mod table;

use std::sync::Mutex;
use std::time::{Duration, Instant};

use millstream_tests::server::{self, Flavor, Server, ServerOptions};
use millstream_tests::{engine, wait};

use batch::Verdict;
use cell::Combination;
use lists::Entry;

use crate::support::known_failure::known_failure;

/// Why a whole pipeline failed.
type Stop = String;

/// The timeout for batches with known failures, which are expected to wait until it expires.
const PATIENCE_WITH_KNOWN_FAILURES: Duration = Duration::from_secs(4);

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

/// MariaDB has fast DDL, and does not write cascades to the binlog.
fn start_server() -> Option<Server> {
    let options = ServerOptions::new().flavor(Flavor::Mariadb1011).full_row_metadata(false);
    // The cells create thousands of tables.
    let flags = ["--innodb-file-per-table=0", "--table-open-cache=2000", "--log-slave-updates"];
    server::or_skip(Server::start(flags.into_iter().fold(options, ServerOptions::flag)))
}

/// The batches of the cells that match `patterns` and are, or are not, known failures. Each has its timeout.
fn plan(patterns: &str, is_known: bool) -> Vec<(Vec<Combination>, Duration)> {
    let known = lists::known_failures();
    let mut cells = Combination::all();
    cells.retain(|it| {
        let name = it.to_string();
        known.iter().any(|entry| lists::matches(entry.pattern, &name)) == is_known
    });

    // A known failure must not be the only cell that has a pair.
    let (mut cells, patterns) = match patterns.strip_prefix("pairwise") {
        Some(rest) => (pairwise::choose(cells), if rest.is_empty() { "*" } else { rest }),
        None => (cells, patterns),
    };
    cells.retain(|it| {
        let name = it.to_string();
        patterns.split_whitespace().any(|pattern| lists::matches(pattern, &name))
    });

    let patience = number("COMBINATIONS_PATIENCE").map_or(wait::TIMEOUT, Duration::from_secs);
    let patience = if is_known { PATIENCE_WITH_KNOWN_FAILURES } else { patience };
    batch::batches(&cells).into_iter().map(|batch| (batch, patience)).collect()
}

#[test(long)]
fn every_cell_is_equal_or_named_and_recovers() {
    let patterns = std::env::var("COMBINATIONS").unwrap_or_else(|_| "pairwise".to_owned());
    run_batches(&[plan(&patterns, false), plan(&patterns, true)].concat());
}

/// Runs the first cell of each known failure, so that the results of the full set name them all.
#[test]
fn known_failures_still_fail() {
    engine::binary();
    let Some(server) = start_server() else { return };
    let cells = Combination::all();
    for Entry { pattern, remark } in lists::known_failures() {
        let cell = cells.iter().find(|cell| lists::matches(pattern, &cell.to_string())).unwrap();
        for verdict in batch::judge(&server, &[*cell], wait::TIMEOUT) {
            println!("{cell}: {:?}", verdict.failure);
            known_failure(verdict.failure.is_some(), &format!("{pattern}: {remark}"));
        }
    }
}

fn run_batches(plan: &[(Vec<Combination>, Duration)]) {
    // Build the binary now, so that the build does not count against any timeout.
    engine::binary();
    let (known, began) = (lists::known_failures(), Instant::now());
    assert!(!plan.is_empty(), "no cell is selected");
    let done = usize::try_from(number("COMBINATIONS_DONE").unwrap_or(0)).unwrap();
    let (queue, verdicts) = (Mutex::new(plan.iter().enumerate().skip(done)), Mutex::new(Vec::<Verdict>::new()));
    let next = || queue.lock().unwrap().next();
    let work = || {
        let Some(server) = start_server() else { return };
        while let Some((number, (batch, patience))) = next() {
            let (began, judged) = (Instant::now(), batch::judge(&server, batch, *patience));
            let failed =
                judged.iter().filter_map(|it| Some(format!("\n  {}: {}", it.combination, it.failure.as_ref()?)));
            let (cells, first, failed) = (batch.len(), batch[0], failed.collect::<String>());
            println!(
                "batch {} of {}: {cells} cells from {first} in {:.1?}{failed}",
                number + 1,
                plan.len(),
                began.elapsed()
            );
            verdicts.lock().unwrap().extend(judged);
        }
    };
    std::thread::scope(|scope| {
        for _ in 1..number("COMBINATIONS_WORKERS").unwrap_or(1) {
            scope.spawn(work);
        }
        work();
    });

    let verdicts = verdicts.into_inner().unwrap();
    let failed = verdicts.iter().filter(|verdict| verdict.failure.is_some()).count();
    println!(
        "{} of {} cells ran in {:.0?}, and {failed} failed",
        verdicts.len(),
        Combination::all().len(),
        began.elapsed()
    );
    println!("{}", report::interventions(&verdicts));
    let surprises = report::surprises(&verdicts, &known);
    let first = Vec::from_iter(surprises.iter().take(30).map(String::as_str)).join("\n");
    assert!(
        surprises.is_empty(),
        "{} unexpected result(s); to repeat a cell, run the long test with COMBINATIONS set to its name:\n{first}",
        surprises.len()
    );
}
