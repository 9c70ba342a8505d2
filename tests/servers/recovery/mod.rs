//! Unattended recovery, as `docs/recovery.md` describes it.

mod bad_values;
mod certificates;
mod crashes;
mod each_request;
mod fallbacks;
mod freshness;
mod isolation;
mod lossless;
mod passwords;
mod postponed;
mod purged;
mod rebuilds;
mod resuming;
mod shared_waits;
mod slices;
mod statement_proxy;
mod two_tables;
