//! Quarantined targets: how they are reported, and that the command which `status` recommends makes them equal.

use std::time::Duration;

use millstream_tests::doris::{Fault, Knob, Profile, SimOptions};
use millstream_tests::rig::{PATIENCE, Rig, assert_says, plain, report, rigs};
use millstream_tests::server;

const DATED: &str =
    "CREATE TABLE t (id INT PRIMARY KEY, v INT, w INT, d DATE); INSERT INTO t (id, v, w) VALUES (1, 1, 1), (2, 2, 2);";
const BAD_ROW: &str = "SET sql_mode = ''; INSERT INTO t (id, d) VALUES (9, '2024-00-00');";

#[test]
fn quarantine_at_the_end_of_a_run_reports_the_committed_position() {
    for mut rig in rigs(server::database(), &(plain(&["other"]) + DATED)) {
        rig.fails_on_bad_values = true;
        let before = report(&rig.run_well())["gtids"].as_str().unwrap().to_owned();
        rig.source_sql(&format!("UPDATE t SET v = 5; {BAD_ROW}"));
        let output = rig.run();
        let ended = report(&output);
        assert!(!output.exit.success() && ended["quarantined"].as_array().unwrap().len() == 2, "{}", output.stderr);
        let number = |set: &str| set.rsplit(['-', ':']).next().unwrap().parse::<u64>().ok();
        let [before, at, end] =
            [&before, ended["quarantined"][0]["at"].as_str().unwrap(), ended["gtids"].as_str().unwrap()].map(number);
        assert!(before.is_none() || before <= at && at < end, "{ended}");
    }
}

#[test]
fn quarantine_recovery_ends_equal_without_a_restart() {
    let rows = "INSERT INTO bag WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500) SELECT i FROM n";
    for mut rig in rigs("rc_equal", &(plain(&["other"]) + DATED)) {
        rig.fails_on_bad_values = true;
        rig.top = "[[table]]\nmatch = \"rc_equal.bag\"\nmode = \"append\"".to_owned();
        rig.run_well();
        rig.source_sql(BAD_ROW);
        assert!(!rig.run().exit.success());
        rig.source_sql(
            "DELETE FROM t WHERE id IN (1, 9); ALTER TABLE t RENAME COLUMN v TO w, RENAME COLUMN w TO v, ADD z ENUM('paid', 'gone');
             UPDATE t SET v = 7, z = 'gone'",
        );
        rig.source_sql("GRANT LOCK TABLES ON rc_equal.* TO repl@'%'");
        rig.create_for_snapshot("bag", &format!("CREATE TABLE bag (i INT); {rows}"));
        rig.snapshot = "rows_per_second = 5".to_owned();
        let mut engine = rig.start();
        engine.logs("starting a full table scan");
        assert_eq!(rig.follow_advice("t"), ["resync rc_equal.t"]);
        engine.logs("released from quarantine");
        rig.succeeds(&["set", "rows_per_second=0"]);
        engine.wait_for_log("both swaps", PATIENCE, |log| log.matches("rebuild done").count() == 2);
        rig.source_sql("INSERT INTO t (id, z) VALUES (3, 'paid')");
        rig.wait_for_rows(&mut engine, &rig.log, "t", 2);
        let output = rig.stop_when_equal(engine, &["t"]);
        assert_eq!(
            (report(&output)["restarts"].as_u64(), output.stderr.matches("starting a full table scan").count()),
            (Some(0), 1)
        );
        assert_eq!(rig.history("t"), "r2 c3");
        let [history] = &rig.old_tables(&rig.log, "t")[..] else { panic!("the old history is not kept") };
        assert_eq!(rig.history(history), "r1 r2");
    }
}

#[test]
fn a_new_table_that_may_not_be_locked_stops_no_other() {
    for mut rig in rigs("rc_lock", &plain(&["other"])) {
        rig.top = "[[table]]\nmatch = \"rc_lock.bag\"\nmode = \"append\"".to_owned();
        rig.run_well();
        rig.create_for_snapshot("bag", "CREATE TABLE bag (i INT); INSERT INTO bag VALUES (1)");
        rig.source_sql("DELETE FROM other WHERE id = 1");
        let output = rig.run();
        assert!(output.exit.code == 1 && rig.differences("other").is_empty(), "{}", output.stderr);
        assert_says(&rig.status_text(), &["GRANT LOCK TABLES"]);
        rig.source_sql("GRANT LOCK TABLES ON rc_lock.* TO repl@'%'");
        rig.follow_advice("bag");
        rig.run_well();
        assert_eq!(rig.row_count(&rig.log, "bag"), 1);
    }
}

#[test]
fn a_request_survives_a_kill_and_a_dropped_table_leaves_no_rebuild_behind() {
    for rig in rigs("rc_gone", &plain(&["t", "dropped", "other"])) {
        rig.run_well();
        let mut engine = rig.start();
        rig.succeeds(&["pause", "snapshots"]);
        rig.source_sql_with_scan("ALTER TABLE dropped MODIFY id BIGINT");
        let has_rebuild = || rig.sim().tables(&rig.up).iter().any(|table| table.starts_with("ms_new_"));
        engine.wait_until("rebuild", has_rebuild);
        rig.source_sql("DROP TABLE dropped; DELETE FROM t WHERE id = 1");
        engine.wait_until("end of the rebuild", || !has_rebuild());
        rig.succeeds(&["pause"]);
        rig.succeeds(&["resync", "--truncate", "rc_gone.t"]);
        engine.kill9().unwrap();
        rig.ends_equal(&["t"]);
        assert_eq!(rig.history("t"), "r2");
        assert!(!rig.status_text().contains("dropped"));
    }
}

#[test]
fn altered_table_blocks_no_other_after_a_restart() {
    let wide = |table: &str, rows: u32| {
        format!(
            "INSERT INTO {table} (id, pad) WITH RECURSIVE n (i) AS (SELECT 10 UNION ALL SELECT i + 1 FROM n WHERE i < {rows}) \
             SELECT i, REPEAT('x', 20000) FROM n"
        )
    };
    let tables = plain(&["t", "big", "other"]) + "ALTER TABLE t ADD pad TEXT; ALTER TABLE big ADD pad TEXT";
    for mut rig in rigs("rc_retry", &tables) {
        rig.top = "memory = \"16MiB\"".to_owned();
        rig.run_well();
        rig.sim().set(Knob::always(Fault::TabletError { err: -238, above_rows: 15 }).table("up_rc_retry.big"));
        rig.sim().set(Knob::always(Fault::HeavyJob { ms: 300_000 }).table("rc_retry.t"));
        let mut engine = rig.start();
        rig.source_sql(&wide("big", 30));
        rig.wait_for_rows(&mut engine, &rig.up, "big", 23);
        // The rows that wait for the schema change exceed the memory budget.
        rig.source_sql(&format!(
            "ALTER TABLE t MODIFY v BIGINT; {}; INSERT INTO other (id) VALUES (3)",
            wide("t", 500)
        ));
        rig.wait_for_rows(&mut engine, &rig.up, "other", 3);
        assert_says(&rig.status_text(), &["is being changed"]);
        rig.sim().advance(Duration::from_secs(301));
        assert!(report(&rig.stop_when_equal(engine, &["t"]))["restarts"].as_u64() > Some(0));
    }
}

#[test]
fn append_target_gets_a_new_column_for_an_incompatible_type_in_a_recreated_table() {
    for rig in rigs(server::database(), "CREATE TABLE t (id BIGINT PRIMARY KEY, d DATETIME, n DECIMAL(9,2))") {
        rig.run_well();
        rig.source_sql("DROP TABLE t; CREATE TABLE t (id INT PRIMARY KEY, d DATE, n INT); INSERT INTO t VALUES (1, '2026-03-15', 7)");
        rig.ends_equal(&["t"]);
        assert_eq!(
            rig.history_of("t", &["id", "d", "n", "d_until_1"])[1..],
            [[Some("1"), Some("2026-03-15"), Some("7"), None].map(|v| v.map(str::to_owned))]
        );
    }
}

#[test]
fn reused_column_name_is_handled_automatically_without_rename_support() {
    let rig =
        server::lease().and_then(|s| Rig::create_with(s, "rc_old", &plain(&["t"]), SimOptions::profile(Profile::V3_0)));
    let Some(mut rig) = rig else { return };
    rig.top = "[[table]]\nmatch = \"rc_old.t\"\nmode = \"upsert\"".to_owned();
    rig.run_well();
    for statement in ["DROP v, ADD v VARCHAR(5)", "RENAME COLUMN w TO x", "RENAME COLUMN x TO y, DROP v"] {
        rig.source_sql(&format!("ALTER TABLE t {statement}"));
        rig.run();
        assert!(
            rig.differences("t").is_empty() && !rig.status_text().contains("quarantined up_rc_old"),
            "{statement}: {}",
            rig.status_text()
        );
    }
}
