//! Checks that no test is accidentally omitted from the test programs.

use std::fs;
use std::path::{Path, PathBuf};

use millstream_tests::paths::repo_root;

/// The directories of the programs that use `millstream_test_runner`.
const OWN_RUNNER: [&str; 5] = [
    "tests/servers",
    "tests/tests/offline",
    "tests/doris-sim/tests/integration",
    "crates/wire/tests",
    "crates/binlog/tests",
];
/// The directories of the other programs.
const BUILT_IN_RUNNER: [&str; 3] = ["tests/tests/counts", "crates/doris-sink/tests", "crates/engine/tests"];

fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
    entries.map(|entry| entry.unwrap().path()).collect()
}

fn is_rust(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "rs")
}

/// The Rust files below a directory of the repository: their paths relative to it, and their text.
fn sources(directory: &str) -> Vec<(String, String)> {
    let root = repo_root().join(directory);
    let (mut paths, mut files) = (vec![root.clone()], Vec::new());
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(entries(&path));
        } else if is_rust(&path) && !path.ends_with(file!()) {
            files.push((path.strip_prefix(&root).unwrap().display().to_string(), fs::read_to_string(&path).unwrap()));
        }
    }
    files
}

#[test]
fn no_test_uses_an_attribute_that_the_runner_does_not_see() {
    for (path, text) in OWN_RUNNER.into_iter().flat_map(sources) {
        let is_dropped = text.lines().any(|line| line.trim_start().starts_with("#[tokio::test"));
        assert!(!is_dropped, "{path}: #[tokio::test] never runs here; write #[test] async fn");
    }
}

#[test]
fn every_long_variant_belongs_to_a_script() {
    let scripts = entries(&repo_root().join(".ci/long.d")).into_iter().map(|path| fs::read_to_string(path).unwrap());
    let scripts: String = scripts.filter(|script| script.contains("MILLSTREAM_LONG=1")).collect();
    let words = Vec::from_iter(scripts.split([' ', ';', '\n']));
    let filters = words.windows(2).filter(|pair| pair[0] != "--skip" && pair[1].ends_with("::"));
    let filters = Vec::from_iter(filters.map(|pair| pair[1]));

    let mut files =
        Vec::from_iter(["crates", "tests/servers", "tests/tests", "tests/doris-sim"].into_iter().flat_map(sources));
    files.retain(|(_, text)| {
        ["is_long()", " rigs(", "#[test(long)]\n", "var_os(\"MILLSTREAM_LONG"].iter().any(|it| text.contains(it))
    });
    assert!(!files.is_empty());
    let modules = files.iter().map(|(path, _)| path.replace('/', "::").replace(".rs", "::"));
    let unselected = modules.filter(|module| !filters.iter().any(|filter| module.contains(filter)));
    assert_eq!(
        Vec::from_iter(unselected),
        [""; 0],
        "no script in .ci/long.d runs these modules with MILLSTREAM_LONG=1"
    );
}

#[test]
fn each_topic_has_a_quick_test_and_imports_no_other_topic() {
    let files = sources("tests/servers");
    let folders = files.iter().filter_map(|(path, _)| path.strip_suffix("/mod.rs"));
    let topics = Vec::from_iter(folders.filter(|folder| !folder.contains('/') && *folder != "support"));
    assert!(!topics.is_empty());
    for topic in topics {
        let (own, others): (Vec<_>, Vec<_>) = files.iter().partition(|(path, _)| path.starts_with(topic));
        assert!(own.iter().any(|(_, text)| text.contains("#[test(quick)]")), "{topic} has no quick test");
        for (path, text) in others {
            assert!(!text.contains(&format!("crate::{topic}::")), "{path} imports {topic}; move that to `support`");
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
