//! Checks that no test is accidentally omitted from the test programs.

use std::fs;
use std::path::{Path, PathBuf};

use millstream_tests::paths::repo_root;

/// The directories of the programs that use `millstream_test_runner`.
const OWN_RUNNER: [&str; 4] =
    ["tests/servers", "tests/doris-sim/tests/integration", "crates/wire/tests", "crates/binlog/tests"];
/// The directories of the other programs.
const BUILT_IN_RUNNER: [&str; 4] =
    ["tests/tests/offline", "tests/tests/counts", "crates/doris-sink/tests", "crates/engine/tests"];

fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
    entries.map(|entry| entry.unwrap().path()).collect()
}

fn is_rust(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "rs")
}

#[test]
fn no_test_uses_an_attribute_that_the_runner_does_not_see() {
    let mut paths = OWN_RUNNER.map(|directory| repo_root().join(directory)).to_vec();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(entries(&path));
        } else if is_rust(&path) {
            let is_dropped = fs::read_to_string(&path).unwrap().contains("#[tokio::test");
            assert!(!is_dropped, "{}: #[tokio::test] never runs here; write #[test] async fn", path.display());
        }
    }
}

#[test]
fn every_test_file_is_a_module_of_its_program() {
    for directory in OWN_RUNNER.iter().chain(&BUILT_IN_RUNNER) {
        let main = fs::read_to_string(repo_root().join(directory).join("main.rs")).unwrap();
        for path in entries(&repo_root().join(directory)) {
            let name = path.file_stem().unwrap().to_string_lossy();
            if name != "main" && (is_rust(&path) || path.join("mod.rs").is_file()) {
                assert!(main.contains(&format!("mod {name};")), "{directory}/main.rs lacks `mod {name};`");
            }
        }
    }
}

#[test]
fn new_tests_join_an_existing_program() {
    let mut names: Vec<_> = entries(&repo_root().join("tests/tests"));
    names.sort();
    let programs = ["counts", "offline"].map(|name| repo_root().join("tests/tests").join(name));
    assert_eq!(names, programs, "each entry is linked as its own program, which slows every build");
}
