//! `millstream verify`: its proof in a model, and the command between real servers and a simulated Doris that is damaged.

mod append;
mod bed;
mod command;
mod independence;
mod model;
mod schema;
mod settings;
mod torture;
mod types;

fn is_long() -> bool {
    std::env::var_os("MILLSTREAM_LONG").is_some()
}
