//! Checks that the Doris tables still have their columns and rows.

pub(crate) mod checked;
pub(crate) mod observed;
mod replaced_columns;
pub(crate) mod schema_check;
pub(crate) mod tablets;
pub(crate) mod target_check;
pub(crate) mod versions;
