//! The public API of commit 24aeca15.

use super::is;

#[rustfmt::skip]
mod binlog;
#[rustfmt::skip]
mod doris_sink;
#[rustfmt::skip]
mod engine;
#[rustfmt::skip]
mod wire;
