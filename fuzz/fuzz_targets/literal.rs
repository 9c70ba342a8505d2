//! Writes names, strings and numbers as SQL, and reads them back.
#![no_main]

#[path = "../../crates/binlog/tests/fuzz/mod.rs"]
#[allow(dead_code, reason = "the bodies of all targets")]
mod fuzz;

libfuzzer_sys::fuzz_target!(|data: &[u8]| fuzz::literal::run(data));
