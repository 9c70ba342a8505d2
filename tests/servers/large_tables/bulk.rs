//! Bulk loads for snapshots and backlogs.

use std::time::Duration;

use millstream_tests::doris::{Fault, Knob, Op, Profile, SimOptions, TxnState};
use millstream_tests::engine::{Engine, Home};
use millstream_tests::proxy::Proxy;
use millstream_tests::server::{self, Flavor, Seaweed, Server, ServerOptions, or_skip};

use super::pipeline::{HOLD_MS, Pipeline, assert_contains, insert, is_long, sample, wait_for_log};
use millstream_tests::object_store::Store;

const BULK_BYTES: u64 = 128 << 10;
/// Enough rows for about 25 bulk loads.
const ROWS: u64 = 3000;
const SWITCH: &str = "switching to bulk loads";
const DELIVERIES: [&str; 2] = ["exactly-once", "label"];

fn pipeline(delivery: &str, rows: u64) -> Option<Pipeline<'static>> {
    pipeline_on(server::lease()?, delivery, rows)
}

fn pipeline_on<'s>(server: &'s Server, delivery: &str, rows: u64) -> Option<Pipeline<'s>> {
    let mut p = Pipeline::on(server, SimOptions::profile(Profile::V4_0), rows)?;
    p.rig.flush = format!("{{ interval = '100ms', bytes = '64KiB', bulk_bytes = '{}KiB' }}", BULK_BYTES >> 10);
    // As with real sizes, the chunks in flight must be smaller than a bulk load.
    p.rig.snapshot = "chunk_rows = 20\nworkers = 1".to_owned();
    p.rig.sink = format!("delivery = '{delivery}'");
    Some(p)
}

/// The delivery modes to test: both with `MILLSTREAM_LONG`, otherwise only `default`.
fn deliveries(default: &str) -> impl Iterator<Item = &'static str> {
    DELIVERIES.into_iter().filter(move |delivery| is_long() || *delivery == default)
}

#[track_caller]
fn assert_mostly_bulk(p: &Pipeline<'_>, db: &str, percent: u64) {
    let sizes = Vec::from_iter(p.sim().table_stats(db, "big").loads.iter().map(|load| load.bytes));
    let bulk: u64 = sizes.iter().filter(|bytes| **bytes >= BULK_BYTES).sum();
    assert!(bulk * 100 > sizes.iter().sum::<u64>() * percent, "{db}: {sizes:?}");
}

/// Starts a snapshot and injects `fault` into its bulk loads. The snapshot is rate-limited until the ordinary loads
/// that precede them are visible.
fn spawn_with_fault(p: &mut Pipeline<'_>, fault: Fault) -> Engine {
    p.rig.tables = vec![format!("{}.small", p.db)];
    p.run();
    p.rig.tables = vec![format!("{}.*", p.db)];
    let unlimited = p.rig.snapshot.clone();
    p.rig.snapshot += "\nrows_per_second = 80";
    let mut engine = p.spawn();
    wait_for_log(&mut engine, SWITCH);
    for db in [&p.up, &p.log].into_iter().take(1 + usize::from(p.rig.appends)) {
        p.rig.wait_for_rows(&mut engine, db, "big", 32);
    }
    let fired = p.sim().knobs_fired();
    p.sim().set(Knob::always(fault).table(".big"));
    p.rig.snapshot = unlimited;
    p.succeeds(&["set", "rows_per_second=0"]);
    engine.wait_until("a bulk load with the fault", || p.sim().knobs_fired() > fired);
    engine
}

const SLOW: Fault = Fault::LoadCost { load_ms: HOLD_MS, tablet_ms: 0, mib_ms: 0 };

fn change_rows(p: &Pipeline<'_>, round: u64) {
    p.sql(&format!(
        "UPDATE big SET n = n + 1 WHERE id % 97 = {round}; DELETE FROM big WHERE id % 89 = {round}; \
         UPDATE big SET id = -id WHERE id % 83 = {round} + 1"
    ));
}

/// Writes transactions that are an hour old. Each one also updates and deletes rows of earlier ones.
///
/// Returns a proxy that slows the stream, because the lag is measured only periodically.
fn write_backlog(p: &mut Pipeline<'_>) -> Proxy {
    p.run();
    let proxy = Proxy::to_port(p.server.port()).unwrap();
    proxy.delay(Duration::from_millis(10));
    p.rig.source_url = p.rig.source_url.replace(&format!(":{}", p.server.port()), &format!(":{}", proxy.port()));
    let transactions = (0..ROWS).step_by(20).map(|id| {
        format!(
            "BEGIN; {}; UPDATE big SET n = n + 1 WHERE id IN (1, {id} - 7); DELETE FROM big WHERE id = {id} - 50; COMMIT",
            insert("big", id..id + 20)
        )
    });
    p.sql(&format!("SET timestamp = UNIX_TIMESTAMP() - 3600; {}", Vec::from_iter(transactions).join("; ")));
    proxy
}

#[test]
fn a_snapshot_arrives_in_bulk_loads() {
    for delivery in deliveries("exactly-once") {
        let Some(p) = pipeline(delivery, ROWS) else { return };
        assert_eq!(p.run(), ROWS);
        assert_mostly_bulk(&p, &p.up, 90);
        assert_mostly_bulk(&p, &p.log, 90);
        p.assert_exact();
    }
}

#[test]
fn shards_share_bulk_loads() {
    for delivery in deliveries("label") {
        let Some(mut p) = pipeline(delivery, ROWS) else { return };
        p.split_into_shards();
        assert_eq!(p.run(), ROWS);
        assert_mostly_bulk(&p, &p.up, 90);
        assert_mostly_bulk(&p, &p.log, 90);
        p.assert_exact();
    }
}

/// Starts MySQL 5.7, where transactions can be backdated. Later versions log the real commit time, regardless of
/// `SET timestamp`.
fn backlog_server() -> Option<Server> {
    or_skip(Server::start(ServerOptions::new().flavor(Flavor::Mysql57)))
}

#[test]
fn a_backlog_arrives_in_bulk_loads_on_mysql_5_7() {
    let Some(server) = backlog_server() else { return };
    for delivery in deliveries("label") {
        let Some(mut p) = pipeline_on(&server, delivery, 0) else { return };
        let _proxy = write_backlog(&mut p);
        let mut engine = p.spawn();
        p.wait_until_equal(&mut engine, "big");
        assert_contains(&engine.stderr(), SWITCH);
        p.finish(engine);
        assert_mostly_bulk(&p, &p.log, 50);
    }
}

#[test]
fn a_slow_bulk_load_pauses_its_snapshot_but_not_other_tables() {
    for delivery in DELIVERIES {
        let Some(mut p) = pipeline(delivery, ROWS) else { return };
        let mut engine = spawn_with_fault(&mut p, SLOW);
        for round in 0..5 {
            change_rows(&p, round);
            p.assert_small_table_flows(&mut engine);
        }
        // A stuck ordinary load would delay the other tables and then log this message. A bulk load must not.
        assert!(!engine.stderr().contains("closing the epoch without"), "{}", engine.stderr());
        let waiting = p.snapshot_rows() - p.sim().row_count(&p.up, "big");
        assert!(waiting << 10 < 12 * BULK_BYTES, "{delivery}: {waiting} rows wait on disk");
        p.release();
        p.wait_until_equal(&mut engine, "big");
        p.finish(engine);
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
        let Some(mut p) = pipeline(delivery, ROWS / 2) else { return };
        if is_merged {
            p.split_into_shards();
        }
        let mut engine = spawn_with_fault(&mut p, fault);
        let visible = [&p.up, &p.log].map(|db| p.sim().row_count(db, "big"));
        p.sql("UPDATE big SET n = 1 WHERE id % 50 = 0; DELETE FROM big WHERE id % 70 = 0");
        p.assert_small_table_flows(&mut engine);
        engine.kill9().unwrap();
        p.release();
        // Targets with different snapshot progress each read their missing rows separately, so add up the counts.
        assert!(p.run() <= visible.iter().map(|rows| ROWS / 2 - rows).sum());
        p.assert_exact();
    }
}

#[test]
fn repeated_kills_during_a_snapshot_and_a_backlog_leave_exact_targets_on_mysql_5_7() {
    let Some(server) = backlog_server() else { return };
    for (delivery, is_backlog) in
        sample(DELIVERIES.into_iter().flat_map(|delivery| [(delivery, true), (delivery, false)]), 1)
    {
        let Some(mut p) = pipeline_on(&server, delivery, if is_backlog { 0 } else { ROWS }) else { return };
        let _proxy = is_backlog.then(|| write_backlog(&mut p));
        p.sim().set(Knob::always(Fault::LoadCost { load_ms: 50, tablet_ms: 0, mib_ms: 0 }).table(&p.log));
        let kills = if is_long() { 8 } else { 2 };
        for round in 1..=kills {
            let mut engine = p.spawn();
            change_rows(&p, round);
            p.rig.wait_for_rows(&mut engine, &p.log, "big", ROWS * round / (kills + 2));
            engine.kill9().unwrap();
            assert!(round > 1 || engine.stderr().contains(SWITCH));
            p.sim().compact();
        }
        p.run();
        p.assert_exact();
    }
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
            let Some(mut p) = pipeline(delivery, ROWS / 2) else { return };
            p.rig.appends = false;
            let mut engine = spawn_with_fault(&mut p, SLOW);
            p.sql(statements);
            change_rows(&p, 1);
            p.release();
            p.wait_until_equal(&mut engine, other);
            p.wait_until_equal(&mut engine, "big");
        }
    }
}

#[test]
fn a_rejected_bulk_load_quarantines_only_its_table_until_a_retry() {
    for delivery in deliveries("exactly-once") {
        let Some(mut p) = pipeline(delivery, ROWS / 2) else { return };
        let mut engine = spawn_with_fault(&mut p, Fault::FilterRows { rows: 1 });
        p.wait_for_status(&mut engine, "quarantined");
        change_rows(&p, 1);
        p.assert_small_table_flows(&mut engine);
        p.sim().clear_knobs();
        p.succeeds(&["retry", &p.big()]);
        p.wait_until_equal(&mut engine, "big");
        p.finish(engine);
    }
}

#[test]
fn a_partial_row_during_bulk_loading_keeps_the_other_columns() {
    for delivery in deliveries("exactly-once") {
        let Some(mut p) = pipeline(delivery, ROWS / 2) else { return };
        p.rig.appends = false;
        let mut engine = spawn_with_fault(&mut p, SLOW);
        p.sql("SET binlog_row_image = MINIMAL; UPDATE big SET n = 9 WHERE id % 10 = 0");
        p.release();
        p.wait_until_equal(&mut engine, "big");
    }
}

#[test]
fn too_many_segments_make_bulk_loads_smaller() {
    let Some(p) = pipeline("exactly-once", 600) else { return };
    p.sim().set(Knob::always(Fault::TabletError { err: -238, above_rows: 110 }));
    p.run();
    assert!(p.sim().knobs_fired() > 0);
    p.assert_exact();
}

/// A load that is saved in the load log cannot be split, so its target is quarantined before the retry.
#[test]
fn a_saved_bulk_load_with_too_many_segments_is_retried_in_smaller_loads() {
    let Some(mut p) = pipeline("label", 600) else { return };
    p.rig.appends = false;
    p.rig.sink += "\nretry_quarantined = '1s'";
    p.sim().set(Knob::always(Fault::TabletError { err: -238, above_rows: 110 }));
    p.wait_until_equal(&mut p.spawn(), "big");
    assert!(p.sim().knobs_fired() > 0);
}

#[test]
fn loads_stay_small_when_bulk_loads_are_disabled_or_unordered() {
    for (delivery, bulk_bytes) in [("exactly-once", "0"), ("at-least-once", "'128KiB'")] {
        let Some(mut p) = pipeline(delivery, 400) else { return };
        p.rig.flush = format!("{{ bytes = '64KiB', bulk_bytes = {bulk_bytes} }}");
        p.rig.appends = false;
        assert!(!p.succeeds(&["run", "--until", "current"]).contains(SWITCH));
        p.assert_exact();
    }
}

#[test]
fn invalid_bulk_sizes_are_rejected() {
    let Some(mut p) = Pipeline::new(0) else { return };
    for size in ["'1KiB'", "'2GiB'", "-1", "'large'", "true"] {
        p.rig.flush = format!("{{ bulk_bytes = {size} }}");
        p.fails(&["check"], "sink.flush.bulk_bytes");
    }
}

/// With `MILLSTREAM_LONG`, the loads exceed 32 MiB and are therefore stored in parts.
#[test]
fn another_machine_sends_the_saved_bulk_loads_after_a_takeover() {
    let (rows, bulk_rows) = if is_long() { (60_000, 30_000) } else { (1000, 100) };
    let Some(mut p) = pipeline("label", rows) else { return };
    if is_long() {
        (p.rig.flush, p.rig.snapshot) = ("{ bulk_bytes = '36MiB' }".to_owned(), "chunk_rows = 1000".to_owned());
    }
    let (store, (key, secret)) = (Store::start(), Seaweed::KEYS);
    let machine = || Home::new().unwrap().env("AWS_ACCESS_KEY_ID", key).env("AWS_SECRET_ACCESS_KEY", secret);
    p.extra = format!("url = 's3://states/large'\nendpoint = 'http://127.0.0.1:{}'\nlease = '3s'\n", store.port);
    p.rig.home = machine();
    p.sim().set(Knob::always(Fault::TabletError { err: -235, above_rows: bulk_rows }));
    let mut engine = p.spawn();
    let rejected = || p.sim().transactions(&p.log).into_iter().find(|txn| txn.reason.contains("-235"));
    engine.wait_until("a rejected bulk load", || rejected().is_some());
    engine.kill9().unwrap();
    let label = rejected().unwrap().label;
    let objects = || store.inside().objects.keys().filter(|path| path.contains(&label)).count();
    assert!(objects() >= if is_long() { 5 } else { 1 });

    p.sim().clear_knobs();
    change_rows(&p, 1);
    p.rig.home = machine();
    let mut engine = p.spawn();
    p.assert_small_table_flows(&mut engine);
    assert!(p.sim().transactions(&p.log).iter().any(|txn| txn.label == label && txn.state == TxnState::Visible));
    engine.wait_until("the removal of the saved load", || objects() == 0);
    p.finish(engine);
}
