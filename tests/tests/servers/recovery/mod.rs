//! Unattended recovery, as `docs/recovery.md` describes it.

mod bad_values;
mod fallbacks;
mod freshness;
mod gate;
mod passwords;
mod pipeline;
mod purged;
mod resuming;
mod slices;
