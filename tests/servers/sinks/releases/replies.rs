//! Replies that look like a success or like a permanent error, but are neither.

use std::time::Duration;

use millstream_tests::doris::{Fault, Knob, Profile, SimOptions, TxnState};

use super::fixture;

#[test]
fn an_atomic_epoch_is_repeated_if_a_statement_answers_ok_without_an_effect() {
    let Some(mut rig) = fixture(SimOptions::profile(Profile::V4_0)) else { return };
    (rig.upserts, rig.tail) = (false, format!("[[database]]\nname = '{}'\natomic = true", rig.log));
    rig.run_well();
    let insert = |table| format!("INSERT INTO `{}`.`{table}`", rig.log);
    for containing in [insert("ms_positions"), insert("t"), "COMMIT".to_owned()] {
        let fired = rig.sim().knobs_fired();
        rig.sim().set(Knob::once(Fault::IgnoreStatement { containing }));
        rig.source_sql("UPDATE t SET v = v + 1 WHERE id = 1");
        let log = rig.run_well().stderr;
        assert!(rig.sim().knobs_fired() > fired && !log.contains("modified outside"), "{log}");
        assert_eq!(
            rig.query(&format!("SELECT seq FROM {}.ms_positions", rig.log)),
            rig.query(&format!("SELECT MAX(_ms_seq) FROM {}.t", rig.log))
        );
    }
    assert_eq!(rig.history("t"), "r1 r2 u1 u1 u1");
}

#[test]
fn a_copy_waits_until_it_is_visible_and_a_kill_does_not_repeat_it_in_a_history() {
    let options = SimOptions { publish_wait: Duration::from_millis(20), ..SimOptions::profile(Profile::V2_1) };
    let Some(mut rig) = fixture(options) else { return };
    rig.run_well();
    rig.sink = "buckets = 7".to_owned();
    rig.succeeds(&["resync", "--layout", &rig.expand("$db.t")]);
    rig.sim().set(Knob::always(Fault::PublishDelay { ms: None }).table("ms_new_"));
    let copies = || {
        Vec::from_iter(
            rig.sim()
                .transactions(&rig.log)
                .into_iter()
                .filter(|txn| txn.table.starts_with("ms_new_"))
                .map(|txn| txn.state),
        )
    };
    for _ in 0..2 {
        let mut engine = rig.spawn();
        engine.wait_for_log("both copies", millstream_tests::rig::PATIENCE, |log| {
            log.matches("waiting until Doris shows the rows").count() >= 2 || copies().len() > 1
        });
        assert_eq!(copies(), [TxnState::Committed]);
        engine.kill9().unwrap();
    }
    rig.sim().clear_knobs();
    rig.sim().release_publish();
    let log = rig.ends_equal(&["t"]).stderr;
    assert_eq!(log.matches("has replaced the table").count(), 2, "{log}");
    assert_eq!(rig.history("t"), "r1 r2");
}

#[test]
fn a_decoupled_cluster_retries_errors_of_its_object_store_and_copies_fresh_rows() {
    let Some(mut rig) = fixture(SimOptions::profile(Profile::Cloud)) else { return };
    rig.sink = "delivery = 'label'".to_owned();
    let message = "failed to put object: a_0.dat: AccessDenied Access Denied code=FORBIDDEN, request_id=A1".to_owned();
    rig.sim().set(Knob::once(Fault::LoadFails { message: message.clone() }));
    rig.run_well();
    rig.sink += "\nbuckets = 7";
    rig.succeeds(&["resync", "--layout", &rig.expand("$db.t")]);
    rig.sim().set(
        Knob::once(Fault::StatementFails { message }).table("SELECT /*+ SET_VAR(query_freshness_tolerance_ms = -1"),
    );
    let log = rig.ends_equal(&["t"]).stderr;
    assert_eq!((rig.sim().knobs_fired(), log.matches("has replaced the table").count()), (2, 2), "{log}");
}
