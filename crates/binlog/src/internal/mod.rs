//! What the other millstream crates need from this one. It can change at any time.
//!
//! The submodules read SQL: they are the tokenizer and the start of the engine's DDL parser.

pub mod cursor;
pub mod head;
pub mod secret;
pub mod text;
pub mod token;

pub use crate::event::query::statement_text;
pub use crate::row::gap::Step;
pub use crate::row::layout::RowLayout;
pub use crate::row::picker::ColumnPicker;
pub use crate::row::shared_row::SharedRow;
pub use crate::sql::changes::table_changes;
pub use crate::sql::quote::{is_hidden, write_quoted};
pub use crate::value::digits::{push_signed, push_unsigned};
pub use crate::value::text::{is_plain_json, plain_json_len, push_short};
