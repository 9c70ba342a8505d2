//! What a logged statement does: see [`Query::table_changes`](crate::event::Query::table_changes).
//!
//! The hidden items are shared with `millstream-engine`, and are not part of the stable API.

mod changes;
#[doc(hidden)]
pub mod cursor;
#[doc(hidden)]
pub mod head;
#[doc(hidden)]
pub mod secret;
#[doc(hidden)]
pub mod text;
#[doc(hidden)]
pub mod token;

#[doc(hidden)]
pub use changes::table_changes;
pub use changes::{TableChange, TableName};
