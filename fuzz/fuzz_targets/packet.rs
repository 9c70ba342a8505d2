//! Fuzzes the packet framing of the MySQL protocol.
#![no_main]

#[path = "../../crates/wire/tests/fuzz/mod.rs"]
#[allow(dead_code, reason = "the bodies of all targets")]
mod fuzz;

libfuzzer_sys::fuzz_target!(|data: &[u8]| fuzz::packet::run(data));
