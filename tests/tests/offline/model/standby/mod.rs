//! Models two engines that share an object store and a Doris.
//!
//! Either engine may take over at any time or stall at any step. A request may arrive after its sender has given up, or
//! never. The real code resolves ambiguous writes, plans recovery and delays ALTERs; `engine.rs` models the steps
//! around it.

mod engine;
mod world;

use world::Event::{AddColumn, DropColumn, Empty, Row};
use world::{Case, history};

const ROWS: Case = Case { log: &[Row, Row, Row, Row], append: true, labels: false, broken: "" };
const LABELS: Case = Case { labels: true, ..ROWS };
const EMPTYING: Case = Case { log: &[Row, Empty, Row], ..ROWS };
const COLUMNS: Case = Case { log: &[DropColumn, AddColumn, Row], ..ROWS };

const MUTANTS: [(&str, Case); 19] = [
    ("no_fence", ROWS),
    ("no_condition", ROWS),
    ("check_then_put", ROWS),
    ("commit_first", ROWS),
    ("replay_only", ROWS),
    ("read_before_era", ROWS),
    ("lost_is_written", ROWS),
    ("refused_is_lost", ROWS),
    ("log_is_cleaned", ROWS),
    ("commit_after_lost", ROWS),
    ("new_label", LABELS),
    ("bodies_on_disk", LABELS),
    ("send_unasked", LABELS),
    ("truncate", EMPTYING),
    ("replace_unasked", EMPTYING),
    ("drop_unasked", EMPTYING),
    ("leftovers_stay", EMPTYING),
    ("alter_unasked", COLUMNS),
    ("alter_forgotten", COLUMNS),
];

fn assert_exactly_once(histories: u64) {
    for case in [ROWS, LABELS, EMPTYING, COLUMNS].into_iter().flat_map(|case| [case, Case { append: false, ..case }]) {
        for seed in 0..histories {
            history(case, seed).unwrap_or_else(|story| panic!("{case:?}, seed {seed}\n{story}"));
        }
    }
}

#[test]
fn every_row_arrives_exactly_once_in_a_short_run() {
    assert_exactly_once(200);
}

#[test(full)]
fn every_row_arrives_exactly_once_without_mutants() {
    assert_exactly_once(super::run_length(2_000, 100_000));
}

#[test(full)]
fn every_mutant_is_detected_and_documented() {
    let page =
        std::fs::read_to_string(millstream_tests::paths::repo_root().join("docs/internals/ownership.md")).unwrap();
    let missed = MUTANTS.into_iter().filter(|&(broken, case)| {
        let first = (0..100_000).find(|seed| history(Case { broken, ..case }, *seed).is_err());
        println!("{broken}: {first:?}");
        first.is_none() || !page.contains(&format!("`{broken}`"))
    });
    assert_eq!(missed.map(|(name, _)| name).collect::<Vec<_>>(), [""; 0]);
}
