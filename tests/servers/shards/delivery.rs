//! Loads that the shards of a merged table share.

use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};

use millstream_test_runner::is_long;
use millstream_tests::doris::{Fault, Knob};
use millstream_tests::http::request;
use millstream_tests::rig::{Rig, assert_says};

use super::merged_table::{COLUMNS, MergedTable as _, kill, sharded};

/// Calls `work` while random transactions change rows and move them between shards.
fn under_writes(rig: &Rig, shards: usize, work: impl FnOnce()) {
    let (done, mut session) = (AtomicBool::new(false), rig.server.session().unwrap());
    session.sql(&format!("USE {}", rig.database)).unwrap();
    // At each engine startup, the simulator scans the append table once per shard. With many shards, write more slowly
    // so that these scans keep up.
    let pause = if shards > 100 { 0.04 } else { 0.004 };

    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut rng = fastrand::Rng::with_seed(7);
            while !done.load(Ordering::SeqCst) {
                let (a, b, id, v) = (rng.usize(..shards), rng.usize(..shards), rng.u8(1..6), rng.u16(..));
                let change = match rng.u8(..3) {
                    0 => format!("REPLACE INTO t_{a} VALUES ({id}, {v}, 'r')"),
                    1 => format!("UPDATE t_{a} SET v = {v}; UPDATE t_{b} SET v = {v} WHERE id = {id}"),
                    _ => format!("INSERT IGNORE INTO t_{b} SELECT * FROM t_{a} WHERE id = {id}; DELETE FROM t_{a} WHERE id = {id}"),
                };
                session.sql(&format!("BEGIN; {change}; COMMIT; DO SLEEP({pause})")).unwrap();
            }
        });
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        done.store(true, Ordering::SeqCst);
        result.unwrap();
    });
}

/// Kills the engine `times` times, each time after some loads. Doris forgets its labels every other time.
fn kills(rig: &Rig, times: usize) {
    for round in 0..times {
        let (mut engine, before) = (rig.start(), rig.loads(&rig.up));
        engine.wait_until("load", || rig.loads(&rig.up) > before + round % 3);
        kill(engine);
        if round % 2 == 1 {
            rig.sim().purge();
        }
    }
}

#[test]
fn shards_with_the_same_ids_are_exact_through_kills_and_share_one_load() {
    let (shards, times) = if is_long() { (1000, 20) } else { (40, 4) };
    let Some(mut rig) = sharded("many", shards) else { return };
    assert_says(
        &rig.succeeds(&["check"]).stdout,
        &["shards, many.t_0 to", "-> up_many.t (upsert, merged, will be created)"],
    );
    under_writes(&rig, shards, || kills(&rig, times));
    rig.ends_exact();

    rig.source_sql(&format!(
        "BEGIN; {} COMMIT",
        (0..shards).map(|n| format!("REPLACE INTO t_{n} VALUES (9, 9, 'x');")).collect::<String>()
    ));
    let before = [&rig.up, &rig.log].map(|database| rig.loads(database));
    rig.run_to_end();
    assert_eq!([&rig.up, &rig.log].map(|database| rig.loads(database)), before.map(|loads| loads + 1));
    rig.ends_exact();

    let at = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    rig.top = format!("http.listen = \"{at}\"");
    let mut engine = rig.start();
    engine.logs("status page");
    let status = rig.status_text();
    let live = if is_long() { "shards: 1,000 live" } else { "shards: 40 live" };
    assert!(!status.contains("many.t_") && status.contains(live), "{status}");
    rig.source_sql("UPDATE t_0 SET v = 10 WHERE id = 9; UPDATE t_1 SET v = 10 WHERE id = 9");
    engine.wait_until("metric", || {
        let metrics = request(at, "GET /metrics").1;
        assert!(!metrics.contains("many.t_"), "{metrics}");
        metrics.contains(r#"millstream_table_changes_total{pipeline="rig",table="up_many.t"} 2"#)
    });

    let verified = rig.succeeds(&["verify", "up_many.t"]).stdout;
    assert!(verified.lines().count() < 4 && verified.contains("equal in"), "{verified}");
    rig.stop_when_exact(engine);
}

#[test]
fn every_kind_of_delivery_merges_shards() {
    for (database, sink, sections) in [
        ("labelled", "delivery = \"label\"\nformat = \"json\"", ""),
        ("atomically", "", "[[database]]\nname = \"up_atomically\"\natomic = true"),
    ] {
        let Some(mut rig) = sharded(database, 4) else { return };
        (rig.sink, rig.tail) = (sink.to_owned(), sections.to_owned());
        rig.run_to_end();
        under_writes(&rig, 4, || {
            for _ in 0..2 {
                let engine = rig.start();
                rig.home.wait_for_counter(&engine, "loads", 3);
                kill(engine);
            }
        });
        rig.ends_exact();
        rig.source_sql("TRUNCATE t_1; INSERT INTO t_1 VALUES (5, 5, 'n')");
        rig.ends_verified();
    }
}

#[test]
fn partial_huge_and_awkward_rows_stay_in_their_shard() {
    for (database, format) in [("parts_auto", "auto"), ("parts_json", "json")] {
        let Some(mut rig) = sharded(database, 3) else { return };
        (rig.sink, rig.shard) = (format!("format = \"{format}\""), "ü'{table}".to_owned());
        rig.each(3, |n| format!("ALTER TABLE t_{n} ADD big LONGTEXT"));
        rig.run_to_end();
        rig.source_sql(r"INSERT INTO t_0 VALUES (3, 0, CHAR(1), REPEAT('x', 5000000)); INSERT INTO t_1 VALUES (3, 0, '\\N', ''); UPDATE t_2 SET v = 7");
        rig.ends_exact();
        let Some(mut rig) = sharded(&format!("{database}_minimal"), 3) else { return };
        (rig.sink, rig.appends) = (format!("format = \"{format}\""), false);
        rig.run_to_end();
        rig.source_sql(
            "SET binlog_row_image = MINIMAL; UPDATE t_0 SET v = 50; UPDATE t_1 SET w = 'p'; UPDATE t_2 SET v = 51 WHERE id = 1; \
             UPDATE t_2 SET w = 'q'; DELETE FROM t_1 WHERE id = 2; SET binlog_row_image = FULL",
        );
        rig.ends_verified();
    }
}

#[test]
fn a_merged_table_that_takes_no_loads_delays_no_other_table_and_loses_nothing() {
    let Some(rig) = sharded("stuck", 5) else { return };
    rig.source_sql(&format!("CREATE TABLE other {COLUMNS}"));
    rig.run_to_end();
    for (round, kills) in [(1, false), (2, true)] {
        let mut engine = rig.start();
        rig.sim().set(Knob::always(Fault::TabletError { err: -235, above_rows: 0 }).table("log_stuck.t"));
        rig.source_sql(&format!(
            "UPDATE t_0 SET v = v + 1; UPDATE t_1 SET v = v + 1; INSERT INTO other VALUES ({round}1, 0, '')"
        ));
        engine.logs("committing without this table");
        // These shards have no rows in the load that is stuck.
        rig.source_sql(&format!(
            "UPDATE t_3 SET v = v + 1; UPDATE t_1 SET v = v + 1; INSERT INTO other VALUES ({round}2, 0, '')"
        ));
        rig.wait_for_rows(&mut engine, &rig.log, "other", round * 2);
        if kills {
            kill(engine);
            rig.sim().clear_knobs();
        } else {
            rig.sim().clear_knobs();
            engine.wait_until("history", || rig.history_faults().is_empty());
            rig.stop_when_exact(engine);
        }
        rig.ends_exact();
    }
}

#[test(quick)]
fn filters_masks_and_partitions_apply_to_every_shard() {
    let Some(mut rig) = sharded("shaped", 3) else { return };
    rig.each(3, |n| format!("ALTER TABLE t_{n} ADD day DATE NOT NULL DEFAULT '2026-01-01'"));
    rig.tail = "[[table]]\nregex = 'shaped\\.t_\\d'\nfilter = \"v < 100\"\ncolumns.w = \"upper(w)\"\n\
                    partition = { by = \"day\", every = \"month\" }"
        .to_owned();
    rig.run_to_end();
    rig.source_sql("UPDATE t_0 SET day = '2026-05-05' WHERE id = 1; UPDATE t_1 SET v = 100 WHERE id = 1; DELETE FROM t_2 WHERE id = 2");
    let rows = |rig: &Rig| {
        rig.succeeds(&["run", "--until", "current", "--verify"]);

        let rows = rig.sql("SELECT _ms_shard, id, w, day FROM up_shaped.t ORDER BY _ms_shard, id").unwrap().1;
        rows.into_iter().map(|row| row.into_iter().flatten().collect::<Vec<_>>().join(" ")).collect::<Vec<_>>()
    };
    assert_eq!(rows(&rig), ["t_0 1 A 2026-05-05", "t_0 2 B 2026-01-01", "t_1 2 B 2026-01-01", "t_2 1 A 2026-01-01"]);
    rig.forbid_shrinking();
    rig.tail = rig.tail.replace("v < 100", "v = 0") + "\nrename = { v = \"value\" }";
    assert_eq!(rows(&rig), ["t_0 1 A 2026-05-05", "t_0 2 B 2026-01-01"]);
}
