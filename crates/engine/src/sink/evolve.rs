//! What a target needs when its source table becomes another one: decided by `plan`, `columns` and `fit`, which are pure; kept in order by
//! `queue`; done by `run`.

pub(crate) mod columns;
pub(crate) mod fit;
pub(crate) mod plan;
pub(crate) mod queue;
pub(crate) mod run;

#[cfg(test)]
mod model_tests;
#[cfg(test)]
mod world_tests;
