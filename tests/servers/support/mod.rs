//! Shared test code that needs the engine crate. All other shared code is in `millstream_tests`.

pub(crate) mod script;
pub(crate) mod stored;
