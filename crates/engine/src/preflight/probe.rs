//! Queries the source for facts that are not in the binlog stream: the end of the binlog, its retention time, and table
//! sizes. The queries run only on request.

use std::sync::Arc;
use std::time::Duration;

use millstream_wire::Connection;
use tokio::sync::watch;
use tokio::time::Instant;

use super::oldest_binlog::OldestBinlog;
use crate::control::ProbeRequests;
use crate::preflight::retention;
use crate::source::SourceServer;
use crate::source::status_connection::{StatusConnection, StatusError, TIMEOUT, within};
use crate::status::failures::Task;
use crate::status::{Board, Time};

/// Cache lifetimes of the binlog end position and of the other results.
const END_TTL: Duration = Duration::from_secs(1);
const SETTINGS_TTL: Duration = Duration::from_secs(60);
const QUERY_TIMEOUT: Duration = Duration::from_secs(30);

/// Serves probe requests: queries `source` and writes the results to the board.
pub(crate) async fn serve(
    board: Board,
    source: watch::Receiver<Option<Arc<StatusConnection>>>,
    mut requests: ProbeRequests,
) {
    let mut asked = None;
    let mut settings_asked = None;
    let mut has_failed = false;
    let mut oldest = OldestBinlog::default();
    let is_old = |at: Option<Instant>, holds| at.is_none_or(|at| at.elapsed() >= holds);
    while let Some(done) = requests.recv().await {
        let settings = is_old(settings_asked, SETTINGS_TTL);
        let wanted = settings
            || has_failed
            || board.summary().lag_seconds != Some(0.0)
            || !board.snapshots(|all| all.without_size()).is_empty();
        // After a failure, leave the connection to the monitor for a while.
        let is_due = wanted && is_old(asked, if has_failed { TIMEOUT } else { END_TTL });
        let source = source.borrow().clone();
        if let Some(source) = source.filter(|_| is_due) {
            let result = probe(&board, &source, settings).await.map_err(|e| source.advise(e));
            has_failed = result.is_err();
            board.note(Task::BinlogStatus, result);
            if has_failed {
                board.source_log(|log| log.files.clear());
            } else if settings {
                settings_asked = Some(Instant::now());
                let files = board.source_log(|log| log.files.clone());
                let age = within(TIMEOUT, oldest.age(SourceServer::new(&source.options, &source.server), &files)).await;
                let shorten = |age| {
                    board.source_log(|log| log.retention_seconds = log.retention_seconds.into_iter().chain(age).min());
                };
                board.note(Task::OldestBinlog, age.map(shorten));
            }
            asked = Some(Instant::now());
        }
        done.send(()).ok();
    }
}

async fn probe(board: &Board, source: &StatusConnection, settings: bool) -> Result<(), StatusError> {
    let mut lease = source.lease().await?;
    within(QUERY_TIMEOUT, ask(board, &mut lease.connection, settings)).await?;
    lease.release().await;
    Ok(())
}

async fn ask(board: &Board, connection: &mut Connection, settings: bool) -> Result<(), StatusError> {
    let files = crate::source::files(connection).await?;
    board.source_log(|log| log.files = files);
    if settings {
        let before = Time::now().0;
        let clock =
            connection.query_all("SELECT @@timestamp").await?.scalar().and_then(|text| text.parse::<f64>().ok());
        // Do not count the round-trip time as clock skew.
        let ahead = clock.map_or(0.0, |clock| clock - clock.max(before).min(Time::now().0));
        let retention = retention::seconds(connection).await?;
        board.source_log(|log| (log.clock_ahead, log.retention_seconds) = (ahead, retention));
    }
    let tables = board.snapshots(|all| all.without_size());
    if !tables.is_empty() {
        let sizes = retention::sizes(connection, &tables).await?;
        board.snapshots(|all| {
            tables.iter().for_each(|table| all.set_size(table, sizes.get(table).copied().unwrap_or_default()))
        });
    }
    Ok(())
}
