//! The source servers of a run, the proxies in front of them, and the switchovers between them.
//!
//! Outside a switchover, the standby is read-only and replicates from nowhere, like an old primary that stays up. The
//! pipeline must therefore end each round on the primary.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, TryLockError};

use millstream_tests::proxy::Proxy;
use millstream_tests::server::{self, Server};

use super::settings::Settings;
use crate::support::replication::{promote, rejoin, switch_over};

pub(super) struct Hosts {
    /// For each server, the proxy between the engines and it.
    pub(super) proxies: Vec<Proxy>,
    servers: Vec<Server>,
    primary: AtomicUsize,
    /// Locked during a switchover. The test writes as root, whom `read_only` does not stop.
    roles: Mutex<()>,
}

impl Hosts {
    /// `None` if the test is skipped.
    pub(super) fn start(settings: &Settings) -> Option<Self> {
        let mut servers = Vec::new();
        for _ in 0..=usize::from(settings.has_standby()) {
            servers.push(server::or_skip(Server::start(settings.server()))?);
        }

        let proxies = servers.iter().map(|server| Proxy::to_port(server.port()).unwrap()).collect();
        Some(Self { proxies, servers, primary: AtomicUsize::new(0), roles: Mutex::new(()) })
    }

    pub(super) fn primary(&self) -> &Server {
        &self.servers[self.primary.load(Ordering::SeqCst)]
    }

    /// The address under which the engines know the primary.
    pub(super) fn primary_address(&self) -> String {
        format!("127.0.0.1:{}", self.proxies[self.primary.load(Ordering::SeqCst)].port())
    }

    /// The ports of the servers themselves.
    pub(super) fn ports(&self) -> Vec<u16> {
        self.servers.iter().map(Server::port).collect()
    }

    /// Gives the standby, if there is one, the accounts and tables that the primary has so far.
    pub(super) fn prepare_standby(&self) {
        let [primary, standby] = &self.servers[..] else { return };
        if primary.flavor().is_mariadb() {
            primary.sql("GRANT SLAVE MONITOR ON *.* TO repl@'%'");
        }

        standby.sql("SET GLOBAL read_only = ON");
        rejoin(standby, primary);
        promote(standby);
    }

    /// Keeps the primary in its role while the result lives. `None` during a switchover.
    pub(super) fn hold(&self) -> Option<MutexGuard<'_, ()>> {
        let held = self.roles.try_lock();
        assert!(!matches!(held, Err(TryLockError::Poisoned(_))), "a switchover has failed");
        held.ok()
    }

    /// Lets the standby catch up, and makes it the primary.
    pub(super) fn switch_over(&self) {
        let _held = self.roles.lock().unwrap();
        let next = 1 - self.primary.load(Ordering::SeqCst);

        rejoin(&self.servers[next], self.primary());
        switch_over(self.primary(), &self.servers[next]);
        self.primary.store(next, Ordering::SeqCst);
    }
}
