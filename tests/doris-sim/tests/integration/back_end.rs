//! Plays loads and queries whose answers are known from Doris' regression suite and from the BE's source. The cases are not part of
//! this repository.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use millstream_doris_sim::{DorisSim, Profile, SimOptions};
use millstream_wire::{ConnectOptions, Connection};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use crate::client::http;

const PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'_').remove(b'-').remove(b'.');

type Rows = Vec<Vec<Option<String>>>;

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Doris' suite prints results through JDBC, so only text columns have the server's own bytes. `kind` is the protocol's type number.
fn comparable(value: String, kind: u8) -> String {
    let digits = |digits: usize| value.parse::<f64>().ok().map(|n| format!("{n:.digits$e}"));
    let normal = match kind {
        1 => ["false", "true"].iter().position(|word| *word == value).map(|n| n.to_string()),
        4 => digits(5),
        5 => digits(11),
        0 | 246 => without_exponent(&value),
        7 | 12 => value.split_once(['T', ' ']).map(|(day, time)| {
            let (clock, fraction) = time.split_once('.').unwrap_or((time, ""));
            format!("{day} {:.8}.{fraction:0<6}", format!("{clock}:00"))
        }),
        _ => None,
    };
    normal.unwrap_or(value)
}

/// Java prints a small DECIMAL as `1.5E-7`.
fn without_exponent(decimal: &str) -> Option<String> {
    let (mantissa, exponent) = decimal.split_once("E-")?;
    let (sign, digits) = mantissa.strip_prefix('-').map_or(("", mantissa), |digits| ("-", digits));
    Some(format!("{sign}0.{}{}", "0".repeat(exponent.parse::<usize>().ok()? - 1), digits.replace('.', "")))
}

async fn query(session: &mut Connection, step: &Value) -> Result<(), String> {
    let mut answer = session.query(&text(&step["query"])).await.map_err(|e| format!("{e:?}"))?;
    let kinds: Vec<u8> = answer.columns().iter().map(|column| column.column_type.0).collect();
    let normal = |row: Vec<Option<String>>| -> Vec<_> {
        let kinds = kinds.iter().chain(std::iter::repeat(&254));
        row.into_iter().zip(kinds).map(|(value, kind)| value.map(|value| comparable(value, *kind))).collect()
    };
    let mut got = Rows::new();
    while let Some(row) = answer.next().await.map_err(|e| format!("{e:?}"))? {
        got.push(normal(row.texts().map(|v| v.unwrap().map(|v| String::from_utf8_lossy(v).into_owned())).collect()));
    }
    let mut want: Rows =
        serde_json::from_value::<Rows>(step["expect"].clone()).unwrap().into_iter().map(normal).collect();
    if step["ordered"] != true {
        got.sort();
        want.sort();
    }
    if got == want { Ok(()) } else { Err(format!("Doris {want:?}, the simulator {got:?}")) }
}

async fn statement(session: &mut Connection, sql: &str) -> Result<(), String> {
    session.query_all(sql).await.map_err(|e| format!("{e:?}"))?;
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
    while sql.to_uppercase().starts_with("ALTER") {
        let jobs = session.query_all("SHOW ALTER TABLE COLUMN").await.unwrap();
        if (0..jobs.len()).all(|job| matches!(jobs.text(job, "State"), Some("FINISHED" | "CANCELLED"))) {
            break;
        }
        assert!(std::time::Instant::now() < deadline, "{sql} does not end");
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    Ok(())
}

fn body(step: &Value) -> Vec<u8> {
    if let Some(encoded) = step["body_base64"].as_str() {
        return STANDARD.decode(encoded).unwrap();
    }
    match serde_json::from_value::<Vec<(String, usize)>>(step["body_parts"].clone()) {
        Ok(parts) => parts.iter().flat_map(|(part, times)| part.repeat(*times).into_bytes()).collect(),
        Err(_) => text(&step["body"]).into_bytes(),
    }
}

/// Sends a request to the BE, and returns the JSON reply if its fields match `expected`.
async fn put(sim: &DorisSim, path: &str, headers: &Value, body: &[u8], expected: &Value) -> Result<Value, String> {
    let mut all: BTreeMap<String, String> = serde_json::from_value(headers.clone()).unwrap();
    all.insert("Authorization".into(), format!("Basic {}", STANDARD.encode(format!("root:{}", sim.password()))));
    all.insert("Content-Length".into(), body.len().to_string());
    let headers: Vec<_> = all.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let response = http(sim.be_addrs()[0], &format!("PUT {path}"), &headers, body).await.ok_or("no reply")?;
    let mut reply = response.json();
    reply["valid UTF-8"] = response.is_utf8.into();
    for (name, want) in expected.as_object().unwrap() {
        let fits = match name.strip_suffix(" contains") {
            Some(name) => text(&reply[name]).contains(&text(want)),
            None => text(&reply[name]).eq_ignore_ascii_case(&text(want)),
        };
        if !fits {
            return Err(format!("{name}: Doris {want}, the simulator {reply}"));
        }
    }
    Ok(reply)
}

async fn play(case: &Value) -> Result<(), String> {
    let options = SimOptions::profile(Profile::parse(&text(&case["like"]))?);
    let sim = DorisSim::start(SimOptions { user: "root".into(), ..options }).await.unwrap();
    let database = case["database"].as_str().unwrap_or("d");
    sim.create_database(database);
    let login = ConnectOptions::tcp("127.0.0.1", sim.sql_addr().port()).user("root").password(sim.password());
    let mut session = Connection::connect(&login.allow_extra_values(true)).await.unwrap();
    statement(&mut session, &format!("USE `{database}`")).await?;
    let (api, mut txn) = (format!("/api/{}", utf8_percent_encode(database, PATH)), String::new());
    for (at, step) in (1..).zip(case["steps"].as_array().unwrap()) {
        let result = if let Some(sql) = step["sql"].as_str() {
            statement(&mut session, sql).await
        } else if let Some(operation) = step["second_phase"].as_str() {
            let headers = serde_json::json!({"txn_id": txn, "txn_operation": operation});
            put(&sim, &format!("{api}/_stream_load_2pc"), &headers, b"", &step["expect"]).await.map(drop)
        } else if let Some(table) = step["load"].as_str() {
            let path = format!("{api}/{}/_stream_load", utf8_percent_encode(table, PATH));
            put(&sim, &path, &step["headers"], &body(step), &step["expect"])
                .await
                .map(|reply| txn = text(&reply["TxnId"]))
        } else {
            query(&mut session, step).await
        };
        result.map_err(|fault| format!("step {at}: {fault:.600}"))?;
    }
    Ok(())
}

#[test(full)]
async fn the_simulator_answers_as_back_ends_do() {
    let Some(folder) = millstream_test_runner::recordings("doris-be") else { return };
    let cases = std::fs::read_to_string(folder.join("cases.jsonl")).unwrap();
    let mut faults = Vec::new();
    for line in cases.lines() {
        let case: Value = serde_json::from_str(line).unwrap();
        faults.extend(Box::pin(play(&case)).await.err().map(|fault| format!("{}: {fault}", case["id"])));
    }
    assert!(!cases.is_empty() && faults.is_empty(), "{}", faults.join("\n"));
}
