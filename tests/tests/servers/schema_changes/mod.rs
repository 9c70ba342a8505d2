//! Statements that change captured tables, on real servers: targets follow, and end equal to the source.
//!
//! `MILLSTREAM_LONG` (`.ci/long schema`) adds servers, statements and tables. Deaths and races at chosen places are in `hooks/schema.rs`;
//! docs/internals/schema-changes.md says which test shows what.

pub(crate) mod bed;
mod columns;
mod definitions;
mod differential;
mod doris;
mod layout;
mod names;
mod partitions;
mod policy;
mod random;
mod reasons;
mod recovery;
mod source;
mod statements;
mod sweep;
mod tables;
mod tools;
mod values;
