//! What surrounds the starts of a run: waiting for servers or for the lease, signals, progress, and how it ends.

pub(super) mod ending;
pub(super) mod events;
pub(super) mod pause;
pub(super) mod progress;
pub(crate) mod session;
pub(crate) mod signals;
pub(super) mod standby;
pub(super) mod wait_for_servers;
