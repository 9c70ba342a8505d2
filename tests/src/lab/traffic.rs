//! Live traffic: single-row transactions at a steady rate, in a table with the columns of sysbench.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use millstream_wire::Connection;

use super::LabError;
use crate::doris::DorisSim;
use crate::server::Server;

/// Inserts into one table, with increasing keys.
#[derive(Debug)]
pub struct Traffic {
    runtime: tokio::runtime::Runtime,
    session: Connection,
    next_id: u32,
}

impl Traffic {
    /// Creates the empty table `database.t`. The first insert will have the key `first_id`.
    ///
    /// # Errors
    /// See [`LabError`].
    pub fn create(server: &Server, database: &str, first_id: u32) -> Result<Self, LabError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mut session = runtime.block_on(Connection::connect(&server.connect_options("root")))?;
        for statement in [
            &format!("DROP DATABASE IF EXISTS {database}"),
            &format!("CREATE DATABASE {database}"),
            &format!("USE {database}"),
            "CREATE TABLE t (id INT PRIMARY KEY, k INT, c VARCHAR(120), pad VARCHAR(60))",
            "CREATE PROCEDURE put(i INT, n INT) WHILE n > 0 DO \
             INSERT INTO t VALUES (i, i % 1000, LEFT(SHA2(i, 512), 119), LEFT(SHA2(i, 256), 59)); \
             SET i = i + 1, n = n - 1; END WHILE",
        ] {
            runtime.block_on(session.execute(statement))?;
        }
        Ok(Self { runtime, session, next_id: first_id })
    }

    /// Commits `count` transactions as fast as possible.
    ///
    /// # Errors
    /// See [`LabError`].
    pub fn burst(&mut self, count: u32) -> Result<(), LabError> {
        for done in (0..count).step_by(10_000) {
            let some = (count - done).min(10_000);
            self.runtime.block_on(self.session.execute(&format!("CALL put({}, {some})", self.next_id)))?;
            self.next_id += some;
        }
        Ok(())
    }

    /// Commits `per_second` transactions in each of `seconds`, or more slowly if the server cannot keep up. Returns
    /// for each transaction the Unix time in milliseconds at which it was sent, which is shortly before its commit.
    ///
    /// # Errors
    /// See [`LabError`].
    pub fn steady(&mut self, per_second: u32, seconds: u32) -> Result<Vec<i64>, LabError> {
        // Send transactions in groups, so that at most one round trip per millisecond is needed.
        let group = per_second.div_ceil(1000);
        let (begin, mut sent) = (Instant::now(), Vec::new());
        for done in (0..per_second * seconds).step_by(group as usize) {
            std::thread::sleep((Duration::from_secs(1) * done / per_second).saturating_sub(begin.elapsed()));
            let now = SystemTime::now().duration_since(UNIX_EPOCH).map_err(std::io::Error::other)?;
            sent.extend((0..group).map(|_| i64::try_from(now.as_millis()).unwrap_or(i64::MAX)));
            self.burst(group)?;
        }
        Ok(sent)
    }
}

/// The median and the 99th percentile of the milliseconds until the last rows of `database` were visible. `sent` is the
/// result of [`Traffic::steady`]. Returns `None` if the simulator no longer has all their loads.
pub fn latency(sim: &DorisSim, database: &str, sent: &[i64]) -> Option<[f64; 2]> {
    let loads = sim.transactions(database);
    let loads = loads.iter().rev().filter_map(|load| Some((load.visible_ms?, load.loaded_rows)));
    let visible = loads.flat_map(|(at, rows)| (0..rows).map(move |_| at));
    let mut latencies: Vec<i64> = visible.zip(sent.iter().rev()).map(|(visible, sent)| visible - sent).collect();
    latencies.sort_unstable();
    (latencies.len() == sent.len()).then(|| [50, 99].map(|percent| latencies[latencies.len() * percent / 100] as f64))
}
