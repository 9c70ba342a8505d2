//! Replies of Doris to loads, commits and queries.
#![no_main]

#[path = "../../crates/doris-sink/tests/fuzz.rs"]
#[allow(dead_code, reason = "the bodies of several targets")]
mod fuzz;

libfuzzer_sys::fuzz_target!(|data: &[u8]| fuzz::reply(data));
