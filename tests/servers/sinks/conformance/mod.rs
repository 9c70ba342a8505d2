//! The thirty conformance checks of the Stream Load client (`t01_…` to `t30_…`), listed in
//! tests/doris-conformance.md.
//!
//! They run against the simulator, or against the real cluster in `MILLSTREAM_DORIS_FE`. On a real cluster, checks that
//! need the simulator's faults, clock or request log are skipped.

mod accounts;
mod alter;
mod client;
mod cluster;
mod data;
mod faults;
mod lives;
mod phases;
mod replies;
mod requests;
mod sql_port;
mod transactions;
