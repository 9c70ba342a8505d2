//! The simulator does not depend on the sink under test, and can run as a separate process.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

#[test]
fn simulator_does_not_depend_on_the_sink() {
    let manifest = include_str!("../../Cargo.toml");
    assert!(manifest.contains("millstream-wire"), "the dependencies are no longer listed here");
    for name in ["millstream-binlog", "millstream-doris-sink", "millstream-engine", "millstream-tests"] {
        assert!(!manifest.contains(name), "{name} is a dependency of the simulator");
    }
}

#[test]
fn the_process_prints_its_addresses_and_ends_with_its_input() {
    let mut child = Command::new(env!("CARGO_BIN_EXE_doris-sim"))
        .args(["--fe-port=0", "--sql-port=0", "--be-port=0", "--be-port=0", "--user=u", "--database=x", "--counting"])
        .arg("--exit-on-stdin-close")
        .env("DORIS_PASSWORD", "p")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
    let said: serde_json::Value = serde_json::from_str(&line).unwrap();
    assert!(said["fe"].as_str().unwrap().starts_with("http://127.0.0.1:"), "{line}");
    assert_eq!(said["be"].as_array().unwrap().len(), 2);
    let addr: std::net::SocketAddr = said["sql"].as_str().unwrap().parse().unwrap();
    drop(std::net::TcpStream::connect(addr).unwrap());
    drop(child.stdin.take());
    assert!(child.wait().unwrap().success());
}
