//! Loads that the shards of a merged table share.

use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::rig::PATIENCE;

use super::bed::{COLUMNS, Shards, kill};
use crate::schema_changes::bed::{assert_says, is_long};
use millstream_tests::http::request;

/// Calls `work` while random transactions change rows and move them between shards.
fn under_writes(bed: &Shards, shards: usize, work: impl FnOnce()) {
    let (done, mut session) = (AtomicBool::new(false), bed.server.session().unwrap());
    session.sql(&format!("USE {}", bed.database)).unwrap();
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
fn kills(bed: &Shards, times: usize) {
    for round in 0..times {
        let (mut engine, before) = (bed.start(), bed.loads(&bed.up));
        engine.wait_until("load", || bed.loads(&bed.up) > before + round % 3);
        kill(engine);
        if round % 2 == 1 {
            bed.rig.sim().purge();
        }
    }
}

#[test]
fn shards_with_the_same_ids_are_exact_through_kills_and_share_one_load() {
    let (shards, times) = if is_long() { (1000, 20) } else { (40, 4) };
    let Some(mut bed) = Shards::new("many", shards) else { return };
    assert_says(
        &bed.command(&["check"]).stdout,
        &["shards, many.t_0 to", "-> up_many.t (Upsert, merged, will be created)"],
    );
    under_writes(&bed, shards, || kills(&bed, times));
    bed.ends_exact();

    bed.sql(&format!(
        "BEGIN; {} COMMIT",
        (0..shards).map(|n| format!("REPLACE INTO t_{n} VALUES (9, 9, 'x');")).collect::<String>()
    ));
    let before = [&bed.up, &bed.log].map(|database| bed.loads(database));
    bed.run();
    assert_eq!([&bed.up, &bed.log].map(|database| bed.loads(database)), before.map(|loads| loads + 1));
    bed.ends_exact();

    let at = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    bed.rig.top = format!("http.listen = \"{at}\"");
    let mut engine = bed.start();
    engine.wait_for_log("the endpoint", PATIENCE, |log| log.contains("status page"));
    let status = bed.command(&["status"]).stdout;
    let live = if is_long() { "shards: 1,000 live" } else { "shards: 40 live" };
    assert!(!status.contains("many.t_") && status.contains(live), "{status}");
    bed.sql("UPDATE t_0 SET v = 10 WHERE id = 9; UPDATE t_1 SET v = 10 WHERE id = 9");
    engine.wait_until("metric", || {
        let metrics = request(at, "GET /metrics").1;
        assert!(!metrics.contains("many.t_"), "{metrics}");
        metrics.contains(r#"millstream_table_changes_total{pipeline="rig",table="up_many.t"} 2"#)
    });

    let verified = bed.command(&["verify", "up_many.t"]).stdout;
    assert!(verified.lines().count() < 4 && verified.contains("equal in"), "{verified}");
    bed.stop_when_exact(engine);
}

#[test]
fn every_kind_of_delivery_merges_shards() {
    for (database, sink, sections) in [
        ("labelled", "delivery = \"label\"\nformat = \"json\"", ""),
        ("atomically", "", "[[database]]\nname = \"up_atomically\"\natomic = true"),
    ] {
        let Some(mut bed) = Shards::new(database, 4) else { return };
        (bed.rig.sink, bed.sections) = (sink.to_owned(), sections.to_owned());
        bed.run();
        under_writes(&bed, 4, || {
            for _ in 0..2 {
                let engine = bed.start();
                bed.rig.home.wait_for_counter(&engine, "loads", 3);
                kill(engine);
            }
        });
        bed.ends_exact();
        bed.sql("TRUNCATE t_1; INSERT INTO t_1 VALUES (5, 5, 'n')");
        bed.ends_equal();
    }
}

#[test]
fn partial_huge_and_awkward_rows_stay_in_their_shard() {
    for (database, format) in [("parts_auto", "auto"), ("parts_json", "json")] {
        let Some(mut bed) = Shards::new(database, 3) else { return };
        (bed.rig.sink, bed.shard) = (format!("format = \"{format}\""), "ü'{table}".to_owned());
        bed.each(3, |n| format!("ALTER TABLE t_{n} ADD big LONGTEXT"));
        bed.run();
        bed.sql(r"INSERT INTO t_0 VALUES (3, 0, CHAR(1), REPEAT('x', 5000000)); INSERT INTO t_1 VALUES (3, 0, '\\N', ''); UPDATE t_2 SET v = 7");
        bed.ends_exact();
        let Some(mut bed) = Shards::new(&format!("{database}_minimal"), 3) else { return };
        (bed.rig.sink, bed.rig.appends) = (format!("format = \"{format}\""), false);
        bed.run();
        bed.sql(
            "SET binlog_row_image = MINIMAL; UPDATE t_0 SET v = 50; UPDATE t_1 SET w = 'p'; UPDATE t_2 SET v = 51 WHERE id = 1; \
             UPDATE t_2 SET w = 'q'; DELETE FROM t_1 WHERE id = 2; SET binlog_row_image = FULL",
        );
        bed.ends_equal();
    }
}

#[test]
fn a_merged_table_that_takes_no_loads_delays_no_other_table_and_loses_nothing() {
    let Some(bed) = Shards::new("stuck", 5) else { return };
    bed.sql(&format!("CREATE TABLE other {COLUMNS}"));
    bed.run();
    for (round, kills) in [(1, false), (2, true)] {
        let mut engine = bed.start();
        bed.rig.sim().set(Knob::always(Fault::TabletError { err: -235, above_rows: 0 }).table("log_stuck.t"));
        bed.sql(&format!(
            "UPDATE t_0 SET v = v + 1; UPDATE t_1 SET v = v + 1; INSERT INTO other VALUES ({round}1, 0, '')"
        ));
        engine.wait_for_log("a late table", PATIENCE, |log| log.contains("closing the epoch without this table"));
        // These shards have no rows in the load that is stuck.
        bed.sql(&format!(
            "UPDATE t_3 SET v = v + 1; UPDATE t_1 SET v = v + 1; INSERT INTO other VALUES ({round}2, 0, '')"
        ));
        bed.rig.wait_for_rows(&mut engine, &bed.log, "other", round * 2);
        if kills {
            kill(engine);
            bed.rig.sim().clear_knobs();
        } else {
            bed.rig.sim().clear_knobs();
            engine.wait_until("history", || bed.history_faults().is_empty());
            bed.stop_when_exact(engine);
        }
        bed.ends_exact();
    }
}

#[test]
fn filters_masks_and_partitions_apply_to_every_shard() {
    let Some(mut bed) = Shards::new("shaped", 3) else { return };
    bed.each(3, |n| format!("ALTER TABLE t_{n} ADD day DATE NOT NULL DEFAULT '2026-01-01'"));
    bed.sections = "[[table]]\nregex = 'shaped\\.t_\\d'\nfilter = \"v < 100\"\ncolumns.w = \"upper(w)\"\n\
                    partition = { by = \"day\", every = \"month\" }"
        .to_owned();
    bed.run();
    bed.sql("UPDATE t_0 SET day = '2026-05-05' WHERE id = 1; UPDATE t_1 SET v = 100 WHERE id = 1; DELETE FROM t_2 WHERE id = 2");
    let rows = |bed: &Shards| {
        bed.command(&["run", "--until", "current", "--verify"]);

        let rows = bed.rig.sql("SELECT _ms_shard, id, w, day FROM up_shaped.t ORDER BY _ms_shard, id").unwrap().1;
        rows.into_iter().map(|row| row.into_iter().flatten().collect::<Vec<_>>().join(" ")).collect::<Vec<_>>()
    };
    assert_eq!(rows(&bed), ["t_0 1 A 2026-05-05", "t_0 2 B 2026-01-01", "t_1 2 B 2026-01-01", "t_2 1 A 2026-01-01"]);
    bed.forbid_shrinking();
    bed.sections = bed.sections.replace("v < 100", "v = 0") + "\nrename = { v = \"value\" }";
    assert_eq!(rows(&bed), ["t_0 1 A 2026-05-05", "t_0 2 B 2026-01-01"]);
}
