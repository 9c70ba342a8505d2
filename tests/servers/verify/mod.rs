//! Tests `millstream verify`: its algorithm in a model, and the command with real servers and a corrupted simulated
//! Doris.

mod append;
mod background;
mod command;
mod differences;
mod doubts;
mod erase;
mod false_alarms;
mod independence;
mod ranges;
mod running;
mod schema;
mod settings;
mod torture;
mod types;
