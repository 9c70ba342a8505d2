//! Concurrent loads: how many run, the order of their commits, and tables whose loads are slow.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use millstream_tests::doris::{Fault, Knob, Op, Profile, Side, SimOptions, TxnState};
use millstream_tests::engine::Engine;
use millstream_tests::proxy::{Direction, Proxy};
use millstream_tests::rig::Rig;
use millstream_tests::{server, wait};

use super::big_table::{BigTable as _, HOLD_MS, big_table_on, insert};

const ROWS: u64 = 2000;
const HELD: Fault = Fault::LoadCost { load_ms: HOLD_MS, tablet_ms: 0, mib_ms: 0 };

fn pipeline(backends: usize, flush: &str, sink: &str) -> Option<Rig> {
    let options = SimOptions { be_ports: vec![0; backends], ..SimOptions::profile(Profile::V4_0) };
    let mut rig = big_table_on(server::lease()?, options, 0)?;
    (rig.flush, rig.sink) = (format!("{{ interval = '100ms', bytes = '64KiB', {flush} }}"), sink.to_owned());
    rig.source_sql("ALTER TABLE big MODIFY pad MEDIUMTEXT");
    Some(rig)
}

/// Starts the pipeline with all tables live.
fn start(rig: &Rig) -> Engine {
    rig.run_well();
    rig.start()
}

/// The number of transactions of `big` in this state.
fn count(rig: &Rig, db: &str, state: TxnState) -> usize {
    rig.sim().transactions(db).iter().filter(|txn| txn.table == "big" && txn.state == state).count()
}

/// Statements that each insert one row above the size of a load. Smaller rows pass through the encoder pool, and the
/// number of loads then depends on timing.
fn insert_large_rows(count: u64) -> String {
    String::from_iter(
        (0..count).map(|id| format!("INSERT INTO big VALUES ({id}, '2024-01-01', 0, REPEAT(SHA2({id}, 256), 4200));")),
    )
}

/// Writes one transaction that needs many loads, and deletes some of its first rows in the last.
fn write_transaction(rig: &Rig) {
    rig.source_sql(&format!("BEGIN; {} DELETE FROM big WHERE id < 2; COMMIT", insert_large_rows(8)));
}

#[test]
fn a_fresh_burst_fills_the_slots_of_the_cluster_or_of_the_setting() {
    for (setting, slots) in [("", 10), (", concurrency = 3", 3)] {
        let Some(mut rig) = pipeline(5, &format!("bulk_bytes = '128KiB'{setting}"), "") else { return };
        rig.appends = false;
        let mut engine = start(&rig);
        rig.sim().set(Knob::always(HELD).table(".big"));
        rig.source_sql(&insert_large_rows(40));
        engine.wait_until("a load in each slot", || count(&rig, &rig.up, TxnState::Prepare) >= slots);
        engine.logs("switching to bulk loads");
        rig.assert_small_table_flows(&mut engine);
        assert!(count(&rig, &rig.up, TxnState::Prepare) <= slots);
        rig.release();
        rig.finish(engine);
    }
}

/// Holds the first load of a large transaction until the later ones have begun.
fn overlap_label_loads(rig: &Rig) -> Engine {
    let mut engine = start(rig);
    for db in [&rig.up, &rig.log] {
        rig.sim().set(Knob::once(HELD).table(&format!("{db}.big")));
    }
    write_transaction(rig);
    engine.wait_until("overlapping loads", || {
        [&rig.up, &rig.log].iter().any(|db| count(rig, db, TxnState::Prepare) >= 3)
    });
    rig.assert_small_table_flows(&mut engine);
    assert_eq!([&rig.up, &rig.log].map(|db| rig.sim().row_count(db, "big")), [0, 0]);
    engine
}

#[test]
fn label_loads_upload_together_and_none_commits_before_the_first() {
    for (compression, kills) in [("none", true), ("lz4", true), ("gzip", false)] {
        let sink = format!("delivery = 'label'\ncompression = '{compression}'");
        let Some(mut rig) = pipeline(1, "bulk_bytes = 0", &sink) else { return };
        rig.top = "memory = '16MiB'".to_owned();
        let mut engine = overlap_label_loads(&rig);
        if kills {
            engine.kill9().unwrap();
            wait::until("the end of the held loads", || count(&rig, &rig.log, TxnState::Prepare) <= 1);
            assert_eq!(rig.sim().row_count(&rig.log, "big"), 0);
            engine = rig.spawn();
            engine.logs("finishing the loads of the last run");
        }
        rig.release();
        rig.wait_until_equal(&mut engine, "big");
        rig.finish(engine);
    }
}

/// While a table's first checkpoint has uncommitted loads, no other one lists loads of that table.
#[test]
fn bulk_label_loads_upload_before_their_checkpoint_and_none_commits_without_it() {
    for kills in [true, false] {
        let Some(rig) = pipeline(1, "bulk_bytes = '128KiB'", "delivery = 'label'") else { return };
        let mut engine = start(&rig);
        rig.sim().set(Knob::once(HELD).table(&format!("{}.big", rig.log)));
        rig.source_sql(&insert("big", 100..101));
        engine.wait_until("the first load", || count(&rig, &rig.log, TxnState::Prepare) == 1);

        rig.source_sql(&insert_large_rows(20));
        engine.logs("switching to bulk loads");
        engine.wait_until("later loads", || count(&rig, &rig.log, TxnState::Prepare) >= 3);
        rig.assert_small_table_flows(&mut engine);
        assert_eq!(rig.sim().row_count(&rig.log, "big"), 0);

        if kills {
            engine.kill9().unwrap();
            wait::until("the end of the held loads", || count(&rig, &rig.log, TxnState::Prepare) <= 1);
            assert_eq!(rig.sim().row_count(&rig.log, "big"), 0);
            engine = rig.spawn();
        }
        rig.release();
        rig.wait_until_equal(&mut engine, "big");
        rig.finish(engine);
    }
}

/// Sends the loads through a proxy.
fn add_be_proxy(rig: &mut Rig) -> Proxy {
    let proxy = Proxy::start(rig.sim().be_addrs()[0]).unwrap();
    rig.sink += &format!("\nbe = ['http://127.0.0.1:{}']", proxy.port());
    proxy
}

#[test]
fn a_start_aborts_the_held_loads_of_a_machine_that_has_vanished() {
    let Some(mut rig) = pipeline(1, "bulk_bytes = 0", "delivery = 'label'") else { return };
    rig.top = "memory = '16MiB'".to_owned();
    let direct = rig.sink.clone();
    let proxy = add_be_proxy(&mut rig);
    rig.upserts = false;
    let mut engine = start(&rig);
    rig.sim().set(Knob::once(HELD).table(".big"));
    write_transaction(&rig);
    engine.wait_until("overlapping loads", || count(&rig, &rig.log, TxnState::Prepare) >= 5);

    // Once the proxy is stuck with a keepalive of a held load, the BE does not see that connection close.
    let gate = Arc::new(Mutex::new(()));
    let stuck = Arc::new(AtomicUsize::new(0));
    let _closed = gate.lock().unwrap();
    proxy.inspect({
        let gate = Arc::clone(&gate);
        let stuck = Arc::clone(&stuck);
        move |_, direction, _| {
            if direction == Direction::ToServer {
                stuck.fetch_add(1, Ordering::Relaxed);
                drop(gate.lock());
            }
        }
    });
    engine.wait_until("three stuck connections", || stuck.load(Ordering::Relaxed) >= 3);
    engine.kill9().unwrap();
    rig.sim().clear_knobs();

    rig.sink = direct;
    let mut engine = rig.spawn();
    rig.wait_for_rows(&mut engine, &rig.log, "big", 10);

    let log = engine.stderr();
    assert!(log.matches("aborting a transaction that an earlier run left open").count() >= 3, "{log}");
    assert!(!log.contains("already in use"), "{log}");
    assert_eq!(count(&rig, &rig.log, TxnState::Prepare), 0);
    assert_eq!(rig.append_faults(&rig.server.endpoint(), rig.database, "big"), [""; 0]);
}

#[test]
fn uploads_that_share_a_slow_link_are_sent_once_and_are_no_outage() {
    const BYTES_PER_SECOND: f64 = 200_000.0;
    const SOURCE_BYTES: u64 = 16 * 64 * 4200;

    for delivery in ["label", "exactly-once"] {
        let Some(mut rig) = pipeline(1, "bulk_bytes = 0", &format!("delivery = '{delivery}'")) else { return };
        rig.flush = "{ interval = '100ms', bytes = '1MiB' }".to_owned();
        rig.appends = false;
        let proxy = add_be_proxy(&mut rig);
        let link = Mutex::new(Instant::now());
        proxy.inspect(move |_, direction, block| {
            if direction == Direction::ToServer {
                let mut free_at = link.lock().unwrap();
                *free_at = free_at.max(Instant::now()) + Duration::from_secs_f64(block.len() as f64 / BYTES_PER_SECOND);
                let wait = free_at.saturating_duration_since(Instant::now());
                drop(free_at);
                std::thread::sleep(wait);
            }
        });

        let mut engine = start(&rig);
        rig.source_sql(&format!("BEGIN; {} COMMIT", insert_large_rows(16)));
        rig.wait_for_rows(&mut engine, &rig.up, "big", 16);

        let log = engine.stderr();
        assert!(!log.contains("does not take loads") && !log.contains("unavailable"), "{log}");
        assert!(proxy.stats().to_server <= SOURCE_BYTES * 11 / 10, "{:?}", proxy.stats());
        rig.finish(engine);
    }
}

#[test]
fn a_bulk_load_commits_when_the_one_before_it_is_visible() {
    let Some(mut rig) = pipeline(1, "bulk_bytes = '128KiB'", "") else { return };
    rig.appends = false;
    rig.source_sql(&insert("big", 0..ROWS));
    rig.sim().set(Knob::always(Fault::PublishDelay { ms: Some(300) }).table(".big"));
    rig.run_well();

    let mut loads = rig.sim().transactions(&rig.up);
    loads.retain(|load| load.table == "big" && load.committed_ms.is_some());
    let unpublished_at = |time| loads.iter().filter(|load| load.committed_ms <= time && time < load.visible_ms).count();
    let most = loads.iter().map(|load| unpublished_at(load.committed_ms)).max();
    // An ordinary load may come on top.
    assert!(loads.len() >= 8 && most <= Some(2), "{most:?} of {} loads", loads.len());
    rig.assert_both_exact();
}

#[test]
fn early_label_loads_yield_to_a_rejected_one() {
    let Some(mut rig) = pipeline(1, "bulk_bytes = 0", "delivery = 'label'") else { return };
    rig.top = "memory = '16MiB'".to_owned();
    let mut engine = start(&rig);
    rig.sim().set(Knob::always(Fault::TabletError { err: -233, above_rows: 0 }).table(".big"));
    write_transaction(&rig);
    engine.logs("Doris does not take loads of this table");
    engine.wait_until("no open transaction", || count(&rig, &rig.log, TxnState::Prepare) == 0);
    rig.sim().clear_knobs();
    rig.wait_until_equal(&mut engine, "big");
    rig.finish(engine);
}

#[test]
fn rejected_loads_are_logged_once_for_their_table() {
    let Some(mut rig) = pipeline(1, "bulk_bytes = 0", "") else { return };
    rig.top = "memory = '16MiB'".to_owned();
    let mut engine = start(&rig);
    rig.sim().set(Knob::always(Fault::TabletError { err: -233, above_rows: 0 }).table(".big"));
    write_transaction(&rig);
    engine.logs("seconds=3");
    let log = engine.stderr();
    let is_first_reminder =
        |line: &&str| ["does not take loads", &rig.log, "seconds=1"].iter().all(|text| line.contains(text));
    assert_eq!(log.lines().filter(is_first_reminder).count(), 1, "{log}");
    rig.sim().clear_knobs();
    rig.wait_until_equal(&mut engine, "big");
    rig.finish(engine);
}

#[test]
fn the_concurrency_falls_after_an_overload_and_recovers() {
    for (status, delivery) in [(429, "label"), (503, "exactly-once")] {
        let Some(rig) = pipeline(1, "concurrency = 4", &format!("delivery = '{delivery}'")) else { return };
        let mut engine = start(&rig);
        rig.sim().set(Knob::always(Fault::Proxy { status, at: Side::Be, after: false, op: Op::Load }).table(".big"));
        rig.source_sql(&insert("big", 0..1));
        rig.status_when(&engine, |status| status["concurrency"].as_u64().is_some_and(|loads| loads <= 2));
        rig.sim().clear_knobs();
        engine.wait_until("the full concurrency", || {
            rig.source_sql("INSERT INTO small VALUES ()");
            rig.status()["concurrency"] == 4
        });
        rig.finish(engine);
    }
}

/// The loads take too little time to count as stuck.
#[test]
fn a_table_with_slow_loads_delays_no_other_and_still_advances() {
    for delivery in ["exactly-once", "label"] {
        let Some(mut rig) = pipeline(1, "bulk_bytes = 0", &format!("delivery = '{delivery}'")) else { return };
        rig.appends = false;
        let mut engine = start(&rig);
        rig.source_sql(&insert("big", 0..1));
        rig.sim().set(Knob::always(Fault::LoadCost { load_ms: 3000, tablet_ms: 0, mib_ms: 0 }).table(".big"));
        let write = || rig.source_sql("UPDATE big SET n = n + 1; INSERT INTO small VALUES ()");
        let loads = |table| rig.sim().table_stats(&rig.up, table).loads.len();
        engine.wait_until("many more loads of the other table", || {
            write();
            loads("small") > 2 * loads("big") + 5
        });
        rig.source_sql("CREATE TABLE fresh (id INT PRIMARY KEY) SELECT 1 AS id");
        engine.wait_until("a new table", || {
            write();
            rig.row_count(&rig.up, "fresh") == 1
        });
        for command in ["wait", "verify"] {
            let mut command = rig.spawn_command(command);
            engine.wait_until("the end of the command", || {
                write();
                command.try_wait().unwrap().is_some()
            });
            command.finish(Duration::ZERO).expect(0, &[]);
        }
        rig.release();
        rig.finish(engine);
    }
}

#[test]
fn a_table_that_was_added_beside_an_unanswered_load_survives_a_kill() {
    for delivery in ["exactly-once", "label"] {
        let Some(rig) = pipeline(1, "bulk_bytes = 0", &format!("delivery = '{delivery}'")) else { return };
        let mut engine = start(&rig);
        rig.sim().set(Knob::always(HELD).table(".big"));
        rig.source_sql(&insert("big", 0..9));
        rig.source_sql("CREATE TABLE fresh (id INT PRIMARY KEY); INSERT INTO fresh VALUES (1)");
        engine.wait_until("the new table", || rig.row_count(&rig.log, "fresh") == 1);
        assert_eq!(rig.row_count(&rig.log, "big"), 0);
        engine.kill9().unwrap();
        rig.release();
        rig.source_sql("INSERT INTO fresh VALUES (2)");
        rig.run_well();
        rig.assert_exact(&rig.server.endpoint(), rig.database, &["big", "fresh"]);
    }
}

#[test]
fn a_start_resends_the_saved_loads_of_several_tables_at_once() {
    let Some(rig) = pipeline(1, "bulk_bytes = 0", "delivery = 'label'") else { return };
    let mut engine = start(&rig);
    rig.sim().set(Knob::always(Fault::TabletError { err: -233, above_rows: 0 }));
    rig.source_sql(&format!("BEGIN; {}; INSERT INTO small VALUES (); COMMIT", insert("big", 0..1)));
    engine.logs("Doris does not take loads of this table");
    engine.kill9().unwrap();
    rig.sim().clear_knobs();
    rig.sim().set(Knob::always(HELD).table(".big"));
    let mut engine = rig.spawn();
    rig.wait_until_equal(&mut engine, "small");
    assert_eq!(rig.sim().row_count(&rig.log, "big"), 0);
    rig.release();
    rig.finish(engine);
}

#[test]
fn unanswered_loads_of_many_tables_give_up_their_slots() {
    let Some(mut rig) = pipeline(1, "bulk_bytes = 0", "") else { return };
    let each = |sql: &str| String::from_iter((0..100).map(|n| sql.replace("{}", &format!("hung{n}"))));
    rig.appends = false;
    rig.source_sql(&each("CREATE TABLE {} (id INT PRIMARY KEY);"));
    let mut engine = start(&rig);
    rig.sim().set(Knob::always(HELD).table(".hung"));
    rig.source_sql(&format!("BEGIN; {} COMMIT", each("INSERT INTO {} VALUES (1);")));
    rig.assert_small_table_flows(&mut engine);
    assert_eq!(rig.sim().row_count(&rig.up, "hung0"), 0);
    rig.release();
    rig.wait_until_equal(&mut engine, "hung99");
}

#[test]
fn status_names_the_bottleneck_while_the_pipeline_is_behind() {
    let Some(mut rig) = pipeline(1, "bulk_bytes = '128KiB', concurrency = 1", "") else { return };
    rig.source_sql(&insert("big", 0..ROWS));
    rig.snapshot = "chunk_rows = 20\nrows_per_second = 5".to_owned();
    let mut engine = rig.spawn();
    rig.wait_for_status(&mut engine, "limited by your rate limit: raise snapshot.rows_per_second");
    rig.sim().set(Knob::always(Fault::LoadCost { load_ms: 2000, tablet_ms: 0, mib_ms: 0 }));
    rig.succeeds(&["set", "rows_per_second=0"]);
    rig.wait_for_status(&mut engine, "limited by Doris: raise sink.flush.concurrency (now 1)");
    rig.release();
    rig.wait_until_equal(&mut engine, "big");
    rig.status_when(&engine, |status| status["state"] == "running" && status["bottleneck"].is_null());
}

#[test]
fn invalid_concurrencies_are_rejected() {
    for value in ["0", "65", "'auto'"] {
        let Some(rig) = pipeline(1, &format!("concurrency = {value}"), "") else { return };
        rig.fails(&["check"], "sink.flush.concurrency");
    }
}
