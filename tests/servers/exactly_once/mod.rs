//! Every change arrives once despite races, faults and kills (`docs/internals/exactly-once.md`).

pub(crate) mod chaos;
mod combinations;
mod disconnects;
pub(crate) mod failpoints;
mod keyless;
mod kills;
mod replicate;
mod snapshot_resume;
mod snapshot_sql;
mod snapshot_values;
pub(crate) mod torture;
mod versions;
