//! What scripts rely on: the commands and [`flags`] of a release, and its [`outputs`] for programs.
//!
//! Both are recorded as lists with one fact on each line. A later version may add facts, but must keep all of them.

mod flags;
mod outputs;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use millstream_tests::engine;

use super::stored;

type Facts = BTreeSet<String>;

const FLAGS: &str = "flags.txt";
const OUTPUTS: &str = "outputs.txt";

fn fixture(release: &str, file: &str) -> PathBuf {
    stored::fixture(&format!("released/{release}/{file}"))
}

fn save(path: &Path, facts: &Facts) {
    // The type of a field implies that it exists.
    let typed = BTreeSet::from_iter(facts.iter().filter_map(|fact| Some(fact.rsplit_once(" is ")?.0)));
    let lines = facts.iter().filter(|fact| !typed.contains(fact.as_str()));
    fs::write(path, String::from_iter(lines.map(|fact| format!("{fact}\n")))).unwrap();
}

fn load(release: &str, file: &str) -> Facts {
    fs::read_to_string(fixture(release, file)).unwrap().lines().map(str::to_owned).collect()
}

/// Records the lists of a release, unless they exist.
pub(super) fn record_missing(release: &str, binary: &Path) {
    let flags = fixture(release, FLAGS);
    if !flags.exists() {
        save(&flags, &flags::of(binary));
    }

    let outputs = fixture(release, OUTPUTS);
    if !outputs.exists() {
        save(&outputs, &outputs::of(binary, &Facts::new()).expect("a MySQL server"));
    }
}

#[track_caller]
fn assert_keeps(release: &str, recorded: &Facts, current: &Facts) {
    let lost = Vec::from_iter(recorded.difference(current).map(String::as_str));
    assert!(lost.is_empty(), "users of {release} rely on what no longer holds:\n{}", lost.join("\n"));
}

pub(super) fn assert_has_flags_of(release: &str) {
    assert_keeps(release, &load(release, FLAGS), &flags::of(engine::binary()));
}

pub(super) fn assert_has_outputs_of(release: &str) {
    let recorded = load(release, OUTPUTS);
    if let Some(current) = outputs::of(engine::binary(), &recorded) {
        assert_keeps(release, &recorded, &current);
    }
}
