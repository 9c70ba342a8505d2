//! Merged tables: many source tables in one Doris table.

mod bed;
mod claims;
mod delivery;
mod lifecycle;
mod schema;
