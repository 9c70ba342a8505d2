//! Pauses table reads while the source is busy. The binlog stream never waits for this.
//!
//! The source is polled only while table reads are requested.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use millstream_wire::{ConnectOptions, Connection};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::config::throttle::ReadLimits;
use crate::connect::connect;
use crate::error::chain;

const INTERVAL: Duration = Duration::from_millis(250);
/// The time limit of a poll, and the time without readers after which polling ends.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How long a poll result permits reads.
const VALID: Duration = Duration::from_secs(1);
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Returns why table reads must wait, or `None` if the source is within `limits`. Fails if the source's load cannot be
/// determined.
async fn busy_reason(connection: &mut Connection, limits: &ReadLimits) -> Result<Option<String>, String> {
    if let Some(limit) = limits.max_threads_running {
        let status = connection.query_all("SHOW GLOBAL STATUS LIKE 'Threads_running'").await;
        let status =
            status.map_err(|e| format!("snapshot.max_threads_running: cannot read Threads_running: {}", chain(&e)))?;
        let running = status.text(0, "Value").and_then(|text| text.parse::<i64>().ok());
        let running = running.ok_or("snapshot.max_threads_running: the source does not report Threads_running")?;
        if running > limit {
            return Ok(Some(format!("Threads_running is {running}, above snapshot.max_threads_running = {limit}")));
        }
    }
    let Some(query) = &limits.query else { return Ok(None) };
    let result =
        connection.query_all(query).await.map_err(|e| format!("snapshot.throttle_query failed: {}", chain(&e)))?;
    let value = result.scalar().map_or(Ok(0.0), str::parse::<f64>);
    let value =
        value.map_err(|_| "snapshot.throttle_query must return a number, which is above 0 while reads should wait")?;
    Ok((value > 0.0).then(|| format!("snapshot.throttle_query returned {value}")))
}

#[derive(Default)]
struct Shared {
    /// The time and the result of the last poll, while the source is polled.
    last: Mutex<Option<(Instant, Option<String>)>>,
    has_failed: std::sync::atomic::AtomicBool,
    wanted: Notify,
}

impl Shared {
    fn last(&self) -> MutexGuard<'_, Option<(Instant, Option<String>)>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A throttle that all table readers share. Polling stops when the last clone is dropped.
#[derive(Clone, Default)]
pub(crate) struct ReadThrottle(Option<(Arc<Shared>, Arc<JoinSet<()>>)>);

impl ReadThrottle {
    pub(crate) fn start(source: &ConnectOptions, limits: &ReadLimits) -> Self {
        Self((*limits != ReadLimits::default()).then(|| {
            let (shared, mut task) = (Arc::default(), JoinSet::new());
            task.spawn(poll(source.clone(), limits.clone(), Arc::clone(&shared)));
            (shared, Arc::new(task))
        }))
    }

    /// Whether a read may start now. If not, the caller must poll again.
    pub(crate) fn allows_read(&self) -> bool {
        let Some((shared, _)) = &self.0 else { return true };
        shared.wanted.notify_one();
        matches!(&*shared.last(), Some((at, None)) if at.elapsed() < VALID)
    }

    pub(crate) async fn wait(&self) {
        while !self.allows_read() {
            sleep(Duration::from_millis(20)).await;
        }
    }

    pub(crate) fn failure(&self) -> Option<String> {
        self.0.as_ref()?.0.has_failed.load(std::sync::atomic::Ordering::Relaxed).then(|| self.reason())?
    }

    /// Why reads are waiting, if any are.
    pub(crate) fn reason(&self) -> Option<String> {
        self.0.as_ref()?.0.last().as_ref()?.1.clone()
    }
}

/// Sets session timeouts, so that the server aborts a query after its poll has timed out. Errors are ignored, because
/// MySQL and MariaDB each reject one of these variables.
async fn limit_query_time(connection: &mut Connection) {
    let seconds = u128::from(TIMEOUT.as_secs());
    for (name, value) in
        [("max_execution_time", TIMEOUT.as_millis()), ("max_statement_time", seconds), ("lock_wait_timeout", seconds)]
    {
        connection.query_all(&format!("SET SESSION {name} = {value}")).await.ok();
    }
}

/// Runs [`busy_reason`] with a time limit. `kept` holds the connection between calls; it is dropped after an error.
pub(crate) async fn poll_once(
    source: &ConnectOptions,
    limits: &ReadLimits,
    kept: &mut Option<Connection>,
) -> Result<Option<String>, String> {
    let ask = async {
        let mut connection = match kept.take() {
            Some(connection) => connection,
            None => {
                let mut connection =
                    connect(source).await.map_err(|e| format!("cannot check the load of the source: {}", chain(&e)))?;
                limit_query_time(&mut connection).await;
                connection
            }
        };
        let reason = busy_reason(&mut connection, limits).await?;
        *kept = Some(connection);
        Ok(reason)
    };
    timeout(TIMEOUT, Box::pin(ask)).await.unwrap_or_else(|_| {
        Err(format!(
            "the check of the source's load (snapshot.throttle_query, max_threads_running) took over {TIMEOUT:?}"
        ))
    })
}

async fn poll(source: ConnectOptions, limits: ReadLimits, shared: Arc<Shared>) {
    let (mut kept, mut logged) = (None::<Connection>, None::<Instant>);
    loop {
        if timeout(TIMEOUT, shared.wanted.notified()).await.is_err() {
            *shared.last() = None;
            if let Some(connection) = kept.take() {
                connection.close().await;
            }
            shared.wanted.notified().await;
        }
        let answer = poll_once(&source, &limits, &mut kept).await;
        shared.has_failed.store(answer.is_err(), std::sync::atomic::Ordering::Relaxed);
        let (pause, reason) = answer.map_or_else(|error| (TIMEOUT, Some(error)), |reason| (INTERVAL, reason));
        if reason.is_some() && logged.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
            logged = Some(Instant::now());
            tracing::info!(reason, "table reads are throttled; the binlog is still replicated");
        }
        *shared.last() = Some((Instant::now(), reason));
        sleep(pause).await;
    }
}
