//! The test runner: a test without its server is never counted as passed.

use std::process::Command;

use millstream_tests::guard::DirGuard;

/// Runs tests of this program on a machine whose MySQL has no client programs. Returns the success and the output.
fn run_without_mysql(filters: &[&str], required: bool) -> (bool, String) {
    let dir = DirGuard::temp().unwrap();
    let mysqld = dir.path().join("mysqld");
    std::fs::write(&mysqld, "").unwrap();
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(filters).args(["--color", "never"]).env("MILLSTREAM_MYSQLD", mysqld).env("PATH", dir.path());
    command.env_remove("MILLSTREAM_REQUIRE_SERVERS").envs(required.then_some(("MILLSTREAM_REQUIRE_SERVERS", "1")));
    let output = command.output().unwrap();
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn a_test_without_its_server_is_ignored_with_the_reason() {
    let (success, output) = run_without_mysql(&["catalog::", "oracles::a_target_is_the_simulator"], false);
    assert!(success && output.contains(" 1 passed; 0 failed; 2 ignored;"), "{output}");
    // Both tests of the suite report it, although only the first one looked for the server.
    assert_eq!(output.matches("install the server's client programs").count(), 2, "{output}");
}

#[test]
fn in_ci_a_test_without_its_server_fails() {
    let (success, output) = run_without_mysql(&["server::sql_runs_and_errors", "oracles::every_type_reads"], true);
    assert!(!success && output.contains(" 0 passed; 2 failed; 0 ignored;"), "{output}");
    assert!(output.contains("not skipped because MILLSTREAM_REQUIRE_SERVERS is set"), "{output}");
}
