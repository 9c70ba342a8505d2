//! A table that blocks the stream waits alone, and catches up without a snapshot, a command or a restart.

use std::sync::Arc;
use std::time::{Duration, Instant};

use millstream_engine::pipeline::RunOptions;
use millstream_engine::testing::failpoint::{Action, Point};
use millstream_tests::doris::{Fault, Op};
use millstream_tests::rig::{PATIENCE, Rig, assert_says};

use super::fallbacks::assert_needs_resync;
use super::two_tables::{REJECTED, Recovery as _, on_mariadb, on_mysql, variants};
use crate::support::gate::Gate;
use crate::support::health::promised;
use crate::support::script::{Run, Script};

pub(super) const SLOW_JOB: Fault = Fault::HeavyJob { ms: 600_000 };
pub(super) const TOO_MANY_VERSIONS: Fault = Fault::TabletError { err: -235, above_rows: 0 };

/// Alters `table` twice, with changes in between. Doris does not finish the first job.
pub(super) fn alter_twice(rig: &Rig, table: &str) {
    rig.fault("$db", SLOW_JOB);
    rig.source_sql(&format!("ALTER TABLE {table} MODIFY n BIGINT"));
    rig.write(&[table, "b"]);
    rig.source_sql(&format!("ALTER TABLE {table} ADD w INT FIRST"));
    rig.write(&[table]);
    assert_b_continues(rig);
}

#[track_caller]
pub(super) fn assert_b_continues(rig: &Rig) {
    rig.write(&["b"]);
    rig.assert_exact_after_wait(&["b"]);
}

pub(super) fn end_jobs(rig: &Rig) {
    rig.clear_faults();
    rig.sim().advance(Duration::from_secs(600));
}

#[track_caller]
fn assert_caught_up(rig: &Rig) {
    rig.assert_resumed();
    rig.expect("verify", 0, "");
    assert!(!rig.engine_log().contains("restarting"), "{}", rig.engine_log());
}

#[test(quick)]
fn second_alter_parks_its_table() {
    for rig in variants([on_mariadb, on_mysql]).filter_map(|new| new()) {
        rig.go_live();
        alter_twice(&rig, "a");
        let reason = rig.table_status("a")["reason"].to_string();
        assert_says(&reason, &["it has to catch up", "MODIFY n BIGINT", "old", "binlogs"]);
        rig.assert_blocked("$db.a", "its table is being changed");
        rig.server.leased().prepare_xa(
            &rig.expand("XA START 'x'; INSERT INTO $db.a (id, w) VALUES (7, 7); XA END 'x'; XA PREPARE 'x'"),
        );
        end_jobs(&rig);
        rig.logs("table has caught up");
        rig.source_sql("XA COMMIT 'x'");
        assert_caught_up(&rig);
    }
}

#[test]
fn crash_at_each_point_of_the_catch_up_repeats_no_row() {
    for point in [
        Point::BeforeSchemaChange,
        Point::AfterSchemaChange,
        Point::AfterLoad,
        Point::AfterRecord,
        Point::AfterCommit,
        Point::AfterMark,
    ] {
        let Some(rig) = on_mariadb() else { return };
        rig.go_live();
        alter_twice(&rig, "a");
        rig.kill();
        end_jobs(&rig);
        let script = Arc::<Script>::default();
        let has_loaded = std::cell::Cell::new(false);
        let gate = script.gate(move |seen| {
            has_loaded.update(|before| before || seen.point == Point::BeforeLoad);
            has_loaded.get() && seen.point == point
        });
        let run = Run::scripted(&rig, RunOptions::default(), script);
        run.script.reached(gate);
        run.script.open(gate, Action::Die);
        assert!(run.finish_within(PATIENCE).unwrap().is_err());
        rig.launch();
        assert_caught_up(&rig);
    }
}

#[test]
fn partial_rows_that_fill_the_memory_are_read_again_with_their_schema() {
    let Some(mut rig) = on_mariadb() else { return };
    (rig.appends, rig.top) = (false, "memory = '16MiB'".to_owned());
    rig.source_sql("SET GLOBAL binlog_row_image = MINIMAL; INSERT INTO a SELECT seq, 0, '' FROM seq_3_to_200; ALTER TABLE a ADD e ENUM('p', 'q')");
    rig.go_live();
    rig.fault("$db.a", SLOW_JOB);
    rig.source_sql(
        "ALTER TABLE a MODIFY n BIGINT; INSERT INTO a (id) VALUES (0); ALTER TABLE a ALTER e SET DEFAULT 'q'",
    );
    (0..8).for_each(|part| drop(rig.source_sql(&format!("UPDATE a SET v = REPEAT('x', 50000) WHERE id % 8 = {part}"))));
    rig.source_sql("INSERT INTO b VALUES (3, 0, '')");
    rig.catch_up(&["b"]);
    rig.logs("table delayed");
    end_jobs(&rig);
    rig.catch_up(&[]);
    rig.assert_tables_equal(&["a", "b"]);
    assert_eq!(rig.status()["counters"]["snapshot_rows"], 202);
}

#[test]
fn wait_includes_a_row_whose_key_changed_while_its_table_was_parked() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.go_live();
    rig.fault("$db.a", SLOW_JOB);
    rig.source_sql("ALTER TABLE a MODIFY n BIGINT; INSERT INTO a (id) VALUES (7); ALTER TABLE a ADD w INT");
    rig.source_sql("SET SESSION binlog_row_image = MINIMAL; UPDATE a SET id = 900 WHERE id = 1");
    let mut waiting = rig.spawn_command("wait --timeout 100s $db.a");
    rig.logs("table delayed");
    rig.assert_blocked("$db.a", "its table is being changed");

    // The row must be read from the source, which the lock prevents.
    let mut session = rig.server.session().unwrap();
    session.sql(&rig.expand("LOCK TABLES $db.a WRITE")).unwrap();
    end_jobs(&rig);
    rig.logs("table has caught up");
    assert!(waiting.wait(Duration::from_secs(5)).unwrap().is_none(), "`wait` ended without the row");

    session.sql("UNLOCK TABLES").unwrap();
    waiting.finish(PATIENCE).expect(0, &["Complete"]);
    rig.assert_tables_equal(&["a"]);
}

/// The other table gets changes, a statement and a resync, and a new table is added.
#[test]
fn stuck_loads_of_a_large_transaction_delay_nothing_else() {
    let hangs = |op| ("exactly-once", Fault::SlowReply { op, ms: 600_000 });
    for (delivery, fault) in variants([
        ("exactly-once", TOO_MANY_VERSIONS),
        ("label", TOO_MANY_VERSIONS),
        hangs(Op::Load),
        hangs(Op::Commit),
    ]) {
        let Some(mut rig) = on_mariadb() else { return };
        (rig.top, rig.sink) = ("memory = '16MiB'".to_owned(), format!("delivery = '{delivery}'"));
        rig.go_live();
        rig.fault("log_$db.a", fault);
        rig.source_sql("INSERT INTO a SELECT seq, 0, REPEAT('x', 30000) FROM seq_3_to_250; ALTER TABLE a ADD w INT");
        rig.write(&["a", "b"]);
        rig.source_sql("ALTER TABLE b ADD w INT");
        rig.create_tables(&["c"]);
        rig.expect("resync --truncate $db.b", 0, "");
        assert_b_continues(&rig);
        rig.assert_exact_after_wait(&["c"]);
        end_jobs(&rig);
        assert_caught_up(&rig);
    }
}

#[test]
fn purge_behind_a_parked_table_stops_only_that_one() {
    let Some(rig) = on_mariadb() else { return };
    rig.go_live();
    alter_twice(&rig, "a");
    rig.source_sql("FLUSH BINARY LOGS");
    assert_b_continues(&rig);
    super::purged::purge_older_files(rig.server.leased());
    assert_says(
        &rig.command(&["check"]).stdout,
        &["2 quarantined", "It will start without the 2 quarantined targets above."],
    );
    rig.until("the status", || rig.table_status("a")["reason"].to_string().contains("the source has purged"));
    end_jobs(&rig);
    rig.quarantined("a", 2);
    assert_eq!(rig.query("SELECT id FROM log_$db.a").len(), 6, "its buffered changes are committed first");
    assert_b_continues(&rig);
    assert_needs_resync(&rig, "a", "no longer has those binlogs");
    rig.assert_exact_after_wait(&["a"]);
}

#[test]
fn purge_spares_the_current_target_of_a_parked_table() {
    let Some(rig) = on_mariadb() else { return };
    rig.go_live();
    rig.quarantine(&["a"]);
    rig.fault("up_$db.a", TOO_MANY_VERSIONS);
    rig.expect("retry $db.a", 0, "resumes");
    for id in [7, 8] {
        rig.source_sql(&format!("INSERT INTO a (id) VALUES ({id})"));
        rig.until("the history", || rig.query(&format!("SELECT id FROM log_$db.a WHERE id = {id}")).len() == 1);
        if id == 7 {
            rig.source_sql("FLUSH BINARY LOGS");
            (0..3).for_each(|_| assert_b_continues(&rig));
            rig.kill();
            super::purged::purge_older_files(rig.server.leased());
            rig.launch();
        }
    }
    rig.quarantined("a", 1);
}

#[test]
fn purge_during_a_replay_spares_the_other_target() {
    let Some(mut rig) = on_mariadb() else { return };
    let gate = Gate::insert(&mut rig);
    rig.go_live();
    rig.fault("up_$db.a", REJECTED);
    rig.write(&["a"]);
    rig.quarantined("a", 1);
    rig.clear_faults();
    gate.stall_replay_here(&rig);
    rig.write(&["a"]);
    rig.source_sql("FLUSH BINARY LOGS");
    (0..3).for_each(|_| assert_b_continues(&rig));
    rig.retry();
    rig.until("the stall", || gate.remaining() == 0);
    rig.write(&["a"]);
    super::purged::purge_older_files(rig.server.leased());
    gate.cut_stalled();
    rig.until("the history", || rig.query("SELECT id FROM log_$db.a").len() == 2 + 3 * 4);
    assert_says(&rig.quarantined("a", 1).to_string(), &["up_", "purged"]);
}

#[test]
fn verify_waits_for_the_statements_of_a_parked_table() {
    let Some(mut rig) = on_mariadb() else { return };
    let gate = Gate::insert(&mut rig);
    rig.go_live();
    rig.quarantine(&["a"]);
    gate.stall_replay_here(&rig);
    rig.source_sql("ALTER TABLE a ADD w INT");
    rig.retry();
    rig.until("the stall", || gate.remaining() == 0);
    let mut verify = rig.spawn_command("verify $db.a");
    rig.until("its wait or end", || verify.stderr().contains("waiting") || verify.try_wait().unwrap().is_some());
    gate.cut_stalled();
    let output = verify.finish(PATIENCE);
    assert!(!output.stdout.contains("stored schema") && output.exit.code != 3, "{output:?}");
    assert_caught_up(&rig);
}

#[test]
fn verify_does_not_expect_the_abandoned_loads_of_a_resumed_history() {
    for delivery in ["label", "exactly-once"] {
        let Some(mut rig) = on_mariadb() else { return };
        rig.sink = format!("delivery = '{delivery}'");
        rig.go_live();
        rig.catch_up(&[]);
        rig.quarantine(&["a"]);
        assert_b_continues(&rig);
        rig.retry();
        assert_caught_up(&rig);
    }
}

#[test]
fn the_only_target_resumes_after_rejected_loads_instead_of_ending_the_run() {
    let Some(mut rig) = on_mariadb() else { return };
    (rig.upserts, rig.tables, rig.sink) = (false, vec!["$db.a".to_owned()], "retry_quarantined = '1s'".to_owned());
    rig.go_live();
    rig.catch_up(&[]);
    rig.fault("$db.a", REJECTED);
    rig.write(&["a"]);
    rig.logs("resuming a quarantined target");
    rig.clear_faults();
    rig.catch_up(&[]);
    assert_eq!(rig.query("SELECT id FROM log_$db.a").len(), 2 + 4);
}

#[test]
fn without_retries_rejected_loads_of_the_only_target_end_the_run_and_lose_nothing() {
    let Some(mut rig) = on_mariadb() else { return };
    (rig.upserts, rig.tables, rig.sink) = (false, vec!["$db.a".to_owned()], "retry_quarantined = '0s'".to_owned());
    rig.go_live();
    rig.fault("$db.a", REJECTED);
    rig.write(&["a"]);
    rig.detach().finish(PATIENCE).expect(3, &[&rig.expand("log_$db.a")]);
    rig.clear_faults();
    rig.run_well();
    assert_eq!(rig.query("SELECT _ms_op, id FROM log_$db.a"), ["c -1000", "c 1000", "d -1000", "r 1", "r 2", "u 1000"]);
}

#[test]
fn stop_does_not_wait_for_a_parked_table() {
    let Some(rig) = on_mariadb() else { return };
    let engine = rig.start();
    rig.catch_up(&[]);
    alter_twice(&rig, "a");
    engine.stop();
    assert_says(&rig.table_status("a")["reason"].to_string(), &["it has to catch up", "next start"]);
    rig.expect("check", 0, "catches up from the binlog");
    end_jobs(&rig);
    rig.launch();
    assert_caught_up(&rig);
}

#[test]
fn parked_shard_that_is_renamed_and_created_again_shows_no_row_twice() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.create_tables(&["shard_1"]);
    rig.merge_shards();
    rig.go_live();
    alter_twice(&rig, "shard_1");
    rig.source_sql(
        "RENAME TABLE shard_1 TO shard_2; CREATE TABLE shard_1 LIKE shard_2; INSERT INTO shard_1 (id) VALUES (9)",
    );
    assert_b_continues(&rig);
    rig.launch();
    assert_b_continues(&rig);
    end_jobs(&rig);
    rig.catch_up(&[]);
    assert_eq!(
        rig.query("SELECT _ms_shard, id FROM up_$db.merged").join(", "),
        "shard_1 9, shard_2 1, shard_2 1000, shard_2 1001, shard_2 2"
    );
}

#[test(long)]
fn online_migration_of_a_parked_table_needs_no_snapshot() {
    let Some(rig) = on_mysql() else { return };
    rig.go_live();
    rig.source_sql("CREATE TABLE _a_gho LIKE a; ALTER TABLE _a_gho ADD w INT");
    rig.fault("$db.a", TOO_MANY_VERSIONS);
    rig.write(&["a"]);
    rig.source_sql(
        "INSERT INTO _a_gho SELECT *, NULL FROM a; RENAME TABLE a TO _a_del, _a_gho TO a; DROP TABLE _a_del",
    );
    assert_b_continues(&rig);
    rig.launch();
    rig.clear_faults();
    assert_caught_up(&rig);
}

#[test(long)]
fn restart_parks_a_table_that_has_waited_long() {
    let Some(rig) = on_mysql() else { return };
    rig.go_live();
    rig.fault("$db.a", SLOW_JOB);
    rig.source_sql("ALTER TABLE a MODIFY n BIGINT");
    rig.write(&["a"]);
    rig.until("the delay", || rig.table_status("a")["delayed"].is_object());
    (0..2).for_each(|_| assert_b_continues(&rig));
    rig.launch();
    assert_b_continues(&rig);
    assert!(rig.table_status("a").to_string().contains("behind the other tables at a restart"));
    end_jobs(&rig);
    assert_caught_up(&rig);
}

#[test(long)]
fn altering_busy_tables_twice_needs_fewer_epochs_than_tables() {
    let Some(mut rig) = on_mariadb() else { return };
    let tables = Vec::from_iter((0..1000).map(|n| format!("t{n}")));
    let tables = Vec::from_iter(tables.iter().map(String::as_str));
    (rig.appends, rig.flush, rig.sink) = (false, "{ interval = '2s' }".to_owned(), "loads_per_minute = 0".to_owned());
    rig.timeout = Duration::from_secs(900);
    tables.chunks(100).for_each(|some| rig.create_tables(some));
    rig.go_live();
    rig.expect("pause", 0, "");
    for column in ["w", "x"] {
        for some in tables.chunks(100) {
            rig.source_sql(&String::from_iter(
                some.iter().map(|t| format!("UPDATE {t} SET n = n + 1; ALTER TABLE {t} ADD {column} INT;")),
            ));
        }
    }
    let epochs = || rig.status()["counters"]["epochs"].as_u64().unwrap();
    let before = epochs();
    rig.expect("resume", 0, "");
    rig.expect("wait --timeout 14m", 0, "");
    println!("{} epochs", epochs() - before);
    assert!(epochs() - before < 1000);
    assert!(tables.iter().all(|t| rig.query(&format!("SELECT n, w, x FROM up_$db.{t}")) == ["2 NULL NULL"; 2]));
}

#[test]
fn no_shard_is_current_before_an_agreed_rename_of_the_key() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.shard = "{table}".into();
    rig.create_tables(&["t_1", "t_2"]);
    rig.go_live();
    rig.source_sql("ALTER TABLE t_1 RENAME COLUMN id TO code");
    rig.catch_up(&[]);

    rig.fault("$db", SLOW_JOB);
    rig.source_sql("ALTER TABLE t_2 RENAME COLUMN id TO code, MODIFY n BIGINT");
    assert_b_continues(&rig);
    rig.assert_blocked("$db.t_1", "its table is being changed");

    let is_current = |table, time| {
        let asked = Instant::now();
        promised(&rig.status(), &rig.expand(table), asked) > Some(time)
    };
    let renamed = Instant::now();
    rig.until("a check of the targets", || is_current("$db.a", renamed));
    assert!(!is_current("$db.t_1", renamed), "{}", rig.status());

    rig.source_sql("ALTER TABLE t_2 ADD w INT");
    rig.until("the shard beside the parked one", || is_current("$db.t_1", renamed));

    end_jobs(&rig);
    rig.catch_up(&["t_1"]);
    assert_eq!(rig.query("SELECT code FROM up_$db.t WHERE _ms_shard = 't_1'"), ["1", "2"]);
}

/// Starts a slow full table scan of `bag`, in an engine that parks every busy table again and again.
fn scan_with_random_parking() -> Option<Rig> {
    let mut rig = on_mariadb()?;
    rig.source_sql("CREATE TABLE bag (n INT); INSERT INTO bag SELECT seq % 500 FROM seq_1_to_1500");
    rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl");
    rig.snapshot = "rows_per_second = 300".to_owned();
    rig.appends = false;
    rig.home.set_env("MILLSTREAM_PARK_SEED", "1");
    rig.launch();
    rig.logs("starting a full table scan");
    Some(rig)
}

#[track_caller]
fn assert_scan_ends_equal(rig: &Rig) {
    rig.catch_up(&[]);
    let rows = rig.source_sql("SELECT CONCAT(COUNT(*), ' ', SUM(n)) FROM bag").concat();
    assert_eq!(rig.query("SELECT COUNT(*), SUM(n) FROM up_$db.bag"), rows);
    assert_ne!(delays_of_scan(rig), 0, "{}", rig.engine_log());
}

fn delays_of_scan(rig: &Rig) -> usize {
    rig.engine_log().lines().filter(|line| line.contains("table delayed") && line.contains(".bag")).count()
}

#[test]
fn full_table_scan_continues_after_a_delay() {
    let Some(rig) = scan_with_random_parking() else { return };
    rig.until("three delays", || {
        rig.source_sql("INSERT INTO bag VALUES (1)");
        delays_of_scan(&rig) >= 3
    });
    assert_scan_ends_equal(&rig);

    // A delay in the middle of a transaction discards the scan's rows, but that is rare.
    assert!(rig.engine_log().matches("starting a full table scan").count() < 3, "{}", rig.engine_log());
}

#[test]
fn changes_during_a_delayed_full_table_scan_arrive_once() {
    let Some(rig) = scan_with_random_parking() else { return };
    let mut changes = 0..400;
    rig.until("the end of the scan", || {
        let Some(n) = changes.next() else { return true };
        rig.source_sql(&format!("INSERT INTO bag VALUES ({n}); DELETE FROM bag WHERE n = 499 - {n} LIMIT 1"));
        rig.write(&["a", "b"]);
        rig.table_status("bag")["state"] == "live"
    });
    assert_scan_ends_equal(&rig);
}
