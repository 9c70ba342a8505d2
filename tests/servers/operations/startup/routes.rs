//! Changing the routes leaves unaffected targets alone.

use millstream_tests::rig::{assert_says, report};

use super::fixture;

#[test]
fn a_removed_target_is_released_and_the_others_are_not_read_again() {
    let Some(mut rig) = fixture(&["t", "u"]) else { return };
    rig.run_well();
    rig.source_sql("UPDATE t SET v = 0; UPDATE u SET v = 0");
    rig.appends = false;
    assert_says(&rig.succeeds(&["check"]).stdout, &[&format!("restart  {}.t is no longer replicated", rig.log)]);
    assert_eq!(report(&rig.ends_equal(&["t", "u"]))["snapshot_rows"], 0);
    assert_eq!(rig.history("t"), "r1 r2");

    // The released target has missed changes, so it starts again instead of resuming.
    rig.appends = true;
    rig.source_sql("DELETE FROM t WHERE id = 1");
    rig.run_well();
    assert_eq!(rig.history("t"), "r2");
    assert_eq!(rig.row_count(&rig.log, &rig.old_tables(&rig.log, "t")[0]), 2);
    assert!(rig.history_ends_true("t"));
}

#[test]
fn a_target_is_renamed_after_a_kill_while_the_shape_changes() {
    let Some(mut rig) = fixture(&["t"]) else { return };
    rig.run_well();
    let mut engine = rig.start();
    rig.source_sql("UPDATE t SET v = 0 WHERE id = 1");
    rig.wait_for_rows(&mut engine, &rig.log, "t", 3);
    drop(engine);
    rig.source_sql("UPDATE t SET v = 0 WHERE id = 2");
    rig.sink = "[[table]]\nmatch = '*.t'\nrename = { w = 'x' }".to_owned();
    let config = rig.config().replace("up_{db}.{table}", "up_{db}.new_{table}");
    let output = rig.command_with(&config, &["run", "--until", "current", "--verify"]);
    assert!(output.exit.success(), "{output:?}");
    assert_eq!(rig.history("t"), "r1 r2 u1 u2");
    assert_eq!([rig.columns("t"), rig.columns("new_t")], ["id v w", "id v x"]);
}

#[test]
fn check_predicts_the_same_while_the_pipeline_runs() {
    let Some(rig) = fixture(&["t"]) else { return };
    rig.run_well();
    let config = rig.config();
    let edits = [
        (config.replace("log_{db}.{table}", "log_{db}.other"), true, format!("{}.t is no longer replicated", rig.log)),
        (config.replace("log_{db}.{table}", "log_{db}.other"), true, "other (history, will be created)".to_owned()),
        (config.replace("mode = \"append\"", "mode = \"upsert\""), true, "(changed: the mode)".to_owned()),
    ];
    let check_all = || {
        for (config, passes, text) in &edits {
            let output = rig.command_with(config, &["check"]);
            assert_eq!(output.exit.success(), *passes, "{output:?}");
            assert_says(&(output.stdout + &output.stderr), &[text]);
        }
    };
    check_all();
    let engine = rig.start();
    check_all();
    assert_eq!(report(&rig.stop_when_equal(engine, &["t"]))["restarts"], 0);
}
