//! Encodes rows into batches, and decides when and how each batch becomes a load. `batcher` is the entry point.

pub(crate) mod account;
pub(crate) mod attached_target;
pub(crate) mod batcher;
pub(crate) mod bulk;
pub(crate) mod deferred;
pub(crate) mod encoder_job;
pub(crate) mod encoder_pool;
mod job_queue;
pub(crate) mod load_budget;
pub(crate) mod pending;
pub(crate) mod schedule;
pub(crate) mod sequence;
pub(crate) mod shared_load;
mod spare_buffers;
pub(crate) mod spill;
mod targets;
pub(crate) mod throttle;
