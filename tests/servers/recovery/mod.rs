//! Unattended recovery, as `docs/recovery.md` describes it.

mod bad_values;
mod certificates;
mod crashes;
mod fallbacks;
mod freshness;
mod gate;
mod passwords;
mod pipeline;
mod postponed;
mod purged;
mod resuming;
mod slices;
