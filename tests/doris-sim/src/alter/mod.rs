//! Changes of tables: what a front end makes of clauses about columns ([`columns`]), the jobs of heavy changes ([`jobs`]), what
//! becomes of rows ([`rows`]), and new names and ends of whole tables ([`tables`]).
//!
//! Light changes are done when the statement returns. Heavy ones are jobs, which wait for every transaction that was begun
//! before them (F26).

mod columns;
mod jobs;
mod rows;
mod tables;
mod types;

use super::table::Schema;
pub(crate) use columns::{Clause, Position};
pub(crate) use jobs::{Asked, Job, not_normal};
pub(crate) use rows::current;
pub(crate) use types::check as may_become;

/// Why a change is not made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Refused {
    /// What the front end says to it.
    Said(String),
    /// With an error's own number in MySQL.
    Coded(u16, String),
    /// An exception that goes by itself, with its number.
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

/// What ALTER TABLE knows of a column that nobody else sees.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Origin {
    /// Its number, by which rows are found. It stays when the column gets another name, and is no other's ever.
    pub(crate) id: u32,
    /// A column that ALTER TABLE made is not equal to the same one of CREATE TABLE.
    altered: bool,
    /// What rows have there that are older than the column.
    older: Option<String>,
}

/// What ALTER TABLE knows of a table.
#[derive(Debug)]
pub(crate) struct History {
    /// The number of its next column.
    next_column: u32,
    /// Its base index, which a heavy change replaces.
    pub(crate) index: i64,
    /// How often its schema changed.
    pub(crate) version: u32,
    /// A number that a heavy change replaces too.
    pub(crate) hash: u32,
}

impl History {
    /// Of a new table, whose columns get their numbers.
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
