//! Table changes: column clauses ([`columns`]), schema change jobs ([`jobs`]), row conversion ([`rows`]), and renaming
//! or dropping tables ([`tables`]).
//!
//! Light changes are done when the statement returns. Heavy ones are jobs, which wait for every transaction that began
//! before them. `Fault::HeavyJob` sets how long they then take.

mod columns;
mod jobs;
mod rows;
mod tables;
mod types;

use super::table::Schema;
pub(crate) use columns::{Clause, Position};
pub(crate) use jobs::{AlterContext, Job, not_normal};
pub(crate) use rows::current;
pub(crate) use types::check as may_become;

/// Why a change was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Refused {
    /// A message with the generic error code 1105.
    Said(String),
    /// A message with a specific MySQL error code.
    Coded(u16, String),
    /// An error code and a message that is sent without the usual prefix.
    Thrown(u16, String),
}

impl From<String> for Refused {
    fn from(text: String) -> Self {
        Self::Said(text)
    }
}

impl From<&str> for Refused {
    fn from(text: &str) -> Self {
        Self::Said(text.to_owned())
    }
}

/// Internal column metadata for schema changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Origin {
    /// The column ID. It survives a rename and is never reused.
    pub(crate) id: u32,
    /// Whether ALTER TABLE defined the column. The FE then considers it different from the same definition in CREATE
    /// TABLE.
    altered: bool,
    /// The value in rows that were written before the column was added.
    older: Option<String>,
}

/// Internal table metadata for schema changes.
#[derive(Debug)]
pub(crate) struct History {
    /// The next column ID.
    next_column: u32,
    /// The ID of the table's base index, which a heavy schema change replaces.
    pub(crate) index: i64,
    /// How often its schema changed.
    pub(crate) version: u32,
    /// The schema hash, which a heavy change also replaces.
    pub(crate) hash: u32,
}

impl History {
    /// Assigns column IDs for a new table.
    pub(crate) fn begin(id: i64, schema: &mut Schema) -> Self {
        for (column, number) in schema.columns.iter_mut().zip(1..) {
            column.origin.id = number;
        }
        let next_column = u32::try_from(schema.columns.len()).unwrap_or(0) + 1;
        Self { next_column, index: id, version: 0, hash: new_hash() }
    }
}

fn new_hash() -> u32 {
    fastrand::u32(100_000_000..=i32::MAX.unsigned_abs())
}
