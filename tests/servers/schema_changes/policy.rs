//! Schema change policies: keeping dropped data, waiting for the user, and keeping columns excluded.

use millstream_tests::rig::PATIENCE;

use crate::schema_changes::bed::{assert_says, beds, plain, report};

#[test]
fn drops_are_kept_or_followed() {
    for mut bed in beds("sc_drops", &plain(&["t", "f", "f2"])) {
        bed.rig.top = "[[table]]\nmatch = \"sc_drops.f*\"\ndrops = \"follow\"".to_owned();
        bed.rig.run_well();
        bed.sql("ALTER TABLE t DROP v; ALTER TABLE f DROP v; INSERT INTO t VALUES (3, 3); INSERT INTO f VALUES (3, 3); DROP TABLE f2");
        bed.ends_equal(&["t", "f"]);
        assert_eq!([bed.columns("t"), bed.columns("f")], ["id v w", "id w"]);
        assert_eq!(bed.history_of("f", &["v"]).concat(), [Some("10".to_owned()), Some("20".to_owned()), None]);
        assert_eq!((bed.rig.row_count(&bed.up, "f2"), bed.history("f2")), (0, "r1 r2".to_owned()));
        assert_says(&bed.status(), &["keep columns that were dropped in the source: v"]);
        bed.sql("ALTER TABLE t ADD v VARCHAR(5); INSERT INTO t VALUES (4, 4, 'x'); ALTER TABLE f DROP w, ADD w INT");
        bed.ends_equal(&["t", "f"]);
        assert_eq!([bed.columns("t"), bed.columns("f")], ["id v_until_1 w v", "id w"]);
    }
}

#[test]
fn a_target_with_columns_of_the_user_is_not_rebuilt_automatically() {
    const WAITING: [&str; 2] = ["own", "again"];
    for bed in beds("sc_more", &(plain(&WAITING) + &plain(&["other"]))) {
        bed.rig.run_well();
        for table in ["own", "again"] {
            bed.rig.sql(&format!("ALTER TABLE up_sc_more.{table} ADD COLUMN mine INT DEFAULT '4'")).unwrap();
        }
        bed.sql(
            "ALTER TABLE own MODIFY id BIGINT;
             DROP TABLE again; CREATE TABLE again LIKE other; DELETE FROM other WHERE id = 1",
        );
        let before = WAITING.map(|table| bed.rig.table(&bed.up, table));
        bed.sql(&WAITING.map(|table| format!("INSERT INTO {table} (id) VALUES (3);")).concat());
        let output = bed.rig.run();
        assert!(
            !output.exit.success() && report(&output)["quarantined"].as_array().unwrap().len() == 2,
            "{}",
            output.stderr
        );
        assert_eq!(WAITING.map(|table| bed.rig.table(&bed.up, table)), before, "{}", output.stderr);
        assert!(bed.differences("other").is_empty() && bed.history("own") == "r1 r2 c3", "{}", output.stderr);
        assert_eq!(
            WAITING.map(|table| bed.follow_advice(table).concat()),
            ["resync sc_more.own", "resync sc_more.again"]
        );
        bed.ends_equal(&WAITING);
        assert_eq!(WAITING.map(|table| bed.columns(table)), ["id v w mine", "id v w mine"]);
        assert_eq!(WAITING.map(|table| bed.old_tables(&bed.up, table).len()), [1, 1]);
    }
}

#[test]
fn a_dropped_column_does_not_stop_a_rebuild_and_keeps_its_values() {
    const TABLES: [&str; 3] = ["earlier", "at_once", "blank"];
    for bed in beds("sc_kept", &(plain(&TABLES) + "UPDATE blank SET w = NULL")) {
        bed.rig.run_well();
        bed.sql(
            "ALTER TABLE earlier ADD x INT DEFAULT 7; ALTER TABLE earlier DROP w, DROP x; ALTER TABLE earlier MODIFY id BIGINT; ALTER TABLE at_once DROP w, MODIFY id BIGINT;
             ALTER TABLE blank DROP w, MODIFY id BIGINT",
        );
        let log = bed.ends_equal(&TABLES).stderr;
        assert_eq!(TABLES.map(|table| bed.columns(table)), ["id v w x", "id v w", "id v w"]);
        assert!(bed.rig.rows(&bed.up, "earlier").iter().all(|row| row[2..] == [None, None]));
        assert!(bed.old_tables(&bed.up, "blank").is_empty(), "it had no value to keep");
        for table in ["earlier", "at_once"] {
            let [old] = &bed.old_tables(&bed.up, table)[..] else { panic!("no old table of {table}\n{log}") };
            let values: Vec<_> = bed.rig.rows(&bed.up, old).into_iter().filter_map(|row| row[2].clone()).collect();
            assert_eq!(values, ["100", "200"]);
            assert_says(&log, &[old, "drop it when you no longer need them"]);
            assert_says(&bed.status(), &[old, "which you can drop"]);
            bed.rig.sql(&format!("DROP TABLE up_sc_kept.{old}")).unwrap();
        }
        bed.sql("ALTER TABLE earlier MODIFY v TEXT");
        bed.ends_equal(&TABLES);
        assert!(bed.old_tables(&bed.up, "earlier").is_empty() && !bed.status().contains("which you can drop"));
    }
}

#[test]
fn the_last_target_waits_without_ending_the_run() {
    for mut bed in beds("sc_ask", &plain(&["t"])) {
        bed.rig.top = "[[table]]\nmatch = \"sc_ask.t\"\nmode = \"upsert\"\nreread = \"ask\"".to_owned();
        bed.rig.run_well();
        let mut engine = bed.start();
        bed.sql("ALTER TABLE t MODIFY v TEXT; UPDATE t SET v = 'x'");
        engine.wait_until("word of it", || bed.status().contains("resync -c millstream.toml sc_ask.t"));
        bed.follow_advice("t");
        bed.stop_when_equal(engine, &["t"]);
    }
}

#[test]
fn a_table_that_cannot_be_captured_for_a_while_stops_no_other() {
    for mut bed in beds("sc_unfit", &plain(&["t", "other"])) {
        bed.rig.top = "[[table]]\nmatch = \"sc_unfit.*\"\nmode = \"upsert\"".to_owned();
        bed.rig.run_well();
        bed.sql("ALTER TABLE t DROP PRIMARY KEY; DELETE FROM t WHERE id = 1; DELETE FROM other WHERE id = 1");
        let mut engine = bed.start();
        engine.wait_for_log("word of it", PATIENCE, |log| log.contains("its rows are skipped"));
        engine.wait_until("equal table", || bed.differences("other").is_empty());
        bed.sql("ALTER TABLE t ADD PRIMARY KEY (v)");
        bed.stop_when_equal(engine, &["t"]);
    }
}

#[test]
fn an_excluded_column_stays_excluded_under_any_name() {
    let table = "CREATE TABLE t (id INT PRIMARY KEY, card VARCHAR(20)); INSERT INTO t VALUES (1, 'secret')";
    for mut bed in beds("sc_card", table) {
        bed.rig.top = "[[table]]\nmatch = \"sc_card.t\"\nexclude = [\"card\"]".to_owned();
        bed.rig.run_well();
        let rounds = [
            ("ALTER TABLE t RENAME COLUMN card TO c2", "c2 = 'secret'"),
            // Rename the excluded column in three more ways: in an ALTER whose result must be read from the catalog,
            // while the table has another name, and before a full resync.
            ("ALTER TABLE t CHANGE c2 c3 VARCHAR(30) BINARY FIRST, ADD w INT", "c3 = 'secret'"),
            ("RENAME TABLE t TO u; ALTER TABLE u RENAME COLUMN c3 TO c4, RENAME TO t", "c4 = 'secret'"),
            ("ALTER TABLE t RENAME COLUMN c4 TO c5", "c5 = 'secret'"),
            ("ALTER TABLE t DROP c5", "w = 1"),
        ];
        for (id, (statement, value)) in (2..).zip(rounds) {
            bed.sql(&format!("{statement}; INSERT INTO t SET id = {id}, {value}"));
            if id == 5 {
                bed.rig.begin_anew();
            }
            let log = bed.rig.run_well().stderr;
            let all = format!("{:?} {:?} {log}", bed.rig.table(&bed.up, "t"), bed.rig.table(&bed.log, "t"));
            assert!(!all.contains("secret") && bed.rig.row_count(&bed.up, "t") == id, "{statement}: {all}");
        }
        assert_eq!(bed.columns("t"), "id w");
    }
}
