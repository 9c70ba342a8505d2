//! The test harness itself: the runner, the servers, the workload and the oracles.

mod oracles;
mod runner;
pub(crate) mod server;
mod workload;
