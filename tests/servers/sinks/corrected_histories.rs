//! A history is corrected after cascades and doubts, and is not complete until then.

use std::time::Duration;

use millstream_tests::doris::{Fault, Knob, Op};
use millstream_tests::rig::{Rig, assert_says, plain};
use millstream_tests::server::{self, Flavor};

const FAMILY: &str = "CREATE TABLE parent (id INT PRIMARY KEY); INSERT INTO parent VALUES (1), (2), (3);
    CREATE TABLE child (id INT PRIMARY KEY, p INT, f DOUBLE NOT NULL, d DATE NOT NULL,
        FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE ON UPDATE CASCADE);
    INSERT INTO child VALUES (1, 1, 0.5, '2020-01-01'), (2, 2, 1.5, '2020-01-02'), (3, 3, 2.5, '2020-01-03')";

const DAYS: &str = "SET time_zone = '+08:00';
    CREATE TABLE t (id INT PRIMARY KEY, v INT, paid TIMESTAMP NULL, day DATE AS (DATE(paid)) STORED);
    INSERT INTO t (id, paid) VALUES (1, '2026-03-01 07:00:00'), (2, '2026-03-01 12:00:00')";

/// Changes the day of row 1 of [`DAYS`], without a row event.
const COPY_IN_UTC: &str = "SET time_zone = '+00:00'; ALTER TABLE t MODIFY v BIGINT";

fn on(flavor: Flavor, tables: &str) -> Option<Rig> {
    Rig::create(server::lease_of(flavor)?, server::database(), tables)
}

#[track_caller]
fn assert_replays_to_source(rig: &Rig, table: &str) {
    assert_eq!(rig.append_faults(&rig.server.endpoint(), rig.database, table), [""; 0]);
}

#[test(quick)]
fn cascades_arrive_once_with_their_old_values() {
    let Some(rig) = on(Flavor::Mariadb1011, FAMILY) else { return };
    rig.go_live();
    rig.source_sql("DELETE FROM parent WHERE id = 1; UPDATE parent SET id = 9 WHERE id = 2");
    rig.until("the first repair", || rig.row_count(&rig.up, "child") == 2);
    rig.kill();

    rig.expect("run --until current --verify", 0, "");
    let changes = rig.query("SELECT _ms_op, id, p, f, d FROM log_$db.child WHERE _ms_op <> 'r'");
    assert_eq!(changes, ["d 1 1 0.5 2020-01-01", "u 2 9 1.5 2020-01-02"]);
}

#[test]
fn rows_that_are_inserted_during_the_repair_of_a_cascade_arrive_and_end_once() {
    let Some(rig) = on(Flavor::Mariadb1011, FAMILY) else { return };
    rig.go_live();

    let insert = |id| format!("INSERT INTO child VALUES ({id}, 4, 0, '2020-01-04'); DO SLEEP(0.02);");
    let family = |first| {
        let children = String::from_iter((first..first + 25).map(insert));
        format!("INSERT INTO parent VALUES (4); {children} DELETE FROM parent WHERE id = 4;")
    };
    // In one script, the next rows follow each cascade at once.
    rig.source_sql(&String::from_iter((100..600).step_by(25).map(family)));
    rig.catch_up(&[]);

    let expected = Vec::from_iter((100..600).flat_map(|id| [format!("{id} c"), format!("{id} d")]));
    assert_eq!(rig.query("SELECT id, _ms_op FROM log_$db.child WHERE id >= 100"), expected);
}

#[test]
fn a_history_is_not_complete_while_a_cascade_is_on_its_way() {
    let Some(rig) = on(Flavor::Mariadb1011, FAMILY) else { return };
    rig.go_live();

    for id in 1..=3 {
        rig.source_sql(&format!("DELETE FROM parent WHERE id = {id}"));
        rig.expect("wait --timeout 100s --target log_$db.child", 0, "Complete");
        assert_replays_to_source(&rig, "child");
    }
}

#[test]
fn a_sweep_of_the_witness_between_two_rounds_hides_no_cascade() {
    let Some(rig) = on(Flavor::Mariadb1011, FAMILY) else { return };
    rig.go_live();

    // After a slow round, the next one waits for ten seconds.
    rig.sim().set(Knob::once(Fault::SlowSelect { before_ms: 1500, after_ms: 0 }).table("child"));
    rig.source_sql("DELETE FROM parent WHERE id = 1");
    rig.until("the first round", || rig.history("child").contains("d1"));
    rig.source_sql("DELETE FROM parent WHERE id = 2");
    rig.expect("resync --sweep $db.child", 0, "");
    rig.logs("resync done");

    rig.catch_up(&[]);
    assert_eq!(rig.current_rows("child", &["id", "p"]), rig.sorted_source("SELECT id, p FROM child"));
}

#[test]
fn a_rebuild_of_the_upsert_target_hides_no_change_of_a_migration() {
    let Some(rig) = on(Flavor::Mariadb1011, &plain(&["t"])) else { return };
    rig.run_well();

    let rejection = Fault::StatementFails { message: "Column[id] have materialized view index".to_owned() };
    rig.sim().set(Knob::always(rejection).table(&format!("{}`.`t` ADD COLUMN", rig.up)));
    rig.source_sql(
        "ALTER TABLE t ADD x INT; CREATE TABLE _t_gho LIKE t; ALTER TABLE _t_gho ADD y INT;
         INSERT INTO _t_gho (id, v, w) SELECT id, 77, w FROM t; RENAME TABLE t TO _t_del, _t_gho TO t",
    );
    rig.go_live();
    rig.logs("rebuild done");
    assert_eq!(rig.current_rows("t", &["id", "v"]), ["1 77", "2 77"]);
}

#[test]
fn a_history_without_an_upsert_target_is_not_complete_after_a_cascade() {
    let Some(mut rig) = on(Flavor::Mariadb1011, FAMILY) else { return };
    rig.upserts = false;
    rig.expect("check", 0, "a history needs a key for them, and an upsert target");
    rig.go_live();

    rig.source_sql("DELETE FROM parent WHERE id = 1");
    rig.catch_up(&["parent"]);
    rig.expect("wait --timeout 3s $db.child", 1, "its current rows may differ from the source");
    assert_says(&rig.status_text(), &["log_", ".child", "[[route]]"]);
    assert_eq!(rig.history("child"), "r1 r2 r3");

    // With an upsert target, the same history is corrected.
    rig.upserts = true;
    rig.go_live();
    assert_eq!(rig.history("child"), "r1 r2 r3 t r2 r3");

    rig.source_sql("DELETE FROM parent WHERE id = 2");
    rig.catch_up(&[]);
    assert_eq!(rig.history("child"), "r1 r2 r3 t r2 r3 d2");
}

#[test]
fn cascades_reach_a_history_during_its_snapshot() {
    let rows = "INSERT INTO parent SELECT seq FROM seq_4_to_200; INSERT INTO child SELECT seq, seq, 0, '2020-01-01' FROM seq_4_to_200";
    for has_upsert_first in [true, false] {
        let Some(mut rig) = on(Flavor::Mariadb1011, &format!("{FAMILY}; {rows}")) else { return };
        if has_upsert_first {
            rig.appends = false;
            rig.run_well();
        }

        rig.appends = true;
        rig.snapshot = "chunk_rows = 10\nrows_per_second = 60".to_owned();
        rig.launch();
        rig.until("the first chunks", || rig.query("SELECT id FROM log_$db.child WHERE id <= 3").len() == 3);
        rig.source_sql("DELETE FROM parent WHERE id IN (1, 199); UPDATE parent SET id = -id WHERE id IN (2, 200)");
        rig.catch_up(&[]);

        assert!(!rig.history("child").contains('t'), "{}", rig.history("child"));
        assert_eq!(rig.query("SELECT id FROM log_$db.child WHERE _ms_op = 'd' AND id = 1"), ["1"]);
        assert_eq!(rig.query("SELECT p FROM log_$db.child WHERE _ms_op = 'u' AND id = 2"), ["-2"]);
        assert_eq!(rig.current_rows("child", &["id", "p"]), rig.sorted_source("SELECT id, p FROM child"));
    }
}

#[test(quick)]
fn after_a_doubt_only_the_keys_that_differ_are_appended() {
    let Some(rig) = on(Flavor::Mariadb1011, DAYS) else { return };
    rig.run_well();
    rig.source_sql(COPY_IN_UTC);
    rig.expect("run --until current --verify", 0, "history intact");
    assert_eq!(rig.history("t"), "r1 r2 u1");
    assert_replays_to_source(&rig, "t");
}

#[test]
fn a_restart_during_a_doubt_adds_no_snapshot() {
    let Some(rig) = on(Flavor::Mariadb1011, &format!("{DAYS}; CREATE TABLE a (id INT PRIMARY KEY)")) else { return };
    rig.go_live();
    rig.sim().set(Knob::always(Fault::PublishDelay { ms: None }).table(&rig.expand("up_$db.t")));
    rig.source_sql(&format!("{COPY_IN_UTC}; UPDATE t SET v = 1 WHERE id = 2"));
    rig.until("the doubt", || rig.status_text().contains("after a statement that copied the table"));

    rig.kill();
    rig.sim().clear_knobs();
    rig.run_well();
    assert_eq!(rig.query("SELECT _ms_op, id FROM log_$db.t"), ["r 1", "r 2", "u 1", "u 2"]);
}

#[test]
fn a_correction_arrives_once_through_a_kill_and_rejected_loads() {
    let Some(mut rig) = on(Flavor::Mariadb1011, DAYS) else { return };
    rig.sink = "retry_quarantined = '1s'".to_owned();
    rig.go_live();
    rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table(&rig.expand("log_$db.t")));
    rig.source_sql(COPY_IN_UTC);
    rig.until("the quarantine", || rig.status_text().contains("quarantined log_"));
    rig.expect("wait --timeout 1s --target log_$db.t", 1, "not complete");

    rig.kill();
    rig.sim().clear_knobs();
    rig.go_live();
    assert_replays_to_source(&rig, "t");
}

/// A pipeline with a cascade that Doris has committed only in one target of `child`, since the other one has this fault.
fn half_repaired(refusing: &str, fault: Fault) -> Option<Rig> {
    let mut rig = on(Flavor::Mariadb1011, FAMILY)?;
    rig.sink = "retry_quarantined = '1s'".to_owned();
    rig.go_live();
    rig.sim().set(Knob::always(fault).table(&rig.expand(&format!("{refusing}_$db.child"))));

    rig.source_sql("DELETE FROM parent WHERE id = 1");
    rig.until("one half", || rig.row_count(&rig.up, "child") == 2 || rig.history("child").contains("d1"));
    Some(rig)
}

const TOO_MANY_VERSIONS: Fault = Fault::TabletError { err: -235, above_rows: 0 };

#[test]
fn a_delayed_half_of_a_repair_needs_no_snapshot() {
    for refusing in ["log", "up"] {
        let Some(rig) = half_repaired(refusing, TOO_MANY_VERSIONS) else { return };
        rig.expect(&format!("wait --timeout 3s --target {refusing}_$db.child"), 1, "not complete");
        rig.sim().clear_knobs();
        rig.catch_up(&[]);

        rig.kill();
        rig.run_well();
        assert_eq!(rig.history("child"), "r1 r2 r3 d1", "{refusing}");
    }
}

/// Restarts the pipeline after Doris has lost one half of a repair.
fn assert_recovers_from(fault: &Fault) {
    for (refusing, expected) in [("log", "r1 r2 r3 t r2 r3"), ("up", "r1 r2 r3 d1 t r2 r3")] {
        let Some(rig) = half_repaired(refusing, fault.clone()) else { return };
        rig.kill();
        rig.sim().clear_knobs();
        rig.sim().advance(Duration::from_secs(2 * 3600));

        rig.go_live();
        assert_eq!(rig.history("child"), expected, "{refusing}");

        rig.source_sql("DELETE FROM parent WHERE id = 2");
        rig.catch_up(&[]);
        assert_eq!(rig.history("child"), format!("{expected} d2"), "{refusing}");
        assert_eq!(rig.query("SELECT id FROM up_$db.child"), ["3"]);
    }
}

#[test]
fn a_history_is_right_if_half_of_a_repair_is_delayed_until_a_kill() {
    assert_recovers_from(&TOO_MANY_VERSIONS);
}

#[test]
fn a_history_is_right_if_half_of_a_repair_causes_a_quarantine() {
    assert_recovers_from(&Fault::FilterRows { rows: 1 });
}

#[test]
fn a_history_is_right_if_doris_aborts_half_of_a_repair() {
    assert_recovers_from(&Fault::NotMaster { op: Op::Commit, text: None });
}

#[test]
fn without_an_upsert_target_a_doubt_adds_a_marker_and_a_snapshot() {
    let Some(mut rig) = on(Flavor::Mariadb1011, DAYS) else { return };
    rig.upserts = false;
    rig.run_well();
    rig.source_sql(COPY_IN_UTC);
    rig.expect("run --until current --verify", 0, "history intact");
    assert_eq!(rig.history("t"), "r1 r2 t r1 r2");
    assert_replays_to_source(&rig, "t");

    rig.run_well();
    assert_eq!(rig.history("t"), "r1 r2 t r1 r2");
}

#[test]
fn a_table_without_a_key_is_corrected_after_a_doubt() {
    let Some(rig) = on(Flavor::Mariadb1011, &DAYS.replace(" PRIMARY KEY", "")) else { return };
    rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl");
    rig.run_well();
    rig.source_sql(&format!("{COPY_IN_UTC}; DELETE FROM t WHERE id = 1"));
    let log = rig.run_well().stderr;
    assert_eq!(rig.bag_faults(&rig.server.endpoint(), &rig.log, (rig.database, "t")), [""; 0], "{log}");
}

#[test]
fn the_marker_of_another_history_does_not_prevent_a_correction() {
    let Some(mut rig) = on(Flavor::Mariadb1011, DAYS) else { return };
    rig.upserts = false;
    rig.routes = "[[route]]\nmatch = '$db.t'\nto = 'log_$db.some'\nmode = 'append'\nfilter = 'id = 1'\n".to_owned();
    rig.run_well();
    rig.routes = rig.routes.replace("id = 1", "id = 2");
    rig.run_well();
    assert_eq!(rig.history("some"), "r1 t r2");

    rig.source_sql("ALTER TABLE t ADD w INT DEFAULT (id + 1)");
    rig.run_well();
    assert_eq!(rig.current_rows("t", &["id", "w"]), ["1 2", "2 3"]);
}

#[test]
fn a_cascade_arrives_although_its_foreign_key_is_dropped_next() {
    for has_upsert in [true, false] {
        let Some(mut rig) = on(Flavor::Mariadb1011, FAMILY) else { return };
        rig.upserts = has_upsert;
        rig.run_well();
        rig.source_sql("DELETE FROM parent WHERE id = 1; ALTER TABLE child DROP FOREIGN KEY child_ibfk_1");

        if has_upsert {
            rig.run_well();
            assert_eq!(rig.history("child"), "r1 r2 r3 d1");
        } else {
            rig.run().expect(1, &["is a history whose current rows may differ after foreign key cascades"]);
        }
    }
}

/// Has Doris reject the loads of the history of `t`, and changes both of its rows.
fn quarantine_history(rig: &Rig) {
    rig.go_live();
    rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table(&rig.expand("log_$db.t")));
    rig.source_sql("UPDATE t SET v = 1");
    rig.until("the quarantine", || rig.status_text().contains("quarantined log_"));
}

fn resume(rig: &Rig) {
    rig.sim().clear_knobs();
    rig.expect("retry $db.*", 0, "");
    rig.catch_up(&[]);
}

#[test]
fn a_history_resumes_through_a_rename() {
    for (has_upsert, restarts) in [(true, false), (true, true), (false, false), (false, true)] {
        let Some(mut rig) = on(Flavor::Mariadb1011, &plain(&["t", "other"])) else { return };
        rig.upserts = has_upsert;
        quarantine_history(&rig);

        rig.source_sql(
            "ALTER TABLE t ADD x INT; DELETE FROM t WHERE id = 2; RENAME TABLE t TO u; UPDATE u SET x = 3;
             UPDATE other SET v = 2",
        );
        rig.catch_up(&["other"]);
        if restarts {
            rig.kill();
            rig.run().expect(3, &["until the history of"]);
            rig.launch();
        }

        resume(&rig);
        assert_eq!(rig.history("u"), "r1 r2 u1 u2 d2 u1");
        assert_replays_to_source(&rig, "u");
        assert!(!has_upsert || rig.differences("u").is_empty());
        assert!(rig.table(&rig.log, "t").is_none() && rig.status()["gaps"].is_null(), "{}", rig.status_text());
    }
}

#[test]
fn a_history_resumes_through_a_drop_and_a_new_table() {
    for has_upsert in [true, false] {
        let Some(mut rig) = on(Flavor::Mariadb1011, &plain(&["t", "other"])) else { return };
        rig.upserts = has_upsert;
        quarantine_history(&rig);

        rig.source_sql(
            "DROP TABLE t; CREATE TABLE t LIKE other; INSERT INTO t (id) VALUES (7); UPDATE other SET v = 2",
        );
        rig.catch_up(&["other"]);
        resume(&rig);
        assert_eq!(rig.history("t"), "r1 r2 u1 u2 t c7");
    }
}

#[test]
fn a_renamed_table_continues_if_its_history_cannot_resume() {
    let Some(rig) = on(Flavor::Mariadb1011, &plain(&["t", "other"])) else { return };
    quarantine_history(&rig);
    rig.source_sql("RENAME TABLE t TO u; UPDATE u SET v = 2");
    rig.until("the wait", || rig.status_text().contains("waits for its quarantined history"));

    rig.sim().clear_knobs();
    rig.sim().sql(&rig.expand("DROP TABLE log_$db.t")).unwrap();
    rig.command(&["retry", &rig.expand("$db.t")]);
    rig.until("the rename", || rig.differences("u").is_empty());
    rig.expect("wait --timeout 100s --target up_$db.u", 0, "Complete");
    rig.expect("wait --timeout 2s --target log_$db.u", 1, "not complete");
    assert_says(&rig.status_text(), &["lacks the single changes"]);
}
