//! One-phase loads that get no answer: they wait in front of the BE and commit late, or their reply is lost.

use std::time::Duration;

use millstream_tests::doris::{Fault, Knob, Op};
use millstream_tests::rig::{Rig, assert_says};
use serde_json::Value;

use super::two_tables::{Recovery as _, on_mariadb};

/// A simulated delay that lasts until the test advances the clock.
const HOLD_MS: u64 = 200_000;
const WAITING: &str = "it was sent without an answer";

fn pipeline(delivery: &str) -> Option<Rig> {
    let mut rig = on_mariadb()?;
    rig.sink = format!("delivery = '{delivery}'");
    rig.appends = false;
    rig.go_live();
    Some(rig)
}

/// Withholds a load of `a`, and its first repetition. The source then deletes its row.
fn withhold_load(rig: &Rig) {
    let fired = rig.sim().knobs_fired();
    rig.sim().set(Knob::once(Fault::LateBegin { ms: HOLD_MS }).times(2).table(&format!("{}.a", rig.up)));
    rig.source_sql("INSERT INTO a (id, n) VALUES (9, 0)");
    rig.until("the withheld load", || rig.sim().knobs_fired() > fired);
    rig.source_sql("DELETE FROM a WHERE id = 9");
}

/// Expects that only `a` waits for the withheld load, and lets that arrive.
fn deliver_load(rig: &Rig) {
    rig.logs(WAITING);
    rig.until("the wait in the status", || rig.status_text().contains(WAITING));
    end_faults(rig);
}

/// Expects that `b` flows despite the faults of `a`, and that `a` recovers without them.
fn end_faults(rig: &Rig) {
    rig.write(&["b"]);
    rig.assert_exact_after_wait(&["b"]);

    rig.clear_faults();
    rig.sim().advance(Duration::from_millis(HOLD_MS));
    rig.until("no quarantine", || rig.table_status("a")["quarantine"][0].is_null());
    rig.write(&["a"]);
    rig.assert_exact_after_wait(&["a"]);
}

#[test]
fn a_rebuild_waits_for_a_discarded_load_also_after_a_kill() {
    for delivery in ["label", "at-least-once"] {
        let Some(rig) = pipeline(delivery) else { return };
        withhold_load(&rig);
        rig.expect("resync --rebuild $db.a", 0, "");
        rig.logs(WAITING);
        rig.launch();
        deliver_load(&rig);
    }
}

#[test]
fn a_truncation_waits_for_a_load_that_a_start_has_given_up() {
    let Some(rig) = pipeline("label") else { return };
    withhold_load(&rig);
    rig.launch();
    rig.source_sql("TRUNCATE a");
    deliver_load(&rig);
}

#[test]
fn a_sweep_waits_for_a_load_that_a_stopped_run_has_sent() {
    let Some(rig) = pipeline("label") else { return };
    withhold_load(&rig);
    rig.logs("Doris does not take loads of this table");
    rig.detach().stop();
    rig.launch();

    // The rows are read again under new labels.
    rig.catch_up(&["a"]);
    rig.expect("resync --sweep $db.a", 0, "");
    deliver_load(&rig);
}

#[test]
fn a_load_that_never_arrives_delays_its_table_only_for_its_lifetime() {
    let Some(mut rig) = pipeline("label") else { return };
    withhold_load(&rig);
    rig.kill();
    rig.home.set_env("MILLSTREAM_REQUEST_LIFETIME", "15");
    rig.launch();

    rig.source_sql("TRUNCATE a");
    rig.write(&["a"]);
    rig.assert_exact_after_wait(&["a"]);
}

/// A load names its table, so it would also reach the new one.
#[test]
fn a_target_that_was_dropped_in_doris_waits_for_a_late_load_too() {
    let Some(mut rig) = pipeline("label") else { return };
    withhold_load(&rig);
    rig.kill();
    rig.sql(&format!("DROP TABLE {}.a", rig.up)).unwrap();
    rig.clear_faults();

    rig.launch();
    rig.until("the quarantine", || rig.table_status("a")["state"] == "quarantined");
    rig.expect("resync --rebuild $db.a", 0, "");
    rig.logs(WAITING);
    rig.until("the wait in the status", || rig.status_text().contains(WAITING));

    rig.sim().advance(Duration::from_millis(HOLD_MS));
    rig.home.set_env("MILLSTREAM_REQUEST_LIFETIME", "5");
    rig.launch();
    rig.write(&["a", "b"]);
    rig.assert_exact_after_wait(&["a", "b"]);
}

#[test]
fn a_replacement_waits_for_a_load_of_a_lost_state_also_after_a_kill() {
    for delivery in ["label", "at-least-once"] {
        let Some(mut rig) = pipeline(delivery) else { return };
        withhold_load(&rig);
        rig.kill();
        std::fs::remove_dir_all(rig.home.path().join("state")).unwrap();
        rig.sink += "\non_existing = 'replace'";
        for _ in 0..2 {
            rig.launch();
            rig.logs("late loads of the previous pipeline");
        }
        rig.assert_blocked("$db.a", "its new table is not swapped in yet");

        rig.clear_faults();
        rig.sim().advance(Duration::from_millis(HOLD_MS));
        rig.until("the late row", || rig.query("SELECT id FROM up_$db.a WHERE id = 9") == ["9"]);
        rig.kill();
        assert_eq!(rig.table_status("a")["state"], "snapshot");
        rig.expect("check", 0, "which is swapped in next");

        rig.home.set_env("MILLSTREAM_REQUEST_LIFETIME", "15");
        rig.write(&["a", "b"]);
        rig.run_well();
        rig.launch();
        rig.assert_exact_after_wait(&["a", "b"]);
    }
}

#[test]
fn the_wait_after_a_lost_state_is_one_problem_whose_lag_survives_a_restart() {
    let Some(mut rig) = pipeline("label") else { return };
    rig.kill();
    std::fs::remove_dir_all(rig.home.path().join("state")).unwrap();
    rig.sink += "\non_existing = 'replace'";
    rig.launch();

    let mut status = Value::Null;
    rig.until("both delays", || {
        status = rig.status();
        (0..2).all(|table| status["tables"][table]["delayed"].is_object())
    });
    let lag = status["lag_seconds"].as_f64().unwrap();
    assert!(lag >= 20.0, "{status}");
    assert_says(&rig.status_text(), &["; 1 problem\n", "tables   2 delayed\n", "\nproblem  2 tables delayed for "]);

    rig.launch();
    let engine = rig.detach();
    let status = rig.status_when(&engine, |status| status["state"] == "running");
    assert!(status["lag_seconds"].as_f64() >= Some(lag - 1.0), "{status}");
    let log = engine.stop().text();
    assert!(!log.contains("a schema change in Doris"), "{log}");
}

#[test]
fn a_start_continues_without_a_history_whose_load_gets_no_answer() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.sink = "delivery = 'label'\nretry_quarantined = '1s'".to_owned();
    rig.go_live();

    let fired = rig.sim().knobs_fired();
    rig.sim().set(Knob::once(Fault::LateBegin { ms: HOLD_MS }).times(2).table(&format!("{}.a", rig.log)));
    rig.write(&["a"]);
    rig.until("the withheld load", || rig.sim().knobs_fired() > fired);
    rig.launch();
    rig.quarantined("a", 1);
    rig.until("the wait in the status", || rig.table_status("a")["quarantine"].to_string().contains(WAITING));

    deliver_load(&rig);
    rig.assert_resumed();
}

#[test]
fn a_start_continues_without_a_table_whose_saved_load_cannot_be_looked_up() {
    for (database, lookup) in [("up", "label"), ("log", "label"), ("log", "rows")] {
        let Some(mut rig) = on_mariadb() else { return };
        rig.sink = "delivery = 'label'\nretry_quarantined = '1s'".to_owned();
        rig.go_live();

        let database = if database == "up" { &rig.up } else { &rig.log };
        // A label has the number of its target.
        let target = format!("_{:08}_", if *database == rig.up { 1 } else { 2 });
        let fired = rig.sim().knobs_fired();
        rig.sim().set(Knob::once(Fault::LateBegin { ms: HOLD_MS }).table(&format!("{database}.a")));
        rig.write(&["a"]);
        rig.until("the withheld load", || rig.sim().knobs_fired() > fired);
        rig.kill();

        let no_replica = Fault::StatementFails { message: "tablet 1 has no queryable replicas".to_owned() };
        rig.sim().set(match lookup {
            "label" => Knob::always(Fault::LabelLookupFails).label(&target),
            _ => Knob::always(no_replica).table(&format!("FROM `{database}`.`a` WHERE")),
        });
        rig.launch();
        rig.logs("cannot find out whether load");

        end_faults(&rig);
        rig.assert_resumed();
    }
}

#[test]
fn a_rejected_load_delays_no_rebuild_after_a_restart() {
    let Some(rig) = pipeline("label") else { return };
    rig.fault("up_$db.a", Fault::LoadFails { message: "[E-9999]an error of this table".to_owned() });
    rig.write(&["a"]);
    rig.logs("Doris does not take loads of this table");
    rig.detach().stop();
    rig.launch();

    rig.expect("resync --rebuild $db.a", 0, "");
    rig.logs("rebuild done");
    rig.clear_faults();
    rig.assert_exact_after_wait(&["a"]);
}

#[test]
fn a_history_gets_a_load_once_although_its_reply_is_lost() {
    for is_label_forgotten in [true, false] {
        let Some(mut rig) = on_mariadb() else { return };
        rig.sink = "delivery = 'label'".to_owned();
        rig.go_live();

        let reply_is_late = Fault::SlowReply { op: Op::Load, ms: HOLD_MS };
        rig.sim().set(Knob::once(reply_is_late).table(&format!("{}.a", rig.log)));
        rig.source_sql("INSERT INTO a (id, n) VALUES (9, 0)");
        rig.until("the committed load", || rig.row_count(&rig.log, "a") == 3);
        if is_label_forgotten {
            rig.sim().purge();
            rig.sim().restart_be(0);
        }

        rig.write(&["a"]);
        rig.assert_exact_after_wait(&["a"]);
    }
}
