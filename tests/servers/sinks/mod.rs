//! Delivery into Doris (`docs/sink-doris.md`) and into JSON Lines (`docs/reference/jsonl.md`).

pub(crate) mod conformance;
pub(crate) mod degraded;
mod doris_errors;
mod histories;
mod jsonl;
mod mirrors;
mod one_table;
mod rejected_loads;
mod releases;
mod stand_ins;
