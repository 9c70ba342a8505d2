//! Fetches the list of prepared XA transactions from the server.

use std::collections::BTreeSet;

use millstream_binlog::Position;
use millstream_wire::statements::{Ask, statement};
use millstream_wire::{Error, Flavor, Request, ServerVersion};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::merge::Xid;
use crate::snapshot::pool::JobError;
use crate::snapshot::sessions::Sessions;
use crate::snapshot::watermark::{XA_RECOVER, prepared_xa};
use crate::snapshot::{ReadError, reader};
use crate::tasks::supervised;

/// The error code that XA RECOVER returns if the user lacks the privilege (`ER_XAER_RMERR`).
const REFUSED: u16 = 1401;

/// The result of a poll.
#[derive(Debug)]
pub(crate) enum Answer {
    /// The end of the binlog, and the XA transactions that were listed as prepared just before or just after it was
    /// read.
    Listed(BTreeSet<Xid>, Position),
    /// The user lacks the privilege.
    Refused(ReadError),
    Failed(JobError),
}

/// A handle to the task that runs XA RECOVER.
pub(crate) struct XaPoller {
    asks: mpsc::Sender<()>,
    answers: mpsc::Receiver<Answer>,
    busy: bool,
    task: JoinHandle<()>,
}

impl Drop for XaPoller {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl XaPoller {
    /// Starts the task.
    pub(crate) fn start(sessions: Sessions) -> Self {
        let (asks, mut asked) = mpsc::channel(1);
        let (answered, answers) = mpsc::channel(1);
        let task = tokio::spawn(supervised(async move {
            while asked.recv().await.is_some() {
                if answered.send(answer(&sessions).await).await.is_err() {
                    return;
                }
            }
        }));
        Self { asks, answers, busy: false, task }
    }

    /// Whether a request is in flight.
    pub(crate) const fn is_busy(&self) -> bool {
        self.busy
    }

    /// Sends a request, unless one is in flight.
    pub(crate) fn ask(&mut self) {
        if !self.busy {
            self.busy = self.asks.try_send(()).is_ok();
        }
    }

    /// Returns the result of the request. Stays pending if there is none. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Answer {
        match self.answers.recv().await {
            Some(answer) => {
                self.busy = false;
                answer
            }
            None => core::future::pending().await,
        }
    }
}

async fn answer(sessions: &Sessions) -> Answer {
    match ask(sessions).await {
        Ok((xids, end)) => Answer::Listed(xids, end),
        Err(JobError::Read(e)) if e.connection().is_some_and(is_refused) => Answer::Refused(e),
        Err(failure) => Answer::Failed(failure),
    }
}

async fn ask(sessions: &Sessions) -> Result<(BTreeSet<Xid>, Position), JobError> {
    let mut connection = sessions.take().await?;
    let open = &mut connection;
    let requests = [XA_RECOVER, statement(Ask::BinlogStatus, open.version()), XA_RECOVER].map(Request::Query);
    open.pipeline(&requests).await.map_err(JobError::Wire)?;
    let mut xids = prepared_xa(open).await.map_err(JobError::Read)?;
    let end = reader::high_watermark(open).await.map_err(JobError::Read)?;
    // List again: a transaction that was still being prepared may have logged its commit before `end` without being
    // visible yet.
    xids.append(&mut prepared_xa(open).await.map_err(JobError::Read)?);
    sessions.put(connection).await;
    Ok((xids, end))
}

/// Whether XA RECOVER failed for lack of a privilege.
pub(crate) fn is_refused(e: &Error) -> bool {
    e.is_access_denied() || e.server_error().is_some_and(|e| e.code == REFUSED)
}

/// Whether the server logs XA PREPARE. Older ones log the transaction as a whole when it is committed.
pub(crate) fn logs_prepare(version: ServerVersion) -> bool {
    version.is_at_least(Flavor::MariaDb, (10, 5, 0)) || version.is_at_least(Flavor::MySql, (5, 7, 7))
}
