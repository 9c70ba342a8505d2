//! Schema changes on targets that are busy, externally altered, on an older Doris, or in an atomic database.

use std::time::Duration;

use millstream_test_runner::is_long;
use millstream_tests::doris::{Fault, Knob, Profile, SimOptions};
use millstream_tests::rig::{PATIENCE, Rig, assert_says, plain, report, rigs};
use millstream_tests::server;

#[test]
fn a_target_with_somebody_elses_job_waits_alone() {
    for rig in rigs("sc_busy", &plain(&["a", "b"])) {
        rig.run_well();
        rig.sim().set(Knob::always(Fault::HeavyJob { ms: 300_000 }).table("sc_busy.a"));
        for database in [&rig.up, &rig.log] {
            rig.sql(&format!("ALTER TABLE {database}.a MODIFY COLUMN v BIGINT NULL")).unwrap();
        }
        let mut engine = rig.start();
        rig.source_sql("ALTER TABLE a ADD z INT; INSERT INTO a VALUES (3, 3, 3, 3); ALTER TABLE b ADD z INT");
        for id in 3..6 {
            rig.source_sql(&format!("INSERT INTO b (id) VALUES ({id})"));
            rig.wait_for_rows(&mut engine, &rig.up, "b", id);
        }
        assert_eq!(rig.row_count(&rig.up, "a"), 2, "its table cannot be changed yet");
        assert_says(&rig.status_text(), &["is being changed"]);
        rig.sim().advance(Duration::from_secs(301));
        rig.wait_for_rows(&mut engine, &rig.log, "a", 3);
        assert_eq!(report(&rig.stop_when_equal(engine, &["a", "b"]))["chunks"], 0);
    }
}

/// While `a` waits for a schema change job, a restart rereads statements that were already applied to `b`.
#[test]
fn a_restart_behind_a_waiting_target_repeats_nothing() {
    for mut rig in rigs("sc_again", &plain(&["a", "b"])) {
        rig.run_well();
        rig.snapshot = "chunk_rows = 1\nrows_per_second = 1".to_owned();
        rig.sim().set(Knob::always(Fault::HeavyJob { ms: 300_000 }).table("sc_again.a"));
        rig.source_sql(
            "ALTER TABLE a MODIFY v BIGINT; INSERT INTO a VALUES (3, 3, 3); ALTER TABLE b ADD e INT DEFAULT (v + 1); INSERT INTO b (id) VALUES (3);
             TRUNCATE b; INSERT INTO b (id) VALUES (4), (5), (6), (7), (8), (9)",
        );
        let mut engine = rig.start();
        rig.wait_for_rows(&mut engine, &rig.log, "b", 9);
        engine.kill9().unwrap();
        rig.sim().clear_knobs();
        rig.sim().advance(Duration::from_secs(301));
        rig.snapshot.clear();
        rig.ends_equal(&["a", "b"]);
        assert_eq!(
            [rig.history("a"), rig.history("b")],
            ["r1 r2 c3", "r1 r2 t c3 t c4 c5 c6 c7 c8 c9 r4 r5 r6 r7 r8 r9"]
        );
    }
}

#[test]
fn a_column_that_somebody_has_added_is_set_aside() {
    for rig in rigs("sc_added", &plain(&["t"])) {
        rig.run_well();
        rig.sql("ALTER TABLE up_sc_added.t ADD COLUMN z INT DEFAULT '1'").unwrap();
        rig.sql("ALTER TABLE log_sc_added.t ADD COLUMN z DATE").unwrap();
        rig.source_sql("ALTER TABLE t ADD z INT DEFAULT 5; INSERT INTO t VALUES (3, 3, 3, 3)");
        rig.ends_equal(&["t"]);
        assert!(rig.columns("t") == "id v w z_until_1 z" && rig.history_ends_true("t"));
    }
}

#[test]
fn rows_that_doris_does_not_take_come_before_the_change() {
    for rig in rigs("sc_slow", &plain(&["t", "other"])) {
        rig.run_well();
        rig.sim().set(Knob::always(Fault::TabletError { err: -235, above_rows: 0 }).table("up_sc_slow.t"));
        rig.source_sql("INSERT INTO t VALUES (3, 30, 300); ALTER TABLE t RENAME COLUMN v TO w, RENAME COLUMN w TO v; INSERT INTO t VALUES (4, 40, 400)");
        let mut engine = rig.start();
        engine.wait_until("refused load", || rig.sim().knobs_fired() > 0);
        if is_long() {
            // The warning is logged after ten seconds, and again much later.
            engine.wait_for_log("a long wait", PATIENCE, |log| {
                log.matches("does not take loads of this table").count() > 1
            });
        }
        assert_eq!(rig.columns("t"), "id v w");
        rig.sim().clear_knobs();
        rig.stop_when_equal(engine, &["t"]);
    }
}

#[test]
fn rejected_rename_causes_a_rebuild_that_keeps_the_layout() {
    let options = SimOptions::profile(Profile::V3_0);
    let Some(rig) = server::lease().and_then(|s| Rig::create_with(s, "sc_shape", &plain(&["t"]), options)) else {
        return;
    };
    rig.sim().create_database(&rig.up);
    let create = "CREATE TABLE up_sc_shape.t (id INT NOT NULL, v INT NULL, w INT NULL COMMENT 'weight') UNIQUE KEY(id)
        PARTITION BY RANGE(id) (PARTITION low VALUES LESS THAN ('100'), PARTITION high VALUES LESS THAN ('200')) DISTRIBUTED BY HASH(id) BUCKETS 7
        PROPERTIES ('replication_num' = '1', 'function_column.sequence_type' = 'bigint', 'compression' = 'zstd')";
    rig.sql(create).unwrap();
    let shape = || rig.sql("SHOW CREATE TABLE up_sc_shape.t").unwrap().1[0][1].clone().unwrap();
    let before = shape();
    rig.run_well();
    rig.source_sql("ALTER TABLE t RENAME COLUMN v TO x; INSERT INTO t VALUES (3, 3, 3); DELETE FROM t WHERE id = 3");
    assert_says(&rig.ends_equal(&["t"]).stderr, &["Doris rejected a schema change"]);
    rig.source_sql("TRUNCATE t");
    rig.ends_equal(&["t"]);
    assert_eq!(shape(), before.replace("`v`", "`x`"));
}

#[test]
fn statements_during_a_rebuild() {
    const TABLES: [&str; 3] = ["a", "b", "c"];
    let rows: Vec<String> = (3..200).map(|id| format!("({id})")).collect();
    let tables = plain(&TABLES) + &TABLES.map(|t| format!("INSERT INTO {t} (id) VALUES {};", rows.join(","))).concat();
    for mut rig in rigs(server::database(), &tables) {
        rig.run_well();
        rig.snapshot = "rows_per_second = 2".to_owned();
        let before = rig.table(&rig.up, "a");
        let mut engine = rig.start();
        rig.source_sql_with_scan(
            "ALTER TABLE a MODIFY v TEXT; ALTER TABLE b MODIFY v TEXT; ALTER TABLE c ADD e INT DEFAULT (id + 1)",
        );
        rig.source_sql("ALTER TABLE c RENAME COLUMN w TO x; DELETE FROM c WHERE id > 100");
        for round in 1..=2 {
            rig.source_sql("DROP TABLE b; CREATE TABLE b LIKE a; INSERT INTO b SELECT * FROM a");
            engine.wait_for_log("the table", PATIENCE, |log| log.matches("added again").count() == round);
        }
        assert_eq!(rig.table(&rig.up, "a"), before, "readers keep the last true rows");
        rig.source_sql("ALTER TABLE a RENAME COLUMN w TO x; TRUNCATE a; INSERT INTO a VALUES (7, 'x', 7)");
        rig.succeeds(&["set", "rows_per_second=0"]);
        rig.stop_when_equal(engine, &TABLES);
        rig.ends_equal(&TABLES);
    }
}

#[test]
fn atomic_databases_follow_together() {
    let Some(mut rig) = server::lease().and_then(|s| Rig::create(s, "sc_atom", &plain(&["a", "b"]))) else { return };
    rig.top = "[[database]]\nname = \"up_sc_atom\"\natomic = true".to_owned();
    rig.run_well();
    let mut engine = rig.start();
    rig.source_sql_with_scan(
        "ALTER TABLE a ADD z INT DEFAULT 5; BEGIN; INSERT INTO a VALUES (3, 3, 3, 3); INSERT INTO b VALUES (3, 3, 3); COMMIT;
         ALTER TABLE b MODIFY v DECIMAL(9,1); UPDATE b SET v = 1.5; TRUNCATE a; INSERT INTO a VALUES (7, 7, 7, 7)",
    );
    rig.wait_for_rows(&mut engine, &rig.log, "a", 3);
    engine.kill9().unwrap();
    rig.ends_equal(&["a", "b"]);
    assert_eq!(rig.history("a"), "r1 r2 c3 t c7");
}
