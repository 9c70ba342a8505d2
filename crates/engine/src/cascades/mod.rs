//! Follows foreign key cascades that the server does not write to the binlog (docs/reference/source-servers.md).
//!
//! Cascades are not imitated. When a parent row is deleted or its referenced columns change, its values become
//! *suspects* of the child table. A *round* (`verify/rounds.rs`) later finds the child's rows with these values, in
//! Doris and in the source, and repairs them. `docs/internals/cascades.md` explains the rules.
//!
//! Rounds also read the rows whose key an update with a partial image has changed (`tracker/unsent.rs`).

pub(crate) mod catalog;
mod graph;
pub(crate) mod lookup;
#[cfg(test)]
mod model_tests;
mod moves;
mod rows;
mod scope;
mod suspects;
mod tracker;
mod unions;

pub(crate) use rows::value_text;
pub(crate) use scope::{Scope, Unfollowed};
pub(crate) use suspects::{Stored, Value, Work};
pub(crate) use tracker::Cascades;
pub(crate) use unions::Unions;
