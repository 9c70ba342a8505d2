//! Delivery into Doris (`docs/sink-doris.md`) and into JSON Lines (`docs/reference/jsonl.md`).

pub(crate) mod analysts;
mod conformance;
pub(crate) mod corrected_histories;
mod degraded;
mod doris_errors;
mod histories;
mod jsonl;
mod mirrors;
mod one_table;
mod rejected_loads;
mod releases;
mod scanned_histories;
mod stand_ins;
