//! Reads and writes SQL.
//!
//! [`Query::table_changes`](crate::event::Query::table_changes) tells what a logged statement does, and
//! [`Field::literal`](crate::reader::Field::literal) writes a value for a new one.

pub(crate) mod changes;
pub(crate) mod quote;

pub use changes::{TableChange, TableName};
pub use quote::{SESSION, hex_literal, quote_name, quote_text};
