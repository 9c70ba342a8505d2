//! Responses to COM_QUERY and COM_STMT_EXECUTE.
#![no_main]

#[path = "../../crates/wire/tests/fuzz/mod.rs"]
#[allow(dead_code, reason = "the bodies of all targets")]
mod fuzz;

libfuzzer_sys::fuzz_target!(|data: &[u8]| fuzz::result::run(data));
