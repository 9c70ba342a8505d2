//! Tests of `resync --sweep`.

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::rig::{PATIENCE, Rig, assert_says, plain, rigs};

const ROWS: &str = "INSERT INTO t WITH RECURSIVE n (i) AS (SELECT 3 UNION ALL SELECT i + 1 FROM n WHERE i < 400) \
                    SELECT i, i, i FROM n";

fn unlogged(rig: &Rig, statements: &str) {
    rig.source_sql(&format!("SET sql_log_bin = 0; {statements}; SET sql_log_bin = 1"));
}

#[test]
fn stale_rows_are_removed_under_writes_and_kills_and_no_other_row_is_ever_missing() {
    for mut rig in rigs("sweep_kills", &format!("{} {ROWS}", plain(&["t"]))) {
        rig.run_well();
        let history = rig.row_count(&rig.log, "t");
        // The stream has not read this update when the resync is requested. The sweep must still remove the row, which
        // the unlogged DELETE below removes from the source.
        rig.source_sql("UPDATE t SET v = 0 WHERE id = 399");
        unlogged(&rig, "DELETE FROM t WHERE id > 300; UPDATE t SET v = -1 WHERE id = 7");
        assert_says(&rig.succeeds(&["resync", "--sweep", "sweep_kills.t"]).stdout, &["stay complete"]);
        rig.snapshot = "chunk_rows = 25\nrows_per_second = 200\nworkers = 1".to_owned();
        let count = |condition: &str| -> u64 {
            let sql = format!("SELECT COUNT(*) FROM {}.t WHERE {condition}", rig.up);
            rig.sql(&sql).unwrap().1[0][0].as_deref().unwrap().parse().unwrap()
        };
        let first = rig.sql(&format!("SELECT MAX(__DORIS_SEQUENCE_COL__) FROM {}.t", rig.up)).unwrap().1;
        let rewritten = format!("__DORIS_SEQUENCE_COL__ > {}", first[0][0].as_deref().unwrap());
        for (round, rows) in [(1, 50), (2, 150), (3, 300)] {
            let mut engine = rig.start();
            rig.source_sql(&format!(
                "UPDATE t SET w = {round} WHERE id IN (1, 299); INSERT INTO t VALUES (-{round}, 0, 0)"
            ));
            engine.wait_until("progress", || {
                assert_eq!(count("id >= 1 AND id <= 300"), 300);
                count(&rewritten) >= rows
            });
            engine.kill9().unwrap();
            engine.finish(PATIENCE);
        }
        rig.ends_equal(&["t"]);
        assert_eq!(rig.row_count(&rig.log, "t"), history + 10, "the history has each change, and no new snapshot");
    }
}

#[test]
fn a_running_pipeline_retries_the_sweep_and_rebuilds_a_table_that_needs_a_full_scan() {
    let scanned =
        "CREATE TABLE s (id VARCHAR(40), v INT, PRIMARY KEY (id(5))); INSERT INTO s VALUES ('a', 1), ('b', 2)";
    for rig in rigs("sweep_running", &format!("{} {scanned}", plain(&["t"]))) {
        rig.source_sql("GRANT LOCK TABLES ON sweep_running.* TO repl@'%'");
        rig.run_well();
        let mut engine = rig.start();
        unlogged(&rig, "DELETE FROM t WHERE id = 1; DELETE FROM s WHERE id = 'a'");
        rig.sim().set(Knob::always(Fault::IgnoreStatement { containing: "INSERT INTO".to_owned() }));
        rig.succeeds(&["resync", "--sweep", "--all"]);
        engine.wait_until("retry", || rig.status_text().contains("still visible"));
        assert_says(&rig.status_text(), &["resync", "stale rows are removed"]);
        rig.source_sql("INSERT INTO t VALUES (1, 11, 111); DELETE FROM t WHERE id = 2");
        rig.sim().clear_knobs();
        rig.stop_when_equal(engine, &["t", "s"]);
    }
}

#[test]
fn a_target_with_kept_rows_is_not_swept() {
    for mut rig in rigs("sweep_kept", "CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1), (2)") {
        rig.appends = false;
        rig.run_well();
        std::fs::remove_dir_all(rig.home.path().join("state")).unwrap();
        rig.expect("run --until current --on-existing keep", 0, "");

        let output = rig.command(&["resync", "--sweep", "sweep_kept.t"]);
        assert!(!output.exit.success());
        assert_says(&output.stderr, &["sweep_kept.t", "--sweep cannot tell them from stale rows"]);
    }
}
