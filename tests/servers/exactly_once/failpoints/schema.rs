//! Crashes the engine at every step of a schema change, and checks that each mutant of these steps is detected.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use millstream_engine::pipeline::RunOptions;
use millstream_engine::testing::failpoint::{Action, Point};
use millstream_engine::testing::merge::{Broken, Rules};
use millstream_test_runner::is_long;
use millstream_tests::doris::{Profile, SimOptions};
use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Flavor, Server};

use crate::support::script::{Run, Script};

const POINTS: [Point; 4] = [Point::BeforeSchemaChange, Point::AfterSchemaChange, Point::BeforeStep, Point::AfterStep];

/// The ALTER clauses to test. They swap column names, recreate a column, widen a column, change the key (which causes a
/// rebuild), cast columns in a copy, and truncate.
const ALTERS: [&str; 5] = [
    "RENAME COLUMN a TO b, RENAME COLUMN b TO a, DROP c, ADD c INT DEFAULT 3",
    "DROP c, ADD c INT, MODIFY a BIGINT",
    "DROP PRIMARY KEY, ADD PRIMARY KEY (id, a)",
    "MODIFY id BIGINT, MODIFY b DECIMAL(20,2)",
    "ENGINE = InnoDB; TRUNCATE {table}",
];

const SWAP: &str = "RENAME COLUMN a TO b, RENAME COLUMN b TO a";

fn live_tables(server: &Server, database: &str, count: usize) -> Option<Rig> {
    let mut sql = format!("CREATE DATABASE {database}; USE {database};");
    for i in 0..count {
        sql.push_str(&format!(
            "CREATE TABLE t{i} (id INT PRIMARY KEY, a INT NOT NULL, b INT, c INT); INSERT INTO t{i} VALUES (1, 10, 20, 30), (2, 11, 21, 31);"
        ));
    }
    server.sql(&sql);
    let rig = Rig::simulated_with(server, &[&format!("{database}.*")], SimOptions::profile(Profile::V4_0))?;
    rig.run_well();
    Some(rig)
}

/// Alters the next table and crashes at `point`, after skipping it `skip` times. Returns whether the crash
/// happened, and whether the next run ends equal to the source.
fn dies(rig: &Rig, alter: &str, point: Point, skip: usize, rules: Rules) -> (bool, bool) {
    let table = format!("t{}", rig.next_number());
    let alter = alter.replace("{table}", &table);
    rig.server.sql(&format!(
        "USE {}; INSERT INTO {table} VALUES (3, 12, 22, 32); ALTER TABLE {table} {alter}; UPDATE {table} SET a = 77 WHERE id = 1;
         INSERT INTO {table} (id, a, b) VALUES (4, 13, 23)",
        rig.database
    ));
    let options = || RunOptions { rules, ..RunOptions::default() };
    let script = Arc::new(Script::default());
    let left = AtomicUsize::new(skip);
    let step = matches!(point, Point::BeforeStep | Point::AfterStep);
    let gate = script.gate(move |seen| {
        let here = seen.point == point && (!step || seen.table.starts_with('t') || seen.table.starts_with("ms_new"));
        here && left.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1)).is_err()
    });
    script.open(gate, Action::Die);
    let run = Run::scripted(rig, options(), script);
    let patience = Duration::from_secs(60);
    let died = run.finish_within(patience).is_none_or(|ended| ended.is_err());
    let ended = Run::with(rig, options()).finish_within(patience);
    let differences = rig.upsert_differences(&rig.server.endpoint(), rig.database, &table);
    if !differences.is_empty() || !matches!(ended, Some(Ok(_))) {
        println!("{table} {alter} at {point:?} {skip}: {differences:?} {ended:?}");
    }
    let well = matches!(ended, Some(Ok(report)) if report.quarantined.is_empty());
    // After TRUNCATE, the UPDATE matches nothing, but the append target has a marker. It has one more row with the
    // new primary key, where the UPDATE becomes a delete and an insert.
    let changes = 5 + u64::from(alter.contains("PRIMARY"));
    // Another key or type adds a marker and a snapshot.
    let changes = changes + if alter.contains("PRIMARY") || alter.contains("DECIMAL") { 5 } else { 0 };
    (died, well && differences.is_empty() && rig.row_count(&format!("log_{}", rig.database), &table) == changes)
}

/// Starts a run that performs `action` the first time it reaches `point`.
fn run_with(rig: &Rig, point: Point, action: Action) -> Run {
    let script = Arc::new(Script::default());
    script.open(script.gate(move |seen| seen.point == point), action);
    Run::scripted(rig, RunOptions::default(), script)
}

#[track_caller]
fn ends_equal(rig: &Rig) {
    let log = rig.run_well().stderr;
    assert_eq!(rig.differences("t0"), [""; 0], "{}\n{log}", rig.database);
}

#[test]
fn a_crash_at_every_step_of_a_schema_change() {
    let Some(server) = server::lease() else { return };
    // Each of the two targets has at most six schema change steps.
    let most = if is_long() { 12 } else { 1 };
    let mut deaths = 0;
    for (n, alter) in ALTERS.into_iter().enumerate() {
        for point in POINTS {
            let times = if matches!(point, Point::BeforeStep | Point::AfterStep) { most } else { 1 };
            let Some(rig) = live_tables(server, &format!("hooks_schema_{n}_{point:?}"), times) else { return };
            for skip in 0..times {
                let (died, equal) = dies(&rig, alter, point, skip, Rules::default());
                assert!(equal, "{alter}: {point:?} {skip}");
                deaths += usize::from(died);
                if !died {
                    break;
                }
            }
        }
    }
    assert!(deaths >= 16, "{deaths}");
}

#[test]
fn a_crash_at_every_step_of_a_drop_that_needs_a_key_log() {
    let Some(server) = server::lease() else { return };
    for point in [Point::AfterSchemaChange, Point::BeforeStep, Point::AfterStep] {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, v INT) PARTITION BY RANGE (ABS(id))
            (PARTITION a VALUES LESS THAN (10), PARTITION b VALUES LESS THAN MAXVALUE)";
        let Some(mut rig) = Rig::create(server, &format!("hooks_key_log_{point:?}"), table) else { return };
        rig.appends = false;

        let mut dropped = Vec::new();
        for skip in 0.. {
            rig.source_sql(&format!("REPLACE INTO t VALUES (1, {skip}), (2, {skip}), (11, 0), (12, 0)"));
            rig.run_well();
            rig.source_sql(
                "ALTER TABLE t TRUNCATE PARTITION a; INSERT INTO t VALUES (1, -1); UPDATE t SET v = -2; DELETE FROM t WHERE id = 12",
            );
            dropped.extend([format!("1 {skip}"), format!("2 {skip}")]);
            dropped.sort();

            let script = Arc::new(Script::default());
            let seen_before = AtomicUsize::new(0);
            let gate =
                script.gate(move |seen| seen.point == point && seen_before.fetch_add(1, Ordering::SeqCst) == skip);
            script.open(gate, Action::Die);
            let ended = Run::scripted(&rig, RunOptions::default(), script).finish_within(Duration::from_secs(60));

            rig.ends_equal(&["t"]);
            assert_eq!(rig.query("SELECT id, v FROM up_$db.t_ms_dropped"), dropped, "{point:?} {skip}");
            assert_eq!(rig.old_tables(&rig.up, "t"), [""; 0], "{point:?} {skip}");
            if matches!(ended, Some(Ok(_))) {
                assert!(skip >= if point == Point::AfterSchemaChange { 1 } else { 5 }, "{point:?} {skip}");
                break;
            }
        }
    }
}

#[test]
fn a_broken_rule_of_schema_changes_is_noticed() {
    let Some(server) = server::lease() else { return };
    for (rule, alter, point) in [
        (Broken::SchemaPlace, SWAP, Point::AfterSchemaChange),
        (Broken::SchemaSteps, SWAP, Point::AfterStep),
        (Broken::SchemaIntent, ALTERS[1], Point::AfterSchemaChange),
    ] {
        let Some(rig) = live_tables(server, &format!("hooks_{rule:?}"), 8) else { return };
        // Which crash exposes the mutant depends on which target is altered first.
        let noticed = (0..8)
            .map(|n| if point == Point::AfterStep { 7 - n } else { 0 })
            .any(|skip| !dies(&rig, alter, point, skip, Rules::without(rule)).1);
        assert!(noticed, "{rule:?} is not noticed");
    }
}

/// Doris would accept a load sent midway through a schema change without an error, and put its values into the wrong
/// columns.
#[test]
fn no_load_goes_out_before_the_last_step() {
    let Some(server) = server::lease() else { return };
    for (rules, holds) in [(Rules::default(), true), (Rules::without(Broken::SchemaHolds), false)] {
        let Some(rig) = live_tables(server, &format!("hooks_holds_{holds}"), 2) else { return };
        rig.source_sql(&format!("ALTER TABLE t0 {SWAP}; UPDATE t0 SET a = 77; UPDATE t1 SET a = 77"));
        let script = Arc::new(Script::default());
        let steps = [0, 1].map(|_| script.gate(|seen| seen.point == Point::BeforeStep));
        let commit = script.gate(|seen| seen.point == Point::BeforeCommit && seen.table == "t1");
        let run = Run::scripted(&rig, RunOptions { rules, ..RunOptions::default() }, Arc::clone(&script));
        script.reached(commit);
        steps.into_iter().chain([commit]).for_each(|gate| script.open(gate, Action::GoOn));
        run.finish().unwrap();
        assert_eq!(rig.differences("t0").is_empty(), holds);
    }
}

#[test]
fn every_answer_to_a_step_may_be_lost() {
    let Some(rig) = server::lease().and_then(|server| live_tables(server, server::database(), 1)) else {
        return;
    };
    rig.source_sql(&format!(
        "TRUNCATE t0; INSERT INTO t0 VALUES (3, 12, 22, 32); ALTER TABLE t0 {SWAP}; ALTER TABLE t0 {}",
        ALTERS[2]
    ));
    let script = Arc::new(Script::default());
    // Fail once after each schema change step of the upsert target, so that the step is repeated.
    for action in [Action::Fail, Action::GoOn].repeat(7) {
        script.open(script.gate(|seen| seen.point == Point::AfterStep && seen.database.starts_with("up_")), action);
    }
    Run::scripted(&rig, RunOptions::default(), script).finish().unwrap();
    ends_equal(&rig);
}

/// Also covers label delivery, where saved loads are resent with their old columns.
#[test]
fn the_epoch_before_a_statement_is_committed_in_part() {
    let Some(server) = server::lease() else { return };
    for (n, (sink, point)) in
        [("", Point::AfterCommit), ("delivery = \"label\"", Point::AfterRecord)].into_iter().enumerate()
    {
        let Some(mut rig) = live_tables(server, &format!("hooks_part_{n}"), 1) else { return };
        (rig.sink, rig.flush) = (sink.to_owned(), "{ interval = \"1m\" }".to_owned());
        rig.source_sql(&format!(
            "INSERT INTO t0 VALUES (3, 12, 22, 32); ALTER TABLE t0 MODIFY c INT FIRST; INSERT INTO t0 VALUES (33, 4, 13, 23);
             ALTER TABLE t0 {SWAP}; INSERT INTO t0 VALUES (34, 5, 14, 24)"
        ));
        run_with(&rig, point, Action::Die).finish().unwrap_err();
        ends_equal(&rig);
        rig.assert_exact(&server.endpoint(), rig.database, &["t0"]);
    }
}

#[test]
fn statements_that_need_nothing_of_doris_make_no_pause() {
    let Some(rig) = server::lease().and_then(|server| live_tables(server, server::database(), 1)) else {
        return;
    };
    rig.source_sql("ALTER TABLE t0 ADD e ENUM('x','y'), ADD s VARCHAR(9) CHARACTER SET latin1");
    rig.run_well();
    let alters = [
        "MODIFY e ENUM('x','y','z')",
        "MODIFY e ENUM('z','y','x')",
        "MODIFY c INT AFTER id",
        "ALTER b SET DEFAULT 4",
        "CONVERT TO CHARACTER SET utf8mb4",
        "ENGINE=InnoDB ROW_FORMAT=DYNAMIC",
        "PARTITION BY RANGE (id) (PARTITION p VALUES LESS THAN MAXVALUE)",
        "REORGANIZE PARTITION p INTO (PARTITION q VALUES LESS THAN (5), PARTITION p VALUES LESS THAN MAXVALUE)",
    ];
    for (id, alter) in (3..).zip(alters) {
        rig.source_sql(&format!(
            "ALTER TABLE t0 {alter}; INSERT INTO t0 (id, a, c, e, s) VALUES ({id}, 1, 2, 'x', 'é')"
        ));
    }
    // The first run saves the new schema but no position, so the second replays every statement.
    run_with(&rig, Point::BeforeRecord, Action::Die).finish().unwrap_err();
    let report = run_with(&rig, Point::BeforeSchemaChange, Action::Die).finish().unwrap();
    assert_eq!((report.restarts, report.chunks), (0, 0));
    rig.assert_tables_exact(&["t0"]);
}

/// Runs `statement` when a chunk reaches `point`, while the stream is held before that statement.
fn chunk_across(server: &Server, database: &str, backfill: &str, point: Point, statement: &str) {
    let Some(mut rig) = live_tables(server, database, 1) else { return };
    rig.snapshot = format!("workers = 1\n{backfill}");
    rig.begin_anew();
    let script = Arc::new(Script::default());
    let gate = script.gate(move |seen| seen.point == point);
    let run = Run::scripted(&rig, RunOptions::default(), Arc::clone(&script));
    script.reached(gate);
    script.hold_stream();
    rig.source_sql(statement);
    let read = script.gate(|seen| seen.point == Point::Read);
    script.open(read, Action::GoOn);
    script.open(gate, Action::GoOn);
    script.reached(read);
    script.release_stream();
    run.finish().unwrap();
    ends_equal(&rig);
}

#[test]
fn chunks_that_are_read_across_a_statement() {
    let (swap, skip) = (&*format!("ALTER TABLE t0 {SWAP}"), "backfill = \"skip\"\nallow_duplicates = true");
    let add = "ALTER TABLE t0 ADD z INT DEFAULT 1 FIRST; UPDATE t0 SET z = 2 WHERE id = 1";
    let cases = [
        (server::mysql(), "", Point::AfterSelect, swap),
        (server::mysql(), "", Point::BeforeSelect, swap),
        (server::mysql(), skip, Point::BeforeSelect, swap),
        (server::mysql(), skip, Point::BeforeLowWatermark, add),
        (server::mysql(), skip, Point::BeforeLowWatermark, "TRUNCATE t0; INSERT INTO t0 VALUES (3, 3, 3, 3)"),
        // The chunk's read view predates the new column, but its result includes it.
        (Flavor::Mariadb118, "", Point::BeforeSelect, add),
    ];
    for (n, (flavor, backfill, point, statement)) in cases.into_iter().enumerate() {
        let Some(server) = server::lease_of(flavor) else { continue };
        chunk_across(server, &format!("hooks_across_{n}"), backfill, point, statement);
    }
}
