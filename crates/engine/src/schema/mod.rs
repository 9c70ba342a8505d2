//! What the server says about tables: its catalog, and the statements in its log.

pub mod catalog;
pub mod column_type;
pub mod ddl;
pub mod default;
pub(crate) mod described;
pub(crate) mod hidden;
pub(crate) mod ident;
pub(crate) mod migration;
pub(crate) mod reach;
pub(crate) mod secret;
pub(crate) mod versioned;
