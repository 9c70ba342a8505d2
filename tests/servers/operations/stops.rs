//! Shutdowns and fatal errors, and how they are reported afterwards.

use millstream_tests::doris::{Fault, Knob, Op};
use millstream_tests::rig::PATIENCE;
use millstream_tests::server;

use super::{Traffic as _, assert_ended, behind_proxies};

#[test]
fn shutdown_logs_what_it_waits_for_and_ends_on_timeout_or_second_signal() {
    let Some(mut rig) = behind_proxies(server::database()) else { return };
    for (id, timeout) in [(2, "3s"), (3, "1h")] {
        rig.top = format!("shutdown_timeout = \"{timeout}\"");
        let mut engine = rig.live();
        rig.sim().set(Knob::always(Fault::SlowReply { op: Op::Load, ms: 3_600_000 }));
        rig.insert(id);
        rig.status_when(&engine, |s| s["tables"][0]["changes"] == 1);
        engine.sigterm().unwrap();
        let mut words = "stopped while waiting for Doris";
        if timeout == "1h" {
            engine.logs("stopping: waiting for Doris");
            engine.signal("INT").unwrap();
            words = "second signal";
        }
        assert_ended(&engine.finish(PATIENCE), 1, words);
        rig.sim().clear_knobs();
        rig.run_well();
    }
    rig.assert_tables_exact(&["a", "b"]);
}

#[test]
fn fatal_error_stays_in_status_until_a_run_resumes() {
    let Some(mut rig) = behind_proxies(server::database()) else { return };
    rig.top = "schema.changes = \"stop\"".to_owned();
    rig.run_well();
    rig.source_sql("ALTER TABLE a ADD n INT");
    let output = rig.command(&["run", "--log-format", "json"]);
    assert_ended(&output, 3, "E0108");
    let lines: Vec<serde_json::Value> = output.stderr.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(lines.last().unwrap()["fields"]["exit_code"], 3);
    assert_eq!(rig.status()["stop"]["code"], "E0108");
    assert!(rig.status_text().contains("\nfix      "));
    assert_ended(&rig.command(&["pause"]), 2, "the pipeline is not running");

    rig.top.clear();
    rig.run_well();
    let status = rig.status();
    assert!(status["running"] == false && status["stop"].is_null(), "{status:#}");
}

#[test]
fn resync_recreates_a_dropped_target_whether_or_not_it_is_quarantined() {
    let Some(mut rig) = behind_proxies("ops_dropped") else { return };
    rig.sink = "[[table]]\nmatch = \"*.*\"\nmode = \"upsert\"".to_owned();
    let mut engine = rig.live();
    rig.drop_targets(rig.database, "b");
    assert_ended(&rig.command(&["resync", "ops_dropped.b"]), 0, "");
    rig.wait_for_rows(&mut engine, "up_ops_dropped", "b", 1);

    rig.sql("DROP TABLE up_ops_dropped.a").unwrap();
    rig.insert(2);
    let status = rig.status_when(&engine, |s| s["tables"][0]["state"] == "quarantined");
    let why = &status["tables"][0]["quarantine"][0];
    let first_command = why["way_out"].as_str().unwrap().split('`').nth(1).unwrap();
    assert_eq!(why["code"], "E0204");
    assert!(first_command.starts_with("millstream resync") && first_command.ends_with("ops_dropped.a"), "{why:#}");
    assert_ended(&rig.command(&["resync", "ops_dropped.a"]), 0, "");
    rig.wait_for_rows(&mut engine, "up_ops_dropped", "a", 2);
}
