//! The integration tests of this crate, linked as one program. A new file needs a `mod` line here.

#![allow(
    clippy::arithmetic_side_effects,
    clippy::cast_possible_truncation,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "tests may panic and print"
)]

mod client;
mod encode;
mod fuzz;
mod image;
mod support;
