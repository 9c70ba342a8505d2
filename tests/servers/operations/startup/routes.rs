//! Changing the routes leaves unaffected targets alone.

use super::{command, fixture};
use millstream_tests::rig::{assert_says, report};

#[test]
fn a_removed_target_is_released_and_the_others_are_not_read_again() {
    let Some(mut bed) = fixture(&["t", "u"]) else { return };
    bed.rig.run_well();
    bed.sql("UPDATE t SET v = 0; UPDATE u SET v = 0");
    bed.rig.appends = false;
    assert_says(&bed.command(&["check"]), &[&format!("restart  {}.t is released", bed.log)]);
    assert_eq!(report(&bed.ends_equal(&["t", "u"]))["snapshot_rows"], 0);
    assert_eq!(bed.history("t"), "r1 r2");

    // The released target has missed changes, so adding its route again must fail instead of resuming.
    bed.rig.appends = true;
    for args in [&["check"][..], &["run", "--until", "current"]] {
        let output = command(&bed, &bed.rig.config(), args);
        assert!(!output.exit.success() && output.stderr.contains("already has rows"), "{output:?}");
    }
    bed.command(&["run", "--until", "current", "--on-existing", "truncate"]);
    assert_eq!(bed.history("t"), "r1 r2");
    assert!(bed.history_ends_true("t"));
}

#[test]
fn a_target_is_renamed_after_a_kill_while_the_shape_changes() {
    let Some(mut bed) = fixture(&["t"]) else { return };
    bed.rig.run_well();
    let mut engine = bed.start();
    bed.sql("UPDATE t SET v = 0 WHERE id = 1");
    bed.rig.wait_for_rows(&mut engine, &bed.log, "t", 3);
    drop(engine);
    bed.sql("UPDATE t SET v = 0 WHERE id = 2");
    bed.rig.sink = "[[table]]\nmatch = '*.t'\nrename = { w = 'x' }".to_owned();
    let config = bed.rig.config().replace("up_{db}.{table}", "up_{db}.new_{table}");
    let output = command(&bed, &config, &["run", "--until", "current", "--verify"]);
    assert!(output.exit.success(), "{output:?}");
    assert_eq!(bed.history("t"), "r1 r2 u1 u2");
    assert_eq!([bed.columns("t"), bed.columns("new_t")], ["id v w", "id v x"]);
}

#[test]
fn check_predicts_the_same_while_the_pipeline_runs() {
    let Some(bed) = fixture(&["t"]) else { return };
    bed.rig.run_well();
    let config = bed.rig.config();
    let edits = [
        (config.replace("log_{db}.{table}", "log_{db}.other"), true, format!("{}.t is released", bed.log)),
        (config.replace("log_{db}.{table}", "log_{db}.other"), true, "other (Append, will be created)".to_owned()),
        (config.replace("mode = \"append\"", "mode = \"upsert\""), true, "(changed: the mode)".to_owned()),
    ];
    let check_all = || {
        for (config, passes, text) in &edits {
            let output = command(&bed, config, &["check"]);
            assert_eq!(output.exit.success(), *passes, "{output:?}");
            assert_says(&(output.stdout + &output.stderr), &[text]);
        }
    };
    check_all();
    let engine = bed.start();
    check_all();
    assert_eq!(report(&bed.stop_when_equal(engine, &["t"]))["restarts"], 0);
}
