//! Requests of a mirror that arrive late, get no answer, or are unknown to the state.

use std::process::Command;
use std::time::Duration;

use millstream_tests::doris::{Fault, Knob, LostAt, Op, Txn, TxnState};
use millstream_tests::rig::Rig;

use super::{BAG, assert_equal, rig};

/// Withholds the load of a row, which the source then deletes.
fn withhold_load(rig: &Rig) {
    let fired = rig.sim().knobs_fired();
    rig.sim().set(Knob::once(Fault::LateBegin { ms: 200_000 }).table(&format!("{}.bag", rig.up)));
    rig.source_sql("INSERT INTO bag VALUES (9, 'late')");
    rig.until("the withheld load", || rig.sim().knobs_fired() > fired);
    rig.source_sql("DELETE FROM bag WHERE n = 9");
}

#[test]
fn a_late_load_never_becomes_visible_and_delays_nothing() {
    for event in ["forgotten_label", "lost_state", "rebuild"] {
        let Some(mut rig) = rig(&format!("mirror_{event}"), BAG) else { return };
        rig.go_live();
        withhold_load(&rig);

        match event {
            "rebuild" => {
                rig.expect("resync --rebuild $db.bag", 0, "");
                rig.logs("rebuild done");
            }
            "lost_state" => {
                rig.kill();
                std::fs::remove_dir_all(rig.home.path().join("state")).unwrap();
                rig.sink += "on_existing = 'replace'";
                rig.go_live();
            }
            _ => rig.launch(),
        }
        rig.catch_up(&[]);
        assert_equal(&rig, &["bag"]);

        let transactions = || rig.sim().transactions(&rig.up).into_iter().filter(|txn| txn.label.starts_with("ms1_"));
        rig.kill();
        rig.sim().purge();
        rig.sim().advance(Duration::from_millis(200_000));
        rig.until("the late load", || transactions().any(|txn| txn.state != TxnState::Prepare));
        assert!(transactions().all(|txn| txn.state != TxnState::Visible), "{event}");
        assert_equal(&rig, &["bag"]);
    }
}

#[test]
fn a_rebuild_aborts_a_load_whose_commit_got_no_answer() {
    let Some(rig) = rig("mirror_commit", BAG) else { return };
    rig.go_live();

    let is_open = |txn: &Txn| txn.state == TxnState::PreCommitted;
    let open = || rig.sim().transactions(&rig.up).into_iter().find(is_open);
    rig.sim().set(Knob::once(Fault::SlowReply { op: Op::Load, ms: 200_000 }).table(&format!("{}.bag", rig.up)));
    rig.source_sql("INSERT INTO bag VALUES (9, 'late')");
    rig.until("the pre-committed load", || open().is_some() && rig.sim().knobs_fired() == 1);

    let label = open().unwrap().label;
    rig.sim().set(Knob::always(Fault::ReplyLost { op: Op::Commit, state: LostAt::PreCommitted }).label(&label));
    rig.sim().advance(Duration::from_millis(200_000));
    rig.until("the lost commit", || rig.sim().knobs_fired() > 1);

    rig.source_sql("DELETE FROM bag WHERE n = 9");
    rig.expect("resync --rebuild $db.bag", 0, "");
    rig.logs("rebuild done");
    let mut transactions = rig.sim().transactions(&rig.up).into_iter();
    assert!(transactions.all(|txn| txn.label != label || txn.state == TxnState::Aborted));
    rig.sim().clear_faults();
    rig.catch_up(&[]);
    assert_equal(&rig, &["bag"]);
}

#[test]
fn a_mirror_is_compared_after_a_start_from_an_old_copy_of_the_state() {
    let Some(rig) = rig("mirror_old_state", BAG) else { return };
    let state = rig.home.path().join("state");
    let copy = rig.home.path().join("copy");
    rig.run_well();
    assert!(Command::new("cp").arg("-a").args([&state, &copy]).status().unwrap().success());

    // The marker of this delete is compacted at once, and its repetition finds another equal row.
    rig.source_sql("DELETE FROM bag WHERE n = 1 LIMIT 1");
    rig.run_well();
    std::fs::remove_dir_all(&state).unwrap();
    std::fs::rename(&copy, &state).unwrap();

    rig.launch();
    rig.catch_up(&[]);
    assert_equal(&rig, &["bag"]);
}
