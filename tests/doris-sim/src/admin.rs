//! HTTP endpoints on the FE's port, through which other processes control the simulator:
//!
//! ```text
//! POST /sim/knob      {"knob":"F8","op":"load","state":"PRECOMMITTED","table":"db.t","label":"x","times":1}
//! POST /sim/knob      {"knob":"alter","table":"db.t","where":"id = 7","set":{"v":"x"}}; also lose, double, age, add
//! GET  /sim/knob      the knobs that are set
//! POST /sim/clear     removes all knobs, and publishes delayed loads
//! POST /sim/hold      committed loads stay COMMITTED
//! POST /sim/release   publishes them
//! POST /sim/advance   {"secs":3600}
//! POST /sim/restart-fe, /sim/purge
//! POST /sim/restart-be {"index":0}
//! GET  /sim/stats     load statistics by `db.table`
//! GET  /sim/state     transactions per database and state, rows per table, body bytes that reached the FE
//! ```

use super::damage::{Damage, Request};
use super::knob::{Fault, Knob};
use super::{Shared, lock};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::mem::discriminant;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Handles an admin request, and returns the status line and body of the response.
pub(crate) fn handle(shared: &Arc<Shared>, method: &str, what: &str, body: &[u8]) -> (&'static str, String) {
    match run(shared, method, what, body) {
        Ok(value) => ("200 OK", value.to_string()),
        Err(text) => ("400 Bad Request", json!({ "error": text }).to_string()),
    }
}

fn run(shared: &Arc<Shared>, method: &str, what: &str, body: &[u8]) -> Result<Value, String> {
    let done = json!({"ok": true});
    match (method, what) {
        ("POST", "knob") => {
            let value: Value = serde_json::from_slice(body).map_err(|e| format!("no knob: {e}"))?;
            if Damage::NAMES.iter().any(|name| value["knob"] == *name) {
                let request: Request = serde_json::from_value(value).map_err(|e| format!("no knob: {e}"))?;
                return Ok(json!({"ok": true, "rows": request.run(shared)?}));
            }
            let knob: Knob = serde_json::from_value(value).map_err(|e| format!("no knob: {e}"))?;
            lock(&shared.knobs).add(knob, shared.clock.now_ms());
            Ok(done)
        }
        ("GET", "knob") => {
            let knobs = lock(&shared.knobs);
            Ok(json!({"set": knobs.list().collect::<Vec<_>>(), "fired": knobs.fired}))
        }
        ("POST", "clear" | "release") => {
            if what == "clear" {
                lock(&shared.knobs).clear();
            }
            shared.publish_held.store(false, Ordering::SeqCst);
            for db in lock(&shared.world).dbs.values_mut() {
                db.txns.release_publish();
            }
            drop(shared.world());
            Ok(done)
        }
        ("POST", "hold") => {
            shared.publish_held.store(true, Ordering::SeqCst);
            Ok(done)
        }
        ("POST", "advance") => {
            let value: Value = serde_json::from_slice(body).map_err(|e| format!("no JSON: {e}"))?;
            let secs = value["secs"].as_u64().ok_or("secs must be a whole number of seconds")?;
            shared.clock.advance(Duration::from_secs(secs));
            let now = shared.clock.now_ms();
            lock(&shared.world).clean(now);
            Ok(done)
        }
        ("POST", "purge") => {
            for db in lock(&shared.world).dbs.values_mut() {
                db.txns.purge();
            }
            Ok(done)
        }
        ("POST", "restart-fe") => {
            shared.forget_prepare();
            // Delay the restart, or it would reset the connection before this reply is sent.
            let later = shared.clone();
            tokio::spawn(async move {
                tokio::time::sleep(Duration::from_millis(50)).await;
                later.restart_fe();
            });
            Ok(done)
        }
        ("POST", "restart-be") => {
            let value: Value = serde_json::from_slice(body).map_err(|e| format!("no JSON: {e}"))?;
            let index = value["index"].as_u64().and_then(|i| usize::try_from(i).ok()).unwrap_or(usize::MAX);
            if index >= shared.be_addrs.len() {
                return Err("index must be that of a back end".into());
            }
            shared.restart_be(index);
            Ok(done)
        }
        ("GET", "stats") => Ok(stats(shared)),
        ("GET", "state") => Ok(state(shared)),
        _ => Err(format!("the simulator has no {method} /sim/{what}")),
    }
}

/// The endpoints of the stub BE that was used to record real FEs, so that recordings can be replayed: `GET
/// /standin/rows`, `/standin/publish_delay?MILLISECONDS`, and `/standin/create_delay?MILLISECONDS` for the new tablets
/// of a TRUNCATE.
pub(crate) fn stand_in(shared: &Shared, what: &str, query: &str) -> String {
    let ms = query.parse().unwrap_or(0);
    let delay = match what {
        "publish_delay" => Some(Fault::PublishDelay { ms: Some(ms) }),
        "create_delay" => Some(Fault::TruncateLate { ms }),
        _ => None,
    };
    if let Some(delay) = delay {
        let mut knobs = lock(&shared.knobs);
        knobs.remove(|fault| discriminant(fault) == discriminant(&delay));
        if ms > 0 {
            knobs.add(Knob::always(delay), shared.clock.now_ms());
        }
    }
    let world = shared.world();
    let tables =
        world.dbs.iter().flat_map(|(db, entry)| entry.tables.iter().map(move |(t, table)| (db, t, table.rows)));
    json!(tables.map(|(db, t, rows)| (format!("{db}.{t}"), rows)).collect::<BTreeMap<_, _>>()).to_string()
}

fn stats(shared: &Shared) -> Value {
    let world = shared.world();
    let tables = world.dbs.iter().flat_map(|(db, entry)| entry.tables.iter().map(move |table| (db, table)));
    tables.map(|(db, (name, table))| (format!("{db}.{name}"), json!(table.usage.stats))).collect()
}

fn state(shared: &Shared) -> Value {
    let world = shared.world();
    let mut dbs = serde_json::Map::new();
    for (name, db) in &world.dbs {
        let mut states: BTreeMap<&str, u64> = BTreeMap::new();
        for txn in db.txns.txns() {
            *states.entry(txn.state.name()).or_default() += 1;
        }
        let tables: BTreeMap<&str, u64> = db.tables.iter().map(|(n, t)| (n.as_str(), t.rows)).collect();
        dbs.insert(name.clone(), json!({"transactions": states, "rows": tables}));
    }
    json!({"databases": dbs, "fe_body_bytes": shared.fe_body_bytes.load(Ordering::SeqCst)})
}
