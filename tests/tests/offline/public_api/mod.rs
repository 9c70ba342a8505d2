//! Everything that was public in the four crates at a release still exists, with the same names and types. Each module uses
//! one crate's whole API at all commits in `tests/api/releases.txt`, so a breaking change fails to compile. `.ci/api` generates
//! the modules, and `.ci/long api` checks that they are unedited. Nothing calls them, so rustc generates no code for them.
//!
//! After a rename, keep the old name as a deprecated `type` alias or, for traits, functions and tuple structs, as a
//! `pub use … as …`. Fields, variants and type parameters keep their names.

#![allow(dead_code, deprecated, unused_imports, unused_variables, non_snake_case, missing_docs)]
#![allow(clippy::all, clippy::restriction, reason = "generated code that mirrors the signatures")]

#[rustfmt::skip]
mod binlog;
#[rustfmt::skip]
mod doris_sink;
#[rustfmt::skip]
mod engine;
#[rustfmt::skip]
mod wire;

/// Asserts at compile time that a field has the type `T`.
const fn is<T>(field: T) -> T {
    field
}
