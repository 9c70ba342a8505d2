//! Unattended recovery, as `docs/reference/recovery.md` describes it.

mod bad_values;
mod catalog_waits;
mod catching_up;
mod certificates;
mod column_check;
mod crashes;
mod decoupled;
mod departures;
mod each_request;
mod fallbacks;
mod freshness;
mod gaps;
mod isolation;
mod load_times;
mod lossless;
mod many_tables;
mod missing_values;
mod parking;
mod passwords;
mod postponed;
mod proxies;
mod purged;
mod rebuilds;
mod remnants;
mod restores;
mod resuming;
mod separate_targets;
mod shared_waits;

mod signals;
mod start_requests;
mod statement_proxy;
mod two_tables;
mod unanswered;
mod unfinished;
