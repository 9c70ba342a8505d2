//! Quarantined targets resume from the binlog: no row is read again, and a history has each change once.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use millstream_tests::doris::{Fault, Knob, LostAt, Op, TxnState};
use millstream_tests::workload::Workload;

use super::pipeline::{Pipeline, REJECTED, variants};

pub(super) const SMALL_BATCHES: &str = "{ interval = \"50ms\", bytes = \"64KiB\" }";

/// Inserts a value that exceeds a `string_limit` of 2 KiB, and waits for the quarantine.
pub(super) fn quarantine_for_a_value(p: &Pipeline<'_>, table: &str) {
    // Encoder threads report a bad row only when their output is collected. Filling a batch of `b` forces that, even
    // while the epoch cannot close.
    p.sql(&format!("INSERT INTO {table} VALUES (3, 0, REPEAT('x', 3000))"));
    p.sql("INSERT INTO b WITH RECURSIVE s(i) AS (SELECT 3 UNION SELECT i + 1 FROM s WHERE i < 900) SELECT i, 0, REPEAT('x', 2000) FROM s");
    p.quarantined(table, 2);
}

fn resumes_automatically(mut p: Pipeline<'_>, delivery: &str) {
    p.rig.sink = format!("retry_quarantined = \"1s\"\ndelivery = \"{delivery}\"");
    p.go_live();
    p.fault("$db.a", REJECTED);
    p.write(&["a", "b"]);
    p.until("a failed retry", || p.log().contains("(attempt 2)"));
    p.write(&["a", "b"]);
    p.clear_faults();
    p.assert_resumed();
    assert_eq!(p.status()["counters"]["snapshot_rows"], 4);
}

#[test]
fn rejected_loads_resume_automatically() {
    let Some(p) = Pipeline::mysql() else { return };
    resumes_automatically(p, "exactly-once");
}

#[test]
fn rejected_loads_resume_automatically_with_label_delivery_on_mariadb_10_11() {
    let Some(p) = Pipeline::mariadb() else { return };
    resumes_automatically(p, "label");
}

#[test]
fn advised_retry_resumes_one_target_while_its_sibling_is_ahead() {
    let Some(p) = Pipeline::mysql() else { return };
    p.go_live();
    p.expect("retry $db.a", 0, "No target");
    p.expect("retry $db.typo", 2, "$db.typo matches no source table");
    p.expect("retry --max-delay soon $db.a", 2, "--max-delay");
    for (target, is_stopped) in [("up_$db.a", false), ("log_$db.a", true)] {
        p.fault(target, REJECTED);
        p.write(&["a", "b"]);
        let advice = p.advice("a", "Fix what Doris reports");
        p.write(&["a", "b"]);
        p.assert_exact(&["b"]);
        assert!(p.table_status("a")["lag_seconds"].as_f64() > Some(0.0));
        p.clear_faults();
        if is_stopped {
            p.kill();
            assert!(p.follow(&advice, "retry").contains("at the next start"));
            p.expect("run --until current --json", 0, "\"snapshot_rows\":0");
            p.start();
        } else {
            p.follow(&advice, "retry");
        }
        p.assert_resumed();
    }
}

#[test]
fn oversized_value_resumes_after_the_limit_is_raised() {
    let Some(mut p) = Pipeline::mysql() else { return };
    p.rig.sink = "retry_quarantined = \"1h\"\nstring_limit = \"2KiB\"".to_owned();
    p.go_live();
    p.sql("INSERT INTO a VALUES (3, 0, 'x'), (4, 0, REPEAT('x', 3000)), (5, 0, 'x')");
    assert!(p.quarantined("a", 2)["reason"].as_str().unwrap().contains("string_limit"));
    p.write(&["a", "b"]);

    // After a restart with unchanged settings, the engine tries once to resume each target.
    p.start();
    p.logs("resuming a quarantined target");
    p.assert_exact(&["b"]);
    p.advice("a", "restart millstream. The target resumes from the binlog");
    assert_eq!(p.log().matches("resuming a quarantined target").count(), 2);

    p.rig.sink = p.rig.sink.replace("2KiB", "4KiB");
    p.start();
    p.assert_resumed();
    assert_eq!(p.status()["counters"]["snapshot_rows"], 0);
}

#[test]
fn both_advised_fixes_for_a_bad_value_work() {
    let Some(mut p) = Pipeline::mysql() else { return };
    p.create(&["c"]);
    p.rig.sink = "string_limit = \"2KiB\"\n".to_owned();
    p.go_live();
    p.sql("UPDATE a, c SET a.v = REPEAT('x', 3000), c.v = REPEAT('x', 3000); UPDATE c SET v = 'corrected'");
    p.quarantined("c", 2);
    p.follow(&p.advice("c", "Correcting a row in the source"), "resync");
    p.assert_exact(&["c"]);

    let advice = p.advice("a", "set sink.on_bad_value = \"null\"");
    p.rig.sink += "on_bad_value = \"null\"";
    p.start();
    p.follow(&advice, "retry");
    p.catch_up(&[]);
    assert_eq!(p.query("SELECT _ms_op, id, v FROM log_$db.a"), ["r 1 x", "r 2 x", "u 1 NULL", "u 2 NULL"]);
    assert_eq!(p.status()["counters"]["snapshot_rows"], 0);
    p.expect("verify", 0, "");
}

#[test]
fn load_that_is_unanswered_at_the_quarantine_arrives_once() {
    for (delivery, op) in variants([("label", Op::Load), ("exactly-once", Op::Commit), ("exactly-once", Op::Load)]) {
        let Some(mut p) = Pipeline::mysql() else { return };
        p.rig.sink = format!("delivery = \"{delivery}\"\nstring_limit = \"2KiB\"\nretry_quarantined = \"1h\"");
        p.rig.flush = SMALL_BATCHES.to_owned();
        p.go_live();
        p.fault("$db.a", Fault::SlowReply { op, ms: 600_000 });
        p.write(&["a"]);
        p.until("two unanswered requests", || p.rig.sim().knobs_fired() >= 2);
        quarantine_for_a_value(&p, "a");
        p.kill();
        p.clear_faults();
        p.rig.sink = p.rig.sink.replace("2KiB", "4KiB");
        p.start();
        p.assert_resumed();
        let transactions = p.rig.sim().transactions(&p.expand("log_$db"));
        assert!(transactions.iter().all(|txn| txn.state != TxnState::PreCommitted), "{transactions:?}");
    }
}

#[test]
fn quarantine_between_two_loads_of_one_transaction_repeats_no_row() {
    let Some(mut p) = Pipeline::mysql() else { return };
    p.rig.sink = "delivery = \"label\"".to_owned();
    p.rig.flush = SMALL_BATCHES.to_owned();
    p.go_live();
    // The simulator applies the first matching fault. This harmless one lets the first load pass; later loads fail.
    p.rig.sim().set(Knob::once(Fault::FilterRows { rows: 0 }).table(&p.expand("log_$db.a")));
    p.fault("log_$db.a", REJECTED);
    p.sql("INSERT INTO a WITH RECURSIVE s(i) AS (SELECT 3 UNION SELECT i + 1 FROM s WHERE i < 900) SELECT i, 0, REPEAT('x', 5000) FROM s");
    p.quarantined("a", 1);
    let loaded = p.query("SELECT id FROM log_$db.a").len();
    assert!((3..900).contains(&loaded), "{loaded} rows");
    p.clear_faults();
    p.retry();
    p.assert_resumed();
}

#[test]
fn shard_resumes_after_a_shared_load_was_in_flight() {
    for (delivery, op) in variants([("exactly-once", Op::Load), ("exactly-once", Op::Commit), ("label", Op::Load)]) {
        let Some(mut p) = Pipeline::mysql() else { return };
        let shards = ["shard_1", "shard_2"];
        p.create(&shards);
        p.rig.flush = SMALL_BATCHES.to_owned();
        p.merge_shards();
        p.rig.sink = format!("delivery = \"{delivery}\"\nstring_limit = \"2KiB\"\nretry_quarantined = \"1h\"");
        p.go_live();
        p.fault("$db.merged", Fault::SlowReply { op, ms: 1500 });
        p.write(&shards);
        p.until("a shared load in flight", || p.rig.sim().knobs_fired() > 0);
        quarantine_for_a_value(&p, "shard_1");
        p.clear_faults();
        p.write(&shards);
        p.until("the healthy shard", || {
            p.query("SELECT id FROM log_$db.merged WHERE _ms_shard = 'shard_2'").len() == 10
        });
        p.assert_blocked("$db.shard_2", "shard_1): it is quarantined");
        p.rig.sink = p.rig.sink.replace("2KiB", "4KiB");
        p.go_live();
        let history =
            |shard| p.query(&format!("SELECT _ms_op, id FROM log_$db.merged WHERE _ms_shard = '{shard}' AND id <> 3"));
        assert_eq!(history("shard_1"), history("shard_2"));
        assert_eq!(p.query("SELECT COUNT(*) FROM log_$db.merged"), ["21"]);
        assert_eq!(p.query("SELECT COUNT(*) FROM up_$db.merged"), ["9"]);
        p.expect("verify", 0, "");
    }
}

#[test]
fn kills_during_a_retry_repeat_no_row() {
    for delivery in variants(["exactly-once", "label"]) {
        let Some(mut p) = Pipeline::mysql() else { return };
        p.rig.sink = format!("delivery = \"{delivery}\"");
        p.go_live();
        p.quarantine(&["a"]);
        p.retry();
        p.kill();
        let commit = if delivery == "label" { Op::Load } else { Op::Commit };
        for fault in [
            Fault::ReplyLost { op: Op::Load, state: LostAt::Prepare },
            Fault::SlowReply { op: Op::Load, ms: 600_000 },
            Fault::NotMaster { op: commit, text: None },
            Fault::SlowReply { op: commit, ms: 600_000 },
        ] {
            let fired = p.rig.sim().knobs_fired();
            p.fault("log_$db.a", fault);
            p.write(&["a", "b"]);
            p.adopt(p.spawn("run"));
            p.until("the fault", || p.rig.sim().knobs_fired() > fired);
            p.kill();
            p.clear_faults();
        }
        p.start();
        p.assert_resumed();
    }
}

fn replays_only_its_own_statements(p: &Pipeline<'_>) {
    p.create(&["recreated", "truncated"]);
    p.go_live();
    p.quarantine(&["a", "truncated"]);
    p.sql("ALTER TABLE a ADD w INT; INSERT INTO a VALUES (3, 0, 'x', 7); ALTER TABLE b ADD w INT; TRUNCATE truncated");
    p.write(&["a", "b", "recreated", "truncated"]);
    p.sql("DROP TABLE recreated; CREATE TABLE recreated LIKE b");
    p.sql("CREATE TABLE brief LIKE b; INSERT INTO brief (id) VALUES (1); DROP TABLE brief");
    p.write(&["recreated"]);
    p.catch_up(&["b", "recreated"]);
    // Replaying the binlog for other tables rereads this table's DROP, which must not end its quarantine.
    p.quarantine(&["recreated"]);
    let before = p.query("SELECT * FROM log_$db.recreated");
    p.start();
    p.rig.sim().clear_requests();
    p.expect("retry $db.a $db.trunc*", 0, "resumes");
    p.assert_resumed();
    p.quarantined("recreated", 2);
    assert_eq!(p.query("SELECT * FROM log_$db.recreated"), before);
    p.follow(&p.advice("recreated", "resumes the target"), "retry");
    p.catch_up(&["recreated", "truncated"]);
    p.rig.assert_upsert_equal(&p.server.endpoint(), p.database, &["recreated", "truncated"]);
    assert_eq!(p.query("SELECT * FROM log_$db.recreated").len(), before.len() + 4);
    assert_eq!(p.status()["counters"]["snapshot_rows"], 0);
}

#[test]
fn alter_and_truncate_are_replayed_only_for_resumed_tables() {
    for p in variants([Pipeline::mysql, Pipeline::mariadb]).filter_map(|new| new()) {
        replays_only_its_own_statements(&p);
    }
}

#[test]
fn half_finished_snapshot_reads_no_finished_range_again() {
    let Some(mut p) = Pipeline::mysql() else { return };
    p.sql("INSERT INTO a WITH RECURSIVE s(i) AS (SELECT 3 UNION SELECT i + 1 FROM s WHERE i < 900) SELECT i, 0, 'x' FROM s");
    p.rig.snapshot = "chunk_rows = 10\nrows_per_second = 30".to_owned();
    p.start();
    let loaded = |prefix| p.query(&format!("SELECT id FROM {prefix}_$db.a")).len();
    p.until("some chunks", || loaded("up").min(loaded("log")) >= 20);
    p.fault("$db.a", REJECTED);
    p.quarantined("a", 2);
    let unread = 1800 - loaded("up") - loaded("log");
    p.sql("UPDATE a SET n = 5; DELETE FROM a WHERE id = 5");
    p.catch_up(&["b"]);
    p.clear_faults();
    p.rig.snapshot.clear();
    p.start();
    p.retry();
    p.assert_exact(&["a", "b"]);
    // If the two targets differ in snapshot progress, each reads its missing rows separately.
    let read = p.status()["counters"]["snapshot_rows"].as_u64().unwrap();
    assert!([unread as u64, unread as u64 / 2].contains(&read), "{read} rows read, {unread} missing in both targets");
}

#[test]
fn masked_column_that_is_renamed_in_the_gap_stays_hidden() {
    let Some(mut p) = Pipeline::mysql() else { return };
    p.tail = "[[table]]\nmatch = \"$db.*\"\ncolumns.v = \"mask(v, 0, 0)\"".to_owned();
    p.go_live();
    p.quarantine(&["a"]);
    p.sql("UPDATE a SET v = 'secret'; ALTER TABLE a RENAME COLUMN v TO w; UPDATE a SET w = 'secret too'");
    p.catch_up(&["b"]);
    p.retry();
    p.logs("RENAME COLUMN");
    p.catch_up(&["b"]);
    let rows = ["up", "log"].map(|prefix| p.query(&format!("SELECT * FROM {prefix}_$db.a")).concat());
    assert!(rows.iter().all(|rows| rows.contains("******") && !rows.contains("secret")), "{rows:?}");
}

fn random_workload_stays_exact(mut p: Pipeline<'_>, seed: u64, delivery: &str) {
    let (source, mut random) = (p.server.endpoint(), fastrand::Rng::with_seed(seed));
    let mut workload = Workload::new(p.database, seed, 2);
    p.sql("DROP DATABASE $db");
    workload.create(&source).unwrap();
    workload.load(&source, 600, &AtomicU64::new(0)).unwrap();
    p.rig.snapshot = "chunk_rows = 10\nrows_per_second = 200".to_owned();
    p.rig.sink = format!("delivery = \"{delivery}\"\nretry_quarantined = \"1s\"\nretry_max_delay = \"1s\"");
    let writers = workload.start(&source, Some(50.0));
    p.start();
    for _ in 0..variants([2, 5]).last().unwrap() {
        let target =
            format!("{}$db.{}", random.choice(["", "up_", "log_"]).unwrap(), random.choice(Workload::TABLES).unwrap());
        let logged = p.log().len();
        p.fault(&target, REJECTED);
        p.until("a quarantine", || p.log().split_off(logged).contains("quarantined"));
        p.clear_faults();
        p.expect("retry $db.*", 0, "");
        // The pause selects a random moment of the retry for the kill.
        std::thread::sleep(Duration::from_millis(random.u64(..400)));
        p.start();
    }
    drop(writers.stop());
    p.assert_exact(&Workload::TABLES);
    p.expect("verify", 0, "");
}

#[test]
fn random_workload_stays_exact_with_quarantines_and_kills() {
    for (seed, delivery) in (1..).zip(variants(["exactly-once", "label", "exactly-once", "label"])) {
        let Some(p) = (if seed <= 2 { Pipeline::mysql() } else { Pipeline::mariadb() }) else { return };
        random_workload_stays_exact(p, seed, delivery);
    }
}
