//! `millstream verify`: its proof in a model, and the command between real servers and a simulated Doris that is damaged.

mod append;
mod bed;
mod command;
mod model;
mod schema;
mod settings;
#[path = "../torture/tables.rs"]
mod tables;
mod torture;
mod types;
#[path = "../torture/writer.rs"]
mod writer;

fn is_long() -> bool {
    std::env::var_os("MILLSTREAM_LONG").is_some()
}
