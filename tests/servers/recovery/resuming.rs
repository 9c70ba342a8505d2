//! Quarantined targets resume from the binlog: no row is read again, and a history has each change once.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use millstream_tests::doris::{Fault, Knob, LostAt, Op, TxnState};
use millstream_tests::rig::Rig;
use millstream_tests::workload::Workload;

use super::two_tables::{REJECTED, Recovery as _, on_mariadb, on_mysql, variants};

pub(super) const SMALL_BATCHES: &str = "{ interval = \"50ms\", bytes = \"64KiB\" }";

/// Inserts a value that exceeds a `string_limit` of 2 KiB, and waits for the quarantine.
pub(super) fn quarantine_for_a_value(rig: &Rig, table: &str) {
    // Encoder threads report a bad row only when their output is collected. Filling a batch of `b` forces that, even
    // while the epoch cannot close.
    rig.source_sql(&format!("INSERT INTO {table} VALUES (3, 0, REPEAT('x', 3000))"));
    rig.source_sql("INSERT INTO b WITH RECURSIVE s(i) AS (SELECT 3 UNION SELECT i + 1 FROM s WHERE i < 900) SELECT i, 0, REPEAT('x', 2000) FROM s");
    rig.quarantined(table, 2);
}

fn resumes_automatically(mut rig: Rig, delivery: &str) {
    rig.sink = format!("retry_quarantined = \"1s\"\ndelivery = \"{delivery}\"");
    rig.go_live();
    rig.fault("$db.a", REJECTED);
    rig.write(&["a", "b"]);
    rig.until("a failed retry", || rig.engine_log().contains("(attempt 2)"));
    rig.write(&["a", "b"]);
    rig.clear_faults();
    rig.assert_resumed();
    assert_eq!(rig.status()["counters"]["snapshot_rows"], 4);
}

#[test]
fn rejected_loads_resume_automatically() {
    let Some(rig) = on_mysql() else { return };
    resumes_automatically(rig, "exactly-once");
}

#[test]
fn rejected_loads_resume_automatically_with_label_delivery_on_mariadb_10_11() {
    let Some(rig) = on_mariadb() else { return };
    resumes_automatically(rig, "label");
}

#[test(quick)]
fn advised_retry_resumes_one_target_while_its_sibling_is_ahead() {
    let Some(rig) = on_mysql() else { return };
    rig.go_live();
    rig.expect("retry $db.a", 0, "No target");
    rig.expect("retry $db.typo", 2, "$db.typo matches no source table");
    rig.expect("retry --max-delay soon $db.a", 2, "--max-delay");
    for (target, is_stopped) in [("up_$db.a", false), ("log_$db.a", true)] {
        rig.fault(target, REJECTED);
        rig.write(&["a", "b"]);
        let advice = rig.advice("a", "Fix what Doris reports");
        rig.write(&["a", "b"]);
        rig.assert_exact_after_wait(&["b"]);
        assert!(rig.table_status("a")["lag_seconds"].as_f64() > Some(0.0));
        rig.clear_faults();
        if is_stopped {
            rig.kill();
            assert!(rig.follow(&advice, "retry").contains("at the next start"));
            rig.expect("run --until current --json", 0, "\"snapshot_rows\":0");
            rig.launch();
        } else {
            rig.follow(&advice, "retry");
        }
        rig.assert_resumed();
    }
}

#[test]
fn oversized_value_resumes_after_the_limit_is_raised() {
    let Some(mut rig) = on_mysql() else { return };
    rig.sink = "retry_quarantined = \"1h\"\nstring_limit = \"2KiB\"".to_owned();
    rig.fails_on_bad_values = true;
    rig.go_live();
    rig.source_sql("INSERT INTO a VALUES (3, 0, 'x'), (4, 0, REPEAT('x', 3000)), (5, 0, 'x')");
    assert!(rig.quarantined("a", 2)["reason"].as_str().unwrap().contains("string_limit"));
    rig.write(&["a", "b"]);

    // After a restart with unchanged settings, the engine tries once to resume each target.
    rig.launch();
    rig.logs("resuming a quarantined target");
    rig.assert_exact_after_wait(&["b"]);
    rig.advice("a", "restart millstream. The target resumes from the binlog");
    assert_eq!(rig.engine_log().matches("resuming a quarantined target").count(), 2);

    rig.sink = rig.sink.replace("2KiB", "4KiB");
    rig.launch();
    rig.assert_resumed();
    assert_eq!(rig.status()["counters"]["snapshot_rows"], 0);
}

#[test]
fn both_advised_fixes_for_a_bad_value_work() {
    let Some(mut rig) = on_mysql() else { return };
    rig.create_tables(&["c"]);
    rig.sink = "string_limit = \"2KiB\"\n".to_owned();
    rig.fails_on_bad_values = true;
    rig.go_live();
    rig.source_sql("UPDATE a, c SET a.v = REPEAT('x', 3000), c.v = REPEAT('x', 3000); UPDATE c SET v = 'corrected'");
    rig.quarantined("c", 2);
    rig.follow(&rig.advice("c", "Correcting a row in the source"), "resync");
    rig.assert_exact_after_wait(&["c"]);

    let advice = rig.advice("a", "set sink.on_bad_value = \"null\"");
    rig.fails_on_bad_values = false;
    rig.launch();
    rig.follow(&advice, "retry");
    rig.accept_missing("v", 2);
    rig.catch_up(&[]);
    assert_eq!(rig.query("SELECT _ms_op, id, v FROM log_$db.a"), ["r 1 x", "r 2 x", "u 1 NULL", "u 2 NULL"]);
    assert_eq!(rig.status()["counters"]["snapshot_rows"], 0);
    rig.expect("verify", 0, "");
}

#[test]
fn load_that_is_unanswered_at_the_quarantine_arrives_once() {
    for (delivery, op) in variants([("label", Op::Load), ("exactly-once", Op::Commit), ("exactly-once", Op::Load)]) {
        let Some(mut rig) = on_mysql() else { return };
        rig.sink = format!("delivery = \"{delivery}\"\nstring_limit = \"2KiB\"\nretry_quarantined = \"1h\"");
        rig.fails_on_bad_values = true;
        rig.flush = SMALL_BATCHES.to_owned();
        rig.go_live();
        rig.fault("$db.a", Fault::SlowReply { op, ms: 600_000 });
        rig.write(&["a"]);
        rig.until("two unanswered requests", || rig.sim().knobs_fired() >= 2);
        quarantine_for_a_value(&rig, "a");
        rig.kill();
        rig.clear_faults();
        rig.sink = rig.sink.replace("2KiB", "4KiB");
        rig.launch();
        rig.assert_resumed();
        let transactions = rig.sim().transactions(&rig.expand("log_$db"));
        assert!(transactions.iter().all(|txn| txn.state != TxnState::PreCommitted), "{transactions:?}");
    }
}

#[test]
fn quarantine_between_two_loads_of_one_transaction_repeats_no_row() {
    let Some(mut rig) = on_mysql() else { return };
    rig.sink = "delivery = \"label\"".to_owned();
    rig.flush = SMALL_BATCHES.to_owned();
    rig.go_live();
    // A label ends with the load's number within its epoch. The first load passes, and the second fails.
    rig.sim().set(Knob::always(REJECTED).table(&rig.expand("log_$db.a")).label("_0001"));
    rig.source_sql("INSERT INTO a WITH RECURSIVE s(i) AS (SELECT 3 UNION SELECT i + 1 FROM s WHERE i < 900) SELECT i, 0, REPEAT('x', 5000) FROM s");
    rig.quarantined("a", 1);
    let loaded = rig.query("SELECT id FROM log_$db.a").len();
    assert!((3..900).contains(&loaded), "{loaded} rows");
    rig.clear_faults();
    rig.retry();
    rig.assert_resumed();
}

#[test]
fn shard_resumes_after_a_shared_load_was_in_flight() {
    for (delivery, op) in variants([("exactly-once", Op::Load), ("exactly-once", Op::Commit), ("label", Op::Load)]) {
        let Some(mut rig) = on_mysql() else { return };
        let shards = ["shard_1", "shard_2"];
        rig.create_tables(&shards);
        rig.flush = SMALL_BATCHES.to_owned();
        rig.merge_shards();
        rig.sink = format!("delivery = \"{delivery}\"\nstring_limit = \"2KiB\"\nretry_quarantined = \"1h\"");
        rig.fails_on_bad_values = true;
        rig.go_live();
        rig.fault("$db.merged", Fault::SlowReply { op, ms: 1500 });
        rig.write(&shards);
        rig.until("a shared load in flight", || rig.sim().knobs_fired() > 0);
        quarantine_for_a_value(&rig, "shard_1");
        rig.clear_faults();
        rig.write(&shards);
        rig.until("the healthy shard", || {
            rig.query("SELECT id FROM log_$db.merged WHERE _ms_shard = 'shard_2'").len() == 10
        });
        rig.assert_blocked("$db.shard_2", "shard_1): it is quarantined");
        rig.sink = rig.sink.replace("2KiB", "4KiB");
        rig.go_live();
        let history = |shard| {
            rig.query(&format!("SELECT _ms_op, id FROM log_$db.merged WHERE _ms_shard = '{shard}' AND id <> 3"))
        };
        assert_eq!(history("shard_1"), history("shard_2"));
        assert_eq!(rig.query("SELECT COUNT(*) FROM log_$db.merged"), ["21"]);
        assert_eq!(rig.query("SELECT COUNT(*) FROM up_$db.merged"), ["9"]);
        rig.expect("verify", 0, "");
    }
}

#[test]
fn kills_during_a_retry_repeat_no_row() {
    for delivery in variants(["exactly-once", "label"]) {
        let Some(mut rig) = on_mysql() else { return };
        rig.sink = format!("delivery = \"{delivery}\"");
        rig.go_live();
        rig.quarantine(&["a"]);
        rig.retry();
        rig.kill();
        let commit = if delivery == "label" { Op::Load } else { Op::Commit };
        for fault in [
            Fault::ReplyLost { op: Op::Load, state: LostAt::Prepare },
            Fault::SlowReply { op: Op::Load, ms: 600_000 },
            Fault::NotMaster { op: commit, text: None },
            Fault::SlowReply { op: commit, ms: 600_000 },
        ] {
            let fired = rig.sim().knobs_fired();
            rig.fault("log_$db.a", fault);
            rig.write(&["a", "b"]);
            rig.adopt(rig.spawn_command("run"));
            rig.until("the fault", || rig.sim().knobs_fired() > fired);
            rig.kill();
            rig.clear_faults();
        }
        rig.launch();
        rig.assert_resumed();
    }
}

fn replays_only_its_own_statements(rig: &Rig) {
    rig.create_tables(&["recreated", "truncated"]);
    rig.go_live();
    rig.quarantine(&["a", "truncated"]);
    rig.source_sql(
        "ALTER TABLE a ADD w INT; INSERT INTO a VALUES (3, 0, 'x', 7); ALTER TABLE b ADD w INT; TRUNCATE truncated",
    );
    rig.write(&["a", "b", "recreated", "truncated"]);
    rig.source_sql("DROP TABLE recreated; CREATE TABLE recreated LIKE b");
    rig.source_sql("CREATE TABLE brief LIKE b; INSERT INTO brief (id) VALUES (1); DROP TABLE brief");
    rig.write(&["recreated"]);
    rig.catch_up(&["b", "recreated"]);
    // Replaying the binlog for other tables rereads this table's DROP, which must not end its quarantine.
    rig.quarantine(&["recreated"]);
    let before = rig.query("SELECT * FROM log_$db.recreated");
    rig.launch();
    rig.sim().clear_requests();
    rig.expect("retry $db.a $db.trunc*", 0, "resumes");
    rig.assert_resumed();
    rig.quarantined("recreated", 2);
    assert_eq!(rig.query("SELECT * FROM log_$db.recreated"), before);
    rig.follow(&rig.advice("recreated", "resumes the target"), "retry");
    rig.catch_up(&["recreated", "truncated"]);
    rig.assert_tables_equal(&["recreated", "truncated"]);
    assert_eq!(rig.query("SELECT * FROM log_$db.recreated").len(), before.len() + 4);
    assert_eq!(rig.status()["counters"]["snapshot_rows"], 0);
}

#[test]
fn alter_and_truncate_are_replayed_only_for_resumed_tables() {
    for rig in variants([on_mysql, on_mariadb]).filter_map(|new| new()) {
        replays_only_its_own_statements(&rig);
    }
}

#[test]
fn half_finished_snapshot_reads_no_finished_range_again() {
    let Some(mut rig) = on_mysql() else { return };
    rig.source_sql("INSERT INTO a WITH RECURSIVE s(i) AS (SELECT 3 UNION SELECT i + 1 FROM s WHERE i < 900) SELECT i, 0, 'x' FROM s");
    rig.snapshot = "chunk_rows = 10\nrows_per_second = 30".to_owned();
    rig.launch();
    let loaded = |prefix| rig.query(&format!("SELECT id FROM {prefix}_$db.a")).len();
    rig.until("some chunks", || loaded("up").min(loaded("log")) >= 20);
    rig.fault("$db.a", REJECTED);
    rig.quarantined("a", 2);
    let unread = 1800 - loaded("up") - loaded("log");
    rig.source_sql("UPDATE a SET n = 5; DELETE FROM a WHERE id = 5");
    rig.catch_up(&["b"]);
    rig.clear_faults();
    rig.snapshot.clear();
    rig.launch();
    rig.retry();
    rig.assert_exact_after_wait(&["a", "b"]);
    // If the two targets differ in snapshot progress, each reads its missing rows separately.
    let read = rig.status()["counters"]["snapshot_rows"].as_u64().unwrap();
    assert!([unread as u64, unread as u64 / 2].contains(&read), "{read} rows read, {unread} missing in both targets");
}

#[test]
fn masked_column_that_is_renamed_in_the_gap_stays_hidden() {
    let Some(mut rig) = on_mysql() else { return };
    rig.tail = "[[table]]\nmatch = \"$db.*\"\ncolumns.v = \"mask(v, 0, 0)\"".to_owned();
    rig.go_live();
    rig.quarantine(&["a"]);
    rig.source_sql("UPDATE a SET v = 'secret'; ALTER TABLE a RENAME COLUMN v TO w; UPDATE a SET w = 'secret too'");
    rig.catch_up(&["b"]);
    rig.retry();
    rig.logs("RENAME COLUMN");
    rig.catch_up(&["b"]);
    let rows = ["up", "log"].map(|prefix| rig.query(&format!("SELECT * FROM {prefix}_$db.a")).concat());
    assert!(rows.iter().all(|rows| rows.contains("******") && !rows.contains("secret")), "{rows:?}");
}

fn random_workload_stays_exact(mut rig: Rig, seed: u64, delivery: &str) {
    let (source, mut random) = (rig.server.endpoint(), fastrand::Rng::with_seed(seed));
    let mut workload = Workload::new(rig.database, seed, 2);
    rig.source_sql("DROP DATABASE $db");
    workload.create(&source).unwrap();
    workload.load(&source, 600, &AtomicU64::new(0)).unwrap();
    rig.snapshot = "chunk_rows = 10\nrows_per_second = 200".to_owned();
    rig.sink = format!("delivery = \"{delivery}\"\nretry_quarantined = \"1s\"\nretry_max_delay = \"1s\"");
    let writers = workload.start(&source, Some(50.0));
    rig.launch();
    for _ in 0..variants([2, 5]).last().unwrap() {
        let target =
            format!("{}$db.{}", random.choice(["", "up_", "log_"]).unwrap(), random.choice(Workload::TABLES).unwrap());
        let logged = rig.engine_log().len();
        rig.fault(&target, REJECTED);
        rig.until("a quarantine", || rig.engine_log().split_off(logged).contains("quarantined"));
        rig.clear_faults();
        rig.expect("retry $db.*", 0, "");
        // The pause selects a random moment of the retry for the kill.
        std::thread::sleep(Duration::from_millis(random.u64(..400)));
        rig.launch();
    }
    drop(writers.stop());
    rig.assert_exact_after_wait(&Workload::TABLES);
    rig.expect("verify", 0, "");
}

#[test]
fn random_workload_stays_exact_with_quarantines_and_kills() {
    for (seed, delivery) in (1..).zip(variants(["exactly-once", "label", "exactly-once", "label"])) {
        let Some(rig) = (if seed <= 2 { on_mysql() } else { on_mariadb() }) else { return };
        random_workload_stays_exact(rig, seed, delivery);
    }
}

#[test(quick)]
fn a_history_resumes_through_schema_changes_that_its_sibling_has_passed() {
    let Some(rig) = on_mysql() else { return };
    rig.go_live();
    rig.fault("log_$db.a", REJECTED);
    rig.write(&["a"]);
    rig.quarantined("a", 1);

    for change in ["ADD w INT DEFAULT 7", "RENAME COLUMN v TO text", "MODIFY n BIGINT", "DROP w"] {
        rig.source_sql(&format!("ALTER TABLE a {change}"));
        rig.write(&["a", "b"]);
    }
    rig.expect("wait --timeout 100s --target up_$db.a", 0, "Complete");

    rig.clear_faults();
    rig.retry();
    rig.assert_exact_after_wait(&["a", "b"]);
    assert_eq!(rig.history_of("a", &["id"]).len(), 2 + 5 * 4);
    assert_eq!(rig.status()["counters"]["snapshot_rows"], 4);
}

#[test]
fn a_history_that_fails_again_in_its_turn_lets_its_sibling_continue() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.sink = "retry_quarantined = \"1s\"".to_owned();
    rig.go_live();
    rig.fault("log_$db.a", REJECTED);
    rig.write(&["a"]);
    rig.quarantined("a", 1);
    rig.source_sql("ALTER TABLE a ADD w INT");

    for kills in [false, true, false] {
        let turns = rig.engine_log().matches("catches up with a schema change").count();
        rig.until("a turn", || rig.engine_log().matches("catches up with a schema change").count() > turns);
        rig.write(&["a", "b"]);
        if kills {
            rig.launch();
        }
        rig.expect("wait --timeout 100s --target up_$db.a", 0, "Complete");
        rig.assert_tables_equal(&["a"]);
    }

    rig.source_sql("TRUNCATE a; ALTER TABLE a DROP w");
    rig.write(&["a"]);
    rig.clear_faults();
    rig.retry();
    rig.assert_exact_after_wait(&["a", "b"]);
    assert_eq!(rig.history_of("a", &["id"]).len(), 2 + 5 * 4 + 1);
}
