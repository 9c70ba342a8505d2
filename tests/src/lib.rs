//! Everything the tests and the demo need around the engine: real servers, the Doris simulator,
//! faults, workloads.

#![allow(
    clippy::exhaustive_enums,
    reason = "this package is never published, and its tests match on its enums to the last variant"
)]

pub mod cascades;
mod cluster;
pub mod demo;
pub mod engine;
pub mod guard;
pub mod http;
pub mod lab;
mod log_lines;
pub mod object_store;
pub mod oracle;
pub mod paths;
pub mod proxy;
pub mod rig;
pub mod server;
pub mod source;
pub mod torture;
pub mod wait;
pub mod workload;

/// The Doris simulator, and the choice between it and a real cluster.
pub mod doris {
    pub use millstream_doris_sim::*;

    pub use crate::cluster::DorisTarget;
}
