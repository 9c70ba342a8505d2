//! The wire client against every server that the harness can start: `lease_of(flavor)` for each of `Flavor::ALL`.

mod auth;
mod client;
mod dump;
mod query;
mod tls;
mod tool;
mod tool_filters;
mod tool_script;
