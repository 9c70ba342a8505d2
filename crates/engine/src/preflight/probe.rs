//! Queries the source for facts that are not in the binlog stream: the end of the binlog, its retention time, and table
//! sizes. The queries run only on request, on a temporary connection.

use std::time::Duration;

use millstream_wire::{ConnectOptions, Connection, Error};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::oldest_binlog::OldestBinlog;
use crate::connect::connect;
use crate::control::ProbeRequests;
use crate::error::chain;
use crate::preflight::retention;
use crate::status::{Board, Side, Time};

/// Cache lifetimes of the binlog end position and of the other results.
const END_TTL: Duration = Duration::from_secs(1);
const SETTINGS_TTL: Duration = Duration::from_secs(60);
/// Timeouts for connecting and for the queries.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
const QUERY_TIMEOUT: Duration = Duration::from_secs(30);

/// Serves probe requests: queries the host in `source` and writes the results to the board.
pub(crate) async fn serve(board: Board, source: watch::Receiver<Option<ConnectOptions>>, mut requests: ProbeRequests) {
    let (mut asked, mut settings_asked) = (None, None);
    let mut oldest = OldestBinlog::default();
    let is_old = |at: Option<Instant>, holds| at.is_none_or(|at| at.elapsed() >= holds);
    while let Some(done) = requests.recv().await {
        let settings = is_old(settings_asked, SETTINGS_TTL);
        let wanted = settings
            || board.summary().lag_seconds != Some(0.0)
            || !board.snapshots(|all| all.without_size()).is_empty();
        let options = source.borrow().clone().filter(|_| wanted && is_old(asked, END_TTL));
        if let Some(options) = options {
            if probe(&board, &options, settings).await.is_none() {
                board.source_log(|log| log.files.clear());
            } else if settings {
                settings_asked = Some(Instant::now());
                let files = board.source_log(|log| log.files.clone());
                let age = timeout(CONNECT_TIMEOUT, oldest.age(&options, &files)).await.ok().flatten();
                board.source_log(|log| log.retention_seconds = log.retention_seconds.into_iter().chain(age).min());
            }
            asked = Some(Instant::now());
        }
        done.send(()).ok();
    }
}

async fn probe(board: &Board, options: &ConnectOptions, settings: bool) -> Option<()> {
    let connected = timeout(CONNECT_TIMEOUT, Box::pin(connect(options))).await;
    // Report the source's availability only while the stream is blocked. Otherwise the binlog connection is the better
    // indicator.
    if board.is_stream_blocked() {
        match &connected {
            Err(_) => board.away(Side::Source, CONNECT_TIMEOUT, "a new connection timed out"),
            Ok(Err(e)) if e.server_error().is_none() => board.away(Side::Source, Duration::ZERO, &chain(e)),
            Ok(_) => board.connected(Side::Source),
        }
    }
    let mut connection = connected.ok()?.ok()?;
    let answered = timeout(QUERY_TIMEOUT, ask(board, &mut connection, settings)).await.ok()?;
    connection.close().await;
    answered.inspect_err(|e| tracing::debug!(reason = %e, "cannot query the source's binlog status")).ok()
}

async fn ask(board: &Board, connection: &mut Connection, settings: bool) -> Result<(), Error> {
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
