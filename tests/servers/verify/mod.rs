//! Tests `millstream verify`: its algorithm in a model, and the command with real servers and a corrupted simulated
//! Doris.

mod append;
mod bed;
mod command;
mod independence;
mod schema;
mod settings;
mod torture;
mod types;

fn is_long() -> bool {
    std::env::var_os("MILLSTREAM_LONG").is_some()
}
