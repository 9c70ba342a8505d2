//! End-to-end tests of the `verify` command.

use std::os::unix::fs::PermissionsExt as _;

use millstream_doris_sink::internal::SEQUENCE_COL;
use millstream_tests::doris::{Damage, Fault, Knob};
use millstream_tests::rig::{PATIENCE, Rig, assert_says};
use millstream_tests::server::{self, Server};
use millstream_tests::wait;
use serde_json::{Value, json};

use crate::verify::running::{Results, Verify as _, after_snapshot, fill};

/// A test pipeline with a table `t (id, v)` of `rows` rows.
pub(crate) fn rig(database: &str, rows: u32) -> Option<(&'static Server, Rig)> {
    let server = server::lease()?;
    let table = "CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(40) NOT NULL)";
    server.sql(&format!("CREATE DATABASE {database}; USE {database}; {table}; {}", fill("t", rows)));
    Some((server, Rig::simulated(server, &[&format!("{database}.*")])?))
}

#[test(quick)]
fn each_kind_of_damage_is_named_and_repaired() {
    let Some((server, rig)) = rig("kinds", 3000) else { return };
    let rig = after_snapshot(rig, "");
    server.sql("UPDATE kinds.t SET v = 'newer' WHERE id = 1500");
    assert_says(
        &rig.says("verify", 0),
        &["up_kinds.t    equal: 3,000 rows, each verified at or after ", "history intact: 3,001 changes"],
    );
    rig.damage("up_kinds.t", "id = 7", &Damage::Lose);
    rig.damage("up_kinds.t", "id = 800", &Damage::Double);
    rig.damage("up_kinds.t", "id = 1500", &Damage::Age);
    rig.damage("up_kinds.t", "id = 2999", &Damage::alter("v", "by\nhand"));
    rig.damage("up_kinds.t", "id = 1", &Damage::add("id", "90210"));
    let text = rig.says("verify kinds.t", 3);
    assert_says(
        &text,
        &["5 keys differ, of 3,000 rows", "id=7 ", "missing in Doris", "2 times", "v differs", "--repair"],
    );
    assert!(!text.contains("secret"));
    assert_says(&rig.says("status", 0), &["differs in 5 keys"]);
    assert_says(&rig.says("verify kinds.t --show-values", 3), &["source secret2999, Doris \"by\\nhand\""]);
    let repaired = rig.verify("--repair", 3);
    assert_eq!(repaired.ids(), ["7 missing", "800 doubled", "1500 changed", "2999 changed", "90210 extra"]);
    assert_eq!(repaired.target("up_kinds.t")["repaired"], 5);
    rig.assert_exact(&server.endpoint(), "kinds", &["t"]);
    assert_eq!(rig.row_count("up_kinds", "t"), 3000);
    rig.verify("", 0);
    assert_says(&rig.says("status", 0), &["; verified "]);

    let state = rig.home.path().join("state");
    let kept = std::fs::read_to_string(state.join("repairs.jsonl")).unwrap();
    let line: Value = serde_json::from_str(kept.lines().nth(3).unwrap()).unwrap();
    assert_eq!((&line["old"][0]["v"], &line["new"]["v"]), (&json!("by\nhand"), &json!("secret2999")));
    for file in ["repairs.jsonl", "verify.json", "load-sums.jsonl"] {
        assert_eq!(state.join(file).metadata().unwrap().permissions().mode() & 0o777, 0o600, "{file}");
    }
    assert!(!rig.engine_log().contains("secret"));

    rig.damage("up_kinds.t", "id = 5", &Damage::alter("v", "theirs"));
    rig.damage("up_kinds.t", "id = 5", &Damage::alter(SEQUENCE_COL, "9000000000000000000"));
    assert_says(&rig.says("verify up_kinds.t --repair", 3), &["written by another client", "resync"]);
    rig.damage("up_kinds.t", "id > 2800", &Damage::Lose);
    assert_says(&rig.says("verify up_kinds.t --repair", 3), &["201 keys differ", "more than 1%", "and 101 more"]);
    assert_eq!(rig.row_count("up_kinds", "t"), 2800);
}

#[test]
fn an_append_target_holds_each_load_and_nothing_else() {
    let Some((server, rig)) = rig("history", 100) else { return };
    let rig = after_snapshot(rig, "");
    for id in 101..=103 {
        server.sql(&format!("INSERT INTO history.t VALUES ({id}, 'x')"));
        assert_eq!(rig.verify("log_history.t", 0).target("log_history.t")["equal"], id);
    }
    rig.kill_and_start();
    rig.damage("log_history.t", "id = 1", &Damage::add("_ms_seq", "5"));
    rig.damage("log_history.t", "id = 50", &Damage::alter("v", "y"));
    rig.damage("log_history.t", "id = 101", &Damage::Lose);
    rig.damage("log_history.t", "id = 103", &Damage::Double);
    rig.damage("log_history.t", "id = 2", &Damage::add("_ms_seq", "900000000000000"));
    assert_eq!(rig.verify("--repair", 3).ids(), ["- extra", "- changed", "- missing", "- extra", "- extra"]);
    assert_says(&rig.says("verify", 3), &["1 row loaded, Doris has 2", "resync"]);
    rig.says("resync --truncate history.t", 0);
    wait::until("new copy", || rig.row_count("log_history", "t") == 103);
    assert_eq!(rig.verify("", 0).target("log_history.t")["equal"], 103);

    rig.kill();
    std::fs::remove_file(rig.home.path().join("state/load-sums.jsonl")).unwrap();
    assert_says(&rig.says("run --until current --verify", 0), &["103 rows not compared"]);
}

/// Stream rows are hashed during encoding, huge rows while they are spilled, and other rows from the load's body.
#[test]
fn rows_of_every_size_arrive_in_order_and_are_verified_in_every_format() {
    for format in ["auto", "json", "csv"] {
        let database = format!("sizes_{format}");
        let Some((server, mut rig)) = rig(&database, 1) else { return };
        rig.sink = format!("format = \"{format}\"");
        let sql = |statements: &str| server.sql(&format!("SET NAMES utf8mb4; USE {database}; {statements}"));
        sql("ALTER TABLE t ADD d DOUBLE FIRST, ADD a LONGTEXT, ADD b LONGTEXT, ADD c LONGTEXT, ADD l LONGTEXT CHARSET latin1,
             ADD j JSON, ADD x LONGBLOB");
        let rig = after_snapshot(rig, "");
        let end = if format == "csv" { "''" } else { "CHAR(1 USING utf8mb4)" };
        let huge = format!(
            "a = REPEAT('ab€', 200000), b = a, c = CONCAT(a, {end}), l = REPEAT('café', 100000), j = JSON_ARRAY(a), x = REPEAT('z', 9999)"
        );
        let small = |first: u32| {
            let rows: Vec<String> = (first..first + 20).map(|id| format!("({id}, '\"é', {id} / 7)")).collect();
            format!("INSERT INTO t (id, v, d) VALUES {};", rows.join(", "))
        };
        for (statements, rows, changes) in [
            (small(10), 21, 21),
            (format!("BEGIN; {} UPDATE t SET {huge} WHERE id = 30; {} COMMIT", small(30), small(50)), 61, 62),
            ("UPDATE t SET a = NULL, b = '', c = '', j = NULL WHERE id = 30".to_owned(), 61, 63),
            // In a compressed transaction, a huge row between two rows that are hashed from the load's body.
            (
                format!(
                    "SET binlog_transaction_compression = ON; BEGIN; UPDATE t SET a = REPEAT('m', 20000) WHERE id = 10;
                     UPDATE t SET {huge} WHERE id = 11; UPDATE t SET a = CONCAT(REPEAT('n', 20000), {end}) WHERE id = 12; COMMIT"
                ),
                61,
                66,
            ),
        ] {
            sql(&statements);
            let results = rig.verify("", 0);
            let equal = ["up", "log"].map(|mode| results.target(&format!("{mode}_{database}.t"))["equal"].as_u64());
            assert_eq!(equal, [Some(rows), Some(changes)], "{format}: {results:?}");
        }
        // Verify the same rows after a new snapshot.
        rig.kill();
        rig.begin_anew();
        let results = after_snapshot(rig, "").verify("", 0);
        let equal = ["up", "log"].map(|mode| results.target(&format!("{mode}_{database}.t"))["equal"].as_u64());
        assert_eq!(equal, [Some(61); 2], "{format}: {results:?}");
    }
}

#[test]
fn migration_run_copies_verifies_and_exits() {
    let Some((_, rig)) = rig("migration", 1200) else { return };
    let run = |command: &str, code| {
        let output = rig.home.finish(Some(&rig.config()), &command.split(' ').collect::<Vec<_>>(), PATIENCE);
        assert_eq!(output.exit.code, code, "{command}: {}{}", output.stdout, output.stderr);
        output
    };
    assert_says(&run("verify", 2).stderr, &["run --until current --verify"]);
    for wrong in [
        "run --verify",
        "run --until b.000001:4 --verify",
        "verify --sample 0%",
        "verify --sample NaN",
        "verify --every 1d",
    ] {
        run(wrong, 2);
    }
    assert_says(&run("run --until current --verify", 0).stdout, &["equal: 1,200 rows"]);
    rig.sim().damage("up_migration", "t", "id = 3", &Damage::Lose).unwrap();
    let results = Results::of(&run("run --until current --verify --json", 3));
    assert_eq!(results.ids(), ["3 missing"]);
    assert!(results.0.last().unwrap()["changes_in"].is_number(), "the counts of the run stay its last line");
}

#[test]
fn sweep_repeats_only_unfinished_cells_after_a_kill() {
    let Some((_, rig)) = rig("killed", 6000) else { return };
    let rig = after_snapshot(rig, "");
    let settled = |rig: &Rig| rig.saved()["once"]["targets"][0]["outcome"]["tally"]["equal"].as_u64().unwrap_or(0);
    assert_says(&rig.says("verify killed.nothing", 2), &["not captured", "killed.t"]);
    let mut first = rig.spawn_client("verify up_killed.t --rows-per-second 100");
    first.logs(" left ");
    assert_says(&rig.says("verify --repair", 2), &["another `verify`"]);
    wait::until("settled cell", || settled(&rig) > 0);
    rig.kill();
    assert_says(&rig.ends(first, 1).stdout, &["not finished: the pipeline has stopped", "each verified at or after"]);
    // The first row is already verified, and is not checked again.
    rig.damage("up_killed.t", "id IN (1, 6000)", &Damage::Lose);
    rig.adopt(rig.spawn_client("run"));
    rig.until("its start", || rig.engine_log().contains("running tables"));
    let resumed = rig.verify("up_killed.t", 3);
    assert_eq!(
        (resumed.ids(), &resumed.target("up_killed.t")["rows"]),
        (vec!["6000 missing".to_owned()], &json!(6000))
    );
    assert_eq!(rig.verify("--repair", 3).ids(), ["1 missing", "6000 missing"]);

    let mut interrupted = rig.spawn_client("verify --rows-per-second 10");
    interrupted.logs("0 differ");
    interrupted.sigterm().unwrap();
    assert_says(&rig.ends(interrupted, 1).stdout, &["it was stopped"]);
    let sampled = rig.verify("--sample 10%", 0).target("up_killed.t")["rows"].as_u64().unwrap();
    assert!((100..2000).contains(&sampled), "{sampled}");
}

#[test]
fn continuous_sweeps_outlive_a_kill_until_they_are_stopped() {
    let Some((_, rig)) = rig("always", 200) else { return };
    let rig = after_snapshot(rig, "");
    let proof = |rig: &Rig| rig.saved()["proofs"]["always.t"]["up_always.t"].clone();
    rig.says("verify --continuous --every 1s", 0);
    wait::until("proof", || proof(&rig)["proved_since"].is_number());
    rig.kill_and_start();
    rig.damage("up_always.t", "id = 9", &Damage::Lose);
    let verified = |field: &str| rig.status_of("always.t")["verified"][field].clone();
    wait::until("difference", || verified("differing") == 1);
    assert_says(&rig.says("verify --repair", 3), &["1 repaired", "repairs.jsonl"]);
    assert_says(&rig.says("verify --stop", 0), &["verification stopped"]);
    assert_eq!([verified("differing"), verified("repairs")], [0, 1]);
    assert_says(&rig.says("verify --stop", 0), &["no verification"]);
}

#[test]
fn loads_are_committed_while_doris_does_not_answer_a_comparison() {
    let Some((server, rig)) = rig("unheld", 10) else { return };
    let rig = after_snapshot(rig, "");
    rig.sim().set(Knob::once(Fault::SlowSelect { before_ms: 3_600_000, after_ms: 0 }).label("MD5"));
    rig.says("verify --detach", 0);
    wait::until("comparison", || rig.sim().knobs_fired() > 0);
    server.sql("INSERT INTO unheld.t VALUES (11, 'x')");
    rig.until("the new row", || rig.row_count("up_unheld", "t") >= 11);
    assert_says(&rig.says("verify --stop", 0), &["verification stopped"]);
}

#[test]
fn ddl_on_a_table_restarts_its_sweep() {
    let Some((server, rig)) = rig("altered", 600) else { return };
    let rig = after_snapshot(rig, "");
    for (statement, rows) in [
        ("ALTER TABLE t ADD w VARCHAR(40) NOT NULL DEFAULT 'w'; UPDATE t SET w = 'x' WHERE id < 9", 600),
        ("ALTER TABLE t RENAME COLUMN v TO w, RENAME COLUMN w TO v", 600),
        ("TRUNCATE t; INSERT INTO t VALUES (500, 'a', 'b')", 1),
    ] {
        rig.says("verify --detach --rows-per-second 10", 0);
        wait::until("settled cell", || rig.saved()["once"]["targets"][0]["outcome"]["cells"] != 0);
        let following = rig.spawn_client("verify --json --rows-per-second 400");
        server.sql(&format!("USE altered; {statement}"));
        rig.ends(following, 0);
        assert_eq!(rig.verify("", 0).target("up_altered.t")["rows"], rows, "{statement}");
    }
}

#[test]
fn rows_and_keys_that_csv_cannot_carry_are_repaired() {
    for format in ["auto", "json"] {
        let database = format!("separators_{format}");
        let Some((server, mut rig)) = rig(&database, 1) else { return };
        rig.sink = format!("format = \"{format}\"");
        server.sql(&format!(
            "USE {database}; CREATE TABLE s (id VARCHAR(9) COLLATE utf8mb4_bin PRIMARY KEY, n INT, v VARCHAR(9));
             INSERT INTO s VALUES ('a', 1, x'410142'), ('b', 2, x'02'), ('c', 3, x'5c4e'), (x'6401', 4, ''), (x'5c4e', 5, ''),
                                  (x'6502', 6, '')"
        ));
        let (rig, target) = (after_snapshot(rig, ""), format!("up_{database}.s"));
        server.sql(&format!("DELETE FROM {database}.s WHERE n = 6"));
        rig.verify(&target, 0);
        rig.damage(&target, "n < 6", &Damage::Lose);
        rig.damage(&target, "n = 6", &Damage::Age);
        assert_eq!(rig.verify(&format!("--repair {target}"), 3).target(&target)["repaired"], 6, "{format}");
        rig.assert_upsert_equal(&server.endpoint(), &database, &["s"]);
    }
}

#[test]
fn a_sweep_waits_for_a_rebuild_or_a_replacement_of_its_table() {
    let Some((server, rig)) = rig("rebuilt", 600) else { return };
    server.sql("ALTER TABLE rebuilt.t ADD n INT DEFAULT 7");
    let rig = after_snapshot(rig, "");
    for (statements, rows) in [
        ("SET sql_mode = ''; ALTER TABLE t MODIFY n VARCHAR(20)", 600),
        (
            "CREATE DATABASE rebuilt_aside; CREATE TABLE rebuilt_aside.u LIKE t;
             INSERT INTO rebuilt_aside.u SELECT * FROM t WHERE id > 100; RENAME TABLE t TO old, rebuilt_aside.u TO t",
            500,
        ),
    ] {
        rig.says("set rows_per_second=1", 0);
        let mut sweep = rig.spawn_client("verify --json rebuilt.t --rows-per-second 2");
        sweep.logs("0 differ");
        server.sql(&format!("USE rebuilt; {statements}"));
        sweep.logs("waiting: the table is being resynced");
        assert_says(
            &rig.says("verify up_rebuilt.t", 2),
            &["rebuilt.t -> up_rebuilt.t", "its snapshot is not complete"],
        );
        rig.says("set rows_per_second=0", 0);
        // Remove the running pass's rate limit, as soon as the table can be verified.
        wait::until("new table", || rig.spawn_client("verify rebuilt.t --detach").finish(PATIENCE).exit.success());
        assert_eq!(Results::of(&rig.ends(sweep, 0)).target("up_rebuilt.t")["equal"], rows, "{statements}");
    }
}
