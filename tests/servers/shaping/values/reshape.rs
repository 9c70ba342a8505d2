//! Shape settings that change between two runs.

use millstream_tests::doris::{Profile, SimOptions};
use millstream_tests::rig::{PATIENCE, Rig, assert_says, plain, report, rigs};
use millstream_tests::server;

use super::{rows, verify};

const DATED: &str = "SET time_zone = '+00:00'; CREATE TABLE t (id INT PRIMARY KEY, ts TIMESTAMP NULL, b VARBINARY(4));
    INSERT INTO t VALUES (1, '2024-01-01 00:00:00', 'ab'), (2, NULL, NULL);";

#[test]
fn time_zone_change_refills_upsert_targets_and_stops_append_targets() {
    for mut rig in rigs("val_rezone", &(DATED.to_owned() + &plain(&["other"]))) {
        // Doris cannot convert from a zone with repeated local times.
        rig.sink = "time_zone = \"Europe/London\"".to_owned();
        rig.run_well();
        let engine = rig.start();
        rig.sink = "time_zone = \"GB\"".to_owned();
        assert!(!rig.succeeds(&["check"]).stdout.contains("restart "));
        rig.sink = "time_zone = \"+08:00\"".to_owned();
        let planned = ["up_val_rezone.t is read again (changed: the values of `ts`)", "log_val_rezone.t stops until"];
        let while_running = rig.succeeds(&["check"]).stdout;
        assert_says(&while_running, &planned);
        assert!(!while_running.contains("restart  up_val_rezone.other"), "{while_running}");
        rig.stop_when_equal(engine, &[]);
        assert_says(&rig.succeeds(&["check"]).stdout, &planned);

        rig.source_sql("SET time_zone = '+00:00'; UPDATE t SET ts = '2024-06-01 00:00:00' WHERE id = 2");
        let output = rig.run();
        assert_eq!(rows(&rig, "t"), ["1|2024-01-01 08:00:00|6162", "2|2024-06-01 08:00:00|NULL"], "{}", output.stderr);
        assert_eq!(rig.history("t"), "r1 r2");
        for table in ["t", "other"] {
            assert_eq!(rig.follow_advice(table), [format!("resync val_rezone.{table}")]);
        }
        verify(&rig);
        assert_eq!(rig.history_of("t", &["ts"])[0], [Some("2024-01-01 08:00:00".to_owned())]);

        // The same zone in another spelling.
        rig.sink = "time_zone = \"Etc/GMT-8\"".to_owned();
        assert_eq!(report(&rig.run_well())["snapshot_rows"], 0);
    }
}

#[test]
fn another_conversion_rebuilds_and_survives_kills_and_a_change_back() {
    for mut rig in rigs("val_retype", DATED) {
        rig.run_well();
        let text = "[[table]]\nmatch = \"val_retype.*\"\nbinary = \"text\"";
        for (settings, words) in [(text, "this target is read again"), ("", "begins_at"), (text, "begins_at")] {
            rig.top = settings.to_owned();
            let mut engine = rig.spawn();
            engine.wait_for_log(words, PATIENCE, |log| log.contains(words));
            engine.kill9().unwrap();
        }
        rig.source_sql("UPDATE t SET b = 'cd' WHERE id = 2");
        let output = rig.run();
        assert_eq!(rows(&rig, "t"), ["1|2024-01-01 00:00:00|ab", "2|NULL|cd"], "{}", output.stderr);
        assert_eq!(rig.sim().tables(&rig.up).iter().filter(|name| name.starts_with("ms_new")).count(), 0);
    }
}

#[test]
fn append_target_keeps_the_old_converted_column_and_reread_ask_is_respected() {
    for mut rig in rigs("val_aside", DATED) {
        rig.run_well();
        rig.top = "[[table]]\nmatch = \"val_aside.t\"\nbinary = \"text\"\nreread = \"ask\"".to_owned();
        rig.source_sql("UPDATE t SET b = 'cd' WHERE id = 2");
        assert_says(&rig.run().stderr, &["up_val_aside.t stopped at", "schema.reread"]);
        assert_eq!(rows(&rig, "t"), ["1|2024-01-01 00:00:00|6162", "2|NULL|NULL"]);
        let history = rig.history_of("t", &["b_until_1", "b"]);
        assert_eq!([&history[0], &history[2]], [&[Some("6162".to_owned()), None], &[None, Some("cd".to_owned())]]);
        rig.follow_advice("t");
        rig.expect("accept log_val_aside.t", 0, "");
        verify(&rig);
        assert_eq!(rows(&rig, "t"), ["1|2024-01-01 00:00:00|ab", "2|NULL|cd"]);
    }
}

const PEOPLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, v INT, phone VARCHAR(12));
    INSERT INTO t VALUES (1, 10, '5550001'), (2, 20, '5550002'), (3, 30, '5550003');";

fn shape(rig: &mut Rig, settings: &str) {
    rig.top = format!("[[table]]\nmatch = \"{}.t\"\n{settings}", rig.database);
}

#[test]
fn columns_and_filters_change_in_place() {
    for mut rig in rigs("val_refilter", PEOPLE) {
        rig.run_well();
        shape(&mut rig, "rename = { v = \"value\" }");
        assert_eq!(report(&rig.run_well())["snapshot_rows"], 0);
        assert_eq!(rig.columns("t"), "id value phone");

        shape(&mut rig, "filter = \"v >= 20\"\ncolumns.twice = \"v * 2\"");
        rig.source_sql("UPDATE t SET v = 5 WHERE id = 3; INSERT INTO t VALUES (4, 40, NULL)");
        assert_says(
            &rig.succeeds(&["check"]).stdout,
            &["up_val_refilter.t is read again, and rows outside the filter are removed"],
        );
        verify(&rig);
        assert_eq!(rows(&rig, "t"), ["2|20|5550002|40", "4|40|NULL|80"]);
        assert_eq!(rig.history_of("t", &["twice"]).last().unwrap(), &[Some("80".to_owned())]);

        shape(&mut rig, "filter = \"(V>=20)\"\ncolumns.twice = \"v*2\"");
        assert!(!rig.succeeds(&["check"]).stdout.contains("restart "));
        shape(&mut rig, "keep_deleted = \"true\"");
        rig.run_well();
        rig.source_sql("DELETE FROM t WHERE id = 1");
        rig.run_well();
        shape(&mut rig, "");
        verify(&rig);
        let marked = rig.sql("SELECT id FROM up_val_refilter.t WHERE _ms_deleted_at IS NOT NULL").unwrap().1;
        assert_eq!((rig.row_count(&rig.up, "t"), marked), (4, vec![vec![Some("1".to_owned())]]));
    }
}

#[test]
fn no_row_inside_a_narrowed_filter_is_ever_missing_under_writes_and_kills() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, v INT);
        INSERT INTO t WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200) SELECT i, 0 FROM n";
    for mut rig in rigs(server::database(), tables) {
        rig.appends = false;
        shape(&mut rig, "filter = \"v >= 0\"");
        rig.run_well();
        shape(&mut rig, "filter = \"v >= 0 AND id MOD 2 = 0\"\ncolumns.twice = \"id * 2\"");
        rig.snapshot = "chunk_rows = 20\nrows_per_second = 200\nworkers = 1".to_owned();
        let count = |condition: &str| {
            let rows = rig.sim().sql(&format!("SELECT id FROM {}.t WHERE {condition}", rig.up));
            rows.unwrap_or_default().len()
        };
        for refilled in [0, 30, 100] {
            let mut engine = rig.start();
            rig.source_sql("UPDATE t SET v = v + 1 WHERE id % 7 = 0");
            engine.wait_until("progress", || {
                assert_eq!(count("id % 2 = 0"), 100);
                count("twice IS NOT NULL") >= refilled
            });
            engine.kill9().unwrap();
        }
        verify(&rig);
        let mut expected: Vec<_> =
            rig.source_sql("SELECT *, id * 2 FROM t WHERE id % 2 = 0").iter().map(|row| row.join("|")).collect();
        expected.sort();
        assert_eq!(rows(&rig, "t"), expected);
    }
}

#[test]
fn a_new_mask_rebuilds_and_a_removed_one_waits() {
    for mut rig in rigs("val_remask", &(PEOPLE.to_owned() + &plain(&["other"]))) {
        rig.run_well();
        shape(&mut rig, "columns.phone = \"mask(phone, 0, 1)\"");
        rig.source_sql("DELETE FROM t WHERE id = 3");
        assert_says(&rig.run().stderr, &["readers see `phone` in clear text", "history has column `phone`"]);
        let masked = ["1|10|******1", "2|20|******2"];
        assert_eq!(rows(&rig, "t"), masked);
        assert_eq!(rig.follow_advice("t"), ["resync val_remask.t"]);
        verify(&rig);
        assert_eq!(rig.history_of("t", &["phone"]).concat(), ["******1", "******2"].map(|text| Some(text.to_owned())));

        shape(&mut rig, "");
        rig.source_sql("UPDATE t SET v = 11 WHERE id = 1");
        for _ in 0..2 {
            assert_says(&rig.run().stderr, &["`phone` is no longer replaced"]);
            assert_eq!((rows(&rig, "t"), rig.history("t")), (masked.map(str::to_owned).to_vec(), "r1 r2".to_owned()));
        }
        rig.follow_advice("t");
        rig.ends_equal(&["t"]);
    }
}

#[test]
fn no_clear_text_can_be_recovered_after_a_new_mask() {
    for profile in [Profile::V4_0, Profile::V2_1] {
        let Some(server) = server::lease() else { return };
        let options = SimOptions::profile(profile);
        let Some(mut rig) = Rig::create_with(server, server::database(), PEOPLE, options) else { return };
        rig.run_well();
        shape(&mut rig, "columns.phone = \"mask(phone, 0, 1)\"");
        rig.run();
        rig.follow_advice("t");
        assert_eq!(rows(&rig, "t"), ["1|10|******1", "2|20|******2", "3|30|******3"]);

        for database in [&rig.up, &rig.log] {
            let recovered = rig.sim().sql(&format!("RECOVER TABLE {database}.t AS earlier"));
            assert_says(&recovered.unwrap_err(), &["Unknown table"]);
        }
    }
}

#[test]
fn every_column_that_gets_or_loses_a_mask_is_named() {
    for mut rig in rigs(server::database(), &(PEOPLE.to_owned() + &plain(&["other"]))) {
        rig.run_well();
        shape(&mut rig, "columns = { v = 'v * 0', phone = 'mask(phone, 0, 1)' }");
        assert_says(&rig.run().stderr, &["readers see `v`, `phone` in clear text", "has columns `v`, `phone`"]);

        shape(&mut rig, "");
        assert_says(&rig.run().stderr, &["columns `v`, `phone` are no longer replaced"]);
    }
}

#[test]
fn another_hash_key_refills() {
    for mut rig in rigs(server::database(), PEOPLE) {
        rig.appends = false;
        shape(&mut rig, "columns.phone = \"hash(phone)\"");
        let [first, second] = ["the-very-first-secret", "the-very-second-secret"].map(|key| {
            rig.sink = format!("hash_key = \"{key}\"");
            verify(&rig);
            rows(&rig, "t")
        });
        assert!(first.len() == 3 && first.iter().zip(&second).all(|(a, b)| a != b), "{first:?} {second:?}");
        let state = std::fs::read(rig.home.path().join("state/millstream.redb")).unwrap();
        assert!(!state.windows(7).any(|bytes| bytes == b"-secret"));
    }
}

#[test]
fn a_history_loses_an_excluded_column_only_after_a_resync() {
    for setting in ["exclude = [\"v\"]", "include = [\"id\", \"w\"]"] {
        for mut rig in rigs(server::database(), &plain(&["t", "other"])) {
            let values = |rig: &Rig, table: &str| rig.query(&format!("SELECT MAX(v) FROM log_$db.{table}"));
            rig.upserts = false;
            rig.run_well();
            rig.source_sql("UPDATE t SET v = 77 WHERE id = 1; UPDATE t SET v = 0 WHERE id = 1");
            rig.run_well();

            let edit = format!("[[table]]\nmatch = \"$db.t\"\n{setting}");
            rig.tail.clone_from(&edit);
            rig.expect("check", 0, "its history has earlier values of `v`");
            rig.source_sql("UPDATE t SET v = 78 WHERE id = 2");
            assert!(!rig.run().exit.success());
            assert_eq!(values(&rig, "t"), ["77"]);

            rig.tail.clear();
            rig.run_well();
            assert_eq!(rig.history("t"), "r1 r2 u1 u1 u2");

            rig.tail = edit;
            rig.run();
            rig.expect("resync $db.t", 0, "");
            rig.run();
            assert_eq!(rig.history("t"), "r1 r2");
            assert_eq!(values(&rig, "t"), [""; 0]);
            assert_eq!(values(&rig, &rig.old_tables(&rig.log, "t")[0]), ["78"]);
        }
    }
}
