//! A confirmed difference is a gap of its target: every signal agrees on it, and one advised command closes it.

use millstream_doris_sink::internal::SEQUENCE_COL;
use millstream_tests::doris::Damage;
use millstream_tests::rig::{Rig, assert_says};
use millstream_tests::server::{self, Flavor};

use crate::verify::command::rig;
use crate::verify::running::{Verify as _, after_snapshot, during_snapshot};

/// Whether `ms_freshness` calls a target complete up to some time.
fn is_fresh(rig: &Rig, target: &str) -> bool {
    let query = format!("SELECT complete_until FROM up_$db.ms_freshness WHERE target_table = '{target}'");
    rig.sim()
        .sql(&rig.expand(&query))
        .is_ok_and(|rows| rows.concat().iter().flatten().any(|until| !until.starts_with("1970")))
}

#[test]
fn every_signal_agrees_on_a_difference_until_it_is_repaired() {
    let Some((_, mut rig)) = rig("agreed", 100) else { return };
    rig.sink = "freshness_database = 'up_agreed'".to_owned();
    let mut rig = after_snapshot(rig, "");
    rig.until("freshness", || is_fresh(&rig, "up_agreed.t"));
    rig.damage("up_agreed.t", "id IN (7, 8)", &Damage::Lose);
    rig.verify("", 3);

    assert_says(&rig.says("status --exit-code", 3), &["differs from the source in 2 keys\n"]);
    assert_eq!(rig.status()["gaps"][0].get("keys"), None);
    assert_says(
        &rig.says("wait --timeout 1s agreed.t", 1),
        &["up_agreed.t (from agreed.t): it differs from the source"],
    );
    rig.says("wait --timeout 100s --target log_agreed.t", 0);
    rig.until("no freshness", || !is_fresh(&rig, "up_agreed.t") && !is_fresh(&rig, "*"));
    assert!(is_fresh(&rig, "log_agreed.t"));

    // It is in the pipeline's state, and no log shows its keys.
    rig.kill();
    std::fs::remove_file(rig.home.path().join("state/verify.json")).unwrap();
    assert_says(&rig.says("status --exit-code", 3), &["differs from the source in 2 keys\n"]);
    rig.top = "log_values = true".to_owned();
    rig.command(&["status", "--exit-code"]).expect(3, &["in 2 keys, such as id = 7; id = 8"]);
    rig.top.clear();
    rig.command(&["status"]).expect(0, &["in 2 keys\n"]);
    let ended = rig.says("run --until current", 1);
    assert!(ended.contains("the run ended with a gap") && !ended.contains("id = 7"), "{ended}");

    rig.kill_and_start();
    assert_eq!(rig.run_first_advice(), "verify --repair agreed.t");
    rig.catch_up(&[]);
    rig.says("status --exit-code", 0);
    rig.until("freshness", || is_fresh(&rig, "*"));
}

#[test]
fn the_first_advised_command_works_and_ends_no_history() {
    let Some((server, rig)) = rig("advised", 1000) else { return };
    server.sql(
        "USE advised; GRANT LOCK TABLES ON advised.* TO repl; CREATE TABLE bag SELECT id FROM t;
         CREATE TABLE theirs LIKE t; INSERT INTO theirs SELECT * FROM t; CREATE TABLE parted LIKE t;
         ALTER TABLE parted PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (11), PARTITION b VALUES LESS THAN MAXVALUE);
         INSERT INTO parted SELECT * FROM t",
    );
    let rig = after_snapshot(rig, "");
    server.sql("ALTER TABLE advised.parted DROP PARTITION a");
    rig.catch_up(&[]);

    let foreign = Damage::alter(SEQUENCE_COL, "9000000000000000000");
    rig.damage("up_advised.theirs", "id = 5", &foreign);
    for (table, rows, damage) in [
        ("t", "id > 800", Damage::Lose),
        ("bag", "id = 5", Damage::Lose),
        ("theirs", "id = 5", Damage::alter("v", "x")),
        ("parted", "id > 800", Damage::Lose),
    ] {
        rig.damage(&format!("up_advised.{table}"), rows, &damage);
        let resync = format!("--sweep advised.{table}");
        assert_says(&rig.says(&format!("verify advised.{table}"), 3), &[&resync]);

        assert_eq!(rig.run_first_advice(), format!("resync {resync}"));
        rig.catch_up(&[]);
        let results = rig.verify(&format!("advised.{table}"), 0);
        assert_eq!(results.target(&format!("up_advised.{table}"))["kept"], 0, "{table}");
        assert_eq!(
            (rig.row_count("log_advised", table), rig.old_tables("log_advised", table)),
            (if table == "parted" { 1010 } else { 1000 }, Vec::new()),
            "{table}"
        );
    }
}

#[test]
fn an_accepted_difference_blocks_nothing_until_another_one_appears() {
    let Some((_, mut rig)) = rig("tolerated", 20) else { return };
    rig.top = "log_values = true".to_owned();
    let rig = after_snapshot(rig, "");
    assert_says(&rig.says("accept tolerated.t", 2), &["has no gap that can be accepted"]);
    rig.damage("up_tolerated.t", "id = 1", &Damage::Lose);
    rig.damage("log_tolerated.t", "id = 1", &Damage::Lose);
    rig.verify("", 3);

    assert_says(&rig.says("accept up_tolerated.t", 0), &["accepted the gap of up_tolerated.t."]);
    rig.says("wait --timeout 100s --target up_tolerated.t", 0);
    rig.kill();
    assert_eq!(rig.run_first_advice(), "accept log_tolerated.t");
    rig.kill_and_start();

    rig.verify("", 3);
    rig.catch_up(&[]);
    assert_says(&rig.says("status --exit-code", 0), &["warning  up_tolerated.t (from tolerated.t) differs"]);

    rig.damage("up_tolerated.t", "id = 2", &Damage::Lose);
    rig.verify("", 3);
    assert_says(&rig.says("status --exit-code", 3), &["; 1 problem", "such as id = 1; id = 2"]);
}

#[test]
fn a_later_equal_pass_closes_a_difference() {
    let Some((server, rig)) = rig("healed", 20) else { return };
    let rig = after_snapshot(rig, "[verify]\nevery = '1s'\n");
    rig.damage("up_healed.t", "id = 3", &Damage::Lose);
    rig.status_says("differs from the source in 1 key");

    server.sql("UPDATE healed.t SET v = 'again' WHERE id = 3");
    rig.logs("this target no longer differs from the source");
    rig.catch_up(&[]);
}

#[test]
fn accepted_keys_that_become_equal_excuse_no_other_damage() {
    let Some((server, mut rig)) = rig("healed", 300) else { return };
    rig.top = "log_values = true".to_owned();
    let rig = after_snapshot(rig, "");
    rig.damage("up_healed.t", "id <= 150", &Damage::Lose);
    rig.verify("up_healed.t", 3);
    assert_says(&rig.says("accept up_healed.t", 0), &["A new difference blocks it again"]);

    server.sql("UPDATE healed.t SET v = 'new' WHERE id <= 40");
    rig.catch_up(&[]);
    rig.verify("up_healed.t", 3);
    assert_says(&rig.says("status --exit-code", 0), &["in 110 keys, such as id = 41;"]);
    rig.damage("up_healed.t", "id = 1", &Damage::Lose);
    rig.verify("up_healed.t", 3);
    assert_says(&rig.says("status --exit-code", 3), &["in 111 keys, such as id = 1;"]);

    server.sql("SET sql_log_bin = 0; ALTER TABLE healed.t ADD n INT");
    rig.verify("up_healed.t", 3);
    assert_says(&rig.says("accept up_healed.t", 0), &["can hide new damage"]);
    rig.status_says("in its schema (which can hide other differences)");
}

#[test]
fn a_history_that_has_skipped_binlogs_needs_a_decision() {
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    let Some(rig) = Rig::create(server, "skipped", "CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1)")
    else {
        return;
    };
    rig.run_well();
    rig.source_sql("INSERT INTO t VALUES (2)");
    rig.purge_binlogs();
    rig.succeeds(&["resync", "--all", "--rebuild"]);
    rig.run_well();

    let rig = during_snapshot(rig, "");
    rig.says("wait --timeout 100s --target up_skipped.t", 0);
    assert_says(&rig.says("wait --timeout 100s --target skipped.t", 2), &["is no target of this pipeline"]);
    assert_says(
        &rig.says("wait --timeout 1s skipped.t", 1),
        &["log_skipped.t (from skipped.t): its history has a gap"],
    );
    assert_says(
        &rig.says("status --exit-code", 3),
        &["accept -c millstream.toml log_skipped.t", "--rebuild skipped.t"],
    );

    rig.run_first_advice();
    rig.catch_up(&["t"]);
    assert_says(&rig.says("status --exit-code", 0), &["warning  the history of skipped.t lacks"]);
}
