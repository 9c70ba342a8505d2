//! Applies a source table's schema changes to its targets. `plan`, `columns` and `fit` choose the steps without I/O,
//! `queue` keeps them in order, and `run` executes them.

mod casts;
pub(crate) mod columns;
pub(crate) mod convert;
pub(crate) mod definition;
pub(crate) mod fit;
mod history;
pub(crate) mod leftover;
pub(crate) mod plan;
pub(crate) mod reshape;
pub(crate) mod run;
mod shaped;

#[cfg(test)]
mod model_tests;
#[cfg(test)]
mod world_tests;
