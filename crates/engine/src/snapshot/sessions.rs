//! The connection pool for table reads and their side queries.
//!
//! A task holds a connection only for one request. So logins are rare, and one free connection is enough for all tasks.

use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use millstream_wire::{ConnectOptions, Connection, LargePackets};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::connect::connect_pipelined;
use crate::mutex::lock;
use crate::snapshot::dialect::ChunkReadMode;
use crate::snapshot::failure::JobError;
use crate::snapshot::reader::{identity_statement, server_identity, session_setup_before};
use crate::tasks::supervised;

/// How long an unused connection stays open, and how long the source's connection limit is remembered.
const IDLE: Duration = Duration::from_secs(60);
/// Without a limit, one locked table would occupy all readers.
const LOCK_WAIT: &str = "SET SESSION lock_wait_timeout = 3";
/// At the connection limit: how long an unused connection stays open, and how long a task waits for a used one.
const SCARCE: Duration = Duration::from_secs(2);
/// A connection that was unused for this long is tested, because the server may have closed it.
const STALE: Duration = Duration::from_secs(1);

/// A handle to the pool. Its sessions are set up for chunk reads, on the server that the stream comes from.
#[derive(Clone)]
pub(crate) struct Sessions {
    pool: Arc<Pool>,
    large: Option<LargePackets>,
}

struct Pool {
    connect: ConnectOptions,
    server_uuid: String,
    dialect: ChunkReadMode,
    state: Mutex<State>,
    returned: Notify,
}

#[derive(Default)]
struct State {
    /// The unused connections with the time of their last use, oldest first.
    idle: Vec<(Instant, Connection)>,
    limit_reached: Option<Instant>,
    /// Whether [`close_unused`] is running.
    is_watched: bool,
}

impl State {
    fn is_scarce(&self) -> bool {
        self.limit_reached.is_some_and(|at| at.elapsed() < IDLE)
    }
}

impl Pool {
    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    async fn next_idle(&self) -> Option<(Instant, Connection)> {
        loop {
            match &mut *self.state() {
                state if state.idle.is_empty() && state.is_scarce() => {}
                state => return state.idle.pop(),
            }
            self.returned.notified().await;
        }
    }

    async fn take(&self) -> Result<Connection, JobError> {
        while let Ok(Some((used, mut connection))) = timeout(SCARCE, self.next_idle()).await {
            if used.elapsed() < STALE || connection.ping().await.is_ok() {
                return Ok(connection);
            }
        }
        let connected = connect_pipelined(&self.connect).await.map_err(JobError::Wire);
        if connected.as_ref().is_err_and(JobError::is_connection_limit) {
            self.state().limit_reached = Some(Instant::now());
        }
        let mut connection = connected?;
        let next = [LOCK_WAIT, identity_statement(connection.version())];
        session_setup_before(&mut connection, self.dialect, &next).await.map_err(JobError::Read)?;
        connection.execute(LOCK_WAIT).await.map_err(JobError::Wire)?;
        let uuid = server_identity(&mut connection).await.map_err(JobError::Read)?;
        if uuid == self.server_uuid { Ok(connection) } else { Err(JobError::OtherServer(uuid)) }
    }

    /// Removes the connections that were unused for too long. `None` if there is no unused connection.
    fn expired(&self) -> Option<Vec<(Instant, Connection)>> {
        let mut state = self.state();
        let limit = if state.is_scarce() { SCARCE } else { IDLE };
        state.is_watched = !state.idle.is_empty();
        state.is_watched.then(|| state.idle.extract_if(.., |(used, _)| used.elapsed() >= limit).collect())
    }
}

impl Sessions {
    pub(crate) fn new(connect: ConnectOptions, server_uuid: String, dialect: ChunkReadMode) -> Self {
        let pool = Pool { connect, server_uuid, dialect, state: Mutex::default(), returned: Notify::new() };
        Self { pool: Arc::new(pool), large: None }
    }

    /// A handle whose connections observe this limit on large rows.
    pub(super) fn with_large_packets(&self, large: LargePackets) -> Self {
        Self { pool: Arc::clone(&self.pool), large: Some(large) }
    }

    /// Takes an unused connection, or opens one.
    pub(crate) async fn take(&self) -> Result<Connection, JobError> {
        let mut connection = Box::pin(self.pool.take()).await?;
        connection.set_large_packets(self.large.clone());
        Ok(connection)
    }

    /// Takes the next unused connection, for a task that has hit the source's connection limit.
    pub(crate) async fn take_open(&self) -> Option<Connection> {
        self.pool.state().limit_reached = Some(Instant::now());
        let (_, mut connection) = timeout(SCARCE, self.pool.next_idle()).await.ok()??;
        connection.set_large_packets(None);
        Some(connection)
    }

    /// Returns a connection that has no open transaction, no unread result and its original settings.
    pub(crate) async fn put(&self, mut connection: Connection) {
        // This deallocates its dropped statements, which count against the server's `max_prepared_stmt_count`.
        if connection.pipeline(&[]).await.is_err() {
            return;
        }
        let mut state = self.pool.state();
        state.idle.push((Instant::now(), connection));
        if !core::mem::replace(&mut state.is_watched, true) {
            tokio::spawn(supervised(close_unused(Arc::downgrade(&self.pool))));
        }
        self.pool.returned.notify_one();
    }

    /// Like [`Self::put`], for a connection whose settings were changed.
    pub(crate) async fn reset_and_put(&self, mut connection: Connection) {
        if session_setup_before(&mut connection, self.pool.dialect, &[LOCK_WAIT]).await.is_ok()
            && connection.execute(LOCK_WAIT).await.is_ok()
        {
            self.put(connection).await;
        }
    }
}

async fn close_unused(pool: Weak<Pool>) {
    while let Some(expired) = pool.upgrade().and_then(|pool| pool.expired()) {
        for (_, connection) in expired {
            connection.close().await;
        }
        sleep(SCARCE).await;
    }
}

#[cfg(test)]
mod tests;
