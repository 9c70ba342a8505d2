//! Bulk loads for snapshots and backlogs.

use std::time::Duration;

use millstream_test_runner::is_long;
use millstream_tests::doris::{Fault, Knob, Op, Profile, SimOptions, TxnState};
use millstream_tests::engine::{Engine, Home};
use millstream_tests::object_store::Store;
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Flavor, Seaweed, Server};

use super::big_table::{BigTable as _, HOLD_MS, assert_contains, big_table, big_table_on, insert, sample};

const BULK_BYTES: u64 = 128 << 10;
/// Enough rows for about 25 bulk loads.
const ROWS: u64 = 3000;
const SWITCH: &str = "switching to bulk loads";
const DELIVERIES: [&str; 2] = ["exactly-once", "label"];

fn pipeline(delivery: &str, rows: u64) -> Option<Rig> {
    pipeline_on(server::lease()?, delivery, rows)
}

fn pipeline_on(server: &Server, delivery: &str, rows: u64) -> Option<Rig> {
    let mut rig = big_table_on(server, SimOptions::profile(Profile::V4_0), rows)?;
    rig.flush = format!("{{ interval = '100ms', bytes = '64KiB', bulk_bytes = '{}KiB' }}", BULK_BYTES >> 10);
    // As with real sizes, the chunks in flight must be smaller than a bulk load.
    rig.snapshot = "chunk_rows = 20\nworkers = 1".to_owned();
    rig.sink = format!("delivery = '{delivery}'");
    Some(rig)
}

/// The delivery modes to test: both with `MILLSTREAM_LONG`, otherwise only `default`.
fn deliveries(default: &str) -> impl Iterator<Item = &'static str> {
    DELIVERIES.into_iter().filter(move |delivery| is_long() || *delivery == default)
}

/// The sizes of the loads of `big`, without those of the last `rounds` of its four slots. Those are fitted to the end.
fn load_sizes(rig: &Rig, db: &str, rounds: usize) -> Vec<u64> {
    let mut sizes = Vec::from_iter(rig.sim().table_stats(db, "big").loads.iter().map(|load| load.bytes));
    sizes.truncate(sizes.len().saturating_sub(4 * rounds));
    sizes
}

/// Loads start small. Once they have grown, 90 % of the bytes must be in full ones. The source's estimate of the end may
/// be one round too early.
#[track_caller]
fn assert_loads_grow_to_full_size(rig: &Rig, db: &str) {
    let sizes = load_sizes(rig, db, 2);
    let first = (0..sizes.len()).find(|n| sizes[..*n].iter().sum::<u64>() >= 7 * BULK_BYTES).unwrap();
    let full: u64 = sizes[first..].iter().filter(|bytes| **bytes >= BULK_BYTES).sum();
    assert!(full * 100 > sizes[first..].iter().sum::<u64>() * 90 && full >= 4 * BULK_BYTES, "{db}: {sizes:?}");
}

#[track_caller]
fn assert_half_is_bulk(rig: &Rig, db: &str) {
    let sizes = load_sizes(rig, db, 1);
    let bulk: u64 = sizes.iter().filter(|bytes| **bytes >= BULK_BYTES).sum();
    assert!(bulk * 2 > sizes.iter().sum::<u64>(), "{db}: {sizes:?}");
}

/// Starts a snapshot and injects `fault` into its bulk loads. The snapshot is rate-limited until the ordinary loads
/// that precede them are visible.
fn spawn_with_fault(rig: &mut Rig, fault: Fault) -> Engine {
    rig.tables = vec![format!("{}.small", rig.database)];
    rig.run_counting_rows();
    rig.tables = vec![format!("{}.*", rig.database)];
    let unlimited = rig.snapshot.clone();
    rig.snapshot += "\nrows_per_second = 80";
    let mut engine = rig.spawn();
    engine.logs(SWITCH);
    for db in [&rig.up, &rig.log].into_iter().take(1 + usize::from(rig.appends)) {
        rig.wait_for_rows(&mut engine, db, "big", 16);
    }
    let fired = rig.sim().knobs_fired();
    rig.sim().set(Knob::always(fault).table(".big"));
    rig.snapshot = unlimited;
    rig.succeeds(&["set", "rows_per_second=0"]);
    engine.wait_until("a bulk load with the fault", || rig.sim().knobs_fired() > fired);
    engine
}

const SLOW: Fault = Fault::LoadCost { load_ms: HOLD_MS, tablet_ms: 0, mib_ms: 0 };

fn change_rows(rig: &Rig, round: u64) {
    rig.source_sql(&format!(
        "UPDATE big SET n = n + 1 WHERE id % 97 = {round}; DELETE FROM big WHERE id % 89 = {round}; \
         UPDATE big SET id = -id WHERE id % 83 = {round} + 1"
    ));
}

/// Makes transactions an hour old. This needs MariaDB or MySQL 5.7: later versions log the real commit time.
const OLD: &str = "SET timestamp = UNIX_TIMESTAMP() - 3600";

/// Finishes the snapshots, and slows the stream, because the lag is measured only periodically.
fn slow_source(rig: &mut Rig) -> Proxy {
    rig.run_counting_rows();
    let proxy = Proxy::to_port(rig.server.port()).unwrap();
    proxy.delay(Duration::from_millis(10));
    rig.source_url = rig.source_url.replace(&format!(":{}", rig.server.port()), &format!(":{}", proxy.port()));
    proxy
}

/// Writes old transactions. Each one also updates and deletes rows of earlier ones.
fn write_backlog(rig: &mut Rig) -> Proxy {
    let proxy = slow_source(rig);
    let transactions = (0..ROWS).step_by(20).map(|id| {
        format!(
            "BEGIN; {}; UPDATE big SET n = n + 1 WHERE id IN (1, {id} - 7); DELETE FROM big WHERE id = {id} - 50; COMMIT",
            insert("big", id..id + 20)
        )
    });
    rig.source_sql(&format!("{OLD}; {}", Vec::from_iter(transactions).join("; ")));
    proxy
}

#[test]
fn a_snapshot_arrives_in_bulk_loads() {
    for delivery in deliveries("exactly-once") {
        let Some(rig) = pipeline(delivery, ROWS) else { return };
        assert_eq!(rig.run_counting_rows(), ROWS);
        assert_loads_grow_to_full_size(&rig, &rig.up);
        assert_loads_grow_to_full_size(&rig, &rig.log);
        rig.assert_both_exact();
    }
}

/// Makes `big` a table that is read with a full table scan, into a history.
fn without_key(rig: &mut Rig) {
    rig.source_sql("ALTER TABLE big DROP PRIMARY KEY; GRANT LOCK TABLES ON $db.* TO repl");
    rig.upserts = false;
}

#[track_caller]
fn assert_keyless_history_is_exact(rig: &Rig) {
    assert_eq!(rig.bag_faults(&rig.server.endpoint(), &rig.log, (rig.database, "big")), [""; 0]);
}

#[test]
fn a_full_table_scan_arrives_in_bulk_loads() {
    for delivery in DELIVERIES {
        let Some(mut rig) = pipeline(delivery, ROWS) else { return };
        without_key(&mut rig);
        assert_eq!(rig.run_counting_rows(), ROWS);
        assert_loads_grow_to_full_size(&rig, &rig.log);
        assert_keyless_history_is_exact(&rig);
    }
}

#[test]
fn a_scan_with_slow_bulk_loads_delays_no_other_table_and_survives_changes_and_a_kill() {
    for (delivery, kills) in [("exactly-once", false), ("label", true)] {
        let Some(mut rig) = pipeline(delivery, ROWS) else { return };
        without_key(&mut rig);
        rig.snapshot += "\nrows_per_second = 80";
        let mut engine = rig.spawn();
        engine.logs(SWITCH);
        rig.wait_for_rows(&mut engine, &rig.log, "big", 16);

        rig.sim().set(Knob::always(SLOW).table(".big"));
        change_rows(&rig, 1);
        rig.succeeds(&["set", "rows_per_second=0"]);
        let uploads = || {
            let all = rig.sim().transactions(&rig.log);
            all.iter().filter(|txn| txn.table == "big" && txn.state == TxnState::Prepare).count()
        };
        engine.wait_until("concurrent loads", || uploads() >= if kills { 1 } else { 4 });
        change_rows(&rig, 2);
        rig.source_sql("INSERT INTO small VALUES ()");
        rig.wait_for_rows(&mut engine, &rig.log, "small", 1);

        rig.snapshot.clear();
        if kills {
            engine.kill9().unwrap();
            rig.release();
        } else {
            rig.release();
            rig.succeeds(&["wait"]);
            engine.stop();
        }
        assert_eq!(rig.run_counting_rows() > 0, kills);
        assert_keyless_history_is_exact(&rig);
    }
}

/// Makes `big` a table without a key that gets a mirror. Every tenth row has a second copy.
fn as_mirror(rig: &mut Rig) {
    rig.source_sql(
        "ALTER TABLE big DROP PRIMARY KEY; INSERT INTO big SELECT * FROM big WHERE id % 10 = 0; \
         GRANT LOCK TABLES ON $db.* TO repl",
    );
    rig.appends = false;
}

#[track_caller]
fn assert_mirror_is_equal(rig: &Rig) {
    assert_eq!(rig.mirror_differences(&rig.server.endpoint(), rig.database, "big"), [""; 0]);
}

#[test]
fn the_scan_of_a_mirror_arrives_in_bulk_loads() {
    for delivery in DELIVERIES {
        let Some(mut rig) = pipeline(delivery, ROWS) else { return };
        as_mirror(&mut rig);
        assert_eq!(rig.run_counting_rows(), ROWS + ROWS / 10);
        assert_loads_grow_to_full_size(&rig, &rig.up);
        assert_mirror_is_equal(&rig);

        rig.source_sql("DELETE FROM big WHERE id = 10 LIMIT 1; DELETE FROM big WHERE id = 2990 LIMIT 1");
        assert_eq!(rig.run_counting_rows(), 0);
        assert_mirror_is_equal(&rig);
    }
}

#[test]
fn a_mirror_with_slow_bulk_loads_delays_no_other_table_and_survives_deletes_and_a_kill() {
    for kills in [false, true] {
        let Some(mut rig) = pipeline("exactly-once", ROWS) else { return };
        as_mirror(&mut rig);
        rig.snapshot += "\nrows_per_second = 80";
        let mut engine = rig.spawn();
        engine.logs(SWITCH);
        rig.wait_for_rows(&mut engine, &rig.up, "big", 16);

        // The deletes remove rows that are visible, rows in the slow loads, and rows that are not read yet.
        let fired = rig.sim().knobs_fired();
        rig.sim().set(Knob::always(SLOW).table(".big"));
        change_rows(&rig, 1);
        rig.succeeds(&["set", "rows_per_second=0"]);
        engine.wait_until("a slow load", || rig.sim().knobs_fired() > fired);
        change_rows(&rig, 2);
        rig.source_sql("DELETE FROM big WHERE id = 10 LIMIT 1; DELETE FROM big WHERE id = 2990 LIMIT 1");
        rig.assert_small_table_flows(&mut engine);

        rig.snapshot = "chunk_rows = 20".to_owned();
        if kills {
            engine.kill9().unwrap();
            rig.release();
        } else {
            rig.release();
            rig.succeeds(&["wait"]);
            engine.stop();
        }
        assert_eq!(rig.run_counting_rows() > 0, kills);
        assert_half_is_bulk(&rig, &rig.up);
        assert_mirror_is_equal(&rig);
    }
}

#[test]
fn a_scan_whose_deletes_wait_for_its_last_bulk_load_ends() {
    let Some(mut rig) = pipeline("exactly-once", ROWS) else { return };
    rig.source_sql("ALTER TABLE big ENGINE = MyISAM; GRANT LOCK TABLES ON $db.* TO repl");
    rig.configure("allow_read_lock = true");
    rig.snapshot += "\nrows_per_second = 80";
    let mut engine = rig.spawn();
    engine.logs(SWITCH);
    change_rows(&rig, 1);
    rig.source_sql("INSERT INTO small VALUES ()");
    rig.wait_for_rows(&mut engine, &rig.up, "small", 1);

    rig.succeeds(&["set", "rows_per_second=0"]);
    rig.succeeds(&["wait", "--timeout", "50s"]);
    assert_half_is_bulk(&rig, &rig.up);
    rig.finish(engine);
}

#[test]
fn shards_share_bulk_loads() {
    for delivery in deliveries("label") {
        let Some(mut rig) = pipeline(delivery, ROWS) else { return };
        rig.split_into_shards();
        // The end is estimated from the sizes of the tables, and the first one still has the space of all rows.
        rig.source_sql("OPTIMIZE TABLE big, big1, big2");
        assert_eq!(rig.run_counting_rows(), ROWS);
        assert_loads_grow_to_full_size(&rig, &rig.up);
        assert_loads_grow_to_full_size(&rig, &rig.log);
        rig.assert_both_exact();
    }
}

fn a_backlog_arrives_in_bulk_loads(flavor: Flavor) {
    let Some(server) = server::lease_of(flavor) else { return };
    for delivery in deliveries("label") {
        let Some(mut rig) = pipeline_on(server, delivery, 0) else { return };
        let _proxy = write_backlog(&mut rig);
        let mut engine = rig.spawn();
        rig.wait_until_equal(&mut engine, "big");
        assert_contains(&engine.stderr(), SWITCH);
        rig.finish(engine);
        assert_half_is_bulk(&rig, &rig.log);
    }
}

#[test]
fn a_backlog_arrives_in_bulk_loads_on_mariadb_10_11() {
    a_backlog_arrives_in_bulk_loads(Flavor::Mariadb1011);
}

#[test]
fn a_backlog_arrives_in_bulk_loads_on_mysql_5_7() {
    a_backlog_arrives_in_bulk_loads(Flavor::Mysql57);
}

#[test]
fn a_backlog_shows_its_advice_and_its_progress() {
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    let Some(mut rig) = pipeline_on(server, "exactly-once", 0) else { return };
    rig.appends = false;
    rig.flush = "{ interval = '100ms', concurrency = 2 }".to_owned();
    let tables = ["t0", "t1", "t2", "t3", "t4", "t5"];
    rig.source_sql(&tables.map(|table| format!("CREATE TABLE {table} LIKE big;")).concat());
    rig.run_counting_rows();

    let inserts = tables.map(|table| insert(table, 0..100) + ";").concat();
    rig.source_sql(&format!("{OLD}; BEGIN; {inserts} {}; COMMIT", insert("big", 0..300)));
    rig.sim().set(Knob::always(SLOW).table(".big"));
    rig.sim().set(Knob::always(Fault::LoadCost { load_ms: 900, tablet_ms: 0, mib_ms: 0 }).table(".t"));
    let mut engine = rig.spawn();
    rig.status_when(&engine, |status| {
        status["bottleneck"]["advice"].as_str().is_some_and(|advice| advice.contains("concurrency (now 2)"))
    });

    // Once only the held load is left, `status` reports its table as delayed instead of giving advice.
    let one_load = 300 << 10..400 << 10;
    rig.status_when(&engine, |status| {
        status["backlog"]["unread_bytes"] == 0
            && status["backlog"]["unsent_bytes"].as_u64().is_some_and(|bytes| one_load.contains(&bytes))
    });
    assert_contains(&rig.status_text(), "backlog 0 B of binlog to read, 3");

    rig.release();
    rig.wait_until_equal(&mut engine, "big");
    rig.status_when(&engine, |status| status["backlog"].is_null());
}

#[test]
fn tables_that_share_a_backlog_get_bulk_loads_and_survive_a_kill() {
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    for delivery in deliveries("exactly-once") {
        let Some(mut rig) = pipeline_on(server, delivery, 0) else { return };
        // No table has the 1 MiB that would give it bulk loads alone.
        rig.flush = "{ interval = '1s', bytes = '64KiB', bulk_bytes = '4MiB' }".to_owned();
        let tables = ["t0", "t1", "t2", "t3", "t4", "t5"];
        rig.source_sql(&tables.map(|table| format!("CREATE TABLE {table} LIKE big;")).concat());
        let _proxy = slow_source(&mut rig);
        let round = |id| tables.map(|table| insert(table, id..id + 100) + ";").concat();
        rig.source_sql(&format!("{OLD}; {}", String::from_iter((0..700).step_by(100).map(round))));
        rig.spawn().logs("switching to bulk loads for the backlog");
        let mut engine = rig.spawn();
        for table in tables {
            rig.wait_until_equal(&mut engine, table);
            rig.wait_for_rows(&mut engine, &rig.log, table, 700);
        }
        rig.finish(engine);
        assert_eq!(tables.map(|table| rig.sim().row_count(&rig.log, table)), [700; 6]);
    }
}

#[test]
fn a_slow_bulk_load_pauses_its_snapshot_but_not_other_tables() {
    for delivery in DELIVERIES {
        let Some(mut rig) = pipeline(delivery, ROWS) else { return };
        let mut engine = spawn_with_fault(&mut rig, SLOW);
        for round in 0..5 {
            change_rows(&rig, round);
            rig.assert_small_table_flows(&mut engine);
        }
        // A stuck ordinary load would delay the other tables and then log this message. A bulk load must not.
        assert!(!engine.stderr().contains("committing without"), "{}", engine.stderr());
        let waiting = rig.snapshot_rows() - rig.sim().row_count(&rig.up, "big");
        assert!(waiting << 10 < 12 * BULK_BYTES, "{delivery}: {waiting} rows wait on disk");
        rig.release();
        rig.wait_until_equal(&mut engine, "big");
        rig.finish(engine);
    }
}

#[test]
fn a_kill_with_bulk_loads_in_flight_rereads_no_visible_row() {
    let unanswered = |op| Fault::SlowReply { op, ms: HOLD_MS };
    let cases = [
        ("exactly-once", unanswered(Op::Commit), false),
        ("label", unanswered(Op::Load), true),
        ("exactly-once", unanswered(Op::Commit), true),
        ("exactly-once", unanswered(Op::Load), false),
        ("exactly-once", SLOW, true),
        ("label", SLOW, false),
    ];
    for (delivery, fault, is_merged) in sample(cases, 2) {
        let Some(mut rig) = pipeline(delivery, ROWS / 2) else { return };
        if is_merged {
            rig.split_into_shards();
        }
        let mut engine = spawn_with_fault(&mut rig, fault);
        let visible = [&rig.up, &rig.log].map(|db| rig.sim().row_count(db, "big"));
        rig.source_sql("UPDATE big SET n = 1 WHERE id % 50 = 0; DELETE FROM big WHERE id % 70 = 0");
        rig.assert_small_table_flows(&mut engine);
        engine.kill9().unwrap();
        rig.release();
        // Targets with different snapshot progress each read their missing rows separately, so add up the counts.
        assert!(rig.run_counting_rows() <= visible.iter().map(|rows| ROWS / 2 - rows).sum());
        rig.assert_both_exact();
    }
}

fn repeated_kills_during_a_snapshot_and_a_backlog_leave_exact_targets(flavor: Flavor) {
    let Some(server) = server::lease_of(flavor) else { return };
    for (delivery, is_backlog) in
        sample(DELIVERIES.into_iter().flat_map(|delivery| [(delivery, true), (delivery, false)]), 1)
    {
        let Some(mut rig) = pipeline_on(server, delivery, if is_backlog { 0 } else { ROWS }) else { return };
        let _proxy = is_backlog.then(|| write_backlog(&mut rig));
        rig.sim().set(Knob::always(Fault::LoadCost { load_ms: 50, tablet_ms: 0, mib_ms: 0 }).table(&rig.log));
        let kills = if is_long() { 8 } else { 2 };
        for round in 1..=kills {
            let mut engine = rig.spawn();
            change_rows(&rig, round);
            rig.wait_for_rows(&mut engine, &rig.log, "big", ROWS * round / (kills + 2));
            engine.kill9().unwrap();
            assert!(round > 1 || engine.stderr().contains(SWITCH));
            rig.sim().compact();
        }
        rig.run_counting_rows();
        rig.assert_both_exact();
    }
}

#[test]
fn repeated_kills_during_a_snapshot_and_a_backlog_leave_exact_targets_on_mariadb_10_11() {
    repeated_kills_during_a_snapshot_and_a_backlog_leave_exact_targets(Flavor::Mariadb1011);
}

#[test]
fn repeated_kills_during_a_snapshot_and_a_backlog_leave_exact_targets_on_mysql_5_7() {
    repeated_kills_during_a_snapshot_and_a_backlog_leave_exact_targets(Flavor::Mysql57);
}

#[test]
fn ddl_statements_complete_during_bulk_loading() {
    let cases = [
        ("ALTER TABLE big ADD extra INT DEFAULT 7; CREATE TABLE fresh (id INT PRIMARY KEY) SELECT 1 AS id", "fresh"),
        ("TRUNCATE big; INSERT INTO big VALUES (5, '2024-01-01', 1, '')", "small"),
        ("RENAME TABLE big TO renamed; CREATE TABLE big LIKE renamed", "renamed"),
    ];
    for ((statements, other), default) in sample(cases, 2).zip(DELIVERIES.into_iter().cycle()) {
        for delivery in deliveries(default) {
            let Some(mut rig) = pipeline(delivery, ROWS / 2) else { return };
            rig.appends = false;
            let mut engine = spawn_with_fault(&mut rig, SLOW);
            rig.source_sql(statements);
            change_rows(&rig, 1);
            rig.release();
            rig.wait_until_equal(&mut engine, other);
            rig.wait_until_equal(&mut engine, "big");
        }
    }
}

#[test]
fn a_rejected_bulk_load_quarantines_only_its_table_until_a_retry() {
    for delivery in deliveries("exactly-once") {
        let Some(mut rig) = pipeline(delivery, ROWS / 2) else { return };
        let mut engine = spawn_with_fault(&mut rig, Fault::FilterRows { rows: 1 });
        rig.wait_for_status(&mut engine, "quarantined");
        change_rows(&rig, 1);
        rig.assert_small_table_flows(&mut engine);
        rig.sim().clear_knobs();
        rig.succeeds(&["retry", &rig.big()]);
        rig.wait_until_equal(&mut engine, "big");
        rig.finish(engine);
    }
}

#[test(quick)]
fn a_partial_row_during_bulk_loading_keeps_the_other_columns() {
    for delivery in deliveries("exactly-once") {
        let Some(mut rig) = pipeline(delivery, ROWS / 2) else { return };
        rig.appends = false;
        let mut engine = spawn_with_fault(&mut rig, SLOW);
        rig.source_sql("SET binlog_row_image = MINIMAL; UPDATE big SET n = 9 WHERE id % 10 = 0");
        rig.release();
        rig.wait_until_equal(&mut engine, "big");
    }
}

#[test]
fn too_many_segments_make_bulk_loads_smaller() {
    let Some(rig) = pipeline("exactly-once", ROWS) else { return };
    rig.sim().set(Knob::always(Fault::TabletError { err: -238, above_rows: 110 }));
    rig.run_counting_rows();
    assert!(rig.sim().knobs_fired() > 0);
    rig.assert_both_exact();
}

/// A load that is saved in the load log cannot be split, so its target is quarantined before the retry.
#[test]
fn a_saved_bulk_load_with_too_many_segments_is_retried_in_smaller_loads() {
    let Some(mut rig) = pipeline("label", ROWS) else { return };
    rig.appends = false;
    rig.sink += "\nretry_quarantined = '1s'";
    rig.sim().set(Knob::always(Fault::TabletError { err: -238, above_rows: 110 }));
    rig.wait_until_equal(&mut rig.spawn(), "big");
    assert!(rig.sim().knobs_fired() > 0);
}

#[test]
fn loads_stay_small_when_bulk_loads_are_disabled_or_unordered() {
    for (delivery, bulk_bytes) in [("exactly-once", "0"), ("at-least-once", "'128KiB'")] {
        let Some(mut rig) = pipeline(delivery, 400) else { return };
        rig.flush = format!("{{ bytes = '64KiB', bulk_bytes = {bulk_bytes} }}");
        rig.appends = false;
        assert!(!rig.succeeds(&["run", "--until", "current"]).text().contains(SWITCH));
        rig.assert_both_exact();
    }
}

#[test]
fn invalid_bulk_sizes_are_rejected() {
    let Some(mut rig) = big_table(0) else { return };
    for size in ["'1KiB'", "'2GiB'", "-1", "'large'", "true"] {
        rig.flush = format!("{{ bulk_bytes = {size} }}");
        rig.fails(&["check"], "sink.flush.bulk_bytes");
    }
}

/// With `MILLSTREAM_LONG`, the loads exceed 32 MiB and are therefore stored in parts.
#[test]
fn another_machine_sends_the_saved_bulk_loads_after_a_takeover() {
    let (rows, bulk_rows) = if is_long() { (260_000, 32_000) } else { (ROWS, 100) };
    let Some(mut rig) = pipeline("label", rows) else { return };
    if is_long() {
        (rig.flush, rig.snapshot) = ("{ bulk_bytes = '36MiB' }".to_owned(), "chunk_rows = 1000".to_owned());
    }
    let (store, (key, secret)) = (Store::start(), Seaweed::KEYS);
    let machine = || Home::new().unwrap().env("AWS_ACCESS_KEY_ID", key).env("AWS_SECRET_ACCESS_KEY", secret);
    rig.tail = format!("url = 's3://states/large'\nendpoint = 'http://127.0.0.1:{}'\nlease = '3s'\n", store.port);
    rig.home = machine();
    // Only loads that have grown are rejected. The snapshot must continue until those of the history have.
    let fault = Fault::TabletError { err: -235, above_rows: bulk_rows };
    rig.sim().set(Knob::always(fault).table(&format!("{}.big", rig.log)));
    let mut engine = rig.spawn();
    let rejected = || rig.sim().transactions(&rig.log).into_iter().find(|txn| txn.reason.contains("-235"));
    engine.wait_until("a rejected bulk load", || rejected().is_some());
    engine.kill9().unwrap();
    let label = rejected().unwrap().label;
    let objects = || store.inside().objects.keys().filter(|path| path.contains(&label)).count();
    assert!(objects() >= if is_long() { 5 } else { 1 });

    rig.sim().clear_knobs();
    change_rows(&rig, 1);
    rig.home = machine();
    let mut engine = rig.spawn();
    rig.assert_small_table_flows(&mut engine);
    assert!(rig.sim().transactions(&rig.log).iter().any(|txn| txn.label == label && txn.state == TxnState::Visible));
    engine.wait_until("the removal of the saved load", || objects() == 0);
    rig.finish(engine);
}

#[test]
#[cfg(target_os = "linux")]
fn loads_stay_small_if_the_state_is_on_tmpfs() {
    let Some(mut rig) = big_table(3000) else { return };
    let state = tempfile::tempdir_in("/dev/shm").unwrap();
    rig.source_sql("ALTER TABLE big ADD filler TEXT; UPDATE big SET filler = REPEAT('x', 200)");
    (rig.top, rig.flush) = ("memory = '16MiB'".to_owned(), "{ bytes = '64KiB', bulk_bytes = '1MiB' }".to_owned());
    rig.edits.push(("dir = \"state\"".to_owned(), format!("dir = {:?}", state.path())));
    let log = rig.run_well().stderr;
    assert!(log.contains("is on tmpfs") && !log.contains("switching to bulk loads"), "{log}");
}
