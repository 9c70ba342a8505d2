//! Load costs, tablet versions, reported sizes and key ranges.

use crate::client::{assert_contains, fe, http, load, load_raw, options, start, start_with, tables};
use millstream_doris_sim::{DorisSim, Fault, Knob, LoadStats, SimOptions, TableStats};
use std::io::Write as _;
use std::time::Duration;

const PARTITIONED: &str =
    "CREATE TABLE d.p (k INT NOT NULL) AUTO PARTITION BY LIST (k) () DISTRIBUTED BY HASH(k) BUCKETS 4";

fn three_bes() -> SimOptions {
    SimOptions { be_ports: vec![0; 3], ..options() }
}

fn first_row(sim: &DorisSim, query: &str) -> Vec<String> {
    let rows = sim.sql(query).unwrap_or_else(|error| panic!("{query}: {error}"));
    rows.into_iter().take(1).flatten().map(Option::unwrap_or_default).collect()
}

#[test]
async fn load_delay_grows_with_tablets_and_bytes() {
    let sim = start_with(three_bes()).await;
    sim.sql(PARTITIONED).unwrap();
    tables(&sim);
    sim.set(Knob::always(Fault::LoadCost { load_ms: 100, tablet_ms: 20, mib_ms: 10 << 20 }).table("d.p"));
    load(&sim, "d.a", &[], "{\"k\":1}\n").await;
    assert_eq!(sim.knobs_fired(), 0);
    load(&sim, "d.p", &[], "{\"k\":1}\n{\"k\":2}\n").await;
    let txn = sim.transactions("d").pop().unwrap();
    assert!(txn.committed_ms.unwrap() - txn.prepared_ms >= 100 + 8 * 20 + 16 * 10, "{txn:?}");
}

#[test]
async fn version_limit_applies_only_to_touched_partitions() {
    let mut options = three_bes();
    (options.limits.max_versions, options.limits.compaction_per_second) = (2, 0);
    let sim = start_with(options).await;
    sim.sql(PARTITIONED).unwrap();
    let send = async |body| load(&sim, "d.p", &[], body).await.field("Message");
    assert_eq!(send("{\"k\":1}\n{\"k\":2}\n").await, "OK");
    assert_eq!(send("{\"k\":1}\n").await, "OK");
    assert_contains(&send("{\"k\":1}\n").await, "version count: 3, exceed limit: 2");
    assert_eq!(send("{\"k\":2}\n").await, "OK");
    sim.compact();
    assert_eq!(send("{\"k\":1}\n").await, "OK");

    let loads = [2, 1, 1, 1].map(|rows| LoadStats { bytes: 8 * rows, rows }).to_vec();
    let expected = TableStats { loads, tablet_versions: 20, max_version_count: 3 };
    assert_eq!(sim.table_stats("d", "p"), expected);
    let reply = http(fe(&sim), "GET /sim/stats", &[], b"").await.unwrap().json();
    assert_eq!(reply["d.p"], serde_json::json!(expected));
}

#[test]
async fn one_table_discards_rows_while_another_stores_them() {
    let sim = start_with(three_bes()).await;
    sim.sql(PARTITIONED).unwrap();
    tables(&sim);
    sim.set(Knob::always(Fault::DiscardRows).table("d.a"));
    assert!(first_row(&sim, "SELECT k FROM d.a").is_empty());
    let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
    encoder.write_all("1\tabcdefg\n".repeat(300_000).as_bytes()).unwrap();
    let (body, headers) = (encoder.finish().unwrap(), [("format", "csv"), ("compress_type", "lz4")]);
    let truncated = load_raw(&sim, "d.a", &headers, &body[..body.len() - 4]).await.unwrap();
    assert_contains(&truncated.field("Message"), "truncated");
    load_raw(&sim, "d.a", &headers, &body).await.unwrap();
    load(&sim, "d.a", &[("format", "csv"), ("enclose", "'")], "2\t'a\nb'\n").await;
    load(&sim, "d.p", &[], "{\"k\":1}\n").await;

    let loads = [LoadStats { bytes: 3_000_000, rows: 300_000 }, LoadStats { bytes: 8, rows: 1 }];
    assert_eq!(sim.table_stats("d", "a").loads, loads);
    assert_eq!((sim.rows("d", "a").len(), sim.rows("d", "p").len()), (0, 1));
    assert_eq!(first_row(&sim, "SELECT COUNT(*) FROM d.a"), ["300001"]);
    assert_eq!(first_row(&sim, "SELECT 1 FROM d.a LIMIT 1"), ["1"]);
    assert_contains(&sim.sql("SELECT k FROM d.a").unwrap_err(), "does not keep rows");
}

#[test]
async fn sizes_include_all_replicas_and_lag_behind_loads() {
    let sim = start_with(three_bes()).await;
    sim.sql(PARTITIONED).unwrap();
    sim.sql("INSERT INTO d.p VALUES (1000), (2000)").unwrap();
    let reported = || {
        let partition = first_row(&sim, "SHOW PARTITIONS FROM d.p");
        let table = first_row(&sim, "SELECT DATA_LENGTH, TABLE_ROWS FROM information_schema.tables");
        [&partition[8..10], &partition[14..15], &table].concat()
    };
    assert_eq!(reported(), ["4", "3", "0.000 ", "0", "2"]);
    sim.advance(Duration::from_secs(60));
    assert_eq!(reported(), ["4", "3", "3.000 B", "6", "2"]);
    sim.set_table_size("d", "p", 1 << 30);
    assert_eq!(reported(), ["4", "3", "1.500 GB", "3221225472", "2"]);
    sim.sql("TRUNCATE TABLE d.p").unwrap();
    assert_eq!(reported(), ["4", "3", "0.000 ", "0", "0"]);
}

#[test]
async fn key_ranges_work_for_every_key_type() {
    let sim = start().await;
    for (ty, values) in [
        ("BOOLEAN", ["0", "1"]),
        ("TINYINT", ["-128", "-2"]),
        ("SMALLINT", ["9", "10"]),
        ("INT", ["-1", "0"]),
        ("BIGINT", ["-9223372036854775808", "-9223372036854775807"]),
        ("LARGEINT", ["18446744073709551614", "18446744073709551615"]),
        ("DECIMAL(38, 2)", ["-123456789012345678901234567890123456.02", "-123456789012345678901234567890123456.01"]),
        ("DATE", ["0000-01-01", "9999-12-31"]),
        ("DATETIME", ["2024-01-01 00:00:00", "2024-01-01 00:00:01"]),
        ("DATETIME(6)", ["2024-01-01 00:00:00.000001", "2024-01-01 00:00:00.000002"]),
        ("CHAR(4)", ["B", "a"]),
        ("VARCHAR(9)", ["", "é"]),
    ] {
        let [low, high] = values;
        let is_number = low.parse::<f64>().is_ok();
        for quote in if is_number { &["", "'"][..] } else { &["'"] } {
            let [x, y] = values.map(|value| format!("{quote}{value}{quote}"));
            let run = |statement: String| first_row(&sim, &statement);
            for table in ["t", "c"] {
                run(format!("DROP TABLE IF EXISTS d.{table}"));
                run(format!(
                    "CREATE TABLE d.{table} (k1 {ty}, k2 {ty}) UNIQUE KEY(k1, k2) DISTRIBUTED BY HASH(k1) \
                     PROPERTIES ('replication_num' = '1')"
                ));
            }
            run(format!("INSERT INTO d.t VALUES ({y}, {y}), ({x}, {x}), ({y}, {x}), ({x}, {y})"));
            let after = format!("(k1 > {x} OR (k1 = {x} AND k2 > {x}))");
            let nth = |n| run(format!("SELECT k1, k2 FROM d.t WHERE {after} ORDER BY k1, k2 LIMIT 1 OFFSET {n}"));
            assert_eq!([0, 1, 2, 3].map(nth).concat(), [low, high, high, low, high, high], "{ty}: {after}");
            let range = format!("{after} AND (k1 < {y} OR (k1 = {y} AND k2 <= {x}))");
            assert_eq!(run(format!("SELECT COUNT(*) FROM d.t WHERE {range}")), ["2"], "{ty}: {range}");
            run(format!("INSERT INTO d.c (k1, k2) SELECT k1, k2 FROM d.t WHERE {range}"));
            assert_eq!(sim.rows("d", "c"), sim.rows("d", "t")[1..3], "{ty}: {range}");
        }
    }
}
