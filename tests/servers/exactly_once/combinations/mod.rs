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
//! | Variable | Effect |
//! |---|---|
//! | none | runs one line of `slices.txt`, chosen by the number of commits, without the cells in `known_failures.txt` |
//! | `COMBINATIONS_SLICE` | the number of the slice, or `all` |
//! | `COMBINATIONS` | runs the cells that match these [patterns](lists), separated by spaces. `*` is every cell |
//! | `COMBINATIONS_WORKERS` | how many pipelines run at a time, each with its own server |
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
mod planted;
mod prediction;
mod recovery;
mod report;
mod run;
mod secrets;
mod settle;
mod supervisor;
mod table;

use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use millstream_tests::server::{self, Flavor, Server, ServerOptions};
use millstream_tests::{engine, paths, wait};

use batch::Verdict;
use cell::Combination;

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
    // The server is never killed, and most of its time would go into syncing thousands of new tables.
    let flags =
        ["--debug-no-sync", "--innodb-flush-method=nosync", "--innodb-file-per-table=0", "--table-open-cache=2000"];
    server::or_skip(Server::start(flags.into_iter().fold(options, ServerOptions::flag)))
}

fn commit_count() -> usize {
    let output = Command::new("git").args(["rev-list", "--count", "HEAD"]).current_dir(paths::repo_root()).output();
    output.ok().and_then(|output| String::from_utf8_lossy(&output.stdout).trim().parse().ok()).unwrap_or(0)
}

/// The patterns from `slices.txt` that select the test cases to run. Each pattern uses separate pipelines, so that it
/// behaves the same alone and with the others.
fn chosen_slices() -> Vec<&'static str> {
    let slices = Vec::from_iter(lists::slices().iter().map(|entry| entry.pattern));
    let turn = match std::env::var("COMBINATIONS_SLICE").as_deref() {
        Ok("all") => return slices,
        Ok(turn) => turn.parse().expect("COMBINATIONS_SLICE must be a number or `all`"),
        Err(_) => commit_count(),
    };
    println!("COMBINATIONS_SLICE={}", turn % slices.len());
    vec![slices[turn % slices.len()]]
}

/// The batches to run, each with its timeout.
fn plan(known: &[lists::Entry]) -> Vec<(Vec<Combination>, Duration)> {
    let all = Vec::from_iter(Combination::all().into_iter().map(|it| (it.to_string(), it)));
    let select = |patterns: &str, is_known: bool| {
        let selected = all.iter().filter(|(name, _)| {
            patterns.split_whitespace().any(|pattern| lists::matches(pattern, name))
                && known.iter().any(|entry| lists::matches(entry.pattern, name)) == is_known
        });
        let patience = number("COMBINATIONS_PATIENCE").map_or(wait::TIMEOUT, Duration::from_secs);
        let patience = if is_known { PATIENCE_WITH_KNOWN_FAILURES } else { patience };
        let batches = batch::batches(&Vec::from_iter(selected.map(|(_, it)| *it)));
        batches.into_iter().map(move |batch| (batch, patience))
    };
    match std::env::var("COMBINATIONS") {
        Ok(patterns) => select(&patterns, false).chain(select(&patterns, true)).collect(),
        Err(_) => chosen_slices().into_iter().flat_map(|slice| select(slice, false)).collect(),
    }
}

#[test]
fn every_cell_is_equal_or_named_and_recovers() {
    // Build the binary now, so that the build does not count against any timeout.
    engine::binary();
    let (known, began) = (lists::known_failures(), Instant::now());
    let plan = plan(&known);
    assert!(!plan.is_empty(), "no cell is selected");
    let (queue, verdicts) = (Mutex::new(plan.iter().enumerate()), Mutex::new(Vec::<Verdict>::new()));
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
        "{} unexpected result(s); to repeat a cell, set COMBINATIONS to its name:\n{first}",
        surprises.len()
    );
}
