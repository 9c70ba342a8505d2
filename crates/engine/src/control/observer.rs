//! Gives `status` and the HTTP endpoint access to a run. It refreshes the status data if that is possible without a
//! long wait, and handles `pause` and `resume`.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::control::Asked;
use crate::status::{Board, Overview, Paused, Phase};

/// Timeouts for the main loop and the source. After a timeout, the previous values are shown.
const LOOP_TIMEOUT: Duration = Duration::from_secs(3);
const SOURCE_TIMEOUT: Duration = Duration::from_secs(1);

/// Requests to refresh the source's binlog status. Each sender is notified once the shared status (`Board`) is updated.
pub(crate) type ProbeRequests = mpsc::Receiver<oneshot::Sender<()>>;

/// A handle for reading the status of a run, and for pausing it.
#[derive(Clone, Debug)]
pub(crate) struct Observer {
    pub(super) board: Board,
    pub(super) requests: mpsc::Sender<Asked>,
    pub(super) probes: mpsc::Sender<oneshot::Sender<()>>,
}

impl Observer {
    pub(crate) const fn board(&self) -> &Board {
        &self.board
    }

    pub(crate) async fn overview(&self) -> Overview {
        timeout(SOURCE_TIMEOUT, self.probe()).await.ok();
        self.refresh().await;
        self.board.overview()
    }

    /// Requests a query of the source's binlog status and table sizes. The receiver may be dropped.
    pub(crate) fn probe(&self) -> oneshot::Receiver<()> {
        let (done, probed) = oneshot::channel();
        self.probes.try_send(done).ok();
        probed
    }

    /// Asks the main loop, if it is running, to pick up pause requests and to publish the current table status.
    pub(crate) fn request_refresh(&self) -> oneshot::Receiver<()> {
        let (done, refreshed) = oneshot::channel();
        if matches!(self.board.phase(), Phase::Running | Phase::Stopping) {
            self.requests.try_send(Asked::Refresh(done)).ok();
        }
        refreshed
    }

    async fn refresh(&self) {
        timeout(LOOP_TIMEOUT, self.request_refresh()).await.ok();
    }

    /// Changes what is paused, and returns a description of the result.
    pub(super) async fn pause(&self, change: impl FnOnce(Paused) -> Paused) -> String {
        let paused = self.board.pause(change);
        self.refresh().await;

        let text = describe_pause(paused);
        tracing::info!("{text}");
        text
    }
}

pub(crate) fn describe_pause(paused: Paused) -> String {
    let end = paused.end();
    if paused.stream {
        format!(
            "the stream and snapshots are paused until {end}. Rows that were already read are still loaded. The source \
             must keep its binlogs during the pause"
        )
    } else if paused.snapshots {
        format!("snapshots are paused until {end}; the stream continues")
    } else {
        "the stream and snapshots are running".to_owned()
    }
}
