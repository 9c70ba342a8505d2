//! Probes the source: reads its clock, and then the end of its binlog. Every change that the source acknowledged before
//! that time lies before that position.

use std::sync::Arc;
use std::time::Duration;

use millstream_binlog::Position;
use millstream_wire::{ConnectOptions, Connection};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::upstream::Upstream;
use crate::connect::connect;
use crate::snapshot::reader::{high_watermark, server_identity};
use crate::status::Time;
use crate::status::watermark::{Clock, Probe};

const INTERVAL: Duration = Duration::from_secs(5);
const MIN_INTERVAL: Duration = Duration::from_millis(500);

/// A handle to the probe task. Dropping it ends the task.
pub(crate) struct Prober {
    probes: mpsc::Receiver<Probe>,
    wanted: Arc<Notify>,
    _task: JoinSet<()>,
}

impl Prober {
    /// Starts the task. Without `is_regular`, it probes only on request. Answers from any server but `server` are
    /// ignored.
    pub(crate) fn start(source: ConnectOptions, server: String, is_regular: bool) -> Self {
        let ((sender, probes), wanted, mut task) = (mpsc::channel(4), Arc::new(Notify::new()), JoinSet::new());
        let requests = Arc::clone(&wanted);
        task.spawn(async move {
            loop {
                if !is_regular {
                    requests.notified().await;
                }
                if let Ok(Some(probe)) = timeout(INTERVAL, Box::pin(take(&source, &server))).await {
                    sender.send(probe).await.ok();
                }
                sleep(MIN_INTERVAL).await;
                if is_regular {
                    timeout(INTERVAL, requests.notified()).await.ok();
                }
            }
        });
        Self { probes, wanted, _task: task }
    }

    pub(crate) fn request(&self) {
        self.wanted.notify_one();
    }

    pub(crate) fn next(&mut self) -> Option<Probe> {
        self.probes.try_recv().ok()
    }
}

async fn take(source: &ConnectOptions, server: &str) -> Option<Probe> {
    let (asked, mut connection) = (Time::now(), connect(source).await.ok()?);
    server_identity(&mut connection).await.ok().filter(|found| found == server)?;
    let clock = clock(&mut connection).await?;
    let mut maria_gtids = None;
    if connection.version().is_mariadb() {
        maria_gtids = Some(connection.query_all("SELECT @@GLOBAL.gtid_binlog_pos").await.ok()?.scalar()?.parse().ok()?);
    }
    let end: Position = high_watermark(&mut connection).await.ok()?;
    connection.close().await;
    Some(Probe { asked, clock, end, maria_gtids })
}

async fn clock(connection: &mut Connection) -> Option<Clock> {
    let now =
        connection.query_all("SELECT CAST(@@timestamp * 1000000 AS UNSIGNED)").await.ok()?.scalar()?.parse().ok()?;
    let names = "'read_only', 'innodb_read_only', 'replica_preserve_commit_order', 'slave_preserve_commit_order'";
    let variables =
        connection.query_all(&format!("SHOW GLOBAL VARIABLES WHERE Variable_name IN ({names})")).await.ok()?;
    let is_on = |suffix| {
        (0..variables.len()).any(|row| {
            variables.text(row, "Variable_name").is_some_and(|name| name.ends_with(suffix))
                && variables.text(row, "Value") != Some("OFF")
        })
    };
    // A replica can report zero lag while its receiver thread is behind, so its clock does not show how current its
    // data is.
    Some(match Upstream::read(connection).await.ok()?.standalone_channels() {
        Some(0) if !is_on("read_only") => Clock::Own(now),
        Some(1)
            if is_on("preserve_commit_order")
                && connection.version().is_at_least(millstream_wire::Flavor::MySql, (8, 0, 1)) =>
        {
            Clock::Origin
        }
        _ => Clock::Unknown,
    })
}
