//! `sink.on_bad_value = "null"` keeps the row, and records the value's key and column in `ms_errors` first.

use std::net::TcpListener;

use millstream_tests::doris::{Fault, Op};

use super::pipeline::{Pipeline, REJECTED, assert_in_no_file, long, variants};
use millstream_tests::http::request;

const SETTINGS: &str = "on_bad_value = \"null\"\nstring_limit = \"2KiB\"\n";
const TOO_LONG: &str = "REPEAT('x', 3000)";

fn records(p: &Pipeline<'_>, prefix: &str) -> Vec<String> {
    p.query(&format!("SELECT row_key, column_name, reason FROM {prefix}_$db.ms_errors WHERE target_table = 'a'"))
}

fn every_fault_becomes_null(mut p: Pipeline<'_>, format: &str) {
    let deep_name = "JSON_OBJECT(REPEAT('k', 300), 1)";
    let mut faults = vec![
        ("big", "BIGINT UNSIGNED", "18446744073709551615", "out_of_range"),
        ("day", "DATE NOT NULL DEFAULT '2020-01-01'", "'2024-02-30'", "invalid_date"),
        ("note", "TEXT", TOO_LONG, "too_long"),
        ("raw", "VARBINARY(9)", "x'ff'", "invalid_text"),
        ("small", "INT", "1000", "expression"),
    ];
    faults.extend((!p.server.flavor().is_mariadb()).then_some(("tree", "JSON", deep_name, "json_limit")));
    let added = Vec::from_iter(faults.iter().map(|(name, ty, ..)| format!("ADD {name} {ty}"))).join(", ");
    let values = Vec::from_iter(faults.iter().map(|(name, _, value, _)| format!("{name} = {value}"))).join(", ");
    p.rig.top = "memory = \"16MiB\"".to_owned();
    p.rig.sink =
        format!("{SETTINGS}format = \"{format}\"\ntypes = {{ json = \"json\", \"bigint unsigned\" = \"bigint\" }}");
    p.tail = "[[table]]\nmatch = \"$db.a\"\nbinary = { raw = \"text\" }\ncolumns.small = \"CAST(small AS TINYINT)\""
        .to_owned();
    p.sql(&format!("ALTER TABLE a {added}"));
    let insert = |id: u32, v: &str| {
        p.sql(&format!("SET sql_mode = ALLOW_INVALID_DATES; INSERT INTO a SET id = {id}, n = 7, v = {v}, {values}"))
    };
    let huge = "REPEAT('x', 3000000)";
    insert(3, "'x'");
    insert(4, huge);
    p.go_live();
    insert(5, "'x'");
    insert(6, huge);
    p.catch_up(&[]);
    let nulls = String::from_iter(faults.iter().map(|(name, ..)| format!(" AND `{name}` IS NULL")));
    let of_row = |id| faults.iter().map(move |(name, .., reason)| format!("id={id} {name} {reason}"));
    let mut expected = Vec::from_iter((3..=6).flat_map(of_row).chain([4, 6].map(|id| format!("id={id} v too_long"))));
    expected.sort();
    for prefix in ["up", "log"] {
        assert_eq!(
            p.query(&format!("SELECT id, v FROM {prefix}_$db.a WHERE n = 7{nulls}")),
            ["3 x", "4 NULL", "5 x", "6 NULL"]
        );
        assert_eq!(records(&p, prefix), expected);
    }
    p.expect("verify", 0, "bad values expected as NULL");

    // A partial row must overwrite the old value. Histories and forced CSV need full row images.
    if format == "csv" {
        return;
    }
    p.rig.appends = false;
    p.start();
    p.sql("UPDATE a SET big = 1, note = 'x', raw = 'x', small = 1 WHERE id = 1; DELETE FROM a WHERE id = 5");
    p.catch_up(&[]);
    p.sql(&format!(
        "SET sql_mode = ALLOW_INVALID_DATES, binlog_row_image = MINIMAL; UPDATE a SET {values} WHERE id = 1"
    ));
    p.catch_up(&[]);
    assert_eq!(p.query(&format!("SELECT id, v FROM up_$db.a WHERE n = 0{nulls}")), ["1 x"]);
    assert_eq!(records(&p, "up"), Vec::from_iter(of_row(1).chain(expected)));
    p.expect("verify", 0, "bad values expected as NULL");
}

#[test]
fn bad_values_in_snapshot_streamed_huge_and_partial_rows_become_null() {
    for format in variants(["auto", "csv", "json"]) {
        let Some(p) = Pipeline::mysql() else { return };
        every_fault_becomes_null(p, format);
    }
}

#[test]
fn bad_values_become_null_in_json_on_mariadb_10_11() {
    let Some(p) = Pipeline::mariadb() else { return };
    every_fault_becomes_null(p, "json");
}

#[test]
fn every_null_has_one_record_after_kills_around_both_loads() {
    for delivery in variants(["exactly-once", "label", "at-least-once"]) {
        let Some(mut p) = Pipeline::mysql() else { return };
        p.rig.appends = false;
        p.rig.sink = format!("{SETTINGS}delivery = \"{delivery}\"");
        p.go_live();
        let nulls = || {
            Vec::from_iter(
                p.query("SELECT id FROM up_$db.a WHERE v IS NULL").iter().map(|id| format!("id={id} v too_long")),
            )
        };
        let faults = [Fault::NotMaster { op: Op::Load, text: None }, Fault::SlowReply { op: Op::Load, ms: 600_000 }];
        let cases = ["$db.ms_errors", "$db.a"].into_iter().flat_map(|table| faults.clone().map(|fault| (table, fault)));
        for ((table, fault), id) in cases.zip(3..) {
            p.kill();
            p.clear_faults();
            let fired = p.rig.sim().knobs_fired();
            p.fault(table, fault);
            p.sql(&format!("INSERT INTO a VALUES ({id}, 0, {TOO_LONG})"));
            p.adopt(p.spawn("run"));
            p.until("the fault", || p.rig.sim().knobs_fired() > fired);
            assert!(nulls().iter().all(|null| records(&p, "up").contains(null)));
        }
        p.kill();
        p.clear_faults();
        p.expect("run --until current", 0, "");
        assert_eq!((nulls().len(), records(&p, "up")), (4, nulls()), "{delivery}");
    }
}

#[test]
fn blocked_error_table_stops_only_targets_with_bad_values() {
    let Some(mut p) = Pipeline::mysql() else { return };
    p.rig.sink = SETTINGS.to_owned();
    p.go_live();
    p.fault("$db.ms_errors", REJECTED);
    p.sql(&format!("INSERT INTO a VALUES (3, 0, {TOO_LONG})"));
    p.write(&["b"]);
    p.assert_exact(&["b"]);
    assert!(p.quarantined("a", 2)["reason"].to_string().contains("ms_errors"));
    assert_eq!(p.query("SELECT id FROM up_$db.a"), ["1", "2"]);
    p.clear_faults();
    p.follow(&p.advice("a", "Fix what Doris reports"), "retry");
    p.catch_up(&[]);
    assert_eq!(p.query("SELECT id, v FROM log_$db.a"), ["1 x", "2 x", "3 NULL"]);
    assert_eq!(records(&p, "log"), ["id=3 v too_long"]);
}

#[test]
fn bad_key_partition_value_or_filter_and_a_flood_quarantine() {
    let Some(mut p) = Pipeline::mysql() else { return };
    p.rig.appends = false;
    p.create(&["filtered"]);
    p.sql("CREATE TABLE keyed (day DATE PRIMARY KEY); CREATE TABLE parted (id INT PRIMARY KEY, day DATE NOT NULL)");
    p.rig.sink = format!("{SETTINGS}max_bad_values = 100");
    p.tail = "[[table]]\nmatch = \"$db.filtered\"\nfilter = \"CAST(n AS TINYINT) = 0\"\n\
              [[table]]\nmatch = \"$db.parted\"\npartition = { by = \"day\", every = \"month\" }"
        .to_owned();
    p.go_live();
    p.sql(
        "SET sql_mode = ALLOW_INVALID_DATES; INSERT INTO keyed VALUES ('2024-02-30'); \
         INSERT INTO parted VALUES (1, '2024-02-30')",
    );
    p.sql("UPDATE filtered SET n = 1000");
    p.sql(&format!(
        "INSERT INTO a WITH RECURSIVE s(i) AS (SELECT 3 UNION SELECT i + 1 FROM s WHERE i < 103) \
         SELECT i, 0, {TOO_LONG} FROM s"
    ));
    for (table, cause) in
        [("keyed", "day"), ("parted", "day"), ("filtered", "filter"), ("a", "raise sink.max_bad_values")]
    {
        let reason = p.quarantined(table, 1)["reason"].to_string();
        assert!(reason.contains(cause), "{reason}");
    }
    p.rig.sink = format!("{SETTINGS}max_bad_values = 101");
    p.start();
    p.retry();
    p.catch_up(&["a", "b"]);
    assert_eq!(p.query("SELECT COUNT(*) FROM up_$db.a WHERE v IS NULL"), ["101"]);
    assert_eq!(p.query("SELECT COUNT(*) FROM up_$db.ms_errors"), ["101"]);
}

#[test]
fn input_of_a_failed_mask_appears_in_no_record_log_or_file() {
    let Some(mut p) = Pipeline::mysql() else { return };
    p.rig.top = "log_values = true".to_owned();
    p.rig.sink = format!("{SETTINGS}delivery = \"label\"");
    p.tail =
        "[[table]]\nmatch = \"$db.a\"\ncolumns.v = \"mask(v, 1, 1)\"\ncolumns.n = \"CAST(n AS TINYINT)\"".to_owned();
    let secret = "1357924680";
    let update = |id: u32| p.sql(&format!("UPDATE a SET n = {secret}, v = REPEAT('{secret}', 300) WHERE id = {id}"));
    update(1);
    p.go_live();
    update(2);
    p.catch_up(&[]);
    p.expect("verify", 0, "4 bad values");
    assert_eq!(p.query("SELECT id, n, v FROM up_$db.a"), ["1 NULL NULL", "2 NULL NULL"]);
    for table in ["up_$db.ms_errors", "log_$db.ms_errors", "log_$db.a"] {
        let rows = p.query(&format!("SELECT * FROM {table}"));
        assert!(!rows.is_empty() && !rows.concat().contains(secret), "{rows:?}");
    }
    assert_in_no_file(p.rig.home.path(), secret);
}

#[test]
fn bad_value_is_counted_and_a_repair_restores_it_after_the_limit_is_raised() {
    let Some(mut p) = Pipeline::mysql() else { return };
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    (p.rig.appends, p.rig.top, p.rig.sink) = (false, format!("http.listen = \"{address}\""), SETTINGS.to_owned());
    p.sql(&format!("UPDATE a SET v = {TOO_LONG} WHERE id = 1"));
    p.go_live();
    p.expect("status", 0, "1 bad value written as NULL");
    p.logs("status page");
    let (_, metrics) = request(address, "GET /metrics");
    assert!(metrics.contains("millstream_bad_values_total{pipeline=\"rig\"} 1\n"), "{metrics}");
    p.rig.sink = SETTINGS.replace("2KiB", "4KiB");
    p.start();
    p.expect("verify --repair", 3, "1 repaired");
    p.rig.assert_upsert_equal(&p.server.endpoint(), p.database, &["a"]);
}

#[test]
fn wrong_recovery_settings_are_reported_together() {
    let Some(mut p) = Pipeline::mysql() else { return };
    p.rig.source = "on_purged = \"skip\"".to_owned();
    p.rig.sink =
        "on_bad_value = \"skip\"\nmax_bad_values = 0\nretry_max_delay = \"0s\"\nfreshness_database = \"ods.fresh\""
            .to_owned();
    let output = p.expect("check", 2, "source.on_purged");
    for key in ["on_bad_value", "max_bad_values", "retry_max_delay", "freshness_database"] {
        assert!(output.contains(&format!("sink.{key}")), "{output}");
    }
}

#[test]
fn failed_keep_deleted_and_a_not_null_column_in_doris_quarantine() {
    let Some(mut p) = long(Pipeline::mysql) else { return };
    (p.rig.appends, p.rig.sink) = (false, SETTINGS.to_owned());
    p.tail = "[[table]]\nmatch = \"$db.a\"\nkeep_deleted = \"CAST(n AS TINYINT) = 0\"".to_owned();
    p.sql("UPDATE a SET n = 1000; CREATE TABLE required (id INT PRIMARY KEY, v TEXT NOT NULL)");
    p.rig.sim().create_database(&p.expand("up_$db"));
    let create = "CREATE TABLE up_$db.required (id INT NOT NULL, v STRING NOT NULL) UNIQUE KEY(id) \
                  DISTRIBUTED BY HASH(id) BUCKETS 1 PROPERTIES ('replication_num' = '1', \
                  'enable_unique_key_merge_on_write' = 'true', 'function_column.sequence_type' = 'bigint')";
    p.rig.sql(&p.expand(create)).unwrap();
    p.go_live();
    p.sql(&format!("DELETE FROM a; INSERT INTO required VALUES (1, {TOO_LONG})"));
    assert!(p.quarantined("a", 1)["reason"].to_string().contains("keep_deleted"));
    p.quarantined("required", 1);
    p.write(&["b"]);
    p.catch_up(&["b"]);
    assert_eq!(p.query("SELECT id FROM up_$db.a WHERE _ms_deleted_at IS NULL"), ["1", "2"]);
    assert_eq!(p.query("SELECT COUNT(*) FROM up_$db.required"), ["0"]);
}

/// The invalid foreign key value is NULL in Doris, so a lookup by the parent's value cannot find the child row.
#[test]
fn bad_value_in_a_cascading_foreign_key_leaves_no_orphan_on_mariadb_10_11() {
    let Some(mut p) = long(Pipeline::mariadb) else { return };
    (p.rig.appends, p.rig.sink) = (false, SETTINGS.to_owned());
    p.sql("ALTER TABLE b ADD day DATE UNIQUE");
    p.sql("ALTER TABLE a ADD day DATE, ADD FOREIGN KEY (day) REFERENCES b (day) ON DELETE CASCADE");
    p.go_live();
    p.sql(
        "SET sql_mode = ALLOW_INVALID_DATES; INSERT INTO b (id, day) VALUES (3, '2024-02-30'); \
         INSERT INTO a (id, day) VALUES (3, '2024-02-30')",
    );
    p.catch_up(&[]);
    assert_eq!(p.query("SELECT day FROM up_$db.a WHERE id = 3"), ["NULL"]);
    p.sql("DELETE FROM b WHERE id = 3");
    p.catch_up(&[]);
    assert_eq!(p.query("SELECT id FROM up_$db.a"), ["1", "2"]);
}

#[test]
fn flood_that_cannot_be_recorded_quarantines_within_the_memory_budget_on_mariadb_10_11() {
    /// The limit on peak RSS: the `memory` setting plus the overhead that `big.rs` allows.
    const LIMIT: u64 = (16 + 64 + 40) << 20;
    let Some(mut p) = long(Pipeline::mariadb).filter(|_| millstream_tests::paths::has_proc()) else { return };
    (p.rig.appends, p.rig.top) = (false, "memory = \"16MiB\"".to_owned());
    p.rig.sink = format!("{SETTINGS}max_bad_values = 10000000");
    let columns = String::from_iter((0..50).map(|n| format!(", day_{n} DATE NOT NULL DEFAULT '2024-02-30'")));
    p.sql(&format!("SET sql_mode = ALLOW_INVALID_DATES; CREATE TABLE flooded (id INT PRIMARY KEY{columns})"));
    p.go_live();
    p.fault("$db.ms_errors", Fault::TabletError { err: -235, above_rows: 0 });
    // Insert a million bad values. Keeping their `ms_errors` records in memory would need about 300 MiB.
    p.sql("SET sql_mode = ALLOW_INVALID_DATES; INSERT INTO flooded (id) SELECT seq FROM seq_1_to_20000");
    p.advice("flooded", "resumes");
    p.write(&["b"]);
    p.catch_up(&["b"]);
    assert_eq!(p.query("SELECT COUNT(*) FROM up_$db.flooded"), ["0"]);
    let peak = p.detach().peak_rss();
    assert!((1..=LIMIT).contains(&peak), "{} MiB", peak >> 20);
}
