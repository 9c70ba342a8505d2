//! Keeps sessions for a moment after their use. The steps of a start have a client each, and would otherwise all log in.

use core::time::Duration;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use millstream_wire::Connection;
use tokio::runtime::{self, Handle};
use tokio::time::{Instant, sleep};

use super::SqlPort;
use crate::cluster::Cluster;
use crate::mutex::lock;

const LIFETIME: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct Kept<T> {
    session: Connection,
    facts: T,
    since: Instant,
    /// No other runtime can use the socket.
    runtime: runtime::Id,
}

/// Has room for one session, with what is known of it.
#[derive(Debug)]
pub(super) struct Slot<T>(Arc<Mutex<Option<Kept<T>>>>);

impl<T> Default for Slot<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T: Send + 'static> Slot<T> {
    pub(super) fn take(&self) -> Option<(Connection, T)> {
        let runtime = Handle::try_current().ok()?.id();
        let kept = lock(&self.0).take().filter(|kept| kept.runtime == runtime && kept.since.elapsed() < LIFETIME)?;
        Some((kept.session, kept.facts))
    }

    /// Closes the session, unless it is taken within [`LIFETIME`] from its last use.
    pub(super) fn keep(&self, session: Connection, facts: T, since: Instant) {
        let Ok(runtime) = Handle::try_current() else { return };
        *lock(&self.0) = Some(Kept { session, facts, since, runtime: runtime.id() });

        let slot = Arc::downgrade(&self.0);
        runtime.spawn(async move {
            sleep(LIFETIME.saturating_sub(since.elapsed())).await;
            let expired = slot.upgrade().and_then(|slot| lock(&slot).take_if(|kept| kept.since == since));
            if let Some(kept) = expired {
                kept.session.close().await;
            }
        });
    }
}

/// What a client has found out on its main session.
#[derive(Debug)]
struct Facts {
    frontend: usize,
    #[allow(clippy::option_option, reason = "as the field of SqlPort")]
    version: Option<Option<String>>,
    cluster: Option<Cluster>,
}

/// The idle SQL sessions of clients that have the same settings.
#[derive(Debug, Default)]
pub struct IdleSessions {
    /// The main session of a client that was dropped.
    main: Slot<Facts>,
    /// A [fresh](super::fresh) session.
    pub(super) fresh: Slot<()>,
}

impl IdleSessions {
    /// Closes the sessions.
    pub fn clear(&self) {
        self.main.take();
        self.fresh.take();
    }
}

impl SqlPort {
    /// Continues the main session of an earlier client.
    pub(super) fn inherit_session(&self) {
        let Some((session, facts)) = self.idle.main.take() else { return };
        self.current.store(facts.frontend, Ordering::Relaxed);
        *lock(&self.version) = facts.version;
        *lock(&self.cluster) = facts.cluster;
        self.sessions.set_main(session);
    }
}

impl Drop for SqlPort {
    fn drop(&mut self) {
        let is_shared = Arc::strong_count(&self.idle) > 1;
        if is_shared && let Some((session, used)) = self.sessions.take_main() {
            let frontend = self.current.load(Ordering::Relaxed);
            let facts = Facts { frontend, version: self.version(), cluster: *lock(&self.cluster) };
            self.idle.main.keep(session, facts, used);
        }
    }
}
