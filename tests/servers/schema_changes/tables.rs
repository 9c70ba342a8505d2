//! Tables and partitions that are truncated, dropped, recreated or swapped.

use std::time::Duration;

use millstream_test_runner::is_long;
use millstream_tests::engine::Home;
use millstream_tests::rig::{PATIENCE, Rig, assert_says, plain, report, rigs};
use millstream_tests::server;

/// The delay of a source behind a proxy. It gives each restored table a least duration, however fast the machine is.
const DISTANCE: Duration = Duration::from_millis(25);

/// Restores a dump of these tables while the pipeline runs. Returns its log, once the upsert targets are equal.
fn restore_dump(rig: &Rig, tables: &[&str]) -> String {
    rig.run_well();
    let engine = rig.start();
    if let Some(proxy) = &rig.source_proxy {
        proxy.delay(DISTANCE);
    }
    let restore = |t: &&str| {
        format!(
            "DROP TABLE IF EXISTS {t}; CREATE TABLE {t} (id INT PRIMARY KEY, v INT, w INT); LOCK TABLES {t} WRITE;
             /*!40000 ALTER TABLE {t} DISABLE KEYS */; INSERT INTO {t} VALUES (1, 1, 1), (5, 5, 5); /*!40000 ALTER TABLE {t} ENABLE KEYS */;
             UNLOCK TABLES;"
        )
    };
    rig.source_sql(&tables.iter().map(restore).collect::<String>());
    rig.stop_when_equal(engine, tables).stderr
}

fn delete_first_rows(rig: &Rig, tables: &[&str]) {
    rig.source_sql(&String::from_iter(tables.iter().map(|t| format!("DELETE FROM {t} WHERE id = 1;"))));
    rig.ends_equal(tables);
}

#[test]
fn a_restored_dump_ends_equal() {
    let names = ["t0", "t1", "t2", "t3", "t4", "t5"];
    for rig in rigs(server::database(), &plain(&names)) {
        restore_dump(&rig, &names);
        let gaps = rig.status()["gaps"].take();
        assert!(gaps.as_array().is_none_or(Vec::is_empty), "{gaps}");

        delete_first_rows(&rig, &names);
        for table in names {
            assert_eq!(rig.history(table).replace('c', "r"), "r1 r2 t r1 r5 d1", "{table}");
        }
    }
}

/// The statements may hold the stream for five seconds in all. Later tables are parked.
#[test]
fn a_restored_dump_of_many_tables_needs_no_resync() {
    let names = Vec::from_iter((0..if is_long() { 50 } else { 12 }).map(|i| format!("t{i}")));
    let names = Vec::from_iter(names.iter().map(String::as_str));
    for mut rig in rigs(server::database(), &plain(&names)) {
        rig.add_source_proxy();
        restore_dump(&rig, &names);
        rig.source_proxy().pass().unwrap();

        delete_first_rows(&rig, &names);
        for table in &names {
            assert_eq!(rig.history(table), "r1 r2 t c1 c5 d1", "{table}");
        }
    }
}

#[test]
fn a_table_that_comes_back_ends_equal() {
    for mut rig in rigs(server::database(), &plain(&["away", "gone"])) {
        rig.run_well();
        rig.source_sql(
            "RENAME TABLE away TO other; DELETE FROM other WHERE id = 1; RENAME TABLE other TO away; DROP TABLE gone",
        );
        rig.ends_equal(&["away"]);
        assert_eq!(rig.row_count(&rig.up, "gone"), 2);
        // Even with snapshots disabled, the rebuild must copy the rows instead of swapping in an empty table.
        rig.snapshot = "mode = \"never\"".to_owned();
        rig.source_sql("CREATE TABLE gone (id INT PRIMARY KEY); INSERT INTO gone VALUES (7)");
        rig.ends_equal(&["gone"]);
    }
}

#[test]
fn an_interrupted_full_scan_keeps_the_history_of_the_table_before() {
    let tables = plain(&["other"]) + "CREATE TABLE t (id INT); INSERT INTO t VALUES (1)";
    let with_markers = rigs("sc_history", &tables).map(|rig| (rig, true));
    for (mut rig, has_markers) in with_markers.chain(rigs("sc_plain_log", &tables).map(|rig| (rig, false))) {
        rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl@'%'");
        rig.top = format!("schema.truncate_markers = {has_markers}\n[[table]]\nmatch = \"*.t\"\nmode = \"append\"");
        rig.snapshot = "chunk_rows = 10\nrows_per_second = 20".to_owned();
        let mut engine = rig.start();
        rig.wait_for_rows(&mut engine, &rig.log, "t", 1);
        rig.source_sql("INSERT INTO t VALUES (2); DROP TABLE t");
        rig.create_for_snapshot(
            "t",
            &format!("CREATE TABLE t (id INT) SELECT 3 AS id{}", " UNION ALL SELECT 3".repeat(999)),
        );
        rig.wait_for_rows(&mut engine, &rig.log, "t", 4);
        engine.kill9().unwrap();
        rig.snapshot.clear();

        let log = rig.ends_equal(&[]).stderr;
        let history = rig.history("t");
        let scanned = " r3".repeat(1000);
        if has_markers {
            assert!(history.starts_with("r1 c2 t r3") && history.ends_with(&format!("r3 t{scanned}")), "{history}");
        } else {
            assert_says(&log, &["emptied the table, except for the history"]);
            assert_eq!(history, format!("r1 c2{scanned}"));
        }

        rig.expect("resync --truncate $db.t", 0, "");
        rig.ends_equal(&[]);
        assert_eq!(rig.row_count(&rig.log, "t"), 1000);
    }
}

#[test]
fn partitions_come_and_go() {
    let tables = "CREATE TABLE k (id INT PRIMARY KEY) PARTITION BY RANGE (id) (PARTITION p1 VALUES LESS THAN (10)); CREATE TABLE f LIKE k;
                  INSERT INTO k VALUES (1); INSERT INTO f VALUES (1)";
    for mut rig in rigs("sc_parts", tables) {
        rig.top = "[[table]]\nmatch = \"sc_parts.f\"\ndrops = \"follow\"".to_owned();
        rig.run_well();
        let rotate = |t: &str| {
            for (old, new) in [(1, 2), (2, 3), (3, 4)] {
                rig.source_sql(&format!(
                    "ALTER TABLE {t} ADD PARTITION (PARTITION p{new} VALUES LESS THAN ({new}0)); INSERT INTO {t} VALUES ({old}1);
                     ALTER TABLE {t} DROP PARTITION p{old}"
                ));
            }
        };
        rotate("k");
        assert_eq!(report(&rig.ends_equal(&["k"]))["chunks"], 0);
        assert_eq!(rig.query("SELECT id FROM up_$db.k_ms_dropped"), ["1", "11", "21"]);
        rotate("f");
        rig.ends_equal(&["f"]);
        rig.source_sql("CREATE TABLE x (id INT PRIMARY KEY); INSERT INTO x VALUES (35); ALTER TABLE f EXCHANGE PARTITION p4 WITH TABLE x");
        rig.ends_equal(&["f", "x"]);
        assert_eq!(rig.history("f"), "r1 c11 d1 c21 d11 c31 d21 t r35");
    }
}

#[test]
fn jsonl_output_has_ddl_events_in_order() {
    for rig in rigs("sc_lines", &plain(&["t"])) {
        let home = Home::new().unwrap();
        let config = format!(
            "name = \"lines\"\n[source]\nurl = {:?}\ntables = [\"sc_lines.*\"]\n[schema]\nevents = true\n[sink]\ntype = \"jsonl\"\npath = \"out\"\n\
             [state]\ndir = \"state\"",
            rig.server.leased().url("repl")
        );
        let run = || {
            let output = home.finish(Some(&config), &["run", "--until", "current"], PATIENCE);
            assert!(output.exit.success(), "{}", output.stderr);
        };
        run();
        let alter = format!("ALTER TABLE t ADD z INT COMMENT '{}'", "long ".repeat(100));
        rig.source_sql(&format!(
            "INSERT INTO t VALUES (4, 4, 4); {alter}; INSERT INTO t VALUES (5, 5, 5, 5); TRUNCATE t; DROP TABLE t"
        ));
        run();
        let lines = std::fs::read_to_string(home.path().join("out")).unwrap();
        let events: Vec<serde_json::Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        let ops: Vec<&str> = events.iter().map(|event| event["op"].as_str().unwrap()).collect();
        assert_eq!(ops, ["r", "r", "c", "ddl", "c", "ddl", "ddl"]);
        assert_eq!((&events[3]["statement"], &events[4]["after"]["z"]), (&alter.into(), &5.into()));
    }
}
