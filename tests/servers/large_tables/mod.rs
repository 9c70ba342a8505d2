//! The features of `docs/tasks.md`, with sizes scaled down. The `large` benchmark runs the real sizes.

mod big_table;
mod buckets;
mod bulk;
mod command_proxy;
mod concurrency;
mod flexible;
mod layout;
mod load_limits;
mod locks;
mod memory;
mod range_scans;
mod round_trips;
mod scans;
mod soak;
mod throttle;
