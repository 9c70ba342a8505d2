use core::time::Duration;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Limits a group of connections to one large packet in memory at a time. The next large packet is read only after all
/// slices of the previous one are dropped. Until then, the server that is sending it waits, as it does for any slow
/// client.
///
/// Do not wait for a large packet while you hold another one: this deadlocks.
#[derive(Clone, Debug)]
pub struct LargePackets {
    over: usize,
    permits: Arc<Semaphore>,
    pub(super) patience: Option<Duration>,
}

impl LargePackets {
    /// Treats packets (rows, events) of more than `bytes` as large. `bytes` should be at least 256 KiB, because smaller
    /// packets are never limited.
    #[must_use]
    pub fn over(bytes: usize) -> Self {
        Self { over: bytes, permits: Arc::new(Semaphore::new(1)), patience: None }
    }

    /// Sets how long a connection may wait for its turn to read a large packet. After that time it fails with a timeout
    /// error. Use this for connections that must not block for long, such as those that hold locks on the server.
    /// Clones without this setting share the same limit and wait indefinitely.
    #[must_use]
    pub fn patience(mut self, patience: Duration) -> Self {
        self.patience = Some(patience);
        self
    }

    pub(super) const fn is_large(&self, size: usize) -> bool {
        size > self.over
    }

    /// Waits for the permit. Cancel safe.
    pub(super) async fn permit(&self) -> Option<Permit> {
        // The semaphore is never closed.
        Arc::clone(&self.permits).acquire_owned().await.ok().map(Permit)
    }
}

/// The permit to hold one large packet in memory.
#[derive(Debug)]
pub(super) struct Permit(OwnedSemaphorePermit);

impl Permit {
    /// Attaches the permit to `packet`, so that dropping its last slice releases the permit.
    pub(super) fn hold(self, packet: Bytes) -> Bytes {
        Bytes::from_owner(Held { packet, _place: self.0 })
    }
}

struct Held {
    packet: Bytes,
    _place: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.packet
    }
}
