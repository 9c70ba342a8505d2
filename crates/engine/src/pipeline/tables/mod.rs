//! Prepares, claims and cleans up the Doris tables, for a start and for the main loop alike.

pub(super) mod add_table;
pub(super) mod claims;
pub(super) mod clear_text;
pub(super) mod departures;
pub(super) mod masks;
pub(super) mod memory_tables;
mod new_table;
pub(super) mod prepare;
pub(super) mod prune;
pub(crate) mod shards;
pub(crate) mod targets;
pub(super) mod unused;
