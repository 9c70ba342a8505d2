//! Column types, labels and defaults as `information_schema` shows them.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| millstream_engine::schema::ddl::fuzz::column(data));
