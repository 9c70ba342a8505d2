//! Decides what each table and target needs, for `check`, for startup and for a table that is added later. Does no I/O.

mod alias;
pub(crate) mod collisions;
pub(crate) mod consent;
pub(crate) mod copies;
mod decide;
mod events;
pub(crate) mod excluded;
pub(crate) mod exposure;
mod key;
pub(crate) mod merged;
mod mode;
pub(crate) mod new_table;
pub(crate) mod originals;
pub(crate) mod prediction;
pub(crate) mod protection;
pub(crate) mod released;
mod replacement;
pub(crate) mod reshape;
mod routes;
pub(crate) mod sent;
mod shard_name;
pub(crate) mod siblings;
mod spec;
mod start;
mod targets;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod unlogged;
pub(crate) mod withholding;

pub(crate) use decide::{Decision, Rows, Target, shard_rows};
pub(crate) use mode::StartMode;
pub(crate) use replacement::is_of_pipeline;
pub(crate) use shard_name::name_shard;
pub(crate) use spec::{TableSpec, by_name, follow_configuration};
pub(crate) use start::{Start, StartPlan};
pub(crate) use targets::{Existing, prefers_upsert, targets_of, unmirrored};
