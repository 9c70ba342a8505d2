//! Everything that was public in the four crates at a released commit still exists, with the same names and types. Each module
//! `at_COMMIT` uses the whole API of that commit, so a breaking change fails to compile. `.ci/api` generates the modules, and
//! `.ci/long api` checks that they are unedited.
//!
//! After a rename, keep the old name as a deprecated `type` alias or, for traits, functions and tuple structs, as a
//! `pub use … as …`. Fields, variants and type parameters keep their names.

#![allow(dead_code, deprecated, unused_imports, unused_variables, non_snake_case, missing_docs)]
#![allow(clippy::all, clippy::restriction, reason = "generated code that mirrors the signatures")]

mod at_24aeca15;
mod at_44d15e7;
mod at_afdbf27;

/// Asserts at compile time that a field has the type `T`.
const fn is<T>(field: T) -> T {
    field
}
