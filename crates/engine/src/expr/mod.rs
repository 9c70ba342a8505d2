//! The expressions of `filter`, `columns` and `keep_deleted`: a small, typed subset of MySQL's syntax. Does no I/O.
//!
//! [`parse`] turns text into an [`Expr`]. [`Program::compile`] checks its types against a table's columns, and the
//! program then evaluates rows of borrowed values. No error contains a value of a row.

mod calendar;
mod check;
mod eval;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
mod json;
mod number;
mod parse;
mod program;
mod strings;
mod syntax;
#[cfg(test)]
mod tests;
mod token;
mod types;

pub(crate) use calendar::days;
pub(crate) use check::{Scope, check_alone};
pub(crate) use eval::{Context, Fault, HashKey, Settings};
pub(crate) use parse::parse;
pub(crate) use program::{Computed, Program};
pub(crate) use syntax::Expr;
pub(crate) use types::reads_alike;
