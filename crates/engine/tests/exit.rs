//! Tests how the binary exits.

#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![allow(clippy::unwrap_used, reason = "a failure here is a failure of the test")]

use std::process::Command;

/// The destructor of the TLS library can abort a process whose other threads are still running.
#[test]
fn c_destructors_do_not_run() {
    for (argument, code) in [("E0307", 0), ("unknown", 2)] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_millstream"));
        // With this variable, glibc logs each constructor and destructor that it calls.
        let output = command.args(["explain", argument]).env("LD_DEBUG", "files").output().unwrap();
        let log = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(code));
        assert!(log.contains("calling init") && !log.contains("calling fini"), "{log}");
    }
}
