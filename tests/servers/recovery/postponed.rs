//! A quarantined target resumes from the binlog only after Doris has finished earlier loads. Other tables continue
//! meanwhile.

use std::time::Duration;

use millstream_tests::doris::{Fault, TxnState};

use super::pipeline::{Pipeline, long};
use super::resuming::{SMALL_BATCHES, quarantine_for_a_value};

/// Quarantines `a`, and commits a load of `stuck` that Doris does not publish.
fn quarantine_and_hold_a_publish(p: &Pipeline<'_>) {
    p.create(&["stuck"]);
    p.go_live();
    p.quarantine(&["a"]);
    p.fault("up_$db.stuck", Fault::PublishDelay { ms: None });
    p.write(&["stuck"]);
    p.until("the commit", || {
        p.rig
            .sim()
            .transactions(&p.expand("up_$db"))
            .iter()
            .any(|txn| txn.table == "stuck" && txn.state == TxnState::Committed)
    });
}

fn assert_b_continues(p: &Pipeline<'_>) {
    // Write several times, because the first change may arrive before the pipeline restarts internally.
    for _ in 0..3 {
        p.write(&["a", "b"]);
        p.assert_exact(&["b"]);
    }
}

#[test]
fn replay_starts_only_after_a_stuck_publish_has_ended() {
    let Some(p) = long(Pipeline::mysql) else { return };
    quarantine_and_hold_a_publish(&p);
    p.until("the reported delay", || p.table_status("stuck").to_string().contains("has not made it visible"));
    p.retry();
    assert_b_continues(&p);
    assert_eq!(p.query("SELECT id FROM log_$db.a"), ["1", "2"]);
    p.clear_faults();
    p.assert_resumed();
    p.assert_exact(&["stuck"]);
}

#[test]
fn retry_right_after_a_publish_got_stuck_stops_no_other_table() {
    let Some(p) = long(Pipeline::mysql) else { return };
    quarantine_and_hold_a_publish(&p);
    p.retry();
    assert_b_continues(&p);
    p.clear_faults();
    p.assert_resumed();
    p.assert_exact(&["stuck"]);
}

#[test]
fn retry_right_after_the_publish_of_a_merged_table_got_stuck_stops_no_other_table() {
    let Some(mut p) = long(Pipeline::mysql) else { return };
    p.rig.sink = "[[route]]\nmatch = \"*.stuck\"\nto = \"up_$db.stuck\"\nshard = \"{table}\"\nlast = true".to_owned();
    quarantine_and_hold_a_publish(&p);
    p.retry();
    // Startup checks the loads of the last epoch. To avoid a new epoch, write nothing until the retry has begun or is
    // postponed.
    p.until("the replay or the reported delay", || {
        p.log().contains("resuming a quarantined target")
            || p.table_status("stuck").to_string().contains("has not made it visible")
    });
    assert_b_continues(&p);
    p.clear_faults();
    p.assert_resumed();
}

#[test]
fn label_load_that_may_still_arrive_postpones_the_replay() {
    let Some(mut p) = long(Pipeline::mysql) else { return };
    p.rig.sink = "delivery = \"label\"\nstring_limit = \"2KiB\"".to_owned();
    p.rig.flush = SMALL_BATCHES.to_owned();
    p.go_live();
    p.fault("$db.a", Fault::LateBegin { ms: 500_000 });
    p.write(&["a"]);
    p.until("two delayed loads", || p.rig.sim().knobs_fired() >= 2);
    quarantine_for_a_value(&p, "a");
    p.catch_up(&["b"]);
    p.kill();
    p.clear_faults();
    p.rig.sink = p.rig.sink.replace("2KiB", "4KiB");
    p.retry();
    p.start();
    p.logs("may still become visible");
    assert_b_continues(&p);
    assert_eq!(p.query("SELECT id FROM log_$db.a"), ["1", "2"]);

    p.rig.sim().advance(Duration::from_secs(500));
    p.until("the delayed loads", || {
        ["up", "log"].iter().all(|to| p.query(&format!("SELECT id FROM {to}_$db.a")).len() > 2)
    });
    p.start();
    p.assert_resumed();
}
