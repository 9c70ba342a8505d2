//! Integration tests of the Doris simulator: accepted and rejected requests, transaction states and faults.

#[macro_use]
extern crate millstream_test_runner;

mod accounts;
mod alter;
mod answers;
mod back_end;
mod busy;
mod client;
mod damage;
mod definitions;
mod degraded;
mod faults;
mod fe_http;
mod flexible;
mod flink;
mod followers;
mod group_commit;
mod large_tables;
mod layout;
mod profiles;
mod quality;
mod recorded;
mod refusals;
mod semantics;
mod sql;
mod standalone;
mod states;
mod sums;
mod three_bes;
mod transactions;
mod two_phase;
mod variant;

/// A file or directory of the checked-in recordings.
fn recording(name: &str) -> std::path::PathBuf {
    std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/recordings").join(name)
}

fn main() -> std::process::ExitCode {
    millstream_test_runner::run(millstream_test_runner::Set::Quick, 1, &[])
}
