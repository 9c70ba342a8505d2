//! The wire and binlog crates together, as an embedder uses them.

pub(crate) mod follow;
pub(crate) mod samples;
mod values;
