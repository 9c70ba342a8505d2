//! What somebody on call sees and does: status, the log, metrics, pauses and stops.

pub(crate) mod http;
mod outages;
mod reconfigure;
mod scale;
pub(crate) mod security;
pub(crate) mod standby;
mod startup;
mod state_copies;
mod stops;
mod text;

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use millstream_tests::engine::{Engine, Output};
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Server};
use serde_json::Value;

/// The tables `a` and `b`, and a pipeline that reaches the source and Doris' FE through proxies.
struct Shop {
    server: &'static Server,
    database: &'static str,
    rig: Rig,
    source: Proxy,
    front: Proxy,
}

impl Shop {
    fn open(database: &'static str) -> Option<Self> {
        let server = server::lease()?;
        server.sql(&format!(
            "CREATE DATABASE {database}; USE {database}; CREATE TABLE a (id INT PRIMARY KEY, v TEXT); CREATE TABLE b LIKE a; \
             INSERT INTO a VALUES (1, 'x'); INSERT INTO b VALUES (1, 'x')"
        ));
        let mut rig = Rig::simulated(server, &[&format!("{database}.*")])?;
        let source = Proxy::to_port(server.port()).unwrap();
        rig.source_url = rig.source_url.replace(&format!(":{}", server.port()), &format!(":{}", source.port()));
        let front = Proxy::to_port(rig.cluster.fe_url.rsplit(':').next().unwrap().parse().unwrap()).unwrap();
        rig.cluster.fe_url = format!("http://127.0.0.1:{}", front.port());
        Some(Self { server, database, rig, source, front })
    }

    fn sql(&self, statements: &str) {
        self.server.sql(&format!("USE {}; {statements}", self.database));
    }

    /// Inserts `thousands` × 1,000 rows into `b`.
    fn fill(&self, thousands: u32) {
        self.sql(&format!(
            "INSERT INTO b WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) \
             SELECT k.i * 1000 + n.i, 'x' FROM n, n k WHERE k.i <= {thousands}; ANALYZE TABLE b"
        ));
    }

    /// Adds a row to `a`; gives the transaction's GTID.
    fn insert(&self, id: u32) -> String {
        // GTIDs must be unique across tests, because the shared server skips one that it has already executed.
        static SOURCES: AtomicU32 = AtomicU32::new(1);
        let gtid = format!("{:08x}-0000-0000-0000-{id:012x}:1", SOURCES.fetch_add(1, Ordering::Relaxed));
        self.sql(&format!(
            "SET gtid_next = '{gtid}'; INSERT INTO a (id, v) VALUES ({id}, 'x'); SET gtid_next = AUTOMATIC"
        ));
        gtid
    }

    fn command(&self, args: &[&str]) -> Output {
        self.rig.home.finish(Some(&self.rig.config()), args, PATIENCE)
    }

    fn status(&self) -> Value {
        serde_json::from_str(&self.command(&["status", "--json"]).stdout).unwrap_or_default()
    }

    /// Polls the status until `wanted` returns true.
    #[track_caller]
    fn status_when(&self, engine: &Engine, wanted: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let status = self.status();
            if wanted(&status) {
                return status;
            }
            assert!(Instant::now() < deadline, "{status:#}\n{}", engine.stderr());
            std::thread::sleep(Duration::from_millis(250));
        }
    }

    /// Waits until this transaction is committed and the lag is zero.
    #[track_caller]
    fn caught_up(&self, engine: &Engine, gtid: &str) -> Value {
        self.status_when(engine, |s| {
            is_durable(s, gtid) && s["state"] == "running" && s["lag_seconds"] == 0.0 && s["snapshot"].is_null()
        })
    }

    fn live(&self) -> Engine {
        let engine = self.rig.spawn();
        self.caught_up(&engine, "");
        engine
    }

    #[track_caller]
    fn assert_exact(&self) {
        self.rig.assert_exact(&self.server.endpoint(), self.database, &["a", "b"]);
    }
}

fn is_durable(status: &Value, gtid: &str) -> bool {
    status["durable"].as_str().is_some_and(|set| set.contains(gtid))
}

fn lag(status: &Value) -> f64 {
    status["lag_seconds"].as_f64().unwrap_or(0.0)
}

#[track_caller]
fn logged(engine: &mut Engine, words: &str) {
    engine.wait_for_log(words, PATIENCE, |log| log.contains(words));
}

#[track_caller]
fn assert_ended(output: &Output, code: i32, words: &str) {
    assert!(output.exit.code == code && output.stderr.contains(words), "{:?}\n{}", output.exit, output.stderr);
}
