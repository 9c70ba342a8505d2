//! The expressions of `filter`, `columns` and `keep_deleted`: a small, typed subset of MySQL's syntax. Does no I/O.
//!
//! [`parse`] turns text into an [`Expr`]. [`Program::compile`] checks its types against a table's columns, and the
//! program then evaluates rows of borrowed values. No error contains a value of a row.

mod arithmetic;
mod calendar;
mod case_pattern;
mod cast;
mod check;
mod collate;
mod compare;
mod compose;
pub(crate) mod condition;
mod corrected;
mod date_format;
mod dates;
mod derivation;
mod eval;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
mod json;
mod letters;
mod node;
mod number;
mod parse;
mod pattern;
mod prepare;
mod program;
mod read;
mod settings;
mod signature;
mod source_sql;
mod strings;
mod syntax;
#[cfg(test)]
mod tests;
mod text;
mod token;
mod types;
mod value;
mod warnings;
mod wide;

pub(crate) use calendar::{days, seconds};
pub(crate) use check::{Dialect, Scope, check_alone, may_compare_text};
pub(crate) use node::Declared;
pub(crate) use parse::parse;
pub(crate) use program::{Computed, Program};
pub(crate) use settings::{HashKey, Settings};
pub(crate) use syntax::Expr;
pub(crate) use types::reads_alike;
pub(crate) use value::{Context, Fault};
