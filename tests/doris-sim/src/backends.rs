//! The BEs that are registered with the FE: their addresses, tags and liveness.

use crate::options::{BeHosts, SimOptions};
use crate::{DorisSim, lock};
use std::net::SocketAddr;
use std::sync::Mutex;

/// The default of `abort_txn_after_lost_heartbeat_time_second`, in milliseconds.
const LOST_AFTER_MS: i64 = 300_000;

/// A BE as the FE sees it.
#[derive(Clone, Debug)]
pub(crate) struct Backend {
    pub(crate) id: usize,
    pub(crate) address: SocketAddr,
    /// The value of `tag.location`.
    pub(crate) tag: String,
    stopped_ms: Option<i64>,
}

impl Backend {
    pub(crate) fn is_alive(&self) -> bool {
        self.stopped_ms.is_none()
    }

    /// Whether it has been down for so long that the FE aborts its unfinished loads.
    pub(crate) fn is_lost(&self, now: i64) -> bool {
        self.stopped_ms.is_some_and(|at| now - at >= LOST_AFTER_MS)
    }
}

/// A location tag as the FE prints it.
pub(crate) fn location(tag: &str) -> String {
    format!("{{\"location\" : \"{tag}\"}}")
}

/// All registered BEs, in the order of [`DorisSim::be_addrs`].
#[derive(Debug, Default)]
pub(crate) struct Backends {
    all: Mutex<Vec<Backend>>,
    /// `allow_replica_on_same_host`.
    pub(crate) allows_same_host: bool,
    /// Whether the cluster is in compute-storage decoupled mode, in which BEs hold no replicas.
    pub(crate) is_decoupled: bool,
}

impl Backends {
    pub(crate) fn new(opts: &SimOptions, addresses: impl Iterator<Item = SocketAddr>) -> Self {
        let backend = |(id, address)| Backend { id, address, tag: "default".into(), stopped_ms: None };
        Self {
            all: Mutex::new((10_001..).zip(addresses).map(backend).collect()),
            allows_same_host: opts.be_hosts == BeHosts::Shared,
            is_decoupled: opts.cloud,
        }
    }

    pub(crate) fn all(&self) -> Vec<Backend> {
        lock(&self.all).clone()
    }

    pub(crate) fn get(&self, index: usize) -> Backend {
        lock(&self.all)[index].clone()
    }

    pub(crate) fn is_alive(&self, index: usize) -> bool {
        lock(&self.all)[index].is_alive()
    }

    pub(crate) fn live_addresses(&self) -> Vec<SocketAddr> {
        lock(&self.all).iter().filter(|be| be.is_alive()).map(|be| be.address).collect()
    }
}

impl DorisSim {
    /// Kills a BE. Its port refuses connections, and the FE knows at once that it is dead.
    ///
    /// Loads that it was receiving stay in PREPARE until it starts again, or for five minutes.
    pub fn stop_be(&self, index: usize) {
        let shared = &self.shared;
        let _world = shared.world();
        lock(&shared.backends.all)[index].stopped_ms.get_or_insert_with(|| shared.clock.now_ms());
        shared.be_ports[index].close();
        shared.be_restart[index].notify_one();
    }

    /// Starts a stopped BE at its old address. Its replicas are up to date at once.
    pub fn start_be(&self, index: usize) {
        let shared = &self.shared;
        if !shared.backends.is_alive(index) {
            shared.restart_be(index);
            lock(&shared.backends.all)[index].stopped_ms = None;
            shared.be_ports[index].open();
        }
    }

    /// Sets `tag.location` of a BE, which is `default` at first. Existing replicas do not move.
    pub fn tag_be(&self, index: usize, tag: &str) {
        tag.clone_into(&mut lock(&self.shared.backends.all)[index].tag);
    }
}
