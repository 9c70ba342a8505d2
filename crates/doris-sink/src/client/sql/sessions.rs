//! Extra SQL sessions, for work on many tables at once. All other statements take turns on the main session.

use millstream_wire::Connection;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::Sql;
use crate::error::SinkError;

/// The most sessions that a client keeps for its statements, including the main one.
pub const SESSIONS: usize = 8;

tokio::task_local! {
    static NUMBER: usize;
}

/// An open session, and the time of its last statement.
type Session = Mutex<Option<(Connection, Instant)>>;

#[derive(Debug, Default)]
pub(crate) struct Sessions {
    main: Session,
    extra: [Session; SESSIONS - 1],
}

impl Sessions {
    fn current_extra(&self) -> Option<&Session> {
        let number = NUMBER.try_with(|number| *number).ok()?;
        self.extra.get(number.checked_sub(1)?)
    }

    /// The session for the caller's statements.
    pub(crate) fn current(&self) -> &Session {
        self.current_extra().unwrap_or(&self.main)
    }

    /// Call it before any statement.
    pub(super) fn set_main(&self, session: Connection) {
        if let Ok(mut main) = self.main.try_lock() {
            *main = Some((session, Instant::now()));
        }
    }

    pub(super) fn take_main(&mut self) -> Option<(Connection, Instant)> {
        self.main.get_mut().take()
    }

    pub(crate) fn is_on_main(&self) -> bool {
        self.current_extra().is_none()
    }
}

/// Runs the statements of `work` on the session with this number, which is below [`SESSIONS`]. The main one is 0.
pub fn on_session<F: Future>(number: usize, work: F) -> impl Future<Output = F::Output> {
    NUMBER.scope(number, work)
}

impl Sql<'_> {
    /// Opens an extra session. It sees the effects of all earlier statements, even if it has reached another FE.
    ///
    /// # Errors
    /// Fails if the FE is unreachable, or rejects the login or `SYNC`.
    pub async fn open_session(self, number: usize) -> Result<(), SinkError> {
        on_session(number, self.client.port.query("opening another session", "SYNC")).await.map(drop)
    }

    /// Runs `work` on an extra session, so that it does not delay the statements of others. `hint` chooses the session.
    /// It sees the effects of all earlier statements, and the main session then sees its own.
    ///
    /// # Errors
    /// Fails if the main session cannot catch up with the work.
    pub async fn beside_main<F: Future>(self, hint: usize, work: F) -> Result<F::Output, SinkError> {
        let number = (hint % (SESSIONS - 1)).saturating_add(1);
        // The account may be at its limit of connections.
        if self.open_session(number).await.is_err() {
            return Ok(work.await);
        }

        let output = on_session(number, work).await;
        self.client.port.query("catching up with another session", "SYNC").await.map(|_| output)
    }

    /// Closes the extra sessions that are idle.
    pub async fn close_extra_sessions(self) {
        for session in &self.client.port.sessions.extra {
            let idle = session.try_lock().ok().and_then(|mut session| session.take());
            if let Some((connection, _)) = idle {
                connection.close().await;
            }
        }
    }
}
