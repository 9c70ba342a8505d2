//! What somebody on call sees and does: status, the log, metrics, pauses and stops.

mod commands;
mod counters;
mod events;
mod health;
mod http;
mod load_frequency;
mod outages;
mod reconfigure;
mod scale;
mod security;
mod standby;
mod startup;
mod state_copies;
mod stops;
mod text;

use millstream_tests::doris::SimOptions;
use millstream_tests::engine::{Engine, Output};
use millstream_tests::rig::Rig;
use millstream_tests::server;
use serde_json::Value;

/// The tables `a` and `b`, and a pipeline that reaches the source and Doris' FE through proxies.
fn behind_proxies(database: &str) -> Option<Rig> {
    let tables = "CREATE TABLE a (id INT PRIMARY KEY, v TEXT); CREATE TABLE b LIKE a; \
                  INSERT INTO a VALUES (1, 'x'); INSERT INTO b VALUES (1, 'x')";
    let mut rig = Rig::create_with(server::lease()?, database, tables, SimOptions::default())?;
    rig.add_source_proxy();
    rig.add_fe_proxy();
    Some(rig)
}

/// Writes to the tables of [`behind_proxies`], and waits for them.
trait Traffic {
    /// Inserts `thousands` × 1,000 rows into `b`.
    fn fill(&self, thousands: u32);
    /// Adds a row to `a`; gives the transaction's GTID.
    fn insert(&self, id: u32) -> String;
    /// Waits until this transaction is committed and the lag is zero.
    fn caught_up(&self, engine: &Engine, gtid: &str) -> Value;
    fn live(&self) -> Engine;
}

impl Traffic for Rig {
    fn fill(&self, thousands: u32) {
        self.source_sql(&format!(
            "INSERT INTO b WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) \
             SELECT k.i * 1000 + n.i, 'x' FROM n, n k WHERE k.i <= {thousands}; ANALYZE TABLE b"
        ));
    }

    fn insert(&self, id: u32) -> String {
        let gtid = format!("{:08x}-0000-0000-0000-{id:012x}:1", self.next_number() + 1);
        self.source_sql(&format!(
            "SET gtid_next = '{gtid}'; INSERT INTO a (id, v) VALUES ({id}, 'x'); SET gtid_next = AUTOMATIC"
        ));
        gtid
    }

    #[track_caller]
    fn caught_up(&self, engine: &Engine, gtid: &str) -> Value {
        self.status_when(engine, |s| {
            is_durable(s, gtid) && s["state"] == "running" && s["lag_seconds"] == 0.0 && s["snapshot"].is_null()
        })
    }

    fn live(&self) -> Engine {
        let engine = self.spawn();
        self.caught_up(&engine, "");
        engine
    }
}

fn is_durable(status: &Value, gtid: &str) -> bool {
    status["durable"].as_str().is_some_and(|set| set.contains(gtid))
}

fn lag(status: &Value) -> f64 {
    status["lag_seconds"].as_f64().unwrap_or(0.0)
}

#[track_caller]
fn assert_ended(output: &Output, code: i32, words: &str) {
    assert!(output.exit.code == code && output.stderr.contains(words), "{:?}\n{}", output.exit, output.stderr);
}
