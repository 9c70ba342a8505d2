//! The test runner: a test without its server is never counted as passed.

use std::process::Command;

use millstream_tests::guard::DirGuard;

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
    // Both tests of the suite report the missing server, although only the first one looked for the server.
    assert_eq!(output.matches("install micromamba or conda").count(), 2, "{output}");
}

#[test]
fn in_ci_a_test_without_its_server_fails() {
    let (success, output) = run_without_mysql(&["server::sql_runs_and_errors", "oracles::every_type_reads"], true);
    assert!(!success && output.contains(" 0 passed; 2 failed; 0 ignored;"), "{output}");
    assert!(output.contains("not skipped because MILLSTREAM_REQUIRE_SERVERS is set"), "{output}");
}
