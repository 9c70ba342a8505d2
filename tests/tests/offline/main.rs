//! Tests that need no database server: the model of the snapshot and of delivery, I/O fault injection, the public API, and
//! checks of the repository itself.

mod conformance;
mod engine_runner;
mod every_io;
mod layering;
mod layout;
mod manual;
mod markdown;
mod model;
mod outsider;
mod public_api;
mod selftest;
mod wording;
