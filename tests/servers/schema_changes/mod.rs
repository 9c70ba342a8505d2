//! Schema changes of captured tables on real servers. They are applied to the targets, which must end equal to the
//! source.
//!
//! `MILLSTREAM_LONG` (`.ci/long schema`) adds servers, statements and tables. Crashes and races at failpoints are in
//! `exactly_once/failpoints/schema.rs`; docs/internals/schema-changes.md explains the rules.

mod columns;
mod damaged_text;
mod definitions;
mod differential;
mod doris;
mod drops;
mod layout;
mod names;
mod new_tables;
mod partitions;
mod policy;
mod random;
mod reasons;
mod recovery;
mod rejected_names;
mod reloads;
mod source;
mod statements;
mod sweep;
mod tables;
mod tools;
mod values;
mod without_scan;
