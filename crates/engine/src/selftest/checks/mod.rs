//! All checks, one file for each group.

mod alter;
mod atomic;
mod compression;
mod delivery;
mod history;
mod layout;
mod migrations;
mod mirror;
mod shards;
mod tables;
mod types;
mod upsert;
mod verify;

use super::check::Check;

/// The groups of checks, in the order in which the report lists them.
pub(super) const GROUPS: &[&[Check]] = &[
    types::CHECKS,
    delivery::CHECKS,
    compression::CHECKS,
    upsert::CHECKS,
    alter::CHECKS,
    migrations::CHECKS,
    tables::CHECKS,
    layout::CHECKS,
    history::CHECKS,
    mirror::CHECKS,
    shards::CHECKS,
    atomic::CHECKS,
    verify::CHECKS,
];
