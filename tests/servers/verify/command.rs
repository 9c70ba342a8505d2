//! End-to-end tests of the `verify` command.

use std::os::unix::fs::PermissionsExt as _;

use millstream_doris_sink::table::SEQUENCE_COL;
use millstream_tests::doris::{Damage, Fault, Knob};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Server};
use millstream_tests::wait;
use serde_json::{Value, json};

use crate::verify::bed::{Bed, Results, assert_has, fill};

/// A test pipeline with a table `t (id, v)` of `rows` rows.
pub(crate) fn rig(database: &str, rows: u32) -> Option<(&'static Server, Rig)> {
    let server = server::lease()?;
    let table = "CREATE TABLE t (id INT PRIMARY KEY, v VARCHAR(40) NOT NULL)";
    server.sql(&format!("CREATE DATABASE {database}; USE {database}; {table}; {}", fill("t", rows)));
    Some((server, Rig::simulated(server, &[&format!("{database}.*")])?))
}

#[test]
fn each_kind_of_damage_is_named_and_repaired() {
    let Some((server, rig)) = rig("kinds", 3000) else { return };
    let bed = Bed::start(rig, "");
    server.sql("UPDATE kinds.t SET v = 'newer' WHERE id = 1500");
    assert_has(
        &bed.says("verify", 0),
        &["up_kinds.t    equal: 3,000 rows, each verified at or after ", "equal: 3,001 rows"],
    );
    bed.damage("up_kinds.t", "id = 7", &Damage::Lose);
    bed.damage("up_kinds.t", "id = 800", &Damage::Double);
    bed.damage("up_kinds.t", "id = 1500", &Damage::Age);
    bed.damage("up_kinds.t", "id = 2999", &Damage::alter("v", "by\nhand"));
    bed.damage("up_kinds.t", "id = 1", &Damage::add("id", "90210"));
    let text = bed.says("verify kinds.t", 3);
    assert_has(
        &text,
        &["5 keys differ, of 3,000 rows", "id=7 ", "missing in Doris", "2 times", "v differs", "--repair"],
    );
    assert!(!text.contains("secret"));
    assert_has(&bed.says("status", 0), &["differs in 5 keys"]);
    assert_has(&bed.says("verify kinds.t --show-values", 3), &["source secret2999, Doris \"by\\nhand\""]);
    let repaired = bed.verify("--repair", 3);
    assert_eq!(repaired.ids(), ["7 missing", "800 doubled", "1500 changed", "2999 changed", "90210 extra"]);
    assert_eq!(repaired.target("up_kinds.t")["repaired"], 5);
    bed.rig.assert_exact(&server.endpoint(), "kinds", &["t"]);
    assert_eq!(bed.rig.row_count("up_kinds", "t"), 3000);
    bed.verify("", 0);
    assert_has(&bed.says("status", 0), &["; verified "]);

    let state = bed.rig.home.path().join("state");
    let kept = std::fs::read_to_string(state.join("repairs.jsonl")).unwrap();
    let line: Value = serde_json::from_str(kept.lines().nth(3).unwrap()).unwrap();
    assert_eq!((&line["old"][0]["v"], &line["new"]["v"]), (&json!("by\nhand"), &json!("secret2999")));
    for file in ["repairs.jsonl", "verify.json", "load-sums.jsonl"] {
        assert_eq!(state.join(file).metadata().unwrap().permissions().mode() & 0o777, 0o600, "{file}");
    }
    assert!(!bed.engine.stderr().contains("secret"));

    bed.damage("up_kinds.t", "id = 5", &Damage::alter("v", "theirs"));
    bed.damage("up_kinds.t", "id = 5", &Damage::alter(SEQUENCE_COL, "9000000000000000000"));
    assert_has(&bed.says("verify up_kinds.t --repair", 3), &["written by another client", "resync"]);
    bed.damage("up_kinds.t", "id > 2800", &Damage::Lose);
    assert_has(&bed.says("verify up_kinds.t --repair", 3), &["201 keys differ", "more than 1%", "and 101 more"]);
    assert_eq!(bed.rig.row_count("up_kinds", "t"), 2800);
}

#[test]
fn an_append_target_holds_each_load_and_nothing_else() {
    let Some((server, rig)) = rig("history", 100) else { return };
    let mut bed = Bed::start(rig, "");
    for id in 101..=103 {
        server.sql(&format!("INSERT INTO history.t VALUES ({id}, 'x')"));
        assert_eq!(bed.verify("log_history.t", 0).target("log_history.t")["equal"], id);
    }
    bed.kill_and_start();
    bed.damage("log_history.t", "id = 1", &Damage::add("_ms_seq", "5"));
    bed.damage("log_history.t", "id = 50", &Damage::alter("v", "y"));
    bed.damage("log_history.t", "id = 101", &Damage::Lose);
    bed.damage("log_history.t", "id = 103", &Damage::Double);
    bed.damage("log_history.t", "id = 2", &Damage::add("_ms_seq", "900000000000000"));
    assert_eq!(bed.verify("--repair", 3).ids(), ["- extra", "- changed", "- missing", "- extra", "- extra"]);
    assert_has(&bed.says("verify", 3), &["1 row loaded, Doris has 2", "resync"]);
    bed.says("resync --truncate history.t", 0);
    wait::until("new copy", || bed.rig.row_count("log_history", "t") == 103);
    assert_eq!(bed.verify("", 0).target("log_history.t")["equal"], 103);

    bed.engine.kill9().unwrap();
    std::fs::remove_file(bed.rig.home.path().join("state/load-sums.jsonl")).unwrap();
    assert_has(&bed.says("run --until current --verify", 0), &["103 rows not compared"]);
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
        let bed = Bed::start(rig, "");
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
            let results = bed.verify("", 0);
            let equal = ["up", "log"].map(|mode| results.target(&format!("{mode}_{database}.t"))["equal"].as_u64());
            assert_eq!(equal, [Some(rows), Some(changes)], "{format}: {results:?}");
        }
        // Verify the same rows after a new snapshot.
        drop(bed.engine);
        bed.rig.begin_anew();
        let results = Bed::start(bed.rig, "").verify("", 0);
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
    assert_has(&run("verify", 2).stderr, &["run --until current --verify"]);
    for wrong in [
        "run --verify",
        "run --until b.000001:4 --verify",
        "verify --sample 0%",
        "verify --sample NaN",
        "verify --every 1d",
    ] {
        run(wrong, 2);
    }
    assert_has(&run("run --until current --verify", 0).stdout, &["equal: 1,200 rows"]);
    rig.sim().damage("up_migration", "t", "id = 3", &Damage::Lose).unwrap();
    let results = Results::of(&run("run --until current --verify --json", 3));
    assert_eq!(results.ids(), ["3 missing"]);
    assert!(results.0.last().unwrap()["changes_in"].is_number(), "the counts of the run stay its last line");
}

#[test]
fn sweep_repeats_only_unfinished_cells_after_a_kill() {
    let Some((_, rig)) = rig("killed", 6000) else { return };
    let mut bed = Bed::start(rig, "");
    let settled = |bed: &Bed| bed.saved()["once"]["targets"][0]["outcome"]["tally"]["equal"].as_u64().unwrap_or(0);
    assert_has(&bed.says("verify killed.nothing", 2), &["not captured", "killed.t"]);
    let mut first = bed.spawn("verify up_killed.t --rows-per-second 100");
    first.wait_for_log("progress", PATIENCE, |log| log.contains(" left "));
    assert_has(&bed.says("verify --repair", 2), &["another verification"]);
    wait::until("settled cell", || settled(&bed) > 0);
    bed.engine.kill9().unwrap();
    assert_has(&bed.ends(first, 1).stdout, &["not finished: the pipeline has stopped", "each verified at or after"]);
    // The first row is already verified, and is not checked again.
    bed.damage("up_killed.t", "id IN (1, 6000)", &Damage::Lose);
    bed.engine = bed.spawn("run");
    bed.engine.wait_for_log("its start", PATIENCE, |log| log.contains("running tables"));
    let resumed = bed.verify("up_killed.t", 3);
    assert_eq!(
        (resumed.ids(), &resumed.target("up_killed.t")["rows"]),
        (vec!["6000 missing".to_owned()], &json!(6000))
    );
    assert_eq!(bed.verify("--repair", 3).ids(), ["1 missing", "6000 missing"]);

    let mut interrupted = bed.spawn("verify --rows-per-second 10");
    interrupted.wait_for_log("progress", PATIENCE, |log| log.contains("0 differ"));
    interrupted.sigterm().unwrap();
    assert_has(&bed.ends(interrupted, 1).stdout, &["it was stopped"]);
    let sampled = bed.verify("--sample 10%", 0).target("up_killed.t")["rows"].as_u64().unwrap();
    assert!((100..2000).contains(&sampled), "{sampled}");
}

#[test]
fn continuous_sweeps_outlive_a_kill_until_they_are_stopped() {
    let Some((_, rig)) = rig("always", 200) else { return };
    let mut bed = Bed::start(rig, "");
    let proof = |bed: &Bed| bed.saved()["proofs"]["always.t"]["up_always.t"].clone();
    bed.says("verify --continuous --every 1s", 0);
    wait::until("proof", || proof(&bed)["proved_since"].is_number());
    bed.kill_and_start();
    bed.damage("up_always.t", "id = 9", &Damage::Lose);
    wait::until("difference", || proof(&bed)["differing"] == 1);
    assert_has(&bed.says("verify --repair", 3), &["1 repaired", "repairs.jsonl"]);
    assert_has(&bed.says("verify --stop", 0), &["verification stopped"]);
    assert_eq!((&proof(&bed)["differing"], &proof(&bed)["repairs"]), (&json!(0), &json!(1)));
    assert_has(&bed.says("verify --stop", 0), &["no verification"]);
}

#[test]
fn loads_are_committed_while_doris_does_not_answer_a_comparison() {
    let Some((server, rig)) = rig("unheld", 10) else { return };
    let mut bed = Bed::start(rig, "");
    bed.rig.sim().set(Knob::once(Fault::SlowSelect { before_ms: 3_600_000, after_ms: 0 }).label("MD5"));
    bed.says("verify --detach", 0);
    wait::until("comparison", || bed.rig.sim().knobs_fired() > 0);
    server.sql("INSERT INTO unheld.t VALUES (11, 'x')");
    bed.rig.wait_for_rows(&mut bed.engine, "up_unheld", "t", 11);
    assert_has(&bed.says("verify --stop", 0), &["verification stopped"]);
}

#[test]
fn ddl_on_a_table_restarts_its_sweep() {
    let Some((server, rig)) = rig("altered", 600) else { return };
    let bed = Bed::start(rig, "");
    for (statement, rows) in [
        ("ALTER TABLE t ADD w VARCHAR(40) NOT NULL DEFAULT 'w'; UPDATE t SET w = 'x' WHERE id < 9", 600),
        ("ALTER TABLE t RENAME COLUMN v TO w, RENAME COLUMN w TO v", 600),
        ("TRUNCATE t; INSERT INTO t VALUES (500, 'a', 'b')", 1),
    ] {
        bed.says("verify --detach --rows-per-second 10", 0);
        wait::until("settled cell", || bed.saved()["once"]["targets"][0]["outcome"]["cells"] != 0);
        let following = bed.spawn("verify --json --rows-per-second 400");
        server.sql(&format!("USE altered; {statement}"));
        bed.ends(following, 0);
        assert_eq!(bed.verify("", 0).target("up_altered.t")["rows"], rows, "{statement}");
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
        let (bed, target) = (Bed::start(rig, ""), format!("up_{database}.s"));
        server.sql(&format!("DELETE FROM {database}.s WHERE n = 6"));
        bed.verify(&target, 0);
        bed.damage(&target, "n < 6", &Damage::Lose);
        bed.damage(&target, "n = 6", &Damage::Age);
        assert_eq!(bed.verify(&format!("--repair {target}"), 3).target(&target)["repaired"], 6, "{format}");
        bed.rig.assert_upsert_equal(&server.endpoint(), &database, &["s"]);
    }
}

#[test]
fn a_sweep_waits_for_a_rebuild_or_a_replacement_of_its_table() {
    let Some((server, rig)) = rig("rebuilt", 600) else { return };
    server.sql("ALTER TABLE rebuilt.t ADD n INT DEFAULT 7");
    let bed = Bed::start(rig, "");
    for (statements, rows) in [
        ("ALTER TABLE t MODIFY n VARCHAR(20)", 600),
        ("CREATE TABLE u LIKE t; INSERT INTO u SELECT * FROM t WHERE id > 100; RENAME TABLE t TO old, u TO t", 500),
    ] {
        bed.says("set rows_per_second=1", 0);
        let mut sweep = bed.spawn("verify --json rebuilt.t --rows-per-second 2");
        sweep.wait_for_log("progress", PATIENCE, |log| log.contains("0 differ"));
        server.sql(&format!("USE rebuilt; {statements}"));
        sweep.wait_for_log("the wait", PATIENCE, |log| log.contains("waiting: the table is being resynced"));
        assert_has(&bed.says("verify up_rebuilt.t", 2), &["rebuilt.t -> up_rebuilt.t", "its snapshot is not complete"]);
        bed.says("set rows_per_second=0", 0);
        // Remove the running pass's rate limit, as soon as the table can be verified.
        wait::until("new table", || bed.spawn("verify rebuilt.t --detach").finish(PATIENCE).exit.success());
        assert_eq!(Results::of(&bed.ends(sweep, 0)).target("up_rebuilt.t")["equal"], rows, "{statements}");
    }
}
