//! Deterministic tests of races, crashes and errors. The engine runs in this process and is paused at failpoints.

mod atomic;
mod crashes;
mod disturb;
mod memory;
mod others;
mod races;
mod schema;
mod skip;
mod weights;
mod whole;
