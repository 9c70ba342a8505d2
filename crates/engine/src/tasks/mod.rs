//! The background tasks of a run.
//!
//! An owner keeps its tasks and their typed results in [`Tasks`]. Each is also listed in the run's [`Registry`], so the
//! main loop learns from one place what a table waits for and whether a bounded run may end. A panic in any task ends
//! the run.

mod registry;
mod set;
mod steps;
#[cfg(test)]
mod tests;

pub(crate) use registry::{Registry, Retrying, Scope, Spec, supervise, supervised};
pub(crate) use set::Tasks;
pub(crate) use steps::{StepError, Steps};
