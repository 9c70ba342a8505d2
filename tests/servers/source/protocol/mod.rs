//! The wire client against every server that the harness can start: `lease_of(flavor)` for each of `Flavor::ALL`.
//!
//! Tests run concurrently on the shared servers: each uses users and databases of its own, named after itself.

mod auth;
mod client;
mod dump;
mod query;
mod tls;
mod tool;
