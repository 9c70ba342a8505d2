//! Generates transactions, XA and rotations, restarts at every resume point, and requires every committed row.
#![no_main]

#[path = "../../crates/binlog/tests/fuzz/mod.rs"]
#[allow(dead_code, reason = "the bodies of all targets")]
mod fuzz;

libfuzzer_sys::fuzz_target!(|data: &[u8]| fuzz::resume::run(data));
