//! Replays exchanges that were recorded on a real FE with three BEs (`tests/recordings/three-bes.jsonl`).

mod compare;
mod setup;

use crate::client::{Response, basic, fe, finish, http, options, sql, start_with};
use millstream_doris_sim::{BeHosts, DorisSim, SimOptions};
use serde_json::{Value, json};

/// Recorded requests that are skipped. Each entry has a substring that identifies the request, and the reason.
const NOT_SIMULATED: [(&str, &str); 4] = [
    ("pre-commit without a quorum of current replicas", "a restarted BE has no replicas that miss versions"),
    ("use_fix_replica = 0", "all replicas are compacted together"),
    ("MEM_LIMIT_EXCEEDED", "BEs have no memory limit; Fault::LoadFails injects the text"),
    ("query just after a BE was killed", "the FE knows of a dead BE at once; Fault::StatementFails injects the text"),
];

async fn start(case: &str) -> DorisSim {
    let be_hosts = if case == "three BEs on one host" { BeHosts::SharedStrict } else { BeHosts::Shared };
    let mut options = SimOptions { be_ports: vec![0; 3], be_hosts, rollback_on_client_gone: false, ..options() };
    // Retention depends on the date of the recording, 27 December 2026.
    options.start_time = Some(std::time::Duration::from_secs(1_798_365_600));
    match case {
        "partition limit" => options.limits.auto_partitions = 2,
        "too many versions" => (options.limits.max_versions, options.limits.compaction_per_second) = (5, 0),
        _ => {}
    }
    let sim = start_with(options).await;
    for db in "twopc labeled parts sem dated fixed3 again3 versions inherited filtered memory degraded sweep".split(' ')
    {
        sim.create_database(db);
    }
    sim
}

async fn send_sql(sim: &DorisSim, statements: &[Value]) -> Value {
    let mut connection = sql(sim).await;
    let mut rows = Vec::new();
    for statement in statements {
        let text = |value: &Option<Vec<u8>>| json!(value.as_deref().map(String::from_utf8_lossy));
        match connection.query_all(statement.as_str().unwrap()).await {
            Ok(set) => rows = set.rows().iter().map(|row| row.iter().map(text).collect::<Value>()).collect(),
            Err(error) => {
                let error = error.server_error().unwrap();
                // The client escapes line breaks.
                return json!({"error": [error.code, error.message.replace("\\n", "\n")]});
            }
        }
    }
    json!({"rows": rows})
}

async fn send_http(sim: &DorisSim, exchange: &Value) -> Option<Response> {
    let (request, body) = (exchange["request"].as_str().unwrap(), setup::body(exchange));
    let (login, length) = (basic(sim), body.len().to_string());
    let mut headers = vec![("Authorization", login.as_str()), ("content-length", &length)];
    let recorded = exchange["headers"].as_object().into_iter().flatten().filter(|(name, _)| *name != "content-length");
    headers.extend(recorded.map(|(name, value)| (name.as_str(), value.as_str().unwrap())));
    let address = if request.starts_with("GET") { fe(sim) } else { sim.be_addrs()[0] };
    http(address, request, &headers, body.as_bytes()).await
}

/// Sends an exchange's request, and commits it if it is a successful load.
async fn replay(sim: &DorisSim, exchange: &Value) -> Value {
    if let Some(statements) = exchange["sql"].as_array() {
        return json!({"reply": send_sql(sim, statements).await});
    }
    let reply = send_http(sim, exchange).await.unwrap().json();
    if reply["Status"] == "Success" {
        let db = exchange["request"].as_str().unwrap().split('/').nth(2).unwrap();
        assert_eq!(finish(sim, db, &reply["TxnId"].to_string(), "commit").await.0, "Success");
    }
    let mut page = None;
    if let Some((_, path)) = reply["ErrorURL"].as_str().and_then(|url| url.split_once("/api/")) {
        page = Some(http(sim.be_addrs()[0], &format!("GET /api/{path}"), &[], b"").await.unwrap().body);
    }
    json!({"reply": reply, "error_page": page})
}

#[test]
async fn the_simulator_answers_as_a_cluster_of_three_bes_did() {
    let recording = std::fs::read_to_string(crate::recording("three-bes.jsonl")).unwrap();
    // Recorded requests to the database `sem` depend on each other, so they share a cluster. All others run on a new
    // cluster each.
    let semantics = start("").await;
    let (mut replayed, mut differences) = (0, Vec::new());
    for line in recording.lines() {
        let exchange: Value = serde_json::from_str(line).unwrap();
        let case = exchange["case"].as_str().unwrap();
        if let Some((_, reason)) = NOT_SIMULATED.iter().find(|(part, _)| line.contains(part)) {
            println!("not simulated: {case}: {reason}");
            continue;
        }
        let sim = if line.contains(" sem") || line.contains("/sem/") { &semantics } else { &start(case).await };
        Box::pin(setup::prepare(sim, case, &exchange)).await;
        let answer = Box::pin(replay(sim, &exchange)).await;
        let [real, simulated] = [&exchange, &answer].map(|answer| compare::comparable(&exchange, answer));
        if real != simulated {
            differences.push(format!("{case}\n  real: {real}\n  sim:  {simulated}"));
        }
        replayed += 1;
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert_eq!(replayed + NOT_SIMULATED.len(), 67);
}
