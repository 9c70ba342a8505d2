//! The test runner: its sets, its reuse of servers, and that a test without its server is never counted as passed.

use std::collections::BTreeSet;
use std::process::Command;

use millstream_tests::guard::DirGuard;
use millstream_tests::server::{self, Flavor, Installation};

/// Set for a runner that a test starts to run that test again.
const NESTED: &str = "MILLSTREAM_TEST_NESTED";

/// Runs tests of this program on a machine that has no server and cannot fetch one. Returns the success and the output.
fn run_without_mysql(filters: &[&str], required: bool) -> (bool, String) {
    let dir = DirGuard::temp().unwrap();
    // Outside the target directory, the program does not find the servers that are already unpacked.
    let (program, copy) = (std::env::current_exe().unwrap(), dir.path().join("servers-test"));
    assert!(Command::new("cp").arg(program).arg(&copy).status().unwrap().success());
    let mut command = Command::new(copy);
    command.args(filters).args(["--color", "never"]).env("CARGO_TARGET_DIR", dir.path()).env("PATH", dir.path());
    command.env_remove("MILLSTREAM_MYSQLD").env_remove("MILLSTREAM_DEBIAN_SUITE");
    command.env_remove("MILLSTREAM_REQUIRE_SERVERS").envs(required.then_some(("MILLSTREAM_REQUIRE_SERVERS", "1")));
    let output = command.output().unwrap();
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn a_test_without_its_server_is_ignored_with_the_reason() {
    let (success, output) = run_without_mysql(&["catalog::", "oracles::a_target_is_the_simulator"], false);
    assert!(success && output.contains(" 1 passed; 0 failed; 2 ignored;"), "{output}");
    // Each test reports the missing server.
    assert_eq!(output.matches("install micromamba or conda").count(), 2, "{output}");
}

#[test]
fn in_ci_a_test_without_its_server_fails() {
    let (success, output) = run_without_mysql(&["server::sql_runs_and_errors", "oracles::every_type_reads"], true);
    assert!(!success && output.contains(" 0 passed; 2 failed; 0 ignored;"), "{output}");
    assert!(output.contains("not skipped because MILLSTREAM_REQUIRE_SERVERS is set"), "{output}");
}

/// Runs this program, and returns its standard output and standard error.
fn run(arguments: &[&str]) -> [String; 2] {
    let mut command = Command::new(std::env::current_exe().unwrap());
    let output = command.args(arguments).env_remove("MILLSTREAM_LONG").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
}

#[test(quick)]
fn the_quick_set_and_the_rest_make_up_the_full_set() {
    let list = |arguments: &[&str]| BTreeSet::from_iter(run(arguments)[0].lines().map(str::to_owned));
    let (quick, rest) = (list(&["--list"]), list(&["--list", "--ignored"]));
    assert!(quick.is_disjoint(&rest));
    assert_eq!(&quick | &rest, list(&["--list", "--include-ignored"]));
    assert_eq!(&quick | &rest, list(&["--list", "::"]));
    assert!(quick.contains("harness::runner::the_quick_set_and_the_rest_make_up_the_full_set: test"));
    assert!(rest.contains("harness::runner::in_ci_a_test_without_its_server_fails: test"));
    let advice = format!("skipped {} of the full set's tests; to run them: cargo full", rest.len());
    assert!(run(&["--list"])[1].contains(&advice));
}

/// An inherited seed would reorder the tests of the runner that the next test starts.
#[test(quick)]
fn a_test_does_not_inherit_the_queue() {
    if std::env::var_os(NESTED).is_some() {
        assert_eq!(std::env::var_os("MILLSTREAM_QUEUE_SEED"), None);
        assert_eq!(std::env::var_os("MILLSTREAM_QUEUE_DEADLINE"), None);
        return;
    }

    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--color", "never", "harness::runner::a_test_does_not_inherit_the_queue"]).env(NESTED, "1");
    command.env("MILLSTREAM_QUEUE_SEED", "1").env("MILLSTREAM_QUEUE_DEADLINE", u32::MAX.to_string());
    let output = String::from_utf8(command.output().unwrap().stdout).unwrap();
    assert!(output.contains(" 1 passed; 0 failed; 0 ignored;"), "{output}");
}

#[test]
fn a_server_is_reused_unless_a_test_has_changed_its_settings() {
    let flavors = [server::mysql(), Flavor::Mariadb1011];
    if flavors.iter().any(|flavor| server::or_skip(Installation::locate(*flavor)).is_none()) {
        return;
    }
    let [output, _] = run(&["--test-threads=1", "--nocapture", "harness::server::lease_"]);
    for flavor in flavors {
        let prefix = format!("{flavor} has the ID ");
        let ids = Vec::from_iter(output.lines().filter_map(|line| Some(line.split_once(&prefix)?.1)));
        assert!(matches!(ids[..], [first, second, third] if first == second && second != third), "{output}");
    }
}
