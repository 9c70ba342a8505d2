//! Connection URLs.
#![no_main]

#[path = "../../crates/wire/tests/fuzz/url.rs"]
mod url;

libfuzzer_sys::fuzz_target!(|data: &[u8]| url::run(data));
