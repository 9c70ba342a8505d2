//! A workload of conflicting writes to tables with difficult keys.

pub mod tables;
pub mod writer;
