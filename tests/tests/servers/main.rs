//! Tests against real MySQL and MariaDB servers and the Doris simulator.
//!
//! Each module is a suite and runs in its own process (see `millstream_test_runner`), so `server::shared()` is shared only
//! within a module. A test that changes global server settings starts its own server or gets its own module.

#[macro_use]
extern crate millstream_test_runner;

mod administrator;
mod any_time;
mod applications;
mod bad_input;
mod big;
mod cascades;
mod catalog;
mod check;
mod claims;
mod combinations;
mod copies;
mod cuts;
mod degraded;
mod demo_small;
mod doris_errors;
mod failover;
mod first_hour;
mod getting_started;
mod hooks;
mod jsonl;
mod keyless;
mod kills;
mod large;
mod live;
mod one_table;
mod operations;
mod oracles;
mod recovery;
mod released;
mod replicate;
mod resume;
mod rights;
mod row_images;
mod run_command;
mod runner;
mod schema_changes;
mod selftest;
mod server;
mod servers_e2e;
mod shaping;
mod shards;
mod sink_conformance;
mod sink_faults;
mod snapshot_sql;
mod snapshot_values;
mod standby;
mod start_and_until;
mod startup;
mod statements;
mod stored;
mod topologies;
mod torture;
mod values;
mod variants;
mod verify;
mod wire_live;
mod wire_servers;
mod workload;
mod xa;

use std::process::ExitCode;

/// Most tests spend much of their time waiting for a flush interval, a timeout or a server.
const THREADS_PER_CORE: usize = 3;

/// The suites with the longest tests.
const FIRST: &[&str] = &["operations", "big", "standby", "torture", "topologies", "failover", "cuts"];

fn main() -> ExitCode {
    if std::env::var_os(server::HOLD).is_some() {
        server::hold_a_server_until_killed();
        return ExitCode::SUCCESS;
    }
    if let Some(binary) = std::env::var_os(released::afdbf27::record::BINARY) {
        released::afdbf27::record::write_fixtures(binary.as_ref());
        return ExitCode::SUCCESS;
    }
    if let Some(binary) = std::env::var_os(released::format_3::BINARY) {
        released::format_3::write_fixtures(binary.as_ref());
        return ExitCode::SUCCESS;
    }
    millstream_test_runner::run(THREADS_PER_CORE, FIRST)
}
