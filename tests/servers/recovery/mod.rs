//! Unattended recovery, as `docs/recovery.md` describes it.

mod bad_values;
mod certificates;
mod crashes;
mod fallbacks;
mod freshness;
mod lossless;
mod passwords;
mod postponed;
mod purged;
mod rebuilds;
mod resuming;
mod slices;
mod two_tables;
