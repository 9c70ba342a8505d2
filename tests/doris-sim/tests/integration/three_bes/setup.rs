//! Recreates the state in which each exchange was recorded.

use super::send_http;
use crate::client::{finish, load};
use millstream_doris_sim::{DorisSim, Fault, Knob, LostAt, Op};
use serde_json::{Value, json};
use std::time::Duration;

const PLAIN: &str = "(id INT NOT NULL, v VARCHAR(8)) UNIQUE KEY(id)";
const SEQUENCE: &str = ", 'function_column.sequence_type' = 'bigint'";
const TWO_PHASE: (&str, &str) = ("two_phase_commit", "true");

/// The body of a load. The recording omits some and truncates one.
pub(super) fn body(exchange: &Value) -> String {
    match exchange["body"].as_str() {
        Some(body) if body.ends_with("__DORIS_SEQUE") => format!("{body}NCE_COL__\": 20}}"),
        Some(body) => body.to_owned(),
        None if exchange["case"] == "partition limit" => {
            (1..=3).map(|month| format!("0\x011\x012026-0{month}-01\x011\x02")).collect()
        }
        None if exchange["headers"]["columns"].is_string() => "0\x011\x01x\x011\x02".to_owned(),
        None => String::new(),
    }
}

fn run(sim: &DorisSim, statement: &str) {
    sim.sql(statement).unwrap_or_else(|error| panic!("{statement}: {error}"));
}

fn create(sim: &DorisSim, table: &str, definition: &str, properties: &str) {
    let layout = format!("DISTRIBUTED BY HASH(id) BUCKETS 1 PROPERTIES ('replication_num' = '3'{properties})");
    run(sim, &format!("CREATE TABLE {table} {definition} {layout}"));
}

fn monthly(date: &str, more_columns: &str) -> String {
    format!(
        "(id INT NOT NULL, `{date}` DATE NOT NULL{more_columns}) UNIQUE KEY(id, `{date}`) \
         AUTO PARTITION BY RANGE (date_trunc(`{date}`, 'month')) ()"
    )
}

async fn precommit(sim: &DorisSim, table: &str, headers: &[(&str, &str)], row: Value) {
    let reply = load(sim, table, &[headers, &[TWO_PHASE]].concat(), &row.to_string()).await;
    assert_eq!(reply.field("Status"), "Success", "{}", reply.body);
}

async fn full(sim: &DorisSim, table: &str, id: i32, sequence: i32, a: i32, is_deleted: bool) {
    let columns = [("columns", "id,a,b,__DORIS_DELETE_SIGN__,seq"), ("function_column.sequence_col", "seq")];
    let row = json!({"id": id, "a": a, "b": "old", "__DORIS_DELETE_SIGN__": is_deleted, "seq": sequence});
    precommit(sim, table, &columns, row).await;
}

async fn flexible(sim: &DorisSim, id: i32, sequence: i32, (column, value): (&str, &str)) {
    let row = json!({"id": id, column: value, "__DORIS_SEQUENCE_COL__": sequence});
    precommit(sim, "sem.f", &[("unique_key_update_mode", "UPDATE_FLEXIBLE_COLUMNS")], row).await
}

/// Commits the pre-committed loads in `sem` in order, except the first `skip`.
async fn commit(sim: &DorisSim, skip: usize) {
    for txn in sim.transactions("sem").iter().filter(|txn| !txn.state.is_final()).skip(skip) {
        assert_eq!(finish(sim, "sem", &txn.id.to_string(), "commit").await.0, "Success");
    }
}

pub(super) async fn prepare(sim: &DorisSim, case: &str, exchange: &Value) {
    let shown = &exchange["reply"]["rows"][0];
    if let Some(id) =
        exchange["headers"]["txn_id"].as_str().or_else(|| shown[0].as_str().filter(|_| case.contains("transaction")))
    {
        create(sim, "twopc.t", PLAIN, "");
        sim.next_transaction(id.parse().unwrap());
        precommit(sim, "twopc.t", &[("label", shown[1].as_str().unwrap_or(""))], json!({"id": 1})).await;
        if case.contains("abort") {
            finish(sim, "twopc", id, "abort").await;
        }
    }
    prepare_cluster(sim, case);
    prepare_errors(sim, case, exchange).await;
    prepare_rows(sim, case).await;
    if let Some(id @ 1..) = exchange["reply"]["TxnId"].as_i64() {
        sim.next_transaction(id);
    }
}

fn prepare_cluster(sim: &DorisSim, case: &str) {
    match case {
        "transaction after its coordinator restarted" => sim.restart_be(0),
        "transaction after the FE restarted" => sim.restart_fe(),
        "transaction while its coordinator is down" | "CREATE TABLE with one of three BEs down" => sim.stop_be(0),
        "transaction after its coordinator was declared lost" => {
            sim.stop_be(0);
            sim.advance(Duration::from_secs(301));
        }
        "load with two of three BEs down"
        | "transaction while two BEs are down"
        | "commit with two of three BEs down" => {
            create(sim, "labeled.t", PLAIN, SEQUENCE);
            sim.stop_be(1);
            sim.stop_be(2);
        }
        "TRUNCATE with one of three BEs down" => {
            create(sim, "again3.t", PLAIN, "");
            sim.stop_be(2);
        }
        "backends with one in tag a" | "CREATE TABLE with too few BEs in the tag" => sim.tag_be(2, "a"),
        "ALTER jobs with one BE down" => {
            let tables = ["added", "added_log", "widened_log", "widened"].map(|name| format!("degraded.{name}"));
            tables.iter().for_each(|table| create(sim, table, "(id INT, v INT) UNIQUE KEY(id)", ""));
            sim.stop_be(2);
            for table in tables {
                let change = if table.contains("added") { "ADD COLUMN w INT" } else { "MODIFY COLUMN v BIGINT" };
                run(sim, &format!("ALTER TABLE {table} {change}"));
            }
            sim.advance(Duration::from_secs(60));
        }
        _ => {}
    }
}

async fn prepare_errors(sim: &DorisSim, case: &str, exchange: &Value) {
    match case {
        "partition limit" => create(sim, "parts.t", &monthly("day", ""), SEQUENCE),
        "new partition during a heavy ALTER" => {
            create(sim, "dated.altered", &monthly("d", ", v INT"), "");
            precommit(sim, "dated.altered", &[], json!({"id": 1, "d": "2026-01-01"})).await;
            run(sim, "ALTER TABLE dated.altered MODIFY COLUMN v BIGINT");
            sim.advance(Duration::from_secs(5));
        }
        "too many versions" => {
            create(sim, "versions.t", PLAIN, SEQUENCE);
            (0..5).for_each(|_| run(sim, "INSERT INTO versions.t (id, __DORIS_SEQUENCE_COL__) VALUES (1, 1)"));
        }
        "row without a partition" => {
            let definition = format!("{PLAIN} PARTITION BY RANGE(id) (PARTITION p VALUES LESS THAN ('100'))");
            create(sim, "filtered.t", &definition, SEQUENCE);
        }
        "retry right after a memory error" => {
            create(sim, "memory.t", PLAIN, SEQUENCE);
            sim.next_transaction(2044);
            sim.set(Knob::once(Fault::ReplyLost { op: Op::Load, state: LostAt::Prepare }));
            assert!(send_http(sim, exchange).await.is_none());
        }
        "full query queue" => {
            let columns =
                ["target", "pipeline", "state", "name", "fingerprint", "shard"].map(|c| format!("`{c}` TEXT"));
            create(sim, "sweep.ms_claims", &format!("(id INT, {})", columns.join(", ")), "");
            sim.set(Knob::always(Fault::QueryQueueFull));
        }
        _ => {}
    }
}

async fn prepare_rows(sim: &DorisSim, case: &str) {
    match case {
        "retention: before" | "retention: after" => {
            create(sim, "dated.kept", &monthly("d", ""), ", 'partition.retention_count' = '1'");
            for date in ["1970-01-01", "2026-11-26", "2026-12-27", "9999-01-01"] {
                run(sim, &format!("INSERT INTO dated.kept VALUES (1, '{date}')"));
            }
            sim.advance(Duration::from_secs(if case.ends_with("after") { 600 } else { 60 }));
        }
        "older row after a delete" => {
            full(sim, "sem.d", 2, 15, 1, false).await;
            for (id, sequence) in [(1, 10), (2, 10), (3, 10), (1, 20), (2, 20)] {
                full(sim, "sem.d", id, sequence, 1, sequence == 20).await;
            }
            commit(sim, 1).await;
        }
        "older row after a delete, two of three replicas fully compacted" => {
            sim.compact();
            full(sim, "sem.d", 1, 15, 1, false).await;
            commit(sim, 0).await;
        }
        "flexible: NULL, absent, older, twice, delete" => {
            for id in 1..20 {
                full(sim, "sem.f", id, 10, 1, false).await;
            }
            commit(sim, 0).await;
        }
        "flexible: two pre-committed: rows" => {
            flexible(sim, 8, 20, ("a", "2")).await;
            flexible(sim, 8, 21, ("b", "new")).await;
        }
        "flexible: committed in order: rows" | "flexible: after ENABLE FEATURE" => commit(sim, 0).await,
        "flexible: committed in reverse: rows" => {
            flexible(sim, 9, 20, ("a", "2")).await;
            flexible(sim, 9, 21, ("b", "new")).await;
            commit(sim, 1).await;
            commit(sim, 0).await;
        }
        "flexible: pre-committed together with a full row: rows" => {
            full(sim, "sem.f", 10, 20, 2, false).await;
            flexible(sim, 10, 21, ("b", "new")).await;
            commit(sim, 0).await;
        }
        "flexible: feature off" => {
            full(sim, "sem.e", 1, 10, 1, false).await;
            commit(sim, 0).await;
        }
        "enable feature" => full(sim, "sem.e", 2, 11, 1, false).await,
        _ => {}
    }
}
